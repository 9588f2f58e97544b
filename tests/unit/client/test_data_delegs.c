/* A mount's delegation when its leader, its session or the order of messages is against it
 * (docs/internals/coherence.md, "Delegations"). */
#include <unistd.h>

#include "client/file/data.h"
#include "client/file/deleg_driver.h"
#include "tests/unit/client/data_fixture.h"
#include "client/file/file.h"

enum { WAIT_MS = 5, WAITS_MAX = 2000 };

static void write_one(void)
{
    data_be_mount();
    data_create("a");
    CU_ASSERT_EQUAL(data_write(0, 4096, 1), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT_EQUAL(df.cluster->claimed, DELEG_MODE_WRITE);
}

static int write_back(uint64_t seed)
{
    data_begin();
    client_write_back(df.handle, 0, data_pattern(4096, seed), 0, 4096, data_on_done, NULL);
    return data_wait();
}

static bool pass_barrier(void *arg, uint64_t inode)
{
    client_passed_barrier(arg, inode);
    return true;
}

/* L66: the kernel has held it for longer than the barrier has waited. */
static void a_late_write_back_fails(void)
{
    write_one();
    client_on_barrier(df.client, pass_barrier, df.client);
    df.cluster->recalled = client_handle_inode(df.handle);
    for (unsigned n = 0; df.cluster->claimed != DELEG_MODE_NONE && n < WAITS_MAX; n++)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT_EQUAL(write_back(2), -ERR_IO);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 1));
    CU_ASSERT_EQUAL(write_back(3), 0); /* of the page that was just read */
    client_release(df.handle);
}

/* The mark ends with the session. The earlier writes stay, and so does a page at the gate. */
static void a_waiting_page_of_a_marked_file_is_kept(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    struct file_data *fd = df.handle->file->data;
    fd->mark = (struct file_mark){.state = MARK_SET};
    fd->gate_closed = true;
    data_begin();
    client_write_back(df.handle, 0, data_pattern(4096, 3), 0, 4096, data_on_done, NULL);
    session_lost(df.client, df.client->session.id);
    CU_ASSERT_FALSE(mark_may_exist(df.handle->file));
    gate_open(fd);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT(data_read(0, 4096) == 0 && data_is_pattern(0, 4096, 3));
    client_release(df.handle);
}

/* The kernel does not repeat it, so the next fsync must report its loss. */
static void a_page_that_fails_at_the_gate_is_missed(void)
{
    write_one();
    struct file_data *fd = df.handle->file->data;
    fd->gate_closed = true;
    data_begin();
    client_write_back(df.handle, 0, data_pattern(4096, 2), 0, 4096, data_on_done, NULL);
    gate_fail(fd, -ERR_IO);
    gate_open(fd);
    CU_ASSERT_EQUAL(data_wait(), -ERR_IO);
    CU_ASSERT_EQUAL(data_fsync(), -ERR_IO);
    client_release(df.handle);
}

/* L39: a write that waits for the delegation of the next session. */
static void a_write_outlives_no_lock(void)
{
    write_one();
    session_lost(df.client, df.client->session.id);
    data_begin();
    client_write(df.handle, 0, data_pattern(4096, 2), 0, 4096, data_on_done, NULL);
    df.client->lock_losses++;
    CU_ASSERT_EQUAL(data_wait(), -ERR_ASK_AGAIN);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 1));
    client_release(df.handle);
}

/* L40: the session is replaced between two steps of a truncate, and of a hole. */
static void a_resize_outlives_no_delegation(void)
{
    const struct client_caller who = {0};
    write_one();
    CU_ASSERT_EQUAL(data_write(0, 16384, 1), 0);
    CU_ASSERT_EQUAL(data_truncate(12288), 0);
    unsigned changes = df.cluster->changes;
    CU_ASSERT(changes > 0);
    data_begin();
    client_truncate(df.handle, &who, 4096, data_on_attr, NULL);
    df.client->counters.sessions_lost++;
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    data_begin();
    client_fallocate(df.handle, &who, CLIENT_PUNCH_HOLE, 0, 4096, data_on_done, NULL);
    df.client->counters.sessions_lost++;
    CU_ASSERT_EQUAL(data_wait(), -ERR_ASK_AGAIN);
    CU_ASSERT_EQUAL(df.cluster->changes, changes);
    client_release(df.handle);
}

