/* P11: a mount keeps its writes until they are durable, and sends them again after a power cut or a
 * lost session. No call fails, and reads show each byte meanwhile. test_data_conflicts.c has the
 * exceptions. */
#include <stdio.h>

#include "client/core/queue.h"
#include "client/core/table.h"
#include "client/file/resend.h"
#include "tests/unit/client/view.h"

constexpr unsigned MOMENT_MS = 300; /* enough for all that can happen without a timeout */

/* ---- kinds of writes ---- */

static void write_new_file(void)
{
    view_create();
    view_write(0, 9000);
}

static void write_append(void)
{
    view_create_with(5000);
    view_write(5000, 4000);
}

static void write_over(void)
{
    view_create_with(20000);
    view_write(3000, 9000);
}

static void write_into_new_chunk(void)
{
    view_create_with(5000);
    view_write(5000, VIEW_BORDER);
}

static void write_with_holes(void)
{
    view_create_with(5000);
    view_write(14000, 100);
    view_write(VIEW_BORDER + 9000, 100);
}

/* The chunk still has the truncated bytes. */
static void write_beyond_a_truncate(void)
{
    view_create_with(20000);
    view_truncate(5000);
    view_write(15000, 100);
}

static void (*const writers[])(void) = {
    write_new_file,       write_append,     write_over,
    write_into_new_chunk, write_with_holes, write_beyond_a_truncate,
};

/* ---- faults ---- */

static void hear_table(void)
{
    client_heard_table(df.client, df.cluster->table.version);
    AWAIT(df.client->table.version == df.cluster->table.version);
}

/* The mount learns of it from its next request. */
static void cut_power_unnoticed(void)
{
    fake_cluster_blackout(df.cluster, FAKE_LOSES_ALL);
}

static void cut_power(void)
{
    cut_power_unnoticed();
    hear_table();
}

static void cut_power_and_headers(void)
{
    fake_cluster_blackout(df.cluster, FAKE_LOSES_HEADERS);
}

static void lose_session_unnoticed(void)
{
    uint64_t count = df.client->counters.sessions_lost;
    fake_cluster_end_session(df.cluster);
    AWAIT(df.client->counters.sessions_lost > count);
}

static void lose_both(void)
{
    cut_power_and_headers();
    view_lose_session();
}

static void (*const faults[])(void) = {
    cut_power_unnoticed, cut_power, cut_power_and_headers, lose_session_unnoticed, lose_both,
};

/* ---- a fault at each stage ---- */

static void begin_fsync(void)
{
    data_begin();
    client_fsync(view.handle, data_on_done, nullptr);
}

static void end_delays(void)
{
    struct fake_cluster *k = df.cluster;
    k->hold = k->defers_syncs = k->refuses_claims = false;
    k->commit_fails = k->setattr_fails = 0;
}

static void try_each_fault(void (*reach_stage)(void))
{
    for (size_t fault = 0; fault < sizeof faults / sizeof faults[0]; fault++) {
        for (size_t writer = 0; writer < sizeof writers / sizeof writers[0]; writer++) {
            unsigned failures = CU_get_number_of_failures();
            writers[writer]();
            reach_stage();
            faults[fault]();
            df.cluster->defers_syncs = false; /* a read may wait for the zeros of a resend */
            view_expect_readable();
            end_delays();
            if (df.cluster->commit_request)
                fake_cluster_send_commit(df.cluster);
            view_expect_saved();
            if (CU_get_number_of_failures() == failures)
                continue;
            printf("# fault %zu, writer %zu\n", fault, writer);
            return;
        }
    }
}

static void stay_buffered(void)
{
    CU_ASSERT(view.handle->file->data->piece_count > 0);
}

static void stay_in_flight(void)
{
    df.cluster->hold = true;
    data_send();
    AWAIT(df.cluster->bytes_held == view.handle->file->data->flying_bytes);
}

static void stay_in_sync(void)
{
    data_drain();
    df.cluster->defers_syncs = true;
    begin_fsync();
    data_sleep_ms(20);
    CU_ASSERT_EQUAL(df.pending, 1);
}

/* The first writes are synced by then, so the fault needs later ones. */
static void write_during_commit(void)
{
    begin_fsync();
    AWAIT(flush_is_at_leader(view.handle->file->data));
    data_sleep_ms(20);
    view_write(1000, 100);
    view_write(view.size, 5000);
    data_drain();
}

static void stay_before_commit(void)
{
    df.cluster->commit_fails = -ERR_BUSY;
    write_during_commit();
}

static void stay_without_commit_reply(void)
{
    df.cluster->holds_commit = true;
    write_during_commit();
    CU_ASSERT_PTR_NOT_NULL(df.cluster->commit_request);
}

/* The newer writes lie inside a kept one, across its start, and across its end. */
static void cover_kept_writes(void)
{
    view_write(2000, 6000);
    data_drain();
    view_write(4000, 100);
    view_write(1900, 200);
    view_write(7900, 200);
}

