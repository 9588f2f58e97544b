/* Inside the state machine: rows and their keys, records, what an operation works with.
 *
 * Keys begin with the letter of their table; numbers in keys are big-endian, so that they sort.
 *   A session sequence     the stored answer: u16 status, u16 code, body
 *   B removal uid          struct removal (removal.h)
 *   C name                 policy: u64 value, str as it was written
 *   D parent cookie        u64 inode, u8 type, name
 *   E inode                extended attributes: records xattr, one behind the other
 *   F inode session    what the session has locked in the file: records lock, at least one
 *   G seq                  a deleted chunk: u64 inode, u32 index, u32 generation, u8 copies
 *   H session inode        the session holds this orphan; empty, or u8 1: it may give it a name
 *   I inode session        the session has this orphan open, so a quota is charged; empty
 *   J number               struct job
 *   K inode index          u32 generation of a chunk, u16 blocks of it that have data if it is not
 *                          full; chunk 0 stands in the inode record
 *   L inode                the target of a symbolic link
 *   M                      struct fs_state
 *   N copies               files with so many copies are wanted: their table is formed, and goes
 *                          when nothing has the number any more; empty
 *   O inode session        the same as H from the other side; empty
 *   P uuid                 struct fs_client: a host with a key of its own
 *   Q session inode    the same as F from the other side; empty
 *   R copies shard         u64 epoch, u64 changed_version, slots
 *   S session              uuid, uuid owner, str name, str mount, u8 rights, u8 keeps, u64 root
 *   T target               a target of the shard table
 *   U uuid                 u64 session
 *   V row                  a name in the trash: struct trash_row (trash.h)
 *   W session              struct window: u64 lowest, u64 number, u32 generation;
 *                          within a batch also u64 its sequence, u8 changes done
 *   X uuid                 a target that was removed: u32 its number, u64 the incarnation it had
 *   Y kind                 a record note
 *   a session              it has ended, and has left rows (leftover.h); empty
 *   b inode directory      u32 spare names: those there besides the one by which the inode counts
 *   c session directory    credit of that quota: u64 bytes, u64 files
 *   d inode                struct fence (leftover.h)
 *   e                      struct sums_state
 *   f directory            struct sums
 *   g directory            struct quota_row
 *   h directory            the same of a directory in the trash; not in force
 *   i inode                struct inode; the last table, so that the newest inodes are appended to
 * the tree and its pages are full (94 bytes per file less). Where several clients have numbers in
 * advance, that is true of the newest block only: of the others the pages are half full. */
#ifndef CAIRN_METASERVER_FS_STATE_H
#define CAIRN_METASERVER_FS_STATE_H

#include "common/wire/prim.h"
#include "metaserver/fs/fs.h"
#include "metaserver/fs/job.h"
#include "metaserver/fs/mode.h"
#include "metaserver/fs/quota.h"
#include "metaserver/fs/sums.h"

enum { FS_MAGIC = 0x46535354, ROW_KEY_MAX = 24, GARBAGE_SIZE = 17 };

struct fs_hash {
    uint64_t index, hash;
};

/* Of one number of copies; in M. */
struct copies_state {
    uint64_t count;        /* files, directories and deleted chunks that have it */
    uint64_t wanted_index; /* of the last command that wanted its table */
    uint64_t unformed;     /* struct shard_table's */
};

/* Of the trash; in M from level 2 on. */
struct trash_state {
    uint64_t last_row;
    uint64_t names;                     /* rows V */
    uint64_t files, directories, bytes; /* of the inodes that have no other name */
    int64_t early_ns;
};

/* The row M: read at open, written with each batch. */
struct fs_state {
    uint16_t level; /* an operation writes what a later level has brought only from that level on */
    uint64_t applied_index, applied_term;
    struct uuid cluster;
    uint8_t copies; /* 0 = cluster_init was not applied yet */
    uint32_t shard_count, initial_targets;
    uint64_t table_version;
    uint64_t inode_next;  /* without the number of an export; */
    uint32_t export_next; /* that of the next one */
    uint64_t session_next, garbage_next;
    uint64_t file_count, directory_count, file_bytes, garbage_count, orphan_count;
    uint32_t session_count;
    uint64_t expired_index; /* the entry by which a session expired last; 0 = none has */
    uint64_t hash;
    struct fs_hash hashes[FS_HASHES_KEPT]; /* newest at hash_count - 1, modulo FS_HASHES_KEPT */
    uint64_t hash_count;
    uint32_t target_next; /* struct shard_table's */
    struct copies_state by_copies[COPIES_MAX + 1];
    struct trash_state trash;
    uint8_t copies_used; /* not in M: bit n for each row N */
};

