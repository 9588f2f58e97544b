/* Generates the codec of all messages from messages.tbl (codec.h). The table is a list of macro
 * calls:
 *
 * - MSG(code, name, served_by, sent_by, repeat) or RECORD(name) begins a message, or a record of
 *   a list;
 * - FIELD(type, name, since) and LIST(record, name, since) are its fields. `since` is the level
 *   that added the field;
 * - END(name) ends it.
 *
 * Each *pass* below defines these five macros, includes the table, and undefines them. So MSG
 * often opens a function, each FIELD adds a statement, and END closes it. The last pass builds
 * `rows`, in which the msg_ functions look up a code.
 *
 * On the wire, the fields follow each other without tags. A list is a count and its records.
 * Fields of levels above 1 form the *tail*, in which trailing zeros are left out, and unknown
 * fields are skipped (prim.h). A list is encoded from `items` if that is set, else from `raw`,
 * its encoded bytes. Decoding only checks the records, and sets `raw`. */
#include "common/wire/codec.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/err.h"

/* ---- pass 1: declarations of each record's encoder and skipper, which lists call ---- */

#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)
#define MSG(code, name, served_by, sent_by, repeat)
#define RECORD(name)                                                                  \
    static void put_any_##name(struct bytes *out, const void *items, uint32_t index); \
    static bool skip_##name(struct wire_in *in);
#include "common/wire/messages.tbl"
#undef FIELD
#undef LIST
#undef END
#undef MSG
#undef RECORD

/* ---- lists ---- */

typedef void put_any_fn(struct bytes *out, const void *items, uint32_t index);
typedef bool skip_fn(struct wire_in *in);

static void put_list(struct bytes *out, const struct wire_list *list, put_any_fn *put_any)
{
    CHECK(list->count <= LIST_COUNT_MAX);
    put_u32(out, list->count);
    if (list->items) {
        for (uint32_t i = 0; i < list->count; i++)
            put_any(out, list->items, i);
    } else {
        bytes_append(out, list->raw.data, list->raw.size);
    }
}

static bool get_list(struct wire_in *in, struct wire_list *ret, skip_fn *skip)
{
    uint32_t count;
    if (!get_u32(in, &count) || count > LIST_COUNT_MAX)
        return false;
    const uint8_t *start = in->at;
    for (uint32_t i = 0; i < count; i++)
        if (!skip(in))
            return false;
    *ret = (struct wire_list){.count = count, .raw = slice_of(start, (size_t)(in->at - start))};
    return true;
}

void wire_list_shorten(struct slice *body, const struct wire_list *list, uint32_t count,
                       struct slice kept)
{
    CHECK(count <= list->count && kept.size <= list->raw.size);
    uint8_t *at = (uint8_t *)(uintptr_t)list->raw.data;
    const uint8_t *rest = at + list->raw.size;
    store_u32(at - sizeof count, count);
    if (kept.size > 0)
        memcpy(at, kept.data, kept.size);
    memmove(at + kept.size, rest, (size_t)(body->data + body->size - rest));
    body->size -= list->raw.size - kept.size;
}

/* ---- pass 2: encoders of records and messages ---- */

