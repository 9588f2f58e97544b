/* The label of a target: its identity, and how it was last closed. Two slots written in turn, so
 * that one of them is whole whenever the power goes.
 *
 * The slot with the higher `sequence` counts. A lock on the label's file keeps other processes out
 * of the directory.
 *
 * The label also serves as a probe of the disk. If it can be read past the page cache, an EIO
 * elsewhere means a bad sector. If it cannot, the whole disk is away, and nothing is known to be
 * damaged (store_disk_answers, store_read_place). */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/kernel.h"
#include "common/base/banned.h"

/* "CAIRNTGT" read as a little-endian number. */
#define LABEL_MAGIC UINT64_C(0x5447544e52494143)
enum {
    LABEL_FORMAT = 1,
    SLOT_COUNT = 2,
    SLOT_SPACING = 4096, /* a page each: a torn one never takes the other with it */
    SLOT_SIZE = 512,
    SLOT_CRC_AT = SLOT_SIZE - 4,
    SCRUB_AT = 128,
    CLASS_AT = 176,
    INDEX_COMMIT_AT = 184,
    CUT_GENERATION_AT = 192,
    JOURNAL_AREA_AT = 200,
    JOURNAL_SECRET_AT = 208,
    FLAG_CLEAN = 1,
    FLAG_INDEX_GOOD = 4,      /* formerly 2, without CRCs; an old release rebuilds the index */
    FLAG_LOGS_OVERWRITES = 8, /* a program that does not know it clears it */
    FLAG_INDEX_DURABLE = 16,  /* the same */
    FLAG_LOST_JOURNAL = 32,
    LABEL_SIZE = SLOT_COUNT * SLOT_SPACING,
};

/* Writes a whole page. For a partial write the kernel reads the page first, which fails on a bad
 * sector. A whole write lets the disk remap it. */
static int write_page(int fd, const void *data, size_t size, uint64_t at)
{
    uint8_t page[SLOT_SPACING] = {0};
    memcpy(page, data, size);
    return io_write(fd, page, sizeof page, at);
}

static void pack_scrub(const struct store_scrub *scrub, uint8_t *at)
{
    put_u64(at, scrub->cursor.last.inode);
    put_u32(at + 8, scrub->cursor.last.index);
    put_u32(at + 12, scrub->cursor.last.generation);
    put_u32(at + 16, scrub->cursor.shard);
    at[20] = scrub->cursor.layout;
    at[21] = scrub->is_hurried;
    put_u64(at + 24, scrub->bytes);
    put_u64(at + 32, scrub->began_s);
    put_u64(at + 40, scrub->ended_s);
}

static struct store_scrub unpack_scrub(const uint8_t *at)
{
    return (struct store_scrub){.cursor = {.last = {get_u64(at), get_u32(at + 8), get_u32(at + 12)},
                                           .shard = get_u32(at + 16),
                                           .layout = at[20],
                                           .started = at[20] != 0},
                                .is_hurried = at[21] != 0,
                                .bytes = get_u64(at + 24),
                                .began_s = get_u64(at + 32),
                                .ended_s = get_u64(at + 40)};
}

static void pack(const struct label *l, uint8_t slot[SLOT_SIZE])
{
    memset(slot, 0, SLOT_SIZE);
    put_u64(slot, LABEL_MAGIC);
    put_u32(slot + 8, LABEL_FORMAT);
    put_u32(slot + 12, (l->clean ? FLAG_CLEAN : 0u) | (l->index_good ? FLAG_INDEX_GOOD : 0u) |
                           (l->logs_overwrites ? FLAG_LOGS_OVERWRITES : 0u) |
                           (l->index_is_durable ? FLAG_INDEX_DURABLE : 0u) |
                           (l->has_lost_journal ? FLAG_LOST_JOURNAL : 0u));
    put_u64(slot + 16, l->sequence);
    memcpy(slot + 24, l->cluster.bytes, UUID_SIZE);
    memcpy(slot + 40, l->target.bytes, UUID_SIZE);
    put_u64(slot + 56, l->incarnation);
    put_u64(slot + 64, l->position.term);
    put_u64(slot + 72, l->position.index);
    put_u64(slot + 80, l->generation_clean);
    memcpy(slot + 88, l->instance, INSTANCE_SIZE);
    put_u64(slot + 104, l->memory_since);
    put_u64(slot + 112, l->flushed_index);
    put_u32(slot + 120, l->number);
    put_u32(slot + 124, l->level);
    pack_scrub(&l->scrub, slot + SCRUB_AT);
    slot[CLASS_AT] = l->disk_class;
    put_u64(slot + INDEX_COMMIT_AT, l->index_commit);
    put_u64(slot + CUT_GENERATION_AT, l->cut_generation);
    put_u32(slot + JOURNAL_AREA_AT, l->journal.area_pages);
    memcpy(slot + JOURNAL_SECRET_AT, l->journal.secret.bytes, UUID_SIZE);
    put_u32(slot + SLOT_CRC_AT, checksum_crc32(0, slot, SLOT_CRC_AT));
}

