/* The disk of a simulated chunkserver: content as stamps, what a crash leaves of it. */
#include "tests/sim/chain_sim.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/banned.h"

/* All contents have the same CRC, as records with a CRC of their own do (D59). */
static uint32_t block_crc(uint64_t stamp)
{
    return stamp != 0;
}

static bool blocks_equal(const struct content *a, const struct content *b)
{
    for (unsigned i = 0; i < BLOCKS; i++)
        if (a->block[i] != b->block[i] && a->block[i] != LOST_STAMP && b->block[i] != LOST_STAMP)
            return false;
    return true;
}

bool content_is_whole(const struct content *content)
{
    for (unsigned i = 0; i < BLOCKS; i++)
        if (content->block[i] == LOST_STAMP)
            return false;
    return true;
}

/* Lost blocks are equal to everything: they are never served. */
bool content_equal(const struct content *a, const struct content *b)
{
    if (a->exists != b->exists)
        return false;
    return !a->exists || (a->length == b->length && blocks_equal(a, b));
}

static void write_blocks(struct content *content, const struct chain_work *work)
{
    uint32_t first = work->offset / BLOCK_SIZE;
    uint32_t end = first + work->length / BLOCK_SIZE;
    for (uint32_t i = first; i < end && i < BLOCKS; i++)
        content->block[i] =
            work->kind == CHAIN_WORK_STORE_ZERO ? 0 : work->session << 32 | work->op;
    if (work->kind == CHAIN_WORK_STORE_WRITE && end > content->length)
        content->length = end;
}

void content_apply(struct content *content, const struct chain_work *work)
{
    switch (work->kind) {
    case CHAIN_WORK_STORE_WRITE:
    case CHAIN_WORK_STORE_ZERO:
        write_blocks(content, work);
        content->exists = true;
        break;
    case CHAIN_WORK_STORE_TRUNCATE:
        content->length = work->length / BLOCK_SIZE;
        for (uint32_t i = content->length; i < BLOCKS; i++)
            content->block[i] = 0;
        break;
    case CHAIN_WORK_STORE_DELETE:
        memset(content, 0, sizeof *content);
        return;
    default:
        UNREACHABLE("no change: %d", work->kind);
    }
    content->version = work->version;
}

static bool is_change(enum chain_work_kind kind)
{
    return (kind >= CHAIN_WORK_STORE_WRITE && kind <= CHAIN_WORK_STORE_DELETE &&
            kind != CHAIN_WORK_STORE_SYNC) ||
           kind == CHAIN_WORK_STORE_RESYNC_WRITE || kind == CHAIN_WORK_STORE_RESYNC_FINISH;
}

static struct stored *stored_of(struct world *w, unsigned server, const struct chain_work *work)
{
    return &w->servers[server].store[sim_shard_of(&work->chunk)][sim_chunk_number(&work->chunk)];
}

void store_start_change(struct world *w, unsigned server, const struct chain_work *work)
{
    if (!is_change(work->kind))
        return;
    struct stored *s = stored_of(w, server, work);
    if (s->writing)
        sim_fail(w, "server %u: two changes of one chunk at a time", server);
    s->writing = true;
    s->change = *work;
    for (uint32_t i = 0; i < work->joined && i < JOINED_KEPT; i++) {
        CHECK(work[1 + i].kind == CHAIN_WORK_JOINED);
        s->joined[i] = work[1 + i];
        s->joined[i].kind = CHAIN_WORK_STORE_WRITE;
    }
    if (work->kind == CHAIN_WORK_STORE_RESYNC_WRITE) {
        CHECK(work->payload != NULL);
        memcpy(&s->change_source, work->payload->data, sizeof s->change_source);
    }
}

/* ---- losses ---- */

/* The file of a chunk disappears; what the index knows of it stays. */
void store_vanish(struct world *w, unsigned server, unsigned shard, unsigned chunk)
{
    struct stored *s = &w->servers[server].store[shard][chunk];
    if (!s->now.exists || s->writing || s->damaged)
        return;
    sim_trace(w, "server %u loses shard %u chunk %u", server, shard, chunk);
    for (unsigned i = 0; i < s->now.length; i++)
        s->now.block[i] = LOST_STAMP;
    s->now.lost_version = s->suspect ? (struct chunk_version){0} : s->now.version;
    s->durable = s->now;
    s->damaged = true;
    w->lost++;
}

