/* The trash inside the state machine (docs/internals/trash.md). A removed name waits in a TRASH
 * row, and keeps its inode alive. The directory that it stood in has a name or a row of its own, so
 * each row has a path. All of it on the thread of its view; errors are those of the store unless
 * named. */
#ifndef CAIRN_METASERVER_FS_TRASH_TRASH_H
#define CAIRN_METASERVER_FS_TRASH_TRASH_H

#include "metaserver/fs/trash/removal.h"

struct trash_row {
    uint64_t number; /* its key; rises with each removal */
    int64_t time_ns;
    uint32_t uid;         /* who removed it */
    uint64_t dir, inode;  /* with TRASH_EVICTED the row does not keep the inode */
    int64_t dir_mtime_ns; /* before the removal */
    struct slice name;    /* in the store: valid until the next change */
    /* These are zero in rows that level 2 wrote. */
    uint64_t removal;
    uint8_t flags;  /* enum trash_flags */
    uint32_t owner; /* of an evicted file */
};
int trash_unpack(struct slice key, struct slice value, struct trash_row *ret); /* -ERR_CORRUPT */
int trash_get(struct fs_view *v, uint64_t number, struct trash_row *ret);      /* -ERR_NO_ENTRY */
void trash_put(struct fs *fs, const struct trash_row *row);
/* Their dates may be from a wrong clock, so all present rows age from now on. */
void trash_date_all(struct op *o);
/* The time from which the row ages. */
int64_t trash_removed_ns(struct fs_view *v, const struct trash_row *row);
/* The first with a number above `after`; -ERR_NO_ENTRY. */
int trash_next(struct fs_view *v, uint64_t after, struct trash_row *ret);

/* Whether names that are removed from this directory get into the trash. */
bool trash_is_on(const struct fs *fs, struct fs_view *v, const struct inode *dir);
/* `i` loses `name` in `dir`: adds a row, if the trash takes it. Call it before the times of `dir`
 * change, and before inode_drop_link. The caller puts `dir`. */
void trash_add(struct op *o, struct inode *i, struct inode *dir, struct slice name,
               const struct remover *by);
/* Removes a row of `dir`. The caller puts `dir`, and calls trash_detach unless the row is evicted.
 */
void trash_remove(struct fs *fs, const struct trash_row *row, struct inode *dir, bool is_restored);
/* One row less leads to the inode. The caller puts or frees it. */
void trash_detach(struct fs *fs, struct inode *i);

/* Reads the row's inode. False unless that is a file with chunks, which only the trash keeps. */
bool trash_may_evict(struct fs_view *v, const struct trash_row *row, struct inode *ret);

static inline bool trash_is_only_name(const struct inode *i)
{
    return i->nlink == 0 && i->trash.names > 0;
}
/* Adds an inode to struct trash_state, or takes it off; nothing unless trash_is_only_name. The
 * caller puts it. */
void trash_count(struct fs *fs, struct inode *i);
void trash_uncount(struct fs *fs, struct inode *i);
/* Adds the share that a counted inode remembers to the counters; `by` is 1 or -1. */
void trash_state_add(struct trash_state *sum, const struct inode *i, int by);

/* ---- who may see what ---- */

/* One caller's view of the trash, for one request. */
struct trash_scope {
    struct fs_view *view;
    struct wire_caller caller;
    struct inode top;
    unsigned reads; /* of inodes, so far */
    /* The last directory that was asked for. A removed tree has many names in each. */
    struct inode dir;
    int status;
    struct inode branch; /* the entry of `top` that leads to it; number 0 = it is `top` */
};
/* -ERR_NO_ENTRY, -ERR_NOT_DIR, -ERR_ACCESS: the caller may not search `top`. */
int trash_scope_init(struct trash_scope *s, struct fs_view *v, const struct wire_caller *caller,
                     uint64_t top);
/* Sets s->dir and s->branch. -ERR_NO_ENTRY: it does not lie below `top`, or too far below;
 * -ERR_ACCESS: the caller may not search it, or one on the way. It may be in the trash. */
int trash_scope_enter(struct trash_scope *s, uint64_t dir);
/* Enters the row's directory, and reads its inode. Of an evicted file that has only type and owner.
 * -ERR_NO_ENTRY: it is hidden from the caller. */
int trash_scope_see(struct trash_scope *s, const struct trash_row *row, struct inode *ret_inode);

#endif
