/* Snapshots and clones in the state machine. Random changes run beside snapshots of nested
 * directories. A model of the chunks' contents shows each snapshot as a client would read it. */
#include "common/base/map.h"
#include "common/base/prng.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/snapshots/snapshots.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { NAMES = 3, KEPT = 8, SLOTS = 3, MANY = 1500 };

static struct machine m;
static struct prng chance;
static struct map contents; /* mark of a chunk's id -> the number of its last write, as a pointer */
static uintptr_t writes;
static unsigned cow_count, clones, put_backs;
static struct kept {
    uint64_t number, top, mark;
} kept[KEPT];

#define ROOT caller_of(&m, 0, 0)

static uint64_t mix(uint64_t mark, uint64_t more)
{
    mark = (mark ^ more) * 0x9e3779b97f4a7c15u;
    return (mark ^ mark >> 31) | 1;
}

static uint64_t mix_bytes(uint64_t mark, struct slice bytes)
{
    return mix(mark, (uint64_t)checksum_crc32(1, bytes.data, bytes.size) << 1);
}

static uint64_t key_of(struct chunk_id id)
{
    return mix(mix(mix(1, id.inode << 1), (uint64_t)id.index << 1), (uint64_t)id.generation << 1);
}

static uint64_t below(uint64_t count)
{
    return prng_below(&chance, count);
}

static void begin(uint64_t seed)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    prng_init(&chance, seed);
    map_init(&contents, seed);
    memset(kept, 0, sizeof kept);
    if (seed % 2 == 0)
        CU_ASSERT_EQUAL(APPLY(&m, config_set, S("trash_keep"), S("0s")), 0);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
    map_release(&contents);
}

/* All zero if there is no such name. */
static struct wire_attr find(uint64_t dir, const char *name)
{
    struct msg_meta_entry_r r = {0};
    if (ASK(&m, meta_lookup, ROOT, dir, S(name)) == 0)
        CU_ASSERT_EQUAL(decode_meta_entry_r(bytes_slice(&m.out), &r), 0);
    return r.attr;
}

static struct inode inode_of(uint64_t number)
{
    struct inode i = {0};
    CU_ASSERT_EQUAL_FATAL(inode_get(m.view, number, &i), 0);
    return i;
}

static struct rec_permit permit_of(struct chunk_id id)
{
    struct rec_permit_request request = {id, 1, m.session};
    struct msg_permit_get_r r;
    struct rec_permit permit = {0};
    struct bytes kept_out = m.out;
    m.out = (struct bytes){0};
    CU_ASSERT_EQUAL_FATAL(ASK(&m, permit_get, {.count = 1, .items = &request}), 0);
    CU_ASSERT_FATAL(decode_permit_get_r(bytes_slice(&m.out), &r) == 0 &&
                    rec_permit_next(&r.permits.raw, &permit));
    bytes_release(&m.out);
    m.out = kept_out;
    return permit;
}

/* ---- a tree as a client reads it ---- */

static uint64_t mark_of_chunks(uint64_t inode)
{
    struct msg_meta_chunks_r r;
    uint64_t mark = 1;
    CU_ASSERT_EQUAL_FATAL(ASK(&m, meta_chunks, ROOT, inode, 0, FS_CHUNKS_MAX), 0);
    CU_ASSERT_EQUAL_FATAL(decode_meta_chunks_r(bytes_slice(&m.out), &r), 0);
    for (struct rec_chunk_slot slot; rec_chunk_slot_next(&r.chunks.raw, &slot);) {
        struct chunk_id id = slot_chunk(inode, &slot);
        uintptr_t written = (uintptr_t)map_get(&contents, key_of(id));
        bool is_dead = true;
        CU_ASSERT_FATAL(written != 0 && fs_chunk_is_dead(m.view, &id, 0, &is_dead) == 0 &&
                        !is_dead);
        if (inode_is_snapped(inode)) /* P10 */
            CU_ASSERT_FATAL(permit_of(id).error != 0);
        mark = mix(mix(mark, written << 1), (uint64_t)slot.index << 32 | slot.length << 1);
    }
    return mark;
}

