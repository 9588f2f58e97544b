/* The state as a whole: a reference model, two stores, snapshots, replicas, garbage, restarts. */
#include "common/base/prng.h"
#include "metaserver/fs/chunks/layout_job_walk.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { NODES_MAX = 4000, NAMES = 24, LIVE_MAX = 300 };

static uint64_t seed(void)
{
    const char *text = getenv("SEED");
    return text ? strtoull(text, NULL, 10) : 1;
}

/* ---- a reference model: nodes and a flat list of names ---- */

struct model_node {
    uint64_t inode, size;
    unsigned nlink; /* names; directories: 1 */
    uint8_t copies;
    uint8_t xattrs; /* bit n: it has user.N, whose value is the number of its last change */
    uint8_t values[8];
    bool directory;
};
struct model_name {
    unsigned parent, child, name;
    bool used;
};
struct model {
    struct model_node nodes[NODES_MAX];
    struct model_name names[LIVE_MAX];
    unsigned node_count;
};

static struct model_name *model_find(struct model *t, unsigned parent, unsigned name)
{
    for (unsigned i = 0; i < LIVE_MAX; i++)
        if (t->names[i].used && t->names[i].parent == parent && t->names[i].name == name)
            return &t->names[i];
    return NULL;
}

static struct model_name *model_free(struct model *t)
{
    for (unsigned i = 0; i < LIVE_MAX; i++)
        if (!t->names[i].used)
            return &t->names[i];
    return NULL;
}

static bool model_empty(const struct model *t, unsigned directory)
{
    for (unsigned i = 0; i < LIVE_MAX; i++)
        if (t->names[i].used && t->names[i].parent == directory)
            return false;
    return true;
}

static bool model_is_under(const struct model *t, unsigned node, unsigned above)
{
    while (node != above && node != 0)
        for (unsigned i = 0; i < LIVE_MAX; i++)
            if (t->names[i].used && t->names[i].child == node) {
                node = t->names[i].parent;
                break;
            }
    return node == above;
}

static int model_rename(struct model *t, unsigned parent, unsigned name, unsigned to, unsigned as)
{
    struct model_name *old = model_find(t, parent, name), *target = model_find(t, to, as);
    if (!old)
        return -ERR_NO_ENTRY;
    struct model_node *moved = &t->nodes[old->child];
    if (moved->directory && parent != to && model_is_under(t, to, old->child))
        return -ERR_INVALID;
    if (target && target->child == old->child)
        return 0;
    if (target) {
        struct model_node *victim = &t->nodes[target->child];
        if (moved->directory && !victim->directory)
            return -ERR_NOT_DIR;
        if (!moved->directory && victim->directory)
            return -ERR_IS_DIR;
        if (victim->directory && !model_empty(t, target->child))
            return -ERR_NOT_EMPTY;
        victim->nlink--;
        target->used = false;
    }
    old->parent = to;
    old->name = as;
    return 0;
}

static struct machine m;
static struct model *model;

static char name_text[8];
static struct slice text_of(unsigned name)
{
    CHECK(snprintf(name_text, sizeof name_text, "n%u", name) > 0);
    return slice_str(name_text);
}

/* A node that still has a name; its directory bit as asked, or the root. */
static unsigned pick(struct prng *p, bool directory)
{
    for (int tries = 0; tries < 50; tries++) {
        const struct model_name *n = &model->names[prng_below(p, LIVE_MAX)];
        if (n->used && model->nodes[n->child].directory == directory)
            return n->child;
    }
    return 0;
}

static void step_make(struct prng *p, unsigned parent, unsigned name)
{
    struct model_name *place = model_free(model);
    bool directory = prng_chance(p, 400);
    if (!place || model->node_count == NODES_MAX)
        return;
    int expected = model_find(model, parent, name) ? -ERR_EXISTS : 0;
    int status = APPLY(&m, meta_mknod, caller_of(&m, 0, 0), model->nodes[parent].inode,
                       text_of(name), (directory ? S_IFDIR : S_IFREG) | 0755, 0);
    CU_ASSERT_EQUAL_FATAL(status, expected);
    if (status)
        return;
    struct msg_meta_entry_r r;
    CU_ASSERT_EQUAL_FATAL(decode_meta_entry_r(m.result.body, &r), 0);
    model->nodes[model->node_count] = (struct model_node){.inode = r.attr.inode,
                                                          .nlink = 1,
                                                          .copies = model->nodes[parent].copies,
                                                          .directory = directory};
    *place = (struct model_name){parent, model->node_count++, name, true};
}

