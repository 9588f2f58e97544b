/* The private inodes of each session, and the requests that wait for their recall.
 *
 * An inode is private to a session in one of two ways:
 * - By its number. The session has a *block* of inode numbers, and uses them in order. Those
 *   from `from` upwards are private, even before the leader has heard of their inodes.
 * - It is *taken* with a directory delegation. It stays private until `from` rises above the
 *   value that it had at the delegation (`dir_deleg_from`).
 *
 * So a client gives inodes up by sending its queue, and then a higher `from` in a keep-alive.
 * For example, a mount has created the numbers 100 to 104, and `from` is 100. Another client
 * looks up 102, so its query becomes a struct waiter, and the mount is recalled. The mount sends
 * its queue, and reports `from` = 105. private_go_on then runs the query again.
 *
 * There are two kinds of recall. private_recall starts a deadline, after which a silent or stuck
 * owner loses its session. recall_without_deadline is for work that must not cost the owner its
 * session.
 *
 * The last two sections handle the batches of queued changes, and grant directory delegations. */
#include "metaserver/sessions/private_inodes.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/key_limits.h"
#include "metaserver/sessions/leasing.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    ASK_AGAIN_MS = 500,       /* a client that gets a new lease number forgets the recall */
    PAUSE_MS = 900,           /* after two recalls a client makes nothing private for a second */
    BELOW_READS_MAX = 65536,  /* rows for one request; then all that is taken counts as below */
    DIR_DELEG_LATE_MS = 5000, /* after its recall; the key then gets no more for a while */
};

struct waiter {
    struct list node;            /* m->sessions->private_waiters */
    uint64_t inode, until_ms;    /* waits until the inode is not private, or until then */
    struct rpc_request *request; /* a query, or NULL */
    meta_request_fn *ask;
    struct leasing_change *change;
    struct bytes
        holders; /* or it waits for these: a session and its `dir_deleg_from`, as u64 each */
};

uint64_t private_session(const struct metaserver *m, uint64_t inode)
{
    return inode_is_snapped(inode)
               ? 0
               : (uintptr_t)map_get(&m->sessions->privates, block_of_inode(inode));
}

bool private_is_of(const struct metaserver *m, uint64_t session, uint64_t inode)
{
    const struct private_block *p =
        private_session(m, inode) == session ? sessions_private(m, session) : NULL;
    return p && number_of_inode(inode) >= p->from;
}

/* A directory delegation counts before the number, because an inode is taken after it was
 * created. */
uint64_t private_owner(const struct metaserver *m, uint64_t inode)
{
    uint64_t holder = (uintptr_t)map_get(&m->sessions->taken, inode);
    uint64_t maker = private_session(m, inode);
    if (holder != 0)
        return holder;
    return private_is_of(m, maker, inode) ? maker : 0;
}

static void add_dir_deleg(struct metaserver *m, uint64_t session, uint64_t from, uint64_t inode,
                          bool may_be_dir)
{
    struct private_block *p = sessions_private(m, session);
    p->dir_deleg_from = from;
    if (map_put(&m->sessions->taken, inode, session_as_arg(session)) == session_as_arg(session))
        return;
    put_u64(&p->taken, inode);
    if (may_be_dir)
        put_u64(&p->dir_deleg_dirs, inode);
}

static void drop_dir_deleg(struct metaserver *m, uint64_t session, struct private_block *p)
{
    for (size_t at = 0; at < p->taken.size; at += sizeof(uint64_t)) {
        uint64_t inode = load_u64(p->taken.data + at);
        if (map_get(&m->sessions->taken, inode) == session_as_arg(session))
            (void)map_remove(&m->sessions->taken, inode);
    }
    bytes_release(&p->taken);
    bytes_release(&p->dir_deleg_dirs);
}

/* The state machine lists the directory delegations, but not their ends. Of several sessions
 * that have taken an inode, only the one with the highest log index may still have it (L57). */
