/* The cache of attributes and directory entries. Each records the lease that covers it. */
#include "client/pure/attr_cache.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* The first entries of a directory, in order. It has only entries of the cache, under the
 * directory's current lease, and is dropped when one of them changes or is evicted. */
struct listing {
    uint32_t count, capacity;
    bool is_complete;
    struct name_entry *names[];
};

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
    uint64_t shown_ms;      /* the kernel may cache the inode until then */
    uint64_t calm_ms;       /* the inode is not shown before this time */
    /* Under this lease: the lookups that the leader has served, and the prefetches. */
    uint32_t found, guesses;
    uint64_t cookie; /* where the next prefetch starts; LISTED = the listing is complete */
    uint8_t *xattrs; /* owned; NULL = not known under this lease */
    size_t xattrs_size;
    uint64_t next_listed;    /* see attr_cache_swap_next */
    struct listing *listing; /* owned; or NULL */
};

#define LISTED UINT64_MAX
enum { GUESS_BYTES = 16 << 10, GUESS_DOUBLINGS = 3 };

/* A directory entry. The key is the parent (8 bytes), then the name. */
struct name_entry {
    struct list node; /* in names_used */
    uint64_t inode;   /* 0 = a negative entry */
    uint64_t lease;   /* the parent's lease when the entry was stored */
    uint64_t cookie;  /* while it is in a listing */
    size_t key_size;
    uint8_t key[];
};

enum { NAME_KEY_MAX = 8 + NAME_LENGTH_MAX };

/* A value of name_entry.inode: the entry is being changed, and its directory is whole. */
#define NAME_UNSURE UINT64_MAX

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

static void forget_listing(struct attr_entry *e)
{
    free(e->listing);
    e->listing = NULL;
}

static void attr_remove(struct attr_cache *cache, struct attr_entry *e)
{
    if (e->shown_ms > cache->dropped_ms)
        cache->dropped_ms = e->shown_ms;
    list_remove(&e->node);
    CHECK(map_remove(&cache->attrs, e->attr.inode) == e);
    forget_xattrs(e);
    forget_listing(e);
    free(e);
}

/* Without a positive entry, its directory is neither whole nor listed. */
static void name_remove(struct attr_cache *cache, struct name_entry *e)
{
    uint64_t parent;
    memcpy(&parent, e->key, 8);
    struct attr_entry *dir = map_get(&cache->attrs, parent);
    if (dir && e->lease == dir->lease && e->inode != 0) {
        dir->whole = 0;
        dir->present--;
        forget_listing(dir);
    }
    list_remove(&e->node);
    CHECK(map_remove_bytes(&cache->names, slice_of(e->key, e->key_size)) == e);
    free(e);
}

void attr_cache_clear(struct attr_cache *cache)
{
    LIST_EACH(node, &cache->attrs_used)
        attr_remove(cache, CONTAINER_OF(node, struct attr_entry, node));
    LIST_EACH(node, &cache->names_used)
        name_remove(cache, CONTAINER_OF(node, struct name_entry, node));
}

void attr_cache_release(struct attr_cache *cache)
{
    attr_cache_clear(cache);
    map_release(&cache->attrs);
    map_release(&cache->names);
}

static struct attr_entry *attr_find(const struct attr_cache *cache, uint64_t inode)
{
    return map_get(&cache->attrs, inode);
}

static struct attr_entry *attr_get(struct attr_cache *cache, uint64_t inode)
{
    struct attr_entry *e = attr_find(cache, inode);
    CHECK(inode != 0);
    if (e)
        return e;
    if (cache->attrs.count >= cache->entries_max)
        attr_remove(cache, CONTAINER_OF(cache->attrs_used.previous, struct attr_entry, node));
    e = xcalloc(1, sizeof *e);
    e->attr.inode = inode;
    list_prepend(&cache->attrs_used, &e->node);
    CHECK(map_put(&cache->attrs, inode, e) == NULL);
    return e;
}

/* ---- leases ---- */

static bool is_leased(const struct attr_cache *cache, const struct attr_entry *e)
{
    return e && e->lease > cache->ended;
}

