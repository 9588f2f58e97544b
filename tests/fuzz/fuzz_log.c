/* Recovery of any segments ends with a verdict. Unless that is "faulty", each entry from the first
 * to the last is found in one place, and was given to the sink (R17).
 * Input: the batches of some segments. They are spoilt before and after they get their CRCs. */
#include "metaserver/store/log_recover.h"
#include "tests/fuzz/fuzz.h"

enum { SEGMENTS_MAX = 3, BLOCK_COUNT = 6, NODE = 1 };
static const struct uuid cluster = {{1}};

/* Returns how many blocks it has taken. `h` is the header of the batch before, then of this one. */
static uint64_t write_batch(struct slice *in, struct log_header *h, uint8_t *blocks, uint64_t room)
{
    static const uint8_t filler[2 * LOG_BLOCK_SIZE];
    struct bytes payload = {0};
    h->batch++;
    h->first_index += h->count - fuzz_take(in, 1);
    h->count = (uint32_t)fuzz_take(in, 1) % 4;
    h->flags = fuzz_take(in, 1) % 2 ? LOG_BATCH_RESET : 0;
    for (uint32_t i = 0; i < h->count; i++) {
        struct slice data = slice_of(filler, fuzz_take(in, 2) % sizeof filler);
        log_entry_pack(&payload, &(struct log_entry){.term = h->first_term, .data = data});
    }
    fuzz_spoil(in, payload.data, payload.size);
    uint64_t count = log_blocks_for(payload.size);
    if (count <= room) {
        log_batch_pack(h, bytes_slice(&payload), blocks);
        struct log_header wrong = *h;
        fuzz_spoil(in, (uint8_t *)&wrong, sizeof wrong);
        log_header_pack(&wrong, blocks + LOG_STAMP_SIZE);
    }
    bytes_release(&payload);
    return count;
}

static void sink_add(void *arg, const struct log_entry *entry)
{
    free(fuzz_copy(entry->data));
    *(uint64_t *)arg = entry->index;
}

static void sink_cut(void *arg, uint64_t first_removed)
{
    uint64_t *last = arg;
    if (first_removed <= *last)
        *last = first_removed ? first_removed - 1 : 0;
}

static void check_entries(const struct log_extents *extents, const struct log_recovery *found,
                          uint64_t last_in_sink)
{
    uint64_t next = found->first_index;
    for (size_t i = 0; i < extents->count; i++) {
        const struct log_extent *extent = &extents->items[i];
        CHECK(extent->first_index == next && log_extents_find(extents, next) == extent);
        CHECK(extent->block + extent->block_count <= BLOCK_COUNT);
        next = extent->last_index + 1;
        fuzz_note_accepted();
    }
    CHECK(next == found->last_index + 1);
    CHECK(extents->count == 0 || last_in_sink == found->last_index);
}

void fuzz_target(struct slice in)
{
    static uint8_t image[BLOCK_COUNT * LOG_BLOCK_SIZE];
    struct log_header h = {.cluster = cluster, .node = NODE, .first_index = 1, .first_term = 1};
    struct log_recover recover;
    struct log_recovery found;
    uint64_t last_in_sink = 0;
    log_recover_init(&recover, &cluster, NODE);
    recover.sink = (struct log_sink){sink_add, sink_cut, &last_in_sink};
    for (unsigned i = 0; i < SEGMENTS_MAX && in.size > 0; i++) {
        h.segment += 1 + fuzz_take(&in, 1) % 2;
        h.batch -= fuzz_take(&in, 1) % 2; /* the number of a torn batch is used again */
        uint64_t first_batch = h.batch + 1, count = fuzz_take(&in, 1);
        memset(image, 0, sizeof image);
        for (uint64_t block = 0; count > 0 && block < BLOCK_COUNT; count--)
            block += write_batch(&in, &h, image + block * LOG_BLOCK_SIZE, BLOCK_COUNT - block);
        fuzz_spoil(&in, image, sizeof image);
        log_recover_segment(&recover, h.segment, first_batch, image, BLOCK_COUNT);
    }
    log_recover_finish(&recover, h.segment + fuzz_take(&in, 1) % 2, &found);
    if (found.verdict != LOG_FAULTY)
        check_entries(&recover.extents, &found, last_in_sink);
    log_recover_release(&recover);
}
