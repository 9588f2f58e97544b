/* Three checks of a target:
 *   - store_check reports faults on the disk. It first compares each entry of the index with its
 *     file's header and CRC table, and on request reads every block. Then it looks for files that
 *     the index lacks.
 *   - store_find_missing finds the chunks of one shard whose files are gone.
 *   - store_assert_invariants finds bugs in the structs in memory.
 *
 * A block whose CRC is 0 is a hole. Blocks that the header records as lost are no new fault. */
#define _GNU_SOURCE
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/banned.h"

enum { LIST_BATCH = 256, READ_BLOCKS = 64 };

struct checker {
    struct store *store;
    bool blocks;
    store_check_fault *on_fault;
    void *context;
    struct store_report report;
    uint64_t file_count;
    struct store_entry place; /* the shard that is being listed, and what was listed of it */
    struct store_size listed;
};

__attribute__((format(printf, 3, 4))) static void fault(struct checker *k,
                                                        const struct chunk_id *id,
                                                        const char *format, ...)
{
    char text[160];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    k->report.fault_count++;
    if (k->on_fault)
        k->on_fault(k->context, id, text);
}

static void check_blocks(struct checker *k, int fd, const struct chunk_header *h,
                         const uint8_t *page, const uint8_t *tail, uint8_t *data)
{
    uint32_t end = (h->length + BLOCK_SIZE - 1) / BLOCK_SIZE;
    for (uint32_t first = 0; first < end; first += READ_BLOCKS) {
        uint32_t count = end - first < READ_BLOCKS ? end - first : READ_BLOCKS;
        size_t size = 0, wanted = (size_t)count * BLOCK_SIZE;
        if (io_read(fd, data, wanted, DATA_AT + (uint64_t)first * BLOCK_SIZE, &size) != 0)
            fault(k, &h->id, "blocks %u to %u cannot be read", first, first + count - 1);
        memset(data + size, 0, wanted - size);
        for (uint32_t i = 0; i < count; i++) {
            uint32_t crc = header_crc(page, tail, first + i);
            k->report.block_count += crc != 0;
            if (crc == 0 || header_is_lost(h, first + i) ||
                chunk_block_crc(&h->id, first + i, data + (size_t)i * BLOCK_SIZE) == crc)
                continue;
            k->report.bad_block_count++;
            fault(k, &h->id, "block %u fails its CRC", first + i);
        }
    }
}

/* The CRC table as it is on disk, before header_check_crcs makes the best of it. */
static void check_table(struct checker *k, int fd, const struct chunk_header *h)
{
    uint8_t page[HEADER_SIZE];
    uint8_t *tail = calloc(1, TAIL_SIZE);
    size_t size;
    CHECK(tail != NULL);
    if (io_read(fd, page, sizeof page, 0, &size) == 0 &&
        io_read(fd, tail, TAIL_SIZE, TAIL_AT, &size) == 0) {
        unsigned damaged = header_check_crcs(h, page, tail);
        if (damaged > 0)
            fault(k, &h->id, "%u sectors of the CRC table are damaged", damaged);
    }
    free(tail);
}

static void check_chunk(struct checker *k, const struct store_entry *e, uint8_t *data)
{
    struct chunk_header h;
    uint8_t page[HEADER_SIZE], *tail;
    int fd;
    k->report.chunk_count++;
    int status = load_header(k->store, e, true, &fd, &h, page, &tail);
    if (status == -ERR_LOST_CHUNK) {
        fault(k, &e->id, "listed in the index, but the chunk file is missing");
        return;
    }
    if (status != 0) {
        fault(k, &e->id, "the header is invalid: %s", err_text(status));
        return;
    }
    bool suspect = (h.flags & HEADER_SUSPECT) != 0;
    if (chunk_version_compare(&h.version, &e->version) != 0 || h.length != e->length ||
        suspect != ((e->flags & STORE_ENTRY_SUSPECT) != 0))
        fault(k, &e->id, "index and header differ");
    k->report.bytes_used += h.length;
    check_table(k, fd, &h);
    if (k->blocks)
        check_blocks(k, fd, &h, page, tail, data);
    free(tail);
    (void)close(fd);
}

/* Compares the totals that the store keeps for each shard with the sum of its entries. Called for
 * each entry, in the order of the shards, and with NULL at the end. */
