/* Internal interface of the state machine (fs.h): its rows, their structs, and the helpers that
 * the operations share. Functions that change rows run inside a batch, on the loop.
 *
 * rows.tbl lists the tables, with their keys and values. */
#ifndef CAIRN_METASERVER_FS_STATE_H
#define CAIRN_METASERVER_FS_STATE_H

#include "common/wire/prim.h"
#include "metaserver/fs/places/cold.h"
#include "metaserver/fs/fs.h"
#include "metaserver/fs/snapshots/history.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/fs/mode.h"
#include "metaserver/fs/quotas/export_usage.h"
#include "metaserver/fs/quotas/owners.h"
#include "metaserver/fs/quotas/quota.h"
#include "metaserver/fs/db/rows.h"
#include "metaserver/fs/quotas/sums.h"

enum { FS_MAGIC = 0x46535354, GARBAGE_SIZE = 17 };

/* A job leaves a file with a higher generation alone. The rest is for truncates. */
#define GENERATION_OF_JOBS_MAX (UINT32_MAX - 4096 * FS_MOVE_STEP)

struct fs_hash {
    uint64_t index, hash;
};

/* The use of one layout; part of the COUNTERS row. */
struct layout_state {
    uint64_t count;        /* files, directories, and deleted or cold chunks that have it */
    uint64_t wanted_index; /* of the last command that wanted its table */
    uint64_t unformed;     /* saved from struct shard_table */
};

/* The counters of the trash; part of the COUNTERS row. */
struct trash_state {
    uint64_t last_row;
    uint64_t names;                     /* TRASH rows */
    uint64_t files, directories, bytes; /* of the inodes that have no other name */
    int64_t early_ns;
    uint64_t shared_bytes; /* of `bytes`: a purge may not free them (F15) */
    /* The rest of `bytes`, by class. The default class has what the others lack, and 0 here. */
    uint64_t class_bytes[CLASS_COUNT];
};

/* Of the audit log; part of the COUNTERS row. */
struct audit_state {
    uint64_t first, next; /* the numbers of its oldest event, and of the next one */
    uint64_t bytes, cap;  /* as in struct fs_audit */
};

/* The COUNTERS row, with the global counters. It is read at open, and written with each batch. */
struct fs_state {
    uint16_t level; /* of the cluster; operations write nothing of a later level */
    uint64_t applied_index, applied_term;
    struct uuid cluster;
    uint8_t layout; /* the cluster's own, whose table always stays; 0 = cluster_init was not applied
                       yet */
    uint32_t shard_count, initial_targets;
    uint64_t table_version;
    uint64_t inode_next;  /* the next inode number, without the export prefix */
    uint32_t export_next; /* the number of the next export */
    uint64_t session_next, garbage_next;
    uint64_t file_count, directory_count, file_bytes, garbage_count, orphan_count;
    uint32_t session_count;
    uint64_t expired_index; /* log index of the last session expiry; 0 = none */
    uint64_t hash;
    struct fs_hash hashes[FS_HASHES_KEPT]; /* newest at hash_count - 1, modulo FS_HASHES_KEPT */
    uint64_t hash_count;
    uint32_t target_next;                       /* saved from struct shard_table */
    struct layout_state by_layout[TABLE_COUNT]; /* by table_index */
    struct trash_state trash;
    struct history_state history;
    uint64_t counted_below; /* the usage of owners has the inodes with lower numbers (owners.h) */
    uint64_t one_replica_dirs[CLASS_COUNT]; /* of those inodes, by class */
    uint32_t owner_limit_count;
    struct audit_state audit;
    struct layout_set layouts_used; /* stored as the LAYOUTS rows */
    bool has_no_exemptions;         /* not stored; see view_has_exemptions */
};

/* False if the limits of quotas and of depth hold for everyone, also for volumes, gateways and
 * standbys. Only metaserver/migrate asks for that, so that a refused command stays refused. */
static inline bool view_has_exemptions(const struct fs_view *v)
{
    return !v->state || !v->state->has_no_exemptions;
}

/* The cache of the JOBS rows. */
struct job_list {
    unsigned count;
    struct job list[JOBS_MAX];
};

/* The cache of the POLICY rows. */
struct config_values {
    struct config_value {
        uint64_t value;
        char text[CONFIG_TEXT_MAX]; /* "" = not set */
    } values[CONFIG_COUNT];
};

