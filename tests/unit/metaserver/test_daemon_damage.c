/* A disk that silently gives back zeros for a part of the database: nobody is told a thing that is
 * not so, and nothing is lost. */
#include <stdio.h>

#include "tests/unit/metaserver/daemon_fixture.h"
#include "tests/unit/metaserver/fs/spoil.h"

enum { WITHIN_MS = 30000, FILES = 400 };
#define FOUND_AT_START "has changed since the last shutdown"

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

static unsigned spoil(enum table table)
{
    return spoil_table(ALONE_DATA "/database/data.mdb", table, 5);
}

/* R31: the page is damaged behind the back of a process that trusts it. A checkpoint of it would be
 * the end of what is there: the process starts again instead, and has everything. */
static void damage_makes_no_checkpoint(void)
{
    struct msg_status_r status;
    alone_start();
    make_files("a");
    CU_ASSERT_EQUAL(alone_end(SIGKILL, WITHIN_MS), PROCESS_SIGNALED + SIGKILL);
    CU_ASSERT(spoil(TABLE_INODES) > 3);
    alone_start();
    CU_ASSERT_EQUAL(status_get(&status), 0);
    (void)ask(MSG_meta_checkpoint, &(struct bytes){0});
    CU_ASSERT_EQUAL_FATAL(count_files(), FILES);
    CU_ASSERT_EQUAL(alone_count_said("restarting, which"), 1);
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
    alone_start();
    CU_ASSERT_EQUAL(count_files(), FILES);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
    CU_ASSERT_EQUAL(alone_count_said(FOUND_AT_START), 0);
    CU_ASSERT(spoil(TABLE_INODES) > 3);
    alone_start();
    CU_ASSERT_EQUAL(count_files(), FILES);
    CU_ASSERT_EQUAL(alone_count_said(FOUND_AT_START), 1);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

CU_TestInfo daemon_damage_tests[] = {{"damage_makes_no_checkpoint", damage_makes_no_checkpoint},
                                     {"damage_shows_at_the_start", damage_shows_at_the_start},
                                     CU_TEST_INFO_NULL};
