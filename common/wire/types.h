/* Field types shared by all messages, and the enums whose values travel on the wire. */
#ifndef CAIRN_WIRE_TYPES_H
#define CAIRN_WIRE_TYPES_H

#include <stdint.h>

#include "common/base/bundle.h"
#include "common/base/checksum.h"
#include "common/base/chunk.h"
#include "common/base/layout.h"
#include "common/base/slice.h"
#include "common/base/stripe.h"

enum wire_role { ROLE_CLIENT = 1, ROLE_ADMIN, ROLE_META, ROLE_CHUNK };

typedef uint8_t wire_u8;
typedef uint16_t wire_u16;
typedef uint32_t wire_u32;
typedef uint64_t wire_u64;
typedef int64_t wire_i64;
typedef struct uuid wire_uuid;
typedef uint64_t wire_inode;
typedef uint64_t wire_session;  /* the session that a request is made in: it must be the sender's */
typedef struct slice wire_str;  /* at most 65,535 bytes, no terminator; borrows the frame's body */
typedef struct slice wire_blob; /* at most 16 MiB; borrows the frame's body */
typedef struct chunk_id wire_chunk;
typedef struct cold wire_cold;

/* What the mount's kernel has checked. Unlike the leader, it knows the caller's capabilities and
 * user namespace. */
enum caller_flags {
    CALLER_CHECKED = 1, /* the leader does not check modes and ACLs again */
    /* The kernel knew that the name, or the new name of a rename, means another user's file.
     * Without this the leader still applies the rule of sticky directories: the file may be a newer
     * one. */
    CALLER_SAW_FOREIGN = 2,
    CALLER_SAW_FOREIGN_NEW = 4,
    /* An NFS server acts as root for one of its users. Only the audit log looks at this. */
    CALLER_FOR_NFS_USER = 8,
};

/* The user behind a request, and the request's identity for exactly-once execution. */
struct wire_caller {
    uint64_t session;
    uint64_t sequence;          /* of this request, from 1; 0 for reads */
    uint64_t lowest_unanswered; /* answers below it may be forgotten */
    uint32_t uid, gid;
    struct slice groups; /* supplementary groups, all of them: little-endian u32 each */
    uint8_t flags;       /* enum caller_flags */
    bool groups_ascend;  /* not on the wire: the decoder sets it */
};
typedef struct wire_caller wire_caller;

/* What a host with a client's key may do; none: read and write all files. */
enum client_rights {
    CLIENT_READ_ONLY = 1,   /* change nothing */
    CLIENT_ADMIN = 2,       /* change the cluster, too */
    CLIENT_SQUASH_ROOT = 4, /* its root acts as the user `nobody` */
    CLIENT_WATCH = 8, /* ask how the cluster is, and nothing else; with no other but CLIENT_NAMES */
    CLIENT_AS = 16,   /* all its users act as one; only with an export and CLIENT_SQUASH_ROOT */
    CLIENT_NAMES = 32,  /* only with CLIENT_WATCH: it also sees the names and sizes of all files */
    CLIENT_MIRROR = 64, /* a key of a mirror (common/wire/mirror.h) */
    CLIENT_VOLUMES = 128, /* alone, with an export (common/wire/volumes.h) */
};

enum inode_type { /* the short form of the S_IFMT bits of a mode */
                  INODE_FILE = 1,
                  INODE_DIRECTORY,
                  INODE_SYMLINK,
                  INODE_FIFO,
                  INODE_SOCKET,
                  INODE_CHARACTER,
                  INODE_BLOCK,
};

struct wire_attr {
    uint64_t inode; /* 0 = none */
    uint32_t mode;  /* with S_IFMT */
    uint32_t nlink;
    uint32_t uid, gid;
    uint32_t rdev;
    uint64_t size;
    uint64_t blocks; /* 4 KiB blocks with data or reserved; never 0 while there is data */
    int64_t atime_ns, mtime_ns, ctime_ns;
    uint64_t version;          /* raft index of the last change of attributes or contents */
    uint64_t data_version;     /* raft index of the last change of contents: kernel pages stay valid
                                  while equal */
    uint32_t chunk_generation; /* the generation of new chunks */
    uint8_t layout;
    uint8_t extras;    /* enum attr_extras */
    uint32_t restores; /* how often it has come back from the trash when no client held it */
    /* `quota` is the directory of the nearest quota, 0 = none. It is valid for `quota_epoch`, the
     * log index of the last pause. Listings and renames leave both 0, which counts as out of date
     * after the first pause. */
    uint64_t quota_epoch, quota;
    uint32_t frozen_below; /* the file's own chunks of lower generations never change */
};
typedef struct wire_attr wire_attr;