struct fs {
    uint32_t magic;
    struct kv *kv;
    bool in_batch;
    bool caches_touched; /* this batch has changed `table`, `jobs` or `config` */
    struct fs_view writer;
    struct fs_view reader; /* of the same transaction: fs_show_batch */
    uint64_t batch_weight; /* see fs_batch_weight */
    struct fs_state state, committed;
    struct shard_table table;
    struct table_replies *table_replies; /* encoded forms of `table`; NULL = none */
    struct job_list jobs;
    struct config_values config;
    char first_down_out[CONFIG_TEXT_MAX];         /* not replicated: fs_config_show_first */
    struct bytes reply;                           /* of the last fs_apply or fs_check_request */
    struct bytes taken_away;                      /* of the last fs_apply */
    struct sums_change pending[SUMS_PENDING_MAX]; /* of the entry that is being applied */
    unsigned pending_count;
    struct export_change export_change; /* the same */
    uint64_t members_dropped;           /* see fs_members_dropped */
    struct fs_freed freed, freed_committed;
    uint64_t head_inode; /* history.c has computed `head` for it, in this entry; 0 = none */
    struct saved head;
};

/* The context of one command. Reads go to `view`. With check_only, nothing may be written. */
struct op {
    struct fs *fs;
    struct fs_view *view;
    uint64_t index;
    int64_t now_ns;
    int64_t batch_ns; /* with `block`: the leader's time, while now_ns is the client's */
    uint64_t victim;
    struct slice holders;
    bool check_only;
    bool is_return;      /* a target registers: a lost page cache is then no loss of synced data */
    uint16_t new_export; /* not 0: the new directory is the root of this export */
    /* Not 0: the inode that is being made gets this number, which the client has chosen. */
    uint64_t number;
    uint32_t generation; /* the chunk generation that goes with `number` */
    /* `block` is not 0 in a write-behind batch (meta_many). Its changes may touch only private
     * inodes: those in this block of numbers from `private_from` on, and those taken since. */
    uint64_t block, private_from;
    uint64_t paid_dir, paid_quota; /* cache: the directory last charged (0 = none), its quota */
    uint32_t spare_files;          /* by which quota_judge lets the limits of files be exceeded */
    uint32_t removed_rows;         /* counted by leftover_spend */
    uint32_t climbed_levels;       /* counted by op_many.c */
    uint32_t depth;                /* of the deepest new directory; valid after sums_flush */
    struct fs_result *result;
    struct bytes *reply;
};

/* The context of one query. The reply is appended to `out`. */
struct query {
    struct fs *fs;
    struct fs_view *view;
    struct bytes *out;
};

/* ---- COUNTERS row (rows.c) ---- */

int state_read(struct fs_view *v, struct fs_state *ret);    /* -ERR_NO_ENTRY in an empty store */
int state_unpack(struct slice value, struct fs_state *ret); /* without layouts_used */
bool state_is_outdated(struct slice value);                 /* as fs_is_outdated */
void state_write(struct fs *fs);

/* ---- inodes (inode.c, inode_row.c) ---- */

/* What the trash knows of an inode. */
struct inode_trash {
    uint32_t names;    /* TRASH rows that lead to it; they keep it alive */
    uint32_t restores; /* as in struct wire_attr */
    uint64_t bytes;    /* files with nlink 0: the share in trash_state.bytes */
    uint64_t entries;  /* directories: TRASH rows of names that were removed from it */
    uint64_t row;      /* directories: its own TRASH row, or 0 */
    uint8_t setting;   /* directories: enum trash_setting */
    bool is_shared;    /* its bytes count in trash_state.shared_bytes, too */
    /* Of `bytes`: parts in another class than that of the file's replicas, and that class. */
    uint64_t apart_bytes;
    uint8_t apart_class;
};