/* The rows J. */
struct job_list {
    unsigned count;
    struct job list[JOBS_MAX];
};

/* The rows C. */
struct config_values {
    struct config_value {
        uint64_t value;
        char text[CONFIG_TEXT_MAX]; /* "" = not set */
    } values[CONFIG_COUNT];
};

struct fs_view {
    struct kv_view *kv;
    struct kv_cursor *cursor; /* opened at first use */
    int failure;              /* the first error of the store */
};

struct fs {
    uint32_t magic;
    struct kv *kv;
    bool in_batch;
    bool mirrors_touched; /* in this batch: table, jobs or config */
    struct fs_view writer;
    struct fs_state state, committed;
    struct shard_table table;
    struct job_list jobs;
    struct config_values config;
    struct bytes reply;                           /* of the last fs_apply or fs_check_request */
    struct sums_change pending[SUMS_PENDING_MAX]; /* of the entry that is being applied */
    unsigned pending_count;
};

/* What one command works with. Reads go to `view`; nothing is written while check_only. */
struct op {
    struct fs *fs;
    struct fs_view *view;
    uint64_t index;
    int64_t now_ns;
    uint64_t victim;
    struct slice holders;
    bool check_only;
    uint16_t new_export; /* not 0: the directory that is being made is this export */
    /* Not 0: the inode that is being made gets this number, which the client has chosen. */
    uint64_t number;
    uint32_t generation; /* of its chunks */
    /* Not 0: it is one of many changes, which may touch only inodes of this block of numbers, from
     * this one on. */
    uint64_t block, private_from;
    uint64_t paid_dir, paid_quota; /* where the last of them has paid; 0 = none has */
    uint32_t removed_rows;         /* counted by leftover_spend */
    uint32_t climbed_levels;       /* counted by op_many.c */
    uint32_t depth;                /* of its deepest new directory, after sums_flush */
    struct fs_result *result;
    struct bytes *reply;
};

struct query {
    struct fs *fs;
    struct fs_view *view;
    struct bytes *out;
};

/* ---- rows (rows.c) ---- */

struct row_key {
    size_t size;
    uint8_t bytes[ROW_KEY_MAX];
};
struct row_key key_of_table(char table);
struct row_key key_of_u64(char table, uint64_t a);
struct row_key key_of_pair(char table, uint64_t a, uint64_t b);
struct row_key key_of_chunk(uint64_t inode, uint32_t index);
struct row_key key_of_uuid(char table, const struct uuid *uuid);
struct row_key key_of_shard(unsigned copies, uint32_t shard);
struct row_key key_of_copies(unsigned copies);
uint64_t key_u64(struct slice key, size_t at); /* 0 when the key is too short */

/* 0, -ERR_NO_ENTRY or the store's error, which also becomes view->failure. */
int row_get(struct fs_view *v, struct row_key key, struct slice *ret_value);
/* The first row >= key whose key begins with the first prefix_size bytes of `key`. */
int row_seek(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
             struct slice *ret_value);
int row_next(struct fs_view *v, struct row_key key, size_t prefix_size, struct slice *ret_key,
             struct slice *ret_value);
/* Also mix the change into the state hash. An error of the store becomes writer.failure. */
void row_put(struct fs *fs, struct row_key key, struct slice value);
void row_remove(struct fs *fs, struct row_key key);
void state_mix(struct fs_state *s, const void *data, size_t size);
/* An error becomes view->failure, unless there is one. Returns `status`. */
int view_fail(struct fs_view *v, int status);
void view_drop_cursor(struct fs_view *v);

int state_read(struct fs_view *v, struct fs_state *ret);    /* -ERR_NO_ENTRY in an empty store */
int state_unpack(struct slice value, struct fs_state *ret); /* without copies_used */
void state_write(struct fs *fs);