static void step_remove(struct prng *p, unsigned parent, unsigned name)
{
    struct model_name *n = model_find(model, parent, name);
    bool rmdir_it = prng_chance(p, 500);
    int expected = 0;
    if (!n)
        expected = -ERR_NO_ENTRY;
    else if (rmdir_it != model->nodes[n->child].directory)
        expected = rmdir_it ? -ERR_NOT_DIR : -ERR_IS_DIR;
    else if (rmdir_it && !model_empty(model, n->child))
        expected = -ERR_NOT_EMPTY;
    uint64_t inode = model->nodes[parent].inode;
    struct wire_caller c = caller_of(&m, 0, 0);
    int status = rmdir_it ? APPLY(&m, meta_rmdir, c, inode, text_of(name))
                          : APPLY(&m, meta_unlink, c, inode, text_of(name));
    CU_ASSERT_EQUAL_FATAL(status, expected);
    if (status == 0) {
        model->nodes[n->child].nlink--;
        n->used = false;
    }
}

static void step_contents(struct prng *p)
{
    unsigned file = pick(p, false);
    if (file == 0)
        return;
    struct model_node *n = &model->nodes[file];
    struct wire_attr a;
    CU_ASSERT_EQUAL_FATAL(fs_get_attr(m.view, n->inode, &a), 0);
    struct wire_caller c = caller_of(&m, 0, 0);
    uint64_t size = prng_below(p, 6ull * CHUNK_SIZE);
    if (prng_chance(p, 500)) {
        struct rec_chunk_slot slot = {.index = (uint32_t)prng_below(p, 6),
                                      .generation = a.chunk_generation,
                                      .blocks = (uint32_t)prng_below(p, CHUNK_BLOCK_COUNT + 1)};
        struct chunk_id there;
        bool is_other = fs_next_chunk(m.view, n->inode, slot.index, &there) == 0 &&
                        there.index == slot.index && there.generation != slot.generation;
        CU_ASSERT_EQUAL_FATAL(
            APPLY(&m, meta_commit, c, n->inode, size, INT64_MIN, {.count = 1, .items = &slot}),
            is_other ? -ERR_STALE_HANDLE : 0);
        n->size = size > n->size && !is_other ? size : n->size;
    } else {
        CU_ASSERT_EQUAL_FATAL(
            APPLY(&m, meta_setattr, c, n->inode, .valid = SETATTR_SIZE, .size = size), 0);
        n->size = size;
    }
}

/* Another number of copies: at once, or as a move that something may disturb. */
static void step_copies(struct prng *p)
{
    unsigned node = pick(p, prng_chance(p, 300));
    struct model_node *n = &model->nodes[node];
    uint8_t copies = (uint8_t)(1 + prng_below(p, COPIES_MAX));
    struct msg_job_start_r started;
    struct layout_job_item item;
    struct wire_caller c = caller_of(&m, 0, 0);
    int status = APPLY(&m, meta_set_copies, c, n->inode, copies);
    if (status == 0)
        n->copies = copies;
    if (status != -ERR_NOT_EMPTY_STATE)
        return;
    CU_ASSERT_EQUAL_FATAL(
        APPLY(&m, job_start, .kind = JOB_COPIES, .inode = n->inode, .copies = copies), 0);
    CU_ASSERT_EQUAL_FATAL(decode_job_start_r(m.result.body, &started), 0);
    CU_ASSERT_EQUAL_FATAL(layout_job_look(m.view, n->inode, &item), 0);
    const struct wire_attr *a = &item.attr;
    CU_ASSERT_EQUAL_FATAL(
        APPLY(&m, layout_job_begin, started.job, n->inode, a->chunk_generation, a->data_version),
        0);
    bool disturbed = prng_chance(p, 300);
    c = caller_of(&m, 0, 0);
    if (disturbed)
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, meta_commit, c, n->inode, 0, INT64_MIN), 0);
    status = APPLY(&m, layout_job_end, started.job, n->inode,
                   a->chunk_generation + FS_MOVE_STEP - 1, item.chunk_total, a->data_version);
    CU_ASSERT_EQUAL_FATAL(status, disturbed ? -ERR_FILE_OPEN : 0);
    if (disturbed && prng_chance(p, 500))
        CU_ASSERT_EQUAL_FATAL(
            APPLY(&m, layout_job_drop, n->inode, a->chunk_generation + FS_MOVE_STEP - 1, copies, 6),
            0);
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, job_end, started.job), 0);
    n->copies = disturbed ? n->copies : copies;
}