/* The kernel may not have heard of another mount's truncate. */
static void pages_end_with_the_file(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_truncate(100), 0);
    CU_ASSERT_EQUAL(write_back(2), 0);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(df.read_size == 100 && data_is_pattern(0, 100, 2));
    CU_ASSERT_EQUAL(data_truncate(0), 0);
    CU_ASSERT_EQUAL(write_back(3), 0);
    CU_ASSERT_FALSE(client_handle_dirty(df.handle));
    client_release(df.handle);
}

/* L3: it is about this turn, though the list of chunks is still on its way. */
static void a_recall_before_the_chunks_counts(void)
{
    write_one();
    unsigned waits = 0;
    df.cluster->recalled = client_handle_inode(df.handle);
    while (df.cluster->claimed != DELEG_MODE_NONE && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    df.cluster->recalls_early = true;
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 1));
    while (df.cluster->claimed != DELEG_MODE_NONE && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT(waits < WAITS_MAX && !df.cluster->recalls_early);
    client_release(df.handle);
}

/* Who has held the file since it was open here may open it again without asking, and knows its
 * chunks. When it was asked back meanwhile, the leader decides. */
static void opens_again_without_asking(void)
{
    write_one();
    uint64_t inode = client_handle_inode(df.handle);
    unsigned waits = 0;
    CU_ASSERT_EQUAL(data_read(0, 4096), 0); /* L76: a new connection costs one request */
    for (unsigned round = 0; round < 3; round++) {
        client_release(df.handle);
        uint64_t calls = df.client->counters.metadata_calls;
        data_open_for(inode, round == 0 ? OPEN_READ : OPEN_READ | OPEN_WRITE);
        CU_ASSERT_EQUAL(data_read(0, 4096), 0);
        CU_ASSERT(data_is_pattern(0, 4096, 1));
        CU_ASSERT_EQUAL(df.client->counters.metadata_calls, calls);
    }
    client_release(df.handle);
    df.cluster->recalled = inode;
    while (df.cluster->claimed != DELEG_MODE_NONE && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT_FALSE(df.cluster->is_open);
    uint64_t calls = df.client->counters.metadata_calls;
    data_open_for(inode, OPEN_READ);
    CU_ASSERT(df.client->counters.metadata_calls > calls);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 1));
    client_release(df.handle);
}

static void ask_size(unsigned deadline_ms)
{
    df.client->deadline_ms = deadline_ms;
    data_begin();
    client_await_size(df.client, client_handle_inode(df.handle), data_on_done, NULL);
}