/* ---- quotas (docs/internals/quotas.md) ---- */

enum {
    QUOTA_PATH_MAX = 255, /* for people; longer ones lose their beginning */
    QUOTA_HELD_MS = 2000, /* how long a call waits for credit that other clients hold */
    QUOTA_WARN_PERCENT = 90,
};
#define QUOTA_UNCHANGED UINT64_MAX /* as a new limit */

struct quota_amount {
    uint64_t bytes; /* sizes of regular files */
    uint64_t files; /* inodes of any type */
};

/* The use of a quota in percent, by the limit that is nearer; limit 0 = none. At most 999. */
static inline unsigned quota_percent(struct quota_amount used, struct quota_amount limit)
{
    unsigned __int128 bytes = limit.bytes ? (unsigned __int128)used.bytes * 100 / limit.bytes : 0;
    unsigned __int128 files = limit.files ? (unsigned __int128)used.files * 100 / limit.files : 0;
    return bytes > 999 || files > 999 ? 999 : (unsigned)(bytes > files ? bytes : files);
}

enum pause_phase { PAUSE_NONE, PAUSE_CAN_COMMIT, PAUSE_PREPARE };
enum { PAUSE_UNSENT_MAX = 4096 }; /* inodes that a vote may leave out */

/* From the leader: the phase that a pause is in. From a client: the last in which it has voted. */
struct pause_word {
    uint64_t id;   /* 0 = no pause */
    uint8_t phase; /* enum pause_phase */
};

/* A shard, and its epoch in the sender's shard table. */
struct wire_shardref {
    uint8_t layout;
    uint32_t shard;
    uint64_t epoch;
};
typedef struct wire_shardref wire_shardref;

/* The figures that a target reports; the tools show them by these names.
 *   bytes_total, bytes_used, bytes_reserve   of the whole disk; with less free than the
 *                                            reserve it takes nothing new
 *   inodes_total, inodes_free                the same; each chunk needs one. The reserve is not
 *                                            free. A total of 0 means no limit
 *   chunks, chunk_bytes                      of the shards that it is a member of; bytes are those
 *                                            on the disk, with headers and without holes
 *   lost_chunks                              with lost bytes, in the shards that it is the head of
 *   stray_chunks, stray_bytes                of shards that have left it, to be removed
 *   scrub_bytes, scrub_ended_s               of those bytes, how many this round of its scrub has
 *                                            read; when the last one ended, by its clock, or 0
 *   moved_bytes                              in its directory trash/; estimated once a minute
 * The others only grow, and restart with each process. */
#define TARGET_FIGURES(X) \
    X(bytes_total, 1)     \
    X(bytes_used, 1)      \
    X(bytes_reserve, 1)   \
    X(inodes_total, 1)    \
    X(inodes_free, 1)     \
    X(chunks, 1)          \
    X(chunk_bytes, 1)     \
    X(lost_chunks, 1)     \
    X(stray_chunks, 1)    \
    X(stray_bytes, 1)     \
    X(read_bytes, 1)      \
    X(write_bytes, 1)     \
    X(resync_bytes, 1)    \
    X(resync_chunks, 1)   \
    X(crc_errors, 1)      \
    X(blocks_repaired, 1) \
    X(scrub_bytes, 1)     \
    X(scrub_ended_s, 1)   \
    X(moved_bytes, 3)
struct wire_figures {
#define X(name, since) uint64_t name;
    TARGET_FIGURES(X)
#undef X
};
typedef struct wire_figures wire_figures;

