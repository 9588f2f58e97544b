/* Runs several writes of one chunk in one turn of a worker (write_batch.h). They run in order,
 * and the batch stops at the first failure, so the chunk never has a later write without all
 * earlier ones. The core learns how many have begun, and issues the others again. */
#include "chunkserver/target/serve/write_batch.h"

#include <stdlib.h>

#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

/* No write begins later than this after the first. The earlier ones wait for their replies
 * meanwhile, and a slow disk would seem to hang (D22). */
enum { BATCH_US = 5000 };

struct write_batch {
    struct work work;
    uint32_t count, last; /* last: the latest write that has begun */
    struct store_action *writes[];
};

/* Stops at a failure, because a later write would give the chunk a version whose content it lacks
 * (D48). */
static void on_worker(struct work *work)
{
    struct write_batch *b = CONTAINER_OF(work, struct write_batch, work);
    uint64_t until_us = loop_now_us() + BATCH_US;
    for (;; b->last++) {
        struct work *write = &b->writes[b->last]->work;
        write->run(write);
        if (write->status != 0)
            return;
        if (b->last + 1 == b->count || loop_now_us() >= until_us)
            return;
    }
}

/* The last write that has begun reports for all. The chain knows the batch by the id of its first
 * write, and `joined` says how many further ones have begun. `blocks`, the chunk's number of
 * blocks, is taken from the last write that succeeded. */
static void on_loop(struct work *work)
{
    struct write_batch *b = CONTAINER_OF(work, struct write_batch, work);
    struct store_action *last = b->writes[b->last];
    for (uint32_t i = 0; i < b->last; i++)
        CHECK(b->writes[i]->work.status == 0); /* the core takes them as stored */
    last->action.done.id = b->writes[0]->item.id;
    last->action.done.joined = b->last;
    if (last->work.status != 0 && b->last > 0)
        last->action.done.blocks = b->writes[b->last - 1]->action.done.blocks;
    for (uint32_t i = 0; i < b->count; i++)
        if (i != b->last)
            b->writes[i]->action.release(&b->writes[i]->action);
    free(b);
    last->work.done(&last->work);
}

void write_batch_start(struct disk_target *dt, const struct chain_work *items)
{
    uint32_t count = 1 + items->joined;
    struct write_batch *b = xcalloc(1, sizeof *b + count * sizeof(struct store_action *));
    b->work = (struct work){.run = on_worker, .done = on_loop};
    b->count = count;
    for (uint32_t i = 0; i < count; i++) {
        struct chain_work write = items[i];
        CHECK(chunk_id_equal(&write.chunk, &items->chunk));
        CHECK(i == 0 || chunk_version_compare(&write.previous, &items[i - 1].version) == 0);
        CHECK(!write.sync); /* a batch would skip a late flush */
        write.kind = CHAIN_WORK_STORE_WRITE;
        b->writes[i] = store_action_create(dt, &write);
    }
    if (work_submit_ordered(dt->pool, chunk_strand(&items->chunk), &b->work) == 0)
        return;
    b->writes[0]->work.status = -ERR_BUSY;
    on_loop(&b->work);
}
