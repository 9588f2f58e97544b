/* Encodes and decodes single values (prim.h). The file also edits the *caller* of an encoded
 * request in place, which is its session, user and groups, and it ends and opens the *tails*
 * that hold the fields of later levels. */
#include "common/wire/prim.h"

#include <stdlib.h>

#include "common/base/check.h"

enum { TAIL_IS_LONG = 255 }; /* in place of its size: a u32 follows */

/* Type, name, level. Fields are only appended. */
#define CALLER_FIELDS(X)         \
    X(u64, session, 1)           \
    X(u64, sequence, 1)          \
    X(u64, lowest_unanswered, 1) \
    X(u32, uid, 1)               \
    X(u32, gid, 1)               \
    X(blob, groups, 1)           \
    X(u8, flags, 1)
#define ATTR_FIELDS(X)          \
    X(u64, inode, 1)            \
    X(u32, mode, 1)             \
    X(u32, nlink, 1)            \
    X(u32, uid, 1)              \
    X(u32, gid, 1)              \
    X(u32, rdev, 1)             \
    X(u64, size, 1)             \
    X(i64, atime_ns, 1)         \
    X(i64, mtime_ns, 1)         \
    X(i64, ctime_ns, 1)         \
    X(u64, version, 1)          \
    X(u64, data_version, 1)     \
    X(u32, chunk_generation, 1) \
    X(u8, layout, 1)            \
    X(u8, extras, 1)            \
    X(u64, blocks, 1)           \
    X(u32, restores, 2)         \
    X(u64, quota_epoch, 2)      \
    X(u64, quota, 2)            \
    X(u32, frozen_below, 3)

static uint8_t *grow(struct bytes *out, size_t size)
{
    bytes_reserve(out, size);
    uint8_t *at = out->data + out->size;
    out->size += size;
    return at;
}

void put_u8(struct bytes *out, uint8_t v)
{
    *grow(out, 1) = v;
}

void put_u16(struct bytes *out, uint16_t v)
{
    store_u16(grow(out, 2), v);
}

void put_u32(struct bytes *out, uint32_t v)
{
    store_u32(grow(out, 4), v);
}

void put_u64(struct bytes *out, uint64_t v)
{
    store_u64(grow(out, 8), v);
}

void put_session(struct bytes *out, uint64_t v)
{
    put_u64(out, v);
}

void put_inode(struct bytes *out, uint64_t v)
{
    put_u64(out, v);
}

void put_i64(struct bytes *out, int64_t v)
{
    store_u64(grow(out, 8), (uint64_t)v);
}

void put_uuid(struct bytes *out, struct uuid v)
{
    memcpy(grow(out, UUID_SIZE), v.bytes, UUID_SIZE);
}

void put_str(struct bytes *out, struct slice v)
{
    CHECK(v.size <= UINT16_MAX);
    put_u16(out, (uint16_t)v.size);
    bytes_append(out, v.data, v.size);
}

void put_blob(struct bytes *out, struct slice v)
{
    CHECK(v.size <= BLOB_SIZE_MAX);
    put_u32(out, (uint32_t)v.size);
    bytes_append(out, v.data, v.size);
}

void put_chunk(struct bytes *out, struct chunk_id v)
{
    put_u64(out, v.inode);
    put_u32(out, v.index);
    put_u32(out, v.generation);
}

void put_caller(struct bytes *out, struct wire_caller v)
{
    CHECK(v.groups.size <= GROUPS_MAX * 4);
    struct tail_out tail = {0};
#define X(type, name, since) WIRE_PUT(type, v.name, since)
    CALLER_FIELDS(X)
#undef X
    tail_put_end_record(out, &tail);
}

void put_attr(struct bytes *out, struct wire_attr v)
{
    struct tail_out tail = {0};
#define X(type, name, since) WIRE_PUT(type, v.name, since)
    ATTR_FIELDS(X)
#undef X
    tail_put_end_record(out, &tail);
}

void put_shardref(struct bytes *out, struct wire_shardref v)
{
    put_u8(out, v.layout);
    put_u32(out, v.shard);
    put_u64(out, v.epoch);
}

void put_cold(struct bytes *out, struct cold v)
{
    put_u8(out, v.layout);
    if (v.layout == 0)
        return;
    put_u8(out, v.warm_layout);
    put_u32(out, v.length);
    put_u32(out, v.digest);
    put_u64(out, v.seq);
}

void put_figures(struct bytes *out, struct wire_figures v)
{
    struct tail_out tail = {0};
#define X(name, since) WIRE_PUT(u64, v.name, since)
    TARGET_FIGURES(X)
#undef X
    tail_put_end_record(out, &tail);
}