void private_start(struct metaserver *m)
{
    struct map newest; /* inode -> log index, as a pointer */
    map_init(&newest, m->identity.instance);
    for (struct fs_dir_deleg row = {0}; fs_next_dir_deleg(meta_view(m), &row) == 0;) {
        const struct private_block *p = sessions_private(m, row.session);
        if (!p || block_of_inode(row.private_from) != p->block ||
            row.index < (uintptr_t)map_get(&newest, row.inode))
            continue;
        (void)map_put(&newest, row.inode, (void *)(uintptr_t)row.index);
        add_dir_deleg(m, row.session, row.private_from, row.inode, true);
    }
    map_release(&newest);
}

/* Some inodes are no longer private, so waiters may resume. The count tells answers.c that a
 * query which a helper thread has begun earlier may lack their last changes. */
static void note_given_up(struct metaserver *m)
{
    m->sessions->private_ends++;
    sessions_go_on(m);
}

uint64_t private_from(const struct metaserver *m, uint64_t session)
{
    const struct private_block *p = sessions_private(m, session);
    return p ? p->from : 0;
}

void private_given(struct metaserver *m, uint64_t session, uint64_t block, uint64_t from)
{
    struct private_block *p = sessions_private(m, session);
    if (!p || p->block == block)
        return;
    private_ended(m, session, p);
    p->block = block;
    p->from = from;
    (void)map_put(&m->sessions->privates, block, (void *)(uintptr_t)session);
}

void private_ended(struct metaserver *m, uint64_t session, struct private_block *p)
{
    if (p->block == 0)
        return;
    drop_dir_deleg(m, session, p);
    (void)map_remove(&m->sessions->privates, p->block);
    note_given_up(m);
}

/* Accepts a higher `from` within the session's block, or just behind it. But `from` does not
 * advance while a batch of the session is on its way through the log, because that batch may
 * touch any inode that was private when it arrived. The next keep-alive repeats the value. */
bool private_on_alive(struct metaserver *m, uint64_t session, uint64_t from)
{
    struct private_block *p = sessions_private(m, session);
    if (from > p->from && block_of_inode(from - 1) == p->block && !changes_has_batch(m, session)) {
        p->from = from;
        p->is_asked = false;
        if (from > p->dir_deleg_from)
            drop_dir_deleg(m, session, p);
        note_given_up(m);
    }
    return p->is_asked && loop_now_ms() < p->asked_ms + PAUSE_MS;
}

/* The deadline counts from the first of an unbroken series of recalls (`since_ms`), with no gap
 * of PAUSE_MS. So a session ends if it is silent, or if it blocks others for too long, whichever
 * inodes it has given up or created meanwhile. In the recall, inode 0 stands for all private
 * inodes. */
void private_recall(struct metaserver *m, uint64_t session)
{
    struct private_block *p = sessions_private(m, session);
    uint64_t now_ms = loop_now_ms();
    if (p->is_asked && now_ms < p->asked_ms + ASK_AGAIN_MS)
        return;
    if (now_ms >= p->asked_ms + PAUSE_MS)
        p->since_ms = now_ms;
    if (p->taken.size != 0 && now_ms >= p->since_ms + DIR_DELEG_LATE_MS)
        key_limits_bar_delegations(m, &session_find(m, session)->owner);
    p->asked_ms = now_ms;
    p->is_asked = true;
    leases_recall_contents(m->sessions->leases, session, 0);
    sessions_want(m, session, p->since_ms);
    sessions_go_on(m);
}

uint64_t private_wanted_since(const struct metaserver *m, uint64_t session)
{
    const struct private_block *p = sessions_private(m, session);
    return p && p->is_asked && loop_now_ms() < p->asked_ms + PAUSE_MS ? p->since_ms : 0;
}

static bool is_of_another(const struct metaserver *m, uint64_t session, uint64_t inode)
{
    uint64_t owner = private_owner(m, inode);
    return owner != 0 && owner != session;
}

