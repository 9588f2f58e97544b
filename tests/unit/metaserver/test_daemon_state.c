/* R28: a leader says what its state is, and a metaserver whose state is another one stops. */
#include <stdio.h>

#include "metaserver/fs/fs.h"
#include "metaserver/store/log_store.h"
#include "metaserver/raft/raft.h"
#include "tests/unit/metaserver/daemon_fixture.h"
#include "tests/world/files.h"
#include "tests/world/tcp.h"

enum { WITHIN_MS = 30000, FLOOD = 100 };

static struct client_session one;

static void make_many(unsigned count)
{
    static struct answer answers[FLOOD];
    while (count > 0) {
        uint64_t lowest = one.sequence + 1;
        for (unsigned i = 0; i < FLOOD; i++) {
            struct bytes body = {0};
            char name[24];
            struct wire_caller caller = caller_of(&one, true);
            caller.lowest_unanswered = lowest;
            (void)snprintf(name, sizeof name, "f%u-%u", (unsigned)one.id, (unsigned)one.sequence);
            ENCODE(meta_mknod, &body, .caller = caller, .parent = ROOT_INODE,
                   .name = slice_str(name), .mode = 0100644);
            answers[i] = (struct answer){.is_done = false};
            ask_async(MSG_meta_mknod, &body, &answers[i]);
        }
        for (unsigned i = 0; i < FLOOD; i++) {
            wait_answer(&answers[i]);
            CU_ASSERT_EQUAL(answers[i].status, 0);
            bytes_release(&answers[i].body);
        }
        count -= count < FLOOD ? count : FLOOD;
    }
}

struct told {
    struct msg_state_hash newest;
    unsigned count;
};

static int look_for_hash(void *arg, const struct log_entry *entry)
{
    struct told *t = arg;
    struct fs_command command;
    if (entry->kind == RAFT_ENTRY_COMMAND && fs_command_decode(entry->data, &command) == 0 &&
        command.code == MSG_state_hash && decode_state_hash(command.body, &t->newest) == 0)
        t->count++;
    return 0;
}

static struct log_store *open_log(struct log_range *ret_range)
{
    struct log_store_options options;
    struct log_store *log = NULL;
    struct err_text why = {""};
    log_store_options_defaults(&options);
    CU_ASSERT_EQUAL_FATAL(
        log_store_open(ALONE_DATA "/log", daemons_cluster(), 1, &options, &log, NULL, &why), 0);
    log_store_range(log, ret_range);
    return log;
}

/* What a leader with another state would have written. */
static void append_hash(const struct msg_state_hash *m)
{
    struct bytes body = {0}, envelope = {0};
    struct log_range range;
    struct log_vote vote;
    struct log_store *log = open_log(&range);
    log_store_vote(log, &vote);
    encode_state_hash(&body, m);
    fs_command_encode(&(struct fs_command){.code = MSG_state_hash, .body = bytes_slice(&body)},
                      &envelope);
    struct log_entry entry = {.index = range.last_index + 1,
                              .term = vote.term,
                              .kind = RAFT_ENTRY_COMMAND,
                              .data = bytes_slice(&envelope)};
    CU_ASSERT_EQUAL(log_store_append(log, entry.index, &entry, 1), 0);
    CU_ASSERT_EQUAL(log_store_sync(log), 0);
    log_store_close(log);
    bytes_release(&body);
    bytes_release(&envelope);
}

/* The leader's log holds the hash of each interval; the same again does no harm, another one ends
 * the process with a word why. */
static void hashes_are_told_and_compared(void)
{
    struct told told = {.count = 0};
    struct log_range range;
    alone_start();
    session_begin(&one);
    make_many(2 * FS_HASH_INTERVAL + 200);
    pause_ms(3000); /* thirty ticks */
    make_many(1);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);
    struct log_store *log = open_log(&range);
    CU_ASSERT_EQUAL(
        log_store_read(log, range.first_index, range.last_index, 0, look_for_hash, &told), 0);
    log_store_close(log);
    CU_ASSERT_TRUE(told.count >= 1 && told.count <= 3);
    CU_ASSERT_EQUAL_FATAL(told.newest.index, 2 * FS_HASH_INTERVAL);

    append_hash(&told.newest);
    alone_start();
    make_many(1);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, WITHIN_MS), 0);

    told.newest.hash ^= 1;
    append_hash(&told.newest);
    alone_start();
    CU_ASSERT_EQUAL(alone_end(0, WITHIN_MS / 3), PROCESS_SIGNALED + SIGABRT);
    CU_ASSERT(alone_count_said("meta.diverged") > 0);
    CU_ASSERT_EQUAL(alone_recover(WITHIN_MS), 1); /* nor does it begin a history */
}

/* What a bad page can do: from here on its hash is another one. The file must keep its inode, or
 * the metaserver would not trust it. */
static void change_state(unsigned which)
{
    enum { HASH_AT = 133 }; /* in the row M */
    struct host *own = process_host(process_self());
    struct kv *kv;
    struct kv_view *writer;
    struct slice value;
    struct bytes changed = {0};
    files_copy(daemons_host(which), DAEMON_DATA "/database", own, "/tmp/database");
    CU_ASSERT_EQUAL_FATAL(kv_lmdb_open("/tmp/database", 1ull << 30, &kv), 0);
    CU_ASSERT_EQUAL_FATAL(kv->ops->begin(kv, &writer), 0);
    CU_ASSERT_EQUAL_FATAL(kv->ops->get(writer, slice_of("M", 1), &value), 0);
    bytes_append(&changed, value.data, value.size);
    changed.data[HASH_AT] ^= 1;
    CU_ASSERT_EQUAL(kv->ops->put(kv, slice_of("M", 1), bytes_slice(&changed)), 0);
    CU_ASSERT_EQUAL(kv->ops->commit(kv), 0);
    kv->ops->destroy(kv);
    bytes_release(&changed);
    size_t size = (size_t)files_size(own, "/tmp/database/data.mdb");
    void *file = malloc(size);
    files_overwrite(daemons_host(which), DAEMON_DATA "/database/data.mdb", 0,
                    slice_of(file, files_read(own, "/tmp/database/data.mdb", 0, file, size)));
    free(file);
    files_remove(own, "/tmp/database");
}