void put_latency(struct bytes *out, struct wire_latency v)
{
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++)
        put_u64(out, v.counts[i]);
    put_u64(out, v.sum_us);
}

void put_load(struct bytes *out, struct wire_load v)
{
    put_u64(out, v.read_bytes);
    put_u64(out, v.write_bytes);
    put_u64(out, v.errors);
    put_latency(out, v.latency);
}

static const uint8_t *take(struct wire_in *in, size_t size)
{
    if ((size_t)(in->end - in->at) < size)
        return NULL;
    const uint8_t *at = in->at;
    in->at += size;
    return at;
}

bool get_u8(struct wire_in *in, uint8_t *ret)
{
    const uint8_t *p = take(in, 1);
    if (p)
        *ret = *p;
    return p != NULL;
}

bool get_u16(struct wire_in *in, uint16_t *ret)
{
    const uint8_t *p = take(in, 2);
    if (p)
        *ret = load_u16(p);
    return p != NULL;
}

bool get_u32(struct wire_in *in, uint32_t *ret)
{
    const uint8_t *p = take(in, 4);
    if (p)
        *ret = load_u32(p);
    return p != NULL;
}

bool get_u64(struct wire_in *in, uint64_t *ret)
{
    const uint8_t *p = take(in, 8);
    if (p)
        *ret = load_u64(p);
    return p != NULL;
}

bool get_session(struct wire_in *in, uint64_t *ret)
{
    return get_u64(in, ret);
}

bool get_inode(struct wire_in *in, uint64_t *ret)
{
    return get_u64(in, ret);
}

bool get_i64(struct wire_in *in, int64_t *ret)
{
    uint64_t v;
    if (!get_u64(in, &v))
        return false;
    *ret = (int64_t)v;
    return true;
}

bool get_uuid(struct wire_in *in, struct uuid *ret)
{
    const uint8_t *p = take(in, UUID_SIZE);
    if (p)
        memcpy(ret->bytes, p, UUID_SIZE);
    return p != NULL;
}

static bool get_range(struct wire_in *in, size_t size, struct slice *ret)
{
    const uint8_t *p = take(in, size);
    if (p)
        *ret = slice_of(p, size);
    return p != NULL;
}

bool get_str(struct wire_in *in, struct slice *ret)
{
    uint16_t size;
    return get_u16(in, &size) && get_range(in, size, ret);
}

bool get_blob(struct wire_in *in, struct slice *ret)
{
    uint32_t size;
    return get_u32(in, &size) && size <= BLOB_SIZE_MAX && get_range(in, size, ret);
}

bool get_chunk(struct wire_in *in, struct chunk_id *ret)
{
    return get_u64(in, &ret->inode) && get_u32(in, &ret->index) && get_u32(in, &ret->generation);
}

static bool ascends(struct slice numbers)
{
    for (size_t at = 4; at + 4 <= numbers.size; at += 4)
        if (load_u32(numbers.data + at - 4) > load_u32(numbers.data + at))
            return false;
    return true;
}

bool get_caller(struct wire_in *in, struct wire_caller *ret)
{
    struct tail_in tail = {.is_record = true};
    memset(ret, 0, sizeof *ret);
#define X(type, name, since) WIRE_GET(type, ret->name, since)
    CALLER_FIELDS(X)
#undef X
    ret->groups_ascend = ascends(ret->groups);
    return tail_get_end(in, &tail) && ret->groups.size % 4 == 0 &&
           ret->groups.size <= GROUPS_MAX * 4;
}

/* Offsets in an encoded caller. From AT_UID on it has words of 4 bytes: the uid, the gid, the
 * size of the groups, and each group. The byte of flags follows. */
enum { AT_UID = 24, AT_GROUPS_SIZE = 32 };

void caller_squash_root(uint8_t *body, size_t size)
{
    struct wire_in in = wire_in_of(slice_of(body, size));
    struct wire_caller c;
    if (!get_caller(&in, &c))
        return;
    uint8_t *flags = body + (c.groups.data - body) + c.groups.size;
    *flags = 0; /* a squashed root could give any process of its host a capability */
    for (uint8_t *id = body + AT_UID; id < flags; id += 4)
        if (id != body + AT_GROUPS_SIZE && load_u32(id) == 0)
            store_u32(id, ID_NOBODY);
}