/* What the model and the queue of deleted chunks have of this number. */
static bool is_used(uint8_t copies)
{
    struct fs_garbage g = {0};
    for (unsigned i = 0; i < model->node_count; i++)
        if (model->nodes[i].nlink > 0 && model->nodes[i].copies == copies)
            return true;
    while (fs_next_garbage(m.view, g.seq, &g) == 0)
        if (g.layout == copies)
            return true;
    return false;
}

/* Deleted chunks are gone; a table is formed, or given up when nothing has its number. */
static void step_tables(struct prng *p)
{
    uint8_t copies = (uint8_t)(1 + prng_below(p, COPIES_MAX));
    const struct shard_table *t = fs_shard_table(m.fs);
    struct rec_garbage_ref rows[64];
    struct fs_garbage g = {0};
    uint32_t count = 0;
    for (; count < 64 && fs_next_garbage(m.view, g.seq, &g) == 0; count++)
        rows[count].seq = g.seq;
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, garbage_done, {.count = count, .items = rows}), 0);
    bool is_wanted = fs_layouts_wanted(m.fs).bits[0] & 1u << copies;
    if (is_wanted && !t->shards[copies] && prng_chance(p, 700)) {
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, shards_form, copies), 0);
        return;
    }
    int expected = copies == 1 ? -ERR_INVALID : is_wanted && is_used(copies) ? -ERR_REFUSED : 0;
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, shards_unform, copies, m.index), expected);
    if (expected == 0)
        CU_ASSERT(!t->shards[copies] && !(fs_layouts_wanted(m.fs).bits[0] & 1u << copies));
}

static void step_xattr(struct prng *p)
{
    struct model_node *n = &model->nodes[pick(p, prng_chance(p, 500))];
    uint8_t which = (uint8_t)prng_below(p, 8), bit = (uint8_t)(1u << which);
    char name[] = {'u', 's', 'e', 'r', '.', (char)('0' + which), 0};
    bool removes = prng_chance(p, 300);
    uint8_t value = (uint8_t)prng_next(p);
    int status = APPLY(&m, meta_set_xattr, caller_of(&m, 0, 0), n->inode, S(name),
                       slice_of(&value, 1), removes ? XATTR_REMOVE : 0);
    CU_ASSERT_EQUAL_FATAL(status, removes && !(n->xattrs & bit) ? -ERR_NO_DATA : 0);
    n->xattrs = removes ? n->xattrs & (uint8_t)~bit : n->xattrs | bit;
    n->values[which] = value;
}

static void compare_xattrs(const struct model_node *n)
{
    struct msg_meta_xattrs_r r;
    struct rec_xattr x;
    uint8_t seen = 0;
    CU_ASSERT_EQUAL_FATAL(ASK(&m, meta_xattrs, .inode = n->inode), 0);
    CU_ASSERT_EQUAL_FATAL(decode_meta_xattrs_r(bytes_slice(&m.out), &r), 0);
    while (rec_xattr_next(&r.xattrs.raw, &x)) {
        unsigned which = x.name.data[5] - (unsigned)'0';
        seen |= (uint8_t)(1u << which);
        CU_ASSERT(x.value.size == 1 && x.value.data[0] == n->values[which]);
    }
    CU_ASSERT_EQUAL(seen, n->xattrs);
}

static void step_link(struct prng *p, unsigned parent, unsigned name)
{
    unsigned file = pick(p, false);
    struct model_name *place = model_free(model);
    if (file == 0 || !place)
        return;
    int expected = model_find(model, parent, name) ? -ERR_EXISTS : 0;
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, meta_link, caller_of(&m, 0, 0), model->nodes[file].inode,
                                model->nodes[parent].inode, text_of(name)),
                          expected);
    if (expected == 0) {
        *place = (struct model_name){parent, file, name, true};
        model->nodes[file].nlink++;
    }
}

