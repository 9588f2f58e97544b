/* The ledger (ledger.h) is a header and a log of entries, in a memory file. The header's
 * `extent` says where the log starts and ends, and changes in one atomic store. `places` is this
 * process's index of the live entries, which ledger_open rebuilds.
 *
 * A put appends an entry, moves the log's end, and then marks the older entry dead. A kill
 * before the second step leaves the old record. A kill after it may leave both, and the later
 * one wins.
 *
 * Compaction copies the live entries to unused space: in front of the log if they fit there,
 * else behind it. Only then does it move both ends, so the old log stays intact until the new
 * one counts. */
#define _GNU_SOURCE /* memfd_create, mremap */
#include "common/base/ledger.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum {
    WORD = 8,
    SLACK_BYTES = 128 << 10, /* of dead entries, beyond as many as live */
};

struct header {
    uint64_t format;
    _Atomic uint64_t extent; /* start and end of the log, in words; 32 bits each */
    uint64_t last_key;
    uint8_t scratch[LEDGER_SCRATCH_BYTES];
};

/* Head and tail follow, each padded to a word. */
struct entry {
    _Atomic uint64_t kind; /* 0 = dead */
    uint64_t key;
    uint32_t head_size, tail_size;
};

struct ledger {
    int fd;
    struct header *header;
    size_t size, start, end, live;   /* bytes */
    struct map places[LEDGER_KINDS]; /* key -> offset of its entry */
};

static size_t padded(size_t size)
{
    return (size + WORD - 1) / WORD * WORD;
}

static size_t size_of(const struct entry *e)
{
    return sizeof *e + padded(e->head_size) + padded(e->tail_size);
}

static struct entry *entry_at(const struct ledger *l, size_t offset)
{
    return (struct entry *)(void *)((uint8_t *)l->header + offset);
}

static struct ledger_record record_of(const struct entry *e)
{
    const uint8_t *head = (const uint8_t *)(e + 1);
    return (struct ledger_record){e->key, slice_of(head, e->head_size),
                                  slice_of(head + padded(e->head_size), e->tail_size)};
}

static uint64_t extent_of(size_t start, size_t end)
{
    CHECK(end / WORD <= UINT32_MAX);
    return (uint64_t)(start / WORD) << 32 | end / WORD;
}

/* ---- changes ---- */

static void set_extent(struct ledger *l, size_t start, size_t end)
{
    atomic_store_explicit(&l->header->extent, extent_of(start, end), memory_order_release);
    l->start = start;
    l->end = end;
}

static void resize(struct ledger *l, size_t size)
{
    CHECK(ftruncate(l->fd, (off_t)size) == 0);
    l->header = mremap(l->header, l->size, size, MREMAP_MAYMOVE);
    CHECK(l->header != MAP_FAILED);
    l->size = size;
}

static void grow_to(struct ledger *l, size_t end)
{
    if (end > l->size)
        resize(l, end + end / 2);
}

/* `place`: a value of `places`, or NULL. */
static void kill_entry(struct ledger *l, const void *place)
{
    if (!place)
        return;
    struct entry *e = entry_at(l, (uintptr_t)place);
    atomic_store_explicit(&e->kind, 0, memory_order_release);
    l->live -= size_of(e);
}

/* Makes this entry the current one of its key, and kills the previous one. */
static void index_entry(struct ledger *l, size_t offset)
{
    const struct entry *e = entry_at(l, offset);
    l->live += size_of(e);
    kill_entry(l, map_put(&l->places[e->kind], e->key, (void *)(uintptr_t)offset));
}

static void compact(struct ledger *l)
{
    size_t start = sizeof *l->header + l->live <= l->start ? sizeof *l->header : l->end,
           end = start;
    grow_to(l, start + l->live);
    for (size_t at = l->start; at < l->end; at += size_of(entry_at(l, at))) {
        const struct entry *e = entry_at(l, at);
        if (e->kind == 0)
            continue;
        memcpy(entry_at(l, end), e, size_of(e));
        (void)map_put(&l->places[e->kind], e->key, (void *)(uintptr_t)end);
        end += size_of(e);
    }
    CHECK(end - start == l->live);
    set_extent(l, start, end);
    if (l->size > 16 * (end + SLACK_BYTES))
        resize(l, end);
}

