/* D4: restored metadata gives out no number that the lost history has used. */
#include "common/base/xalloc.h"
#include "common/ring/ring.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/quotas/sums.h"
#include "metaserver/fs/restore/restore.h"
#include "tests/unit/metaserver/fs/cluster.h"

#define ROOT caller_of(&m, 0, 0)

static struct fs_restored restored;
static size_t snapshots_told;          /* by the last restore */
static struct wire_attr before, after; /* of the file of generation_after() */
static bool has_snapshot;              /* the same */
static bool has_cooled;                /* its first chunk, since the backup */

/* As a target has it. */
static struct shard_table kept_table(void)
{
    struct bytes body = {0};
    struct msg_shard_table_r r;
    struct shard_table t;
    shard_table_init(&t, 0);
    shard_table_encode(fs_shard_table(m.fs), 0, &body);
    CHECK(decode_shard_table_r(bytes_slice(&body), &r) == 0 && shard_table_update(&t, &r) == 0);
    bytes_release(&body);
    return t;
}

static void restore(struct shard_table *take_table, const struct fs_seen *seen)
{
    struct fs_status status;
    CU_ASSERT_EQUAL_FATAL(fs_restore(m.fs, take_table, seen, m.now_ns, &restored), 0);
    snapshots_told = restored.snapshots.count;
    map_release(&restored.snapshots);
    CHECK(fs_view_renew(m.view) == 0);
    fs_get_status(m.fs, &status);
    CU_ASSERT_TRUE(status.applied_index > seen->index && status.applied_term > seen->term);
    CU_ASSERT_EQUAL(status.session_count, 0);
    struct rec_note note = {0}; /* by it, disks and standbys tell the two histories apart */
    CU_ASSERT(fs_get_note(m.view, NOTE_RESTORED, &note) == 0 && note.count > seen->index);
    m.index = status.applied_index;
    m.term = status.applied_term;
    machine_check_restored(&m);
}

static bool is_dead(uint64_t inode, uint32_t index, uint32_t generation)
{
    bool dead = false;
    CHECK(fs_chunk_is_dead(m.view, &(struct chunk_id){inode, index, generation}, 0, &dead) == 0);
    return dead;
}

/* M9 */
static void a_restored_mirror_is_read_only(void)
{
    for (unsigned has_standby = 0; has_standby < 2; has_standby++) {
        struct uuid key = {.bytes = {1, [6] = 0x80}};
        machine_start(&m, kv_mem_create());
        form(COPIES);
        CU_ASSERT_EQUAL(APPLY(&m, client_add, key, slice_str("b"), .rights = RIGHTS_OF_STANDBY), 0);
        if (has_standby)
            CU_ASSERT_EQUAL(APPLY(&m, standby_report, .client = key, .every_s = 60), 0);
        struct shard_table table = kept_table();
        restore(&table, &(struct fs_seen){.index = 1000, .term = 5});
        CU_ASSERT_EQUAL(fs_site(m.view).role, has_standby ? SITE_RESTORED : SITE_PRIMARY);
        CU_ASSERT_EQUAL(site_session_rights(m.view, 0), has_standby ? CLIENT_READ_ONLY : 0);
        machine_stop(&m);
    }
}

