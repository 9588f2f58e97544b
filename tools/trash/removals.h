/* The removals of a listing: their sums, and which of them a restore undoes. One thread. */
#ifndef CAIRN_TOOLS_TRASH_REMOVALS_H
#define CAIRN_TOOLS_TRASH_REMOVALS_H

#include "tools/trash/listing.h"

/* Sums the chosen names into their removals; once for a listing. */
void trash_removals_sum(struct trash_listing *l);
/* True of one chosen item of each removal. */
static inline bool trash_stands_for_removal(const struct trash_item *item)
{
    return item->removal->newest == item;
}

struct trash_undo {
    int64_t since_ns; /* only removals that ended then, or later. They count whole */
    bool takes_all;   /* else only the newest */
    bool is_named;    /* the listing was made for one id */
    bool goes_elsewhere;
    /* Results. */
    const struct trash_removal *newest; /* that is undone; NULL = none */
    size_t count, others;               /* removals that are undone, and that stay */
    uint64_t gone; /* names that may be missing, because they have left the trash */
    /* Another user has removed directories, and names that the caller does not see. */
    bool may_hide;
    const struct trash_item *journal; /* the newest that is held back; NULL = none */
};
/* After trash_removals_sum: narrows the chosen names to those that shall come back. */
void trash_removals_choose(struct trash_listing *l, struct trash_undo *undo);

#endif
