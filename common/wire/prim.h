/* Encoding and decoding of single values, little-endian, bounds first. Pure; any thread. */
#ifndef CAIRN_WIRE_PRIM_H
#define CAIRN_WIRE_PRIM_H

#include "common/base/bytes.h"
#include "common/wire/types.h"

enum { BLOB_SIZE_MAX = 16 << 20, LIST_COUNT_MAX = 1 << 20, WIRE_LEVEL_UNKNOWN = UINT16_MAX };

/* What is left to decode. */
struct wire_in {
    const uint8_t *at, *end;
    unsigned level; /* of the newest field decoded so far; WIRE_LEVEL_UNKNOWN after skipped bytes */
};

/* Borrows `bytes`. An empty slice may hold NULL, and C allows no arithmetic on that. */
static inline struct wire_in wire_in_of(struct slice bytes)
{
    const uint8_t *at = bytes.size ? bytes.data : (const uint8_t *)"";
    return (struct wire_in){at, at + bytes.size, 1};
}

static inline uint16_t load_u16(const uint8_t *p)
{
    return (uint16_t)(p[0] | p[1] << 8);
}

static inline uint32_t load_u32(const uint8_t *p)
{
    uint32_t v;
    memcpy(&v, p, 4);
    return v;
}

static inline uint64_t load_u64(const uint8_t *p)
{
    uint64_t v;
    memcpy(&v, p, 8);
    return v;
}

static inline void store_u16(uint8_t *p, uint16_t v)
{
    p[0] = (uint8_t)v;
    p[1] = (uint8_t)(v >> 8);
}

static inline void store_u32(uint8_t *p, uint32_t v)
{
    memcpy(p, &v, 4);
}

static inline void store_u64(uint8_t *p, uint64_t v)
{
    memcpy(p, &v, 8);
}

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "the wire and disk formats are little-endian and their loads assume the same of the machine"
#endif

void put_u8(struct bytes *out, uint8_t v);
void put_u16(struct bytes *out, uint16_t v);
void put_u32(struct bytes *out, uint32_t v);
void put_u64(struct bytes *out, uint64_t v);
void put_session(struct bytes *out, uint64_t v);
void put_inode(struct bytes *out, uint64_t v);
void put_i64(struct bytes *out, int64_t v);
void put_uuid(struct bytes *out, struct uuid v);
void put_str(struct bytes *out, struct slice v);  /* aborts above 65,535 bytes */
void put_blob(struct bytes *out, struct slice v); /* aborts above BLOB_SIZE_MAX */
void put_chunk(struct bytes *out, struct chunk_id v);
void put_caller(struct bytes *out, struct wire_caller v);
void put_attr(struct bytes *out, struct wire_attr v);
void put_shardref(struct bytes *out, struct wire_shardref v);
void put_cold(struct bytes *out, struct cold v);
void put_figures(struct bytes *out, struct wire_figures v);
void put_latency(struct bytes *out, struct wire_latency v);
void put_load(struct bytes *out, struct wire_load v);

/* False when the input ends early or a length is out of bounds; then `in` is spoiled. */
bool get_u8(struct wire_in *in, uint8_t *ret);
bool get_u16(struct wire_in *in, uint16_t *ret);
bool get_u32(struct wire_in *in, uint32_t *ret);
bool get_u64(struct wire_in *in, uint64_t *ret);
bool get_session(struct wire_in *in, uint64_t *ret);
bool get_inode(struct wire_in *in, uint64_t *ret);
bool get_i64(struct wire_in *in, int64_t *ret);
bool get_uuid(struct wire_in *in, struct uuid *ret);
bool get_str(struct wire_in *in, struct slice *ret);
bool get_blob(struct wire_in *in, struct slice *ret);
bool get_chunk(struct wire_in *in, struct chunk_id *ret);
bool get_caller(struct wire_in *in, struct wire_caller *ret);
bool get_attr(struct wire_in *in, struct wire_attr *ret);
bool get_shardref(struct wire_in *in, struct wire_shardref *ret);
bool get_cold(struct wire_in *in, struct cold *ret);
bool get_figures(struct wire_in *in, struct wire_figures *ret);
bool get_latency(struct wire_in *in, struct wire_latency *ret);
bool get_load(struct wire_in *in, struct wire_load *ret);

/* ---- fields of later levels (docs/internals/upgrades.md) ----
 *
 * A message or record has the fields of level 1, which are always there, and a tail: the fields of
 * later levels. Zeros at the end of the tail are left out, so a field that is not used
 * leaves no byte. A decoder reads a missing field as zero, and skips fields that it does not know.
 * A message's tail is the rest of its body. A record's tail begins with its size: one byte, or 255
 * and a u32.
 *
 * Coders call tail_put_field or tail_get_field before each field. With constant `since` the
 * compiler removes all that a struct without a tail does not need. */

struct tail_out {
    bool is_open;
    /* Offsets in `out`: the tail, its last field, and the end of its last non-zero field. */
    size_t start, field, kept;
};

static inline void tail_put_field(const struct bytes *out, struct tail_out *t, unsigned since)
{
    if (since == 1)
        return;
    if (!t->is_open)
        t->start = t->field = t->kept = out->size;
    t->is_open = true;
    for (; t->field < out->size; t->field++)
        if (out->data[t->field] != 0)
            t->kept = out->size;
}

void tail_put_end_message(struct bytes *out, struct tail_out *t);
void tail_put_end_record(struct bytes *out, struct tail_out *t);

struct tail_in {
    bool is_record;
    bool is_open, is_bad;
    const uint8_t *outer_end; /* saves in->end while the decoder is inside a record's tail */
};

void tail_get_open(struct wire_in *in, struct tail_in *t);

/* Whether the field is there. If not it is zero, and tail_get_end reports any error. */
static inline bool tail_get_field(struct wire_in *in, struct tail_in *t, unsigned since)
{
    if (since == 1)
        return true;
    if (!t->is_open)
        tail_get_open(in, t);
    if (t->is_bad || in->at == in->end)
        return false;
    if (since > in->level)
        in->level = since;
    return true;
}

/* Skips unknown fields. False when the tail is longer than the input. */
bool tail_get_end(struct wire_in *in, struct tail_in *t);

/* For a coder with the variables `out` or `in`, and `tail`. */
#define WIRE_PUT(type, value, since)   \
    tail_put_field(out, &tail, since); \
    put_##type(out, value);
#define WIRE_GET(type, place, since)                                   \
    if (tail_get_field(in, &tail, since) && !get_##type(in, &(place))) \
        return false;

enum { ID_NOBODY = 65534 }; /* as a uid and a gid */
/* Maps uid 0 and gid 0 to 65534, and clears the caller's flags. Works in place, on a body that
 * begins with a caller. */
void caller_squash_root(uint8_t *body, size_t size);
/* Likewise gives the caller this user, and only this group. */
void caller_become(uint8_t *body, size_t size, uint32_t uid, uint32_t gid);
/* Sorts the supplementary groups in such a body, in ascending order. */
void caller_sort_groups(uint8_t *body, size_t size);

void figures_add(struct wire_figures *sum, const struct wire_figures *more);

#endif
