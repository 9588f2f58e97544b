/* Lists the bundles of which this target has lost bytes, for its heartbeats. The leader compacts
 * such a bundle as soon as it has a removed file, because the lost block may be of that file. The
 * list is only a hint, and is a few seconds old. */
#include <stdlib.h>

#include "chunkserver/target/repair/repair.h"
#include "common/base/bundle.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { EVERY_MS = 5000, REST_TIMES = 20, ROWS_MAX = 256 };

struct search {
    struct store *store;
    struct store_shard at;
    struct store_entry rows[ROWS_MAX];
    struct lost_bundles found;
};

/* On a worker. It reads only the index. */
static int search_shard(void *arg)
{
    struct search *s = arg;
    struct store_cursor cursor = {.started = false};
    uint32_t count;
    int status;
    while ((status = store_list(s->store, s->at.layout, s->at.shard, &cursor, s->rows, ROWS_MAX,
                                &count)) == 0 &&
           count > 0)
        for (const struct store_entry *e = s->rows; e < s->rows + count; e++)
            if ((e->flags & STORE_ENTRY_LOST) && chunk_id_is_bundle(&e->id) &&
                !chunk_id_is_single(&e->id) && s->found.count < LOST_BUNDLES_MAX)
                s->found.bundles[s->found.count++].inode = e->id.inode;
    return status;
}

/* Rebuilds the list. The next search waits REST_TIMES as long as this one took, plus EVERY_MS. */
static void run_search(struct co *co, void *arg)
{
    struct disk_target *dt = arg;
    struct search *s = xcalloc(1, sizeof *s);
    uint64_t begun_ms = loop_now_ms();
    s->store = dt->store;
    while (co_status(co) == 0 && store_next_shard(dt->store, &s->at))
        if (s->at.size.lost > 0 && !stray_is(dt, s->at.layout, s->at.shard))
            (void)co_work(co, dt->behind, search_shard, s); /* the next search tries again */
    s->found.due_ms = loop_now_ms() + EVERY_MS + REST_TIMES * (loop_now_ms() - begun_ms);
    dt->repair->lost_bundles = s->found;
    free(s);
}

static bool has_losses(struct store *store)
{
    for (struct store_shard at = {.layout = 0}; store_next_shard(store, &at);)
        if (at.size.lost > 0)
            return true;
    return false;
}

void lost_bundles_tick(struct disk_target *dt)
{
    struct lost_bundles *all = &dt->repair->lost_bundles;
    if (dt->life != LIFE_SERVING || loop_now_ms() < all->due_ms)
        return;
    if (!has_losses(dt->store)) {
        all->count = 0;
        all->due_ms = loop_now_ms() + EVERY_MS;
        return;
    }
    all->due_ms = UINT64_MAX; /* until the search has ended */
    (void)co_start(dt, run_search, dt);
}

struct wire_list lost_bundles_list(const struct disk_target *dt)
{
    const struct lost_bundles *all = &dt->repair->lost_bundles;
    return (struct wire_list){.count = all->count, .items = all->bundles};
}
