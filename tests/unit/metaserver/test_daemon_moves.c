/* Changes of numbers of copies as the leader carries them out: enough chunkservers, nobody who
 * writes, chunks given to those that have them, whoever leads (docs/internals/replicas.md). The
 * chunkservers only say what real ones would. */
#include "tests/unit/metaserver/daemon_fixture.h"
#include "metaserver/fs/fs.h"

#include <stdio.h>

enum { SHARDS = 8 };

enum { TASKS_MAX = 64, WAIT_MS = 40000 };

static struct client_session one, two;
static uint32_t targets[2];

/* What a chunkserver was given last, and says next. */
static struct copier {
    struct rec_copy_task tasks[TASKS_MAX + 1];
    struct rec_copy_result results[TASKS_MAX];
    unsigned count;
} copiers[2];
static bool is_idle;        /* they take tasks and do nothing */
static uint32_t task_error; /* how all end */
static uint64_t lost_file;  /* nobody has all its bytes */

static int enroll(const char *name, uint32_t *ret_target)
{
    struct bytes body = {0};
    struct msg_target_register_r r;
    ENCODE(target_register, &body, .uuid = {{(uint8_t)name[0]}}, .incarnation = 1,
           .name = slice_str(name), .address = slice_str("127.0.0.1:1"), .host = slice_str(name),
           .bytes_total = 1000);
    struct answer *answer = ask_as_chunkserver(MSG_target_register, &body);
    if (answer->status == 0 && DECODE(target_register_r, answer, &r) == 0)
        *ret_target = r.target;
    return answer->status;
}

static void take_tasks(struct copier *c, const struct answer *answer)
{
    struct msg_heartbeat_r r;
    CU_ASSERT_EQUAL_FATAL(DECODE(heartbeat_r, answer, &r), 0);
    struct slice cursor = r.copies.raw;
    CU_ASSERT_TRUE_FATAL(r.copies.count <= TASKS_MAX);
    for (c->count = 0; rec_copy_task_next(&cursor, &c->tasks[c->count]); c->count++)
        c->results[c->count] = (struct rec_copy_result){
            .task = c->tasks[c->count].task,
            .error = c->tasks[c->count].id.inode == lost_file ? ERR_LOST_CHUNK : task_error,
            .bytes = 5};
}

static void beat(void)
{
    for (unsigned i = 0; i < 2; i++) {
        struct bytes body = {0};
        struct copier *c = &copiers[i];
        ENCODE(heartbeat, &body, .target = targets[i], .incarnation = 1,
               .figures.bytes_total = 1000,
               .copied = {.count = is_idle ? 0 : c->count, .items = c->results});
        struct answer *answer = ask_as_chunkserver(MSG_heartbeat, &body);
        if (answer->status == 0)
            take_tasks(c, answer);
    }
}

static bool is_formed(unsigned tables)
{
    uint64_t end = loop_now_ms() + 10000;
    struct msg_status_r r = {.shards_full = 0};
    while (loop_now_ms() < end && r.shards_full != tables * SHARDS) {
        beat();
        CU_ASSERT_EQUAL(status_get(&r), 0);
        pause_ms(50);
    }
    return r.shards_full == tables * SHARDS;
}

static int set_copies(uint64_t inode, uint8_t copies)
{
    struct bytes body = {0};
    ENCODE(meta_set_copies, &body, .caller = caller_of(&two, true), .inode = inode,
           .copies = copies);
    return ask(MSG_meta_set_copies, &body)->status;
}

static uint8_t copies_of(uint64_t inode)
{
    return file_attr(&two, inode).layout;
}

static int start_job(uint64_t inode, uint8_t copies, bool recursive, uint32_t *ret_job)
{
    struct bytes body = {0};
    struct msg_job_start_r r;
    ENCODE(job_start, &body, .kind = JOB_COPIES, .inode = inode, .copies = copies,
           .recursive = recursive, .path = slice_str("/x"));
    struct answer *a = ask(MSG_job_start, &body);
    if (a->status == 0 && DECODE(job_start_r, a, &r) == 0)
        *ret_job = r.job;
    return a->status;
}

static int set_job(uint32_t job, enum job_action action)
{
    struct bytes body = {0};
    ENCODE(job_set, &body, .job = job, .action = (uint8_t)action);
    return ask(MSG_job_set, &body)->status;
}