struct inode {
    uint64_t number;
    uint32_t mode;
    uint8_t layout;
    uint32_t nlink, uid, gid;
    uint64_t size;
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint64_t version, data_version;
    uint64_t parent;     /* directories */
    uint64_t counted_in; /* all others: the directory whose sums have it (sums.h); 0 = none */
    uint32_t rdev;       /* devices */
    uint32_t chunk_generation, chunk_total; /* files */
    struct rec_chunk_slot first;            /* of chunk 0; generation 0 = a hole */
    uint64_t blocks;                        /* blocks with data in all chunks */
    uint32_t moved_generation; /* chunk_generation after the last change of replicas, or 0 */
    uint32_t cut_generation;   /* the same after the last cut of a lost end (unflushed.h) */
    uint64_t forgot_epoch;     /* as in meta_open_r */
    /* The layout that a job is moving the file to (op_layout_job.c). 0 = no move, or a
     * write has cancelled it. */
    uint8_t moving_layout;
    uint8_t extras;          /* enum attr_extras: 0 = there is no XATTRS row */
    bool is_charged;         /* sums_is_charged, if the inode is counted (owners.h) */
    uint32_t audited_writer; /* audit_write; 0 = none */
    struct {
        uint64_t data_blocks, part_blocks;
    } cold; /* as footprint_renew has last found them */
    struct inode_trash trash;
    struct inode_history history;
};
int inode_get(struct fs_view *v, uint64_t number, struct inode *ret);     /* -ERR_NO_ENTRY */
int inode_unpack(uint64_t number, struct slice value, struct inode *ret); /* -ERR_CORRUPT */
void inode_put(struct fs *fs, const struct inode *i);
void inode_put_unsaved(struct fs *fs, const struct inode *i); /* see row_put_unsaved */
struct wire_attr inode_attr(const struct inode *i);
/* What an inode that is no directory adds to the sums. */
static inline struct totals totals_of_file(const struct inode *i)
{
    return (struct totals){.bytes = S_ISREG(i->mode) ? i->size : 0, .files = 1};
}
static inline struct totals totals_of_orphan(const struct inode *i)
{
    return (struct totals){.orphans = {S_ISREG(i->mode) ? i->size : 0, 1}};
}
static inline uint64_t inode_owner(const struct inode *i, enum owner_kind kind)
{
    return owner_of(export_of(i->number), kind, kind == OWNER_USER ? i->uid : i->gid);
}
/* The group of a new inode in the directory, for a caller with this one. */
static inline uint32_t group_in(const struct inode *dir, uint32_t gid)
{
    return dir->mode & S_ISGID ? dir->gid : gid;
}
enum inode_type inode_type(uint32_t mode); /* 0 for a mode without a known type */
/* Builds and counts a new inode in `parent`: number, owner, group, inherited set-gid bit and ACLs.
 * The caller must call inode_put. */
struct inode inode_make(struct op *o, const struct inode *parent, uint32_t mode, uint32_t umask,
                        const struct wire_caller *caller);
/* The chunk generation of a file that is created now. */
uint32_t first_generation(const struct op *o);
/* Raises the file's chunk generation, and returns it. F22: it stops at UINT32_MAX, where the file
 * takes no more writes. */
uint32_t generation_raise(struct inode *i, uint32_t by);
/* Issues an inode number. It decides where chunks lie, so this takes, of the next few, the one that
 * lets most of the first `chunks_ahead` chunks avoid a full disk. If no first chunk fits, it takes
 * the next number, and the chunkserver refuses the write. */
uint64_t number_take(struct op *o, uint16_t export_id, uint8_t layout, uint32_t chunks_ahead);
/* True if this inode number has been issued. The inode need not exist. */
bool inode_was_given(const struct fs_state *s, uint64_t number);
/* Records that the file's chunks are in another shard table now. Contents and mtime stay. Cached
 * chunk maps become stale, and commits of earlier writes are refused. */
void inode_relocated(struct op *o, struct inode *i);
/* The file's data_version without the leader's copies, as far as snapshots need to know them. */
uint64_t inode_contents_version(const struct inode *i);
/* Notes that this entry raises data_version only for such a copy. Call it before that. */
void inode_note_copy(struct op *o, struct inode *i);
/* The time for a change: the leader's, but after the inode's ctime, because the wall clock can be
 * set back (R25). A ctime that is over WALL_STEP_NS ahead is wrong, and does not count. */
int64_t inode_stamp(const struct op *o, const struct inode *i);
void inode_changed(struct op *o, struct inode *i); /* updates ctime and version */
/* Also updates mtime and data_version, cancels a move, and drops the file's capabilities. */
void inode_contents_changed(struct op *o, struct inode *i);
/* Sets the size of a regular file, and updates the sums and the cluster's byte count. */
void inode_set_size(struct op *o, struct inode *i, uint64_t size);
/* -ERR_BUSY when the file would lose its last link and o->holders is about another inode. */
int inode_check_victim(const struct op *o, const struct inode *i);
/* Lowers nlink and stores the inode. After the last name it frees the inode, unless the trash or a
 * session in o->holders keeps it. */
