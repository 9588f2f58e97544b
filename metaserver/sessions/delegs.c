/* Delegations at the leader: from the request to the reply. The table (deleg_table.h) decides.
 *
 * A *claim* (meta_claim) returns what the session holds of a file, and names the mode that it
 * wants. delegs_on_claim queues the claim in the table. Later, delegs_go_on replies to the
 * claims that the table has decided, and passes its recalls to the keep-alives, but only while
 * this node is sure to lead. An open or a create can bring a delegation along without a claim.
 *
 * A *lease number* names all that a client caches from one leader on one connection. With a new
 * number, the client returns all its delegations. It gets no more until it has echoed that
 * number, and has listed its open files. A *tool* is a session that takes no delegations.
 *
 * A session is *lost* if it has ended without being closed. Its writes may still be in flight,
 * so its delegations stay in the table until the chunkservers have fenced it (struct expired).
 *
 * The file also counts the users of each pin (struct pin). delegs.h explains pins. */
#include "metaserver/sessions/delegs.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/leasing.h"
#include "metaserver/sessions/private_inodes.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/stamping.h"
#include "metaserver/sessions/state.h"

#include "common/base/lease_margin.h"
#include "common/base/banned.h"

struct waiting_claim {
    struct deleg_claim claim;
    struct rpc_request *request;
    struct list node; /* m->sessions->waiting_claims */
};

/* True if the session may get delegations. A client that has not echoed its lease number could not
 * tell whether a grant is still valid. */
static bool may_get_delegs(const struct metaserver *m, const struct rpc_request *request,
                           uint64_t session)
{
    return sessions_take_delegs(m, session, request->remote->connection);
}

/* A tool may send only the claim that wants nothing, which reports that it has closed a file. */
static bool may_claim(const struct metaserver *m, const struct rpc_request *request,
                      const struct msg_meta_claim *ask)
{
    return may_get_delegs(m, request, ask->caller.session) ||
           (ask->deleg_mode == DELEG_MODE_NONE && sessions_is_tool(m, ask->caller.session));
}

bool delegs_may_exist(struct metaserver *m, uint64_t inode)
{
    struct wire_attr attr;
    return private_is_of(m, private_session(m, inode), inode) ||
           fs_get_attr(meta_view(m), inode, &attr) != -ERR_NO_ENTRY;
}

void delegs_on_claim(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_claim ask;
    struct err_text why = {""};
    int status = decode_meta_claim(take_request->body, &ask);
    if (status == 0 && (ask.is_open || ask.deleg_mode != DELEG_MODE_NONE))
        status = sessions_check_open(m, ask.caller.session, ask.inode, &why);
    if (status == 0 && !sessions_exists(m, ask.caller.session))
        status = -ERR_NO_SESSION;
    else if (status == 0 && ask.deleg_mode > DELEG_MODE_WRITE)
        status = -ERR_INVALID;
    else if (status == 0 && !may_claim(m, take_request, &ask))
        status = -ERR_BUSY;
    if (status == 0 && ask.deleg_mode == DELEG_MODE_WRITE &&
        !previous_release_lets_write(m, ask.caller.session))
        status = -ERR_BUSY;
    if (status != 0) {
        rpc_reply_error(take_request, status, why.text, NULL);
        return;
    }
    /* The file may be private to another mount under a directory delegation, although the sender
     * still knows the inode from earlier. The claim then waits for the recall, and comes here
     * again (L56). */
    if (map_get(&m->sessions->taken, ask.inode) &&
        private_holds_up_query(m, take_request, slice_of(&ask.inode, sizeof ask.inode),
                               delegs_on_claim))
        return;
    struct waiting_claim *w = xcalloc(1, sizeof *w);
    w->request = take_request;
    w->claim = (struct deleg_claim){.session = ask.caller.session,
                                    .inode = ask.inode,
                                    .mode = ask.deleg_mode,
                                    .is_open = ask.is_open != 0};
    list_append(&m->sessions->waiting_claims, &w->node);
    deleg_table_add(m->sessions->deleg_table, &w->claim, loop_now_ms());
    if (ask.is_open)
        (void)sessions_hold_trashed(m, ask.caller.session, ask.inode);
    else
        sessions_closed(m, ask.caller.session);
    sessions_go_on(m);
}

/* Replies to a claim that the table has decided. The reply shows the file as of the grant, not
 * of the request. It is -ERR_BUSY, so that the client claims again, in two cases: the table has
 * not granted the wanted mode, or the client has got a new lease number meanwhile. Such a client
 * may report that it holds nothing before this reply reaches it. */