/* Recalls the owner's private inodes, at most once in ASK_AGAIN_MS. */
static void recall_without_deadline(struct metaserver *m, uint64_t owner)
{
    struct private_block *p = sessions_private(m, owner);
    if (loop_now_ms() < p->hurried_ms + ASK_AGAIN_MS)
        return;
    p->hurried_ms = loop_now_ms();
    leases_recall_contents(m->sessions->leases, owner, 0);
    sessions_go_on(m);
}

bool private_puts_off_job(struct metaserver *m, uint64_t inode)
{
    const struct session_state *s = m->sessions ? session_find(m, private_owner(m, inode)) : NULL;
    if (!s || (session_silent_ms(m, s) >= HOLDER_SILENT_MS && !obstacles_spare(m, s)))
        return false;
    recall_without_deadline(m, s->id);
    leases_wanted(m->sessions->leases, inode, loop_now_ms());
    return true;
}

/* True if the inode is a private number of another session that the log has not seen yet.
 * Recalls the owner then, but without a deadline, because the owner may never have used the
 * number (L61). */
static bool is_unsent(struct metaserver *m, uint64_t session, uint64_t inode)
{
    uint64_t owner = private_session(m, inode);
    if (owner == session || !private_is_of(m, owner, inode) ||
        !fs_number_may_come(meta_view(m), owner, inode))
        return false;
    recall_without_deadline(m, owner); /* no request waits for it */
    return true;
}

struct asker {
    struct metaserver *m;
    uint64_t session;
};

static bool is_not_unsent(void *arg, uint64_t *inode)
{
    const struct asker *a = arg;
    return !is_unsent(a->m, a->session, *inode);
}

/* Any local user chooses the numbers in these requests. A retry for one that is never used would
 * not end, and would block the other users of that mount. An honest caller has its numbers from a
 * lookup or from the trash, so the log has them. */
int private_early_error(const struct rpc_request *request)
{
    bool is_of_trash = request->code == MSG_trash_dir || request->code == MSG_trash_restore;
    return is_of_trash ? -ERR_NO_ENTRY : -ERR_BUSY;
}

bool private_is_early(struct metaserver *m, const struct rpc_request *request)
{
    struct slice body = request->body;
    struct asker asker = {m, body.size >= sizeof(uint64_t) ? load_u64(body.data) : 0};
    return msg_each_inode(request->code, body, is_not_unsent, &asker, NULL) != 0;
}

/* True of the leader's own commands, and of the requests of a mirror or of a patient tool. */
static bool is_unattended(const struct metaserver *m, uint64_t session, const struct waiter *w)
{
    const struct session_state *s = session_find(m, session);
    return (w->change && !w->change->request) ||
           (s && (s->is_patient || (s->rights & CLIENT_MIRROR)));
}

/* Recalls all of the inodes that are private to other sessions, and queues `as` to wait for the
 * last of them. False if there is none. */
static bool recall_and_wait(struct metaserver *m, uint64_t session, const uint64_t *inodes,
                            unsigned count, struct waiter as)
{
    as.inode = 0;
    for (unsigned i = 0; m->sessions->privates.count != 0 && i < count; i++) {
        if (!is_of_another(m, session, inodes[i]))
            continue;
        uint64_t owner = private_owner(m, inodes[i]);
        /* Unattended work waits for a silent mount that may return, and does not end it (F34). */
        if (is_unattended(m, session, &as) && obstacles_spare(m, session_find(m, owner)))
            recall_without_deadline(m, owner); /* it is spared */
        else
            private_recall(m, owner);
        leases_wanted(m->sessions->leases, inodes[i], loop_now_ms());
        as.inode = inodes[i];
    }
    if (as.inode == 0)
        return false;
    struct waiter *w = xmalloc(sizeof *w);
    *w = as;
    w->until_ms = loop_now_ms() + ASK_AGAIN_MS;
    list_append(&m->sessions->private_waiters, &w->node);
    return true;
}

static bool is_guess(const struct rpc_request *request)
{
    struct msg_meta_readdir ask;
    return request->code == MSG_meta_readdir && decode_meta_readdir(request->body, &ask) == 0 &&
           ask.is_guess;
}

