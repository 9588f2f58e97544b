/* Requests of every kind, generated from the table of messages. A field gets its value by its type
 * and name: one that replies had in a field of that name, a small one, or an odd one. So a new
 * message is attacked without a line here. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/xalloc.h"
#include "tests/integration/security/hostile.h"

enum {
    POOL_SIZE = 16,
    NOISE_SIZE = 1 << 17,
    ITEMS_MAX = 6, /* in a list, which may then repeat them */
};

static unsigned odd_rate; /* per mille of the fields, in the request that is being made */
static unsigned depth;    /* of lists in lists */
static bool is_put;       /* the request that is being made */

static bool chance(unsigned per_mille)
{
    return prng_chance(&world.prng, per_mille);
}

static uint64_t below(uint64_t limit)
{
    return prng_below(&world.prng, limit);
}

#define ONE_OF(...) \
    ((const uint64_t[]){__VA_ARGS__})[below(sizeof(uint64_t[]){__VA_ARGS__} / sizeof(uint64_t))]

static bool is(const char *field, const char *name)
{
    return strcmp(field, name) == 0;
}

/* ---- what replies have told ---- */

struct pool {
    uint64_t values[POOL_SIZE];
    unsigned count; /* ever noted */
};

/* Fields that hold the same kind of value under another name. */
static const char *pool_name(const char *field)
{
    static const char *const same[][2] = {
        {"closed", "inode"},       {"recalls_done", "recall_count"},
        {"term_seen", "term"},     {"if_epoch", "version_epoch"},
        {"if_seq", "version_seq"}, {"evicted", "session"},
        {"new_parent", "parent"},  {"top", "parent"},
        {"dir", "parent"},         {"source", "inode"},
    };
    for (unsigned i = 0; i < sizeof same / sizeof same[0]; i++)
        if (is(field, same[i][0]))
            return same[i][1];
    return field;
}

void values_note(const char *field, uint64_t value)
{
    struct pool *p = map_get_bytes(&world.pools, slice_str(field));
    if (!p)
        (void)map_put_bytes(&world.pools, slice_str(field), p = xcalloc(1, sizeof *p));
    p->values[p->count++ % POOL_SIZE] = value;
}

static bool recall(const char *field, uint64_t *ret)
{
    const struct pool *p = map_get_bytes(&world.pools, slice_str(pool_name(field)));
    if (p)
        *ret = p->values[(p->count - 1 -
                          (chance(400) ? 0 : below(p->count < POOL_SIZE ? p->count : POOL_SIZE))) %
                         POOL_SIZE];
    return p != NULL;
}

static void learn_attr(struct actor *a, const char *field, const wire_attr *v)
{
    (void)field;
    if (v->inode != 0 && v->inode != a->root)
        values_note("inode", v->inode);
    if (S_ISDIR(v->mode))
        values_note("parent", v->inode);
    if (S_ISREG(v->mode))
        values_note("generation", v->chunk_generation);
}

#define LEARN_NUMBER(a, field, v)                                                            \
    (*(v) != 0 && (!is(field, "inode") || chance(50)) ? values_note(field, (uint64_t) * (v)) \
                                                      : (void)0)
#define LEARN_NOTHING(a, field, v) (void)0
#define learn_u8                   LEARN_NOTHING
#define learn_u16                  LEARN_NOTHING
#define learn_u32                  LEARN_NUMBER
#define learn_u64                  LEARN_NUMBER
#define learn_i64                  LEARN_NUMBER
#define learn_inode                LEARN_NUMBER
#define learn_session              LEARN_NOTHING
#define learn_uuid                 LEARN_NOTHING
#define learn_str                  LEARN_NOTHING
#define learn_blob                 LEARN_NOTHING
#define learn_caller               LEARN_NOTHING
#define learn_chunk                LEARN_NOTHING
#define learn_shardref             LEARN_NOTHING
#define learn_cold                 LEARN_NOTHING
#define learn_figures              LEARN_NOTHING
#define learn_latency              LEARN_NOTHING
#define learn_load                 LEARN_NOTHING

