/* Numbers of copies: who may set them, who inherits them, and moving a file into another table
 * (docs/internals/replicas.md). */
#include "metaserver/fs/chunks/layout_job_walk.h"
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;

#define ROOT caller_of(&m, 0, 0)
#define USER caller_of(&m, 100, 100)

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

static struct wire_attr entry(void)
{
    struct msg_meta_entry_r r = {0};
    CU_ASSERT_EQUAL(decode_meta_entry_r(m.result.body, &r), 0);
    return r.attr;
}

static struct wire_attr attr_of(uint64_t inode)
{
    struct wire_attr a = {0};
    CU_ASSERT_EQUAL(fs_get_attr(m.view, inode, &a), 0);
    return a;
}

static uint64_t make(struct wire_caller c, uint64_t parent, const char *name, uint32_t mode)
{
    return machine_make(&m, c, parent, name, mode);
}

static int set(struct wire_caller c, uint64_t inode, uint8_t copies)
{
    return APPLY(&m, meta_set_copies, c, inode, copies);
}

/* `known`: the generation that the writer's chunk map came with. */
static int commit(uint64_t inode, uint32_t index, uint32_t generation, uint32_t known)
{
    struct rec_chunk_slot slot = {.index = index, .generation = generation};
    uint64_t size = (uint64_t)(index + 1) * CHUNK_SIZE;
    return APPLY(&m, meta_commit, ROOT, inode, size, INT64_MIN, {.count = 1, .items = &slot},
                 known);
}

/* A file on its way into another table, as the leader has seen it at the begin. */
struct move {
    uint32_t job, generation; /* of the new chunks */
    struct layout_job_item item;
};

static int move_begin(uint64_t inode, uint8_t copies, struct move *ret)
{
    struct msg_job_start_r started;
    int status = APPLY(&m, job_start, .kind = JOB_COPIES, .inode = inode, .copies = copies);
    if (status != 0)
        return status;
    CU_ASSERT_EQUAL(decode_job_start_r(m.result.body, &started), 0);
    CU_ASSERT_EQUAL(layout_job_look(m.view, inode, &ret->item), 0);
    ret->job = started.job;
    ret->generation = ret->item.attr.chunk_generation + FS_MOVE_STEP - 1;
    return APPLY(&m, layout_job_begin, started.job, inode, ret->item.attr.chunk_generation,
                 ret->item.attr.data_version);
}

static int move_end(const struct move *b)
{
    return APPLY(&m, layout_job_end, b->job, b->item.attr.inode, b->generation, b->item.chunk_total,
                 b->item.attr.data_version);
}

static void cancel(const struct move *b)
{
    CU_ASSERT_EQUAL(APPLY(&m, job_set, b->job, JOB_CANCEL), 0);
}

static int move_to(uint64_t inode, uint8_t copies)
{
    struct move b;
    int status = move_begin(inode, copies, &b);
    if (status == 0)
        status = move_end(&b);
    cancel(&b);
    return status;
}

