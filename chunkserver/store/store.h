/* One target: a disk directory of chunk files, with block CRCs, versions and an index.
 *
 * Layout on disk, byte by byte: docs/reference/disk-formats.md. What survives what:
 *   - after store_sync, store_commit or a write with STORE_WRITE_SYNC returned 0, the chunk as of
 *     that call survives kill -9 and a power cut, whatever is in flight afterwards to OTHER blocks;
 *   - a block whose overwrite was in flight may hold old bytes, new bytes, or a mixture that fails
 *     its CRC. Such a chunk is *suspect* after the restart: see store_suspects.
 *
 * Memory: everything passed in is borrowed for the length of the call; results are written into the
 * caller's memory. Out-parameters are written on success only, except `ret_fault`.
 * Threads: every function may be called from any thread at any time after store_open and before
 * store_close. Calls on one chunk are serialised by a lock inside (readers share it), calls on
 * different chunks run in parallel. All may block on the disk, hence belong on workers, except
 * those marked NON-BLOCKING.
 *
 * Errors common to all calls with a disk behind them:
 *   - ERR_TARGET_FAILED: a flush or a write failed once; the process must not use this target again
 *     (a second fsync would report success for lost data). Nothing clears it.
 *   - ERR_IO: the disk gives nothing at present; what it holds is as good as before.
 *   - ERR_LIMIT: no descriptor or no place in the cache is free now; ask again.
 *   - ERR_LOST_CHUNK: this target holds no such chunk. Never answered as zeros (hazard D8).
 *   - ERR_CORRUPT: the chunk's header, or a block that the call needs, is damaged or unreadable.
 *   - ERR_INVALID: range outside the chunk, misaligned, or layout or shard out of bounds.
 *
 * Limits: STORE_SHARD_MAX shards, CHUNK_SIZE bytes a chunk. */
#ifndef CAIRN_CHUNKSERVER_STORE_STORE_H
#define CAIRN_CHUNKSERVER_STORE_STORE_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/checksum.h"
#include "common/base/chunk.h"
#include "common/base/err.h"
#include "common/base/slice.h"

enum { STORE_SHARD_MAX = 65535 };
/* A copy reaches the disk in windows of this size. A hard disk then spends 20 ms on the transfer
 * for each seek of 8 ms, and a client waits no longer than both. */
enum { STORE_COPY_WINDOW = 4 << 20 };

struct store;

/* ---- open and close ---- */

/* How store_open gets on. Other threads may use it meanwhile. Begin with a zeroed one. */
struct store_progress {
    atomic_bool is_cancelled;   /* by the caller: it soon ends with -ERR_CANCELLED */
    atomic_uint_fast64_t steps; /* rises with each file, and each piece of the index */
    struct uuid target;         /* valid once `steps` is not 0 */
    atomic_bool is_scanning;
    atomic_uint scan_percent; /* of the directories */
};

struct store_options {
    struct uuid cluster; /* the directory must belong to it */
    const struct uuid
        *target;        /* the directory must have this uuid; NULL: any (a new one at init) */
    bool init;          /* make a new target; refused when there already is one */
    uint8_t disk_class; /* for the label of a new target */
    uint32_t reserve_per_mille; /* kept free: writes that allocate are refused below; default 50 */
    const char *boot_id;        /* text that changes with each boot of the machine */
    uint64_t incarnation_above; /* the cluster knows this one, whose writes the disk may lack */
    uint32_t open_chunks_max;   /* bound of cached headers and open files; 0 = 1024 */
    uint64_t index_memory_max;  /* so many bytes of the index are locked in memory */
    struct store_progress *progress; /* may be NULL */
};

enum store_start {
    STORE_START_NEW,      /* --init made it */
    STORE_START_CLEAN,    /* the last process closed it */
    STORE_START_REPAIRED, /* after a kill or a power cut: the index was repaired from the log */
    STORE_START_SCANNED   /* no usable index: it was rebuilt from the headers of all files */
};

/* Where a listing goes on. Zeroed = from the start. Chunks that come or go during a listing may or
 * may not be seen; all others are seen once. */
struct store_cursor {
    struct chunk_id last;
    uint32_t shard;
    uint8_t layout;
    bool started;
};

