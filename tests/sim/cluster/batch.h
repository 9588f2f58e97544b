/* For drills: a batch has enough small files in cairn:/d for several shards. The first mount writes
 * them. The second reads them, and gives up after 4 s. Each function fails the seed, or returns. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_BATCH_H
#define CAIRN_TESTS_SIM_CLUSTER_BATCH_H

#include "tests/sim/cluster/drill.h"

#define HEALING_US (30 * SECOND)
enum { BATCH_FILES = 6, BATCH_FILES_MAX = 24 };

struct batch {
    unsigned count;
    struct sample files[BATCH_FILES_MAX];
};

/* Before all else. It also has a dead disk replaced after 4 s. */
void batch_prepare_site(void);

struct batch batch_create(void);
struct batch batch_create_of(unsigned count, uint64_t size); /* 0 = sizes by lot */
/* In place, so the chunks stay and get new versions. */
void batch_rewrite(struct batch *b);
/* Removes the files, also from the trash. */
void batch_purge(const struct batch *b);
unsigned batch_replica_count(const struct batch *b); /* on all disks */

/* Reads all files. Errors may last for HEALING_US, but no byte may be wrong. */
void batch_check(const struct batch *b);
/* No file can be read. */
void batch_expect_errors(const struct batch *b);
/* One of the two. */
void batch_check_if(bool has_good_replica, const struct batch *b);

/* Soon all slots are in sync. */
void expect_healing(void);
/* The disks have whole and equal replicas of the files of all batches, and no other chunk. */
void batch_judge_disks(void);

/* Copies a directory of this server to the operator's host, and back. Each server has one copy. */
void directory_save(unsigned server, const char *path);
void directory_put_back(unsigned server, const char *path);
const char *directory_copy_of(unsigned server); /* the path; valid until the next call */

#endif
