/* The replicated state machine: the namespace, sessions with their answers, deleted chunks, the
 * shard table, jobs and the policy of the cluster (job.h), held in an ordered store.
 *
 * A log entry is a command: an envelope (the leader's time, and the sessions that have an inode
 * open) around the request as the client sent it. Live and replay run the same fs_apply, which has
 * no clock and no randomness, and cannot fail except as a recorded result. The applied (index,
 * term) is committed with the rows it stands for (R11).
 *
 * Threads: all calls that take `struct fs *` alone belong to one thread (the loop). Queries take a
 * view; with kv_lmdb each thread may have its own, begun and ended by the loop, for all queries but
 * shard_table and config_get, which read caches in memory.
 *
 * What is not here, because it is the leader's volatile state: open files, leases, heartbeats,
 * bytes used on targets. */
#ifndef CAIRN_METASERVER_FS_FS_H
#define CAIRN_METASERVER_FS_FS_H

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/level.h"
#include "common/ring/shard_table.h"
#include "common/wire/codec.h"
#include "common/wire/owners.h"
#include "metaserver/fs/db/kv.h"

enum {
    FS_HOLDERS_MAX = 65535,   /* sessions in one envelope */
    FS_SESSIONS_MAX = 65536,  /* more: -ERR_LIMIT */
    FS_SESSION_WINDOW = 4096, /* answers kept per session: lowest_unanswered + this is -ERR_LIMIT */
    FS_SESSION_TIMEOUT_MS = 30000,
    FS_CLIENTS_MAX = 16384,
    FS_CLIENT_NAME_MAX = 64,
    FS_CLIENT_PATH_MAX = 255,      /* for people; longer ones are cut */
    FS_CLIENT_SESSIONS_MAX = 1024, /* of one client; more: -ERR_LIMIT (S21) */
    FS_OPEN_CHUNKS_MAX = 64,       /* slots in the answer to open and create */
    /* A move to another number of copies raises a file's generation by this at its beginning, and
     * at its end. Its chunks get the generation before the first of the two. All else raises it
     * by one, so a restore can tell the chunks of a move (restore_newer.c). */
    FS_MOVE_STEP = 1024,
    FS_CHUNKS_MAX = 16384, /* slots in one answer to meta_chunks */
    FS_READDIR_BYTES_MAX = 1 << 20,
    FS_HASH_INTERVAL = 1024, /* a state hash is kept for each multiple of this (R28) */
    FS_HASHES_KEPT = 16,
    FS_LINK_MAX = 0x7fffffff,
    FS_DEPTH_MAX = 4096,   /* of directories: each change updates the sums of all above it (Q5) */
    FS_QUOTAS_MAX = 16384, /* each status reads them all */
    FS_OWNER_LIMITS_MAX = 65536,
    FS_EVICTIONS_MAX = 256, /* in one trash_evict: about a millisecond */
};
#define FS_VICTIM_NONE   UINT64_MAX
#define FS_FILE_SIZE_MAX ((uint64_t)UINT32_MAX * CHUNK_SIZE)

struct fs;

/* ---- life ---- */

/* Takes over the store only on success. An empty store becomes an empty state (applied 0) that
 * waits for cluster_init. Rebuilds the cache of the shard table. -ERR_CORRUPT for rows that are not
 * of this format or an unfinished fs_load, -ERR_VERSION for a state that only another release can
 * continue: see fs_explain_version. */
int fs_open(struct kv *take_kv, struct fs **ret_fs);
void fs_close(struct fs *fs); /* also destroys the store; all views are closed before */

