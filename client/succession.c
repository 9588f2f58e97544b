/* A client hands its state over, or rebuilds that of its predecessor
 * (docs/internals/succession.md). */
#include "client/core/loss_bits.h"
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

uint64_t client_origin(const struct client *c)
{
    const struct key *key = &c->cluster.key;
    return load_u64(key->cluster.bytes) ^ load_u64(key->client.bytes) ^
           load_u64(key->client.bytes + 8);
}

/* ---- the predecessor ---- */

static void settle_file(struct client_file *f, void *arg)
{
    bool *is_at_rest = arg;
    bool is_busy = file_data_is_busy(f) || (f->data && f->data->gate_closed);
    *is_at_rest = *is_at_rest && !f->dirty && !is_busy && !f->lock_deleg;
    lock_deleg_return(f); /* the ledger has no types of locks */
    if (f->data)
        reserve_hurry(f->data);
    if (f->dirty && f->data && !f->data->gate_closed && list_empty(&f->data->flushes))
        flush_start(f->data, FLUSH_ORDERED, client_deadline(f->c), flush_nobody_waits, NULL);
}

static bool has_calls(const struct client *c, enum meta_call_kind kind)
{
    return c->calls.count[kind] != 0 || !list_empty(&c->calls.queued[kind]);
}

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

void client_void_handover(struct ledger *ledger)
{
    ledger_drop_all(ledger, KEPT_HANDOVER);
    ledger_drop_all(ledger, KEPT_DELEG);
}

/* ---- the successor: its session ---- */

/* The new connection gets a new lease number, upon which all delegations go back (rule 13). */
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
    c->dir_delegs.asked_from =
        kept.private_from; /* so it soon gives up what the predecessor has taken */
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
    /* Until the leader says otherwise: needless credit does no harm. */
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
    bool has_session;
    struct map handles; /* number -> struct client_handle */
    uint64_t changes_lost;
};

/* Leaves a reference to the file, which resume_file drops. */
static void restore_inode(void *arg, const struct ledger_record *record)
{
    const struct restoring *r = arg;
    const struct kept_chunk *chunks = (const void *)record->tail.data;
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
    for (size_t i = 0; i < record->tail.size / sizeof *chunks; i++) {
        struct chunk_state *state = chunk_state_get(file_data_get(f)->chunks, chunks[i].index);
        chunk_state_unsynced(state, (uint8_t)chunks[i].layout, chunks[i].epoch);
        state->is_forgotten = chunks[i].is_forgotten;
    }
    if (f->owner->writes) {
        f->owner->writes->forgot_sum = kept.forgot_sum;
        f->owner->writes->generation = kept.generation;
        f->owner->writes->was_unflushed = kept.was_unflushed != 0;
    }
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
    if (h->flags & OPEN_WRITE)
        f->is_rewritten = true; /* the ledger does not say, and a needless sync does no harm */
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

/* The successor may die, too. So each loss is recorded before the record that shows it changes. */
static void resume_file(void *arg, const struct ledger_record *record)
{
    const struct restoring *r = arg;
    struct client *c = r->c;
    struct client_file *f = file_find(c, record->key);
    /* Only under WRITE does the return end each call that has locked a page. */
    struct kept_deleg deleg = {.mode = DELEG_MODE_WRITE, .was_lost = true};
    struct kept_inode kept;
    bool is_unsynced = record->tail.size > 0 || loss_bits_is_maybe_lost(c, f->inode);
    ledger_head(record, &kept, sizeof kept);
    if (r->has_session)
        (void)ledger_get(c->ledger, KEPT_DELEG, f->inode, &deleg, sizeof deleg);
    if (kept.may_have_pages)
        delegs_inherit(c, f->inode, &deleg);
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
        /* Else the next grant brings the map. But a clone syncs its source without one (F3). */
        if (deleg.mode != DELEG_MODE_NONE || is_unsynced)
            gate_await_map(f);
    }
    file_drop(f);
}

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
