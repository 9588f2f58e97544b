/* The client's part in a succession (docs/internals/succession.md).
 *
 * In a handover, the predecessor first *comes to rest*: it has no dirty data, no queued change, and
 * no change in flight. It then adds a handover record to the ledger, with which the successor
 * continues the same session. After a crash there is no such record. The successor then abandons
 * the old session, and reports its locks, dirty data and queued changes as lost.
 *
 * In both cases, client_restore rebuilds the state from the ledger's records, in this order: the
 * session, the loss bits, the files, their handles, and their lock owners. It then resumes each
 * file, and records the loss of each queued change. */
#include "client/core/loss_bits.h"
#include "client/core/previous_release.h"
#include "client/core/queue.h"
#include "client/file/credit.h"
#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "client/file/map_load.h"
#include "client/ops/lock_deleg.h"
#include "client/ops/ops.h"
#include "client/ops/write_behind.h"
#include "client/core/clock.h"

#include "common/base/banned.h"

/* ---- the predecessor ---- */

/* Starts what brings this file to rest, and clears the flag in `arg` if it is not at rest yet. */
static void settle_file(struct client_file *f, void *arg)
{
    bool *is_at_rest = arg;
    bool is_busy = file_data_is_busy(f) || (f->data && f->data->gate_closed);
    *is_at_rest = *is_at_rest && !f->dirty && !is_busy && !f->lock_deleg;
    lock_deleg_return(f); /* the ledger cannot tell shared locks from exclusive ones */
    if (f->data)
        reserve_hurry(f->data);
    if (f->dirty && f->data && !f->data->gate_closed && list_empty(&f->data->flushes))
        flush_start(f->data, FLUSH_CLOSE, client_deadline(f->c), flush_nobody_waits, NULL);
}

static bool has_calls(const struct client *c, enum meta_call_kind kind)
{
    return c->calls.count[kind] != 0 || !list_empty(&c->calls.queued[kind]);
}

/* Starts all that is needed for a handover. True if the client is at rest; else call it again
 * later. */
bool client_come_to_rest(struct client *c)
{
    bool is_at_rest = true;
    files_each(c, settle_file, &is_at_rest);
    queue_hurry(c);
    read_times_tell(c);
    if (is_at_rest)
        credits_recalled(c, 0);
    return is_at_rest && c->session.state == SESSION_UP && c->queue.added == c->queue.answered &&
           !has_calls(c, META_CHANGE) && !has_calls(c, META_DELEG) && credits_hold_nothing(c) &&
           !participant_is_in_pause(&c->pause) && !write_behind_is_awaited(c);
}

/* Writes the records that only a handover has. The client must be at rest. */
void client_hand_over(struct client *c)
{
    struct kept_handover kept = {.next_sequence = c->calls.next_sequence,
                                 .leased = c->session.leased,
                                 .lock_waits = c->lock_waits,
                                 .shown_ms = c->cache.shown_ms,
                                 .private_from = c->behind.from,
                                 .private_next = c->behind.next,
                                 .private_end = c->behind.end,
                                 .generation = c->behind.generation,
                                 .newest_ns = c->newest_ns,
                                 .began_ms = c->load.began_ms};
    struct bytes load = {0};
    put_load(&load, c->load.sum);
    keep_session(c);
    delegs_hand_over(c);
    ledger_put(c->ledger, KEPT_HANDOVER, 0, slice_of(&kept, sizeof kept), bytes_slice(&load));
    bytes_release(&load);
}

/* Removes those records, so that a later successor does not continue the session from them. */
void client_void_handover(struct ledger *ledger)
{
    ledger_drop_all(ledger, KEPT_HANDOVER);
    ledger_drop_all(ledger, KEPT_DELEG);
}

/* ---- the successor: its session ---- */

/* After a handover: takes the old session up again. The new connection gets a new lease number,
 * upon which the client returns all delegations (coherence.md, rule 13). */
