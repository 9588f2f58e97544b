/* One operation on one chunk: a write or change at the head of its chain, or a read from any
 * in-sync member. It is retried until it has a reply or its deadline has passed.
 *
 * A repeated write has the same (session, op), so it takes effect once. The error's retry class
 * decides where and when to retry:
 *   REFRESH, LATER  wait for a newer shard table, or a pause of 50 ms growing to 500 ms
 *   ELSEWHERE       reads: another in-sync member at once; writes: as REFRESH, the chain gets a new
 *                   head
 *   NEVER           final
 * A try has no time limit (B7). A write ends with its reply, the end of its connection, a newer
 * table or its deadline. A read goes to another member if its server is silent, or if it makes no
 * progress for 5 s. Progress on a slow link postpones the deadline (B21). A copy-on-write goes to
 * one reader, once (F1). On the client's loop. */
#ifndef CAIRN_CLIENT_CHUNK_CHUNK_IO_H
#define CAIRN_CLIENT_CHUNK_CHUNK_IO_H

#include "client/core/state.h"
#include "common/base/bytes.h"
#include "common/base/chunk.h"
#include "common/base/zone.h"

enum { CHUNK_IO_BYTES_MAX = 1 << 20 /* of one write or read */ };

enum chunk_io_kind { CHUNK_IO_WRITE = 1, CHUNK_IO_READ, CHUNK_IO_CHANGE, CHUNK_IO_COW };
enum chunk_io_state { CHUNK_IO_IDLE, CHUNK_IO_CALLING, CHUNK_IO_WAITING, CHUNK_IO_ENDED };

struct chunk_io;
struct crc_job;
struct table_wait;
/* Never from inside chunk_io_start. May free the memory of the operation. */
typedef void chunk_io_fn(struct chunk_io *io, int status);

/* Embedded in the caller's struct, zeroed; the fields of the first group are the caller's. */
struct chunk_io {
    struct client *c;
    enum chunk_io_kind kind;
    enum chunk_change_kind change; /* of CHANGE */
    uint64_t inode; /* of the file; the chunk of a clone or a snapshot has another one */
    struct chunk_id id;
    uint8_t layout;
    struct cold cold;        /* READ, COW: of a cold chunk */
    struct packed packed;    /* READ, COW: of a packed one. All else is as if it were not */
    uint32_t offset, length; /* READ: whole blocks */
    uint32_t unwanted;       /* READ: bytes at the end of the last block that the caller ignores */
    uint32_t flags;          /* WRITE: enum chunk_write_flags; READ: enum chunk_read_flags */
    /* READ: if the chunk may have cooled, a shard that is down gives -ERR_LOST_CHUNK */
    bool map_may_be_stale;
    bool outlives_session; /* as a read does. Only for a sync, which changes no bytes */
    struct net_slice slices[NET_SLICES_MAX];
    uint32_t reserve_first, reserve_end; /* blocks, with CHUNK_WRITE_RESERVE; none = release */
    unsigned slice_count;    /* WRITE: the bytes; references are the caller's until the end */
    uint32_t new_generation; /* COW: with the next, as in chunk_cow */
    bool keeps_damage, frees_source;
    unsigned turn; /* COW: chooses the reader */
    chunk_io_fn *done;
    void (*progress)(struct chunk_io *io); /* as rpc_progress_fn; may be NULL */
    uint64_t deadline_ms; /* of the enclosing call; 0 = the operation has its own */
    uint64_t since_epoch; /* of a sync: of the oldest write it is for. -ERR_FORGOTTEN when that may
                             have been lost since (P1) */

    /* READ, at the end: of the chunk. CHANGE: unless it is zero, the chunk must have it. */
    struct chunk_version version;
    uint32_t chunk_length;  /* READ, at the end */
    uint64_t version_epoch; /* WRITE, CHANGE, at the end: in which it took effect */
    uint64_t version_seq;   /* and its place among the chunk's changes */
    bool reserved;          /* with CHUNK_WRITE_RESERVE: surely on all servers of the chunk */
    uint32_t blocks;        /* and how many blocks of the chunk have data since; not of a sync */
    /* READ, at the end: verified bytes [0, data_size) of `data`, the caller's reference now; less
     * than asked = the rest was never written (a copy that has lost it is -ERR_LOST_CHUNK). NULL
     * when there are none. With CHUNK_READ_CRCS the stored CRC of each block in their place, a
     * little-endian u32. With CHUNK_READ_HASHES a struct span_hashes, which is never
     * NULL. */
    struct buf *data;
    uint32_t data_size;

    enum chunk_io_state state;
    struct list node;             /* in chunk_peers.calling */
    uint64_t began_us, called_ms; /* the operation; its present try */
    uint64_t moved_ms;            /* when that try last made progress */
    struct bytes crcs;            /* WRITE */
    uint64_t session, op;
    uint64_t pause_ms;
    uint64_t rpc_id;
    uint64_t table_version;       /* that the present try is made with */
    uint64_t epoch, forgot_epoch; /* of the chain in that table */
    uint64_t first_epoch;         /* of the chain at the first try */
    uint32_t target;              /* asked now */
    uint32_t known_length;        /* chunk_map_length when it was */
    struct table_wait *wait;
    struct crc_job *crc_job;    /* NULL unless a worker computes or checks the CRCs */
    struct net_slice unchecked; /* READ: the bytes of a reply, until they have passed their CRCs */
    int last_status;
    unsigned tries;
    unsigned bad_count, lost_count; /* members that sent a bad block; that do not have the chunk */
    uint32_t bad[COPIES_MAX], lost[COPIES_MAX];
};

