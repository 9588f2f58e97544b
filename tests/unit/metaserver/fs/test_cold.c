/* Cold chunks in the state machine (docs/internals/cold.md). */
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/restore/restore.h"
#include "metaserver/fs/state.h"
#include "metaserver/migrate/replay.h"
#include "tests/unit/metaserver/fs/cluster.h"

#define ROOT caller_of(&m, 0, 0)
#define CODE layout_of_code(CLASS_DEFAULT, 2, 2)

enum { LENGTH = 2 << 20 };

static uint32_t job;
static uint64_t file;
static struct chunk_id id;
static struct chunk_id single; /* the bundle that was begun last */

static struct inode inode(void)
{
    struct inode i = {0};
    CU_ASSERT_EQUAL(inode_get(m.view, file, &i), 0);
    return i;
}

static struct cold cold(void)
{
    return (struct cold){CODE, 1, LENGTH, 77, 5};
}

static uint32_t shard_number(void)
{
    return ring_shard_of_chunk(single.inode, single.index, SHARDS);
}

static const struct shard *shard(void)
{
    return shard_table_shard(fs_shard_table(m.fs), CODE, shard_number());
}

static int seal(uint64_t data_version)
{
    return APPLY(&m, bundle_seal, .inode = file, .data_version = data_version, .is_single = 1);
}

static void begin_single(uint8_t code)
{
    struct msg_bundle_begin_r begun = {0};
    CU_ASSERT_EQUAL(APPLY(&m, bundle_begin, .layout = 1, .code = code, .is_single = 1), 0);
    CU_ASSERT_EQUAL(decode_bundle_begin_r(m.result.body, &begun), 0);
    single = (struct chunk_id){begun.bundle, BUNDLE_SINGLE, 0};
}

/* The chunk at its present place. */
static struct rec_member member_now(void)
{
    struct sealed s;
    (void)fs_sealed(m.view, &id, &s);
    return (struct rec_member){
        .id = id, .length = LENGTH, .bundle = s.packed.bundle, .inode = file, .cold = s.cold};
}

static int commit_as(struct rec_member member, uint8_t code, uint64_t epoch)
{
    struct cold parts = {code, 1, member.length, 77, 5};
    return APPLY(&m, bundle_commit, .job = job, .bundle = single.inode,
                 .members = {.count = 1, .items = &member},
                 .cold = code != 0 ? parts : (struct cold){0}, .epoch = epoch);
}

static int commit(uint64_t epoch)
{
    return commit_as(member_now(), CODE, epoch);
}

static uint64_t bundle_of_chunk(void)
{
    return member_now().bundle;
}

static void report_filled(uint32_t target)
{
    struct rec_shard_report r = {.layout = CODE,
                                 .shard = shard_number(),
                                 .epoch = shard()->epoch,
                                 .target = target,
                                 .kind = REPORT_SYNCED,
                                 .reporter = target};
    CU_ASSERT_EQUAL(APPLY(&m, shard_reports, .reports = {.count = 1, .items = &r}), 0);
}

static uint64_t garbage_count(void)
{
    struct fs_status status;
    fs_get_status(m.fs, &status);
    return status.garbage_count;
}

/* A file of one chunk, and a job that cools it. */
static void begin(void)
{
    struct rec_chunk_slot slot = {.generation = 1, .blocks = LENGTH / BLOCK_SIZE, .length = LENGTH};
    machine_start(&m, kv_mem_create());
    form(1);
    file = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    id = (struct chunk_id){file, 0, 1};
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_commit, ROOT, file, LENGTH, INT64_MIN, {.count = 1, .items = &slot}), 0);
    CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_COPIES, .goal = GOAL_COOL, .inode = ROOT_INODE,
                          .recursive = 1, .cold_layout = CODE, .by = S("root"), .path = S("/")),
                    0);
    job = started().job;
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = CODE), 0);
    begin_single(CODE);
}

/* ---- the commands that only a migration applies, from the log of an earlier release ---- */

