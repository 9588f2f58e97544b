/* The client: the operations of a mount or a tool on a cluster. fuse/ and tools/ include only the
 * headers of client/api/.
 *
 * THREAD. Call every function on the client's event loop. Every callback runs there, too. No
 * function blocks, so there are no locks. Many operations can be in flight at once.
 *
 * Rules for all operations:
 *   - Arguments (caller, names, options) are borrowed until the function returns.
 *   - The callback runs exactly once. On a cache hit it may run before the function returns. Its
 *     arguments are borrowed until it returns.
 *   - `status` is 0 or a negated enum err. err_errno() maps it for FUSE.
 *   - An operation ends within deadline_ms, with the status of its last try (-ERR_TIMEOUT,
 *     -ERR_UNAVAILABLE ...). Only lock waits, replica jobs, and reads and flushes that make
 *     progress take longer.
 *   - A metadata change takes effect exactly once. If the session is lost between request and
 *     reply, the change ends with -ERR_IO and may or may not have happened (R23).
 *   - An acknowledged change can still be lost with the session or with this process. client_fsync
 *     and client_sync wait until it is durable (docs/internals/coherence.md). */
#ifndef CAIRN_CLIENT_API_CLIENT_H
#define CAIRN_CLIENT_API_CLIENT_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/slice.h"
#include "common/base/span.h"
#include "common/net/key.h"
#include "common/net/loop.h"
#include "common/wire/types.h" /* struct wire_attr; the flags of setattr, open and rename */

struct client;        /* a connection to one cluster: session, caches, open files */
struct client_handle; /* one open of one file */

/* ---- options ---- */
enum {
    CLIENT_DEADLINE_MS = 60000,  /* default deadline of an operation */
    CLIENT_CONNECT_MS = 10000,   /* default deadline of client_create */
    CLIENT_ADDRESSES_MAX = 16,   /* metaservers in one cluster text */
    CLIENT_READ_PIECES_MAX = 64, /* pieces in the result of one read */
    CLIENT_IO_MAX = 4 << 20,     /* bytes of one client_read or client_write */
    CLIENT_ADDRESS_SIZE = 128,   /* bytes of one host:port, with the NUL */
    CLIENT_PATH_MAX = 4096,
};

/* As a deadline: thirty years, so that sums of times do not overflow. */
#define CLIENT_FOREVER_MS (UINT64_C(30) * 365 * 86400000)

/* By default, each of the caches and buffers gets at most this part of the memory that the process
 * may use. A host with 512 MiB then still has room for servers and programs. */
enum { CLIENT_MEMORY_DIVISOR = 16 };

struct client_options {
    const char *cluster;  /* see client_cluster_parse */
    const char *name;     /* shown in `cairn top`; NULL = host name, for a tool with process id */
    const char *mount;    /* the mount point; NULL or "" for tools */
    uint64_t deadline_ms; /* 0 = CLIENT_DEADLINE_MS; likewise for connect_ms */
    unsigned connect_ms;
    bool no_cache;        /* for tools: take no leases, and always query the leader */
    bool waits;           /* no write-behind: an acknowledged metadata change is durable */
    bool no_session;      /* for admin tools: only client_leader_call and client_statfs work */
    bool keeps_list;      /* it updates the directory's list of metaservers, as for /etc/cairn */
    bool has_one_session; /* when that is lost, all calls fail with -ERR_NO_SESSION */
    /* The limit of unflushed data over all files; 0 = 256 MiB at most. At this limit, or at 16 MiB
     * of one file, client_write delays its callback. */
    uint64_t write_buffer_bytes;
    uint64_t
        read_ahead_bytes; /* limit of prefetched data over all files; 0 = up to 64 MiB, 1 = none */
    unsigned cached_inodes; /* limit of the metadata cache; 0 = 65,536 */
    /* For a mount (succession.h); borrowed; or NULL. If a predecessor has written to it,
     * client_create waits for no server. */
    struct ledger *ledger;
    /* Shown in `cairn client ls`; or NULL. Borrowed: the loop's thread may change the text. */
    const char *mount_options;
};

