/* One served target: its store, its part in the chains, and its heartbeats to the leader. daemon.c
 * makes one for each disk of a process, tests make several on one loop.
 *
 * Thread: everything on the loop's thread. Slow disk work runs on workers of its own pool. */
#ifndef CAIRN_CHUNKSERVER_TARGET_CHUNKSERVER_H
#define CAIRN_CHUNKSERVER_TARGET_CHUNKSERVER_H

#include <stdbool.h>
#include <stdint.h>

#include "chunkserver/store/store.h"
#include "chunkserver/target/serve/config.h"
#include "common/base/err.h"
#include "common/net/loop.h"

enum chunkserver_end {
    CHUNKSERVER_STOPPED, /* after chunkserver_stop, or to restart: another may be created */
    CHUNKSERVER_FAILED,  /* the disk has failed, and the leader was told if it could be reached */
    CHUNKSERVER_REFUSED, /* the metadata knows this disk under another number, or not at all */
    CHUNKSERVER_REMOVED, /* the operator has removed it from the cluster */
};

/* Called once, on the loop. Must not destroy the chunkserver from inside. */
typedef void chunkserver_end_fn(void *arg, enum chunkserver_end end);

struct chunkserver;

/* Opens the store, listens, begins to register. Errors with a text that says what to do:
 * -ERR_CONFIG, -ERR_WRONG_CLUSTER, -ERR_BUSY (directory locked), -ERR_ADDRESS_IN_USE, with keep_out
 * -ERR_NO_ENTRY for a directory without a label, ... Blocks on the disk, perhaps for minutes. */
int chunkserver_create(struct loop *loop, const struct chunkserver_config *config,
                       chunkserver_end_fn *ended, void *arg, struct chunkserver **ret_server,
                       struct err_text *why);

/* The same without blocking: the store is opened on a worker, then `opened` is called with what
 * chunkserver_create would have returned. After an error it is to be given to chunkserver_close. */
typedef void chunkserver_opened_fn(void *arg, int status, const struct err_text *why);
struct chunkserver *chunkserver_begin(struct loop *loop, const struct chunkserver_config *config,
                                      chunkserver_opened_fn *opened, chunkserver_end_fn *ended,
                                      void *arg);

/* Takes no more requests, finishes what is under way (at most 2 s), says goodbye to the leader (at
 * most 1 s), then calls `ended`. */
void chunkserver_stop(struct chunkserver *cs);

/* Closes without blocking, and without a goodbye to the leader. Call it any time after `opened`,
 * but not from inside `opened` or `ended`. Releases the network at once, and closes the store on a
 * worker. Then frees the chunkserver and calls `closed` with the store's result. While the disk
 * hangs, `closed` is not called. */
typedef void chunkserver_closed_fn(void *arg, int status);
void chunkserver_close(struct chunkserver *cs, chunkserver_closed_fn *closed);

/* Closes the store clean; the error says that it is not. Blocks until the workers are done. */
int chunkserver_destroy(struct chunkserver *cs);

/* For tests: as kill -9; only the memory is given back. */
void chunkserver_abandon(struct chunkserver *cs);

/* Aborts if an invariant of the target does not hold; those of its core are chain_check's. For
 * tests, between two callbacks of the loop. */
void chunkserver_assert(const struct chunkserver *cs);

const char *chunkserver_address(const struct chunkserver *cs);
uint32_t chunkserver_target(const struct chunkserver *cs); /* 0 until registered */
bool chunkserver_has_lease(const struct chunkserver *cs);
/* A metaserver address that the target has learnt (rpc_leader_listed). Also NULL while not open. */
const char *chunkserver_metaserver(const struct chunkserver *cs, unsigned index);
struct store *chunkserver_store(struct chunkserver *cs);
const struct uuid *chunkserver_uuid(const struct chunkserver *cs); /* of the target */
/* The device number of the directory's file system. */
uint64_t chunkserver_device(const struct chunkserver *cs);

/* Makes the directory config->data, missing or empty, a new target of the cluster. Blocks.
 * -ERR_NOT_EMPTY_STATE when it is something else, a target for example. */
int chunkserver_make_target(const struct chunkserver_config *config, struct uuid *ret_target,
                            struct err_text *why);

#endif