#define RETIRED(name)                                      \
    static int run_##name(struct op *o, struct slice body) \
    {                                                      \
        struct msg_##name command;                         \
        CHECK(decode_##name(body, &command) == 0);         \
        return replay_##name(o, &command);                 \
    }
RETIRED(cold_seal)
RETIRED(cold_commit)
RETIRED(cold_abort)
RETIRED(chunk_copy_begin)
RETIRED(chunk_copy_end)
RETIRED(chunk_copy_abort)

/* Applies m.body as the next entry. */
static int replay(op_fn *run)
{
    struct fs_command command = {.time_ns = m.now_ns, .body = bytes_slice(&m.body)};
    CHECK(fs_begin_batch(m.fs) == 0 && fs_skip(m.fs, ++m.index, m.term) == 0);
    fs_execute(m.fs, &command, run, &m.result);
    CHECK(fs_commit_batch(m.fs) == 0 && fs_view_renew(m.view) == 0);
    return m.result.status;
}

#define REPLAY(name, ...)                                                             \
    (bytes_clear(&m.body), encode_##name(&m.body, &(struct msg_##name){__VA_ARGS__}), \
     replay(run_##name))

/* As release 0.8 has encoded a chunk: its parts have the chunk's own id. */
static void begin_with_own_id(void)
{
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, bundle_abort, single.inode), 0);
    struct rec_garbage_ref done = {.seq = m.fs->state.garbage_next - 1};
    CU_ASSERT_EQUAL(APPLY(&m, garbage_done, .rows = {.count = 1, .items = &done}), 0);
    single = id;
    CU_ASSERT_EQUAL(REPLAY(cold_seal, job, file, 0, inode().data_version, CODE), 0);
}

static int commit_with_own_id(uint64_t garbage)
{
    return REPLAY(cold_commit, job, id, cold(), 0, shard()->epoch, garbage);
}

/* ---- tests ---- */

static void begin_cold(void)
{
    begin();
    CU_ASSERT_EQUAL_FATAL(seal(inode().data_version), 0);
    CU_ASSERT_EQUAL_FATAL(commit(shard()->epoch), 0);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static void only_unchanged_bytes_are_sealed(void)
{
    begin();
    CU_ASSERT(commit(shard()->epoch) == 0 && bundle_of_chunk() == 0);
    CU_ASSERT_EQUAL(seal(inode().data_version - 1), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(seal(inode().data_version), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, .in_place = 1), 0); /* a copy would free it */
    CU_ASSERT(inode().history.frozen_below != 0);
    end();
}

static void a_commit_needs_the_part_builders_in_sync(void)
{
    begin();
    uint64_t issued = shard()->epoch;
    uint32_t member = shard()->slot[1].target;
    CU_ASSERT_EQUAL(seal(inode().data_version), 0);
    CU_ASSERT_EQUAL(enlist(member, 2), 0);
    CU_ASSERT_EQUAL(commit(shard()->epoch), -ERR_STALE);
    report_filled(member);
    CU_ASSERT_EQUAL(commit(issued), -ERR_STALE);
    CU_ASSERT_EQUAL(garbage_count(), 0);
    CU_ASSERT_EQUAL(commit(shard()->epoch), 0);
    CU_ASSERT_EQUAL(garbage_count(), 1);
    CU_ASSERT_EQUAL(commit(shard()->epoch), -ERR_NO_ENTRY);
    end();
}

static void a_copy_of_deleted_replicas_does_not_count(void)
{
    begin_with_own_id();
    CU_ASSERT_EQUAL(commit_with_own_id(0), 0);
    for (unsigned was_cold = 0; was_cold < 2; was_cold++) {
        CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file), 0);
        uint32_t copy = inode().chunk_generation;
        CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 0, copy, 1, 0, (uint8_t)was_cold), 0);
        CU_ASSERT_EQUAL(inode().first.generation, was_cold ? copy : id.generation);
        CU_ASSERT_EQUAL(fs_cold_totals(m.view).chunks, !was_cold);
    }
    end();
}

/* The same for a chunk that is packed during the copy. The second copy begins after that. */
static void a_copy_of_a_packed_chunk_does_not_count(void)
{
    struct rec_chunk_slot slot = {.generation = 1, .blocks = 1, .length = BLOCK_SIZE};
    begin();
    file = machine_make(&m, ROOT, ROOT_INODE, "small", S_IFREG | 0644);
    struct rec_member member = {.id = {file, 0, 1}, .length = BLOCK_SIZE};
    struct bundle b;
    CU_ASSERT_EQUAL(APPLY(&m, bundle_abort, single.inode), 0);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_commit, ROOT, file, BLOCK_SIZE, INT64_MIN, {.count = 1, .items = &slot}), 0);
    CU_ASSERT_EQUAL(APPLY(&m, bundle_seal, .inode = file, .data_version = inode().data_version), 0);
    CU_ASSERT_EQUAL(APPLY(&m, bundle_begin, .layout = 1), 0);
    CU_ASSERT_EQUAL(fs_next_bundle(m.view, 0, &b), 0);
    for (unsigned is_later = 0; is_later < 2; is_later++) {
        CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file), 0);
        uint32_t copy = inode().chunk_generation;
        if (!is_later)
            CU_ASSERT_EQUAL(APPLY(&m, bundle_commit, .bundle = b.id.inode,
                                  .members = {.count = 1, .items = &member}),
                            0);
        CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 0, copy, 1), 0);
        CU_ASSERT_EQUAL(inode().first.generation, is_later ? copy : 1);
    }
    end();
}

