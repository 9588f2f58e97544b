/* The table of reported names (owner_names.h).
 *
 * The newest report wins, but a row remembers when its name was last replaced. Readers distrust a
 * name for a while after that (admin/report/owner_names.c). So the table need not know which host
 * has said what. A row also remembers roughly when it was last reported, so that readers can tell
 * a name that has moved to another id from one that two hosts use. */
#include "metaserver/fs/quotas/owner_names.h"

#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum {
    EXPORT_PREFIX = 4,     /* the table's byte, and the bytes of an owner down to its export */
    LIST_NAMES_MAX = 2048, /* in one reply: 300 KB at most */
};

/* A repeated name is logged again after this time. */
#define REFRESH_NS (INT64_C(6) * 3600 * 1000000000)

static bool is_valid(const struct rec_owner_name *n)
{
    uint32_t id = owner_id(n->owner);
    return owner_is_valid(n->owner) && id != 0 && id != OWNER_DEFAULT &&
           owner_name_is_valid(n->name);
}

bool owner_names_are_valid(const struct msg_owner_names_report *m, uint16_t export_id)
{
    struct rec_owner_name n;
    for (struct slice at = m->names.raw; rec_owner_name_next(&at, &n);) {
        bool has_history = n.former.size > 0 || n.changed_ns != 0 || n.seen_ns != 0;
        if (!is_valid(&n) || has_history || owner_export(n.owner) != export_id)
            return false;
    }
    return m->names.count <= OWNER_REPORT_MAX;
}

int owner_name_unpack(struct slice key, struct slice value, struct rec_owner_name *ret)
{
    if (!rec_owner_name_next(&value, ret) || ret->owner != key_u64(key, 1) || !is_valid(ret))
        return -ERR_CORRUPT;
    return 0;
}

/* False if the owner has no name. */
static bool find(struct fs_view *v, uint64_t owner, struct rec_owner_name *ret)
{
    struct slice value;
    struct row_key key = key_of_u64(TABLE_OWNER_NAMES, owner);
    return row_get(v, key, &value) == 0 &&
           view_fail(v, owner_name_unpack(key_slice(&key), value, ret)) == 0;
}

static bool needs_refresh(const struct rec_owner_name *row, int64_t now_ns)
{
    return row->seen_ns < now_ns - REFRESH_NS || row->seen_ns > now_ns + REFRESH_NS;
}

bool owner_names_have_news(struct fs_view *v, const struct msg_owner_names_report *m,
                           int64_t now_ns)
{
    struct rec_owner_name n, old;
    for (struct slice at = m->names.raw; rec_owner_name_next(&at, &n);)
        if (!find(v, n.owner, &old) || !slice_equal(old.name, n.name) ||
            needs_refresh(&old, now_ns))
            return true;
    return false;
}

/* How many more names the export may get. New names are rare, so they are counted each time. */
static unsigned count_free(struct fs_view *v, uint16_t export_id)
{
    struct slice key, value;
    struct row_key first = key_of_u64(TABLE_OWNER_NAMES, owner_of(export_id, OWNER_USER, 0));
    unsigned left = export_id == 0 ? OWNER_NAMES_MAX : OWNER_NAMES_EXPORT_MAX;
    for (int status = row_seek(v, first, EXPORT_PREFIX, &key, &value); status == 0 && left > 0;
         status = row_next(v, first, EXPORT_PREFIX, &key, &value))
        left--;
    return left;
}

static void put(struct fs *fs, const struct rec_owner_name *n)
{
    struct bytes row = {0};
    put_rec_owner_name(&row, n);
    row_put(fs, key_of_u64(TABLE_OWNER_NAMES, n->owner), bytes_slice(&row));
    bytes_release(&row);
}

int op_owner_names_report(struct op *o, const struct msg_owner_names_report *m)
{
    struct rec_owner_name n, old;
    struct slice at = m->names.raw;
    if (!rec_owner_name_next(&at, &n) || !owner_names_are_valid(m, owner_export(n.owner)))
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    bool has_counted = false;
    unsigned free_count = 0;
    for (at = m->names.raw; rec_owner_name_next(&at, &n);) {
        n.seen_ns = o->now_ns;
        if (find(o->view, n.owner, &old)) {
            bool is_same = slice_equal(old.name, n.name);
            n.former = is_same ? old.former : old.name;
            n.changed_ns = is_same ? old.changed_ns : o->now_ns;
            put(o->fs, &n);
            continue;
        }
        if (!has_counted)
            free_count = count_free(o->view, owner_export(n.owner));
        has_counted = true;
        if (free_count > 0) {
            free_count--;
            put(o->fs, &n);
        }
    }
    return reply_done(o);
}

int query_owner_names(struct query *q, const struct msg_owner_names *m)
{
    struct bytes list = {0};
    struct slice key, value;
    struct msg_owner_names_r reply = {.next = 0};
    struct row_key from = key_of_u64(TABLE_OWNER_NAMES, m->from);
    int status = row_seek(q->view, from, 1, &key, &value);
    for (; status == 0 && reply.names.count < LIST_NAMES_MAX; reply.names.count++) {
        bytes_append(&list, value.data, value.size);
        status = row_next(q->view, from, 1, &key, &value);
    }
    reply.next = status == 0 ? key_u64(key, 1) : 0;
    reply.names.raw = bytes_slice(&list);
    if (q->view->failure == 0)
        encode_owner_names_r(q->out, &reply);
    bytes_release(&list);
    return q->view->failure;
}