static void random_step(struct prng *p)
{
    unsigned parent = pick(p, true), name = (unsigned)prng_below(p, NAMES);
    switch (prng_below(p, 9)) {
    case 0:
    case 1:
        step_make(p, parent, name);
        break;
    case 2:
        step_remove(p, parent, name);
        break;
    case 3:
        step_link(p, parent, name);
        break;
    case 4:
        step_contents(p);
        break;
    case 5:
        step_copies(p);
        break;
    case 6:
        step_tables(p);
        break;
    case 7:
        step_xattr(p);
        break;
    default: {
        unsigned to = pick(p, true), as = (unsigned)prng_below(p, NAMES);
        char new_name[8];
        CHECK(snprintf(new_name, sizeof new_name, "n%u", as) > 0);
        int status = APPLY(&m, meta_rename, caller_of(&m, 0, 0), model->nodes[parent].inode,
                           text_of(name), model->nodes[to].inode, slice_str(new_name), 0);
        int expected = model_rename(model, parent, name, to, as);
        CU_ASSERT_EQUAL_FATAL(status, expected);
    }
    }
}

static void compare_with_model(void)
{
    uint64_t inode;
    struct wire_attr a;
    unsigned files = 0, directories = 1;
    for (unsigned i = 0; i < LIVE_MAX; i++) {
        const struct model_name *n = &model->names[i];
        if (!n->used)
            continue;
        const struct model_node *node = &model->nodes[n->child];
        CU_ASSERT_EQUAL_FATAL(
            fs_find_name(m.view, model->nodes[n->parent].inode, text_of(n->name), &inode), 0);
        CU_ASSERT_EQUAL_FATAL(inode, node->inode);
        CU_ASSERT_EQUAL_FATAL(fs_get_attr(m.view, inode, &a), 0);
        CU_ASSERT_EQUAL(a.layout, node->copies);
        compare_xattrs(node);
        CU_ASSERT(node->directory ? S_ISDIR(a.mode)
                                  : a.nlink == node->nlink && a.size == node->size);
    }
    for (unsigned i = 1; i < model->node_count; i++) {
        files += !model->nodes[i].directory && model->nodes[i].nlink > 0;
        directories += model->nodes[i].directory && model->nodes[i].nlink > 0;
    }
    struct fs_status s;
    fs_get_status(m.fs, &s);
    CU_ASSERT(s.file_count == files && s.directory_count == directories);
}

static void run_model(struct kv *take_kv, unsigned steps, unsigned check_every)
{
    struct prng p;
    prng_init(&p, seed());
    printf("# seed=%llu\n", (unsigned long long)seed());
    model = calloc(1, sizeof *model);
    CHECK(model != NULL);
    model->nodes[0] =
        (struct model_node){.inode = ROOT_INODE, .nlink = 1, .copies = 1, .directory = true};
    model->node_count = 1;
    machine_start(&m, take_kv);
    machine_init_cluster(&m);
    for (uint8_t i = 1; i <= COPIES_MAX; i++)
        CU_ASSERT_EQUAL(APPLY(&m, target_register, .uuid = {{i}}, .incarnation = 1, .host = S("h")),
                        0);
    for (unsigned i = 0; i < steps; i++) {
        random_step(&p);
        if (model->node_count > NODES_MAX - 10) { /* numbers of the dead are used again */
            unsigned kept = 1;
            for (unsigned n = 1; n < model->node_count; n++) {
                if (model->nodes[n].nlink == 0)
                    continue;
                model->nodes[kept] = model->nodes[n];
                for (unsigned k = 0; k < LIVE_MAX; k++) {
                    if (model->names[k].used && model->names[k].child == n)
                        model->names[k].child = kept;
                    if (model->names[k].used && model->names[k].parent == n)
                        model->names[k].parent = kept;
                }
                kept++;
            }
            model->node_count = kept;
        }
        if (i % check_every == 0)
            machine_check(&m);
    }
    compare_with_model();
    machine_check(&m);
    free(model);
}

/* Random operations do what an independent model does; all invariants hold on the way. */
static void random_operations_follow_the_model(void)
{
    run_model(kv_mem_create(), tap_scaled(100000), 500);
    machine_stop(&m);
}