void ledger_put(struct ledger *l, unsigned kind, uint64_t key, struct slice head, struct slice tail)
{
    CHECK(kind > 0 && kind < LEDGER_KINDS && head.size <= UINT32_MAX && tail.size <= UINT32_MAX);
    if (l->end - l->start > 2 * l->live + SLACK_BYTES)
        compact(l);
    const struct entry made = {kind, key, (uint32_t)head.size, (uint32_t)tail.size};
    size_t at = l->end;
    grow_to(l, at + size_of(&made));
    uint8_t *body = mempcpy(entry_at(l, at), &made, sizeof made);
    if (head.size != 0)
        memcpy(body, head.data, head.size);
    if (tail.size != 0)
        memcpy(body + padded(head.size), tail.data, tail.size);
    set_extent(l, l->start, at + size_of(&made));
    index_entry(l, at);
}

void ledger_drop(struct ledger *l, unsigned kind, uint64_t key)
{
    kill_entry(l, map_remove(&l->places[kind], key));
}

void ledger_drop_all(struct ledger *l, unsigned kind)
{
    MAP_EACH(e, &l->places[kind])
        ledger_drop(l, kind, e->key);
}

uint64_t ledger_new_key(struct ledger *l)
{
    return ++l->header->last_key;
}

uint8_t *ledger_scratch(struct ledger *l)
{
    return l->header->scratch;
}

/* ---- reading ---- */

bool ledger_find(const struct ledger *l, unsigned kind, uint64_t key,
                 struct ledger_record *ret_record)
{
    const void *place = map_get(&l->places[kind], key);
    if (place && ret_record)
        *ret_record = record_of(entry_at(l, (uintptr_t)place));
    return place != NULL;
}

void ledger_head(const struct ledger_record *record, void *ret_head, size_t size)
{
    memset(ret_head, 0, size);
    if (record->head.size != 0)
        memcpy(ret_head, record->head.data, size < record->head.size ? size : record->head.size);
}

bool ledger_get(const struct ledger *l, unsigned kind, uint64_t key, void *ret_head, size_t size)
{
    struct ledger_record record = {0};
    bool exists = ledger_find(l, kind, key, &record);
    ledger_head(&record, ret_head, size);
    return exists;
}

void ledger_each(const struct ledger *l, unsigned kind, ledger_visit_fn *visit, void *arg)
{
    struct bytes copy = {0};
    for (size_t at = l->start; at < l->end; at += size_of(entry_at(l, at)))
        if (entry_at(l, at)->kind == kind)
            bytes_append(&copy, entry_at(l, at), size_of(entry_at(l, at)));
    for (size_t at = 0; at < copy.size;) {
        const struct entry *e = (const void *)(copy.data + at);
        struct ledger_record record = record_of(e);
        visit(arg, &record);
        at += size_of(e);
    }
    bytes_release(&copy);
}

/* ---- life ---- */

int ledger_make(uint32_t format)
{
    const struct header empty = {.format = format, .extent = extent_of(sizeof empty, sizeof empty)};
    int fd = memfd_create("cairn-ledger", MFD_CLOEXEC);
    if (fd >= 0 && write(fd, &empty, sizeof empty) == sizeof empty)
        return fd;
    int error = errno;
    if (fd >= 0)
        close(fd);
    return -error;
}

/* Of two live entries with one key the later wins: its writer was killed in between. */
static bool load(struct ledger *l)
{
    l->start = (l->header->extent >> 32) * WORD;
    l->end = (l->header->extent & UINT32_MAX) * WORD;
    if (l->start < sizeof *l->header || l->start > l->end || l->end > l->size)
        return false;
    for (size_t at = l->start; at < l->end; at += size_of(entry_at(l, at))) {
        const struct entry *e = entry_at(l, at);
        if (l->end - at < sizeof *e || l->end - at < size_of(e) || e->kind >= LEDGER_KINDS)
            return false;
        if (e->kind != 0)
            index_entry(l, at);
    }
    return true;
}

struct ledger *ledger_open(int fd, uint32_t format)
{
    struct stat st;
    if (fstat(fd, &st) != 0 || (size_t)st.st_size < sizeof(struct header))
        return NULL;
    struct ledger *l = xcalloc(1, sizeof *l);
    l->fd = fd;
    l->size = (size_t)st.st_size;
    l->header = mmap(NULL, l->size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    CHECK(l->header != MAP_FAILED);
    for (unsigned kind = 0; kind < LEDGER_KINDS; kind++)
        map_init(&l->places[kind], kind);
    if (l->header->format == format && load(l))
        return l;
    ledger_close(l);
    return NULL;
}

void ledger_close(struct ledger *l)
{
    for (unsigned kind = 0; kind < LEDGER_KINDS; kind++)
        map_release(&l->places[kind]);
    (void)munmap(l->header, l->size);
    free(l);
}