static void buffered_writes_survive(void)
{
    try_each_fault(stay_buffered);
}

static void writes_in_flight_survive(void)
{
    try_each_fault(stay_in_flight);
}

static void acknowledged_writes_survive(void)
{
    try_each_fault(data_drain);
}

static void writes_survive_during_a_sync(void)
{
    try_each_fault(stay_in_sync);
}

static void writes_survive_during_a_commit(void)
{
    try_each_fault(stay_before_commit);
}

static void writes_survive_a_missed_commit_reply(void)
{
    try_each_fault(stay_without_commit_reply);
}

static void newer_writes_win_over_kept_ones(void)
{
    try_each_fault(cover_kept_writes);
}

/* ---- a second fault during the resend ---- */

static void delay_grant(void)
{
    df.cluster->refuses_claims = true;
}

static void delay_renewal(void)
{
    df.cluster->setattr_fails = -ERR_BUSY;
}

static void delay_writes(void)
{
    df.cluster->hold = true;
}

static void delay_commit(void)
{
    df.cluster->commit_fails = -ERR_BUSY;
}

static void try_second_faults(void (*first)(void), void (*second)(void))
{
    static void (*const delays[])(void) = {delay_grant, delay_renewal, delay_writes, delay_commit};
    for (size_t delay = 0; delay < sizeof delays / sizeof delays[0]; delay++) {
        for (size_t writer = 0; writer < sizeof writers / sizeof writers[0]; writer++) {
            unsigned failures = CU_get_number_of_failures();
            writers[writer]();
            data_drain();
            delays[delay]();
            first();
            begin_fsync();
            data_sleep_ms(MOMENT_MS);
            second();
            end_delays();
            view_expect_readable();
            view_expect_saved();
            if (CU_get_number_of_failures() == failures)
                continue;
            printf("# delay %zu, writer %zu\n", delay, writer);
            return;
        }
    }
}

static void two_power_cuts(void)
{
    try_second_faults(cut_power, cut_power_and_headers);
}

static void two_lost_sessions(void)
{
    try_second_faults(view_lose_session, view_lose_session);
}

static void power_cut_after_a_lost_session(void)
{
    try_second_faults(view_lose_session, cut_power);
}

static void lost_session_after_a_power_cut(void)
{
    try_second_faults(cut_power, view_lose_session);
}

/* ---- calls that meet a resend ---- */

static void resend_needs_no_call(void)
{
    write_into_new_chunk();
    data_drain();
    cut_power();
    data_sleep_ms(MOMENT_MS);
    view_expect_on_disks();
    view_write(0, 100);
    view_lose_session();
    data_sleep_ms(MOMENT_MS);
    view_expect_on_disks();
    view_expect_saved();
}

/* D36: the other host finds all of the file. */
static void recall_waits_for_the_resend(void)
{
    write_into_new_chunk();
    data_drain();
    cut_power_unnoticed();
    df.cluster->recalled = view.inode;
    AWAIT(df.cluster->claimed == DELEG_MODE_NONE);
    view_expect_on_disks();
    view_expect_saved();
}

/* The kept bytes must not come back beyond the new end. */
static void truncate_follows_the_resend(void)
{
    write_append();
    data_drain();
    cut_power_unnoticed();
    CU_ASSERT_EQUAL(data_truncate(VIEW_START + 6000), -ERR_ASK_AGAIN);
    df.worst = 0;
    view_truncate(6000);
    view_write(12000, 100);
    data_drain();
    cut_power();
    view_expect_saved();
}

/* P6 */
static void truncate_outwaits_no_resend(void)
{
    write_append();
    data_drain();
    delay_renewal();
    cut_power();
    uint64_t begun_ms = loop_now_ms();
    CU_ASSERT_EQUAL(data_truncate(0), -ERR_TIMEOUT);
    CU_ASSERT(loop_now_ms() <= begun_ms + df.client->deadline_ms + COMMIT_MS);
    df.worst = 0;
    end_delays();
    view_expect_saved();
}

/* The chunkservers refuse the zeros of its gap before the leader has told the mount why. */
static void write_outlasts_its_refused_zeros(void)
{
    view_create_with(20000);
    view_truncate(5000);
    df.cluster->ended_session = df.client->session.id;
    data_begin();
    client_write(view.handle, VIEW_START + 15000, view_note_write(15000, 100), 0, 100, data_on_done,
                 nullptr);
    data_sleep_ms(MOMENT_MS);
    CU_ASSERT_EQUAL(df.pending, 1);
    lose_session_unnoticed();
    view_expect_saved();
}

/* D46: no buffer has them, so they are synced at once. */
static void zeros_survive_a_power_cut(void)
{
    view_create_with(20000);
    view_truncate(5000);
    view_truncate(15000);
    cut_power();
    view_expect_saved();
}

