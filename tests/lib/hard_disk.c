/* A model of a hard disk, to put under a loop device.
 *
 *   hard-disk IMAGE MOUNTPOINT
 *
 * It is a FUSE file system with two files:
 *   disk    the bytes of IMAGE
 *   counts  Reading it tells what the disk has done so far. After a write of "1", requests take
 *           their time. After "0", and at first, they are only counted.
 *
 * The disk has one head, which sweeps upwards, and transfers 200 MB/s. A request that begins at
 * most 256 KiB behind the last one needs no seek. A seek takes 8.3 ms if one request waits, 5.2 ms
 * if 16 do, and never under 4.2 ms. Its distance does not count, so a small image behaves like a
 * full disk. Writes go to a cache of 32 MiB, where neighbours merge, and a flush empties it. The
 * model never loses a cached write.
 *
 * Threads: one takes the kernel's requests, and one moves the head. `lock` guards `disk`. */
#define _GNU_SOURCE
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"

enum { ROOT_INODE = FUSE_ROOT_ID, DISK_INODE, COUNTS_INODE };
enum {
    NEAR_BYTES = 256 << 10,
    CACHE_BYTES = 32 << 20,
    CACHE_EXTENTS = 1024,
    QUEUE_MAX = 8192,
    READ_BYTES_MAX = 1 << 20, /* as FUSE limits it */
    BACKGROUND_MAX = 256,
};
#define BYTES_PER_S 200e6
#define ROTATION_S  0.0042 /* half a turn */
#define ARM_S       0.0041 /* for one request; it falls with the root of their number */
#define FOREVER_S   1e6

struct request {
    off_t at, end;   /* a flush has neither */
    fuse_req_t fuse; /* NULL for an extent of the cache */
};

struct queue {
    struct request items[QUEUE_MAX];
    unsigned count;
    uint64_t seeks, bytes; /* so far */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_work = PTHREAD_COND_INITIALIZER;
static struct {
    int image;
    off_t size, head, cached_bytes;
    bool is_timed, is_turn_of_writes;
    struct queue reads, cache;
    struct queue held; /* writes that wait for space in the cache, and flushes */
    uint64_t flushes;
    double busy_s;
} disk;

/* ---- the head ---- */

static double now_s(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void push(struct queue *q, struct request r)
{
    CHECK(q->count < QUEUE_MAX);
    q->items[q->count++] = r;
}

/* Takes the next request of the sweep, and returns the seconds that it needs. */
static double move_head(struct queue *q, struct request *ret_request)
{
    unsigned next = 0;
    for (unsigned i = 1; i < q->count; i++) /* what lies below the head wraps around */
        if ((uint64_t)(q->items[i].at - disk.head) < (uint64_t)(q->items[next].at - disk.head))
            next = i;
    struct request r = *ret_request = q->items[next];
    bool is_near = r.at >= disk.head && r.at - disk.head <= NEAR_BYTES;
    double took_s =
        is_near ? (double)(r.end - disk.head) / BYTES_PER_S
                : ROTATION_S + ARM_S / sqrt(q->count) + (double)(r.end - r.at) / BYTES_PER_S;
    q->items[next] = q->items[--q->count];
    q->seeks += !is_near;
    q->bytes += (uint64_t)(r.end - r.at);
    disk.head = r.end;
    disk.busy_s += took_s;
    return took_s;
}

static bool is_cache_full(void)
{
    return disk.cached_bytes > CACHE_BYTES || disk.cache.count > CACHE_EXTENTS;
}

static void release_held(void)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < disk.held.count; i++) {
        const struct request *r = &disk.held.items[i];
        bool is_flush = r->at == r->end;
        if (is_flush && disk.cache.count == 0)
            (void)fuse_reply_err(r->fuse, 0);
        else if (!is_flush && !is_cache_full())
            (void)fuse_reply_write(r->fuse, (size_t)(r->end - r->at));
        else
            disk.held.items[kept++] = *r;
    }
    disk.held.count = kept;
}

static void reply_to_read(const struct request *r)
{
    static char data[READ_BYTES_MAX];
    size_t size = (size_t)(r->end - r->at);
    CHECK(size <= sizeof data);
    if (pread(disk.image, data, size, r->at) == (ssize_t)size)
        (void)fuse_reply_buf(r->fuse, data, size);
    else
        (void)fuse_reply_err(r->fuse, EIO);
}

/* Serves one read, or one extent of the cache. Reads go first, unless a write or flush is held.
 * With `clock_s` it also takes its time, and releases the lock meanwhile. */
