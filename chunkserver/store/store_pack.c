/* The open pack: appends new small chunks to it, and flushes it. */
#include "chunkserver/store/store_pack.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/write_out.h"
#include "common/base/banned.h"

/* Writers wait for the flush of a full pack. A write-out after each MiB keeps that short. */
enum { WINDOW_BLOCKS = 256 };

void packs_init(struct packs *p)
{
    CHECK(pthread_mutex_init(&p->lock, NULL) == 0);
    CHECK(pthread_mutex_init(&p->flush_lock, NULL) == 0);
    CHECK(pthread_cond_init(&p->flush_ended, NULL) == 0);
    map_init(&p->uses, random_u64());
    map_init(&p->erased, random_u64());
    list_init(&p->to_clean);
    p->fd = -1;
}

void packs_release(struct packs *p)
{
    if (p->fd >= 0)
        (void)close(p->fd);
    map_release(&p->erased);
    map_release_and_free(&p->uses);
}

bool packs_take(const struct store *s, const struct store_write *w)
{
    return atomic_load(&s->packs.is_allowed) && w->offset == 0 && w->data.size > 0 &&
           w->data.size <= PACKED_SIZE_MAX;
}

/* Group commit. The descriptor stays while a record is unflushed, because close_pack waits here. */
int packs_flush(struct store *s, uint64_t place)
{
    struct packs *p = &s->packs;
    lock_mutex(&p->flush_lock);
    while (p->flushed < place && p->flushed < atomic_load(&p->appended) &&
           !atomic_load(&s->failed)) {
        if (p->is_flushing) {
            CHECK(pthread_cond_wait(&p->flush_ended, &p->flush_lock) == 0);
            continue;
        }
        uint64_t goal = atomic_load(&p->appended);
        p->is_flushing = true;
        unlock_mutex(&p->flush_lock);
        if (fdatasync(p->fd) != 0)
            (void)store_fail(s, "flush of a pack", errno);
        COUNT(s, flushes);
        lock_mutex(&p->flush_lock);
        p->is_flushing = false;
        p->flushed = goal;
        CHECK(pthread_cond_broadcast(&p->flush_ended) == 0);
    }
    unlock_mutex(&p->flush_lock);
    return store_failed(s, NULL);
}

/* ---- under packs.lock ---- */

static int close_pack(struct store *s)
{
    struct packs *p = &s->packs;
    int status = packs_flush(s, atomic_load(&p->appended));
    if (status != 0)
        return status;
    (void)close(p->fd);
    p->fd = -1;
    lock_mutex(&s->cache.lock);
    packs_want_cleaning(p, p->number); /* it may be empty already */
    unlock_mutex(&s->cache.lock);
    return 0;
}

static int open_error(struct store *s, int error)
{
    return store_lacks_descriptor(error) ? -ERR_LIMIT
                                         : store_write_error(s, "create of a pack", error);
}

/* The name is durable before the first record is written (D29). */
static int begin_pack(struct store *s)
{
    struct packs *p = &s->packs;
    char name[FILE_NAME_SIZE];
    int dir, error = names_open(s, PACK_DIR, O_RDONLY | O_DIRECTORY, &dir);
    if (error == ENOENT) {
        int status = store_make_dir(s, PACK_DIR);
        if (status != 0)
            return status;
        error = names_open(s, PACK_DIR, O_RDONLY | O_DIRECTORY, &dir);
    }
    if (error != 0)
        return open_error(s, error);
    pack_name(p->number + 1, name);
    p->fd = openat(s->root, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int status = p->fd < 0 ? open_error(s, errno) : 0;
    if (status == 0 && fsync(dir) != 0)
        status = store_fail(s, "flush of a directory", errno);
    (void)close(dir);
    p->number += p->fd >= 0;
    p->row = 0;
    p->block = TABLE_BLOCKS;
    return status;
}

/* The blocks come first: after a kill a head proves them. */
static int write_record(struct store *s, struct head *h, const struct block_source *source)
{
    struct packs *p = &s->packs;
    struct iovec parts[3];
    int count = source_parts(source, source->first, source->last, parts);
    h->entry.place = place_of(p->number, p->row, p->block);
    int error = io_writev(p->fd, parts, count, block_at(h->entry.place, 0));
    if (error != 0)
        return store_write_error(s, "write to a pack", error);
    p->row++;
    p->block += h->entry.blocks;
    int status = heads_write(s, p->fd, h->entry.place, h);
    if (status == 0)
        atomic_store(&p->appended, h->entry.place);
    else
        (void)heads_write(s, p->fd, h->entry.place, NULL); /* the first may have found space */
    return status;
}

static int append(struct store *s, struct head *h, const struct block_source *source, int *ret_fd)
{
    struct packs *p = &s->packs;
    int status = p->fd >= 0 && p->row == PACK_RECORDS ? close_pack(s) : 0;
    if (status == 0 && p->fd < 0)
        status = begin_pack(s);
    if (status != 0)
        return status;
    int fd = fcntl(p->fd, F_DUPFD_CLOEXEC, 0);
    if (fd < 0)
        return -ERR_LIMIT;
    status = write_record(s, h, source);
    if (status == 0)
        *ret_fd = fd;
    else
        (void)close(fd);
    return status;
}

/* ---- without it ---- */

static int write_window_out(struct store *s, const struct chunk *c)
{
    uint64_t window = place_block(c->place) / WINDOW_BLOCKS;
    uint64_t size = (uint64_t)WINDOW_BLOCKS * BLOCK_SIZE;
    if ((place_block(c->place) + c->placed_blocks) / WINDOW_BLOCKS == window)
        return 0;
    int error = write_out(c->fd, window * size, size, false);
    return error == 0 ? 0 : store_fail(s, "write of a pack to the disk", error);
}

int packs_append(struct store *s, struct chunk *c, const struct store_write *w,
                 const struct block_source *source, const uint32_t *crcs)
{
    struct head h = {.entry = {.id = w->id,
                               .version = w->version,
                               .length = (uint32_t)w->data.size,
                               .shard = w->shard,
                               .blocks = (uint16_t)(source->last + 1),
                               .copies = w->copies}};
    c->header = (struct chunk_header){.id = w->id, .shard = w->shard, .copies = w->copies};
    int status = store_take_space(s, entry_bytes(&h.entry));
    if (status == 0)
        status = intent_cover(s, c, false);
    if (status != 0)
        return status;
    h.generation = c->intent_generation;
    memcpy(h.crcs, crcs, h.entry.blocks * sizeof *crcs);
    lock_mutex(&s->packs.lock);
    status = append(s, &h, source, &c->fd);
    unlock_mutex(&s->packs.lock);
    if (status != 0)
        return status;
    c->state = CHUNK_PRESENT;
    c->place = h.entry.place;
    c->header.version = w->version;
    c->header.length = h.entry.length;
    c->placed_blocks = 0;
    memset(c->page, 0, sizeof c->page);
    chunk_set_crcs(c, 0, h.entry.blocks, crcs);
    return write_window_out(s, c);
}

int packs_check_open(struct store *s)
{
    struct stat st;
    lock_mutex(&s->packs.lock);
    bool is_gone = s->packs.fd >= 0 && fstat(s->packs.fd, &st) == 0 && st.st_nlink == 0;
    int status = is_gone ? close_pack(s) : 0;
    unlock_mutex(&s->packs.lock);
    return status;
}
