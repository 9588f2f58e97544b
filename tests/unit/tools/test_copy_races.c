/* S41: a user exchanges names while a copy runs, just before the n-th operation of the side, for
 * each n. The copy may fail, but never changes a file outside, or mixes two files. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/tools/copy_bench.h"
#include "tests/unit/tools/test_tools.h"

static const struct copy_options plain = {.at_once = 8, .max_delete = COPY_HALF};

/* ---- the user ---- */

static const struct side_ops *real;
static const char *victim; /* the user exchanges this name with ./bait */
static int steps_left;     /* until then */

static void step(void)
{
    if (steps_left-- == 0)
        (void)renameat2(AT_FDCWD, victim, AT_FDCWD, "bait", RENAME_EXCHANGE);
}

#define STEP(name, parameters, ...)     \
    static int step_##name parameters   \
    {                                   \
        step();                         \
        return real->name(__VA_ARGS__); \
    }
STEP(look, (struct dir * d, const char *n, struct entry *e), d, n, e)
STEP(enter, (struct dir * d, const char *n, struct entry *e, struct dir **r), d, n, e, r)
STEP(link, (struct dir * d, const char *n, struct dir *o, const char *m, const struct entry *e), d,
     n, o, m, e)
STEP(set, (struct node * n, const struct entry *e, unsigned what), n, e, what)
STEP(xattrs, (const struct node *n, struct xattrs *x), n, x)
STEP(set_xattr, (const struct node *n, const char *name, struct slice v), n, name, v)

/* The test is about names, and many rounds must not wait for the disk. */
static int settle_nothing(struct side_file *const *files, unsigned count)
{
    (void)files, (void)count;
    return 0;
}

static int settle_no_names(struct dir *d, bool all)
{
    (void)d, (void)all;
    return 0;
}

static void let_user_in(struct side *side)
{
    static struct side_ops ops;
    real = side->ops;
    ops = *real;
    ops.look = step_look;
    ops.enter = step_enter;
    ops.link = step_link;
    ops.set = step_set;
    ops.xattrs = step_xattrs;
    ops.set_xattr = step_set_xattr;
    ops.settle = settle_nothing;
    ops.settle_names = settle_no_names;
    side->ops = &ops;
}

static void at_each_step(const char *name, void (*prepare)(void), void (*judge)(void))
{
    int status, n = 0;
    do {
        bench_begin();
        CHECK(mkdir("to", 0755) == 0);
        write_file("outside", "secret");
        CHECK(chmod("outside", 0600) == 0);
        prepare();
        victim = name;
        steps_left = n++;
        bench_prepare = let_user_in;
        (void)copy_with(&plain, 0, &status);
        judge();
        bench_end();
    } while (steps_left < 0);
    CU_ASSERT(n > 3);
}

static void write_old(const char *path, mode_t mode)
{
    write_file(path, "text");
    CHECK(chmod(path, mode) == 0 &&
          utimensat(AT_FDCWD, path, (struct timespec[]){{1, 0}, {1, 0}}, 0) == 0);
}

/* ---- at the target ---- */

static void outside_is_unchanged(void)
{
    struct stat st;
    CHECK(stat("outside", &st) == 0);
    CU_ASSERT_EQUAL(st.st_mode, S_IFREG | 0600);
    CU_ASSERT(st.st_mtime > 1 && getxattr("outside", "user.a", NULL, 0) < 0);
}

static void unchanged_file(void)
{
    write_old("from/f", 0666);
    (void)setxattr("from/f", "user.a", "1", 1, 0); /* not every /tmp has them */
    write_old("to/f", 0644);
}

static void file_and_symbolic_link(void)
{
    unchanged_file();
    CHECK(symlink("../outside", "bait") == 0);
}

static void file_and_hard_link(void)
{
    unchanged_file();
    CHECK(link("outside", "bait") == 0);
}

static void pipe_and_hard_link(void)
{
    CHECK(mkfifo("from/f", 0644) == 0 && link("outside", "bait") == 0);
}

static void attributes_reach_no_other_file(void)
{
    at_each_step("to/f", file_and_symbolic_link, outside_is_unchanged);
    at_each_step("to/f", file_and_hard_link, outside_is_unchanged);
    at_each_step("to/f", pipe_and_hard_link, outside_is_unchanged);
}

static void two_names(void)
{
    write_old("from/f", 0644);
    CHECK(link("from/f", "from/g") == 0);
    write_file("bait", "forged");
}

static void second_name_is_true(void)
{
    CU_ASSERT_TRUE(holds("to/g", "text"));
}

static void links_are_of_no_other_file(void)
{
    at_each_step("to/f", two_names, second_name_is_true);
}

/* ---- at the source ---- */

static void open_and_closed_directory(void)
{
    CHECK(mkdir("from/d", 0755) == 0 && chmod("from/d", 0755) == 0 && mkdir("bait", 0700) == 0);
    write_file("bait/f", "secret");
}

