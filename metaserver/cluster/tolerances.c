/* Measures fault tolerance (tolerances.h): how many disks, servers, racks or zones may be lost,
 * whichever they are, while the data stays readable. The file has three parts:
 * - The domains give each target a number for its server, its rack and its zone.
 * - The measure takes the domains with the most slots of a shard away first. For example, a code of
 *   4+2 can spare 2 slots. With 2, 2, 1 and 1 parts on four servers, it survives two disks, but
 *   only one server.
 * - The cache keeps the result of each shard, and a histogram of the results of each table. A table
 *   is as tolerant as the lowest value in its histogram, so a change of one shard needs no walk
 *   over the others. */
#include "metaserver/cluster/tolerances.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/ring/placement.h"
#include "metaserver/cluster/summary.h"
#include "common/base/banned.h"

enum { HOLDERS_MAX = SLOTS_MAX + 1 };

/* ---- domains ---- */

/* One target. Equal numbers of a kind mean the same domain; they are below the target count. */
struct member {
    uint32_t domain[DOMAIN_KINDS];
    bool counts;
};

struct domains {
    const struct shard_table *table;
    struct member *members;          /* by the table's order of targets */
    struct ring *rings[CLASS_COUNT]; /* made on first use */
};

/* The bytes of "zone/rack/host" that name its domain of this kind. A text that does not parse is a
 * host name, as on the ring. */
static struct slice domain_name(const char *host, enum domain_kind kind)
{
    const char *first = strchr(host, '/'), *last = strrchr(host, '/');
    if (kind == DOMAIN_SERVER)
        return slice_str(host);
    if (!first || placement_domain_parse(host, &(struct placement_domain){0}) != 0)
        return slice_of(host, 0);
    if (kind == DOMAIN_RACK)
        return slice_of(host, (size_t)(last - host));
    bool has_zone = first != last;
    return slice_of(host, has_zone ? (size_t)(first - host) : 0);
}

static void number_domains(struct domains *d, enum domain_kind kind)
{
    struct slice *names = xcalloc(d->table->target_count + 1, sizeof *names);
    uint32_t count = 0;
    for (unsigned i = 0; i < d->table->target_count; i++) {
        uint32_t number = 0;
        names[count] = domain_name(d->table->targets[i].host, kind);
        while (!slice_equal(names[number], names[count]))
            number++;
        count += number == count;
        d->members[i].domain[kind] = number;
    }
    free(names);
}

static bool stays(const struct target *t)
{
    return target_ring_weight(t) > 0 && t->state != TARGET_FAILED;
}

struct domains *domains_create(const struct shard_table *table, const bool *counts)
{
    struct domains *d = xcalloc(1, sizeof *d);
    d->table = table;
    d->members = xcalloc(table->target_count + 1, sizeof *d->members);
    for (unsigned i = 0; i < table->target_count; i++)
        d->members[i] = (struct member){.domain[DOMAIN_DISK] = i,
                                        .counts = counts ? counts[i] : stays(&table->targets[i])};
    for (enum domain_kind kind = DOMAIN_SERVER; kind < DOMAIN_KINDS; kind++)
        number_domains(d, kind);
    return d;
}

void domains_destroy(struct domains *d)
{
    if (!d)
        return;
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        ring_destroy(d->rings[i]);
    free(d->members);
    free(d);
}

unsigned domains_count(const struct domains *d, unsigned disk_class, enum domain_kind kind)
{
    bool *is_seen = xcalloc(d->table->target_count + 1, sizeof *is_seen);
    unsigned count = 0;
    for (unsigned i = 0; i < d->table->target_count; i++) {
        const struct member *m = &d->members[i];
        if (!m->counts ||
            (disk_class != CLASS_COUNT && d->table->targets[i].disk_class != disk_class))
            continue;
        count += !is_seen[m->domain[kind]];
        is_seen[m->domain[kind]] = true;
    }
    free(is_seen);
    return count;
}