struct client_cluster {
    unsigned count;
    char address[CLIENT_ADDRESSES_MAX][CLIENT_ADDRESS_SIZE];
    struct key key;
    char key_file[CLIENT_PATH_MAX];  /* the file that held the key; "" = none */
    char list_file[CLIENT_PATH_MAX]; /* the same for the addresses */
};

/* The directory that `cairn join` writes. A client that starts from it keeps the list of
 * metaservers there up to date, so that the next start finds them. */
#define CLIENT_DIR_DEFAULT "/etc/cairn"

/* Parses the text that identifies a cluster, and loads the key. `text` is one of:
 *   - a directory with the files `metaservers` (one host:port per line) and `key`;
 *   - "host:port,host:port,...". The key is then in CAIRN_KEY, or in the file CAIRN_KEY_FILE, or
 *     else in /etc/cairn/key.
 * The default port is 7001. Returns 0, or -ERR_CONFIG with the reason in `why`. */
int client_cluster_parse(const char *text, struct client_cluster *ret_cluster,
                         struct err_text *why);
/* The length of the cluster's name in the source of a mount, which may end in ":/". */
int client_cluster_length(const char *source);

/* ---- create and close ---- */
/* On failure `client` is NULL, and `why` lists each address and its problem. */
typedef void client_ready_fn(void *arg, int status, struct client *client, const char *why);
typedef void client_done_fn(void *arg, int status);

/* Connects, opens a session and fetches the shard table. Fails at once with -ERR_CONFIG for a bad
 * cluster text. Fails within connect_ms with -ERR_UNREACHABLE or -ERR_TIMEOUT if no cluster replies
 * (P6). The loop is borrowed and must outlive the client. The caller owns the new client and ends
 * it with client_close. */
void client_create(struct loop *loop, const struct client_options *options, client_ready_fn *done,
                   void *arg);

/* Flushes all dirty files, sends all queued changes, closes the session, and frees the client with
 * its open handles. Takes at most deadline_ms.
 * `done` runs after the client is freed. Its status is the first error that has not been reported
 * yet. */
void client_close(struct client *c, client_done_fn *done, void *arg);

/* The cluster text of the options, for error messages and the mount's virtual attribute. */
const char *client_cluster_text(const struct client *c);
struct loop *client_loop(struct client *c);
/* The number of targets in the shard table. The client may open a connection to each. */
unsigned client_target_count(const struct client *c);
/* The session id; 0 while the client replaces its session. */
uint64_t client_session(const struct client *c);
/* The number of copies of a new file, as the leader reported it when the session opened. */
uint8_t client_copies(const struct client *c);

/* Differs between the sites of a mirror, whose inode numbers mean different files. 0 if the cluster
 * has never failed over. */
uint32_t client_promotion(const struct client *c);
/* True if this host's key allows only reading. */
bool client_is_read_only(const struct client *c);
/* True if the client's key is bound to an export. Its top is ROOT_INODE then. */
bool client_is_bound(const struct client *c);
/* True if this host's key squashes root. The leader then checks each caller itself. */
bool client_is_squashed(const struct client *c);

/* Runs once, when the client has failed permanently. Unflushed data is lost, and each request to
 * the metaservers fails with `status`. The owner can only call client_close.
 *   -ERR_OTHER_HISTORY  the metadata was restored to an older state than this client knows (D4).
 *                       Inode numbers may mean other files now. A new client can start again
 *   -ERR_REFUSED        this host was removed from the cluster */
typedef void client_over_fn(void *arg, int status, const char *why);
void client_on_over(struct client *c, client_over_fn *over, void *arg);