/* A copy in one piece is for short chunks. */
static bool is_longer(const struct stored *s, const struct chain_work *work)
{
    return work->version.epoch != 0 && s->now.length * BLOCK_SIZE > work->length;
}

bool store_is_bad(const struct world *w, unsigned server, const struct chain_work *work)
{
    const struct stored *s =
        &w->servers[server].store[sim_shard_of(&work->chunk)][sim_chunk_number(&work->chunk)];
    uint32_t first = work->offset / BLOCK_SIZE, end = first + work->length / BLOCK_SIZE;
    for (uint32_t i = first; i < end && i < BLOCKS && !work->lost; i++)
        if (s->now.block[i] == LOST_STAMP)
            return true;
    return s->damaged || is_longer(s, work);
}

/* Asks the members for what is lost here, as repair.c does. */
static int find_lost(struct world *w, unsigned server, const struct chain_work *work)
{
    struct stored *s = stored_of(w, server, work);
    struct chain_view chain =
        shard_table_chain(&w->servers[server].table, work->layout, work->shard);
    bool unheard = false;
    for (unsigned k = 0; k < chain.member_count; k++) {
        unsigned from = chain.member[k] - 1;
        const struct stored *peer =
            &w->servers[from].store[sim_shard_of(&work->chunk)][sim_chunk_number(&work->chunk)];
        if (from == server)
            continue;
        if (!server_serves(w, from) || w->cut[server][from] || w->cut[from][server]) {
            unheard = true;
            continue;
        }
        bool same = s->now.lost_version.epoch != 0 && peer->now.exists && !peer->suspect &&
                    chunk_version_compare(&peer->now.version, &s->now.lost_version) == 0;
        for (unsigned i = 0; same && i < s->now.length; i++)
            if (s->now.block[i] == LOST_STAMP)
                s->now.block[i] = peer->now.block[i];
    }
    if (content_is_whole(&s->now))
        return 0;
    return unheard ? -ERR_UNREACHABLE : -ERR_CORRUPT;
}

/* The source has lost blocks of which we have other bytes. */
static bool put_away(struct world *w, struct stored *s, const struct chain_work *work)
{
    const struct content *source = &s->change_source;
    uint32_t first = work->offset / BLOCK_SIZE, end = first + work->length / BLOCK_SIZE;
    bool found = false;
    for (uint32_t i = first; i < end && i < BLOCKS; i++)
        found = found || (source->block[i] == LOST_STAMP && s->now.exists && s->now.block[i] != 0 &&
                          s->now.block[i] != LOST_STAMP);
    if (!found)
        return false;
    if (source->lost_version.epoch != 0 && !s->suspect &&
        chunk_version_compare(&s->now.version, &source->lost_version) == 0)
        sim_fail(w, "shard %u chunk %u: the loss spread to a good copy", sim_shard_of(&work->chunk),
                 sim_chunk_number(&work->chunk));
    memset(&s->now, 0, sizeof s->now);
    return true;
}

static bool is_completing(const struct chain_work *work)
{
    return work->kind == CHAIN_WORK_STORE_RESYNC_FINISH ||
           (work->kind == CHAIN_WORK_STORE_RESYNC_WRITE && work->version.epoch != 0);
}

static void resync_change(struct stored *s, const struct chain_work *work)
{
    struct content *now = &s->now;
    if (work->kind == CHAIN_WORK_STORE_RESYNC_WRITE) {
        uint32_t first = work->offset / BLOCK_SIZE;
        uint32_t end = first + work->length / BLOCK_SIZE;
        for (uint32_t i = first; i < end && i < BLOCKS; i++)
            now->block[i] = s->change_source.block[i];
        if (end > now->length)
            now->length = end < BLOCKS ? end : BLOCKS;
        now->version = (struct chunk_version){0};
        now->lost_version = s->change_source.lost_version;
    }
    if (is_completing(work)) {
        bool is_whole = work->kind == CHAIN_WORK_STORE_RESYNC_WRITE;
        now->length = (is_whole ? work->chunk_length : work->length) / BLOCK_SIZE;
        for (uint32_t i = now->length; i < BLOCKS; i++)
            now->block[i] = 0;
        now->version = work->version;
        s->suspect = false;
    }
    now->exists = true;
}

