/* Cleaning: gives the space of erased records back to the file system. It moves no record. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "chunkserver/store/store_pack.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { CLEAN_PACKS_MAX = 16 }; /* in one round; their flushes take a rotating disk half a second */

/* The rows that the index names: a word for each pair. */
struct rows {
    uint32_t count, bits[HALF_BLOCKS];
};

struct pack_use {
    struct list node; /* in packs.to_clean, or in no list */
    uint32_t pack;
    struct rows rows;
};

struct cleaning {
    uint32_t pack, head_count;
    struct rows rows;
    bool is_open;
    uint32_t row_end, block_end; /* what lies behind them may be on its way */
    bool is_used[PACK_BLOCKS_MAX];
};

static struct pack_use *use_of(struct packs *p, uint32_t pack)
{
    struct pack_use *use = map_get(&p->uses, pack);
    if (!use) {
        use = xcalloc(1, sizeof *use);
        use->pack = pack;
        list_init(&use->node);
        (void)map_put(&p->uses, pack, use);
    }
    return use;
}

void packs_want_cleaning(struct packs *p, uint32_t pack)
{
    struct pack_use *use = use_of(p, pack);
    if (list_empty(&use->node))
        list_append(&p->to_clean, &use->node);
}

static void set_row(struct packs *p, uint64_t place, bool is_named)
{
    struct rows *rows = &use_of(p, place_pack(place))->rows;
    uint32_t row = place_row(place) % PACK_RECORDS, bit = 1u << row % PAIR_RECORDS;
    uint32_t *word = &rows->bits[row / PAIR_RECORDS];
    CHECK(is_named || rows->count > 0);
    rows->count = is_named ? rows->count + 1 : rows->count - 1;
    *word = is_named ? *word | bit : *word & ~bit;
}

void packs_count(struct packs *p, uint64_t from, uint64_t to)
{
    if (to != from && to != 0)
        set_row(p, to, true);
    if (to != from && from != 0) {
        set_row(p, from, false);
        packs_want_cleaning(p, place_pack(from));
    }
}

/* False: no pack waits. */
static bool take_next(struct store *s, struct cleaning *ret_cleaning)
{
    struct packs *p = &s->packs;
    lock_mutex(&p->lock);
    lock_mutex(&s->cache.lock);
    struct pack_use *use =
        list_item(&p->to_clean, p->to_clean.next, offsetof(struct pack_use, node));
    bool has_one = use != NULL;
    if (has_one) {
        bool is_open = p->fd >= 0 && use->pack == p->number;
        *ret_cleaning = (struct cleaning){.pack = use->pack,
                                          .rows = use->rows,
                                          .is_open = is_open,
                                          .row_end = is_open ? p->row : PACK_RECORDS,
                                          .block_end = is_open ? p->block : PACK_BLOCKS_MAX};
        list_remove(&use->node);
        if (use->rows.count == 0)
            free(map_remove(&p->uses, use->pack));
    }
    unlock_mutex(&s->cache.lock);
    unlock_mutex(&p->lock);
    return has_one;
}

static void mark_used(struct cleaning *k, uint32_t first, uint32_t count)
{
    for (uint32_t block = first; block < first + count; block++)
        k->is_used[block] = true;
}

/* -ERR_BUSY: a record is damaged, or a delete is under way. The end of either asks for cleaning. */
static int read_table(struct store *s, int fd, struct cleaning *k)
{
    struct pair pair;
    struct head h;
    if (k->is_open)
        mark_used(k, 0, TABLE_BLOCKS);
    for (uint32_t row = 0; row < k->row_end; row++) {
        int status = row % PAIR_RECORDS == 0 ? pair_read(s, fd, k->pack, row, &pair) : 0;
        if (status == -ERR_IO)
            return status;
        if (!pair_head(&pair, row, &h)) {
            bool is_named = k->rows.bits[row / PAIR_RECORDS] >> row % PAIR_RECORDS & 1;
            if (is_named || !pair_is_erased(&pair, row))
                return -ERR_BUSY;
            continue;
        }
        k->head_count++;
        mark_used(k, row / PAIR_RECORDS, 1);
        mark_used(k, HALF_BLOCKS + row / PAIR_RECORDS, 1);
        mark_used(k, place_block(h.entry.place), h.entry.blocks);
    }
    lock_mutex(&s->packs.lock); /* an erase that was seen in part is complete after this */
    unlock_mutex(&s->packs.lock);
    return 0;
}

static bool has_data(int fd, off_t from, off_t to)
{
    off_t data = lseek(fd, from, SEEK_DATA);
    return data >= 0 && data < to;
}

/* The flush comes first. Otherwise a power cut could bring a head back without its blocks. */
static int punch_unused(struct store *s, int fd, const struct cleaning *k)
{
    bool is_flushed = false;
    int status = 0;
    for (uint32_t first = 0, end; first < k->block_end; first = end + 1) {
        for (end = first; end < k->block_end && !k->is_used[end];)
            end++;
        off_t from = (off_t)first * BLOCK_SIZE, to = (off_t)end * BLOCK_SIZE;
        if (end == first || !has_data(fd, from, to))
            continue;
        if (!is_flushed && fdatasync(fd) != 0)
            return store_fail(s, "flush of a pack", errno);
        is_flushed = true;
        if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from, to - from) != 0 &&
            errno == ENOSPC)
            status = -ERR_NO_SPACE;
    }
    return status;
}

/* A bad inode cannot be removed. The mark tells a later start that it hides no chunk. */
static void mark_dead(struct store *s, uint32_t pack)
{
    char name[FILE_NAME_SIZE];
    (void)snprintf(name, sizeof name, PACK_DIR "/%08x" PACK_DEAD, pack);
    int fd = openat(s->root, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        (void)close(fd);
}

static int clean(struct store *s, struct cleaning *k)
{
    char name[FILE_NAME_SIZE];
    int fd, status = pack_open(s, k->pack, &fd);
    if (status == -ERR_CORRUPT && k->rows.count == 0 && !k->is_open)
        mark_dead(s, k->pack);
    if (status != 0)
        return status;
    status = read_table(s, fd, k);
    if (status == 0)
        status = punch_unused(s, fd, k);
    pack_name(k->pack, name);
    if (status == 0 && k->head_count == 0 && !k->is_open)
        (void)unlinkat(s->root, name, 0);
    (void)close(fd);
    return status;
}

int packs_clean_some(struct store *s)
{
    struct cleaning k;
    for (unsigned i = 0; i < CLEAN_PACKS_MAX && !atomic_load(&s->failed) && take_next(s, &k); i++) {
        int status = clean(s, &k);
        if (status == -ERR_LIMIT || status == -ERR_NO_SPACE || status == -ERR_IO) {
            lock_mutex(&s->cache.lock);
            packs_want_cleaning(&s->packs, k.pack);
            unlock_mutex(&s->cache.lock);
        }
    }
    return store_failed(s, NULL);
}
