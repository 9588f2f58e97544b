/* The rows of removals. */
#include "metaserver/fs/removal.h"

#include "common/base/banned.h"

/* `text` is all zero, and has room for one more byte than size_max. */
static void keep_text(char *text, size_t size_max, struct slice from)
{
    if (from.size > 0)
        memcpy(text, from.data, from.size < size_max ? from.size : size_max);
}

int removal_unpack(struct slice value, struct removal *ret)
{
    struct wire_in in = wire_in_of(value);
    struct removal r = {.names = 0};
    struct slice program, host;
    if (!get_u64(&in, &r.names) || !get_u64(&in, &r.gone) || !get_str(&in, &program) ||
        !get_str(&in, &host) || r.names == 0)
        return -ERR_CORRUPT;
    keep_text(r.program, REMOVAL_PROGRAM_MAX, program);
    keep_text(r.host, REMOVAL_HOST_MAX, host);
    *ret = r;
    return 0;
}

struct removal removal_get(struct fs_view *v, uint64_t id, uint32_t uid)
{
    struct removal r = {.names = 0};
    struct slice value;
    if (id != 0 && row_get(v, key_of_pair('B', id, uid), &value) == 0)
        view_fail(v, removal_unpack(value, &r));
    return r;
}

static void put(struct fs *fs, uint64_t id, uint32_t uid, const struct removal *r)
{
    struct bytes row = {0};
    put_u64(&row, r->names);
    put_u64(&row, r->gone);
    put_str(&row, slice_str(r->program));
    put_str(&row, slice_str(r->host));
    row_put(fs, key_of_pair('B', id, uid), bytes_slice(&row));
    bytes_release(&row);
}

void removal_add_name(struct op *o, const struct remover *by)
{
    struct fs_session session;
    if (by->removal == 0)
        return;
    struct removal r = removal_get(o->view, by->removal, by->uid);
    if (r.names++ == 0 && fs_next_session(o->view, o->result->session - 1, &session) == 0) {
        keep_text(r.program, REMOVAL_PROGRAM_MAX, by->program);
        keep_text(r.host, REMOVAL_HOST_MAX, slice_str(session.name));
    }
    put(o->fs, by->removal, by->uid, &r);
}

void removal_drop_name(struct fs *fs, uint64_t id, uint32_t uid, bool is_restored)
{
    struct removal r = removal_get(&fs->writer, id, uid);
    if (r.names == 0)
        return;
    r.gone += !is_restored; /* T14: a restore of the rest must not pass for whole */
    if (--r.names > 0)
        put(fs, id, uid, &r);
    else
        row_remove(fs, key_of_pair('B', id, uid));
}