bool private_holds_up_query(struct metaserver *m, struct rpc_request *request,
                            struct slice described, meta_request_fn *ask)
{
    uint64_t session = request->body.size >= sizeof(uint64_t) ? load_u64(request->body.data) : 0;
    const uint64_t *inodes = (const uint64_t *)(const void *)described.data;
    unsigned count = (unsigned)(described.size / sizeof(uint64_t));
    if (!is_guess(request))
        return recall_and_wait(m, session, inodes, count,
                               (struct waiter){.request = request, .ask = ask});
    for (unsigned i = 0; i < count; i++)
        if (is_of_another(m, session, inodes[i])) {
            rpc_reply_error(request, -ERR_REFUSED, NULL, NULL);
            return true;
        }
    return false;
}

/* `found` counts too: the reply to a create describes the file that may already have its name. */
bool private_holds_up_change(struct metaserver *m, struct leasing_change *c)
{
    struct waiter as = {.change = c};
    for (unsigned i = 0; c->request && i < c->change.count; i++)
        c->is_early = c->is_early || is_unsent(m, c->change.session, c->change.inodes[i]);
    if (c->is_early) {
        c->change.count = 0; /* it has not begun */
        c->propose(c);
        return true;
    }
    return recall_and_wait(m, c->change.session, c->change.inodes, c->change.count, as) ||
           recall_and_wait(m, c->change.session, c->found, LEASES_NAMES, as);
}

static bool has_dir_deleg_below(struct metaserver *m, const struct private_block *p, uint64_t dir,
                                uint64_t *reads)
{
    for (size_t at = 0; at < p->dir_deleg_dirs.size; at += sizeof(uint64_t))
        if (*reads >= BELOW_READS_MAX ||
            fs_counts_below(meta_view(m), load_u64(p->dir_deleg_dirs.data + at), dir, reads))
            return true;
    return false;
}

/* True if one of the listed sessions still has the directory delegation that it had when the
 * list was made. Recalls each such session. */
static bool awaits_holders(struct metaserver *m, struct slice holders)
{
    struct wire_in in = wire_in_of(holders);
    bool waits = false;
    for (uint64_t session, from; get_u64(&in, &session) && get_u64(&in, &from);) {
        const struct private_block *p = sessions_private(m, session);
        if (!p || p->taken.size == 0 || p->dir_deleg_from != from)
            continue;
        private_recall(m, session);
        waits = true;
    }
    return waits;
}

/* The request names only the top of the tree, so it would miss a removal that is still queued in
 * a taken directory further down (L60). */
void private_recall_below(struct metaserver *m, struct rpc_request *take_request, uint64_t dir,
                          meta_request_fn *then)
{
    struct waiter as = {.request = take_request, .ask = then};
    uint64_t reads = 0;
    MAP_EACH(e, &m->sessions->by_id) {
        const struct private_block *p = sessions_private(m, e->key);
        if (!has_dir_deleg_below(m, p, dir, &reads))
            continue;
        put_u64(&as.holders, e->key);
        put_u64(&as.holders, p->dir_deleg_from);
    }
    if (!awaits_holders(m, bytes_slice(&as.holders))) {
        then(m, take_request);
        return;
    }
    struct waiter *w = xmalloc(sizeof *w);
    *w = as;
    list_append(&m->sessions->private_waiters, &w->node);
}

/* Runs a waiter again when its inode is no longer private, or after ASK_AGAIN_MS, which repeats
 * the recall. A waiter of private_recall_below has no inode, and waits only for its holders. */
void private_go_on(struct metaserver *m)
{
    LIST_EACH_OF(struct waiter, w, &m->sessions->private_waiters, node) {
        if ((loop_now_ms() < w->until_ms && private_owner(m, w->inode) != 0) ||
            awaits_holders(m, bytes_slice(&w->holders)))
            continue;
        list_remove(&w->node);
        bytes_release(&w->holders);
        if (w->request)
            w->ask(m, w->request);
        else
            leasing_take_turn(m, w->change);
        free(w);
    }
}

