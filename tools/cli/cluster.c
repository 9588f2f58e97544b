/* Which cluster a command means (cluster.h). */
#define _GNU_SOURCE /* O_PATH */
#include "tools/cli/cluster.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "admin/text/wait_notice.h"
#include "common/base/dir.h"

#include "common/base/banned.h"

/* A walk to "." would check the directory's mode, for which a mount may wait for its cluster. */
static bool find_by_working_directory(char ret_cluster[CLUSTER_TEXT_MAX])
{
    int fd = open("/proc/self/cwd", O_PATH | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_found = cluster_of_fd(fd, ret_cluster) == 0;
    (void)close(fd);
    return is_found;
}

bool cluster_find(const struct arguments *a, char ret_cluster[CLUSTER_TEXT_MAX])
{
    char real[PATH_MAX];
    const char *named = option_text(a, "cluster");
    if (!named)
        named = getenv("CAIRN_CLUSTER");
    const char *line = getenv("CAIRN_KEY"); /* addresses, '/', key */
    if ((!named || !*named) && line && strrchr(line, '/')) {
        (void)snprintf(ret_cluster, CLUSTER_TEXT_MAX, "%.*s", (int)(strrchr(line, '/') - line),
                       line);
        return true;
    }
    if (!named || !*named) {
        (void)snprintf(ret_cluster, CLUSTER_TEXT_MAX, CLIENT_DIR_DEFAULT);
        return find_by_working_directory(ret_cluster) ||
               access(CLIENT_DIR_DEFAULT "/metaservers", F_OK) == 0;
    }
    (void)snprintf(ret_cluster, CLUSTER_TEXT_MAX, "%.*s", client_cluster_length(named), named);
    if (dir_is_meant(ret_cluster) && realpath(ret_cluster, real))
        (void)snprintf(ret_cluster, CLUSTER_TEXT_MAX, "%.*s", CLUSTER_TEXT_MAX - 1, real);
    return true;
}

int cluster_of(const struct arguments *a, char ret_cluster[CLUSTER_TEXT_MAX])
{
    if (cluster_find(a, ret_cluster))
        return EXIT_GOOD;
    return complain_text(
        EXIT_USAGE,
        "no cluster was specified\n"
        "  try: --cluster DIRECTORY (created by cairn dev up, or containing the files metaservers "
        "and key), or set CAIRN_CLUSTER, or run the command inside a mount");
}

int members_of(const struct arguments *a, struct members *ret_members)
{
    char cluster[CLUSTER_TEXT_MAX];
    struct err_text why = {""};
    int code = cluster_of(a, cluster);
    if (code != EXIT_GOOD)
        return code;
    wait_notice_begin();
    int status = members_fetch(cluster, ret_members, &why);
    wait_notice_end();
    if (status == 0)
        return EXIT_GOOD;
    members_release(ret_members);
    if (status == -ERR_CONFIG || status == -ERR_ACCESS)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    return complain_text((enum exit_code)exit_of(status),
                         "no metaserver of %s is responding (%s): %s\n"
                         "  start the cairn-metaserver services; for a test cluster, run: cairn "
                         "dev start --dir DIRECTORY all",
                         cluster, why.text, err_text(status));
}

int members_with_leader(const struct arguments *a, struct members *ret_members)
{
    for (unsigned tries = 0; tries < ELECTION_TRIES; tries++) {
        int code = members_of(a, ret_members);
        if (code != EXIT_GOOD || ret_members->leader)
            return code;
        members_release(ret_members);
        (void)sleep(1);
    }
    return complain_text(EXIT_NO_LEADER, "there is no leader\n  try: cairn meta ls");
}
