/* An old state becomes the first checkpoint of a cluster of one (docs/internals/backup.md). The
 * state is that of a backup (restore.c), or of a surviving metaserver (recover.c). The steps:
 * 1. change_state asks the disks what has happened since, adapts the state to that, and checks it.
 * 2. print_report tells the operator which files may differ.
 * 3. meta_begin_log writes the state as the checkpoint of a log in which this node is the only
 * member.
 *
 * The restore marks files by their ctime, so that `find -newerct` can list them. Files with newer
 * data get the time of the restore, and those that may have outdated data get 1 ns less. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/escape.h"
#include "common/base/memory.h"
#include "metaserver/backup/backup.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/node/start.h"

struct history {
    struct metaserver *m;
    const char *source; /* of the state, for the report */
    int64_t now_ns;
    struct fs_restored restored;
};

static int not_written(const struct metaserver *m, int status, struct err_text *why)
{
    return err_set((enum err) - status, why, "cannot write to %.160s: %s", m->options.data,
                   err_text(status));
}

static int change_state(struct history *h, const struct raft_config *metaservers,
                        struct err_text *why)
{
    struct metaserver *m = h->m;
    struct shard_table newest;
    struct fs_seen seen;
    struct log_vote vote;
    struct err_text wrong = {""};
    int status = restore_survey(m, metaservers, &newest, &seen, why);
    if (status != 0)
        return status;
    log_store_vote(m->log, &vote);
    seen.term = vote.term > seen.term ? vote.term : seen.term;
    fs_view_rest(m->view); /* or it would keep every old page of the database */
    h->now_ns = meta_time_ns(m);
    status = fs_restore(m->fs, &newest, &seen, h->now_ns, &h->restored);
    free(seen.newer);
    free(seen.cold);
    free(seen.bundles);
    free(seen.packed);
    free(seen.silent);
    if (status == 0)
        status = fs_view_renew(m->view);
    if (status != 0)
        return not_written(m, status, why);
    status = fs_check(m->fs, m->view, memory_limit_bytes(), &wrong);
    return status == 0 ? 0
                       : err_set((enum err) - status, why,
                                 "the metadata is inconsistent (%.150s); restore an older backup",
                                 wrong.text);
}

/* Streams the state into a checkpoint. fs_stream_next returns 1 while more follows. */
static int produce(void *arg, struct checkpoint_writer *writer)
{
    struct bytes part = {0};
    int more = 1, status = 0;
    while (status == 0 && more == 1) {
        bytes_clear(&part);
        more = fs_stream_next(arg, CHECKPOINT_BLOCK_SIZE, &part);
        status = more < 0 ? more : checkpoint_put(writer, part.data, part.size);
    }
    bytes_release(&part);
    return status;
}

static struct checkpoint_id position_of(const struct metaserver *m)
{
    struct fs_status status;
    fs_get_status(m->fs, &status);
    return (struct checkpoint_id){.index = status.applied_index, .term = status.applied_term};
}

int meta_write_checkpoint(struct metaserver *m, const struct raft_config *config,
                          struct err_text *why)
{
    uint8_t encoded[RAFT_CONFIG_BYTES_MAX];
    struct fs_stream *stream = NULL;
    int status =
        fs_stream_begin(m->view, slice_of(encoded, raft_config_encode(config, encoded)), &stream);
    if (status == 0)
        status = checkpoint_store_write(m->checkpoints, position_of(m), produce, stream, why);
    fs_stream_end(stream);
    return status == 0 ? 0 : not_written(m, status, why);
}

/* Writes vote, checkpoint, log and member file, as if this node had just installed a checkpoint
 * with this configuration. The checkpoint is the commit point. A crash before it leaves only a vote
 * for an unused term, which does no harm. */
int meta_begin_log(struct metaserver *m, const struct raft_config *config, struct err_text *why)
{
    struct checkpoint_id id = position_of(m);
    int status = log_store_set_vote(m->log, id.term, (uint32_t)m->options.id);
    if (status == 0)
        status = meta_write_checkpoint(m, config, why);
    if (status == 0)
        status = log_store_reset(m->log, id.index, id.term);
    m->member.state = MEMBER_FULL;
    if (status == 0)
        status = meta_store_member_file(m);
    return status == 0 ? 0 : not_written(m, status, why);
}