/* A heartbeat lists the lost parts of so many shards. In others each part counts as a chunk. */
enum { LOST_SHARDS_MAX = 512 };
/* And so many bundles with lost bytes. If that list is full, any bundle may have some. */
enum { LOST_BUNDLES_MAX = 256 };

/* How many more chunks the disk has inodes for. */
static inline uint64_t figures_inodes_free(const struct wire_figures *f)
{
    return f->inodes_total > 0 ? f->inodes_free : UINT64_MAX;
}

/* The percentage of the disk's inodes that are not free, 0 to 100. */
static inline unsigned figures_inodes_percent(const struct wire_figures *f)
{
    if (f->inodes_free >= f->inodes_total)
        return 0;
    return (unsigned)((double)(f->inodes_total - f->inodes_free) * 100 / (double)f->inodes_total);
}

/* A histogram of durations. Each is counted in one bucket: common/wire/load.h has the limits. */
enum { LATENCY_BUCKETS = 12 };
struct wire_latency {
    uint64_t counts[LATENCY_BUCKETS];
    uint64_t sum_us;
};
typedef struct wire_latency wire_latency;

/* What a client has done. All figures only grow (docs/internals/figures.md).
 *   read_bytes, write_bytes   of file contents, between the client and its users
 *   errors                    calls that failed by a fault of the cluster, not of the caller
 *   latency                   of all calls; its count is their number */
struct wire_load {
    uint64_t read_bytes, write_bytes, errors;
    struct wire_latency latency;
};
typedef struct wire_load wire_load;
enum { BUSIEST_FILE_MAX = 255 }; /* bytes of the path in a keep-alive */

/* A list of records. To encode: point `items` at an array of the record's struct. After decoding:
 * items is NULL and the *_next function of the record walks `raw`, which is already validated. */
struct wire_list {
    uint32_t count;
    const void *items;
    struct slice raw;
};

enum setattr_valid {
    SETATTR_MODE = 1u << 0,
    SETATTR_UID = 1u << 1,
    SETATTR_GID = 1u << 2,
    SETATTR_SIZE = 1u << 3,
    SETATTR_ATIME = 1u << 4,
    SETATTR_MTIME = 1u << 5,
    SETATTR_ATIME_NOW = 1u << 6,
    SETATTR_MTIME_NOW = 1u << 7,
    SETATTR_KILL_SUID = 1u << 8,  /* clear set-id bits as a write by an unprivileged user does */
    SETATTR_GENERATION = 1u << 9, /* raises the chunk generation, as a truncate does (D9) */
};

/* Which extended attributes a file has. So a client can answer most getxattr calls without a
 * message. */
enum attr_extras {
    ATTR_HAS_XATTRS = 1, /* extended attributes of any kind, also those below */
    ATTR_HAS_CAPABILITY = 2,
    ATTR_HAS_ACL = 4,
    ATTR_HAS_DEFAULT_ACL = 8,
};

/* Of setting an extended attribute. REMOVE: the value does not matter. KILL_SGID: of an ACL; the
 * kernel has found that the caller may not keep the set-gid bit. */
enum xattr_flags {
    XATTR_CREATE_ONLY = 1,
    XATTR_REPLACE_ONLY = 2,
    XATTR_REMOVE = 4,
    XATTR_KILL_SGID = 8
};

enum open_flags {
    OPEN_READ = 1u << 0,
    OPEN_WRITE = 1u << 1,
    OPEN_EXCLUSIVE = 1u << 2, /* create: fail when the name exists */
    OPEN_TRUNCATE = 1u << 3,
    OPEN_EXECUTE = 1u << 4,
    /* Open: succeeds also for an orphan that this session has open. Create: the name is "", and the
     * file gets none. The session may link the file while it has it open. */
    OPEN_NAMELESS = 1u << 5,
    /* Open succeeds also if the file has moved to the trash since the caller's lookup. */
    OPEN_TRASHED = 1u << 6,
};

/* Of a directory: whether removed names get into the trash. INHERIT: as in its parent. */
enum trash_setting { TRASH_INHERIT, TRASH_ON, TRASH_OFF };
enum { TRASH_MESSAGE_MAX = 16000 }; /* a request or reply fits into one ioctl */
/* Of a name in the trash. REPLACED: a rename has put another file in its place. EVICTED: its file
 * was given up for lack of space, and only the name is left. Only listings have the other two, of
 * directories. GUARDED: it has an ACL or a quota. WAS_OFF: the trash has not kept its files. */
