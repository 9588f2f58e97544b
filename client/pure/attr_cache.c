/* The cache's inodes: their leases and attributes. attr_cache_names.c has the directory entries.
 *
 * Leases are numbered in the order of their arrival. An entry is leased if its number is above
 * `cache->ended`, so one assignment ends all leases. Besides its main `lease`, an entry can have
 * two smaller ones: `rights` covers only mode, owner and ACL of a directory, and `locks_lease`
 * covers the locks of a file.
 *
 * A lease protects against other clients, but a reply can also be older than this client's own
 * change. So the cache has a logical clock, `moment`. An entry's `changed` is the moment of its
 * last local change, and `told` is the moment at which its attributes were requested, or 0 if they
 * are stale. Example: a query goes out at moment 5, and a chmod at 6. The query's reply has told =
 * 5, below changed = 6, so the attributes stay unknown until the chmod's reply.
 *
 * The kernel's copy of a shown reply expires at `shown_ms`, and a *wide* recall must wait for that.
 * `backoff_ms` then stops the showing for a while, so that further recalls need not wait.
 *
 * A *narrow* recall makes only two things false: the inode's attributes, which the mount can
 * invalidate, and a negative entry of one name. So the cache remembers each shown negative entry in
 * `absent`, and shows none for which that table has no slot. */
#include "client/pure/attr_cache_private.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "common/wire/cookie.h"
#include "common/wire/lock_row.h"

#include "common/base/banned.h"

enum { COPY_MS = ATTR_SHOWN_MS + ATTR_LATE_MS }; /* the kernel has no copy of an older reply */

struct absent_name {
    uint64_t key; /* absent_key */
    uint64_t shown_ms;
};

void attr_cache_init(struct attr_cache *cache, unsigned entries_max, uint64_t seed)
{
    *cache = (struct attr_cache){.entries_max = entries_max, .moment = 1};
    map_init(&cache->attrs, seed);
    map_init(&cache->names, seed + 1);
    list_init(&cache->attrs_used);
    list_init(&cache->names_used);
}

static void forget_xattrs(struct attr_entry *e)
{
    free(e->xattrs);
    e->xattrs = NULL;
}

/* The kernel may still cache the inode. `dropped_ms` keeps that time for a recall that finds no
 * entry. */
static void attr_remove(struct attr_cache *cache, struct attr_entry *e)
{
    if (e->shown_ms > cache->dropped_ms)
        cache->dropped_ms = e->shown_ms;
    list_remove(&e->node);
    CHECK(map_remove(&cache->attrs, e->attr.inode) == e);
    forget_xattrs(e);
    attr_entry_forget_listing(e);
    bytes_release(&e->locks);
    free(e);
}

/* Removes the entry of an inode that still exists, and so may get a new entry. */
static void attr_evict(struct attr_cache *cache, struct attr_entry *e)
{
    if (e->shown_ms > cache->evicted_ms)
        cache->evicted_ms = e->shown_ms;
    attr_remove(cache, e);
}

void attr_cache_clear(struct attr_cache *cache)
{
    LIST_EACH(node, &cache->attrs_used)
        attr_evict(cache, CONTAINER_OF(node, struct attr_entry, node));
    attr_cache_clear_names(cache);
}

void attr_cache_release(struct attr_cache *cache)
{
    attr_cache_clear(cache);
    map_release(&cache->attrs);
    map_release(&cache->names);
    free(cache->absent);
}

/* Finds or creates the entry. That may evict another one. */
struct attr_entry *attr_entry_get(struct attr_cache *cache, uint64_t inode)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    CHECK(inode != 0);
    if (e)
        return e;
    if (cache->attrs.count >= cache->entries_max)
        attr_evict(cache, CONTAINER_OF(cache->attrs_used.previous, struct attr_entry, node));
    e = xcalloc(1, sizeof *e);
    e->attr.inode = inode;
    e->shown_ms = e->attr_shown_ms = cache->evicted_ms; /* it may have had an entry until now */
    e->must_expire = true;
    list_prepend(&cache->attrs_used, &e->node);
    CHECK(map_put(&cache->attrs, inode, e) == NULL);
    return e;
}

/* ---- leases ---- */

/* True if the attributes are current, provided that the inode is leased. */
static bool is_known(const struct attr_entry *e)
{
    return e->told != 0 && e->told >= e->changed;
}

/* Returns the entry, and marks it as used, if its lease is valid now; otherwise NULL. */
struct attr_entry *attr_entry_use(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    if (!attr_entry_is_leased(cache, e) || now_ms >= cache->until_ms)
        return NULL;
    list_remove(&e->node);
    list_prepend(&cache->attrs_used, &e->node);
    return e;
}