void inode_drop_link(struct op *o, struct inode *i);
/* Removes the inode and its rows. Its chunks become garbage: they are queued for deletion. */
void inode_free(struct op *o, struct inode *i);

enum { MAY_EXECUTE = 1, MAY_WRITE = 2, MAY_READ = 4 };
/* True if the caller has the capability that a call needs: it is root, or its kernel says so. */
static inline bool caller_is_allowed(const struct wire_caller *c)
{
    return c->uid == 0 || (c->flags & CALLER_CHECKED);
}
/* True for the owner and for root. This and caller_keeps_sgid do not trust the kernel's check of a
 * file: it may have seen an earlier owner or group (L33). */
static inline bool caller_owns(const struct wire_caller *c, const struct inode *i)
{
    return c->uid == 0 || c->uid == i->uid;
}
/* True if the caller may give the inode a set-gid bit. On a directory the bit grants no rights. */
bool caller_keeps_sgid(const struct wire_caller *c, const struct inode *i);
bool caller_in_group(const struct wire_caller *c, uint32_t gid);
/* The set-id bits that a write or a change of owner by the caller takes from a file. A set-gid bit
 * without group execution grants no right, and stays if the caller is root or in the group. */
uint32_t set_id_rights(const struct inode *i, const struct wire_caller *c);
/* Checks the MAY_ bits in `want` by the rules of Linux, unless the caller's kernel has checked.
 * Returns 0, -ERR_ACCESS, or an error from reading the ACL. */
int inode_access(struct fs_view *v, const struct inode *i, const struct wire_caller *c,
                 unsigned want);
/* Reads a directory's inode. -ERR_NOT_DIR; -ERR_NO_ENTRY, also if it is in the trash. */
int directory_get(struct fs_view *v, uint64_t number, struct inode *ret);
/* Write and search permission in a directory whose entries change. */
int directory_writable(struct fs_view *v, const struct inode *dir, const struct wire_caller *c);
/* The sticky bit's rule for removing or moving `i` out of `dir`; `seen` is the caller's flag for
 * this name. -ERR_PERMISSION; or -ERR_STALE_HANDLE, upon which the caller's kernel looks again
 * (L31). */
int sticky_check(const struct inode *dir, const struct inode *i, const struct wire_caller *c,
                 enum caller_flags seen);

/* ---- metadata write-behind (op_many.c) ---- */

/* Accepts an inode number that the client has chosen, for the next inode_make. It must lie in the
 * session's block and the parent's export, above all that the session has used. Otherwise a batch
 * gets -ERR_INVALID. A single request may just be late, so inode_make then picks a number. */
int number_use(struct op *o, uint64_t number, uint64_t parent);
/* The same, but puts may overtake each other. -ERR_STALE_HANDLE: the number is not to be had. */
int number_use_for_put(struct op *o, uint64_t number, uint64_t parent);
struct session_window;
/* True if a file with this number of the session's block may still be made. False is final. */
bool number_may_come(const struct session_window *w, uint64_t number);
/* False if a write-behind batch names an inode that is not private to its session. The leader
 * recalls no leases for a batch, so other mounts would keep stale caches. */
bool may_touch(const struct op *o, uint64_t inode);
void taken_drop(struct op *o, uint64_t session, uint64_t inode); /* removes its TAKEN row */
/* Runs one command, without looking up or storing its reply in the session. */
int op_run(struct op *o, uint16_t code, struct slice body);
/* Applies the command as a part of the last entry, with `run` in place of its own function
 * unless that is NULL. The batch must be open. An error of the store is left in fs->writer.failure.
 */
typedef int op_fn(struct op *o, struct slice body);
void fs_execute(struct fs *fs, const struct fs_command *c, op_fn *run, struct fs_result *ret);
/* Of op_clone.c: a clone whatever the erasure code of its source; and whether the file's chunks
 * may be unfrozen in place. */
int clone_of_any_code(struct op *o, const struct msg_meta_clone *m);
bool cow_may_unfreeze(struct op *o, const struct inode *i);

/* ---- chunk slots (chunk_map.c) ---- */