/* ---- batches of write-behind ---- */

/* Records the effects of a write-behind batch. The client has each file that it has created open,
 * with the write delegation. A file that it has closed and removed has no holder. The leader
 * believes this only of the client's private inodes. */
static void on_batch_applied(struct metaserver *m, struct rpc_request *request, struct slice reply)
{
    (void)reply;
    uint64_t session = load_u64(request->body.data);
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    request->deleg_mode = DELEG_MODE_WRITE;
    while (rec_change_next(&changes, &change)) {
        struct touches t = fs_touches(change.code, change.body);
        if (t.entries[0].kind == ENTRY_OPENED)
            delegs_on_made(m, request, t.made);
        if (private_owner(m, t.closed) == session)
            deleg_table_forget(m->sessions->deleg_table, t.closed);
    }
}

static bool is_not_of_another(void *arg, uint64_t *inode)
{
    const struct asker *a = arg;
    return !is_of_another(a->m, a->session, *inode);
}

/* A batch waits until the session has reported its `from`, and is refused if it names an inode
 * that is private to another session. The state machine cannot check that: it believes `from`,
 * and a hostile client can tell a new leader an old value (L57). */
static int check_batch(struct metaserver *m, const struct rpc_request *request,
                       uint64_t *ret_pinned, struct err_text *why)
{
    struct asker asker = {m, load_u64(request->body.data)};
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    (void)ret_pinned, (void)why;
    if (!previous_release_lets_write(m, asker.session))
        return -ERR_BUSY;
    if (private_from(m, asker.session) == 0)
        return -ERR_BUSY;
    while (m->sessions->taken.count != 0 && rec_change_next(&changes, &change))
        if (msg_each_inode(change.code, change.body, is_not_of_another, &asker, NULL) != 0)
            return -ERR_REFUSED;
    return 0;
}

void private_on_batch(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {
        .check = check_batch, .applied = on_batch_applied, .is_batch = true};
    changes_submit(m, take_request, &steps);
}

/* ---- taking ---- */

/* True if the session may take the inode. Its batches will recall no lease, and keep no removed
 * file for another client. So no other client may be changing or wanting the inode (L55), nor
 * have the file open (L56). */
static bool may_delegate(struct metaserver *m, uint64_t session, uint64_t dir, uint64_t inode)
{
    return !is_of_another(m, session, inode) &&
           !leases_is_contended(m->sessions->leases, session, inode, loop_now_ms()) &&
           (inode == dir || sessions_is_alone_with(m, session, inode)) &&
           fs_may_delegate(meta_view(m), dir, inode);
}

/* Another mount may hold the file only because it has once made or read it. Then the next request
 * gets the file. No request waits for this recall, so it starts no deadline for a sleeping host. */
static void ask_idle_holders(struct metaserver *m, uint64_t session, uint64_t dir, uint64_t inode)
{
    struct wire_attr attr;
    if (fs_may_delegate(meta_view(m), dir, inode) && fs_get_attr(meta_view(m), inode, &attr) == 0 &&
        attr.size <= SMALL_FILE_BYTES)
        deleg_table_ask_all(m->sessions->deleg_table, inode, session, loop_now_ms());
}

/* Makes the listed inodes private, and removes from the request those that the session may not
 * take. The first inode is the directory; if that is refused, so is the whole request (false).
 * The inodes are private before the leases of others are recalled, so no other client can begin
 * to use one. */