/* *ret_reason: why some of it waits; 0 = nothing does. */
static struct rec_job_info job_now(uint32_t number, uint8_t *ret_reason)
{
    struct bytes body = {0};
    struct msg_job_list_r r;
    struct rec_job_info job, found = {.job = 0};
    struct rec_job_blocked row;
    struct answer *a = ask(MSG_job_list, &body);
    CU_ASSERT_TRUE_FATAL(a->status == 0 && DECODE(job_list_r, a, &r) == 0);
    struct slice jobs = r.jobs.raw, blocked = r.blocked.raw;
    while (rec_job_info_next(&jobs, &job))
        found = job.job == number ? job : found;
    for (*ret_reason = 0; rec_job_blocked_next(&blocked, &row);)
        *ret_reason = row.job == number ? row.reason : *ret_reason;
    return found;
}

static bool is_done(uint32_t job)
{
    uint8_t reason;
    for (uint64_t end = loop_now_ms() + WAIT_MS; loop_now_ms() < end; pause_ms(20)) {
        beat();
        if (job_now(job, &reason).state == JOB_DONE)
            return true;
    }
    return false;
}

static bool waits_for(uint32_t job, uint8_t reason)
{
    uint8_t now;
    for (uint64_t end = loop_now_ms() + WAIT_MS; loop_now_ms() < end; pause_ms(20)) {
        beat();
        (void)job_now(job, &now);
        if (now == reason)
            return true;
    }
    return false;
}

/* Until a target was given a chunk. */
static struct rec_copy_task task_given(void)
{
    for (uint64_t end = loop_now_ms() + WAIT_MS; loop_now_ms() < end; pause_ms(20)) {
        beat();
        for (unsigned i = 0; i < 2; i++)
            if (copiers[i].count > 0)
                return copiers[i].tasks[0];
    }
    return (struct rec_copy_task){.task = 0};
}

static int open_as(struct client_session *s, uint64_t inode, uint32_t flags)
{
    struct bytes body = {0};
    ENCODE(meta_open, &body, .caller = caller_of(s, false), .inode = inode, .flags = flags);
    return ask(MSG_meta_open, &body)->status;
}

static int commit_chunk(uint64_t inode)
{
    struct bytes body = {0};
    uint32_t generation = file_attr(&two, inode).chunk_generation;
    struct rec_chunk_slot slot = {.index = 0, .generation = generation};
    ENCODE(meta_commit, &body, .caller = caller_of(&one, true), .inode = inode, .size_min = 5,
           .mtime_ns = INT64_MIN, .added = {.count = 1, .items = &slot}, .generation = generation);
    return ask(MSG_meta_commit, &body)->status;
}