/* Reads the slot of one chunk. -ERR_NO_ENTRY: it is a hole. */
int chunk_get(struct fs_view *v, const struct inode *i, uint32_t index, struct rec_chunk_slot *ret);
/* Bytes of that chunk that lie before the end of the file. */
uint32_t chunk_part(const struct inode *i, uint32_t index);
int slot_unpack(struct slice value, struct rec_chunk_slot *ret); /* without the index */
/* Writes a CHUNKS row. Not for chunk 0, whose slot is in the inode. */
void slot_put(struct fs *fs, uint64_t inode, const struct rec_chunk_slot *slot);
/* The first CHUNKS row with index >= from, also behind a cutoff; -ERR_NO_ENTRY. */
int slot_seek(struct fs_view *v, uint64_t inode, uint32_t from, struct rec_chunk_slot *ret);
/* The first slot from this index on that lies within the file's size, with its origin filled in. A
 * hole may be yielded too, with generation 0. -ERR_NO_ENTRY after the last. */
int slot_from(struct fs_view *v, const struct inode *i, uint32_t index, struct rec_chunk_slot *ret);
/* Removes a CHUNKS row, and drops its reference. The counts of the inode are the caller's duty. */
void slot_discard(struct op *o, const struct inode *i, const struct rec_chunk_slot *slot);
bool slot_is_frozen(const struct inode *i, const struct rec_chunk_slot *slot);
/* Fills a hole. After this and the next three, the caller must call inode_put. */
void slot_add(struct op *o, struct inode *i, const struct rec_chunk_slot *slot);
/* Drops the slot's reference, and gives it the file's own chunk of this generation. */
void slot_replace(struct op *o, struct inode *i, struct rec_chunk_slot *slot, uint32_t generation);
/* Makes the chunk a hole. */
void slot_remove(struct op *o, struct inode *i, const struct rec_chunk_slot *slot);
void slot_shorten(struct op *o, struct inode *i, struct rec_chunk_slot *slot, uint32_t length,
                  uint32_t blocks_max);
/* True if a clone or a snapshot may have some of the file's chunks. Looks at the first ones. */
bool chunks_may_be_shared(struct fs_view *v, const struct history_state *h, const struct inode *i);
/* Records the length and block count that a writer reports for a chunk. Adds a missing slot only
 * with `may_add`. Ignores a chunk of another generation. */
void chunk_commit_slot(struct op *o, struct inode *i, const struct rec_chunk_slot *slot,
                       bool may_add);
/* Blocks of 4 KiB up to `size`. */
uint64_t blocks_of(uint64_t size);
/* Drops all slots >= first; their chunks become garbage, now or by a sweep. False: had none. */
bool chunks_drop(struct op *o, struct inode *i, uint32_t first);
/* The slots from `first` on, at most count_max, as a reply that borrows from `list`. */
int chunks_list(struct fs_view *v, const struct inode *i, uint32_t first, uint32_t count_max,
                struct bytes *list, struct msg_meta_chunks_r *ret);
/* Truncates or extends a file, and drops the chunks beyond the new end. Unless the file only grows,
 * its generation rises, so that a late write cannot bring them back (D12). */
void file_resize(struct op *o, struct inode *i, uint64_t size);

/* Queues the new chunks of an abandoned move for deletion: for each slot below `end`, the chunk of
 * `generation` in the table `layout`, unless the slot uses that generation. It may stop after
 * LEFTOVER_COMMIT_ROWS; the targets' inventories find the rest. */
void chunks_forget(struct op *o, const struct inode *i, uint32_t end, uint8_t layout,
                   uint32_t generation);
/* slot_replace for a copy that no writer has made. Updates i->forgot_epoch. */
void slot_relocate(struct op *o, struct inode *i, struct rec_chunk_slot *slot, uint32_t generation);
/* The same for all slots; with `keeps_cold`, for the warm ones. */
void chunks_replace(struct op *o, struct inode *i, uint32_t generation, bool keeps_cold);
/* The cold slots of a file without a cutoff. Reads all slots. */
struct slot_count {
    uint32_t count;
    uint64_t bytes, marks; /* the second: the sum of slot_mark */
};
struct slot_count chunks_count_cold(struct fs_view *v, const struct inode *i);

/* ---- numbers of replicas (op_copies.c) ---- */

