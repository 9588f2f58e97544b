/* Puts the chosen names of a listing back: directories before their contents, many at a time. */
#ifndef CAIRN_TOOLS_TRASH_RESTORE_H
#define CAIRN_TOOLS_TRASH_RESTORE_H

#include "tools/trash/listing.h"

struct trash_restore {
    const struct trash_top *through; /* contains all that is restored, and `to` */
    uint64_t to; /* the directory that takes the topmost names; 0 = each goes where it was */
    /* A name was refused. It stays in the trash, with all below it. On the caller's thread. */
    void (*refused)(void *arg, const struct trash_item *item, int status);
    void *arg;
    /* Results. `older`: a younger entry had the same name, or that of a directory above. */
    size_t restored, left, older;
};

/* An error that is not about one name ends all, and is returned. */
int trash_restore(struct trash_listing *l, struct trash_restore *r);

#endif