/* M2: the backup of a standby may be from the middle of a round. */
static void a_restored_standby_may_have_half_a_round(void)
{
    for (unsigned is_standby = 0; is_standby < 2; is_standby++) {
        struct rec_site site = {.role = is_standby ? SITE_DEMOTING : SITE_RELEASED};
        struct rec_mirror_tree t = {.dir = ROOT_INODE, .source_dir = ROOT_INODE, .version = 1};
        machine_start(&m, kv_mem_create());
        form(COPIES);
        CU_ASSERT_EQUAL(APPLY(&m, session_evict, .evicted = m.session), 0);
        CU_ASSERT_EQUAL(APPLY(&m, site_set, {.count = 1, .items = &site}), 0);
        if (is_standby) {
            CU_ASSERT_EQUAL(APPLY(&m, mirror_tree, .tree = {.count = 1, .items = &t}), 0);
            site =
                (struct rec_site){.role = SITE_STANDBY, .role_index = fs_site(m.view).role_index};
            CU_ASSERT_EQUAL(APPLY(&m, site_set, {.count = 1, .items = &site}), 0);
        }
        struct shard_table table = kept_table();
        restore(&table, &(struct fs_seen){.index = 1000, .term = 5});
        CU_ASSERT_EQUAL(fs_site(m.view).role, SITE_RESTORED);
        CU_ASSERT_EQUAL(fs_site_may_have_half_round(m.view), is_standby);
        machine_stop(&m);
    }
}

/* Q10: the sessions end, so their orphans are no longer charged. */
static void orphans_leave_their_quota(void)
{
    machine_start(&m, kv_mem_create());
    form(COPIES);
    uint64_t dir = machine_make(&m, ROOT, ROOT_INODE, "d", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(APPLY(&m, quota_change, dir, 1000, 4, S("/d"), true, m.session), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, dir, .flags = OPEN_NAMELESS), 0);
    CU_ASSERT_EQUAL(sums_get(m.view, dir).total.orphans.files, 1);
    struct shard_table table = kept_table();
    restore(&table, &(struct fs_seen){.index = 1000, .term = 5});
    CU_ASSERT_EQUAL(sums_get(m.view, dir).total.orphans.files, 0);
    machine_stop(&m);
}

static uint32_t promotion_of_session(void)
{
    struct msg_session_open_r r;
    CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{7}}, .name = slice_str("nfs")), 0);
    CU_ASSERT_EQUAL_FATAL(decode_session_open_r(m.result.body, &r), 0);
    return r.promotion;
}

/* M11: no disk knows the number of a lost directory or empty file, so it is given out again. */
static void a_restore_ends_all_file_handles(void)
{
    machine_start(&m, kv_mem_create());
    form(COPIES);
    for (unsigned i = 0; i < 2; i++) {
        uint32_t old = promotion_of_session();
        struct shard_table table = kept_table();
        restore(&table, &(struct fs_seen){.index = m.index + 1000, .term = 5});
        CU_ASSERT_NOT_EQUAL(promotion_of_session(), old);
    }
    machine_stop(&m);
}

/* M11: a cluster that is rebuilt from an off-site backup has the same numbers for other files. */
static void a_new_cluster_has_other_file_handles(void)
{
    uint32_t promotions[2];
    for (uint8_t i = 0; i < 2; i++) {
        machine_start(&m, kv_mem_create());
        CU_ASSERT_EQUAL(APPLY(&m, cluster_init, .cluster = {{i}}, .copies = 1, .shard_count = 8,
                              .level = this_program.level_max),
                        0);
        promotions[i] = promotion_of_session();
        CU_ASSERT_NOT_EQUAL(promotions[i], 0); /* as in a cluster that release 0.8 has founded */
        machine_stop(&m);
    }
    CU_ASSERT_NOT_EQUAL(promotions[0], promotions[1]);
}

static void lost_chunks_are_dead(void)
{
    struct rec_chunk_slot slot = {.generation = 1, .blocks = 1, .length = 10};
    machine_start(&m, kv_mem_create());
    form(COPIES);
    uint64_t file = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, 10, INT64_MIN, {.count = 1, .items = &slot}),
                    0);
    struct shard_table table = kept_table();
    restore(&table, &(struct fs_seen){.inode_number = 5000, .export_id = 3, .generation = 70});
    CU_ASSERT_FALSE(is_dead(file, 0, 1));
    CU_ASSERT_TRUE(is_dead(file, 1, 1));  /* it had grown, */
    CU_ASSERT_TRUE(is_dead(file, 0, 70)); /* and was truncated often */
    CU_ASSERT_TRUE(is_dead((uint64_t)3 << EXPORT_SHIFT | 5000, 0, 1));
    CU_ASSERT_TRUE(is_dead(5000, 0, 1));
    CU_ASSERT_FALSE(is_dead(5001, 0, 1));
    CU_ASSERT_EQUAL(fs_config(m.fs, CONFIG_hold_deletes), 1);
    machine_stop(&m);
}