/* Events that the client's owner should log. */
enum client_event {
    CLIENT_LEADER_SILENT, /* for 1 s; the client looks for another leader or route */
    CLIENT_RELAYED,       /* the server at `address` is unreachable; another one relays */
    CLIENT_DIRECT,        /* the route to `address` is direct again */
    CLIENT_NO_SOCKET,     /* no descriptor is left for a connection to `address` */
    CLIENT_REVERTED,      /* this machine has gone back in time; CLIENT_SESSION_LOST follows */
    CLIENT_SESSION_LOST,
    CLIENT_CHANGES_LOST, /* `count` acknowledged changes were lost with the session */
    CLIENT_DATA_DROPPED, /* data of `inode` could not be written; `status` says why */
    CLIENT_BAD_LIST,     /* the file of metaservers cannot be read or written; `text` says why */
};
struct client_news {
    enum client_event event;
    const char *address; /* "" if the event has none */
    uint64_t inode, count;
    int status;
    const char *text;
};
typedef void client_news_fn(void *arg, const struct client_news *news);
void client_on_news(struct client *c, client_news_fn *fn, void *arg);

/* ---- metadata ---- */
/* The command that removes or replaces a name. The trash keeps its names together. */
struct client_removal {
    uint64_t id; /* random, but for REMOVAL_OF_SCRATCH; 0 = unknown */
    char program[REMOVAL_PROGRAM_MAX + 1];
};

struct client_caller {
    uint32_t uid, gid;
    const uint32_t *groups; /* all supplementary groups; at most GROUPS_MAX */
    unsigned group_count;
    /* For new inodes. Pass their modes unmasked: the umask applies only if the directory has no
     * default ACL. */
    uint32_t umask;
    uint8_t flags; /* enum caller_flags; 0 for tools, and if client_is_squashed */
    struct client_removal removal;
};

/* `attr` is NULL unless `status` is 0. Size and times include this client's unflushed writes. Do
 * not keep the attributes: query again, which costs no rpc while the client has the metadata lease
 * (docs/internals/coherence.md). */
typedef void client_attr_fn(void *arg, int status, const struct wire_attr *attr);

/* Finds the entry `name` in the directory `parent`, and returns the attributes of its inode. */
void client_lookup(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, client_attr_fn *done, void *arg);
void client_getattr(struct client *c, const struct client_caller *who, uint64_t inode,
                    client_attr_fn *done, void *arg);

struct client_setattr {
    uint32_t valid; /* enum setattr_valid */
    uint32_t mode, uid, gid;
    uint64_t size;
    int64_t atime_ns, mtime_ns;
};

/* Sets the attributes that `set->valid` selects. SETATTR_SIZE follows the rules of client_truncate.
 * `handle` is the handle that the call came through, or NULL: ftruncate works even if the caller
 * has lost write permission since the open. */
void client_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                    struct client_handle *handle, const struct client_setattr *set,
                    client_attr_fn *done, void *arg);
/* Creates an inode of any type. `mode` includes the S_IFMT bits. */
void client_mknod(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, uint32_t mode, uint32_t rdev, client_attr_fn *done, void *arg);
void client_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, uint32_t mode, client_attr_fn *done, void *arg);
void client_symlink(struct client *c, const struct client_caller *who, uint64_t parent,
                    struct slice name, struct slice link_target, client_attr_fn *done, void *arg);
/* Adds the entry `name` in `parent` as a hard link to `inode`. */
void client_link(struct client *c, const struct client_caller *who, uint64_t inode, uint64_t parent,
                 struct slice name, client_attr_fn *done, void *arg);
/* Removes an entry, and returns the attributes of its inode. An open file lives on as an orphan. */
void client_unlink(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, client_attr_fn *done, void *arg);
void client_rmdir(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, client_attr_fn *done, void *arg);
/* Moves an entry, and returns the attributes of the moved inode. `flags`: enum rename_flags.
 * Before it replaces an entry, it syncs what this client has written to the moved file. If that
 * fails, nothing is renamed. */
void client_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint64_t new_parent, struct slice new_name, uint32_t flags,
                   client_attr_fn *done, void *arg);