struct fs_status {
    uint64_t applied_index, applied_term; /* of the last fs_commit_batch or the open batch */
    struct uuid cluster;
    bool formed; /* cluster_init was applied */
    uint8_t layout;
    uint32_t shard_count, initial_targets;
    uint64_t file_count;      /* every inode that is not a directory, orphans too; */
    uint64_t directory_count; /* both without those that are only in the trash */
    uint64_t file_bytes;      /* sum of the sizes of regular files */
    uint64_t garbage_count, orphan_count;
    uint64_t inode_numbers; /* that were ever given out */
    uint32_t exports_made;
    uint64_t garbage_made; /* rows since the cluster began */
    uint64_t trash_names;
    uint64_t trash_last_row;           /* the number of the newest entry that it ever had */
    uint64_t trash_files, trash_bytes; /* of what is only there; bytes with all copies */
    int64_t trash_early_ns; /* when a name last left the trash before its time; 0 = never */
    uint64_t
        trash_freeable[CLASS_COUNT]; /* of trash_bytes: no clone or snapshot keeps them (F15) */
    uint64_t snapshot_epoch, snapshot_bytes; /* as in session_alive_r and status_r */
    uint32_t snapshot_count;
    uint32_t session_count;
    uint64_t state_hash;
    uint64_t store_bytes;
};
void fs_get_status(const struct fs *fs, struct fs_status *ret);
/* Bytes on the disks of each class that no file needs any more, with all copies. These counts are
 * not replicated, and no command may depend on them. */
struct fs_freed {
    uint64_t dead[CLASS_COUNT]; /* of removed members, in bundles that still exist */
    uint64_t
        deleted[CLASS_COUNT]; /* of the removed chunks that have become garbage since fs_open */
    uint64_t garbage_rows[TABLE_COUNT]; /* no bytes: the queued deletes of each shard table */
};
const struct fs_freed *fs_freed(const struct fs *fs);
/* The level of the cluster, as of the last applied entry; 0 before cluster_init. */
uint16_t fs_level(const struct fs *fs);
/* Clients below it must be refused (F19); 0 = none. */
uint16_t fs_client_level(const struct fs *fs);
/* The number of the newest snapshot that was ever taken; 0 = none. */
uint64_t fs_snapshot_epoch(const struct fs *fs);
/* Says what to do about a store that fs_open has refused with -ERR_VERSION. */
void fs_explain_version(struct kv *kv, struct err_text *why);
/* True if the state in the store is of an earlier release, and needs metaserver/migrate. */
bool fs_is_outdated(struct kv *kv);

/* ---- commands ---- */

struct fs_command {
    uint16_t code;   /* of ops.tbl */
    int64_t time_ns; /* of the leader that proposed it */
    /* The inode that `holders` refers to; FS_VICTIM_NONE = the name was free, 0 = not looked up. A
     * leader without space may have seen an older state, so that another file would lose its last
     * link. Then the result is -ERR_BUSY, nothing is changed or stored, and the client retries. */
    uint64_t victim;
    uint64_t private_from; /* of meta_many: smaller inodes are not private any more */
    struct slice holders;  /* little-endian u64 sessions that hold open what loses its last link */
    struct slice body;     /* as received */
};
/* Appends the envelope: u16 code, i64 time, u64 victim, u64 private_from, u16 count,
 * holders, the tail of a record, body. */
void fs_command_encode(const struct fs_command *c, struct bytes *out);
int fs_command_decode(struct slice envelope, struct fs_command *ret); /* -ERR_PROTOCOL */
bool fs_is_command(uint16_t code);                                    /* belongs in the log */
bool fs_is_query(uint16_t code);
bool fs_has_caller(uint16_t code); /* a command whose body begins with session and sequence */
/* True if the leader refuses this command at this level of free space on the metaservers. */
bool fs_is_refused_at(uint16_t code, enum space_level level);

