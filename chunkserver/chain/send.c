/* The sending side of a chain member. Forwards operations to its successors, records their acks,
 * resends after errors, and reports a member that cannot follow to the leader.
 *
 * An in-sync member has one successor: the next in-sync member. The last one forwards to all
 * syncing members instead, but only the ops of the chunks that their resync has covered.
 * It waits for such a member's acks only once the final flush has begun (is_awaited).
 *
 * A member never skips an in-sync successor on its own. It keeps each operation until that
 * successor has acknowledged it, or until the leader has changed the chain in a new epoch. Acks of
 * an earlier epoch are ignored. A resend is harmless, because the receiver knows an operation by
 * its version.
 *
 * What happens after a failed forward depends on the member:
 *   - For a syncing member, its resync (`job`) copies the chunk again, or restarts.
 *   - For an in-sync member, trouble with the link starts a *hold-off*: nothing is sent for
 *     retry_ms, and then all unacknowledged ops are resent. A *gap* means that the member lacks an
 *     earlier op, so the chunk's ops are resent at once. After most other errors the member is
 *     *accused*: reported to the leader as out of sync.
 *
 * Each member and each chunk counts its resends in `attempt`, so that the errors of forwards from
 * before the last resend are ignored. -ERR_CANCELLED only means that a resend has replaced the
 * forward. -ERR_STALE_HANDLE means that the chunk is deleted, so chunk_bury deletes it here,
 * too. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

/* A report is repeated after REPORT_REPEAT times retry_ms. */
enum { GAPS_MAX = 3, REPORT_REPEAT = 5 };

/* True if all successors whose ack is needed have acknowledged the op. */
bool op_remote_is_done(const struct chain_shard *s, const struct chain_op *op)
{
    if (!shard_is_insync(s))
        return true;
    unsigned next = (unsigned)s->self + 1;
    if (next < s->insync_count)
        return (op->acked & member_bit(next)) != 0;
    for (unsigned i = s->insync_count; i < s->member_count; i++)
        if (s->members[i].is_awaited && !(op->acked & member_bit(i)))
            return false;
    return true;
}

/* Forwards the op to member `i`. A member that is held off gets it later, from hold_off_lift. */
static void send_to(struct chain *c, struct chain_chunk *k, struct chain_op *op, unsigned i)
{
    struct chain_shard *s = k->shard;
    struct chain_peer *m = &s->members[i];
    if (m->held_off)
        return;
    CHECK(shard_is_insync(s) && i > (unsigned)s->self && i < s->member_count);
    struct chain_action *a = action_create(c, ACTION_FORWARD, s, k);
    a->serial = op->serial;
    a->member = i;
    a->attempt = m->attempt;
    a->chunk_attempt = k->attempt;
    if (m->job) {
        a->job = m->job->serial;
        m->job->outstanding++;
    }
    struct chain_work *w = work_action(c, CHAIN_WORK_FORWARD, s, a);
    work_set_op(w, op);
    w->target = m->target;
}

void op_forward(struct chain *c, struct chain_chunk *k, struct chain_op *op)
{
    struct chain_shard *s = k->shard;
    if (!shard_is_insync(s))
        return;
    unsigned next = (unsigned)s->self + 1;
    if (next < s->insync_count) {
        send_to(c, k, op, next);
        return;
    }
    for (unsigned i = s->insync_count; i < s->member_count; i++)
        if (k->forwards_to & member_bit(i))
            send_to(c, k, op, i);
}

void chunk_resend(struct chain *c, struct chain_chunk *k, unsigned member)
{
    struct list *lists[] = {&k->pending, &k->syncs};
    k->attempt++;
    for (unsigned i = 0; i < 2; i++)
        LIST_EACH_OF(struct chain_op, op, lists[i], node) {
            if (op->acked & member_bit(member))
                continue;
            c->counters.resends++;
            send_to(c, k, op, member);
        }
}

void shard_resend(struct chain *c, struct chain_shard *s, unsigned member)
{
    LIST_EACH_OF(struct chain_chunk, k, &s->chunks, shard_node) {
        if (!list_empty(&k->pending) || !list_empty(&k->syncs))
            chunk_resend(c, k, member);
    }
}

void member_hold_off(struct chain *c, struct chain_shard *s, unsigned member)
{
    struct chain_peer *m = &s->members[member];
    m->held_off = true;
    m->retry_at_ms = c->now_ms + c->options.retry_ms;
}

