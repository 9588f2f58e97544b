/* Random histories of a cluster against an oracle that knows where the acknowledged data is.
 *
 * The oracle keeps, per shard and target, how many of the shard's writes are there: in memory and
 * on disk. A crash loses what was not on disk. Writes, resyncs and reports follow data-path.md;
 * reports arrive late, twice and out of order. Targets that are down are removed with what they
 * hold: only where no good copy stays may the acknowledged writes become fewer. After every
 * command:
 *   - every in-sync slot whose process is the registered one has all acknowledged writes,
 *   - some in-sync slot has all fsynced writes on its disk,
 *   - the invariants of the table hold and no epoch rose by more than one, or above the one that
 *     follows what a registration brought. */
#include "tests/unit/common/ring/shard_fixture.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/prng.h"

enum { SHARDS = 4, TARGETS_MAX = 7, REPORTS_MAX = 16, EVENTS = 250 };

struct process {
    bool alive;
    uint64_t incarnation;
};

struct content {
    unsigned in_memory, on_disk;                   /* writes 1..n of the shard */
    uint64_t complete_epoch, complete_incarnation; /* reported as synced by its source */
};

struct old_report {
    uint32_t shard, target, reporter;
    uint64_t epoch;
};

struct world {
    struct fixture f;
    struct prng random;
    unsigned copies, target_count;
    struct process process[TARGETS_MAX + 1];
    struct content content[SHARDS][TARGETS_MAX + 1];
    unsigned acknowledged[SHARDS], fsynced[SHARDS];
    struct old_report reports[REPORTS_MAX];
    unsigned report_count;
    bool removes; /* targets are removed in this life */
    bool goes;    /* so is the table */
    unsigned losses;
    unsigned lives; /* of the table */
};

static const struct shard *shard_of(const struct world *w, uint32_t shard)
{
    return shard_table_shard(&w->f.table, w->copies, shard);
}

static bool is_removed(const struct world *w, uint32_t id)
{
    const struct target *t = shard_table_target(&w->f.table, id);
    return !t || t->state == TARGET_OUT;
}

/* The registered process lives and the leader has not given it up: it has a lease. */
static bool has_lease(const struct world *w, uint32_t id)
{
    const struct target *t = shard_table_target(&w->f.table, id);
    return t && t->state == TARGET_UP && w->process[id].alive &&
           t->incarnation == w->process[id].incarnation;
}

static uint32_t any_target(struct world *w)
{
    return (uint32_t)prng_between(&w->random, 1, w->target_count);
}

/* ---- the data path ---- */

/* Every in-sync member stores it, a leaving one, too, and everyone that its source has reported
 * complete. */
static void write_shard(struct world *w, uint32_t shard, bool sync)
{
    struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
    bool takes[CHAIN_VIEW_MAX] = {0};
    for (unsigned i = 0; i < chain.member_count; i++) {
        const struct content *c = &w->content[shard][chain.member[i]];
        bool reported = i >= chain.insync_count && c->complete_epoch == chain.epoch;
        takes[i] = i < chain.insync_count || reported;
        if (!takes[i])
            continue;
        if (!has_lease(w, chain.member[i]) ||
            (reported && c->complete_incarnation != w->process[chain.member[i]].incarnation))
            return; /* no acknowledgement until the chain has changed */
    }
    w->acknowledged[shard]++;
    for (unsigned i = 0; i < chain.member_count; i++) {
        struct content *c = &w->content[shard][chain.member[i]];
        if (takes[i])
            c->in_memory = w->acknowledged[shard];
        if (takes[i] && sync)
            c->on_disk = c->in_memory;
    }
    if (sync)
        w->fsynced[shard] = w->acknowledged[shard];
}

static void resync_shard(struct world *w, uint32_t shard)
{
    struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
    uint32_t source = chain.member[chain.insync_count - 1];
    if (chain.member_count == chain.insync_count || !has_lease(w, source))
        return;
    uint32_t target =
        chain.member[prng_between(&w->random, chain.insync_count, chain.member_count - 1)];
    if (!has_lease(w, target))
        return;
    struct content *to = &w->content[shard][target];
    to->in_memory = to->on_disk = w->content[shard][source].in_memory;
    to->complete_epoch = chain.epoch;
    to->complete_incarnation = w->process[target].incarnation;
    w->reports[w->report_count++ % REPORTS_MAX] =
        (struct old_report){shard, target, source, chain.epoch};
}