enum trash_flags { TRASH_REPLACED = 1, TRASH_EVICTED = 2, TRASH_GUARDED = 4, TRASH_WAS_OFF = 8 };
enum {
    /* A bit in the id of a removal: these are the journals and lock files of a program at work. */
    REMOVAL_OF_SCRATCH = 1,
    REMOVAL_PROGRAM_MAX = 15, /* bytes, as the kernel keeps the name of a process */
    REMOVAL_HOST_MAX = 64,
};

/* Locks of files. The two kinds do not know of each other, as on a local file system. */
enum lock_kind { LOCK_FLOCK = 1, LOCK_FCNTL };
/* The kind of the only record in a LOCKS row whose session has the lock delegation. */
enum { LOCK_DELEGATED = LOCK_FCNTL + 1 };
enum lock_type { LOCK_NONE, LOCK_SHARED, LOCK_EXCLUSIVE };
#define LOCK_END \
    ((uint64_t)INT64_MAX) /* the last byte of a lock that reaches to the end of the file */

/* What a reply leases if one of its inodes is busy (docs/internals/coherence.md). PARENT: the
 * directory of a lookup. INODE: the one that it describes. RIGHTS: only mode, owner and ACL of
 * that. NO_NAME: whatever is leased, the name can end without a recall (F25). */
enum leased_parts { LEASED_PARENT = 1, LEASED_INODE = 2, LEASED_RIGHTS = 4, LEASED_NO_NAME = 8 };

/* The mode of a delegation: what a mount may do with a file's contents without asking
 * (docs/internals/coherence.md). */
enum deleg_mode { DELEG_MODE_NONE, DELEG_MODE_READ, DELEG_MODE_WRITE };

/* The bits of renameat2. WHITEOUT: the old name becomes a character device 0:0. */
enum rename_flags {
    RENAME_FLAG_NOREPLACE = 1u << 0,
    RENAME_FLAG_EXCHANGE = 1u << 1,
    RENAME_FLAG_WHITEOUT = 1u << 2,
    RENAME_FLAGS = RENAME_FLAG_NOREPLACE | RENAME_FLAG_EXCHANGE | RENAME_FLAG_WHITEOUT,
};

/* Of meta_change: add a learner, make a learner a voter, or remove a metaserver. */
enum meta_change_kind { META_CHANGE_ADD = 1, META_CHANGE_PROMOTE, META_CHANGE_REMOVE };

/* Free space on a metaserver's disk. metaserver/fs/ops.tbl says what is refused at each level. */
enum space_level { SPACE_OK, SPACE_LOW, SPACE_SHORT, SPACE_NONE, SPACE_UNHEARD };
enum member_role {
    MEMBER_FOLLOWER = 1,
    MEMBER_CANDIDATE,
    MEMBER_LEADER,
    MEMBER_OUTDATED, /* its metadata awaits a migration, and Raft does not run */
};
/* What an operator wants of a target. DRAINING: it keeps nothing, its slots move to others.
 * MAINTENANCE: it may be away for a while, its slots are not given to others meanwhile. */
enum target_admin { TARGET_ACTIVE = 0, TARGET_DRAINING = 1, TARGET_MAINTENANCE = 2 };
enum job_kind { JOB_DRAIN = 1, JOB_COPIES };
/* What a JOB_COPIES is for. WARM: cold chunks get replicas again. COOL: it sets the cold rule of a
 * directory, and applies it. COOL_ALL: it applies all rules. */
