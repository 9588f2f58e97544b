/* The limits of users and groups: their rows and defaults, the command that sets them, and the list
 * of all owners. quota.c checks changes against them.
 *
 * An owner is one number, which combines an export, a kind (user or group) and an id. A row can
 * also apply to other owners, in the order that owner_sources_of gives. In a row, a limit of 0
 * means that it is not set, and QUOTA_UNLIMITED overrides a default with no limit. */
#include "metaserver/fs/state.h"

#include "common/base/banned.h"

enum {
    LIMIT_FIXED_SIZE = 16,
    LIST_OWNERS_MAX = 512, /* in one reply: about a millisecond, and 200 KB at most */
};

/* ---- rows ---- */

int owner_limit_unpack(struct slice value, struct owner_limit *ret)
{
    if (value.size < LIMIT_FIXED_SIZE || value.size > LIMIT_FIXED_SIZE + QUOTA_MAIL_MAX)
        return -ERR_CORRUPT;
    *ret = (struct owner_limit){.limit = {load_u64(value.data), load_u64(value.data + 8)}};
    memcpy(ret->mail, value.data + LIMIT_FIXED_SIZE, value.size - LIMIT_FIXED_SIZE);
    return 0;
}

static struct owner_limit limit_get(struct fs_view *v, uint64_t owner)
{
    struct owner_limit row = {.mail = ""};
    struct slice value;
    if (row_get(v, key_of_u64(TABLE_OWNER_LIMITS, owner), &value) == 0)
        view_fail(v, owner_limit_unpack(value, &row));
    return row;
}

static bool is_empty(const struct owner_limit *row)
{
    return row->limit.bytes == 0 && row->limit.files == 0 && row->mail[0] == '\0';
}

static void limit_put(struct fs *fs, uint64_t owner, const struct owner_limit *row)
{
    uint8_t b[LIMIT_FIXED_SIZE + QUOTA_MAIL_MAX];
    size_t size = strlen(row->mail);
    store_u64(b, row->limit.bytes);
    store_u64(b + 8, row->limit.files);
    memcpy(b + LIMIT_FIXED_SIZE, row->mail, size);
    if (is_empty(row))
        row_remove(fs, key_of_u64(TABLE_OWNER_LIMITS, owner));
    else
        row_put(fs, key_of_u64(TABLE_OWNER_LIMITS, owner), slice_of(b, LIMIT_FIXED_SIZE + size));
}

static enum export_users users_of_export(struct fs_view *v, uint16_t export_id)
{
    bool has_volumes = export_id != 0 && export_usage_get(v, export_id).volume_keys != 0;
    return has_volumes && view_has_exemptions(v) ? EXPORT_USERS_PODS : EXPORT_USERS_PEOPLE;
}

struct owner_limit owner_limit_in_force(struct fs_view *v, uint64_t owner)
{
    struct owner_sources sources = owner_sources_of(owner, users_of_export(v, owner_export(owner)));
    struct owner_limit result = {.mail = ""};
    for (unsigned i = 0; i < sources.count; i++) {
        struct owner_limit row = limit_get(v, sources.owners[i]);
        result.limit.bytes = result.limit.bytes ? result.limit.bytes : row.limit.bytes;
        result.limit.files = result.limit.files ? result.limit.files : row.limit.files;
        if (result.mail[0] == '\0')
            memcpy(result.mail, row.mail, sizeof row.mail);
    }
    result.limit.bytes = result.limit.bytes == QUOTA_UNLIMITED ? 0 : result.limit.bytes;
    result.limit.files = result.limit.files == QUOTA_UNLIMITED ? 0 : result.limit.files;
    return result;
}

bool fs_limits_owners(const struct fs *fs)
{
    return fs->state.owner_limit_count > 0;
}

/* ---- set and remove ---- */

/* Sets or removes the limit of one owner. The cluster's first limit needs a pause of all clients,
 * because until then they acknowledge growth without credit. After it all growth is paid from
 * credit, so for later changes the leader merely recalls that credit. -ERR_UNAVAILABLE: the usage
 * is still being counted after an upgrade. */
int owner_limit_change(struct op *o, const struct msg_quota_change *m)
{
    struct fs_state *s = &o->fs->state;
    if (!owner_is_valid(m->owner) || owner_id(m->owner) == 0 ||
        owner_export(m->owner) >= s->export_next)
        return -ERR_INVALID;
    if (fs_is_counting(o->fs))
        return -ERR_UNAVAILABLE;
    struct owner_limit old = limit_get(o->view, m->owner), row = old;
    int status = quota_take_change(m, &row.limit, row.mail);
    if (status != 0)
        return status;
    bool is_new = is_empty(&old) && !is_empty(&row);
    if (is_new && s->owner_limit_count >= FS_OWNER_LIMITS_MAX)
        return -ERR_RANGE;
    bool pauses = is_new && s->owner_limit_count == 0;
    if (pauses && !quota_is_paused(o, m, ROOT_INODE))
        return -ERR_BUSY;
    if (o->check_only)
        return 0;
    if (pauses)
        quota_begin_epoch(o, ROOT_INODE);
    limit_put(o->fs, m->owner, &row);
    s->owner_limit_count += (uint32_t)(is_empty(&old) - is_empty(&row));
    o->result->owner_limit_changed = true;
    return reply_done(o);
}

/* ---- the list ---- */

/* UINT64_MAX = none. */
static uint64_t next_in(struct fs_view *v, enum table table, uint64_t from)
{
    struct slice key, value;
    return row_seek(v, key_of_u64(table, from), 1, &key, &value) == 0 ? key_u64(key, 1)
                                                                      : UINT64_MAX;
}

static uint64_t next_owner(struct fs_view *v, uint64_t from)
{
    uint64_t used = next_in(v, TABLE_OWNERS, from), limited = next_in(v, TABLE_OWNER_LIMITS, from);
    return used < limited ? used : limited;
}

static void describe(struct fs_view *v, uint64_t owner, struct bytes *list)
{
    struct owner_usage usage = owner_usage_get(v, owner);
    struct owner_limit own = limit_get(v, owner), in_force = owner_limit_in_force(v, owner);
    struct quota_amount used = quota_used(usage.total);
    enum export_users users = users_of_export(v, owner_export(owner));
    put_rec_owner_info(list, &(struct rec_owner_info){.owner = owner,
                                                      .bytes = used.bytes,
                                                      .files = used.files,
                                                      .stored_bytes = usage.total.stored_bytes,
                                                      .trash_bytes = usage.trash_bytes,
                                                      .bytes_max = in_force.limit.bytes,
                                                      .files_max = in_force.limit.files,
                                                      .mail = slice_str(in_force.mail),
                                                      .own_bytes_max = own.limit.bytes,
                                                      .own_files_max = own.limit.files,
                                                      .own_mail = slice_str(own.mail),
                                                      .export_users = (uint8_t)users});
}

int query_owner_list(struct query *q, const struct msg_owner_list *m)
{
    struct bytes list = {0};
    struct msg_owner_list_r reply = {.is_complete = q->fs->state.counted_below == OWNERS_COUNTED};
    uint64_t owner = next_owner(q->view, m->from);
    for (; owner != UINT64_MAX && reply.owners.count < LIST_OWNERS_MAX; reply.owners.count++) {
        describe(q->view, owner, &list);
        owner = next_owner(q->view, owner + 1);
    }
    reply.next = owner == UINT64_MAX ? 0 : owner;
    reply.owners.raw = bytes_slice(&list);
    if (q->view->failure == 0)
        encode_owner_list_r(q->out, &reply);
    bytes_release(&list);
    return q->view->failure;
}
