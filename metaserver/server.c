/* Starts and stops the leader's services when this metaserver's Raft role changes. Also logs the
 * events of incoming connections.
 *
 * A new leader takes these steps:
 * 1. Raft reports the election (meta_role_changed). The state machine may still lack entries that
 *    earlier leaders have committed, so the leader's services do not start yet.
 * 2. The leader issues a linearizable read as a barrier. Raft completes it only after this term's
 *    no-op entry is applied, and therefore all entries of earlier terms (R15).
 * 3. The leader is now *ready*, and starts its services (on_leader_ready).
 * 4. In a new cluster, it proposes cluster_init, and then the first value of the policy down_out.
 *
 * meta_leader_tick repeats steps 2 and 4 until they succeed. When the term ends, the driver fails
 * any pending read, so a barrier of one term cannot make a later term ready. */
#include "common/base/log.h"

#include <stdio.h>
#include "metaserver/access/clients.h"
#include "metaserver/access/mirrors.h"
#include "metaserver/background/time_jumps.h"
#include "metaserver/chunkservers/chunkservers.h"
#include "metaserver/daemon.h"
#include "metaserver/fs/servers/default_replicas.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/members/state_hash.h"
#include "metaserver/node/clocks.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/visits.h"
#include "metaserver/status/status.h"

void meta_server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                       int status, const char *why)
{
    /* A timeout does not show that the client has closed the connection. */
    if (event == RPC_SERVER_DISCONNECTED && status != -ERR_TIMEOUT)
        sessions_disconnected(arg, remote->connection);
    if (event == RPC_SERVER_REJECTED)
        log_warn("conn.rejected", "peer=%s error=%s why=\"%s\"", remote->address, err_name(status),
                 why);
    if (event == RPC_SERVER_REJECTED && status == -ERR_VERSION)
        visits_note(arg, remote, true);
    if (event == RPC_SERVER_THROTTLED)
        clients_on_throttled(arg, remote);
    if (event == RPC_SERVER_KEYS)
        log_info("key.given", "peer=%s answer=%s %s", remote->address,
                 status ? err_name(status) : "taken", why);
}

/* ---- leading ---- */

static void on_init_done(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    m->is_init_under_way = false;
    if (status != 0)
        log_warn("cluster.init", "error=%s: will retry", err_name(status));
}

/* Proposes the first command of a new cluster, with this metaserver's options. */
static void propose_cluster_init(struct metaserver *m)
{
    struct msg_cluster_init init = {.cluster = m->cluster,
                                    .copies = (uint8_t)m->options.replicas,
                                    .shard_count = (uint32_t)m->options.shards,
                                    .initial_targets = (uint32_t)m->options.initial_targets,
                                    .level = this_program.level_max};
    if (m->options.replicas == 0) { /* first_replicas.c will decide */
        init.copies = REPLICAS_AT_FIRST;
        init.initial_targets = INITIAL_TARGETS_UNCHOSEN;
    }
    m->is_init_under_way = true;
    changes_propose(m, MESSAGE_OF(cluster_init, &init), on_init_done, NULL);
}

/* Formats the option down_out as `cairn config set` takes it, such as "10m" or "90s". down_out is
 * how long a target may be down before its data is rebuilt elsewhere. */
static void format_down_out(const struct metaserver *m, char ret_text[CONFIG_TEXT_MAX])
{
    uint64_t seconds =
        (m->options.down_out < DOWN_OUT_MAX_MS ? m->options.down_out : DOWN_OUT_MAX_MS) / 1000;
    bool is_whole_minutes = seconds % 60 == 0;
    (void)snprintf(ret_text, CONFIG_TEXT_MAX, "%u%c",
                   (unsigned)(is_whole_minutes ? seconds / 60 : seconds),
                   is_whole_minutes ? 'm' : 's');
}

/* Copies this metaserver's option down_out into the replicated policy, so that all later leaders
 * use the same value. */
