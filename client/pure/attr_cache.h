/* The cache of attributes and directory entries under metadata leases (docs/internals/coherence.md,
 * "Metadata leases"). Pure: the time is an argument. One thread.
 *
 * A lease on an inode covers its attributes, also the extended ones, and for a directory its cached
 * entries. It ends with a recall of the inode or of all inodes. No lease is valid from `until_ms`
 * on.
 *
 * The cache has at most `entries_max` inodes and as many directory entries. It evicts the least
 * recently used. A reply is "shown" if the kernel may cache it. A "local" change is one by this
 * client. */
#ifndef CAIRN_CLIENT_PURE_ATTR_CACHE_H
#define CAIRN_CLIENT_PURE_ATTR_CACHE_H

#include <stdint.h>

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/slice.h"
#include "common/wire/codec.h"

enum {
    ATTR_CACHE_ENTRIES = 65536, /* unless the client's options say otherwise */
    ATTR_SHOWN_MS = 200,        /* the kernel may cache a reply for this long */
    ATTR_LATE_MS = 200,         /* the kernel may start that time this much later */
    ATTR_PAUSE_MS = 3000,       /* nothing is shown for this long after a recall that had to wait */
    ATTR_BACKOFF_MS = 10000,    /* an inode is not shown for this long after a wide recall */
    ATTR_PATIENCE_MS = 10,      /* a narrow recall that still waits after this counts as wide */
    ATTR_ABSENT_SLOTS = 16384,  /* negative entries that the kernel may cache at once */
};

struct attr_cache {
    unsigned entries_max;
    uint64_t until_ms; /* all leases expire then; the owner sets it */
    uint64_t moment;   /* a logical clock for queries and changes; each local change raises it */
    uint64_t leases;   /* the number of the newest lease */
    uint64_t ended;    /* all leases up to this number have ended */
    uint64_t shown_ms, dropped_ms; /* the latest shown_ms of all entries; of removed entries */
    uint64_t evicted_ms;           /* of those removed entries whose inodes still exist */
    uint64_t backoff_ms;           /* nothing is shown before this time */
    unsigned dropping;             /* invalidations of attributes that are under way */
    struct absent_name *absent;    /* ATTR_ABSENT_SLOTS shown negative entries; owned, or NULL */
    struct map attrs, names;
    struct list attrs_used, names_used; /* most recently used first */
};

void attr_cache_init(struct attr_cache *cache, unsigned entries_max, uint64_t seed);
void attr_cache_release(struct attr_cache *cache);
/* Removes all entries. Call it when the session is lost. */
void attr_cache_clear(struct attr_cache *cache);

/* Records that the leader has leased the inode. Its attributes may be unknown. */
void attr_cache_lease(struct attr_cache *cache, uint64_t inode);
/* Ends the lease on the inode, or on all inodes. The attributes stay for attr_cache_last. Returns
 * the ms until the kernel's cached copy has expired. */