/* How far the scrub has come. The store only keeps it, in the label. */
struct store_scrub {
    struct store_cursor cursor;
    uint64_t bytes;            /* read in this round */
    uint64_t began_s, ended_s; /* this round, and the last; by the wall clock, 0 = never */
    bool is_hurried;
};

enum { INSTANCE_SIZE = 16 };

struct store_info {
    struct uuid cluster, target;
    uint64_t incarnation;  /* unique per open: a restarted target is a different member */
    uint64_t memory_since; /* the first incarnation after the last power cut, failure or unproven
                              kill: none since has lost what was only in the page cache */
    uint32_t number;       /* in the cluster, as store_set_number left it; 0 = none yet */
    uint8_t disk_class;    /* as it was made */
    enum store_start start;
    bool may_have_orphans;    /* see store_orphans.h */
    bool had_torn_journal;    /* it ended in an entry that the stop had interrupted */
    bool has_lost_journal;    /* it was moved away, so the last commits may be missing */
    uint32_t replayed_count;  /* records of the journal */
    bool can_prove_kill;      /* false without /dev/shm: a kill then counts as a power cut (D47) */
    struct store_scrub scrub; /* as store_set_scrub left it */
    /* Changes with each boot, and each time that the file system is mounted. */
    uint8_t instance[INSTANCE_SIZE];
};

/* Opens `path`. The directory is locked against other processes until store_close.
 * Refuses, each with its own text in `why` (may be NULL):
 *   -ERR_CONFIG           no label and no init: a missing or unmounted disk (hazards D16, D17);
 *                         no such directory; or init, but the directory is not empty
 *   -ERR_NOT_EMPTY_STATE  init, but the directory already is a target
 *   -ERR_WRONG_CLUSTER    label of another cluster or another target
 *   -ERR_VERSION          label of an unknown format version
 *   -ERR_CORRUPT          both copies of the label are damaged
 *   -ERR_REFUSED          after an unclean stop, the journal is damaged or cannot be replayed.
 *                         Without the file `journal` the start goes on: see has_lost_journal
 *   -ERR_BUSY             locked by another process
 *   -ERR_IO               a directory cannot be read to its end: its chunks would be missing
 * `ret_info` may be NULL. It reads the whole index, and after an unclean stop the headers of the
 * chunks that changed in the last two minutes. Without a usable index it reads every header, which
 * takes hours on a full hard disk. What an earlier process has written is durable on return. */
int store_open(const char *path, const struct store_options *options, struct store **ret_store,
               struct store_info *ret_info, struct err_text *why);

/* Installs a handler for the whole process. The index is memory-mapped, so an unreadable page
 * raises SIGBUS. After that, a corrupt page, or a crash inside LMDB, the store removes the index
 * and calls `end`, perhaps from the signal handler. `end` must not return. The next start rebuilds
 * the index. */
void store_catch_faults(void (*end)(void));

/* Flushes everything, marks the target clean, unlocks. NULL is allowed. The store is gone even when
 * this fails; the error says that the target is not clean. No call may be under way. */
int store_close(struct store *s);

/* Frees the store as kill -9 would, without a flush. */
void store_abandon(struct store *s);

/* NON-BLOCKING. -ERR_TARGET_FAILED once failed, otherwise 0. `why` gets the first failure. */
int store_failed(struct store *s, struct err_text *why);
/* NON-BLOCKING. True if that failure was ENOMEM. The disk is good, so it may be opened again. */
bool store_has_lacked_memory(struct store *s);

/* Checks that the disk still responds, by reading the label. -ERR_IO: it does not. `again`: the
 * last probe failed, too. Then a write decides, and may give -ERR_TARGET_FAILED. A deleted label
 * gives that at once. */
int store_probe(struct store *s, bool again);

/* Highest term and highest index of the metadata service's log seen (hazard D4): the daemon refuses
 * one that is behind. store_see_position makes a higher one durable before it returns; a lower one
 * is ignored. What is committed stays, so an index below one of an earlier term is of another log.
 * One fdatasync: call it when the term changes and on shard table changes, not per heartbeat. */
struct store_position {
    uint64_t term, index;
};
int store_see_position(struct store *s, struct store_position position);
struct store_position store_position(struct store *s); /* NON-BLOCKING: what is durable of it */

