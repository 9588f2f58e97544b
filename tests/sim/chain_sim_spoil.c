/* sim-chain's full restarts: all servers stop, and disks come back with old chunks, or without
 * some. One complete member keeps each chunk, so docs/internals/authority.md promises that nothing
 * synced is lost. */
#include "tests/sim/chain_sim_leader.h"

#include <string.h>

#include "common/base/banned.h"

void spoil_back_up(struct world *w, unsigned server)
{
    struct server *s = &w->servers[server];
    for (unsigned k = 0; k < SHARDS_MAX * CHUNKS; k++) {
        const struct stored *from = &s->store[k / CHUNKS][k % CHUNKS];
        if (!from->suspect && !from->damaged && !from->writing && !from->spoilt)
            s->backup[k / CHUNKS][k % CHUNKS] = from->now;
    }
}

void spoil_stop_all(struct world *w)
{
    unsigned first = (unsigned)prng_below(&w->prng, w->server_count);
    unsigned how = (unsigned)prng_below(&w->prng, 4);
    sim_trace(w, "everything stops");
    for (unsigned k = 0; k < w->server_count; k++) {
        unsigned i = (first + k) % w->server_count;
        uint32_t id = i + 1;
        if (w->servers[i].alive)
            server_crash(w, i, how == 0 || (how == 1 && prng_chance(&w->prng, 500)));
        if (how == 2 && shard_table_offline(&w->leader.table, ++w->leader.version, &id,
                                            &w->servers[i].incarnation, 1)) { /* a goodbye */
            w->leader.down_ms[i] = w->now_ms;
            leader_look(w);
        }
    }
    /* What was on its way to the leader has arrived by then. */
    sim_schedule(w, (int64_t)prng_between(&w->prng, 400, 2000), SIM_PROGRAM);
}

/* The servers that will be the authority or its witnesses, whoever returns first. */
static unsigned complete_members(const struct world *w, unsigned shard, unsigned *ret_servers)
{
    const struct shard *s = leader_shard(w, shard);
    unsigned copies = w->leader.copies[shard], count = 0;
    for (unsigned i = 0; i < copies; i++) {
        const struct slot *slot = &s->slot[i];
        if (slot->state != SLOT_INSYNC && !(slot->marks & SLOT_COMPLETE))
            continue;
        ret_servers[count++] = (slot->instead_of ? slot->instead_of : slot->target) - 1;
    }
    return count;
}

static void spoil_copy(struct world *w, unsigned server, unsigned shard, unsigned chunk,
                       const struct content *kept)
{
    struct stored *s = &w->servers[server].store[shard][chunk];
    const struct content *old = &w->servers[server].backup[shard][chunk];
    bool is_older = old->exists && chunk_version_compare(&old->version, &kept->version) < 0;
    *s = (struct stored){.spoilt = true};
    if (is_older && old->version.epoch != 0 && prng_chance(&w->prng, 600))
        s->now = s->durable = *old;
    sim_trace(w, "server %u shard %u chunk %u is spoilt: %lu/%lu", server, shard, chunk,
              (unsigned long)s->now.version.epoch, (unsigned long)s->now.version.seq);
    w->spoilt[shard] = true;
    w->spoilt_count++;
}

/* H3: no complete member has it. What others have is old, and must not come back. */
static void forsake(struct world *w, unsigned shard, unsigned chunk)
{
    const struct shard *s = leader_shard(w, shard);
    for (unsigned i = 0; i < w->server_count; i++) {
        bool is_complete = leader_is_insync(w, shard, i);
        for (unsigned k = 0; k < w->leader.copies[shard]; k++)
            is_complete =
                is_complete ||
                ((s->slot[k].marks & SLOT_COMPLETE) &&
                 (s->slot[k].instead_of ? s->slot[k].instead_of : s->slot[k].target) == i + 1);
        if (is_complete)
            spoil_copy(w, i, shard, chunk, &(struct content){0});
    }
    w->history[shard][chunk].forsaken = true;
}

static bool is_whole(const struct stored *s)
{
    return s->now.exists && !s->damaged && content_is_whole(&s->now) && s->now.version.epoch != 0;
}

static void spoil_chunk(struct world *w, unsigned shard, unsigned chunk)
{
    unsigned members[COPIES_MAX], count = complete_members(w, shard, members);
    if (count == 0)
        return;
    unsigned keeper = members[prng_below(&w->prng, count)];
    const struct stored *kept = &w->servers[keeper].store[shard][chunk];
    if (!is_whole(kept) || w->history[shard][chunk].lost)
        return;
    /* Of a move that is in sync, the two take the keeper's place if it comes back second. */
    const struct shard_move *move = &leader_shard(w, shard)->move;
    bool has_moved = move->incoming && move->state == SLOT_INSYNC;
    if (has_moved && !is_whole(&w->servers[move->incoming - 1].store[shard][chunk]))
        return;
    if (!has_moved && prng_chance(&w->prng, 100)) {
        forsake(w, shard, chunk);
        return;
    }
    for (unsigned i = 0; i < w->server_count; i++)
        if (i != keeper && !(has_moved && i + 1 == move->incoming) && prng_chance(&w->prng, 700))
            spoil_copy(w, i, shard, chunk, &kept->now);
}

void spoil_and_start(struct world *w)
{
    bool all_stand = true;
    for (unsigned i = 0; i < w->server_count; i++) {
        all_stand = all_stand && !w->servers[i].alive;
        sim_schedule(w, (int64_t)prng_between(&w->prng, 10, 1500), SIM_RESTART)->server = i;
    }
    for (unsigned shard = 0; all_stand && w->faults && shard < w->shard_count; shard++) {
        if (w->spoilt[shard])
            continue;
        for (unsigned slot = 0; slot < SLOTS; slot++)
            spoil_chunk(w, shard, slot * GENERATIONS + w->generation[shard][slot]);
    }
}

void spoil_look(struct world *w, unsigned shard)
{
    struct chain_view chain = leader_chain(w, shard);
    for (unsigned i = 0; i < chain.insync_count; i++) {
        const struct server *s = &w->servers[chain.member[i] - 1];
        if (!s->alive || leader_target(w, chain.member[i] - 1)->incarnation != s->incarnation)
            return;
    }
    struct shard_proof proof = shard_proof(leader_shard(w, shard));
    if (w->spoilt[shard] && chain.insync_count == w->leader.copies[shard] &&
        proof.present + proof.away == 0)
        w->spoilt[shard] = false;
}
