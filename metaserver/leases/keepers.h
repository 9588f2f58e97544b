/* The table behind leases.h: it maps each inode to the holders of its metadata leases. A holder is
 * a number here, the keeper. Forgetting a keeper ends all its leases at once; its entries are
 * removed gradually. Most inodes have one keeper, which needs no memory outside the map. */
#ifndef CAIRN_METASERVER_LEASES_KEEPERS_H
#define CAIRN_METASERVER_LEASES_KEEPERS_H

#include "common/base/map.h"

struct keepers {
    struct map inodes; /* inode -> one keeper, or a pointer to several */
    struct map living; /* keeper -> the caller's object */
    uint64_t count;    /* entries, including those of forgotten keepers */
    uint64_t dead;     /* estimated entries of forgotten keepers */
    size_t cursor;     /* of keepers_clean */
};

void keepers_init(struct keepers *k, uint64_t seed);
void keepers_release(struct keepers *k);

/* `keeper` must not be 0 and must never have been used. keepers_next returns `object` for it. */
void keepers_add(struct keepers *k, uint32_t keeper, void *object);
/* Ends all leases of the keeper. `count` is the number of its entries. */
void keepers_forget(struct keepers *k, uint32_t keeper, uint64_t count);

/* Records a lease. False if it was already recorded. */
bool keepers_note(struct keepers *k, uint64_t inode, uint32_t keeper);
/* Removes a lease. False if it was not recorded. */
bool keepers_drop(struct keepers *k, uint64_t inode, uint32_t keeper);
/* Iterates over the inode's keepers except `own`: returns one object per call, then NULL. Start
 * with *place = 0. Do not call keepers_note between the calls. */
void *keepers_next(struct keepers *k, uint64_t inode, uint32_t own, unsigned *place);
/* Removes entries of forgotten keepers. Scans at most `places` places of the map. */
void keepers_clean(struct keepers *k, unsigned places);

#endif