/* Starts a new lease, unless the entry has one. What was learned under an earlier lease is void. */
static void lease(struct attr_cache *cache, struct attr_entry *e)
{
    if (attr_entry_is_leased(cache, e))
        return;
    e->lease = ++cache->leases;
    e->told = e->cookie = e->snap_dir = 0;
    e->found = e->guesses = e->present = 0;
    attr_entry_forget_listing(e);
    forget_xattrs(e);
}

void attr_cache_lease(struct attr_cache *cache, uint64_t inode)
{
    lease(cache, attr_entry_get(cache, inode));
}

/* Returns the ms until `end_ms`. A recall that must wait is rarely the last one. So the cache stops
 * showing replies, and the next recalls need not wait. */
static uint64_t note_wait(struct attr_cache *cache, uint64_t end_ms, uint64_t now_ms)
{
    if (end_ms <= now_ms)
        return 0;
    cache->backoff_ms = end_ms + ATTR_PAUSE_MS;
    return end_ms - now_ms;
}

static uint64_t recall_snap_dirs(struct attr_cache *cache, uint64_t now_ms)
{
    uint64_t shown_ms = cache->dropped_ms;
    LIST_EACH_OF(struct attr_entry, e, &cache->attrs_used, node)
        if (inode_is_snap_dir(e->attr.inode)) {
            e->lease = 0;
            shown_ms = e->shown_ms > shown_ms ? e->shown_ms : shown_ms;
        }
    return note_wait(cache, shown_ms, now_ms);
}

static void end_lease(const struct attr_cache *cache, struct attr_entry *e, uint64_t now_ms)
{
    if (attr_entry_is_leased(cache, e))
        e->recalled_ms = now_ms;
    e->lease = 0;
    attr_entry_forget_listing(e);
}

/* `inode` may also be a special key: that of all snapshot directories, or that of an inode's rights
 * or locks. rights_key maps the latter back to the inode, whose entry is then `owner_entry`. */
uint64_t attr_cache_recall(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    struct attr_entry *e = attr_entry_find(cache, inode),
                      *owner_entry = attr_entry_find(cache, rights_key(inode));
    if (inode == SNAP_DIRS_KEY)
        return recall_snap_dirs(cache, now_ms);
    if (owner_entry)
        owner_entry->rights = owner_entry->locks_lease = 0;
    if (owner_entry && !e)
        return 0; /* the kernel caches nothing under that lease */
    if (!e)
        return note_wait(cache, cache->dropped_ms, now_ms);
    end_lease(cache, e, now_ms);
    e->backoff_ms = now_ms + ATTR_BACKOFF_MS;
    return note_wait(cache, e->shown_ms, now_ms);
}

uint64_t attr_cache_recall_all(struct attr_cache *cache, uint64_t now_ms)
{
    cache->ended = cache->leases;
    return note_wait(cache, cache->shown_ms, now_ms);
}

/* ---- the kernel's copy ---- */

static uint64_t absent_key(uint64_t parent, uint64_t cookie)
{
    const uint64_t odd = 0x9e3779b97f4a7c15u;
    return (parent * odd + cookie) * odd;
}

static struct absent_name *absent_slot(const struct attr_cache *cache, uint64_t key)
{
    return &cache->absent[key / (UINT64_MAX / ATTR_ABSENT_SLOTS + 1)];
}

static bool is_shown_absent(const struct attr_cache *cache, const struct rec_recall *recall,
                            uint64_t now_ms)
{
    if (!cache->absent || recall->new_name == 0)
        return false;
    uint64_t key = absent_key(recall->inode, recall->new_name);
    const struct absent_name *slot = absent_slot(cache, key);
    return slot->key == key && now_ms < slot->shown_ms;
}

/* The short backoff outlasts the quick requests whose replies the invalidation makes the kernel
 * discard. The mount shows no slow one (fuse/kernel/replies.h). A long backoff is renewed, because
 * its cause is likely to last. */
enum attr_copy attr_cache_recall_narrow(struct attr_cache *cache, const struct rec_recall *recall,
                                        uint64_t now_ms)
{
    struct attr_entry *e = attr_entry_find(cache, recall->inode);
    if (!e)
        return ATTR_COPY_EXPIRES;
    end_lease(cache, e, now_ms);
    e->backoff_ms = now_ms + (e->backoff_ms > now_ms + COPY_MS ? ATTR_BACKOFF_MS : COPY_MS);
    if (e->is_dropping)
        return ATTR_COPY_DROPPING;
    if (now_ms >= e->shown_ms)
        return ATTR_COPY_NONE;
    if (is_shown_absent(cache, recall, now_ms))
        return ATTR_COPY_EXPIRES;
    if (now_ms >= e->attr_shown_ms)
        return ATTR_COPY_ENTRIES;
    return e->must_expire ? ATTR_COPY_EXPIRES : ATTR_COPY_CURRENT;
}