static uint64_t mark_of_inode(const struct wire_attr *a)
{
    uint64_t fields[] = {number_of_inode(a->inode), a->mode, a->nlink, a->size,
                         (uint64_t)a->ctime_ns};
    uint64_t mark = mix_bytes(1, slice_of(fields, sizeof fields));
    CU_ASSERT_EQUAL_FATAL(ASK(&m, meta_xattrs, ROOT, a->inode), 0);
    mark = mix_bytes(mark, bytes_slice(&m.out));
    if (!S_ISLNK(a->mode))
        return S_ISREG(a->mode) ? mix(mark, mark_of_chunks(a->inode)) : mark;
    CU_ASSERT_EQUAL_FATAL(ASK(&m, meta_readlink, ROOT, a->inode), 0);
    return mix_bytes(mark, bytes_slice(&m.out));
}

static uint64_t mark_of_tree(uint64_t top)
{
    struct bytes dirs = {0}, list = {0};
    struct msg_meta_readdir_r r;
    struct wire_attr attr = find(top, ".");
    uint64_t mark = mark_of_inode(&attr);
    put_u64(&dirs, top);
    for (size_t at = 0; at < dirs.size; at += sizeof top) {
        uint64_t dir = load_u64(dirs.data + at);
        CU_ASSERT_EQUAL_FATAL(ASK(&m, meta_readdir, ROOT, dir, 0, FS_READDIR_BYTES_MAX), 0);
        bytes_clear(&list);
        bytes_append(&list, m.out.data, m.out.size);
        CU_ASSERT_FATAL(decode_meta_readdir_r(bytes_slice(&list), &r) == 0 && r.end);
        for (struct rec_dirent e; rec_dirent_next(&r.entries.raw, &e);) {
            CU_ASSERT_EQUAL(ASK(&m, meta_lookup, ROOT, dir, e.name), 0);
            mark = mix(mix_bytes(mark + at, e.name), mark_of_inode(&e.attr));
            if (S_ISDIR(e.attr.mode))
                put_u64(&dirs, e.attr.inode);
        }
    }
    bytes_release(&dirs);
    bytes_release(&list);
    return mark;
}

/* ---- what clients, the leader and chunkservers do ---- */

static void cow(uint64_t inode, uint32_t index)
{
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, inode, index), 0);
    struct chunk_id copy = {inode, index, inode_of(inode).chunk_generation};
    CU_ASSERT_EQUAL(permit_of(copy).error, 0);
    (void)map_put(&contents, key_of(copy), (void *)++writes);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, inode, index, copy.generation, below(4) != 0), 0);
    cow_count++;
}

static void write_chunk(uint64_t inode, uint32_t index)
{
    struct msg_meta_open_r r;
    struct rec_chunk_slot slot;
    CU_ASSERT_EQUAL_FATAL(ASK(&m, meta_claim, ROOT, inode), 0);
    CU_ASSERT_EQUAL_FATAL(decode_meta_open_r(bytes_slice(&m.out), &r), 0);
    if (r.writable_epoch < m.fs->state.history.epoch)
        CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, inode, SETATTR_GENERATION), 0);
    struct inode i = inode_of(inode);
    for (; chunk_get(m.view, &i, index, &slot) == 0 && slot_is_frozen(&i, &slot);
         i = inode_of(inode))
        cow(inode, index);
    if (chunk_get(m.view, &i, index, &slot) != 0)
        slot = (struct rec_chunk_slot){index, i.chunk_generation, 1, 100};
    CU_ASSERT_EQUAL(permit_of(slot_chunk(inode, &slot)).error, 0);
    (void)map_put(&contents, key_of(slot_chunk(inode, &slot)), (void *)++writes);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, ROOT, inode, (uint64_t)index * CHUNK_SIZE + 100,
                          INT64_MIN, {.count = 1, .items = &slot}),
                    0);
}

static void delete_garbage(void)
{
    for (struct fs_garbage g; fs_next_garbage(m.view, 0, &g) == 0;) {
        struct rec_garbage_ref ref = {g.seq};
        CU_ASSERT_PTR_NOT_NULL(map_remove(&contents, key_of(g.id)));
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, garbage_done, {.count = 1, .items = &ref}), 0);
    }
}

static void settle(void)
{
    while (m.fs->state.trash.names > 0)
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, trash_expire, INT64_MAX), 0);
    while (fs_has_leftovers(m.view))
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, sweep, 0), 0);
    delete_garbage();
}

