/* Runs queries on the loop, and checks all replies to queries before they leave (answers.h).
 *
 * A query takes these steps:
 * 1. begin: the node must be sure that it still leads. Either its Raft leader lease is valid, or
 *    the query waits for a round of Raft, which *confirms* the leadership (`is_confirmed`).
 * 2. The reply is built, by `run` on the loop or by a helper thread. Unless the leadership was
 *    confirmed, the leader lease is then checked again.
 * 3. hold_up_or_lease: a reply that describes another client's private inode is dropped, and the
 *    query runs again after that inode is recalled. Any other reply gets a metadata lease if
 *    possible.
 * 4. reply sends it.
 *
 * An open takes the same steps, and also records that the session has the file open. A query is
 * *early* if it names an inode that its creator may not have sent to the leader yet. */
#include "metaserver/sessions/answers.h"

#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/leasing.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

/* False: the leader has no lease, and passes the request to `when_sure` after a round of Raft. */
static bool begin(struct metaserver *m, struct rpc_request *request, meta_request_fn *when_sure)
{
    leasing_asked(m, request);
    rpc_request_expect(request, fs_reply_bytes(request->code, request->body));
    /* Without the refresh a helper's snapshot could be older than the request. */
    if (meta_refresh_view(m) == 0 && raft_driver_may_read(m->driver))
        return true;
    meta_await_sure(m, request, when_sure);
    return false;
}

static void reply(struct metaserver *m, const struct query_answer *a)
{
    struct bytes copy = {0};
    if (a->status != 0)
        rpc_reply_error(a->request, a->status, NULL, NULL);
    else
        rpc_reply(a->request, a->code, leasing_found(m, a->request, a->body, &copy), NULL, 0);
    bytes_release(&copy);
}

/* True if the query has not found an inode that may still be in its creator's write-behind
 * queue. The client must retry, and must not hear that the inode does not exist (L61). A missing
 * directory gives -ERR_NO_ENTRY, and any other missing inode -ERR_STALE_HANDLE. */
static bool is_early(struct metaserver *m, const struct query_answer *a)
{
    return (a->status == -ERR_STALE_HANDLE || a->status == -ERR_NO_ENTRY) &&
           private_is_early(m, a->request);
}

/* True: the reply may leave, and has its lease if it can get one. False: the request concerns
 * another client's private inode, and is taken. It has got an error, or goes to `again` later. */
static bool hold_up_or_lease(struct metaserver *m, const struct query_answer *a,
                             meta_request_fn *again)
{
    if (is_early(m, a)) {
        rpc_reply_error(a->request, private_early_error(a->request), NULL, NULL);
        return false;
    }
    if (private_holds_up_query(m, a->request, a->described, again))
        return false;
    leasing_answer(m, a->request, a->described);
    return true;
}

/* ---- on the loop ---- */

/* Drops the quotas outside the export, which would show a tenant what others store. The reply's
 * list then points into `kept`. */
static void hide_outer_quotas(uint16_t export_id, struct msg_quota_list_r *r, struct bytes *kept)
{
    struct rec_quota_info q;
    for (struct slice at = r->quotas.raw; rec_quota_info_next(&at, &q);) {
        if (export_of(q.dir) == export_id) {
            put_rec_quota_info(kept, &q);
        } else {
            r->quotas.count--;
            r->has_outer_quota = true;
        }
    }
    r->quotas.raw = bytes_slice(kept);
}

/* True if the sender's key is bound to an export, or has just been revoked. */
static bool is_tenant(struct metaserver *m, const struct rpc_remote *remote)
{
    struct fs_client key;
    if (!remote->has_client_key)
        return false;
    return fs_find_client(meta_view(m), &remote->identity.client, &key) != 0 ||
           export_of(key.root) != 0;
}

/* Completes a reply to quota_near by what the state machine does not know: the sender's key, and
 * the export's space. */
static void complete_quotas(struct metaserver *m, const struct rpc_request *request,
                            struct bytes *out)
{
    struct msg_quota_near ask;
    struct msg_quota_list_r r;
    struct bytes whole = {0}, kept = {0};
    if (decode_quota_near(request->body, &ask) != 0 ||
        decode_quota_list_r(bytes_slice(out), &r) != 0)
        return;
    if (is_tenant(m, request->remote))
        hide_outer_quotas(export_of(ask.top), &r, &kept);
    const struct export_space *space = map_get(&m->export_spaces, export_of(ask.top));
    if (space) {
        r.space = space->limit;
        r.space_used = space->used;
    }
    encode_quota_list_r(&whole, &r);
    bytes_release(&kept);
    bytes_release(out);
    *out = whole;
}

/* Runs the query; a->body then points into `out`. False: the request is refused and taken. */
static bool run(struct metaserver *m, struct query_answer *a, struct bytes *out, bool is_confirmed)
{
    /* A commit fails if acknowledged changes are rolled back for lack of space. */
    bool is_current = meta_is_ready(m) && meta_refresh_view(m) == 0;
    if (is_current) {
        a->status =
            fs_query(m->fs, meta_view(m), a->request->code, a->request->body, &a->code, out);
        if (a->status == 0 && a->request->code == MSG_quota_near)
            complete_quotas(m, a->request, out);
        a->body = bytes_slice(out);
        meta_note_status(m, a->status);
    }
    /* R16: the leader lease may have run out while the reply was built. */
    if (is_current && (is_confirmed || raft_driver_may_read(m->driver)))
        return true;
    meta_refuse(m, a->request);
    return false;
}

