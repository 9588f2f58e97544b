/* The leader's work: append, heartbeats, flow windows, the commit rule (Ongaro's thesis, 3.5,
 * 3.6.2 and 10.2.1).
 *
 * A proposal only appends to the log. After each event, raft_leader_flush sends each follower
 * what its state allows: one request at a time in PROBE, and a window of requests in REPLICATE.
 * A follower whose entries are no longer in memory is in SNAPSHOT, and gets a *notice* to fetch
 * a checkpoint.
 *
 * The leader steps down if no quorum answers, if the answers are too late for a lease, or if its
 * own disk hangs (raft_leader_tick).
 *
 * In a *transfer*, the leader refuses proposals until the successor has the whole log. It then
 * sends TIMEOUT_NOW, which makes the successor start an election at once. The transfer is given
 * up after one election timeout. */
#include "metaserver/raft/raft_state.h"

#include "common/base/check.h"
#include "common/base/banned.h"

/* True if the no-op that began this leader's term is committed, and with it all earlier entries. */
bool raft_term_committed(const struct raft *r)
{
    return r->commit_index >= r->noop_index;
}

int raft_on_propose(struct raft *r, const struct raft_event *event)
{
    const struct raft_entry *entries = event->propose.entries;
    unsigned count = event->propose.entry_count;
    uint64_t cost = 0;
    if (count == 0)
        return -ERR_INVALID;
    for (unsigned i = 0; i < count; i++) {
        if (entries[i].kind != RAFT_ENTRY_COMMAND ||
            (entries[i].payload.size > 0 && !entries[i].buf))
            return -ERR_INVALID;
        cost += raft_entry_cost(&entries[i]);
    }
    if (r->role != RAFT_LEADER)
        return -ERR_NOT_LEADER;
    if (r->transfer_to != 0)
        return -ERR_BUSY;
    /* One batch always fits when nothing waits, however large it is. */
    if (r->uncommitted_bytes > 0 && r->uncommitted_bytes + cost > r->options.uncommitted_bytes_max)
        return -ERR_BUSY;
    r->proposed_first = raft_log_last_index(&r->log) + 1;
    for (unsigned i = 0; i < count; i++) {
        struct raft_entry entry = entries[i];
        entry.term = r->term;
        entry.index = r->proposed_first + i;
        raft_append_entry(r, &entry);
    }
    return 0;
}

/* How many entries from `first` go into one message. */
static unsigned batch(const struct raft *r, uint64_t first, uint64_t *ret_bytes)
{
    uint64_t last = raft_log_last_index(&r->log), bytes = 0;
    unsigned count = 0;
    while (first + count <= last && count < r->options.append_count_max) {
        uint64_t more = raft_log_at(&r->log, first + count)->payload.size;
        if (count > 0 && bytes + more > r->options.append_bytes_max)
            break;
        bytes += more;
        count++;
    }
    *ret_bytes = bytes;
    return count;
}

static void send_notice(struct raft *r, struct raft_progress *p)
{
    struct raft_message m = {.kind = RAFT_MSG_SNAPSHOT,
                             .to = p->id,
                             .log_index = p->snapshot_index,
                             .log_term = p->snapshot_term,
                             .commit_index = r->commit_index,
                             .sequence = ++r->sequence,
                             .round = r->round,
                             .sent_ms = r->now_ms};
    raft_send(r, &m);
    p->notice_out = true;
}

/* One append behind next_index; without entries it is a heartbeat that also asks whether the
 * follower holds everything sent so far. False: the log is gone, the peer needs a checkpoint. */
static bool send_append(struct raft *r, struct raft_progress *p, bool with_entries)
{
    uint64_t previous_term = 0, bytes = 0;
    if (!raft_log_term_at(&r->log, p->next_index - 1, &previous_term))
        return false;
    unsigned count = with_entries ? batch(r, p->next_index, &bytes) : 0;
    struct raft_message m = {.kind = RAFT_MSG_APPEND,
                             .to = p->id,
                             .log_index = p->next_index - 1,
                             .log_term = previous_term,
                             .commit_index = r->commit_index,
                             .sequence = ++r->sequence,
                             .round = r->round,
                             .sent_ms = r->now_ms,
                             .join = raft_join_grant(r, p),
                             .entry_count = count};
    raft_send(r, &m);
    if (p->state == RAFT_PROGRESS_PROBE) {
        p->probe_out = true;
    } else if (count > 0) {
        p->next_index += count;
        raft_inflight_add(p, p->next_index - 1, bytes);
    }
    return true;
}

static void send_or_notice(struct raft *r, struct raft_progress *p, bool with_entries)
{
    if (p->state != RAFT_PROGRESS_SNAPSHOT && send_append(r, p, with_entries))
        return;
    if (p->state != RAFT_PROGRESS_SNAPSHOT)
        raft_progress_snapshot(r, p);
    send_notice(r, p);
}

/* A peer that was silent may have missed the notice, and its checkpoint may be gone by now. */
static void refresh_notice(struct raft *r, struct raft_progress *p)
{
    if (p->state == RAFT_PROGRESS_SNAPSHOT && r->now_ms - p->heard_ms > r->options.election_ms_max)
        raft_progress_snapshot(r, p);
}

void raft_heartbeat_all(struct raft *r)
{
    for (unsigned i = 0; i < r->member_count; i++) {
        if (r->members[i].id == r->self)
            continue;
        refresh_notice(r, &r->members[i]);
        send_or_notice(r, &r->members[i], false);
    }
}

