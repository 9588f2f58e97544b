/* The private inodes of each session, and the requests that wait for their recall. */
#include "metaserver/sessions/private_inodes.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/leasing.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    ASK_AGAIN_MS = 500, /* a client that gets a new lease number forgets the recall */
    PAUSE_MS = 900,     /* after two recalls a client makes nothing private for a second */
};

struct waiter {
    struct list node;            /* m->sessions->private_waiters */
    uint64_t inode, until_ms;    /* waits until the inode is not private, or until then */
    struct rpc_request *request; /* a query, or NULL */
    meta_request_fn *ask;
    struct leasing_change *change;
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

static void go_on(struct metaserver *m)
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
    private_ended(m, p);
    p->block = block;
    p->from = from;
    (void)map_put(&m->sessions->privates, block, (void *)(uintptr_t)session);
}

void private_ended(struct metaserver *m, const struct private_block *p)
{
    if (p->block == 0)
        return;
    (void)map_remove(&m->sessions->privates, p->block);
    go_on(m);
}

/* Changes in flight may touch any inode that was private when they arrived. So `from` does not
 * advance yet. The next keep-alive repeats it. */
bool private_on_alive(struct metaserver *m, uint64_t session, uint64_t from)
{
    struct private_block *p = sessions_private(m, session);
    if (from > p->from && block_of_inode(from - 1) == p->block && !changes_has_batch(m, session)) {
        p->from = from;
        p->is_asked = false;
        go_on(m);
    }
    return p->is_asked && loop_now_ms() < p->asked_ms + PAUSE_MS;
}

/* A session ends if it is silent, or if it blocks others for too long. It does not matter which
 * inodes it has given up or created meanwhile. */
void private_recall(struct metaserver *m, uint64_t session)
{
    struct private_block *p = sessions_private(m, session);
    uint64_t now_ms = loop_now_ms();
    if (p->is_asked && now_ms < p->asked_ms + ASK_AGAIN_MS)
        return;
    if (now_ms >= p->asked_ms + PAUSE_MS)
        p->since_ms = now_ms;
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
    uint64_t owner = private_session(m, inode);
    return owner != session && private_is_of(m, owner, inode);
}

/* Recalls all of the inodes that are private to other sessions, and queues `as` to wait for the
 * last of them. False if there is none. */
static bool wait(struct metaserver *m, uint64_t session, const uint64_t *inodes, unsigned count,
                 struct waiter as)
{
    as.inode = 0;
    for (unsigned i = 0; m->sessions->privates.count != 0 && i < count; i++) {
        if (!is_of_another(m, session, inodes[i]))
            continue;
        private_recall(m, private_session(m, inodes[i]));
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
        return wait(m, session, inodes, count, (struct waiter){.request = request, .ask = ask});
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
    return wait(m, c->change.session, c->change.inodes, c->change.count, as) ||
           wait(m, c->change.session, c->found, LEASES_NAMES, as);
}

void private_go_on(struct metaserver *m)
{
    LIST_EACH_OF(struct waiter, w, &m->sessions->private_waiters, node) {
        if (loop_now_ms() < w->until_ms && private_is_of(m, private_session(m, w->inode), w->inode))
            continue;
        list_remove(&w->node);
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
    request->hold = DELEG_MODE_WRITE;
    while (rec_change_next(&changes, &change)) {
        struct touches t = fs_touches(change.code, change.body);
        if (t.entries[0].kind == ENTRY_OPENED)
            delegs_on_made(m, request, t.made);
        if (private_is_of(m, session, t.closed))
            deleg_table_forget(m->sessions->deleg_table, t.closed);
    }
}

static int check_batch(struct metaserver *m, const struct rpc_request *request,
                       uint64_t *ret_pinned, struct err_text *why)
{
    (void)ret_pinned, (void)why;
    return private_from(m, load_u64(request->body.data)) == 0 ? -ERR_BUSY : 0;
}

void private_on_batch(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {check_batch, on_batch_applied, .is_batch = true};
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
    while (!list_empty(&ended->private_waiters)) {
        struct waiter *w = CONTAINER_OF(ended->private_waiters.next, struct waiter, node);
        list_remove(&w->node);
        if (w->request)
            meta_refuse(m, w->request);
        free(w);
    }
}
