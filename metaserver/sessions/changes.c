/* Turns requests and the leader's own commands into log entries, and their results into replies.
 *
 * A request is a struct pending, and takes these steps:
 * 1. changes_submit checks that the cluster's level allows the request.
 * 2. leasing_begin (leasing.h) waits for earlier changes of the same names, and recalls other
 *    clients' private inodes and leases.
 * 3. on_recalled makes the last checks. A request with a `prepare` step then waits for that.
 * 4. changes_continue proposes the entry.
 * 5. on_applied gets the result, gives the reply its lease, and replies.
 *
 * A command of the leader is a struct command. It takes step 2, and then propose_command and
 * on_command.
 *
 * The *victim* of an unlink or rename is the inode that may lose its last name. The entry lists
 * the sessions that may have the victim open, so that it stays for them as an orphan. A *repeat*
 * is a request that a client has sent again with the same sequence number. It must get the reply
 * of the original (see changes_refuse). */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/export_ceiling.h"
#include "metaserver/sessions/leasing.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/state.h"

/* True if the cluster has reached the level; before cluster_init, if this program has. An older
 * metaserver exits at an entry of a later level, so no such entry may be proposed (R29). */
static bool is_within_level(const struct metaserver *m, int level)
{
    return level > 0 && level <= (fs_level(m->fs) ? fs_level(m->fs) : this_program.level_max);
}

/* ---- requests of clients and chunkservers ---- */

struct pending {
    struct list node; /* of sessions.proposals */
    struct metaserver *m;
    struct rpc_request *request;
    struct leasing_change change;
    const struct change_steps *steps;
    void (*ended)(struct metaserver *m, int status); /* from changes_continue; or NULL */
    bool is_proposed;  /* false: it waits for recalls, or for its `prepare` step */
    bool is_withdrawn; /* see changes_disconnected */
    uint64_t term;     /* in which it came */
    uint64_t removes;  /* inode that may lose its last name */
    uint64_t pinned;   /* inode that its check has pinned; 0 = none */
};

void changes_disconnected(struct metaserver *m, uint64_t connection)
{
    LIST_EACH_OF(struct pending, p, &m->sessions->proposals, node) {
        uint16_t code = p->request->code;
        bool takes_name = code == MSG_meta_unlink || code == MSG_meta_rmdir ||
                          code == MSG_meta_rename || code == MSG_meta_put;
        if (takes_name && p->request->remote->connection == connection)
            p->is_withdrawn = true;
    }
}

bool changes_may_remove(const struct metaserver *m, uint64_t inode)
{
    LIST_EACH(node, &m->sessions->proposals)
        if (CONTAINER_OF(node, struct pending, node)->removes == inode)
            return true;
    return false;
}

bool changes_is_pending(const struct metaserver *m, uint16_t code)
{
    LIST_EACH(node, &m->sessions->proposals)
        if (CONTAINER_OF(node, struct pending, node)->request->code == code)
            return true;
    return false;
}

bool changes_any_proposed(struct metaserver *m,
                          bool (*matches)(struct metaserver *m, const struct rpc_request *request))
{
    LIST_EACH_OF(const struct pending, p, &m->sessions->proposals, node)
        if (p->is_proposed && matches(m, p->request))
            return true;
    return false;
}

bool changes_has_batch(const struct metaserver *m, uint64_t session)
{
    LIST_EACH_OF(const struct pending, p, &m->sessions->proposals, node) {
        if (p->is_proposed && p->steps->is_batch && p->change.change.session == session)
            return true;
    }
    return false;
}

static void answer(struct rpc_request *take_request, int status, uint16_t code, struct slice body)
{
    if (status == 0)
        rpc_reply(take_request, code, body, NULL, 0);
    else
        rpc_reply_error(take_request, status, NULL, NULL);
}

/* Asks the victim's holders whether they still have it open. The sender, whose session is the first
 * field of the body, learns of the removal from the reply. But its call may have timed out, and it
 * would then keep the delegation, and thus the orphan, beyond its close. */
