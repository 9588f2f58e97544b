/* The engine between two directories of this machine: trees that are deeper than there are
 * descriptors, links, what a sync removes and refuses. What needs a cluster is in
 * tests/integration. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/unit/tools/copy_bench.h"
#include "tests/unit/tools/test_tools.h"

static const struct copy_options plain = {.at_once = 8, .max_delete = COPY_HALF};
static const struct copy_options sync_delete = {
    .at_once = 8, .max_delete = COPY_HALF, .is_sync = true, .deletes = true};
static const struct copy_options update = {.at_once = 8, .max_delete = COPY_HALF, .is_sync = true};

/* Upper directories are closed and found again, on the way down and on the way back. */
static void trees_are_deeper_than_descriptors(void)
{
    enum { LEVELS = 300 };
    int status;
    bench_begin();
    CHECK(chdir("from") == 0);
    for (unsigned i = 0; i < LEVELS; i++) {
        write_file("file", "text");
        CHECK(mkdir("x", 0755) == 0 && mkdir("y", 0755) == 0 && chdir("x") == 0);
    }
    write_file("bottom", "text");
    CHECK(chdir(bench_top) == 0);
    struct copy_counts n = copy_with(&plain, 8, &status);
    CU_ASSERT_EQUAL(status, 0);
    CU_ASSERT_EQUAL(n.copied, LEVELS + 1);
    CU_ASSERT_EQUAL(n.failed, 0);
    CHECK(chdir("to") == 0);
    for (unsigned i = 0; i < LEVELS; i++)
        CHECK(chdir("x") == 0);
    CU_ASSERT_TRUE(holds("bottom", "text"));
    CHECK(chdir(bench_top) == 0);
    n = copy_with(&plain, 8, &status);
    CU_ASSERT_EQUAL(n.copied, 0);
    CU_ASSERT_EQUAL(n.unchanged, LEVELS + 1);
    bench_end();
}

/* Names of one file stay names of one file; what only the target links gets a file of its own. */
static void names_of_one_file(void)
{
    int status;
    struct stat a, b, c;
    bench_begin();
    CHECK(mkdir("from/d", 0755) == 0 && mkdir("to", 0755) == 0 && mkdir("to/d", 0755) == 0);
    write_file("from/a", "text");
    CHECK(link("from/a", "from/d/b") == 0);
    write_file("from/c", "text");
    struct timespec times[2] = {{1, 0}, {1, 0}};
    CHECK(utimensat(AT_FDCWD, "from/a", times, 0) == 0);
    CHECK(utimensat(AT_FDCWD, "from/c", times, 0) == 0);
    write_file("to/a", "text");
    CHECK(utimensat(AT_FDCWD, "to/a", times, 0) == 0 && link("to/a", "to/c") == 0);
    (void)copy_with(&plain, 0, &status);
    CHECK(stat("to/a", &a) == 0 && stat("to/d/b", &b) == 0 && stat("to/c", &c) == 0);
    CU_ASSERT_EQUAL(a.st_ino, b.st_ino);
    CU_ASSERT_NOT_EQUAL(a.st_ino, c.st_ino);
    CU_ASSERT_EQUAL(a.st_nlink, 2);
    bench_end();
}

/* The way to one name of a file takes all descriptors, and closes the directory of the other. */
static void names_far_from_each_other(void)
{
    enum { LEVELS = 12 };
    char paths[2][64] = {"from/a", "from/b"};
    struct stat st;
    int status;
    bench_begin();
    for (unsigned i = 0; i < 2; i++) {
        for (size_t end = strlen(paths[i]), level = 0; level < LEVELS; level++, end += 2) {
            CHECK(mkdir(paths[i], 0755) == 0);
            memcpy(paths[i] + end, "/x", 3);
        }
    }
    write_file(paths[0], "text");
    CHECK(link(paths[0], paths[1]) == 0);
    CU_ASSERT_EQUAL(copy_with(&plain, 3, &status).linked, 1);
    CHECK(rename("from", "old") == 0 && rename("to", "from") == 0);
    for (unsigned i = 0; i < 2; i++)
        CU_ASSERT_TRUE(stat(paths[i], &st) == 0 && st.st_nlink == 2);
    bench_end();
}

/* A link where the source has a directory is not followed: an error for a copy, replaced by a
 * sync. */
