/* Compares one file with what its targets hold now, and finds the bytes that no copy has. Clients
 * may write, truncate, move or delete the file meanwhile. One thread. */
#ifndef CAIRN_ADMIN_CHECK_EXAMINE_H
#define CAIRN_ADMIN_CHECK_EXAMINE_H

#include "admin/check/disks.h"

struct copy_report {
    uint32_t target;
    enum copy_presence presence;
    struct chunk_version version;
    uint32_t length;
    bool has_lost;
    bool differs;         /* from another replica, as its scrub has found */
    struct block_map bad; /* empty unless some copy of the chunk gave a reason to read all blocks */
};

struct chunk_report {
    struct chunk_id id;
    struct packed packed;         /* if it is; `id` is then its bundle */
    struct cold cold;             /* if it is; `layout` is then that of its parts */
    const char *parts[SLOTS_MAX]; /* their conditions, by slot */
    uint8_t layout;
    uint32_t shard;
    uint64_t offset;     /* where it begins in its file */
    uint32_t length;     /* as the metadata has it */
    uint32_t part;       /* bytes of the file in this chunk */
    unsigned copy_count; /* in sync; 0 = not checked, because they do not answer */
    struct copy_report copy[CHAIN_VIEW_MAX];
    bool differs; /* the copies contradict each other, which only a defect can cause */
};

struct file_report {
    uint64_t inode, size;
    int64_t mtime_ns;
    uint64_t lost_bytes;
    uint64_t first_lost;    /* offset; `size` without a loss */
    uint64_t good_size;     /* every byte from here to the end is lost; `size` if the last is not */
    bool ends_in_bad_block; /* good_size lies inside a chunk, and a block there fails its check */
    bool may_return;        /* an absent server or a running repair may bring the bytes back */
    bool is_unchecked;      /* some chunk could not be checked */
    bool differs;           /* the copies of some chunk contradict each other */
    bool has_loss_behind;   /* a chunk has a lost block behind the file's end */
    uint64_t run_begin, run_end; /* private: the lost end of the last chunk with a loss */
};

/* Called for each chunk in order. NULL: the file has changed, and the check starts again. */
typedef void chunk_report_fn(void *arg, const struct chunk_report *chunk);
struct examine_options {
    bool waits; /* for a while, until may_return is false */
    chunk_report_fn *each;
    void *arg;
    struct map *bundles; /* NULL; or it keeps reports, so that each is read once. Free the values */
};
/* Checks each chunk on all in-sync copies. -ERR_NO_ENTRY: the file is gone. Other errors are those
 * of the leader, or -ERR_PERMISSION. */
int examine_file(struct disks *d, uint64_t inode, const struct examine_options *options,
                 struct file_report *ret_report);

/* Adds the next chunk. Begin with `size`, and first_lost and good_size equal to it. `is_settled`:
 * no copy of the chunk can get better. */
void file_report_add(struct file_report *f, const struct chunk_report *c, bool is_settled);
/* Why the file must not be cut to good_size. NULL: that removes all lost bytes and no others, and
 * they are lost permanently. */
const char *file_cut_obstacle(const struct file_report *f);

/* Sends chunk_check to copy->target, and fills in the rest. Errors are those of disks_ask. */
int copy_ask(struct disks *d, const struct msg_chunk_check *m, struct copy_report *copy);
/* "good", "missing", "unusable", "short" or "bad blocks". */
const char *copy_condition(const struct chunk_report *chunk, const struct copy_report *copy);

#endif