static void crash(struct world *w, uint32_t id)
{
    w->process[id].alive = false;
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        w->content[shard][id].in_memory = w->content[shard][id].on_disk;
}

/* ---- commands ---- */

/* The first of all in-sync targets to return is the authority: what was only in the memory of the
 * others is given up, what was fsynced is not. */
static void register_target(struct world *w, uint32_t id)
{
    bool witness[SHARDS] = {0};
    if (!w->process[id].alive || is_removed(w, id))
        return;
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
        for (unsigned i = 0; i < chain.insync_count; i++)
            witness[shard] =
                witness[shard] || (chain.member[i] != id && has_lease(w, chain.member[i]));
    }
    if (prng_chance(&w->random, 100))
        w->f.epoch_min += 100; /* a new term */
    CU_ASSERT_EQUAL(fixture_register(&w->f, id, w->process[id].incarnation), 0);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
        for (unsigned i = 0; i < chain.insync_count; i++)
            if (chain.member[i] == id && !witness[shard])
                w->acknowledged[shard] = w->content[shard][id].in_memory;
    }
}

static void offline_targets(struct world *w)
{
    uint32_t gone[3] = {0};
    unsigned count = 0;
    bool also_living = prng_chance(&w->random, 200);
    for (uint32_t id = 1; id <= w->target_count && count < 3; id++)
        if (!has_lease(w, id) || (also_living && prng_chance(&w->random, 300)))
            gone[count++] = id;
    fixture_offline(&w->f, gone[0], gone[1], gone[2]);
}

/* No disk is spoilt here, so a comparison changes nothing (sim-chain has that). */
static void send_report(struct world *w, const struct old_report *r)
{
    const struct target *source = shard_table_target(&w->f.table, r->reporter);
    struct shard_proof proof = shard_proof(shard_table_shard(&w->f.table, w->copies, r->shard));
    if (source && proof.waits)
        (void)shard_table_end_wait(&w->f.table, ++w->f.version, source->id, source->incarnation);
    else
        fixture_report(&w->f, w->copies, r->shard, r->epoch, r->target,
                       proof.present ? REPORT_COMPARED : REPORT_SYNCED, r->reporter);
}

static void report(struct world *w)
{
    if (w->report_count == 0)
        return;
    unsigned held = w->report_count < REPORTS_MAX ? w->report_count : REPORTS_MAX;
    const struct old_report *r = &w->reports[prng_below(&w->random, held)];
    send_report(w, r);
}

/* An operator gives one up. What it alone had is lost, and the authority's contents are what counts
 * from then on; everywhere else nothing changes. Enough targets stay to heal. */
static void remove_target(struct world *w, uint32_t id)
{
    bool keeps[SHARDS] = {0};
    unsigned left = 0;
    for (uint32_t i = 1; i <= w->target_count; i++)
        left += !is_removed(w, i);
    if (left <= w->copies || is_removed(w, id))
        return;
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
        for (unsigned i = 0; i < chain.insync_count; i++)
            keeps[shard] = keeps[shard] || chain.member[i] != id;
    }
    if (fixture_remove(&w->f, id, 0, true) != 0)
        return;
    crash(w, id);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
        if (keeps[shard])
            continue;
        w->losses++;
        w->acknowledged[shard] = w->content[shard][chain.member[0]].in_memory;
        if (w->fsynced[shard] > w->content[shard][chain.member[0]].on_disk)
            w->fsynced[shard] = w->content[shard][chain.member[0]].on_disk;
    }
}

/* The table falls out of use, and is later needed again: it begins empty, and whatever is still
 * under way about the one before must not fit it. */