static void links_in_the_way(void)
{
    int status;
    bench_begin();
    CHECK(mkdir("from/d", 0755) == 0 && mkdir("to", 0755) == 0 && mkdir("else", 0755) == 0);
    write_file("from/d/f", "text");
    CHECK(symlink("../else", "to/d") == 0);
    CU_ASSERT_EQUAL(copy_with(&plain, 0, &status).failed, 1);
    CU_ASSERT_EQUAL(access("else/f", F_OK), -1);
    struct copy_options options = sync_delete;
    options.max_delete = 0;
    CU_ASSERT(copy_with(&options, 0, &status).removed == 0 && status == -ERR_REFUSED);
    options.max_delete = 1;
    struct copy_counts n = copy_with(&options, 0, &status);
    CU_ASSERT(n.failed == 0 && n.removed == 1);
    CU_ASSERT_EQUAL(access("else/f", F_OK), -1);
    CU_ASSERT_TRUE(holds("to/d/f", "text"));
    bench_end();
}

/* A sync takes away what the source does not have, at the end, and not if it is most of it. */
static void syncs_remove_little(void)
{
    int status;
    struct copy_options options = sync_delete;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0 && mkdir("to/old", 0755) == 0 && mkdir("to/f1", 0755) == 0);
    write_file("to/old/1", "text");
    write_file("to/old/2", "text");
    write_file("to/f1/in", "text");
    write_file("from/f1", "text");
    write_file("from/f2", "text");
    struct copy_counts n = copy_with(&options, 0, &status);
    CU_ASSERT_EQUAL(status, -ERR_REFUSED);
    CU_ASSERT_EQUAL(n.removed, 0);
    CU_ASSERT_EQUAL(access("to/old/1", F_OK), 0);
    CU_ASSERT_EQUAL(access("to/f2", F_OK), -1);
    options.max_delete = 5;
    options.dry_run = true;
    n = copy_with(&options, 0, &status);
    CU_ASSERT_EQUAL(n.removed, 5);
    CU_ASSERT_EQUAL(access("to/old/1", F_OK), 0);
    options.dry_run = false;
    n = copy_with(&options, 0, &status);
    CU_ASSERT_EQUAL(status, 0);
    CU_ASSERT_EQUAL(n.removed, 5);
    CU_ASSERT_EQUAL(n.failed, 0);
    CU_ASSERT_EQUAL(access("to/old", F_OK), -1);
    CU_ASSERT_TRUE(holds("to/f1", "text")); /* a file in the place of a directory */
    bench_end();
}

static void fill(const char *dir, unsigned count)
{
    char path[64];
    CHECK(mkdir(dir, 0755) == 0);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "%s/%u", dir, i);
        write_file(path, "text");
    }
}

/* True if two runs are refused, and leave the target as it was. */
static bool is_refused_twice(const struct copy_options *options)
{
    struct stat before, after;
    int first, second;
    CHECK(utimensat(AT_FDCWD, "to", (struct timespec[]){{1, 0}, {1, 0}}, 0) == 0);
    CHECK(stat("to", &before) == 0);
    (void)copy_with(options, 0, &first);
    (void)copy_with(options, 0, &second);
    return first == -ERR_REFUSED && second == -ERR_REFUSED && stat("to", &after) == 0 &&
           after.st_mtime == 1 && after.st_mode == before.st_mode;
}

/* The target is the parent of where the copy belongs. The copies of a first run must not make the
 * others look like a small part of it, and one common name does not make it the right target. */
static void wrong_targets_stay_untouched(void)
{
    int status;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0 && chmod("to", 0755) == 0 && chmod("from", 0755) == 0);
    fill("to/ann", 3);
    fill("from/notes", 20);
    CU_ASSERT_TRUE(is_refused_twice(&sync_delete));
    CU_ASSERT_TRUE(is_refused_twice(&update));
    write_file("from/common", "text");
    write_file("to/common", "text");
    CHECK(chmod("from", 0700) == 0);
    CU_ASSERT_TRUE(is_refused_twice(&sync_delete));
    CU_ASSERT_TRUE(is_refused_twice(&update));
    CHECK(chmod("from", 0755) == 0);
    CU_ASSERT_EQUAL(copy_with(&update, 0, &status).kept, 1);
    CU_ASSERT(status == 0 && holds("to/notes/19", "text") && holds("to/ann/2", "text"));
    bench_end();
}

