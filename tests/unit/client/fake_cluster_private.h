/* Between the parts of the fake cluster. */
#ifndef CAIRN_TESTS_FAKE_CLUSTER_PRIVATE_H
#define CAIRN_TESTS_FAKE_CLUSTER_PRIVATE_H

#include "tests/unit/client/fake_cluster.h"

void fake_cluster_serve_meta(struct fake_cluster *k);
/* The file's attributes say what its slots do. */
void fake_cluster_count_blocks(struct fake_cluster *k, uint64_t inode);
bool fake_cluster_is_writing(const struct fake_cluster *k, uint64_t inode);
/* Refuses the request, and returns true, if its session has ended. */
bool fake_cluster_fence(const struct fake_cluster *k, struct rpc_request *req, uint64_t session);
/* The chunk of a slot; NULL if it does not exist. */
const struct fake_chunk *fake_cluster_chunk(struct fake_cluster *k, uint64_t inode,
                                            const struct rec_chunk_slot *slot);

/* ---- fake_cluster_disk.c ---- */

void fake_chunk_init(struct fake_chunk *c, const struct chunk_id *id, uint8_t copies);
/* Leaves a free entry. */
void fake_chunk_release(struct fake_chunk *c);
/* These bytes have changed in memory. */
void fake_chunk_touch(struct fake_chunk *c, uint32_t offset, uint32_t size);
void fake_chunk_sync(struct fake_chunk *c);
void fake_chunk_lose_power(struct fake_chunk *c, enum fake_loss loss, struct prng *prng);

#endif
