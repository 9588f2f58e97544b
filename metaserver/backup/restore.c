/* All metaservers are lost: a backup becomes the directory of a cluster of one
 * (docs/internals/backup.md). The directory is built under another name and renamed at the end, so
 * a restore that fails or is killed leaves nothing that could start. It changes no chunkserver. */
#include "config.h"
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "common/base/xalloc.h"
#include "metaserver/backup/backup.h"
#include "metaserver/backup/exchange.h"
#include "metaserver/backup/migration.h"
#include "metaserver/node/start.h"

enum { PATH_SIZE = 4096, PIECE_SIZE = 1 << 20 };

struct restore {
    struct metaserver *m;
    int backup_fd, parent_fd;
    struct checkpoint_facts backup;
    char data[PATH_SIZE], staging[PATH_SIZE + 16];
};

static int failed(int status, const char *what, const char *path, struct err_text *why)
{
    return err_set((enum err) - status, why, "cannot %s %.160s: %s", what, path, err_text(status));
}

/* ---- before anything is written ---- */

static int open_backup(struct restore *r, struct err_text *why)
{
    const char *path = r->m->options.restore;
    struct err_text reason = {""};
    r->backup_fd = open(path, O_RDONLY | O_CLOEXEC);
    if (r->backup_fd < 0)
        return failed(err_from_errno(errno), "open", path, why);
    int status = checkpoint_file_scan(r->backup_fd, &r->backup, NULL, NULL, &reason);
    if (status != 0)
        return err_set((enum err) - status, why,
                       "%.100s is not a valid backup (%.80s); use another backup", path,
                       reason.text);
    if (memcmp(&r->backup.cluster, &r->m->cluster, sizeof r->m->cluster) != 0)
        return err_set(ERR_WRONG_CLUSTER, why,
                       "%.100s is a backup of another cluster: it does not match the key in %.80s",
                       path, r->m->options.key_file);
    return 0;
}

/* Root switches to the owner of the data directory, or else of its parent. The service runs as that
 * user, and could not use files that root makes. */
static int become_owner(const struct restore *r, struct err_text *why)
{
    struct stat st;
    if (stat(r->data, &st) != 0 && fstat(r->parent_fd, &st) != 0)
        return failed(err_from_errno(errno), "access", r->data, why);
    if (geteuid() != 0 || st.st_uid == 0 ||
        (setgroups(0, NULL) == 0 && setgid(st.st_gid) == 0 && setuid(st.st_uid) == 0))
        return 0;
    return failed(err_from_errno(errno), "switch to the owner of", r->data, why);
}

static int claim_place(struct restore *r, struct err_text *why)
{
    char parent[PATH_SIZE];
    size_t size = strlen(r->m->options.data);
    while (size > 1 && r->m->options.data[size - 1] == '/')
        size--;
    (void)snprintf(r->data, sizeof r->data, "%.*s", (int)size, r->m->options.data);
    (void)snprintf(r->staging, sizeof r->staging, "%s.restoring", r->data);
    if (!dir_is_empty(r->data))
        return err_set(ERR_NOT_EMPTY_STATE, why,
                       "%.120s is not empty, and may be newer than the backup. Stop this "
                       "metaserver and move the directory aside",
                       r->data);
    memcpy(parent, r->data, sizeof parent);
    r->parent_fd = open(dirname(parent), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (r->parent_fd < 0)
        return failed(err_from_errno(errno), "open the parent directory of", r->data, why);
    if (flock(r->parent_fd, LOCK_EX | LOCK_NB) != 0)
        return err_set(ERR_BUSY, why, "another restore into %.160s is running", r->data);
    return become_owner(r, why);
}

/* ---- the new directory ---- */

static int copy_backup(const struct restore *r, struct err_text *why)
{
    struct checkpoint_receiver *receiver = NULL;
    uint8_t *piece = xmalloc(PIECE_SIZE);
    int status =
        checkpoint_receiver_open(r->m->checkpoints, r->backup.id, r->backup.file_bytes, &receiver);
    for (uint64_t at = 0; status == 0 && at < r->backup.file_bytes;) {
        ssize_t size = pread(r->backup_fd, piece, PIECE_SIZE, (off_t)at);
        status = size > 0 ? checkpoint_receiver_append(receiver, at, slice_of(piece, (size_t)size))
                          : -ERR_IO;
        at += (uint64_t)size;
    }
    free(piece);
    if (status == 0)
        return checkpoint_receiver_finish(receiver, why);
    checkpoint_receiver_abort(receiver);
    return failed(status, "copy the backup into", r->staging, why);
}

static int load_backup(struct restore *r, struct raft_config *ret_metaservers, struct err_text *why)
{
    int status = meta_open(r->m, why);
    if (status == 0)
        status = copy_backup(r, why);
    if (status == 0)
        status = meta_fill_database(r->m, r->backup.id, ret_metaservers, why);
    if (status == 0)
        status = migration_convert_filled(r->m, why);
    return status == 0 ? meta_swap_database(r->m, why) : status;
}

static int build(struct restore *r, struct err_text *why)
{
    struct metaserver *m = r->m;
    struct raft_config metaservers = {0};
    char *data = m->options.data;
    CHECK(r->parent_fd >= 0);         /* locked, so no other restore is building there */
    exchange_remove_tree(r->staging); /* of a restore that was killed */
    m->options.data = r->staging;
    m->options.join = true; /* so that no cluster is founded, whatever `peers` says */
    int status = load_backup(r, &metaservers, why);
    if (status == 0)
        status = meta_begin_history(m, &metaservers, why);
    if (status == 0) /* the backup's checkpoint is of no use any more */
        (void)checkpoint_store_remove(m->checkpoints, r->backup.id);
    meta_close(m, status == 0);
    m->options.data = data;
    if (status == 0 && (rename(r->staging, r->data) != 0 || fsync(r->parent_fd) != 0))
        status = failed(err_from_errno(errno), "move the new directory to", r->data, why);
    if (status != 0)
        exchange_remove_tree(r->staging);
    return status;
}

int meta_restore(struct metaserver *m, struct err_text *why)
{
    struct restore r = {.m = m, .backup_fd = -1, .parent_fd = -1};
    int status = open_backup(&r, why);
    if (status == 0)
        status = claim_place(&r, why);
    if (status == 0)
        status = build(&r, why);
    if (r.backup_fd >= 0)
        (void)close(r.backup_fd);
    if (r.parent_fd >= 0)
        (void)close(r.parent_fd);
    (void)fflush(stdout);
    return status;
}