/* True if the attributes are current, provided that the inode is leased. */
static bool is_known(const struct attr_entry *e)
{
    return e->told != 0 && e->told >= e->changed;
}

/* Returns the entry and marks it as used if its lease is valid now; otherwise NULL. */
static struct attr_entry *believed(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    struct attr_entry *e = attr_find(cache, inode);
    if (!is_leased(cache, e) || now_ms >= cache->until_ms)
        return NULL;
    list_remove(&e->node);
    list_prepend(&cache->attrs_used, &e->node);
    return e;
}

static void lease(struct attr_cache *cache, struct attr_entry *e)
{
    if (is_leased(cache, e))
        return;
    e->lease = ++cache->leases;
    e->told = e->cookie = 0;
    e->found = e->guesses = e->present = 0;
    forget_listing(e);
    forget_xattrs(e);
}

void attr_cache_lease(struct attr_cache *cache, uint64_t inode)
{
    lease(cache, attr_get(cache, inode));
}

/* Returns the ms until `end_ms`. A recall that must wait is rarely the last one. So the cache stops
 * showing replies, and the next recalls need not wait. */
static uint64_t wait_until(struct attr_cache *cache, uint64_t end_ms, uint64_t now_ms)
{
    if (end_ms <= now_ms)
        return 0;
    cache->calm_ms = end_ms + ATTR_PAUSE_MS;
    return end_ms - now_ms;
}

uint64_t attr_cache_recall(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    struct attr_entry *e = attr_find(cache, inode), *dir = attr_find(cache, rights_key(inode));
    if (dir)
        dir->rights = 0;
    if (dir && !e)
        return 0; /* the kernel caches nothing under that lease */
    if (!e)
        return wait_until(cache, cache->dropped_ms, now_ms);
    e->lease = 0;
    forget_listing(e);
    e->calm_ms = now_ms + ATTR_CALM_MS;
    return wait_until(cache, e->shown_ms, now_ms);
}

uint64_t attr_cache_recall_all(struct attr_cache *cache, uint64_t now_ms)
{
    cache->ended = cache->leases;
    return wait_until(cache, cache->shown_ms, now_ms);
}

bool attr_cache_show(struct attr_cache *cache, uint64_t parent, uint64_t inode, uint64_t now_ms)
{
    struct attr_entry *dir = believed(cache, parent, now_ms);
    struct attr_entry *e = believed(cache, inode, now_ms);
    bool is_leased = (parent == 0 || dir) && (inode == 0 || (e && is_known(e)));
    /* A client that changes the directory will soon change this inode. */
    if (dir && e && e->calm_ms < dir->calm_ms)
        e->calm_ms = dir->calm_ms;
    if (!is_leased || now_ms < cache->calm_ms || (dir && now_ms < dir->calm_ms) ||
        (e && now_ms < e->calm_ms))
        return false;
    cache->shown_ms = now_ms + ATTR_SHOWN_MS + ATTR_LATE_MS;
    if (dir)
        dir->shown_ms = cache->shown_ms;
    if (e)
        e->shown_ms = cache->shown_ms;
    return true;
}

void attr_cache_change_times(struct attr_cache *cache, uint64_t inode)
{
    attr_get(cache, inode)->changed = ++cache->moment;
}

void attr_cache_change(struct attr_cache *cache, uint64_t inode)
{
    attr_cache_change_times(cache, inode);
    attr_get(cache, inode)->rights = 0;
}

/* ---- attributes ---- */

const struct wire_attr *attr_cache_get(struct attr_cache *cache, uint64_t inode, uint64_t now_ms)
{
    const struct attr_entry *e = believed(cache, inode, now_ms);
    return e && is_known(e) ? &e->attr : NULL;
}

void attr_cache_put(struct attr_cache *cache, const struct wire_attr *attr, uint64_t leased_at)
{
    struct attr_entry *e = attr_get(cache, attr->inode);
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
    e->attr = *attr;
    list_remove(&e->node);
    list_prepend(&cache->attrs_used, &e->node);
}

