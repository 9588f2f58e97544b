/* S35: no log entry removes more than a fixed number of rows, and no client can tell. */
#include "common/base/prng.h"
#include "common/base/xalloc.h"
#include "metaserver/fs/restore/dump.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/restore/restore.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
#define ROOT(m) caller_of((m), 0, 0)

static void begin(struct machine *at)
{
    machine_start(at, kv_mem_create());
    machine_init_cluster(at);
}

static struct fs_status status_of(const struct machine *at)
{
    struct fs_status s;
    fs_get_status(at->fs, &s);
    return s;
}

static struct wire_attr attr_of(struct machine *at, uint64_t inode)
{
    struct wire_attr a = {0};
    CU_ASSERT_EQUAL(fs_get_attr(at->view, inode, &a), 0);
    return a;
}

/* Slots with `blocks` each, at every `step`th index. */
static int commit(struct machine *at, uint64_t inode, uint32_t first, uint32_t count, uint32_t step,
                  uint32_t blocks)
{
    struct rec_chunk_slot *slots = xcalloc(count, sizeof *slots);
    uint32_t generation = attr_of(at, inode).chunk_generation;
    for (uint32_t i = 0; i < count; i++)
        slots[i] = (struct rec_chunk_slot){first + i * step, generation, blocks, CHUNK_SIZE};
    int status =
        APPLY(at, meta_commit, ROOT(at), inode, (slots[count - 1].index + 1ull) * CHUNK_SIZE,
              INT64_MIN, {.count = count, .items = slots});
    free(slots);
    return status;
}

static uint64_t make_file(const char *name, uint32_t chunk_count)
{
    uint64_t inode = machine_make(&m, ROOT(&m), ROOT_INODE, name, S_IFREG | 0644);
    CU_ASSERT_EQUAL(commit(&m, inode, 0, chunk_count, 1, CHUNK_BLOCK_COUNT), 0);
    return inode;
}

static void resize(struct machine *at, uint64_t inode, uint64_t size)
{
    CU_ASSERT_EQUAL(APPLY(at, meta_setattr, ROOT(at), inode, .valid = SETATTR_SIZE, .size = size),
                    0);
}

static void sweep_all(void)
{
    machine_check(&m);
    while (fs_has_leftovers(m.view)) {
        uint64_t before = status_of(&m).garbage_count;
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, sweep, 0), 0);
        CU_ASSERT(status_of(&m).garbage_count - before <= LEFTOVER_ROWS);
    }
    machine_check(&m);
}

static uint32_t dumped_chunks(void)
{
    struct fs_dump_rows rows = {0};
    struct bytes last = {0};
    bool is_end = false;
    CU_ASSERT(fs_dump_next(m.view, slice_of("", 0), &rows, &last, &is_end) == 0 && is_end);
    uint32_t count = rows.chunk_count;
    fs_dump_rows_release(&rows);
    bytes_release(&last);
    return count;
}

static void a_removal_takes_steps(void)
{
    begin(&m);
    uint64_t file = make_file("f", 5000);
    (void)make_file("g", 10);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT(&m), ROOT_INODE, S("f")), 0);
    CU_ASSERT_EQUAL(status_of(&m).garbage_count, 1 + LEFTOVER_ROWS);
    CU_ASSERT_EQUAL(fs_next_chunk(m.view, file, 4999, &(struct chunk_id){0}), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(dumped_chunks(), 9);
    sweep_all();
    CU_ASSERT_EQUAL(status_of(&m).garbage_count, 5000);
    machine_stop(&m);
}

static void a_truncate_shows_at_once(void)
{
    begin(&m);
    uint64_t file = make_file("f", 5000);
    resize(&m, file, 10ull * CHUNK_SIZE);
    CU_ASSERT_TRUE(fs_has_leftovers(m.view));
    CU_ASSERT_EQUAL(attr_of(&m, file).blocks, 10 * CHUNK_BLOCK_COUNT);
    CU_ASSERT_EQUAL(dumped_chunks(), 9);
    resize(&m, file, 5000ull * CHUNK_SIZE);
    CU_ASSERT_EQUAL(fs_next_chunk(m.view, file, 4999, &(struct chunk_id){0}), -ERR_NO_ENTRY);
    struct wire_attr a = attr_of(&m, file);
    CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_COPIES, .inode = file, .copies = 2), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_begin, 1, file, a.chunk_generation, a.data_version),
                    -ERR_FILE_OPEN);
    sweep_all();
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_begin, 1, file, a.chunk_generation, a.data_version), 0);
    machine_stop(&m);
}

static void a_forged_file_does_not_move(void)
{
    struct inode i;
    begin(&m);
    CU_ASSERT_EQUAL_FATAL(inode_get(m.view, make_file("f", 2), &i), 0);
    i.chunk_total = FILE_CHUNKS_MAX + 1;
    CU_ASSERT_EQUAL_FATAL(fs_begin_batch(m.fs), 0);
    inode_put(m.fs, &i);
    CU_ASSERT_EQUAL_FATAL(fs_commit_batch(m.fs), 0);
    CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_COPIES, .inode = i.number, .copies = 2), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_begin, 1, i.number, i.chunk_generation, i.data_version),
                    -ERR_FILE_TOO_BIG);
    machine_stop(&m);
}

