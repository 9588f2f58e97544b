/* What the two files of attr_cache.h share: the entry of one inode. The cache owns it. */
#ifndef CAIRN_CLIENT_PURE_ATTR_CACHE_PRIVATE_H
#define CAIRN_CLIENT_PURE_ATTR_CACHE_PRIVATE_H

#include <stdlib.h>

#include "client/pure/attr_cache.h"

struct attr_entry {
    struct list node;      /* in attrs_used */
    uint64_t lease;        /* a unique number; 0 = the inode is not leased */
    uint64_t rights;       /* the same for the lease on mode, owner and ACL alone */
    struct wire_attr attr; /* version 0 = none received yet */
    /* The `moment` of the request for the attributes (0 = they are stale), and of their last local
     * change. */
    uint64_t told, changed;
    uint64_t names_changed; /* the `moment` of the last local change of an entry */
    uint64_t whole;         /* the lease under which all entries are known; 0 = none */
    uint32_t present;       /* the cached entries under this lease that are not negative */
    uint64_t shown_ms;      /* until then the kernel may cache the inode, or an entry of or in it */
    uint64_t attr_shown_ms; /* the same for the attributes alone */
    bool must_expire;       /* the kernel may have old permissions (L77) */
    bool is_dropping;       /* an invalidation of the attributes is under way */
    uint64_t recalled_ms;   /* when a recall last ended a lease; 0 = never */
    uint64_t backoff_ms;    /* the inode is not shown before this time */
    /* Under this lease: the lookups that the leader has served, and the prefetches. */
    uint32_t found, guesses;
    uint64_t cookie; /* where the next prefetch starts; LISTED = the listing is complete */
    uint8_t *xattrs; /* owned; NULL = not known under this lease */
    size_t xattrs_size;
    uint64_t locks_lease;    /* the number of the lease on a file's locks; 0 = none */
    struct bytes locks;      /* meta_lock_r.all, under that lease */
    uint64_t snap_dir;       /* its SNAP_DIR, under this lease; 0 = not known */
    uint64_t next_listed;    /* see attr_cache_swap_next */
    uint64_t parent;         /* see attr_cache_parent */
    struct listing *listing; /* owned; or NULL */
};

static inline struct attr_entry *attr_entry_find(const struct attr_cache *cache, uint64_t inode)
{
    return map_get(&cache->attrs, inode);
}

static inline bool attr_entry_is_leased(const struct attr_cache *cache, const struct attr_entry *e)
{
    return e && e->lease > cache->ended;
}

static inline void attr_entry_forget_listing(struct attr_entry *e)
{
    free(e->listing);
    e->listing = NULL;
}

/* Finds or creates the entry. That may evict another one. */
struct attr_entry *attr_entry_get(struct attr_cache *cache, uint64_t inode);
/* Returns the entry and marks it as used if its lease is valid now; otherwise NULL. */
struct attr_entry *attr_entry_use(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
void attr_cache_clear_names(struct attr_cache *cache);

#endif
