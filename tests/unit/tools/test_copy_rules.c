/* What a copy decides of two entries, of names that dead runs left, and what it tells of itself. */
#include <string.h>
#include <sys/stat.h>

#include "tests/unit/tools/test_tools.h"
#include "transfer/entry.h"
#include "transfer/report.h"

#include "common/base/banned.h"

static const int64_t SECOND = 1000000000;

/* A file is not sent again because its target's file system rounds times, also before 1970. */
static void rounded_times_are_the_same(void)
{
    int64_t before = -446061600 * SECOND + 250000001;
    CU_ASSERT_TRUE(entry_time_kept(before, before));
    CU_ASSERT_TRUE(entry_time_kept(before, -446061600 * SECOND));
    CU_ASSERT_FALSE(entry_time_kept(before, -446061599 * SECOND));
    CU_ASSERT_TRUE(entry_time_kept(7 * SECOND + 1, 6 * SECOND)); /* FAT */
    CU_ASSERT_FALSE(entry_time_kept(7 * SECOND, 7 * SECOND + 1));
    CU_ASSERT_TRUE(entry_time_kept(-3000000000 * SECOND, INT32_MIN * SECOND)); /* ext4 */
}

static void contents_are_judged_by_size_and_time(void)
{
    struct entry a = {.mode = S_IFREG | 0644, .size = 5, .mtime_ns = SECOND}, b = a;
    b.mode = S_IFREG | 0600;
    CU_ASSERT_TRUE(entry_same_contents(&a, &b));
    b.size = 6;
    CU_ASSERT_FALSE(entry_same_contents(&a, &b));
    b = a;
    b.mtime_ns += 5;
    CU_ASSERT_FALSE(entry_same_contents(&a, &b));
    b.mtime_ns = 0; /* as FAT has rounded it */
    CU_ASSERT_TRUE(entry_same_contents(&a, &b));
    b.ctime_ns = 1;
    CU_ASSERT_FALSE(entry_same_contents(&a, &b));
    a.mode = b.mode = S_IFCHR;
    b.rdev = 7;
    CU_ASSERT_FALSE(entry_same_contents(&a, &b));
    b.mode = S_IFIFO;
    CU_ASSERT_FALSE(entry_same_contents(&a, &b));
}

/* The bits that make a program run as its owner go when the copy has another owner. */
static void modes_follow_the_owner(void)
{
    struct entry f = {.mode = S_IFREG | 06755, .uid = 1, .gid = 2};
    CU_ASSERT_EQUAL(entry_mode(&f, 1, 2, false), 06755);
    CU_ASSERT_EQUAL(entry_mode(&f, 0, 2, false), 0755);
    CU_ASSERT_EQUAL(entry_mode(&f, 1, 0, false), 0755);
    CU_ASSERT_EQUAL(entry_mode(&f, 0, 0, true), 06755);
    f.mode = S_IFDIR | 02755;
    CU_ASSERT_EQUAL(entry_mode(&f, 0, 0, false), 02755);
}

/* Whoever gets a new owner loses set-id bits, so the mode is set again, though it was the same. */
static void a_new_owner_needs_a_new_mode(void)
{
    static const uint32_t groups[] = {7, 8};
    const struct client_caller root = {0};
    const struct client_caller user = {.uid = 5, .gid = 5, .groups = groups, .group_count = 2};
    struct entry from = {.mode = S_IFREG | 04755, .uid = 1, .gid = 5, .mtime_ns = 1}, to = from;
    CU_ASSERT_EQUAL(entry_differences(&from, &to, &root), 0);
    to.uid = 5;
    CU_ASSERT_EQUAL(entry_differences(&from, &to, &root), ENTRY_OWNER | ENTRY_MODE);
    CU_ASSERT_EQUAL(entry_differences(&from, &to, &user), ENTRY_MODE); /* 0755 */
    from.gid = 8; /* one of the user's groups */
    CU_ASSERT_EQUAL(entry_differences(&from, &to, &user), ENTRY_OWNER | ENTRY_MODE);
    from.gid = 9;
    CU_ASSERT_EQUAL(entry_differences(&from, &to, &user), ENTRY_MODE);
}

