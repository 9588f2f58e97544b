/* The limits that apply to the caller at and below a directory, as the leader tells them without a
 * key. For `cairn quota ls DIRECTORY`, and to explain a refused restore. One thread. */
#ifndef CAIRN_TOOLS_TRASH_LIMITS_H
#define CAIRN_TOOLS_TRASH_LIMITS_H

#include "tools/trash/top.h"

/* All zero at first. */
struct limits {
    struct bytes dirs;   /* records quota_info, with absolute paths */
    struct bytes owners; /* records owner_info: the caller's user and groups that have a limit */
    uint32_t owner_count;
    bool lacks_groups, has_outer_quota; /* these four as in quota_list_r */
    uint64_t space, space_used;
};

/* The caller calls limits_release, also after an error. The errors of trash_ask. */
int limits_fetch(const struct trash_top *top, struct limits *limits);
void limits_release(struct limits *limits);

/* Finds the quota of a directory that keeps the entry out of the directory at `path`, which is
 * absolute. False if none is known to do so. */
bool limits_find_dir(const struct limits *limits, const char *path,
                     const struct rec_trash_entry *entry, struct rec_quota_info *ret_quota);
/* The same for the quotas of the entry's user and group. */
bool limits_find_owner(const struct limits *limits, const struct rec_trash_entry *entry,
                       struct rec_owner_info *ret_owner);
/* "1 MiB of 2 MiB, 3 of 10 files", in scratch memory. At least one limit is not 0. */
const char *limits_usage_text(struct quota_amount used, struct quota_amount limit);

#endif