/* Marks the shard table for this number as wanted, so that the planner forms it. */
void layout_use(struct fs *fs, uint8_t layout);
/* Reads the LAYOUTS rows as in fs_state.layouts_used. */
int layouts_read(struct fs_view *v, struct layout_set *ret_used);
/* Those, and the cluster's own layout. */
struct layout_set layouts_wanted(const struct fs_state *s);
/* Sets the replicas of a directory, or of a file without chunks, and stores the inode. */
void inode_change_layout(struct op *o, struct inode *i, uint8_t layout);
/* Returns -ERR_INVALID for a malformed request, and -ERR_PERMISSION if it names a class of disks
 * and `uid` is not root's. */
int layout_request_check(struct layout_request request, uint32_t uid);

/* ---- the users of each shard table (layout_count.c) ---- */

bool inode_needs_table(uint32_t mode);
/* `by` is 1 for a new inode or deleted chunk, and -1 for one that goes. */
void layout_count_inode(struct fs *fs, const struct inode *i, int by);
void layout_count_garbage(struct fs *fs, uint8_t layout, int by);
void garbage_count_rows(struct fs *fs); /* sets fs->freed.garbage_rows, for fs_open */
/* Sets i->layout of a counted inode, moves its count, and marks the new table as wanted. */
void inode_set_layout(struct fs *fs, struct inode *i, uint8_t layout);

/* ---- extended attributes (xattr.c) ---- */

/* Finds one attribute in an XATTRS row. Here and below, an empty `row` means no attributes. */
bool xattr_find(struct slice row, struct slice name, struct slice *ret_value);
/* Builds the row with one attribute set, or removed if `value` is NULL. False: over the limits. */
bool xattrs_change(struct slice row, struct slice name, const struct slice *value,
                   struct bytes *ret_row);
bool xattrs_are_sane(struct slice row);  /* whole records, within the limits, at least one */
uint8_t xattrs_extras(struct slice row); /* the value of inode.extras for this row */
/* Reads the inode's XATTRS row. The row is empty if the inode has no attributes. */
int xattrs_get(struct fs_view *v, const struct inode *i, struct slice *ret_row);
/* Writes or removes the row, and sets i->extras. The caller must call inode_put. */
void xattrs_put(struct fs *fs, struct inode *i, struct slice row);
/* Removes the file's capabilities, if it has any. The caller must call inode_put. */
void capability_drop(struct op *o, struct inode *i);

/* ---- POSIX ACLs (acl.c) ---- */

/* Splits an ACL in the kernel's binary form into mode bits and the rest: named users, the owning
 * group, named groups. The rest is empty if the mode says it all. False: the ACL is invalid. */
bool acl_split(struct slice acl, uint32_t *ret_mode, struct bytes *ret_rest);
/* The reverse of acl_split, for a rest that is not empty. */
void acl_join(uint32_t mode, struct slice rest, struct bytes *ret_acl);
/* Validates a stored ACL. `extra` is its bit of enum attr_extras; other attributes always pass. */
bool acl_is_sane(uint8_t extra, struct slice value);
/* As inode_access, by the inode's ACL. Only for a caller that is not the owner. */
int acl_access(struct fs_view *v, const struct inode *i, const struct wire_caller *c,
               unsigned want);
/* What a new inode gets from its directory: ACLs, or else a mode cut by the umask. The caller puts
 * the inode. */
void acl_inherit(struct op *o, const struct inode *parent, struct inode *i, uint32_t umask);

/* ---- names (dentry.c) ---- */

struct dentry {
    uint64_t cookie; /* second half of its key */
    uint64_t inode;
    uint8_t type;
    struct slice name; /* in the store */
};
int dentry_unpack(struct slice key, struct slice value, struct dentry *ret);
int dentry_find(struct fs_view *v, uint64_t parent, struct slice name, struct dentry *ret);
/* Finds the cookie for a new name. -ERR_EXISTS; -ERR_NO_SPACE when 256 names of the directory share
 * its hash. */
int dentry_place(struct fs_view *v, uint64_t parent, struct slice name, uint64_t *ret_cookie);
void dentry_put(struct fs *fs, uint64_t parent, uint64_t cookie, uint64_t inode, uint32_t mode,
                struct slice name);
void dentry_remove(struct fs *fs, uint64_t parent, uint64_t cookie);
/* The entry of a directory in its parent. No row leads there, so this searches the parent behind
 * the cookie `after`, and takes each entry off *budget. -ERR_LIMIT: that is used up, and *ret is
 * the last entry seen; -ERR_NO_ENTRY. */