static void take(uint64_t dir, struct kept *ret)
{
    char name[24];
    (void)snprintf(name, sizeof name, "%llu", (unsigned long long)m.index);
    ret->mark = mark_of_tree(dir);
    CU_ASSERT_EQUAL_FATAL(APPLY(&m, snapshot_take, dir, S(name), S("/"), 1, 1, m.session), 0);
    ret->number = m.result.snapshot_epoch;
    CU_ASSERT_EQUAL(APPLY(&m, unflushed_clear, .snapshot = ret->number), 0);
    ret->top = find(find(dir, SNAP_DIR).inode, name).inode;
}

static void drop(struct kept *k)
{
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_remove, k->number), 0);
    k->number = 0;
}

static void compare(void)
{
    machine_check(&m);
    for (const struct kept *k = kept; k < kept + KEPT; k++)
        CU_ASSERT_FATAL(k->number == 0 || mark_of_tree(k->top) == k->mark);
}

static void expect_nothing_left(void)
{
    struct slice key, value;
    settle();
    CU_ASSERT_EQUAL(contents.count, 0);
    static const enum table empty[] = {TABLE_SNAPSHOTS, TABLE_LANES,  TABLE_ORDER,   TABLE_PREFIXES,
                                       TABLE_SAVED,     TABLE_SWEEP,  TABLE_READERS, TABLE_SHARED,
                                       TABLE_CHUNKS,    TABLE_CUTOFFS};
    for (unsigned i = 0; i < sizeof empty / sizeof empty[0]; i++)
        CU_ASSERT_EQUAL(row_seek(m.view, key_of_table(empty[i]), 1, &key, &value), -ERR_NO_ENTRY);
}

/* ---- the random test (F2, F4, F9, F10) ---- */

struct spot {
    uint64_t dir;
    char name[2];
    struct wire_attr attr;
};

static struct spot any_spot(uint64_t top)
{
    for (struct spot s = {.dir = top};; s.dir = s.attr.inode) {
        s.name[0] = (char)('a' + below(NAMES));
        s.attr = find(s.dir, s.name);
        if (!S_ISDIR(s.attr.mode) || below(6) == 0)
            return s;
    }
}

static void remove_name(const struct spot *s)
{
    (void)(S_ISDIR(s->attr.mode) ? APPLY(&m, meta_rmdir, ROOT, s->dir, S(s->name))
                                 : APPLY(&m, meta_unlink, ROOT, s->dir, S(s->name)));
}

static void remove_leaf(void)
{
    struct spot s = {.attr.inode = ROOT_INODE};
    while (!directory_is_empty(m.view, s.attr.inode)) {
        s.dir = s.attr.inode;
        for (s.name[0] = 'a'; (s.attr = find(s.dir, s.name)).inode == 0;)
            s.name[0]++;
    }
    remove_name(&s);
}

static void clone_into(uint64_t inode, uint64_t top)
{
    struct wire_attr from = any_spot(top).attr;
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, inode, SETATTR_SIZE), 0);
    if (APPLY(&m, meta_clone, ROOT, inode, from.inode, 0, UINT64_MAX) != 0)
        return;
    uint64_t mark = mark_of_chunks(from.inode);
    if (!inode_is_snapped(from.inode))
        write_chunk(from.inode, (uint32_t)below(SLOTS));
    CU_ASSERT_EQUAL(mark_of_chunks(inode), mark);
    clones++;
}

static void change_anything(void)
{
    struct spot s = any_spot(ROOT_INODE), to = any_spot(ROOT_INODE);
    const struct kept *k = &kept[below(KEPT)];
    uint64_t inode = s.attr.inode, what = below(12);
    if (inode == 0 && what == 0)
        (void)APPLY(&m, meta_symlink, ROOT, s.dir, S(s.name), S(to.name));
    else if (inode == 0 && what < 4)
        (void)APPLY(&m, meta_link, ROOT, to.attr.inode, s.dir, S(s.name));
    else if (inode == 0)
        (void)machine_make(&m, ROOT, s.dir, s.name, what < 8 ? S_IFDIR | 0755 : S_IFREG | 0644);
    else if (what < 2)
        remove_name(&s);
    else if (what < 4)
        (void)APPLY(&m, meta_rename, ROOT, s.dir, S(s.name), to.dir, S(to.name),
                    below(3) ? 0 : RENAME_FLAG_EXCHANGE);
    else if (what == 4 || !S_ISREG(s.attr.mode))
        (void)APPLY(&m, meta_set_xattr, ROOT, inode, .name = S("user.x"), .value = S(to.name),
                    .flags = below(3) ? 0 : XATTR_REMOVE);
    else if (what == 5)
        (void)APPLY(&m, meta_setattr, ROOT, inode, SETATTR_SIZE,
                    .size = below(SLOTS) * CHUNK_SIZE + below(2) * 50);
    else if (what < 8)
        clone_into(inode, k->number != 0 && below(2) ? k->top : ROOT_INODE);
    else
        write_chunk(inode, (uint32_t)below(SLOTS));
}