/* The same steps leave the same rows in LMDB and in memory (and equal hashes, R28). */
static void stores_are_equal(void)
{
    char dir[64];
    struct kv *disk = lmdb_in_new_dir(dir), *memory = kv_mem_create();
    run_model(disk, tap_scaled(5000), 1000);
    struct machine first = m;
    run_model(memory, tap_scaled(5000), 1000);
    struct fs_status a, b;
    fs_get_status(first.fs, &a);
    fs_get_status(m.fs, &b);
    CU_ASSERT_EQUAL(a.state_hash, b.state_hash);
    expect_same_rows(disk, memory);
    machine_stop(&first);
    machine_stop(&m);
    remove_dir(dir);
}

/* R11: a snapshot loads into an equal state that repeats the old answers; every torn stream is
 * refused. */
static void snapshot_carries_everything(void)
{
    struct kv *kv = kv_mem_create(), *copy = kv_mem_create();
    run_model(kv, 2000, 1000);
    struct wire_caller c = caller_of(&m, 0, 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, c, ROOT_INODE, S("last"), 0755), 0);
    struct bytes answer = {0}, stream = {0}, config = {0};
    bytes_append(&answer, m.result.body.data, m.result.body.size);
    struct fs_stream *s;
    struct fs_load *l;
    CU_ASSERT_EQUAL_FATAL(fs_stream_begin(m.view, S("config"), &s), 0);
    int more;
    do {
        more = fs_stream_next(s, 700, &stream);
    } while (more == 1);
    CU_ASSERT_EQUAL(more, 0);
    fs_stream_end(s);
    CU_ASSERT_EQUAL_FATAL(fs_load_begin(copy, &l), 0);
    for (size_t at = 0; at < stream.size; at += 333) {
        size_t size = stream.size - at < 333 ? stream.size - at : 333;
        CU_ASSERT_EQUAL_FATAL(fs_load_add(l, slice_of(stream.data + at, size)), 0);
    }
    CU_ASSERT_EQUAL_FATAL(fs_load_end(l, &config), 0);
    CU_ASSERT(slice_equal(bytes_slice(&config), S("config")));
    expect_same_rows(kv, copy);
    CU_ASSERT_EQUAL(fs_load_begin(copy, &l), -ERR_NOT_EMPTY_STATE);
    /* torn */
    struct kv *torn = kv_mem_create();
    CU_ASSERT_EQUAL_FATAL(fs_load_begin(torn, &l), 0);
    CU_ASSERT_EQUAL(fs_load_add(l, slice_of(stream.data, stream.size - 1)), 0);
    CU_ASSERT_EQUAL(fs_load_end(l, &config), -ERR_CORRUPT);
    torn->ops->destroy(torn);
    /* the repeat after the load */
    struct machine old = m;
    machine_start(&m, copy);
    m.session = old.session;
    CU_ASSERT_EQUAL(m.index, old.index);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, c, ROOT_INODE, S("last"), 0755), 0);
    CU_ASSERT(m.result.repeated && slice_equal(m.result.body, bytes_slice(&answer)));
    machine_check(&m);
    machine_stop(&m);
    machine_stop(&old);
    bytes_release(&answer);
    bytes_release(&stream);
    bytes_release(&config);
}

/* R11: LMDB reopened without its last batch stands exactly at the batch before; batches may end
 * anywhere without changing the state. */
static void reopen_goes_on_from_applied(void)
{
    char dir[64];
    machine_start(&m, lmdb_in_new_dir(dir));
    machine_init_cluster(&m);
    uint64_t session = m.session;
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, caller_of(&m, 0, 0), ROOT_INODE, S("a"), 0755), 0);
    uint64_t index = m.index;
    CU_ASSERT_EQUAL(fs_begin_batch(m.fs), 0);
    CU_ASSERT_EQUAL(fs_apply(m.fs, index + 1, 2, bytes_slice(&m.envelope), &m.result), 0);
    machine_stop(&m); /* the batch is lost */
    struct kv *kv;
    CU_ASSERT_EQUAL_FATAL(kv_lmdb_open(dir, 64 << 20, &kv), 0);
    machine_start(&m, kv);
    m.session = session;
    m.sequence = 1;
    CU_ASSERT_EQUAL(m.index, index);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, caller_of(&m, 0, 0), ROOT_INODE, S("b"), 0755), 0);
    CU_ASSERT_EQUAL(m.result.repeated, false);
    machine_check(&m);
    machine_stop(&m);
    remove_dir(dir);
}