void attr_cache_recall_is_late(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    const struct attr_entry *e = attr_entry_find(cache, inode);
    if (e && now_ms >= e->recalled_ms + ATTR_PATIENCE_MS)
        (void)attr_cache_recall(cache, inode, now_ms);
}

void attr_cache_copy_dropping(struct attr_cache *cache, uint64_t inode)
{
    cache->dropping++;
    attr_entry_get(cache, inode)->is_dropping = true;
}

void attr_cache_copy_dropped(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    CHECK(cache->dropping > 0);
    cache->dropping--;
    if (!e)
        return;
    e->is_dropping = false;
    e->attr_shown_ms = 0;
    if (e->backoff_ms < now_ms + COPY_MS)
        e->backoff_ms = now_ms + COPY_MS;
}

void attr_cache_copy_outdated(struct attr_cache *cache, uint64_t inode)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    if (e)
        e->must_expire = true;
}

static bool may_show(const struct attr_cache *cache, const struct attr_entry *e, uint64_t now_ms)
{
    bool is_paused = cache->dropping > 0 || now_ms < cache->backoff_ms;
    return e && !is_paused && now_ms >= e->backoff_ms;
}

bool attr_cache_show(struct attr_cache *cache, uint64_t parent, uint64_t inode, uint64_t now_ms)
{
    struct attr_entry *dir = attr_entry_use(cache, parent, now_ms);
    struct attr_entry *e = attr_entry_use(cache, inode, now_ms);
    /* A client that changes the directory will soon change this inode. */
    if (dir && e && e->backoff_ms < dir->backoff_ms)
        e->backoff_ms = dir->backoff_ms;
    if (!may_show(cache, e, now_ms) || !is_known(e))
        return false;
    if (parent != 0 && !may_show(cache, dir, now_ms))
        return false;
    e->shown_ms = e->attr_shown_ms = cache->shown_ms = now_ms + COPY_MS;
    e->must_expire = false;
    if (dir)
        dir->shown_ms = cache->shown_ms;
    return true;
}

bool attr_cache_show_absent(struct attr_cache *cache, uint64_t parent, struct slice name,
                            uint64_t now_ms)
{
    struct attr_entry *dir = attr_entry_use(cache, parent, now_ms);
    if (!may_show(cache, dir, now_ms))
        return false;
    if (!cache->absent)
        cache->absent = xcalloc(ATTR_ABSENT_SLOTS, sizeof *cache->absent);
    uint64_t key = absent_key(parent, cookie_first(name));
    struct absent_name *slot = absent_slot(cache, key);
    if (slot->key != key && now_ms < slot->shown_ms)
        return false;
    slot->key = key;
    slot->shown_ms = dir->shown_ms = cache->shown_ms = now_ms + COPY_MS;
    return true;
}

/* ---- local changes ---- */

void attr_cache_change_times(struct attr_cache *cache, uint64_t inode)
{
    attr_entry_get(cache, inode)->changed = ++cache->moment;
}

void attr_cache_change(struct attr_cache *cache, uint64_t inode)
{
    attr_cache_change_times(cache, inode);
    attr_entry_get(cache, inode)->rights = 0;
}

/* ---- attributes ---- */

const struct wire_attr *attr_cache_get(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    const struct attr_entry *e = attr_entry_use(cache, inode, now_ms);
    return e && is_known(e) ? &e->attr : NULL;
}

void attr_cache_put(struct attr_cache *cache, const struct wire_attr *attr, uint64_t leased_at)
{
    struct attr_entry *e = attr_entry_get(cache, attr->inode);
    if (attr->version < e->attr.version)
        return;
    if (leased_at != 0) {
        lease(cache, e);
        e->told = leased_at;
    } else if (attr->version > e->attr.version) {
        e->told = 0;
    }
    /* Our own chmod changes an ACL, and our chown or write removes capabilities. */
    if (attr->version != e->attr.version && e->attr.extras != ATTR_HAS_XATTRS)
        forget_xattrs(e);
    struct wire_attr old = e->attr;
    e->attr = *attr;
    if (attr->quota_epoch == 0 && attr->version == old.version) { /* a listing names no quotas */
        e->attr.quota = old.quota;
        e->attr.quota_epoch = old.quota_epoch;
    }
    list_remove(&e->node);
    list_prepend(&cache->attrs_used, &e->node);
}

void attr_cache_rights_put(struct attr_cache *cache, const struct wire_attr *attr,
                           uint64_t leased_at)
{
    attr_cache_put(cache, attr, 0);
    struct attr_entry *e = attr_entry_get(cache, attr->inode);
    if (leased_at != 0 && leased_at >= e->changed && e->attr.version == attr->version)
        e->rights = ++cache->leases;
}