static void make_leader(unsigned which)
{
    for (unsigned i = 0; i < 10 && daemons_leader() != which; i++) {
        struct bytes body = {0};
        ENCODE(meta_transfer, &body, .node = which + 1);
        (void)ask(MSG_meta_transfer, &body);
        pause_ms(1000);
    }
    CU_ASSERT_EQUAL_FATAL(daemons_leader(), which);
}

static void write_checkpoint_on(unsigned which)
{
    make_leader(which);
    CU_ASSERT_EQUAL(ask(MSG_meta_checkpoint, &(struct bytes){0})->status, 0);
}

/* A leader whose state is another one than that of both others takes nobody with it: it ends
 * itself, and is as they are when it has built its database anew. That holds although it has
 * written the wrong state into its newest checkpoint. */
static void odd_leader_ends_alone(void)
{
    session_begin(&one);
    make_many(100);
    unsigned odd = daemons_leader();
    write_checkpoint_on(odd);
    make_many(FS_HASH_INTERVAL); /* so the next checkpoint needs no comparison of its own */
    daemons_kill(odd, SIGKILL);
    change_state(odd);
    daemons_start(odd);
    daemons_wait_all_up();
    make_leader(odd);
    pause_ms(2000); /* it logs the last agreed hash again */
    write_checkpoint_on(odd);
    make_many(FS_HASH_INTERVAL + 100);
    CU_ASSERT_EQUAL(daemons_end(odd, WITHIN_MS), PROCESS_SIGNALED + SIGABRT);
    CU_ASSERT(daemons_has_said(odd, "meta.diverged") && daemons_has_said(odd, "checkpoint.bad"));
    make_many(100);
    daemons_start(odd);
    daemons_wait_all_up();
    make_many(2 * FS_HASH_INTERVAL);
    for (unsigned i = 0; i < METAS; i++)
        CU_ASSERT_EQUAL(daemons_end(i, 1000), PROCESS_RUNS);
}

/* The state becomes wrong long before the next multiple of FS_HASH_INTERVAL. One of the two
 * checkpoints must stay right. */
static void a_wrong_state_spares_one_checkpoint(void)
{
    session_begin(&one);
    unsigned odd = daemons_leader();
    write_checkpoint_on(odd);
    daemons_kill(odd, SIGKILL);
    change_state(odd);
    daemons_start(odd);
    daemons_wait_all_up();
    for (unsigned i = 0; i < 2 && daemons_end(odd, 0) == PROCESS_RUNS; i++) {
        make_leader(odd);
        make_many(1);
        (void)ask(MSG_meta_checkpoint, &(struct bytes){0});
    }
    make_many(FS_HASH_INTERVAL + 100);
    CU_ASSERT_EQUAL(daemons_end(odd, WITHIN_MS), PROCESS_SIGNALED + SIGABRT);
    CU_ASSERT(daemons_has_said(odd, "meta.diverged"));
    daemons_start(odd);
    make_many(FS_HASH_INTERVAL + 100);
    CU_ASSERT_EQUAL_FATAL(daemons_end(odd, 5000), PROCESS_RUNS);
    daemons_wait_all_up();
}

/* H8: a revert breaks the leader's connections, and its next entries may differ from those of the
 * followers. The changed state stands for such entries. No further change comes. */
static void a_leader_with_broken_connections_is_compared(void)
{
    unsigned odd = daemons_leader();
    daemons_kill(odd, SIGKILL);
    change_state(odd);
    daemons_start(odd);
    daemons_wait_all_up();
    make_leader(odd);
    CU_ASSERT_EQUAL(daemons_end(odd, 5000), PROCESS_RUNS);
    tcp_reset_all(daemons_host(odd));
    CU_ASSERT_EQUAL_FATAL(daemons_end(odd, 5000), PROCESS_SIGNALED + SIGABRT);
    CU_ASSERT(daemons_has_said(odd, "meta.diverged"));
    daemons_start(odd);
    daemons_wait_all_up();
}

/* R29: in the log each of these would end all metaservers. */
static void later_levels_are_refused(void)
{
    struct client_session user = {0};
    struct bytes body = {0};
    uint64_t inode;
    session_begin(&user);
    ENCODE(meta_mkdir, &body, .caller = caller_of(&user, true), .parent = ROOT_INODE,
           .name = slice_str("later"));
    put_u8(&body, 1);
    CU_ASSERT_EQUAL_FATAL(ask(MSG_meta_mkdir, &body)->status, -ERR_VERSION);
    ENCODE(level_raise, &body, .level = this_program.level_max + 1);
    CU_ASSERT_EQUAL_FATAL(ask(MSG_level_raise, &body)->status, -ERR_REFUSED);
    CU_ASSERT_EQUAL(file_create(&user, "later", &inode), 0);
}

CU_TestInfo daemon_state_tests[] = {
    {"later levels are refused", later_levels_are_refused},
    {"hashes_are_told_and_compared", hashes_are_told_and_compared},
    {"odd_leader_ends_alone", odd_leader_ends_alone},
    {"a_wrong_state_spares_one_checkpoint", a_wrong_state_spares_one_checkpoint},
    {"a_leader_with_broken_connections_is_compared", a_leader_with_broken_connections_is_compared},
    CU_TEST_INFO_NULL};