/* Makes the number that the cluster has given this target durable in its label. */
int store_set_number(struct store *s, uint32_t number);
/* Writes the cluster's level into the label, durably, unless it has a higher one. From then on a
 * release that does not know the level refuses the directory. So call it before anything of that
 * level is stored. Blocks; -ERR_IO. */
int store_raise_level(struct store *s, uint16_t level);
uint16_t store_level(struct store *s); /* in the label; waits while that is written */
/* Makes the place of the scrub durable in the label. */
int store_set_scrub(struct store *s, const struct store_scrub *scrub);

/* How far the label has come, for finding a disk that went back (docs/internals/authority.md). The
 * caller tells the newest log index that it has heard of. The next checkpoint flushes all that was
 * written before, and then puts that index into the label; 0 leaves the label as it is. Both
 * NON-BLOCKING.
 */
void store_hear_index(struct store *s, uint64_t index);
uint64_t store_flushed_index(struct store *s);

/* ---- reading and writing ---- */

/* Where -ERR_CORRUPT came from. Written on -ERR_CORRUPT only; pointers to it may be NULL. */
struct store_fault {
    bool suspect; /* a write was in flight when the last process or the machine stopped: this is
                   * most likely a torn write and not rot; store_accept_block is allowed */
    bool header;  /* nothing of the chunk can be used, its header or file is gone: to be copied as a
                   * whole. Written with -ERR_LOST_CHUNK, too */
    bool was_lost; /* the block was known to be lost: this is no new damage */
    uint32_t block;
};

enum store_write_flags {
    STORE_WRITE_CREATE = 1u << 0,       /* the chunk comes into being when it is missing */
    STORE_WRITE_SYNC = 1u << 1,         /* store_commit before returning */
    STORE_WRITE_CRCS_CHECKED = 1u << 2, /* the caller has compared crcs with the data already */
    /* A background write: it waits for its write-out, and never causes a flush of the whole disk.
     */
    STORE_WRITE_GENTLY = 1u << 3,
    /* With GENTLY: more of the chunk follows. Only a write that completes a window of
     * STORE_COPY_WINDOW bytes waits, for the data of that window. */
    STORE_WRITE_MORE = 1u << 4,
    STORE_WRITE_USES_RESERVE = 1u << 5, /* up to 5/8 of it */
};

struct store_write {
    struct chunk_id id;
    uint32_t shard; /* both name the directory of a chunk that is created; otherwise ignored */
    uint8_t layout; /* the number of the shard's table; any but 0 */
    unsigned flags; /* enum store_write_flags */
    struct chunk_version version; /* stored with the data; the caller orders versions */
    uint32_t offset;              /* any byte */
    struct slice data;            /* offset + size <= CHUNK_SIZE; size 0 only creates the chunk */
    const uint32_t *crcs;         /* one for each block wholly inside [offset, offset + size); NULL
                                   * is allowed: then they are computed here (resync, tests) */
};

/* Writes data, then CRCs, version and length. Whole blocks get the given CRCs, compared with the
 * data first (-ERR_CORRUPT, with the block in `ret_fault`). Blocks covered in part are read,
 * checked and merged (hazard D6): a bad old block refuses the write with -ERR_CORRUPT.
 * -ERR_STALE_HANDLE: it would create a chunk that is here in another table.
 * -ERR_LOST_CHUNK without STORE_WRITE_CREATE for a missing chunk. -ERR_NO_SPACE below the reserve
 * or from the disk. Every refusal leaves the chunk, its version included, as it was. System calls,
 * steady state: 4 KiB over an existing block: 2 (1 for block 0), and 2 for its in-flight record.
 * New small file: openat and pwritev, plus 1 pwrite to the intent log. 1 MiB into a new chunk:
 * data, CRC page, header. First write to an existing chunk since the last checkpoint of the target
 * (at most once a minute): one group-committed fdatasync of the intent log more. */
int store_write(struct store *s, const struct store_write *w, struct store_fault *ret_fault);

enum store_read_flags {
    STORE_READ_VERIFY = 1u << 0, /* check each block here: resync, scrub, repair */
    STORE_READ_NOWAIT = 1u << 1, /* NON-BLOCKING: -ERR_BUSY unless header and data are in memory and
                                  * no write to the chunk is under way */
    STORE_READ_AHEAD = 1u << 2, /* if a STORE_COPY_WINDOW begins in the range, prefetch all of it */
};