enum job_goal {
    GOAL_LAYOUT,
    GOAL_WARM,
    GOAL_COOL,      /* sets the cold rule of a directory, and applies it */
    GOAL_RECONCILE, /* applies it, because the reconciler has found work */
};
/* How a chunk compares with the policy of its file (docs/internals/cold.md, "Policies"). */
enum cold_state {
    COLD_ENCODED,    /* as its policy says */
    COLD_REPLICATED, /* its policy has no code */
    COLD_UNRULED,    /* it is cold, and no rule has a say */
    COLD_TOO_SMALL,
    COLD_TOO_SPARSE,
    COLD_TOO_NEW,
    COLD_DUE,      /* a job can convert it. In this state and those below, the policy is not met */
    COLD_SAFER,    /* the code would make it less durable, and is not forced */
    COLD_SHARED,   /* other files or snapshots share it, and need it as it is */
    COLD_NO_SPACE, /* it needs replicas, and their class is short of space */
    COLD_STATES_END
};
enum job_state { JOB_RUNNING = 1, JOB_PAUSED, JOB_DONE, JOB_CANCELLED };
enum job_action { JOB_RATE = 1, JOB_PAUSE, JOB_RESUME, JOB_CANCEL };
/* Why a slot cannot move now. NO_TARGET: no other target may take it. NO_ROOM: those that may are
 * full. NO_SOURCE: no in-sync copy is up. REPAIR: another copy of its shard is being made first.
 * STORM: too many servers are away. FILE_OPEN: a file is open for writing. LOST: it has bytes that
 * no server has any more. OTHER_JOB: another job changes the file. NO_REPLY: a copy of the file has
 * failed although all shards serve, and is tried again. HELD: the policy hold_deletes. UNHEARD: a
 * disk has not been heard since the metaservers were started. */
enum job_reason {
    JOB_NO_TARGET = 1,
    JOB_NO_ROOM,
    JOB_NO_SOURCE,
    JOB_REPAIR,
    JOB_STORM,
    JOB_FILE_OPEN,
    JOB_LOST,
    JOB_OTHER_JOB,
    JOB_NO_REPLY,
    JOB_HELD,
    JOB_UPGRADE, /* unused */
    JOB_UNHEARD,
    JOB_REASONS_END
};
/* The checks before a job, with the meaning of `need` and `have`. SPACE: bytes to move, bytes free
 * on the other targets. SERVERS: copies wanted, servers that stay. COPIES: the same for one shard
 * table. FULLEST: the use of the fullest target afterwards and its limit, in thousandths.
 * LAST_COPY: shards whose only good copy is on the job's targets. ZONES, RACKS, HOSTS: how many
 * such domains must fail to make a table unavailable, before and afterwards. */
enum job_check_kind {
    JOB_CHECK_SPACE = 1,
    JOB_CHECK_SERVERS,
    JOB_CHECK_COPIES,
    JOB_CHECK_ZONES,
    JOB_CHECK_FULLEST,
    JOB_CHECK_LAST_COPY,
    JOB_CHECK_RACKS,
    JOB_CHECK_HOSTS
};
enum target_state { TARGET_UP = 1, TARGET_DOWN, TARGET_OUT, TARGET_FAILED };
/* A target's speed, as the leader has compared it with other targets. ASIDE: it was slow, and
 * serves only shards that have no other in-sync copy. */
enum target_pace { PACE_UNKNOWN, PACE_QUICK, PACE_SLOW, PACE_ASIDE };
/* The time that recent_elections of status_r covers. */
enum { RECENT_ELECTIONS_MS = 300000 };
/* What a target does before it registers. LOADING: it reads or repairs its index. SCANNING: it
 * rebuilds it from all chunk files. */
enum start_phase { START_NONE, START_LOADING, START_SCANNING };
/* Whether the members of a shard need a target's strays. SPARE: they have lost none of these
 * chunks. NEEDED: they have lost some, or do not reply. */
enum stray_worth { STRAYS_SPARE, STRAYS_UNASKED, STRAYS_NEEDED };
/* The state of a slot. LEAVING: the target is in sync and gets all writes, but serves no reads,
 * because the target that replaces it is in sync. */
enum slot_state { SLOT_OFFLINE = 0, SLOT_SYNCING = 1, SLOT_INSYNC = 2, SLOT_LEAVING = 3 };
/* What a member reports about its shard. LEFT: the reporter is leaving, and has stopped serving
 * reads. SILENT: a member acknowledges nothing. The leader marks it out of sync only if neither it
 * nor the reporter is slow, since the fault may be the reporter's (B13). WRITES: the shard is about
 * to acknowledge something without its complete slots. COMPARED: the authority has the highest
 * version of each chunk that the witnesses of this epoch have. */