static void answer(struct metaserver *m, struct waiting_claim *take_claim)
{
    struct rpc_request *request = take_claim->request;
    struct bytes out = {0}, described = {0};
    uint16_t code = 0;
    struct msg_meta_claim ask;
    bool is_refused = decode_meta_claim(request->body, &ask) != 0 ||
                      ask.deleg_mode != take_claim->claim.mode || !may_claim(m, request, &ask);
    request->deleg_mode = take_claim->claim.mode;
    uint64_t inode = take_claim->claim.inode;
    list_remove(&take_claim->node);
    free(take_claim);
    leasing_asked(m, request);
    int status = is_refused
                     ? -ERR_BUSY
                     : fs_query(m->fs, meta_view(m), request->code, request->body, &code, &out);
    if (status == -ERR_STALE_HANDLE && !delegs_may_exist(m, inode)) {
        deleg_table_forget(m->sessions->deleg_table, inode);
        request->deleg_mode = DELEG_MODE_NONE;
    }
    fs_described(&(struct fs_exchange){request->code, request->body, status, bytes_slice(&out)},
                 &described);
    leasing_answer(m, request, bytes_slice(&described));
    if (status != 0)
        rpc_reply_error(request, status, NULL, NULL);
    else
        rpc_reply(request, code, bytes_slice(&out), NULL, 0);
    bytes_release(&out);
    bytes_release(&described);
}

void delegs_on_open(struct metaserver *m, struct rpc_request *request, uint64_t inode,
                    bool may_write)
{
    uint64_t session = load_u64(request->body.data);
    bool writes = may_write && sessions_is_tool(m, session);
    if (!sessions_exists(m, session))
        return;
    if (may_get_delegs(m, request, session) &&
        (!may_write || previous_release_lets_write(m, session)))
        request->deleg_mode = deleg_table_take(m->sessions->deleg_table, session, inode,
                                               may_write ? DELEG_MODE_WRITE : DELEG_MODE_READ);
    else
        deleg_table_opened(m->sessions->deleg_table, session, inode, writes);
    if (writes)
        delegs_recall_pin(m, inode);
}

static void on_created(struct metaserver *m, struct rpc_request *request, struct slice reply)
{
    struct msg_meta_create create;
    struct msg_meta_open_r opened;
    if (decode_meta_open_r(reply, &opened) == 0 && decode_meta_create(request->body, &create) == 0)
        delegs_on_open(m, request, opened.attr.inode,
                       (create.flags & (OPEN_WRITE | OPEN_TRUNCATE)) != 0);
}

void delegs_on_create(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.applied = on_created};
    changes_submit(m, take_request, &steps);
}

/* A client whose lease number is out of date is told that it has no delegation. The table still
 * records one, because the client may still be writing the file out. So other clients wait until
 * it has returned all its delegations (L18). */
void delegs_on_made(struct metaserver *m, struct rpc_request *request, uint64_t inode)
{
    uint64_t session = load_u64(request->body.data);
    uint8_t deleg_mode = DELEG_MODE_NONE;
    if (private_is_of(m, session, inode))
        deleg_mode = deleg_table_made(m->sessions->deleg_table, session, inode);
    if (!may_get_delegs(m, request, session))
        deleg_mode = DELEG_MODE_NONE;
    if (deleg_mode < request->deleg_mode)
        request->deleg_mode = deleg_mode;
}

void delegs_recall_file(struct metaserver *m, uint64_t inode)
{
    deleg_table_ask_all(m->sessions->deleg_table, inode, 0, loop_now_ms());
    sessions_go_on(m);
}

/* A lost session that may still do harm. At `until_ms`, delegs_tick drops its delegations. */
struct expired {
    struct list node; /* m->sessions->expired */
    uint64_t session, until_ms;
    uint64_t trusts_ms; /* its mount may use its caches until then, which is not after until_ms */
    uint8_t rights;
    uint64_t root;
    char name[SESSION_NAME_SIZE];
};

void delegs_dropped(struct metaserver *m, uint64_t session)
{
    deleg_table_drop(m->sessions->deleg_table, session, loop_now_ms());
    sessions_go_on(m);
}

/* From then on no chunkserver accepts the writes of a lost session (L16), and its mount has stopped
 * serving reads and judging locks, even if it has not heard of its end (L53). */
static uint64_t harmless_at(const struct metaserver *m, uint64_t lost_ms, uint64_t heard_ms)
{
    uint64_t fenced_ms = lost_ms + m->options.lease + lease_margin_ms(m->options.lease);
    return fenced_ms > heard_ms + HOLDER_SILENT_MS ? fenced_ms : heard_ms + HOLDER_SILENT_MS;
}