struct store_read {
    struct chunk_version version;
    uint32_t length; /* of the chunk: end of the highest byte written */
    uint32_t size;   /* bytes filled in: a multiple of BLOCK_SIZE, 0 at or behind the end */
    /* With STORE_READ_VERIFY: a block may be older than `version`, although it passes its check. A
     * power cut has interrupted a write to it, and may have kept only the header. */
    bool may_be_old;
    bool has_losses; /* the chunk has lost blocks, perhaps outside the range */
};

/* Reads whole blocks: offset and size are multiples of BLOCK_SIZE, `into` holds size bytes and
 * `ret_crcs` size / BLOCK_SIZE entries. Stops behind the block that holds the chunk's last byte;
 * bytes of that block behind the length are zeros. A block never written is zeros with CRC 0; the
 * stored CRC of any other block is returned unchecked (the reader checks), unless VERIFY asks; one
 * that cannot be read is zeros that fail their CRC. The version, CRCs and bytes belong together: no
 * write comes between. Without `into` the CRCs alone. */
int store_read(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size,
               unsigned flags, void *into, uint32_t *ret_crcs, struct store_read *ret_read,
               struct store_fault *ret_fault);

/* Drops all bytes behind `length`, or raises the length (the gap reads as zeros). */
int store_truncate(struct store *s, const struct chunk_id *id, struct chunk_version version,
                   uint32_t length, struct store_fault *ret_fault);

/* Ends a resync copy that has all its blocks: sets the source's length and store_lost_version. The
 * caller writes the header with store_set_version. */
int store_end_copy(struct store *s, const struct chunk_id *id, uint32_t length,
                   struct chunk_version lost_version, struct store_fault *ret_fault);

/* Makes [offset, offset + size) zeros: whole blocks become holes and give their space back, blocks
 * covered in part are checked and merged. Does not change the length. */
int store_zero(struct store *s, const struct chunk_id *id, struct chunk_version version,
               uint32_t offset, uint32_t size, struct store_fault *ret_fault);

/* A piece of a clone: puts bytes of another generation under the holes of an empty chunk. They are
 * shared if the file system can, and are not checked then. No read sees them, and the version
 * stays. The caller gives the chunk its next version before each piece. -ERR_REFUSED: the source is
 * missing, suspect, damaged, too short or of another version, or has lost blocks; or the piece does
 * not follow the last one. -ERR_BUSY: the source is being changed. */
int store_clone(struct store *s, const struct chunk_id *id, const struct chunk_clone *ask);
/* Gives the chunk `version`. If the last piece was its last change, the pieces become its content,
 * and it takes the source's reservations if there is space. *ret_is_done tells which.
 * -ERR_REFUSED: this store has forgotten the pieces, and the version stays. */
int store_commit_clone(struct store *s, const struct chunk_id *id, struct chunk_version version,
                       const struct chunk_clone *ask, bool *ret_is_done);

/* Gives the chunk another version and leaves its content alone (end of a resync). The content is
 * flushed first: after a power cut the version must not lie over old blocks, for it may win (H2).
 * The version is durable on return. */
int store_set_version(struct store *s, const struct chunk_id *id, struct chunk_version version);

/* Removes the chunk, also on a full disk and with a lost header. `quarantine`: keeps the file under
 * trash/ for store_trash_purge. Not durable by itself: after a power cut the chunk may be back, as
 * a suspect or with its old version; the inventory check finds it. It does not read the file, but
 * flushes the intent log. */
int store_delete(struct store *s, const struct chunk_id *id, bool quarantine);
/* Flushes the intent log once for these chunks, so that their deletes need not, until the next
 * checkpoint. It skips absent chunks. The others are suspects if an unclean stop comes first. */
int store_announce_deletes(struct store *s, const struct chunk_id *ids, uint32_t count);

/* Removes a copy that a loss replaces. It may be all that is left, so it stays in trash/ until the
 * operator removes it. -ERR_NO_SPACE: trash/ cannot take its name; nothing was changed. */
int store_put_away(struct store *s, const struct chunk_id *id);
/* Durably gives the chunk's file a second name in trash/, which only the operator removes. The
 * chunk itself stays. A repeated call adds no name. -ERR_NO_SPACE: trash/ cannot take the name. */
