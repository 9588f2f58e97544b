/* Names and attributes that the leader has leased to this client (docs/internals/coherence.md).
 * Pure: the time is an argument. One thread.
 *
 * Who keeps an inode keeps its attributes, and what it knows of names in it. All of it ends when
 * the inode is recalled, when everything is, and at `until_ms`.
 * Bounded: at most `entries_max` inodes and as many names; the one used longest ago goes. */
#ifndef CAIRN_CLIENT_PURE_ATTR_CACHE_H
#define CAIRN_CLIENT_PURE_ATTR_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/slice.h"
#include "common/wire/types.h"

enum {
    ATTR_CACHE_ENTRIES = 65536,
    ATTR_SHOWN_MS = 200,  /* how long somebody above us may go by an answer, */
    ATTR_LATE_MS = 200,   /* and so much later it may begin to count */
    ATTR_PAUSE_MS = 3000, /* nothing is shown for so long after a recall that had to wait, */
    ATTR_CALM_MS = 10000, /* and what was recalled for so long */
};

struct attr_cache {
    unsigned entries_max;
    uint64_t until_ms; /* nothing is believed from then on; set by the owner */
    uint64_t moment;   /* raised with each own change: questions and changes are dated by it */
    uint64_t leases;   /* given so far */
    uint64_t ended;    /* all up to this one have ended */
    uint64_t shown_ms, dropped_ms; /* the latest of all, and of entries that are gone */
    uint64_t calm_ms;              /* nothing is shown before */
    struct map attrs, names;
    struct list attrs_used, names_used; /* most recently used first */
};

void attr_cache_init(struct attr_cache *cache, unsigned entries_max, uint64_t seed);
void attr_cache_release(struct attr_cache *cache);
/* The session was lost: nothing is known any more. */
void attr_cache_clear(struct attr_cache *cache);

/* The leader has noted that we keep the inode; its attributes need not be known. */
void attr_cache_lease(struct attr_cache *cache, uint64_t inode);
/* The inode is given back. Its last attributes stay. Returns in how many ms nobody above us goes by
 * it any more. */
uint64_t attr_cache_recall(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
uint64_t attr_cache_recall_all(struct attr_cache *cache, uint64_t now_ms);
/* Somebody above us wants to go by an answer for ATTR_SHOWN_MS: by the attributes of `inode`, and
 * by the fact that a name in `parent` leads there, or nowhere (0). Without a parent by the
 * attributes alone. False when it is not leased, or was recalled lately: each recall would have to
 * wait then. */
bool attr_cache_show(struct attr_cache *cache, uint64_t parent, uint64_t inode, uint64_t now_ms);
/* An own change of its attributes leaves. Others may see the new ones before we hear of them: they
 * are not known until an answer to this change, or to a later question. */
void attr_cache_change(struct attr_cache *cache, uint64_t inode);

/* NULL when they are not known, or not leased. */
const struct wire_attr *attr_cache_get(struct attr_cache *cache, uint64_t inode, uint64_t now_ms);
/* The last that were heard of, true or not. */
const struct wire_attr *attr_cache_last(const struct attr_cache *cache, uint64_t inode);
/* Of an answer. leased_at: the `moment` at which it was asked for, 0 when the answer is not leased.
 * Older ones (by attr.version) than the known ones are ignored. */
void attr_cache_put(struct attr_cache *cache, const struct wire_attr *attr, uint64_t leased_at);
/* An own change of names in directory `parent` gave an inode the attributes `changed`: times,
 * version and link count of the directory are put right at once, without asking again. */
void attr_cache_touch_dir(struct attr_cache *cache, uint64_t parent,
                          const struct wire_attr *changed, int nlink_delta);
/* It was read since its last change, then. */
void attr_cache_read(struct attr_cache *cache, uint64_t inode, int64_t atime_ns);
void attr_cache_drop(struct attr_cache *cache, uint64_t inode);

enum name_found { NAME_UNKNOWN, NAME_KNOWN, NAME_ABSENT };
enum name_found attr_cache_name(struct attr_cache *cache, uint64_t parent, struct slice name,
                                uint64_t now_ms, uint64_t *ret_inode);
/* inode 0 = there is no such name. Kept as long as `parent` is, without a break. Forgotten when it
 * is not leased (leased_at 0), or when an own change of names in `parent` has left since. */
void attr_cache_name_put(struct attr_cache *cache, uint64_t parent, struct slice name,
                         uint64_t inode, uint64_t leased_at);
/* An own change of that name leaves. */
void attr_cache_name_change(struct attr_cache *cache, uint64_t parent, struct slice name);
/* The directory has just been made. If it is leased, and no name in it was changed since that was
 * asked for, nothing is in it. From then on it is known whole, for as long as it is leased and no
 * name of it was thrown out: what has no entry is not there. */
void attr_cache_is_new(struct attr_cache *cache, uint64_t dir, uint64_t leased_at);
/* False: something is, or may be. */
bool attr_cache_is_empty(const struct attr_cache *cache, uint64_t dir);
/* The directory is known whole, and no own change of it, or of a name in it, came after `moment`.
 */
bool attr_cache_is_whole_since(const struct attr_cache *cache, uint64_t dir, uint64_t moment);
/* Another number after each own change of names in the directory. */
uint64_t attr_cache_name_changes(const struct attr_cache *cache, uint64_t parent);

/* git asks for each name by itself, and one list would answer many. */
/* The leader has found a name in the directory. */
void attr_cache_found(struct attr_cache *cache, uint64_t parent);
/* The leader is asked for one more. Returns how many bytes of the list behind `*ret_cookie` are
 * worth fetching with it; 0 = none. That is so with the 2nd, 4th, 8th ... name: a few names of a
 * large directory cost little. Never of a directory that another client changes. */
uint32_t attr_cache_guess(struct attr_cache *cache, uint64_t parent, uint64_t now_ms,
                          uint64_t *ret_cookie);
/* That part has come, up to `cookie`. */
void attr_cache_guessed(struct attr_cache *cache, uint64_t parent, uint64_t cookie, bool is_end);

#endif