void attr_cache_rights_put(struct attr_cache *cache, const struct wire_attr *attr,
                           uint64_t leased_at)
{
    attr_cache_put(cache, attr, 0);
    struct attr_entry *e = attr_get(cache, attr->inode);
    if (leased_at != 0 && leased_at >= e->changed && e->attr.version == attr->version)
        e->rights = ++cache->leases;
}

const struct wire_attr *attr_cache_rights(const struct attr_cache *cache, uint64_t inode,
                                          uint64_t now_ms)
{
    const struct attr_entry *e = attr_find(cache, inode);
    return e && e->rights > cache->ended && now_ms < cache->until_ms ? &e->attr : NULL;
}

void attr_cache_touch_dir(struct attr_cache *cache, uint64_t parent,
                          const struct wire_attr *changed, int nlink_delta)
{
    struct attr_entry *e = attr_find(cache, parent);
    /* Stale attributes with a new version would hide a reply that has another client's change. */
    if (!is_leased(cache, e) || !is_known(e) || e->attr.version >= changed->version)
        return;
    e->attr.version = changed->version;
    if (changed->ctime_ns > e->attr.ctime_ns)
        e->attr.ctime_ns = changed->ctime_ns;
    e->attr.mtime_ns = e->attr.ctime_ns; /* the old mtime may be in the future */
    e->attr.nlink = (uint32_t)((int64_t)e->attr.nlink + nlink_delta);
}

const struct wire_attr *attr_cache_last(const struct attr_cache *cache, uint64_t inode)
{
    const struct attr_entry *e = attr_find(cache, inode);
    return e && e->attr.version != 0 ? &e->attr : NULL;
}

void attr_cache_read(struct attr_cache *cache, uint64_t inode, int64_t atime_ns)
{
    struct attr_entry *e = attr_find(cache, inode);
    if (e && atime_ns > e->attr.atime_ns && atime_ns > e->attr.ctime_ns)
        e->attr.atime_ns = atime_ns;
}

void attr_cache_drop(struct attr_cache *cache, uint64_t inode)
{
    struct attr_entry *e = attr_find(cache, inode);
    if (e)
        attr_remove(cache, e);
}

/* ---- extended attributes ---- */

bool attr_cache_xattrs(struct attr_cache *cache, uint64_t inode, uint64_t now_ms,
                       struct slice *ret_list)
{
    const struct attr_entry *e = believed(cache, inode, now_ms);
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
    struct attr_entry *e = attr_find(cache, inode);
    if (!is_leased(cache, e))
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
    struct attr_entry *e = attr_find(cache, inode);
    uint64_t earlier = e ? e->next_listed : 0;
    if (e)
        e->next_listed = next;
    return earlier;
}

/* ---- directory entries ---- */

static struct slice name_key(uint64_t parent, struct slice name, uint8_t *space)
{
    memcpy(space, &parent, 8);
    memcpy(space + 8, name.data, name.size);
    return slice_of(space, 8 + name.size);
}

static bool is_whole(const struct attr_cache *cache, const struct attr_entry *dir)
{
    return is_leased(cache, dir) && dir->whole == dir->lease;
}

void attr_cache_is_new(struct attr_cache *cache, uint64_t dir, uint64_t leased_at)
{
    struct attr_entry *e = attr_find(cache, dir);
    if (!is_leased(cache, e) || leased_at == 0 || leased_at < e->names_changed)
        return;
    e->whole = e->lease;
}

bool attr_cache_is_empty(const struct attr_cache *cache, uint64_t dir)
{
    const struct attr_entry *e = attr_find(cache, dir);
    return is_whole(cache, e) && e->present == 0;
}

bool attr_cache_is_whole_since(const struct attr_cache *cache, uint64_t dir, uint64_t moment)
{
    const struct attr_entry *e = attr_find(cache, dir);
    return is_whole(cache, e) && e->changed <= moment && e->names_changed <= moment;
}

