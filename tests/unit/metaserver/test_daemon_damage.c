/* A disk that silently gives back zeros for a part of the database: nobody is told a thing that is
 * not so, and nothing is lost. */
#include <stdio.h>
#include <unistd.h>

#include "tests/unit/metaserver/daemon_fixture.h"
#include "tests/unit/metaserver/fs/spoil.h"

enum { WITHIN_MS = 30000, FILES = 400 };
#define FOUND_AT_START "is not what was written when"

static struct client_session one;
static uint64_t inodes[FILES];

static void make_files(const char *prefix)
{
    char name[32];
    session_begin(&one);
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "%s-%u", prefix, i);
        CU_ASSERT_EQUAL_FATAL(file_create(&one, name, &inodes[i]), 0);
        CU_ASSERT_EQUAL(file_release(&one, inodes[i]), 0);
    }
}

static unsigned count_files(void)
{
    unsigned count = 0;
    while (count < FILES && file_stat(inodes[count]) == 0)
        count++;
    return count;
}

static unsigned spoil(char table)
{
    char path[96];
    alone_path("database/data.mdb", path);
    return spoil_table(path, table, 5);
}

static unsigned count_lines(const char *text)
{
    char path[96], command[200];
    unsigned count = 0;
    alone_path("", path);
    path[strlen(path) - 1] = '\0';
    (void)snprintf(command, sizeof command, "grep -c '%s' %s.log", text, path);
    FILE *said = popen(command, "r");
    CU_ASSERT_FATAL(said != NULL);
    CU_ASSERT_EQUAL(fscanf(said, "%u", &count), 1);
    (void)pclose(said);
    return count;
}

/* R31: the page is damaged behind the back of a process that trusts it. A checkpoint of it would be
 * the end of what is there: the process starts again instead, and has everything. */
static void damage_makes_no_checkpoint(void)
{
    struct msg_status_r status;
    alone_start();
    make_files("a");
    CU_ASSERT_EQUAL(alone_end(SIGKILL, WITHIN_MS), 256 + SIGKILL);
    CU_ASSERT(spoil('i') > 3);
    alone_start();
    CU_ASSERT_EQUAL(status_get(&status), 0);
    (void)ask(MSG_meta_checkpoint, &(struct bytes){0});
    CU_ASSERT_EQUAL_FATAL(count_files(), FILES);
    CU_ASSERT_EQUAL(count_lines("starting again"), 1);
    CU_ASSERT_EQUAL(ask(MSG_meta_checkpoint, &(struct bytes){0})->status, 0);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

/* After a clean stop the database is believed, but not what the disk makes of it: without an
 * answer from it, a process finds out and builds it anew. */
static void damage_shows_at_the_start(void)
{
    alone_start();
    make_files("b");
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
    unsigned before = count_lines(FOUND_AT_START);
    alone_start();
    CU_ASSERT_EQUAL(count_files(), FILES);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
    CU_ASSERT_EQUAL(count_lines(FOUND_AT_START), before);
    CU_ASSERT(spoil('i') > 3);
    alone_start();
    CU_ASSERT_EQUAL(count_files(), FILES);
    CU_ASSERT_EQUAL(count_lines(FOUND_AT_START), before + 1);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

static void meet_fault(_Atomic uint32_t *fault, const char *text, unsigned within_ms)
{
    *fault = 1;
    (void)ask(MSG_meta_checkpoint, &(struct bytes){0});
    for (unsigned ms = 0; ms < within_ms && count_lines(text) == 0; ms += 200)
        pause_ms(200);
    CU_ASSERT_EQUAL_FATAL(count_lines(text), 1);
    CU_ASSERT_EQUAL(count_files(), FILES);
}

static struct faults *start_with_faults(void)
{
    char path[96];
    alone_path("", path);
    (void)snprintf(strrchr(path, '/'), sizeof ".f", ".f"); /* beside its directory */
    struct faults *its = faults_map(path);
    CU_ASSERT_EQUAL_FATAL(setenv("CAIRN_FAULTS", path, 1), 0);
    alone_start();
    CU_ASSERT_EQUAL(unsetenv("CAIRN_FAULTS"), 0);
    return its;
}

/* R31: LMDB does not return, on a damaged page. The process starts again all the same. */
static void crash_and_loop_are_damage(void)
{
    struct faults *its = start_with_faults();
    make_files("c");
    meet_fault(&its->worker_crashes, "has crashed", CALL_MS);
    meet_fault(&its->loop_spins, "does not end", 10 * WITHIN_MS); /* it needs 5 s of CPU */
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

/* R31: on a damaged page LMDB may overwrite the heap and return. The crash comes later. */
static void any_crash_distrusts_the_database(void)
{
    char mark[96];
    struct faults *its = start_with_faults();
    make_files("d");
    CU_ASSERT_EQUAL(alone_end(SIGKILL, WITHIN_MS), 256 + SIGKILL);
    alone_path("database.state", mark);
    CU_ASSERT_EQUAL(access(mark, F_OK), 0);
    its->sync_aborts = 1;
    (void)start_with_faults();
    CU_ASSERT_EQUAL(alone_end(0, WITHIN_MS), 256 + SIGABRT);
    CU_ASSERT_NOT_EQUAL(access(mark, F_OK), 0);
    alone_start();
    CU_ASSERT_EQUAL(count_files(), FILES);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

CU_TestInfo daemon_damage_tests[] = {
    {"damage_makes_no_checkpoint", damage_makes_no_checkpoint},
    {"damage_shows_at_the_start", damage_shows_at_the_start},
    {"crash_and_loop_are_damage", crash_and_loop_are_damage},
    {"any_crash_distrusts_the_database", any_crash_distrusts_the_database},
    CU_TEST_INFO_NULL};
