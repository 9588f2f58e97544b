/* Creates, ticks and frees the parts of this room. */
#include "chunkserver/target/repair/repair.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/base/banned.h"

void repair_state_create(struct disk_target *dt)
{
    struct repair_state *m = dt->repair = xcalloc(1, sizeof *m);
    m->dt = dt;
    map_init(&m->stray.shards, random_u64());
    map_init(&m->losses.holders, random_u64());
    list_init(&m->losses.walks);
    map_init(&m->differences.by_chunk, random_u64());
    map_init(&m->dead_chunks.first_verdicts, random_u64());
}

void repair_state_tick(struct disk_target *dt)
{
    kept_table_tick(dt);
    stray_tick(dt);
    losses_tick(dt);
    lost_bundles_tick(dt);
    dead_chunks_tick(dt);
    scrub_tick(dt);
    differences_tick(dt);
}

void repair_state_destroy(struct disk_target *dt)
{
    stray_release(dt);
    losses_release(dt);
    dead_chunks_release(dt);
    map_release_and_free(&dt->repair->differences.by_chunk);
    free(dt->repair->scrub);
    free(dt->repair);
}
