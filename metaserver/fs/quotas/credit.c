/* *Credit* is a part of a quota that is reserved for one session (docs/internals/quotas.md). A
 * client acknowledges writes and creates before the leader has them, so it must know in advance
 * that they fit.
 *
 * A credit belongs to a session and a *payer*: the nearest quota of a directory, and perhaps a user
 * and a group, the *owners*. It counts as reserved in that quota, in all quotas around it, and for
 * the owners. A credit without owners is *plain*. The life of a credit:
 * 1. meta_credit returns the unspent part of the old credit, and grants a new one.
 * 2. The client spends it, and acknowledges the changes.
 * 3. When those changes arrive, credit_pay takes them off the credit. They count as used from then
 *    on.
 * 4. The rest ends with the next meta_credit, with the session or the quota, or with a pause.
 *
 * For example, a write needs 1 MiB, and 801 MiB are free. The session gets 65 MiB. With 81 MiB free
 * it would get 11 MiB: its need, and an eighth of the other 80. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum {
    CREDIT_SIZE = 16,
    KEY_PLAIN_SIZE = 17, /* the table, the session and the quota */
    KEY_OWNERS_SIZE = KEY_PLAIN_SIZE + 10,
    /* Limits on a session's credits with owners, because its end removes them all in one entry. A
     * gateway has one for each user who has written in the last seconds. The sessions of a key
     * share the maximum, but each gets the minimum. So a key has at most about 20,000 in all. */
    OWNED_CREDITS_MAX = 1024,
    OWNED_CREDITS_MIN = 16,
    /* A grant has this much more than the call needs: one request for each chunk. Near a limit it
     * is a share of what is left, so that other sessions still get some. */
    EXTRA_BYTES = CHUNK_SIZE,
    EXTRA_FILES = 1024,
    EXTRA_SHARE = 8,
};

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- rows ---- */

static struct row_key key_of_credit(uint64_t session, struct payer payer)
{
    struct row_key key = key_of_pair(TABLE_CREDITS, session, payer.quota);
    const uint8_t export_id[] = {(uint8_t)(payer.owners.export_id >> 8),
                                 (uint8_t)payer.owners.export_id};
    if (payer.owners.ownership != 0) {
        key_add(&key, slice_of(export_id, sizeof export_id));
        key_add_u64(&key, payer.owners.ownership);
    }
    return key;
}

int credit_unpack(struct slice key, struct slice value, struct credit *ret)
{
    if ((key.size != KEY_PLAIN_SIZE && key.size != KEY_OWNERS_SIZE) || value.size != CREDIT_SIZE)
        return -ERR_CORRUPT;
    *ret = (struct credit){.session = key_u64(key, 1),
                           .payer.quota = key_u64(key, 9),
                           .amount = {load_u64(value.data), load_u64(value.data + 8)}};
    if (key.size == KEY_PLAIN_SIZE)
        return 0;
    ret->payer.owners =
        (struct owners){(uint16_t)(key.data[KEY_PLAIN_SIZE] << 8 | key.data[KEY_PLAIN_SIZE + 1]),
                        key_u64(key, KEY_PLAIN_SIZE + 2)};
    return ret->payer.owners.ownership != 0 ? 0 : -ERR_CORRUPT;
}

static bool is_zero(struct quota_amount a)
{
    return a.bytes == 0 && a.files == 0;
}

static struct credit credit_get(struct fs_view *v, uint64_t session, struct payer payer)
{
    struct credit credit = {.session = session, .payer = payer};
    struct row_key key = key_of_credit(session, payer);
    struct slice value;
    if (row_get(v, key, &value) == 0)
        view_fail(v, credit_unpack(key_slice(&key), value, &credit));
    return credit;
}

/* Changes a credit to `amount`, and the reserved amounts of its quotas and owners by the
 * difference. That difference is in modular arithmetic, so it may stand for a decrease. */
