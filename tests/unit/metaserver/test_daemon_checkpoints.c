/* When a metaserver writes a checkpoint that nobody has asked for. */
#include <errno.h>
#include <stdio.h>

#include "tests/unit/metaserver/daemon_fixture.h"
#include "tests/world/files.h"

enum {
    EVERY_MS = 600000, /* the default of checkpoint_every */
    SOON_MS = 5000,
    WITHIN_MS = 30000,
};

/* The tests use the one without others. The three would only cost CPU. */
int daemon_checkpoint_setup(void)
{
    int status = daemons_setup();
    for (unsigned i = 0; i < METAS; i++)
        daemons_kill(i, SIGTERM);
    return status;
}

static unsigned count_written(void)
{
    return alone_count_said("checkpoint.done");
}

static void make_change(void)
{
    static unsigned count;
    char value[16];
    (void)snprintf(value, sizeof value, "%us", ++count);
    CU_ASSERT_EQUAL(daemons_set_policy("trash_keep", value), 0);
}

/* Runs a process with one change for this long. Returns how many checkpoints it has written. */
static unsigned run_for(unsigned ms)
{
    alone_start();
    make_change();
    pause_ms(ms);
    unsigned count = count_written();
    CU_ASSERT_EQUAL(alone_end(SIGKILL, WITHIN_MS), PROCESS_SIGNALED + SIGKILL);
    return count;
}

/* No process lives for a whole interval. A start alone causes no checkpoint, either. */
static void restarts_put_off_no_checkpoint(void)
{
    CU_ASSERT_EQUAL(run_for(EVERY_MS * 3 / 5), 0);
    CU_ASSERT_EQUAL(run_for(SOON_MS), 0);
    CU_ASSERT_EQUAL(run_for(EVERY_MS * 3 / 5), 1); /* the first of this directory */
    CU_ASSERT_EQUAL(run_for(EVERY_MS * 3 / 5), 0);
    CU_ASSERT_EQUAL(run_for(EVERY_MS * 2 / 5), 1);
}

/* The interval seems to begin in the future, so its age is unknown. */
static void a_clock_that_went_back_puts_off_none(void)
{
    struct host *host = process_host(process_self());
    (void)run_for(SOON_MS);
    host->wall_offset_us -= (int64_t)HOUR;
    CU_ASSERT_EQUAL(run_for(SOON_MS), 1);
    CU_ASSERT_EQUAL(run_for(SOON_MS), 0);
    host->wall_offset_us += (int64_t)HOUR;
}

/* A crash removes the mark. If the checkpoint causes it, the next process must serve for a while. A
 * power cut leaves the mark of another boot, and puts nothing off. */
static void a_crash_begins_a_new_interval(void)
{
    struct host *host = process_host(process_self());
    (void)run_for(SOON_MS);
    host->wall_offset_us += (int64_t)HOUR;
    files_remove(host, ALONE_DATA "/database.state");
    CU_ASSERT_EQUAL(run_for(SOON_MS), 0);
    files_write(host, ALONE_DATA "/database.state", slice_str("open boot=another\n"));
    CU_ASSERT_EQUAL(run_for(SOON_MS), 1);
    host->wall_offset_us -= (int64_t)HOUR;
}