/* New entries inherit, what is there stays; the owner and root may, others may not. */
static void directories_are_inherited(void)
{
    begin();
    CU_ASSERT_EQUAL(fs_layouts_wanted(m.fs).bits[0], 1u << 1);
    uint64_t dir = make(ROOT, ROOT_INODE, "d", S_IFDIR | 0777);
    uint64_t old = make(USER, dir, "old", S_IFREG | 0644);
    CU_ASSERT_EQUAL(set(USER, dir, 3), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(set(ROOT, dir, 0), -ERR_INVALID);
    CU_ASSERT_EQUAL(set(ROOT, dir, COPIES_MAX + 1), -ERR_INVALID);
    CU_ASSERT_EQUAL(set(ROOT, 4711, 3), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(fs_layouts_wanted(m.fs).bits[0], 1u << 1);
    CU_ASSERT_EQUAL(set(ROOT, dir, 3), 0);
    CU_ASSERT_EQUAL(entry().layout, 3);
    CU_ASSERT_EQUAL(fs_layouts_wanted(m.fs).bits[0], 1u << 1 | 1u << 3);
    CU_ASSERT_EQUAL(attr_of(old).layout, 1);
    CU_ASSERT_EQUAL(attr_of(make(USER, dir, "new", S_IFREG | 0644)).layout, 3);
    uint64_t sub = make(USER, dir, "sub", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(attr_of(make(USER, sub, "deep", S_IFREG | 0644)).layout, 3);
    CU_ASSERT_EQUAL(set(USER, sub, 2), 0);
    CU_ASSERT_EQUAL(attr_of(make(USER, sub, "deeper", S_IFREG | 0644)).layout, 2);
    CU_ASSERT_EQUAL(attr_of(dir).layout, 3);
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, ROOT, dir, S("link"), S("old")), 0);
    CU_ASSERT_EQUAL(set(ROOT, entry().inode, 2), -ERR_INVALID);
    end();
}

/* What is wanted outlives a restart, and a batch that is taken back leaves nothing. */
static void wanted_tables_are_kept(void)
{
    char dir[64];
    machine_start(&m, lmdb_in_new_dir(dir));
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL(set(ROOT, ROOT_INODE, 5), 0);
    bytes_clear(&m.body);
    struct msg_meta_set_copies body = {ROOT, ROOT_INODE, 4};
    encode_meta_set_copies(&m.body, &body);
    struct fs_command c = {.code = MSG_meta_set_copies, .body = bytes_slice(&m.body)};
    bytes_clear(&m.envelope);
    fs_command_encode(&c, &m.envelope);
    CU_ASSERT_EQUAL(fs_begin_batch(m.fs), 0);
    CU_ASSERT_EQUAL(fs_apply(m.fs, m.index + 1, 1, bytes_slice(&m.envelope), &m.result), 0);
    CU_ASSERT_EQUAL(fs_layouts_wanted(m.fs).bits[0], 1u << 1 | 1u << 4 | 1u << 5);
    fs_abort_batch(m.fs);
    CU_ASSERT_EQUAL(fs_layouts_wanted(m.fs).bits[0], 1u << 1 | 1u << 5);
    machine_check(&m);
    machine_stop(&m);
    struct kv *again;
    CU_ASSERT_EQUAL_FATAL(kv_lmdb_open(dir, 64 << 20, &again), 0);
    machine_start(&m, again);
    CU_ASSERT_EQUAL(fs_layouts_wanted(m.fs).bits[0], 1u << 1 | 1u << 5);
    end();
    remove_dir(dir);
}

static unsigned garbage_of(uint8_t copies, uint32_t generation)
{
    struct fs_garbage g = {0};
    unsigned count = 0;
    while (fs_next_garbage(m.view, g.seq, &g) == 0)
        count += g.layout == copies && g.id.generation == generation;
    return count;
}

/* The slots change in one entry; what they named is garbage of the old table; contents, size and
 * mtime stay, kept chunk maps do not. */
static void moves_switch_all_chunks(void)
{
    struct move b;
    begin();
    uint64_t f = make(ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(move_begin(f, 3, &b), -ERR_INVALID); /* nothing to move */
    cancel(&b);
    CU_ASSERT(commit(f, 0, 1, 1) == 0 && commit(f, 2, 1, 1) == 0 && commit(f, 300, 1, 1) == 0);
    struct wire_attr before = attr_of(f);
    CU_ASSERT_EQUAL(set(ROOT, f, 3), -ERR_NOT_EMPTY_STATE);
    CU_ASSERT_EQUAL(move_begin(f, 1, &b), -ERR_INVALID);
    cancel(&b);
    CU_ASSERT_EQUAL(move_begin(f, 3, &b), 0);
    CU_ASSERT(b.generation == FS_MOVE_STEP && b.item.chunk_total == 3 &&
              attr_of(f).chunk_generation == FS_MOVE_STEP + 1);
    CU_ASSERT_EQUAL(fs_layouts_wanted(m.fs).bits[0],
                    1u << 1 | 1u << 3); /* formed before the first write */
    struct chunk_id old = {f, 2, 1}, made = {f, 2, b.generation}, next;
    CU_ASSERT(fs_find_chunk(m.view, &old) == 0 && fs_find_chunk(m.view, &made) == 0);
    CU_ASSERT(fs_next_chunk(m.view, f, 3, &next) == 0 && next.index == 300);
    CU_ASSERT_EQUAL(fs_next_chunk(m.view, f, 301, &next), -ERR_NO_ENTRY);
    machine_check(&m);
    CU_ASSERT_EQUAL(move_end(&b), 0);
    struct wire_attr after = attr_of(f);
    CU_ASSERT(after.layout == 3 && after.size == before.size && after.mtime_ns == before.mtime_ns);
    CU_ASSERT(after.data_version > before.data_version &&
              after.chunk_generation == 1 + 2 * FS_MOVE_STEP);
    CU_ASSERT(fs_find_chunk(m.view, &old) == -ERR_NO_ENTRY && fs_find_chunk(m.view, &made) == 0);
    CU_ASSERT_EQUAL(garbage_of(1, 1), 3);
    const struct job *j = fs_job(m.fs, b.job);
    CU_ASSERT(j->slots_done == 1 && j->chunks_done == 3 && j->bytes_done == 3ull * CHUNK_SIZE);
    CU_ASSERT_EQUAL(move_end(&b), -ERR_INVALID); /* it is there */
    CU_ASSERT_EQUAL(fs_job(m.fs, b.job)->slots_done, 1);
    CU_ASSERT_EQUAL(ASK(&m, meta_chunks, .inode = f, .count_max = 10), 0);
    struct msg_meta_chunks_r r;
    CU_ASSERT_EQUAL(decode_meta_chunks_r(bytes_slice(&m.out), &r), 0);
    CU_ASSERT(r.layout == 3 && r.generation == after.chunk_generation && r.chunks.count == 3 &&
              r.end);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, ROOT_INODE, S("f")), 0);
    struct fs_status s;
    fs_get_status(m.fs, &s);
    CU_ASSERT_EQUAL(s.garbage_count, 6);
    end();
}