/* In the lost history: a server came, a move began, a server died, and a table was formed. */
static struct shard_table live_on(uint32_t *ret_dead)
{
    machine_start(&m, kv_mem_create());
    form(COPIES);
    CU_ASSERT_EQUAL(enlist(TARGETS + 1, 1), 0);
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 3), 0);
    *ret_dead = chain_of(0).member[0];
    CU_ASSERT_EQUAL(offline(*ret_dead), 0);
    CU_ASSERT_EQUAL(change(0, chain_of(0).member[0], TARGETS + 1), 0);
    CU_ASSERT_EQUAL(shard_of(0)->move.incoming, TARGETS + 1);
    struct shard_table table = kept_table();
    machine_stop(&m);
    return table;
}

static void the_newest_table_restarts_fully(void)
{
    uint32_t dead;
    struct shard_table table = live_on(&dead);
    machine_start(&m, kv_mem_create());
    form(COPIES);
    CU_ASSERT_EQUAL(drain(1, 0), 0);
    CU_ASSERT_TRUE(shard_table_may_follow(&table, fs_shard_table(m.fs)));
    table.targets[0].uuid.bytes[5] ^= 1;
    CU_ASSERT_FALSE(shard_table_may_follow(&table, fs_shard_table(m.fs)));
    table.targets[0].uuid.bytes[5] ^= 1;
    restore(&table, &(struct fs_seen){.term = 900, .index = 4000});
    const struct shard_table *t = fs_shard_table(m.fs);
    CU_ASSERT_EQUAL(t->target_count, TARGETS + 1);
    CU_ASSERT_PTR_NULL(fs_job_draining(m.fs, 1));
    CU_ASSERT_TRUE(shard_of(0)->epoch > 901u << 20);
    CU_ASSERT_EQUAL(shard_of(0)->forgot_epoch, shard_of(0)->epoch);
    CU_ASSERT_EQUAL(shard_of(0)->move.incoming, 0);
    CU_ASSERT_EQUAL(enlist(chain_of(0).member[0], 1), 0); /* the process that ran before */
    CU_ASSERT_TRUE(shard_proof(shard_of(0)).waits);       /* for the complete one */
    CU_ASSERT_EQUAL(fs_layouts_unused(m.fs).bits[0], 0);
    CU_ASSERT_EQUAL(APPLY(&m, config_set, S("hold_deletes")), 0);
    CU_ASSERT_EQUAL(fs_layouts_unused(m.fs).bits[0], 1u << COPIES | 1u << 3);
    machine_check(&m);
    machine_stop(&m);
}