int dentry_of_directory(struct fs_view *v, const struct inode *dir, uint64_t after,
                        unsigned *budget, struct dentry *ret);
bool directory_is_empty(struct fs_view *v, uint64_t number);
int name_check(struct slice name); /* -ERR_INVALID, -ERR_NAME_TOO_LONG */

/* ---- sessions (session.c) ---- */

/* Checks a request's session and sequence. 0: run it. 1: it is a repeat, and *ret_answer is the
 * stored reply. Else -ERR_NO_SESSION, -ERR_INVALID or -ERR_LIMIT. */
int session_admit(struct fs_view *v, const struct wire_caller *c, struct slice *ret_answer);
/* Stores a reply, so that a resent request does not run twice (R22). */
void session_remember(struct fs *fs, const struct wire_caller *c, int status, uint16_t code,
                      struct slice body);
bool session_exists(struct fs_view *v, uint64_t session);
int session_get(struct fs_view *v, uint64_t session, struct fs_session *ret); /* -ERR_NO_ENTRY */
/* Q1: true if a session that began after `last`, and so has not voted, may write in the scope. */
bool session_is_newer(struct op *o, uint64_t last, struct fs_scope scope);
/* The WINDOWS row: the part of a session that changes with its requests. */
struct session_window {
    uint64_t lowest; /* the lowest sequence whose reply the client still awaits */
    /* The last inode number that the client has used of its block, or the one before the first of
     * them; 0 = it has no block. */
    uint64_t number;
    uint32_t generation; /* of the chunks of files with these numbers */
    /* The sequence of a meta_many that is applied in part, and the number of its changes that are
     * done. Both are 0 without one. */
    uint64_t batch;
    uint8_t batch_done;
    /* The numbers just below `number` that puts have skipped, and that a put may still use. Each
     * has the bit of its remainder by PUT_WINDOW. */
    uint8_t skipped[PUT_WINDOW / 8];
    uint64_t index_seen; /* of the last sessions_seen that has named it */
};
int window_get(struct fs_view *v, uint64_t session, struct session_window *ret); /* -ERR_NO_ENTRY */
void window_put(struct fs *fs, uint64_t session, const struct session_window *w);
void answer_drop(struct op *o, uint64_t session, uint64_t sequence);
/* Ends a session, and releases its holds, locks, credit and replies. Some may become leftovers. */
void session_end(struct op *o, uint64_t session);
void session_take_away(struct op *o, uint64_t session); /* as lost, and as one of many */
/* Takes back one hold; frees the inode when it was the last, and the trash does not have it. */
void hold_drop(struct op *o, uint64_t session, uint64_t inode);
/* Adds a hold, by which a session keeps an orphan alive. `may_link`: the file was created without a
 * name, and this session may give it one. */
void hold_put(struct fs *fs, uint64_t session, uint64_t inode, bool may_link);
bool hold_may_link(struct fs_view *v, uint64_t session, uint64_t inode);
/* Removes all holds of an orphan that gets a name. */
void holds_forget(struct op *o, uint64_t inode);
bool is_held(struct fs_view *v, uint64_t inode); /* by any session */
bool hold_exists(struct fs_view *v, uint64_t session, uint64_t inode);

/* ---- locks (op_lock.c) ---- */

bool locks_are_sane(struct slice row);
/* Removes all locks of the session on this file. */
void locks_drop(struct op *o, uint64_t session, uint64_t inode);

/* ---- clients (op_client.c) ---- */

/* Checks that `owner` may open another session; *ret has its rights. -ERR_REFUSED: the client was
 * removed. -ERR_LIMIT: it has too many sessions. */
int client_admit(struct fs_view *v, const struct uuid *owner, struct fs_client *ret);
/* Adds `by` to the client's session count, and updates seen_ns. */
void client_count(struct op *o, const struct uuid *owner, int by);

/* Finds or creates the export of this name. An empty directory becomes one, and keeps its owner and
 * mode. Nothing is done while check_only. -ERR_REFUSED: `parent` lies in an export itself;
 * -ERR_NOT_EMPTY, -ERR_NOT_DIR, -ERR_NO_ENTRY, -ERR_LIMIT (op_create.c). */
int export_get(struct op *o, uint64_t parent, struct slice name, uint64_t *ret_inode);

/* ---- shard table (op_target.c) ---- */

