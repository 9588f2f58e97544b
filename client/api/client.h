/* The client core: what a mount or a tool can do with a cluster. The only header of this room that
 * fuse/ and tools/ see (tools also use blocking.h).
 *
 * One event-loop thread, run to completion: every function here is called on the client's loop and
 * every callback runs on it. Nothing blocks, so there are no locks and no hand-offs; concurrency
 * comes from many operations being under way at once.
 *
 * Rules for all operations
 *   - Arguments (caller, names, options) are borrowed for the call only.
 *   - The callback runs exactly once, possibly before the function returns (an answer from a
 *     cache). What it is given is borrowed for the length of the callback.
 *   - status is 0 or a negated enum err (err_errno() maps it for FUSE). Every operation ends within
 *     deadline_ms: the last thing tried is then its status (-ERR_TIMEOUT, -ERR_UNAVAILABLE ...).
 *   - A name or attribute change that was sent and never answered before its session was lost ends
 *     with -ERR_IO: it may or may not have happened (R23). Everything else is exactly once.
 *   - What was answered with success can still be lost with the session, or with this process.
 *     client_fsync and client_sync wait until it cannot (docs/internals/coherence.md). */
#ifndef CAIRN_CLIENT_API_CLIENT_H
#define CAIRN_CLIENT_API_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/slice.h"
#include "common/net/key.h"
#include "common/net/loop.h"
#include "common/wire/types.h" /* struct wire_attr; the flags of setattr, open and rename */

struct client;        /* one connection to one cluster: session, caches, open files */
struct client_handle; /* one open of one file */

/* ---- options ---- */
enum {
    CLIENT_DEADLINE_MS = 60000,  /* default end of one operation */
    CLIENT_CONNECT_MS = 10000,   /* default bound of client_create */
    CLIENT_ADDRESSES_MAX = 16,   /* metaservers named by one cluster text */
    CLIENT_READ_PIECES_MAX = 64, /* pieces of one read answer */
    CLIENT_IO_MAX = 4 << 20,     /* bytes of one client_read or client_write */
    CLIENT_ADDRESS_SIZE = 128,   /* of one host:port, with its end */
    CLIENT_PATH_MAX = 4096,
};

struct client_options {
    const char *cluster;  /* see client_cluster_parse */
    const char *name;     /* for people, in `cairn status`; NULL = host name and process id */
    const char *mount;    /* where it is mounted; NULL or "" for tools */
    unsigned deadline_ms; /* 0 = CLIENT_DEADLINE_MS, and so on for the others */
    unsigned connect_ms;
    const char *source; /* "host:port" in figures: connections to metaservers come from this host;
                           NULL = the kernel chooses */
    bool no_cache;   /* tools: attributes and names are always asked for, and nothing is leased */
    bool waits;      /* each change of a name or an attribute is durable when it is answered */
    bool no_session; /* admin tools: only client_leader_call and client_statfs may be used */
    uint64_t write_buffer_bytes; /* unflushed data over all files; 0 = 256 MiB; when full, or with
                                    16 MiB of one file, client_write calls back later */
    uint64_t read_ahead_bytes;   /* data fetched ahead over all files; 0 = 64 MiB */
};

struct client_cluster {
    unsigned count;
    char address[CLIENT_ADDRESSES_MAX][CLIENT_ADDRESS_SIZE];
    struct key key;
    char key_file[CLIENT_PATH_MAX]; /* where it was read; "" = nowhere */
};

/* What `cairn join` writes. A client that is begun with this directory keeps its list of
 * metaservers up to date, so that the next start finds them. */
#define CLIENT_DIR_DEFAULT "/etc/cairn"

/* `text` is a directory with the files `metaservers`, one host:port per line, and `key`. Or it is
 * "host:port,host:port,...", with the key in CAIRN_KEY, or in the file that CAIRN_KEY_FILE names,
 * or else in /etc/cairn/key. A host without a port gets 7001. -ERR_CONFIG with the reason. */
int client_cluster_parse(const char *text, struct client_cluster *ret_cluster,
                         struct err_text *why);

/* ---- life ---- */
/* `client` is NULL on failure and `why` then names each address and its problem. */
typedef void client_ready_fn(void *arg, int status, struct client *client, const char *why);
typedef void client_done_fn(void *arg, int status);

/* Connects, opens a session and fetches the shard table; ends within connect_ms with
 * -ERR_UNREACHABLE or -ERR_TIMEOUT when there is no cluster (P6), -ERR_CONFIG at once for a bad
 * text. The loop is borrowed and must outlive the client. On success the callback's client belongs
 * to the caller, who ends it with client_close. */