static void ask_holders(struct metaserver *m, const struct pending *p)
{
    uint64_t sender = fs_has_caller(p->request->code) ? load_u64(p->request->body.data) : 0;
    deleg_table_ask_all(m->sessions->deleg_table, p->removes, sender, loop_now_ms());
    if (p->change.touches.closed == p->removes ||
        !deleg_table_may_have_open(m->sessions->deleg_table, sender, p->removes))
        return;
    leases_recall_removed(m->sessions->leases, sender, p->removes);
    sessions_go_on(m);
}

/* Raft has applied the request's entry (status 0), or has given up on it. This can happen after
 * the term of the request. The leases, pins and delegations of that term are gone then, so the
 * steps that concern them run only if `is_same_term`. */
static void on_applied(void *arg, int status, uint64_t index)
{
    struct pending *p = arg;
    struct metaserver *m = p->m;
    struct slice body = {NULL, 0};
    struct bytes copy = {0};
    uint16_t code = 0;
    bool is_same_term = m->sessions && m->leader_term == p->term;
    bool is_outcome_known = status != -ERR_CLOSED && status != -ERR_CANCELLED;
    if (status == 0)
        rpc_request_charge(p->request, meta_cost_us(m, index));
    /* One entry does a limited amount of work (S35), so a batch can end with -ERR_BUSY halfway.
     * Propose the rest at once: the client would resend the batch, too, but only after a delay. */
    if (status == 0 && is_same_term && p->steps->is_batch &&
        meta_find_result(m, index, &code, &body) == -ERR_BUSY) {
        p->change.propose(&p->change);
        return;
    }
    list_remove(&p->node);
    leasing_end(m, &p->change);
    if (status == 0) {
        status = meta_find_result(m, index, &code, &body);
        if (status == 0 && is_same_term && !meta_is_repeated(m, index)) {
            leasing_changed(m, p->request, &p->change, code, body);
            body = leasing_entered(m, &p->change, code, body, &copy);
        }
    } else if (status == -ERR_CLOSED)
        status = -ERR_NOT_LEADER; /* outcome unknown: the client resends it to the next leader */
    else if (status == -ERR_NO_SPACE)
        status = -ERR_BUSY; /* it may be a repeat: changes_refuse judges the retry */
    if (is_same_term && p->pinned && status == 0 && !p->steps->only_reads_pinned)
        delegs_drop_pin(m, p->pinned); /* a job's copy of the file is out of date now */
    if (is_same_term && p->pinned)
        delegs_unpin(m, p->pinned);
    if (status == 0 && is_same_term && p->steps->applied)
        p->steps->applied(m, p->request, body);
    if (status == 0 && is_same_term && p->removes)
        ask_holders(m, p);
    if (status == 0 && meta_is_repeated(m, index))
        p->request->deleg_mode = DELEG_MODE_NONE; /* others may have written to the file since */
    if (status == -ERR_NOT_LEADER)
        meta_refuse(m, p->request);
    else
        answer(p->request, status, code, body);
    if (is_same_term && p->ended && is_outcome_known)
        p->ended(m, status);
    bytes_release(&copy);
    free(p);
}

/* The inode whose last name the request may take; 0 for requests that take none. */
static uint64_t victim_of(const struct pending *p)
{
    for (unsigned i = 0; i < TOUCHED_ENTRIES; i++)
        if (p->change.touches.entries[i].kind == ENTRY_VICTIM)
            return p->change.found[i];
    return 0;
}

/* ---- no free space ---- */

static bool read_caller(const struct rpc_request *r, struct wire_caller *ret_caller)
{
    struct wire_in in = wire_in_of(r->body);
    return fs_has_caller(r->code) && get_caller(&in, ret_caller);
}

/* True if the request is a repeat, and the original is still pending. */
static bool is_under_way(struct metaserver *m, const struct rpc_request *request)
{
    struct wire_caller asked, other;
    if (!read_caller(request, &asked))
        return false;
    LIST_EACH_OF(const struct pending, p, &m->sessions->proposals, node) {
        if (read_caller(p->request, &other) && other.session == asked.session &&
            other.sequence == asked.sequence)
            return true;
    }
    return false;
}

