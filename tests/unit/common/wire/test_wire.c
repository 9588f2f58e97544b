/* Every message of the table: round trip, truncation, garbage; frames; the golden dump. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/prng.h"
#include "common/wire/codec.h"
#include "common/wire/frame.h"
#include "common/wire/prim.h"
#include "tests/lib/tap.h"
#include "tests/unit/common/wire/levels.h"

/* ---- random values of every field type ---- */

static struct prng chance;
static uint8_t pool[1024];

static struct slice some_bytes(size_t max)
{
    return slice_of(pool, prng_below(&chance, max + 1));
}

#define make_u8()  (uint8_t) prng_next(&chance)
#define make_u16() (uint16_t) prng_next(&chance)
#define make_u32() (uint32_t) prng_next(&chance)
static uint64_t make_u64(void)
{
    return prng_next(&chance);
}
static uint64_t make_session(void)
{
    return make_u64();
}
static uint64_t make_inode(void)
{
    return make_u64();
}
static int64_t make_i64(void)
{
    return (int64_t)prng_next(&chance);
}
static struct uuid make_uuid(void)
{
    struct uuid u;
    memcpy(u.bytes, pool, sizeof u.bytes);
    return u;
}
static struct slice make_str(void)
{
    return some_bytes(200);
}
static struct slice make_blob(void)
{
    return some_bytes(sizeof pool);
}
static struct chunk_id make_chunk(void)
{
    return (struct chunk_id){make_u64(), make_u32(), make_u32()};
}
static struct wire_caller make_caller(void)
{
    struct wire_caller c = {.session = make_u64()};
    c.sequence = make_u64();
    c.lowest_unanswered = make_u64();
    c.uid = make_u32();
    c.gid = make_u32();
    c.groups = slice_of(pool, 4 * prng_below(&chance, 9));
    c.flags = make_u8();
    return c;
}
static struct wire_attr make_attr(void)
{
    struct wire_attr a = {.inode = make_u64(), .mode = make_u32(), .size = make_u64()};
    a.mtime_ns = make_i64();
    a.layout = make_u8();
    a.restores = make_u32();
    a.quota = make_u64();
    return a;
}
static struct cold make_cold(void)
{
    uint8_t layout = make_u8();
    return layout ? (struct cold){layout, make_u8(), make_u32(), make_u32(), make_u64()}
                  : (struct cold){0};
}

static struct wire_shardref make_shardref(void)
{
    return (struct wire_shardref){make_u8(), make_u32(), make_u64()};
}
static struct wire_figures make_figures(void)
{
    return (struct wire_figures){.bytes_total = make_u64(), .blocks_repaired = make_u64()};
}
static struct wire_latency make_latency(void)
{
    return (struct wire_latency){{make_u64(), [LATENCY_BUCKETS - 1] = make_u64()}, make_u64()};
}
static struct wire_load make_load(void)
{
    return (struct wire_load){make_u64(), make_u64(), make_u64(), make_latency()};
}

/* ---- one maker per record and message: first what they are called, then how they are filled ----
 */