static void flush_transfer(struct raft *r)
{
    const struct raft_progress *p = raft_member(r, r->transfer_to);
    CHECK(p != NULL);
    if (r->timeout_now_sent || p->match_index != raft_log_last_index(&r->log))
        return;
    struct raft_message m = {.kind = RAFT_MSG_TIMEOUT_NOW, .to = p->id};
    raft_send(r, &m);
    r->timeout_now_sent = true;
}

void raft_leader_flush(struct raft *r)
{
    uint64_t last = raft_log_last_index(&r->log);
    for (unsigned i = 0; i < r->member_count; i++) {
        struct raft_progress *p = &r->members[i];
        if (p->id == r->self)
            continue;
        if (p->state == RAFT_PROGRESS_PROBE && !p->probe_out)
            send_or_notice(r, p, true);
        while (p->state == RAFT_PROGRESS_REPLICATE && p->next_index <= last &&
               !raft_inflight_full(r, p))
            send_or_notice(r, p, true);
    }
    if (r->transfer_to != 0)
        flush_transfer(r);
}

/* The last entry that the member has on its disk (R3). The leader counts itself only for entries
 * on its disk, or a crash could lose a committed one. */
static uint64_t match_value(const struct raft *r, const struct raft_progress *p)
{
    return p->id == r->self ? r->log.durable_index : p->match_index;
}

/* Commits what a majority has, up to an entry of this term. An entry of an earlier term could still
 * be overwritten by the next leader, even if a majority has it. */
void raft_leader_commit(struct raft *r)
{
    uint64_t index = raft_quorum_value(r, match_value), term = 0;
    if (index <= r->commit_index)
        return;
    CHECK(raft_log_term_at(&r->log, index, &term));
    if (term != r->term)
        return; /* an earlier term is never committed by counting (R1) */
    raft_commit_to(r, index);
}

static uint64_t heard_value(const struct raft *r, const struct raft_progress *p)
{
    return p->id == r->self ? r->now_ms : p->heard_ms;
}

/* R14: a leader that no quorum answers steps down. */
static bool quorum_lost(const struct raft *r)
{
    return r->now_ms - raft_quorum_value(r, heard_value) >
           raft_backed_off(r, r->options.election_ms_max);
}

/* True if the leader should step down, because its hung disk blocks its replies (R20). Its log
 * writer must be stalled, and the others must have been committing without it for a while:
 * `abreast_ms` is when its disk last had all committed entries. If the other disks are as slow,
 * an election would only add to the wait. The leader then stays for PATIENCE times as long, but
 * not for ever, because a follower may wait for entries that are only on this disk. */
static bool is_disk_in_the_way(struct raft *r)
{
    enum { PATIENCE = 5 };
    uint64_t stall_ms = r->options.persist_stall_ms;
    if (r->commit_index <= r->log.durable_index)
        r->abreast_ms = r->now_ms;
    return raft_persist_stalled(r) && (r->now_ms - r->abreast_ms >= stall_ms / 2 ||
                                       r->now_ms - r->persist_since_ms >= PATIENCE * stall_ms);
}

static uint64_t heard_of_others_value(const struct raft *r, const struct raft_progress *p)
{
    return p->id == r->self ? 0 : p->heard_ms;
}

/* Call it once for each heartbeat. True if the leader should step down, because the answers are
 * too late for a lease, and the others could elect a leader without it (R32). It counts heartbeats
 * and not time, so that a starved leader, which sends few, is the more patient. */
static bool is_link_in_the_way(struct raft *r)
{
    enum { PATIENCE = 3 }; /* longest election timeouts: by default, one lease of a target */
    const struct raft_options *o = &r->options;
    uint64_t patience_ms = (uint64_t)PATIENCE * raft_backed_off(r, o->election_ms_max);
    bool is_too_long = (uint64_t)r->late_beats * o->heartbeat_ms >= patience_ms;
    bool is_late = o->lease_ms != 0 && r->now_ms >= raft_lease_end_ms(r);
    if (is_late)
        r->late_beats += !is_too_long;
    else
        r->late_beats -= r->late_beats > 0;
    return is_late && is_too_long &&
           r->now_ms - raft_quorum_value(r, heard_of_others_value) <= o->election_ms_max;
}

/* The successor has not taken over in time. A TIMEOUT_NOW that was sent may still arrive, and
 * start an election at any moment. So the leader can have no lease in this term, and begins
 * another (R30). */
static void give_up_transfer(struct raft *r)
{
    r->transfer_to = 0;
    if (!r->timeout_now_sent)
        return;
    raft_become_follower(r, r->term, 0);
    raft_campaign(r, true);
}

void raft_leader_tick(struct raft *r)
{
    if (quorum_lost(r) || is_disk_in_the_way(r)) {
        raft_become_follower(r, r->term, 0);
        return;
    }
    if (r->transfer_to != 0 && r->now_ms >= r->transfer_until_ms)
        give_up_transfer(r);
    if (r->role != RAFT_LEADER || r->now_ms < r->heartbeat_at_ms)
        return;
    if (is_link_in_the_way(r)) {
        raft_become_follower(r, r->term, 0);
        r->election_at_ms += raft_backed_off(r, r->options.election_ms_max); /* others first */
        return;
    }
    raft_heartbeat_all(r);
    r->heartbeat_at_ms = r->now_ms + r->options.heartbeat_ms;
}

int raft_on_transfer(struct raft *r, const struct raft_event *event)
{
    if (!raft_is_voter(r, event->peer) || event->peer == r->self)
        return -ERR_INVALID;
    if (r->role != RAFT_LEADER)
        return -ERR_NOT_LEADER;
    if (r->transfer_to != 0 || raft_member(r, event->peer)->join != 0)
        return -ERR_BUSY;
    r->transfer_to = event->peer;
    r->transfer_until_ms = r->now_ms + r->options.election_ms_max;
    return 0;
}