static int change_finish(struct world *w, unsigned server, const struct chain_work *work)
{
    struct stored *s = stored_of(w, server, work);
    bool full = w->servers[server].no_space_until_ms > w->now_ms;
    bool was_there = s->now.exists;
    s->writing = false;
    if (full && prng_chance(&w->prng, 500) &&
        (work->kind == CHAIN_WORK_STORE_WRITE || work->kind == CHAIN_WORK_STORE_RESYNC_WRITE)) {
        oracle_refused(w, server, work);
        return -ERR_NO_SPACE;
    }
    if (s->damaged && work->kind != CHAIN_WORK_STORE_DELETE) {
        oracle_refused(w, server, work);
        return -ERR_CORRUPT;
    }
    if (work->kind == CHAIN_WORK_STORE_RESYNC_WRITE && put_away(w, s, work))
        return -ERR_BUSY;
    if (work->kind == CHAIN_WORK_STORE_RESYNC_WRITE ||
        work->kind == CHAIN_WORK_STORE_RESYNC_FINISH) {
        resync_change(s, work);
        if (is_completing(work) &&
            (work->kind == CHAIN_WORK_STORE_RESYNC_FINISH || was_there)) /* store_set_version */
            s->durable = s->now;
        if (is_completing(work))
            oracle_finished(w, server, sim_shard_of(&work->chunk), sim_chunk_number(&work->chunk));
        return 0;
    }
    struct content before = s->now;
    if (!before.exists && work->kind != CHAIN_WORK_STORE_DELETE &&
        (work->kind != CHAIN_WORK_STORE_WRITE || !work->create))
        return -ERR_LOST_CHUNK;
    content_apply(&s->now, work);
    if (work->kind == CHAIN_WORK_STORE_DELETE)
        s->suspect = s->damaged = false;
    else
        oracle_changed(w, server, work, &before, &s->now);
    if (work->sync)
        s->durable = s->now;
    return 0;
}

/* Runs a change and the writes that have joined it. Stops at a failure, and sometimes before. */
static int changes_finish(struct world *w, unsigned server, const struct chain_work *work,
                          struct chain_done *done)
{
    const struct stored *s = stored_of(w, server, work);
    int status = change_finish(w, server, work);
    while (status == 0 && done->joined < work->joined && done->joined < JOINED_KEPT &&
           prng_chance(&w->prng, 900)) {
        if (prng_chance(&w->prng, 50)) /* else few actions would fail in their middle */
            w->servers[server].no_space_until_ms = w->faults ? w->now_ms + 1 : 0;
        status = change_finish(w, server, &s->joined[done->joined++]);
        w->joined++;
        w->joined_failed += status != 0;
    }
    return status;
}

static void list_chunks(struct world *w, unsigned server, const struct chain_work *work,
                        struct result *ret_result)
{
    unsigned shard = sim_shard_at(w, work->layout, work->shard);
    for (unsigned i = 0; i < CHUNKS; i++) {
        struct stored *s = &w->servers[server].store[shard][i];
        struct chunk_id id = sim_chunk_id(shard, i);
        if (!s->now.exists || (work->after.inode && chunk_id_compare(&id, &work->after) <= 0))
            continue;
        if (ret_result->entry_count == work->count_max)
            return;
        ret_result->entries[ret_result->entry_count++] = (struct chain_inventory){
            id, s->now.version, s->suspect || s->damaged || !content_is_whole(&s->now),
            s->now.length * BLOCK_SIZE};
    }
    ret_result->end = true;
}

static void sync_shard(struct world *w, unsigned server, unsigned shard)
{
    for (unsigned i = 0; i < CHUNKS; i++)
        w->servers[server].store[shard][i].durable = w->servers[server].store[shard][i].now;
}

/* The authority's copy: what nobody else has either stays lost. */
static void resolve(struct world *w, unsigned server, const struct chain_work *work)
{
    struct stored *s = stored_of(w, server, work);
    (void)find_lost(w, server, work);
    s->now.version = work->version;
    s->suspect = s->damaged = false;
    oracle_resolved(w, sim_shard_of(&work->chunk), sim_chunk_number(&work->chunk), &s->now);
    s->durable = s->now;
}

