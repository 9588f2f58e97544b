/* Dispatches requests to their handlers, answers queries, and begins and ends a term as leader. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/chunkservers/copies.h"
#include "metaserver/chunkservers/jobs.h"
#include "metaserver/node/leasing.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/node/private_inodes.h"
#include "metaserver/node/quotas.h"
#include "metaserver/node/delegs.h"
#include "metaserver/chunkservers/garbage.h"
#include "metaserver/chunkservers/slow.h"
#include "metaserver/daemon.h"
#include "metaserver/chunkservers/targets.h"

/* ---- queries ---- */

static void query(struct metaserver *m, struct rpc_request *take_request);

static void note_open(struct metaserver *m, struct rpc_request *request)
{
    struct msg_meta_open ask;
    if (decode_meta_open(request->body, &ask) != 0)
        return;
    delegs_on_open(m, request, ask.inode, (ask.flags & (OPEN_WRITE | OPEN_TRUNCATE)) != 0);
}

/* An open must not overtake the removal of the same inode that is on its way through the log, nor a
 * change of its number of copies. */
static bool must_wait(struct metaserver *m, const struct rpc_request *request)
{
    struct msg_meta_open ask;
    if (request->code != MSG_meta_open || decode_meta_open(request->body, &ask) != 0)
        return false;
    return meta_removes(m, ask.inode) || tickets_is_changing(m, ask.inode);
}

/* An open of a file in the trash succeeds only when its hold is in the log. Until then the client
 * retries. */
static bool awaits_hold(struct metaserver *m, const struct rpc_request *request)
{
    struct msg_meta_open ask;
    if (request->code != MSG_meta_open || decode_meta_open(request->body, &ask) != 0 ||
        !(ask.flags & OPEN_TRASHED) || !sessions_hold_trashed(m, ask.caller.session, ask.inode))
        return false;
    deleg_table_opened(m->deleg_table, ask.caller.session, ask.inode,
                       false); /* or the hold is released */
    return true;
}

static bool has_session(struct metaserver *m, const struct rpc_request *request)
{
    struct msg_meta_open ask;
    if (request->code != MSG_meta_open || decode_meta_open(request->body, &ask) != 0)
        return true;
    return sessions_exists(m, ask.caller.session);
}

static void answer_query(struct metaserver *m, struct rpc_request *take_request, bool is_confirmed)
{
    struct bytes out = {0}, described = {0};
    uint16_t code = 0;
    int status = 0;
    /* The leadership may have ended while the query waited. Or acknowledged changes are rolled back
     * for lack of space. */
    if (!meta_is_ready(m) || meta_commit(m) != 0) {
        meta_refuse(m, take_request);
        return;
    }
    if (must_wait(m, take_request))
        status = -ERR_BUSY;
    else if (!has_session(m, take_request))
        status = -ERR_NO_SESSION;
    else
        status = fs_query(m->fs, meta_view(m), take_request->code, take_request->body, &code, &out);
    if (status == 0 && awaits_hold(m, take_request))
        status = -ERR_BUSY;
    meta_note_status(m, status);
    if (!is_confirmed && !raft_driver_may_read(m->driver)) {
        meta_refuse(m, take_request); /* the lease ran out while the answer was built (R16) */
        bytes_release(&out);
        return;
    }
    fs_described(
        &(struct fs_exchange){take_request->code, take_request->body, status, bytes_slice(&out)},
        &described);
    if (private_holds_up_query(m, take_request, bytes_slice(&described), query)) {
        bytes_release(&out);
        bytes_release(&described);
        return;
    }
    leasing_answer(m, take_request, bytes_slice(&described));
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
    } else {
        if (take_request->code == MSG_meta_open)
            note_open(m, take_request);
        rpc_reply(take_request, code, bytes_slice(&out), NULL, 0);
    }
    bytes_release(&out);
    bytes_release(&described);
}

static void answer_sure(struct metaserver *m, struct rpc_request *take_request)
{
    answer_query(m, take_request, true);
}

/* Sends one block of replies. The leader lease is checked after the last is built and before the
 * first is sent, or a deposed leader could serve old state (R16). queries.h has the proof. */