int store_keep(struct store *s, const struct chunk_id *id);

/* Moves up to `count_max` chunks of a shard that has left this target into trash/, until `stop`
 * becomes true: then no more is touched than the one under way. What cannot be removed is passed
 * by, and the first such error returned; `ret_count` is written in any case. Not durable by itself,
 * and not flushed for: after a power cut chunks may be back, to be removed again. */
int store_remove_some(struct store *s, uint8_t layout, uint32_t shard, uint32_t count_max,
                      const atomic_bool *stop, uint32_t *ret_count);

/* Removes files that entered trash/ before `before_s` (CLOCK_REALTIME seconds), at most
 * STORE_PURGE_MAX a call; `ret_count` says how many. Those that a loss has put there stay. Those
 * that are dated over a day ahead of the cluster time get the present date. */
enum { STORE_PURGE_MAX = 1000 };
int store_trash_purge(struct store *s, uint64_t before_s, uint32_t *ret_count);
/* The space that trash/ takes. With many files it is an estimate from a sample. 0 on an error. */
uint64_t store_trash_bytes(struct store *s);

/* ---- durability ---- */

/* Makes all earlier writes to the chunk durable. For a new chunk that includes its name in the
 * directory (hazard D29) and its entry in the intent log (D62), so it takes three flushes.
 * Free when nothing was written since the last flush. */
int store_sync(struct store *s, const struct chunk_id *id);
/* The same promise, but a few small writes take only one flush, that of the journal. The chunk's
 * own file then has them only after its next flush, or after the next store_open. */
int store_commit(struct store *s, const struct chunk_id *id);
/* As store_sync, for one of many callers: it may flush the whole disk, once for all of them. */
int store_sync_shared(struct store *s, const struct chunk_id *id);

/* The same for all chunks of a shard that this process has written to. */
int store_sync_shard(struct store *s, uint8_t layout, uint32_t shard);

/* One round of housekeeping, to be called from a worker about once a second, never by two threads
 * at a time for one store: flushes chunks written more than 5 s ago, brings the index up to date,
 * retires the intent log and the journal (once a minute, or when one of them fills up), and creates
 * the journal if the level allows one. `now_ms` is monotonic. */
int store_sync_some(struct store *s, uint64_t now_ms);
/* NON-BLOCKING. True if the journal is nearly full, so that store_sync_some should run at once. */
bool store_is_sync_urgent(struct store *s);

/* How far the flushes have come, in log indexes. The caller tells the newest one that it has heard
 * of. All that was written before it told the clean index is on the disk. The next store_sync_some
 * reaches `wanted`, which is at most `index`. Both NON-BLOCKING. */
void store_follow_log(struct store *s, uint64_t index, uint64_t wanted);
uint64_t store_clean_index(struct store *s);

/* ---- what is there ---- */

enum store_entry_flags {
    STORE_ENTRY_SUSPECT = 1u << 0, /* its version proves nothing: after a power cut the header may
                                    * be newer than the data. A resync copies it, even when
                                    * versions are equal */
    STORE_ENTRY_DAMAGED = 1u << 1, /* header or file lost; version and length are what was known of
                                    * it last, 0 = unknown */
    STORE_ENTRY_LOST = 1u << 2     /* it has blocks whose bytes are lost permanently */
};

struct store_entry {
    struct chunk_id id;
    struct chunk_version version;
    uint32_t length;
    uint32_t shard;
    uint16_t blocks; /* that its file takes on the disk: with header and CRCs, without holes */
    uint8_t layout;
    uint8_t flags; /* enum store_entry_flags */
};

/* -ERR_LOST_CHUNK when absent. A damaged chunk is found, with its flag. */
int store_stat(struct store *s, const struct chunk_id *id, struct store_entry *ret_entry);

/* NON-BLOCKING. True only if the chunk is absent. It is true for most chunks of new files. */
bool store_is_new(struct store *s, const struct chunk_id *id);

/* The next read of this chunk asks the disk: its header and its pages leave memory. It is flushed
 * first. A chunk that is in use keeps its header in memory. */
void store_forget(struct store *s, const struct store_entry *entry);