static struct expired *add_expired(struct metaserver *m, uint64_t session, uint64_t until_ms)
{
    struct expired *e = xcalloc(1, sizeof *e);
    e->session = session;
    e->until_ms = until_ms;
    list_append(&m->sessions->expired, &e->node);
    return e;
}

void delegs_expired(struct metaserver *m, const struct session_state *s)
{
    /* Only a session that caches (`keeps`), and whose process has not crashed, may still trust
     * its delegations. For other sessions the time is 0. */
    uint64_t heard_ms = s->keeps && !s->is_abandoned ? s->heard_ms : 0;
    struct expired *e = add_expired(m, s->id, harmless_at(m, loop_now_ms(), heard_ms));
    e->trusts_ms = heard_ms != 0 ? heard_ms + HOLDER_SILENT_MS : 0;
    e->rights = s->rights;
    e->root = s->root;
    session_name(s, e->name);
}

/* This leader does not know the files of a session that was lost just before its term. So all
 * grants wait. */
void delegs_began(struct metaserver *m)
{
    uint64_t until_ms = harmless_at(m, m->allowlist_loss_ms, m->allowlist_loss_ms);
    if (m->allowlist_loss_ms == 0 || loop_now_ms() >= until_ms)
        return;
    deleg_table_add_unknown(m->sessions->deleg_table, HOLDER_FORMER, 0, false);
    struct expired *e = add_expired(m, HOLDER_FORMER, until_ms);
    e->trusts_ms = m->allowlist_loss_ms + HOLDER_SILENT_MS;
    (void)snprintf(e->name, SESSION_NAME_SIZE, "a client of the previous leader");
}

bool delegs_lost_may_cache(const struct metaserver *m, uint64_t inode)
{
    LIST_EACH_OF(const struct expired, e, &m->sessions->expired, node)
        if (loop_now_ms() < e->trusts_ms &&
            (e->root == 0 || inode_is_snapped(inode) || export_of(e->root) == export_of(inode)))
            return true;
    return false;
}

const char *delegs_find_unfenced(struct metaserver *m, struct fs_scope scope)
{
    LIST_EACH_OF(const struct expired, e, &m->sessions->expired, node)
        if (fs_scope_admits(meta_view(m), scope, e->rights, e->root))
            return e->name;
    return NULL;
}

bool delegs_is_fenced(const struct metaserver *m, uint64_t session)
{
    LIST_EACH_OF(const struct expired, e, &m->sessions->expired, node) {
        bool may_be_it = e->session == session || e->session == HOLDER_FORMER;
        if (may_be_it && loop_now_ms() < e->until_ms)
            return false;
    }
    return true;
}

/* A lost session stays until its marked files are stamped. So the next holder of a delegation, and
 * the next snapshot, get the new mtime together with the new bytes. */
void delegs_tick(struct metaserver *m)
{
    LIST_EACH_OF(struct expired, e, &m->sessions->expired, node) {
        uint64_t session = e->session;
        if (loop_now_ms() < e->until_ms || stamping_is_owed(m, session))
            continue;
        list_remove(&e->node);
        free(e);
        delegs_dropped(m, session);
    }
    deleg_table_end_bars(m->sessions->deleg_table, loop_now_ms());
    if (deleg_table_has_news(m->sessions->deleg_table))
        sessions_go_on(m);
}

/* ---- pins ---- */

struct pin {
    unsigned commands; /* proposed, and not ended yet */
    bool is_kept;      /* it lasts between commands, too */
    bool is_wanted;    /* a client waits to write */
};

/* NULL also after the term: a job learns of its end later. */
static struct pin *pin_of(const struct metaserver *m, uint64_t inode)
{
    return m->sessions ? map_get(&m->sessions->pins, inode) : NULL;
}

static void release_pin(struct metaserver *m, uint64_t inode)
{
    free(map_remove(&m->sessions->pins, inode));
    deleg_table_unpin(m->sessions->deleg_table, inode, loop_now_ms());
    sessions_go_on(m);
}

bool delegs_is_unused(const struct metaserver *m, uint64_t inode)
{
    return !pin_of(m, inode) && !deleg_table_has_writer(m->sessions->deleg_table, inode) &&
           private_owner(m, inode) == 0;
}

int delegs_pin(struct metaserver *m, uint64_t inode)
{
    struct pin *pin = pin_of(m, inode);
    bool must_wait =
        !m->sessions || (pin && pin->is_wanted) || sessions_may_write_unreported(m, inode);
    int status =
        must_wait ? -ERR_BUSY : deleg_table_pin(m->sessions->deleg_table, inode, loop_now_ms());
    sessions_go_on(m); /* deleg_table_pin may have queued a recall */
    if (status != 0)
        return status;
    if (!pin) {
        pin = xcalloc(1, sizeof *pin);
        (void)map_put(&m->sessions->pins, inode, pin);
    }
    pin->commands++;
    return 0;
}