void meta_answer_queries(void *arg, const struct query_answer *answers, unsigned count)
{
    struct metaserver *m = arg;
    bool is_ready = meta_is_ready(m), may_answer = is_ready && raft_driver_may_read(m->driver);
    for (unsigned i = 0; i < count; i++) {
        const struct query_answer *a = &answers[i];
        meta_note_status(m, a->status);
        if (!is_ready || a->term != m->leader_term) {
            meta_refuse(m, a->request);
            continue;
        }
        if (!may_answer) {
            meta_await_sure(m, a->request, answer_sure);
            continue;
        }
        if (a->moment != m->private_ends) { /* it may lack changes of inodes that were private */
            answer_query(m, a->request, false); /* on the loop, or it might never catch up */
            continue;
        }
        if (private_holds_up_query(m, a->request, a->described, query))
            continue;
        leasing_answer(m, a->request, a->described);
        if (a->status != 0)
            rpc_reply_error(a->request, a->status, NULL, NULL);
        else
            rpc_reply(a->request, a->code, a->body, NULL, 0);
    }
}

static void query(struct metaserver *m, struct rpc_request *take_request)
{
    if (take_request->code == MSG_meta_lock_find && locks_on_find(m, take_request))
        return;
    if (take_request->code == MSG_meta_claim) {
        delegs_on_claim(m, take_request);
        return;
    }
    leasing_asked(m, take_request);
    rpc_request_expect(take_request, fs_reply_bytes(take_request->code, take_request->body));
    /* Without the commit a helper's snapshot could be older than the request. */
    if (meta_commit(m) == 0 && raft_driver_may_read(m->driver)) {
        /* An open stays on the loop, which must record the holder at the same moment. */
        if (fs_query_is_for_any_thread(take_request->code))
            queries_add(m->queries, take_request, m->leader_term, m->private_ends);
        else
            answer_query(m, take_request, false);
        return;
    }
    meta_await_sure(m, take_request, answer_sure);
}

/* ---- the shard table: any metaserver may tell what it has applied ---- */

static void answer_table(struct metaserver *m, struct rpc_request *take_request)
{
    struct bytes out = {0};
    uint16_t code;
    int status = fs_query(m->fs, meta_view(m), take_request->code, take_request->body, &code, &out);
    if (status != 0)
        rpc_reply_error(take_request, status, NULL, NULL);
    else
        rpc_reply(take_request, code, bytes_slice(&out), NULL, 0);
    bytes_release(&out);
}

/* ---- reports of chunkservers: logged only when they would change something ---- */

static void on_reports_done(struct metaserver *m, void *take_request, int status)
{
    if (status == 0)
        rpc_answer(take_request, MESSAGE(done_r));
    else if (status == -ERR_NOT_LEADER || status == -ERR_CLOSED)
        meta_refuse(m, take_request);
    else
        rpc_reply_error(take_request, status, NULL, NULL);
}

/* False if the report is of another epoch, or is an accusation that no probe supports yet. */
static bool may_count(struct metaserver *m, const struct rec_shard_report *report)
{
    const struct shard *s = shard_table_shard(fs_shard_table(m->fs), report->copies, report->shard);
    return s && s->epoch == report->epoch &&
           (report->kind != REPORT_SILENT || slow_may_accuse(m, report->reporter, report->target));
}

static void on_shard_reports(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_shard_reports ask;
    int status = decode_shard_reports(take_request->body, &ask);
    if (status != 0 || ask.reports.count > SHARD_REPORTS_MAX) {
        rpc_reply_error(take_request, status ? status : -ERR_INVALID, NULL, NULL);
        return;
    }
    struct rec_shard_report *kept = xcalloc(ask.reports.count + 1, sizeof *kept);
    struct slice cursor = ask.reports.raw;
    uint32_t count = 0;
    while (rec_shard_report_next(&cursor, &kept[count]))
        count += may_count(m, &kept[count]);
    if (count > 0)
        meta_propose_command(m, MESSAGE(shard_reports, .reports = {.count = count, .items = kept}),
                             on_reports_done, take_request);
    else
        on_reports_done(m, take_request, 0);
    free(kept);
}

