/* How a target keeps its chunks right: repair, lost blocks, the scrub, strays and dead chunks. On
 * the target's loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_REPAIR_REPAIR_H
#define CAIRN_CHUNKSERVER_TARGET_REPAIR_REPAIR_H

#include "chunkserver/target/repair/small_file.h"
#include "chunkserver/target/serve/hashes.h"

/* The copy of the table on the disk (kept_table.c). */
struct kept_table {
    struct work work;
    struct bytes encoded;
    uint64_t version;         /* that this process has made durable; 0 = none */
    uint64_t version_writing; /* 0 = no write is under way */
    uint64_t due_ms;
};

static inline uint64_t shard_key(uint8_t layout, uint32_t shard)
{
    return (uint64_t)layout << 32 | shard;
}

struct stray_shard {
    uint8_t layout;
    uint32_t shard;
    uint64_t due_ms;   /* not removed before, unless space is short */
    uint64_t retry_ms; /* not tried again before */
    uint64_t removed;
    /* stray_offer.c */
    enum stray_worth worth;
    struct offer *offer; /* under way */
    uint64_t offer_epoch, offer_due_ms;
    uint64_t spare_ms; /* when all members of offer_epoch last needed none of it, or 0 */
    uint32_t rounds, pause_ms;
};

/* What the disk holds of shards that have left (stray.c). */
struct stray {
    struct map shards; /* copies, shard -> struct stray_shard */
    uint64_t look_due_ms;
    struct store_position heard; /* of the leader's last answer; term 0 = none yet */
    uint64_t heard_table;
    uint64_t batch_due_ms;
    size_t offer_cursor; /* in `shards` */
    unsigned offer_count;
    /* the batch on its worker */
    struct work work;
    bool running, table_waits;
    atomic_bool stop;
    uint8_t layout;
    uint32_t shard, count, count_max;
    struct store_position position;
};

/* The last HOLDERS_MAX targets that have offered strays of a shard, latest first; 0 = unused. */
enum { HOLDERS_MAX = 8 };
struct holders {
    uint32_t targets[HOLDERS_MAX];
};

/* losses.c */
struct losses {
    struct map holders; /* copies, shard -> struct holders */
    struct list walks;
    unsigned walk_count;
    struct store_shard at;                    /* of the pass over the shards that have changed, */
    uint64_t walked_version, walking_version; /* between these two tables */
};

/* lost_bundles.c */
struct lost_bundles {
    struct rec_inode_ref bundles[LOST_BUNDLES_MAX];
    uint32_t count;
    uint64_t due_ms; /* of the next search; UINT64_MAX while one runs */
};

/* The leader is asked which of our chunks are dead (dead_chunks.c). */
struct dead_chunks {
    bool is_running; /* a batch is under way */
    uint64_t due_ms;
    uint64_t round_ms; /* as the leader said last */
    uint32_t round;
    struct store_cursor cursor;
    struct map first_verdicts; /* chunk id -> struct first_verdict: said to be dead once */
    bool is_judging_losses;
    uint64_t losses_due_ms;
    struct map lossy; /* shard_key -> struct lossy_shard */
};

/* The chunks whose replicas the scrub has found to differ (differences.c). */
struct differences {
    struct map by_chunk;
    bool is_file_busy, is_unsaved;
    bool has_waited;          /* in vain, for a resync to end */
    uint64_t patient_from_ms; /* until then, a failed call to a member is not repeated */
    uint64_t review_due_ms;   /* UINT64_MAX while a review runs */
};

struct repair_state {
    struct disk_target *dt;
    struct kept_table kept_table;
    struct scrub *scrub;
    struct differences differences;
    struct stray stray;
    struct losses losses;
    struct lost_bundles lost_bundles;
    struct dead_chunks dead_chunks;
    unsigned repair_count; /* under way, without those for the core */
};

/* ---- repair_state.c ---- */