#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)
#define MSG(code, name, served_by, sent_by, repeat)
#define RECORD(name)                                   \
    static void fill_rec_##name(struct rec_##name *m); \
    static struct rec_##name make_##name(void)         \
    {                                                  \
        struct rec_##name m;                           \
        memset(&m, 0, sizeof m);                       \
        fill_rec_##name(&m);                           \
        return m;                                      \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#define RECORD(name)
#define MSG(code, name, served_by, sent_by, repeat)    \
    static void fill_msg_##name(struct msg_##name *m); \
    static void sample_##name(struct bytes *out)       \
    {                                                  \
        struct msg_##name m;                           \
        memset(&m, 0, sizeof m);                       \
        fill_msg_##name(&m);                           \
        encode_##name(out, &m);                        \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

#define RECORD(name)                                  \
    static void fill_rec_##name(struct rec_##name *m) \
    {
#define MSG(code, name, served_by, sent_by, repeat)   \
    static void fill_msg_##name(struct msg_##name *m) \
    {
#define FIELD(type, name, since) m->name = make_##type();
#define LIST(record, name, since)               \
    static struct rec_##record name##_items[3]; \
    for (int i = 0; i < 3; i++)                 \
        name##_items[i] = make_##record();      \
    m->name = (struct wire_list){.count = (uint32_t)prng_below(&chance, 4), .items = name##_items};
#define END(name)     \
    m->no_field_ = 0; \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

static const struct {
    uint16_t code;
    void (*sample)(struct bytes *out);
} samples[] = {
#define RECORD(name)
#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)
#define MSG(code, name, served_by, sent_by, repeat) {code, sample_##name},
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END
};
enum { SAMPLE_COUNT = sizeof samples / sizeof samples[0] };

static void setup(void)
{
    const char *text = getenv("SEED");
    uint64_t seed = text ? strtoull(text, NULL, 10) : 1;
    printf("# wire seed=%llu\n", (unsigned long long)seed);
    prng_init(&chance, seed);
    for (size_t i = 0; i < sizeof pool; i++)
        pool[i] = (uint8_t)prng_next(&chance);
}

/* encode(decode(x)) equals x for random values of every message. */
static void every_message_round_trips(void)
{
    struct bytes first = {0}, second = {0};
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        for (int round = 0; round < 30; round++) {
            bytes_clear(&first);
            bytes_clear(&second);
            samples[i].sample(&first);
            CU_ASSERT(is_known(msg_reencode(samples[i].code, bytes_slice(&first), &second)));
            CU_ASSERT(slice_equal(bytes_slice(&first), bytes_slice(&second)));
        }
    }
    bytes_release(&first);
    bytes_release(&second);
}

/* Every truncation of every message is refused, but between two fields of its tail. An appended
 * byte is a field of a later level. */
static void every_truncation_is_refused(void)
{
    struct bytes body = {0};
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        bytes_clear(&body);
        samples[i].sample(&body);
        bool may_end_early = has_tail(samples[i].code);
        for (size_t size = 0; size < body.size; size++) {
            uint8_t *exact = malloc(size ? size : 1); /* so that ASan sees a read beyond the end */
            memcpy(exact, body.data, size);
            int level = msg_level(samples[i].code, slice_of(exact, size));
            CU_ASSERT(level == -ERR_PROTOCOL || (may_end_early && is_known(level)));
            free(exact);
        }
        bytes_append(&body, "x", 1);
        CU_ASSERT(may_end_early ||
                  msg_level(samples[i].code, bytes_slice(&body)) == WIRE_LEVEL_UNKNOWN);
    }
    bytes_release(&body);
}

/* Random bytes and flipped bits never crash a decoder, and what is accepted encodes to the same
 * (R26). */
static void garbage_is_survived(void)
{
    struct bytes body = {0}, again = {0};
    for (int round = 0; round < 40000; round++) {
        size_t i = prng_below(&chance, SAMPLE_COUNT);
        bytes_clear(&body);
        bytes_clear(&again);
        samples[i].sample(&body);
        for (int flips = 0; body.size && flips < 3; flips++)
            body.data[prng_below(&chance, body.size)] ^= (uint8_t)(1u << prng_below(&chance, 8));
        if (msg_reencode(samples[i].code, bytes_slice(&body), &again) == 1)
            CU_ASSERT(slice_equal(bytes_slice(&body), bytes_slice(&again)));
    }
    bytes_release(&body);
    bytes_release(&again);
}

/* ---- tails: one record as three releases know it ---- */

struct sample {
    uint32_t first;
    uint64_t second;    /* since level 2 */
    struct slice third; /* since level 3 */
};

static void put_sample(struct bytes *out, const struct sample *v, unsigned release, bool is_record)
{
    struct tail_out tail = {0};
    WIRE_PUT(u32, v->first, 1)
    if (release >= 2) {
        WIRE_PUT(u64, v->second, 2)
    }
    if (release >= 3) {
        WIRE_PUT(str, v->third, 3)
    }
    (is_record ? tail_put_end_record : tail_put_end_message)(out, &tail);
}

static bool get_sample(struct wire_in *in, struct sample *ret, unsigned release, bool is_record)
{
    struct tail_in tail = {.is_record = is_record};
    *ret = (struct sample){0};
    WIRE_GET(u32, ret->first, 1)
    if (release >= 2) {
        WIRE_GET(u64, ret->second, 2)
    }
    if (release >= 3) {
        WIRE_GET(str, ret->third, 3)
    }
    return tail_get_end(in, &tail);
}

static void read_by_each_release(const struct sample *v, unsigned level, bool is_record)
{
    struct bytes body = {0}, older = {0};
    put_sample(&body, v, 3, is_record);
    put_sample(&older, v, level, is_record);
    CU_ASSERT(slice_equal(bytes_slice(&body), bytes_slice(&older))); /* unused: no byte */
    size_t size = body.size;
    if (is_record)
        put_u8(&body, 77); /* what follows it */
    for (unsigned release = 1; release <= 3; release++) {
        struct wire_in in = wire_in_of(bytes_slice(&body));
        struct sample got;
        CU_ASSERT_FATAL(get_sample(&in, &got, release, is_record));
        CU_ASSERT(in.at == body.data + size && in.end == body.data + body.size);
        CU_ASSERT_EQUAL(in.level, release < level ? WIRE_LEVEL_UNKNOWN : level);
        CU_ASSERT(got.first == v->first && got.second == (release >= 2 ? v->second : 0));
        CU_ASSERT_EQUAL(got.third.size, release >= 3 ? v->third.size : 0);
    }
    for (size_t part = 0; is_record && part < size; part++) {
        struct wire_in in = wire_in_of(slice_of(body.data, part));
        CU_ASSERT_FALSE(get_sample(&in, &(struct sample){0}, 3, true));
    }
    bytes_release(&body);
    bytes_release(&older);
}

/* Each release reads what each other one writes, and knows whether it has understood all. */
static void later_fields_are_optional(void)
{
    for (int is_record = 0; is_record < 2; is_record++) {
        read_by_each_release(&(struct sample){0}, 1, is_record);
        read_by_each_release(&(struct sample){.first = 1, .second = 2}, 2, is_record);
        for (size_t size = 240; size < 260; size++) /* around the longest short tail */
            read_by_each_release(
                &(struct sample){.second = size % 2, .third = slice_of(pool, size)}, 3, is_record);
    }
}

/* A newer sender has appended a field to a record in a list, and one to the attributes in it. */
static void lists_skip_unknown_fields(void)
{
    struct bytes raw = {0}, body = {0};
    struct msg_meta_readdir_r list;
    struct rec_dirent entry;
    put_rec_dirent(&raw, &(struct rec_dirent){.cookie = 1, .attr.inode = 10});
    raw.size -= 2;     /* the two empty tails */
    put_u8(&raw, 100); /* more than the known fields of the attributes take */
    bytes_append(&raw, pool, 100);
    bytes_append(&raw, "\2de", 3);
    put_rec_dirent(&raw, &(struct rec_dirent){.cookie = 2, .attr.inode = 20});
    encode_meta_readdir_r(
        &body, &(struct msg_meta_readdir_r){.entries = {.count = 2, .raw = bytes_slice(&raw)}});
    CU_ASSERT_EQUAL(msg_level(MSG_meta_readdir_r, bytes_slice(&body)), WIRE_LEVEL_UNKNOWN);
    CU_ASSERT_EQUAL_FATAL(decode_meta_readdir_r(bytes_slice(&body), &list), 0);
    for (uint64_t i = 1; i <= 2; i++)
        CU_ASSERT(rec_dirent_next(&list.entries.raw, &entry) && entry.cookie == i &&
                  entry.attr.inode == 10 * i);
    bytes_release(&raw);
    bytes_release(&body);
}

/* Codes ascend (the look-up is a binary search) and all have names. */
static void table_is_in_order(void)
{
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        if (i > 0)
            CU_ASSERT(samples[i - 1].code < samples[i].code);
        CU_ASSERT_PTR_NOT_NULL(msg_name(samples[i].code));
    }
    CU_ASSERT_PTR_NULL(msg_name(0xfff0));
    CU_ASSERT_EQUAL(msg_level(0xfff0, slice_of("", 0)), -ERR_NOT_SUPPORTED);
}

/* The words of the table as they are written there. */
static const struct {
    uint16_t code;
    const char *served_by, *sent_by, *fields;
} words[] = {
#define RECORD(name) \
    {                \
        0, "", "NOBODY", ""
#define MSG(code, name, served_by, sent_by, repeat) \
    {                                               \
        code, #served_by, #sent_by, ""
#define FIELD(type, name, since)  #type "." #name " "
#define LIST(record, name, since) "list "
#define END(name) \
    }             \
    ,
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END
};
enum { WORD_COUNT = sizeof words / sizeof words[0] };

/* S8: each request has its senders, and nobody may ask with an answer or an entry of the log. */
static void each_role_sends_its_own(void)
{
    static const struct {
        const char *word;
        bool client, admin, meta, chunk;
    } senders[] = {
        {"ANY", true, true, true, true},      {"CLIENT", true, false, false, false},
        {"ADMIN", false, true, false, false}, {"USER", true, true, false, false},
        {"CHUNK", false, false, false, true}, {"WRITER", true, false, false, true},
        {"META", false, false, true, false},  {"NOBODY", false, false, false, false},
        {"COPIER", false, true, true, false},
    };
    for (size_t i = 0; i < WORD_COUNT; i++) {
        uint16_t code = words[i].code;
        size_t s = 0;
        while (strcmp(senders[s].word, words[i].sent_by) != 0)
            s++;
        CU_ASSERT_EQUAL(msg_may_send(code, ROLE_CLIENT), senders[s].client);
        CU_ASSERT_EQUAL(msg_may_send(code, ROLE_ADMIN), senders[s].admin);
        CU_ASSERT_EQUAL(msg_may_send(code, ROLE_META), senders[s].meta);
        CU_ASSERT_EQUAL(msg_may_send(code, ROLE_CHUNK), senders[s].chunk);
        CU_ASSERT_FALSE(msg_may_send(code, 0) || msg_may_send(code, ROLE_CHUNK + 1));
        bool is_request = code != 0 && strcmp(words[i].served_by, "REPLY") != 0 &&
                          strcmp(words[i].served_by, "LOG") != 0;
        CU_ASSERT_EQUAL(is_request, strcmp(words[i].sent_by, "NOBODY") != 0);
    }
}

/* S9: where a request names the session it is made in, that is the first thing in it. */
static void sessions_come_first(void)
{
    for (size_t i = 0; i < WORD_COUNT; i++) {
        const char *fields = words[i].fields;
        bool is_first = strncmp(fields, "session.", 8) == 0 || strncmp(fields, "caller.", 7) == 0;
        CU_ASSERT_EQUAL(msg_names_session(words[i].code), is_first);
        CU_ASSERT_PTR_NULL(strstr(fields, " session."));
        CU_ASSERT_PTR_NULL(strstr(fields, " caller."));
        if (strcmp(words[i].served_by, "META") == 0)
            CU_ASSERT_PTR_NULL(strstr(fields, "u64.session"));
    }
}

/* S20: as user and in each group; others stay who they are, and a part of a caller is left alone.
 */
static void root_becomes_nobody(void)
{
    static const uint8_t groups[] = {7, 0, 0, 0, 0, 0, 0, 0}, after[] = {7, 0, 0, 0, 0xfe, 0xff};
    struct bytes body = {0};
    struct msg_meta_lookup m;
    for (uint32_t uid = 0; uid < 2; uid++) {
        bytes_clear(&body);
        encode_meta_lookup(&body,
                           &(struct msg_meta_lookup){.caller = {.uid = uid,
                                                                .groups = slice_of(groups, 8 * uid),
                                                                .flags = CALLER_CHECKED},
                                                     .name = slice_str("x")});
        caller_squash_root(body.data, 30);
        CU_ASSERT_EQUAL(decode_meta_lookup(bytes_slice(&body), &m), 0);
        CU_ASSERT(m.caller.uid == uid && m.caller.gid == 0);
        caller_squash_root(body.data, body.size);
        CU_ASSERT_EQUAL(decode_meta_lookup(bytes_slice(&body), &m), 0);
        CU_ASSERT(m.caller.uid == (uid ? uid : 65534) && m.caller.gid == 65534);
        CU_ASSERT_EQUAL(m.caller.groups.size, 8 * uid);
        CU_ASSERT_EQUAL(m.caller.flags, 0);
        CU_ASSERT(uid == 0 || memcmp(m.caller.groups.data, after, sizeof after) == 0);
    }
    bytes_release(&body);
}

static bool is_not_seven(void *arg, uint64_t *inode)
{
    ++*(unsigned *)arg;
    if (*inode == 1)
        *inode = 100;
    return *inode != 7;
}

/* S23: what a client says about files is known for what it is, in lists, too. */
static void inodes_are_found(void)
{
    struct bytes body = {0}, out = {0};
    struct msg_meta_rename m;
    struct rec_read_time times[] = {{.inode = 5}, {.inode = 7}, {.inode = 9}};
    unsigned seen = 0;
    for (size_t i = 0; i < WORD_COUNT; i++)
        if (msg_may_send(words[i].code, ROLE_CLIENT))
            CU_ASSERT_FALSE(strstr(words[i].fields, "u64.inode") ||
                            strstr(words[i].fields, "u64.parent"));
    encode_meta_rename(
        &body, &(struct msg_meta_rename){.parent = 1, .name = slice_str("x"), .new_parent = 3});
    CU_ASSERT_EQUAL(msg_each_inode(MSG_meta_rename, bytes_slice(&body), is_not_seven, &seen, &out),
                    0);
    CU_ASSERT_EQUAL(decode_meta_rename(bytes_slice(&out), &m), 0);
    CU_ASSERT(seen == 2 && m.parent == 100 && m.new_parent == 3 &&
              slice_equal(m.name, slice_str("x")));
    bytes_clear(&body);
    encode_meta_read_times(&body,
                           &(struct msg_meta_read_times){.files = {.count = 3, .items = times}});
    CU_ASSERT_EQUAL(
        msg_each_inode(MSG_meta_read_times, bytes_slice(&body), is_not_seven, &seen, NULL),
        -ERR_REFUSED);
    CU_ASSERT_EQUAL(seen, 4);
    bytes_release(&body);
    bytes_release(&out);
}

/* A header survives its bytes; any flipped bit and any size over the limit is refused. */
static void frame_headers_are_checked(void)
{
    struct frame_header h = {.code = 7,
                             .request_id = 99,
                             .body_size = 10,
                             .payload_size = 4096,
                             .status = 3,
                             .table_version = 12,
                             .body_crc = 5};
    struct frame_header back;
    uint8_t bytes[FRAME_HEADER_SIZE];
    frame_pack(&h, bytes);
    CU_ASSERT_EQUAL(frame_unpack(bytes, &back), 0);
    CU_ASSERT(back.request_id == 99 && back.payload_size == 4096 && back.table_version == 12 &&
              back.status == 3);
    for (unsigned bit = 0; bit < FRAME_HEADER_SIZE * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        CU_ASSERT_EQUAL(frame_unpack(bytes, &back), -ERR_PROTOCOL);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    h.body_size = FRAME_BODY_MAX + 1;
    frame_pack(&h, bytes);
    CU_ASSERT_EQUAL(frame_unpack(bytes, &back), -ERR_PROTOCOL);
    h.body_size = 0;
    h.payload_size = FRAME_PAYLOAD_MAX + 1;
    frame_pack(&h, bytes);
    CU_ASSERT_EQUAL(frame_unpack(bytes, &back), -ERR_PROTOCOL);
}

static void dump(FILE *out)
{
#define RECORD(name) (void)fprintf(out, "record %s\n", #name);
#define MSG(code, name, served_by, sent_by, repeat)                                              \
    (void)fprintf(out, "0x%04x %s served_by=%s sent_by=%s repeat=%s\n", code, #name, #served_by, \
                  #sent_by, #repeat);
#define FIELD(type, name, since) (void)fprintf(out, "    %s %s since %d\n", #type, #name, since);
#define LIST(record, name, since) \
    (void)fprintf(out, "    list of %s %s since %d\n", #record, #name, since);
#define END(name)
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END
}

/* The table equals its golden dump: an edit of the protocol is seen in review. REWRITE=1 renews it.
 */
static void table_matches_the_golden_dump(void)
{
    static char expected[65536], actual[65536];
    FILE *out = fmemopen(actual, sizeof actual, "w");
    CU_ASSERT_PTR_NOT_NULL_FATAL(out);
    dump(out);
    (void)fclose(out);
    if (getenv("REWRITE")) {
        FILE *golden = fopen(GOLDEN, "w");
        CU_ASSERT_PTR_NOT_NULL_FATAL(golden);
        (void)fputs(actual, golden);
        (void)fclose(golden);
    }
    FILE *golden = fopen(GOLDEN, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(golden);
    size_t size = fread(expected, 1, sizeof expected - 1, golden);
    expected[size] = '\0';
    (void)fclose(golden);
    CU_ASSERT_STRING_EQUAL(actual, expected);
}

/* An empty payload may be NULL. Only the UBSan of clang reports NULL + 0, that of gcc does not. */
static void empty_input_may_be_null(void)
{
    struct slice nothing = slice_of(NULL, 0);
    struct wire_in in = wire_in_of(nothing);
    CU_ASSERT(in.at != NULL && in.at == in.end);
    for (uint16_t code = 0; (code = msg_next_code(code)) != 0;)
        CU_ASSERT_EQUAL(msg_level(code, nothing), msg_level(code, slice_of(pool, 0)));
    CU_ASSERT_FALSE(rec_xattr_next(&nothing, &(struct rec_xattr){0}));
    caller_squash_root(NULL, 0);
}

#define TESTS(T)                   \
    T(every_message_round_trips)   \
    T(every_truncation_is_refused) \
    T(empty_input_may_be_null)     \
    T(later_fields_are_optional)   \
    T(lists_skip_unknown_fields)   \
    T(garbage_is_survived)         \
    T(table_is_in_order)           \
    T(each_role_sends_its_own)     \
    T(sessions_come_first)         \
    T(inodes_are_found)            \
    T(root_becomes_nobody)         \
    T(frame_headers_are_checked)   \
    T(table_matches_the_golden_dump)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

int main(int argc, char **argv)
{
    CU_SuiteInfo suites[] = {{"wire", NULL, NULL, setup, NULL, tests}, CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}