/* Returns how many names differ. A directory with snapshots cannot go. */
static unsigned put_back(uint64_t snapshot, uint64_t old, uint64_t live)
{
    struct msg_snapshot_diff_r r;
    unsigned count = 0;
    CU_ASSERT_EQUAL_FATAL(ASK(&m, snapshot_diff, snapshot, old, live), 0);
    struct bytes list = m.out;
    m.out = (struct bytes){0};
    CU_ASSERT_FATAL(decode_snapshot_diff_r(bytes_slice(&list), &r) == 0 && r.end);
    for (struct rec_difference d; rec_difference_next(&r.entries.raw, &d);) {
        if (S_ISDIR(d.live.mode) && !S_ISDIR(d.old.mode))
            count += put_back(snapshot, 0, d.live.inode);
        int status = d.what & DIFFERS_INODE
                         ? APPLY(&m, snapshot_put_back, snapshot, live, d.name, d.old.inode)
                         : 1;
        CU_ASSERT_FATAL(status >= 0 || status == -ERR_NOT_EMPTY);
        count += status == 0;
        char name[2] = {(char)d.name.data[0]};
        if (S_ISDIR(d.old.mode))
            count += put_back(snapshot, d.old.inode, find(live, name).inode);
    }
    bytes_release(&list);
    return count;
}

static void roll_back(const struct kept *k)
{
    struct kept undo;
    uint64_t dir = number_of_inode(k->top);
    take(dir, &undo);
    put_backs += put_back(k->number, dir, dir);
    CU_ASSERT_EQUAL(put_back(k->number, dir, dir), 0);
    CU_ASSERT_EQUAL(mark_of_tree(undo.top), undo.mark);
    drop(&undo);
}

static void run_seed(uint64_t seed)
{
    begin(seed);
    for (unsigned step = 1; step <= 1200; step++) {
        struct kept *k = &kept[below(KEPT)];
        change_anything();
        uint64_t dir = any_spot(ROOT_INODE).dir;
        if (below(12) == 0 && k->number != 0)
            drop(k);
        else if (below(6) == 0 && k->number == 0 && (dir != ROOT_INODE || seed % 3 == 0))
            take(dir, k);
        else if (below(80) == 0 && k->number != 0)
            roll_back(k);
        if (below(40) == 0)
            settle();
        if (step % 40 == 0)
            compare();
    }
    for (struct kept *k = kept; k < kept + KEPT; k++)
        drop(k);
    while (!directory_is_empty(m.view, ROOT_INODE))
        remove_leaf();
    expect_nothing_left();
    end();
}

static void no_snapshot_changes(void)
{
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text ? strtoull(text, NULL, 10) : tap_scaled(6)); seed++)
        run_seed(seed);
    CU_ASSERT(cow_count > tap_scaled(60) && clones > tap_scaled(20) && put_backs > 0);
}

/* ---- single rules ---- */

static uint64_t make_file(uint64_t dir, const char *name, uint32_t chunk_count)
{
    uint64_t inode = machine_make(&m, ROOT, dir, name, S_IFREG | 0644);
    for (uint32_t index = 0; index < chunk_count; index++)
        write_chunk(inode, index);
    return inode;
}

/* F4: the slots go in later entries than their inode. */
static void leftovers_are_saved(void)
{
    begin(2);
    uint64_t file = make_file(ROOT_INODE, "f", 2 * MANY);
    take(ROOT_INODE, &kept[0]);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_setattr, ROOT, file, SETATTR_SIZE, .size = (uint64_t)MANY * CHUNK_SIZE), 0);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_setattr, ROOT, file, SETATTR_SIZE, .size = 2ull * MANY * CHUNK_SIZE), 0);
    take(ROOT_INODE, &kept[1]);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, ROOT_INODE, S("f")), 0);
    compare();
    settle();
    compare();
    drop(&kept[1]);
    settle();
    compare();
    struct fs_snapshot s;
    CU_ASSERT(snapshot_get(m.view, kept[0].number, &s) == 0 &&
              s.held_bytes == 2ull * MANY * BLOCK_SIZE);
    drop(&kept[0]);
    expect_nothing_left();
    end();
}