/* ---- inodes (inode.c) ---- */

/* What the trash knows of an inode. All zero below level 2. */
struct inode_trash {
    uint32_t names;    /* rows V that lead to it; they keep it alive */
    uint32_t restores; /* as in struct wire_attr */
    uint64_t bytes;    /* of a file with nlink 0: what it counts for in struct trash_state */
    uint64_t entries;  /* of a directory, as the next two: rows V of names that stood in it */
    uint64_t row;      /* the one that leads to it, or 0 */
    uint8_t setting;   /* enum trash_setting */
};

struct inode {
    uint64_t number;
    uint32_t mode;
    uint8_t copies;
    uint32_t nlink, uid, gid;
    uint64_t size;
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint64_t version, data_version;
    uint64_t parent;     /* directories */
    uint64_t counted_in; /* all others: the directory whose sums have it (sums.h); 0 = none */
    uint32_t rdev;       /* devices */
    uint32_t chunk_generation, chunk_total; /* files */
    uint32_t first_generation;              /* of chunk 0; 0 = a hole */
    uint32_t first_blocks;                  /* of chunk 0 that have data */
    uint32_t first_length;                  /* of chunk 0, as in rec_chunk_slot */
    uint64_t blocks;                        /* the same of all chunks */
    uint32_t moved_generation; /* chunk_generation when it last got other copies; 0 = never */
    /* Of the chunks that a job has begun to make; 0 = none, or something was written since
     * (docs/internals/replicas.md). */
    uint8_t moving_copies;
    uint8_t extras; /* enum attr_extras: 0 = there is no row E */
    struct inode_trash trash;
};
int inode_get(struct fs_view *v, uint64_t number, struct inode *ret);     /* -ERR_NO_ENTRY */
int inode_unpack(uint64_t number, struct slice value, struct inode *ret); /* -ERR_CORRUPT */
void inode_put(struct fs *fs, const struct inode *i);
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
enum inode_type inode_type(uint32_t mode); /* 0 for a mode without a known type */
/* A new inode of `mode` in `parent`: number, owner, group, set-gid and ACL inheritance. */
struct inode inode_make(struct op *o, const struct inode *parent, uint32_t mode, uint32_t umask,
                        const struct wire_caller *caller);
/* Of the chunks of files that are made now. */
uint32_t first_generation(const struct op *o);
/* Its number was given to a file, which may be gone. */
bool inode_was_given(const struct fs_state *s, uint64_t number);
/* Its chunks are elsewhere now: contents and mtime stay, chunk maps and their writers are stale. */
void inode_relocated(struct op *o, struct inode *i);
/* The leader's time, never before the inode's last change (R25). */
int64_t inode_stamp(const struct op *o, const struct inode *i);
void inode_changed(struct op *o, struct inode *i);          /* ctime, version */
void inode_contents_changed(struct op *o, struct inode *i); /* and mtime, data_version */
/* Of a regular file, with all that counts its bytes. */
void inode_set_size(struct op *o, struct inode *i, uint64_t size);
/* -ERR_BUSY when the file would lose its last link and o->holders is about another inode. */
int inode_check_victim(const struct op *o, const struct inode *i);
/* One name less. Without a name it is freed, unless the trash or a session of o->holders needs it.
 */
void inode_drop_link(struct op *o, struct inode *i);
void inode_free(struct op *o, struct inode *i);

enum { MAY_EXECUTE = 1, MAY_WRITE = 2, MAY_READ = 4 };
/* It has the capability that a call needs: it is root, or its kernel has checked. */
static inline bool caller_is_allowed(const struct wire_caller *c)
{
    return c->uid == 0 || (c->flags & CALLER_CHECKED);
}
/* L33: the kernel's word does not count for these two. It may have seen an earlier owner or group.
 */
static inline bool caller_owns(const struct wire_caller *c, const struct inode *i)
{
    return c->uid == 0 || c->uid == i->uid;
}
/* The caller may give the inode a set-gid bit. That of a directory gives no rights. */
bool caller_keeps_sgid(const struct wire_caller *c, const struct inode *i);
bool caller_in_group(const struct wire_caller *c, uint32_t gid);
/* The set-id bits that a write or a change of owner by the caller takes from a file. A set-gid bit
 * without group execution is no right; it stays with who is in the group. */