static bool delegate_inodes(struct metaserver *m, struct rpc_request *request,
                            struct msg_meta_dir_deleg ask)
{
    struct rec_inode_ref ref;
    struct bytes kept = {0};
    uint64_t dir = 0;
    uint32_t count = 0;
    struct slice at = ask.inodes.raw;
    for (const uint8_t *from = at.data; rec_inode_ref_next(&at, &ref); from = at.data) {
        dir = count == 0 ? ref.inode : dir;
        if (may_delegate(m, ask.session, dir, ref.inode)) {
            add_dir_deleg(m, ask.session, ask.private_from, ref.inode, count++ == 0);
            bytes_append(&kept, from, (size_t)(at.data - from));
        } else if (count == 0) {
            break;
        } else {
            ask_idle_holders(m, ask.session, dir, ref.inode);
        }
    }
    sessions_go_on(m);
    wire_list_shorten(&request->body, &ask.inodes, count, bytes_slice(&kept));
    bytes_release(&kept);
    return count != 0;
}

/* The last check before the entry is proposed. The session may have given the inodes up during
 * the recall of leases, and another session may have them now. The entry would then revive a
 * delegation that has ended (L57). */
static int check_dir_deleg(struct metaserver *m, const struct rpc_request *request,
                           uint64_t *ret_pinned, struct err_text *why)
{
    struct msg_meta_dir_deleg ask;
    (void)ret_pinned, (void)why;
    int status = decode_meta_dir_deleg(request->body, &ask);
    return status == 0 && private_from(m, ask.session) != ask.private_from ? -ERR_REFUSED : status;
}

/* True if the session may get delegations at all, its `from` is current and leaves a number in
 * its block, and the request is within the limits. The request's `from` counts as a report, like
 * that of a keep-alive. */
static bool may_ask_for_dir_deleg(struct metaserver *m, const struct rpc_request *request,
                                  const struct msg_meta_dir_deleg *ask)
{
    const struct session_state *s = session_find(m, ask->session);
    if (!s || (s->rights & CLIENT_AS) || !key_limits_allow_delegation(m, &s->owner) ||
        !sessions_take_delegs(m, s->id, request->remote->connection))
        return false;
    (void)private_on_alive(m, s->id, ask->private_from);
    const struct private_block *p = &s->privates;
    return p->from != 0 && p->from == ask->private_from && block_of_inode(p->from) == p->block &&
           ask->inodes.count <= DIR_DELEG_INODES_MAX &&
           p->taken.size / sizeof(uint64_t) + ask->inodes.count <= DIR_DELEG_HELD_MAX;
}

void private_on_dir_deleg(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.check = check_dir_deleg};
    struct msg_meta_dir_deleg ask;
    int status = decode_meta_dir_deleg(take_request->body, &ask);
    if (status == 0 && ask.inodes.count == 0)
        status = -ERR_INVALID;
    if (status == 0 &&
        !(may_ask_for_dir_deleg(m, take_request, &ask) && delegate_inodes(m, take_request, ask)))
        status = -ERR_REFUSED;
    if (status != 0)
        rpc_reply_error(take_request, status, NULL, NULL);
    else
        changes_submit(m, take_request, &steps);
}

/* A tool queues no changes, so no client need wait for it, even if it is killed. Its keep-alives
 * say the same, but the next one may be a second away. */
void private_on_put(struct metaserver *m, struct rpc_request *take_request)
{
    struct slice body = take_request->body;
    uint64_t session = body.size >= sizeof(uint64_t) ? load_u64(body.data) : 0;
    const struct private_block *p = sessions_private(m, session);
    if (p && p->block != 0)
        (void)private_on_alive(m, session, (p->block + 1) << NUMBERS_SHIFT);
    changes_on_request(m, take_request);
}

void private_stop(struct metaserver *m, struct sessions *ended)
{
    map_release(&ended->privates);
    map_release(&ended->taken);
    MAP_EACH(e, &ended->by_id) {
        struct session_state *s = e->value;
        bytes_release(&s->privates.taken);
        bytes_release(&s->privates.dir_deleg_dirs);
    }
    while (!list_empty(&ended->private_waiters)) {
        struct waiter *w = CONTAINER_OF(ended->private_waiters.next, struct waiter, node);
        list_remove(&w->node);
        if (w->request)
            meta_refuse(m, w->request);
        bytes_release(&w->holders);
        free(w);
    }
}
