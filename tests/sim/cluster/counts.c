#include "config.h"
#include "tests/sim/cluster/counts.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/check.h"
#include "tests/sim/cluster/probe.h"
#include "tests/world/world.h"

enum kind { IS_EVENT = 1, IS_EXCUSE, IS_KNOWN };
enum { ROWS_MAX = 512, LINE_COLUMNS = 110 };

static const struct {
    enum kind kind;
    const char *name, *text;
    unsigned ceiling;
} table[COUNT_KINDS] = {
#define EVENT(name, line)                [EVENT_##name] = {IS_EVENT, #name, line, 0},
#define EXCUSE(name, ceiling, text, ...) [EXCUSE_##name] = {IS_EXCUSE, #name, text, ceiling},
#define KNOWN(name, ceiling, text, ...)  [KNOWN_##name] = {IS_KNOWN, #name, text, ceiling},
#include "tests/sim/cluster/counts.tbl"
};

/* Shared with the seeds' processes, of which one runs at a time. */
static struct totals {
    uint64_t counts[COUNT_KINDS], faulty_us;
    uint64_t samples, samples_of[COUNT_KINDS];
    struct {
        const char *name;
        uint64_t count;
    } rows[ROWS_MAX];
} * totals;

bool is_listed(const char *variable, const char *name)
{
    for (const char *at = getenv(variable); at && *at; at += strspn(at, ",")) {
        size_t size = strcspn(at, ",");
        if (size == strlen(name) && strncmp(at, name, size) == 0)
            return true;
        at += size;
    }
    return false;
}

void counts_init(void)
{
    const char *strict = getenv("STRICT");
    size_t known_size = 0;
    totals = mmap(NULL, sizeof *totals, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(totals != MAP_FAILED);
    for (enum count c = 1; c < COUNT_KINDS; c++)
        if (table[c].kind != IS_EVENT && is_listed("STRICT", table[c].name))
            known_size += strlen(table[c].name) + 1;
    if (strict && *strict && known_size != strlen(strict) + 1) {
        (void)fprintf(stderr, "STRICT=%s: counts.tbl has no such excuse or known bug\n", strict);
        exit(2);
    }
}

/* ---- counting ---- */

void count(enum count event)
{
    totals->counts[event]++;
}

void probe_count(enum count event)
{
    count(event);
}

void count_line(const char *line)
{
    for (enum count c = 1; c < COUNT_KINDS; c++)
        if (table[c].kind == IS_EVENT && table[c].text && strstr(line, table[c].text))
            count(c);
}

void count_row(const char *name)
{
    unsigned i = 0;
    while (totals->rows[i].name && totals->rows[i].name != name)
        CHECK(++i < ROWS_MAX - 1);
    totals->rows[i].name = name;
    totals->rows[i].count++;
}

void count_sample(enum count reason)
{
    totals->samples++;
    totals->samples_of[reason]++;
}

void count_faulty_us(uint64_t duration_us)
{
    totals->faulty_us += duration_us;
}

uint64_t counts_faulty_us(void)
{
    return totals->faulty_us;
}

void excuse(enum count reason, const char *format, ...)
{
    char what[2048];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    if (reason == NO_DOUBT)
        world_fail("%s", what);
    if (is_listed("STRICT", table[reason].name))
        world_fail("%s (%s)", what, table[reason].text);
    world_note("excused as %s: %s", table[reason].name, what);
    count(reason);
}

/* ---- printing ---- */

static void print_word(int *column, const char *name, uint64_t number)
{
    if (*column > LINE_COLUMNS)
        *column = printf("\n#  ") - 1;
    *column += printf(" %s=%" PRIu64, name, number);
}

static void print_samples(void)
{
    if (totals->samples == 0)
        return;
    (void)printf("# a failed write to a file in use is excused during %" PRIu64 " %% of the storm:",
                 100 - 100 * totals->samples_of[NO_DOUBT] / totals->samples);
    for (enum count c = 1; c < COUNT_KINDS; c++)
        if (totals->samples_of[c] > 0)
            (void)printf(" %s=%" PRIu64, table[c].name,
                         100 * totals->samples_of[c] / totals->samples);
    (void)putchar('\n');
}

void counts_print(void)
{
    int column = printf("# rows:");
    for (unsigned i = 0; totals->rows[i].name; i++)
        print_word(&column, totals->rows[i].name, totals->rows[i].count);
    column = printf("\n# events:");
    for (enum count c = 1; c < COUNT_KINDS; c++)
        if (table[c].kind == IS_EVENT)
            print_word(&column, table[c].name, totals->counts[c]);
    (void)putchar('\n');
    for (enum count c = 1; c < COUNT_KINDS; c++)
        if (table[c].kind != IS_EVENT && totals->counts[c] > 0)
            (void)printf("# %s %s=%" PRIu64 ": %s\n",
                         table[c].kind == IS_KNOWN ? "KNOWN" : "excused", table[c].name,
                         totals->counts[c], table[c].text);
    print_samples();
}

unsigned counts_print_missing(void)
{
    unsigned missing = 0;
    for (enum count c = 1; c < COUNT_KINDS; c++)
        if (table[c].kind == IS_EVENT && totals->counts[c] == 0) {
            (void)printf("# never happened: %s\n", table[c].name);
            missing++;
        }
    return missing;
}

unsigned counts_print_excess(void)
{
    unsigned excess = 0;
    for (enum count c = 1; c < COUNT_KINDS; c++) {
        uint64_t allowed = table[c].ceiling * (totals->faulty_us + HOUR) / HOUR;
        if (table[c].kind != IS_EVENT && totals->counts[c] > allowed) {
            (void)printf("# above its ceiling of %" PRIu64 ": %s\n", allowed, table[c].name);
            excess++;
        }
    }
    return excess;
}
