/* Applies committed log entries to the state, and decides when the database transaction ends.
 *
 * The log makes an entry durable. The database's commit, about ten page writes, only makes it
 * visible to views. So the leader sends the replies to a batch first, and commits later in the same
 * iteration of the loop. A client then does not wait for the page writes.
 *
 * Every reader of the state goes through meta_view or meta_commit, which show it all. So a request
 * that came after a reply never sees the state from before it. A process that dies in between
 * applies the entries again from its log: the applied index is part of the transaction (R11).
 *
 * During a walk (a checkpoint, fsck or a dump) the database reuses no page, and each commit makes
 * it about 100 KiB larger, permanently. So the commit is then *deferred* until the transaction is
 * large. Meanwhile the loop reads from the transaction itself, and answers all queries alone.
 *
 * Without free space the whole open transaction is lost, and its entries are applied again later
 * (R21). So while space is short, replies wait for the commit. If space still runs out after a
 * reply, raft_driver_may_read is false until that entry is applied again. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "metaserver/node/metaserver.h"

enum {
    /* Of a deferred transaction, as fs_batch_weight: a commit of 20 MiB if all changes are
     * scattered, which blocks the loop for some tens of milliseconds. */
    DEFERRED_WEIGHT_MAX = 4096,
    WALK_BYTES_FREE = 16 << 20, /* a walk may always cost this much */
};

/* ---- the transaction ---- */

/* Handles a failed transaction. The state is back at the last commit. Any error but lack of space
 * ends the process. */
static int lose(struct metaserver *m, int status)
{
    m->uncommitted = 0;
    m->batch_view = NULL;
    loop_defer_cancel(&m->commit_hook);
    if (status != -ERR_NO_SPACE) {
        meta_distrust_database();
        log_error("meta.database",
                  "error=%s: cannot write the database in %s; it will be rebuilt at the next start",
                  err_name(status), m->database);
        exit(3);
    }
    if (m->driver)
        raft_driver_take_back(m->driver, meta_applied(m));
    return status;
}

int meta_commit(struct metaserver *m)
{
    if (m->uncommitted == 0)
        return 0;
    int status = fs_commit_batch(m->fs);
    if (status == 0)
        status = fs_view_renew(m->view);
    if (status != 0)
        return lose(m, status);
    m->uncommitted = 0;
    m->batch_view = NULL;
    loop_defer_cancel(&m->commit_hook);
    return 0;
}

bool meta_is_commit_deferred(const struct metaserver *m)
{
    return m->batch_view != NULL;
}

int meta_refresh_view(struct metaserver *m)
{
    return m->batch_view ? 0 : meta_commit(m);
}

struct fs_view *meta_view(struct metaserver *m)
{
    (void)meta_refresh_view(m);
    return m->batch_view ? m->batch_view : m->view;
}

/* Commits in the second round of deferred calls. The connections send their replies in the first
 * round, some of them after this hook. */
static void on_commit_hook(void *arg)
{
    struct metaserver *m = arg;
    if (m->is_answer_sent) {
        (void)meta_commit(m);
        return;
    }
    m->is_answer_sent = true;
    loop_defer_schedule(&m->commit_hook);
}

void meta_apply_init(struct metaserver *m)
{
    loop_defer_init(&m->commit_hook, m->loop, on_commit_hook, m);
}

/* ---- walks ---- */

static uint64_t database_bytes(const struct metaserver *m)
{
    struct fs_status status;
    fs_get_status(m->fs, &status);
    return status.store_bytes;
}

int meta_walk_begin(struct metaserver *m, struct meta_walk *walk)
{
    CHECK(walk->view == NULL);
    int status = meta_commit(m);
    if (status == 0)
        status = fs_view_begin(m->fs, &walk->view);
    if (status != 0)
        return status;
    walk->bytes_before = database_bytes(m);
    m->walk_count++;
    return 0;
}

void meta_walk_end(struct metaserver *m, struct meta_walk *walk)
{
    if (!walk->view)
        return;
    fs_view_end(walk->view);
    walk->view = NULL;
    if (--m->walk_count == 0)
        (void)meta_commit(m);
}

bool meta_walk_is_too_costly(const struct metaserver *m, const struct meta_walk *walk)
{
    uint64_t grown = walk->view ? database_bytes(m) - walk->bytes_before : 0;
    return grown > WALK_BYTES_FREE && grown > space_left_for_database(m) / 3;
}

/* ---- entries ---- */