/* The turn does not come within the time of the first call. */
static void each_call_has_its_own_time(void)
{
    write_one();
    unsigned waits = 0;
    df.cluster->recalled = client_handle_inode(df.handle);
    while (df.cluster->claimed != DELEG_MODE_NONE && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    df.cluster->refuses_claims = true;
    ask_size(700);
    while (df.cluster->refused == 0 && ++waits < WAITS_MAX) /* a claim has the time of its moment */
        data_sleep_ms(WAIT_MS);
    ask_size(20000);
    while (df.pending == 2 && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT(df.pending == 1 && df.status == -ERR_BUSY);
    df.cluster->refuses_claims = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    client_release(df.handle);
}

/* Another leader: the keep-alives say it of all files at once. */
static void a_new_number_gives_all_back(void)
{
    write_one();
    unsigned waits = 0, claims = df.cluster->claims;
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    df.cluster->renumbered++;
    while (df.cluster->told != 2 && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT(waits < WAITS_MAX);
    CU_ASSERT_EQUAL(df.cluster->claims, claims);
    CU_ASSERT_FALSE(client_handle_dirty(df.handle));
    CU_ASSERT_EQUAL(data_write(0, 4096, 3), 0);
    CU_ASSERT_EQUAL(df.cluster->claims, claims + 1);
    client_release(df.handle);
}

enum { FAR = 1 << 20 };

static struct {
    int status;
    size_t size;
} answers[2];

static void note_answer(void *arg, int status, const struct slice *pieces, unsigned count,
                        size_t size)
{
    (void)pieces, (void)count;
    answers[2 - df.pending].status = status;
    answers[2 - df.pending].size = size;
    data_on_done(arg, status);
}

static void note_status(void *arg, int status, const struct slice *pieces, unsigned count,
                        size_t size)
{
    (void)pieces, (void)count, (void)size;
    *(int *)arg = status;
}

static void note_size_status(void *arg, int status)
{
    *(int *)arg = status;
}

/* P6: the request for the delegation has more time than the read. So has the kernel's retry. */
static void a_waiting_read_ends_in_time(void)
{
    static int status;
    write_one();
    unsigned waits = 0;
    df.cluster->recalled = client_handle_inode(df.handle);
    while (df.cluster->claimed != DELEG_MODE_NONE && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    df.cluster->refuses_claims = true;
    ask_size(60000);
    while (df.cluster->refused == 0 && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    for (unsigned is_retry = 0; is_retry < 2; is_retry++) {
        df.client->deadline_ms = is_retry ? 60000 : 10;
        status = 1;
        client_read(df.handle, 0, is_retry ? 4096 : 16384, note_status, &status);
        while (status == 1 && ++waits < WAITS_MAX)
            data_sleep_ms(WAIT_MS);
        CU_ASSERT_EQUAL(status, -ERR_TIMEOUT);
    }
    status = 1;
    df.client->deadline_ms = 10;
    client_await_size(df.client, client_handle_inode(df.handle), note_size_status, &status);
    while (status == 1 && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT_EQUAL(status, -ERR_TIMEOUT); /* so does an open or a stat */
    df.cluster->refuses_claims = false;
    (void)data_wait();
    client_release(df.handle);
}

static void read_far_and_near(size_t near_size)
{
    client_read(df.handle, FAR, 4096, note_answer, NULL);
    client_read(df.handle, 0, near_size, note_answer, NULL);
}

/* The kernel would take the begin of the far read for the end of the file. */
static void the_end_is_told_first(void)
{
    write_one();
    data_begin();
    data_begin();
    read_far_and_near(8192);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT(answers[0].size == 4096 && answers[1].size == 0 && answers[1].status == 0);
    client_release(df.handle);
}

/* No wait is long enough for a reader that gets no processor. */
static void a_read_ahead_beyond_the_end_is_refused(void)
{
    write_one();
    CU_ASSERT_EQUAL(data_read(FAR, 2 * (size_t)sysconf(_SC_PAGESIZE)), -ERR_IO);
    CU_ASSERT_EQUAL(data_read(FAR, 4096), 0);
    client_release(df.handle);
}

static void read_again(void *arg, int status, const struct slice *pieces, unsigned count,
                       size_t size)
{
    unsigned *left = arg;
    (void)pieces, (void)count, (void)size;
    if (df.pending == 1 || --*left == 0) {
        data_on_done(NULL, status);
        return;
    }
    file_data_forget_read(df.handle->file);
    client_read(df.handle, 0, 4096, read_again, left);
}

/* Its page is locked: an invalidation or a truncate would wait for as long as others read. */
static void busy_readers_hold_up_no_empty_answer(void)
{
    unsigned left = 20000;
    write_one();
    data_begin();
    data_begin();
    client_read(df.handle, FAR, 4096, note_answer, NULL);
    client_read(df.handle, 0, 4096, read_again, &left);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT(left > 0);
    client_release(df.handle);
}

static void read_in_inval(void *arg, uint64_t inode, const struct deleg_range *ranges,
                          unsigned count)
{
    data_be_mount();
    read_far_and_near(4096);
    (void)ranges, (void)count;
    client_invalidated(arg, inode);
}

static void a_read_older_than_a_inval_tells_no_end(void)
{
    write_one();
    data_begin();
    data_begin();
    client_on_inval(df.client, read_in_inval, df.client);
    df.cluster->recalled = client_handle_inode(df.handle);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT(answers[0].status == -ERR_IO && answers[1].size == 4096);
    CU_ASSERT_EQUAL(data_read(FAR, 4096), 0);
    CU_ASSERT_EQUAL(df.read_size, 0);
    client_release(df.handle);
}

/* L35 */
static void a_read_older_than_a_lookup_tells_no_end(void)
{
    write_one();
    uint64_t inode = client_handle_inode(df.handle);
    unsigned waits = 0;
    df.cluster->recalled = inode;
    while (df.cluster->claimed != DELEG_MODE_NONE && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    data_begin();
    client_read(df.handle, 0, 4096, note_answer, NULL);
    client_attr_replaced(df.client, inode);
    df.cluster->files[inode].size = 300;
    df.cluster->files[inode].version++;
    CU_ASSERT_EQUAL(data_wait(), -ERR_IO);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    CU_ASSERT_EQUAL(df.read_size, 300);
    client_release(df.handle);
}

/* Q2: the recall waits for a write, and the write for credit and then for the end of the pause. */
static void a_vote_waits_for_no_write(void)
{
    write_one();
    struct client_file *f = df.handle->file;
    unsigned waits = 0;
    f->attr.quota = ROOT_INODE;
    df.cluster->credit_bytes = 4096;
    CU_ASSERT_EQUAL(data_write(4096, 4096, 2), 0);
    loop_timer_stop(&f->data->commit_timer); /* it comes too late for a pause */
    df.cluster->credit_bytes = 0;
    data_begin();
    client_write(df.handle, 8192, data_pattern(4096, 3), 0, 4096, data_on_done, NULL);
    df.cluster->recalled = f->inode;
    df.cluster->pause = (struct pause_word){1, PAUSE_PREPARE};
    while (df.cluster->vote.phase != PAUSE_PREPARE && df.pending == 1 && ++waits < WAITS_MAX)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT(waits < WAITS_MAX && df.pending == 1);
    CU_ASSERT_EQUAL(df.cluster->files[f->inode].size, 8192);
    df.cluster->pause = (struct pause_word){0};
    df.cluster->credit_bytes = 4096;
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_read(8192, 4096), 0);
    CU_ASSERT(data_is_pattern(0, 4096, 3));
    client_release(df.handle);
}

/* Q1: it still overwrites. */
static void a_prepared_mount_extends_no_file(void)
{
    write_one();
    df.cluster->pause = (struct pause_word){1, PAUSE_PREPARE};
    for (unsigned i = 0; i < WAITS_MAX && df.cluster->vote.phase != PAUSE_PREPARE; i++)
        data_sleep_ms(WAIT_MS);
    CU_ASSERT_EQUAL(data_write(0, 4096, 2), 0);
    data_begin();
    client_write(df.handle, 4096, data_pattern(1, 3), 0, 1, data_on_done, NULL);
    data_sleep_ms(500);
    CU_ASSERT_EQUAL(df.pending, 1);
    df.cluster->pause = (struct pause_word){0};
    CU_ASSERT_EQUAL(data_wait(), 0);
    client_release(df.handle);
}

/* D40: a flush may leave the file unclean while a write waits for credit. */
static void a_retry_checks_earlier_steps(void)
{
    write_one();
    struct client_file *f = df.handle->file;
    unsigned setattrs = df.cluster->setattrs;
    f->attr.quota = ROOT_INODE;
    df.cluster->credit_bytes = FAR;
    data_begin();
    client_write(df.handle, 8192, data_pattern(4096, 2), 0, 4096, data_on_done, NULL);
    CU_ASSERT_EQUAL(df.pending, 1);
    delegs_set_unclean(df.client, f->inode, true);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(df.cluster->setattrs, setattrs + 1);
    client_release(df.handle);
}

/* The next call may be smaller. */
static void a_refusal_fails_one_call(void)
{
    write_one();
    struct client_file *f = df.handle->file;
    f->attr.quota = ROOT_INODE;
    df.cluster->credit_bytes = FAR;
    data_begin();
    client_write(df.handle, 4096, data_pattern(8192, 2), 0, 8192, data_on_done, NULL);
    data_begin();
    client_write(df.handle, 4096, data_pattern(100, 3), 0, 100, data_on_done, NULL);
    gate_retry_all(df.client, f->inode, -ERR_QUOTA);
    CU_ASSERT(df.pending == 1 && df.status == -ERR_QUOTA);
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(file_size(f), 4196);
    client_release(df.handle);
}

/* Makes a file of 300 bytes whose tail is known. */
static void write_tail(void)
{
    CU_ASSERT_EQUAL(data_truncate(0), 0);
    CU_ASSERT_TRUE(data_write(0, 100, 1) == 0 && data_write(100, 200, 2) == 0 && data_fsync() == 0);
}

static void a_tail_is_read_here_once(void)
{
    write_one();
    write_tail();
    for (unsigned i = 0; i < 2; i++) {
        unsigned reads = df.cluster->reads;
        CU_ASSERT_EQUAL(data_read(0, 4096), 0);
        CU_ASSERT(df.read_size == 300 && data_is_pattern(0, 100, 1) &&
                  data_is_pattern(100, 200, 2));
        CU_ASSERT_EQUAL(df.cluster->reads, reads + i);
    }
    client_release(df.handle);
}

/* L50: after an overwrite, a truncate, a failed write, and another mount's write. */
static void a_tail_is_never_stale(void)
{
    write_one();
    write_tail();
    CU_ASSERT(data_write(0, 100, 3) == 0 && data_read(0, 4096) == 0 && data_is_pattern(0, 100, 3));
    write_tail();
    CU_ASSERT(data_truncate(100) == 0 && data_truncate(300) == 0);
    CU_ASSERT(data_read(0, 4096) == 0 && data_is_zero(100, 200));

    write_tail();
    uint64_t inode = client_handle_inode(df.handle);
    struct fake_target *head = fake_cluster_member(df.cluster, inode, 0, 0);
    head->fail_status = -ERR_NO_SPACE;
    head->fail_count = 1;
    CU_ASSERT(data_write(0, 300, 4) == 0 && data_fsync() == -ERR_NO_SPACE);
    CU_ASSERT(data_read(0, 4096) == 0 && data_is_pattern(0, 100, 1));

    write_tail();
    client_release(df.handle);
    delegs_recalled(df.client, inode);
    for (unsigned i = 0; i < WAITS_MAX && client_has_deleg(df.client, inode); i++)
        data_sleep_ms(WAIT_MS);
    fake_cluster_write(df.cluster, inode, 0, 300, 0);
    data_open(inode);
    CU_ASSERT(data_read(0, 4096) == 0 && data_is_zero(0, 300));
    client_release(df.handle);
}

/* P6: the delegation cannot be returned before the commit, and no leader takes that. */
static void wait_behind_commit(int commit_status, int call_status)
{
    write_one();
    CU_ASSERT_EQUAL(data_write(4096, 4096, 2), 0);
    df.cluster->commit_fails = commit_status;
    delegs_recall_all(df.client, true);
    data_sleep_ms(WAIT_MS);
    uint64_t deadline_ms = df.client->deadline_ms;
    df.client->deadline_ms = 2000;
    CU_ASSERT_EQUAL(data_write(0, 4096, 3), call_status);
    df.client->deadline_ms = deadline_ms;
    df.cluster->commit_fails = 0;
    CU_ASSERT_EQUAL(data_fsync(), 0);
    CU_ASSERT(data_read(4096, 4096) == 0 && data_is_pattern(0, 4096, 2));
    client_release(df.handle);
}

static void a_call_outwaits_no_endless_commit(void)
{
    wait_behind_commit(-ERR_UNAVAILABLE, -ERR_UNAVAILABLE);
}

static void a_call_outwaits_no_full_leader(void)
{
    wait_behind_commit(-ERR_NO_SPACE, -ERR_TIMEOUT);
}

static void on_reopened(void *arg, int status, const struct client_opened *opened)
{
    if (status == 0)
        df.handle = opened->handle;
    data_on_done(arg, status);
}

/* During a reconnect the leader refuses the report of a close, and the mount sends it again. */
static void an_open_overtakes_no_close(void)
{
    write_one();
    uint64_t inode = client_handle_inode(df.handle);
    client_release(df.handle);
    df.cluster->refuses_closes = true;
    df.cluster->recalled = inode;
    for (unsigned waits = 0; df.cluster->refused == 0 && waits < WAITS_MAX; waits++)
        data_sleep_ms(WAIT_MS);
    data_begin();
    client_open(df.client, &(struct client_caller){0}, inode, OPEN_READ, on_reopened, NULL);
    data_sleep_ms(200);
    CU_ASSERT_EQUAL(df.pending, 1);
    df.cluster->refuses_closes = false;
    CU_ASSERT_EQUAL(data_wait(), 0);
    CU_ASSERT_EQUAL(data_read(0, 4096), 0);
    client_release(df.handle);
}

#define TESTS(T)                               \
    T(a_tail_is_read_here_once)                \
    T(a_tail_is_never_stale)                   \
    T(a_retry_checks_earlier_steps)            \
    T(a_refusal_fails_one_call)                \
    T(a_prepared_mount_extends_no_file)        \
    T(a_vote_waits_for_no_write)               \
    T(busy_readers_hold_up_no_empty_answer)    \
    T(the_end_is_told_first)                   \
    T(a_read_ahead_beyond_the_end_is_refused)  \
    T(a_read_older_than_a_inval_tells_no_end)  \
    T(a_read_older_than_a_lookup_tells_no_end) \
    T(a_late_write_back_fails)                 \
    T(a_waiting_page_of_a_marked_file_is_kept) \
    T(a_write_outlives_no_lock)                \
    T(a_resize_outlives_no_delegation)         \
    T(pages_end_with_the_file)                 \
    T(a_recall_before_the_chunks_counts)       \
    T(opens_again_without_asking)              \
    T(an_open_overtakes_no_close)              \
    T(a_call_outwaits_no_endless_commit)       \
    T(a_call_outwaits_no_full_leader)          \
    T(a_waiting_read_ends_in_time)             \
    T(a_page_that_fails_at_the_gate_is_missed) \
    T(each_call_has_its_own_time)              \
    T(a_new_number_gives_all_back)

CU_TestInfo tests_data_delegs[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