/* ---- the measure ---- */

/* How many domains of this kind may be lost, if `spare` slots may be lost. slots[i] counts the
 * slots in the domain whose first holder is i. domains_with[n] counts the domains that have n
 * slots. */
static int8_t count_losses(const struct member *const *holders, unsigned count,
                           enum domain_kind kind, unsigned spare)
{
    unsigned slots[HOLDERS_MAX] = {0}, domains_with[HOLDERS_MAX + 1] = {0};
    int8_t losses = 0;
    for (unsigned i = 0; i < count; i++) {
        unsigned first = 0;
        while (holders[first]->domain[kind] != holders[i]->domain[kind])
            first++;
        slots[first]++;
    }
    for (unsigned i = 0; i < count; i++)
        domains_with[slots[i]]++;
    for (unsigned size = count; size > 0; size--)
        for (unsigned i = 0; i < domains_with[size]; i++) {
            if (size > spare)
                return losses;
            spare -= size;
            losses++;
        }
    return losses;
}

struct tolerance tolerance_of_shard(const struct domains *d, unsigned layout,
                                    const uint32_t *targets, unsigned count)
{
    const struct member *holders[HOLDERS_MAX];
    int spare = (int)count - layout_needed(layout);
    struct tolerance t;
    CHECK(count <= HOLDERS_MAX);
    /* Each kind is one byte. `spare` is the result for disks, and for all kinds if it is 0 or
     * less. */
    memset(&t, spare, sizeof t);
    for (unsigned i = 0; i < count; i++) {
        const struct target *target = shard_table_target(d->table, targets[i]);
        CHECK(target != NULL);
        holders[i] = &d->members[target - d->table->targets];
    }
    for (enum domain_kind kind = DOMAIN_SERVER; spare > 0 && kind < DOMAIN_KINDS; kind++)
        t.of[kind] = count_losses(holders, count, kind, (unsigned)spare);
    return t;
}

static const struct ring *ring_of(struct domains *d, unsigned disk_class)
{
    if (d->rings[disk_class])
        return d->rings[disk_class];
    uint32_t *weights = xcalloc(d->table->target_count + 1, sizeof *weights);
    for (unsigned i = 0; i < d->table->target_count; i++) /* one point: only domains matter */
        weights[i] = d->members[i].counts ? RING_WEIGHT_MEAN / RING_POINTS_PER_WEIGHT + 1 : 0;
    d->rings[disk_class] = shard_table_ring(d->table, disk_class, weights);
    free(weights);
    return d->rings[disk_class];
}

struct tolerance tolerance_planned(struct domains *d, unsigned layout, bool is_wide)
{
    uint32_t targets[SLOTS_MAX];
    struct ring *view = ring_view(ring_of(d, layout_class(layout)), layout, is_wide);
    unsigned count = placement_weakest(view, layout_copies(layout), targets);
    ring_destroy(view);
    return tolerance_of_shard(d, layout, targets, count);
}

/* Only a code that must survive two or more servers can need a wide table. */
static bool is_beyond_one_server(unsigned layout, struct tolerance goal)
{
    return layout_is_cold(layout) && goal.of[DOMAIN_SERVER] > 1;
}

bool tolerance_takes_width(struct domains *d, unsigned layout, struct tolerance goal)
{
    return is_beyond_one_server(layout, goal) &&
           !tolerance_is_below(tolerance_planned(d, layout, true), goal);
}

/* ---- the cache ---- */

enum view { VIEW_NOW, VIEW_PLACED, VIEWS };
/* The range of a tolerance. A negative value is the number of parts that a reader lacks. */
enum { VALUE_MIN = -DATA_PARTS_MAX, VALUES = COPIES_MAX - VALUE_MIN };

struct table_tolerances {
    struct tolerance (*of_shard)[VIEWS];
    uint32_t shards_with[VIEWS][DOMAIN_KINDS][VALUES]; /* by value - VALUE_MIN */
    uint64_t version;                                  /* of the shard table */
};