void client_create(struct loop *loop, const struct client_options *options, client_ready_fn *done,
                   void *arg);

/* Flushes all dirty files, tells the leader all changes (status = the first error that nobody was
 * told yet), closes the session, frees the client; handles that are still open die with it. Bounded
 * by deadline_ms; `done` runs after the memory is gone. */
void client_close(struct client *c, client_done_fn *done, void *arg);

/* The cluster as it was named, for error texts and the virtual attribute of a mount. */
const char *client_cluster_text(const struct client *c);
struct loop *client_loop(struct client *c);
/* The targets in the shard table. The client may open a connection to each. */
unsigned client_target_count(const struct client *c);
/* 0 while the session is being replaced. */
uint64_t client_session(const struct client *c);
/* Copies of new files, as the cluster says at session open. */
uint8_t client_copies(const struct client *c);

/* By its key this host may read, and change nothing. */
bool client_is_read_only(const struct client *c);
/* By its key root of this host is nobody, and the leader checks each caller itself. */
bool client_is_squashed(const struct client *c);

/* Called (on the loop) once when this client has no future. Unflushed data has failed, everything
 * asked of the metaservers fails with `status`, and all there is to do is client_close.
 *   -ERR_OTHER_HISTORY  the metadata was put back to an older state than this client knows (D4).
 *                       Inode numbers may name other files now; a new client begins anew
 *   -ERR_REFUSED        this host was taken out of the cluster */
typedef void client_over_fn(void *arg, int status, const char *why);
void client_on_over(struct client *c, client_over_fn *over, void *arg);

/* What the owner of the client should write into its log. */
enum client_event {
    CLIENT_LEADER_SILENT, /* for a second; another one, or another way to it, is looked for */
    CLIENT_RELAYED,       /* this host does not reach the server at `address`; another one carries
                             the connection */
    CLIENT_DIRECT,        /* it does again */
    CLIENT_SESSION_LOST,
    CLIENT_CHANGES_LOST, /* with the session: `count` that programs had been told of */
    CLIENT_DATA_DROPPED, /* of `inode`: it could not be written, for the reason in `status` */
    CLIENT_LIST_UNKEPT,  /* where the metaservers are now could not be written down: `text` */
};
struct client_news {
    enum client_event event;
    const char *address; /* "" when there is none */
    uint64_t inode, count;
    int status;
    const char *text;
};
typedef void client_news_fn(void *arg, const struct client_news *news);
void client_on_news(struct client *c, client_news_fn *fn, void *arg);

/* ---- names and attributes ---- */
struct client_caller {
    uint32_t uid, gid;
    const uint32_t *groups; /* supplementary, all of them: at most GROUPS_MAX */
    unsigned group_count;
    uint32_t umask; /* for new names, whose modes are passed as they were asked for: the umask
                       counts only where the directory has no default ACL */
    uint8_t flags;  /* enum caller_flags; 0 for tools, and where client_is_squashed */
};

/* attr is NULL unless status is 0. It is good for this moment: who needs it later asks again, which
 * costs no rpc as long as the leader leases it (docs/internals/coherence.md). Sizes and times
 * include this client's own unflushed writes. */
typedef void client_attr_fn(void *arg, int status, const struct wire_attr *attr);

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

/* SETATTR_SIZE goes through client_truncate's rules. `handle` is NULL or the open handle it is
 * asked through: ftruncate works on a file its opener may no longer write to. */
void client_setattr(struct client *c, const struct client_caller *who, uint64_t inode,
                    struct client_handle *handle, const struct client_setattr *set,
                    client_attr_fn *done, void *arg);
/* Node of any type; `mode` with S_IFMT. */
void client_mknod(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, uint32_t mode, uint32_t rdev, client_attr_fn *done, void *arg);
void client_mkdir(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, uint32_t mode, client_attr_fn *done, void *arg);
void client_symlink(struct client *c, const struct client_caller *who, uint64_t parent,
                    struct slice name, struct slice link_target, client_attr_fn *done, void *arg);
void client_link(struct client *c, const struct client_caller *who, uint64_t inode, uint64_t parent,
                 struct slice name, client_attr_fn *done, void *arg);
/* The attributes are those of the inode that lost the name. An open file lives on without one. */
void client_unlink(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, client_attr_fn *done, void *arg);
void client_rmdir(struct client *c, const struct client_caller *who, uint64_t parent,
                  struct slice name, client_attr_fn *done, void *arg);