static void name_set(struct attr_cache *cache, struct attr_entry *dir, struct slice key,
                     uint64_t inode)
{
    struct name_entry *e = map_get_bytes(&cache->names, key);
    if (!e) {
        if (cache->names.count >= cache->entries_max)
            name_remove(cache, CONTAINER_OF(cache->names_used.previous, struct name_entry, node));
        e = xcalloc(1, sizeof *e + key.size);
        e->key_size = key.size;
        memcpy(e->key, key.data, key.size);
        list_prepend(&cache->names_used, &e->node);
        CHECK(map_put_bytes(&cache->names, key, e) == NULL);
    }
    bool was_there = e->lease == dir->lease && e->inode != 0;
    bool is_complete = dir->listing && dir->listing->is_complete;
    if (was_there ? e->inode != inode : inode != 0 && is_complete)
        forget_listing(dir);
    dir->present += (uint32_t)(inode != 0) - (uint32_t)was_there;
    e->inode = inode;
    e->lease = dir->lease;
}

enum name_found attr_cache_name(struct attr_cache *cache, uint64_t parent, struct slice name,
                                uint64_t now_ms, uint64_t *ret_inode)
{
    uint8_t space[NAME_KEY_MAX];
    const struct attr_entry *dir = believed(cache, parent, now_ms);
    if (!dir || name.size > NAME_LENGTH_MAX)
        return NAME_UNKNOWN;
    struct name_entry *e = map_get_bytes(&cache->names, name_key(parent, name, space));
    *ret_inode = 0;
    if (!e || e->lease != dir->lease)
        return is_whole(cache, dir) ? NAME_ABSENT : NAME_UNKNOWN;
    if (e->inode == NAME_UNSURE)
        return NAME_UNKNOWN;
    list_remove(&e->node);
    list_prepend(&cache->names_used, &e->node);
    *ret_inode = e->inode;
    return e->inode != 0 ? NAME_KNOWN : NAME_ABSENT;
}

/* Makes an entry unknown. A whole directory needs a marker, because there a missing entry means
 * that the name does not exist. */
static void name_drop(struct attr_cache *cache, struct attr_entry *dir, struct slice key)
{
    struct name_entry *e = map_get_bytes(&cache->names, key);
    if (is_whole(cache, dir))
        name_set(cache, dir, key, NAME_UNSURE);
    else if (e)
        name_remove(cache, e);
}

void attr_cache_name_put(struct attr_cache *cache, uint64_t parent, struct slice name,
                         uint64_t inode, uint64_t leased_at)
{
    uint8_t space[NAME_KEY_MAX];
    struct attr_entry *dir = attr_find(cache, parent);
    if (name.size > NAME_LENGTH_MAX)
        return;
    struct slice key = name_key(parent, name, space);
    if (!is_leased(cache, dir) || leased_at == 0 || leased_at < dir->names_changed)
        name_drop(cache, dir, key);
    else
        name_set(cache, dir, key, inode);
}

bool attr_cache_name_of(const struct attr_cache *cache, uint64_t inode, unsigned *budget,
                        uint64_t *ret_parent, struct slice *ret_name)
{
    const struct list *all = &cache->names_used;
    for (struct list *node = all->next; node != all && *budget > 0; node = node->next) {
        const struct name_entry *e = CONTAINER_OF(node, struct name_entry, node);
        (*budget)--;
        if (e->inode == inode) {
            memcpy(ret_parent, e->key, sizeof *ret_parent);
            *ret_name = slice_of(e->key + sizeof *ret_parent, e->key_size - sizeof *ret_parent);
            return true;
        }
    }
    return false;
}

void attr_cache_name_change(struct attr_cache *cache, uint64_t parent, struct slice name)
{
    uint8_t space[NAME_KEY_MAX];
    struct attr_entry *dir = attr_get(cache, parent);
    dir->names_changed = ++cache->moment;
    forget_listing(dir);
    if (name.size <= NAME_LENGTH_MAX)
        name_drop(cache, dir, name_key(parent, name, space));
}

uint64_t attr_cache_name_changes(const struct attr_cache *cache, uint64_t parent)
{
    const struct attr_entry *e = attr_find(cache, parent);
    return e ? e->names_changed : 0;
}

/* ---- listings ---- */

static uint64_t last_cookie(const struct listing *l)
{
    return l && l->count > 0 ? l->names[l->count - 1]->cookie : 0;
}

