/* Credit of quotas: the client requests it from the leader, spends it, and returns the rest.
 *
 * A *payer* is what a change counts against: a directory's quota, an *ownership* (a user and a
 * group, if any owner has a limit), or both. The client has one struct credit for each payer that
 * it has used lately. Growth that is paid for and not yet committed is *owed*.
 *
 * Each request (ask) returns all unspent credit of a payer, says what is owed, and may ask for new
 * credit. So errors do not add up. A call that lacks credit returns GATE_WAIT, and the file's gate
 * (gate.c) repeats it. Credit goes back after IDLE_MS without use, or when the leader recalls it
 * because another client needs it.
 *
 * Each pause that sets a quota begins a new epoch. Credit from an older epoch is void, and so is
 * what the client knew about the quota of an inode (participant_trusts). It then asks for that
 * quota again (ask_quota_of); `quotas.placing` has the inodes for which it is asking. */
#include "client/file/credit.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "client/core/meta_op.h"
#include "client/file/data.h"
#include "common/base/xalloc.h"
#include "common/wire/owners.h"

#include "client/core/clock.h"

#include "common/base/banned.h"

enum {
    IDLE_MS = 5000, /* unused credit goes back: a client that falls silent then holds none */
    AGAIN_MS = 10,  /* between two requests, while others return their credit */
};

/* What a credit is reserved in. All zero: nothing limits the change. */
struct payer {
    uint64_t quota;
    uint64_t ownership; /* 0 while no user or group has a limit */
    uint16_t export_id; /* of that ownership */
};

struct credit {
    struct list node; /* of quotas.credits */
    struct payer payer;
    uint64_t epoch;
    bool is_unlimited;     /* as in its last grant */
    uint64_t bytes, files; /* not spent yet */
    bool is_asked;         /* a request is in flight; it has returned all that was not spent */
    bool is_held;          /* the leader may have some in this session's name */
    uint64_t used_ms;
    uint64_t again_ms;   /* no request before this */
    uint64_t give_up_ms; /* the credit of others is in the way, and calls wait until then; or 0 */
};

/* ---- what is paid for and not committed ---- */

static struct payer payer_of(uint64_t quota, uint64_t inode, uint64_t ownership)
{
    return (struct payer){quota, ownership, ownership != 0 ? export_of(inode) : 0};
}

static uint64_t limited_ownership(const struct client *c, uint32_t uid, uint32_t gid)
{
    return c->quotas.limits_owners ? ownership_of(uid, gid) : 0;
}

static bool is_same(struct payer a, struct payer b)
{
    return a.quota == b.quota && a.ownership == b.ownership && a.export_id == b.export_id;
}

static bool needs_no_credit(struct payer payer)
{
    return payer.quota == 0 && payer.ownership == 0;
}

static uint64_t owed_to(const struct client *c, struct payer payer)
{
    uint64_t bytes = 0;
    LIST_EACH_OF(const struct client_file, f, &c->inodes.files, node)
        if (is_same(payer_of(f->quota, f->inode, f->paid_ownership), payer))
            bytes += flush_owed_bytes(f);
    return bytes;
}

/* True if a recall for this user or group applies to the payer. Owner 0 recalls all credit. */
static bool is_recalled(struct payer payer, uint64_t owner)
{
    enum owner_kind kind = owner_kind(owner);
    return owner == 0 ||
           owner == owner_of(payer.export_id, kind, ownership_id(payer.ownership, kind));
}

static void commit_if_paid(struct client_file *f, void *owner)
{
    struct payer payer = payer_of(f->quota, f->inode, f->paid_ownership);
    if (!needs_no_credit(payer) && is_recalled(payer, *(const uint64_t *)owner))
        flush_growth(f);
}

/* ---- requests ---- */

static struct credit *find_or_add(struct client *c, struct payer payer)
{
    LIST_EACH_OF(struct credit, credit, &c->quotas.credits, node)
        if (is_same(credit->payer, payer))
            return credit;
    struct credit *added = xcalloc(1, sizeof *added);
    added->payer = payer;
    list_append(&c->quotas.credits, &added->node);
    return added;
}

