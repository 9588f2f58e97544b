/* The cache's directory entries and listings (attr_cache.h).
 *
 * Entries. Each records the number of its directory's lease, and is valid only under that lease, so
 * one recall ends them all. A reply is cached only if its request (`leased_at`) is not older than
 * the last local change in the directory (`names_changed`). Both are values of the cache's logical
 * clock.
 *
 * Whole directories. If the cache has all entries of a directory, `whole` equals its lease, and a
 * name that is not in the cache does not exist. So a name that is being changed cannot simply be
 * dropped there. It stays, with the inode NAME_UNSURE. `present` counts the entries that are not
 * negative.
 *
 * Listings. A listing has the first entries of a directory in the order of their readdir cookies,
 * and serves readdir. A cookie is a hash of the name, plus a number for collisions. So the client
 * can usually put a name of its own into the right place without asking the leader. A directory
 * that the client has made begins with an empty listing, so it is listed without any request.
 *
 * Prefetch. After several lookups in a directory have gone to the leader (`found`), the client
 * fetches a part of its listing. `guesses` counts those prefetches. */
#include "client/pure/attr_cache_private.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/wire/cookie.h"

#include "common/base/banned.h"

/* In place of a cookie: the end of the directory. */
#define LISTED UINT64_MAX
enum { GUESS_BYTES = 16 << 10, GUESS_DOUBLINGS = 3 };
/* One large reply has about GAP_LOOK entries. It is cheaper than more than GAPS_MAX small ones. */
enum { GAP_LOOK = 1024, GAPS_MAX = 4 };
/* A longer listing slows each change, which does not pay unless a program has asked for it. */
enum { UNASKED_MAX = 1024 };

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

/* A value of name_entry.inode: the entry is being changed, and its directory is whole or
 * listed up to it. */
#define NAME_UNSURE UINT64_MAX

/* The first entries of a directory, in order. It has only entries of the cache, under the
 * directory's current lease, and no negative ones. It follows their changes, and is dropped when
 * one of them is evicted. */
struct listing {
    uint32_t count, capacity;
    uint64_t end;    /* it has all entries up to this cookie; LISTED = it is complete */
    bool is_unasked; /* it began with its directory; it is dropped above UNASKED_MAX entries */
    struct name_entry *names[];
};

/* ---- the order of entries ---- */

static struct slice name_of(const struct name_entry *e)
{
    return slice_of(e->key + 8, e->key_size - 8);
}

static uint64_t listed_end(const struct attr_entry *dir)
{
    return dir->listing ? dir->listing->end : 0;
}

static struct listing *listing_grow(struct attr_entry *dir, uint32_t more)
{
    struct listing head = dir->listing ? *dir->listing : (struct listing){0};
    if (dir->listing && head.count + more <= head.capacity)
        return dir->listing;
    head.capacity = 2 * head.count + more;
    dir->listing =
        xrealloc(dir->listing, sizeof head + head.capacity * sizeof(struct name_entry *));
    memcpy(dir->listing, &head, sizeof head);
    return dir->listing;
}

/* The position of the first entry with a higher cookie. */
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

static bool is_listed(const struct listing *l, const struct name_entry *e)
{
    uint32_t at = first_after(l, e->cookie);
    return at > 0 && l->names[at - 1] == e;
}

/* Keeps the listing in step with an entry that has changed: inserts a new name, or removes one that
 * is gone. The cookies [first, last] belong to the name's hash, and a name that is alone there has
 * the first. Among names with the same hash only the leader knows the order, so the listing is then
 * dropped (L63). */
static void listing_follow(struct attr_entry *dir, struct name_entry *e)
{
    struct listing *l = dir->listing;
    uint64_t first = cookie_first(name_of(e)), last = first + COOKIE_COLLISIONS_MAX - 1;
    uint32_t at = first_after(l, first - 1);
    bool was_listed = is_listed(l, e);
    if (!was_listed && (e->inode == 0 || first > l->end))
        return;
    bool is_alone = last <= l->end && first_after(l, last) == at;
    bool has_place = is_alone && (!l->is_unasked || l->count < UNASKED_MAX);
    if (was_listed ? e->cookie != first : !has_place) {
        attr_entry_forget_listing(dir);
    } else if (!was_listed) {
        l = listing_grow(dir, 1);
        memmove(l->names + at + 1, l->names + at, (l->count++ - at) * sizeof(struct name_entry *));
        l->names[at] = e;
        e->cookie = first;
    } else if (e->inode == 0) {
        memmove(l->names + at, l->names + at + 1, (--l->count - at) * sizeof(struct name_entry *));
    }
}