struct fs_result {
    int status;        /* 0 or negated err: what the reply frame carries */
    uint16_t code;     /* of the reply: error_r with an error */
    struct slice body; /* encoded reply; valid until the next call with this fs */
    uint64_t session;  /* that gets the reply; 0 = no client request */
    uint64_t sequence;
    bool repeated;         /* the stored answer of an earlier entry; nothing was done */
    bool table_changed;    /* the shard table has a new version */
    bool has_lost_ends;    /* there may be unflushed tails to cut (unflushed.h) */
    bool diverged;         /* this replica's state hash differs: stop it (R28) */
    uint64_t agreed_index; /* its state before this index was that of the majority; 0 = no news */
    /* A meta_many has made directories below FS_DEPTH_MAX. They were acknowledged, so they stay.
     * The leader recalls the session's private inodes, and then refuses the next mkdir. */
    bool is_too_deep;
    uint64_t held_quota; /* credit of this quota is in the way of the change; 0 = of none */
    uint64_t held_owners[OWNER_KINDS]; /* the same */
    bool owner_limit_changed;
    uint64_t quota_epoch;    /* this entry has begun it; 0 = it has begun none */
    uint64_t snapshot_epoch; /* the same */
    uint32_t snapshots_lost; /* removed, because a power cut has come before their flush */
    bool reuses_prefixes;    /* all mounts must drop their caches (F18) */
    uint16_t refused_level;  /* with -ERR_VERSION: the entry would go to this level; 0 = to none */
    uint32_t freed_count;
    uint64_t freed_inode;    /* the last one that was freed, or trashed with no holder; 0 = none */
    uint64_t orphan_inode;   /* the inode that became an orphan, 0 = none */
    uint64_t unlocked_inode; /* locks on it may have been released; 0 = none */
    uint64_t session_ended;  /* session closed or expired by this entry, 0 = none */
    uint64_t block;          /* the new block of inode numbers of `session`; 0 = unchanged */
    bool sessions_changed;   /* some began or ended */
    struct slice taken_away; /* u64s: the lost sessions of an entry that can end many */
    bool session_lost;       /* a session ended without closing: its writes may be in flight */
};

/* A batch is one write transaction of the store. Between begin and commit: fs_apply and fs_skip
 * with ascending indexes. After an error of begin, apply or commit the batch is gone, the state is
 * that of the last commit, and the replica must stop or be opened again: -ERR_IO, -ERR_NO_SPACE.
 * -ERR_VERSION: an entry that this program does not understand; it is never passed over (R29). */
int fs_begin_batch(struct fs *fs);
int fs_commit_batch(struct fs *fs);
void fs_abort_batch(struct fs *fs);
/* Returns a view of all that the open batch has applied, without committing it. The view is for
 * this thread, and ends with the next entry or with the batch. Errors as for fs_commit_batch. */
struct fs_view;
int fs_show_batch(struct fs *fs, struct fs_view **ret_view);
/* An estimate of the work of committing the open batch: one for each change of a row, and one for
 * each 4 KiB of values. */
uint64_t fs_batch_weight(const struct fs *fs);
/* As of the last commit: a batch of ordinary size will not meet -ERR_NO_SPACE. */
bool fs_is_ample(const struct fs *fs);
int fs_apply(struct fs *fs, uint64_t index, uint64_t term, struct slice envelope,
             struct fs_result *ret);
/* The level that the command needs, with all changes in it: as msg_level. The leader proposes it
 * only if the cluster has reached that level. -ERR_PROTOCOL when it is no command. Any thread. */
int fs_command_level(uint16_t code, struct slice body);
/* Whether this program can apply it. Any thread. */
bool fs_understands(uint16_t code, struct slice body);
/* An entry that is not a command: a leader's no-op, a membership change. */
int fs_skip(struct fs *fs, uint64_t index, uint64_t term);

/* The leader's check before it proposes: on the applied state. 0 = propose it.
 * 1 = *ret holds the answer already: the session knows the request, or it would fail.
 *
 * Not to be used while the same (session, sequence) may stand unapplied in the log, that is before
 * a new leader has applied its term's first entry and while it has the request in flight: the check
 * could answer EEXIST for a mkdir whose entry then succeeds (R22). */
int fs_check_request(struct fs *fs, struct fs_view *view, uint16_t code, struct slice body,
                     struct fs_result *ret);

/* The newest (index, hash) for a state_hash command; false before the first interval is over. */
bool fs_last_hash(const struct fs *fs, uint64_t *ret_index, uint64_t *ret_hash);
/* One of the last FS_HASHES_KEPT hashes; false for any other index. */
bool fs_hash_at(const struct fs *fs, uint64_t index, uint64_t *ret_hash);

/* ---- queries ---- */

