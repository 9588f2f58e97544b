/* Structs, codec and names of every message, generated from messages.tbl. Pure; any thread.
 *
 *   struct msg_NAME                          the decoded message
 *   void encode_NAME(out, const msg *)       appends the body
 *   int decode_NAME(body, ret_msg)           0 or -ERR_PROTOCOL; strings and lists borrow the body
 *   struct rec_NAME, rec_NAME_next           records of lists */
#ifndef CAIRN_WIRE_CODEC_H
#define CAIRN_WIRE_CODEC_H

#include "common/wire/prim.h"

#define RECORD(name)                                struct rec_##name {
#define MSG(code, name, served_by, sent_by, repeat) struct msg_##name {
#define FIELD(type, name, since)                    wire_##type name;
#define LIST(record, name, since)                   struct wire_list name;
#define END(name)   \
    char no_field_; \
    }               \
    ;
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

enum msg_code {
#define RECORD(name)
#define MSG(code, name, served_by, sent_by, repeat) MSG_##name = code,
#define FIELD(type, name, since)
#define LIST(record, name, since)
#define END(name)
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
};

/* Walks a decoded list: `*cursor` starts as list->raw; false at the end. */
#define RECORD(name)                                                      \
    bool rec_##name##_next(struct slice *cursor, struct rec_##name *ret); \
    void put_rec_##name(struct bytes *out, const struct rec_##name *record);
#define MSG(code, name, served_by, sent_by, repeat)                    \
    void encode_##name(struct bytes *out, const struct msg_##name *m); \
    int decode_##name(struct slice body, struct msg_##name *ret);
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END

/* A message to send: its code and its struct, which cannot disagree. It borrows the struct. That of
 * MESSAGE lives until the end of the enclosing block. */
struct wire_message {
    uint16_t code;
    const void *fields;
};
#define MESSAGE_OF(name, pointer) \
    ((struct wire_message){MSG_##name, (const struct msg_##name *){pointer}})
#define MESSAGE(name, ...) MESSAGE_OF(name, (&(struct msg_##name){.no_field_ = 0, __VA_ARGS__}))
void message_encode(struct bytes *out, struct wire_message message); /* appends the body */

enum msg_served_by {
    SERVED_BY_ANY,
    SERVED_BY_META,
    SERVED_BY_CHUNK,
    SERVED_BY_RAFT,
    SERVED_BY_REPLY,
    SERVED_BY_LOG
};

/* The roles that may send a message, one bit each. */
enum msg_sent_by {
    SENT_BY_NOBODY = 0,
    SENT_BY_CLIENT = 1 << ROLE_CLIENT,
    SENT_BY_ADMIN = 1 << ROLE_ADMIN,
    SENT_BY_META = 1 << ROLE_META,
    SENT_BY_CHUNK = 1 << ROLE_CHUNK,
    SENT_BY_USER = SENT_BY_CLIENT | SENT_BY_ADMIN,
    SENT_BY_WRITER = SENT_BY_CLIENT | SENT_BY_CHUNK,
    SENT_BY_COPIER = SENT_BY_META | SENT_BY_ADMIN,
    SENT_BY_ANY = SENT_BY_USER | SENT_BY_META | SENT_BY_CHUNK,
};

/* The columns of messages.tbl. An unknown code gives NULL, false or SERVED_BY_REPLY. */
const char *msg_name(uint16_t code);
bool msg_is_known(uint16_t code);
enum msg_served_by msg_served_by(uint16_t code);
bool msg_may_repeat(uint16_t code);
/* "client", "tool", "metaserver", "chunkserver", for people. */
const char *wire_role_name(unsigned role);
/* True if a peer with this enum wire_role may send the message. Without this check a client could
 * send what only servers may, such as a chain's write (S8). */
bool msg_may_send(uint16_t code, unsigned role);
/* True if the request is made in a session. Its first field is then a session or a caller, so its
 * body begins with the session's number. The leader checks that the sender owns it (S9). */
bool msg_names_session(uint16_t code);
bool msg_has_caller(uint16_t code); /* the first field is a caller */
/* For the body of such a message: the CRC of all that stays the same when it is sent again. */
uint32_t msg_change_crc(struct slice body);
/* The level that a program needs to understand all of the message: 1 or more. WIRE_LEVEL_UNKNOWN
 * when it has fields that this program does not know. -ERR_PROTOCOL when it cannot be decoded,
 * -ERR_NOT_SUPPORTED for an unknown code. */
int msg_level(uint16_t code, struct slice body);
/* Decodes and encodes again into `out`: for round-trip tests and fuzzing. Returns as msg_level. */
int msg_reencode(uint16_t code, struct slice body, struct bytes *out);
/* Leaves only the `count` records in `kept` of a list of level 1 that was decoded from `body`. It
 * changes the body in place, so the caller must own that. The message keeps its sender's level, and
 * cannot grow. `list` is then stale. */
void wire_list_shorten(struct slice *body, const struct wire_list *list, uint32_t count,
                       struct slice kept);

/* Calls `fn` for each inode number in the message, also in its lists. Returns -ERR_REFUSED if `fn`
 * returns false. `fn` may change the numbers outside lists; the changed message is appended to
 * `out`, which may be NULL. */
typedef bool msg_inode_fn(void *arg, uint64_t *inode);
int msg_each_inode(uint16_t code, struct slice body, msg_inode_fn *fn, void *arg,
                   struct bytes *out);
/* The changes in a meta_many, for rec_change_next; in other messages there are none. */
struct slice msg_changes(uint16_t code, struct slice body);
/* Iterates over all codes: pass 0 first; 0 at the end. */
uint16_t msg_next_code(uint16_t code);

/* The chunk that a slot of this file names. */
static inline struct chunk_id slot_chunk(uint64_t inode, const struct rec_chunk_slot *slot)
{
    return (struct chunk_id){slot->origin ? slot->origin : inode, slot->index, slot->generation};
}

static inline struct packed slot_packed(const struct rec_chunk_slot *slot)
{
    return (struct packed){slot->bundle, slot->bundle_index, slot->bundle_block,
                           slot->packed_length, slot->bundle_layout};
}

static inline bool copy_task_makes_single(const struct rec_copy_task *t)
{
    return t->member.generation != 0;
}

/* The chunk that the task writes, or of which it makes a part. */
static inline struct chunk_id copy_task_new_id(const struct rec_copy_task *t)
{
    if (copy_task_makes_single(t))
        return (struct chunk_id){t->new_inode, BUNDLE_SINGLE, 0};
    if (t->contents_layout != 0 || layout_is_cold(t->new_layout))
        return t->id;
    return (struct chunk_id){t->new_inode != 0 ? t->new_inode : t->id.inode,
                             t->packed_length != 0 ? t->new_index : t->id.index, t->new_generation};
}

#endif