uint64_t attr_cache_recall(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
uint64_t attr_cache_recall_all(struct attr_cache *cache, uint64_t now_ms);

/* What the kernel may cache under the lease of an inode. */
enum attr_copy {
    ATTR_COPY_NONE,
    ATTR_COPY_ENTRIES,  /* only entries that the change leaves true */
    ATTR_COPY_CURRENT,  /* also the attributes, which may be invalidated */
    ATTR_COPY_DROPPING, /* also the attributes, whose invalidation is under way */
    ATTR_COPY_EXPIRES,  /* something that can only expire */
};
/* Ends the lease for a narrow recall (struct rec_recall). */
enum attr_copy attr_cache_recall_narrow(struct attr_cache *cache, const struct rec_recall *recall,
                                        uint64_t now_ms);
/* Records that this narrow recall must wait for a thread. */
void attr_cache_recall_is_late(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
/* Record the start and the end of an invalidation of the inode's attributes. Nothing is shown in
 * between, because the invalidation could overtake that reply. */
void attr_cache_copy_dropping(struct attr_cache *cache, uint64_t inode);
void attr_cache_copy_dropped(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
/* Records that the kernel may have old permissions, until the inode is shown again. */
void attr_cache_copy_outdated(struct attr_cache *cache, uint64_t inode);

/* Asks whether the kernel may cache a reply for ATTR_SHOWN_MS, and records it if so. The reply has
 * the attributes of `inode` and its entry in `parent`; parent 0 = only the attributes. False
 * without a lease. Also false after a recent recall, because further recalls might have to wait. */
bool attr_cache_show(struct attr_cache *cache, uint64_t parent, uint64_t inode, uint64_t now_ms);
/* The same for a negative entry. */
bool attr_cache_show_absent(struct attr_cache *cache, uint64_t parent, struct slice name,
                            uint64_t now_ms);
/* Records that the client sends a change of the inode's attributes. Other clients may see the
 * result first. So the attributes are unknown until the reply to this change or to a later
 * query. */
void attr_cache_change(struct attr_cache *cache, uint64_t inode);
/* The same for a change of a directory's entries, which leaves its rights known. */
void attr_cache_change_times(struct attr_cache *cache, uint64_t inode);

/* Returns the attributes, or NULL if they are unknown or not leased. The cache owns them. */
const struct wire_attr *attr_cache_get(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
/* True if no other client can have changed the inode since attr_cache_last. */
bool attr_cache_is_current(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
/* Returns the last attributes received, which may be stale, or NULL. */
const struct wire_attr *attr_cache_last(const struct attr_cache *cache, uint64_t inode);
/* Stores the attributes of a reply, unless the cache has a newer attr.version. `leased_at` is the
 * `moment` of the request, or 0 if the reply has no lease. */
void attr_cache_put(struct attr_cache *cache, const struct wire_attr *attr, uint64_t leased_at);
/* Stores the attributes of a directory of which the reply leases only the rights. A recall of its
 * rights_key ends that lease. */
void attr_cache_rights_put(struct attr_cache *cache, const struct wire_attr *attr,
                           uint64_t leased_at);
/* Returns attributes of which only mode, owner and extras are current; NULL without that lease. */
const struct wire_attr *attr_cache_rights(const struct attr_cache *cache, uint64_t inode,
                                          uint64_t now_ms);
/* Updates times, version and link count of `parent` after a local change of its entries, if they
 * are current. That saves a query. `changed` has the attributes that the change gave to the entry's
 * inode. */
void attr_cache_touch_dir(struct attr_cache *cache, uint64_t parent,
                          const struct wire_attr *changed, int nlink_delta);
/* Sets the inode's atime, if `atime_ns` is later than its atime and ctime. */
void attr_cache_read(struct attr_cache *cache, uint64_t inode, int64_t atime_ns);
/* Forgets an inode that still exists; and one that is gone. */
void attr_cache_evict(struct attr_cache *cache, uint64_t inode);
void attr_cache_drop(struct attr_cache *cache, uint64_t inode);

/* Extended attributes: all of one inode, as an encoded list of struct rec_xattr. */
/* False if they are unknown. The cache owns the list, which is valid until the next change. */
bool attr_cache_xattrs(struct attr_cache *cache, uint64_t inode, uint64_t now_ms,
                       struct slice *ret_list);
/* Stores a copy, unless the list is larger than XATTRS_SMALL, or the client has changed the inode
 * since the request. `leased_at` as in attr_cache_put; with 0 it only forgets the old list. */
void attr_cache_xattrs_put(struct attr_cache *cache, uint64_t inode, struct slice list,
                           uint64_t leased_at);
/* Sets the next inode of a listing that has extended attributes, and returns the earlier one; 0 =
 * none. */
uint64_t attr_cache_swap_next(struct attr_cache *cache, uint64_t inode, uint64_t next);

/* A file's fcntl locks have a lease of their own, which a recall of its locks_key ends. */
/* Stores a copy of meta_lock_r.all from a reply that has a lease. */
void attr_cache_locks_put(struct attr_cache *cache, uint64_t inode, struct slice all);
/* True if surely no lock conflicts with this one. Otherwise only the leader knows, because an
 * unlock recalls nothing. */
bool attr_cache_lock_is_free(const struct attr_cache *cache, uint64_t inode,
                             const struct rec_lock *lock, uint64_t now_ms);

enum name_found { NAME_UNKNOWN, NAME_KNOWN, NAME_ABSENT };
/* Looks up a directory entry. `*ret_inode` is its inode for NAME_KNOWN. Snapshots come without a
 * recall, so a SNAP_DIR or a name in one is never NAME_ABSENT. */
enum name_found attr_cache_name(struct attr_cache *cache, uint64_t parent, struct slice name,
                                uint64_t now_ms, uint64_t *ret_inode);
/* Stores a directory entry; inode 0 = a negative one. It is valid while the current lease on
 * `parent` lasts. Forgets the entry instead if the reply has no lease (leased_at 0), or if the
 * client has sent a change of an entry in `parent` since the request. */
void attr_cache_name_put(struct attr_cache *cache, uint64_t parent, struct slice name,
                         uint64_t inode, uint64_t leased_at);
/* Finds an entry of `inode`, for people: it may be stale. Looks at the entries in the order of
 * their last use, and lowers `*budget` by one for each, until that is 0. The cache owns the name.
 */
bool attr_cache_name_of(const struct attr_cache *cache, uint64_t inode, unsigned *budget,
                        uint64_t *ret_parent, struct slice *ret_name);
/* The directory in which the inode was seen last, as a hint; 0 = none. */
uint64_t attr_cache_parent(const struct attr_cache *cache, uint64_t inode);
/* Records that the client sends a change of this entry, which becomes unknown. */
void attr_cache_name_change(struct attr_cache *cache, uint64_t parent, struct slice name);
/* Marks a new directory as empty, if it is leased and no entry has changed since the request. The
 * directory is then "whole": a name that is not in the cache does not exist. It stays whole until
 * its lease ends or one of its entries is evicted. */
void attr_cache_is_new(struct attr_cache *cache, uint64_t dir, uint64_t leased_at);
/* True if the directory is known to be empty. */
bool attr_cache_is_empty(const struct attr_cache *cache, uint64_t dir);
/* True if the directory is whole, and no local change of it or its entries came after `moment`. */
bool attr_cache_is_whole_since(const struct attr_cache *cache, uint64_t dir, uint64_t moment);
/* Returns a number that changes with each local change of an entry in the directory. */
uint64_t attr_cache_name_changes(const struct attr_cache *cache, uint64_t parent);

/* Listings. They follow the changes of their entries, so a local change does not drop one. */
/* Stores the order of a reply's entries, which follow `cookie`, if all before them are known. Store
 * the entries themselves first. With the last one the directory becomes whole. `leased_at` as in
 * attr_cache_name_put; it must be 0 while a change of the directory awaits its reply (L51). */
void attr_cache_list_put(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                         const struct msg_meta_readdir_r *reply, uint64_t leased_at);
/* Finds the entry after `cookie`. NAME_ABSENT at the directory's end. NAME_UNKNOWN also if only the
 * entry's attributes are unknown. The cache owns the name, until its next change. */
enum name_found attr_cache_list(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                                uint64_t now_ms, struct rec_dirent *ret_entry);
/* True if the cache can serve all but a few of the next thousand entries after `cookie`. A small
 * reply then closes the gap. */
bool attr_cache_lacks_little(struct attr_cache *cache, uint64_t parent, uint64_t cookie,
                             uint64_t now_ms);

/* Prefetch. git looks up each name separately, and one listing can replace many lookups. */
/* Counts a lookup in the directory that the leader has served. */
void attr_cache_found(struct attr_cache *cache, uint64_t parent);
/* Call it when another lookup goes to the leader. Returns how many bytes of the listing after
 * `*ret_cookie` to prefetch; 0 = none. It prefetches at the 2nd, 4th, 8th ... lookup, so a few
 * lookups in a large directory stay cheap. It skips directories that another client has changed
 * recently. */
uint32_t attr_cache_guess(struct attr_cache *cache, uint64_t parent, uint64_t now_ms,
                          uint64_t *ret_cookie);
/* True if a walk should prefetch the start of the listing; once under each lease. */
bool attr_cache_guess_first(struct attr_cache *cache, uint64_t parent, uint64_t now_ms);
/* Records that the listing has arrived up to `cookie`. */
void attr_cache_guessed(struct attr_cache *cache, uint64_t parent, uint64_t cookie, bool is_end);

#endif