/* D9: the file is stranded when a write leaves a gap over truncated bytes. */
static void stranded_file_shows_no_old_bytes(void)
{
    view_create_with(20000);
    view_truncate(5000);
    view_write(0, 100);
    df.cluster->holds_commit = true;
    begin_fsync();
    AWAIT(df.cluster->commit_request != nullptr);
    view_write(1000, 100);
    data_drain();
    cut_power();
    CU_ASSERT(file_is_stranded(view.handle->file));
    view_write(15000, 100);
    view_expect_readable();
    fake_cluster_send_commit(df.cluster);
    view_expect_saved();
}

/* D36: the commit names what its sync has covered, although the chunks have grown since. */
static void commit_names_only_synced_bytes(void)
{
    write_append();
    data_drain();
    df.cluster->hold = true;
    unsigned syncs = df.cluster->syncs;
    begin_fsync();
    AWAIT(df.cluster->syncs > syncs);
    struct view synced = view;
    view_write(view.size, VIEW_BORDER);
    data_send();
    AWAIT(df.cluster->bytes_held == VIEW_BORDER);
    fake_cluster_answer_writes(df.cluster);
    data_drain();
    df.cluster->hold = false;
    CU_ASSERT(data_wait() == 0 && df.cluster->slots_unsynced == 0);
    struct view all = view;
    view = synced;
    view_expect_on_disks();
    view = all;
    cut_power();
    view_expect_saved();
}

/* ---- a close that has returned ---- */

static void close_early(void)
{
    df.client->behind =
        (struct client_write_behind){.from = 2, .next = 100, .end = 1000, .generation = 1};
    AWAIT(df.client->behind.has_room);
    view_create();
    view_write(0, VIEW_BORDER + 5000);
    data_drain();
    df.cluster->defers_syncs = true;
    CU_ASSERT_EQUAL(data_flush(), 0);
    CU_ASSERT_PTR_NOT_NULL_FATAL(view.handle->file->place);
}

static void expect_saved_behind(void)
{
    end_delays();
    AWAIT(!file_find(df.client, view.inode));
    view_expect_on_disks();
    data_begin();
    client_sync(df.client, data_on_done, nullptr);
    CU_ASSERT_EQUAL(data_wait(), 0);
    data_open(view.inode);
    view.handle = df.handle;
    view_expect_saved();
}

static void closed_file_survives_a_power_cut(void)
{
    close_early();
    client_release(view.handle);
    cut_power_and_headers();
    expect_saved_behind();
    CU_ASSERT_EQUAL(df.client->queue.losses, 0);
}

static void closed_file_survives_a_lost_session(void)
{
    close_early();
    client_release(view.handle);
    view_lose_session();
    expect_saved_behind();
}

static uint16_t never_take_back(struct client *, struct bytes *)
{
    CU_FAIL("the rename was taken back");
    return MSG_meta_rename;
}

/* D63: the requests of the resend pass the rename, which still waits for the commit. */
static void queued_rename_waits_for_the_resend(void)
{
    struct bytes body = {};
    close_early();
    CU_ASSERT_FATAL(flush_is_queued(view.handle->file));
    encode_meta_rename(&body, &(struct msg_meta_rename){.parent = ROOT_INODE,
                                                        .name = slice_str("a"),
                                                        .new_parent = ROOT_INODE,
                                                        .new_name = slice_str("b")});
    queue_add(df.client, MSG_meta_rename, &body, (struct kept_queued){});
    flush_hold_queue(view.handle->file, never_take_back);
    client_release(view.handle);
    delay_writes();
    cut_power();
    AWAIT(df.cluster->bytes_held > 0);
    data_sleep_ms(MOMENT_MS);
    CU_ASSERT_EQUAL(df.cluster->renames, 0);
    cut_power_and_headers();
    expect_saved_behind();
    CU_ASSERT_EQUAL(df.client->queue.losses, 0);
    CU_ASSERT(df.cluster->renames == 1 && df.cluster->renamed_size == VIEW_START + view.size);
}

#define TESTS(T)                            \
    T(buffered_writes_survive)              \
    T(writes_in_flight_survive)             \
    T(acknowledged_writes_survive)          \
    T(writes_survive_during_a_sync)         \
    T(writes_survive_during_a_commit)       \
    T(writes_survive_a_missed_commit_reply) \
    T(newer_writes_win_over_kept_ones)      \
    T(two_power_cuts)                       \
    T(two_lost_sessions)                    \
    T(power_cut_after_a_lost_session)       \
    T(lost_session_after_a_power_cut)       \
    T(resend_needs_no_call)                 \
    T(recall_waits_for_the_resend)          \
    T(truncate_follows_the_resend)          \
    T(truncate_outwaits_no_resend)          \
    T(write_outlasts_its_refused_zeros)     \
    T(zeros_survive_a_power_cut)            \
    T(stranded_file_shows_no_old_bytes)     \
    T(commit_names_only_synced_bytes)       \
    T(closed_file_survives_a_power_cut)     \
    T(closed_file_survives_a_lost_session)  \
    T(queued_rename_waits_for_the_resend)

CU_TestInfo tests_data_resend[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
