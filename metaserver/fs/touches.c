/* Tells the leader which leases an operation concerns (touches.h). A command *touches* the inodes
 * that it changes, and the leader recalls their leases first. A reply to a query *describes* the
 * inodes that the client may cache from it, and the leader grants leases on those.
 *
 * touches.tbl has one row for each operation, and is expanded into one function or constant each.
 * The switches below are generated from ops.tbl and use those names. So an operation without a row
 * does not compile. */
#include "metaserver/fs/touches.h"

#include "common/wire/lock_row.h"
#include "metaserver/fs/fs.h"

#include "common/base/banned.h"

/* ---- what replies describe ---- */

static void describe(struct bytes *out, uint64_t inode)
{
    inode = lease_key(inode);
    bytes_append(out, &inode, sizeof inode);
}

static void describe_nothing(const struct fs_exchange *x, struct bytes *out)
{
    (void)x, (void)out;
}

/* The reply begins with attributes, whose first field is the inode number. */
static void describe_attr(const struct fs_exchange *x, struct bytes *out)
{
    if (x->status == 0 && x->reply.size >= sizeof(uint64_t))
        describe(out, load_u64(x->reply.data));
}

/* A lookup describes the inode that it has found, and the directory. It describes the directory
 * also if the name is missing, because a client caches that result, too. */
static void describe_entry(const struct fs_exchange *x, struct bytes *out)
{
    struct msg_meta_lookup ask;
    if ((x->status != 0 && x->status != -ERR_NO_ENTRY) || decode_meta_lookup(x->request, &ask) != 0)
        return;
    if (!slice_equal(ask.name, slice_str(".")))
        describe(out, ask.parent);
    describe_attr(x, out);
}

static bool describe_one(void *out, uint64_t *inode)
{
    describe(out, *inode);
    return true;
}

/* The inode that the request names. */
static void describe_named(const struct fs_exchange *x, struct bytes *out)
{
    if (x->status == 0)
        (void)msg_each_inode(x->code, x->request, describe_one, out, NULL);
}

/* A listing describes its directory and all entries. It gets no leases if it omits an entry, or if
 * it lists a .snap, whose entries appear without a recall. */
static void describe_listing(const struct fs_exchange *x, struct bytes *out)
{
    struct msg_meta_readdir_r list;
    struct rec_dirent entry;
    struct msg_meta_readdir ask;
    if (x->status != 0 || decode_meta_readdir_r(x->reply, &list) != 0 || list.has_hidden ||
        decode_meta_readdir(x->request, &ask) != 0 || inode_is_snap_dir(ask.inode))
        return;
    describe_named(x, out);
    while (rec_dirent_next(&list.entries.raw, &entry))
        describe(out, entry.attr.inode);
}

/* A reply that lists all locks of a file gets a lease on those locks. */
static void describe_locks(const struct fs_exchange *x, struct bytes *out)
{
    struct msg_meta_lock_find ask;
    struct msg_meta_lock_r found;
    if (x->status == 0 && decode_meta_lock_r(x->reply, &found) == 0 && found.has_all &&
        decode_meta_lock_find(x->request, &ask) == 0)
        describe(out, locks_key(ask.inode));
}

/* ---- each row of touches.tbl defines a name ---- */

/* Commands with the same key are proposed in their order of arrival. A client unlocks a lock whose
 * request has timed out, and that unlock must not overtake the request, which may still wait for
 * recalls (L65). The key is a hash that is never 0. A collision only delays a command. */
static uint64_t order_key_of(const struct msg_meta_lock *m)
{
    const uint64_t odd = 0x9e3779b97f4a7c15u;
    return ((m->caller.session * odd + m->owner) * odd + m->inode) * odd | 1;
}

struct query_row {
    void (*describe)(const struct fs_exchange *x, struct bytes *out);
    enum { ON_LOOP, ON_ANY } thread;
};

#define TOUCHES(name, ...)                                  \
    static struct touches touches_##name(struct slice body) \
    {                                                       \
        struct msg_##name m;                                \
        if (decode_##name(body, &m) != 0)                   \
            return (struct touches){0};                     \
        return (struct touches){__VA_ARGS__};               \
    }
#define TOUCHES_NOTHING(name)                               \
    static struct touches touches_##name(struct slice body) \
    {                                                       \
        (void)body;                                         \
        return (struct touches){0};                         \
    }
#define DESCRIBES(name, what, thread) \
    static const struct query_row describes_##name = {describe_##what, ON_##thread};
#include "metaserver/fs/touches.tbl"

/* ---- each row of ops.tbl needs that name ---- */

struct touches fs_touches(uint16_t code, struct slice body)
{
    switch (code) {
#define COMMAND(name, ...) \
    case MSG_##name:       \
        return (&touches_##name)(body);
#define QUERY(...)
#include "metaserver/fs/ops.tbl"
#undef COMMAND
#undef QUERY
    default:
        return (struct touches){0};
    }
}

static struct query_row query_row_of(uint16_t code)
{
    switch (code) {
#define COMMAND(...)
#define QUERY(name, ...) \
    case MSG_##name:     \
        return describes_##name;
#include "metaserver/fs/ops.tbl"
    default:
        return (struct query_row){describe_nothing, ON_LOOP};
    }
}

void fs_described(const struct fs_exchange *exchange, struct bytes *out)
{
    query_row_of(exchange->code).describe(exchange, out);
}

bool fs_query_is_for_any_thread(uint16_t code)
{
    return query_row_of(code).thread == ON_ANY;
}

uint32_t fs_reply_bytes(uint16_t code, struct slice body)
{
    enum { SLOT_BYTES = 32, OTHER_BYTES = 4096 };
    struct msg_meta_readdir list;
    struct msg_meta_chunks chunks;
    if (code == MSG_meta_readdir && decode_meta_readdir(body, &list) == 0)
        return list.bytes_max < FS_READDIR_BYTES_MAX ? list.bytes_max : FS_READDIR_BYTES_MAX;
    if (code == MSG_meta_chunks && decode_meta_chunks(body, &chunks) == 0)
        return SLOT_BYTES * (chunks.count_max < FS_CHUNKS_MAX ? chunks.count_max : FS_CHUNKS_MAX);
    return code == MSG_meta_xattrs ? XATTR_ALL_MAX : OTHER_BYTES;
}