static void a_commit_moves_the_cutoff(void)
{
    enum { COUNT = 2 * LEFTOVER_COMMIT_ROWS };
    begin(&m);
    uint64_t file = make_file("f", COUNT);
    resize(&m, file, 0);
    CU_ASSERT_EQUAL(commit(&m, file, COUNT - 10, 1, 1, 1), -ERR_BUSY);
    machine_check(&m);
    CU_ASSERT_EQUAL(attr_of(&m, file).size, 0);
    CU_ASSERT_EQUAL(machine_apply(&m, MSG_meta_commit), 0); /* the same request */
    sweep_all();
    CU_ASSERT_EQUAL(fs_find_chunk(m.view, &(struct chunk_id){file, COUNT - 10, 2}), 0);
    CU_ASSERT_EQUAL(status_of(&m).garbage_count, COUNT);
    machine_stop(&m);
}

/* The commit was acknowledged, so the session must not end. */
static void a_batch_moves_the_cutoff(void)
{
    enum { COUNT = 2 * LEFTOVER_COMMIT_ROWS };
    struct bytes bodies[2] = {{0}};
    begin(&m);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT(&m)), 0);
    uint64_t file = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT(&m), ROOT_INODE, S("f"), .number = file), 0);
    CU_ASSERT_EQUAL(commit(&m, file, 0, COUNT, 1, 1), 0);
    struct rec_chunk_slot slot = {COUNT - 10, attr_of(&m, file).chunk_generation + 1, 1, 1};
    encode_meta_setattr(&bodies[0],
                        &(struct msg_meta_setattr){.inode = file, .valid = SETATTR_SIZE});
    encode_meta_commit(&bodies[1], &(struct msg_meta_commit){
                                       .inode = file, .added = {.count = 1, .items = &slot}});
    struct rec_change changes[] = {{MSG_meta_setattr, 1, bytes_slice(&bodies[0])},
                                   {MSG_meta_commit, 1, bytes_slice(&bodies[1])}};
    CU_ASSERT_EQUAL(APPLY(&m, meta_many, ROOT(&m), {.count = 2, .items = changes}), -ERR_BUSY);
    machine_check(&m);
    CU_ASSERT_EQUAL(machine_apply(&m, MSG_meta_many), 0); /* the same request */
    sweep_all();
    CU_ASSERT_EQUAL(fs_find_chunk(m.view, &(struct chunk_id){file, slot.index, slot.generation}),
                    0);
    bytes_release(&bodies[0]);
    bytes_release(&bodies[1]);
    machine_stop(&m);
}

static void expect_same_slots(struct machine *whole, uint64_t file)
{
    CU_ASSERT_EQUAL(ASK(whole, meta_chunks, .inode = file, .count_max = FS_CHUNKS_MAX), 0);
    CU_ASSERT_EQUAL(ASK(&m, meta_chunks, .inode = file, .count_max = FS_CHUNKS_MAX), 0);
    CU_ASSERT_FATAL(slice_equal(bytes_slice(&whole->out), bytes_slice(&m.out)));
    CU_ASSERT(attr_of(&m, file).blocks >= attr_of(whole, file).blocks);
    if (fs_has_leftovers(m.view))
        return;
    CU_ASSERT_EQUAL(attr_of(&m, file).blocks, attr_of(whole, file).blocks);
    CU_ASSERT_EQUAL(status_of(&m).garbage_count, status_of(whole).garbage_count);
}

/* The model is a machine that sweeps all its leftovers after each entry. */
static void steps_equal_the_whole(void)
{
    enum { INDEXES = 6000, STEPS = 150 };
    uint64_t seed = tap_seed(random_u64()), file = 0;
    struct machine whole, *both[] = {&whole, &m};
    struct prng p;
    unsigned cutoff_steps = 0;
    printf("# seed=%llu\n", (unsigned long long)seed);
    prng_init(&p, seed);
    for (unsigned n = 0; n < 2; n++) {
        begin(both[n]);
        file = machine_make(both[n], ROOT(both[n]), ROOT_INODE, "f", S_IFREG | 0644);
    }
    for (unsigned step = 0; step < (cutoff_steps ? tap_scaled(STEPS) : STEPS); step++) {
        uint64_t kind = prng_below(&p, 6), size = prng_below(&p, (uint64_t)INDEXES * CHUNK_SIZE);
        uint32_t count = 1 + (uint32_t)prng_below(&p, kind == 0 ? 4 : INDEXES / 2);
        uint32_t blocks = kind == 1 ? CHUNK_BLOCK_COUNT : 1 + (uint32_t)prng_below(&p, 99);
        uint32_t first = (uint32_t)(size / CHUNK_SIZE);
        int status[2] = {0, 0}; /* a commit fails where older slots are */
        for (unsigned n = 0; n < 2; n++)
            if (kind < 3)
                status[n] = commit(both[n], file, first, count, 1 + (kind == 2), blocks);
            else if (kind < 5)
                resize(both[n], file, kind == 3 ? size / 8 : size);
        if (kind == 5)
            CU_ASSERT_EQUAL(APPLY(&m, sweep, 0), 0);
        CU_ASSERT_EQUAL(status[0], status[1]);
        while (fs_has_leftovers(whole.view))
            CU_ASSERT_EQUAL_FATAL(APPLY(&whole, sweep, 0), 0);
        cutoff_steps += fs_has_leftovers(m.view);
        expect_same_slots(&whole, file);
        machine_check(&m);
    }
    sweep_all();
    expect_same_slots(&whole, file);
    CU_ASSERT_TRUE(cutoff_steps > 0);
    machine_stop(&whole);
    machine_stop(&m);
}