static void credit_free(struct credit *take_credit)
{
    list_remove(&take_credit->node);
    free(take_credit);
}

/* Returns the payer's credit for use now. It is emptied if it is from an older epoch. */
static struct credit *credit_of(struct client *c, struct payer payer)
{
    struct credit *credit = find_or_add(c, payer);
    if (!loop_timer_is_running(&c->quotas.idle))
        loop_timer_start_ms(&c->quotas.idle, IDLE_MS);
    if (!participant_trusts(&c->pause, credit->epoch))
        credit->bytes = credit->files = 0;
    credit->used_ms = loop_now_ms();
    return credit;
}

static void finish_quota_query(struct meta_op *op, int status, struct rpc_reply *reply)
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
static void ask_quota_of(struct client *c, uint64_t inode)
{
    if (map_put(&c->quotas.placing, inode, c) != NULL)
        return;
    struct meta_op *op = meta_op_new(c, finish_quota_query, NULL);
    op->inode = inode;
    encode_meta_getattr(&op->call.body, &(struct msg_meta_getattr){.inode = inode});
    meta_op_start(op, META_READ, MSG_meta_getattr);
}

/* Returns the status for the call that has asked; 0 also if it should ask again. ERR_QUOTA_HELD
 * means that only the credit of other clients is in the way. The leader recalls that, so calls
 * retry for QUOTA_HELD_MS before they fail. */
static int take_grant(struct credit *credit, const struct msg_meta_credit_r *r)
{
    uint64_t now_ms = loop_now_ms();
    credit->epoch = r->epoch;
    credit->bytes = r->bytes;
    credit->files = r->files;
    credit->is_unlimited = r->is_unlimited != 0;
    if (r->error == ERR_BUSY) { /* this session has too many credits, until some are idle */
        credit->again_ms = now_ms + IDLE_MS / 10;
        return 0;
    }
    if (r->error != ERR_QUOTA_HELD) {
        credit->give_up_ms = 0;
        return r->error < ERR_MAX ? -(int)r->error : -ERR_PROTOCOL;
    }
    if (credit->give_up_ms == 0)
        credit->give_up_ms = now_ms + QUOTA_HELD_MS;
    credit->again_ms = now_ms + AGAIN_MS;
    return now_ms >= credit->give_up_ms ? -ERR_QUOTA : 0;
}

/* op->payer is the inode that needs credit, or 0 if the request has only returned some. op->flags
 * says whether anything was owed. */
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
        credit->is_held = op->flags != 0; /* the leader keeps what was owed */
    else if (status == 0 && op->call.session == c->session.id)
        status = take_grant(credit, &r);
    /* The inode belongs to another quota by now. */
    if (status == -ERR_STALE_HANDLE && !c->closing) {
        ask_quota_of(c, inode);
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
                                .quota = credit->payer.quota,
                                .ownership = credit->payer.ownership,
                                .export_id = credit->payer.export_id,
                                .owed_bytes = owed_to(c, credit->payer),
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
    LIST_EACH_OF(struct credit, credit, &c->quotas.credits, node) {
        if (credit->is_asked || loop_now_ms() < credit->used_ms + IDLE_MS)
            continue;
        if (credit->is_held)
            ask(c, credit, 0, 0);
        else
            credit_free(credit);
    }
    if (!list_empty(&c->quotas.credits))
        loop_timer_start_ms(&c->quotas.idle, IDLE_MS / 5);
}

void credits_recalled(struct client *c, uint64_t owner)
{
    LIST_EACH_OF(struct credit, credit, &c->quotas.credits, node) {
        if (credit->is_held && !credit->is_asked && is_recalled(credit->payer, owner))
            ask(c, credit, 0, 0);
    }
    files_each(c, commit_if_paid, &owner);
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
        ask_quota_of(c, f->inode);
        return GATE_WAIT;
    }
    return 0;
}