/* ---- dispatch ---- */

static void change(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_set_copies set;
    struct err_text why = {""};
    int status = 0;
    if (take_request->code == MSG_meta_set_copies &&
        decode_meta_set_copies(take_request->body, &set) == 0)
        status = targets_suffice(m, set.copies, &why);
    else if (take_request->code == MSG_level_raise)
        status = upgrade_refusal(m, take_request->body, &why);
    else if (take_request->code == MSG_session_close)
        sessions_on_close(m, take_request->body);
    if (status != 0)
        meta_refuse_change(m, take_request, status, why.text);
    else if (take_request->code == MSG_meta_lock)
        locks_on_lock(m, take_request);
    else if (take_request->code == MSG_target_admin)
        maintenance_on_admin(m, take_request);
    else
        meta_propose_request(m, take_request);
}

static void dispatch_leader(struct metaserver *m, struct rpc_request *take_request)
{
    if (fs_is_query(take_request->code) && take_request->code != MSG_meta_statfs) {
        query(m, take_request);
        return;
    }
    switch (take_request->code) {
    case MSG_meta_statfs:
        status_statfs(m, take_request);
        return;
    case MSG_status:
        status_answer(m, take_request);
        return;
    case MSG_meta_dump:
        dumper_on_dump(m, take_request);
        return;
    case MSG_fsck:
        fsck_on_request(m, take_request);
        return;
    case MSG_meta_transfer:
        member_on_transfer(m, take_request);
        return;
    case MSG_meta_change:
        member_on_change(m, take_request);
        return;
    case MSG_client_list:
        clients_on_list(m, take_request);
        return;
    case MSG_session_list:
        clients_on_sessions(m, take_request);
        return;
    case MSG_session_alive:
        sessions_on_alive(m, take_request);
        return;
    case MSG_heartbeat:
        targets_on_heartbeat(m, take_request);
        return;
    case MSG_late:
        slow_on_late(m, take_request);
        return;
    case MSG_inventory_check:
        dead_chunks_on_check(m, take_request);
        return;
    case MSG_target_register:
        if (targets_may_register(m, take_request))
            meta_propose_request(m, take_request);
        return;
    case MSG_shard_reports:
        on_shard_reports(m, take_request);
        return;
    case MSG_quota_set:
        quotas_on_set(m, take_request);
        return;
    case MSG_job_plan:
        jobs_on_plan(m, take_request);
        return;
    case MSG_job_start:
        jobs_on_start(m, take_request);
        return;
    case MSG_job_list:
        jobs_on_list(m, take_request);
        return;
    case MSG_target_remove:
        jobs_on_remove(m, take_request);
        return;
    default:
        if (fs_is_command(take_request->code)) /* S8: log-only commands never get here */
            change(m, take_request);
        else
            rpc_reply_error(take_request, -ERR_NOT_SUPPORTED, "not a request for a metaserver",
                            NULL);
    }
}

void meta_dispatch(void *arg, struct rpc_request *take_request)
{
    struct metaserver *m = arg;
    if (take_request->code == MSG_member_state) {
        bootstrap_on_request(m, take_request);
        return;
    }
    if (!m->driver) { /* raft has not started */
        if (take_request->code == MSG_raft_message || take_request->code == MSG_meta_space ||
            take_request->code == MSG_meta_hash)
            rpc_request_drop(take_request);
        else
            rpc_reply_error(take_request, -ERR_NOT_LEADER,
                            "it waits for the other first metaservers of its cluster", "");
        return;
    }
    if (take_request->code == MSG_raft_message || take_request->code == MSG_snapshot_fetch ||
        take_request->code == MSG_meta_space || take_request->code == MSG_meta_hash) {
        if (take_request->code == MSG_raft_message)
            raft_driver_on_message(m->driver, take_request);
        else if (take_request->code == MSG_meta_space)
            space_on_report(m, take_request);
        else if (take_request->code == MSG_meta_hash)
            hashes_on_report(m, take_request);
        else
            raft_driver_on_snapshot_fetch(m->driver, take_request);
        return;
    }
    if (!clients_admit(m, take_request))
        return;
    if (take_request->code == MSG_shard_table) {
        answer_table(m, take_request);
        return;
    }
    if (member_dispatch(m, take_request))
        return;
    if (!meta_is_ready(m)) {
        meta_refuse(m, take_request);
        return;
    }
    if (!sessions_may_use(m, take_request)) {
        rpc_reply_error(take_request, -ERR_NO_SESSION, NULL, NULL);
        return;
    }
    if (limits_admit(m, take_request) && quotas_admit(m, take_request))
        dispatch_leader(m, take_request);
}