enum shard_report_kind {
    REPORT_SYNCED = 1,
    REPORT_OUT_OF_SYNC,
    REPORT_LEFT,
    REPORT_SILENT,
    REPORT_WRITES,
    REPORT_COMPARED
};
/* Faults found on a disk. WENT_BACK: it registered with an older label than it has had. LACKED:
 * chunks that it had flushed were missing or unusable. ROTTED: blocks or headers went bad.
 * UNVERIFIED: it has accepted blocks as torn, which may as well have rotted. */
enum disk_faults { DISK_WENT_BACK = 1, DISK_LACKED = 2, DISK_ROTTED = 4, DISK_UNVERIFIED = 8 };
/* START: a new round, at full speed. SLOW: the present one goes on at the usual pace. */
enum scrub_action { SCRUB_ASK, SCRUB_START, SCRUB_SLOW };
/* UNUSABLE: the index has it, but its file or header is gone. */
enum copy_presence { COPY_PRESENT = 1, COPY_ABSENT, COPY_UNUSABLE };
/* FOUNDED: the cluster began; a duty that was never done is as old as this. FILES_CHECKED: `count`
 * files are damaged; with table_version 0 not all were checked. BACKUP: the metadata was saved, up
 * to the log index `count`. FORGOT: a shard may have lost writes. RESTORED: a restore began this
 * history at the log index `count`. OFFSITE: all files were copied elsewhere; with
 * `count` 0 no more copies are expected. ALERT_SENT: the last alert; `count` is a digest of its
 * problems and its destination. SENDER and the next two: a machine that sends alerts; `count` is an
 * enum sender_state. GATEWAY and those after it: a host that runs cairn-gateway; `count` is an enum
 * gateway_state. Only the state machine writes FOUNDED, FORGOT and RESTORED. */
enum { SENDERS_MAX = 3 };
enum sender_state { SENDER_OFF, SENDER_WORKS, SENDER_FAILS };
/* Eight pairs of gateways; further ones are refused. The address is IPv4, as text with its NUL. */
enum { GATEWAYS_MAX = 16, GATEWAY_ADDRESS_SIZE = 16 };
enum gateway_state {
    GATEWAY_REMOVED, /* no note has this state */
    GATEWAY_SERVING,
    GATEWAY_STANDBY,
    GATEWAY_FAILED,
    GATEWAY_STOPPED,
    GATEWAY_STATES_END
};
enum note_kind {
    NOTE_FOUNDED = 1,
    NOTE_FILES_CHECKED,
    NOTE_BACKUP,
    NOTE_FORGOT,
    NOTE_RESTORED,
    NOTE_OFFSITE,
    NOTE_ALERT_SENT,
    NOTE_SENDER,
    NOTE_GATEWAY = NOTE_SENDER + SENDERS_MAX,
    NOTE_CLOCK = NOTE_GATEWAY + GATEWAYS_MAX, /* `count`: no expiry before this Unix time */
    NOTE_TRASH_DATED,     /* the rows of the trash up to `count` age from its time */
    NOTE_ROLLED_BACK,     /* a rollback is the reason for hold_deletes; only a recovery ends it */
    NOTE_CLOCKS_DISAGREE, /* `count`: of the things that had a date by then; 0 = they agree again */
    NOTE_REVERTED,        /* the client `machine` has gone back in time; `count` is its session */
    NOTE_KINDS_END
};

/* RESERVE: the write has no bytes, and a struct block_map in place of its CRCs. The targets
 * allocate space for these blocks. Without a map they free the reserved, unwritten blocks.
 * Only a chunkserver sends the next two. CLONE: the write has no bytes, and a struct chunk_clone in
 * place of its CRCs. UNPACKS: it copies a packed chunk, and may use half of the disk's reserve. */