static int unpack(const uint8_t slot[SLOT_SIZE], struct label *ret_label)
{
    if (get_u64(slot) != LABEL_MAGIC ||
        get_u32(slot + SLOT_CRC_AT) != checksum_crc32(0, slot, SLOT_CRC_AT))
        return -ERR_CORRUPT;
    if (get_u32(slot + 8) != LABEL_FORMAT)
        return -ERR_VERSION;
    struct label l = {
        .sequence = get_u64(slot + 16),
        .incarnation = get_u64(slot + 56),
        .position = {get_u64(slot + 64), get_u64(slot + 72)},
        .generation_clean = get_u64(slot + 80),
        .memory_since = get_u64(slot + 104),
        .flushed_index = get_u64(slot + 112),
        .number = get_u32(slot + 120),
        .level = (uint16_t)get_u32(slot + 124),
        .scrub = unpack_scrub(slot + SCRUB_AT),
        .disk_class = slot[CLASS_AT],
        .index_commit = get_u64(slot + INDEX_COMMIT_AT),
        .cut_generation = get_u64(slot + CUT_GENERATION_AT),
        .index_is_durable = (get_u32(slot + 12) & FLAG_INDEX_DURABLE) != 0,
        .clean = (get_u32(slot + 12) & FLAG_CLEAN) != 0,
        .index_good = (get_u32(slot + 12) & FLAG_INDEX_GOOD) != 0,
        .logs_overwrites = (get_u32(slot + 12) & FLAG_LOGS_OVERWRITES) != 0,
        .journal.area_pages = get_u32(slot + JOURNAL_AREA_AT),
        .has_lost_journal = (get_u32(slot + 12) & FLAG_LOST_JOURNAL) != 0,
    };
    if (l.journal.area_pages > JOURNAL_AREA_PAGES_MAX)
        return -ERR_CORRUPT;
    memcpy(l.journal.secret.bytes, slot + JOURNAL_SECRET_AT, UUID_SIZE);
    memcpy(l.cluster.bytes, slot + 24, UUID_SIZE);
    memcpy(l.target.bytes, slot + 40, UUID_SIZE);
    memcpy(l.instance, slot + 88, INSTANCE_SIZE);
    *ret_label = l;
    return 0;
}

/* Writes the older slot, durably. Returns 0 or an errno. */
int label_write(int fd, struct label *l)
{
    uint8_t slot[SLOT_SIZE];
    l->sequence++;
    pack(l, slot);
    int error = write_page(fd, slot, sizeof slot, l->sequence % SLOT_COUNT * SLOT_SPACING);
    if (error == 0 && kernel_fdatasync(fd) != 0)
        error = errno;
    return error;
}

/* For changes that a later start must see even if one slot is damaged. */
int label_write_both(int fd, struct label *l)
{
    int error = 0;
    for (int i = 0; i < SLOT_COUNT && error == 0; i++)
        error = label_write(fd, l);
    return error;
}

/* Computes a name for the page cache of this directory, from the machine's boot and the mount.
 * Unflushed writes can survive only while it stays the same. If the kernel gives the mount no
 * number, the incarnation stands in, so that the name changes with each start. */
void label_instance(int root, const char *boot_id, uint64_t incarnation,
                    uint8_t ret_instance[INSTANCE_SIZE])
{
    char text[160];
    uint8_t digest[SHA1_SIZE];
    uint64_t mount = kernel_mount_number(root);
    int size = snprintf(text, sizeof text, "%.100s:%c%llu", boot_id ? boot_id : "",
                        mount ? 's' : 'i', (unsigned long long)(mount ? mount : incarnation));
    checksum_sha1(text, (size_t)size, digest);
    memcpy(ret_instance, digest, INSTANCE_SIZE);
}