/* Or health would call the checkpoint old from that change on. */
static void the_first_change_after_a_pause_gets_one(void)
{
    alone_start();
    make_change();
    pause_ms(SOON_MS);
    CU_ASSERT_EQUAL(ask(MSG_meta_checkpoint, &(struct bytes){0})->status, 0);
    unsigned before = count_written();
    pause_ms(EVERY_MS + SOON_MS);
    CU_ASSERT_EQUAL(count_written(), before);
    make_change();
    pause_ms(SOON_MS);
    CU_ASSERT_EQUAL(count_written(), before + 1);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

/* A checkpoint takes nearly all free space for two seconds, and then fails. */
static int fill_disk(void *arg, const struct disk_call *call)
{
    (void)arg;
    if (call->kind != DISK_WRITE || !strstr(call->path, "/checkpoints/"))
        return 0;
    uint64_t taken = disk_free_bytes(call->disk) - (8 << 20);
    call->disk->foreign_bytes += taken;
    world_sleep_us(2 * SECOND);
    call->disk->foreign_bytes -= taken;
    return ENOSPC;
}

/* R21: each attempt makes the metaserver refuse changes. Only new space ends a pause early. */
static void a_checkpoint_that_does_not_fit_waits(void)
{
    struct disk *disk = process_host(process_self())->system;
    disk->foreign_bytes = disk_free_bytes(disk) / 2;
    alone_start();
    make_change();
    pause_ms(SOON_MS);
    make_change();
    disk->fault = fill_disk;
    CU_ASSERT_NOT_EQUAL(ask(MSG_meta_checkpoint, &(struct bytes){0})->status, 0);
    pause_ms(50000); /* pauses of 5, 10 and 20 s, and a part of the next 40 s */
    CU_ASSERT_EQUAL(alone_count_said("checkpoint.failed"), 4);
    disk->fault = NULL;
    unsigned before = count_written();
    disk->foreign_bytes += disk_free_bytes(disk) - (8 << 20);
    pause_ms(2000);
    disk->foreign_bytes = 0;
    pause_ms(2000);
    CU_ASSERT_EQUAL(count_written(), before + 1);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

/* The kernel kills a process that runs out of memory. That leaves the mark, and a part of a file.
 */
static void a_kill_in_a_checkpoint_begins_a_new_interval(void)
{
    struct host *host = process_host(process_self());
    (void)run_for(SOON_MS);
    host->wall_offset_us += (int64_t)HOUR;
    files_write(host, ALONE_DATA "/checkpoints/checkpoint-999-1.tmp", slice_str("a part"));
    CU_ASSERT_EQUAL(run_for(SOON_MS), 0);
    CU_ASSERT_EQUAL(run_for(SOON_MS), 1);
    host->wall_offset_us -= (int64_t)HOUR;
}

static uint64_t ask_lag_ms(void)
{
    struct msg_meta_member_r said;
    struct answer *a = ask(MSG_meta_member, &(struct bytes){0});
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(meta_member_r, a, &said) == 0);
    return said.checkpoint_lag_ms;
}

/* Health judges by the lag. An idle time adds nothing to it, and a restart does not end it. */
static void the_lag_begins_with_a_change(void)
{
    enum { IDLE_MS = 60000 };
    alone_start();
    make_change();
    pause_ms(SOON_MS);
    CU_ASSERT_EQUAL(ask(MSG_meta_checkpoint, &(struct bytes){0})->status, 0);
    pause_ms(IDLE_MS);
    make_change();
    pause_ms(SOON_MS);
    uint64_t lag_ms = ask_lag_ms();
    CU_ASSERT(lag_ms >= SOON_MS / 2 && lag_ms < IDLE_MS);
    CU_ASSERT_EQUAL(alone_end(SIGKILL, WITHIN_MS), PROCESS_SIGNALED + SIGKILL);
    alone_start();
    CU_ASSERT(ask_lag_ms() >= lag_ms);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

static void damage_first_block(void *arg, const char *path)
{
    files_overwrite(arg, path, 100, slice_str("damage"));
}

/* Runs a process that must answer, and write so many checkpoints unasked. */
static void expect_service(unsigned checkpoint_count)
{
    struct msg_status_r status;
    alone_start();
    CU_ASSERT_EQUAL(status_get(&status), 0);
    pause_ms(SOON_MS);
    CU_ASSERT_EQUAL(count_written(), checkpoint_count);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
}

/* No other metaserver could refill this one. The first round damages the checkpoint that it has
 * loaded, and the second the one that it has written. The last start rebuilds from a new one. */
static void a_good_database_needs_no_checkpoint(void)
{
    struct host *host = process_host(process_self());
    (void)run_for(SOON_MS);
    CU_ASSERT_EQUAL_FATAL(alone_recover(WITHIN_MS), 0); /* the log now begins at a checkpoint */
    expect_service(0);
    for (unsigned round = 0; round < 2; round++) {
        files_walk(host, ALONE_DATA "/checkpoints", damage_first_block, host);
        expect_service(1);
    }
    files_remove(host, ALONE_DATA "/database.state");
    expect_service(0);
}

CU_TestInfo daemon_checkpoint_tests[] = {
    {"restarts_put_off_no_checkpoint", restarts_put_off_no_checkpoint},
    {"a_clock_that_went_back_puts_off_none", a_clock_that_went_back_puts_off_none},
    {"a_crash_begins_a_new_interval", a_crash_begins_a_new_interval},
    {"the_first_change_after_a_pause_gets_one", the_first_change_after_a_pause_gets_one},
    {"a_checkpoint_that_does_not_fit_waits", a_checkpoint_that_does_not_fit_waits},
    {"a_kill_in_a_checkpoint_begins_a_new_interval", a_kill_in_a_checkpoint_begins_a_new_interval},
    {"the_lag_begins_with_a_change", the_lag_begins_with_a_change},
    {"a_good_database_needs_no_checkpoint", a_good_database_needs_no_checkpoint},
    CU_TEST_INFO_NULL};