/* A snapshot of the committed state. Renew it after each batch, end it before fs_close. */
int fs_view_begin(struct fs *fs, struct fs_view **ret_view);
int fs_view_renew(struct fs_view *view);
/* Holds no snapshot until it is renewed, so that it does not keep old pages. */
void fs_view_rest(struct fs_view *view);
void fs_view_end(struct fs_view *view);
/* The bytes of the store that this view's rows occupy. The rest of fs_status.store_bytes is free,
 * or kept for other views. */
uint64_t fs_view_bytes(struct fs_view *view);

/* Answers lookup, getattr, readlink, readdir, statfs, open, chunks, shard_table and config_get: 0
 * and the encoded reply appended to `out`, or a negated err. statfs leaves bytes_total and
 * bytes_free 0: the leader fills them in from its heartbeats. -ERR_NOT_SUPPORTED for other codes.
 */
int fs_query(struct fs *fs, struct fs_view *view, uint16_t code, struct slice body,
             uint16_t *ret_code, struct bytes *out);
int fs_get_attr(struct fs_view *view, uint64_t inode, struct wire_attr *ret_attr);
struct fs_extent {
    uint64_t size; /* bytes */
    uint32_t chunk_count;
    bool has_leftovers; /* the count includes dropped chunks, until they are swept */
};
int fs_get_extent(struct fs_view *view, uint64_t inode, struct fs_extent *ret); /* -ERR_NO_ENTRY */
/* -ERR_NO_ENTRY for no such name; used by the leader to learn what an unlink or rename will hit. */
int fs_find_name(struct fs_view *view, uint64_t parent, struct slice name, uint64_t *ret_inode);

/* `sweep` has work to do if one of these is true, or fs_audit.is_over_size. */
bool fs_has_leftovers(struct fs_view *view);
bool fs_is_counting(const struct fs *fs); /* the usage of users and groups, after an upgrade */

struct fs_audit {
    bool is_on, is_over_size;
    uint64_t bytes, cap; /* cap: as in audit_cap */
};
struct fs_audit fs_audit(const struct fs *fs);

struct fs_quota {
    uint64_t dir;
    struct quota_amount limit, used; /* limit 0 = none */
    char path[QUOTA_PATH_MAX + 1];   /* when it was last set */
    char mail[QUOTA_MAIL_MAX + 1];
};
/* The first quota with dir > after; -ERR_NO_ENTRY. */
int fs_next_quota(struct fs_view *view, uint64_t after, struct fs_quota *ret);
/* Brings q->path up to date. False: that takes too long, or the path does not fit; the old one then
 * ends with the inode number. Adds the rows that it has read to *reads. */
bool fs_quota_find_path(struct fs_view *view, struct fs_quota *q, unsigned *reads);
/* True if a path that it has found leads elsewhere now, or nowhere. */
bool fs_path_is_stale(struct fs_view *view, const char *path, uint64_t dir);
/* The directory of the inode's nearest quota; 0 = none, or no such inode. */
uint64_t fs_quota_of(struct fs_view *view, uint64_t inode);
/* The log index of the last pause; 0 = there was none. */
uint64_t fs_quota_epoch(struct fs_view *view);
/* True if some user or group has a quota. */
bool fs_limits_owners(const struct fs *fs);
/* About the bytes of the store that the export's rows take. Rows of level 6 do not count. */
uint64_t fs_export_row_bytes(struct fs_view *view, uint16_t export_id);
/* Narrows the cluster's figures in `r` to what the inode's quotas allow, and those of a caller with
 * this ownership. */
void fs_quota_statfs(struct fs_view *view, uint64_t inode, uint64_t ownership,
                     struct msg_meta_statfs_r *r);
/* True if the session has credit of a quota at or below the directory. */
bool fs_has_credit(struct fs_view *view, uint64_t session, uint64_t dir);
/* True if the inode is `dir`, or counts below it. Adds the rows that it has read to *reads. */
bool fs_counts_below(struct fs_view *view, uint64_t inode, uint64_t dir, uint64_t *reads);
/* The first inode with a number >= from; 0 = none. */
uint64_t fs_next_inode(struct fs_view *view, uint64_t from);
/* The first session > after with credit of this quota or of one inside it, or with credit of this
 * owner; 0 = none. At least one of the two is 0. If both are, any credit counts. */