static void others_pay_nothing(void)
{
    struct slice key, value;
    begin(2);
    uint64_t dir = machine_make(&m, ROOT, ROOT_INODE, "d", S_IFDIR | 0755);
    uint64_t outside = make_file(ROOT_INODE, "f", 2);
    take(dir, &kept[0]);
    cow_count = 0;
    write_chunk(outside, 0);
    write_chunk(make_file(dir, "new", 2), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("new")), 0);
    CU_ASSERT_EQUAL(cow_count, 0);
    CU_ASSERT(row_seek(m.view, key_of_table(TABLE_SAVED), 1, &key, &value) == 0 &&
              saved_inode(key) == dir);
    CU_ASSERT_EQUAL(row_next(m.view, key_of_table(TABLE_SAVED), 1, &key, &value), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rmdir, ROOT, ROOT_INODE, S("d")), -ERR_NOT_EMPTY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_mkdir, ROOT, dir, S(SNAP_DIR), 0755), -ERR_PERMISSION);
    end();
}

/* Neither the snapshot before the move holds it, nor does that inherit it from a later one. */
static void what_moves_in_is_not_held(void)
{
    begin(2);
    uint64_t home = machine_make(&m, ROOT, ROOT_INODE, "home", S_IFDIR | 0755);
    uint64_t dir = machine_make(&m, ROOT, ROOT_INODE, "d", S_IFDIR | 0755);
    (void)make_file(dir, "early", 2);
    (void)make_file(dir, "late", 2);
    take(home, &kept[0]);
    CU_ASSERT_EQUAL(APPLY(&m, meta_rename, ROOT, ROOT_INODE, S("d"), home, S("d")), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("early")), 0);
    settle();
    CU_ASSERT_EQUAL(contents.count, 2);
    take(home, &kept[1]);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, dir, S("late")), 0);
    settle();
    compare();
    drop(&kept[1]);
    settle();
    CU_ASSERT_EQUAL(contents.count, 0);
    end();
}

/* S36: each chunk that a client may make is dead in the end, or belongs to a file. */
static void permits_leave_no_junk(void)
{
    struct msg_meta_numbers_r block;
    bool is_dead = false;
    begin(2);
    uint64_t file = make_file(ROOT_INODE, "f", 1);
    struct chunk_id id = {file, 7, inode_of(file).chunk_generation};
    CU_ASSERT_EQUAL(permit_of((struct chunk_id){1ull << 46, 0, 1}).error, ERR_STALE_HANDLE);
    CU_ASSERT_EQUAL(permit_of((struct chunk_id){file, 7, id.generation + 1}).error,
                    ERR_STALE_HANDLE);
    CU_ASSERT(permit_of(id).error == 0 && fs_chunk_is_uncommitted(m.view, &id));
    CU_ASSERT(!fs_chunk_is_uncommitted(m.view, &(struct chunk_id){file, 0, id.generation}));
    CU_ASSERT_EQUAL(APPLY(&m, file_renew, file, id.generation), 0);
    CU_ASSERT(fs_chunk_is_dead(m.view, &id, 0, &is_dead) == 0 && is_dead);
    CU_ASSERT_EQUAL(APPLY(&m, meta_numbers, ROOT), 0);
    CU_ASSERT_EQUAL_FATAL(decode_meta_numbers_r(m.result.body, &block), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, ROOT, ROOT_INODE, S("g"), .number = block.first), 0);
    id = (struct chunk_id){block.first, 0, block.generation + PERMIT_GENERATIONS};
    CU_ASSERT(permit_of(id).error == 0 && permit_of(id).unused == block.first + 1);
    CU_ASSERT(fs_chunk_is_uncommitted(m.view, &id));
    id.generation++;
    CU_ASSERT_EQUAL(permit_of(id).error, ERR_BUSY);
    end();
}

/* F8; and F1: the end of a copy-on-write that the client has given up comes late. */
static void a_removal_unfreezes_nothing(void)
{
    begin(2);
    uint64_t file = make_file(ROOT_INODE, "f", 1);
    take(ROOT_INODE, &kept[0]);
    drop(&kept[0]);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file), 0);
    uint32_t given_up = inode_of(file).chunk_generation;
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 0, given_up), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 0, given_up, 1), 0);
    struct inode i = inode_of(file);
    CU_ASSERT(slot_is_frozen(&i, &i.first));
    end();
}