static void after_apply(struct metaserver *m, uint64_t index, const struct fs_result *result)
{
    m->identity.level = fs_level(m->fs);
    m->identity.client_level = fs_client_level(m->fs);
    if (result->agreed_index > m->hash_agreed)
        m->hash_agreed = result->agreed_index;
    if (result->session_lost)
        m->allowlist_loss_ms = loop_now_ms();
    if (!m->is_leader)
        return;
    if (result->sessions_changed)
        m->allowlist_index = index;
    if (m->on_applied)
        m->on_applied(m, result);
    CHECK(m->uncommitted > 0); /* the batch is still open */
    if (result->table_changed)
        m->plan_at_ms = 0;
    if (result->has_lost_ends)
        m->unflushed.round_at_ms = 0;
    if (result->snapshots_lost > 0)
        log_warn("snapshot.lost",
                 "count=%u: servers lost power before the newest snapshots reached their disks",
                 result->snapshots_lost);
}

int meta_apply_to_state(struct metaserver *m, const struct raft_entry *entry,
                        struct fs_result *ret_result)
{
    uint64_t index = entry->index;
    *ret_result = (struct fs_result){0};
    if (entry->kind != RAFT_ENTRY_COMMAND)
        return fs_skip(m->fs, index, entry->term);
    int status = fs_apply(m->fs, index, entry->term, entry->payload, ret_result);
    if (ret_result->refused_level != 0 && ret_result->refused_level < this_program.level_min) {
        log_error("meta.entry_too_old",
                  "index=%llu: this log entry is of an earlier release. Start this metaserver "
                  "again, and then run: cairn upgrade finish",
                  (unsigned long long)index);
        exit(3);
    }
    if (status == -ERR_VERSION) {
        log_error("meta.entry_unknown",
                  "index=%llu term=%llu: Cairn %s cannot apply this log entry and is exiting. No "
                  "entry was skipped. Install the release that the other servers run",
                  (unsigned long long)index, (unsigned long long)entry->term, this_program.release);
        exit(3);
    }
    if (status == 0 && !ret_result->repeated)
        meta_note_status(m, ret_result->status);
    return status;
}

/* The next leader continues from the time of the last entry, although its own clock may be some
 * seconds behind. A ready leader has given that time itself. */
static void follow_time(struct metaserver *m, const struct raft_entry *entry)
{
    struct fs_command command;
    if (!meta_is_ready(m) && fs_command_decode(entry->payload, &command) == 0)
        m->last_time_ns = command.time_ns;
}

static int apply_entry(struct metaserver *m, uint64_t index)
{
    const struct raft_entry *entry = raft_driver_entry(m->driver, index);
    struct fs_result result;
    CHECK(entry != NULL && entry->index == index);
    uint64_t began_us = loop_now_us();
    int status = meta_apply_to_state(m, entry, &result);
    if (status != 0 || entry->kind != RAFT_ENTRY_COMMAND)
        return status;
    if (result.diverged)
        meta_end_diverged(m, index);
    follow_time(m, entry);
    after_apply(m, index, &result);
    meta_note_result(m, index, &result, loop_now_us() - began_us);
    return 0;
}

/* Whether an answer may leave before the database's commit. */
static bool is_room_sure(const struct metaserver *m)
{
    if (raft_driver_is_stalled(m->driver))
        return false;
    return space_is_ample(m);
}

void meta_apply_tick(struct metaserver *m)
{
    if (m->batch_view && !is_room_sure(m))
        (void)meta_commit(m); /* while it still fits */
}

int meta_apply(void *arg, uint64_t first, uint64_t last)
{
    struct metaserver *m = arg;
    meta_begin_results(m, first);
    m->batch_view = NULL;
    int status = m->uncommitted == 0 ? fs_begin_batch(m->fs) : 0;
    for (uint64_t index = first; status == 0 && index <= last; index++) {
        m->uncommitted++;
        status = apply_entry(m, index);
    }
    if (status != 0)
        return lose(m, status);
    if (m->walk_count > 0 && fs_batch_weight(m->fs) < DEFERRED_WEIGHT_MAX && is_room_sure(m)) {
        status = fs_show_batch(m->fs, &m->batch_view);
        return status != 0 ? lose(m, status) : 0;
    }
    /* No client waits for a follower, and its batches are large: see raft_apply.c. */
    if (!m->is_leader || m->uncommitted >= RAFT_DRIVER_APPLY_MAX || !is_room_sure(m))
        return meta_commit(m);
    m->is_answer_sent = false;
    loop_defer_schedule(&m->commit_hook);
    return 0;
}
