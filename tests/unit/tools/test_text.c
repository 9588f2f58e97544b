/* Numbers for people, and paths. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/latency.h"
#include "tests/unit/tools/test_tools.h"
#include "tools/bench/outliers.h"
#include "admin/requests/path.h"
#include "admin/text/text.h"
#include "admin/text/date.h"

#include "common/base/banned.h"

/* A size keeps one digit behind the point and takes the largest unit that fits. */
static void bytes_take_the_largest_unit(void)
{
    char text[TEXT_SIZE];
    CU_ASSERT_STRING_EQUAL(text_bytes(0, text), "0 B");
    CU_ASSERT_STRING_EQUAL(text_bytes(1023, text), "1023 B");
    CU_ASSERT_STRING_EQUAL(text_bytes(1536, text), "1.5 KiB");
    CU_ASSERT_STRING_EQUAL(text_bytes((uint64_t)64 << 20, text), "64.0 MiB");
    CU_ASSERT_STRING_EQUAL(text_bytes(UINT64_MAX, text), "15.9 EiB");
}

/* A rate without time is no division by zero. */
static void rates_need_time(void)
{
    char text[TEXT_SIZE];
    CU_ASSERT_STRING_EQUAL(text_rate(1000, 0, text), "-");
    CU_ASSERT_STRING_EQUAL(text_rate(1 << 20, 500, text), "2.0 MiB/s");
}

/* Each range of a duration has its own form. */
static void durations_change_form(void)
{
    char text[TEXT_SIZE];
    CU_ASSERT_STRING_EQUAL(text_duration(430, text), "0.4 s");
    CU_ASSERT_STRING_EQUAL(text_duration(12999, text), "12 s");
    CU_ASSERT_STRING_EQUAL(text_duration(252000, text), "4m12s");
    CU_ASSERT_STRING_EQUAL(text_duration(7500000, text), "2h05m");
    CU_ASSERT_STRING_EQUAL(text_duration(529200000, text), "6d 3h");
}

/* Commas stand before every third digit from the end, never in front. */
static void counts_have_commas(void)
{
    char text[TEXT_SIZE];
    CU_ASSERT_STRING_EQUAL(text_count(0, text), "0");
    CU_ASSERT_STRING_EQUAL(text_count(999, text), "999");
    CU_ASSERT_STRING_EQUAL(text_count(1000, text), "1,000");
    CU_ASSERT_STRING_EQUAL(text_count(3412877, text), "3,412,877");
    CU_ASSERT_STRING_EQUAL(text_count(UINT64_MAX, text), "18,446,744,073,709,551,615");
    CU_ASSERT_STRING_EQUAL(text_plural(0, "file", "files"), "files");
    CU_ASSERT_STRING_EQUAL(text_plural(1, "file", "files"), "file");
    CU_ASSERT_STRING_EQUAL(text_plural(2, "file", "files"), "files");
}

/* On a narrow terminal what matters least goes first, and it is said; a file gets everything. */
static void tables_fit_the_terminal(void)
{
    static const char wide[] = "ID  ZONE  RING  HEARD\n"
                               "c1  a     1.00  0.3 s\n";
    static const char narrow[] = "ID  ZONE  HEARD\n"
                                 "c1  a     0.3 s\n"
                                 "(a wider window also shows RING)\n";
    static const char least[] = "ID  HEARD\n"
                                "c1  0.3 s\n"
                                "(a wider window also shows RING ZONE)\n";
    const struct {
        unsigned width;
        const char *text;
    } cases[] = {{0, wide}, {21, wide}, {20, narrow}, {15, narrow}, {14, least}, {1, least}};
    struct text_table table;
    text_table_init(&table, 4);
    text_table_row(&table, (const char *const[]){"ID", "ZONE", "RING", "HEARD"});
    text_table_row(&table, (const char *const[]){"c1", "a", "1.00", "0.3 s"});
    table.spare = "RING ZONE";
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char text[256] = "";
        FILE *out = fmemopen(text, sizeof text, "w");
        text_table_write(&table, out, cases[i].width);
        (void)fclose(out);
        CU_ASSERT_STRING_EQUAL(text, cases[i].text);
    }
    text_table_release(&table);
}

