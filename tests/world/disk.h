/* Disks: each is a file system in memory that knows what is flushed. A disk lives as long as the
 * world. The rules of world.h apply.
 *
 * What a power cut leaves:
 *   pages    any subset of the unflushed pages. A page is whole, and has its last flushed
 *            contents or any later ones
 *   lengths  the last flushed length or a later one, whichever pages are kept. A truncate has
 *            happened or has not
 *   names    the changes up to some point, as a journal does. Only a flush of a directory or of the
 *            whole disk commits them
 * Nothing is flushed by time alone. */
#ifndef CAIRN_TESTS_WORLD_DISK_H
#define CAIRN_TESTS_WORLD_DISK_H

#include <stdint.h>

#include "common/base/list.h"

enum { DISK_PAGE = 4096 };

enum disk_call_kind {
    DISK_OPEN, /* of a name that exists; also a listing */
    DISK_READ,
    DISK_WRITE,
    DISK_RESIZE,    /* ftruncate, fallocate */
    DISK_NAME,      /* a name is made, moved or removed */
    DISK_WRITE_OUT, /* sync_file_range, which makes nothing durable */
    DISK_FLUSH,
    DISK_QUERY, /* statvfs, mmap, and each entry of a listing; only with `fails_queries` */
};

/* Not an errno: a read or a write transfers only about half of its bytes. A write of several pages
 * ends behind a whole page. It returns DISK_SHORT_US later, so that a kill can come first. */
enum { DISK_SHORT = 0x10000, DISK_SHORT_US = 1000 };

/* A call that is about to reach a disk. */
struct disk_call {
    enum disk_call_kind kind;
    struct disk *disk;
    const char *path;      /* of the file, by its last name; that of a directory ends with "/" */
    uint64_t offset, size; /* bytes, where the call has them */
};

/* The one source of faults. It runs on the calling thread before each call, and returns 0, or the
 * errno with which the call fails, or DISK_SHORT. It may sleep, as a slow or hung disk does. To end
 * the process it starts a timer that does so, and sleeps.
 *
 * A failed flush of a file drops its unflushed pages, as Linux does: they can be read until
 * POSIX_FADV_DONTNEED or a power cut, and no later flush writes them. */
typedef int disk_fault_fn(void *arg, const struct disk_call *call);

struct disk {
    /* A test may change these at any time. */
    uint64_t bytes;
    uint64_t foreign_bytes; /* taken by others; the disk is full when the files take the rest */
    uint64_t inodes, foreign_inodes; /* the same, but only for statvfs; 0 inodes = plenty */
    uint64_t flush_us;               /* the longest that a flush takes */
    disk_fault_fn *fault;            /* or NULL */
    void *fault_arg;
    bool fails_queries; /* `fault` also gets calls of the kind DISK_QUERY */
    bool clones;        /* FICLONERANGE works, but its blocks take space at once */

    /* The world's. */
    unsigned number;
    uint64_t mount_id, used_pages, used_inodes, last_inode;
    struct inode *root, *mount_point;
    struct list dirty;   /* inodes with unflushed pages or lengths */
    struct list journal; /* uncommitted changes of names, the oldest first */
    uint64_t last_change;
};

/* An empty file system. host_mount makes it usable. */
struct disk *disk_create(uint64_t bytes);
uint64_t disk_free_bytes(const struct disk *d);
/* Makes all that was written durable, at once. */
void disk_flush(struct disk *d);
/* Drops a part of what is not flushed, by lot. host_power_off calls it. */
void disk_lose_power(struct disk *d);

#endif
