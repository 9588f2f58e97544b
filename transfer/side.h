/* A side of a copy: a tree of this machine or of a cluster, with the same operations for both, so
 * that each may be the source and the target.
 *
 * All functions run in a task (task.h) and may wait. They return 0 or a negated err. Names are
 * single ones, never paths, and links are never followed. An operation that gets a name with
 * its entry works on that file, or fails with -ERR_STALE_HANDLE: a user may have put another one
 * under the name (S41). Only `open` and `enter` may take the other one, and then tell its entry. */
#ifndef CAIRN_TRANSFER_SIDE_H
#define CAIRN_TRANSFER_SIDE_H

#include "transfer/entry.h"
#include "transfer/transfer.h"
#include "transfer/xattrs.h"

/* In place of -ERR_EXISTS from `make` and `rename`: the name exists, but is not listed. The file
 * system takes it for another name, for example because it ignores case. */
#define SIDE_ALIAS (-ERR_GAP)

/* A directory, with a reference count. local_dirs.h manages the descriptor of a local one. */
struct dir {
    struct side *side;
    unsigned references;
    struct dir *parent; /* held; NULL at the top */
    char *name;         /* at the top: as a person named it */
    uint64_t device, inode;
    int fd;
    struct list node; /* side->open_dirs */
};

/* The object of an operation on attributes: an open file, a name in a directory, or, with neither,
 * the directory itself. */
struct node {
    struct dir *dir;
    const char *name;
    struct side_file *file;
    struct entry entry;
};

struct side_ops {
    /* The names are sorted, also after an error. One whose entry cannot be read has a status of its
     * own; that happens only on this machine. */
    int (*list)(struct dir *d, struct names *ret_names);
    int (*look)(struct dir *d, const char *name, struct entry *ret_entry);
    /* -ERR_NOT_DIR for anything but a directory, also for a link to one. `entry` becomes that of
     * the directory that was opened. */
    int (*enter)(struct dir *d, const char *name, struct entry *entry, struct dir **ret_dir);
    void (*leave)(struct dir *d);

    /* Creates a directory, symbolic link or special file. Never overwrites: -ERR_EXISTS.
     * Directories are made for their owner only. `text` is the text of a link. */
    int (*make)(struct dir *d, const char *name, const struct entry *like, struct slice text,
                struct entry *ret_made);
    /* Creates a hard link to the file `of`, which is `of_name` in `of_dir` on the same side. */
    int (*link)(struct dir *d, const char *name, struct dir *of_dir, const char *of_name,
                const struct entry *of);
    /* Renames within `d`. -ERR_EXISTS: `new_name` exists, and `replaces` is false. */
    int (*rename)(struct dir *d, const char *name, const char *new_name, bool replaces);
    int (*remove)(struct dir *d, const char *name, bool is_dir);
    int (*read_link)(struct dir *d, const char *name, const struct entry *entry,
                     struct bytes *text);

    /* `what`: enum entry_attributes, from `as`; the new entry is put into node->entry. */
    int (*set)(struct node *node, const struct entry *as, unsigned what);
    int (*xattrs)(const struct node *node, struct xattrs *ret_xattrs);
    /* A value without data removes the attribute. */
    int (*set_xattr)(const struct node *node, const char *name, struct slice value);

    /* Files. */
    int (*open)(struct dir *d, const char *name, const struct entry *entry,
                struct side_file **ret_file, struct entry *ret_now);
    /* As `open`, but also for writing. -ERR_STALE_HANDLE: the name has another file now. */
    int (*edit)(struct dir *d, const char *name, const struct entry *entry,
                struct side_file **ret_file, struct entry *ret_now);
    /* In a cluster "" makes a file that has no name until it is linked (with `of_dir` NULL), and
     * ends when it is closed before that. `layout`: how a cluster shall keep it; 0 = as the
     * directory says. */
    int (*create)(struct dir *d, const char *name, uint8_t layout, struct side_file **ret_file,
                  struct entry *ret_made);
    /* Only in a cluster: makes a durable file with the size and attributes of `like` (client_put).
     * It replaces `old`. -ERR_NOT_SUPPORTED: it could not keep the replicas of `old`. */
    int (*put)(struct dir *d, const char *name, const struct entry *old, const struct entry *like,
               struct buf *data, struct entry *ret_made);
    int (*look_again)(struct side_file *f, struct entry *ret_now);
    /* Up to SIDE_PIECE bytes into the block; fewer only at the end. */
    int (*read)(struct side_file *f, uint64_t offset, size_t size, struct buf *into,
                size_t *ret_size);
    /* Takes the reference. */
    int (*write)(struct side_file *f, uint64_t offset, struct buf *take_block, size_t size);
    /* Only within a cluster: appends up to `size` bytes of `from` at to->end, which it advances,
     * and moves no data. Call it before `reserve`. -ERR_NOT_SUPPORTED: the caller must copy. */
    int (*clone)(struct side_file *from, struct side_file *to, uint64_t size);
    /* The next range with data at or behind `offset`; *ret_begin is the size when none is left.
     * What is lost is data or an error, never a hole. */
    int (*next_data)(struct side_file *f, uint64_t offset, uint64_t size, uint64_t *ret_begin,
                     uint64_t *ret_end);
    /* As client_hashes. */
    int (*hashes)(struct side_file *f, uint64_t offset, struct span_hashes *ret_hashes,
                  uint64_t *ret_next);
    /* After `edit`, call this before `hashes` or a write, even if the size stays. It shuts out what
     * a killed writer has left uncommitted (D9). */
    int (*resize)(struct side_file *f, uint64_t size);
    /* Zeroes a range, if possible by a hole. */
    int (*punch)(struct side_file *f, uint64_t offset, size_t size);
    /* These two are NULL where the side knows no quotas. `reserve` takes a new file's size from its
     * quota before any byte is sent; -ERR_QUOTA. */
    int (*reserve)(struct side_file *f, uint64_t size);
    int (*room)(struct dir *d, struct side_room *ret_room);
    /* Call it after the last write. Sets the size. Unless the side is_settling, it also makes the
     * data durable. */
    int (*finish)(struct side_file *f, uint64_t size);
    void (*close)(struct side_file *f);
    /* Makes finished files durable. */
    int (*settle)(struct side_file *const *files, unsigned count);
    /* The same for the names in a directory; `all`: and for all else in its file system. */
    int (*settle_names)(struct dir *d, bool all);
};

/* ---- directories of both ---- */
/* The caller gets one reference; dir_hold adds one, and the last dir_drop frees the directory. */
struct dir *dir_new(struct side *side, struct dir *parent, const char *name);
struct dir *dir_hold(struct dir *d);
void dir_drop(struct dir *d);
/* Appends the path of a name for a person; name may be NULL. */
void dir_path(const struct dir *d, const char *name, struct bytes *path);

/* True if a local directory begins a mount of Cairn, or is a top inside one. The copy skips it: a
 * cluster that is mounted inside the source would be copied into itself for ever. */
bool side_is_in_mount(struct dir *d);

/* ---- the two sides; what they are given is borrowed ---- */
/* It keeps up to `open_max` directories open. */
void side_local_init(struct side *side, struct tasks *tasks, const struct client_caller *who,
                     unsigned open_max);
/* The top of what is copied; follows links as admin/requests/follow.h says. "" is the working
 * directory. */
int side_local_top(struct side *side, const char *path, struct dir **ret_dir);
struct dir *side_cluster_top(struct side *side, const char *path, uint64_t inode);

#endif
