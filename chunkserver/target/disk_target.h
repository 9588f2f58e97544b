/* One served target: its store, its part in the chains, and its heartbeats to the leader. daemon.c
 * makes one for each disk of a process, tests make several on one loop.
 *
 * Thread: everything on the loop's thread. Slow disk work runs on workers of its own pool. */
#ifndef CAIRN_CHUNKSERVER_TARGET_DISK_TARGET_H
#define CAIRN_CHUNKSERVER_TARGET_DISK_TARGET_H

#include <stdint.h>

#include "chunkserver/store/store.h"
#include "chunkserver/target/serve/config.h"
#include "common/base/err.h"
#include "common/net/loop.h"

enum disk_target_end {
    DISK_TARGET_STOPPED,   /* after disk_target_stop, or to restart: another may be created */
    DISK_TARGET_FAILED,    /* the disk has failed, and the leader was told if it could be reached */
    DISK_TARGET_REFUSED,   /* the metadata knows this disk under another number, or not at all */
    DISK_TARGET_MISFIT,    /* this release cannot run at the level of the cluster */
    DISK_TARGET_REMOVED,   /* the operator has removed it from the cluster */
    DISK_TARGET_SHUT_DOWN, /* the operator stops the whole cluster, so the process must stop */
};

/* Called once, on the loop. Must not destroy the target from inside. */
typedef void disk_target_end_fn(void *arg, enum disk_target_end end);

struct disk_target;

/* Opens the store, listens, begins to register. Errors with a text that says what to do:
 * -ERR_CONFIG, -ERR_WRONG_CLUSTER, -ERR_BUSY (directory locked), -ERR_ADDRESS_IN_USE, with keep_out
 * -ERR_NO_ENTRY for a directory without a label, ... Blocks on the disk, perhaps for minutes. */
int disk_target_create(struct loop *loop, const struct disk_target_config *config,
                       disk_target_end_fn *ended, void *arg, struct disk_target **ret_server,
                       struct err_text *why);

/* The same without blocking: the store is opened on a worker, then `opened` is called with what
 * disk_target_create would have returned. After an error it is to be given to disk_target_close. */
typedef void disk_target_opened_fn(void *arg, int status, const struct err_text *why);
struct disk_target *disk_target_begin(struct loop *loop, const struct disk_target_config *config,
                                      disk_target_opened_fn *opened, disk_target_end_fn *ended,
                                      void *arg);

/* Before `opened`: cuts a long recovery of the store short. `opened` then gets -ERR_CANCELLED,
 * unless the recovery has ended anyway. */
void disk_target_cancel_begin(struct disk_target *dt);

/* Takes no more requests, finishes what is under way (at most 2 s), says goodbye to the leader (at
 * most 1 s), then calls `ended`. */
void disk_target_stop(struct disk_target *dt);

/* Closes without blocking, and without a goodbye to the leader. Call it any time after `opened`,
 * but not from inside `opened` or `ended`. Releases the network at once, and closes the store on a
 * worker. Then frees the target and calls `closed` with the store's result. While the disk
 * hangs, `closed` is not called. */
typedef void disk_target_closed_fn(void *arg, int status);
void disk_target_close(struct disk_target *dt, disk_target_closed_fn *closed);

/* Closes the store clean; the error says that it is not. Blocks until the workers are done. */
int disk_target_destroy(struct disk_target *dt);

/* For tests: as kill -9; only the memory is given back. */
void disk_target_abandon(struct disk_target *dt);

/* Aborts if an invariant of the target does not hold; those of its core are chain_check's. For
 * tests, between two callbacks of the loop. */
void disk_target_assert(const struct disk_target *dt);

const char *disk_target_address(const struct disk_target *dt);
uint32_t disk_target_number(const struct disk_target *dt); /* 0 until registered */
bool disk_target_has_lease(const struct disk_target *dt);
/* A metaserver address that the target has learnt (rpc_leader_listed). Also NULL while not open. */
const char *disk_target_metaserver(const struct disk_target *dt, unsigned index);
struct store *disk_target_store(struct disk_target *dt);
const struct uuid *disk_target_uuid(const struct disk_target *dt); /* of the target */
/* The device number of the directory's file system. */
uint64_t disk_target_device(const struct disk_target *dt);
/* After it has ended: for the configuration of its next opening. */
uint64_t disk_target_incarnation_above(const struct disk_target *dt);

/* Makes the directory config->data, missing or empty, a new target of the cluster. Blocks.
 * -ERR_NOT_EMPTY_STATE when it is something else, a target for example. */
int disk_target_make(const struct disk_target_config *config, struct uuid *ret_target,
                     struct err_text *why);

#endif