static void continue_session(struct client *c, const struct ledger_record *record)
{
    struct client_session *s = &c->session;
    struct wire_in load = wire_in_of(record->tail);
    struct kept_handover kept;
    ledger_head(record, &kept, sizeof kept);
    s->state = SESSION_UP;
    s->id = s->abandoned;
    s->abandoned = 0;
    s->leased = kept.leased;
    c->calls.next_sequence = kept.next_sequence;
    c->lock_waits = kept.lock_waits;
    c->cache.shown_ms = c->cache.dropped_ms = kept.shown_ms;
    c->behind = (struct client_write_behind){.from = kept.private_from,
                                             .said = kept.private_from,
                                             .next = kept.private_next,
                                             .end = kept.private_end,
                                             .generation = (uint32_t)kept.generation,
                                             .is_unleased = true};
    /* The predecessor may have had directory delegations. This makes the mount return them soon. */
    c->dir_delegs.asked_from = kept.private_from;
    c->newest_ns = kept.newest_ns;
    c->load.began_ms = kept.began_ms;
    c->load.faded_ms = loop_now_ms();
    (void)get_load(&load, &c->load.sum);
}

static void restore_session(struct client *c)
{
    struct client_session *s = &c->session;
    struct ledger_record handover;
    struct kept_session kept;
    CHECK(ledger_get(c->ledger, KEPT_SESSION, 0, &kept, sizeof kept));
    /* The old session is to be abandoned, unless continue_session takes it up. */
    s->abandoned = kept.id;
    s->term_seen = kept.term_seen;
    s->index_seen = kept.index_seen;
    s->root = kept.root;
    s->promotion = (uint32_t)kept.promotion;
    s->timeout_ms = kept.timeout_ms;
    s->level = (uint16_t)kept.level;
    s->rights = (uint8_t)kept.rights;
    s->is_returning = true;
    c->identity.client = kept.owner;
    c->pause.epoch = kept.quota_epoch;
    /* The ledger does not say whether users or groups have quotas. If any quota exists, assume so
     * until the leader replies, because needless credit does no harm. */
    c->quotas.limits_owners = kept.quota_epoch != 0;
    c->pause.snapshot_epoch = kept.snapshot_epoch;
    c->queue.losses = kept.losses;
    c->queue.losses_told = kept.losses_told;
    c->clock_ns = kept.clock_ns;
    c->shard_count = kept.shard_count;
    c->copies = (uint8_t)kept.copies;
    if (ledger_find(c->ledger, KEPT_HANDOVER, 0, &handover))
        continue_session(c, &handover);
}

/* ---- its files ---- */

struct restoring {
    struct client *c;
    bool has_session;   /* true after a handover, false after a crash */
    struct map handles; /* number -> struct client_handle */
    uint64_t changes_lost;
};

/* Rebuilds a file with its errors. Leaves a reference to the file, which resume_file drops. */
static void restore_inode(void *arg, const struct ledger_record *record)
{
    const struct restoring *r = arg;
    const struct previous_release_chunk *chunks = (const void *)record->tail.data;
    struct client_file *f = file_get(r->c, record->key);
    struct kept_inode kept;
    ledger_head(record, &kept, sizeof kept);
    f->attr = (struct wire_attr){.inode = f->inode,
                                 .version = kept.snapshot_version,
                                 .mode = kept.mode,
                                 .nlink = 1,
                                 .uid = kept.uid,
                                 .gid = kept.gid,
                                 .extras = kept.extras};
    f->owner->directory = kept.directory;
    f->error = kept.error;
    f->error_count = kept.error_count;
    if (kept.unreported != 0)
        client_inode_keep_error(r->c, f->inode, kept.unreported);
    for (size_t i = 0; i < record->tail.size / sizeof *chunks; i++)
        if (chunks[i].is_forgotten)
            file_lost(r->c, f->inode, -ERR_FORGOTTEN);
}

static void restore_handle(void *arg, const struct ledger_record *record)
{
    struct restoring *r = arg;
    struct kept_handle kept;
    ledger_head(record, &kept, sizeof kept);
    struct client_file *f = file_find(r->c, kept.inode);
    CHECK(f != NULL);
    struct client_handle *h = file_handle_create(
        f, &(struct client_caller){.uid = kept.uid, .gid = kept.gid}, (uint32_t)kept.flags);
    h->number = record->key;
    h->errors_told = kept.errors_told;
    (void)map_put(&r->handles, h->number, h);
}

static void restore_locker(void *arg, const struct ledger_record *record)
{
    const struct restoring *r = arg;
    struct kept_locker kept;
    ledger_head(record, &kept, sizeof kept);
    struct client_handle *h = map_get(&r->handles, kept.handle);
    if (h)
        locks_restore(h, record, r->has_session);
    else
        keep_no_more(r->c, KEPT_LOCKER, record->key);
}