static void secret_is_closed(void)
{
    struct stat st;
    CU_ASSERT(access("to/d/f", F_OK) != 0 || (stat("to/d", &st) == 0 && (st.st_mode & 077) == 0));
}

static void directories_keep_their_own_mode(void)
{
    at_each_step("from/d", open_and_closed_directory, secret_is_closed);
}

static void file_for_the_top(void)
{
    CHECK(rmdir("to") == 0);
    write_file("bait", "text");
}

static void top_is_no_file(void)
{
    CU_ASSERT_FALSE(holds("to", "text"));
}

/* The command has checked its words for one kind: `rm` without -r must not meet a directory. */
static void tops_keep_their_kind(void)
{
    at_each_step("from", file_for_the_top, top_is_no_file);
}

/* ---- a directory that cannot be removed ---- */

static unsigned entered;

/* The run enters a victim three times: for the survey, to count its names, and to remove them. */
static int enter_victim_once(struct dir *d, const char *name, struct entry *e, struct dir **ret_dir)
{
    return strcmp(name, "x") == 0 && ++entered > 2 ? -ERR_ACCESS : real->enter(d, name, e, ret_dir);
}

static void close_victim(struct side *side)
{
    static struct side_ops ops;
    real = side->ops;
    ops = *real;
    ops.enter = enter_victim_once;
    side->ops = &ops;
}

/* The file that was to take the name fails, too. Else the directories above wait for it for ever,
 * and never get their attributes. */
static void failed_removal_ends_its_successor(void)
{
    const struct copy_options sync_delete = {
        .at_once = 8, .is_sync = true, .deletes = true, .max_delete = 9};
    struct stat st;
    int status;
    bench_begin();
    CHECK(mkdir("from/d", 0700) == 0 && chmod("from/d", 0751) == 0);
    CHECK(mkdir("to", 0700) == 0 && mkdir("to/d", 0700) == 0 && mkdir("to/d/x", 0700) == 0);
    write_file("from/d/x", "text");
    bench_prepare = close_victim;
    struct copy_counts counts = copy_with(&sync_delete, 0, &status);
    CU_ASSERT(entered == 3 && counts.failed == 2 && counts.files_done == counts.files_found);
    CU_ASSERT(stat("to/d", &st) == 0 && st.st_mode == (S_IFDIR | 0751));
    bench_end();
}

static int remove_all_but_x(struct dir *d, const char *name, bool is_dir)
{
    return name[0] == 'x' ? -ERR_ACCESS : real->remove(d, name, is_dir);
}

static void protect_victims(struct side *side)
{
    static struct side_ops ops;
    real = side->ops;
    ops = *real;
    ops.remove = remove_all_but_x;
    side->ops = &ops;
}

static void failed_removal_is_not_counted(void)
{
    const struct copy_options sync_delete = {
        .at_once = 8, .is_sync = true, .deletes = true, .max_delete = 9};
    int status;
    bench_begin();
    CHECK(mkdir("to", 0700) == 0 && mkdir("to/dir", 0700) == 0 && mkdir("to/xdir", 0700) == 0);
    write_file("to/file", "text");
    write_file("to/xfile", "text");
    bench_prepare = protect_victims;
    struct copy_counts counts = copy_with(&sync_delete, 0, &status);
    CU_ASSERT_EQUAL(counts.removed, 2);
    CU_ASSERT_EQUAL(counts.failed, 2);
    bench_end();
}

/* As if each file had been removed before the next one was made with the same number. */
static int list_with_one_number(struct dir *d, struct names *ret_names)
{
    int status = real->list(d, ret_names);
    for (size_t i = 0; i < ret_names->count; i++)
        ret_names->items[i].entry.inode = 7;
    return status;
}

/* Gives the side operations that a test may replace. */
static struct side_ops *copy_ops(struct side *side)
{
    static struct side_ops ops;
    real = side->ops;
    ops = *real;
    side->ops = &ops;
    return &ops;
}

static void reuse_numbers(struct side *side)
{
    copy_ops(side)->list = list_with_one_number;
}

static void reused_number_is_no_link(void)
{
    int status;
    bench_begin();
    write_file("from/a", "first");
    write_file("from/b", "second");
    CHECK(link("from/a", "a") == 0 && link("from/b", "b") == 0);
    bench_prepare = reuse_numbers;
    CU_ASSERT_EQUAL(copy_with(&plain, 0, &status).failed, 0);
    CU_ASSERT(holds("to/a", "first") && holds("to/b", "second"));
    bench_end();
}

static int create_if_closed(struct dir *d, const char *name, uint8_t layout,
                            struct side_file **ret_file, struct entry *ret_made)
{
    struct stat st;
    CHECK(stat("to/d", &st) == 0);
    CU_ASSERT_EQUAL(st.st_mode, S_IFDIR | 0700);
    return real->create(d, name, layout, ret_file, ret_made);
}

