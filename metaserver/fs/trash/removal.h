/* A removal: all names that one command has put into the trash (docs/internals/trash.md). Its
 * REMOVALS row outlives them for a while if they are purged. On the thread of the view; errors are
 * those of the store. */
#ifndef CAIRN_METASERVER_FS_TRASH_REMOVAL_H
#define CAIRN_METASERVER_FS_TRASH_REMOVAL_H

#include "metaserver/fs/state.h"

enum {
    /* An emptied removal is remembered until the cluster has removed so many further names. That
     * takes seconds at least, and the ring with its rows about 15 MB at most. */
    REMOVAL_RING_SLOTS = 65536,
    REMOVAL_SLOT_SIZE = 20,
};

/* What a request says of its command. The uid is part of a removal's key, so that no user can add
 * to another's. */
struct remover {
    uint32_t uid;
    uint64_t removal;     /* 0 = unknown: there is no REMOVALS row */
    struct slice program; /* borrowed; any bytes */
    bool replaces;        /* the request is a rename */
};

struct removal {
    uint64_t names; /* TRASH rows */
    uint64_t gone;  /* TRASH rows that have left the trash without a restore */
    char program[REMOVAL_PROGRAM_MAX + 1], host[REMOVAL_HOST_MAX + 1];
};

int removal_unpack(struct slice value, struct removal *ret); /* -ERR_CORRUPT */
/* All zero if there is none. */
struct removal removal_get(struct fs_view *v, uint64_t id, uint32_t uid);
void removal_add_name(struct op *o, const struct remover *by);
struct trash_row;
void removal_drop_name(struct fs *fs, const struct trash_row *row, bool is_restored);

#endif