enum chunk_write_flags {
    CHUNK_WRITE_CREATE = 1u << 0,
    CHUNK_WRITE_SYNC = 1u << 1,
    CHUNK_WRITE_RESERVE = 1u << 2,
    CHUNK_WRITE_CLONE = 1u << 4,
    CHUNK_WRITE_UNPACKS = 1u << 5
};
/* CRCS: the reply has only CRCs, so a read may cover a whole chunk. They show where the holes
 * are. HASHES: the reply has only the hashes of the range (common/base/span.h). */
enum chunk_read_flags { CHUNK_READ_CRCS = 1u << 0, CHUNK_READ_HASHES = 1u << 1 };
/* LOSE marks the blocks of a range as lost. Only a chunkserver sends it. It
 * goes down the chain as a CHAIN_ZERO with the flag CHAIN_ZERO_LOSES. */
enum chunk_change_kind {
    CHANGE_TRUNCATE = 1,
    CHANGE_ZERO,
    CHANGE_SYNC,
    CHANGE_DELETE,
    CHANGE_LOSE
};
enum { CHAIN_ZERO_LOSES = 1u << 3 }; /* shares chain_op.flags with enum chunk_write_flags */
enum chain_kind { CHAIN_WRITE = 1, CHAIN_TRUNCATE, CHAIN_ZERO, CHAIN_SYNC, CHAIN_DELETE };

enum {
    NAME_LENGTH_MAX = 255,
    LINK_TARGET_MAX = 4095,
    GROUPS_MAX = 65536, /* the kernel's NGROUPS_MAX */
    ROOT_INODE = 1,
    XATTR_NAME_LENGTH_MAX = 255, /* this and the next two are the kernel's */
    XATTR_VALUE_MAX = 65536,
    XATTR_NAMES_MAX = 65536,   /* all names of a file, each with a byte for its end */
    XATTR_ALL_MAX = 256 << 10, /* names and values of a file together */
    XATTRS_SMALL = 1024,       /* bytes of an encoded list that a mount caches, or writes behind */
};

/* The largest file that a client writes or opens: 64 TiB. So its chunk map fits into one list. */
enum { FILE_CHUNKS_MAX = 1 << 20 };
static_assert(FILE_CHUNKS_MAX == 1 << PART_SHIFT, "no chunk of a file may have the id of a part");

/* Limits for one log entry, so that it does not delay the others. */
enum {
    MANY_MAX = 128,              /* changes in one meta_many */
    DIR_DELEG_INODES_MAX = 4096, /* inodes in one meta_dir_deleg */
    DIR_DELEG_HELD_MAX = 16384,  /* inodes that a session has taken */
    READ_TIMES_MAX = 1024,       /* files in one meta_read_times */
    NUMBERS_SHIFT = 17,          /* log2 of the inode numbers that a client gets at a time */
    PUT_WINDOW = 1024, /* puts may use their numbers so far out of order; a copy runs 256 at once */
    SMALL_FILE_BYTES = 256 << 10, /* to fetch such a file again costs little more than a message */
    PUT_BYTES_MAX = 256 << 10,    /* of a put. A larger file spends most of its time on its data */
};

/* The inode number without its export prefix, and the block of numbers that it is in. */
static inline uint64_t number_of_inode(uint64_t inode)
{
    return inode & (((uint64_t)1 << EXPORT_SHIFT) - 1);
}

/* Names the lease on a directory's rights, in the leader's table and in recalls. It is its own
 * inverse. If an inode ever has that number, a recall ends both leases. */
static inline uint64_t rights_key(uint64_t inode)
{
    return inode ^ (uint64_t)1 << (EXPORT_SHIFT - 1);
}
static inline uint64_t block_of_inode(uint64_t inode)
{
    return number_of_inode(inode) >> NUMBERS_SHIFT;
}

/* ---- clones and snapshots (docs/internals/snapshots.md) ---- */