/* ---- directory entries ---- */

/* Evicts an entry. If it is valid and not negative, its directory is no longer whole, and loses its
 * listing. */
static void name_remove(struct attr_cache *cache, struct name_entry *e)
{
    uint64_t parent;
    memcpy(&parent, e->key, 8);
    struct attr_entry *dir = attr_entry_find(cache, parent);
    if (dir && e->lease == dir->lease && e->inode != 0) {
        dir->whole = 0;
        dir->present--;
        attr_entry_forget_listing(dir);
    }
    list_remove(&e->node);
    CHECK(map_remove_bytes(&cache->names, slice_of(e->key, e->key_size)) == e);
    free(e);
}

void attr_cache_clear_names(struct attr_cache *cache)
{
    LIST_EACH(node, &cache->names_used)
        name_remove(cache, CONTAINER_OF(node, struct name_entry, node));
}

static struct slice name_key(uint64_t parent, struct slice name, uint8_t *space)
{
    memcpy(space, &parent, 8);
    memcpy(space + 8, name.data, name.size);
    return slice_of(space, 8 + name.size);
}

static bool is_whole(const struct attr_cache *cache, const struct attr_entry *dir)
{
    return attr_entry_is_leased(cache, dir) && dir->whole == dir->lease;
}

void attr_cache_is_new(struct attr_cache *cache, uint64_t dir, uint64_t leased_at)
{
    struct attr_entry *e = attr_entry_find(cache, dir);
    if (!attr_entry_is_leased(cache, e) || leased_at == 0 || leased_at < e->names_changed)
        return;
    e->whole = e->lease;
    if (e->listing || e->present != 0) /* another call has used the directory already */
        return;
    struct listing *l = listing_grow(e, 0);
    l->end = LISTED;
    l->is_unasked = true;
}

bool attr_cache_is_empty(const struct attr_cache *cache, uint64_t dir)
{
    const struct attr_entry *e = attr_entry_find(cache, dir);
    return is_whole(cache, e) && e->present == 0;
}

bool attr_cache_is_whole_since(const struct attr_cache *cache, uint64_t dir, uint64_t moment)
{
    const struct attr_entry *e = attr_entry_find(cache, dir);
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
    bool is_same = was_there && e->inode == inode && inode != NAME_UNSURE;
    dir->present += (uint32_t)(inode != 0) - (uint32_t)was_there;
    e->inode = inode;
    e->lease = dir->lease;
    if (dir->listing && !is_same)
        listing_follow(dir, e);
}

enum name_found attr_cache_name(struct attr_cache *cache, uint64_t parent, struct slice name,
                                uint64_t now_ms, uint64_t *ret_inode)
{
    uint8_t space[NAME_KEY_MAX];
    const struct attr_entry *dir = attr_entry_use(cache, parent, now_ms);
    if (!dir || name.size > NAME_LENGTH_MAX)
        return NAME_UNKNOWN;
    struct name_entry *e = map_get_bytes(&cache->names, name_key(parent, name, space));
    *ret_inode = 0;
    if (slice_equal(name, slice_str(SNAP_DIR))) {
        *ret_inode = dir->snap_dir;
        return dir->snap_dir != 0 ? NAME_KNOWN : NAME_UNKNOWN;
    }
    if (!e || e->lease != dir->lease)
        return is_whole(cache, dir) ? NAME_ABSENT : NAME_UNKNOWN;
    if (e->inode == NAME_UNSURE)
        return NAME_UNKNOWN;
    list_remove(&e->node);
    list_prepend(&cache->names_used, &e->node);
    *ret_inode = e->inode;
    return e->inode != 0 ? NAME_KNOWN : NAME_ABSENT;
}

static bool is_within_listing(const struct attr_cache *cache, const struct attr_entry *dir,
                              struct slice name)
{
    return attr_entry_is_leased(cache, dir) && dir->listing &&
           cookie_first(name) <= dir->listing->end;
}

