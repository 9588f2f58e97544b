/* The way of each request into a metaserver. Each message has a row in requests.tbl, which names
 * who serves it, its handler, its limit, and the rights that it needs. meta_dispatch takes these
 * steps:
 * 1. It finds the row. Before Raft runs, it serves only the rows for SERVER_ANY.
 * 2. If the sender has a client's key, it checks that key's rights.
 * 3. A request for any member goes to its handler. All others need a *ready* leader, which has
 *    applied all entries of earlier terms.
 * 4. The leader checks the session, that no snapshot is changed, and the limits. It notes the rows
 *    for SERVER_AUDITOR in the audit log, and calls the handler.
 *
 * Each handler takes over its request, and replies to it. */
#include <sys/stat.h>

#include "common/base/log.h"
#include "metaserver/access/clients.h"
#include "metaserver/access/limits.h"
#include "metaserver/access/mirrors.h"
#include "metaserver/access/own_snapshots.h"
#include "metaserver/access/request_edit.h"
#include "metaserver/access/rights.h"
#include "metaserver/background/dead_chunks.h"
#include "metaserver/background/file_check.h"
#include "metaserver/backup/backup.h"
#include "metaserver/chunkservers/chunkservers.h"
#include "metaserver/daemon.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/jobs/job_requests.h"
#include "metaserver/jobs/layout_job_set.h"
#include "metaserver/members/bootstrap.h"
#include "metaserver/members/maintenance.h"
#include "metaserver/members/member.h"
#include "metaserver/members/state_hash.h"
#include "metaserver/members/upgrade.h"
#include "metaserver/mover/reconciler.h"
#include "metaserver/node/clocks.h"
#include "metaserver/node/fsck.h"
#include "metaserver/sessions/answers.h"
#include "metaserver/sessions/auditing.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/freezing.h"
#include "metaserver/sessions/key_limits.h"
#include "metaserver/sessions/locks.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/quota_moves.h"
#include "metaserver/sessions/quotas.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/visits.h"
#include "metaserver/status/client_list.h"
#include "metaserver/status/status.h"
#include "metaserver/targets/last_figures.h"
#include "metaserver/targets/slow.h"

#include "common/base/banned.h"

/* ---- handlers that only pass a request on ---- */

/* Passes the query to a helper thread if it may run there, and else answers it on the loop. */
static void on_query(struct metaserver *m, struct rpc_request *take_request)
{
    uint64_t moment;
    if (!fs_query_is_for_any_thread(take_request->code) || meta_is_commit_deferred(m))
        answers_on_query(m, take_request);
    else if (answers_begin(m, take_request, &moment))
        queries_add(m->queries, take_request, m->leader_term, moment);
}

/* This handler and the next three concern a whole tree. So they first recall the private inodes
 * below its top, whose changes the leader has not seen yet. */
static void on_trash_list(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_trash_list ask = {0};
    (void)decode_trash_list(take_request->body, &ask);
    private_recall_below(m, take_request, ask.top, on_query);
}

static void on_trash_set(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_trash_set ask = {0};
    (void)decode_trash_set(take_request->body, &ask);
    private_recall_below(m, take_request, ask.top, changes_on_request);
}

static void on_snapshot_diff(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_snapshot_diff ask = {0};
    (void)decode_snapshot_diff(take_request->body, &ask);
    private_recall_below(m, take_request, ask.live, on_query);
}

static void on_snapshot_changes(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_snapshot_changes ask = {0};
    struct fs_snapshot s;
    (void)decode_snapshot_changes(take_request->body, &ask);
    if (ask.to == 0 && snapshot_get(meta_view(m), ask.from, &s) == 0)
        private_recall_below(m, take_request, s.dir, on_query);
    else
        on_query(m, take_request);
}

void meta_answer_queries(void *arg, const struct query_answer *answers, unsigned count)
{
    answers_send(arg, answers, count, on_query);
}

/* Any member may send the table that it has applied. An old one does no harm: targets check epochs.
 */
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

static void on_config_set(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_config_set ask;
    struct err_text why = {""};
    int status = decode_config_set(take_request->body, &ask);
    if (status == 0)
        status = fs_config_check(&ask, &why);
    if (status == 0 && slice_equal(ask.name, slice_str("hold_deletes")) &&
        file_check_is_rolled_back(m))
        status = err_set(ERR_REFUSED, &why,
                         "the metaservers were rolled back; restore a backup, or keep the old "
                         "state with: cairn meta recover");
    if (status != 0)
        rpc_reply_error(take_request, status, why.text, NULL);
    else
        changes_on_request(m, take_request);
}

/* A state that was rolled back would issue the chunk ids of the lost history again (D4). Without
 * permits no disk takes a write, not even of a file that was opened before the discovery. */
static void on_permit_get(struct metaserver *m, struct rpc_request *take_request)
{
    if (file_check_is_rolled_back(m))
        rpc_reply_error(take_request, -ERR_REFUSED, "the metaservers were rolled back", NULL);
    else
        on_query(m, take_request);
}

/* A client must not speak for another gateway, so the leader names the key itself. */
static void on_gateway_set(struct metaserver *m, struct rpc_request *take_request)
{
    const struct rpc_remote *remote = take_request->remote;
    struct uuid client = remote->has_client_key ? remote->identity.client : (struct uuid){{0}};
    if (take_request->body.size >= UUID_SIZE)
        request_edit_first_uuid(take_request, &client);
    changes_on_request(m, take_request);
}

static void on_raft_message(struct metaserver *m, struct rpc_request *take_request)
{
    raft_driver_on_message(m->driver, take_request);
}

static void on_snapshot_fetch(struct metaserver *m, struct rpc_request *take_request)
{
    raft_driver_on_snapshot_fetch(m->driver, take_request);
}

