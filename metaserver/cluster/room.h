/* The room of a cluster: how much more fits, under the rule of placement. `df`, `cairn status`, the
 * page, fallocate and a change of replicas all take it from here (docs/internals/placement.md,
 * "Room"). Pure; one thread at a time. */
#ifndef CAIRN_METASERVER_CLUSTER_ROOM_H
#define CAIRN_METASERVER_CLUSTER_ROOM_H

#include "metaserver/cluster/plan.h"

/* What will be freed when space is short, and so counts as free. With all copies. */
struct room_trash {
    uint64_t bytes, files;
};

struct room {
    bool is_unknown;                /* disks are down, and all else is 0; room_of never sets it */
    bool lacks_figures;             /* is_unknown may differ between the layouts of the class */
    uint64_t bytes[COPIES_MAX + 1]; /* of files with so many copies */
    /* The rest is for the `layout` of the call. */
    uint64_t files;      /* with contents; each copy needs an inode */
    uint64_t used_bytes; /* by chunks, for one copy */
    /* Raw bytes that no file can ever use, because their server, rack or zone has too large a part
     * of all. The two targets are 0 if there are none. */
    uint64_t unusable_bytes;
    uint32_t largest;  /* a target of the largest server with such bytes */
    uint32_t smallest; /* a target of the smallest server on which a further disk would help */
};

/* Counts the targets of the layout's class for which the view has figures, also if they are down.
 * What a drained one still has must fit, too. Its time grows with the targets, and not with the
 * stable shards. */
struct room room_of(const struct cluster_view *view, unsigned layout, struct room_trash trash);

#endif