/* Whatever was written, or may be, since the begin makes what was copied worthless. */
static void moves_end_only_undisturbed(void)
{
    struct move b, other;
    begin();
    uint64_t f = make(ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(commit(f, 0, 1, 1), 0);
    CU_ASSERT_EQUAL(move_begin(f, 2, &b), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, f, 0, INT64_MIN), 0); /* written in place */
    CU_ASSERT_EQUAL(move_end(&b), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_begin, b.job, f, b.item.attr.chunk_generation,
                          b.item.attr.data_version),
                    -ERR_FILE_OPEN); /* of what it was before */
    CU_ASSERT_EQUAL(move_begin(f, 2, &b), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, f, .valid = SETATTR_SIZE, .size = 5), 0);
    CU_ASSERT_EQUAL(move_end(&b), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(move_begin(f, 2, &b), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, ROOT_INODE, S("f"), 0600, OPEN_WRITE), 0);
    CU_ASSERT_EQUAL(move_end(&b), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(move_begin(f, 2, &b), 0);
    CU_ASSERT_EQUAL(move_begin(f, 2, &other), 0); /* the next leader's */
    CU_ASSERT(other.job == b.job && other.generation > b.generation + 1);
    CU_ASSERT_EQUAL(garbage_of(2, b.generation), 1); /* what the first one made */
    CU_ASSERT_EQUAL(move_end(&b), -ERR_FILE_OPEN);
    struct chunk_id dead = {f, 0, b.generation}, made = {f, 0, other.generation};
    CU_ASSERT(fs_find_chunk(m.view, &dead) == -ERR_NO_ENTRY && fs_find_chunk(m.view, &made) == 0);
    /* neither names, readers nor attributes disturb */
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, ROOT_INODE, S("f"), 0600, OPEN_READ), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("f"), ROOT_INODE, S("g"), 0), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, f, .valid = SETATTR_MODE, .mode = 0600), 0);
    CU_ASSERT_EQUAL(move_end(&other), 0);
    CU_ASSERT_EQUAL(attr_of(f).layout, 2);
    cancel(&other);
    CU_ASSERT_EQUAL(move_begin(f, 3, &b), 0);
    cancel(&b);
    CU_ASSERT_EQUAL(move_end(&b), -ERR_CANCELLED); /* nothing moves for a job that has ended */
    CU_ASSERT_EQUAL(move_begin(f, 1, &other), 0);  /* its leader is gone: found by the next job */
    CU_ASSERT(garbage_of(3, b.generation) == 1 && garbage_of(1, b.generation) == 0);
    end();
}