static void propose_down_out(struct metaserver *m)
{
    char text[CONFIG_TEXT_MAX];
    format_down_out(m, text);
    m->is_init_under_way = true;
    changes_propose(m, MESSAGE(config_set, .name = slice_str("down_out"), .value = slice_str(text)),
                    on_init_done, NULL);
}

/* True if the policy has no value yet, and the metaservers have space for the command. False while
 * any config_set is pending, because the first value could overwrite an operator's value. */
static bool should_propose_down_out(const struct metaserver *m)
{
    return fs_config(m->fs, CONFIG_down_out) == 0 && !changes_is_pending(m, MSG_config_set) &&
           space_of_cluster(m) != SPACE_NONE;
}

/* Completes the barrier read. */
static void on_leader_ready(void *arg, int status)
{
    struct metaserver *m = arg;
    m->is_ready_asked = false;
    if (status != 0 || !m->is_leader || meta_is_ready(m))
        return; /* meta_leader_tick reads again if this node leads and is not ready */
    clocks_tick(m);
    m->leader_ready_ms = loop_now_ms();
    m->leader_ready_index = meta_applied(m);
    m->allowlist_index = meta_applied(m);
    char down_out[CONFIG_TEXT_MAX];
    format_down_out(m, down_out);
    fs_config_show_first(m->fs, down_out);
    time_jumps_start(m);
    mirrors_start(m);
    sessions_start(m);
    visits_start(m);
    chunkservers_start(m);
    log_info("leader.ready", "term=%llu applied=%llu", (unsigned long long)m->leader_term,
             (unsigned long long)meta_applied(m));
}

static void start_barrier_read(struct metaserver *m)
{
    m->is_ready_asked = true;
    raft_driver_read(m->driver, on_leader_ready, m);
}

void meta_leader_tick(struct metaserver *m)
{
    struct fs_status state;
    if (m->is_leader && !meta_is_ready(m) && !m->is_ready_asked)
        start_barrier_read(m);
    if (!meta_is_ready(m) || m->is_init_under_way)
        return;
    fs_get_status(m->fs, &state);
    if (!state.formed)
        propose_cluster_init(m);
    else if (should_propose_down_out(m))
        propose_down_out(m);
}

/* Records the election for the health check LEADER_UNSTABLE. A leadership transfer is planned, as
 * in a rolling restart, and is left out. */
static void count_election(struct metaserver *m, uint64_t term)
{
    struct raft_status raft = {0};
    if (m->driver)
        raft_driver_status(m->driver, &raft);
    m->elected_term = term;
    if (raft.handover_term != term)
        m->elected_ms[m->elected_count++ % META_ELECTIONS_KEPT] = loop_now_ms();
}

void meta_role_changed(void *arg, enum raft_role role, uint32_t leader, uint64_t term)
{
    struct metaserver *m = arg;
    bool leads = role == RAFT_LEADER;
    log_info("raft.role", "role=%s term=%llu leader=m%u", raft_role_name(role),
             (unsigned long long)term, leader);
    if (leader != 0 && term != m->elected_term)
        count_election(m, term);
    if (m->is_leader && (!leads || term != m->leader_term)) {
        m->is_leader = false;
        m->leader_ready_ms = 0;
        sessions_stop(m);
        chunkservers_stop(m);
        visits_stop(m);
        status_stop(m);
        hashes_want_comparison(m);
    }
    if (leads && !m->is_leader) {
        m->is_leader = true;
        m->leader_term = term;
        m->leader_ready_ms = 0;
        if (m->driver) /* otherwise meta_leader_tick starts the read */
            start_barrier_read(m);
    }
    /* A clean shutdown waits until the successor leads, because it may need this node's vote. If
     * this node stands for election itself, the transfer has failed. */
    if (m->is_stopping && !leads && (leader != 0 || role != RAFT_FOLLOWER))
        loop_stop(m->loop);
}
