/* All directories of a cluster with their settings. They come from a dump, so this reads all
 * inodes, and keeps the name of each directory in memory. One thread. */
#ifndef CAIRN_ADMIN_REPORT_DIRECTORIES_H
#define CAIRN_ADMIN_REPORT_DIRECTORIES_H

#include "client/api/blocking.h"
#include "common/base/map.h"
#include "common/wire/codec.h"

struct directory {
    uint64_t inode, parent; /* parent 0: the root, or one without a name */
    char *name;             /* owned, as the next one is */
    char *path;             /* only of those that have a setting */
    uint8_t layout, trash_setting;
    struct rec_cold_rule_info cold; /* dir 0: it has no rule */
    bool is_named;                  /* the caller wants its path, even without a setting */
};

/* All zero at first. */
struct directories {
    struct map by_inode;
    unsigned left_out; /* for a path that no command would take */
};

/* Needs an admin's key. Release `all` also after an error. */
int directories_fetch(struct blocking_client *b, struct directories *all, struct err_text *why);
void directories_release(struct directories *all);
/* Adds the directory if it is not known. `all` owns the result. */
struct directory *directories_get(struct directories *all, uint64_t inode);
/* True if its replicas or class differ from those of its parent. */
bool directories_has_own_layout(const struct directories *all, const struct directory *d);
/* Those that have a setting or are named, with their paths; each comes before those below it. Call
 * it once. The caller frees the array. */
struct directory **directories_with_settings(struct directories *all, size_t *ret_count);

#endif
