/* The check of all files: compares the chunks that the metadata names with what the targets hold
 * (docs/internals/scrub.md). One thread. */
#ifndef CAIRN_ADMIN_CHECK_DAMAGE_H
#define CAIRN_ADMIN_CHECK_DAMAGE_H

#include "admin/check/examine.h"

struct damaged_name {
    char *path;
    struct file_report *file; /* the names of one file share it */
    bool is_removed;          /* the name is in the trash */
};

/* Its memory grows with the number of damaged files. */
struct damage {
    uint64_t table_version; /* before the check began */
    uint64_t file_count;
    uint64_t damaged_count;     /* files with lost bytes; each snapshot counts its own */
    uint64_t differing_count;   /* other files whose copies contradict each other */
    uint64_t unchecked_count;   /* files with a chunk whose servers do not answer */
    struct damaged_name *names; /* of the first two kinds, ordered by path */
    size_t name_count, name_capacity;
    /* The paths of intact files with has_loss_behind, each ended by a zero byte. */
    struct bytes overlong;
    struct map files; /* private */
};

/* Checks all files. The reason of an error is in d->why. The caller calls damage_release in any
 * case. */
int damage_find(struct disks *d, struct damage *found);
void damage_release(struct damage *found);
/* Writes the note that health reads. An incomplete check never lowers its count. */
int damage_tell(struct disks *d, const struct damage *found);

#endif