int delegs_pin_ahead_of_writers(struct metaserver *m, uint64_t inode)
{
    enum { BAR_MS = 1000 }; /* longer than a client's pause between two tries */
    delegs_bar_writers(m, inode, loop_now_ms() + BAR_MS);
    int status = delegs_pin(m, inode);
    if (status != -ERR_BUSY)
        delegs_unbar_writers(m, inode);
    return status;
}

void delegs_unpin(struct metaserver *m, uint64_t inode)
{
    struct pin *pin = pin_of(m, inode);
    if (pin && --pin->commands == 0 && (!pin->is_kept || pin->is_wanted))
        release_pin(m, inode);
}

void delegs_keep_pin(struct metaserver *m, uint64_t inode)
{
    struct pin *pin = pin_of(m, inode);
    CHECK(pin != NULL);
    pin->is_kept = true;
}

void delegs_drop_pin(struct metaserver *m, uint64_t inode)
{
    struct pin *pin = pin_of(m, inode);
    if (!pin)
        return;
    pin->is_kept = false;
    if (pin->commands == 0)
        release_pin(m, inode);
}

void delegs_recall_pin(struct metaserver *m, uint64_t inode)
{
    struct pin *pin = pin_of(m, inode);
    if (!pin)
        return;
    pin->is_wanted = true;
    if (pin->commands == 0)
        release_pin(m, inode);
}

void delegs_bar_writers(struct metaserver *m, uint64_t inode, uint64_t until_ms)
{
    if (m->sessions)
        deleg_table_bar(m->sessions->deleg_table, inode, until_ms);
}

void delegs_unbar_writers(struct metaserver *m, uint64_t inode)
{
    if (!m->sessions)
        return;
    deleg_table_unbar(m->sessions->deleg_table, inode, loop_now_ms());
    sessions_go_on(m);
}

bool delegs_is_pin_kept(const struct metaserver *m, uint64_t inode)
{
    const struct pin *pin = pin_of(m, inode);
    return pin && pin->is_kept && !pin->is_wanted;
}

bool delegs_is_pin_in_use(const struct metaserver *m, uint64_t inode)
{
    const struct pin *pin = pin_of(m, inode);
    return pin && pin->commands > 0;
}

/* ---- replies and recalls ---- */

static void send_replies_and_recalls(struct metaserver *m)
{
    struct deleg_claim *claim;
    uint64_t session, inode;
    while (deleg_table_has_news(m->sessions->deleg_table)) {
        while ((claim = deleg_table_next_answer(m->sessions->deleg_table)))
            answer(m, CONTAINER_OF(claim, struct waiting_claim, claim));
        while (deleg_table_next_recall(m->sessions->deleg_table, &session, &inode))
            /* Session 0 is the leader itself, whose delegation is a pin. */
            if (session == 0)
                delegs_recall_pin(m, inode);
            else
                leases_recall_contents(m->sessions->leases, session, inode);
    }
}

/* The round of Raft that delegs_go_on has started to confirm the leadership has ended. */
static void on_sure(void *arg, int status)
{
    struct metaserver *m = arg;
    if (!m->sessions)
        return;
    m->sessions->awaits_sure = false;
    if (status != 0 || meta_refresh_view(m) != 0)
        return; /* the next tick asks again */
    send_replies_and_recalls(m);
    sessions_go_on(m);
}

/* Replies leave before recalls, so that no recall overtakes the grant that it concerns. */
void delegs_go_on(struct metaserver *m)
{
    if (m->sessions->awaits_sure || !deleg_table_has_news(m->sessions->deleg_table))
        return;
    if (meta_refresh_view(m) == 0 && raft_driver_may_read(m->driver)) {
        send_replies_and_recalls(m);
        return;
    }
    m->sessions->awaits_sure = true;
    raft_driver_read(m->driver, on_sure, m);
}

void delegs_stop(struct metaserver *m, struct sessions *ended)
{
    LIST_EACH(node, &ended->expired) {
        list_remove(node);
        free(CONTAINER_OF(node, struct expired, node));
    }
    while (!list_empty(&ended->waiting_claims)) {
        struct waiting_claim *w =
            CONTAINER_OF(ended->waiting_claims.next, struct waiting_claim, node);
        list_remove(&w->node);

        meta_refuse(m, w->request);
        free(w);
    }
    deleg_table_destroy(ended->deleg_table);
    map_release_and_free(&ended->pins);
}