static struct listing *listing_grow(struct attr_entry *dir, uint32_t more)
{
    struct listing head = dir->listing ? *dir->listing : (struct listing){0};
    if (head.count + more > head.capacity)
        head.capacity = 2 * head.count + more;
    dir->listing =
        xrealloc(dir->listing, sizeof head + head.capacity * sizeof(struct name_entry *));
    memcpy(dir->listing, &head, sizeof head);
    return dir->listing;
}

void attr_cache_list_put(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                         const struct msg_meta_readdir_r *reply, uint64_t leased_at)
{
    uint8_t space[NAME_KEY_MAX];
    struct attr_entry *dir = attr_find(cache, parent);
    struct slice rest = reply->entries.raw;
    if (!is_leased(cache, dir) || leased_at == 0 || leased_at < dir->names_changed ||
        cookie > last_cookie(dir->listing))
        return;
    struct listing *l = listing_grow(dir, reply->entries.count);
    for (struct rec_dirent r; rec_dirent_next(&rest, &r);) {
        struct name_entry *e = map_get_bytes(&cache->names, name_key(parent, r.name, space));
        if (!e || e->lease != dir->lease || e->inode != r.attr.inode)
            return; /* evicted again */
        if (r.cookie <= last_cookie(l))
            continue;
        e->cookie = r.cookie;
        l->names[l->count++] = e;
    }
    if (reply->end) {
        l->is_complete = true;
        dir->whole = dir->lease;
    }
}

static uint32_t first_after(const struct listing *l, uint64_t cookie)
{
    uint32_t low = 0, high = l->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (l->names[middle]->cookie <= cookie)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

enum name_found attr_cache_list(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                                uint64_t now_ms, struct rec_dirent *ret_entry)
{
    const struct attr_entry *dir = believed(cache, parent, now_ms);
    if (!dir || !dir->listing)
        return NAME_UNKNOWN;
    uint32_t at = first_after(dir->listing, cookie);
    if (at == dir->listing->count)
        return dir->listing->is_complete ? NAME_ABSENT : NAME_UNKNOWN;
    struct name_entry *e = dir->listing->names[at];
    const struct wire_attr *attr = attr_cache_get(cache, e->inode, now_ms);
    if (!attr)
        return NAME_UNKNOWN;
    list_remove(&e->node);
    list_prepend(&cache->names_used, &e->node);
    *ret_entry = (struct rec_dirent){
        .cookie = e->cookie, .name = slice_of(e->key + 8, e->key_size - 8), .attr = *attr};
    return NAME_KNOWN;
}

/* ---- prefetch ---- */

void attr_cache_found(struct attr_cache *cache, uint64_t parent)
{
    struct attr_entry *dir = attr_find(cache, parent);
    if (dir && dir->found < UINT32_MAX)
        dir->found++;
}

uint32_t attr_cache_guess(struct attr_cache *cache, uint64_t parent, uint64_t now_ms,
                          uint64_t *ret_cookie)
{
    struct attr_entry *dir = believed(cache, parent, now_ms);
    if (!dir || is_whole(cache, dir) || now_ms < dir->calm_ms || dir->cookie == LISTED ||
        dir->found < ((uint64_t)2 << dir->guesses) - 1)
        return 0;
    uint32_t doublings = dir->guesses < GUESS_DOUBLINGS ? dir->guesses : GUESS_DOUBLINGS;
    dir->guesses++;
    *ret_cookie = dir->cookie;
    return GUESS_BYTES << doublings;
}

bool attr_cache_guess_first(struct attr_cache *cache, uint64_t parent, uint64_t now_ms)
{
    struct attr_entry *dir = believed(cache, parent, now_ms);
    if (!dir || dir->listing || dir->guesses > 0 || now_ms < dir->calm_ms)
        return false;
    dir->guesses++;
    return true;
}

void attr_cache_guessed(struct attr_cache *cache, uint64_t parent, uint64_t cookie, bool is_end)
{
    struct attr_entry *dir = attr_find(cache, parent);
    if (dir)
        dir->cookie = is_end ? LISTED : cookie;
}