/* flags: enum rename_flags. The attributes are those of the moved inode. */
void client_rename(struct client *c, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint64_t new_parent, struct slice new_name, uint32_t flags,
                   client_attr_fn *done, void *arg);

typedef void client_link_target_fn(void *arg, int status, struct slice link_target);
void client_readlink(struct client *c, const struct client_caller *who, uint64_t inode,
                     client_link_target_fn *done, void *arg);

struct client_xattr {
    struct slice name, value;
};
/* All that `who` may see, ACLs among them as system.posix_acl_access and _default in the kernel's
 * binary form. */
typedef void client_xattrs_fn(void *arg, int status, const struct client_xattr *list,
                              unsigned count);
void client_xattrs(struct client *c, const struct client_caller *who, uint64_t inode,
                   client_xattrs_fn *done, void *arg);
/* flags: enum xattr_flags; with XATTR_REMOVE the value does not matter. Writing to a file and
 * giving it another owner take its security.capability away: that one is set last. -ERR_EXISTS and
 * -ERR_NO_DATA by the flags; -ERR_RANGE for a name or value that is too long, -ERR_NO_SPACE when
 * all of the file together are too much; -ERR_NOT_SUPPORTED for names
 * that are neither ACLs nor begin with user., trusted. or security. */
void client_set_xattr(struct client *c, const struct client_caller *who, uint64_t inode,
                      struct slice name, struct slice value, uint32_t flags, client_done_fn *done,
                      void *arg);

struct client_dirent {
    uint64_t cookie; /* pass it to go on behind this entry; stable while others come and go */
    struct slice name;
    struct wire_attr attr;
};

/* Entries behind `cookie` (0 = from the start), without "." and "..", about bytes_max bytes of
 * them; `end` is true when no more follow. */
typedef void client_readdir_fn(void *arg, int status, const struct client_dirent *entries,
                               unsigned count, bool end);
void client_readdir(struct client *c, const struct client_caller *who, uint64_t inode,
                    uint64_t cookie, uint32_t bytes_max, client_readdir_fn *done, void *arg);

struct client_statfs {
    uint64_t bytes_total, bytes_free; /* for a user, with the default number of copies */
    uint64_t file_count, files_free;
};
typedef void client_statfs_fn(void *arg, int status, const struct client_statfs *statfs);
void client_statfs(struct client *c, client_statfs_fn *done, void *arg);

/* `done` runs when all changes of names and attributes that were answered before are durable, or
 * lost. */
void client_sync(struct client *c, client_done_fn *done, void *arg);
/* client_sync, and the data of closed files is at the chunkservers and committed: the process may
 * end. `with_open`: that of open files, too. The status is the first error. */
void client_write_out(struct client *c, bool with_open, client_done_fn *done, void *arg);
/* Some that were answered are lost since `*told`, which is then the present state. Who begins takes
 * client_losses_told: a loss that nobody has heard of is told to him, too. */
bool client_has_lost(struct client *c, uint64_t *told);
uint64_t client_losses_told(const struct client *c);

/* ---- open files ---- */
struct client_opened {
    bool is_elsewhere; /* another mount writes it: attributes that were told before are old */
    struct client_handle *handle; /* the caller's, until client_release */
    struct wire_attr attr;        /* as in client_attr_fn */
    bool created;                 /* by client_create_file: it did not exist before */
};
typedef void client_open_fn(void *arg, int status, const struct client_opened *opened);

/* flags: enum open_flags. At most one rpc, which brings attributes and chunk map. */
void client_open(struct client *c, const struct client_caller *who, uint64_t inode, uint32_t flags,
                 client_open_fn *done, void *arg);
/* Creates a regular file and opens it, or opens the one that is there (unless OPEN_EXCLUSIVE): at
 * most one rpc. Mode: permission bits.
 * With OPEN_NAMELESS and "" the file gets no name, until client_link gives it one; it lives as long
 * as it is open. */
void client_create_file(struct client *c, const struct client_caller *who, uint64_t parent,
                        struct slice name, uint32_t mode, uint32_t flags, client_open_fn *done,
                        void *arg);

/* Ends the handle at once. Dirty data goes on being flushed in the background; an error of that is
 * kept for the file's other handles, and for who syncs it next. Call client_flush before, to hear
 * of it. */
void client_release(struct client_handle *h);