/* Makes an entry unknown. A whole directory and a listing need a marker, because there a missing
 * entry means that the name does not exist. */
static void name_drop(struct attr_cache *cache, struct attr_entry *dir, struct slice key)
{
    struct name_entry *e = map_get_bytes(&cache->names, key);
    if (is_whole(cache, dir) || is_within_listing(cache, dir, slice_of(key.data + 8, key.size - 8)))
        name_set(cache, dir, key, NAME_UNSURE);
    else if (e)
        name_remove(cache, e);
}

/* True if the cache already has this entry under the current lease. It then stays valid, even if a
 * change of another name has made the reply that repeats it too old to be cached. */
static bool is_known_as(const struct attr_cache *cache, const struct attr_entry *dir,
                        struct slice key, uint64_t inode)
{
    const struct name_entry *e = map_get_bytes(&cache->names, key);
    return e && attr_entry_is_leased(cache, dir) && e->lease == dir->lease && e->inode == inode;
}

void attr_cache_name_put(struct attr_cache *cache, uint64_t parent, struct slice name,
                         uint64_t inode, uint64_t leased_at)
{
    uint8_t space[NAME_KEY_MAX];
    struct attr_entry *dir = attr_entry_find(cache, parent);
    if (name.size > NAME_LENGTH_MAX)
        return;
    struct slice key = name_key(parent, name, space);
    bool is_leased =
        attr_entry_is_leased(cache, dir) && leased_at != 0 && leased_at >= dir->names_changed;
    if (dir && slice_equal(name, slice_str(SNAP_DIR)))
        dir->snap_dir = is_leased && inode_is_snap_dir(inode) ? inode : 0;
    if (inode_is_snap_dir(inode))
        return;
    struct attr_entry *e = attr_entry_find(cache, inode);
    if (e)
        e->parent = parent;
    if (!is_leased && is_known_as(cache, dir, key, inode))
        return;
    if (!is_leased || (inode == 0 && inode_is_snap_dir(parent)))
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

uint64_t attr_cache_parent(const struct attr_cache *cache, uint64_t inode)
{
    const struct attr_entry *e = attr_entry_find(cache, inode);
    return e ? e->parent : 0;
}

void attr_cache_name_change(struct attr_cache *cache, uint64_t parent, struct slice name)
{
    uint8_t space[NAME_KEY_MAX];
    struct attr_entry *dir = attr_entry_get(cache, parent);
    dir->names_changed = ++cache->moment;
    if (name.size > 0 && name.size <= NAME_LENGTH_MAX)
        name_drop(cache, dir, name_key(parent, name, space));
}

uint64_t attr_cache_name_changes(const struct attr_cache *cache, uint64_t parent)
{
    const struct attr_entry *e = attr_entry_find(cache, parent);
    return e ? e->names_changed : 0;
}

/* ---- listings ---- */

/* A reply has listed all names with cookies in (after, last], and they are known by now. So a name
 * in that range that is still unsure does not exist. It leaves the listing, and becomes
 * negative. */
static void remove_unsure(struct attr_entry *dir, uint64_t after, uint64_t last)
{
    struct listing *l = dir->listing;
    uint32_t kept = first_after(l, after), end = first_after(l, last);
    for (uint32_t at = kept; at < end; at++) {
        if (l->names[at]->inode != NAME_UNSURE) {
            l->names[kept++] = l->names[at];
            continue;
        }
        l->names[at]->inode = 0;
        dir->present--;
    }
    if (kept < end)
        memmove(l->names + kept, l->names + end, (l->count - end) * sizeof(struct name_entry *));
    l->count -= end - kept;
}

void attr_cache_list_put(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                         const struct msg_meta_readdir_r *reply, uint64_t leased_at)
{
    uint8_t space[NAME_KEY_MAX];
    struct attr_entry *dir = attr_entry_find(cache, parent);
    struct slice rest = reply->entries.raw;
    uint64_t last = cookie;
    if (!attr_entry_is_leased(cache, dir) || leased_at == 0 || leased_at < dir->names_changed ||
        cookie > listed_end(dir))
        return;
    struct listing *l = listing_grow(dir, reply->entries.count);
    for (struct rec_dirent r; rec_dirent_next(&rest, &r); last = r.cookie) {
        struct name_entry *e = map_get_bytes(&cache->names, name_key(parent, r.name, space));
        if (!e || e->lease != dir->lease || e->inode != r.attr.inode)
            return; /* evicted again */
        if (r.cookie <= last || (r.cookie > l->end && is_listed(l, e)))
            return; /* an invalid reply (S43): out of order, or a name twice */
        if (r.cookie <= l->end)
            continue;
        l->end = e->cookie = r.cookie;
        l->names[l->count++] = e;
    }
    remove_unsure(dir, cookie, reply->end ? LISTED : last);
    if (reply->end) {
        l->end = LISTED;
        dir->whole = dir->lease;
    }
}

enum name_found attr_cache_list(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                                uint64_t now_ms, struct rec_dirent *ret_entry)
{
    const struct attr_entry *dir = attr_entry_use(cache, parent, now_ms);
    if (!dir || !dir->listing)
        return NAME_UNKNOWN;
    uint32_t at = first_after(dir->listing, cookie);
    if (at == dir->listing->count)
        return dir->listing->end == LISTED ? NAME_ABSENT : NAME_UNKNOWN;
    struct name_entry *e = dir->listing->names[at];
    const struct wire_attr *attr = attr_cache_get(cache, e->inode, now_ms);
    if (!attr)
        return NAME_UNKNOWN;
    list_remove(&e->node);
    list_prepend(&cache->names_used, &e->node);
    *ret_entry = (struct rec_dirent){.cookie = e->cookie, .name = name_of(e), .attr = *attr};
    return NAME_KNOWN;
}

bool attr_cache_lacks_little(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                             uint64_t now_ms)
{
    const struct attr_entry *dir = attr_entry_use(cache, parent, now_ms);
    if (!dir || !dir->listing)
        return false;
    const struct listing *l = dir->listing;
    uint32_t at = first_after(l, cookie), end = at + GAP_LOOK, gaps = 0;
    for (; at < end && at < l->count && gaps <= GAPS_MAX; at++)
        gaps += attr_cache_get(cache, l->names[at]->inode, now_ms) == NULL;
    return gaps <= GAPS_MAX && (at == end || l->end == LISTED);
}

/* ---- prefetch ---- */

/* True if another client has changed the directory, or one above it, recently. */
static bool is_restless(const struct attr_entry *dir, uint64_t now_ms)
{
    bool was_recalled = dir->recalled_ms != 0 && now_ms < dir->recalled_ms + ATTR_BACKOFF_MS;
    return was_recalled || now_ms < dir->backoff_ms;
}

void attr_cache_found(struct attr_cache *cache, uint64_t parent)
{
    struct attr_entry *dir = attr_entry_find(cache, parent);
    if (dir && dir->found < UINT32_MAX)
        dir->found++;
}

uint32_t attr_cache_guess(struct attr_cache *cache, uint64_t parent, uint64_t now_ms,
                          uint64_t *ret_cookie)
{
    struct attr_entry *dir = attr_entry_use(cache, parent, now_ms);
    if (!dir || is_whole(cache, dir) || is_restless(dir, now_ms) || dir->cookie == LISTED ||
        dir->found < ((uint64_t)2 << dir->guesses) - 1)
        return 0;
    uint32_t doublings = dir->guesses < GUESS_DOUBLINGS ? dir->guesses : GUESS_DOUBLINGS;
    dir->guesses++;
    *ret_cookie = dir->cookie;
    return GUESS_BYTES << doublings;
}

bool attr_cache_guess_first(struct attr_cache *cache, uint64_t parent, uint64_t now_ms)
{
    struct attr_entry *dir = attr_entry_use(cache, parent, now_ms);
    if (!dir || dir->listing || dir->guesses > 0 || is_restless(dir, now_ms))
        return false;
    dir->guesses++;
    return true;
}

void attr_cache_guessed(struct attr_cache *cache, uint64_t parent, uint64_t cookie, bool is_end)
{
    struct attr_entry *dir = attr_entry_find(cache, parent);
    if (dir)
        dir->cookie = is_end ? LISTED : cookie;
}
