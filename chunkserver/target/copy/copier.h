/* A copier copies one chunk, which is in sync here, into a new chunk. Replica changes
 * (copy_tasks.c) and copy-on-write (cow.c) use it. All calls are made on the loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_COPY_COPIER_H
#define CAIRN_CHUNKSERVER_TARGET_COPY_COPIER_H

#include "chunkserver/target/copy/copy.h"

enum { COPIER_PIECE_SIZE = 1 << 20 }; /* a copier holds one piece in memory */

struct copier;

/* Status 0: all replicas of the new chunk are synced. `bytes` were written. It is called once, from
 * a timer, unless the target closes first. It must destroy the copier. */
typedef void copier_done_fn(void *arg, int status, uint64_t bytes);

struct copier_order {
    struct chunk_id id, new_id;
    uint8_t layout, new_layout; /* their tables */
    struct cold cold;           /* if the old chunk is cold: any target can copy it then */
    uint32_t length;            /* at most so many bytes are copied; up to CHUNK_SIZE */
    uint32_t known_length;      /* a shorter copy has lost its end; up to `length` */
    bool keeps_damage;          /* losses are copied, if no server can undo them */
    bool is_cow;                /* a client gets the error */
    struct bucket *bucket;      /* limits the rate; borrowed until the end. NULL = no limit */
    copier_done_fn *done;
    void *arg;
};

/* Starts a copy. Its errors:
 *   -ERR_LOST_CHUNK   the old chunk is missing or short here, or has a lost block. With
 *                     `keeps_damage`: another member has more of it
 *   -ERR_CORRUPT      it has a bad block or header here; the repair has started
 *   -ERR_UNAVAILABLE  an absent server may have what is lost; or a copy-on-write's chain has failed
 * and those of a read or a write. */
struct copier *copier_create(struct disk_target *dt, const struct copier_order *order);
/* Only from `done`, or after the workers of a closing target have ended. */
void copier_destroy(struct copier *take_copier);
/* The copier sends nothing more. It ends with the error `status`, unless it has ended already. */
void copier_cancel(struct copier *c, int status);
/* Call it after the bucket was refilled, and not from inside a step of the core. */
void copier_resume(struct copier *c);

#endif
