/* The sums of directories, inside the state machine (docs/internals/quotas.md). state.h includes
 * this file. A row that cannot be read becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_QUOTAS_SUMS_H
#define CAIRN_METASERVER_FS_QUOTAS_SUMS_H

#include "metaserver/fs/fs.h"

struct op;
struct inode;

enum { SUMS_PENDING_MAX = 64 }; /* directories; with one more the changes go up early */
#define SUMS_COMPLETE UINT64_MAX

/* Also a change of them, in modular arithmetic. */
struct totals {
    unsigned __int128 bytes; /* the sizes of regular files. Q6: sparse ones can exceed 2^64 */
    uint64_t files;          /* inodes that are not directories */
    uint64_t dirs;
    struct quota_amount orphans; /* that are charged; not part of the others */
    uint64_t stored_bytes;       /* on the disks; owners.c keeps it */
};

/* A SUMS row. A directory without one has all zeros. */
struct sums {
    uint64_t parent; /* 0: the root, or it has no name */
    struct totals total;
    uint32_t height; /* levels of directories below it, or more: it falls only with total.dirs */
    bool has_quota;
};

/* The SUMS_STATE row. */
struct sums_state {
    /* Where the count after an upgrade from level 1 has ended. Unused, but in the state hash. */
    uint64_t next_dir, next_cookie;
    uint64_t quota_epoch; /* the log index of the last pause; 0 = there was none */
    uint32_t quota_count;
};

/* A change that has not reached the row of its directory yet, nor those above. */
struct sums_change {
    uint64_t dir;
    struct totals by;
    uint32_t height; /* the directory has at least this one afterwards */
};

static inline void totals_add(struct totals *to, struct totals more)
{
    to->bytes += more.bytes;
    to->files += more.files;
    to->dirs += more.dirs;
    to->orphans.bytes += more.orphans.bytes;
    to->orphans.files += more.orphans.files;
    to->stored_bytes += more.stored_bytes;
}

static inline struct totals totals_negated(struct totals t)
{
    return (struct totals){
        -t.bytes, -t.files, -t.dirs, {-t.orphans.bytes, -t.orphans.files}, -t.stored_bytes};
}

static inline bool totals_are_equal(struct totals a, struct totals b)
{
    return a.bytes == b.bytes && a.files == b.files && a.dirs == b.dirs &&
           a.orphans.bytes == b.orphans.bytes && a.orphans.files == b.orphans.files &&
           a.stored_bytes == b.stored_bytes;
}

/* For replies and limits, which end at INT64_MAX. */
static inline uint64_t totals_bytes(struct totals t)
{
    return t.bytes < INT64_MAX ? (uint64_t)t.bytes : INT64_MAX;
}

int sums_state_get(struct fs_view *v, struct sums_state *ret);
void sums_state_put(struct fs *fs, const struct sums_state *s);
int sums_unpack(struct slice value, struct sums *ret); /* -ERR_CORRUPT */
struct sums sums_get(struct fs_view *v, uint64_t dir);
void sums_put(struct fs *fs, uint64_t dir, const struct sums *s);

/* An operation reports each change of a directory entry, and puts the inode afterwards. It reports
 * a removal before it lowers nlink. */
void sums_name_added(struct op *o, struct inode *i, uint64_t dir);
void sums_name_removed(struct op *o, struct inode *i, uint64_t dir);
void sums_name_moved(struct op *o, struct inode *i, uint64_t from, uint64_t to);
void sums_resized(struct op *o, const struct inode *i, uint64_t old_size);
/* Writes the reported changes into the rows. Runs at the end of each log entry. */
void sums_flush(struct op *o);
/* The same where no directory can have become deeper. */
void sums_settle(struct fs *fs);
/* Adds to the stored bytes of a directory, which may be 0 for none. Leaves the view's cursor. */
void sums_stored(struct fs *fs, uint64_t dir, uint64_t by);

/* Q10: an inode that loses its last name keeps the directory of its quota as counted_in, and the
 * root if it has none. It is *charged* there, and to its owners, while a session is known to have
 * it open. A hold alone does not say that: a sleeping mount gets one for each file that it may have
 * open. An orphan from before level 7 may have no such directory. */
uint64_t sums_place_of_orphan(struct op *o, uint64_t dir);
bool sums_is_charged(struct fs_view *v, const struct inode *i);
/* True if the session holds this orphan, and sums_charge would note that. */
bool sums_lacks_charge(struct fs_view *v, const struct inode *i, uint64_t session);
/* These two may change i->is_charged. The caller then puts the inode. */
void sums_charge(struct op *o, struct inode *i, uint64_t session);
void sums_discharge(struct op *o, struct inode *i, uint64_t session);
/* Before sums_name_added for an inode that may have no name. */
void sums_adopt(struct op *o, struct inode *i);

/* Q5: -ERR_NAME_TOO_LONG if a new directory in `parent` would lie deeper than FS_DEPTH_MAX. With
 * `moved` the same for a tree that moves there; a tree may always move upwards. A mirror has the
 * higher limit of write-behind. */
int sums_check_depth(const struct op *o, uint64_t parent, uint64_t moved);
/* The depth of a directory, or of the one in which another inode counts; 0 if that is at most
 * `shallow`. While the whole tree is so shallow, it reads only one row. */
uint32_t sums_depth_beyond(const struct op *o, uint64_t inode, uint32_t shallow);

#endif