/* E25: the parts may have been deleted since the tasks made them. */
static void no_commit_beside_a_delete(void)
{
    struct sealed row;
    begin_with_own_id();
    CU_ASSERT_EQUAL(REPLAY(cold_abort, id, CODE), 0);
    CU_ASSERT_TRUE(fs_sealed(m.view, &id, &row) && garbage_count() == 1);
    machine_check(&m);
    CU_ASSERT_EQUAL(commit_with_own_id(row.garbage), -ERR_STALE);
    struct rec_garbage_ref done = {.seq = row.garbage - 1};
    CU_ASSERT_EQUAL(APPLY(&m, garbage_done, .rows = {.count = 1, .items = &done}), 0);
    CU_ASSERT_EQUAL(commit_with_own_id(0), -ERR_STALE);
    CU_ASSERT_EQUAL(commit_with_own_id(row.garbage), 0);
    CU_ASSERT_EQUAL(REPLAY(cold_abort, id, CODE), 0); /* too late */
    CU_ASSERT_EQUAL(garbage_count(), 1);              /* the replicas */
    end();
}

static void an_old_cold_chunk_moves_into_a_single(void)
{
    begin_with_own_id();
    struct rec_member from_replicas = member_now();
    CU_ASSERT_EQUAL(commit_with_own_id(0), 0);
    begin_single(CODE);
    CU_ASSERT(commit_as(from_replicas, CODE, shard()->epoch) == 0 && bundle_of_chunk() == 0);
    begin_single(CODE);
    uint64_t garbage = garbage_count();
    CU_ASSERT(commit(shard()->epoch) == 0 && bundle_of_chunk() == single.inode);
    CU_ASSERT(garbage_count() == garbage + 1 && fs_cold_totals(m.view).chunks == 1);
    end();
}

/* Two jobs have read the same place. The second must not take the chunk from the first. */
static void a_member_moves_only_from_the_place_that_was_read(void)
{
    begin();
    CU_ASSERT_EQUAL(seal(inode().data_version), 0);
    struct rec_member loose = member_now();
    CU_ASSERT_EQUAL(commit(shard()->epoch), 0);
    uint64_t first = single.inode;
    begin_single(0);
    CU_ASSERT(commit_as(loose, 0, 0) == 0 && bundle_of_chunk() == first);
    begin_single(0);
    CU_ASSERT(commit_as(member_now(), 0, 0) == 0 && bundle_of_chunk() == single.inode);
    CU_ASSERT(fs_cold_totals(m.view).chunks == 0 && inode().first.generation == id.generation);
    end();
}

static void a_trim_keeps_all_that_the_file_shows(void)
{
    begin_cold();
    uint64_t whole = single.inode;
    for (unsigned is_cut = 0; is_cut < 2; is_cut++) {
        struct rec_member half = member_now();
        half.length = LENGTH / 2;
        if (is_cut)
            CU_ASSERT_EQUAL(
                APPLY(&m, meta_setattr, ROOT, file, .valid = SETATTR_SIZE, .size = LENGTH / 2), 0);
        begin_single(CODE);
        CU_ASSERT_EQUAL(commit_as(half, CODE, shard()->epoch), 0);
        CU_ASSERT_EQUAL(bundle_of_chunk(), is_cut ? single.inode : whole);
    }
    end();
}

/* E3: the copier has read a bundle that the chunk has left. */
static void a_copy_of_another_place_does_not_count(void)
{
    begin_cold();
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file), 0);
    begin_single(CODE);
    CU_ASSERT_EQUAL(commit(shard()->epoch), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 0, inode().chunk_generation, 1, 0, 1), 0);
    CU_ASSERT_EQUAL(inode().first.generation, id.generation);
    end();
}

/* A writer has begun its own copy-on-write meanwhile. */
static void a_writer_voids_the_leaders_copy(void)
{
    begin_with_own_id();
    CU_ASSERT_EQUAL(commit_with_own_id(0), 0);
    for (unsigned has_writer = 2; has_writer-- > 0;) {
        struct chunk_id copy = {file, 0, inode().chunk_generation + 1};
        CU_ASSERT_EQUAL(REPLAY(chunk_copy_begin, job, file, 0, copy.generation), 0);
        if (has_writer)
            CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file), 0);
        CU_ASSERT_EQUAL(REPLAY(chunk_copy_end, job, copy, file, inode().data_version),
                        has_writer ? -ERR_FILE_OPEN : 0);
        CU_ASSERT_EQUAL(REPLAY(chunk_copy_abort, copy, 1), 0);
        CU_ASSERT_EQUAL(inode().first.generation, has_writer ? id.generation : copy.generation);
    }
    end();
}

static void nothing_cools_while_deletes_are_held(void)
{
    begin();
    CU_ASSERT_EQUAL(seal(inode().data_version), 0);
    CU_ASSERT_EQUAL(APPLY(&m, config_set, .name = S("hold_deletes"), .value = S("1")), 0);
    CU_ASSERT_EQUAL(commit(shard()->epoch), -ERR_REFUSED);
    end();
}