/* Nor must the copies of a run without --delete, also if the foreign names are in a shared
 * directory. Once the user has agreed, the limit of one half applies again. */
static void updates_do_not_raise_the_limit(void)
{
    int status;
    struct copy_options agreed = sync_delete;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0 && chmod("to", 0755) == 0 && chmod("from", 0755) == 0);
    fill("to/data", 5);
    fill("from/data", 0);
    fill("from/notes", 20);
    for (unsigned i = 0; i < 2; i++)
        CU_ASSERT(copy_with(&update, 0, &status).kept == 5 && status == 0);
    CU_ASSERT_TRUE(is_refused_twice(&sync_delete));
    agreed.max_delete = 5;
    CU_ASSERT(copy_with(&agreed, 0, &status).removed == 5 && status == 0);
    CHECK(rename("from/notes/0", "from/data/0") == 0);
    CU_ASSERT(copy_with(&update, 0, &status).kept == 1 && status == 0);
    CU_ASSERT(copy_with(&sync_delete, 0, &status).removed == 1 && status == 0);
    bench_end();
}

/* Nor does it delete to make way for a name of another type. A new disk is no wrong target. */
static void updates_delete_nothing(void)
{
    int status;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0 && mkdir("to/lost+found", 0700) == 0);
    fill("from/dir", 1);
    write_file("from/file", "text");
    CU_ASSERT_EQUAL(copy_with(&update, 0, &status).copied, 2);
    CHECK(rename("from/dir", "x") == 0 && rename("from/file", "from/dir") == 0 &&
          rename("x", "from/file") == 0);
    struct copy_counts n = copy_with(&update, 0, &status);
    CU_ASSERT(status == 0 && n.failed == 2 && n.removed == 0);
    CU_ASSERT(holds("to/dir/0", "text") && holds("to/file", "text"));
    bench_end();
}

static const struct side_ops *real;
static unsigned listed;

static int list_then_lose(struct dir *d, struct names *ret_names)
{
    if (strcmp(d->name, "from") == 0 && ++listed == 2)
        CHECK(rename("from/dir", "lost") == 0);
    return real->list(d, ret_names);
}

static void lose_after_survey(struct side *side)
{
    static struct side_ops ops;
    real = side->ops;
    ops = *real;
    ops.list = list_then_lose;
    side->ops = &ops;
}

/* The limit holds, too, if the source shrinks after the survey. That is no refusal any more. */
static void late_victims_stay(void)
{
    int status;
    bench_begin();
    fill("from/dir", 3);
    (void)copy_with(&sync_delete, 0, &status);
    write_file("from/new", "text");
    bench_prepare = lose_after_survey;
    struct copy_counts n = copy_with(&sync_delete, 0, &status);
    CU_ASSERT(status == -ERR_CANCELLED && n.copied == 1 && n.removed == 0);
    CU_ASSERT_TRUE(holds("to/dir/2", "text"));
    bench_end();
}

static const char *unread; /* the directory that fails */

static int list_nothing(struct dir *d, struct names *ret_names)
{
    return strcmp(d->name, unread) == 0 ? -ERR_IO : real->list(d, ret_names);
}

static int enter_nothing(struct dir *d, const char *name, struct entry *e, struct dir **ret_dir)
{
    bool fails = strcmp(d->name, "from") == 0 && strcmp(name, unread) == 0;
    return fails ? -ERR_ACCESS : real->enter(d, name, e, ret_dir);
}

static int list_no_source(struct dir *d, struct names *ret_names)
{
    return strcmp(d->parent->name, "from") == 0 ? list_nothing(d, ret_names)
                                                : real->list(d, ret_names);
}

static struct side_ops failing;

static void fail_side(struct side *side)
{
    static struct side_ops ops;
    real = side->ops;
    ops = *real;
    ops.list = failing.list ? failing.list : ops.list;
    ops.enter = failing.enter ? failing.enter : ops.enter;
    ops.xattrs = failing.xattrs ? failing.xattrs : ops.xattrs;
    side->ops = &ops;
}