/* Fills in the rest and begins. */
void chunk_io_start(struct chunk_io *io);
/* `done` will not come; the request may have been carried out. Harmless when ended or not begun. */
void chunk_io_cancel(struct chunk_io *io);

/* The target gives no sign of life: reads go to others. */
void chunk_io_silent(struct client *c, uint32_t target);
/* Ends the changes of the session `reverted` with -ERR_IO, before they are sent. */
void chunk_io_drop_reverted(struct client *c);
/* Timer of chunk_peers; arg = the client. */
void chunk_io_look(void *arg);

/* ---- chunk_crc.c: checksums of requests and replies ---- */

/* One little-endian u32 for each block that `slices`, lying at `offset` of the chunk, touch. */
void chunk_crc_of_slices(const struct chunk_id *id, uint32_t offset, const struct net_slice *slices,
                         unsigned slice_count, struct bytes *ret_crcs);
/* Checks a reply of `size` bytes that starts at block `first_block`. Blocks with CRC 0 become
 * zeros. Returns 0, -ERR_PROTOCOL (too few CRCs), or -ERR_CORRUPT with the first bad block. */
int chunk_crc_check(const struct chunk_id *id, uint32_t first_block, uint8_t *data, uint32_t size,
                    struct slice crcs, uint32_t *ret_block);

/* The same two on a worker. `done` gets what chunk_crc_check returns, and 0 after a write's CRCs
 * are in io->crcs. */
typedef void chunk_crc_fn(struct chunk_io *io, int status, uint32_t bad_block);
void chunk_crc_start_write(struct chunk_io *io, chunk_crc_fn *done);
/* Checks io->unchecked. `crcs` is copied. */
void chunk_crc_start_read(struct chunk_io *io, struct slice crcs, chunk_crc_fn *done);
/* True if a write is large, or if an earlier write to its chunk still waits for its CRCs. */
bool chunk_crc_needs_job(const struct chunk_io *io);
/* `done` will not come, and no worker uses the bytes any more. Harmless without a job. */
void chunk_crc_cancel(struct chunk_io *io);

/* ---- chunk_peer.c: connections to chunkservers, and which replica to read from ---- */

struct chunk_peer {
    struct client *c;
    uint32_t target;
    char *address;
    struct rpc_peer *rpc;
    uint64_t flying_bytes;   /* of requests under way: its load */
    uint64_t avoid_until_ms; /* it failed a moment ago */
    uint64_t check;          /* that admits changes to its present connection (client/revert.c) */
};

struct chunk_peers {
    struct map map;            /* target id -> struct chunk_peer */
    struct list calling;       /* struct chunk_io under way, the oldest first */
    struct loop_timer timer;   /* while there are any */
    uint64_t next_op;          /* with the session, it identifies a write */
    char zone[ZONE_NAME_SIZE]; /* of this machine; "" = none */
    struct list summing;       /* struct chunk_io: writes that wait for their CRCs */
};

void chunk_peers_create(struct client *c); /* sets c->peers */
void chunk_peers_destroy(struct client *c);
/* Frees the idle connections to targets that have left the table. */
void chunk_peers_drop_removed(struct client *c);
/* Admits changes to the connections that came up before this check was sent. */
void chunk_peers_admit(struct client *c, uint64_t check);
/* NULL when the table does not know the target. */
struct chunk_peer *chunk_peer_get(struct client *c, uint32_t target);
/* NULL when there is no connection object for it. */
struct chunk_peer *chunk_peer_find(struct client *c, uint32_t target);
/* Any member of a cold shard can read its chunks. The first reader is the one that has the bytes,
 * and needs no other; a few more follow. */
struct chain_view chunk_peer_cold_readers(const struct chunk_io *io, uint32_t shard);
/* True if all readable replicas were asked and none has good data. */
bool chunk_peer_is_none_left(const struct chunk_io *io, const struct chain_view *chain);
/* A member to read from that is none of the excluded ones; 0 = none is left. The choice is stable
 * per MiB of a file, for the servers' page caches, unless the load differs by several requests. */
uint32_t chunk_peer_choose(struct client *c, const uint32_t *members, unsigned count,
                           const struct chunk_io *io);
/* ---- chunk_packed.c: what the requests name. For a chunk that is not packed, it is all as in `io`
 * ---- */

struct chunk_id chunk_io_stored(const struct chunk_io *io);
/* These two give the range of a read. It never reaches into another member (E32). */
uint32_t chunk_io_offset(const struct chunk_io *io);
uint32_t chunk_io_size(const struct chunk_io *io);
/* The chunk's length, if the stored one has `stored` bytes. */
uint32_t chunk_io_length_in(const struct chunk_io *io, uint32_t stored);

#endif