void repair_state_create(struct disk_target *dt); /* sets dt->repair */
void repair_state_tick(struct disk_target *dt);
void repair_state_destroy(struct disk_target *dt); /* after workers and coroutines have ended */

/* ---- repair.c ---- */

/* Serves chunk_suspect: a client has read a bad block here. Replies after the repair. */
void repair_suspect(struct disk_target *dt, struct rpc_request *take_request);
/* Replies to a client's read, as reply_read does. But if the read has met a lost block that a
 * returning target may have, it first repairs the range, and then has the client read again. */
pending_reply_fn repair_reply_read;

enum repair_reach {
    REPAIR_FROM_PEERS, /* the members, and the holders that have offered strays */
    REPAIR_FROM_ALL,   /* each target. -ERR_UNREACHABLE if one is silent, and a block stays bad */
};
struct repaired {
    uint32_t repaired, lost; /* blocks */
};
/* Repairs all bad blocks of a range; both numbers are multiples of BLOCK_SIZE. Sets `*result` also
 * after an error. -ERR_CORRUPT with `lost` > 0: so many blocks are lost, and the others are good
 * now. A cancel does not interrupt it. */
int repair_range(struct co *co, const struct chunk_id *id, const struct wire_shardref *shard,
                 uint32_t offset, uint32_t size, enum repair_reach reach, struct repaired *result);

/* ---- losses.c ---- */

struct holders losses_holders(const struct disk_target *dt, uint8_t layout, uint32_t shard);
void losses_on_offer(struct disk_target *dt, struct rpc_request *take_request);
/* Looks for chunks of the shard whose files are gone, and has them replaced. After an error, call
 * it again later: this target is not in sync there, or the replacement has only begun. */
int losses_look_for_missing(struct co *co, uint8_t layout, uint32_t shard);
void losses_tick(struct disk_target *dt);
void losses_assert(const struct disk_target *dt); /* part of disk_target_assert */
void losses_release(struct disk_target *dt);      /* after the coroutines have ended */

/* ---- lost_bundles.c ---- */

void lost_bundles_tick(struct disk_target *dt);
/* For a heartbeat. It borrows from `dt`. */
struct wire_list lost_bundles_list(const struct disk_target *dt);

/* ---- orphans.c ---- */

void orphans_start(struct disk_target *dt); /* once the store is open */

/* ---- scrub.c ---- */

void scrub_start(struct disk_target *dt);
void scrub_tick(struct disk_target *dt);
void scrub_set_every(struct disk_target *dt, uint64_t every_ms);
/* Adds the scrub's progress to a heartbeat's figures, and reads the stored bytes from them. */
void scrub_tell(struct disk_target *dt, struct wire_figures *figures);
/* Serves the message `scrub`. */
void scrub_on_request(struct disk_target *dt, struct rpc_request *take_request);

/* ---- differences.c ---- */

/* One MiB of a replica, as the scrub has read it. */
struct scrubbed_piece {
    struct chunk_id id;
    uint8_t layout;
    uint32_t shard, offset, chunk_length;
    struct chunk_version version;
    struct piece_hash hash;
};
enum likeness {
    LIKENESS_EQUAL,
    LIKENESS_UNKNOWN, /* a copy is bad, or another member compares it */
    LIKENESS_WRITTEN, /* the versions differ, because it is being written */
    LIKENESS_UNASKED, /* a replica is out of sync or silent, or the cluster's level is too low */
    LIKENESS_DIFFERENT,
};
/* Compares the piece with the other in-sync replicas, and lists its chunk if they differ. */
enum likeness differences_check(struct co *co, const struct scrubbed_piece *piece);
bool differences_has(const struct disk_target *dt, const struct chunk_id *id);