static void report_emit(struct chain *c, struct chain_shard *s, struct chain_peer *m,
                        enum shard_report_kind kind)
{
    struct chain_work *w = work_add(c, CHAIN_WORK_REPORT, s);
    w->target = m->target;
    w->report = kind;
    w->status = kind == REPORT_OUT_OF_SYNC ? m->cause : 0;
    m->report_at_ms = c->now_ms + REPORT_REPEAT * (int64_t)c->options.retry_ms;
}

/* Sends a report on the member, which members_tick repeats until the next epoch. A new kind of
 * report replaces the old one, except that REPORT_SYNCED is never replaced: the leader may have
 * accepted it already, and may ignore an accusation of a member that it knows as syncing. So such
 * an accusation is sent only once, while SYNCED is still repeated. A new epoch comes either way,
 * and the member can then be accused again. */
void member_report(struct chain *c, struct chain_shard *s, unsigned member,
                   enum shard_report_kind kind)
{
    struct chain_peer *m = &s->members[member];
    if (m->report == REPORT_SYNCED && kind != REPORT_SYNCED) {
        if (!m->accused)
            report_emit(c, s, m, kind);
        m->accused = true;
        return;
    }
    if (m->report == kind)
        return;
    m->report = (uint8_t)kind;
    report_emit(c, s, m, kind);
}

void member_accuse(struct chain *c, struct chain_shard *s, unsigned member, int cause)
{
    if (s->members[member].report != REPORT_OUT_OF_SYNC)
        s->members[member].cause = cause;
    member_report(c, s, member, REPORT_OUT_OF_SYNC);
}

/* Records the member's ack. The ack of a sync covers only that sync. */
static void on_ack(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct chain_chunk *k = a->chunk;
    uint16_t bit = member_bit(a->member);
    CHECK(a->epoch == k->shard->epoch && (int)a->member > k->shard->self);
    a->shard->members[a->member].progress_ms = c->now_ms;
    k->gap_count = 0;
    LIST_EACH_OF(struct chain_op, op, &k->syncs, node) {
        if (op->serial == a->serial) {
            op->acked |= bit;
            return;
        }
    }
    bool found = false;
    LIST_EACH(pending, &k->pending) {
        found = found || CONTAINER_OF(pending, struct chain_op, node)->serial == a->serial;
    }
    /* The member applies changes in order, so this ack covers all earlier ones. */
    LIST_EACH_OF(struct chain_op, op, &k->pending, node) {
        if (!found)
            break;
        op->acked |= bit;
        if (op->serial == a->serial) {
            op->reserved_behind = done->reserved;
            break;
        }
    }
}

/* True for errors that a new connection, a new table or a pause may cure. */
static bool is_link_trouble(int status)
{
    return status == -ERR_CLOSED || status == -ERR_UNREACHABLE || status == -ERR_TIMEOUT ||
           status == -ERR_BUSY || status == -ERR_STALE;
}

/* A forward has failed to a syncing member that is not yet reported SYNCED. The resync redoes the
 * chunk, or restarts. No client waits for that. */
static void on_syncing_error(struct chain *c, const struct chain_action *a, struct resync *job,
                             int status)
{
    if (status == -ERR_STALE)
        work_refresh(c);
    if (status == -ERR_CANCELLED)
        return;
    if (status == -ERR_STALE_HANDLE) {
        chunk_bury(c, a->chunk);
        return;
    }
    if (is_link_trouble(status) || job->state == RESYNC_FLUSHING)
        resync_restart(c, job);
    else
        resync_redo(c, job, &a->chunk_id, status == -ERR_GAP ? 0 : 1000);
}

/* A sync that finds no chunk is a gap, too: the member may have refused the write that creates it.
 * Without a resend, a good member would be reported (D39). */
static bool is_gap(int status)
{
    return status == -ERR_GAP || status == -ERR_LOST_CHUNK;
}

/* The member lacks an earlier op. Resends the chunk's ops up to GAPS_MAX times in a row, and then
 * reports the member. Ignores gaps from before the last resend. */
static void on_gap(struct chain *c, const struct chain_action *a, int status)
{
    struct chain_chunk *k = a->chunk;
    if (a->chunk_attempt != k->attempt)
        return;
    if (++k->gap_count > GAPS_MAX)
        member_accuse(c, a->shard, a->member, status);
    else
        chunk_resend(c, k, a->member);
}

