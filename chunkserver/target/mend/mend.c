/* Creates, ticks and frees the parts of this room. */
#include "chunkserver/target/mend/mend.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/base/banned.h"

void mend_create(struct chunkserver *cs)
{
    struct mend *m = cs->mend = xcalloc(1, sizeof *m);
    m->cs = cs;
    map_init(&m->stray.shards, random_u64());
    map_init(&m->losses.holders, random_u64());
    list_init(&m->losses.walks);
    map_init(&m->dead_chunks.doubts, random_u64());
}

void mend_tick(struct chunkserver *cs)
{
    kept_table_tick(cs);
    stray_tick(cs);
    losses_tick(cs);
    dead_chunks_tick(cs);
    scrub_tick(cs);
}

void mend_destroy(struct chunkserver *cs)
{
    stray_release(cs);
    losses_release(cs);
    dead_chunks_release(cs);
    free(cs->mend->scrub);
    free(cs->mend);
}