/* A file of two chunks, of generation 1. Returns the generation that it has after a restore. */
static uint32_t generation_after(const struct fs_found *on_disks, size_t count)
{
    struct rec_chunk_slot slots[] = {{0, 1, 1, 4096}, {1, 1, 1, 10}};
    struct fs_found chunks[8];
    struct chunk_id id = {0};
    machine_start(&m, kv_mem_create());
    form(COPIES);
    uint64_t file = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | S_ISUID | 0777);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, CHUNK_SIZE + 10, INT64_MIN,
                          {.count = 2, .items = slots}),
                    0);
    if (has_snapshot)
        CU_ASSERT_EQUAL(APPLY(&m, snapshot_take, ROOT_INODE, S("s"), S("/"), 1, 1, m.session), 0);
    uint8_t code = layout_of_code(CLASS_DEFAULT, 2, 2);
    if (has_cooled) {
        CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_COPIES, .goal = GOAL_COOL,
                              .inode = ROOT_INODE, .recursive = 1, .cold_layout = code,
                              .by = S("root"), .path = S("/")),
                        0);
        CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = code), 0);
    }
    for (size_t i = 0; i < count; i++) {
        chunks[i] = on_disks[i];
        chunks[i].id.inode = file;
    }
    CHECK(fs_view_renew(m.view) == 0 && fs_keep_newer(m.view, chunks, &count) == 0);
    struct shard_table table = kept_table();
    CU_ASSERT_EQUAL(fs_get_attr(m.view, file, &before), 0);
    m.now_ns = before.ctime_ns + 1000;
    struct fs_found_cold cold = {{file, 0, 1}, {code, 1, 4096, 77, 5}};
    restore(&table, &(struct fs_seen){.newer = chunks,
                                      .newer_count = count,
                                      .cold = &cold,
                                      .cold_count = has_cooled,
                                      .generation = 9999});
    CU_ASSERT_EQUAL(fs_get_attr(m.view, file, &after), 0);
    CU_ASSERT_EQUAL(fs_next_chunk(m.view, file, 1, &id), 0);
    machine_stop(&m);
    return id.generation;
}

#define FOUND(index, generation, size, count, newer) \
    ((struct fs_found){                              \
        .id = {0, index, generation}, .length = (size), .layout = (count), .is_newer = (newer)})
#define OLD(index, length)             FOUND(index, 1, length, 1, false)
#define WRITTEN(index, length)         FOUND(index, 1, length, 1, true)
#define NEW(index, generation, length) FOUND(index, generation, length, COPIES, true)
#define AFTER(...)                                     \
    generation_after((struct fs_found[]){__VA_ARGS__}, \
                     sizeof((struct fs_found[]){__VA_ARGS__}) / sizeof(struct fs_found))

enum { FIRST = FS_MOVE_STEP, SECOND = 3 * FS_MOVE_STEP }; /* what two moves make of generation 1 */

static void moved_files_are_found(void)
{
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 10)), FIRST);
    /* The old ones are being deleted. It was appended to. It moves again, and has done so. */
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 10), OLD(1, 10)), FIRST);
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 99), NEW(2, FIRST, 10)), FIRST);
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 10), NEW(0, SECOND, 4096)), FIRST);
    CU_ASSERT_EQUAL(
        AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 10), NEW(0, SECOND, 4096), NEW(1, SECOND, 10)),
        SECOND);
    /* A move does not copy a cold chunk. */
    has_cooled = true;
    CU_ASSERT_EQUAL(AFTER(NEW(1, FIRST, 10)), FIRST);
    has_cooled = false;
}

static void other_chunks_are_not_taken(void)
{
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 10), OLD(0, 4096), OLD(1, 10)), 1);
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 9)), 1);
    CU_ASSERT_EQUAL(AFTER(NEW(1, FIRST, 10)), 1);
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, SECOND, 10)), 1);
}

#define COPIED(index, generation, length) FOUND(index, generation, length, 1, true)

/* F7. A file that was truncated and written again looks the same, so each counts as written. */
static void cow_chunks_are_found(void)
{
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), COPIED(1, 3, 10), COPIED(1, 6, 10), COPIED(1, 9, 5)), 6);
    CU_ASSERT(restored.written_count == 1 && !(after.mode & S_ISUID));
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), OLD(1, 10), COPIED(1, 3, 10)), 1);
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), COPIED(1, 3, 9)), 1);
    /* Forged. */
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), COPIED(1, UINT32_MAX / 8 * 7, 10)), 1);
    CU_ASSERT_EQUAL(AFTER(NEW(0, UINT32_MAX, 4096), NEW(1, UINT32_MAX, 10)), 1);
    /* It was moved, and then copied on write. The chunks of one slot make no move. */
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST + 3, 10)), FIRST + 3);
    CU_ASSERT(restored.written_count == 1 && after.layout == COPIES);
    CU_ASSERT_EQUAL(AFTER(NEW(1, FIRST, 10), NEW(1, FIRST + 3, 10)), 1);
    /* It was frozen, and then moved. */
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST + 1, 4096), NEW(1, FIRST + 1, 10)), FIRST + 1);
    CU_ASSERT(restored.written_count == 1 && !(after.mode & S_ISUID));
}