static void form_again(struct world *w)
{
    unsigned up = 0;
    for (unsigned i = 0; i < w->f.table.target_count; i++)
        up += w->f.table.targets[i].state == TARGET_UP && !w->f.table.targets[i].aside;
    if (up < w->copies)
        return;
    CU_ASSERT_TRUE(shard_table_unform(&w->f.table, ++w->f.version, w->copies));
    fixture_drop_removed(&w->f);
    CU_ASSERT_EQUAL(shard_table_form(&w->f.table, ++w->f.version, w->copies), 0);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        w->acknowledged[shard] = w->fsynced[shard] = 0;
        for (uint32_t id = 1; id <= w->target_count; id++)
            w->content[shard][id].in_memory = w->content[shard][id].on_disk = 0;
    }
    w->lives++;
}

/* A leaving target says so when it knows of the epoch; its report may come late. */
static void leave(struct world *w, uint32_t shard)
{
    struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
    if (chain.leaving && has_lease(w, chain.leaving))
        fixture_report(&w->f, w->copies, shard,
                       chain.epoch - (prng_chance(&w->random, 200) ? 1 : 0), chain.leaving,
                       REPORT_LEFT, chain.leaving);
}

static void step(struct world *w)
{
    uint32_t shard = (uint32_t)prng_below(&w->random, SHARDS), id = any_target(w);
    if (w->removes && prng_chance(&w->random, 20)) {
        remove_target(w, id);
        return;
    }
    if (w->goes && prng_chance(&w->random, 20)) {
        form_again(w);
        return;
    }
    switch (prng_below(&w->random, 16)) {
    case 0:
        crash(w, id);
        break;
    case 1:
        crash(w, id);
        [[fallthrough]];
    case 2:
        w->process[id].incarnation += !w->process[id].alive;
        w->process[id].alive = true;
        break;
    case 3:
    case 4:
        register_target(w, id);
        break;
    case 5:
        offline_targets(w);
        break;
    case 6:
        report(w);
        break;
    case 7:
        resync_shard(w, shard);
        break;
    case 8: {
        uint32_t reporter = any_target(w);
        if (has_lease(w, reporter))
            fixture_out_of_sync(&w->f, w->copies, shard, id, reporter);
        break;
    }
    case 9:
        fixture_replace(&w->f, w->copies, shard, id, any_target(w));
        break;
    case 10:
        fixture_move(&w->f, w->copies, shard, id, any_target(w));
        break;
    case 11:
        leave(w, shard);
        break;
    case 12:
        if (prng_chance(&w->random, 200))
            fixture_move_cancel(&w->f, w->copies, shard);
        break;
    case 13:
        if (prng_chance(&w->random, 300))
            (void)fixture_aside(&w->f, id, any_target(w), prng_chance(&w->random, 600));
        break;
    default:
        write_shard(w, shard, prng_chance(&w->random, 500));
    }
}

/* ---- the oracle ---- */

static const char *verdict(const struct world *w)
{
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct chain_view chain = shard_table_chain(&w->f.table, w->copies, shard);
        bool durable = false;
        for (unsigned i = 0; i < chain.insync_count; i++) {
            const struct content *c = &w->content[shard][chain.member[i]];
            if (has_lease(w, chain.member[i]) && c->in_memory < w->acknowledged[shard])
                return "a stale copy serves";
            if (c->on_disk < w->fsynced[shard])
                return "an in-sync copy lacks fsynced writes";
            durable = true;
        }
        if (!durable)
            return "fsynced writes are on no in-sync copy";
    }
    return fixture_sound(&w->f) ? NULL : "an invariant is broken";
}

static const char *compare_epochs(const struct world *w, const uint64_t *before, unsigned lives)
{
    if (w->lives != lives) {
        for (uint32_t shard = 0; shard < SHARDS; shard++)
            if (shard_of(w, shard)->epoch <= before[shard])
                return "an epoch comes again";
        return NULL;
    }
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        const struct shard *s = shard_of(w, shard);
        uint64_t least = before[shard] < w->f.epoch_min ? w->f.epoch_min : before[shard];
        if (s->epoch != before[shard] && s->epoch != before[shard] + 1 && s->epoch != least + 1)
            return "an epoch rose by more than one";
        if (s->epoch != before[shard] && s->changed_version != w->f.version)
            return "a change has no version";
    }
    return NULL;
}

