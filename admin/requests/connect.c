/* Clients for a cluster, and the cluster of a mount (connect.h). */
#define _GNU_SOURCE /* O_PATH */
#include "admin/requests/connect.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "admin/text/wait_notice.h"
#include "admin/requests/follow.h"

int cluster_of_fd(int fd, char ret_cluster[CLUSTER_TEXT_MAX])
{
    char path[FD_PATH_SIZE], text[CLUSTER_TEXT_MAX];
    uid_t owner;
    if (!dir_is_in_cairn(fd, &owner) || (owner != 0 && owner != geteuid()))
        return -ERR_NO_ENTRY;
    /* Only the first name needs no cluster. A mount of release 0.9.1 has only the second. */
    ssize_t size = getxattr(fd_path(fd, path), "system.cairn.cluster", text, sizeof text - 1);
    if (size < 0)
        size = getxattr(path, "user.cairn.cluster", text, sizeof text - 1);
    if (size <= 0)
        return -ERR_NO_ENTRY;
    (void)snprintf(ret_cluster, CLUSTER_TEXT_MAX, "%.*s", (int)size, text);
    return 0;
}

int cluster_of_path(const char *path, char ret_cluster[CLUSTER_TEXT_MAX])
{
    int fd = follow_open(path, O_PATH);
    if (fd < 0)
        return -ERR_NO_ENTRY;
    int status = cluster_of_fd(fd, ret_cluster);
    (void)close(fd);
    return status;
}

static int start_client(const struct client_options *options, struct blocking_client **ret_client)
{
    char why[BLOCKING_WHY_SIZE] = "";
    wait_notice_begin();
    int status = blocking_start(options, ret_client, why);
    wait_notice_end();
    if (status == 0)
        return EXIT_GOOD;
    /* The key is unreadable, revoked, or allows no session. No other command would help. */
    if (status == -ERR_ACCESS || status == -ERR_REFUSED)
        return complain_text(EXIT_NOT_ALLOWED, "%s", why);
    if (status == -ERR_CONFIG)
        return complain_text(EXIT_USAGE, "%s", why);
    char path[CLUSTER_TEXT_MAX + 16];
    (void)snprintf(path, sizeof path, "%s/cluster.ini", options->cluster);
    bool is_dir = access(path, F_OK) == 0; /* of cairn dev */
    return complain_text((enum exit_code)exit_of(status),
                         "cannot reach the cluster %s: %s\n  %s\n  try: cairn meta ls --cluster "
                         "%s%s%s%s",
                         options->cluster, err_text(status), why, options->cluster,
                         is_dir ? ", cairn dev start --dir " : "", is_dir ? options->cluster : "",
                         is_dir ? " all" : "");
}

int connect_to(const char *cluster, struct blocking_client **ret_client)
{
    struct client_options options = {.cluster = cluster, .no_cache = true};
    return start_client(&options, ret_client);
}

int connect_copying(const char *cluster, struct blocking_client **ret_client)
{
    struct client_options options = {.cluster = cluster};
    return start_client(&options, ret_client);
}

int connect_patient(const char *cluster, struct blocking_client **ret_client)
{
    /* A deadline above the default tells the leader that this client can wait (keeps.h). */
    enum { PATIENT_MS = 90000 };
    struct client_options options = {.cluster = cluster, .deadline_ms = PATIENT_MS};
    return start_client(&options, ret_client);
}

int connect_admin(const char *cluster, struct blocking_client **ret_client)
{
    struct client_options options = {
        .cluster = cluster, .no_session = true, .no_cache = true, .deadline_ms = ADMIN_DEADLINE_MS};
    return start_client(&options, ret_client);
}

int status_fetch(struct blocking_client *b, struct bytes *bytes, struct msg_status_r *ret_status,
                 struct err_text *why)
{
    uint16_t code;
    struct bytes body = {0};
    struct msg_status ask = {0};
    encode_status(&body, &ask);
    wait_notice_begin();
    int status = blocking_leader_call(b, MSG_status, bytes_slice(&body), &code, bytes, why);
    wait_notice_end();
    bytes_release(&body);
    if (status != 0)
        return status;
    return code == MSG_status_r ? decode_status_r(bytes_slice(bytes), ret_status) : -ERR_PROTOCOL;
}