/* A remote path splits into directory and name; the root has no name. */
static void paths_split(void)
{
    char dir[PATH_MAX];
    const char *name;
    CU_ASSERT_EQUAL(place_split("/a/b", dir, &name), 0);
    CU_ASSERT_STRING_EQUAL(dir, "/a");
    CU_ASSERT_STRING_EQUAL(name, "b");
    CU_ASSERT_EQUAL(place_split("/a//", dir, &name), 0);
    CU_ASSERT_STRING_EQUAL(dir, "");
    CU_ASSERT_STRING_EQUAL(name, "a");
    CU_ASSERT_EQUAL(place_split("/", dir, &name), -ERR_INVALID);
    CU_ASSERT_EQUAL(place_split("", dir, &name), -ERR_INVALID);
}

/* "." and ".." are no names to remove or to make, however they are written; "..." and "a." are. */
static void dots_are_no_names(void)
{
    static const char *const dots[] = {".",       "..",       "./",        "a/..",       "/a/.//",
                                       "cairn:.", "cairn:..", "cairn:/./", "cairn:/a/.."};
    static const char *const names[] = {"",   "/",    "...",      "a.",    "a..",
                                        ".a", "a/.b", "cairn:a.", "cairn:"};
    char dir[PATH_MAX];
    const char *name;
    for (size_t i = 0; i < sizeof dots / sizeof *dots; i++)
        CU_ASSERT_TRUE(place_is_dots(dots[i]));
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        CU_ASSERT_FALSE(place_is_dots(names[i]));
    CU_ASSERT_EQUAL(place_split("/a/.", dir, &name), -ERR_INVALID);
    CU_ASSERT_EQUAL(place_split("/a/../", dir, &name), -ERR_INVALID);
}

/* Joining puts one slash between, and refuses what does not fit. */
static void paths_join(void)
{
    char path[PATH_MAX], longest[PATH_MAX];
    CU_ASSERT_EQUAL(place_join("/", "a", path), 0);
    CU_ASSERT_STRING_EQUAL(path, "/a");
    CU_ASSERT_EQUAL(place_join("/a", "b", path), 0);
    CU_ASSERT_STRING_EQUAL(path, "/a/b");
    memset(longest, 'x', sizeof longest);
    longest[PATH_MAX - 1] = '\0';
    CU_ASSERT_EQUAL(place_join(longest, "b", path), -ERR_NAME_TOO_LONG);
}

/* The prefix cairn: means the cluster, with or without the leading slash. */
static void prefix_means_remote(void)
{
    struct place place;
    CU_ASSERT_EQUAL(place_parse("cairn:/a/b", &place), 0);
    CU_ASSERT_TRUE(place.is_remote);
    CU_ASSERT_STRING_EQUAL(place.path, "/a/b");
    CU_ASSERT_EQUAL(place_parse("cairn:a", &place), 0);
    CU_ASSERT_STRING_EQUAL(place.path, "/a");
    CU_ASSERT_EQUAL(place_parse("/tmp", &place), 0);
    CU_ASSERT_FALSE(place.is_remote);
}

static void outliers_are_far_from_the_others(void)
{
    uint64_t usual, rates[] = {200, 0, 99, 210, 110}, flushes[] = {8000, 9000, 30000, 0};
    CU_ASSERT_TRUE(outlier_by_rate(rates, 5, 2, &usual) && usual == 200);
    CU_ASSERT_FALSE(outlier_by_rate(rates, 5, 4, &usual));
    CU_ASSERT_FALSE(outlier_by_rate(rates, 5, 1, &usual)); /* not measured */
    CU_ASSERT_FALSE(outlier_by_rate(rates, 2, 0, &usual)); /* it has no peer */
    CU_ASSERT_TRUE(outlier_by_latency(flushes, 4, 2, &usual) && usual == 8000);
    CU_ASSERT_FALSE(outlier_by_latency(flushes, 4, 1, &usual));
    CU_ASSERT_FALSE(outlier_by_latency((uint64_t[]){100, 900}, 2, 1, &usual)); /* noise */
}