static void watch_creates(struct side *side)
{
    copy_ops(side)->create = create_if_closed;
}

/* The rights that the source has lost go first, and those that it has gained come last. */
static void closed_directory_is_closed_first(void)
{
    int status;
    struct stat st;
    bench_begin();
    CHECK(mkdir("from/d", 0) == 0 && mkdir("to", 0755) == 0 && mkdir("to/d", 0) == 0);
    CHECK(chmod("from/d", 0750) == 0 && chmod("to/d", 0705) == 0);
    write_file("from/d/f", "secret");
    bench_prepare = watch_creates;
    CU_ASSERT_EQUAL(copy_with(&plain, 0, &status).copied, 1);
    CU_ASSERT(stat("to/d", &st) == 0 && st.st_mode == (S_IFDIR | 0750));
    bench_end();
}

static int set_xattr_if_closed(const struct node *n, const char *name, struct slice value)
{
    CU_ASSERT_EQUAL(n->entry.mode & S_IRWXG, 0);
    return real->set_xattr(n, name, value);
}

static void watch_acls(struct side *side)
{
    copy_ops(side)->set_xattr = set_xattr_if_closed;
}

/* While the copy has the ACL of its directory, the group's bits would let in the user 1500. */
static void inherited_acl_goes_first(void)
{
    static const char acl[] = "\2\0\0\0"
                              "\1\0\7\0\0\0\0\0"    /* user::rwx */
                              "\2\0\7\0\xdc\5\0\0"  /* user:1500:rwx */
                              "\4\0\0\0\0\0\0\0"    /* group::--- */
                              "\x10\0\7\0\0\0\0\0"  /* mask::rwx */
                              "\x20\0\0\0\0\0\0\0"; /* other::--- */
    int status;
    struct stat st;
    bench_begin();
    write_old("from/f", 0640);
    (void)setxattr(".", XATTR_DEFAULT_ACL, acl, sizeof acl - 1, 0); /* not every /tmp has them */
    bench_prepare = watch_acls;
    CU_ASSERT_EQUAL(copy_with(&plain, 0, &status).copied, 1);
    CU_ASSERT(stat("to/f", &st) == 0 && st.st_mode == (S_IFREG | 0640));
    CU_ASSERT(getxattr("to/f", XATTR_ACL, NULL, 0) < 0);
    bench_end();
}

static int open_replaced(struct dir *d, const char *name, const struct entry *entry,
                         struct side_file **ret_file, struct entry *ret_now)
{
    (void)rename("new", "from/a");
    return real->open(d, name, entry, ret_file, ret_now);
}

static void replace_before_open(struct side *side)
{
    copy_ops(side)->open = open_replaced;
}

static void replaced_name_is_no_link(void)
{
    int status;
    bench_begin();
    write_file("from/a", "old");
    write_file("new", "new");
    CHECK(link("from/a", "from/b") == 0);
    bench_prepare = replace_before_open;
    CU_ASSERT_EQUAL(copy_with(&plain, 0, &status).failed, 0);
    CU_ASSERT(holds("to/a", "new") && holds("to/b", "old"));
    bench_end();
}

static int list_twice(struct dir *d, struct names *ret_names)
{
    int status = real->list(d, ret_names);
    if (ret_names->count > 0) {
        struct listed first = ret_names->items[0];
        names_add(ret_names, first.name, 1, &first.entry);
    }
    names_sort(ret_names);
    return status;
}

static void repeat_names(struct side *side)
{
    copy_ops(side)->list = list_twice;
}

/* The source's listing has "a" twice, and the target's has "b" twice. */
static void repeated_name_stays(void)
{
    const struct copy_options sync = {
        .at_once = 8, .max_delete = 9, .is_sync = true, .deletes = true};
    int status;
    bench_begin();
    write_file("from/b", "text");
    (void)copy_with(&plain, 0, &status);
    write_file("from/a", "text");
    bench_prepare = repeat_names;
    CU_ASSERT_EQUAL(copy_with(&sync, 0, &status).copied, 1);
    CU_ASSERT(holds("to/a", "text") && holds("to/b", "text"));
    bench_end();
}

#define TESTS(T)                         \
    T(attributes_reach_no_other_file)    \
    T(links_are_of_no_other_file)        \
    T(directories_keep_their_own_mode)   \
    T(failed_removal_ends_its_successor) \
    T(failed_removal_is_not_counted)     \
    T(reused_number_is_no_link)          \
    T(closed_directory_is_closed_first)  \
    T(inherited_acl_goes_first)          \
    T(replaced_name_is_no_link)          \
    T(repeated_name_stays)               \
    T(tops_keep_their_kind)
CU_TestInfo tests_copy_races[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
