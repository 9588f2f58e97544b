/* Files with a bad inode: their names cannot be used, and hold up nothing all the same (D18). */
#include "tests/unit/chunkserver/store/suites.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/chunkserver/store/faults.h"
#include "tests/unit/chunkserver/store/fixture.h"
#include "common/base/banned.h"

enum { CHUNKS = 40, BAD = 7 };

static void make_chunks(void)
{
    for (uint64_t i = 1; i <= CHUNKS; i++)
        CU_ASSERT_EQUAL_FATAL(put_sync(i, 0, &i, sizeof i, 1), 0);
    reopen_clean();
}

/* All in one directory, and the inode of one of them is bad. */
static void begin(void)
{
    char path[400];
    make_chunks();
    file_of(BAD, path);
    CU_ASSERT_TRUE_FATAL(disk_lose_inode(path));
}

/* The store has the file open, so only calls on its name fail. Gives its path. */
static void begin_while_open(char *ret_path)
{
    struct store_read r;
    uint8_t page[BLOCK_SIZE];
    make_chunks();
    CU_ASSERT_EQUAL(get(BAD, 0, BLOCK_SIZE, page, &r, NULL), 0);
    file_of(BAD, ret_path);
    CU_ASSERT_TRUE_FATAL(disk_lose_inode(ret_path));
}

static void expect_others(void)
{
    struct store_read r;
    uint8_t page[BLOCK_SIZE];
    for (uint64_t i = 1; i <= CHUNKS; i++)
        if (i != BAD) {
            CU_ASSERT_EQUAL(get(i, 0, BLOCK_SIZE, page, &r, NULL), 0);
            CU_ASSERT_EQUAL(memcmp(page, &i, sizeof i), 0);
        }
}

static uint8_t flags_of(uint64_t inode)
{
    struct store_entry e = {.flags = 0xff};
    struct chunk_id id = id_of(inode);
    return store_stat(f.store, &id, &e) == 0 ? e.flags : 0xff;
}

/* D14: the leader waits for this delete before it gives out others. */
static void deleted(void)
{
    struct chunk_id id = id_of(BAD);
    begin();
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), 0);
    CU_ASSERT_EQUAL(flags_of(BAD), 0xff);
    expect_others();
    CU_ASSERT_EQUAL(put_sync(BAD, 0, "new", 3, 2), 0);
    reopen_scanned();
    CU_ASSERT_EQUAL(flags_of(BAD) & STORE_ENTRY_DAMAGED, 0);
    expect_others();
    disk_repair();
}

/* The error passes, so the file moves with the others. No index would lead to it there. */
static void deleted_after_a_passing_error(void)
{
    struct chunk_id id = id_of(BAD);
    char path[400];
    for (unsigned quarantine = 0; quarantine < 2; quarantine++) {
        begin_while_open(path);
        disk_find_inodes_after(1 + quarantine); /* names_is_bad_trash tries it, too */
        CU_ASSERT_EQUAL(store_delete(f.store, &id, quarantine), 0);
        CU_ASSERT_NOT_EQUAL(access(path, F_OK), 0);
        expect_others();
        disk_repair();
        fixture_teardown();
        fixture_setup();
    }
}

/* Damaged as one with a bad header: put away, and filled again. */
static void made_anew(void)
{
    struct chunk_id id = id_of(BAD);
    struct store_read r;
    struct store_fault fault;
    uint8_t page[BLOCK_SIZE];
    begin();
    CU_ASSERT_EQUAL(get(BAD, 0, BLOCK_SIZE, page, &r, &fault), -ERR_CORRUPT);
    CU_ASSERT_TRUE(fault.header);
    CU_ASSERT_EQUAL(flags_of(BAD), STORE_ENTRY_DAMAGED);
    CU_ASSERT_EQUAL(store_put_away(f.store, &id), 0);
    CU_ASSERT_EQUAL(put_sync(BAD, 0, "new", 3, 2), 0);
    expect_others();
    disk_repair();
}

/* The only copy: it is lost, and that is all. */
static void given_up(void)
{
    struct chunk_id id = id_of(BAD);
    bool given_up = false;
    begin();
    CU_ASSERT_EQUAL(store_give_up(f.store, &id, &given_up), 0);
    CU_ASSERT_TRUE(given_up);
    CU_ASSERT_EQUAL(flags_of(BAD), STORE_ENTRY_LOST);
    expect_others();
    disk_repair();
}