/* A range of a warm chunk that nobody writes. `offset` is a multiple of BLOCK_SIZE. */
struct replica_range {
    struct chunk_id id;
    uint8_t layout;
    uint32_t offset, length; /* bytes; the range may go beyond the chunk's end */
    bool needs_all;          /* else replicas that are out of sync are ignored */
};
/* E41: call it before a copy that will replace all replicas. This target need not have one.
 *   0                 no two replicas have different good blocks there
 *   -ERR_LOST_CHUNK   they do, and the chunk is listed now; or it was listed before
 *   -ERR_UNAVAILABLE  a replica cannot be compared now
 * or co_status. */
int differences_rule_out(struct co *co, const struct replica_range *range);

/* E41: call it after a copy-on-write. If an in-sync member lists the old chunk, lists the new one,
 * too. -ERR_UNAVAILABLE if a member cannot be asked, or none could list it; or co_status. */
int differences_pass_on(struct co *co, const struct chunk_id *old_id, uint8_t old_layout,
                        const struct chunk_id *new_id, uint8_t layout);

/* These serve chunk_differs and chunk_hashes. */
void differences_on_told(struct disk_target *dt, struct rpc_request *take_request);
void differences_on_hashes(struct disk_target *dt, struct rpc_request *take_request);
void differences_start(struct disk_target *dt);
void differences_tick(struct disk_target *dt);

/* ---- stray.c ---- */

/* What the disk holds of shards that this target is a member of, and of those it has left. What the
 * table does not tell about counts as ours. `ours.lost` is of the shards that we are the head of,
 * so that the sum over all targets counts each chunk once. Of a cold one it counts each part. */
struct held {
    struct store_size ours, stray;
    enum stray_worth worth;
    struct rec_table_bytes tables[TABLE_COUNT]; /* of `ours` */
    struct rec_lost_parts lost[LOST_SHARDS_MAX];
    uint32_t table_count, lost_count;
};
bool stray_is(const struct disk_target *dt, unsigned layout, uint32_t shard);
struct held stray_held(const struct disk_target *dt);
/* Records a heartbeat reply. The leader's term must be durable here. */
void stray_heard(struct disk_target *dt, const struct msg_heartbeat_r *m);
/* True if `heard` has the durable term, and is not behind what this disk has seen (D4). */
bool stray_position_is_good(const struct disk_target *dt, struct store_position heard);
void stray_tick(struct disk_target *dt);
void stray_stop(struct disk_target *dt);    /* before the workers are waited for */
void stray_release(struct disk_target *dt); /* after */

/* ---- stray_offer.c ---- */

void stray_offer_tick(struct disk_target *dt);

/* ---- kept_table.c ---- */

/* Writes a changed table to the disk, at most once a second. */
void kept_table_tick(struct disk_target *dt);
void kept_table_on_survey(struct disk_target *dt, struct rpc_request *take_request);

/* ---- dead_chunks.c ---- */

void dead_chunks_start(struct disk_target *dt);
void dead_chunks_tick(struct disk_target *dt);
/* Serves chunk_dead from another member, with the same checks as for the leader's verdict. */
void dead_chunks_on_told(struct disk_target *dt, struct rpc_request *take_request);
/* Voids the first verdict on a part that is about to be built (E25). */
void dead_chunks_forget(struct disk_target *dt, const struct chunk_id *part);
/* How many of the shard's chunks with lost blocks the leader has called dead. */
uint64_t dead_chunks_among_lost(const struct disk_target *dt, const struct store_shard *at);
void dead_chunks_release(struct disk_target *dt);

/* ---- survey.c ---- */

/* Serve chunk_list and chunk_check, for an operator's tool. */
void survey_on_list(struct disk_target *dt, struct rpc_request *take_request);
void survey_on_contents(struct disk_target *dt, struct rpc_request *take_request);
void survey_on_check(struct disk_target *dt, struct rpc_request *take_request);
/* Answers a repair_read from a stray, which the core does not know. */
void survey_read_stray(struct pending *take_pending, const struct msg_repair_read *m);

#endif