/* F7: a snapshot keeps old chunks. A file must not get the old age in one, and the new in another.
 */
static void a_file_has_one_age(void)
{
    CU_ASSERT_EQUAL(AFTER(WRITTEN(0, 4096), OLD(1, 10), COPIED(1, 3, 10)), 3);
    CU_ASSERT_EQUAL(AFTER(COPIED(0, 5, 4096), OLD(1, 10), COPIED(1, 3, 10)), 3);
    CU_ASSERT_EQUAL(restored.written_count, 1);
    CU_ASSERT_EQUAL(AFTER(WRITTEN(0, 4096), OLD(1, 10), COPIED(1, 3, 9)), 1);
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), COPIED(0, 5, 4096), OLD(1, 10), COPIED(1, 3, 10)), 1);
}

static struct fs_found draft(struct fs_found chunk)
{
    chunk.is_draft = true;
    chunk.is_newer = false;
    return chunk;
}

/* F7: a power cut may have torn an unfinished copy, though it has its full length. */
static void no_file_takes_a_draft(void)
{
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), COPIED(1, 3, 10), draft(COPIED(1, 5, 10))), 3);
    CU_ASSERT_EQUAL(AFTER(WRITTEN(0, 4096), OLD(1, 10), draft(COPIED(1, 3, 10))), 1);
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), COPIED(1, 3, 10), NEW(0, FIRST + 3, 4096),
                          draft(NEW(1, FIRST + 3, 10))),
                    3);
    /* A chunkserver of 0.2.0 has stamped nothing. */
    CU_ASSERT_EQUAL(AFTER(draft(OLD(0, 4096)), draft(OLD(1, 10)), COPIED(1, 3, 10)), 1);
}

static struct fs_found later(struct fs_found chunk)
{
    chunk.is_after_restore = true;
    return chunk;
}

/* F8: after the restore of an older backup, a copy-on-write has copied bytes that are older than
 * this one. */
static void another_restore_is_the_last_resort(void)
{
    CU_ASSERT_EQUAL(AFTER(COPIED(0, 3, 4096), OLD(1, 10), later(COPIED(1, 5000, 10))), 1);
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), COPIED(1, 3, 10), later(COPIED(1, 5000, 10))), 3);
    /* That restore was finished, or has not frozen the file. */
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), later(COPIED(1, 5000, 10))), 5000);
    CU_ASSERT_EQUAL(AFTER(later(COPIED(0, 4000, 4096)), OLD(1, 10), later(COPIED(1, 5000, 10))),
                    5000);
    CU_ASSERT_EQUAL(AFTER(later(WRITTEN(0, 4096)), OLD(1, 10), later(COPIED(1, 5000, 10))), 5000);
}

static bool is_reverted(uint32_t generation)
{
    return generation == 1 && restored.reverted_count == 1 && restored.written_count == 0 &&
           after.ctime_ns > before.ctime_ns && after.mtime_ns == before.mtime_ns &&
           after.mode == before.mode;
}

/* F7: a copy-on-write; a write into a hole; a shorter rewrite; a move. Snapshots have kept the old
 * chunks. */
static void dropped_writes_are_listed(void)
{
    CU_ASSERT(is_reverted(AFTER(OLD(0, 4096), OLD(1, 10), COPIED(1, 3, 10))));
    CU_ASSERT(is_reverted(AFTER(OLD(0, 4096), OLD(1, 10), WRITTEN(2, 10))));
    CU_ASSERT(is_reverted(AFTER(OLD(0, 4096), OLD(1, 10), COPIED(0, 3, 7))));
    CU_ASSERT(is_reverted(AFTER(OLD(0, 4096), OLD(1, 10), NEW(0, FIRST, 4096), NEW(1, FIRST, 10))));
}