/* Lists the inodes that the reply describes, and returns the result of hold_up_or_lease. */
static bool describe_and_lease(struct metaserver *m, struct query_answer a, meta_request_fn *again)
{
    struct bytes described = {0};
    fs_described(&(struct fs_exchange){a.request->code, a.request->body, a.status, a.body},
                 &described);
    a.described = bytes_slice(&described);
    bool may_leave = hold_up_or_lease(m, &a, again);
    bytes_release(&described);
    return may_leave;
}

static void answer_query(struct metaserver *m, struct rpc_request *take_request, bool is_confirmed)
{
    struct query_answer a = {.request = take_request};
    struct bytes out = {0};
    if (run(m, &a, &out, is_confirmed) && describe_and_lease(m, a, answers_on_query))
        reply(m, &a);
    bytes_release(&out);
}

static void query_when_sure(struct metaserver *m, struct rpc_request *take_request)
{
    answer_query(m, take_request, true);
}

void answers_on_query(struct metaserver *m, struct rpc_request *take_request)
{
    if (begin(m, take_request, query_when_sure))
        answer_query(m, take_request, false);
}

/* ---- open ---- */

/* An open must not overtake a removal of the file that is on its way through the log: that entry
 * lists the holders, and would free an open file. Nor may it overtake a change of its replicas. */
static int check_open(struct metaserver *m, const struct msg_meta_open *ask, struct err_text *why)
{
    if (changes_may_remove(m, ask->inode) || delegs_is_pin_in_use(m, ask->inode))
        return -ERR_BUSY;
    if (!sessions_exists(m, ask->caller.session))
        return -ERR_NO_SESSION;
    return sessions_check_open(m, ask->caller.session, ask->inode, why);
}

/* True if the open must be retried. A file in the trash needs a *hold*: a row that says that the
 * session has the file open, so that a purge does not free the file. This function proposes the
 * hold, and the open succeeds only when the hold is applied. */
static bool awaits_hold(struct metaserver *m, const struct msg_meta_open *ask)
{
    if (!(ask->flags & OPEN_TRASHED) || !sessions_hold_trashed(m, ask->caller.session, ask->inode))
        return false;
    /* Record the open already, or the next tick would release the hold as unused. */
    deleg_table_opened(m->sessions->deleg_table, ask->caller.session, ask->inode, false);
    return true;
}

static void finish_open(struct metaserver *m, struct query_answer *a)
{
    struct msg_meta_open ask;
    struct err_text why = {""};
    int refusal = decode_meta_open(a->request->body, &ask);
    if (refusal == 0)
        refusal = check_open(m, &ask, &why);
    if (refusal == 0 && is_early(m, a))
        refusal = -ERR_BUSY;
    if (refusal == 0 && a->status == 0 && awaits_hold(m, &ask))
        refusal = -ERR_BUSY;
    if (refusal != 0 || a->status != 0) {
        rpc_reply_error(a->request, refusal ? refusal : a->status, why.text, NULL);
    } else if (describe_and_lease(m, *a, answers_on_open)) {
        delegs_on_open(m, a->request, ask.inode, (ask.flags & (OPEN_WRITE | OPEN_TRUNCATE)) != 0);
        reply(m, a);
    }
}

static void answer_open(struct metaserver *m, struct rpc_request *take_request, bool is_confirmed)
{
    struct query_answer a = {.request = take_request};
    struct bytes out = {0};
    if (run(m, &a, &out, is_confirmed))
        finish_open(m, &a);
    bytes_release(&out);
}

static void open_when_sure(struct metaserver *m, struct rpc_request *take_request)
{
    answer_open(m, take_request, true);
}

void answers_on_open(struct metaserver *m, struct rpc_request *take_request)
{
    if (begin(m, take_request, open_when_sure))
        answer_open(m, take_request, false);
}

/* ---- from helper threads ---- */

/* The *moment* counts how often private inodes have been given up. If that count changes while a
 * helper runs the query, the helper's snapshot may lack their last queued changes. */
bool answers_begin(struct metaserver *m, struct rpc_request *request, uint64_t *ret_moment)
{
    *ret_moment = m->sessions->private_ends;
    return begin(m, request, query_when_sure);
}

/* The leader lease is checked after the last reply is built and before the first is sent, or a
 * deposed leader could serve old state (R16). queries.h has the proof. */
void answers_send(struct metaserver *m, const struct query_answer *answers, unsigned count,
                  meta_request_fn *again)
{
    bool may_answer = meta_is_ready(m) && raft_driver_may_read(m->driver);
    for (const struct query_answer *a = answers; a < answers + count; a++) {
        meta_note_status(m, a->status);
        if (!meta_is_ready(m) || a->term != m->leader_term)
            meta_refuse(m, a->request);
        else if (!may_answer)
            meta_await_sure(m, a->request, query_when_sure);
        else if (a->moment != m->sessions->private_ends) /* the snapshot may be too old */
            answer_query(m, a->request, false);          /* a helper might be too late each time */
        else if (hold_up_or_lease(m, a, again))
            reply(m, a);
    }
}