/* Replaces `table` by what the rows say; it may be all zero. */
int table_load(struct shard_table *table, const struct fs_state *s, struct fs_view *v);
/* Reads a shard's row, without epoch and changed_version. -ERR_NO_ENTRY. */
int shard_get(struct fs_view *v, unsigned layout, uint32_t number, struct shard *ret);
int target_unpack(struct slice value, struct target *ret);
/* The lowest new shard epoch for this term. It is above every epoch of earlier terms. */
uint64_t epoch_min(uint64_t term);
/* Returns the target, or NULL if it is unknown or was removed. */
const struct target *target_known(const struct fs *fs, uint32_t id);
/* Writes this command's changes of fs->table to the rows, and counts the progress of drains. */
void table_save(struct op *o);
void table_drop_replies(struct fs *fs); /* call it whenever fs->table changes */
/* Drops the rows of a table that the cache has given up, and saves the rest. */
void table_forget(struct op *o, unsigned layout);
/* -ERR_REFUSED if this incarnation of the target, or a later one, was removed. After a restart the
 * same disk may register as a new target; a retired one only with is_rejoining. */
int removed_check(struct fs_view *v, const struct msg_target_register *m);
bool removed_row_is_sane(struct slice value);
void removed_forget(struct fs *fs, const struct uuid *uuid);
/* Drops the removed targets that no shard refers to any more. */
void removed_drop(struct fs *fs);
/* Keeps the place that the news has, if any, until place_forget (place.c). */
void place_note(struct fs *fs, const struct rec_disk_news *news);
void place_forget(struct fs *fs, uint32_t target);
/* The target_admin that names a metaserver. */
int machine_admin(struct op *o, const struct msg_target_admin *m);
/* Sets the administrative state of a job's targets. They must be known. */
void admin_set(struct op *o, const uint32_t *targets, unsigned count, enum target_admin admin);

/* ---- jobs (job.c) ---- */

/* Replaces the list by what the rows say. */
int jobs_load(struct job_list *jobs, struct fs_view *v);
int job_unpack(struct slice key, struct slice value, struct job *ret);
bool jobs_are_equal(const struct job_list *a, const struct job_list *b);
void job_put(struct fs *fs, const struct job *j);
bool job_has_target(const struct job *j, uint32_t target);
struct job *job_of(struct fs *fs, uint32_t number); /* NULL = none */
/* Appends a job with the next number. The caller has checked that the list has room. */
struct job *job_append(struct fs *fs);
/* Ends a job. This may drop an old job and shift the list, so `j` is invalid afterwards. */
void job_finish(struct fs *fs, struct job *j, enum job_state state, int64_t now_ns);

/* Validates a job_start of JOB_COPIES, and fills ret->of_copies (op_layout_job.c). The job that
 * removes a cold rule gets the directory and the rate of the rule above it. */
int job_read_copies(struct op *o, const struct msg_job_start *m, struct job *ret);
/* Sets the cold rule that a valid job_start has, if any. A job that warms ends the cooling. */
void job_set_rule(struct op *o, const struct msg_job_start *m);
/* Marks the job's table as wanted, and changes its top directory, so that new files inherit the new
 * number. */
void job_begin_copies(struct op *o, const struct job_copies *c);

/* If the shard's last change took a slot from a draining target, adds it to that job's progress. */
void jobs_count_left(struct fs *fs, const struct shard *s);

/* ---- policy (config.c) ---- */

int config_load(struct config_values *config, struct fs_view *v);
int config_unpack(struct slice key, struct slice value, struct config_values *ret);

/* ---- notes (note.c) ---- */

void note_put(struct fs *fs, const struct rec_note *note);
/* Removes the note of this kind, if there is one. */
void note_remove(struct op *o, enum note_kind kind);

/* ---- replies ---- */

/* Each encodes a reply, and returns the status for the operation to return. */
int reply_entry(struct op *o, const struct inode *i);
int reply_done(struct op *o);
int reply_open(struct fs_view *v, const struct fs_state *s, const struct inode *i, bool created,
               uint64_t index, struct bytes *out);

/* ---- the operations, by ops.tbl ---- */

#define COMMAND(name, caller, full, reply, since) \
    int op_##name(struct op *o, const struct msg_##name *m);
#define QUERY(name, reply) int query_##name(struct query *q, const struct msg_##name *m);
#include "metaserver/fs/ops.tbl"
#undef COMMAND
#undef QUERY

#endif