/* F27 */
static void changed_snapshots_are_told(void)
{
    CU_ASSERT(AFTER(OLD(0, 4096), WRITTEN(1, 10)) == 1 && snapshots_told == 0);
    has_snapshot = true;
    CU_ASSERT(AFTER(OLD(0, 4096), WRITTEN(1, 10)) == 1 && snapshots_told == 1);
    CU_ASSERT(AFTER(OLD(0, 4096), OLD(1, 10), COPIED(1, 3, 10)) == 1 && snapshots_told == 0);
    has_snapshot = false;
}

/* D4: no file has other bytes than at the backup, and the same ctime. */
static void newer_bytes_show_in_the_times(void)
{
    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), OLD(1, 10), OLD(2, 10)), 1);
    CU_ASSERT(after.ctime_ns == before.ctime_ns && after.mode == before.mode);
    CU_ASSERT_EQUAL(restored.written_count + restored.moved_count + restored.reverted_count, 0);

    CU_ASSERT_EQUAL(AFTER(OLD(0, 4096), WRITTEN(1, 10)), 1);
    CU_ASSERT(after.ctime_ns > before.ctime_ns && after.mtime_ns == after.ctime_ns);
    CU_ASSERT((before.mode & S_ISUID) && !(after.mode & S_ISUID));
    CU_ASSERT(restored.written_count == 1 && restored.changed_ns == before.ctime_ns);

    /* It was moved, or truncated FIRST - 1 times and written again. */
    CU_ASSERT_EQUAL(AFTER(NEW(0, FIRST, 4096), NEW(1, FIRST, 10)), FIRST);
    CU_ASSERT(after.ctime_ns > before.ctime_ns && after.mtime_ns == before.mtime_ns);
    CU_ASSERT(restored.moved_count == 1 && restored.written_count == 0);
}

/* P4: any chunk counts, also in another table, into which the file may have moved. */
static void files_of_silent_shards_are_listed(void)
{
    struct rec_chunk_slot slots[] = {{0, 1, 1, 4096}, {1, 1, 1, 10}};
    for (unsigned round = 0; round < 4; round++) {
        machine_start(&m, kv_mem_create());
        form(COPIES);
        uint64_t file = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644);
        CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, file, CHUNK_SIZE + 10, INT64_MIN,
                              {.count = 2, .items = slots}),
                        0);
        CHECK(fs_view_renew(m.view) == 0 && fs_get_attr(m.view, file, &before) == 0);
        struct shard_table table = kept_table();
        struct layout_set *silent = xcalloc(table.shard_count, sizeof *silent);
        bool is_listed = round < 3;
        uint32_t first = ring_shard_of_chunk(file, 0, table.shard_count),
                 second = ring_shard_of_chunk(file, 1, table.shard_count), other = 0;
        while (other == first || other == second)
            other++;
        CHECK(other < table.shard_count);
        const uint32_t shards[] = {first, second, first, other};
        layout_set_add(&silent[shards[round]],
                       round == 2 ? layout_next(before.layout) : before.layout);
        m.now_ns = before.ctime_ns + 1000;
        restore(&table, &(struct fs_seen){.silent = silent});
        free(silent);
        CU_ASSERT_EQUAL(fs_get_attr(m.view, file, &after), 0);
        CU_ASSERT_EQUAL(restored.maybe_old_count, is_listed);
        CU_ASSERT_EQUAL(after.ctime_ns, before.ctime_ns + (is_listed ? 999 : 0));
        CU_ASSERT(after.mtime_ns == before.mtime_ns && restored.changed_ns == before.ctime_ns);
        machine_stop(&m);
    }
}