/* F22 */
static void no_cow_unfreezes_others(void)
{
    begin(2);
    uint64_t file = make_file(ROOT_INODE, "f", 1);
    take(ROOT_INODE, &kept[0]);
    write_chunk(file, 1);
    take(ROOT_INODE, &kept[1]);
    struct chunk_id other = {file, 1, inode_of(file).chunk_generation};
    CU_ASSERT_EQUAL(APPLY(&m, meta_cow, ROOT, file, 0, other.generation, 1), 0);
    CU_ASSERT_EQUAL(permit_of(other).error, ERR_READ_ONLY);
    end();
}

static void a_listing_skips_in_steps(void)
{
    struct msg_meta_readdir_r r = {0};
    unsigned replies = 0;
    char name[16];
    begin(2);
    take(ROOT_INODE, &kept[0]);
    for (unsigned n = 0; n < 3 * MANY; n++) {
        (void)snprintf(name, sizeof name, "%u", n);
        (void)make_file(ROOT_INODE, name, 0);
    }
    for (; !r.end && replies < 3; replies++) {
        CU_ASSERT_EQUAL(ASK(&m, meta_readdir, ROOT, kept[0].top, r.resume, 4096), 0);
        CU_ASSERT(decode_meta_readdir_r(bytes_slice(&m.out), &r) == 0 && r.entries.count == 0);
    }
    CU_ASSERT_EQUAL(replies, 2);
    end();
}

/* F18: between two uses of a prefix, mounts drop their caches. One is freed just before its turn.
 */
static void prefixes_come_back(void)
{
    static unsigned freed_in[PREFIX_SNAP_DIRS];
    unsigned drops = 1;
    struct fs_snapshot s;
    begin(2);
    take(ROOT_INODE, &kept[0]);
    take(ROOT_INODE, &kept[1]);
    for (unsigned n = 0; n < 40000; n++) {
        if (n == PREFIX_SNAP_DIRS - PREFIX_SNAPSHOTS - 10) {
            freed_in[export_of(kept[1].top)] = drops;
            drop(&kept[1]);
        }
        CU_ASSERT_EQUAL_FATAL(APPLY(&m, snapshot_take, ROOT_INODE, S("s"), S("/"), 1, 1, m.session),
                              0);
        drops += m.result.reuses_prefixes;
        CU_ASSERT_FATAL(snapshot_get(m.view, m.result.snapshot_epoch, &s) == 0 &&
                        freed_in[s.prefix] < drops);
        freed_in[s.prefix] = drops;
        CU_ASSERT_EQUAL(APPLY(&m, snapshot_remove, s.number), 0);
    }
    compare();
    end();
}

/* F12 */
static void needs_a_pause(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_with_trash(&m);
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_take, ROOT_INODE, S("s"), S("/"), 1, 1, m.session - 1),
                    -ERR_BUSY);
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_take, ROOT_INODE, S("s"), S("/"), 1, 1, m.session), 0);
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_take, ROOT_INODE, S("s"), S("/"), 1), 0); /* a repeat */
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_take, ROOT_INODE, S("s"), S("/"), 2), -ERR_EXISTS);
    CU_ASSERT_EQUAL(APPLY(&m, snapshot_take, ROOT_INODE, S("auto"), S("/"), 0, 1, m.session),
                    -ERR_NO_ENTRY); /* it has no schedule */
    machine_stop(&m);
}

CU_TestInfo snapshot_tests[] = {
    {"no_snapshot_changes", no_snapshot_changes},
    {"leftovers_are_saved", leftovers_are_saved},
    {"others_pay_nothing", others_pay_nothing},
    {"no_cow_unfreezes_others", no_cow_unfreezes_others},
    {"permits_leave_no_junk", permits_leave_no_junk},
    {"what_moves_in_is_not_held", what_moves_in_is_not_held},
    {"a_removal_unfreezes_nothing", a_removal_unfreezes_nothing},
    {"a_listing_skips_in_steps", a_listing_skips_in_steps},
    {"prefixes_come_back", prefixes_come_back},
    {"needs_a_pause", needs_a_pause},
    CU_TEST_INFO_NULL,
};