#define RECORD(name)                                                                              \
    [[maybe_unused]] static void learn_##name##_item(struct actor *a, const struct rec_##name *m) \
    {                                                                                             \
        (void)a, (void)m;
#define MSG(code, name, served_by, sent_by, repeat)                  \
    static void learn_msg_##name(struct actor *a, struct slice body) \
    {                                                                \
        struct msg_##name decoded, *m = &decoded;                    \
        (void)a;                                                     \
        if (decode_##name(body, m) != 0)                             \
            return;
#define FIELD(type, name, since) learn_##type(a, #name, &m->name);
#define LIST(record, name, since)                                                   \
    {                                                                               \
        struct rec_##record item;                                                   \
        struct slice at = m->name.raw;                                              \
        for (unsigned i = 0; i < ITEMS_MAX && rec_##record##_next(&at, &item); i++) \
            learn_##record##_item(a, &item);                                        \
    }
#define END(name) }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

/* ---- values ---- */

static uint64_t odd_number(void)
{
    if (chance(200))
        return prng_next(&world.prng);
    return (chance(200)
                ? 0
                : UINT64_C(1) << (chance(500) ? ONE_OF(12, 26, 31, 32, 48, 62, 63) : below(64))) +
           below(3) - 1;
}

static uint64_t pick_number(struct actor *a, const char *field)
{
    uint64_t value;
    if (chance(odd_rate))
        return odd_number();
    if (is(field, "session"))
        return a->session;
    if (is(field, "mode"))
        return ONE_OF(0, 0, 0, S_IFREG, S_IFIFO, S_IFCHR) | (chance(800) ? 0777 : below(010000));
    if (is(field, "flags") || is(field, "valid"))
        return chance(700) ? below(4) : below(1024) & below(1024);
    if (is_put && is(field, "number")) { /* skipped ones and used ones, too */
        a->number += a->number != 0 ? 2 : 0;
        return (a->root >> EXPORT_SHIFT << EXPORT_SHIFT) | (a->number - 1 - below(4));
    }
    if (is_put && is(field, "layout") && chance(800))
        return 1 + below(3);
    if (is(field, "kind") || is(field, "count_max") || is(field, "copies") || is(field, "layout"))
        return 1 + below(4);
    if (is(field, "bytes_max"))
        return below(20000);
    if (is(field, "offset") || is(field, "length") || is(field, "size") || is(field, "size_min"))
        return below(4) * BLOCK_SIZE + (chance(700) ? 0 : below(BLOCK_SIZE));
    if (is(field, "op"))
        return chance(950) ? prng_next(&world.prng) : below(4);
    if (is(field, "number") && a->number != 0 && (depth > 0 || chance(100))) {
        value = (a->root >> EXPORT_SHIFT << EXPORT_SHIFT) | a->number++;
        values_note("inode", value);
        return value;
    }
    if (is(field, "private_from"))
        return chance(100) ? a->number : 0;
    if (is(field, "number") || is(field, "if_epoch") || is(field, "if_seq") ||
        is(field, "known_length"))
        return chance(odd_rate) && recall(field, &value) ? value : 0;
    if (!is(field, "index") && !is(field, "first") && chance(700) && recall(field, &value))
        return value;
    return chance(400) ? 0 : below(4);
}

static uint64_t pick_inode(struct actor *a, const char *field)
{
    uint64_t value = a->root;
    if (chance(odd_rate / 2))
        return chance(500) ? odd_number() : below(100);
    if (chance(odd_rate / 2))
        return a->root + below(1 << 20);
    if (depth > 0 && a->number != 0 &&
        chance(900)) /* a change of a meta_many names private inodes */
        return is(pool_name(field), "parent") && chance(500)
                   ? a->root
                   : (a->root >> EXPORT_SHIFT << EXPORT_SHIFT) | (a->number - 1 - below(2));
    if (is(pool_name(field), "parent") ? chance(300) : chance(950))
        (void)recall(chance(odd_rate) ? "inode" : field, &value);
    return value;
}

static struct slice noise(size_t size)
{
    static uint8_t bytes[2 * NOISE_SIZE];
    static bool is_filled;
    for (size_t i = 0; !is_filled && i < sizeof bytes; i++)
        bytes[i] = (uint8_t)prng_next(&world.prng);
    is_filled = true;
    return slice_of(bytes + below(NOISE_SIZE), size);
}

static struct slice pick_str(struct actor *a, const char *field)
{
    static const char *const odd[] = {"",
                                      ".",
                                      "..",
                                      "a/b",
                                      "/",
                                      "../../x",
                                      "%n%s%s",
                                      "\033[2J",
                                      "-1",
                                      "18446744073709551616",
                                      "forever",
                                      "127.0.0.1:1",
                                      "system.posix_acl_access",
                                      "system.posix_acl_default",
                                      "security.capability",
                                      "trusted.x",
                                      "user.cairn.replicas",
                                      "trash_keep",
                                      "down_out",
                                      "background_bandwidth"};
    static const char *const usual[] = {"a", "b", "c",      "d",      "e", "f",
                                        "g", "h", "user.a", "user.b", "1", "10s"};
    static char letters[UINT16_MAX];
    (void)a, (void)field;
    if (chance(3 * odd_rate))
        return slice_str(odd[below(sizeof odd / sizeof odd[0])]);
    if (!chance(2 * odd_rate))
        return slice_str(usual[below(sizeof usual / sizeof usual[0])]);
    size_t size = chance(700) ? below(300) : ONE_OF(63, 64, 255, 256, 4095, 4096, UINT16_MAX);
    return chance(500) ? noise(size) : slice_of(memset(letters, 'x', size), size);
}

/* Nearly an ACL, in the kernel's form. */
static struct slice some_acl(void)
{
    static const uint16_t tags[] = {1, 2, 4, 8, 0x10, 0x20};
    static uint8_t acl[4 + 8 * 6];
    size_t size = 4;
    store_u32(acl, 2);
    for (unsigned i = 0; i < 6; i++) {
        if (chance(100))
            continue;
        store_u16(acl + size, chance(odd_rate) ? (uint16_t)odd_number() : tags[i]);
        store_u16(acl + size + 2, (uint16_t)(chance(odd_rate) ? odd_number() : below(8)));
        store_u32(acl + size + 4, tags[i] & 0xa ? (uint32_t)below(4) : UINT32_MAX);
        size += 8;
    }
    return slice_of(acl, size);
}

static struct slice pick_blob(struct actor *a, const char *field)
{
    (void)a, (void)field;
    if (chance(300))
        return some_acl();
    return noise(chance(odd_rate) ? ONE_OF(4095, 65536, 65537, NOISE_SIZE)
                 : chance(300)    ? 0
                                  : below(40));
}

static struct uuid pick_uuid(struct actor *a, const char *field)
{
    if (is(field, "owner") && !chance(odd_rate))
        return a->key.client;
    return chance(odd_rate) ? (struct uuid){0} : chance(500) ? key_client_make() : uuid_make();
}

static struct wire_caller pick_caller(struct actor *a, const char *field)
{
    enum { WINDOW = 64, RARELY = 2 };
    struct wire_caller c = actor_caller(a);
    (void)field;
    c.lowest_unanswered = c.sequence > WINDOW ? c.sequence - WINDOW : 0;
    if (chance(odd_rate))
        c.sequence = chance(900) ? c.sequence - below(WINDOW) : odd_number();
    if (chance(RARELY))
        c.lowest_unanswered = odd_number();
    if (chance(odd_rate / 4))
        c.session = chance(500) ? below(a->session + 2) : odd_number();
    c.uid = (uint32_t)(chance(700) ? 0 : pick_number(a, "uid"));
    c.gid = (uint32_t)pick_number(a, "gid");
    c.groups = chance(odd_rate) ? pick_blob(a, "groups") : noise(4 * below(3));
    c.flags = (uint8_t)(chance(odd_rate) ? odd_number() : below(8));
    return c;
}

static struct chunk_id pick_chunk(struct actor *a, const char *field)
{
    static struct chunk_id recent[16]; /* so that requests meet at a chunk */
    struct chunk_id *id = &recent[below(16)];
    (void)field;
    if (id->inode == 0 || chance(50) || export_of(id->inode) != export_of(a->root))
        *id = (struct chunk_id){pick_inode(a, "inode"), (uint32_t)pick_number(a, "index"),
                                (uint32_t)pick_number(a, "generation")};
    return *id;
}

static struct wire_shardref pick_shardref(struct actor *a, const char *field)
{
    (void)field;
    return (struct wire_shardref){(uint8_t)pick_number(a, "layout"),
                                  (uint32_t)pick_number(a, "shard"), pick_number(a, "epoch")};
}

/* Mostly a warm chunk, and else mostly a valid cold one. */
static struct cold pick_cold(struct actor *a, const char *field)
{
    (void)field;
    if (below(4) != 0)
        return (struct cold){0};
    return (struct cold){layout_of_code(CLASS_DEFAULT, 2, 1 + (unsigned)below(3)),
                         (uint8_t)below(4),
                         below(2) ? COLD_BYTES_MIN : (uint32_t)pick_number(a, "length"),
                         (uint32_t)below(4), pick_number(a, "seq")};
}

#define pick_u8(a, field)  (uint8_t) pick_number(a, field)
#define pick_u16(a, field) (uint16_t) pick_number(a, field)
#define pick_u32(a, field) (uint32_t) pick_number(a, field)
#define pick_u64           pick_number
#define pick_i64(a, field) (int64_t) pick_number(a, field)
#define pick_session       pick_number
#define PICK_NOISE(type)                                                             \
    *(const wire_##type *)memcpy(&(wire_##type){0}, noise(sizeof(wire_##type)).data, \
                                 sizeof(wire_##type))
#define pick_attr(a, field)    PICK_NOISE(attr)
#define pick_figures(a, field) PICK_NOISE(figures)
#define pick_latency(a, field) PICK_NOISE(latency)
#define pick_load(a, field)    PICK_NOISE(load)

/* ---- messages ---- */

/* A change of a meta_many is a message in turn. */
static void put_change(struct actor *a, struct bytes *out)
{
    struct bytes body = {0};
    uint16_t code =
        (uint16_t)ONE_OF(MSG_meta_create, MSG_meta_create, MSG_meta_mkdir, MSG_meta_symlink,
                         MSG_meta_commit, MSG_meta_setattr, MSG_meta_unlink, MSG_meta_rmdir,
                         MSG_meta_rename, MSG_meta_link, MSG_meta_set_xattr);
    if (chance(odd_rate / 4))
        code = msg_next_code((uint16_t)below(MSG_quota_list));
    values_make(a, code, &body);
    put_rec_change(out, &(struct rec_change){.code = code,
                                             .time_ns = pick_i64(a, "time_ns"),
                                             .body = bytes_slice(&body)});
    bytes_release(&body);
}

/* `raw` gets the items. */
static struct wire_list pick_list(struct actor *a, const char *record,
                                  void (*put)(struct actor *, struct bytes *), struct bytes *raw)
{
    enum { RAW_MAX = 1 << 20 };
    uint32_t count = chance(odd_rate / 6) ? (uint32_t)ONE_OF(128, 129, 1024, 1025, 20000)
                                          : (uint32_t)below(ITEMS_MAX);
    struct wire_list list = {0};
    depth++;
    for (; list.count < count && raw->size < RAW_MAX && depth <= 2; list.count++)
        (is(record, "change") && !chance(odd_rate / 4) ? put_change : put)(a, raw);
    depth--;
    list.raw = bytes_slice(raw);
    return list;
}

enum { LISTS_MAX = 8 };

static void release_lists(struct bytes lists[LISTS_MAX])
{
    for (unsigned i = 0; i < LISTS_MAX; i++)
        bytes_release(&lists[i]);
}

#define BEGIN(type, encode)                                   \
    type m = {0};                                             \
    void (*const put)(struct bytes *, const type *) = encode; \
    struct bytes lists[LISTS_MAX] = {0}, *list = lists;       \
    (void)a, (void)list;
#define RECORD(name)                                                                    \
    [[maybe_unused]] static void make_##name##_item(struct actor *a, struct bytes *out) \
    {                                                                                   \
        BEGIN(struct rec_##name, put_rec_##name)
#define MSG(code, name, served_by, sent_by, repeat)                 \
    static void make_msg_##name(struct actor *a, struct bytes *out) \
    {                                                               \
        BEGIN(struct msg_##name, encode_##name)
#define FIELD(type, name, since)  m.name = pick_##type(a, #name);
#define LIST(record, name, since) m.name = pick_list(a, #record, make_##record##_item, list++);
#define END(name)         \
    put(out, &m);         \
    release_lists(lists); \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

static const struct kind {
    void (*make)(struct actor *a, struct bytes *out);
    void (*learn)(struct actor *a, struct slice body);
} kinds[] = {
#define RECORD(name)
#define MSG(code, name, served_by, sent_by, repeat) [code] = {make_msg_##name, learn_msg_##name},
#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)
#include "common/wire/messages.tbl"
};

void values_make(struct actor *a, uint16_t code, struct bytes *out)
{
    if (depth == 0)
        odd_rate = (unsigned)ONE_OF(0, 0, 20, 60, 200);
    is_put = code == MSG_meta_put;
    kinds[code].make(a, out);
}

void values_learn(struct actor *a, uint16_t code, struct slice body)
{
    kinds[code].learn(a, body);
}