static void print_newer(const struct history *h)
{
    const struct fs_restored *r = &h->restored;
    int64_t before_ns = h->now_ns - 1;
    if (r->written_count + r->moved_count + r->reverted_count + r->clone_count == 0)
        return;
    (void)printf("files that may have newer data than at the %s: %llu were written, %llu had their "
                 "replicas changed\n",
                 h->source, (unsigned long long)r->written_count,
                 (unsigned long long)r->moved_count);
    if (r->reverted_count > 0)
        (void)printf("files that may have lost all later writes: %llu\n",
                     (unsigned long long)r->reverted_count);
    if (r->clone_count > 0)
        (void)printf("clones that show the newer data of another file: %llu\n",
                     (unsigned long long)r->clone_count);
    (void)printf("  list them: find MOUNT -type f -newerct @%lld.%09lld\n",
                 (long long)(before_ns / 1000000000), (long long)(before_ns % 1000000000));
}

/* F27 */
static void print_snapshots(const struct history *h)
{
    struct fs_view *v = meta_view(h->m);
    struct fs_lane lane;
    char path[4 * sizeof lane.path], name[4 * SNAPSHOT_NAME_MAX + 1];
    if (h->restored.snapshots.count == 0)
        return;
    (void)printf("warning: these snapshots show newer data than when they were taken, because they "
                 "were removed after the %s.\n"
                 "  Do not restore files from them. Remove them again: cairn snapshot remove\n",
                 h->source);
    for (struct fs_snapshot s = {.number = 0}; fs_next_snapshot(v, s.number, &s) == 0;) {
        if (!map_get(&h->restored.snapshots, s.number) || fs_get_lane(v, s.lane, &lane) != 0)
            continue;
        fs_lane_find_path(v, &lane);
        (void)printf("  %s/" SNAP_DIR "/%s\n",
                     s.dir == ROOT_INODE ? ""
                                         : escape_text(slice_str(lane.path), path, sizeof path),
                     escape_text(slice_str(s.name), name, sizeof name));
    }
}

static void print_maybe_old(const struct history *h)
{
    int64_t before_ns = h->now_ns - 2;
    if (h->restored.maybe_old_count == 0)
        return;
    (void)printf(
        "files that may have outdated data: %llu. This counts every file in the shards of the "
        "unreachable disks,\n"
        "  because only those disks know which files were written\n"
        "  list them, together with any files above: find MOUNT -type f -newerct '@%lld.%09lld'\n"
        "  Check these files, or restore them from a backup. They are not repaired if a disk comes "
        "back\n",
        (unsigned long long)h->restored.maybe_old_count, (long long)(before_ns / 1000000000),
        (long long)(before_ns % 1000000000));
}

/* A client that was removed after this state is valid again, so the operator must check (S13). */
static void print_clients(struct metaserver *m)
{
    struct fs_client c;
    bool is_first = true;
    while (fs_next_client(meta_view(m), is_first ? NULL : &c.id, &c) == 0) {
        (void)printf("%s%s", is_first ? "Clients with access: " : ", ", c.name);
        is_first = false;
    }
    if (!is_first)
        (void)printf(
            ". If you removed one of them recently, remove it again: cairn client remove NAME\n");
}

static void print_report(const struct history *h)
{
    struct fs_status counts;
    struct tm broken;
    char date[64] = "";
    time_t seconds = (time_t)(h->restored.changed_ns / 1000000000);
    fs_get_status(h->m->fs, &counts);
    if (gmtime_r(&seconds, &broken))
        (void)strftime(date, sizeof date, "%Y-%m-%d %H:%M:%S UTC", &broken);
    (void)printf("metadata from the %s: files %llu, directories %llu, last changed at %s\n",
                 h->source, (unsigned long long)counts.file_count,
                 (unsigned long long)counts.directory_count, date);
    print_newer(h);
    print_snapshots(h);
    print_maybe_old(h);
    print_clients(h->m);
}

int meta_begin_history(struct metaserver *m, const struct raft_config *metaservers,
                       struct err_text *why)
{
    struct history h = {.m = m, .source = m->options.restore[0] ? "backup" : "end of the log"};
    int status = change_state(&h, metaservers, why);
    /* The report comes first. After the checkpoint, a second try would find no newer files. */
    if (status == 0)
        print_report(&h);
    (void)fflush(stdout);
    map_release(&h.restored.snapshots);
    if (status != 0)
        return status;
    struct raft_config alone = {0};
    status = raft_config_add(&alone, (uint32_t)m->options.id, true, slice_str(m->address));
    return status == 0 ? meta_begin_log(m, &alone, why) : not_written(m, status, why);
}
