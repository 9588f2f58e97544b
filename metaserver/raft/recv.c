/* What holds for all Raft messages (Ongaro's thesis, 3.3). raft_on_recv takes these steps:
 * 1. It refuses a malformed or impossible message, before anything changes.
 * 2. It ignores replies from former members, and candidates that this node must not vote for.
 * 3. It answers a request of an older term with the present term.
 * 4. It becomes a follower in a newer term, unless the message is part of a pre-vote.
 * 5. It passes the message to the handler for its kind. */
#include "metaserver/raft/raft_state.h"

#include "common/base/check.h"
#include "common/base/banned.h"

/* True for a reply from a node that is no longer a member; it is ignored, with its term. Requests
 * from non-members do count: the sender may have a newer configuration (thesis 4.1). */
static bool is_late_answer(const struct raft *r, const struct raft_message *m)
{
    bool answer = m->kind == RAFT_MSG_PRE_VOTE_REPLY || m->kind == RAFT_MSG_VOTE_REPLY ||
                  m->kind == RAFT_MSG_APPEND_REPLY;
    return answer && !raft_member_const(r, m->from);
}

/* Checks the message against all that later code asserts, so that no peer can crash this node
 * (R26). */
static int validate(const struct raft *r, const struct raft_message *m)
{
    if (m->kind <= RAFT_MSG_NONE || m->kind >= RAFT_MSG_MAX || m->to != r->self ||
        m->from == r->self || m->from == 0)
        return -ERR_PROTOCOL;
    if (m->term == 0 || m->term >= RAFT_NUMBER_MAX || m->log_index >= RAFT_NUMBER_MAX ||
        m->log_term > m->term || (m->log_index == 0) != (m->log_term == 0))
        return -ERR_PROTOCOL;
    if (m->kind == RAFT_MSG_APPEND || m->kind == RAFT_MSG_SNAPSHOT) {
        if (m->term == r->term && (r->role == RAFT_LEADER || (r->leader && r->leader != m->from)))
            return -ERR_PROTOCOL; /* a second leader of one term */
        return m->kind == RAFT_MSG_APPEND ? raft_append_validate(r, m)
                                          : raft_snapshot_validate(r, m);
    }
    if (m->entry_count > 0)
        return -ERR_PROTOCOL;
    return m->kind == RAFT_MSG_APPEND_REPLY ? raft_append_reply_validate(r, m) : 0;
}

/* Tells the sender of an old term about the present one. Otherwise a node whose term is ahead
 * would reject the leader's messages for ever: its own pre-votes fail while the others hear that
 * leader (R14). */
static void answer_old_term(struct raft *r, const struct raft_message *m)
{
    struct raft_message reply = {.to = m->from, .rejected = true};
    if (m->kind == RAFT_MSG_APPEND || m->kind == RAFT_MSG_SNAPSHOT)
        reply.kind = RAFT_MSG_APPEND_REPLY;
    else if (m->kind == RAFT_MSG_VOTE)
        reply.kind = RAFT_MSG_VOTE_REPLY;
    else if (m->kind == RAFT_MSG_PRE_VOTE)
        reply.kind = RAFT_MSG_PRE_VOTE_REPLY;
    else
        return;
    raft_send(r, &reply);
}

static bool ignores_candidates(const struct raft *r, const struct raft_message *m)
{
    if (m->kind != RAFT_MSG_PRE_VOTE && m->kind != RAFT_MSG_VOTE)
        return false;
    /* A learner or a removed node still votes: the candidate's configuration may be newer, and have
     * it as a voter. A joining node does not, because it may have forgotten a vote. */
    if (r->disabled || r->join != 0)
        return true;
    /* A node that has just answered a leader grants no vote, because the leader lease relies on
     * that. This holds also in the node's own term, which it may have learnt from a third node. */
    bool is_asked = m->term > r->term || (m->kind == RAFT_MSG_VOTE && m->term == r->term);
    return is_asked && !m->transfer && raft_is_sticky(r);
}

static void enter_newer_term(struct raft *r, const struct raft_message *m)
{
    if (m->kind == RAFT_MSG_PRE_VOTE || (m->kind == RAFT_MSG_PRE_VOTE_REPLY && !m->rejected))
        return; /* names a term that has not begun */
    bool leader = m->kind == RAFT_MSG_APPEND || m->kind == RAFT_MSG_SNAPSHOT;
    raft_become_follower(r, m->term, leader ? m->from : 0);
}

static void dispatch(struct raft *r, const struct raft_message *m)
{
    switch (m->kind) {
    case RAFT_MSG_PRE_VOTE:
    case RAFT_MSG_VOTE:
        raft_on_vote(r, m);
        return;
    case RAFT_MSG_PRE_VOTE_REPLY:
    case RAFT_MSG_VOTE_REPLY:
        raft_on_vote_reply(r, m);
        return;
    case RAFT_MSG_APPEND:
        raft_on_append(r, m);
        return;
    case RAFT_MSG_APPEND_REPLY:
        raft_on_append_reply(r, m);
        return;
    case RAFT_MSG_SNAPSHOT:
        raft_on_snapshot_notice(r, m);
        return;
    case RAFT_MSG_TIMEOUT_NOW:
        raft_on_timeout_now(r, m);
        return;
    case RAFT_MSG_NONE:
    case RAFT_MSG_MAX:
        break;
    }
    UNREACHABLE("message kind %d", (int)m->kind);
}

int raft_on_recv(struct raft *r, const struct raft_event *event)
{
    const struct raft_message *m = event->recv;
    int rc = validate(r, m);
    if (rc != 0)
        return rc;
    if (is_late_answer(r, m) || ignores_candidates(r, m))
        return 0;
    if (m->term < r->term) {
        answer_old_term(r, m);
        return 0;
    }
    if (m->term > r->term)
        enter_newer_term(r, m);
    /* Remember for status that this term began with a transfer, and not with a failure. */
    if (m->kind == RAFT_MSG_VOTE && m->transfer)
        r->handover_term = m->term;
    dispatch(r, m);
    return 0;
}