/* A complete regular file. */
struct client_put {
    const struct client_caller *who;
    uint64_t parent;
    struct slice name;
    uint32_t mode, uid, gid;
    int64_t atime_ns, mtime_ns;
    uint8_t layout;   /* that of the directory */
    uint32_t size;    /* bytes, at most PUT_BYTES_MAX */
    struct buf *data; /* NULL: it is empty, or one hole */
};
/* False in a mount, and while a disk is nearly full. */
bool client_may_put(const struct client *c);
/* Makes the file, durably and at once. It replaces a name as client_rename does, and inherits no
 * ACL. Borrows `file` and all in it until `done`, which must not start another put itself.
 * -ERR_STALE_HANDLE: the directory's layout has changed. -ERR_IO: the session has ended, and the
 * file may exist. */
void client_put(struct client *c, const struct client_put *file, client_attr_fn *done, void *arg);

typedef void client_link_target_fn(void *arg, int status, struct slice link_target);
void client_readlink(struct client *c, const struct client_caller *who, uint64_t inode,
                     client_link_target_fn *done, void *arg);

struct client_xattr {
    struct slice name, value;
};
/* Receives all extended attributes that `who` may see. ACLs appear as system.posix_acl_access and
 * system.posix_acl_default, in the kernel's binary form. */
typedef void client_xattrs_fn(void *arg, int status, const struct client_xattr *list,
                              unsigned count);
void client_xattrs(struct client *c, const struct client_caller *who, uint64_t inode,
                   client_xattrs_fn *done, void *arg);
/* Sets or removes an extended attribute. `flags`: enum xattr_flags; XATTR_REMOVE ignores `value`. A
 * write or chown removes security.capability, so set that attribute last.
 *   -ERR_EXISTS, -ERR_NO_DATA  as the flags demand
 *   -ERR_RANGE                 the name or value is too long
 *   -ERR_NO_SPACE              the file's attributes together are too large
 *   -ERR_NOT_SUPPORTED         the name is no ACL, and not in user., trusted. or security. */
void client_set_xattr(struct client *c, const struct client_caller *who, uint64_t inode,
                      struct slice name, struct slice value, uint32_t flags, client_done_fn *done,
                      void *arg);

struct client_dirent {
    uint64_t cookie; /* resumes the listing after this entry; stable while the directory changes */
    struct slice name;
    struct wire_attr attr;
};

/* Receives about bytes_max bytes of the entries after `cookie` (0 = the start), without "." and
 * "..". `end` is true if no more follow. */
typedef void client_readdir_fn(void *arg, int status, const struct client_dirent *entries,
                               unsigned count, bool end);
void client_readdir(struct client *c, const struct client_caller *who, uint64_t inode,
                    uint64_t cookie, uint32_t bytes_max, client_readdir_fn *done, void *arg);

struct client_statfs {
    uint64_t bytes_total, bytes_free; /* for files with the layout of the inode */
    uint64_t room[LAYOUT_COUNT];      /* bytes_free by layout_index, without quotas */
    uint64_t file_count, files_free;
    uint32_t age_ms; /* the leader has heard from each disk within this time */
};
typedef void client_statfs_fn(void *arg, int status, const struct client_statfs *statfs);
/* The figures within the quotas of `inode` and of the caller, who may be NULL. With inode 0 those
 * of the cluster. */
void client_statfs(struct client *c, const struct client_caller *who, uint64_t inode,
                   client_statfs_fn *done, void *arg);

/* What lies below a directory, as far as it is committed; or one file. */
struct client_usage {
    uint64_t bytes, files, dirs;
    bool has_stored; /* these two as in meta_usage_r */
    uint64_t stored_bytes;
};
/* Fills `*ret_usage`, which must live until `done`. */
void client_usage(struct client *c, const struct client_caller *who, uint64_t inode,
                  struct client_usage *ret_usage, client_done_fn *done, void *arg);

/* Waits until all metadata changes acknowledged so far are durable or lost. */
void client_sync(struct client *c, client_done_fn *done, void *arg);
/* Like client_sync, but also makes the data of closed files durable, so that the process may
 * exit. `with_open` includes open files. The status is the first error. */
void client_write_out(struct client *c, bool with_open, client_done_fn *done, void *arg);
/* syncfs(2): client_write_out with open files. A loss is also kept for client_take_directory_loss
 * of the root. */
