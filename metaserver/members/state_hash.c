/* The metaservers compare hashes of their states, and one that differs ends (R28).
 *
 * Each sends the others its hash at the newest multiple of FS_HASH_INTERVAL. The leader logs a hash
 * only if a majority of the voters has it, itself included. A member that differs ends when it
 * applies that entry (apply.c). A leader that a majority contradicts ends itself, and logs no hash.
 * With two voters no majority can decide, so the leader counts as right.
 *
 * A metaserver also asks for a comparison before it writes a checkpoint (checkpoint.c). The leader
 * then logs a *mark*, at which all keep their hash as at the start of an interval.
 *
 * So does a leader that has lost a connection, or its place other than by a transfer. Its machine
 * may have been reverted with its memory (H8). It then uses indexes of its term a second time, and
 * Raft takes the followers' lost entries for the new ones.
 *
 * The index 0 has no hash. In a meta_hash message it asks for a mark, and in a state_hash command
 * it is the mark. */
#include "metaserver/members/state_hash.h"

#include <stdlib.h>

#include "common/base/log.h"
#include "metaserver/sessions/changes.h"

enum { REPEAT_MS = 1000, FRESH_MS = 3000, ASK_AGAIN_MS = 2000 };

static void send_report(struct metaserver *m)
{
    struct msg_meta_hash report = {.node = (uint32_t)m->options.id};
    if (!fs_last_hash(m->fs, &report.index, &report.hash) ||
        (report.index == m->hash_sent && loop_now_ms() < m->hash_sent_ms + REPEAT_MS))
        return;
    m->hash_sent = report.index;
    m->hash_sent_ms = loop_now_ms();
    raft_driver_broadcast(m->driver, MESSAGE_OF(meta_hash, &report));
}

void hashes_want_comparison(struct metaserver *m)
{
    struct raft_status raft;
    raft_driver_status(m->driver, &raft);
    if (raft.role == RAFT_LEADER || raft.handover_term != raft.term)
        m->hash_wanted = raft.last_index + 1;
}

static void ask_for_mark(struct metaserver *m)
{
    if (!m->wants_comparison && m->hash_agreed >= m->hash_wanted) {
        m->hash_asked_ms = 0;
    } else if (m->hash_asked_ms == 0 || loop_now_ms() >= m->hash_asked_ms + ASK_AGAIN_MS) {
        m->hash_asked_ms = loop_now_ms();
        m->is_mark_wanted = true;
        raft_driver_broadcast(m->driver, MESSAGE(meta_hash, .node = (uint32_t)m->options.id));
    }
}

void hashes_on_report(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_hash report;
    struct peer_hash *place = &m->hashes[0];
    bool is_valid = decode_meta_hash(take_request->body, &report) == 0 &&
                    report.node == take_request->remote->identity.node;
    if (is_valid && report.index == 0) {
        m->is_mark_wanted = true;
    } else if (is_valid) {
        for (unsigned i = 0; i < RAFT_MEMBERS_MAX && place->node != report.node; i++)
            if (m->hashes[i].node == report.node || m->hashes[i].heard_ms < place->heard_ms)
                place = &m->hashes[i];
        *place = (struct peer_hash){report.node, report.index, report.hash, loop_now_ms()};
    }
    rpc_request_drop(take_request);
}

struct verdict {
    unsigned agreeing, differing; /* voters besides this one */
};

/* Counts the voters whose fresh hash, at `index` or later, agrees with ours or differs. A state
 * that agrees later has agreed before, because each hash includes the previous one. */
static struct verdict judge(const struct metaserver *m, uint64_t index)
{
    struct verdict v = {0, 0};
    uint64_t own;
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++) {
        const struct peer_hash *h = &m->hashes[i];
        const struct raft_server *server =
            h->node ? raft_config_find(raft_driver_config(m->driver), h->node) : NULL;
        if (!server || !server->voter || h->node == m->options.id || h->index < index ||
            h->heard_ms + FRESH_MS < loop_now_ms() || !fs_hash_at(m->fs, h->index, &own))
            continue;
        v.agreeing += own == h->hash;
        v.differing += own != h->hash;
    }
    return v;
}

/* The newest index at which most voters have this leader's state; 0 = none. */
static uint64_t find_confirmed(const struct metaserver *m, unsigned majority)
{
    uint64_t newest = 0, hash;
    if (raft_config_voters(raft_driver_config(m->driver)) <= 2)
        return fs_last_hash(m->fs, &newest, &hash) ? newest : 0;
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++) {
        uint64_t index = m->hashes[i].index;
        if (index > newest && fs_hash_at(m->fs, index, &hash) &&
            judge(m, index).agreeing + 1 >= majority)
            newest = index;
    }
    return newest;
}

static void propose_hash(struct metaserver *m, uint64_t index)
{
    struct msg_state_hash command = {.index = index};
    /* A hash that does not get into the log is not proposed again. The next one covers it. */
    if (index <= m->hash_proposed || !fs_hash_at(m->fs, index, &command.hash))
        return;
    m->hash_proposed = index;
    changes_propose(m, MESSAGE_OF(state_hash, &command), NULL, NULL);
}

void hashes_tick(struct metaserver *m)
{
    unsigned majority = raft_config_voters(raft_driver_config(m->driver)) / 2 + 1;
    send_report(m);
    ask_for_mark(m);
    if (m->is_mark_wanted && meta_is_ready(m))
        changes_propose(m, MESSAGE(state_hash, .index = 0), NULL, NULL);
    m->is_mark_wanted = false;
    if (!meta_is_ready(m))
        return;
    struct verdict v = judge(m, 0);
    if (v.differing >= majority)
        meta_end_diverged(m, m->hash_sent);
    if (v.differing > 0 && !m->is_difference_logged)
        log_error("meta.differs",
                  "members=%u: their state differs from the leader's; the majority of voters "
                  "decides which is correct",
                  v.differing);
    m->is_difference_logged = v.differing > 0;
    propose_hash(m, find_confirmed(m, majority));
}
