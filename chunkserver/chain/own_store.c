/* Detects that the local disk hangs. A predecessor notices that from missing acks. But the head has
 * no predecessor, so each member also watches its own store.
 *
 * A *watch* counts the store actions that are under way, and records when the last one completed
 * (`moved_ms`). There is one watch for the whole target, one for each shard, one for all changes
 * and one for all syncs. */
#include "chunkserver/chain/chain_internal.h"

#include "common/base/banned.h"

/* A gap of this length between two ticks means that the process was suspended. */
enum { ASLEEP_MS = 1000 };

/* True for the store actions that a client's change waits for. */
static bool is_watched(const struct chain_action *a)
{
    return a->kind == ACTION_STORE_OP || a->kind == ACTION_STORE_SYNC || a->kind == ACTION_LOAD;
}

/* The separate watch for this kind of action; NULL for a load. Loads and writes can complete in the
 * page cache while the disk hangs. They must not hide that syncs are stuck. */
static struct store_watch *kind_of(struct chain *c, const struct chain_action *a)
{
    if (a->kind == ACTION_LOAD)
        return NULL;
    return a->kind == ACTION_STORE_SYNC ? &c->syncs : &c->changes;
}

void own_store_begin(struct chain *c, const struct chain_action *a)
{
    struct store_watch *watches[] = {&c->watch, &a->shard->watch, kind_of(c, a)};
    for (unsigned i = 0; is_watched(a) && i < 3 && watches[i]; i++)
        if (watches[i]->count++ == 0)
            watches[i]->moved_ms = c->now_ms;
}

void own_store_end(struct chain *c, const struct chain_action *a)
{
    struct store_watch *watches[] = {&c->watch, &a->shard->watch, kind_of(c, a)};
    for (unsigned i = 0; is_watched(a) && i < 3 && watches[i]; i++) {
        CHECK(watches[i]->count > 0);
        watches[i]->count--;
        watches[i]->moved_ms = c->now_ms;
    }
}

/* After the process was suspended, completions may still be queued. So the measurement restarts. */
void own_store_wake(struct chain *c)
{
    if (c->now_ms - c->tick_ms >= ASLEEP_MS)
        c->awake_ms = c->now_ms;
    c->tick_ms = c->now_ms;
}

/* The time since the last completion. A long queue that moves is therefore no hang. */
static int64_t silent_ms(const struct chain *c, const struct store_watch *watch)
{
    int64_t since_ms = watch->moved_ms > c->awake_ms ? watch->moved_ms : c->awake_ms;
    return watch->count > 0 ? c->now_ms - since_ms : 0;
}

/* True if nothing has completed for successor_ms times `members`. With the number of in-sync
 * members, that is longer than any member waits for its successor, so the head is the last to leave
 * when several disks hang. */
bool own_store_hangs(const struct chain *c, const struct store_watch *watch, unsigned members)
{
    return silent_ms(c, watch) >= (int64_t)c->options.successor_ms * (int64_t)members;
}

int64_t chain_store_silent_ms(const struct chain *c)
{
    return silent_ms(c, &c->watch);
}

int64_t chain_store_stalled_ms(const struct chain *c)
{
    int64_t all_ms = silent_ms(c, &c->watch), changes_ms = silent_ms(c, &c->changes),
            syncs_ms = silent_ms(c, &c->syncs);
    int64_t part_ms = changes_ms > syncs_ms ? changes_ms : syncs_ms;
    return part_ms > all_ms ? part_ms : all_ms;
}

/* Reports this target out of sync if the store hangs for this shard, or as a whole. The second test
 * spares the clients of each other shard the full wait. The only in-sync member always stays, and a
 * leaving member has reported already. */
void own_store_tick(struct chain *c, struct chain_shard *s)
{
    if (s->insync_count < 2 || shard_is_leaving(s))
        return;
    if (own_store_hangs(c, &s->watch, s->insync_count) ||
        own_store_hangs(c, &c->watch, s->insync_count))
        member_accuse(c, s, (unsigned)s->self, -ERR_TIMEOUT);
}
