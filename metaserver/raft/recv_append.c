/* Appends and heartbeats on the follower, and their answers on the leader (Ongaro's thesis,
 * 3.5).
 *
 * An append names the entry before its own (log_index, log_term). If the follower has that
 * entry, it takes the new ones, and its log is then *verified* up to the end of the message:
 * known to equal the leader's. It acknowledges only what is both verified and durable. So the
 * reply to new entries is usually owed (`ack_owed`) until raft_ack_persisted.
 *
 * Otherwise the follower rejects the append, with a hint: its last earlier entry whose term is
 * not above the one that was named. The leader searches its own log in the same way, and so
 * skips whole terms. For example, the leader's terms are 1 1 3 3 3, and the follower's 1 1 2 2.
 * The follower rejects (5, term 3) with the hint (4, term 2). The leader's last entry of a term
 * up to 2 is entry 2, so it sends entry 3 next.
 *
 * The leader keeps a state for each follower: PROBE (one request at a time, until the logs
 * agree), REPLICATE (a window of requests) or SNAPSHOT (the follower fetches a checkpoint).
 * Requests have sequence numbers. `sequence_first` is the first of the present state, and
 * `sequence_match` the newest at the time when match_index last changed. */
#include "metaserver/raft/raft_state.h"

#include "common/base/check.h"
#include "common/base/banned.h"

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* True if (index, term) conflicts with what is committed here. A leader of this or a later term has
 * every committed entry. So its majority was put back to an older state, and this node may have the
 * only copy of acknowledged changes (D4). */
bool raft_contradicts_commit(const struct raft *r, uint64_t index, uint64_t term)
{
    uint64_t have = 0;
    if (index > r->commit_index)
        return false;
    if (raft_log_term_at(&r->log, index, &have))
        return have != term;
    return term > r->log.base_term; /* compacted away; terms ascend, and are never used twice */
}

int raft_append_validate(const struct raft *r, const struct raft_message *m)
{
    uint64_t term = m->log_term;
    if (m->entry_count > 0 && !m->entries)
        return -ERR_PROTOCOL;
    for (unsigned i = 0; i < m->entry_count; i++) {
        const struct raft_entry *e = &m->entries[i];
        if (e->index != m->log_index + 1 + i || e->term < term || e->term > m->term ||
            !raft_entry_valid(e))
            return -ERR_PROTOCOL;
        if (m->term >= r->term && raft_contradicts_commit(r, e->index, e->term))
            return -ERR_OTHER_HISTORY;
        term = e->term;
    }
    if (m->term >= r->term && raft_contradicts_commit(r, m->log_index, m->log_term))
        return -ERR_OTHER_HISTORY;
    return 0;
}

/* The leader was heard. Keeps the numbers of its request, which each reply repeats. */
void raft_note_request(struct raft *r, const struct raft_message *m)
{
    if (r->role != RAFT_FOLLOWER || r->leader != m->from)
        raft_become_follower(r, m->term, m->from);
    raft_note_leader(r);
    raft_election_reset(r);
    r->heard_ms = r->now_ms;
    r->request.sequence = m->sequence;
    r->request.round = m->round;
    r->request.sent_ms = m->sent_ms;
}

/* prev_index 0 says nothing about the log, only that the leader was heard. */
void raft_answer_leader(struct raft *r, bool rejected, uint64_t prev_index)
{
    struct raft_message reply = {.kind = RAFT_MSG_APPEND_REPLY,
                                 .to = r->leader,
                                 .match_index = least(r->verified_index, r->log.durable_index),
                                 .prev_index = prev_index,
                                 .sequence = r->request.sequence,
                                 .round = r->request.round,
                                 .sent_ms = r->request.sent_ms,
                                 .lease_ms = r->options.lease_ms,
                                 .join = r->join,
                                 .rejected = rejected};
    if (rejected && prev_index > 0) {
        reply.log_index = raft_log_find_term(&r->log, prev_index - 1, r->request.prev_term);
        (void)raft_log_term_at(&r->log, reply.log_index, &reply.log_term);
    }
    raft_send(r, &reply);
}

/* Acknowledges only entries that are durable here (R4) and were compared with the leader's (R6). */
void raft_ack_persisted(struct raft *r)
{
    if (!r->ack_owed || r->leader == 0)
        return;
    r->ack_owed = r->log.durable_index < r->verified_index;
    raft_answer_leader(r, false, 0);
}

static bool previous_matches(const struct raft *r, const struct raft_message *m)
{
    return m->log_index <= r->commit_index || raft_log_matches(&r->log, m->log_index, m->log_term);
}

static void take_entries(struct raft *r, const struct raft_message *m)
{
    for (unsigned i = 0; i < m->entry_count; i++) {
        const struct raft_entry *e = &m->entries[i];
        if (e->index <= r->commit_index || raft_log_matches(&r->log, e->index, e->term))
            continue;
        if (e->index <= raft_log_last_index(&r->log))
            /* the only truncation, and only at a conflicting term (R5) */
            raft_truncate(r, e->index);
        raft_append_entry(r, e);
    }
}

