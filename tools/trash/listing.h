/* What the trash has below a path, as far as the caller may see it. All of it is in memory: about
 * 200 bytes for each name. One thread. */
#ifndef CAIRN_TOOLS_TRASH_LISTING_H
#define CAIRN_TOOLS_TRASH_LISTING_H

#include "common/base/map.h"
#include "tools/trash/top.h"

/* What one command has removed. All names of a user whose command is not known form one removal. */
struct trash_removal {
    uint64_t id;
    uint32_t uid;
    uint64_t gone;  /* names that have expired or were purged, at any path */
    uint64_t names; /* in the trash, at any path, also those that are hidden from the caller */
    char program[REMOVAL_PROGRAM_MAX + 1], host[REMOVAL_HOST_MAX + 1];
    /* Of its chosen names; trash_removals_sum sets the rest. */
    struct trash_item *oldest, *newest;
    uint64_t files, dirs, bytes, replaced, evicted;
    bool is_judged, is_wanted; /* for removals.c */
};

struct trash_item {
    struct rec_trash_entry
        entry; /* owns its name, and a zero behind it; `program` and `host` are void */
    struct trash_removal *removal;
    struct trash_item *above; /* of its directory, if that is in the listing, too */
    bool is_chosen;           /* else it only lies on the way to chosen ones, or beside them */
    /* For restore.c. */
    bool is_planned;
    unsigned depth;
    struct trash_item *oldest; /* planned name in this directory */
    uint64_t back_as; /* its inode, or the directory that stands in its place; 0 = it is not back */
};

struct trash_filter {
    int64_t since_ns;    /* only what was removed then, or later */
    uint64_t row;        /* not 0: only this entry, and all below it */
    const char *removal; /* not NULL: only the one with this trash_removal_id */
};

enum { REMOVAL_ID_SIZE = 14 };
/* "r" and hex digits; "u" and the uid if the command is not known. */
const char *trash_removal_id(const struct trash_removal *removal, char ret_text[REMOVAL_ID_SIZE]);

struct trash_listing {
    const struct trash_top *top;
    uint64_t top_inode;
    struct trash_item *items; /* oldest first, so a directory comes after its contents */
    size_t count, capacity, chosen_count;
    bool is_off;         /* the trash takes nothing there now */
    struct map removals; /* -> struct trash_removal */
    /* private */
    struct map dirs;
    struct bytes path;
    uint64_t path_dir; /* whose path begins `path`, and is so long */
    size_t path_size;
};

/* Chooses what is or was at top->rest, and below. `top` is borrowed. The caller calls
 * trash_listing_release, also after an error. The errors of trash_ask. */
int trash_listing_fetch(struct trash_listing *l, const struct trash_top *top,
                        const struct trash_filter *filter);
void trash_listing_release(struct trash_listing *l);
/* The item's path below the top, as "/a/b"; valid until the next call. A directory whose name the
 * caller may not read, or which has gone since, is "?". */
const char *trash_listing_path(struct trash_listing *l, const struct trash_item *item);

#endif