struct tolerances {
    struct domains *domains; /* NULL before the first use */
    uint64_t version, digest;
    uint32_t shard_count;
    struct table_tolerances *tables[LAYOUT_END];
    struct layout_set has_plan[2]; /* by is_wide, as the next */
    struct tolerance plans[2][LAYOUT_END];
    struct tolerance wanted[LAYOUT_END];
};

struct tolerances *tolerances_create(void)
{
    return xcalloc(1, sizeof(struct tolerances));
}

static void forget(struct tolerances *c)
{
    TABLE_EACH(layout) {
        if (c->tables[layout])
            free(c->tables[layout]->of_shard);
        free(c->tables[layout]);
        c->tables[layout] = NULL;
    }
    domains_destroy(c->domains);
    c->domains = NULL;
    memset(c->has_plan, 0, sizeof c->has_plan);
}

void tolerances_destroy(struct tolerances *c)
{
    if (c)
        forget(c);
    free(c);
}

/* FNV-1a over all that the results take from the targets. */
static uint64_t digest_targets(const struct shard_table *table)
{
    const uint64_t prime = 0x100000001b3u;
    uint64_t digest = 0xcbf29ce484222325u;
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        digest =
            (digest ^ ((uint64_t)t->id << 2 | (t->state == TARGET_UP) << 1 | stays(t))) * prime;
        for (const char *at = t->host; *at; at++)
            digest = (digest ^ (uint8_t)*at) * prime;
    }
    return digest;
}

/* Empties the cache if the targets have changed, or if `table` does not continue the history that
 * the cache has seen. */
static void follow_table(struct tolerances *c, const struct shard_table *table)
{
    /* The version goes back when a transaction is rolled back for lack of space. */
    bool follows = c->domains && c->domains->table == table && table->version >= c->version &&
                   table->shard_count == c->shard_count;
    if (follows && table->version == c->version)
        return;
    uint64_t digest = digest_targets(table);
    if (!follows || digest != c->digest) {
        forget(c);
        c->domains = domains_create(table, NULL);
    }
    c->version = table->version;
    c->digest = digest;
    c->shard_count = table->shard_count;
}

/* Adds the shard's results to the histograms (`by` is 1), or takes them out (-1). */
static void tally(struct table_tolerances *t, uint32_t shard, int by)
{
    for (unsigned view = 0; view < VIEWS; view++)
        for (unsigned kind = 0; kind < DOMAIN_KINDS; kind++)
            t->shards_with[view][kind][t->of_shard[shard][view].of[kind] - VALUE_MIN] +=
                (uint32_t)by;
}

static void measure(const struct domains *d, unsigned layout, const struct shard *s,
                    struct tolerance ret[VIEWS])
{
    uint32_t all[SLOTS_MAX] = {0}, good[SLOTS_MAX] = {0};
    unsigned count = layout_copies(layout), good_count = 0;
    bool waits = shard_proof(s).waits;
    for (unsigned i = 0; i < count; i++) {
        all[i] = s->slot[i].target;
        if (!waits && cluster_slot_is_good(d->table, layout, &s->slot[i]))
            good[good_count++] = all[i];
    }
    ret[VIEW_PLACED] = tolerance_of_shard(d, layout, all, count);
    ret[VIEW_NOW] =
        good_count == count ? ret[VIEW_PLACED] : tolerance_of_shard(d, layout, good, good_count);
}

static const struct table_tolerances *update_table(struct tolerances *c, unsigned layout)
{
    const struct shard_table *table = c->domains->table;
    struct table_tolerances *t = c->tables[layout];
    if (!t) {
        t = c->tables[layout] = xcalloc(1, sizeof *t);
        t->of_shard = xcalloc(table->shard_count, sizeof *t->of_shard);
        for (uint32_t n = 0; n < table->shard_count; n++) {
            measure(c->domains, layout, &table->shards[layout][n], t->of_shard[n]);
            tally(t, n, 1);
        }
    } else if (t->version != table->version) {
        SHARD_EACH_CHANGED(n, table, layout, t->version) {
            tally(t, n, -1);
            measure(c->domains, layout, &table->shards[layout][n], t->of_shard[n]);
            tally(t, n, 1);
        }
    }
    t->version = table->version;
    return t;
}