void client_sync_all(struct client *c, client_done_fn *done, void *arg);
/* The session has ended with locks, and the file of this handle has unsaved writes. They wait until
 * client_judge_writers has said whether a process that wrote them has lost one of the locks (L39),
 * and are dropped if so. Answer each question once, and not from inside it. */
typedef void client_writers_fn(void *arg, const struct client_handle *h);
void client_on_writers(struct client *c, client_writers_fn *ask, void *arg);
void client_judge_writers(struct client *c, uint64_t inode, bool has_lost_lock);
/* True if an acknowledged change was lost since the caller last asked. Updates `*told`. */
bool client_has_lost(struct client *c, uint64_t *told);
/* The initial `*told` for client_has_lost. With it, a new caller also learns of each loss that has
 * not been reported yet. */
uint64_t client_losses_told(const struct client *c);

/* ---- open files ---- */
struct client_opened {
    bool is_elsewhere;            /* another mount writes the file: earlier attributes are stale */
    struct client_handle *handle; /* the caller owns it until client_release */
    struct wire_attr attr;        /* as in client_attr_fn */
    bool created;                 /* client_create_file has made a new file */
};
typedef void client_open_fn(void *arg, int status, const struct client_opened *opened);

/* Opens a file. `flags`: enum open_flags. At most one rpc brings the attributes and the chunk map;
 * a long map takes more. */
void client_open(struct client *c, const struct client_caller *who, uint64_t inode, uint32_t flags,
                 client_open_fn *done, void *arg);
/* Creates and opens a regular file, with at most one rpc. Opens an existing file unless
 * OPEN_EXCLUSIVE is set. `mode` has the permission bits. With OPEN_NAMELESS and the name "", the
 * file is an orphan: it lives while it is open, unless client_link gives it a name. */
void client_create_file(struct client *c, const struct client_caller *who, uint64_t parent,
                        struct slice name, uint32_t mode, uint32_t flags, client_open_fn *done,
                        void *arg);

/* Ends the handle at once. The client flushes dirty data in the background. It keeps an error of
 * that flush for the file's other handles and its next fsync. Call client_flush first to get the
 * error. */
void client_release(struct client_handle *h);

bool client_is_open(struct client *c, uint64_t inode); /* true if the file has a handle */
uint64_t client_handle_inode(const struct client_handle *h);
uint32_t client_handle_flags(const struct client_handle *h); /* enum open_flags */
/* A pointer of the caller's; NULL until it is set. */
void client_handle_set_user(struct client_handle *h, void *user);
void *client_handle_user(const struct client_handle *h);
/* The next handle of the same file, in a circle that comes back to `h`. */
const struct client_handle *client_handle_next(const struct client_handle *h);
/* True if the handle's file has unflushed or uncommitted data. */
bool client_handle_dirty(const struct client_handle *h);

/* ---- data ----
 * Offsets and sizes are in bytes. Operations on one file take effect in call order, so a read sees
 * every earlier write of this client. */

/* `pieces` (at most CLIENT_READ_PIECES_MAX) contain `size` bytes, in order. A read is short only at
 * the end of the file. Holes are pieces of zeros. Every byte has passed its checksum (P4). */
typedef void client_read_fn(void *arg, int status, const struct slice *pieces, unsigned count,
                            size_t size);
/* Reads up to `size` bytes; size <= CLIENT_IO_MAX. */
void client_read(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                 void *arg);

/* Writes the bytes [at, at + size) of `take_block` at `offset`; 0 < size <= CLIENT_IO_MAX. Takes
 * the caller's reference. The client may use the bytes in place, so they must not change any more.
 *
 * `done` runs when the data is buffered and the file's size and times include it. That is at once,
 * unless the buffer is full or the call waits for a delegation or an earlier operation.
 * client_flush or client_fsync reports later errors.
 *
 * -ERR_FILE_TOO_BIG beyond the largest file size; -ERR_BAD_HANDLE without OPEN_WRITE. After a loss
 * of data, a write beyond the end fails with that error until client_fsync has reported it. */