uint32_t set_id_rights(const struct inode *i, const struct wire_caller *c);
/* As the kernel decides; 0 if it has. -ERR_ACCESS, or the store's error with an ACL. */
int inode_access(struct fs_view *v, const struct inode *i, const struct wire_caller *c,
                 unsigned want);
/* -ERR_NOT_DIR; -ERR_NO_ENTRY, also for one that is in the trash. */
int directory_get(struct fs_view *v, uint64_t number, struct inode *ret);
/* Write and search permission in a directory whose entries change. */
int directory_writable(struct fs_view *v, const struct inode *dir, const struct wire_caller *c);
/* The sticky bit's rule for removing or moving `i` out of `dir`; `seen` is the caller's flag for
 * this name. -ERR_PERMISSION; or -ERR_STALE_HANDLE, upon which the caller's kernel looks again
 * (L31). */
int sticky_check(const struct inode *dir, const struct inode *i, const struct wire_caller *c,
                 enum caller_flags seen);

/* ---- numbers that clients give out (op_many.c) ---- */

/* The caller's session has this number, and has not used it or a later one: inode_make takes it. A
 * change that comes by itself may be late: then it gets the next number of all, as with 0. */
int number_use(struct op *o, uint64_t number, uint64_t parent);
/* For one of many changes nobody was asked to forget anything: it may touch only what its session
 * has made and others were not told of. */
bool may_touch(const struct op *o, uint64_t inode);
/* Runs one command, without the answers that are kept for repeats. */
int op_run(struct op *o, uint16_t code, struct slice body);

/* ---- files with chunks that are newer than a backup (restore_newer.c) ---- */

struct fs_found;
struct fs_restored;
void restore_sort_newer(struct fs_found *chunks, size_t count);
/* Of sorted chunks, at least one: brings the file of the first in line with its chunks, and counts
 * it. Returns how many chunks it has. */
size_t restore_follow_file(struct op *o, const struct fs_found *chunks, size_t count,
                           struct fs_restored *restored);

/* ---- chunk slots (chunk_map.c) ---- */

/* -ERR_NO_ENTRY: a hole. */
int chunk_get(struct fs_view *v, const struct inode *i, uint32_t index, struct rec_chunk_slot *ret);
/* Bytes of that chunk that lie before the end of the file. */
uint32_t chunk_part(const struct inode *i, uint32_t index);
int slot_unpack(struct slice value, struct rec_chunk_slot *ret); /* without the index */
/* A row K; not of chunk 0. */
void slot_put(struct fs *fs, uint64_t inode, const struct rec_chunk_slot *slot);
/* The first row K with index >= from, also behind a fence; -ERR_NO_ENTRY. */
int slot_seek(struct fs_view *v, uint64_t inode, uint32_t from, struct rec_chunk_slot *ret);
/* Removes a row K, and makes its chunk garbage. The counts of the inode are the caller's duty. */
void slot_discard(struct op *o, const struct inode *i, const struct rec_chunk_slot *slot);
/* What a writer tells: a new chunk, if `may_add`, and how many of its blocks have data. A chunk of
 * another generation is passed over. */
void chunk_told(struct op *o, struct inode *i, const struct rec_chunk_slot *slot, bool may_add);
/* Blocks of 4 KiB up to `size`. */
uint64_t blocks_of(uint64_t size);
/* Drops all slots >= first; their chunks become garbage, now or by a sweep. True when there was
 * one. */
bool chunks_drop(struct op *o, struct inode *i, uint32_t first);
/* The slots from `first` on, at most count_max, appended to `list` as records. */
int chunks_list(struct fs_view *v, const struct inode *i, uint32_t first, uint32_t count_max,
                struct bytes *list, uint32_t *ret_count, bool *ret_end);
/* The size changes: whole chunks behind it go and cannot reappear (D12). */
void file_resize(struct op *o, struct inode *i, uint64_t size);

/* Of each slot below `end` a chunk of this generation was made, or may have been, in the table with
 * so many copies: garbage, but for those that a slot has. Of a large file, inventories find the
 * rest. */
