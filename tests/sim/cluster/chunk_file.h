/* Reads chunk files from the world's disks, as the store writes them. A file that is missing or has
 * no header fails the seed. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_CHUNK_FILE_H
#define CAIRN_TESTS_SIM_CLUSTER_CHUNK_FILE_H

#include "common/base/chunk.h"
#include "tests/sim/cluster/site.h"

struct chunk_file {
    struct host *host;
    char path[TEXT_SIZE];
};

struct chunk_version chunk_file_version(const struct chunk_file *f);
/* Changes only the header. Its server must be stopped. */
void chunk_file_raise_version(const struct chunk_file *f, uint64_t by);
/* Fails the seed unless both have the same version, length, holes and bytes. */
void chunk_file_compare(const struct chunk_file *a, const struct chunk_file *b);

/* True if both have the same version, and a block of the range matches its CRC in each, but has
 * other bytes. False if a file is missing, or has no header. */
bool chunk_files_differ(const struct chunk_file *a, const struct chunk_file *b,
                        const struct chunk_id *id, uint32_t offset, uint32_t length);

#endif