/* D8: inodes share sectors. What a scan does not find was never there, and then a copy of zeros
 * could replace the good ones. */
static void neighbour_is_not_forgotten(void)
{
    struct chunk_id id = id_of(BAD);
    char path[400];
    bool given_up = false;
    for (int round = 0; round < 2; round++) {
        begin();
        file_of(BAD + 1, path);
        CU_ASSERT_TRUE_FATAL(disk_lose_inode(path));
        int status =
            round == 0 ? store_delete(f.store, &id, true) : store_give_up(f.store, &id, &given_up);
        CU_ASSERT_EQUAL(status, 0);
        reopen_scanned();
        CU_ASSERT_EQUAL(flags_of(BAD) == 0xff, round == 0);
        CU_ASSERT_TRUE(flags_of(BAD) & STORE_ENTRY_LOST);
        CU_ASSERT_TRUE(flags_of(BAD + 1) != 0xff && flags_of(BAD + 1) & STORE_ENTRY_DAMAGED);
        disk_repair();
        fixture_teardown();
        fixture_setup();
    }
}

static void *delete_it(void *id)
{
    return store_delete(f.store, id, true) == 0 ? id : NULL;
}

/* The second one finds the mark that the first one has left. */
static void two_at_once(void)
{
    struct chunk_id ids[] = {id_of(BAD), id_of(BAD + 1)};
    pthread_t threads[2];
    void *result;
    char path[400];
    begin();
    file_of(BAD + 1, path);
    CU_ASSERT_TRUE_FATAL(disk_lose_inode(path));
    for (int i = 0; i < 2; i++)
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, delete_it, &ids[i]), 0);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(pthread_join(threads[i], &result), 0);
        CU_ASSERT_PTR_NOT_NULL(result);
    }
    reopen_scanned();
    CU_ASSERT_TRUE(flags_of(BAD) == 0xff && flags_of(BAD + 1) == 0xff);
    disk_repair();
}

/* A move that cannot end would take the target out; this one does not begin. */
static void full_disk(void)
{
    struct chunk_id id = id_of(BAD);
    begin();
    disk_fill();
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(store_failed(f.store, NULL), 0);
    expect_others();
    disk_repair();
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), 0);
}

/* A start that looks at every file is not ended by it. */
static void found_at_a_start(void)
{
    begin();
    reopen_scanned();
    CU_ASSERT_TRUE(flags_of(BAD) & STORE_ENTRY_DAMAGED);
    expect_others();
    disk_repair();
}

/* As a kill leaves it that comes after `moved` of the others; none: before their directory is made.
 */
static void leave_half_moved(uint64_t moved)
{
    char dir[400], aside[408], from[500], to[400];
    (void)snprintf(dir, sizeof dir, "%s/2-03ff", f.path);
    (void)snprintf(aside, sizeof aside, "%s~", dir);
    CU_ASSERT_EQUAL_FATAL(rename(dir, aside), 0);
    if (moved > 0)
        CU_ASSERT_EQUAL_FATAL(mkdir(dir, 0700), 0);
    for (uint64_t i = 1; moved > 0; i++)
        if (i != BAD) {
            file_of(i, to);
            (void)snprintf(from, sizeof from, "%s%s", aside, to + strlen(dir));
            CU_ASSERT_EQUAL_FATAL(rename(from, to), 0);
            moved--;
        }
}

static void killed_after(uint64_t moved)
{
    struct chunk_id id = id_of(BAD);
    begin();
    CU_ASSERT_EQUAL(store_close(f.store), 0);
    leave_half_moved(moved);
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    expect_others();
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), 0);
    CU_ASSERT_EQUAL(put_sync(BAD, 0, "new", 3, 2), 0);
    expect_others();
    disk_repair();
}

static void killed_before_they_move(void)
{
    killed_after(0);
}

static void killed_while_they_move(void)
{
    killed_after(CHUNKS / 2);
}

static void killed_when_they_have_moved(void)
{
    killed_after(CHUNKS - 1);
}

/* A bad block of trash/ is not one of the chunks: they stay where they are, deletes go on, and what
 * must be kept is not deleted. */