/* Up to `capacity` chunks of one shard, in the order of their ids; a count of 0 means the end. */
int store_list(struct store *s, uint8_t layout, uint32_t shard, struct store_cursor *cursor,
               struct store_entry *ret_entries, uint32_t capacity, uint32_t *ret_count);

/* Compares the shard's directory with the index. A chunk whose file is gone becomes damaged, as at
 * its next use. `ret_count` says how many did. It opens only those files. */
int store_find_missing(struct store *s, uint8_t layout, uint32_t shard, uint32_t *ret_count);
/* As store_list, for all shards. An entry may be as old as the listing's first page. */
int store_list_all(struct store *s, struct store_cursor *cursor, struct store_entry *ret_entries,
                   uint32_t capacity, uint32_t *ret_count);

/* NON-BLOCKING. How many chunks of a shard are here and the bytes of their `blocks`, changes under
 * way included; kept in memory, so it costs no look at the disk. */
struct store_size {
    uint64_t chunks, bytes;
    uint64_t lost; /* of the chunks: those with lost blocks */
};
struct store_size store_shard_size(struct store *s, uint8_t layout, uint32_t shard);

/* NON-BLOCKING. Goes on to the next shard of which something is here, in the order of layout and
 * number; false at the end. Begin with a zeroed one. */
struct store_shard {
    uint8_t layout; /* 0 = before the first */
    uint32_t shard;
    struct store_size size;
};
bool store_next_shard(struct store *s, struct store_shard *at);
/* What the chunks of an export take, with one block for each chunk's header. Exports from
 * store_export_end on have none. */
uint64_t store_export_bytes(struct store *s, uint16_t export_id);
unsigned store_export_end(struct store *s);

/* All stored block CRCs up to the length: ret_crcs holds CHUNK_BLOCK_COUNT entries. A block whose
 * CRC is itself lost has 0xffffffff, which no peer's CRC matches but by a chance of 2^-32. */
int store_crcs(struct store *s, const struct chunk_id *id, uint32_t *ret_crcs, uint32_t *ret_count,
               struct chunk_version *ret_version);
/* The same for one block; its CRC is 0 behind the length. */
int store_block_crc(struct store *s, const struct chunk_id *id, uint32_t block, uint32_t *ret_crc,
                    struct chunk_version *ret_version);

/* ---- repair ---- */

/* Chunks that were being written when the last process or the machine stopped and have not been
 * cleared since; survives restarts. Same cursor rule as store_list. The daemon verifies each (
 * store_read with VERIFY, block CRCs against a peer), repairs, accepts what no peer has, then calls
 * store_clear_suspect. */
int store_suspects(struct store *s, struct store_cursor *cursor, struct store_entry *ret_entries,
                   uint32_t capacity, uint32_t *ret_count);
int store_clear_suspect(struct store *s, const struct chunk_id *id);

/* The state of the chunk from which the caller chose the repair. */
struct store_seen {
    struct chunk_version version;
    const uint32_t *crcs; /* one for each block, as store_crcs tells them */
};

/* Puts good blocks fetched from a peer in place; data and crcs hold `count` blocks. A CRC of 0
 * makes the block a hole (its data is ignored); others are compared with the data first:
 * -ERR_CORRUPT. Version and length stay; blocks behind the length are refused with -ERR_INVALID.
 * -ERR_BUSY: the chunk is not as it was `seen` any more; nothing was changed. `seen` may be NULL if
 * no other change is possible. It may use the reserve, as with STORE_WRITE_USES_RESERVE. */
int store_repair_blocks(struct store *s, const struct chunk_id *id, uint32_t first_block,
                        uint32_t count, const void *data, const uint32_t *crcs,
                        const struct store_seen *seen);

/* Takes the bytes of a suspect chunk's block as they are and gives them a new CRC, for the case
 * that no peer has a good copy. Counted.
 * -ERR_REFUSED when the chunk is not suspect, the block is known to be lost, or no write can have
 * torn it (D35): rot is never declared good. */
int store_accept_block(struct store *s, const struct chunk_id *id, uint32_t block);
/* True if the file system says that no write of the block has reached the disk. */
bool store_is_unwritten(struct store *s, const struct chunk_id *id, uint32_t block);

/* ---- a whole copy, from one target to another ---- */

