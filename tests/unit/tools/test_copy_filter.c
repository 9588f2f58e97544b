/* Which names a copy takes: patterns as rsync understands them, and lists of names. */
#include <string.h>

#include "tests/unit/tools/test_tools.h"
#include "transfer/filter.h"

#include "common/base/banned.h"

static struct filter f;

static bool takes_with(const char *pattern, const char *path, bool is_dir)
{
    f = (struct filter){0};
    filter_add(&f, pattern, false);
    filter_ready(&f);
    bool is_taken = filter_takes(&f, path, is_dir);
    filter_release(&f);
    return is_taken;
}

static bool leaves_out(const char *pattern, const char *path)
{
    return !takes_with(pattern, path, false);
}

/* Where a pattern may begin, and how far its stars reach. */
static void patterns_match_as_in_rsync(void)
{
    CU_ASSERT_TRUE(leaves_out("*.o", "a.o"));
    CU_ASSERT_TRUE(leaves_out("*.o", "deep/er/a.o"));
    CU_ASSERT_FALSE(leaves_out("*.o", "a.o.c"));
    CU_ASSERT_TRUE(leaves_out("/a", "a"));
    CU_ASSERT_FALSE(leaves_out("/a", "b/a"));
    CU_ASSERT_TRUE(leaves_out("a/b", "x/a/b"));
    CU_ASSERT_FALSE(leaves_out("a/b", "xa/b"));
    CU_ASSERT_TRUE(leaves_out("/a/*.c", "a/x.c"));
    CU_ASSERT_FALSE(leaves_out("/a/*.c", "a/b/x.c"));
    CU_ASSERT_TRUE(leaves_out("/a/**.c", "a/b/x.c"));
    CU_ASSERT_TRUE(leaves_out("f?o[a-c]", "fooc"));
    CU_ASSERT_FALSE(leaves_out("f?o[!a-c]", "fooc"));
    CU_ASSERT_TRUE(leaves_out("a\\*", "a*"));
    CU_ASSERT_FALSE(leaves_out("a\\*", "ab"));
    CU_ASSERT_TRUE(leaves_out("[", "["));
    CU_ASSERT_TRUE(leaves_out("[]x]", "]"));
    CU_ASSERT_TRUE(leaves_out("**/a", "a"));
    CU_ASSERT_TRUE(leaves_out("**/a/***", "a/b"));
    CU_ASSERT_FALSE(leaves_out("**/a", "ba"));
    CU_ASSERT_FALSE(leaves_out("/**/a", "a"));
    CU_ASSERT_TRUE(leaves_out("log[[:digit:]x]", "log1"));
    CU_ASSERT_TRUE(leaves_out("log[[:digit:]x]", "logx"));
    CU_ASSERT_FALSE(leaves_out("log[![:digit:]]", "log1"));
    CU_ASSERT_TRUE(leaves_out("a\\b", "a\\b"));
    CU_ASSERT_TRUE(leaves_out("- a", "a"));
}

static void a_slash_at_the_end_means_dirs(void)
{
    CU_ASSERT_FALSE(takes_with("build/", "x/build", true));
    CU_ASSERT_TRUE(takes_with("build/", "x/build", false));
    CU_ASSERT_FALSE(takes_with("a/***", "a", true));
    CU_ASSERT_FALSE(takes_with("a/***", "a/b/c", false));
    CU_ASSERT_TRUE(takes_with("a/***", "b", true));
}

static void the_first_match_decides(void)
{
    f = (struct filter){0};
    filter_add(&f, "keep.log", true);
    filter_add(&f, "*.log", false);
    filter_add(&f, "other.log", true);
    filter_ready(&f);
    CU_ASSERT_TRUE(filter_takes(&f, "a/keep.log", false));
    CU_ASSERT_FALSE(filter_takes(&f, "other.log", false));
    CU_ASSERT_TRUE(filter_takes(&f, "text", false));
    filter_release(&f);
}

/* A pattern of stars must not take for ever (it is a user's, who may not know better). */
static void many_stars_end(void)
{
    char text[200];
    memset(text, 'a', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    CU_ASSERT_FALSE(leaves_out("a*a*a*a*a*a*a*a*a*a*a*a*b", text));
}

/* A listed directory comes with all that is in it, and those above it are walked through. */
static void lists_name_trees(void)
{
    static const char *const names[] = {"./a/b/", "a-b", "a/c/d", "/z"};
    static const struct {
        const char *path;
        bool is_dir, is_taken;
    } rows[] = {{"a", true, true},       {"a/b", true, true},     {"a/b/x/y", false, true},
                {"a/bb", false, false},  {"a/c", true, true},     {"a/c", false, false},
                {"a/c/d", false, true},  {"a/c/e", false, false}, {"a-b", false, true},
                {"a-b/x", false, true},  {"z", false, true},      {"y", true, false},
                {"a/b-x", false, false}, {"zz", false, false}};
    f = (struct filter){0};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        filter_name(&f, names[i]);
    filter_ready(&f);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        CU_ASSERT_EQUAL(filter_takes(&f, rows[i].path, rows[i].is_dir), rows[i].is_taken);
    filter_release(&f);
}

/* Names of a list that nobody asked for are not there, but for those in a directory left out. */
static void names_are_missed(void)
{
    static const char *const names[] = {"a/b", "../up", "gone", "gone", "out/x", "a"};
    size_t cursor = 0;
    f = (struct filter){0};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        filter_name(&f, names[i]);
    filter_add(&f, "out/", false);
    filter_ready(&f);
    (void)filter_takes(&f, "a", true);
    (void)filter_takes(&f, "a/b", false);
    CU_ASSERT_STRING_EQUAL(filter_missing(&f, &cursor), "../up");
    CU_ASSERT_STRING_EQUAL(filter_missing(&f, &cursor), "gone");
    CU_ASSERT_PTR_NULL(filter_missing(&f, &cursor));
    filter_release(&f);
}

#define TESTS(T)                     \
    T(patterns_match_as_in_rsync)    \
    T(a_slash_at_the_end_means_dirs) \
    T(the_first_match_decides)       \
    T(many_stars_end)                \
    T(lists_name_trees)              \
    T(names_are_missed)
CU_TestInfo tests_copy_filter[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