static void serve_one(double *clock_s)
{
    struct request r;
    disk.is_turn_of_writes = disk.held.count > 0 && disk.cache.count > 0 && !disk.is_turn_of_writes;
    bool writes = disk.reads.count == 0 || disk.is_turn_of_writes;
    double took_s = move_head(writes ? &disk.cache : &disk.reads, &r);
    if (writes)
        disk.cached_bytes -= r.end - r.at;
    if (clock_s) {
        *clock_s += took_s;
        struct timespec until = {(time_t)*clock_s, (long)(fmod(*clock_s, 1) * 1e9)};
        CHECK(pthread_mutex_unlock(&lock) == 0);
        (void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
        CHECK(pthread_mutex_lock(&lock) == 0);
    }
    if (!writes)
        reply_to_read(&r);
    release_held();
}

static void *run_head(void *unused)
{
    double clock_s = 0;
    CHECK(pthread_mutex_lock(&lock) == 0);
    for (;;) {
        if (disk.is_timed && disk.reads.count + disk.cache.count > 0) {
            serve_one(&clock_s);
            continue;
        }
        CHECK(pthread_cond_wait(&has_work, &lock) == 0);
        clock_s = now_s();
    }
    return unused;
}

/* Ends the handler of a request. */
static void dispatch_and_unlock(void)
{
    while (!disk.is_timed &&
           (disk.reads.count > 0 || (disk.held.count > 0 && disk.cache.count > 0)))
        serve_one(NULL);
    if (disk.is_timed)
        CHECK(pthread_cond_signal(&has_work) == 0);
    CHECK(pthread_mutex_unlock(&lock) == 0);
}

/* ---- requests ---- */

static void on_read(fuse_req_t fuse, fuse_ino_t inode, size_t size, off_t at,
                    struct fuse_file_info *file)
{
    char text[200];
    (void)file;
    CHECK(pthread_mutex_lock(&lock) == 0);
    if (inode == DISK_INODE) {
        push(&disk.reads, (struct request){at, at + (off_t)size, fuse});
    } else {
        int length = snprintf(text, sizeof text, "seeks %llu bytes %llu flushes %llu busy_s %.3f\n",
                              (unsigned long long)(disk.reads.seeks + disk.cache.seeks),
                              (unsigned long long)(disk.reads.bytes + disk.cache.bytes),
                              (unsigned long long)disk.flushes, disk.busy_s);
        (void)fuse_reply_buf(fuse, text, at == 0 ? (size_t)length : 0);
    }
    dispatch_and_unlock();
}

static void add_to_cache(struct request r)
{
    for (unsigned i = disk.cache.count; i-- > 0;) {
        struct request *other = &disk.cache.items[i];
        if (other->at > r.end || other->end < r.at)
            continue;
        r.at = other->at < r.at ? other->at : r.at;
        r.end = other->end > r.end ? other->end : r.end;
        disk.cached_bytes -= other->end - other->at;
        *other = disk.cache.items[--disk.cache.count];
    }
    push(&disk.cache, r);
    disk.cached_bytes += r.end - r.at;
}

static void on_write(fuse_req_t fuse, fuse_ino_t inode, const char *data, size_t size, off_t at,
                     struct fuse_file_info *file)
{
    (void)file;
    if (inode == DISK_INODE && pwrite(disk.image, data, size, at) != (ssize_t)size) {
        (void)fuse_reply_err(fuse, EIO);
        return;
    }
    CHECK(pthread_mutex_lock(&lock) == 0);
    if (inode == DISK_INODE) {
        add_to_cache((struct request){at, at + (off_t)size, NULL});
        push(&disk.held, (struct request){at, at + (off_t)size, fuse});
        release_held();
    } else {
        disk.is_timed = data[0] == '1';
        (void)fuse_reply_write(fuse, size);
    }
    dispatch_and_unlock();
}

static void on_fsync(fuse_req_t fuse, fuse_ino_t inode, int is_data_only,
                     struct fuse_file_info *file)
{
    (void)inode, (void)is_data_only, (void)file;
    CHECK(pthread_mutex_lock(&lock) == 0);
    disk.flushes++;
    push(&disk.held, (struct request){.fuse = fuse});
    release_held();
    dispatch_and_unlock();
}

/* ---- the two names ---- */

static struct stat stat_of(fuse_ino_t inode)
{
    return (struct stat){.st_ino = inode,
                         .st_nlink = 1,
                         .st_mode = inode == ROOT_INODE ? S_IFDIR | 0700 : S_IFREG | 0600,
                         .st_size = inode == DISK_INODE ? disk.size : 0};
}

static void on_lookup(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    fuse_ino_t inode = strcmp(name, "disk") == 0     ? DISK_INODE
                       : strcmp(name, "counts") == 0 ? COUNTS_INODE
                                                     : 0;
    struct fuse_entry_param entry = {.ino = inode,
                                     .attr = stat_of(inode),
                                     .attr_timeout = FOREVER_S,
                                     .entry_timeout = FOREVER_S};
    (void)parent;
    (void)fuse_reply_entry(fuse, &entry);
}

static void on_getattr(fuse_req_t fuse, fuse_ino_t inode, struct fuse_file_info *file)
{
    struct stat st = stat_of(inode);
    (void)file;
    (void)fuse_reply_attr(fuse, &st, FOREVER_S);
}

static void on_open(fuse_req_t fuse, fuse_ino_t inode, struct fuse_file_info *file)
{
    file->direct_io = inode == COUNTS_INODE;
    (void)fuse_reply_open(fuse, file);
}

static void on_init(void *unused, struct fuse_conn_info *connection)
{
    (void)unused;
    connection->max_background = connection->congestion_threshold = BACKGROUND_MAX;
    connection->want &= ~FUSE_CAP_AUTO_INVAL_DATA;
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops ops = {.init = on_init,
                                                 .lookup = on_lookup,
                                                 .getattr = on_getattr,
                                                 .open = on_open,
                                                 .read = on_read,
                                                 .write = on_write,
                                                 .fsync = on_fsync};
    struct fuse_args args = FUSE_ARGS_INIT(1, argv);
    pthread_t head;
    disk.image = argc == 3 ? open(argv[1], O_RDWR | O_CLOEXEC) : -1;
    struct fuse_session *session =
        disk.image < 0 ? NULL : fuse_session_new(&args, &ops, sizeof ops, NULL);
    if (!session || fuse_session_mount(session, argv[2]) != 0) {
        (void)fputs("usage: hard-disk IMAGE MOUNTPOINT; it needs root\n", stderr);
        return 2;
    }
    disk.size = lseek(disk.image, 0, SEEK_END);
    (void)posix_fadvise(disk.image, 0, 0, POSIX_FADV_RANDOM);
    (void)prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0); /* or it could wait for its own write-back */
    CHECK(pthread_create(&head, NULL, run_head, NULL) == 0);
    _exit(fuse_session_loop(session) != 0);
}