void chunks_forget(struct op *o, const struct inode *i, uint32_t end, uint8_t copies,
                   uint32_t generation);
/* All slots get `generation`; the chunks they named become garbage. */
void chunks_replace(struct op *o, struct inode *i, uint32_t generation);

/* ---- numbers of copies (op_copies.c) ---- */

void copies_use(struct fs *fs, uint8_t copies);
int copies_read(struct fs_view *v, uint8_t *ret_used);
/* A directory, or a file without chunks. */
void copies_change(struct op *o, struct inode *i, uint8_t copies);

/* ---- what has them (copies_count.c) ---- */

bool inode_needs_table(uint32_t mode);
/* It comes into being (1) or goes (-1). */
void copies_count_inode(struct fs *fs, const struct inode *i, int by);
void copies_count_garbage(struct fs *fs, uint8_t copies, int by);
/* An inode that is counted gets another number, whose table is wanted. */
void copies_set(struct fs *fs, struct inode *i, uint8_t copies);

/* ---- extended attributes (xattr.c) ---- */

/* A row E: records xattr. Functions of a row alone take an empty one, too. */
bool xattr_find(struct slice row, struct slice name, struct slice *ret_value);
/* The row with another value of one attribute, or with NULL without it. False: over the limits. */
bool xattrs_change(struct slice row, struct slice name, const struct slice *value,
                   struct bytes *ret_row);
bool xattrs_are_sane(struct slice row);  /* whole records, within the limits, at least one */
uint8_t xattrs_extras(struct slice row); /* what its inode says of it */
/* Reads nothing for an inode that has none: the row is empty then. */
int xattrs_get(struct fs_view *v, const struct inode *i, struct slice *ret_row);
/* The caller puts the inode, of this and the next. */
void xattrs_put(struct fs *fs, struct inode *i, struct slice row);
/* The capabilities of a program, if it has any. */
void capability_drop(struct op *o, struct inode *i);

/* ---- POSIX ACLs (acl.c) ---- */

/* An ACL in the kernel's binary form is taken apart: the permissions that it gives as a mode, and
 * the entries that no mode can hold, in its order: named users, the owning group, named groups. Of
 * an ACL that says no more than a mode, nothing is left. False when it is none. */
bool acl_split(struct slice acl, uint32_t *ret_mode, struct bytes *ret_rest);
/* And put together again. */
void acl_join(uint32_t mode, struct slice rest, struct bytes *ret_acl);
/* The value in a row E of one of enum attr_extras; of other kinds, any is. */
bool acl_is_sane(uint8_t extra, struct slice value);
/* For somebody who does not own the inode. */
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
/* Where a new name would go; -ERR_NO_SPACE when 256 names of one directory share a hash. */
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

/* 0 = do it, 1 = repeated: *ret_answer holds the stored row; -ERR_NO_SESSION, -ERR_INVALID,
 * -ERR_LIMIT. */
int session_admit(struct fs_view *v, const struct wire_caller *c, struct slice *ret_answer);
void session_remember(struct fs *fs, const struct wire_caller *c, int status, uint16_t code,
                      struct slice body);
bool session_exists(struct fs_view *v, uint64_t session);
struct window {
    uint64_t lowest; /* sequence that is unanswered */
    /* The last inode number that the client has used of its block, or the one before the first of
     * them; 0 = it has no block. */
    uint64_t number;
    uint32_t generation; /* of the chunks of files with these numbers */
    /* The sequence of a meta_many that is applied in part, and the number of its changes that are
     * done. Both are 0 without one. */
    uint64_t batch;
    uint8_t batch_done;
};
int window_get(struct fs_view *v, uint64_t session, struct window *ret); /* -ERR_NO_ENTRY */
void window_put(struct fs *fs, uint64_t session, const struct window *w);
void answer_drop(struct op *o, uint64_t session, uint64_t sequence);
void answers_forget_below(struct fs *fs, uint64_t session, uint64_t lowest);
/* With all that it holds. */
void session_end(struct op *o, uint64_t session);
/* Takes back one hold; frees the inode when it was the last, and the trash does not have it. */
void hold_drop(struct op *o, uint64_t session, uint64_t inode);
/* may_link: the file was made without a name, and this session may give it one. */
void hold_put(struct fs *fs, uint64_t session, uint64_t inode, bool may_link);
bool hold_may_link(struct fs_view *v, uint64_t session, uint64_t inode);
/* An orphan gets a name: nobody needs to hold it any more. */
void holds_forget(struct op *o, uint64_t inode);
bool is_held(struct fs_view *v, uint64_t inode); /* by any session */
bool hold_exists(struct fs_view *v, uint64_t session, uint64_t inode);