static void list_crcs(struct stored *s, const struct chain_work *work, struct result *ret_result)
{
    if (s->damaged && work->keep) { /* the source will send it anew */
        memset(&s->now, 0, sizeof s->now);
        s->durable = s->now; /* no power cut brings the header of the vanished file back */
        s->damaged = s->suspect = false;
    }
    for (unsigned i = 0; s->now.exists && i < s->now.length; i++)
        ret_result->crcs[ret_result->crc_count++] = block_crc(s->now.block[i]);
}

static int compare(struct world *w, unsigned server, const struct chain_work *work,
                   struct chain_done *done)
{
    unsigned to = work->target - 1;
    const struct stored *own = stored_of(w, server, work), *peer = stored_of(w, to, work);
    if (!server_serves(w, to) || w->cut[server][to] || own->damaged || peer->damaged)
        return -ERR_UNREACHABLE;
    for (uint32_t i = 0, at = work->offset / BLOCK_SIZE; i < work->length / BLOCK_SIZE; i++, at++)
        if (at < BLOCKS && own->now.block[at] == peer->now.block[at] &&
            own->now.block[at] != LOST_STAMP && !(own->now.block[at] & TORN_BIT))
            done->equal_blocks |= 1ull << i;
    return 0;
}

static struct chain_copy copy_of(const struct stored *s)
{
    return (struct chain_copy){.exists = s->now.exists,
                               .suspect = s->suspect,
                               .damaged = s->damaged,
                               .lost = !content_is_whole(&s->now),
                               .version = s->now.version};
}

/* As adopt.c does, all at once. */
static int adopt(struct world *w, unsigned server, const struct chain_work *work)
{
    struct stored *own = stored_of(w, server, work);
    const struct stored *best = own;
    struct chain_copy ours = copy_of(own);
    ours.is_relied_on = work->is_relied_on;
    for (unsigned k = 0; k < COPIES_MAX && work->witnesses[k]; k++) {
        unsigned from = work->witnesses[k] - 1;
        const struct stored *peer = stored_of(w, from, work);
        if (!server_serves(w, from) || w->cut[server][from] || w->cut[from][server] ||
            peer->writing ||
            shard_table_chain(&w->servers[from].table, work->layout, work->shard).epoch !=
                work->epoch)
            return -ERR_UNREACHABLE;
        struct chain_copy theirs = copy_of(peer), winner = copy_of(best);
        if (chain_copy_is_better(&theirs, &ours) && chain_copy_is_better(&theirs, &winner))
            best = peer;
    }
    if (best == own)
        return 0;
    *own = (struct stored){
        .now = best->now, .durable = best->now, .suspect = best->suspect, .spoilt = true};
    w->adopted++;
    return 0;
}

/* The authority is about to rely on what it has. */
static void look_at(struct world *w, unsigned server, const struct chain_work *work)
{
    unsigned shard = sim_shard_of(&work->chunk);
    const struct shard *seen =
        shard_table_shard(&w->servers[server].table, work->layout, work->shard);
    if (stored_of(w, server, work)->spoilt && leader_is_insync(w, shard, server) &&
        (work->kind == CHAIN_WORK_STORE_ADOPT || !shard_proof(seen).waits))
        oracle_proven(w, server, shard, sim_chunk_number(&work->chunk));
}

