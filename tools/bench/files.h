/* The end-to-end part of `cairn bench`: files through the client library, as `cairn cp` uses it.
 * They have no names, so the cluster removes them even if the tool is killed. One thread. */
#ifndef CAIRN_TOOLS_BENCH_FILES_H
#define CAIRN_TOOLS_BENCH_FILES_H

#include "client/api/blocking.h"

enum { BENCH_SMALL_BYTES = 4096, BENCH_SMALL_AT_ONCE = 16 };

struct file_figures {
    uint64_t large_bytes;
    uint64_t write_rate, read_rate;  /* bytes a second; the write includes its fsync */
    uint64_t small_per_s;            /* files that were created, written and synced */
    uint32_t fsync_us, fsync_p99_us; /* of an overwrite of one block */
};

/* Runs each of the four measurements for about `ms`, with the layout of the directory `dir`. Takes
 * a quarter of the free space at most. Returns 0, or the first error of the client. */
int bench_files(struct blocking_client *b, uint64_t dir, uint32_t ms, struct file_figures *ret);

#endif
