#include "config.h"
#include "tests/sim/cluster/rows.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/map.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/site.h"
#include "tests/sim/cluster/workload.h"

enum { PLAYERS = 2, TRIES_MAX = 8 }; /* so many faults, and so many actions, may overlap */
enum { NARROW_ONE_IN = 6, SERIAL_ONE_IN = 4 };

static const struct row *const tables[] = {faults, actions, disasters};

static struct {
    struct map on; /* by the address of the row */
    unsigned claims, player_count;
    bool is_storming;
    bool is_serial; /* one fault at a time */
    uint64_t quiet_since_us;
    uint64_t gap_us; /* the longest pause of a player */
    struct list sleepers, ended;
} rows;

/* ---- which rows are on ---- */

static size_t listed_size(const char *variable, const char *name)
{
    return is_listed(variable, name) ? strlen(name) + 1 : 0;
}

static void check_names(const char *variable)
{
    const char *list = getenv(variable);
    size_t known_size = 0;
    for (size_t t = 0; t < sizeof tables / sizeof tables[0]; t++)
        for (const struct row *row = tables[t]; row->name; row++)
            known_size += listed_size(variable, row->name);
    for (const struct workload *const *w = workloads; *w; w++)
        known_size += listed_size(variable, (*w)->name);
    if (list && *list && known_size != strlen(list) + 1) {
        (void)fprintf(stderr, "%s=%s: there is no such row\n", variable, list);
        exit(2);
    }
}

static bool may_be_on(const char *name)
{
    return !is_listed("OFF", name) && (!getenv("ONLY") || is_listed("ONLY", name));
}

void rows_check_names(void)
{
    check_names("ONLY");
    check_names("OFF");
    for (const struct workload *const *w = workloads; *w; w++)
        if (may_be_on((*w)->name))
            return;
    (void)fputs("ONLY and OFF must leave a workload on, such as files\n", stderr);
    exit(2);
}

bool rows_draw_is_on(const char *name, unsigned one_in)
{
    bool is_drawn = world_one_in(one_in);
    return may_be_on(name) && (is_drawn || getenv("ONLY"));
}

void rows_draw(void)
{
    unsigned one_in = world_one_in(2) ? NARROW_ONE_IN : 2;
    map_init(&rows.on, 0);
    for (size_t t = 0; t < sizeof tables / sizeof tables[0]; t++)
        for (const struct row *row = tables[t]; row->name; row++)
            if (rows_draw_is_on(row->name, tables[t] == disasters ? 2 : one_in) ||
                (strcmp(row->name, "cool") == 0 && site.codes[0]))
                (void)map_put(&rows.on, (uintptr_t)row, &rows);
    rows.is_serial = world_one_in(SERIAL_ONE_IN);
    rows.gap_us = world_between(10, rows.is_serial ? 20 : 60) * SECOND;
}

/* ---- the lottery ---- */

static const struct row *pick(const struct row *table)
{
    const struct row *picked = NULL;
    uint64_t total = 0;
    for (const struct row *row = table; row->name; row++)
        if (map_get(&rows.on, (uintptr_t)row) && !(row->claims & rows.claims) &&
            world_below(total += row->weight) < row->weight)
            picked = row;
    return picked;
}

bool rows_has_any(const struct row *table)
{
    return pick(table) != NULL;
}

bool rows_play_one(const struct row *table)
{
    const struct row *row;
    for (unsigned tries = 0; tries < TRIES_MAX && (row = pick(table)) != NULL; tries++) {
        rows.claims |= row->claims;
        world_note("ROW %s", row->name);
        bool has_played = row->play();
        world_note("ROW %s %s", row->name, has_played ? "has ended" : "could not begin");
        rows.claims &= ~row->claims;
        if (has_played) {
            count_row(row->name);
            return true;
        }
    }
    return false;
}

/* Ends early when the storm does. */
static void nap(uint64_t duration_us)
{
    if (rows.is_storming)
        (void)world_wait(&rows.sleepers, world_now_us() + duration_us);
}

static void run_player(void *table)
{
    while (nap(world_below(rows.gap_us)), rows.is_storming)
        if (table != faults || !rows.is_serial || blame_is_quiet())
            (void)rows_play_one(table);
    rows.player_count--;
    world_wake_all(&rows.ended);
}

void rows_begin(bool has_faults)
{
    rows.is_storming = true;
    for (unsigned i = 0; i < PLAYERS + (!has_faults      ? 0u
                                        : rows.is_serial ? 1u
                                                         : PLAYERS);
         i++, rows.player_count++)
        world_spawn(run_player, (void *)(uintptr_t)(i < PLAYERS ? actions : faults));
}

void rows_end(void)
{
    rows.is_storming = false;
    rows.quiet_since_us = world_now_us();
    world_wake_all(&rows.sleepers);
    site_make_room();
    while (rows.player_count > 0)
        (void)world_wait(&rows.ended, NEVER);
}

bool rows_are_storming(void)
{
    return rows.is_storming;
}

uint64_t rows_quiet_since_us(void)
{
    return rows.quiet_since_us;
}

void rows_hold(void)
{
    uint64_t lot = world_below(100);
    nap(world_below(lot < 33   ? 2 * SECOND
                    : lot < 86 ? 15 * SECOND
                    : lot < 98 ? 80 * SECOND
                               : ROWS_HOLD_US_MAX));
}
