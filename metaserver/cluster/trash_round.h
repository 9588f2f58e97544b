/* Which entries of the trash yield in one round (docs/internals/trash.md, "Space"). Pure; one
 * thread.
 *
 * The caller names the shortages, and then walks the trash twice, oldest entry first: to tally, and
 * to choose. Only entries go that help a shortage. The largest exports are cut down to one common
 * share, and so are the largest accounts within each: max-min fairness (Bertsekas and Gallager,
 * Data Networks, 1992, section 6.5.2). */
#ifndef CAIRN_METASERVER_CLUSTER_TRASH_ROUND_H
#define CAIRN_METASERVER_CLUSTER_TRASH_ROUND_H

#include "common/base/map.h"
#include "common/wire/types.h"

enum { TRASH_NAMES_MAX = 10000000 }; /* about 3 GB of metadata */

/* A target that is up. */
struct trash_disk {
    uint32_t target;
    struct wire_figures figures;
    bool has_refused; /* a write or a reservation, whatever the figures say */
};

/* T19: a metaserver refuses new files until its disk has `wanted_bytes` free; 0 = none does. A
 * target with less may be on that disk. It then counts as refusing, with that reserve. One that
 * does refuse keeps its own, because less trash may help its writers. */
void trash_disk_spare_meta(struct trash_disk *disk, uint64_t wanted_bytes);

/* What an entry takes on one target. */
struct trash_cost {
    uint32_t target;
    double bytes, chunks;
};

struct trash_candidate {
    uint64_t account;               /* as in struct fs_trashed */
    const struct trash_cost *costs; /* borrowed; a target may stand there several times */
    size_t cost_count;
};

/* Start with zeros. */
struct trash_round {
    bool is_for_names; /* entries shall go whole, and their costs do not matter */
    /* After trash_round_decide, of the disks that have refused: the trash can give one of them some
     * space; it can give one all that it needs. */
    bool helps, suffices;
    /* private */
    struct map shortages, groups;
};

/* These two return whether there is a shortage. A round is for disks or for names. `is_blocked`: a
 * repair or a drain finds no room. */
bool trash_round_add_disk(struct trash_round *r, const struct trash_disk *disk, bool is_blocked);
bool trash_round_add_names(struct trash_round *r, uint64_t names);
void trash_round_tally(struct trash_round *r, const struct trash_candidate *entry);
enum trash_verdict { TRASH_KEEP_ALL, TRASH_TALLY_AGAIN, TRASH_CHOOSE };
/* After the tally. `takes_all`: a disk that has refused may have the last of its trash, too. */
enum trash_verdict trash_round_decide(struct trash_round *r, bool takes_all);
/* True if the entry shall go. */
bool trash_round_choose(struct trash_round *r, const struct trash_candidate *entry);
/* True when no further entry will be chosen. */
bool trash_round_has_enough(const struct trash_round *r);
/* Leaves it all zero. */
void trash_round_release(struct trash_round *r);

#endif