static struct tolerance weakest(struct tolerances *c, unsigned layout, enum view view)
{
    const struct table_tolerances *t = update_table(c, layout);
    struct tolerance result;
    for (unsigned kind = 0; kind < DOMAIN_KINDS; kind++) {
        int at = 0;
        while (at < VALUES - 1 && t->shards_with[view][kind][at] == 0)
            at++;
        result.of[kind] = (int8_t)(at + VALUE_MIN);
    }
    return result;
}

static struct tolerance planned(struct tolerances *c, unsigned layout, bool is_wide)
{
    if (!layout_set_has(c->has_plan[is_wide], layout))
        c->plans[is_wide][layout] = tolerance_planned(c->domains, layout, is_wide);
    layout_set_add(&c->has_plan[is_wide], (uint8_t)layout);
    return c->plans[is_wide][layout];
}

struct tolerance tolerance_now(struct tolerances *c, const struct shard_table *table,
                               unsigned layout)
{
    CHECK(table->shards[layout] != NULL);
    follow_table(c, table);
    return weakest(c, layout, VIEW_NOW);
}

struct tolerance tolerance_placed(struct tolerances *c, const struct shard_table *table,
                                  unsigned layout)
{
    follow_table(c, table);
    return table->shards[layout] ? weakest(c, layout, VIEW_PLACED) : planned(c, layout, false);
}

struct tolerance tolerance_promised(struct tolerances *c, const struct shard_table *table,
                                    unsigned layout)
{
    struct tolerance placed = tolerance_placed(c, table, layout);
    return tolerance_max(placed, planned(c, layout, false));
}

void tolerances_set_wanted(struct tolerances *c, const struct tolerance wanted[LAYOUT_END])
{
    memcpy(c->wanted, wanted, sizeof c->wanted);
}

/* As tolerance_takes_width, with the cached plan. */
static bool takes_width(struct tolerances *c, unsigned layout, struct tolerance goal)
{
    return is_beyond_one_server(layout, goal) &&
           !tolerance_is_below(planned(c, layout, true), goal);
}

bool tolerances_take_width(struct tolerances *c, const struct shard_table *table, unsigned layout,
                           struct tolerance goal)
{
    follow_table(c, table);
    return takes_width(c, layout, goal);
}

struct layout_set tolerances_wide_tables(struct tolerances *c, const struct shard_table *table)
{
    struct layout_set wide = {{0}};
    TABLE_EACH(layout) {
        if (!layout_is_cold(layout) || !table->shards[layout])
            continue;
        struct tolerance placed = tolerance_placed(c, table, layout);
        if (takes_width(c, layout, placed) || takes_width(c, layout, c->wanted[layout]))
            layout_set_add(&wide, (uint8_t)layout);
    }
    return wide;
}

struct tolerance tolerance_intended(struct tolerances *c, const struct shard_table *table,
                                    unsigned layout)
{
    struct tolerance placed = tolerance_placed(c, table, layout), wanted = c->wanted[layout];
    return tolerance_is_below(placed, wanted) && takes_width(c, layout, wanted) ? wanted : placed;
}

bool tolerance_falls(struct tolerances *c, const struct shard_table *table, unsigned from,
                     unsigned to)
{
    if (from == to)
        return false;
    struct tolerance before = tolerance_promised(c, table, from);
    return tolerance_is_below(tolerance_intended(c, table, to), before);
}

const struct domains *tolerances_domains(struct tolerances *c, const struct shard_table *table)
{
    follow_table(c, table);
    return c->domains;
}