static void on_stop(struct metaserver *m, struct rpc_request *take_request)
{
    log_info("meta.stop", "from=%s: the whole cluster stops", take_request->remote->address);
    rpc_answer(take_request, MESSAGE(done_r, .is_strained = 0));
    loop_stop(m->loop);
}

/* The request is repeated, and migration_wait.c has done the work. */
static void on_migrate(struct metaserver *, struct rpc_request *take_request)
{
    rpc_answer(take_request, MESSAGE(done_r));
}

/* ---- the table ---- */

struct request_row {
    enum { SERVER_ANY, SERVER_MEMBER, SERVER_LEADER, SERVER_AUDITOR } server;
    meta_request_fn *handler;
    limit_fn *limit;
    struct request_needs (*needs)(struct slice body);
};

/* Each row of requests.tbl becomes a request_row, and a function that computes its needs from the
 * decoded message `m`. A body that cannot be decoded counts as all zero here. Its handler refuses
 * it. */
#define REQUEST(name, server, handler, limit, ...)              \
    static struct request_needs needs_##name(struct slice body) \
    {                                                           \
        struct msg_##name m = {.no_field_ = 0};                 \
        (void)decode_##name(body, &m);                          \
        return (struct request_needs){.rights = __VA_ARGS__};   \
    }                                                           \
    static const struct request_row row_##name = {SERVER_##server, handler, limit, needs_##name};
#include "metaserver/requests.tbl"

/* NULL: no metaserver serves it. That is also true of commands that only the leader may log (S8).
 */
static const struct request_row *row_of(uint16_t code)
{
    switch (code) {
#define CASE_META(name) \
    case MSG_##name:    \
        return &row_##name;
#define CASE_RAFT CASE_META
#define CASE_ANY(name)
#define CASE_CHUNK(name)
#define CASE_REPLY(name)
#define CASE_LOG(name)
#define MSG(code, name, served_by, ...) CASE_##served_by(name)
#define RECORD(...)
#define FIELD(...)
#define LIST(...)
#define END(...)
#include "common/wire/messages.tbl"
    default:
        return NULL;
    }
}

/* ---- dispatch ---- */

/* True if the inode is outside all snapshots, or is the one that the request only reads. */
static bool is_live(void *only_reads, uint64_t *inode)
{
    return !inode_is_snapped(*inode) || *inode == *(const uint64_t *)only_reads;
}

/* Refuses a client's request that would change a snapshot (F2) or a state that was rolled back
 * (D4), or that the cluster's role in a mirror forbids. Also refuses a client below the client
 * level, which may have connected before that level rose (F19). */
static int check_frozen(struct metaserver *m, const struct request_row *row,
                        const struct rpc_request *request, struct err_text *why)
{
    if (request->remote->identity.role != ROLE_CLIENT)
        return 0;
    struct request_needs needs = row->needs(request->body);
    struct msg_meta_setattr set;
    if (request->code == MSG_meta_setattr && decode_meta_setattr(request->body, &set) == 0 &&
        inode_is_snap_dir(set.inode))
        needs.only_reads = set.inode; /* snap_dir_setattr checks it */
    if ((needs.rights & RIGHT_WRITE) && msg_each_inode(request->code, request->body, is_live,
                                                       &needs.only_reads, NULL) == -ERR_REFUSED)
        return err_set(ERR_READ_ONLY, why, "snapshots are read-only");
    if ((needs.rights & RIGHT_WRITE) && file_check_is_rolled_back(m))
        return err_set(ERR_READ_ONLY, why, "the metaservers were rolled back; see: cairn health");
    int status = mirrors_check_session(m, request, &needs, why);
    return status ? status
                  : program_may_mount(&request->remote->program, fs_client_level(m->fs), why);
}

static void dispatch_at_leader(struct metaserver *m, const struct request_row *row,
                               struct rpc_request *take_request)
{
    struct err_text why = {""};
    if (take_request->remote->identity.role == ROLE_CLIENT && clocks_are_awaited(m)) {
        meta_refuse(m, take_request);
        return;
    }
    int status = sessions_may_use(m, take_request) ? 0 : -ERR_NO_SESSION;
    if (status == 0)
        status = check_frozen(m, row, take_request, &why);
    visits_note(m, take_request->remote, status == -ERR_VERSION);
    if (status == 0)
        status = limits_check(m, take_request, row->limit, &why);
    if (status == 0 && row->server == SERVER_AUDITOR)
        auditing_note(m, take_request);
    if (status == 0)
        row->handler(m, take_request);
    else
        rpc_reply_error(take_request, status, why.text, NULL);
}

void meta_dispatch(void *arg, struct rpc_request *take_request)
{
    struct metaserver *m = arg;
    const struct request_row *row = row_of(take_request->code);
    if (!row) {
        rpc_reply_error(take_request, -ERR_NOT_SUPPORTED, "not a request for a metaserver", NULL);
        return;
    }
    if (!m->driver && row->server != SERVER_ANY) {
        rpc_reply_error(
            take_request, -ERR_NOT_LEADER,
            "this metaserver is waiting for the other initial metaservers of its cluster", "");
        return;
    }
    if (meta_is_ready(m))
        sessions_note_change(m, take_request);
    if (take_request->remote->has_client_key) {
        struct request_needs needs = row->needs(take_request->body);
        if (!rights_admit(m, take_request, &needs))
            return;
    }
    if (row->server == SERVER_ANY || row->server == SERVER_MEMBER)
        row->handler(m, take_request);
    else if (meta_is_ready(m))
        dispatch_at_leader(m, row, take_request);
    else
        meta_refuse(m, take_request);
}