/* What was made for a move that is given up is garbage; what the file has is not, however late. */
static void given_up_moves_leave_nothing(void)
{
    struct move b;
    begin();
    uint64_t f = make(ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    CU_ASSERT(commit(f, 0, 1, 1) == 0 && commit(f, 1, 1, 1) == 0 && commit(f, 9, 1, 1) == 0);
    CU_ASSERT_EQUAL(move_begin(f, 2, &b), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_drop, f, b.generation, 2, 2), 0);
    CU_ASSERT_EQUAL(garbage_of(2, b.generation), 2); /* the third was not begun */
    CU_ASSERT_EQUAL(move_end(&b), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(move_begin(f, 2, &b), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_drop, f, b.generation, 2, 0),
                    0); /* before the first one */
    struct move next;
    CU_ASSERT_EQUAL(move_begin(f, 2, &next), 0);
    CU_ASSERT_EQUAL(garbage_of(2, b.generation), 0);
    b = next;
    CU_ASSERT_EQUAL(move_end(&b), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_drop, f, b.generation, 2, 10), 0);
    CU_ASSERT_EQUAL(garbage_of(2, b.generation), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_drop, f, attr_of(f).chunk_generation, 2, 10),
                    -ERR_INVALID);
    end();
}

/* D12: who wrote with an older chunk map wrote to chunks that are garbage: its commit is refused,
 * so that the writer hears of it. */
static void late_commits_are_refused(void)
{
    begin();
    uint64_t f = make(ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(set(ROOT, f, 2), 0); /* without chunks: at once */
    uint32_t now = entry().chunk_generation;
    CU_ASSERT_EQUAL(now, 2);
    CU_ASSERT_EQUAL(commit(f, 0, 1, 1), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(attr_of(f).size, 0);
    CU_ASSERT_EQUAL(commit(f, 0, now, now), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, f, .valid = SETATTR_SIZE, .size = 0), 0);
    CU_ASSERT_EQUAL(commit(f, 0, now, now), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(commit(f, 0, now + 1, now), 0);
    CU_ASSERT_EQUAL(commit(f, 0, now + 1, now), 0); /* two writers made it */
    struct move b;
    struct wire_attr before = attr_of(f);
    CU_ASSERT_EQUAL(move_begin(f, 1, &b), 0);
    CU_ASSERT(attr_of(f).version > before.version);
    CU_ASSERT_EQUAL(commit(f, 1, now + 1, now), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(commit(f, 1, attr_of(f).chunk_generation, now), 0); /* and the move is off */
    CU_ASSERT_EQUAL(move_end(&b), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(move_to(f, 1), 0);
    CU_ASSERT_EQUAL(move_to(f, 2), 0); /* the same number again, other chunks */
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, f, 0, INT64_MIN, .generation = now + 1),
                    -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(commit(f, 2, attr_of(f).chunk_generation, attr_of(f).chunk_generation), 0);
    end();
}

/* ---- jobs ---- */

static struct msg_job_start_r started(void)
{
    struct msg_job_start_r r = {0};
    CU_ASSERT_EQUAL(decode_job_start_r(m.result.body, &r), 0);
    return r;
}

/* A directory of the user in the root, where only root may make any. */
static uint64_t make_users(const char *name, uint32_t mode)
{
    uint64_t inode = make(ROOT, ROOT_INODE, name, mode);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, inode, .valid = SETATTR_UID, .uid = 100), 0);
    return inode;
}

static int start(uint64_t inode, uint8_t copies, bool recursive, uint32_t uid)
{
    return APPLY(&m, job_start, .kind = JOB_COPIES, .inode = inode, .copies = copies,
                 .recursive = recursive, .uid = uid, .path = S("/somewhere"));
}

/* The owner may and root; the same again is the same job; two that want different numbers for some
 * files do not run at a time. All of it outlives a restart. */
static void jobs_do_not_undo_each_other(void)
{
    begin();
    uint64_t dir = make_users("d", S_IFDIR | 0777);
    uint64_t sub = make(USER, dir, "sub", S_IFDIR | 0777), file = make(USER, sub, "f", S_IFREG);
    uint64_t beside = make_users("beside", S_IFDIR | 0777);
    CU_ASSERT_EQUAL(start(dir, 3, true, 7), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(start(dir, 0, true, 0), -ERR_INVALID);
    CU_ASSERT_EQUAL(start(dir, COPIES_MAX + 1, true, 0), -ERR_INVALID);
    CU_ASSERT_EQUAL(start(4711, 3, true, 0), -ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(start(sub, 3, true, 100), 0);
    CU_ASSERT(started().job == 1 && started().is_new);
    CU_ASSERT(attr_of(sub).layout == 3 && attr_of(file).layout == 1); /* new ones are right */
    CU_ASSERT_EQUAL(start(sub, 3, true, 100), 0);
    CU_ASSERT(started().job == 1 && !started().is_new);
    CU_ASSERT_EQUAL(start(sub, 2, false, 0), -ERR_REFUSED);
    CU_ASSERT_EQUAL(start(dir, 2, true, 0), -ERR_REFUSED);       /* it is above */
    uint64_t theirs = make(ROOT, sub, "theirs", S_IFDIR | 0777); /* job 1 passes it by */
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, theirs, .valid = SETATTR_UID, .uid = 200), 0);
    CU_ASSERT_EQUAL(start(theirs, 2, false, 200), 0);
    CU_ASSERT_EQUAL(APPLY(&m, job_set, started().job, .action = JOB_CANCEL), 0);
    CU_ASSERT_EQUAL(start(dir, 3, true, 0), 0);
    CU_ASSERT_EQUAL(start(theirs, 2, false, 200), -ERR_REFUSED); /* root's does not */
    CU_ASSERT_EQUAL(start(make(USER, sub, "deep", S_IFDIR), 2, false, 0), -ERR_REFUSED);
    CU_ASSERT_EQUAL(start(beside, 2, true, 0), 0);
    CU_ASSERT_EQUAL(start(file, 2, false, 0), 0); /* it does not know where it is */
    const struct job *j = fs_job(m.fs, 1);
    CU_ASSERT(j->of_copies.request.copies == 3 && j->of_copies.is_recursive &&
              j->of_copies.uid == 100);
    CU_ASSERT_STRING_EQUAL(j->of_copies.path, "/somewhere");
    CU_ASSERT_EQUAL(APPLY(&m, job_end, .job = 1, .refused = 5, .lost = 2), 0);
    j = fs_job(m.fs, 1);
    CU_ASSERT(j->state == JOB_DONE && j->of_copies.refused == 5 && j->of_copies.lost == 2);
    end(); /* the rows and what is in memory are equal */
}

static void enlist(void)
{
    for (uint8_t i = 1; i <= COPIES_MAX; i++)
        CU_ASSERT_EQUAL(APPLY(&m, target_register, .uuid = {{i}}, .incarnation = 1, .host = S("h")),
                        0);
}

/* How many jobs a user can start for directories that the user owns. */
static unsigned start_many(uint32_t uid)
{
    char name[32];
    for (unsigned count = 0;; count++) {
        (void)snprintf(name, sizeof name, "%u-%u", uid, count);
        uint64_t dir = make(ROOT, ROOT_INODE, name, S_IFDIR | 0755);
        CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, dir, .valid = SETATTR_UID, .uid = uid), 0);
        int status = start(dir, 3, true, uid);
        if (status != 0) {
            CU_ASSERT_EQUAL(status, -ERR_LIMIT);
            return count;
        }
    }
}