bool client_is_open(struct client *c, uint64_t inode); /* it has a handle */
uint64_t client_handle_inode(const struct client_handle *h);
uint32_t client_handle_flags(const struct client_handle *h); /* enum open_flags */
bool client_handle_dirty(
    const struct client_handle *h); /* its file has unflushed or uncommitted data */

/* ---- data
 * -------------------------------------------------------------------------------------------
 * Offsets and sizes in bytes. Operations on one file take effect in the order they were asked for:
 * a read sees every earlier write of this client. */

/* `pieces` (at most CLIENT_READ_PIECES_MAX) hold `size` bytes in order; size is less than asked
 * only at the end of the file; holes are pieces of zeros. Every byte has passed its checksum (P4).
 */
typedef void client_read_fn(void *arg, int status, const struct slice *pieces, unsigned count,
                            size_t size);
/* size <= CLIENT_IO_MAX. */
void client_read(struct client_handle *h, uint64_t offset, size_t size, client_read_fn *done,
                 void *arg);

/* Takes the caller's reference of `take_block` and the bytes [at, at + size) in it, which nobody
 * may change any more: no copy is made. `done` runs when the data is buffered (at once unless
 * the write buffer is full) and size and times of the file include it. An error found later
 * is reported by client_flush or client_fsync. 0 < size <= CLIENT_IO_MAX; -ERR_FILE_TOO_BIG past
 * the largest file, -ERR_BAD_HANDLE without OPEN_WRITE. Until client_fsync has reported a loss, a
 * write behind the end of the file fails with that error. */
void client_write(struct client_handle *h, uint64_t offset, struct buf *take_block, size_t at,
                  size_t size, client_done_fn *done, void *arg);

/* client_write behind the last byte, which is looked for when its turn among the file's operations
 * comes. `append` is the caller's until `done`. */
struct client_append {
    uint64_t offset;  /* where the caller believes the end, then where the bytes went, */
    bool is_placed;   /* once this is true */
    bool is_unwanted; /* set by the caller before that: nothing is written, -ERR_CANCELLED */
    bool is_direct;   /* the caller's pages have nothing of it */
};
void client_append(struct client_handle *h, struct client_append *append, struct buf *take_block,
                   size_t at, size_t size, client_done_fn *done, void *arg);

/* close(2): everything written before is acknowledged by all in-sync replicas, and size, mtime and
 * new chunks are committed. Where nobody else knows the file, the answer comes before that
 * (docs/internals/coherence.md). Reports an error of the file, and leaves it for client_fsync
 * (D11). A handle that only reads waits for nothing, and reports nothing. */
void client_flush(struct client_handle *h, client_done_fn *done, void *arg);
/* fsync(2): everything written before is on stable storage everywhere, with all that client_sync
 * waits for (P1). Reports each error of the file once per handle. */
void client_fsync(struct client_handle *h, client_done_fn *done, void *arg);
/* fdatasync(2): the same, but after overwrites it tells the leader nothing. mtime and the number of
 * blocks follow within 5 s, or with the close. */
void client_fdatasync(struct client_handle *h, client_done_fn *done, void *arg);

/* Sets the size. Growing zeroes the gap behind the old end first (bytes beyond the end are
 * undefined on the chunkservers); shrinking drops whole chunks by generation (D9). Earlier writes
 * are flushed first, later ones wait. */
void client_truncate(struct client_handle *h, const struct client_caller *who, uint64_t size,
                     client_attr_fn *done, void *arg);

enum client_fallocate_mode {
    CLIENT_ALLOCATE = 1,       /* the range gets its place on the disks: writes there find room. The
                                * size grows when it has to. -ERR_NO_SPACE: nothing has changed */
    CLIENT_ALLOCATE_KEEP_SIZE, /* the same without the size */
    CLIENT_PUNCH_HOLE,         /* the range reads as zeros, the size stays */
    CLIENT_ZERO_RANGE,         /* the range reads as zeros, the size grows when it has to */
    CLIENT_ZERO_RANGE_KEEP_SIZE,
};
/* -ERR_NOT_SUPPORTED for other modes. */
void client_fallocate(struct client_handle *h, const struct client_caller *who,
                      enum client_fallocate_mode mode, uint64_t offset, uint64_t size,
                      client_done_fn *done, void *arg);

enum client_seek { CLIENT_SEEK_DATA, CLIENT_SEEK_HOLE };
typedef void client_seek_fn(void *arg, int status, uint64_t offset);
/* As lseek(2): where the next data or the next hole begins, from `offset` on; the end of the file
 * counts as a hole. -ERR_NO_ADDRESS (ENXIO) at or behind the end, or when only a hole follows.
 * Holes are told by blocks of 4 KiB. What was written and not flushed is data. What is lost is data
 * or an error, never a hole. */