void caller_become(uint8_t *body, size_t size, uint32_t uid, uint32_t gid)
{
    struct wire_in in = wire_in_of(slice_of(body, size));
    struct wire_caller c;
    if (!get_caller(&in, &c))
        return;
    uint8_t *flags = body + (c.groups.data - body) + c.groups.size;
    for (uint8_t *id = body + AT_UID; id < flags; id += 4)
        if (id != body + AT_GROUPS_SIZE)
            store_u32(id, id == body + AT_UID ? uid : gid);
}

static int by_number(const void *a, const void *b)
{
    uint32_t x = load_u32(a), y = load_u32(b);
    return (x > y) - (x < y);
}

void caller_sort_groups(uint8_t *body, size_t size)
{
    struct wire_in in = wire_in_of(slice_of(body, size));
    struct wire_caller c;
    if (get_caller(&in, &c) && !c.groups_ascend)
        qsort(body + (c.groups.data - body), c.groups.size / 4, 4, by_number);
}

bool get_attr(struct wire_in *in, struct wire_attr *ret)
{
    struct tail_in tail = {.is_record = true};
    memset(ret, 0, sizeof *ret);
#define X(type, name, since) WIRE_GET(type, ret->name, since)
    ATTR_FIELDS(X)
#undef X
    return tail_get_end(in, &tail);
}

bool get_shardref(struct wire_in *in, struct wire_shardref *ret)
{
    return get_u8(in, &ret->layout) && get_u32(in, &ret->shard) && get_u64(in, &ret->epoch);
}

bool get_cold(struct wire_in *in, struct cold *ret)
{
    *ret = (struct cold){0};
    return get_u8(in, &ret->layout) &&
           (ret->layout == 0 || (get_u8(in, &ret->warm_layout) && get_u32(in, &ret->length) &&
                                 get_u32(in, &ret->digest) && get_u64(in, &ret->seq)));
}

bool get_figures(struct wire_in *in, struct wire_figures *ret)
{
    struct tail_in tail = {.is_record = true};
    memset(ret, 0, sizeof *ret);
#define X(name, since) WIRE_GET(u64, ret->name, since)
    TARGET_FIGURES(X)
#undef X
    return tail_get_end(in, &tail);
}

bool get_latency(struct wire_in *in, struct wire_latency *ret)
{
    for (unsigned i = 0; i < LATENCY_BUCKETS; i++)
        if (!get_u64(in, &ret->counts[i]))
            return false;
    return get_u64(in, &ret->sum_us);
}

bool get_load(struct wire_in *in, struct wire_load *ret)
{
    return get_u64(in, &ret->read_bytes) && get_u64(in, &ret->write_bytes) &&
           get_u64(in, &ret->errors) && get_latency(in, &ret->latency);
}

void figures_add(struct wire_figures *sum, const struct wire_figures *more)
{
#define X(name, since) sum->name += more->name;
    TARGET_FIGURES(X)
#undef X
}

/* ---- tails ---- */

void tail_put_end_message(struct bytes *out, struct tail_out *t)
{
    if (!t->is_open)
        return;
    tail_put_field(out, t, WIRE_LEVEL_UNKNOWN); /* looks at the last field */
    out->size = t->kept;
}

/* Ends the tail as for a message, and then inserts the tail's size in front of it. */
void tail_put_end_record(struct bytes *out, struct tail_out *t)
{
    tail_put_end_message(out, t);
    size_t size = t->is_open ? out->size - t->start : 0;
    size_t head = size < TAIL_IS_LONG ? 1 : 5;
    uint8_t *at = grow(out, head) - size;
    memmove(at + head, at, size);
    at[0] = size < TAIL_IS_LONG ? (uint8_t)size : TAIL_IS_LONG;
    if (size >= TAIL_IS_LONG)
        store_u32(at + 1, (uint32_t)size);
}

/* Begins a tail. For a record it reads the tail's size, and narrows `in` to the tail until
 * tail_get_end. */
void tail_get_open(struct wire_in *in, struct tail_in *t)
{
    uint8_t small = 0;
    t->is_open = true;
    t->outer_end = in->end;
    if (!t->is_record)
        return;
    t->is_bad = !get_u8(in, &small);
    uint32_t size = small;
    if (small == TAIL_IS_LONG) /* each size has one form */
        t->is_bad = !get_u32(in, &size) || size < TAIL_IS_LONG;
    t->is_bad = t->is_bad || size > (size_t)(in->end - in->at);
    if (!t->is_bad)
        in->end = in->at + size;
}

bool tail_get_end(struct wire_in *in, struct tail_in *t)
{
    if (!t->is_open)
        tail_get_open(in, t);
    if (t->is_bad)
        return false;
    if (in->at != in->end)
        in->level = WIRE_LEVEL_UNKNOWN;
    in->at = in->end;
    in->end = t->outer_end;
    return true;
}