/* A write to a clone has put the new chunk into another shard than the shared one. */
static void clones_of_silent_shards_are_listed(void)
{
    struct rec_chunk_slot slot = {.generation = 1, .blocks = 1, .length = BLOCK_SIZE};
    machine_start(&m, kv_mem_create());
    form(COPIES);
    uint32_t count = fs_shard_table(m.fs)->shard_count;
    uint64_t file = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644), clone = file;
    for (char name[] = "A";
         ring_shard_of_chunk(clone, 0, count) == ring_shard_of_chunk(file, 0, count); name[0]++)
        clone = machine_make(&m, ROOT, ROOT_INODE, name, S_IFREG | 0644);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_commit, ROOT, file, BLOCK_SIZE, INT64_MIN, {.count = 1, .items = &slot}), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_clone, ROOT, clone, file, 0, UINT64_MAX), 0);
    struct shard_table table = kept_table();
    struct layout_set *silent = xcalloc(count, sizeof *silent);
    layout_set_add(&silent[ring_shard_of_chunk(clone, 0, count)], COPIES);
    restore(&table, &(struct fs_seen){.silent = silent});
    free(silent);
    CU_ASSERT_EQUAL(restored.maybe_old_count, 1);
    machine_stop(&m);
}

/* A file that is large enough may have cooled into a silent shard since the backup. */
static void files_of_silent_cold_shards_are_listed(void)
{
    for (uint32_t size = COLD_BYTES_MIN - 1; size <= COLD_BYTES_MIN; size++) {
        struct rec_chunk_slot slot = {.generation = 1, .blocks = 1, .length = size};
        machine_start(&m, kv_mem_create());
        form(COPIES);
        uint64_t file = machine_make(&m, ROOT, ROOT_INODE, "f", S_IFREG | 0644);
        CU_ASSERT_EQUAL(
            APPLY(&m, meta_commit, ROOT, file, size, INT64_MIN, {.count = 1, .items = &slot}), 0);
        struct shard_table table = kept_table();
        struct layout_set *silent = xcalloc(table.shard_count, sizeof *silent);
        layout_set_add(&silent[ring_shard_of_chunk(file, 0, table.shard_count)],
                       layout_of_code(CLASS_DEFAULT, 2, 2));
        restore(&table, &(struct fs_seen){.silent = silent});
        free(silent);
        CU_ASSERT_EQUAL(restored.maybe_old_count, size == COLD_BYTES_MIN);
        machine_stop(&m);
    }
}

CU_TestInfo restore_tests[] = {
    {"clones_of_silent_shards_are_listed", clones_of_silent_shards_are_listed},
    {"files_of_silent_cold_shards_are_listed", files_of_silent_cold_shards_are_listed},
    {"files_of_silent_shards_are_listed", files_of_silent_shards_are_listed},
    {"newer_bytes_show_in_the_times", newer_bytes_show_in_the_times},
    {"changed_snapshots_are_told", changed_snapshots_are_told},
    {"moved_files_are_found", moved_files_are_found},
    {"other_chunks_are_not_taken", other_chunks_are_not_taken},
    {"cow_chunks_are_found", cow_chunks_are_found},
    {"a_file_has_one_age", a_file_has_one_age},
    {"no_file_takes_a_draft", no_file_takes_a_draft},
    {"dropped_writes_are_listed", dropped_writes_are_listed},
    {"another_restore_is_the_last_resort", another_restore_is_the_last_resort},
    {"a_restored_mirror_is_read_only", a_restored_mirror_is_read_only},
    {"a_restored_standby_may_have_half_a_round", a_restored_standby_may_have_half_a_round},
    {"orphans_leave_their_quota", orphans_leave_their_quota},
    {"a_restore_ends_all_file_handles", a_restore_ends_all_file_handles},
    {"a_new_cluster_has_other_file_handles", a_new_cluster_has_other_file_handles},
    {"lost_chunks_are_dead", lost_chunks_are_dead},
    {"the_newest_table_restarts_fully", the_newest_table_restarts_fully},
    CU_TEST_INFO_NULL};