/* However many jobs users have, a drain and root's own begin; and one user leaves places to the
 * others. */
static void users_keep_nobody_out(void)
{
    begin();
    enlist();
    CU_ASSERT_EQUAL(start_many(100), JOBS_OF_USERS_MAX / 2);
    CU_ASSERT_EQUAL(start_many(200), JOBS_OF_USERS_MAX / 4);
    CU_ASSERT_EQUAL(start_many(300), JOBS_OF_USERS_MAX / 8);
    CU_ASSERT(start_many(400) == 1 && start_many(500) == 1 && start_many(600) == 0);
    struct rec_target_ref ref = {1};
    CU_ASSERT_EQUAL(APPLY(&m, job_start, .kind = JOB_DRAIN, .targets = {.count = 1, .items = &ref}),
                    0);
    CU_ASSERT_EQUAL(start_many(0), JOBS_OF_ADMIN_MAX - 1);
    CU_ASSERT_EQUAL(APPLY(&m, job_set, 1, JOB_CANCEL), 0);
    CU_ASSERT_EQUAL(start_many(700), 1);
    end();
}

/* Many at once; what needs copying, is another user's or gone is passed over. */
static void changes_without_copying(void)
{
    begin();
    uint64_t dir = make_users("d", S_IFDIR | 0777);
    uint64_t empty = make(USER, dir, "empty", S_IFREG | 0644);
    uint64_t full = make(USER, dir, "full", S_IFREG | 0644);
    uint64_t other = make(ROOT, dir, "other", S_IFREG | 0644);
    CU_ASSERT_EQUAL(commit(full, 0, 1, 1), 0);
    CU_ASSERT_EQUAL(start(dir, 3, true, 100), 0);
    struct rec_inode_ref refs[] = {{.inode = dir},   {.inode = 4711},  {.inode = full},
                                   {.inode = other}, {.inode = empty}, {.inode = empty}};
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_change, 1, {.count = 6, .items = refs}), 0);
    CU_ASSERT(attr_of(dir).layout == 3 && attr_of(empty).layout == 3);
    CU_ASSERT(attr_of(full).layout == 1 && attr_of(other).layout == 1);
    CU_ASSERT_EQUAL(fs_job(m.fs, 1)->slots_done, 1);
    CU_ASSERT_EQUAL(commit(empty, 0, 1, 1), -ERR_STALE_HANDLE); /* D12 */
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_begin, 1, other, 1, attr_of(other).data_version),
                    -ERR_PERMISSION);
    CU_ASSERT_EQUAL(APPLY(&m, job_set, 1, JOB_CANCEL), 0);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_change, 1, {.count = 6, .items = refs}), -ERR_CANCELLED);
    end();
}