/* ---- locks (op_lock.c) ---- */

bool locks_are_sane(struct slice row);
/* All that the session has in this file. */
void locks_drop(struct op *o, uint64_t session, uint64_t inode);

/* ---- clients (op_client.c) ---- */

/* Whether the owner of a new session may have one, and with which rights. -ERR_REFUSED: its client
 * was taken away; -ERR_LIMIT. */
int client_admit(struct fs_view *v, const struct uuid *owner, struct fs_client *ret);
/* It has one session more, or less. */
void client_count(struct op *o, const struct uuid *owner, int by);

/* The export of this name; one that is missing or empty becomes one, with its old owner and
 * mode. Nothing is done while check_only. -ERR_REFUSED: `parent` lies in an export itself;
 * -ERR_NOT_EMPTY, -ERR_NOT_DIR, -ERR_NO_ENTRY, -ERR_LIMIT (op_create.c). */
int export_get(struct op *o, uint64_t parent, struct slice name, uint64_t *ret_inode);

/* ---- shard table (op_target.c) ---- */

/* Replaces `table` by what the rows say; it may be all zero. */
int table_load(struct shard_table *table, const struct fs_state *s, struct fs_view *v);
int target_unpack(struct slice value, struct target *ret);
/* Above every epoch of earlier terms. */
uint64_t epoch_min(uint64_t term);
/* NULL also when it was removed. */
const struct target *target_known(const struct fs *fs, uint32_t id);
/* Writes what this command changed in the mirror, and what it counts for. */
void table_save(struct op *o);
/* Drops the rows of a table that the mirror has given up, and saves the rest. */
void table_forget(struct op *o, unsigned copies);
/* A removed process may not come back; a later one of the same target is a new target.
 * -ERR_REFUSED. */
int removed_check(struct fs_view *v, const struct uuid *uuid, uint64_t incarnation);
void removed_forget(struct fs *fs, const struct uuid *uuid);
/* Drops those that no shard holds any more. */
void removed_drop(struct fs *fs);
/* What a job wants of these targets, which are known. */
void admin_set(struct op *o, const uint32_t *targets, unsigned count, enum target_admin admin);

/* ---- jobs (job.c) ---- */

/* Replaces the list by what the rows say. */
int jobs_load(struct job_list *jobs, struct fs_view *v);
int job_unpack(struct slice key, struct slice value, struct job *ret);
bool jobs_are_equal(const struct job_list *a, const struct job_list *b);
void job_put(struct fs *fs, const struct job *j);
bool job_has_target(const struct job *j, uint32_t target);
struct job *job_of(struct fs *fs, uint32_t number); /* NULL */
/* A new one at the end of the list, with its number; there is room. */
struct job *job_add(struct fs *fs);
/* It ends; one that ended long ago is forgotten, so `j` may be another one afterwards. */
void job_finish(struct fs *fs, struct job *j, enum job_state state, int64_t now_ns);

/* What a job_start of JOB_COPIES asks for, checked (op_copies_job.c). */
int job_read_copies(struct op *o, const struct msg_job_start *m, struct job *ret);
/* What is made in its directory from now on is right. */
void job_begin_copies(struct op *o, const struct job_copies *c);

/* Adds what the change of a shard by this command made leave its target. */
void jobs_count_left(struct fs *fs, const struct shard *s);

/* ---- policy (config.c) ---- */

int config_load(struct config_values *config, struct fs_view *v);
int config_unpack(struct slice key, struct slice value, struct config_values *ret);

/* ---- notes (note.c) ---- */

void note_put(struct fs *fs, const struct rec_note *note);

/* ---- replies ---- */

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