int label_create(int root, struct label *l, int *ret_fd)
{
    static const uint8_t zeros[LABEL_SIZE];
    int fd = openat(root, "label.new", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    int error = flock(fd, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
    if (error == 0)
        error = io_write(fd, zeros, sizeof zeros, 0);
    if (error == 0)
        error = label_write_both(fd, l);
    if (error == 0 && (renameat(root, "label.new", root, "label") != 0 || fsync(root) != 0))
        error = errno;
    if (error != 0) {
        (void)close(fd);
        return error;
    }
    *ret_fd = fd;
    return 0;
}

int label_open(int root, int *ret_fd, struct err_text *why)
{
    int fd = openat(root, "label", O_RDWR | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return -ERR_NO_ENTRY;
    if (fd < 0)
        return err_set((enum err)(-err_from_errno(errno)), why, "label: %s", strerror(errno));
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        int error = errno;
        (void)close(fd);
        if (error == EWOULDBLOCK)
            return err_set(ERR_BUSY, why, "another process is using this disk");
        return err_set((enum err)(-err_from_errno(error)), why, "cannot lock the label: %s",
                       strerror(error));
    }
    *ret_fd = fd;
    return 0;
}

int label_read(int fd, struct label *ret_label, struct err_text *why)
{
    bool found = false;
    struct label best = {.sequence = 0};
    for (int i = 0; i < SLOT_COUNT; i++) {
        uint8_t slot[SLOT_SIZE];
        struct label l;
        size_t size;
        if (io_read(fd, slot, sizeof slot, (uint64_t)i * SLOT_SPACING, &size) != 0 ||
            size != sizeof slot)
            continue;
        int status = unpack(slot, &l);
        if (status == -ERR_VERSION)
            return err_set(ERR_VERSION, why,
                           "the disk label has format %u, but this program supports format %u; use "
                           "the release that wrote the label",
                           get_u32(slot + 8), (unsigned)LABEL_FORMAT);
        if (status == 0 && (!found || l.sequence > best.sequence)) {
            best = l;
            found = true;
        }
    }
    if (!found)
        return err_set(ERR_CORRUPT, why, "both copies of the label are damaged");
    *ret_label = best;
    return 0;
}

/* Takes the incarnation from the clock. With a mere counter, a restored or cloned disk could repeat
 * a number that the cluster knows. The leader would then count it as in sync, although it lacks
 * that process's writes (D2). For the same reason the step is random if the clock is behind the
 * last number, as it is after one start with a clock that was ahead. */
uint64_t label_next_incarnation(uint64_t last)
{
    enum { STEP_MAX = 1 << 24 }; /* so a repeat is rare, and the numbers last for 10^12 starts */
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    uint64_t now_us = (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
    return now_us > last ? now_us : last + 1 + random_u64() % STEP_MAX;
}

int store_set_scrub(struct store *s, const struct store_scrub *scrub)
{
    lock_mutex(&s->label_lock);
    s->label.scrub = *scrub;
    int status = store_failed(s, NULL);
    int error = status == 0 ? label_write(s->label_fd, &s->label) : 0;
    unlock_mutex(&s->label_lock);
    return error == 0 ? status : store_fail(s, "write of the label", error);
}

bool store_disk_answers(struct store *s)
{
    struct label l;
    (void)posix_fadvise(s->label_fd, 0, 0, POSIX_FADV_DONTNEED);
    return label_read(s->label_fd, &l, NULL) == 0;
}

/* True if the open file was deleted, moved or replaced, so that the next start would miss it. */
static bool is_gone(const struct store *s, int fd, const char *name)
{
    struct stat st, named;
    if (fstatat(s->root, name, &named, 0) != 0)
        return errno == ENOENT;
    return fstat(fd, &st) == 0 && st.st_ino != named.st_ino;
}

/* Fails the target if its label or its journal was deleted. After `rm -r`, the open label and index
 * would still answer for chunks that are gone. Commits to a deleted journal are not durable. */
int store_check_present(struct store *s)
{
    if (is_gone(s, s->label_fd, "label"))
        return store_fail(s, "the label was deleted or moved", ENOENT);
    if (atomic_load(&s->journal.is_ready) && is_gone(s, s->journal.file.fd, JOURNAL_FILE))
        return store_fail(s, "the journal was deleted or moved", ENOENT);
    return store_failed(s, NULL);
}

/* True if a copy of this disk has been put at its path, for example mounted over it. The next start
 * would take that copy, which lacks all writes from now on. Another disk there does no harm. */
static bool is_covered(const struct store *s)
{
    struct stat st, named;
    struct label found;
    if (fstat(s->label_fd, &st) != 0 || stat(s->label_path, &named) != 0 ||
        (named.st_dev == st.st_dev && named.st_ino == st.st_ino))
        return false;
    int fd = open(s->label_path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_copy = label_read(fd, &found, NULL) == 0 &&
                   memcmp(&found.target, &s->label.target, sizeof found.target) == 0;
    (void)close(fd);
    return is_copy;
}

/* Checks that the disk responds. -ERR_IO: it does not. If the last probe has failed, too (`again`),
 * a write of the label decides whether the target fails. */
int store_probe(struct store *s, bool again)
{
    int status = store_check_present(s);
    if (status == 0 && is_covered(s))
        status = store_fail(s, "a copy of this disk was put at its path", ESTALE);
    if (status != 0 || store_disk_answers(s))
        return status;
    if (!again)
        return -ERR_IO;
    lock_mutex(&s->label_lock);
    int error = label_write(s->label_fd, &s->label);
    unlock_mutex(&s->label_lock);
    if (error == 0 && !store_disk_answers(s))
        error = EIO;
    return error == 0 ? 0 : store_fail(s, "uncached read of the label", error);
}

/* Reads from a chunk's file. -ERR_CORRUPT: that range has a bad sector. -ERR_IO: any other failure,
 * which says nothing about the data. */
int store_read_place(struct store *s, int fd, void *into, size_t size, uint64_t offset,
                     size_t *ret_size)
{
    int error = io_read(fd, into, size, offset, ret_size);
    if (error == EIO && store_disk_answers(s)) {
        error = io_read(fd, into, size, offset, ret_size); /* the disk may have just returned */
        if (error == EIO)
            return -ERR_CORRUPT;
    }
    return error == 0 ? 0 : -ERR_IO;
}