void client_write(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                  size_t size, client_done_fn *done, void *arg);

/* The state of a client_append: a client_write at the end of the file. The client chooses the
 * offset when the call runs, after the file's earlier operations. The caller owns the struct and
 * keeps it valid until `done`. */
struct client_append {
    uint64_t offset;  /* in: the end that the caller assumes; out: the offset of the data */
    bool is_placed;   /* the client has set `offset` */
    bool is_unwanted; /* set before is_placed, it cancels the write: -ERR_CANCELLED */
    bool is_direct;   /* the write bypasses the caller's page cache */
};
void client_append(struct client_handle *h, struct client_append *append, struct buf *take_block,
                   size_t at, size_t size, client_done_fn *done, void *arg);

/* close(2). Waits until all in-sync replicas have acknowledged the earlier writes, and size, mtime
 * and new chunks are committed. For a private inode it may finish before that
 * (docs/internals/coherence.md, "Metadata write-behind"). It also syncs a file that was truncated
 * to zero and written again (D60). Reports the file's error, but leaves it for client_fsync to
 * clear (D11). On a read-only handle it succeeds at once. */
void client_flush(struct client_handle *h, client_done_fn *done, void *arg);
/* fsync(2). Waits until the earlier writes are on stable storage on all replicas, and for all that
 * client_sync waits for (P1). Reports each error of the file once per handle. In a series of
 * overwrites, other clients get the mtime 100 ms later (client/file/sync/mark.c). */
void client_fsync(struct client_handle *h, client_done_fn *done, void *arg);
/* fdatasync(2). Like client_fsync, but sends no commit after mere overwrites. mtime and the block
 * count follow within 5 s, or at close. */
void client_fdatasync(struct client_handle *h, client_done_fn *done, void *arg);

/* Sets the size. Earlier writes are flushed first; later ones wait. Growing first zeroes the gap
 * after the old end, because bytes beyond the end are undefined on the chunkservers. Shrinking
 * drops whole chunks by generation (D9). */
void client_truncate(struct client_handle *h, const struct client_caller *who, uint64_t size,
                     client_attr_fn *done, void *arg);

enum client_fallocate_mode {
    /* Reserves disk space for writes to the range, and extends the file if needed. After
     * -ERR_NO_SPACE nothing has changed. */
    CLIENT_ALLOCATE = 1,
    CLIENT_ALLOCATE_KEEP_SIZE, /* the same, but the size stays */
    CLIENT_PUNCH_HOLE,         /* zeroes the range; the size stays */
    CLIENT_ZERO_RANGE,         /* zeroes the range, and extends the file if needed */
    CLIENT_ZERO_RANGE_KEEP_SIZE,
};
/* fallocate(2). -ERR_NOT_SUPPORTED for other modes; -ERR_INVALID if `size` is 0. */
void client_fallocate(struct client_handle *h, const struct client_caller *who,
                      enum client_fallocate_mode mode, uint64_t offset, uint64_t size,
                      client_done_fn *done, void *arg);

/* `size`: the bytes that were cloned; not 0, but perhaps fewer than asked for. */
typedef void client_clone_fn(void *arg, int status, uint64_t size);
/* Appends up to `size` bytes from `offset` of `from` to `to`, and moves no data.
 * -ERR_NOT_SUPPORTED: nothing was done, and the caller must copy. docs/internals/snapshots.md has
 * the conditions. Both handles belong to one client. `is_unwanted` is NULL, or borrowed until
 * `done`. Setting it cancels a clone that later calls could still overtake: -ERR_CANCELLED. */
void client_clone(struct client_handle *from, struct client_handle *to,
                  const struct client_caller *who, uint64_t offset, uint64_t size,
                  const bool *is_unwanted, client_clone_fn *done, void *arg);

enum client_seek { CLIENT_SEEK_DATA, CLIENT_SEEK_HOLE };
typedef void client_seek_fn(void *arg, int status, uint64_t offset);
/* lseek(2): finds the next data or hole at or after `offset`, in blocks of 4 KiB. The end of the
 * file counts as a hole. Unflushed writes count as data. Lost data gives data or an error, never a
 * hole. -ERR_NO_ADDRESS (ENXIO) at or beyond the end, or if no data follows. */