int store_finish(struct world *w, unsigned server, const struct chain_work *work,
                 struct result *ret_result, struct chain_done *done)
{
    struct stored *s = stored_of(w, server, work);
    if (is_change(work->kind))
        return changes_finish(w, server, work, done);
    if (work->kind == CHAIN_WORK_STORE_ADOPT && adopt(w, server, work) != 0)
        return -ERR_UNREACHABLE;
    if (work->kind >= CHAIN_WORK_STORE_LOAD && work->kind <= CHAIN_WORK_STORE_READ)
        look_at(w, server, work);
    ret_result->content = s->now;
    switch (work->kind) {
    case CHAIN_WORK_STORE_SYNC:
        s->durable = s->now;
        return s->damaged ? -ERR_CORRUPT : 0;
    case CHAIN_WORK_STORE_ADOPT:
    case CHAIN_WORK_STORE_LOAD:
        done->exists = s->now.exists;
        done->suspect = s->suspect;
        done->version = s->now.version;
        done->damaged = s->damaged;
        done->lost = !content_is_whole(&s->now);
        break;
    case CHAIN_WORK_STORE_READ:
        done->version = s->now.version;
        done->damaged = s->damaged;
        return s->damaged ? -ERR_CORRUPT : s->now.exists ? 0 : -ERR_LOST_CHUNK;
    case CHAIN_WORK_STORE_LIST:
        list_chunks(w, server, work, ret_result);
        break;
    case CHAIN_WORK_STORE_CRCS:
        if (s->damaged && !work->keep)
            return -ERR_CORRUPT;
        list_crcs(s, work, ret_result);
        break;
    case CHAIN_WORK_STORE_RESOLVE:
        resolve(w, server, work);
        done->lost = !content_is_whole(&s->now);
        break;
    case CHAIN_WORK_STORE_REPAIR:
        return find_lost(w, server, work);
    case CHAIN_WORK_RESYNC_COMPARE:
        return compare(w, server, work, done);
    case CHAIN_WORK_RESYNC_COPY: /* store_is_bad */
        return is_longer(s, work) ? -ERR_LIMIT : -ERR_CORRUPT;
    case CHAIN_WORK_STORE_SYNC_SHARD:
        sync_shard(w, server, sim_shard_at(w, work->layout, work->shard));
        break;
    default:
        sim_fail(w, "unexpected store action %d", work->kind);
    }
    return 0;
}

/* A change in flight: each of its blocks old, new or torn, the header old. */
static void tear(struct world *w, struct stored *s, unsigned shard, unsigned chunk)
{
    struct content after = s->now;
    const struct chain_work *change = &s->change;
    if (change->kind == CHAIN_WORK_STORE_DELETE)
        return;
    if (change->kind == CHAIN_WORK_STORE_RESYNC_WRITE ||
        change->kind == CHAIN_WORK_STORE_RESYNC_FINISH) {
        s->suspect = s->now.exists;
        return;
    }
    if (!s->now.exists)
        return;
    content_apply(&after, change);
    for (unsigned i = 0; i < BLOCKS; i++) {
        if (after.block[i] == s->now.block[i])
            continue;
        uint64_t choice = prng_below(&w->prng, 3);
        if (choice == 0)
            continue;
        s->now.block[i] = choice == 1 ? after.block[i] : TORN_BIT | ++w->next;
        oracle_torn(w, shard, chunk, s->now.block[i]);
        if (s->now.length <= i)
            s->now.length = i + 1;
    }
    s->suspect = true;
}

/* Any subset of the unsynced changes is gone; header and blocks by themselves. */
static void lose_unsynced(struct world *w, struct stored *s)
{
    if (content_equal(&s->now, &s->durable) &&
        chunk_version_compare(&s->now.version, &s->durable.version) == 0)
        return;
    if (s->now.exists != s->durable.exists) {
        if (prng_chance(&w->prng, 500))
            s->now = s->durable;
        if (s->now.exists)
            s->suspect = true;
        return;
    }
    if (!s->now.exists)
        return;
    for (unsigned i = 0; i < BLOCKS; i++)
        if (prng_chance(&w->prng, 500))
            s->now.block[i] = s->durable.block[i];
    if (prng_chance(&w->prng, 500)) {
        s->now.version = s->durable.version;
        s->now.length = s->durable.length;
    }
    for (unsigned i = s->now.length; i < BLOCKS; i++)
        s->now.block[i] = 0;
    s->suspect = true;
}

void store_crash(struct world *w, unsigned server, bool power)
{
    for (unsigned shard = 0; shard < w->shard_count; shard++)
        for (unsigned chunk = 0; chunk < CHUNKS; chunk++) {
            struct stored *s = &w->servers[server].store[shard][chunk];
            if (s->writing && !s->damaged)
                tear(w, s, shard, chunk);
            s->writing = false;
            if (power && !s->damaged) {
                lose_unsynced(w, s);
                s->durable = s->now;
            }
            s->suspect = s->suspect && s->now.exists;
        }
}