static struct payer payer_of_file(const struct client_file *f)
{
    return payer_of(f->quota, f->inode, limited_ownership(f->c, f->attr.uid, f->attr.gid));
}

/* 0 if the credit has so many bytes. Else it asks the leader, and returns GATE_WAIT. */
static int require_bytes(struct client_file *f, struct credit *credit, uint64_t bytes)
{
    if (credit->bytes >= bytes)
        return 0;
    if (may_ask(f->c, credit, f->inode))
        ask(f->c, credit, f->inode, bytes);
    return GATE_WAIT;
}

/* A commit names only one ownership. So after a chown, the new ownership also pays for what the
 * file already owes (Q12). */
int credit_pay_growth(struct client_file *f, uint64_t bytes)
{
    if (bytes == 0)
        return 0;
    int status = find_quota(f);
    if (status != 0)
        return status;
    struct payer payer = payer_of_file(f);
    if (payer.ownership != f->paid_ownership)
        bytes += flush_owed_bytes(f);
    if (!needs_no_credit(payer)) {
        struct credit *credit = credit_of(f->c, payer);
        if (require_bytes(f, credit, bytes) != 0)
            return GATE_WAIT;
        credit->bytes -= bytes;
    }
    f->paid_ownership = payer.ownership;
    return 0;
}

/* A quota counts only sizes, so a reservation beyond the end would evade it (Q7). That also holds
 * for a file without a name, which may get one below any quota. Epoch 0 means that no quota was
 * ever set. */
int credit_allow_space(struct client_file *f, uint64_t bytes, bool *ret_is_hint)
{
    int status = find_quota(f);
    if (status != 0)
        return status;
    if (f->quota != 0 || (f->attr.nlink == 0 && f->c->pause.epoch != 0))
        return -ERR_NOT_SUPPORTED;
    struct payer payer = payer_of_file(f);
    struct credit *credit = needs_no_credit(payer) ? NULL : credit_of(f->c, payer);
    if (credit && require_bytes(f, credit, bytes) != 0)
        return GATE_WAIT;
    *ret_is_hint = credit && !credit->is_unlimited;
    return 0;
}

bool credit_pay_inode(struct client *c, const struct client_caller *who,
                      const struct wire_attr *dir)
{
    if (!participant_trusts(&c->pause, dir->quota_epoch)) {
        ask_quota_of(c, dir->inode);
        return false;
    }
    uint32_t gid = dir->mode & S_ISGID ? dir->gid : who->gid;
    struct payer payer = payer_of(dir->quota, dir->inode, limited_ownership(c, who->uid, gid));
    if (needs_no_credit(payer))
        return true;
    struct credit *credit = credit_of(c, payer);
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
    c->quotas.orphan_closed_ms = loop_now_ms();
    LIST_EACH_OF(struct credit, credit, &c->quotas.credits, node) {
        if (loop_now_ms() >= credit->give_up_ms)
            credit->give_up_ms = 0;
    }
}

/* ---- the session ---- */

void credits_reset(struct client *c)
{
    LIST_EACH_OF(struct credit, credit, &c->quotas.credits, node) {
        credit->bytes = credit->files = credit->give_up_ms = 0;
    }
}

bool credits_hold_nothing(const struct client *c)
{
    LIST_EACH_OF(const struct credit, credit, &c->quotas.credits, node)
        if (credit->is_held)
            return false;
    return true;
}

bool credits_expect_recall(const struct client *c)
{
    return !list_empty(&c->quotas.credits);
}

void credits_init(struct client *c)
{
    list_init(&c->quotas.credits);
    map_init(&c->quotas.placing, prng_next(&c->prng));
    loop_timer_init(&c->quotas.idle, c->loop, on_idle, c);
}

void credits_release(struct client *c)
{
    loop_timer_stop(&c->quotas.idle);
    LIST_EACH_OF(struct credit, credit, &c->quotas.credits, node)
        credit_free(credit);
    map_release(&c->quotas.placing);
}