static void check_size(struct checker *k, const struct store_entry *e)
{
    if (k->listed.chunks > 0 &&
        (!e || e->layout != k->place.layout || e->shard != k->place.shard)) {
        struct store_size known = store_shard_size(k->store, k->place.layout, k->place.shard);
        if (known.chunks != k->listed.chunks || known.bytes != k->listed.bytes)
            fault(k, NULL, "shard %u-%x: %llu chunks and %llu bytes are counted, not %llu and %llu",
                  k->place.layout, k->place.shard, (unsigned long long)known.chunks,
                  (unsigned long long)known.bytes, (unsigned long long)k->listed.chunks,
                  (unsigned long long)k->listed.bytes);
        k->listed = (struct store_size){0};
    }
    if (!e)
        return;
    k->place = *e;
    k->listed.chunks++;
    k->listed.bytes += entry_bytes(e);
}

static int visit_file(void *context, const struct store_entry *found)
{
    struct checker *k = context;
    struct store_entry e;
    k->file_count++;
    int status = store_stat(k->store, &found->id, &e);
    if (status == -ERR_LOST_CHUNK)
        fault(k, &found->id, "the chunk file is not listed in the index");
    else if (status == 0 && (e.shard != found->shard || e.layout != found->layout))
        fault(k, &found->id, "the chunk file is not in the directory that the index records");
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

static int visit_dir(void *context, const struct store_entry *place)
{
    struct checker *k = context;
    return store_walk_shard(k->store, place, visit_file, k, NULL);
}

int store_check(struct store *s, bool blocks, store_check_fault *on_fault, void *context,
                struct store_report *ret_report)
{
    struct checker k = {.store = s, .blocks = blocks, .on_fault = on_fault, .context = context};
    struct store_cursor cursor = {.started = false};
    struct store_entry *batch = calloc(LIST_BATCH, sizeof *batch);
    uint8_t *data = malloc((size_t)READ_BLOCKS * BLOCK_SIZE);
    uint32_t count = 0;
    CHECK_OBJ(s, STORE_MAGIC);
    CHECK(batch != NULL && data != NULL);
    int status;
    do {
        status = store_list_all(s, &cursor, batch, LIST_BATCH, &count);
        for (uint32_t i = 0; status == 0 && i < count; i++) {
            check_size(&k, &batch[i]);
            check_chunk(&k, &batch[i], data);
        }
    } while (status == 0 && count > 0);
    check_size(&k, NULL);
    free(batch);
    free(data);
    if (status == 0)
        status = store_walk_dirs(s, visit_dir, &k, NULL);
    if (status == 0)
        *ret_report = k.report;
    return status;
}

static int note_name(void *names, const struct store_entry *found)
{
    (void)map_put_bytes(names, slice_of(&found->id, sizeof found->id), names);
    return 0;
}

/* The listing of the directory only selects candidates, because it may fail or be out of date. A
 * read of 0 bytes then opens each candidate, and marks the chunk as damaged if its file is gone. */
int store_find_missing(struct store *s, uint8_t layout, uint32_t shard, uint32_t *ret_count)
{
    struct store_cursor cursor = {.started = false};
    struct store_entry batch[LIST_BATCH];
    struct map names = {0};
    uint32_t count = 0, missing = 0;
    int status;
    (void)store_walk_shard(s, &(struct store_entry){.layout = layout, .shard = shard}, note_name,
                           &names, NULL);
    while ((status = store_list(s, layout, shard, &cursor, batch, LIST_BATCH, &count)) == 0 &&
           count > 0)
        for (const struct store_entry *e = batch; e < batch + count; e++) {
            struct store_fault fault = {0};
            struct store_read read;
            if ((e->flags & STORE_ENTRY_DAMAGED) ||
                map_get_bytes(&names, slice_of(&e->id, sizeof e->id)))
                continue;
            store_forget(s, e); /* its descriptor may still be open */
            (void)store_read(s, &e->id, 0, 0, 0, NULL, NULL, &read, &fault);
            missing += fault.header;
        }
    map_release(&names);
    if (status == 0)
        *ret_count = missing;
    return status;
}

void store_assert_invariants(struct store *s, const struct chunk_id *id)
{
    CHECK_OBJ(s, STORE_MAGIC);
    intent_assert_invariants(&s->intents);
    journal_assert_invariants(&s->journal);
    lock_mutex(&s->cache.lock);
    cache_assert_invariants(&s->cache, id);
    changes_assert_invariants(&s->cache.changes, id == NULL);
    if (!id)
        sizes_assert_invariants(&s->sizes);
    unlock_mutex(&s->cache.lock);
    lock_mutex(&s->told_lock);
    CHECK(!atomic_load(&s->failed) || s->failure.text[0] != '\0');
    unlock_mutex(&s->told_lock);
}