static int lock(uint64_t inode)
{
    return APPLY(&m, meta_lock, ROOT(&m), inode, .kind = LOCK_FLOCK, .type = LOCK_EXCLUSIVE,
                 .last = LOCK_END);
}

/* The session has locked many files that have no name. Returns one more that has its name. */
static uint64_t hold_many(void)
{
    uint8_t holder[8];
    store_u64(holder, m.session);
    m.holders = slice_of(holder, sizeof holder);
    for (unsigned i = 0; i < LEFTOVER_ROWS + 10; i++) {
        CU_ASSERT_EQUAL(lock(make_file("orphan", 2)), 0);
        CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT(&m), ROOT_INODE, S("orphan")), 0);
    }
    m.holders = slice_of(NULL, 0);
    uint64_t file = make_file("locked", 1);
    CU_ASSERT_EQUAL(lock(file), 0);
    return file;
}

static void a_session_ends_in_steps(void)
{
    begin(&m);
    uint64_t file = hold_many();
    CU_ASSERT_EQUAL(APPLY(&m, session_expire, m.session), 0);
    CU_ASSERT(status_of(&m).orphan_count > 0 && status_of(&m).session_count == 0);
    CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{2}}, .name = S("next"), .mount = S("/")),
                    0);
    m.session = load_u64(m.result.body.data);
    CU_ASSERT_EQUAL(lock(file), 0);
    sweep_all();
    CU_ASSERT(status_of(&m).orphan_count == 0 && status_of(&m).file_count == 1);
    CU_ASSERT_EQUAL(status_of(&m).garbage_count, 2 * (LEFTOVER_ROWS + 10));
    machine_stop(&m);
}

static void a_restore_leaves_none(void)
{
    struct shard_table table;
    struct fs_restored restored;
    begin(&m);
    (void)hold_many();
    resize(&m, make_file("f", 5000), 0);
    shard_table_init(&table, fs_shard_table(m.fs)->shard_count);
    CU_ASSERT_EQUAL(fs_restore(m.fs, &table, &(struct fs_seen){0}, m.now_ns, &restored), 0);
    CU_ASSERT_EQUAL(fs_view_renew(m.view), 0);
    CU_ASSERT_FALSE(fs_has_leftovers(m.view));
    machine_check_restored(&m);
    machine_stop(&m);
}

static bool is_unclean(uint64_t inode)
{
    struct msg_meta_open_r r = {.is_unclean = 0};
    CU_ASSERT_EQUAL(ASK(&m, meta_open, ROOT(&m), inode, OPEN_READ), 0);
    CU_ASSERT_EQUAL(decode_meta_open_r(bytes_slice(&m.out), &r), 0);
    return r.is_unclean;
}

/* D9: a killed writer may have left bytes behind the end. The next writer must hear of that. */
static void a_lost_session_may_leave_bytes(void)
{
    begin(&m);
    uint64_t file = make_file("f", 1), other = fs_sessions_end(m.fs);
    CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{9}}), 0);
    CU_ASSERT_FALSE(is_unclean(file));
    CU_ASSERT_EQUAL(APPLY(&m, session_expire, other), 0);
    CU_ASSERT_TRUE(is_unclean(file));
    CU_ASSERT_EQUAL(commit(&m, file, 1, 1, 1, 1), 0);
    CU_ASSERT_FALSE(is_unclean(file));
    machine_stop(&m);
}

CU_TestInfo leftover_tests[] = {{"a_lost_session_may_leave_bytes", a_lost_session_may_leave_bytes},
                                {"a_removal_takes_steps", a_removal_takes_steps},
                                {"a_truncate_shows_at_once", a_truncate_shows_at_once},
                                {"a_forged_file_does_not_move", a_forged_file_does_not_move},
                                {"a_commit_moves_the_cutoff", a_commit_moves_the_cutoff},
                                {"a_batch_moves_the_cutoff", a_batch_moves_the_cutoff},
                                {"steps_equal_the_whole", steps_equal_the_whole},
                                {"a_session_ends_in_steps", a_session_ends_in_steps},
                                {"a_restore_leaves_none", a_restore_leaves_none},
                                CU_TEST_INFO_NULL};