uint64_t fs_next_credit_holder(struct fs_view *view, uint64_t quota, uint64_t owner,
                               uint64_t after);

struct fs_session {
    uint64_t id;
    struct uuid owner;          /* of session_open */
    uint8_t rights;             /* enum client_rights */
    uint64_t root;              /* the one export that it may use; 0 = all */
    char name[256], mount[256]; /* may be truncated. A tool has no mount point */
    uint8_t keeps;              /* not 0: the client caches under leases (common/wire/keeps.h) */
};
/* The first session with id > after; -ERR_NO_ENTRY. */
int fs_next_session(struct fs_view *view, uint64_t after, struct fs_session *ret);
/* Appends the session's write list (session_writes), if it has one: its `private_from`, and then
 * its inodes, as u64 each. */
void fs_session_writes(struct fs_view *view, uint64_t session, struct bytes *out);
/* Sets `sequence`, `lowest` and `index_seen` by what the log has of the session, and the rest to 0.
 * -ERR_NO_ENTRY: there is no such session. */
int fs_session_progress(struct fs_view *view, uint64_t session, struct msg_session_progress_r *ret);
uint64_t fs_sessions_end(const struct fs *fs); /* above every number that was given */
/* What a pause is for. A quota also counts the exports below its directory; a snapshot does not. */
struct fs_scope {
    uint64_t dir;
    bool has_exports;
};
/* True if a session with these rights and this root may write there. */
bool fs_scope_admits(struct fs_view *view, struct fs_scope scope, uint8_t rights, uint64_t root);
/* A host with a key of its own. */
struct fs_client {
    struct uuid id;
    char name[FS_CLIENT_NAME_MAX + 1];
    uint8_t rights;                    /* enum client_rights */
    uint64_t root;                     /* the one export that it may use; 0 = all */
    char path[FS_CLIENT_PATH_MAX + 1]; /* of the export when the client was added, or "" */
    uint32_t sessions;
    int64_t added_ns, seen_ns;   /* seen: the last logged visit, or session; 0 = never */
    uint32_t as_uid, as_gid;     /* with CLIENT_AS */
    uint64_t space;              /* the limit of its export's chunks, in bytes; 0 = none */
    struct program_info program; /* of the last logged visit, without level_min; or all zero */
    bool is_refused;             /* that program */
};
int fs_find_client(struct fs_view *view, const struct uuid *id, struct fs_client *ret);
/* True if an inode of the export is in this class of disks (S50). */
bool fs_export_has_class(struct fs_view *v, uint16_t export_id, unsigned disk_class);
/* The first client with id > after, or the very first with NULL; -ERR_NO_ENTRY. */
int fs_next_client(struct fs_view *view, const struct uuid *after, struct fs_client *ret);
/* The block of inode numbers (block_of_inode) that the session gives out by itself; 0 = none. */
uint64_t fs_block_of(struct fs_view *view, uint64_t session);
/* True if the session has not used this number of its block, and still may. */
bool fs_number_may_come(struct fs_view *view, uint64_t session, uint64_t inode);
/* True if a meta_dir_deleg of this directory may name the inode: the directory, or a file in it. */
bool fs_may_delegate(struct fs_view *view, uint64_t dir, uint64_t inode);
/* An inode that a session has taken. It may have given it up since, which is not logged. */
struct fs_dir_deleg {
    uint64_t session, inode;
    uint64_t private_from, index; /* of the meta_dir_deleg */
};
/* Advances `*taken` to the next one; begin with all zero. -ERR_NO_ENTRY at the end. */
int fs_next_dir_deleg(struct fs_view *view, struct fs_dir_deleg *taken);
/* The first orphan hold of `session` with inode > after; -ERR_NO_ENTRY. */
int fs_next_hold(struct fs_view *view, uint64_t session, uint64_t after, uint64_t *ret_inode);