enum {
    CLONE_BYTES_MIN =
        1 << 20, /* less is copied: that is as fast, and no write waits for a copy-on-write */
    SNAPSHOT_LANES = 64,  /* directories with snapshots or a schedule */
    SNAPSHOTS_MAX = 4096, /* in the cluster */
    SNAPSHOT_NAME_MAX = 64,
    SNAP_DIR_OPEN = 0555, /* the mode of a SNAP_DIR, unless root restricts it */
    SCHEDULE_KEPT_MAX = 1000,
    SNAPSHOT_UNDO = 2, /* the token of the snapshot that a restore takes first; a user's is odd */
    UNDO_KEPT_DAYS = 7,
    PUT_BACK_SLOTS = 1024, /* that one snapshot_put_back shares */
    PERMIT_REQUESTS_MAX = 256,
    PERMIT_GENERATIONS = 64, /* a private file may be so many truncates ahead of the leader */
    /* Prefixes of inode numbers: those of exports, of snapshots, and of each lane's SNAP_DIR. */
    PREFIX_SNAPSHOTS = EXPORTS_END,
    PREFIX_SNAP_DIRS = 0x10000 - SNAPSHOT_LANES,
};
/* What health says of a schedule. MOVED: its directory has left the operator's path. HELD: it
 * removes nothing. GAP: an export below it has no schedule. */
enum schedule_flaw { SCHEDULE_MOVED = 1, SCHEDULE_HELD, SCHEDULE_GAP };
/* How a name differs from its snapshot. INODE: it needs another inode, or none. ATTRIBUTES, TIME
 * and QUOTA: of a directory that stays. EXPORT: one of the two is the root of an export. HAS_LANE:
 * the live directory has snapshots of its own. RULE: its cold rule is among the attributes that
 * differ. STORAGE, with INODE: only the leader has changed the file, by copying its chunks. */
enum difference_kinds {
    DIFFERS_INODE = 1,
    DIFFERS_ATTRIBUTES = 2,
    DIFFERS_TIME = 4,
    DIFFERS_QUOTA = 8,
    DIFFERS_EXPORT = 16,
    DIFFERS_HAS_LANE = 32,
    DIFFERS_RULE = 64,
    DIFFERS_STORAGE = 128,
};
#define SNAP_DIR       ".snap"
#define SCHEDULED_NAME "auto-%Y.%m.%d-%H.%M.%S" /* for strftime, in UTC */

/* True for a SNAP_DIR and for all below it. */
static inline bool inode_is_snapped(uint64_t inode)
{
    return export_of(inode) >= PREFIX_SNAPSHOTS;
}

static inline bool inode_is_snap_dir(uint64_t inode)
{
    return export_of(inode) >= PREFIX_SNAP_DIRS;
}

static inline uint64_t inode_with_prefix(uint64_t inode, uint16_t prefix)
{
    return (uint64_t)prefix << EXPORT_SHIFT | number_of_inode(inode);
}

/* A snapshot has an entrance at each of its directories, and a kernel wants one path for each
 * directory. So the numbers behind a lower entrance have ENTRANCE_FLAG, and that entrance's depth
 * in the bits below it. No live number has the flag. */
enum { ENTRANCE_SHIFT = 40, ENTRANCE_DEPTH_MAX = 63 };
#define ENTRANCE_FLAG ((uint64_t)(ENTRANCE_DEPTH_MAX + 1) << ENTRANCE_SHIFT)

static inline unsigned entrance_of(uint64_t inode)
{
    return inode & ENTRANCE_FLAG ? (unsigned)(inode >> ENTRANCE_SHIFT) & ENTRANCE_DEPTH_MAX : 0;
}

/* The number that the inode of a snapshot has among the live ones, without any prefix. */
static inline uint64_t number_of_snapped(uint64_t inode)
{
    return inode & ENTRANCE_FLAG ? inode & (((uint64_t)1 << ENTRANCE_SHIFT) - 1)
                                 : number_of_inode(inode);
}

/* One lease covers every SNAP_DIR. */
#define SNAP_DIRS_KEY ((uint64_t)PREFIX_SNAP_DIRS << EXPORT_SHIFT)
static inline uint64_t lease_key(uint64_t inode)
{
    return inode_is_snap_dir(inode) ? SNAP_DIRS_KEY : inode;
}

/* The extended attributes that Cairn interprets. */
#define XATTR_CAPABILITY  "security.capability"
#define XATTR_ACL         "system.posix_acl_access"
#define XATTR_DEFAULT_ACL "system.posix_acl_default"

#endif
