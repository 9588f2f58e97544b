/* An open directory: the last batch of entries, so that the kernel's small readdirs cost one rpc
 * for thousands of entries. Pure.
 *
 * Offsets: 0 is the start, 1 behind ".", 2 behind "..", cookie + 2 behind an entry. The server's
 * cookies are stable while entries come and go, so a stream can go on from any of them. */
#ifndef CAIRN_FUSE_OPS_DIRECTORY_H
#define CAIRN_FUSE_OPS_DIRECTORY_H

#include <sys/types.h>

#include "common/base/bytes.h"
#include "client/api/client.h"

enum { DIRECTORY_BATCH_BYTES = 128 << 10, DIRECTORY_BATCH_MS = 1000, DIRECTORY_DOTS = 2 };
/* A program lists about so many entries and calls stat for them before their attributes expire. */
enum { DIRECTORY_FULL_ENTRIES = 8000 };

struct directory {
    struct list node; /* in the mount's directories */
    uint64_t number;  /* by which the kernel names it, also to a successor */
    uint64_t inode;
    uint64_t batch_after;  /* the cookie behind which the batch begins */
    uint64_t batch_end_ms; /* the batch may be used until then */
    uint64_t name_changes; /* client_name_changes when it was asked for */
    uint64_t losses_told;  /* for client_has_lost */
    pid_t opened_by;       /* a thread, */
    uint32_t uid;          /* and its user */
    bool is_writable;      /* TRASH_XATTR_WRITABLE was set */
    bool batch_is_last;    /* no entry follows */
    unsigned full_count;   /* entries given with attributes since the start or the last lookup */
    unsigned count;
    struct client_dirent *entries; /* the entries' names point into `names` */
    struct bytes names;
    struct loop_timer expiry; /* frees the batch at its end */
};

void directory_release(struct directory *d);
/* Copies a batch that was asked for with cookie `after`. */
void directory_put(struct directory *d, uint64_t after, const struct client_dirent *entries,
                   unsigned count, bool is_last, uint64_t end_ms);
/* The index in the batch to go on with behind `cookie`; false when the batch does not know it and
 * another one must be fetched. *ret_index may be d->count: the directory ends there. */
bool directory_find(const struct directory *d, uint64_t cookie, uint64_t now_ms,
                    unsigned *ret_index);

#endif