/* True if the change has been made already, or would fail anyway. -ERR_BUSY says neither. */
static bool has_own_answer(struct metaserver *m, const struct rpc_request *request,
                           struct fs_result *ret)
{
    return fs_has_caller(request->code) &&
           fs_check_request(m->fs, meta_view(m), request->code, request->body, ret) &&
           ret->status != -ERR_BUSY;
}

/* A repeat of a change that took effect must not be told that it failed (R22, R23). The entries of
 * earlier terms are applied, and those of this term are pending or answered. So the leader finds
 * the first reply in the state, except in three cases, which get -ERR_BUSY. The original is
 * pending. Or an answered entry is rolled back for lack of space. Or the leader has no lease, so a
 * successor may have made the change (R15). */
void changes_refuse(struct metaserver *m, struct rpc_request *take_request, int status,
                    const char *detail)
{
    struct fs_result result;
    if (meta_refresh_view(m) != 0 || raft_driver_is_behind_answers(m->driver) ||
        is_under_way(m, take_request) || !raft_driver_leads(m->driver))
        rpc_reply_error(take_request, -ERR_BUSY,
                        status == -ERR_NO_SPACE ? "waiting for free disk space" : "", NULL);
    else if (has_own_answer(m, take_request, &result))
        answer(take_request, result.status, result.code, result.body);
    else
        rpc_reply_error(take_request, status, detail, NULL);
}

/* The last checks before proposing. They come after the wait for recalls, because their results may
 * change during it. */
static int refusal_of(struct metaserver *m, struct pending *p, struct err_text *why)
{
    int refusal =
        space_refusal(m, sessions_is_unknown(m, p->change.change.session), p->request->code);
    if (refusal == -ERR_NO_SPACE)
        (void)err_set(ERR_NO_SPACE, why, "the disks of the metaservers are full");
    if (refusal == 0)
        refusal = export_ceiling_refusal(m, p->request, why);
    if (refusal == 0 && (p->is_withdrawn || pausing_holds(m, p->request)))
        return -ERR_BUSY;
    return refusal || !p->steps->check ? refusal : p->steps->check(m, p->request, &p->pinned, why);
}

/* Frees a pending change, and returns its request. Call it before changes_refuse, which would
 * else take the request for a repeat of itself. */
static struct rpc_request *give_up(struct pending *take_p)
{
    struct rpc_request *request = take_p->request;
    list_remove(&take_p->node);
    leasing_end(take_p->m, &take_p->change);
    free(take_p);
    return request;
}

void changes_turn_down(struct pending *take_p, int status, const char *detail)
{
    struct metaserver *m = take_p->m;
    changes_refuse(m, give_up(take_p), status, detail);
}

void changes_continue(struct pending *take_p, const struct prepared_change *prepared)
{
    struct pending *p = take_p;
    struct metaserver *m = p->m;
    const struct leasing_change *c = &p->change;
    struct bytes holders = {0};
    if (prepared->pinned != 0)
        p->pinned = prepared->pinned;
    p->ended = prepared->ended;
    p->is_proposed = true;
    uint64_t victim = victim_of(p);
    if (victim != 0 && victim != FS_VICTIM_NONE) {
        p->removes = victim;
        /* A sender that has closed the file needs no orphan, even if it still has a delegation. */
        sessions_holders(m, victim, c->touches.closed == victim ? c->change.session : 0, &holders);
    }
    struct fs_command command = {.code = p->request->code,
                                 .victim = victim,
                                 .private_from = private_from(m, p->change.change.session),
                                 .holders = bytes_slice(&holders),
                                 .body = prepared->body};
    meta_propose(m, command, on_applied, p);
    bytes_release(&holders);
}