/* Syncs what a mount of the previous release has written to an open file. */
static void sync_inherited(struct client_file *f, struct slice tail)
{
    const struct previous_release_chunk *chunks = (const void *)tail.data;
    for (size_t i = 0; i < tail.size / sizeof *chunks; i++) {
        struct chunk_state *state = chunk_state_get(&file_data_get(f)->chunks, chunks[i].index);
        chunk_state_unsynced(state, chunks[i].epoch);
        state->is_unkept = true;
    }
    file_data_flush(f, FLUSH_FDATASYNC, client_deadline(f->c), flush_nobody_waits, nullptr);
}

/* Gives a restored file its delegation and its chunk map, and records what the crash has lost of
 * it. The successor may die, too. So each loss is recorded before the record that shows it
 * changes. */
static void resume_file(void *arg, const struct ledger_record *record)
{
    const struct restoring *r = arg;
    struct client *c = r->c;
    struct client_file *f = file_find(c, record->key);
    /* The kernel may have pages of the file, which the return of a delegation invalidates. Without
     * a record of the delegation, assume a lost WRITE, because only under WRITE does the return end
     * each call that has locked a page. */
    struct kept_deleg deleg = {.mode = DELEG_MODE_WRITE, .was_lost = true};
    struct kept_inode kept;
    bool is_unsynced = record->tail.size > 0;
    ledger_head(record, &kept, sizeof kept);
    if (r->has_session)
        (void)ledger_get(c->ledger, KEPT_DELEG, f->inode, &deleg, sizeof deleg);
    if (kept.may_have_pages)
        delegs_inherit(c, f->inode, &deleg);
    /* A close has returned before its data was written, so only a directory's fsync may be left to
     * report the loss. */
    if (kept.is_promised) {
        queue_directory_lost(c, kept.directory);
        queue_lost(c);
    }
    if (kept.is_dirty) {
        file_tell_dropped(f, -ERR_IO);
        file_lost(c, f->inode, -ERR_IO);
    }
    if (!list_empty(&f->handles)) {
        CHECK(file_map_install(f, &(struct msg_meta_open_r){.attr = f->attr}) == 0);
        /* An open file needs a map, so it got an empty one. Calls must wait for the true map if
         * they could run under the inherited delegation (L47). Otherwise the next grant brings the
         * map. Unsynced writes need it in any case, because a clone syncs its source without a
         * delegation (F3). */
        if (deleg.mode != DELEG_MODE_NONE || is_unsynced)
            gate_await_map(f);
        if (is_unsynced)
            sync_inherited(f, record->tail);
    }
    file_drop(f);
}

/* A change was in the write-behind queue at the crash. The next fsync of its inodes fails. */
static void lose_queued(void *arg, const struct ledger_record *record)
{
    struct restoring *r = arg;
    struct kept_queued kept;
    ledger_head(record, &kept, sizeof kept);
    if (r->changes_lost++ == 0)
        queue_lost(r->c);
    for (unsigned i = 0; i < 2; i++) {
        if (kept.files[i] != 0)
            file_lost(r->c, kept.files[i], -ERR_IO);
        queue_directory_lost(r->c, kept.directories[i]);
    }
    keep_no_more(r->c, KEPT_QUEUED, record->key);
}

/* Rebuilds the predecessor's state from the ledger, and calls `adopt` for each open handle. */
void client_restore(struct client *c, client_adopt_fn *adopt, void *arg)
{
    restore_session(c);
    struct restoring r = {.c = c, .has_session = c->session.state == SESSION_UP};
    map_init(&r.handles, 0);
    loss_bits_restore(c);
    ledger_each(c->ledger, KEPT_INODE, restore_inode, &r);
    ledger_each(c->ledger, KEPT_HANDLE, restore_handle, &r);
    ledger_each(c->ledger, KEPT_LOCKER, restore_locker, &r);
    ledger_each(c->ledger, KEPT_INODE, resume_file, &r);
    ledger_each(c->ledger, KEPT_QUEUED, lose_queued, &r);
    client_void_handover(c->ledger);
    if (r.changes_lost != 0)
        client_tell(c, &(struct client_news){
                           .event = CLIENT_CHANGES_LOST, .address = "", .count = r.changes_lost});
    MAP_EACH(e, &r.handles)
        adopt(arg, e->key, e->value);
    map_release(&r.handles);
    client_inodes_assert(c);
}