static bool is_alive;

static bool is_running(const struct run_id *run)
{
    return is_alive && run->pid == 77;
}

/* Never those of a living run; of another machine only what is old. */
static void leftovers_are_of_dead_runs(void)
{
    char name[TEMPORARY_SIZE];
    struct run_id self = {.host = 5, .pid = 1, .start = 1},
                  run = {.host = 5, .pid = 77, .start = 9};
    temporary_name(&run, 3, name);
    is_alive = true;
    CU_ASSERT_TRUE(temporary_is(name));
    CU_ASSERT_FALSE(temporary_is_left(name, &self, is_running, 0, INT64_MAX));
    is_alive = false;
    CU_ASSERT_TRUE(temporary_is_left(name, &self, is_running, 0, 0));
    run.host = 6;
    temporary_name(&run, 3, name);
    CU_ASSERT_FALSE(temporary_is_left(name, &self, is_running, 0, TEMPORARY_FOREIGN_NS));
    CU_ASSERT_TRUE(temporary_is_left(name, &self, is_running, 0, TEMPORARY_FOREIGN_NS + 1));
    CU_ASSERT_FALSE(temporary_is_left("letter", &self, is_running, 0, INT64_MAX));
    temporary_mark("/home", name);
    CU_ASSERT_TRUE(temporary_is(name) && temporary_is_mark(name));
    CU_ASSERT_FALSE(temporary_is_left(name, &self, is_running, 0, INT64_MAX));
    run = temporary_self();
    CU_ASSERT_TRUE(temporary_is_running(&run));
    run.start++;
    CU_ASSERT_FALSE(temporary_is_running(&run)); /* another process has the number now */
}

/* The line fits, and says no share and no time while names are still being found. */
static void progress_fits_the_terminal(void)
{
    char text[REPORT_SIZE];
    struct report_rate rate = {0};
    struct copy_counts c = {.files_found = 128412, .bytes_found = 200ull << 30};
    report_sample(&rate, &c, 0);
    c.files_done = 64206;
    c.bytes_done = 100ull << 30;
    report_sample(&rate, &c, 100000);
    report_progress(&c, &rate, 100000, 200, text);
    CU_ASSERT_STRING_EQUAL(text, " 50%  100.0 GiB of 200.0 GiB  1.0 GiB/s  1m40s left  "
                                 "64,206/128,412 files");
    report_progress(&c, &rate, 100000, 40, text);
    CU_ASSERT_STRING_EQUAL(text, " 50%  100.0 GiB of 200.0 GiB  1.0 GiB/s");
    c.is_listing = true;
    c.failed = 2;
    report_progress(&c, &rate, 100000, 200, text);
    CU_ASSERT_STRING_EQUAL(text, "100.0 GiB of at least 200.0 GiB  1.0 GiB/s  "
                                 "64,206/128,412 files  2 failed");
}

static void the_end_names_what_there_was(void)
{
    char text[REPORT_SIZE];
    struct copy_counts c = {.copied = 4102, .copied_bytes = 3 << 20, .removed = 12};
    report_end(&c, false, 341000, text);
    CU_ASSERT_STRING_EQUAL(text, "copied 4,102 files (3.0 MiB), removed 12, in 5m41s");
}

#define TESTS(T)                            \
    T(rounded_times_are_the_same)           \
    T(contents_are_judged_by_size_and_time) \
    T(modes_follow_the_owner)               \
    T(a_new_owner_needs_a_new_mode)         \
    T(leftovers_are_of_dead_runs)           \
    T(progress_fits_the_terminal)           \
    T(the_end_names_what_there_was)
CU_TestInfo tests_copy_rules[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