/* The values travel in witness_read_r. */
enum store_block {
    STORE_BLOCK_GOOD = 0,
    STORE_BLOCK_TORN = 1, /* fails its check, and store_accept_block would take it */
    STORE_BLOCK_BAD = 2,  /* fails its check otherwise, or cannot be read */
};

struct store_copy {
    struct chunk_version version;
    uint32_t length; /* bytes */
    uint32_t shard;
    uint8_t layout;
    bool damaged, suspect, has_lost; /* enum store_entry_flags */
    struct chunk_id label; /* of a part of a single bundle: its member. Only an import reads it */
};

/* `count` blocks, with a CRC and an enum store_block for each. */
struct store_blocks {
    uint32_t first, count;
    uint8_t *data;
    uint32_t *crcs;
    uint8_t *states;
};

/* Describes the copy from its file, and reads `blocks`. Cuts their count at the chunk's end; a
 * damaged chunk has none. */
int store_export(struct store *s, const struct chunk_id *id, struct store_blocks *blocks,
                 struct store_copy *ret_copy);

/* Builds a chunk from another target's store_export. It is invisible until store_import_end durably
 * replaces the old copy, which goes to trash/. A bad or torn block is taken from the old copy if
 * the version or the surviving bytes prove it (D59); else a bad one is lost. -ERR_CORRUPT: a good
 * one does not match its CRC. The reserve of the disk may be used up. One thread at a time for an
 * import; no other call may change the chunk meanwhile. Abort accepts NULL. */
struct store_import;
int store_import_begin(struct store *s, const struct chunk_id *id, const struct store_copy *copy,
                       struct store_import **ret_import);
int store_import_put(struct store_import *im, const struct store_blocks *blocks);
int store_import_end(struct store_import *take_import);
void store_import_abort(struct store_import *take_import);
/* The same when the store may be closed. The draft stays in trash/. */
void store_import_drop(struct store_import *take_import);

/* ---- losses: blocks that no target has any more ---- */

/* Records blocks as lost. Without `crcs`: those of the range that fail their check here. With
 * `crcs`: the losses of another member. The chunk then gets these CRCs without bytes, and grows if
 * needed. -ERR_REFUSED: that would destroy good bytes, which may be older than the lost ones even
 * with the same CRC (D59); nothing was changed.
 *
 * A lost block reads as -ERR_CORRUPT, until a write, store_truncate, store_zero or
 * store_repair_blocks replaces all of it. `ret_new_count`: the new losses. Losses are recorded in
 * groups of 8 blocks, and each group counts once. */
int store_lose_blocks(struct store *s, const struct chunk_id *id, uint32_t first_block,
                      uint32_t count, const uint32_t *crcs, uint32_t *ret_new_count);

/* Makes all blocks that [offset, offset + size) touches lost, whatever they hold. No older copy can
 * restore them. Does not change the length, and ignores blocks beyond it. Errors as store_zero. */
int store_lose_range(struct store *s, const struct chunk_id *id, struct chunk_version version,
                     uint32_t offset, uint32_t size);

/* Durably replaces a damaged chunk with one of the same version and length, in which all blocks are
 * lost. An unknown length becomes CHUNK_SIZE. The old file is kept as by store_put_away.
 * `ret_given_up` is false if the chunk was not damaged; it is then unchanged. */
int store_give_up(struct store *s, const struct chunk_id *id, bool *ret_given_up);

/* Whether a block that fails its check is known to be lost. */
int store_lost_block(struct store *s, const struct chunk_id *id, uint32_t block, bool *ret_lost);
/* -ERR_LOST_CHUNK: the part is not here, or has no header. */
int store_label(struct store *s, const struct chunk_id *part, struct chunk_id *ret_label);
/* The version whose bytes belong into the lost blocks. Zero when that is not known, or nothing is
 * lost. */
int store_lost_version(struct store *s, const struct chunk_id *id,
                       struct chunk_version *ret_version);

/* Allocates disk space for these blocks of an existing chunk. Writes there then need no free space,
 * until the blocks are punched or truncated. Content and version stay. NULL frees the reserved
 * blocks that were never written. -ERR_NO_SPACE: nothing was reserved. A large request must leave
 * more space free than a small one, so that reservations cannot fill the disk. */