static void bad_trash(void)
{
    struct chunk_id id = id_of(BAD), damaged = id_of(BAD + 1);
    struct store_entry e;
    struct stat before, after;
    char dir[400];
    bool given_up = false;
    make_chunks();
    file_of(BAD, dir);
    *strrchr(dir, '/') = '\0';
    CU_ASSERT_EQUAL_FATAL(stat(dir, &before), 0);
    damage(BAD + 1, 20, 1);
    disk_make_immutable("/trash/");
    for (int round = 0; round < 3; round++) {
        CU_ASSERT_EQUAL(store_put_away(f.store, &id), -ERR_NO_SPACE);
        CU_ASSERT(stat(dir, &after) == 0 && after.st_ino == before.st_ino); /* nothing has moved */
        CU_ASSERT_NOT_EQUAL(flags_of(BAD), 0xff);
        CU_ASSERT_EQUAL(store_give_up(f.store, &damaged, &given_up), -ERR_NO_SPACE);
        CU_ASSERT_TRUE(flags_of(BAD + 1) & STORE_ENTRY_DAMAGED);
        round == 0 ? reopen_clean() : reopen_scanned();
    }
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), 0);
    CU_ASSERT_EQUAL(store_stat(f.store, &id, &e), -ERR_LOST_CHUNK);
    CU_ASSERT_EQUAL(put_sync(BAD, 0, "new", 3, 2), 0);
    CU_ASSERT_EQUAL(store_failed(f.store, NULL), 0);
    disk_repair();
    CU_ASSERT_EQUAL(store_give_up(f.store, &damaged, &given_up), 0);
    CU_ASSERT_TRUE(given_up);
}

/* The directory with the bad inode finds no place there either. */
static void bad_trash_and_inode(void)
{
    struct chunk_id id = id_of(BAD);
    begin();
    disk_make_immutable("/trash/");
    CU_ASSERT_EQUAL(store_delete(f.store, &id, true), 0);
    CU_ASSERT_EQUAL(flags_of(BAD), 0xff);
    expect_others();
    reopen_scanned();
    CU_ASSERT_EQUAL(flags_of(BAD), 0xff);
    expect_others();
    disk_repair();
}

/* The passing error hides at first that trash/ is to blame. */
static void bad_trash_and_passing_error(void)
{
    struct chunk_id id = id_of(BAD);
    char path[400];
    begin_while_open(path);
    disk_make_immutable("/trash/");
    disk_find_inodes_after(2);
    CU_ASSERT_EQUAL(store_put_away(f.store, &id), -ERR_NO_SPACE);
    CU_ASSERT_EQUAL(store_failed(f.store, NULL), 0);
    expect_others();
    disk_repair();
}

/* Half moved as an earlier version left it, which then never started again; and with a file in a
 * wrong directory. */
static void bad_trash_at_a_start(void)
{
    struct store_cursor cursor = {.started = false};
    struct store_entry e;
    uint32_t count = 1;
    char dir[400], right[400], wrong[500];
    begin();
    CU_ASSERT_EQUAL(store_close(f.store), 0);
    leave_half_moved(CHUNKS / 2);
    disk_make_immutable("/trash/");
    CU_ASSERT_EQUAL_FATAL(open_again(), 0);
    expect_others();
    file_of(1, right);
    (void)snprintf(dir, sizeof dir, "%s/2-0400", f.path);
    (void)snprintf(wrong, sizeof wrong, "%s%s", dir, strrchr(right, '/'));
    CU_ASSERT(mkdir(dir, 0700) == 0 && link(right, wrong) == 0);
    reopen_scanned();
    expect_others();
    CU_ASSERT_EQUAL(store_list(f.store, COPIES, SHARD + 1, &cursor, &e, 1, &count), 0);
    CU_ASSERT_EQUAL(count, 0);
    disk_repair();
}

#define TESTS(T)                     \
    T(deleted)                       \
    T(deleted_after_a_passing_error) \
    T(made_anew)                     \
    T(given_up)                      \
    T(neighbour_is_not_forgotten)    \
    T(two_at_once)                   \
    T(full_disk)                     \
    T(found_at_a_start)              \
    T(killed_before_they_move)       \
    T(killed_while_they_move)        \
    T(killed_when_they_have_moved)   \
    T(bad_trash)                     \
    T(bad_trash_and_inode)           \
    T(bad_trash_and_passing_error)   \
    T(bad_trash_at_a_start)
CU_TestInfo store_name_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