void client_seek(struct client_handle *h, uint64_t offset, enum client_seek what,
                 client_seek_fn *done, void *arg);

/* ---- locks (docs/internals/coherence.md)
 * -------------------------------------------------------------------------------------------
 * They hold for all mounts, until they are taken back or the session ends. Then each handle of the
 * file fails with -ERR_IO: nobody goes on without the lock that he had. */
struct client_lock {
    enum lock_kind kind;
    enum lock_type type;  /* LOCK_NONE takes back */
    uint64_t owner;       /* who locks, by a number of the caller's; together with the kind */
    uint64_t first, last; /* bytes, at most LOCK_END */
    uint32_t pid;         /* for client_lock_find on this host */
};
/* -ERR_LOCKED when another owner is in the way, unless `waits`: then it takes as long as that one
 * wants. -ERR_DEADLOCK, -ERR_NO_LOCKS, -ERR_INTERRUPTED. */
void client_lock(struct client_handle *h, const struct client_lock *lock, bool waits,
                 client_done_fn *done, void *arg);
/* The call with this `arg` ends with -ERR_INTERRUPTED if somebody is in its way. Else it ends soon
 * by itself, and its lock counts. */
void client_lock_interrupt(struct client *c, const void *arg);
/* What is in the way of such a lock, and of several the one that begins first; type LOCK_NONE =
 * nothing. It waits for what this client is unlocking in the file. */
typedef void client_lock_fn(void *arg, int status, const struct client_lock *lock);
void client_lock_find(struct client_handle *h, const struct client_lock *lock, client_lock_fn *done,
                      void *arg);
/* Takes back all that the owner has locked in this file. When it fails this goes on, and `done`
 * does not wait for it. What was locked by a handle also goes with that. */
void client_unlock(struct client_handle *h, enum lock_kind kind, uint64_t owner,
                   client_done_fn *done, void *arg);

/* ---- numbers of copies (docs/internals/replicas.md) ---- */
/* attr is NULL unless status is 0; `detail` is a text for a person, "" when there is none. */
typedef void client_copies_fn(void *arg, int status, const struct wire_attr *attr,
                              const char *detail);
/* Of a directory: what new entries inherit. Of a file: its own. -ERR_NOT_EMPTY_STATE when it has
 * data, which a job has to copy (job_start). -ERR_FILE_OPEN when somebody has it open for writing,
 * -ERR_REFUSED when there are too few chunkservers. */
void client_set_copies(struct client *c, const struct client_caller *who, uint64_t inode,
                       uint8_t copies, client_copies_fn *done, void *arg);
/* The same, also of a file with data: starts its job and waits for the end, however long that
 * takes. Where the job cannot go on, as with -ERR_FILE_OPEN, it is cancelled and nothing has
 * changed. */
void client_change_copies(struct client *c, const struct client_caller *who, uint64_t inode,
                          uint8_t copies, client_copies_fn *done, void *arg);

enum { CLIENT_PLACES_MAX = 64, CLIENT_PLACE_SIZE = 64 };
struct client_places {
    uint8_t copies;       /* wanted */
    uint8_t copies_now;   /* of the chunk that has the fewest in sync on servers that are up */
    uint32_t chunk_count; /* 0: copies_now means nothing */
    unsigned server_count;
    char servers[CLIENT_PLACES_MAX][CLIENT_PLACE_SIZE]; /* that hold such a copy of some chunk */
};
void client_places(const struct client_handle *h, struct client_places *ret_places);

/* ---- for tools ---- */
/* Sends any request of messages.tbl to the leader, repeated there until the deadline when the
 * message may be repeated. code and body are the answer's (its msg_ code and its encoding). */
typedef void client_reply_fn(void *arg, int status, uint16_t code, struct slice body,
                             const char *detail);
void client_leader_call(struct client *c, uint16_t code, struct slice body, client_reply_fn *done,
                        void *arg);

struct client_counters {
    uint64_t metadata_calls, metadata_repeats; /* rpcs sent; those sent again */
    uint64_t attr_hits, name_hits;             /* answers from the caches */
    uint64_t sessions_lost, table_fetches;
    uint64_t bytes_read, bytes_written; /* data to and from chunkservers */
    uint64_t data_repeats, crc_errors;  /* chunk requests sent again; answers with a bad block */
};
void client_counters(const struct client *c, struct client_counters *ret_counters);

#endif