void raft_on_append(struct raft *r, const struct raft_message *m)
{
    raft_note_request(r, m);
    raft_note_grant(r, m);
    if (r->installing) { /* the log stands still until the new state is in place */
        raft_answer_leader(r, true, 0);
        return;
    }
    if (!previous_matches(r, m)) {
        r->request.prev_term = m->log_term;
        raft_answer_leader(r, true, m->log_index);
        return;
    }
    take_entries(r, m);
    /* The follower's entries behind the message were not compared, and may differ from the
     * leader's. So it acknowledges (R6) and commits (R7) only up to `end`. */
    uint64_t end = m->log_index + m->entry_count;
    if (end > r->verified_index)
        r->verified_index = end;
    raft_commit_to(r, least(m->commit_index, end));
    if (m->entry_count == 0 || r->log.durable_index >= end)
        raft_answer_leader(r, false, m->log_index);
    if (r->log.durable_index < r->verified_index)
        r->ack_owed = true;
}

/* --- the leader's side --- */

int raft_append_reply_validate(const struct raft *r, const struct raft_message *m)
{
    if (r->role != RAFT_LEADER || m->term != r->term)
        return 0;
    return m->match_index > raft_log_last_index(&r->log) || m->sequence > r->sequence ||
                   m->round > r->round || m->sent_ms > r->now_ms
               ? -ERR_PROTOCOL
               : 0;
}

/* A rejection counts only for a request of the present state. A late one would move next_index back
 * (R8). */
static bool reject_is_stale(const struct raft_progress *p, const struct raft_message *m)
{
    if (m->sequence < p->sequence_first || m->prev_index <= p->match_index)
        return true;
    return p->state == RAFT_PROGRESS_PROBE ? m->prev_index != p->next_index - 1
                                           : m->prev_index >= p->next_index;
}

/* True if the follower denies an index that it had acknowledged before this request was sent. Its
 * disk was then replaced during this term. Without this check its rejections would count as stale
 * until the next term. */
static bool has_lost_log(const struct raft_progress *p, const struct raft_message *m)
{
    return m->prev_index > 0 && m->prev_index <= p->match_index && m->sequence > p->sequence_match;
}

static void on_reject(struct raft *r, struct raft_progress *p, const struct raft_message *m)
{
    if (p->state == RAFT_PROGRESS_SNAPSHOT)
        return;
    if (has_lost_log(p, m))
        raft_progress_forget(r, p);
    else if (reject_is_stale(p, m))
        return;
    uint64_t limit = least(m->log_index, m->prev_index - 1);
    uint64_t next = raft_log_find_term(&r->log, limit, m->log_term) + 1;
    if (limit < r->log.base_index)
        next = limit + 1; /* compacted away: the peer will need a checkpoint */
    if (next <= p->match_index)
        next = p->match_index + 1;
    raft_progress_probe(r, p, next);
}

static void on_success(struct raft *r, struct raft_progress *p, const struct raft_message *m)
{
    uint64_t term = 0;
    bool moved = raft_progress_match(r, p, m->match_index);
    raft_inflight_free_to(p, m->match_index);
    switch (p->state) {
    case RAFT_PROGRESS_PROBE:
        /* The logs agree before next_index: that entry is acknowledged, or the present probe was
         * accepted. */
        if (p->match_index + 1 == p->next_index ||
            (m->sequence >= p->sequence_first && m->prev_index == p->next_index - 1))
            raft_progress_replicate(r, p);
        return;
    case RAFT_PROGRESS_REPLICATE:
        return;
    case RAFT_PROGRESS_SNAPSHOT:
        if (moved && raft_log_term_at(&r->log, p->match_index, &term))
            raft_progress_probe(r, p, p->match_index + 1);
        else if (p->match_index >= p->snapshot_index)
            raft_progress_snapshot(r, p); /* the log has gone on: the next checkpoint */
        return;
    }
    UNREACHABLE("progress state %d", (int)p->state);
}

void raft_on_append_reply(struct raft *r, const struct raft_message *m)
{
    if (r->role != RAFT_LEADER)
        return;
    struct raft_progress *p = raft_member(r, m->from);
    /* The reply is from before the follower lost its log. */
    if (m->sequence < p->sequence_alive)
        return;
    raft_note_join(r, p, m->join);
    p->heard_ms = r->now_ms;
    p->heard = true;
    if (m->sent_ms > p->lease_ms) {
        /* Each node has its own options, and a follower waits only for its own election timeout. */
        uint64_t covered_ms = m->lease_ms != 0 ? m->lease_ms : r->options.lease_ms;
        p->lease_end_ms = m->sent_ms + least(covered_ms, r->options.lease_ms);
        p->lease_ms = m->sent_ms;
        p->round_trip_ms = r->now_ms - least(m->sent_ms, r->now_ms);
    }
    if (m->round > p->round)
        p->round = m->round;
    if (m->rejected)
        on_reject(r, p, m);
    else
        on_success(r, p, m);
}