/* The policy trash_keep. */
uint64_t fs_trash_keep_ms(const struct fs *fs);
/* When the first entry of the trash was removed; -ERR_NO_ENTRY. */
int fs_trash_oldest(struct fs_view *view, int64_t *ret_time_ns);
enum { TRASH_ACCOUNT_EXPORT_SHIFT = 32 };
/* An entry of the trash, as the leader needs it to choose what to evict. */
struct fs_trashed {
    uint64_t row;
    uint64_t account; /* whose share of the trash it takes. Bits 32 to 47 are its export */
    uint64_t inode;   /* 0 = its eviction would free no chunk, and the rest is zero, too */
    uint64_t blocks;
    uint32_t chunk_count;
    uint32_t names; /* so many entries keep the file */
    uint8_t layout;
};
/* The first entry with row > after; -ERR_NO_ENTRY. */
int fs_next_trashed(struct fs_view *view, uint64_t after, struct fs_trashed *ret);
/* True if the log must hear that the session has this file open: only the trash keeps it from being
 * freed, or it is an orphan that a quota shall be charged for. */
bool fs_lacks_hold(struct fs_view *view, uint64_t session, uint64_t inode);

struct fs_lock {
    uint64_t session, inode;
    struct rec_lock lock;
};
/* What a meta_lock or meta_lock_find is about. */
#define FS_LOCK_OF(m)                                 \
    ((struct fs_lock){.session = (m)->caller.session, \
                      .inode = (m)->inode,            \
                      .lock = {.owner = (m)->owner,   \
                               .kind = (m)->kind,     \
                               .type = (m)->type,     \
                               .first = (m)->first,   \
                               .last = (m)->last}})
/* Finds the conflicting lock of another owner that has the lowest offset, or the file's lock
 * delegation; -ERR_NO_ENTRY. */
int fs_find_lock(struct fs_view *view, const struct fs_lock *wanted, struct fs_lock *ret);
/* True if the two locks conflict. Neither needs to be held yet. */
bool fs_locks_conflict(const struct fs_lock *wanted, const struct fs_lock *other);

struct fs_garbage {
    uint64_t seq;
    struct chunk_id id;
    uint8_t layout;
};
/* The first deleted chunk with seq > after; -ERR_NO_ENTRY. */
int fs_next_garbage(struct fs_view *view, uint64_t after, struct fs_garbage *ret);
/* The file's first chunk with index >= from; -ERR_NO_ENTRY. */
int fs_next_chunk(struct fs_view *view, uint64_t inode, uint32_t from, struct chunk_id *ret);
/* Whether a chunk belongs to a file: 0, -ERR_NO_ENTRY for dead or not (yet) committed. */
int fs_find_chunk(struct fs_view *view, const struct chunk_id *id);
/* A chunk is dead if no file has it, and no later commit can add it. `session` owns the block of
 * inode numbers that the file's number is in, or is 0. Returns the errors of the store, or
 * -ERR_UNAVAILABLE before the cluster is formed. */
int fs_chunk_is_dead(struct fs_view *view, const struct chunk_id *id, uint64_t session,
                     bool *ret_dead);
/* True if no file has the chunk, but a writer of its file could still commit it. file_renew ends
 * that. */
bool fs_chunk_is_uncommitted(struct fs_view *view, const struct chunk_id *id);
/* The log index of the last change of contents of the chunk's file. -ERR_NO_ENTRY: no file has this
 * chunk now. */
int fs_chunk_written_at(struct fs_view *v, const struct chunk_id *id, uint64_t *ret_index);

/* -ERR_NO_ENTRY: none of this kind was written yet. Its machine points into the store (kv.h). */
int fs_get_note(struct fs_view *view, enum note_kind kind, struct rec_note *ret);
/* True if the paths in the note of an off-site backup still lead to all that it has left out. */
bool fs_omissions_hold(struct fs_view *view, const struct rec_note *note);
/* True if the last check has found damaged files, or data may have been lost since. Its age alone
 * does not count. */
bool fs_suspects_loss(struct fs_view *view);
/* True if a leader has logged that this state was rolled back (NOTE_ROLLED_BACK). */
bool fs_is_rolled_back(const struct fs *fs, struct fs_view *view);

