/* The Raft driver of a sole voter, on a real log: the limits of proposals hold also for those that
 * a callback makes, and the replay of a long log does not block the loop. */
#include <string.h>

#include "common/base/check.h"
#include "metaserver/driver/raft_driver.h"
#include "tests/unit/metaserver/store_fixture.h"

#include "common/base/banned.h"

enum { SEGMENT_BYTES = 64 << 10, REFUSALS = 3, REPLAYED = 5 * RAFT_DRIVER_APPLY_MAX };

static struct {
    struct loop *loop;
    struct log_store *log;
    struct raft_driver *driver;
    unsigned refused_count;
    struct loop_defer iteration;
    uint64_t applied, iteration_count, iteration_count_max; /* of entries */
} f;

static void on_iteration(void *arg)
{
    (void)arg;
    f.iteration_count = 0;
}

static int apply(void *arg, uint64_t first, uint64_t last)
{
    (void)arg;
    CU_ASSERT_EQUAL(first, f.applied + 1);
    f.applied = last;
    f.iteration_count += last - first + 1;
    f.iteration_count_max =
        f.iteration_count > f.iteration_count_max ? f.iteration_count : f.iteration_count_max;
    loop_defer_schedule(&f.iteration);
    return 0;
}

static void role_changed(void *arg, enum raft_role role, uint32_t leader, uint64_t term)
{
    (void)arg, (void)role, (void)leader, (void)term;
}

static void disk_failed(void *arg, int status)
{
    (void)arg, (void)status;
}

static int gather(void *arg, const struct log_entry *entry)
{
    const struct log_sink *sink = arg;
    sink->add(sink->arg, entry);
    return 0;
}

static void start(void)
{
    static const struct raft_driver_ops ops = {
        .apply = apply, .role_changed = role_changed, .disk_failed = disk_failed};
    static struct raft_options raft;
    static struct log_recovery recovery;
    static struct log_gather entries;
    struct raft_config config = {0};
    struct err_text why;
    raft_options_defaults(&raft);
    CHECK(raft_config_add(&config, FIXTURE_NODE, true, slice_str("127.0.0.1:1")) == 0);
    CHECK(log_reopen(&f.log, &recovery, SEGMENT_BYTES) == 0);
    struct log_sink sink = log_gather_sink(&entries);
    CHECK(recovery.last_index == 0 ||
          log_store_read(f.log, 1, recovery.last_index, 0, gather, &sink) == 0);
    f.loop = loop_create();
    f.applied = f.iteration_count = f.iteration_count_max = 0;
    loop_defer_init(&f.iteration, f.loop, on_iteration, NULL);
    struct raft_driver_options options = {.loop = f.loop,
                                          .self = FIXTURE_NODE,
                                          .address = "127.0.0.1:1",
                                          .config = &config,
                                          .raft = &raft,
                                          .log = f.log,
                                          .recovery = &recovery,
                                          .take_entries = &entries,
                                          .ops = &ops};
    CHECK(raft_driver_create(&options, &f.driver, &why) == 0);
}

static void stop(void)
{
    raft_driver_destroy(f.driver);
    log_store_close(f.log);
    f.log = NULL;
    loop_defer_cancel(&f.iteration);
    loop_destroy(f.loop);
}

static void propose(size_t size, raft_proposal_fn *done)
{
    struct buf *buf = buf_create(size);
    memset(buf->data, 0, size);
    raft_driver_propose(f.driver, buf, slice_of(buf->data, size), done, NULL);
}

static void on_applied(void *arg, int status, uint64_t index)
{
    (void)arg, (void)index;
    CU_ASSERT_EQUAL(status, 0);
    loop_stop(f.loop);
}

static void on_refused(void *arg, int status, uint64_t index)
{
    (void)arg, (void)index;
    CU_ASSERT_EQUAL(status, -ERR_LIMIT);
    if (++f.refused_count < REFUSALS)
        propose(SEGMENT_BYTES, on_refused);
    else
        propose(1, on_applied);
}

/* An entry that fits in no segment would end the process when the log is written. */
static void callbacks_meet_the_limits(void)
{
    start();
    propose(SEGMENT_BYTES, on_refused);
    loop_run(f.loop);
    CU_ASSERT_EQUAL(f.refused_count, REFUSALS);
    stop();
}

static void on_written(void *arg, int status, uint64_t index)
{
    (void)arg;
    if (status == 0 && index < REPLAYED)
        propose(1, on_written);
    else
        loop_stop(f.loop);
}

static void a_replay_leaves_the_loop_running(void)
{
    start();
    for (unsigned i = 0; i < 512; i++)
        propose(1, on_written);
    loop_run(f.loop);
    stop();
    start();
    propose(1, on_applied);
    loop_run(f.loop);
    /* The timer may fire in the iteration that has started the replay. */
    CU_ASSERT(f.applied > REPLAYED && f.iteration_count_max <= 2 * RAFT_DRIVER_APPLY_MAX);
    stop();
}

int main(int argc, char **argv)
{
    CU_TestInfo tests[] = {{"callbacks_meet_the_limits", callbacks_meet_the_limits},
                           {"a_replay_leaves_the_loop_running", a_replay_leaves_the_loop_running},
                           CU_TEST_INFO_NULL};
    CU_SuiteInfo suites[] = {
        {"metaserver/driver", NULL, NULL, fixture_setup, fixture_teardown, tests},
        CU_SUITE_INFO_NULL};
    return tap_run(suites, argc, argv);
}