static void a_cold_chunk_keeps_its_table(void)
{
    begin_cold();
    CU_ASSERT_EQUAL(APPLY(&m, job_end, job), 0);
    CU_ASSERT_NOT_EQUAL(APPLY(&m, shards_unform, .layout = CODE), 0);
    CU_ASSERT_PTR_NOT_NULL(shard());
    end();
}

/* The file has moved to two replicas, has cooled, and was copied on write. One part has missed its
 * delete. */
static void a_leftover_part_is_no_successor(void)
{
    begin();
    uint32_t moved = inode().chunk_generation + FS_MOVE_STEP - 1;
    struct fs_found found[] = {
        {.id = {file, 0, moved}, .length = LENGTH, .layout = 2, .is_partial = true},
        {.id = {file, 0, moved + 9}, .length = LENGTH, .layout = 2}};
    size_t count = 2;
    CU_ASSERT_EQUAL(fs_keep_newer(m.view, found, &count), 0);
    CU_ASSERT_TRUE(count == 1 && !found[0].is_partial);
    end();
}

/* E17: a code is no table for a file, and a slot with the index of a part never cools. */
static void clients_name_no_part(void)
{
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, job_end, job), 0);
    CU_ASSERT_NOT_EQUAL(APPLY(&m, job_start, .kind = JOB_COPIES, .inode = file, .copies = CODE,
                              .by = S("root"), .path = S("/")),
                        0);
    struct rec_chunk_slot slot = {.generation = 1, .length = LENGTH, .blocks = LENGTH / BLOCK_SIZE};
    CU_ASSERT_TRUE(slot_may_cool(&slot));
    slot.index = part_id(&(struct chunk_id){file, 0, 1}, CODE, 1).index;
    CU_ASSERT_FALSE(slot_may_cool(&slot));
    end();
}

/* E18 */
static void the_trash_counts_parts(void)
{
    struct fs_status status;
    begin_cold();
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("trash_keep"), S("1d")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, ROOT_INODE, S("f")), 0);
    fs_get_status(m.fs, &status);
    uint64_t parts = fs_cold_totals(m.view).part_bytes;
    CU_ASSERT_EQUAL(status.trash_bytes, parts);
    CU_ASSERT_EQUAL(status.trash_freeable[CLASS_DEFAULT], parts);
    machine_check(&m);
    CU_ASSERT_EQUAL(APPLY(&m, trash_expire, .before_ns = INT64_MAX), 0);
    fs_get_status(m.fs, &status);
    CU_ASSERT(status.trash_bytes == 0 && status.trash_freeable[CLASS_DEFAULT] == 0);
    end();
}

static bool is_new_to_a_restore(uint64_t bundle)
{
    return fs_bundle_is_new(m.view, &(struct fs_found){.id = {.inode = bundle}});
}

/* A bundle that a backup has as a draft may have been committed since. An aborted one has not. */
static void only_a_draft_may_become_a_bundle(void)
{
    struct msg_bundle_begin_r begun = {0};
    begin();
    CU_ASSERT_EQUAL(APPLY(&m, bundle_begin, .layout = 1), 0);
    CU_ASSERT_EQUAL_FATAL(decode_bundle_begin_r(m.result.body, &begun), 0);
    CU_ASSERT(is_new_to_a_restore(begun.bundle) && is_new_to_a_restore(begun.bundle + 100000));
    uint64_t garbage = garbage_count();
    CU_ASSERT_EQUAL(APPLY(&m, bundle_abort, begun.bundle), 0);
    CU_ASSERT(!is_new_to_a_restore(begun.bundle) && garbage_count() > garbage);
    end();
}

#define TESTS(T)                                        \
    T(only_unchanged_bytes_are_sealed)                  \
    T(a_commit_needs_the_part_builders_in_sync)         \
    T(a_copy_of_deleted_replicas_does_not_count)        \
    T(a_copy_of_a_packed_chunk_does_not_count)          \
    T(no_commit_beside_a_delete)                        \
    T(an_old_cold_chunk_moves_into_a_single)            \
    T(a_member_moves_only_from_the_place_that_was_read) \
    T(a_trim_keeps_all_that_the_file_shows)             \
    T(a_copy_of_another_place_does_not_count)           \
    T(a_writer_voids_the_leaders_copy)                  \
    T(nothing_cools_while_deletes_are_held)             \
    T(a_cold_chunk_keeps_its_table)                     \
    T(the_trash_counts_parts)                           \
    T(only_a_draft_may_become_a_bundle)                 \
    T(clients_name_no_part)                             \
    T(a_leftover_part_is_no_successor)
CU_TestInfo cold_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
