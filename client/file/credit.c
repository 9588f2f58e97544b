/* Credit of quotas: the client requests it from the leader, spends it, and returns the rest. */
#include "client/file/credit.h"

#include <stdlib.h>

#include "client/core/meta_op.h"
#include "client/file/data.h"
#include "common/base/xalloc.h"

#include "client/core/clock.h"

#include "common/base/banned.h"

enum {
    IDLE_MS = 5000, /* unused credit goes back: a client that falls silent then holds none */
    AGAIN_MS = 10,  /* between two requests, while others return their credit */
};

/* Of one quota. */
struct credit {
    uint64_t quota, epoch;
    uint64_t bytes, files; /* not spent yet */
    bool is_asked;         /* a request is in flight; it has returned all that was not spent */
    bool is_held;          /* the leader may have some in this session's name */
    uint64_t used_ms;
    uint64_t again_ms;   /* no request before this */
    uint64_t give_up_ms; /* the credit of others is in the way, and calls wait until then; or 0 */
};

/* ---- what is paid for and not committed ---- */

static uint64_t owed_to(const struct client *c, uint64_t quota)
{
    uint64_t bytes = 0;
    LIST_EACH_OF(const struct client_file, f, &c->inodes.files, node)
        if (f->quota == quota)
            bytes += flush_owed_bytes(f);
    return bytes;
}

static void commit_if_paid(struct client_file *f, void *arg)
{
    (void)arg;
    if (f->quota != 0)
        flush_growth(f);
}

/* ---- requests ---- */

static struct credit *credit_of(struct client *c, uint64_t quota)
{
    struct credit *credit = map_get(&c->quotas.credits, quota);
    if (!credit) {
        credit = xcalloc(1, sizeof *credit);
        credit->quota = quota;
        (void)map_put(&c->quotas.credits, quota, credit);
    }
    if (!loop_timer_is_running(&c->quotas.idle))
        loop_timer_start_ms(&c->quotas.idle, IDLE_MS);
    if (!participant_trusts(&c->pause, credit->epoch))
        credit->bytes = credit->files = 0;
    credit->used_ms = loop_now_ms();
    return credit;
}

static void finish_place(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct msg_meta_entry_r entry;
    struct client_file *f = file_find(c, op->inode);
    const struct wire_attr *known = client_known_attr(c, op->inode);
    (void)map_remove(&c->quotas.placing, op->inode);
    status = meta_entry(reply, status, &entry);
    if (status == 0 && f) {
        f->attr.quota = entry.attr.quota;
        f->attr.quota_epoch = entry.attr.quota_epoch;
    }
    if (status == 0 && known) { /* the rest may be newer here than in the reply */
        struct wire_attr attr = *known;
        attr.quota = entry.attr.quota;
        attr.quota_epoch = entry.attr.quota_epoch;
        attr_cache_put(&c->cache, &attr, 0);
    }
    gate_retry_all(c, op->inode, status);
}

/* Asks which quota the inode has now. */
static void place(struct client *c, uint64_t inode)
{
    if (map_put(&c->quotas.placing, inode, c) != NULL)
        return;
    struct meta_op *op = meta_op_new(c, finish_place, NULL);
    op->inode = inode;
    encode_meta_getattr(&op->call.body, &(struct msg_meta_getattr){.inode = inode});
    meta_op_start(op, META_READ, MSG_meta_getattr);
}

/* Returns the status for the call that has asked; 0 also if it should ask again. */
static int take_grant(struct credit *credit, const struct msg_meta_credit_r *r)
{
    uint64_t now_ms = loop_now_ms();
    credit->epoch = r->epoch;
    credit->bytes = r->bytes;
    credit->files = r->files;
    if (r->error != ERR_QUOTA_HELD) {
        credit->give_up_ms = 0;
        return r->error < ERR_MAX ? -(int)r->error : -ERR_PROTOCOL;
    }
    if (credit->give_up_ms == 0)
        credit->give_up_ms = now_ms + QUOTA_HELD_MS;
    credit->again_ms = now_ms + AGAIN_MS;
    return now_ms >= credit->give_up_ms ? -ERR_QUOTA : 0;
}

static void finish_ask(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    struct credit *credit = op->arg;
    struct msg_meta_credit_r r;
    uint64_t inode = op->payer;
    credit->is_asked = false;
    if (status == 0)
        status = reply->code == MSG_meta_credit_r ? decode_meta_credit_r(reply->body, &r)
                                                  : -ERR_PROTOCOL;
    if (status == 0 && inode == 0)
        credit->is_held = op->flags != 0; /* something was owed */
    else if (status == 0 && op->call.session == c->session.id)
        status = take_grant(credit, &r);
    if (status == -ERR_STALE_HANDLE && !c->closing) {
        place(c, inode);
        status = 0;
    }
    gate_retry_all(c, inode, status);
}

/* Returns what is not spent, and asks for credit for this inode; 0 = for none. The request follows
 * the write-behind queue, so the leader has all new inodes by then. */