static void tell_sets(void)
{
    CU_ASSERT_EQUAL(session_alive(&one, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(session_alive(&two, true, NULL, 0, NULL), 0);
}

/* More copies than chunkservers are refused; the table of another number is formed when a client
 * asks for it; a file that a client may be writing to stays as it is. */
static void set(void)
{
    uint64_t file = 0;
    session_begin(&one);
    session_begin(&two);
    CU_ASSERT_EQUAL_FATAL(enroll("a", &targets[0]), 0);
    CU_ASSERT_EQUAL_FATAL(enroll("b", &targets[1]), 0);
    CU_ASSERT_TRUE(is_formed(1));
    CU_ASSERT_EQUAL(set_copies(ROOT_INODE, 3), -ERR_REFUSED);
    CU_ASSERT_EQUAL(set_copies(ROOT_INODE, 1), 0);
    CU_ASSERT_TRUE(is_formed(2));
    CU_ASSERT_EQUAL(file_create(&one, "empty", &file), 0);
    CU_ASSERT_EQUAL(set_copies(file, 2), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(file_release(&one, file), 0);
    CU_ASSERT_EQUAL(set_copies(file, 2), 0);
}

static int empty(uint64_t inode)
{
    struct bytes body = {0};
    ENCODE(meta_setattr, &body, .caller = caller_of(&one, true), .inode = inode,
           .valid = SETATTR_SIZE);
    return ask(MSG_meta_setattr, &body)->status;
}

/* The tests take their time. */
static void stay_alive(void)
{
    CU_ASSERT_EQUAL(session_alive(&one, false, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL(session_alive(&two, false, NULL, 0, NULL), 0);
}

static uint64_t make_file(const char *name)
{
    uint64_t file = 0;
    CU_ASSERT_EQUAL(file_create(&one, name, &file), 0);
    CU_ASSERT_EQUAL(commit_chunk(file), 0);
    CU_ASSERT_EQUAL(file_release(&one, file), 0);
    stay_alive();
    return file;
}

/* Readers do not disturb the copying; whoever may write does, before it and in the middle: then the
 * chunk is given up, and copied under another generation when the file is closed. */
static void move(void)
{
    uint64_t file = make_file("file");
    uint32_t job = 0, made = file_attr(&two, file).chunk_generation;
    uint8_t reason;
    CU_ASSERT_EQUAL(set_copies(file, 2), -ERR_NOT_EMPTY_STATE);
    CU_ASSERT_EQUAL(open_as(&one, file, OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(start_job(file, 2, false, &job), 0);
    CU_ASSERT_TRUE(waits_for(job, JOB_FILE_OPEN));
    CU_ASSERT_EQUAL(file_release(&one, file), 0);
    is_idle = true;
    CU_ASSERT_EQUAL(open_as(&one, file, OPEN_READ), 0);
    struct rec_copy_task first = task_given();
    CU_ASSERT_TRUE(first.id.inode == file && first.id.generation == made && first.layout == 1);
    CU_ASSERT_TRUE(first.new_layout == 2 && first.new_generation == made + FS_MOVE_STEP - 1 &&
                   first.length == 5);
    CU_ASSERT_EQUAL(open_as(&two, file, OPEN_WRITE), 0); /* has written, for all we know */
    CU_ASSERT_TRUE(waits_for(job, JOB_FILE_OPEN));
    CU_ASSERT_EQUAL(file_release(&two, file), 0);
    struct rec_copy_task again = task_given();
    CU_ASSERT_TRUE(again.task > first.task && again.new_generation > first.new_generation);
    CU_ASSERT_EQUAL(copies_of(file), 1);
    is_idle = false;
    CU_ASSERT_TRUE(is_done(job));
    CU_ASSERT_EQUAL(copies_of(file), 2);
    struct rec_job_info info = job_now(job, &reason);
    CU_ASSERT_TRUE(info.slots_done == 1 && info.chunks_done == 1 && info.bytes_done == 5);
    CU_ASSERT_EQUAL(file_release(&one, file), 0);
}

/* What fails is told, and tried again. */
static void failed_tasks(void)
{
    uint64_t file = make_file("full");
    uint32_t job = 0;
    task_error = ERR_NO_SPACE;
    CU_ASSERT_EQUAL(start_job(file, 2, false, &job), 0);
    CU_ASSERT_TRUE(waits_for(job, JOB_NO_ROOM));
    task_error = 0;
    CU_ASSERT_TRUE(is_done(job));
    CU_ASSERT_EQUAL(copies_of(file), 2);
}

/* D18: a file that nobody can copy holds up no job. It is told, and stays as it is. */
static void lost_files_are_left(void)
{
    uint64_t whole = make_file("whole");
    uint32_t job = 0;
    uint8_t reason;
    lost_file = make_file("lost");
    CU_ASSERT_EQUAL(start_job(ROOT_INODE, 2, true, &job), 0);
    CU_ASSERT_TRUE(waits_for(job, JOB_LOST));
    CU_ASSERT_TRUE(is_done(job));
    struct rec_job_info info = job_now(job, &reason);
    CU_ASSERT_EQUAL(info.lost, 1);
    CU_ASSERT_TRUE(copies_of(whole) == 2 && copies_of(lost_file) == 1);
    /* Two jobs meet at it: neither waits for the other. */
    uint32_t single = 0, both = 0;
    CU_ASSERT_EQUAL(start_job(lost_file, 2, false, &single), 0);
    CU_ASSERT_EQUAL(start_job(ROOT_INODE, 2, true, &both), 0);
    CU_ASSERT_TRUE(is_done(single) && is_done(both));
    CU_ASSERT_EQUAL(job_now(both, &reason).lost, 1);
    lost_file = 0; /* it was written anew */
    CU_ASSERT_EQUAL(start_job(ROOT_INODE, 2, true, &job), 0);
    CU_ASSERT_TRUE(is_done(job));
    CU_ASSERT_EQUAL(job_now(job, &reason).lost, 0);
    CU_ASSERT_EQUAL(start_job(ROOT_INODE, 1, true, &job), 0);
    CU_ASSERT_TRUE(is_done(job));
}

/* A job gives up `lost`, and still waits for `busy`, which one has open. */
static uint32_t give_up(uint64_t lost, uint64_t busy)
{
    uint32_t all = 0;
    stay_alive();
    lost_file = lost;
    CU_ASSERT_EQUAL(open_as(&one, busy, OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(start_job(ROOT_INODE, 2, true, &all), 0);
    for (unsigned i = 0; i < 150; i++) { /* all tries */
        beat();
        pause_ms(50);
    }
    stay_alive();
    return all;
}

static void end_all(uint32_t all, uint64_t busy)
{
    uint8_t reason;
    CU_ASSERT_EQUAL(job_now(all, &reason).state, JOB_RUNNING);
    CU_ASSERT_EQUAL(file_release(&one, busy), 0);
    CU_ASSERT_TRUE(is_done(all));
    CU_ASSERT_EQUAL(job_now(all, &reason).lost, 0);
    CU_ASSERT_EQUAL(start_job(ROOT_INODE, 1, true, &all), 0);
    CU_ASSERT_TRUE(is_done(all));
}

/* Restored, a file that was given up is tried again, though the job that gave it up still waits for
 * another one. */
static void restored_is_tried_again(void)
{
    uint64_t busy = make_file("busy"), restored = make_file("restored");
    uint32_t all = give_up(restored, busy), single = 0;
    uint8_t reason;
    stay_alive();
    lost_file = 0;
    CU_ASSERT_EQUAL(open_as(&one, restored, OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(empty(restored), 0);
    CU_ASSERT_EQUAL(commit_chunk(restored), 0);
    CU_ASSERT_EQUAL(file_release(&one, restored), 0);
    CU_ASSERT_EQUAL(start_job(restored, 2, false, &single), 0);
    CU_ASSERT_TRUE(is_done(single));
    CU_ASSERT_EQUAL(job_now(single, &reason).lost, 0);
    CU_ASSERT_EQUAL(copies_of(restored), 2);
    end_all(all, busy);
}

/* The same when its bytes came back with their server, and nobody wrote it; also while the job that
 * gave it up is paused. */
static void each_job_tries_for_itself(void)
{
    uint64_t busy = make_file("busy2"), back = make_file("back");
    uint32_t all = give_up(back, busy), single = 0;
    uint8_t reason;
    stay_alive();
    CU_ASSERT_EQUAL(set_job(all, JOB_PAUSE), 0);
    lost_file = 0;
    CU_ASSERT_EQUAL(start_job(back, 2, false, &single), 0);
    CU_ASSERT_TRUE(is_done(single));
    CU_ASSERT_EQUAL(job_now(single, &reason).lost, 0);
    CU_ASSERT_EQUAL(copies_of(back), 2);
    CU_ASSERT_EQUAL(set_job(all, JOB_RESUME), 0);
    end_all(all, busy);
}

/* Paused, nothing is given out; cancelled, the file is as it was. */
static void pause_and_cancel(void)
{
    uint64_t file = make_file("paused");
    uint32_t job = 0, other = 0;
    uint8_t reason;
    stay_alive();
    is_idle = true;
    CU_ASSERT_EQUAL(start_job(file, 2, false, &job), 0);
    CU_ASSERT_EQUAL(set_job(job, JOB_PAUSE), 0);
    for (unsigned i = 0; i < 20; i++) {
        beat();
        pause_ms(20);
    }
    CU_ASSERT_EQUAL(job_now(job, &reason).state, JOB_PAUSED);
    CU_ASSERT_EQUAL(copies_of(file), 1);
    CU_ASSERT_EQUAL(start_job(file, 1, false, &other), -ERR_REFUSED);
    CU_ASSERT_EQUAL(set_copies(file, 1), -ERR_REFUSED);
    CU_ASSERT_EQUAL(set_job(job, JOB_RESUME), 0);
    CU_ASSERT_NOT_EQUAL(task_given().task, 0);
    CU_ASSERT_EQUAL(set_job(job, JOB_CANCEL), 0);
    is_idle = false;
    for (unsigned i = 0; i < 20; i++) {
        beat();
        pause_ms(20);
    }
    CU_ASSERT_EQUAL(copiers[0].count + copiers[1].count, 0);
    CU_ASSERT_EQUAL(copies_of(file), 1);
}

/* A new leader walks anew and goes on with what is left; it copies nothing before every session
 * has said what it has open. What was done is never less than a client has seen. */
static void job_over_leader_change(void)
{
    enum { FILES = 60 };
    uint64_t files[FILES];
    uint32_t job = 0;
    uint8_t reason;
    char name[8];
    stay_alive();
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "o%u", i);
        files[i] = make_file(name);
        beat(); /* on a slow disk the loop outlasts the targets' leases */
    }
    /* It is left for the next leader, however far this one gets. tell_sets closes it. */
    CU_ASSERT_EQUAL(open_as(&one, files[0], OPEN_WRITE), 0);
    is_idle = true;
    CU_ASSERT_EQUAL(start_job(ROOT_INODE, 2, true, &job), 0);
    struct rec_copy_task before = task_given();
    is_idle = false;
    beat();
    beat();
    is_idle = true;
    struct rec_job_info seen = job_now(job, &reason);
    daemons_change_leader();
    is_idle = false;
    for (unsigned i = 0; i < 20; i++) {
        beat();
        pause_ms(50);
    }
    CU_ASSERT_EQUAL(copiers[0].count + copiers[1].count, 0);
    struct rec_job_info told = job_now(job, &reason);
    CU_ASSERT_TRUE(told.state == JOB_RUNNING && told.is_counting);
    tell_sets();
    struct rec_copy_task after = task_given();
    CU_ASSERT_TRUE(after.task > before.task);
    told = job_now(job, &reason);
    CU_ASSERT_TRUE(!told.is_counting && told.slots_left > 0);
    CU_ASSERT_TRUE(is_done(job));
    struct rec_job_info now = job_now(job, &reason);
    CU_ASSERT_TRUE(now.slots_done >= seen.slots_done && now.slots_done >= FILES);
    CU_ASSERT_EQUAL(now.slots_left, 0);
    CU_ASSERT_EQUAL(copies_of(ROOT_INODE), 2);
    for (unsigned i = 0; i < FILES; i++)
        CU_ASSERT_EQUAL(copies_of(files[i]), 2);
}

/* Of a paused job, too, a new leader says what is left, when it has counted it. */
static void paused_is_counted(void)
{
    uint64_t file = make_file("left");
    uint32_t job = 0;
    uint8_t reason;
    is_idle = true;
    CU_ASSERT_EQUAL(start_job(file, 1, false, &job), 0);
    CU_ASSERT_EQUAL(set_job(job, JOB_PAUSE), 0);
    daemons_change_leader();
    CU_ASSERT_TRUE(job_now(job, &reason).is_counting);
    tell_sets();
    struct rec_job_info told = job_now(job, &reason);
    for (uint64_t end = loop_now_ms() + WAIT_MS; told.is_counting && loop_now_ms() < end;) {
        pause_ms(20);
        told = job_now(job, &reason);
    }
    CU_ASSERT_TRUE(!told.is_counting && told.state == JOB_PAUSED);
    CU_ASSERT_TRUE(told.slots_left == 1 && told.chunks_left == 1 && told.bytes_left == 5);
    CU_ASSERT_EQUAL(set_job(job, JOB_CANCEL), 0);
    is_idle = false;
}

/* It has not heard the chunkservers yet, which does not mean that they are away. */
static void new_leader_refuses_nobody(void)
{
    uint32_t third;
    CU_ASSERT_EQUAL_FATAL(enroll("c", &third), 0);
    daemons_change_leader();
    CU_ASSERT_EQUAL(set_copies(ROOT_INODE, 4), -ERR_REFUSED);
    CU_ASSERT_EQUAL(set_copies(ROOT_INODE, 3), 0);
}

static void close_session(const struct client_session *s)
{
    struct bytes body = {0};
    ENCODE(session_close, &body, .session = s->id);
    CU_ASSERT_EQUAL(ask(MSG_session_close, &body)->status, 0);
}

/* `cairn cp` caches metadata like a mount, but it writes without a delegation. */
static void new_leader_knows_what_a_copy_writes(void)
{
    uint64_t file = 0;
    struct client_session copier = {.keeps = 1, .is_copier = true};
    close_session(&one);
    close_session(&two);
    session_begin(&copier);
    CU_ASSERT_EQUAL_FATAL(file_create(&copier, "copied", &file), 0);
    daemons_change_leader();
    struct rec_inode_ref written = {.inode = file, .writers = 1};
    for (unsigned sets = 0; sets < 2; sets++)
        CU_ASSERT_EQUAL(session_alive(&copier, true, &written, 1, NULL), 0);
    session_begin(&two);
    CU_ASSERT_EQUAL(set_copies(file, 1), -ERR_FILE_OPEN);
}

CU_TestInfo daemon_move_tests[] = {
    {"set", set},
    {"move", move},
    {"failed_tasks", failed_tasks},
    {"lost_files_are_left", lost_files_are_left},
    {"restored_is_tried_again", restored_is_tried_again},
    {"each_job_tries_for_itself", each_job_tries_for_itself},
    {"pause_and_cancel", pause_and_cancel},
    {"job_over_leader_change", job_over_leader_change},
    {"paused_is_counted", paused_is_counted},
    {"new_leader_refuses_nobody", new_leader_refuses_nobody},
    {"new_leader_knows_what_a_copy_writes", new_leader_knows_what_a_copy_writes},
    CU_TEST_INFO_NULL};