/* A forward has failed to a member that is in sync, or reported SYNCED. */
static void on_successor_error(struct chain *c, const struct chain_action *a, int status)
{
    struct chain_peer *m = &a->shard->members[a->member];
    if (a->attempt != m->attempt || status == -ERR_CANCELLED)
        return;
    /* ERR_LIMIT: the send queue is full, or the member lacks a resource for a moment. If the
     * trouble lasts, progress_tick reports the member. */
    if (is_link_trouble(status) || status == -ERR_LIMIT) {
        if (status == -ERR_STALE)
            work_refresh(c);
        member_hold_off(c, a->shard, a->member);
    } else if (is_gap(status)) {
        if (!m->held_off)
            on_gap(c, a, status);
    } else if (status == -ERR_STALE_HANDLE) {
        chunk_bury(c, a->chunk);
    } else
        member_accuse(c, a->shard, a->member, status);
}

void forward_done(struct chain *c, const struct chain_action *a, const struct chain_done *done)
{
    struct chain_shard *s = a->shard;
    if (a->epoch != s->epoch || !shard_is_insync(s))
        return;
    struct resync *job = s->members[a->member].job;
    /* A forward to a syncing member counts only for the start of the resync that sent it. */
    if (a->job) {
        if (!job || job->serial != a->job)
            return;
        CHECK(job->outstanding > 0);
        job->outstanding--;
    }
    if (done->status == 0)
        on_ack(c, a, done);
    else if (job && job->state != RESYNC_REPORTED)
        on_syncing_error(c, a, job, done->status);
    else
        on_successor_error(c, a, done->status);
    if (job)
        resync_run(c, job);
}

/* True if this target needs the member's ack before it acknowledges an op. */
static bool waits_for(const struct chain_shard *s, unsigned member)
{
    unsigned next = (unsigned)s->self + 1;
    if (next < s->insync_count)
        return member == next;
    return s->members[member].is_awaited;
}

static bool has_unacked(const struct chain_shard *s, unsigned member)
{
    LIST_EACH_OF(struct chain_chunk, k, &s->chunks, shard_node) {
        LIST_EACH(pending, &k->pending) {
            if (!(CONTAINER_OF(pending, struct chain_op, node)->acked & member_bit(member)))
                return true;
        }
        LIST_EACH(sync, &k->syncs) {
            if (!(CONTAINER_OF(sync, struct chain_op, node)->acked & member_bit(member)))
                return true;
        }
    }
    return false;
}

/* Reports a member that has owed an ack for too long. The limit grows with the rest of the chain,
 * so that the member nearest the fault reports first. Time does not count while the chain holds
 * back its acks on purpose. */
static void progress_tick(struct chain *c, struct chain_shard *s, unsigned member)
{
    struct chain_peer *m = &s->members[member];
    if (s->fenced || s->proof.has_complete || s->pending_count == 0) {
        m->progress_ms = c->now_ms;
        return;
    }
    unsigned behind = s->insync_count - (unsigned)s->self - 1;
    int64_t limit_ms = (int64_t)c->options.successor_ms * (behind ? behind : 1);
    if (c->now_ms - m->progress_ms < limit_ms)
        return;
    if (has_unacked(s, member))
        member_report(c, s, member, REPORT_SILENT);
    else
        m->progress_ms = c->now_ms;
}

void chain_note_progress(struct chain *c, uint64_t id)
{
    const struct chain_action *a = map_get(&c->actions, id);
    if (a && a->kind == ACTION_FORWARD && a->epoch == a->shard->epoch)
        a->shard->members[a->member].progress_ms = c->now_ms;
}

/* Ends a hold-off and resends. Errors of earlier forwards are ignored from now on. */
static void hold_off_lift(struct chain *c, struct chain_shard *s, unsigned member)
{
    struct chain_peer *m = &s->members[member];
    m->held_off = false;
    m->attempt++;
    if (waits_for(s, member))
        shard_resend(c, s, member);
}

void members_tick(struct chain *c, struct chain_shard *s)
{
    for (unsigned i = 0; i < s->member_count; i++) {
        struct chain_peer *m = &s->members[i];
        if (m->report && c->now_ms >= m->report_at_ms)
            report_emit(c, s, m, (enum shard_report_kind)m->report);
        if (!shard_is_insync(s))
            continue;
        if ((int)i == s->self) {
            own_store_tick(c, s);
            continue;
        }
        if (m->held_off && c->now_ms >= m->retry_at_ms)
            hold_off_lift(c, s, i);
        if (waits_for(s, i))
            progress_tick(c, s, i);
    }
}

void members_link_up(struct chain *c, uint32_t target)
{
    MAP_EACH(e, &c->shards) {
        struct chain_shard *s = e->value;
        for (unsigned i = 0; i < s->member_count; i++)
            if (s->members[i].target == target && s->members[i].held_off && shard_is_insync(s))
                hold_off_lift(c, s, i);
    }
}