/* ---- tables that go ---- */

static int unform(uint8_t copies)
{
    return APPLY(&m, shards_unform, copies, m.index);
}

/* A table goes when no file, no directory and no deleted chunk has its number, and nobody has
 * wanted it since the leader looked. */
static void a_table_that_nobody_uses_goes(void)
{
    struct move b;
    begin();
    enlist();
    const struct shard_table *t = fs_shard_table(m.fs);
    uint64_t dir = make(ROOT, ROOT_INODE, "d", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(set(ROOT, dir, 5), 0);
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 1), 0);
    CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 5), 0);
    CU_ASSERT_EQUAL(unform(5), -ERR_REFUSED);
    uint64_t f = make(ROOT, dir, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, ROOT, dir, S("link"), S("f")), 0); /* needs none */
    CU_ASSERT_EQUAL(set(ROOT, dir, 1), 0);
    CU_ASSERT(fs_layouts_unused(m.fs).bits[0] == 0 && unform(5) == -ERR_REFUSED); /* f */
    CU_ASSERT_EQUAL(commit(f, 0, 1, 1), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("f")), 0);
    CU_ASSERT_EQUAL(unform(5), -ERR_REFUSED); /* its chunk has to be deleted */
    struct fs_garbage g = {0};
    CU_ASSERT_EQUAL(fs_next_garbage(m.view, 0, &g), 0);
    struct rec_garbage_ref row = {.seq = g.seq};
    CU_ASSERT_EQUAL(APPLY(&m, garbage_done, {.count = 1, .items = &row}), 0);
    CU_ASSERT_EQUAL(fs_layouts_unused(m.fs).bits[0], 1u << 5);
    f = make(ROOT, dir, "g", S_IFREG | 0644);
    CU_ASSERT_EQUAL(commit(f, 0, 1, 1), 0);
    uint64_t looked = m.index;
    CU_ASSERT_EQUAL(move_begin(f, 5, &b), 0);
    CU_ASSERT(fs_layouts_unused(m.fs).bits[0] == 0 &&
              unform(5) == -ERR_REFUSED); /* it is copied there */
    CU_ASSERT_EQUAL(APPLY(&m, job_set, b.job, JOB_PAUSE), 0);
    CU_ASSERT_EQUAL(unform(5), -ERR_REFUSED);
    cancel(&b);
    CU_ASSERT_EQUAL(APPLY(&m, shards_unform, 5, looked), -ERR_REFUSED); /* wanted since */
    CU_ASSERT(unform(1) == -ERR_INVALID && unform(0) == -ERR_INVALID && unform(6) == -ERR_INVALID);
    CU_ASSERT(t->shards[5] != NULL);
    CU_ASSERT_EQUAL(unform(5), 0);
    CU_ASSERT(!t->shards[5] && t->shards[1] && fs_layouts_wanted(m.fs).bits[0] == 1u << 1);
    CU_ASSERT_EQUAL(unform(5), 0); /* a repeat */
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_drop, f, b.generation, 5, 1), 0);
    CU_ASSERT_EQUAL(garbage_of(5, b.generation), 0); /* nobody could delete it */
    end();
}