static void credit_set(struct op *o, const struct credit *old, struct quota_amount amount)
{
    struct quota_amount by = {amount.bytes - old->amount.bytes, amount.files - old->amount.files};
    uint8_t row[CREDIT_SIZE];
    store_u64(row, amount.bytes);
    store_u64(row + 8, amount.files);
    if (is_zero(amount))
        row_remove(o->fs, key_of_credit(old->session, old->payer));
    else
        row_put(o->fs, key_of_credit(old->session, old->payer), slice_of(row, sizeof row));
    if (is_zero(by))
        return;
    for (uint64_t quota = old->payer.quota; quota != 0; quota = quota_above(o->view, quota)) {
        struct quota_row q = quota_get(o->view, quota);
        q.reserved.bytes += by.bytes;
        q.reserved.files += by.files;
        quota_put(o->fs, quota, &q);
    }
    for (enum owner_kind kind = 0; kind < OWNER_KINDS; kind++)
        if (owners_get(old->payer.owners, kind) != 0)
            owner_usage_add(o->fs, owners_get(old->payer.owners, kind),
                            (struct owner_usage){.reserved = by});
}

/* Advances `*at` to the next row. Clients return idle credit, so there are few. */
static bool next_credit(struct fs_view *v, struct credit *at)
{
    struct row_key from = key_of_credit(at->session, at->payer);
    struct slice key, value;
    key_add(&from, slice_of("", 1));
    return row_seek(v, from, 1, &key, &value) == 0 &&
           view_fail(v, credit_unpack(key, value, at)) == 0;
}

/* ---- paying and asking ---- */

/* Takes an acknowledged change in `dir` off the credit of the entry's session, down to zero at
 * most. It never fails (Q4).
 *
 * If the session has no credit for these owners, the plain credit pays. A client uses plain credit
 * until it learns that owners have limits, and its request for their credit follows those
 * changes. */
void credit_pay(struct op *o, uint64_t dir, struct owners owners, struct quota_amount spent)
{
    struct payer payer = {quota_to_pay(o, dir), owners};
    if (payer.quota == 0 && !fs_limits_owners(o->fs))
        return;
    struct credit credit = credit_get(o->view, o->result->session, payer);
    if (is_zero(credit.amount))
        credit = credit_get(o->view, o->result->session, (struct payer){.quota = payer.quota});
    struct quota_amount has = credit.amount;
    if (payer.quota != 0 || !is_zero(has))
        credit_set(o, &credit,
                   (struct quota_amount){has.bytes - smaller(has.bytes, spent.bytes),
                                         has.files - smaller(has.files, spent.files)});
}

/* True if the session may get no further credit with owners. */
static bool has_too_many(struct fs_view *v, uint64_t session)
{
    struct row_key from = key_of_u64(TABLE_CREDITS, session);
    struct slice key, value;
    struct fs_session s;
    struct fs_client client = {.sessions = 1};
    unsigned count = 0;
    if (session_get(v, session, &s) == 0)
        (void)fs_find_client(v, &s.owner, &client);
    for (int status = row_seek(v, from, OWNER_PREFIX, &key, &value); status == 0;
         status = row_next(v, from, OWNER_PREFIX, &key, &value))
        count += key.size == KEY_OWNERS_SIZE;
    return count >= OWNED_CREDITS_MIN && (uint64_t)count * client.sessions >= OWNED_CREDITS_MAX;
}

/* A request that only returns credit is always valid. One that wants credit must name the present
 * quota of its inode, and a quota or an owner. */
static int check_request(struct op *o, const struct msg_meta_credit *m)
{
    if (!m->wants)
        return 0;
    if (m->ownership != 0 && m->export_id != export_of(m->inode))
        return -ERR_INVALID; /* it would reserve what belongs to another export */
    bool has_payer = m->quota != 0 || m->ownership != 0;
    return has_payer && fs_quota_of(o->view, m->inode) == m->quota ? 0 : -ERR_STALE_HANDLE;
}

/* Checks whether `need` fits. An orphan that no quota counts at present must fit with its whole
 * size. */