static void ask(struct client *c, struct credit *credit, uint64_t inode, uint64_t need_bytes)
{
    struct meta_op *op = meta_op_new(c, finish_ask, credit);
    struct msg_meta_credit m = {.inode = inode != 0 ? inode : ROOT_INODE,
                                .quota = credit->quota,
                                .owed_bytes = owed_to(c, credit->quota),
                                .wants = inode != 0,
                                .need_bytes = need_bytes};
    credit->bytes = credit->files = 0;
    credit->is_asked = credit->is_held = true;
    op->payer = inode;
    op->flags = m.owed_bytes != 0;
    encode_meta_credit(&op->call.body, &m);
    meta_op_start(op, META_CHANGE, MSG_meta_credit);
    session_hurry(c); /* a tool has no keep-alive waiting, which could bring a recall */
}

static bool may_ask(const struct client *c, const struct credit *credit, uint64_t inode)
{
    return !credit->is_asked && loop_now_ms() >= credit->again_ms &&
           !map_get(&c->quotas.placing, inode);
}

static void on_idle(void *arg)
{
    struct client *c = arg;
    if (c->session.is_leaving) /* its credit ends with it */
        return;
    MAP_EACH(e, &c->quotas.credits) {
        struct credit *credit = e->value;
        if (credit->is_asked || loop_now_ms() < credit->used_ms + IDLE_MS)
            continue;
        if (credit->is_held)
            ask(c, credit, 0, 0);
        else
            free(map_remove(&c->quotas.credits, credit->quota));
    }
    if (c->quotas.credits.count != 0)
        loop_timer_start_ms(&c->quotas.idle, IDLE_MS / 5);
}

void credits_recalled(struct client *c)
{
    MAP_EACH(e, &c->quotas.credits) {
        struct credit *credit = e->value;
        if (credit->is_held && !credit->is_asked)
            ask(c, credit, 0, 0);
    }
    files_each(c, commit_if_paid, NULL);
}

/* ---- paying ---- */

/* Returns 0 if f->quota is valid. Else it asks the leader, and returns GATE_WAIT. */
static int find_quota(struct client_file *f)
{
    struct client *c = f->c;
    const struct participant *p = &c->pause;
    if (f->attr.quota_epoch >= f->quota_epoch) {
        f->quota = f->attr.quota;
        f->quota_epoch = f->attr.quota_epoch;
    }
    if (!participant_trusts(p, f->quota_epoch)) {
        place(c, f->inode);
        return GATE_WAIT;
    }
    return 0;
}

int credit_pay_growth(struct client_file *f, uint64_t bytes)
{
    struct client *c = f->c;
    if (bytes == 0)
        return 0;
    int status = find_quota(f);
    if (status != 0 || f->quota == 0)
        return status;
    struct credit *credit = credit_of(c, f->quota);
    if (credit->bytes >= bytes) {
        credit->bytes -= bytes;
        return 0;
    }
    if (may_ask(c, credit, f->inode))
        ask(c, credit, f->inode, bytes);
    return GATE_WAIT;
}

/* Q7: a file without a name may get one below any quota. */
int credit_allow_space(struct client_file *f)
{
    int status = find_quota(f);
    bool may_enter = f->attr.nlink == 0 && f->c->pause.epoch != 0;
    return status == 0 && (f->quota != 0 || may_enter) ? -ERR_NOT_SUPPORTED : status;
}

bool credit_pay_inode(struct client *c, const struct wire_attr *dir)
{
    if (!participant_trusts(&c->pause, dir->quota_epoch)) {
        place(c, dir->inode);
        return false;
    }
    if (dir->quota == 0)
        return true;
    struct credit *credit = credit_of(c, dir->quota);
    if (credit->files > 0) {
        credit->files--;
        return true;
    }
    if (may_ask(c, credit, dir->inode))
        ask(c, credit, dir->inode, 0);
    return false;
}

bool credit_is_same_quota(const struct client *c, const struct wire_attr *a,
                          const struct wire_attr *b)
{
    const struct participant *p = &c->pause;
    return a->inode == b->inode || (a->quota == b->quota && participant_trusts(p, a->quota_epoch) &&
                                    participant_trusts(p, b->quota_epoch));
}

void credits_expect_space(struct client *c)
{
    MAP_EACH(e, &c->quotas.credits) {
        struct credit *credit = e->value;
        if (loop_now_ms() >= credit->give_up_ms)
            credit->give_up_ms = 0;
    }
}

/* ---- the session ---- */

void credits_reset(struct client *c)
{
    MAP_EACH(e, &c->quotas.credits) {
        struct credit *credit = e->value;
        credit->bytes = credit->files = credit->give_up_ms = 0;
    }
}

bool credits_hold_nothing(const struct client *c)
{
    MAP_EACH(e, &c->quotas.credits)
        if (((const struct credit *)e->value)->is_held)
            return false;
    return true;
}

bool credits_expect_recall(const struct client *c)
{
    return c->quotas.credits.count != 0;
}

void credits_init(struct client *c)
{
    map_init(&c->quotas.credits, prng_next(&c->prng));
    map_init(&c->quotas.placing, prng_next(&c->prng));
    loop_timer_init(&c->quotas.idle, c->loop, on_idle, c);
}

void credits_release(struct client *c)
{
    loop_timer_stop(&c->quotas.idle);
    MAP_EACH(e, &c->quotas.credits)
        free(e->value);
    map_release(&c->quotas.credits);
    map_release(&c->quotas.placing);
}