/* R28: two replicas with other batches have equal hashes; a wrong hash in the log is noticed. */
static void hashes_agree_and_differ(void)
{
    struct machine a, b;
    machine_start(&a, kv_mem_create());
    machine_start(&b, kv_mem_create());
    machine_init_cluster(&a);
    machine_init_cluster(&b);
    CU_ASSERT_EQUAL(fs_begin_batch(b.fs), 0);
    for (int i = 0; i < 3000; i++) {
        char name[16];
        CHECK(snprintf(name, sizeof name, "f%d", i % 700) > 0);
        APPLY(&a, meta_mknod, caller_of(&a, 0, 0), ROOT_INODE, S(name), S_IFREG | 0644, 0);
        CU_ASSERT_EQUAL_FATAL(fs_apply(b.fs, a.index, 1, bytes_slice(&a.envelope), &b.result), 0);
        CU_ASSERT(slice_equal(a.result.body, b.result.body));
    }
    CU_ASSERT_EQUAL(fs_commit_batch(b.fs), 0);
    b.index = a.index;
    uint64_t index_a, hash_a, index_b, hash_b;
    CU_ASSERT(fs_last_hash(a.fs, &index_a, &hash_a) && fs_last_hash(b.fs, &index_b, &hash_b));
    CU_ASSERT(index_a == 2048 && index_b == 2048 && hash_a == hash_b);
    CU_ASSERT_EQUAL(APPLY(&b, state_hash, index_a, hash_a), 0);
    CU_ASSERT_EQUAL(b.result.diverged, false);
    CU_ASSERT_EQUAL(APPLY(&b, state_hash, index_a, hash_a + 1), 0);
    CU_ASSERT_EQUAL(b.result.diverged, true);
    machine_stop(&a);
    machine_stop(&b);
}

/* Entries of garbage, and real ones with flipped or missing bytes, are recorded errors where they
 * can be decoded. R29: else they are refused, and the state stays before them. */
static void garbage_never_crashes(void)
{
    struct prng p;
    struct bytes entry = {0};
    prng_init(&p, seed());
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    unsigned applied = 0, refused = 0;
    for (unsigned i = 0; i < 20000; i++) {
        struct fs_status now;
        uint8_t noise[200];
        uint16_t code = (uint16_t)(prng_chance(&p, 500) ? 0x0101 + prng_below(&p, 0x60)
                                                        : 0x0401 + prng_below(&p, 12));
        size_t size = prng_below(&p, sizeof noise);
        for (size_t k = 0; k < size; k++)
            noise[k] = prng_chance(&p, 600) ? 0 : (uint8_t)prng_next(&p);
        if (size > 16) { /* a good start gets further */
            store_u64(noise, m.session);
            store_u64(noise + 8, i + 1);
        }
        struct fs_command c = {.code = code, .body = slice_of(noise, size)};
        while (i % 2 && c.body.size > 0 && !fs_understands(code, c.body))
            c.body.size--;
        bytes_clear(&entry);
        fs_command_encode(&c, &entry);
        if (prng_chance(&p, 100))
            entry.size = prng_below(&p, entry.size + 1);
        CU_ASSERT_EQUAL(fs_begin_batch(m.fs), 0);
        int status = fs_apply(m.fs, m.index + 1, 1, bytes_slice(&entry), &m.result);
        CU_ASSERT_FATAL(status == 0 ? fs_commit_batch(m.fs) == 0 : status == -ERR_VERSION);
        CU_ASSERT_FATAL(status != 0 || m.result.status != -ERR_PROTOCOL);
        m.index += status == 0;
        *(status == 0 ? &applied : &refused) += 1;
        fs_get_status(m.fs, &now);
        CU_ASSERT_EQUAL_FATAL(now.applied_index, m.index);
    }
    CU_ASSERT(applied > 500 && refused > 500);
    CU_ASSERT_EQUAL(fs_view_renew(m.view), 0);
    machine_check(&m);
    bytes_release(&entry);
    machine_stop(&m);
}

#define TESTS(T)                          \
    T(random_operations_follow_the_model) \
    T(stores_are_equal)                   \
    T(snapshot_carries_everything)        \
    T(reopen_goes_on_from_applied)        \
    T(hashes_agree_and_differ)            \
    T(garbage_never_crashes)

CU_TestInfo state_tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