const struct wire_attr *attr_cache_rights(const struct attr_cache *cache, uint64_t inode,
                                          uint64_t now_ms)
{
    const struct attr_entry *e = attr_entry_find(cache, inode);
    return e && e->rights > cache->ended && now_ms < cache->until_ms ? &e->attr : NULL;
}

void attr_cache_touch_dir(struct attr_cache *cache, uint64_t parent,
                          const struct wire_attr *changed, int nlink_delta)
{
    struct attr_entry *e = attr_entry_find(cache, parent);
    /* Stale attributes with a new version would hide a reply that has another client's change. */
    if (!attr_entry_is_leased(cache, e) || !is_known(e) || e->attr.version >= changed->version)
        return;
    e->attr.version = changed->version;
    if (changed->ctime_ns > e->attr.ctime_ns || changed->ctime_ns < e->attr.ctime_ns - WALL_STEP_NS)
        e->attr.ctime_ns = changed->ctime_ns;
    else
        e->attr.ctime_ns++;              /* as the leader does */
    e->attr.mtime_ns = e->attr.ctime_ns; /* the old mtime may be in the future */
    e->attr.nlink = (uint32_t)((int64_t)e->attr.nlink + nlink_delta);
}

bool attr_cache_is_current(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    const struct attr_entry *e = attr_entry_use(cache, inode, now_ms);
    return e && e->told != 0;
}

const struct wire_attr *attr_cache_last(const struct attr_cache *cache, uint64_t inode)
{
    const struct attr_entry *e = attr_entry_find(cache, inode);
    return e && e->attr.version != 0 ? &e->attr : NULL;
}

void attr_cache_read(struct attr_cache *cache, uint64_t inode, int64_t atime_ns)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    if (e && atime_ns > e->attr.atime_ns && atime_ns > e->attr.ctime_ns)
        e->attr.atime_ns = atime_ns;
}

void attr_cache_evict(struct attr_cache *cache, uint64_t inode)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    if (e)
        attr_evict(cache, e);
}

void attr_cache_drop(struct attr_cache *cache, uint64_t inode)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    if (e)
        attr_remove(cache, e);
}

/* ---- extended attributes ---- */

bool attr_cache_xattrs(struct attr_cache *cache, uint64_t inode, uint64_t now_ms,
                       struct slice *ret_list)
{
    const struct attr_entry *e = attr_entry_use(cache, inode, now_ms);
    const struct wire_attr *rights = attr_cache_rights(cache, inode, now_ms);
    if (rights && rights->extras == 0) {
        *ret_list = slice_of(NULL, 0);
        return true;
    }
    if (!e || !is_known(e) || (e->attr.extras != 0 && !e->xattrs))
        return false;
    *ret_list = slice_of(e->xattrs, e->attr.extras != 0 ? e->xattrs_size : 0);
    return true;
}

void attr_cache_xattrs_put(struct attr_cache *cache, uint64_t inode, struct slice list,
                           uint64_t leased_at)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    if (!attr_entry_is_leased(cache, e))
        return;
    forget_xattrs(e);
    if (!is_known(e) || leased_at == 0 || leased_at < e->changed || list.size == 0 ||
        list.size > XATTRS_SMALL)
        return;
    e->xattrs = memcpy(xmalloc(list.size), list.data, list.size);
    e->xattrs_size = list.size;
}

uint64_t attr_cache_swap_next(struct attr_cache *cache, uint64_t inode, uint64_t next)
{
    struct attr_entry *e = attr_entry_find(cache, inode);
    uint64_t earlier = e ? e->next_listed : 0;
    if (e)
        e->next_listed = next;
    return earlier;
}

/* ---- locks ---- */

void attr_cache_locks_put(struct attr_cache *cache, uint64_t inode, struct slice all)
{
    if (!lock_row_is_sane(all) || lock_row_count(all) > LOCKS_LEASED_MAX)
        return;
    struct attr_entry *e = attr_entry_get(cache, inode);
    bytes_release(&e->locks);
    bytes_append(&e->locks, all.data, all.size);
    e->locks_lease = ++cache->leases;
}

/* The locks of other sessions have owner 0, so that owner would take them for its own. */
bool attr_cache_lock_is_free(const struct attr_cache *cache, uint64_t inode,
                             const struct rec_lock *lock, uint64_t now_ms)
{
    const struct attr_entry *e = attr_entry_find(cache, inode);
    struct rec_lock other;
    if (!e || e->locks_lease <= cache->ended || now_ms >= cache->until_ms)
        return false;
    return lock->kind == LOCK_FCNTL && lock_is_sane(lock) &&
           !lock_row_find(bytes_slice(&e->locks), lock, lock->owner != 0, &other);
}