void client_seek(struct client_handle *h, uint64_t offset, enum client_seek what,
                 client_seek_fn *done, void *arg);

/* `next`: from the end of the span up to there, the file is known to be a hole. */
typedef void client_hashes_fn(void *arg, int status, const struct span_hashes *hashes,
                              uint64_t next);
/* Has a chunkserver hash the span at `offset`, a multiple of SPAN_BYTES below the file's size. The
 * piece with the end of the file may include bytes behind it. Earlier writes are flushed first. */
void client_hashes(struct client_handle *h, uint64_t offset, client_hashes_fn *done, void *arg);
/* For a clone: the live number of the file from which one of its first chunks comes. Else 0. */
uint64_t client_chunk_origin(const struct client_handle *h);

/* ---- locks (docs/internals/coherence.md, "Locks") ----
 * A lock is valid across all mounts, until it is unlocked or the session ends. Then it is *lost*,
 * until its owner gives it up: by unlocking all of it, or by taking all of it again through another
 * handle. Meanwhile its handle fails with -ERR_IO, as do the owner's other locks in the file. The
 * unlock that gives it up reports -ERR_IO, too.
 *
 * A read, write or change that waits in the client while any lock is lost may come from that lock's
 * owner. It has no effect, and ends with -ERR_ASK_AGAIN (L39). */
struct client_lock {
    enum lock_kind kind;
    enum lock_type type;  /* LOCK_NONE unlocks */
    uint64_t owner;       /* chosen by the caller; with `kind` it identifies the owner */
    uint64_t first, last; /* byte offsets, inclusive; at most LOCK_END */
    uint32_t pid;         /* client_lock_find reports it on this host */
};
/* Takes, changes or releases a lock. If another owner has a conflicting lock, the call fails with
 * -ERR_LOCKED, or with `waits` it waits without a deadline. Other errors: -ERR_DEADLOCK,
 * -ERR_NO_LOCKS, -ERR_INTERRUPTED. */
void client_lock(struct client_handle *h, const struct client_lock *lock, bool waits,
                 client_done_fn *done, void *arg);
/* Interrupts the client_lock call with this `arg`. If a conflicting lock blocks that call, it ends
 * with -ERR_INTERRUPTED. Otherwise it soon ends by itself, and its lock is valid. */
void client_lock_interrupt(struct client *c, const void *arg);
/* Receives the conflicting lock with the lowest offset; type LOCK_NONE = no conflict.
 * client_lock_find first waits for this client's pending unlocks of the file. */
typedef void client_lock_fn(void *arg, int status, const struct client_lock *lock);
void client_lock_find(struct client_handle *h, const struct client_lock *lock, client_lock_fn *done,
                      void *arg);
/* Releases all locks of the owner in this file. After a failure `done` runs, and the client retries
 * in the background. client_release also releases the locks that were taken through the handle. */
void client_unlock(struct client_handle *h, enum lock_kind kind, uint64_t owner,
                   client_done_fn *done, void *arg);

struct client_lost_lock {
    const struct client_handle *handle; /* through which it was taken */
    enum lock_kind kind;
    uint64_t owner;
    uint32_t pid;      /* of the last client_lock */
    uint64_t taken_ms; /* when that began, by CLOCK_BOOTTIME */
};
/* Returns the number of lost locks in this file; inode 0 = in all files. `ret_locks` gets an array
 * that the caller frees, or NULL. */
unsigned client_lost_locks(const struct client *c, uint64_t inode,
                           struct client_lost_lock **ret_locks);
/* Returns a number that rises whenever locks are lost. */
uint64_t client_lock_losses(const struct client *c);
/* True if a lost lock was taken through the handle. */
bool client_handle_is_lost(const struct client_handle *h);