static void percentiles_take_the_nearest_rank(void)
{
    struct latencies all = {.count = 0};
    CU_ASSERT_EQUAL(latencies_percentile(&all, 50), 0);
    for (unsigned i = 0; i < 200; i++)
        latencies_add(&all, i * 7 % 200 + 1);
    CU_ASSERT_EQUAL(latencies_percentile(&all, 50), 100);
    CU_ASSERT_EQUAL(latencies_percentile(&all, 99), 198);
}

static const int64_t SECOND = 1000000000, NOON = 1798804800 * SECOND; /* 2027-01-01 12:00 UTC */

/* NULL: the zone of the machine. */
static void set_zone(const char *zone)
{
    (void)(zone ? setenv("TZ", zone, 1) : unsetenv("TZ"));
    tzset();
}

/* Seconds after NOON, which is also the current time; INT64_MIN if the text is refused. */
static int64_t parsed(const char *text)
{
    int64_t ns;
    return date_parse(text, NOON, &ns, NULL) == 0 ? (ns - NOON) / SECOND : INT64_MIN;
}

/* A printed time means the same moment when it is typed in another zone. */
static void dates_show_their_zone(void)
{
    char local[TEXT_SIZE], utc[TEXT_SIZE];
    set_zone("NST3:30");
    CU_ASSERT_STRING_EQUAL(date_clock_text(NOON + SECOND / 4, local), "08:30:00.250-03:30");
    CU_ASSERT_STRING_EQUAL(date_text(NOON, local), "2027-01-01 08:30:00-03:30");
    CU_ASSERT_STRING_EQUAL(date_utc_text(NOON, utc), "2027-01-01T12:00:00Z");
    CU_ASSERT_EQUAL(strlen(local), DATE_WIDTH);
    set_zone("JST-9");
    CU_ASSERT_EQUAL(parsed(local), 0);
    CU_ASSERT_EQUAL(parsed(utc), 0);
    set_zone(NULL);
}

static void typed_dates_are_local(void)
{
    set_zone("CET-1CEST,M3.5.0,M10.5.0/3");
    CU_ASSERT_EQUAL(parsed("now"), 0);
    CU_ASSERT_EQUAL(parsed("2h ago"), -2 * 3600);
    CU_ASSERT_EQUAL(parsed("99999d"), -NOON / SECOND);
    CU_ASSERT_EQUAL(parsed("9:00"), -4 * 3600);
    CU_ASSERT_EQUAL(parsed("2027-01-01"), -13 * 3600);
    CU_ASSERT_EQUAL(parsed("yesterday 13:00"), -24 * 3600);
    CU_ASSERT_EQUAL(parsed("2027-01-01 12:00:01.5 UTC"), 1);
    CU_ASSERT_EQUAL(parsed("2027-07-01 14:00"), parsed("2027-07-01T21:00+0900"));
    const char *const bad[] = {"",      "5",      "Z",         "2027-02-30",
                               "24:00", "12:00:", "12:00 CET", "9999-01-01"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        CU_ASSERT_EQUAL(parsed(bad[i]), INT64_MIN);
    set_zone(NULL);
}

#define TESTS(T)                         \
    T(bytes_take_the_largest_unit)       \
    T(rates_need_time)                   \
    T(durations_change_form)             \
    T(counts_have_commas)                \
    T(tables_fit_the_terminal)           \
    T(outliers_are_far_from_the_others)  \
    T(percentiles_take_the_nearest_rank) \
    T(paths_split)                       \
    T(dots_are_no_names)                 \
    T(paths_join)                        \
    T(prefix_means_remote)
CU_TestInfo tests_text[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};

/* These change the time zone, which a program in the world cannot. */
CU_TestInfo tests_date[] = {{"dates_show_their_zone", dates_show_their_zone},
                            {"typed_dates_are_local", typed_dates_are_local},
                            CU_TEST_INFO_NULL};