static void on_recalled(struct leasing_change *c)
{
    struct pending *p = CONTAINER_OF(c, struct pending, change);
    struct err_text why = {""};
    /* The request names an inode that may still be in its creator's write-behind queue. So the
     * client must retry. changes_refuse would say that the inode does not exist. */
    if (c->is_early) {
        struct rpc_request *request = give_up(p);
        rpc_reply_error(request, private_early_error(request), NULL, NULL);
        return;
    }
    int refusal = refusal_of(p->m, p, &why);
    if (refusal != 0)
        changes_turn_down(p, refusal, why.text);
    else if (p->steps->prepare)
        p->steps->prepare(p->m, p, p->request->body);
    else
        changes_continue(p, &(struct prepared_change){.body = p->request->body});
}

void changes_on_request(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps none;
    changes_submit(m, take_request, &none);
}

void changes_submit(struct metaserver *m, struct rpc_request *take_request,
                    const struct change_steps *steps)
{
    int level = fs_command_level(take_request->code, take_request->body);
    if (level < 0) { /* no valid command: every metaserver would exit at it (R29) */
        rpc_reply_error(take_request, -ERR_PROTOCOL, NULL, NULL);
        return;
    }
    if (!is_within_level(m, level)) {
        rpc_reply_error(
            take_request, -ERR_VERSION,
            "this feature is not available until the upgrade is finished; see: cairn upgrade",
            NULL);
        return;
    }
    struct pending *p = xcalloc(1, sizeof *p);
    p->m = m;
    p->request = take_request;
    p->steps = steps;
    p->term = m->leader_term;
    p->change.propose = on_recalled;
    list_append(&m->sessions->proposals, &p->node);
    leasing_begin(m, &p->change, take_request, take_request->code, take_request->body);
}

/* ---- the leader's own commands ---- */

struct command {
    struct list node; /* of sessions.commands while it waits */
    struct metaserver *m;
    struct leasing_change change;
    uint16_t code;
    struct bytes body;
    meta_command_fn *done;
    void *arg;
};

static void end_command(struct command *take_c, int status)
{
    struct metaserver *m = take_c->m;
    list_remove(&take_c->node);
    leasing_end(m, &take_c->change);
    if (take_c->done)
        take_c->done(m, take_c->arg, status);
    bytes_release(&take_c->body);
    free(take_c);
}

static void on_command(void *arg, int status, uint64_t index)
{
    struct command *c = arg;
    uint16_t code;
    if (status == 0)
        status = meta_find_result(c->m, index, &code, &c->m->command_reply);
    end_command(c, status);
}

static void propose_command(struct leasing_change *change)
{
    struct command *c = CONTAINER_OF(change, struct command, change);
    list_remove(&c->node);
    meta_propose(c->m, (struct fs_command){.code = c->code, .body = bytes_slice(&c->body)},
                 on_command, c);
}

void changes_propose(struct metaserver *m, struct wire_message message, meta_command_fn *done,
                     void *arg)
{
    struct command *c = xcalloc(1, sizeof *c);
    *c = (struct command){.m = m, .code = message.code, .done = done, .arg = arg};
    message_encode(&c->body, message);
    CHECK(is_within_level(m, fs_command_level(c->code, bytes_slice(&c->body))));
    c->change.propose = propose_command;
    list_init(&c->node);
    if (m->sessions)
        list_append(&m->sessions->commands, &c->node);
    leasing_begin(m, &c->change, NULL, c->code, bytes_slice(&c->body));
}

/* ---- the end of a term ---- */

/* Fails the requests and commands that still wait for recalls. Those that are proposed end in
 * their callbacks from Raft. */
void changes_stop(struct metaserver *m, struct sessions *ended)
{
    LIST_EACH_OF(struct pending, p, &ended->proposals, node) {
        if (p->is_proposed)
            list_remove(&p->node); /* Raft ends it, after the list is freed */
        else
            meta_refuse(m, give_up(p));
    }
    while (!list_empty(&ended->commands))
        end_command(CONTAINER_OF(ended->commands.next, struct command, node), -ERR_NOT_LEADER);
}