/* ---- replicas (docs/internals/replicas.md) ---- */
/* `attr` is NULL unless `status` is 0. `detail` is a message for the user, or "". */
typedef void client_copies_fn(void *arg, int status, const struct wire_attr *attr,
                              const char *detail);
/* Changes the layout of a file, or the one that new entries of a directory inherit. Only root may
 * name a class, with the key of an admin.
 *   -ERR_NOT_EMPTY_STATE  the file has data, which a job must copy (job_start)
 *   -ERR_FILE_OPEN        a client has the file open for writing
 *   -ERR_REFUSED          there are too few chunkservers */
void client_set_copies(struct client *c, const struct client_caller *who, uint64_t inode,
                       struct layout_request request, client_copies_fn *done, void *arg);
/* Like client_set_copies, but for a file with data it starts the job and waits for it, without a
 * deadline. If the job is blocked, as with -ERR_FILE_OPEN, the client cancels it and nothing has
 * changed. */
void client_change_copies(struct client *c, const struct client_caller *who, uint64_t inode,
                          struct layout_request request, client_copies_fn *done, void *arg);

enum { CLIENT_PLACES_MAX = 64, CLIENT_PLACE_SIZE = 64 };
struct client_places {
    uint8_t layout;       /* the wanted one */
    uint8_t copies_now;   /* the fewest in-sync copies of any chunk, on servers that are up */
    uint32_t chunk_count; /* if 0, copies_now is meaningless */
    uint32_t cold_count;  /* of these; copies_now is of the others */
    uint8_t cold_layout;  /* of the last one */
    int cold_spare;       /* the fewest parts in sync that one has beyond k */
    unsigned server_count;
    char servers[CLIENT_PLACES_MAX][CLIENT_PLACE_SIZE]; /* those with such a copy of any chunk */
};
/* Reports where the copies of an open file are, according to the shard table. */
void client_places(const struct client_handle *h, struct client_places *ret_places);

/* ---- the trash (docs/internals/trash.md), and any request for tools ---- */
/* Receives the msg_ code and the encoded body of the reply. client_leader_call sends any request of
 * messages.tbl to the leader. If the message may be repeated, it retries until the deadline. */
typedef void client_reply_fn(void *arg, int status, uint16_t code, struct slice body,
                             const char *detail);
void client_leader_call(struct client *c, uint16_t code, struct slice body, client_reply_fn *done,
                        void *arg);

/* One call that has ended, for `cairn top` (docs/internals/figures.md). */
struct client_call {
    uint64_t inode; /* of the file or directory; 0 = none */
    uint32_t uid;
    uint64_t duration_us;
    uint32_t read_bytes, write_bytes;
    int error; /* an errno value, or 0 */
};
/* A mount reports each request of the kernel. The client counts the requests of a tool itself. */
void client_count_call(struct client *c, const struct client_call *call);
/* The path of an inode, as far up as the cache knows it and as it fits: "/a/b/c", ".../b/c" or
 * "inode 17". It may be stale. The search takes up to a millisecond. */
void client_cached_path(const struct client *c, uint64_t inode,
                        char ret_path[BUSIEST_FILE_MAX + 1]);

/* Sends one of the trash_ requests of messages.tbl, meta_usage or quota_near, after all queued
 * changes. The client replaces the caller and `top` in `body`, so that a mount can pass on what any
 * program has written. -ERR_INVALID for another code. The client's cache follows by recalls. */
void client_trash(struct client *c, const struct client_caller *who, uint64_t top, uint16_t code,
                  struct slice body, client_reply_fn *done, void *arg);
bool client_trash_only_reads(uint16_t code); /* true of those that are queries; any thread */

struct client_counters {
    uint64_t metadata_calls, metadata_repeats; /* rpcs sent; rpcs sent again */
    uint64_t attr_hits, name_hits;             /* cache hits */
    uint64_t sessions_lost, table_fetches;
    uint64_t bytes_read, bytes_written; /* data from and to chunkservers */
    uint64_t data_repeats, crc_errors;  /* chunk requests sent again; replies with a bad block */
};
void client_counters(const struct client *c, struct client_counters *ret_counters);

#endif
