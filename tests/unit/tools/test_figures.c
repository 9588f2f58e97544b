/* What stands behind `cairn top`: percentiles, the busiest key, harmless names (S22), and clocks.
 */
#include <string.h>

#include "client/pure/busiest.h"
#include "common/base/escape.h"
#include "common/wire/load.h"
#include "tests/unit/tools/test_tools.h"
#include "admin/report/clocks.h"

#include "common/base/banned.h"

static void percentiles_are_bounds(void)
{
    struct wire_latency l = {0};
    for (unsigned i = 0; i < 99; i++)
        latency_note(&l, 1000);
    latency_note(&l, 3600000000);
    CU_ASSERT_EQUAL(latency_limit_us(latency_percentile_bucket(&l, 99)), 1000);
    CU_ASSERT_EQUAL(latency_percentile_bucket(&l, 100), LATENCY_BUCKETS - 1);
    latency_note(&l, 1001);
    CU_ASSERT_EQUAL(latency_limit_us(latency_percentile_bucket(&l, 99)), 3000);
    CU_ASSERT_EQUAL(latency_count(&l), 101);
    CU_ASSERT_EQUAL(l.sum_us, 3600100001);
}

static void late_samples_add_nothing(void)
{
    struct wire_load old = {.read_bytes = 5, .latency.counts[3] = 1};
    struct wire_load new = {.read_bytes = 7, .latency.counts[3] = 2};
    struct wire_load more = load_since(&new, &old), less = load_since(&old, &new);
    CU_ASSERT_EQUAL(load_weight(&more), 2 + LOAD_CALL_BYTES);
    CU_ASSERT_EQUAL(load_weight(&less), 0);
}

static void the_busiest_stands_out_of_many(void)
{
    struct busiest b = {0};
    uint64_t key = 0;
    for (uint64_t i = 1; i <= 10000; i++)
        busiest_add(&b, i % 5 == 1 ? 7 : 100 + i, 10);
    CU_ASSERT(busiest_find(&b, &key) && key == 7);
    busiest_fade(&b, 5);
    busiest_add(&b, 0, 1000); /* root is a user too */
    CU_ASSERT(busiest_find(&b, &key) && key == 0);
    busiest_fade(&b, UINT64_MAX);
    CU_ASSERT_FALSE(busiest_find(&b, &key));
}

static void names_become_harmless(void)
{
    static const struct {
        const char *name, *shown;
    } all[] = {{"", ""},
               {"/caf\xc3\xa9 \xf0\x9f\x8f\x94", "/caf\xc3\xa9 \xf0\x9f\x8f\x94"},
               {"\033[2J\n", "\\x1b[2J\\x0a"},
               {"\"\\\x7f", "\\x22\\x5c\\x7f"},
               {"\xc2\x9b", "\\xc2\\x9b"},          /* CSI */
               {"\xe0\x81\x81", "\\xe0\\x81\\x81"}, /* too long a form */
               {"a\xe2\x82", "a\\xe2\\x82"},        /* cut off */
               {"/0123456789abcd", "/0123456789abcd"},
               {"/0123456789abcde", "...3456789abcde"},
               {"\n\n\n\nz", "...\\x0a\\x0az"}};
    for (unsigned i = 0; i < sizeof all / sizeof all[0]; i++) {
        char text[16];
        CU_ASSERT_STRING_EQUAL(escape_text(slice_str(all[i].name), text, sizeof text),
                               all[i].shown);
    }
}

static void a_minute_of_skew_is_allowed(void)
{
    struct msg_status_r s = {.skewed_client = slice_str("w\033"), .client_skew_ms = -SKEW_WARN_MS};
    struct skewed_clock clock = {.who = ""};
    CU_ASSERT_FALSE(clocks_find_skewed(&s, &clock));
    s.client_skew_ms--;
    CU_ASSERT(clocks_find_skewed(&s, &clock));
    CU_ASSERT_STRING_EQUAL(clock.who, "client w\\x1b");
}

#define TESTS(T)                      \
    T(percentiles_are_bounds)         \
    T(late_samples_add_nothing)       \
    T(the_busiest_stands_out_of_many) \
    T(names_become_harmless)          \
    T(a_minute_of_skew_is_allowed)
CU_TestInfo tests_figures[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
