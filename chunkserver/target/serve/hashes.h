/* Compares the bytes of two copies of a chunk by SHA-256, without sending them. Equal CRCs prove
 * nothing (D59). A range is divided into *pieces* of equal size, and each gets one hash.
 *
 * A hash depends only on the bytes that a reader would get, so a hole equals written zeros. A piece
 * with a bad block has no hash, and equals no other. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_HASHES_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_HASHES_H

#include "chunkserver/target/serve/co.h"

enum { HASHED_BYTES_MAX = 1 << 20, HASHED_PIECES_MAX = 16 };

struct piece_hash {
    uint8_t bytes[SHA256_SIZE]; /* all zero = none */
};

/* The hashes of one copy. */
struct hashes {
    struct chunk_version version; /* zero if it does not vouch for the bytes */
    uint32_t chunk_length;
    bool is_strained; /* as in done_r */
    bool is_listed;   /* as in chunk_hashes_r; never set for this target's own copy */
    struct piece_hash pieces[HASHED_PIECES_MAX];
};

/* Hashes `count` blocks from block `first` on, as store_read has returned them. Blocks behind the
 * chunk's end are left out. Any thread. */
struct piece_hash hash_piece(const struct chunk_id *id, uint32_t first, uint32_t count,
                             const uint8_t *data, const uint32_t *crcs);
bool piece_hash_exists(const struct piece_hash *h);
/* False if either does not exist. */
bool piece_hashes_match(const struct piece_hash *a, const struct piece_hash *b);

/* Waits for the hashes of a target's copy, which may be this target's. -ERR_LOST_CHUNK if it has
 * none; else the errors of store_read and co_call. */
int co_hashes(struct co *co, uint32_t target, const struct msg_chunk_hashes *ask,
              struct hashes *ret_hashes);

/* Serves chunk_hashes. `is_listed` gives that field of the reply. */
void hashes_serve(struct co *co, struct rpc_request *take_request,
                  bool (*is_listed)(const struct disk_target *dt, const struct chunk_id *id));
/* Replies to a read with CHUNK_READ_HASHES, whose bytes `read` has. False, and nothing is done, for
 * any other request. */
bool hashes_reply_to_read(struct disk_target *dt, struct rpc_request *request,
                          const struct store_action *read);
/* CHAIN_WORK_RESYNC_COMPARE. */
void hashes_start_compare(struct disk_target *dt, const struct chain_work *item);

#endif
