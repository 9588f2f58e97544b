/* Credit: a part of a quota that is reserved for one session, so that its client can acknowledge
 * changes before the leader has them. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum {
    CREDIT_SIZE = 16,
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

int credit_unpack(struct slice value, struct quota_amount *ret)
{
    if (value.size != CREDIT_SIZE)
        return -ERR_CORRUPT;
    *ret = (struct quota_amount){load_u64(value.data), load_u64(value.data + 8)};
    return 0;
}

static struct quota_amount credit_get(struct fs_view *v, uint64_t session, uint64_t quota)
{
    struct quota_amount credit = {0};
    struct slice value;
    if (row_get(v, key_of_pair(TABLE_CREDITS, session, quota), &value) == 0)
        view_fail(v, credit_unpack(value, &credit));
    return credit;
}

/* Credit is reserved in its quota, and in all around it. */
static void credit_set(struct op *o, uint64_t session, uint64_t quota, struct quota_amount credit)
{
    struct quota_amount old = credit_get(o->view, session, quota);
    uint8_t row[CREDIT_SIZE];
    store_u64(row, credit.bytes);
    store_u64(row + 8, credit.files);
    if (credit.bytes == 0 && credit.files == 0)
        row_remove(o->fs, key_of_pair(TABLE_CREDITS, session, quota));
    else
        row_put(o->fs, key_of_pair(TABLE_CREDITS, session, quota), slice_of(row, sizeof row));
    if (credit.bytes == old.bytes && credit.files == old.files)
        return;
    for (; quota != 0; quota = quota_above(o->view, quota)) {
        struct quota_row q = quota_get(o->view, quota);
        q.reserved.bytes += credit.bytes - old.bytes;
        q.reserved.files += credit.files - old.files;
        quota_put(o->fs, quota, &q);
    }
}

void credit_pay(struct op *o, uint64_t dir, struct quota_amount spent)
{
    uint64_t quota = quota_to_pay(o, dir);
    if (quota == 0)
        return;
    struct quota_amount credit = credit_get(o->view, o->result->session, quota);
    credit.bytes -= smaller(credit.bytes, spent.bytes);
    credit.files -= smaller(credit.files, spent.files);
    credit_set(o, o->result->session, quota, credit);
}

/* The session's old credit goes back also when it gets no new one. So two sessions that both lack
 * what the other holds do not wait for each other. */
int op_meta_credit(struct op *o, const struct msg_meta_credit *m)
{
    uint64_t session = m->caller.session;
    if (m->wants && (m->quota == 0 || fs_quota_of(o->view, m->inode) != m->quota))
        return -ERR_STALE_HANDLE;
    if (o->check_only)
        return 0;
    struct msg_meta_credit_r reply = {.epoch = fs_quota_epoch(o->view)};
    struct quota_amount left = {0}, need = {.bytes = m->need_bytes};
    struct quota_amount credit = {
        .bytes = smaller(credit_get(o->view, session, m->quota).bytes, m->owed_bytes)};
    credit_set(o, session, m->quota, credit);
    if (need.bytes > FS_FILE_SIZE_MAX)
        reply.error = ERR_FILE_TOO_BIG;
    else if (m->wants)
        reply.error = (uint32_t)-quota_judge(o, m->quota, need, &left);
    if (m->wants && reply.error == 0) {
        reply.bytes = need.bytes + smaller(EXTRA_BYTES, left.bytes / EXTRA_SHARE);
        reply.files = smaller(EXTRA_FILES, left.files / EXTRA_SHARE);
        credit_set(o, session, m->quota,
                   (struct quota_amount){credit.bytes + reply.bytes, reply.files});
    }
    encode_meta_credit_r(o->reply, &reply);
    return 0;
}

/* ---- the end of credit ---- */

void credits_end_of_session(struct op *o, uint64_t session)
{
    struct slice key, value;
    while (o->view->failure == 0 &&
           row_first_of(o->view, TABLE_CREDITS, session, &key, &value) == 0)
        credit_set(o, session, key_u64(key, 9), (struct quota_amount){0});
}

/* Clients return idle credit, so there are few rows. */
static bool next_credit(struct fs_view *v, uint64_t *session, uint64_t *quota)
{
    struct slice key, value;
    if (row_seek(v, key_of_pair(TABLE_CREDITS, *session, *quota + 1), 1, &key, &value) != 0)
        return false;
    *session = key_u64(key, 1);
    *quota = key_u64(key, 9);
    return key.size == 17;
}

void credits_end_of_quota(struct op *o, uint64_t quota)
{
    for (uint64_t session = 0, its = 0; next_credit(o->view, &session, &its);)
        if (its == quota)
            credit_set(o, session, its, (struct quota_amount){0});
}

static bool is_below(struct fs_view *v, uint64_t quota, uint64_t dir)
{
    return dir == ROOT_INODE || fs_counts_below(v, quota, dir, &(uint64_t){0});
}

void credits_end_below(struct op *o, uint64_t dir)
{
    for (uint64_t session = 0, its = 0; next_credit(o->view, &session, &its);)
        if (is_below(o->view, its, dir))
            credit_set(o, session, its, (struct quota_amount){0});
}

bool fs_has_credit(struct fs_view *v, uint64_t session, uint64_t dir)
{
    for (uint64_t at = session, its = 0; next_credit(v, &at, &its) && at == session;)
        if (is_below(v, its, dir))
            return true;
    return false;
}

uint64_t fs_next_credit_holder(struct fs_view *v, uint64_t quota, uint64_t after)
{
    for (uint64_t session = after + 1, its = 0; next_credit(v, &session, &its);)
        for (uint64_t around = its; around != 0; around = quota_above(v, around))
            if (around == quota)
                return session;
    return 0;
}
