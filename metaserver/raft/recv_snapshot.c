/* Checkpoints: when a follower must fetch one, and what becomes of its log (Ongaro's thesis,
 * chapter 5, which calls them snapshots). The driver moves the bytes.
 *
 * 1. The leader sends a *notice* that names its checkpoint, in place of each heartbeat.
 * 2. A follower that lacks the checkpoint's last entry tells its driver to fetch it. While it is
 *    `installing`, its log does not change, and it rejects all requests with index 0, which only
 *    shows that it is alive.
 * 3. After the install, the follower keeps its log only if that has the checkpoint's last entry
 *    on disk. Any other log could contradict the checkpoint, and is reset (R9).
 *
 * `verified_index` is the last entry that is known to equal the leader's.
 *
 * The last functions drop entries from memory after this node has written a checkpoint of its
 * own. A short tail stays for slow followers. The leader also keeps the entries after the
 * `held_index` of each peer that is fetching a checkpoint or catching up from one. */
#include "metaserver/raft/raft_state.h"

#include "common/base/check.h"
#include "common/base/banned.h"

/* The leader's checkpoint is of committed state, so holding its last entry is holding all of it. */
static bool already_have(const struct raft *r, const struct raft_message *m)
{
    return m->log_index <= r->commit_index || raft_log_matches(&r->log, m->log_index, m->log_term);
}

int raft_snapshot_validate(const struct raft *r, const struct raft_message *m)
{
    if (m->log_index == 0)
        return -ERR_PROTOCOL;
    return m->term >= r->term && raft_contradicts_commit(r, m->log_index, m->log_term)
               ? -ERR_OTHER_HISTORY
               : 0;
}

void raft_on_snapshot_notice(struct raft *r, const struct raft_message *m)
{
    raft_note_request(r, m);
    if (r->installing) { /* one at a time; the leader repeats the notice */
        raft_answer_leader(r, true, 0);
        return;
    }
    if (already_have(r, m)) {
        if (m->log_index > r->verified_index)
            r->verified_index = m->log_index;
        raft_commit_to(r, m->log_index > r->commit_index ? m->log_index : r->commit_index);
        r->ack_owed = r->log.durable_index < r->verified_index;
        raft_answer_leader(r, false, 0);
        return;
    }
    r->installing = true;
    r->install_from = m->from;
    r->install_index = m->log_index;
    r->install_term = m->log_term;
    r->todo |= RAFT_FETCH_SNAPSHOT;
    raft_answer_leader(r, true, 0);
}

static void end_install(struct raft *r)
{
    r->installing = false;
    r->install_from = 0;
    r->install_index = r->install_term = 0;
}

int raft_on_snapshot_installed(struct raft *r, const struct raft_event *event)
{
    uint64_t index = event->snapshot.index, term = event->snapshot.term;
    const struct raft_config *config = event->snapshot.config;
    if (!r->installing || index != r->install_index || term != r->install_term || !config ||
        raft_config_voters(config) == 0)
        return -ERR_INVALID;
    CHECK(r->role != RAFT_LEADER && index > r->commit_index);
    end_install(r);
    if (raft_log_matches(&r->log, index, term) && r->log.durable_index >= index) {
        raft_commit_to(r, index);
        raft_log_drop_prefix(&r->log, index);
    } else {
        raft_log_reset(&r->log, index, term);
        r->uncommitted_bytes = 0;
        r->commit_index = index;
        r->todo |= RAFT_RESET_LOG;
    }
    r->apply_index = index;
    r->snapshot_index = index;
    r->snapshot_term = term;
    raft_config_set_snapshot(r, config, index);
    raft_config_recompute(r);
    /* Committed, so every leader from that term on has it. */
    if (index > r->verified_index)
        r->verified_index = index;
    raft_election_reset(r);
    if (r->leader != 0)
        raft_answer_leader(r, false, 0);
    return 0;
}

int raft_on_install_failed(struct raft *r, const struct raft_event *event)
{
    (void)event;
    if (!r->installing)
        return -ERR_INVALID;
    end_install(r);
    return 0;
}

/* The end of the transfer is no news about the log: the peer itself answers once the state is
 * restored and durable. It is a sign of life, which keeps the log behind the checkpoint. */
int raft_on_snapshot_sent(struct raft *r, const struct raft_event *event)
{
    struct raft_progress *p = raft_member(r, event->peer);
    if (!p || p->id == r->self)
        return -ERR_INVALID;
    if (r->role == RAFT_LEADER)
        p->heard_ms = r->now_ms;
    return 0;
}

int raft_on_snapshot_failed(struct raft *r, const struct raft_event *event)
{
    struct raft_progress *p = raft_member(r, event->peer);
    if (!p || p->id == r->self)
        return -ERR_INVALID;
    if (r->role == RAFT_LEADER && p->state == RAFT_PROGRESS_SNAPSHOT) {
        raft_progress_snapshot(r, p); /* the newest one, told with the next heartbeat */
        p->held_index = p->snapshot_index;
    }
    return 0;
}

/* Returns the index up to which the log may be dropped: `to`, or less for the sake of a peer.
 * While a live peer fetches a checkpoint, and then the entries behind it, these stay, up to a
 * limit. Otherwise it would need the next checkpoint as soon as it has this one (R9, R24). */
static uint64_t held_for_peers(struct raft *r, uint64_t to)
{
    uint64_t held = to;
    if (r->role != RAFT_LEADER || r->log.bytes > r->options.catch_up_bytes_max)
        return to;
    for (unsigned i = 0; i < r->member_count; i++) {
        struct raft_progress *p = &r->members[i];
        /* The peer has installed its checkpoint. Its hold follows its progress, and ends at
         * `to`. */
        if (p->held_index != 0 && p->state != RAFT_PROGRESS_SNAPSHOT &&
            p->match_index > p->held_index)
            p->held_index = p->match_index < to ? p->match_index : 0;
        bool is_of_use = p->held_index != 0 && p->held_index >= r->log.base_index;
        if (is_of_use && p->held_index < held && raft_progress_is_alive(r, p))
            held = p->held_index;
    }
    return held;
}

/* So much stays in memory behind a checkpoint, for followers that are a little late. */
static uint64_t tail_begin(const struct raft *r, uint64_t index)
{
    uint64_t bytes = 0, to = index;
    while (to > r->log.base_index && index - to < r->options.compact_tail_count &&
           bytes < r->options.compact_tail_bytes)
        bytes += raft_entry_cost(raft_log_at(&r->log, to--));
    return to;
}

int raft_on_log_compact(struct raft *r, const struct raft_event *event)
{
    uint64_t index = event->snapshot.index, term = 0;
    struct raft_config config;
    if (index > r->apply_index)
        return -ERR_INVALID;
    if (index <= r->snapshot_index)
        return 0;
    uint64_t config_index = raft_config_as_of(r, index, &config);
    if (config.count == 0)
        return -ERR_INVALID;
    CHECK(raft_log_term_at(&r->log, index, &term));
    raft_config_set_snapshot(r, &config, config_index);
    r->snapshot_index = index;
    r->snapshot_term = term;
    uint64_t to = held_for_peers(r, tail_begin(r, index));
    if (to > r->log.base_index)
        raft_log_drop_prefix(&r->log, to);
    return 0;
}