static void replace_removed(struct world *w, uint32_t shard)
{
    for (unsigned slot = 0; slot < w->copies; slot++) {
        uint32_t old = shard_of(w, shard)->slot[slot].target;
        for (uint32_t id = 1; is_removed(w, old) && id <= w->target_count; id++)
            if (!is_removed(w, id) && fixture_replace(&w->f, w->copies, shard, old, id))
                break;
    }
    fixture_drop_removed(&w->f);
}

/* When everyone is back and the resyncs are through, every slot is in sync again. */
static const char *heal(struct world *w)
{
    for (uint32_t id = 1; id <= w->target_count; id++) {
        w->process[id].incarnation += !w->process[id].alive;
        w->process[id].alive = true;
        register_target(w, id);
        (void)fixture_aside(&w->f, id, 0, false);
    }
    for (uint32_t id = 1; id <= w->target_count; id++)
        (void)shard_table_end_wait(&w->f.table, ++w->f.version, id, w->process[id].incarnation);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        for (unsigned i = 0; i < 2 * CHAIN_VIEW_MAX; i++) {
            replace_removed(w, shard); /* one may wait for a move to end */
            resync_shard(w, shard);
            const struct old_report *r =
                &w->reports[(w->report_count + REPORTS_MAX - 1) % REPORTS_MAX];
            send_report(w, r);
            uint32_t leaving = shard_table_chain(&w->f.table, w->copies, shard).leaving;
            if (leaving)
                fixture_left(&w->f, w->copies, shard, leaving);
        }
        if (shard_table_chain(&w->f.table, w->copies, shard).insync_count != w->copies)
            return "a shard does not heal";
        unsigned before = w->acknowledged[shard];
        write_shard(w, shard, true);
        if (w->acknowledged[shard] != before + 1)
            return "a healed shard takes no writes";
    }
    return verdict(w);
}

static const char *run(uint64_t seed, unsigned *losses)
{
    struct world w = {0};
    const char *wrong = NULL;
    prng_init(&w.random, seed);
    w.copies = (unsigned)prng_between(&w.random, 1, 4);
    unsigned least = w.copies < 3 ? 3 : w.copies;
    w.target_count = (unsigned)prng_between(&w.random, least, TARGETS_MAX);
    w.removes = prng_chance(&w.random, 300);
    w.goes = prng_chance(&w.random, 200);
    fixture_init(&w.f, w.target_count, SHARDS, w.copies);
    for (uint32_t id = 1; id <= w.target_count; id++)
        w.process[id] = (struct process){true, 1};
    for (unsigned event = 0; event < EVENTS && !wrong; event++) {
        uint64_t before[SHARDS];
        for (uint32_t shard = 0; shard < SHARDS; shard++)
            before[shard] = shard_of(&w, shard)->epoch;
        unsigned lives = w.lives;
        step(&w);
        wrong = compare_epochs(&w, before, lives);
        if (!wrong)
            wrong = verdict(&w);
        if (wrong)
            printf("# seed=%llu event %u, %u targets, %u copies: %s\n", (unsigned long long)seed,
                   event, w.target_count, w.copies, wrong);
    }
    if (!wrong) {
        wrong = heal(&w);
        if (wrong)
            printf("# seed=%llu at the end: %s\n", (unsigned long long)seed, wrong);
    }
    fixture_release(&w.f);
    *losses += w.losses;
    return wrong;
}

/* In no history is a stale copy promoted or the last good copy given up (D2, D14, D19). */
static void acknowledged_data_stays_in_the_in_sync_set(void)
{
    const char *seed_text = getenv("SEED"), *seeds_text = getenv("SEEDS");
    uint64_t first = seed_text ? strtoull(seed_text, NULL, 10) : 1;
    uint64_t count = seed_text ? 1 : seeds_text ? strtoull(seeds_text, NULL, 10) : tap_scaled(4000);
    unsigned losses = 0;
    for (uint64_t seed = first; seed < first + count; seed++)
        if (run(seed, &losses)) {
            CU_FAIL("the oracle disagrees");
            return;
        }
    /* The loss of an authority was tried, too. */
    CU_ASSERT_TRUE(count < tap_scaled(4000) || losses > tap_scaled(100));
}

#define TESTS(T) T(acknowledged_data_stays_in_the_in_sync_set)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_oracle = {"ring/oracle", NULL, NULL, NULL, NULL, tests};