static int judge_request(struct op *o, uint64_t inode, struct payer payer, struct quota_amount need,
                         struct quota_amount *ret_left)
{
    struct inode i;
    if (inode_get(o->view, inode, &i) == 0)
        need.bytes += quota_uncharged_bytes(o, &i);
    return quota_judge(o, payer, need, ret_left);
}

/* The session keeps only `owed`, which it has spent and not committed yet. The rest goes back even
 * if it gets no new credit, so that two sessions never wait for what the other holds. The command
 * succeeds in that case too, and its reply has the error. */
int op_meta_credit(struct op *o, const struct msg_meta_credit *m)
{
    int status = check_request(o, m);
    if (status != 0 || o->check_only)
        return status;
    struct msg_meta_credit_r reply = {.epoch = fs_quota_epoch(o->view)};
    struct quota_amount left = {0}, need = {.bytes = m->need_bytes};
    struct payer payer = {m->quota, {m->export_id, m->ownership}};
    struct credit credit = credit_get(o->view, m->caller.session, payer);
    struct quota_amount owed = {.bytes = smaller(credit.amount.bytes, m->owed_bytes)};
    credit_set(o, &credit, owed);
    credit.amount = owed;
    if (need.bytes > FS_FILE_SIZE_MAX)
        reply.error = ERR_FILE_TOO_BIG;
    else if (m->wants && m->ownership != 0 && is_zero(owed) &&
             has_too_many(o->view, credit.session))
        reply.error = ERR_BUSY;
    else if (m->wants)
        reply.error = (uint32_t)-judge_request(o, m->inode, payer, need, &left);
    if (m->wants && reply.error == 0) {
        reply.bytes = need.bytes + smaller(EXTRA_BYTES, left.bytes / EXTRA_SHARE);
        reply.files = smaller(EXTRA_FILES, left.files / EXTRA_SHARE);
        reply.is_unlimited = m->ownership != 0 && left.bytes == UINT64_MAX;
        credit_set(o, &credit, (struct quota_amount){owed.bytes + reply.bytes, reply.files});
    }
    encode_meta_credit_r(o->reply, &reply);
    return 0;
}

/* ---- the end of credit ---- */

void credits_end_of_session(struct op *o, uint64_t session)
{
    for (struct credit c = {.session = session}; next_credit(o->view, &c) && c.session == session;)
        credit_set(o, &c, (struct quota_amount){0});
}

void credits_end_of_quota(struct op *o, uint64_t quota)
{
    for (struct credit c = {.session = 0}; next_credit(o->view, &c);)
        if (c.payer.quota == quota)
            credit_set(o, &c, (struct quota_amount){0});
}

static bool is_below(struct fs_view *v, uint64_t quota, uint64_t dir)
{
    return dir == ROOT_INODE || fs_counts_below(v, quota, dir, &(uint64_t){0});
}

void credits_end_below(struct op *o, uint64_t dir)
{
    for (struct credit c = {.session = 0}; next_credit(o->view, &c);)
        if (is_below(o->view, c.payer.quota, dir))
            credit_set(o, &c, (struct quota_amount){0});
}

/* ---- for the leader ---- */

/* True if the session has credit of a quota at or below the directory. */
bool fs_has_credit(struct fs_view *v, uint64_t session, uint64_t dir)
{
    for (struct credit c = {.session = session}; next_credit(v, &c) && c.session == session;)
        if (is_below(v, c.payer.quota, dir))
            return true;
    return false;
}

/* The first session above `after` that has credit of this owner, or of this quota or one inside it;
 * 0 = none. At most one of the two is given. If neither is, any credit counts. */
uint64_t fs_next_credit_holder(struct fs_view *v, uint64_t quota, uint64_t owner, uint64_t after)
{
    for (struct credit c = {.session = after + 1}; next_credit(v, &c);) {
        if (owner != 0 ? owners_get(c.payer.owners, owner_kind(owner)) == owner : quota == 0)
            return c.session;
        for (uint64_t around = c.payer.quota; quota != 0 && around != 0;
             around = quota_above(v, around))
            if (around == quota)
                return c.session;
    }
    return 0;
}
