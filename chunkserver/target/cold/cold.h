/* How a target keeps and serves the parts of cold chunks (docs/internals/cold.md). The core never
 * sees them: a part is written once, whole, and is on the disk before it has a name. On the
 * target's loop, unless a comment says otherwise. */
#ifndef CAIRN_CHUNKSERVER_TARGET_COLD_COLD_H
#define CAIRN_CHUNKSERVER_TARGET_COLD_COLD_H

#include "chunkserver/code/code.h"
#include "chunkserver/code/group.h"
#include "chunkserver/target/serve/co.h"
#include "common/base/bucket.h"

struct parts {
    struct awaited_part *awaited; /* by backfills_repair; NULL = none is */
    struct map backfills;         /* layout, shard -> struct backfill */
    uint64_t table_version;       /* that the backfills were last compared with */
    unsigned passes, part_builds; /* of the backfills, under way */
    struct bucket bucket;         /* limits the backfills */
    struct map making;            /* part id -> struct part_build */
    uint64_t making_bytes;
    uint64_t backfilled_bytes, backfilled_count; /* since the start */
};

static inline uint32_t cold_shard_number(const struct disk_target *dt, const struct chunk_id *id)
{
    return ring_shard_of_chunk(id->inode, id->index, dt->table.shard_count);
}

/* ---- load.c: the parts on this disk ---- */

/* Reads and verifies blocks of a part, uncompressed. They are all in its head, or all behind it.
 * -ERR_LOST_CHUNK: it is not here in this version, or has no header. Blocks on the disk. */
int part_load(struct store *store, const struct cold *cold, const struct part_blocks *into);
/* What the result of part_load calls for. A reader may name any version, so its miss proves no
 * damage (E17). A known loss calls for nothing. Blocks on the disk. */
enum part_need { PART_FINE, PART_MISSED, PART_UNVERIFIED };
enum part_need part_need_of(struct store *store, const struct cold *cold,
                            const struct part_blocks *loaded, int status);
/* Serves part_read. */
void parts_on_read(struct disk_target *dt, struct rpc_request *take_request);

/* ---- fetch.c: a window of one part, from wherever it can be had ---- */

struct fetched {
    struct buf *data; /* borrowed; a bad block has any bytes */
    bool good[WINDOW_BLOCKS];
    uint32_t bad_count;
    uint32_t gained;  /* good blocks that this disk has not got */
    bool has_any;     /* some target has a part of the chunk */
    bool has_silent;  /* a member that is up has not answered */
    unsigned lacking; /* members in sync that have no part of it */
    bool has_suspect; /* the source of a move has sent a block that fails its CRC: */
    uint32_t suspect; /* that block of the source */
};

/* Called once, never from fetch_start. An error is -ERR_CLOSED, or that of window_solve. */
typedef void fetch_fn(void *arg, int status, struct fetched *result);

struct fetch_order {
    struct chunk_id id;
    struct cold cold;
    unsigned part;
    uint32_t first, count; /* blocks of the part, as for part_load */
    /* Not 0: the only source is the replica on this target, in this version. Not for the head. */
    uint32_t replica;
    struct chunk_version version;
    struct chunk_id
        source_id;      /* with `replica`: the chunk that has the bytes, at the same offsets */
    struct cold source; /* with `replica`: that has these parts in place of replicas */
    bool avoids_holder; /* the part's own member is asked last */
    bool needs_all;     /* of a repair: also a silent disk that is no member sets has_silent */
    bool is_repair;     /* background work; after the members it asks all disks, for strays (E8) */
    fetch_fn *done;
    rpc_progress_fn *progress; /* a slow source makes progress; may be NULL */
    void *arg;
};

void fetch_start(struct disk_target *dt, const struct fetch_order *order);

/* ---- read.c: a cold chunk as a reader sees it ---- */

enum cold_reach {
    COLD_MEMBERS,
    COLD_HOLDER_LAST, /* the member that has the first block has just failed */
    COLD_ALL_DISKS,   /* E8: strays too, since the caller will make a loss final */
};
/* Reads as co_read reads a replica; m->shard and m->session are ignored. -ERR_UNAVAILABLE: an
 * absent member may have what is missing. With -ERR_CORRUPT and -ERR_LOST_CHUNK there may be a
 * result, too: its lost blocks do not match their CRCs. */
int cold_read(struct co *co, const struct msg_cold_read *m, enum cold_reach reach,
              struct co_read *got);
/* Serves cold_read. */
void cold_on_read(struct disk_target *dt, struct rpc_request *take_request);
/* Does a chunk_check of a cold chunk. Fills in `*reply` but for its field `bad`, and marks the bad
 * blocks in `*bad`. Both are zero at first. */
int cold_check_chunk(struct co *co, const struct msg_chunk_check *m,
                     struct msg_chunk_check_r *reply, struct block_map *bad);

/* ---- part_build.c: makes one part on this disk ---- */

struct made {
    struct cold cold;
    bool has_lost;                       /* it lacks blocks that no disk has */
    uint64_t bytes;                      /* written; 0 if a repair has found the part good */
    uint32_t gained_blocks, lost_blocks; /* of a repair */
};

struct part_build_order {
    struct chunk_id id;
    struct cold cold;
    unsigned part;
    /* Not 0: the part is made from the replica on this target. `cold` then has only its layouts,
     * and the length that the replica must have. */
    uint32_t replica;
    /* With `replica`: the chunk is cold, and is read from these parts instead. `replica` is then a
     * member to ask for those that are down. */
    struct cold source;
    struct chunk_id source_id; /* with `replica`: as in fetch_order */
    uint32_t packed_length;    /* not 0: the source is a single, of which so many bytes are kept */
    uint64_t member_seq;       /* with that: as in rec_member */
    struct chunk_id member;    /* the label, if `id` is a single */
    bool compresses;
    uint8_t may_use_reserve; /* as in rec_copy_task */
    bool keeps_losses;       /* blocks that no disk has are stored as lost */
    struct bucket *bucket;   /* limits the rate */
};

/* 0: the part is on the disk. Sets `*made` also after an error: -ERR_LOST_CHUNK, the sources lack
 * bytes; -ERR_UNAVAILABLE, one has not answered; -ERR_BUSY, this part is being made or deleted;
 * -ERR_NO_SPACE; those of the store, and of co_status. */
int part_build(struct co *co, const struct part_build_order *order, struct made *made);

/* ---- backfill.c: this target has a good part of each chunk of its cold shards ---- */

void parts_create(struct disk_target *dt);  /* sets dt->parts */
void parts_destroy(struct disk_target *dt); /* after the coroutines have ended */
void backfills_tick(struct disk_target *dt);
/* Bytes a second that the backfills may write; 0 = no limit. */
void backfills_set_rate(struct disk_target *dt, uint64_t rate);
/* Has the part made soon, if this target shall have it. One that is unverified is read first. */
void backfills_tell(struct disk_target *dt, uint8_t layout, const struct chunk_id *part,
                    enum part_need need);
/* Tells of an unverified part, and waits until its backfill has made it, perhaps with losses. Only
 * one caller may wait at a time. -ERR_TIMEOUT after `patience_ms`; those of co_status. */
int backfills_repair(struct co *co, uint8_t layout, const struct chunk_id *part,
                     uint64_t patience_ms, struct made *ret_made);
/* Says whether this target needs the strays of a cold shard. `has_missed`: the store has just found
 * parts of it missing. -ERR_NOT_SYNCED: it does not know yet. */
int backfills_judge_offer(struct disk_target *dt, const struct msg_stray_offer *m, bool has_missed,
                          bool *ret_is_needed);

#endif