/* An error must not let a run copy what a later run would count as part of the target. */
static void unread_sources_are_judged(void)
{
    struct stat st;
    int status;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0 && chmod("to", 0755) == 0 && chmod("from", 0700) == 0);
    fill("to/data", 5);
    fill("from/data", 0);
    fill("from/new", 20);
    bench_prepare = fail_side;
    failing = (struct side_ops){.list = list_nothing};
    for (unsigned i = 0; i < 2; i++) {
        unread = i ? "to" : "from";
        CU_ASSERT_EQUAL(copy_with(&update, 0, &status).failed, 1);
        CU_ASSERT(stat("to", &st) == 0 && st.st_mode == (S_IFDIR | 0755));
    }
    unread = "data";
    failing = (struct side_ops){.list = list_no_source};
    CU_ASSERT_TRUE(is_refused_twice(&sync_delete));
    failing = (struct side_ops){.enter = enter_nothing};
    CU_ASSERT_TRUE(is_refused_twice(&sync_delete));
    bench_end();
}

static int read_no_xattrs(const struct node *n, struct xattrs *ret_xattrs)
{
    return n->name && strcmp(n->name, "f") == 0 ? -ERR_ACCESS : real->xattrs(n, ret_xattrs);
}

/* A copy without the ACL of its source may let in more users. */
static void unread_attributes_fail(void)
{
    int status;
    bench_begin();
    write_file("from/f", "text");
    bench_prepare = fail_side;
    failing = (struct side_ops){.xattrs = read_no_xattrs};
    CU_ASSERT_EQUAL(copy_with(&plain, 0, &status).failed, 1);
    bench_end();
}

static int list_without_modes(struct dir *d, struct names *ret_names)
{
    int status = real->list(d, ret_names);
    for (size_t i = 0; i < ret_names->count && strcmp(d->name, "from") == 0; i++)
        ret_names->items[i].entry.mode = 0;
    return status;
}

/* A source that lists a name without a mode must not make the copy remove that name. */
static void sources_without_mode_fail(void)
{
    struct copy_options options = plain;
    int status;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0);
    write_file("from/f", "new");
    write_file("to/f", "old");
    bench_prepare = fail_side;
    failing = (struct side_ops){.list = list_without_modes};
    for (unsigned i = 0; i < 2; i++) {
        options.dry_run = i == 0;
        CU_ASSERT_EQUAL(copy_with(&options, 0, &status).failed, 1);
        CU_ASSERT_TRUE(holds("to/f", "old"));
    }
    bench_end();
}

/* New file names in each run are normal. But directories outweigh one common name. */
static void own_directories_are_foreign(void)
{
    int status;
    bench_begin();
    write_file("from/monday", "text");
    (void)copy_with(&update, 0, &status);
    CHECK(rename("from/monday", "from/tuesday") == 0);
    CU_ASSERT(copy_with(&update, 0, &status).copied == 1 && status == 0);
    fill("to/ann", 1);
    fill("to/bob", 1);
    fill("from/notes", 20);
    CU_ASSERT_TRUE(is_refused_twice(&update));
    bench_end();
}

/* What a filter hides from --delete stays, and its users still need the top directory. */
static void filters_lock_nobody_out(void)
{
    bench_begin();
    CHECK(mkdir("to", 0755) == 0 && chmod("to", 0755) == 0);
    fill("to/ann", 1);
    write_file("from/cv.pdf", "text");
    for (unsigned i = 0; i < 4; i++) {
        struct copy_options options = i & 1 ? sync_delete : update;
        if (i & 2)
            filter_add(&options.filter, "*/", true);
        filter_add(&options.filter, "*.pdf", true);
        filter_add(&options.filter, "*", false);
        CHECK(chmod("from", 0700) == 0);
        CU_ASSERT_TRUE(is_refused_twice(&options));
        CHECK(chmod("from", 0755) == 0);
        CU_ASSERT_TRUE(!(i & 2) || is_refused_twice(&options));
        filter_release(&options.filter);
    }
    bench_end();
}

