/* The files and directories of a disk, for the world and libc/. Nothing here waits or has faults.
 * A function that returns int gives 0 or a negated errno. */
#ifndef CAIRN_TESTS_WORLD_INODE_H
#define CAIRN_TESTS_WORLD_INODE_H

#include <sys/stat.h>

#include "common/base/map.h"
#include "tests/world/disk.h"

struct inode {
    struct disk *disk;
    uint64_t number;
    mode_t mode;
    gid_t gid;
    unsigned references;
    unsigned links, opens; /* with either, its pages take space */
    struct inode *parent;  /* of its last name; referenced. NULL for a root */
    char *name;
    int64_t born_us, changed_us; /* by the wall clock */
    const void *locker;          /* the description that has the flock; or NULL */

    /* A directory: */
    struct map entries;   /* name -> inode */
    uint64_t last_change; /* in the disk's journal */
    struct disk *mounted; /* on it; or NULL */

    /* A file: */
    uint64_t size, page_count;
    struct map pages;        /* by index */
    uint8_t *mapping;        /* if it was ever mapped, its pages lie here */
    uint64_t writable_bytes; /* of the mapping */
    struct list dirty;       /* unflushed pages */
    struct list dirty_node;  /* in the disk */
    uint64_t size_on_disk;
    uint64_t write_hint; /* F_SET_RW_HINT; the world evicts no inode */
    uint64_t shrunk_to;  /* the lowest length since the last flush, if that fell; else UINT64_MAX */
};

/* Without a name, and with one reference. */
struct inode *inode_create(struct disk *d, mode_t mode);
struct inode *inode_ref(struct inode *i);
void inode_unref(struct inode *i);
/* Adds to `links` and `opens`, with a reference for each. */
void inode_count_users(struct inode *i, int links, int opens);

/* ---- contents: inode.c ---- */

/* Returns the bytes that were read: fewer than `size` only at the end. */
size_t inode_read(const struct inode *i, uint64_t offset, void *into, size_t size);
/* Returns the bytes that were written: fewer than `size` only on a full disk. */
size_t inode_write(struct inode *i, uint64_t offset, const void *data, size_t size);
void inode_resize(struct inode *i, uint64_t size);
/* Gives the range its pages, and keeps the length. -ENOSPC leaves some of them allocated. */
int inode_allocate(struct inode *i, uint64_t offset, uint64_t size);
void inode_punch(struct inode *i, uint64_t offset, uint64_t size);
/* The first offset from `offset` on that has data, or has none; the length if there is none. */
uint64_t inode_seek(const struct inode *i, uint64_t offset, bool wants_data);
/* The contents in one piece, valid while the inode lives. A store into it is never flushed. */
void *inode_map(struct inode *i);
/* Changes one byte on the disk and in the cache, as rot does. False in a hole. */
bool inode_flip(struct inode *i, uint64_t offset, uint8_t bits);

void inode_flush(struct inode *i);
void inode_fail_flush(struct inode *i);
/* Takes the pages of a failed flush out of the cache: a read then gets what the disk has. */
void inode_evict(struct inode *i);
/* Keeps each unflushed page with the first chance, and drops the others. Keeps an unflushed length
 * with the second. */
void inode_lose_power(struct inode *i, unsigned kept_percent, unsigned length_percent);

/* ---- names: disk.c ---- */

/* NULL if the directory has no such entry. */
struct inode *directory_get(const struct inode *dir, const char *name);
/* Makes or replaces an entry; NULL removes it. */
void directory_set(struct inode *dir, const char *name, struct inode *i);
/* Moves an entry in one step, over any that is there. */
void directory_move(struct inode *from, const char *name, struct inode *to, const char *new_name);
/* Commits the journal up to the directory's last change. */
void directory_flush(struct inode *dir);

#endif