/* Where a target's disk is, as in `heartbeat`. */
enum { FS_DIRECTORY_SIZE = 200, FS_DEVICE_SIZE = 128 };
struct fs_place {
    char directory[FS_DIRECTORY_SIZE], device[FS_DEVICE_SIZE];
};
/* -ERR_NO_ENTRY: no leader has logged its place yet. */
int fs_get_place(struct fs_view *view, uint32_t target, struct fs_place *ret);

/* A machine that keeps only metadata. Its row outlives its metaserver, so compare the address. */
enum { FS_MACHINE_SIZE = 65, FS_ADDRESS_SIZE = 256 };
struct fs_machine {
    char address[FS_ADDRESS_SIZE], name[FS_MACHINE_SIZE];
    int64_t maintenance_end_ns; /* by the leader's clock; 0 = it is in none */
};
/* -ERR_NO_ENTRY: the metaserver `node` is not known to be on such a machine. */
int fs_get_machine(struct fs_view *view, uint32_t node, struct fs_machine *ret);

/* The shard table as of the last applied entry; valid until the next batch. */
const struct shard_table *fs_shard_table(const struct fs *fs);

/* Bit n: the shard table for n replicas is wanted. That is the cluster's default, and each number
 * that was put to use since its table was last removed. */
struct layout_set fs_layouts_wanted(const struct fs *fs);
/* The wanted tables that can be removed: no file, directory, deleted chunk or running job uses
 * them. Never the cluster's default, and none while deletes are held. */
struct layout_set fs_layouts_unused(const struct fs *fs);
/* The same, and the tables of one replica that only directories use. These stay, but no data
 * becomes unavailable with their shards. */
struct layout_set fs_layouts_empty(const struct fs *fs);
/* The wanted tables that nothing but queued deletes uses, also while deletes are held. Never the
 * cluster's default. The count behind this is not replicated, so no command may depend on it. */
struct layout_set fs_layouts_abandoned(const struct fs *fs);

/* ---- the stream of a checkpoint: (index, term), rows, the driver's config ---- */

struct fs_stream;
/* Borrows the view until fs_stream_end; config is copied. */
int fs_stream_begin(struct fs_view *view, struct slice config, struct fs_stream **ret);
/* Appends up to about size_max bytes. 1 = more follows, 0 = the stream is complete. -ERR_CORRUPT:
 * the store holds rows that it was never given, or lacks some. */
int fs_stream_next(struct fs_stream *s, size_t size_max, struct bytes *out);
void fs_stream_end(struct fs_stream *s);
void fs_stream_position(const struct fs_stream *s, uint64_t *ret_index, uint64_t *ret_term);

/* Fills an empty store from the stream, in pieces of any size; fs_open it afterwards. A store whose
 * load did not finish is refused by fs_open. -ERR_CORRUPT, -ERR_VERSION, -ERR_NOT_EMPTY_STATE. */
struct fs_load;
int fs_load_begin(struct kv *kv, struct fs_load **ret);
/* Begins a load that stores nothing. fs_load_add ends it at the row with the level: with
 * -ERR_VERSION if the state is outdated, and else with -ERR_CANCELLED. */
struct fs_load *fs_load_begin_probe(void);
int fs_load_add(struct fs_load *l, struct slice piece);
/* 0 only when the stream was complete; appends the config blob. Ends the load in any case. */
int fs_load_end(struct fs_load *l, struct bytes *ret_config);

/* The config blob in the first piece of a stream (which holds it whole): borrowed from `piece`.
 * -ERR_CORRUPT, -ERR_VERSION. */
int fs_load_peek_config(struct slice piece, struct slice *ret_config);

/* ---- invariants ---- */

/* Walks everything (fs_check.h), and compares the shard rows with the cache (outside a batch). 0,
 * or -ERR_CORRUPT and `why` for the first thing that is wrong. memory_bytes: the machine's RAM, or
 * 0 if it is not known. */
int fs_check(struct fs *fs, struct fs_view *view, uint64_t memory_bytes, struct err_text *why);

#endif
