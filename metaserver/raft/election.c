/* Timeouts, pre-votes and votes of a node that would lead (Ongaro's Raft thesis, 3.4 and 9.6).
 *
 * When its election timeout passes, a node first asks for *pre-votes*, which change nothing on
 * any node. Only with a quorum of them does it begin a new term, and ask for votes. So a node
 * with a bad link forces no election. After a leadership transfer, the successor skips the
 * pre-votes.
 *
 * A node is *sticky* while it leads or has just heard a leader, and then ignores candidates. A
 * *silence* is a time of at least election_ms_min in which no leader was heard. Repeated
 * silences lengthen the timeouts. */
#include "metaserver/raft/raft_state.h"

#include "common/base/check.h"
#include "common/base/banned.h"

/* Back-off. On an overloaded machine every leader stalls now and then, and an election only adds
 * work. So each silence of a leader, beyond the first few, lengthens the timeouts by a quarter. A
 * longer timeout is always safe: leases and stickiness count by the shortest one. */
enum { SILENCES_FREE = 2, SILENCES_MAX = SILENCES_FREE + 12, SILENCE_FORGIVEN_MS = 30000 };

/* The count is kept as a time: each silence moves `forgiven_ms` on by SILENCE_FORGIVEN_MS. So
 * one silence is forgiven in each such period. */
static unsigned recent_silences(const struct raft *r)
{
    uint64_t left_ms = r->forgiven_ms > r->now_ms ? r->forgiven_ms - r->now_ms : 0;
    return (unsigned)((left_ms + SILENCE_FORGIVEN_MS - 1) / SILENCE_FORGIVEN_MS);
}

/* A leader is heard, or this node becomes one. Counts the silence before that, if there was one. */
void raft_note_leader(struct raft *r)
{
    if (r->now_ms < r->heard_ms + r->options.election_ms_min || recent_silences(r) >= SILENCES_MAX)
        return;
    r->forgiven_ms =
        (r->forgiven_ms > r->now_ms ? r->forgiven_ms : r->now_ms) + SILENCE_FORGIVEN_MS;
}

uint32_t raft_backed_off(const struct raft *r, uint32_t timeout_ms)
{
    unsigned silences = recent_silences(r);
    return timeout_ms + (silences > SILENCES_FREE ? silences - SILENCES_FREE : 0) * timeout_ms / 4;
}

void raft_election_reset(struct raft *r)
{
    r->election_at_ms =
        r->now_ms + prng_between(&r->prng, raft_backed_off(r, r->options.election_ms_min),
                                 raft_backed_off(r, r->options.election_ms_max));
}

/* Stickiness keeps a node that cannot hear the leader from deposing it (R14). The leader's lease
 * relies on it, too (R16). A restarted node may have answered a heartbeat just before it died,
 * so `heard_ms` begins as the time of its start. */
bool raft_is_sticky(const struct raft *r)
{
    return r->role == RAFT_LEADER || r->now_ms < r->heard_ms + r->options.election_ms_min;
}

/* A node must not lead while it is joining with a new directory (`join`), once it knows that it
 * is no voter, while a fetched checkpoint replaces its state (R24), or while its disk has failed
 * or hangs (R20). */
static bool may_campaign(const struct raft *r)
{
    return r->join == 0 && raft_may_be_needed(r) && !r->installing && !r->disabled &&
           !raft_persist_stalled(r);
}

static void ask_for_votes(struct raft *r, enum raft_message_kind kind, uint64_t term)
{
    for (unsigned i = 0; i < r->member_count; i++) {
        struct raft_progress *p = &r->members[i];
        if (!p->voter)
            continue;
        if (p->id == r->self) {
            p->vote_answered = p->vote_granted = true;
            continue;
        }
        struct raft_message m = {.kind = kind,
                                 .to = p->id,
                                 .term = term,
                                 .log_index = raft_log_last_index(&r->log),
                                 .log_term = raft_log_last_term(&r->log),
                                 .transfer = kind == RAFT_MSG_VOTE && r->transfer_election};
        raft_send(r, &m);
    }
}

static void start_election(struct raft *r)
{
    raft_become_candidate(r);
    ask_for_votes(r, RAFT_MSG_VOTE, r->term);
    raft_election_count(r);
}

void raft_campaign(struct raft *r, bool transfer)
{
    CHECK(r->role != RAFT_LEADER);
    if (!may_campaign(r)) {
        raft_election_reset(r);
        return;
    }
    r->transfer_election = transfer;
    if (transfer) {
        start_election(r);
        r->handover_term = r->term;
        return;
    }
    raft_become_pre_candidate(r);
    ask_for_votes(r, RAFT_MSG_PRE_VOTE, r->asked_term);
    raft_election_count(r);
}

/* Acts when a quorum has granted its votes or pre-votes, or has refused them. */
void raft_election_count(struct raft *r)
{
    unsigned quorum = raft_quorum(r);
    if (r->role == RAFT_PRE_CANDIDATE && raft_votes(r, true) >= quorum)
        start_election(r);
    else if (r->role == RAFT_CANDIDATE && raft_votes(r, true) >= quorum)
        raft_become_leader(r);
    else if (raft_votes(r, false) >= quorum)
        raft_become_follower(r, r->term, 0);
}

void raft_election_tick(struct raft *r)
{
    if (r->now_ms >= r->election_at_ms)
        raft_campaign(r, false);
}
