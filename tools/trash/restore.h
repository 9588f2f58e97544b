/* Puts the chosen names of a listing back: directories before their contents, many at a time. */
#ifndef CAIRN_TOOLS_TRASH_RESTORE_H
#define CAIRN_TOOLS_TRASH_RESTORE_H

#include "tools/trash/listing.h"

struct trash_restore {
    const struct trash_top *through; /* contains all that is restored, and `to` */
    /* The directory that takes the path's last name, and so all below it; NULL = each name goes
     * where it was. */
    const struct trash_top *to;
    bool is_dry; /* nothing is asked of the cluster */
    /* Hears what became of each name, on the caller's thread. With an error it stays in the trash,
     * and so does all below it. -ERR_NO_DATA: it was evicted. */
    void (*tell)(void *arg, const struct trash_item *item, int status);
    void *arg;
    /* Results. `older`: a younger entry had the same name, or that of a directory above. */
    size_t restored, left, evicted, older;
    size_t in_older_dirs; /* of `older`: the second kind */
};

/* An error that is not about one name ends all, and is returned. */
int trash_restore(struct trash_listing *l, struct trash_restore *r);

#endif
