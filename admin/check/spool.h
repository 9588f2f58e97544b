/* A dump of the metadata, kept in temporary files: the leader holds its snapshot only while the
 * dump is fetched, and the tool needs little memory for many files. One thread. */
#ifndef CAIRN_ADMIN_CHECK_SPOOL_H
#define CAIRN_ADMIN_CHECK_SPOOL_H

#include <stdio.h>

#include "admin/check/disks.h"

/* A chunk that a file has, now or in a snapshot. Many files can name one chunk. For a packed one it
 * is the bundle, up to the end of the member. */
struct named_chunk {
    struct chunk_id id;
    uint64_t file;
    uint32_t length; /* that its copies need; UINT32_MAX if no copy can have all its bytes */
    uint16_t shard;
    uint8_t layout;
};

struct spool {
    uint64_t file_count;        /* regular ones, with those in the trash */
    struct named_chunk *chunks; /* mapped; ordered by copies, shard and id */
    size_t chunk_count;
    FILE *names; /* private */
};

/* Uses $TMPDIR, or /var/tmp. The caller calls spool_release, also after an error. */
int spool_fetch(struct disks *d, struct spool *s);
void spool_release(struct spool *s);

/* Calls `each` for every name of the inodes that are keys of `wanted`. The path is that of the
 * moment of the dump, and is borrowed. Holds the names of all directories in memory meanwhile. */
typedef void spool_path_fn(void *arg, void *value, const char *path, bool is_removed);
int spool_paths(struct spool *s, const struct map *wanted, spool_path_fn *each, void *arg,
                struct err_text *why);

#endif