#define RECORD(name)                                                   \
    void put_rec_##name(struct bytes *out, const struct rec_##name *m) \
    {                                                                  \
        const bool is_record = true;                                   \
        struct tail_out tail = {0};
#define MSG(code, name, served_by, sent_by, repeat)                   \
    void encode_##name(struct bytes *out, const struct msg_##name *m) \
    {                                                                 \
        const bool is_record = false;                                 \
        struct tail_out tail = {0};
#define FIELD(type, name, since) WIRE_PUT(type, m->name, since)
#define LIST(record, name, since)      \
    tail_put_field(out, &tail, since); \
    put_list(out, &m->name, put_any_##record);
#define END(name)                                                         \
    (void)m;                                                              \
    (is_record ? tail_put_end_record : tail_put_end_message)(out, &tail); \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

/* ---- pass 3: decoders; a field that the sender left out stays zero ---- */

#define RECORD(name)                                                            \
    static bool get_fields_rec_##name(struct wire_in *in, struct rec_##name *m) \
    {                                                                           \
        struct tail_in tail = {.is_record = true};
#define MSG(code, name, served_by, sent_by, repeat)                             \
    static bool get_fields_msg_##name(struct wire_in *in, struct msg_##name *m) \
    {                                                                           \
        struct tail_in tail = {.is_record = false};
#define FIELD(type, name, since) WIRE_GET(type, m->name, since)
#define LIST(record, name, since)                                                   \
    if (tail_get_field(in, &tail, since) && !get_list(in, &m->name, skip_##record)) \
        return false;
#define END(name)                   \
    m->no_field_ = 0;               \
    return tail_get_end(in, &tail); \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

/* ---- pass 4: what is public ---- */

#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)
#define RECORD(name)                                                                 \
    static void put_any_##name(struct bytes *out, const void *items, uint32_t index) \
    {                                                                                \
        put_rec_##name(out, (const struct rec_##name *)items + index);               \
    }                                                                                \
    static bool skip_##name(struct wire_in *in)                                      \
    {                                                                                \
        struct rec_##name record = {0};                                              \
        return get_fields_rec_##name(in, &record);                                   \
    }                                                                                \
    bool rec_##name##_next(struct slice *cursor, struct rec_##name *ret)             \
    {                                                                                \
        struct wire_in in = wire_in_of(*cursor);                                     \
        struct rec_##name record = {0};                                              \
        if (cursor->size == 0 || !get_fields_rec_##name(&in, &record))               \
            return false;                                                            \
        *cursor = slice_of(in.at, (size_t)(in.end - in.at));                         \
        *ret = record;                                                               \
        return true;                                                                 \
    }
#define MSG(code, name, served_by, sent_by, repeat)                      \
    int decode_##name(struct slice body, struct msg_##name *ret)         \
    {                                                                    \
        struct wire_in in = wire_in_of(body);                            \
        struct msg_##name m = {0};                                       \
        if (!get_fields_msg_##name(&in, &m))                             \
            return -ERR_PROTOCOL;                                        \
        *ret = m;                                                        \
        return 0;                                                        \
    }                                                                    \
    static void encode_any_##name(struct bytes *out, const void *fields) \
    {                                                                    \
        encode_##name(out, fields);                                      \
    }                                                                    \
    static int reencode_##name(struct slice body, struct bytes *out)     \
    {                                                                    \
        struct wire_in in = wire_in_of(body);                            \
        struct msg_##name m = {0};                                       \
        if (!get_fields_msg_##name(&in, &m))                             \
            return -ERR_PROTOCOL;                                        \
        if (out)                                                         \
            encode_##name(out, &m);                                      \
        return (int)in.level;                                            \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

/* ---- pass 5: which messages name a session ---- */

/* SESSION_x becomes the OR of these values over the field types of the message x. So it is not 0
 * exactly if the message has a session or a caller. */
enum {
    NAMES_u8 = 0,
    NAMES_u16 = 0,
    NAMES_u32 = 0,
    NAMES_u64 = 0,
    NAMES_i64 = 0,
    NAMES_uuid = 0,
    NAMES_str = 0,
    NAMES_blob = 0,
    NAMES_attr = 0,
    NAMES_chunk = 0,
    NAMES_shardref = 0,
    NAMES_cold = 0,
    NAMES_figures = 0,
    NAMES_latency = 0,
    NAMES_load = 0,
    NAMES_inode = 0,
    NAMES_session = 1,
    NAMES_caller = 2,
};

#define RECORD(name)                                enum { RECORD_SESSION_##name = 0
#define MSG(code, name, served_by, sent_by, repeat) enum { SESSION_##name = 0
#define FIELD(type, name, since)                    | NAMES_##type
#define LIST(record, name, since)
#define END(name) \
    }             \
    ;
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

/* ---- pass 6: the inodes that a message names ---- */

#define EACH_u8(field)
#define EACH_u16(field)
#define EACH_u32(field)
#define EACH_u64(field)
#define EACH_i64(field)
#define EACH_uuid(field)
#define EACH_str(field)
#define EACH_blob(field)
#define EACH_attr(field)
#define EACH_chunk(field)
#define EACH_shardref(field)
#define EACH_cold(field)
#define EACH_figures(field)
#define EACH_latency(field)
#define EACH_load(field)
#define EACH_session(field)
#define EACH_caller(field)
#define EACH_inode(field) is_good = is_good && fn(arg, &(field));

#define RECORD(name)                                                               \
    static bool each_rec_##name(struct rec_##name *m, msg_inode_fn *fn, void *arg) \
    {                                                                              \
        bool is_good = true;                                                       \
        (void)fn, (void)arg;
#define MSG(code, name, served_by, sent_by, repeat)                            \
    static bool each_##name(struct msg_##name *m, msg_inode_fn *fn, void *arg) \
    {                                                                          \
        bool is_good = true;                                                   \
        (void)fn, (void)arg;
#define FIELD(type, name, since) EACH_##type(m->name)
#define LIST(record, name, since)                                                      \
    struct slice at_##name = m->name.raw;                                              \
    for (struct rec_##record r = {0}; is_good && rec_##record##_next(&at_##name, &r);) \
        is_good = each_rec_##record(&r, fn, arg);
#define END(name)     \
    m->no_field_ = 0; \
    return is_good;   \
    }
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

#define RECORD(name)
#define MSG(code, name, served_by, sent_by, repeat)                                             \
    static int inodes_##name(struct slice body, msg_inode_fn *fn, void *arg, struct bytes *out) \
    {                                                                                           \
        struct msg_##name m;                                                                    \
        int status = decode_##name(body, &m);                                                   \
        if (status == 0 && !each_##name(&m, fn, arg))                                           \
            status = -ERR_REFUSED;                                                              \
        if (status == 0 && out)                                                                 \
            encode_##name(out, &m);                                                             \
        return status;                                                                          \
    }
#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

/* ---- pass 7: the table of messages ---- */

#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)

struct row {
    uint16_t code;
    const char *name;
    enum msg_served_by served_by;
    enum msg_sent_by sent_by;
    bool may_repeat;
    int session; /* how the message names its session: 0 or NAMES_x */
    int (*reencode)(struct slice body, struct bytes *out);
    int (*inodes)(struct slice body, msg_inode_fn *fn, void *arg, struct bytes *out);
    void (*encode)(struct bytes *out, const void *fields);
};

enum { REPEAT_SAFE = true, REPEAT_ONCE = false };

static const struct row rows[] = {
#define RECORD(name)
#define MSG(code, name, served_by, sent_by, repeat)                                              \
    {code,           #name,           SERVED_BY_##served_by, SENT_BY_##sent_by, REPEAT_##repeat, \
     SESSION_##name, reencode_##name, inodes_##name,         encode_any_##name},
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END
};

enum { ROW_COUNT = sizeof rows / sizeof rows[0] };

/* Binary search: the rows are in ascending order of codes, which a test checks. */
static const struct row *row_of(uint16_t code)
{
    unsigned low = 0, high = ROW_COUNT;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (rows[middle].code == code)
            return &rows[middle];
        if (rows[middle].code < code)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

const char *msg_name(uint16_t code)
{
    const struct row *row = row_of(code);
    return row ? row->name : NULL;
}

bool msg_is_known(uint16_t code)
{
    return row_of(code) != NULL;
}

enum msg_served_by msg_served_by(uint16_t code)
{
    const struct row *row = row_of(code);
    return row ? row->served_by : SERVED_BY_REPLY;
}

bool msg_may_repeat(uint16_t code)
{
    const struct row *row = row_of(code);
    return row && row->may_repeat;
}

const char *wire_role_name(unsigned role)
{
    static const char *const names[] = {[ROLE_CLIENT] = "client",
                                        [ROLE_ADMIN] = "tool",
                                        [ROLE_META] = "metaserver",
                                        [ROLE_CHUNK] = "chunkserver"};
    return role >= ROLE_CLIENT && role <= ROLE_CHUNK ? names[role] : "stranger";
}

bool msg_may_send(uint16_t code, unsigned role)
{
    const struct row *row = row_of(code);
    return row && role <= ROLE_CHUNK && (row->sent_by & 1u << role) != 0;
}

bool msg_names_session(uint16_t code)
{
    const struct row *row = row_of(code);
    return row && row->session != 0;
}

bool msg_has_caller(uint16_t code)
{
    const struct row *row = row_of(code);
    return row && row->session == NAMES_caller;
}

uint32_t msg_change_crc(struct slice body)
{
    enum { NUMBERS_SIZE = 3 * sizeof(uint64_t) }; /* session, sequence and lowest_unanswered */
    CHECK(body.size >= NUMBERS_SIZE);
    return checksum_crc32(0, body.data + NUMBERS_SIZE, body.size - NUMBERS_SIZE);
}

void message_encode(struct bytes *out, struct wire_message message)
{
    const struct row *row = row_of(message.code);
    CHECK(row != NULL);
    row->encode(out, message.fields);
}

int msg_reencode(uint16_t code, struct slice body, struct bytes *out)
{
    const struct row *row = row_of(code);
    return row ? row->reencode(body, out) : -ERR_NOT_SUPPORTED;
}

int msg_each_inode(uint16_t code, struct slice body, msg_inode_fn *fn, void *arg, struct bytes *out)
{
    const struct row *row = row_of(code);
    return row ? row->inodes(body, fn, arg, out) : -ERR_NOT_SUPPORTED;
}

struct slice msg_changes(uint16_t code, struct slice body)
{
    struct msg_meta_many many;
    bool has_some = code == MSG_meta_many && decode_meta_many(body, &many) == 0;
    return has_some ? many.changes.raw : slice_of("", 0);
}

int msg_level(uint16_t code, struct slice body)
{
    return msg_reencode(code, body, NULL);
}

uint16_t msg_next_code(uint16_t code)
{
    for (unsigned i = 0; i < ROW_COUNT; i++)
        if (rows[i].code > code)
            return rows[i].code;
    return 0;
}