/* Neither a restart nor a batch that is taken back makes an epoch come twice. */
static void epochs_never_come_again(void)
{
    char dir[64];
    machine_start(&m, lmdb_in_new_dir(dir));
    machine_init_cluster(&m);
    enlist();
    uint64_t last = 0, session = m.session;
    for (unsigned life = 0; life < 4; life++) {
        CU_ASSERT_EQUAL(set(ROOT, ROOT_INODE, 3), 0);
        CU_ASSERT_EQUAL(APPLY(&m, shards_form, .layout = 3), 0);
        for (uint32_t n = 0; n < 8; n++)
            CU_ASSERT(shard_table_shard(fs_shard_table(m.fs), 3, n)->epoch > last);
        struct rec_target_life one = {.target = 1, .incarnation = life + 1};
        CU_ASSERT_EQUAL(APPLY(&m, target_offline, {.count = 1, .items = &one}), 0);
        CU_ASSERT_EQUAL(APPLY(&m, target_register, .uuid = {{1}}, .incarnation = life + 2), 0);
        for (uint32_t n = 0; n < 8; n++)
            if (shard_table_shard(fs_shard_table(m.fs), 3, n)->epoch > last)
                last = shard_table_shard(fs_shard_table(m.fs), 3, n)->epoch;
        CU_ASSERT_EQUAL(set(ROOT, ROOT_INODE, 1), 0);
        CU_ASSERT_EQUAL(fs_begin_batch(m.fs), 0);
        struct msg_shards_unform body = {3, m.index};
        bytes_clear(&m.body);
        encode_shards_unform(&m.body, &body);
        struct fs_command c = {.code = MSG_shards_unform, .body = bytes_slice(&m.body)};
        bytes_clear(&m.envelope);
        fs_command_encode(&c, &m.envelope);
        CU_ASSERT_EQUAL(fs_apply(m.fs, m.index + 1, 1, bytes_slice(&m.envelope), &m.result), 0);
        CU_ASSERT(m.result.status == 0 && !fs_shard_table(m.fs)->shards[3]);
        fs_abort_batch(m.fs);
        CU_ASSERT(fs_shard_table(m.fs)->shards[3] != NULL);
        CU_ASSERT_EQUAL(unform(3), 0);
        machine_check(&m);
        uint64_t sequence = m.sequence;
        machine_stop(&m);
        struct kv *again;
        CU_ASSERT_EQUAL_FATAL(kv_lmdb_open(dir, 64 << 20, &again), 0);
        machine_start(&m, again);
        m.session = session;
        m.sequence = sequence;
        CU_ASSERT(shard_table_is_gone(fs_shard_table(m.fs), 3));
    }
    end();
    remove_dir(dir);
}

/* D9: the chunks that a dead writer never committed must not pass for those of a move. */
static void new_generation_ends_a_move(void)
{
    struct move b;
    bool is_dead = false;
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    uint64_t f = make(ROOT, ROOT_INODE, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(commit(f, 0, 1, 1), 0);
    CU_ASSERT_EQUAL(move_begin(f, 2, &b), 0);
    struct chunk_id uncommitted = {f, 1, attr_of(f).chunk_generation};
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, f, .valid = SETATTR_GENERATION), 0);
    CU_ASSERT_EQUAL(move_end(&b), -ERR_FILE_OPEN);
    CU_ASSERT_EQUAL(APPLY(&m, layout_job_drop, f, b.generation, 2, 1), 0);
    CU_ASSERT_EQUAL(fs_chunk_is_dead(m.view, &uncommitted, 0, &is_dead), 0);
    CU_ASSERT_TRUE(is_dead);
    end();
}

#define TESTS(T)                     \
    T(directories_are_inherited)     \
    T(wanted_tables_are_kept)        \
    T(moves_switch_all_chunks)       \
    T(moves_end_only_undisturbed)    \
    T(given_up_moves_leave_nothing)  \
    T(new_generation_ends_a_move)    \
    T(late_commits_are_refused)      \
    T(jobs_do_not_undo_each_other)   \
    T(users_keep_nobody_out)         \
    T(changes_without_copying)       \
    T(a_table_that_nobody_uses_goes) \
    T(epochs_never_come_again)

CU_TestInfo copies_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