int store_reserve(struct store *s, const struct chunk_id *id, const struct block_map *wanted);
/* Gets the chunk's reserved blocks. False: it has none. `ret_map` may be NULL. */
bool store_reserved(struct store *s, const struct chunk_id *id, struct block_map *ret_map);

/* How many blocks of the chunk are written or reserved, those that are lost among them; 0 when
 * there is none that can be used. */
uint32_t store_placed_blocks(struct store *s, const struct chunk_id *id);

/* True if all blocks of the range are written or reserved. Even a full disk accepts a write
 * there. A shared block has its place only while half of the reserve is unused (F30). */
bool store_has_place(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size);
/* False if store_zero would cover part of a shared block that has no place. */
bool store_has_room_to_clear(struct store *s, const struct chunk_id *id, uint32_t offset,
                             uint32_t size);

/* -ERR_LOST_CHUNK when a write there would have to be merged with lost bytes. */
int store_merge_check(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size);
/* The same for store_zero. store_truncate clears all from its length to CHUNK_SIZE. */
int store_clear_check(struct store *s, const struct chunk_id *id, uint32_t offset, uint32_t size);

/* ---- figures and checks ---- */

struct store_space {
    uint64_t bytes_total, bytes_free; /* of the file system; free does not count the reserve */
    uint64_t bytes_used;   /* by all users of the file system; at least the chunks' sizes */
    uint64_t bytes_unused; /* as the file system says: with the reserve, and what sharing saves */
    bool shares_blocks;
    uint64_t bytes_reserve;
    uint64_t inodes_total; /* 0: the file system has no limit */
    uint64_t inodes_free;  /* without their reserve, which is the same share as that of bytes */
    uint64_t chunk_count;
    uint64_t index_unlocked_bytes; /* of the index, which the kernel may evict from memory */
};
int store_space(struct store *s, struct store_space *ret_space);

/* True if the chunk exists, or the disk has a free inode beyond the reserve. */
bool store_has_inode(struct store *s, const struct chunk_id *id);

#define STORE_COUNTERS(C)                                            \
    C(writes, "writes accepted")                                     \
    C(reads, "reads answered")                                       \
    C(crc_errors, "blocks that failed their check here")             \
    C(blocks_accepted, "suspect blocks taken as they were")          \
    C(blocks_repaired, "blocks replaced from a peer")                \
    C(flushes, "files flushed")                                      \
    C(dir_flushes, "flushes of a directory")                         \
    C(disk_syncs, "flushes of the whole disk")                       \
    C(intent_syncs, "flushes of the intent log")                     \
    C(journal_syncs, "flushes of the journal")                       \
    C(journal_records, "commits through the journal")                \
    C(journal_full, "commits that found the journal full")           \
    C(checkpoints, "times the intent log was retired")               \
    C(index_commits, "batches written to the index")                 \
    C(no_space, "writes refused for lack of space")                  \
    C(cache_hits, "operations that found the chunk's header cached") \
    C(cache_misses, "operations that had to open the chunk")

struct store_counters {
#define C(name, help) uint64_t name;
    STORE_COUNTERS(C)
#undef C
};
struct store_counters store_counters(struct store *s); /* NON-BLOCKING */

struct store_report {
    uint64_t chunk_count, block_count, bytes_used;
    uint64_t fault_count; /* all broken rules and bad blocks together */
    uint64_t bad_block_count;
};

/* Gets the text of each fault. `id` is NULL if the fault concerns no chunk. */
typedef void store_check_fault(void *context, const struct chunk_id *id, const char *text);

/* Walks all invariants: every file has an index entry and the reverse, headers agree with names and
 * index, CRC tables are whole, nothing lies behind the length; with `blocks` every block is read
 * and checked. Run it only without concurrent writes: it compares without a lock over the whole.
 * Changes nothing. */
int store_check(struct store *s, bool blocks, store_check_fault *on_fault, void *context,
                struct store_report *ret_report);

/* Ends the process if the store's structs in memory break an invariant. It reads no file, and no
 * damage of a disk may make it fail. Any thread; it skips chunks that are in use. With `id` it
 * leaves out the slow parts: the entries and blocks of other chunks, the totals of shards, and long
 * lists of pending changes. For tests, because all other calls wait meanwhile. */
void store_assert_invariants(struct store *s, const struct chunk_id *id);

#endif
