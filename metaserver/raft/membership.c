/* Which configuration is in force, how it changes by one server, and how a node joins and leaves
 * (Ongaro's Raft thesis, chapter 4).
 *
 * The configuration *in force* is the newest one in the log, committed or not, or else that of
 * the checkpoint (`snapshot_config`). It is derived again after each truncation (R13). A server
 * is added as a *learner*, which gets the log but counts in no quorum, and is promoted to a
 * voter later.
 *
 * A node is *joining* if its directory is new. It may have forgotten votes and acknowledged
 * entries, so it must not count until it has all that was committed with its help:
 * 1. It sends a random number, `join`, in its replies. The leader counts it for nothing, and
 *    starts a *round* of heartbeats (raft_note_join).
 * 2. When a quorum without the node has answered that round, the leader is sure to have every
 *    such entry. It *grants* the join by sending the number back, with its commit index
 *    (raft_join_grant).
 * 3. The node notes that index as `join_index`. It counts again when it has applied that index,
 *    and a configuration that names it (raft_end_join). */
#include "metaserver/raft/raft_state.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/banned.h"

/* --- in force --- */

/* The newest configuration entry in (snapshot_index, to], or NULL: then it is the snapshot's. */
static const struct raft_entry *newest_entry(const struct raft *r, uint64_t to)
{
    uint64_t last = raft_log_last_index(&r->log);
    for (uint64_t i = to < last ? to : last; i > r->snapshot_index; i--) {
        const struct raft_entry *entry = raft_log_at(&r->log, i);
        if (entry && entry->kind == RAFT_ENTRY_CONFIG)
            return entry;
    }
    return NULL;
}

uint64_t raft_config_as_of(const struct raft *r, uint64_t index, struct raft_config *ret_config)
{
    const struct raft_entry *entry = newest_entry(r, index);
    if (entry)
        CHECK(raft_config_decode(entry->payload, ret_config) == 0); /* validated when it came */
    else
        *ret_config = r->snapshot_config;
    return entry ? entry->index : r->snapshot_config_index;
}

static void drop_members(struct raft *r)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < r->member_count; i++) {
        if (!raft_config_find(&r->config, r->members[i].id))
            continue;
        if (kept != i)
            r->members[kept] = r->members[i];
        kept++;
    }
    r->member_count = kept;
}

/* Members that stay keep what the leader knows of them. */
static void take_into_force(struct raft *r, const struct raft_config *config, uint64_t index)
{
    r->config_index = index;
    if (raft_config_equal(config, &r->config))
        return;
    r->config = *config;
    r->todo |= RAFT_CONFIG_CHANGED;
    drop_members(r);
    r->voter_count = raft_config_voters(config);
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_server *server = &config->servers[i];
        struct raft_progress *p = raft_member(r, server->id);
        if (!p) {
            p = &r->members[r->member_count++];
            memset(p, 0, sizeof *p);
            p->id = server->id;
            raft_progress_reset(p, raft_log_last_index(&r->log) + 1, r->now_ms);
        }
        p->voter = server->voter;
    }
}

void raft_config_recompute(struct raft *r)
{
    struct raft_config config;
    uint64_t index = raft_config_as_of(r, raft_log_last_index(&r->log), &config);
    take_into_force(r, &config, index);
}

void raft_config_appended(struct raft *r, const struct raft_entry *entry)
{
    struct raft_config config;
    CHECK(raft_config_decode(entry->payload, &config) == 0);
    take_into_force(r, &config, entry->index);
}

/* The log lost what lies from `from` on. */
void raft_config_truncated(struct raft *r, uint64_t from)
{
    if (r->config_index >= from)
        raft_config_recompute(r);
}

void raft_config_set_snapshot(struct raft *r, const struct raft_config *config, uint64_t index)
{
    r->snapshot_config = *config;
    r->snapshot_config_index = index;
}

const struct raft_config *raft_config_get(const struct raft *raft, uint64_t *ret_index)
{
    CHECK_OBJ(raft, RAFT_MAGIC);
    *ret_index = raft->config_index;
    return &raft->config;
}

int raft_config_at(const struct raft *raft, uint64_t index, struct raft_config *ret_config)
{
    CHECK_OBJ(raft, RAFT_MAGIC);
    if (index < raft->snapshot_index || index > raft->apply_index)
        return -ERR_RANGE;
    struct raft_config config;
    (void)raft_config_as_of(raft, index, &config);
    if (config.count == 0)
        return -ERR_NO_DATA;
    *ret_config = config;
    return 0;
}

static bool is_voter_as_of(const struct raft *r, uint64_t index)
{
    struct raft_config config;
    (void)raft_config_as_of(r, index, &config);
    const struct raft_server *self = raft_config_find(&config, r->self);
    return self && self->voter;
}

/* True if this node may campaign as far as the configuration goes. A server whose removal is not
 * known to be committed may still be needed to elect the leader that commits it (thesis 4.2.2),
 * although it does not count in its own election. After a restart it may not know of several
 * configurations whether they are committed; any of them will do. */
bool raft_may_be_needed(const struct raft *r)
{
    if (raft_is_voter(r, r->self))
        return true;
    if (r->config_index <= r->commit_index)
        return false;
    if (is_voter_as_of(r, r->commit_index))
        return true;
    for (uint64_t i = r->config_index - 1; i > r->commit_index; i--)
        if (raft_log_at(&r->log, i)->kind == RAFT_ENTRY_CONFIG && is_voter_as_of(r, i))
            return true;
    return false;
}

/* --- changes --- */

/* True if the member was heard recently, and is not joining. */
static bool counts_now(const struct raft *r, const struct raft_progress *p)
{
    return p->id == r->self ||
           (p->heard && p->join == 0 && r->now_ms - p->heard_ms <= r->options.election_ms_max);
}