void meta_server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                       int status, const char *why)
{
    if (event == RPC_SERVER_DISCONNECTED && status != -ERR_TIMEOUT)
        sessions_disconnected(arg, remote->connection);
    if (event == RPC_SERVER_REJECTED)
        log_warn("conn.rejected", "peer=%s error=%s why=\"%s\"", remote->address, err_name(status),
                 why);
    if (event == RPC_SERVER_KEYS)
        log_info("key.given", "peer=%s answer=%s %s", remote->address,
                 status ? err_name(status) : "taken", why);
}

/* ---- leading ---- */

static void on_init(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    m->is_init_under_way = false;
    if (status != 0)
        log_warn("cluster.init", "error=%s: tried again", err_name(status));
}

/* The first command of a new cluster. */
static void initialize(struct metaserver *m)
{
    struct msg_cluster_init init = {.cluster = m->cluster,
                                    .copies = (uint8_t)m->options.replicas,
                                    .shard_count = (uint32_t)m->options.shards,
                                    .initial_targets = (uint32_t)m->options.initial_targets,
                                    .level = this_program.level_max};
    m->is_init_under_way = true;
    meta_propose_command(m, MESSAGE_OF(cluster_init, &init), on_init, NULL);
}

/* Raft confirms a read only after this term's no-op is applied, and with it all entries of earlier
 * terms (R15). A read of an earlier term has failed when that term ended. */
static void on_leader_ready(void *arg, int status)
{
    struct metaserver *m = arg;
    m->is_ready_asked = false;
    if (status != 0 || !m->is_leader || meta_is_ready(m))
        return; /* the tick asks again if it still matters */
    m->leader_ready_ms = loop_now_ms();
    m->allowlist_index = meta_applied(m);
    sessions_start(m);
    targets_start(m);
    jobs_begin(m);
    copies_begin(m);
    log_info("leader.ready", "term=%llu applied=%llu", (unsigned long long)m->leader_term,
             (unsigned long long)meta_applied(m));
}

static void ask_ready(struct metaserver *m)
{
    m->is_ready_asked = true;
    raft_driver_read(m->driver, on_leader_ready, m);
}

void meta_leader_tick(struct metaserver *m)
{
    struct fs_status counts;
    if (m->is_leader && !meta_is_ready(m) && !m->is_ready_asked)
        ask_ready(m);
    if (!meta_is_ready(m) || m->is_init_under_way)
        return;
    fs_get_status(m->fs, &counts);
    if (!counts.formed)
        initialize(m);
}

void meta_role_changed(void *arg, enum raft_role role, uint32_t leader, uint64_t term)
{
    struct metaserver *m = arg;
    bool leads = role == RAFT_LEADER;
    log_info("raft.role", "role=%s term=%llu leader=m%u", raft_role_name(role),
             (unsigned long long)term, leader);
    if (m->is_leader && (!leads || term != m->leader_term)) {
        m->is_leader = false;
        m->leader_ready_ms = 0;
        sessions_stop(m);
        meta_refuse_waiting(m);
        targets_stop(m);
    }
    if (leads && !m->is_leader) {
        m->is_leader = true;
        m->leader_term = term;
        m->leader_ready_ms = 0;
        if (m->driver) /* else the tick asks */
            ask_ready(m);
    }
    if (m->is_stopping && !leads)
        loop_stop(m->loop);
}