/* What a sync's patterns leave out stays at the target. */
static void syncs_keep_what_is_left_out(void)
{
    int status;
    struct copy_options options = sync_delete;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0);
    write_file("from/a", "text");
    write_file("from/a.tmp", "text");
    write_file("to/b.tmp", "text");
    CHECK(mkdir("to/gone", 0755) == 0);
    write_file("to/gone/c", "text");
    write_file("to/gone/c.tmp", "text");
    options.max_delete = 3;
    filter_add(&options.filter, "*.tmp", false);
    (void)copy_with(&options, 0, &status);
    CU_ASSERT_EQUAL(access("to/a.tmp", F_OK), -1);
    CU_ASSERT_EQUAL(access("to/b.tmp", F_OK), 0);
    CU_ASSERT_EQUAL(access("to/gone/c", F_OK), -1);
    CU_ASSERT_EQUAL(access("to/gone/c.tmp", F_OK), 0);
    options.delete_excluded = true;
    (void)copy_with(&options, 0, &status);
    CU_ASSERT_EQUAL(access("to/b.tmp", F_OK), -1);
    CU_ASSERT_EQUAL(access("to/gone", F_OK), -1);
    filter_release(&options.filter);
    bench_end();
}

/* A dry run must say what the real one would do. */
static void dry_runs_compare_contents(void)
{
    static const char *const paths[] = {"to/differs", "from/differs", "to/same", "from/same"};
    struct copy_options options = plain;
    int status;
    bench_begin();
    CHECK(mkdir("to", 0755) == 0);
    for (unsigned i = 0; i < 4; i++) {
        write_file(paths[i], i == 0 ? "old" : "new");
        CHECK(utimensat(AT_FDCWD, paths[i], (struct timespec[]){{1, 0}, {1, 0}}, 0) == 0);
    }
    options.dry_run = true;
    CU_ASSERT_EQUAL(copy_with(&options, 0, &status).copied, 0);
    options.checksum = true;
    struct copy_counts n = copy_with(&options, 0, &status);
    CU_ASSERT(n.copied == 1 && n.unchanged == 1 && n.failed == 0);
    CU_ASSERT_TRUE(holds("to/differs", "old"));
    bench_end();
}

#define ENTRY(flags, size, who) "\0\0\0\0\0\0\0" flags "\0\0\0\1\0\0\0" size who
#define OWNER(flags)            ENTRY(flags, "\6", "OWNER@\0\0")
#define ACL(entries)            slice_of("\0\0\0\2" entries, 4 + sizeof entries - 1)

/* As on NFS 4, all have an ACL. */
static int nfs4_xattrs(const struct node *n, struct xattrs *x)
{
    struct slice acl = ACL(ENTRY("\0", "\11", "EVERYONE@\0\0\0") OWNER("\0"));
    if (!n->name && strcmp(n->dir->name, "from") == 0)
        acl = ACL(OWNER("\0") OWNER("\3"));
    else if (n->name && strcmp(n->name, "named") == 0)
        acl = ACL(OWNER("\0") ENTRY("\0", "\4", "1501"));
    else if (n->name && strcmp(n->name, "short") == 0)
        acl = ACL(OWNER("\0") ENTRY("\0", "\377", "GROUP@"));
    xattrs_add(x, XATTR_NFS4_ACL, acl, true);
    return 0;
}

static void be_nfs4(struct side *side)
{
    static struct side_ops ops;
    ops = *side->ops;
    ops.xattrs = nfs4_xattrs;
    side->ops = &ops;
}

static void acls_of_nfs4_are_counted(void)
{
    int status;
    bench_begin();
    write_file("from/plain", "text");
    write_file("from/named", "text");
    write_file("from/short", "text");
    bench_prepare = be_nfs4;
    struct copy_counts n = copy_with(&plain, 0, &status);
    CU_ASSERT(status == 0 && n.copied == 3 && n.failed == 0);
    CU_ASSERT_EQUAL(n.acls_left_out, 3);
    bench_end();
}

#define TESTS(T)                         \
    T(acls_of_nfs4_are_counted)          \
    T(trees_are_deeper_than_descriptors) \
    T(names_of_one_file)                 \
    T(names_far_from_each_other)         \
    T(dry_runs_compare_contents)         \
    T(links_in_the_way)                  \
    T(syncs_remove_little)               \
    T(wrong_targets_stay_untouched)      \
    T(updates_do_not_raise_the_limit)    \
    T(updates_delete_nothing)            \
    T(late_victims_stay)                 \
    T(unread_sources_are_judged)         \
    T(unread_attributes_fail)            \
    T(sources_without_mode_fail)         \
    T(own_directories_are_foreign)       \
    T(filters_lock_nobody_out)           \
    T(syncs_keep_what_is_left_out)
CU_TestInfo tests_copy_tree[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