static int promote(const struct raft *r, uint32_t id, struct raft_config *config)
{
    const struct raft_progress *p = raft_member_const(r, id);
    if (!p || p->voter)
        return -ERR_INVALID;
    if (r->voter_count >= RAFT_VOTERS_MAX)
        return -ERR_LIMIT;
    /* The learner must have stored the configuration that names it. */
    if (!counts_now(r, p) || p->match_index < r->config_index ||
        p->match_index + r->options.promote_lag_max < raft_log_last_index(&r->log))
        return -ERR_BUSY;
    for (unsigned i = 0; i < config->count; i++)
        if (config->servers[i].id == id)
            config->servers[i].voter = true;
    return 0;
}

/* Refuses to remove a voter unless a majority of the remaining voters is answering. They must be
 * able to commit the change, and to continue. */
static int remove_server(const struct raft *r, uint32_t id, struct raft_config *config)
{
    unsigned kept = 0, alive = 0;
    const struct raft_progress *leaving = raft_member_const(r, id);
    if (!leaving)
        return -ERR_INVALID;
    for (unsigned i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        alive += p->voter && p->id != id && counts_now(r, p);
    }
    unsigned voters = r->voter_count - leaving->voter;
    if (leaving->voter && (voters == 0 || alive < voters / 2 + 1))
        return -ERR_REFUSED;
    for (unsigned i = 0; i < config->count; i++)
        if (config->servers[i].id != id)
            config->servers[kept++] = config->servers[i];
    config->count = kept;
    return 0;
}

static int apply_change(const struct raft *r, const struct raft_event *event,
                        struct raft_config *config)
{
    uint32_t id = event->change.id;
    switch (event->change.kind) {
    case RAFT_CHANGE_ADD:
        return raft_config_find(config, id)
                   ? -ERR_EXISTS
                   : raft_config_add(config, id, false, event->change.address);
    case RAFT_CHANGE_PROMOTE:
        return promote(r, id, config);
    case RAFT_CHANGE_REMOVE:
        return remove_server(r, id, config);
    case RAFT_CHANGE_MAX:
        break;
    }
    return -ERR_INVALID;
}

/* One change at a time, or two disjoint majorities could exist (R12). An earlier leader may have
 * left an uncommitted change that this leader lacks. Only a commit in this term rules it out. */
static bool change_may_come(const struct raft *r)
{
    if (r->commit_index < r->noop_index)
        return false;
    if (r->config_index > r->commit_index)
        return false;
    return r->transfer_to == 0;
}

static void append_config(struct raft *r, const struct raft_config *config)
{
    struct buf *buf = buf_create(RAFT_CONFIG_BYTES_MAX);
    struct raft_entry entry = {.term = r->term,
                               .index = raft_log_last_index(&r->log) + 1,
                               .kind = RAFT_ENTRY_CONFIG,
                               .buf = buf};
    entry.payload = slice_of(buf->data, raft_config_encode(config, buf->data));
    raft_append_entry(r, &entry);
    buf_unref(buf);
}

int raft_on_change(struct raft *r, const struct raft_event *event)
{
    struct raft_config config = r->config;
    if (r->role != RAFT_LEADER)
        return -ERR_NOT_LEADER;
    if (!change_may_come(r))
        return -ERR_BUSY;
    int rc = apply_change(r, event, &config);
    if (rc != 0)
        return rc;
    append_config(r, &config);
    r->proposed_first = r->config_index;
    return 0;
}

/* A leader steps down once its own removal is committed. It tells the follower with the longest log
 * to campaign at once. */
void raft_leave_if_removed(struct raft *r)
{
    if (r->config_index > r->commit_index || raft_is_voter(r, r->self))
        return;
    const struct raft_progress *best = NULL;
    for (unsigned i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        if (p->voter && p->join == 0 && (!best || p->match_index > best->match_index))
            best = p;
    }
    CHECK(best != NULL); /* a quorum has just committed without the joining ones */
    struct raft_message m = {.kind = RAFT_MSG_TIMEOUT_NOW, .to = best->id};
    raft_send(r, &m);
    raft_become_follower(r, r->term, 0);
}

/* --- a node that joins, on the leader's side --- */

/* Notes that a peer is joining: it has lost all that it acknowledged before. It may count again
 * after a quorum without it has confirmed this leader, which then has every entry that was
 * committed with the peer's help.
 *
 * If the members never changed, the log has no configuration for the peer to learn. So the leader
 * appends the present one. That changes nothing, so it cannot overlap with a change (R12). */
void raft_note_join(struct raft *r, struct raft_progress *p, uint64_t join)
{
    if (join == p->join)
        return;
    p->join = join;
    if (join == 0)
        return;
    if (r->config_index <= r->commit_index)
        append_config(r, &r->config);
    raft_progress_forget(r, p);
    p->lease_ms = p->lease_end_ms = p->round = 0;
    p->join_round = r->round + 1; /* before its messages are made */
    raft_start_round(r);
}

uint64_t raft_join_grant(const struct raft *r, const struct raft_progress *p)
{
    return p->join != 0 && raft_term_committed(r) && raft_round_confirmed(r) >= p->join_round
               ? p->join
               : 0;
}

/* --- a node that joins, on its own side --- */

void raft_note_grant(struct raft *r, const struct raft_message *m)
{
    if (r->join != 0 && m->join == r->join && r->join_index == 0)
        r->join_index = m->commit_index;
}

void raft_end_join(struct raft *r)
{
    if (r->join == 0 || r->join_index == 0 || r->apply_index < r->join_index ||
        r->config_index > r->apply_index || !raft_member(r, r->self))
        return;
    r->join = 0;
    r->todo |= RAFT_JOINED;
}
