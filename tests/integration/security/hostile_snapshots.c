/* F18: a client that is bound to an export gets nothing from another export's snapshot, and no
 * client changes a snapshot. The exports /victim and /intruder each have a "file" of
 * CLONE_BYTES_MIN with two replicas, and a snapshot "s". */
#include <stdio.h>

#include "common/base/check.h"
#include "tests/integration/security/hostile.h"

/* A client, and the inodes of its export. */
struct tenant {
    struct actor *actor;
    uint64_t snap_dir, top, file; /* .snap, .snap/s and .snap/s/file */
    uint64_t empty;               /* a live file */
};

static unsigned wrong_count;

/* A timeout, or a complaint about the request's form, is no refusal. */
static void expect(const char *what, int line, bool is_served, int status)
{
    bool is_refused = status == -ERR_REFUSED || status == -ERR_PERMISSION ||
                      status == -ERR_READ_ONLY || status == -ERR_NO_ENTRY ||
                      status == -ERR_STALE_HANDLE || status == -ERR_CROSS_DEVICE ||
                      status == -ERR_NOT_SUPPORTED;
    if (is_served ? status == 0 : is_refused)
        return;
    (void)printf("line %d, %s: %s\n", line, what, status ? err_name(status) : "served");
    wrong_count++;
}

#define EXPECT(is_served, a, name, ...) \
    expect(#name, __LINE__, is_served,  \
           ASK(a, NULL, NULL, name, .caller = actor_caller(a), __VA_ARGS__))

static uint64_t look_up(struct actor *a, uint64_t parent, const char *name)
{
    struct slice body;
    struct msg_meta_entry_r r;
    CHECK(ASK(a, NULL, &body, meta_lookup, .caller = actor_caller(a), .parent = parent,
              .name = slice_str(name)) == 0);
    CHECK(decode_meta_entry_r(body, &r) == 0);
    return r.attr.inode;
}

static struct tenant tenant_begin(const char *name)
{
    struct actor *a = actor_create(name, 0, name);
    CHECK(actor_begin(a, false) == 0);
    struct tenant t = {.actor = a, .snap_dir = look_up(a, a->root, SNAP_DIR)};
    t.top = look_up(a, t.snap_dir, "s");
    t.file = look_up(a, t.top, "file");
    EXPECT(true, a, meta_create, .parent = a->root, .name = slice_str("empty"), .mode = 0666);
    t.empty = look_up(a, a->root, "empty");
    return t;
}

static void read_dir(struct actor *a, uint64_t dir, const char *name, bool is_served)
{
    EXPECT(is_served, a, meta_lookup, .parent = dir, .name = slice_str(name));
    EXPECT(is_served, a, meta_readdir, .inode = dir, .bytes_max = 4096);
}

static void read_file(const struct tenant *t, uint64_t file, bool is_served)
{
    struct actor *a = t->actor;
    EXPECT(is_served, a, meta_getattr, .inode = file);
    EXPECT(is_served, a, meta_xattrs, .inode = file);
    EXPECT(is_served, a, meta_open, .inode = file, .flags = OPEN_READ);
    EXPECT(is_served, a, meta_chunks, .inode = file, .count_max = 1);
    EXPECT(is_served, a, meta_clone, .inode = t->empty, .source = file, .size = CLONE_BYTES_MIN);
    if (!is_served)
        EXPECT(false, a, meta_lock, .inode = file, .kind = LOCK_FLOCK, .type = LOCK_SHARED,
               .last = LOCK_END);
}

static void change(struct actor *a, const struct tenant *of)
{
    const struct slice file = slice_str("file"), fresh = slice_str("new");
    EXPECT(false, a, meta_open, .inode = of->file, .flags = OPEN_WRITE);
    EXPECT(false, a, meta_setattr, .inode = of->file, .valid = SETATTR_SIZE);
    EXPECT(false, a, meta_commit, .inode = of->file, .size_min = CHUNK_SIZE);
    EXPECT(false, a, meta_set_xattr, .inode = of->file, .name = slice_str("user.a"), .value = file);
    EXPECT(false, a, meta_cow, .inode = of->file);
    EXPECT(false, a, meta_clone, .inode = of->file, .source = of->empty, .size = CLONE_BYTES_MIN);
    EXPECT(false, a, meta_link, .inode = of->file, .parent = a->root, .name = fresh);
    EXPECT(false, a, meta_create, .parent = of->top, .name = fresh, .mode = 0666);
    EXPECT(false, a, meta_unlink, .parent = of->top, .name = file);
    EXPECT(false, a, meta_rename, .parent = of->top, .name = file, .new_parent = a->root,
           .new_name = fresh);
    EXPECT(false, a, meta_rename, .parent = a->root, .name = file, .new_parent = of->top,
           .new_name = fresh);
    EXPECT(false, a, meta_mkdir, .parent = of->snap_dir, .name = fresh, .mode = 0777);
    EXPECT(false, a, meta_rmdir, .parent = of->snap_dir, .name = slice_str("s"));
}

static void cow_across(struct actor *a, uint64_t from, uint64_t to)
{
    struct chunk_id id = {from, 0, 1};
    struct wire_shardref shard;
    const char *head = head_of(&id, 2, &shard);
    int status;
    CHECK(head != NULL);
    do /* until the target knows the session */
        status = ASK(a, head, NULL, chunk_cow, .id = id, .shard = shard, .session = a->session,
                     .new_inode = to, .new_generation = 99, .length = CLONE_BYTES_MIN);
    while (status == -ERR_NO_LEASE || status == -ERR_BUSY);
    expect("chunk_cow", __LINE__, false, status);
}

static int change_chunk(struct actor *a, struct chunk_id id, uint8_t kind)
{
    struct wire_shardref shard;
    const char *head = head_of(&id, 2, &shard);
    int status;
    CHECK(head != NULL);
    do /* until the target knows the session */
        status = kind == 0 ? ASK(a, head, NULL, chunk_write, .id = id, .shard = shard,
                                 .session = a->session, .op = ++a->sequence,
                                 .offset = CHUNK_SIZE / 2, .flags = CHUNK_WRITE_CREATE)
                           : ASK(a, head, NULL, chunk_change, .id = id, .shard = shard,
                                 .session = a->session, .op = ++a->sequence, .kind = kind,
                                 .length = kind == CHANGE_DELETE ? 0 : BLOCK_SIZE);
    while (status == -ERR_NO_LEASE || status == -ERR_BUSY);
    return status;
}

/* F21: the owner of the file, and a client that may write everywhere. */
static void change_chunks(struct actor *a, const struct tenant *of)
{
    static const uint8_t kinds[] = {0, CHANGE_TRUNCATE, CHANGE_ZERO, CHANGE_DELETE};
    struct slice body;
    struct msg_meta_chunks_r r;
    struct rec_chunk_slot slot;
    CHECK(ASK(a, NULL, &body, meta_chunks, .caller = actor_caller(a), .inode = of->file,
              .count_max = 1) == 0);
    CHECK(decode_meta_chunks_r(body, &r) == 0 && rec_chunk_slot_next(&r.chunks.raw, &slot));
    for (unsigned i = 0; i < sizeof kinds; i++)
        expect("a change of a chunk", __LINE__, false,
               change_chunk(a, slot_chunk(of->file, &slot), kinds[i]));
}

bool attack_snapshots(uint64_t count)
{
    struct tenant victim = tenant_begin("victim"), intruder = tenant_begin("intruder");
    struct actor *a = intruder.actor, *unbound = actor_create("unbound", 0, "");
    uint64_t live = look_up(victim.actor, victim.actor->root, "file");
    (void)count;
    CHECK(actor_begin(unbound, false) == 0);
    for (unsigned is_owner = 0; is_owner <= 1; is_owner++) { /* the owner shows that it can work */
        const struct tenant *t = is_owner ? &victim : &intruder;
        read_dir(t->actor, victim.snap_dir, "s", is_owner);
        read_dir(t->actor, victim.top, "file", is_owner);
        read_file(t, victim.file, is_owner);
        change(t->actor, &victim);
    }
    change(unbound, &victim);
    change_chunks(victim.actor, &victim);
    change_chunks(unbound, &victim);
    /* The victim's numbers, behind the prefix of the intruder's own snapshot. */
    read_dir(a, inode_with_prefix(victim.top, export_of(intruder.top)), "file", false);
    read_file(&intruder, inode_with_prefix(victim.file, export_of(intruder.top)), false);
    read_file(&intruder, live, false);
    cow_across(a, live, intruder.empty);
    cow_across(a, intruder.empty, live);
    struct actor *all[] = {victim.actor, a, unbound};
    for (unsigned i = 0; i < 3; i++)
        CHECK(ASK(all[i], NULL, NULL, session_close, .session = all[i]->session) == 0);
    return wrong_count == 0;
}

/* ---- E39: both exports have a file "packed" in a server's bundle ---- */

static struct rec_chunk_slot packed_slot(struct actor *a)
{
    struct slice body;
    struct msg_meta_chunks_r r;
    struct rec_chunk_slot slot;
    uint64_t file = look_up(a, a->root, "packed");
    CHECK(ASK(a, NULL, &body, meta_chunks, .caller = actor_caller(a), .inode = file,
              .count_max = 1) == 0);
    CHECK(decode_meta_chunks_r(body, &r) == 0 && rec_chunk_slot_next(&r.chunks.raw, &slot));
    CHECK(slot.bundle != 0 && slot.bundle_index == BUNDLE_OF_SERVER);
    return slot;
}

/* Reads the chunk, or with `into` copies its first block into that file. */
static int take_from(struct actor *a, struct chunk_id id, uint64_t into)
{
    struct wire_shardref shard;
    const char *head = head_of(&id, 2, &shard);
    int status;
    CHECK(head != NULL);
    do /* until the target knows the session */
        status = into == 0 ? ASK(a, head, NULL, chunk_read, .id = id, .shard = shard,
                                 .length = BLOCK_SIZE, .session = a->session)
                           : ASK(a, head, NULL, chunk_cow, .id = id, .shard = shard,
                                 .session = a->session, .new_inode = into, .new_generation = 99,
                                 .length = BLOCK_SIZE, .packed_length = BLOCK_SIZE);
    while (status == -ERR_NO_LEASE || status == -ERR_BUSY);
    return status;
}

static int put_into(struct actor *a, uint64_t bundle)
{
    struct slice body;
    struct msg_meta_numbers_r r;
    CHECK(ASK(a, NULL, &body, meta_numbers, .caller = actor_caller(a)) == 0 &&
          decode_meta_numbers_r(body, &r) == 0);
    uint64_t number = inode_with_prefix(r.first, export_of(a->root));
    return ASK(a, NULL, NULL, meta_put, .caller = actor_caller(a), .parent = a->root,
               .name = slice_str("stolen"), .number = number, .size = BLOCK_SIZE, .layout = 2,
               .epoch = 1, .bundle = bundle != 0 ? bundle : number + 1, .bundle_blocks = 1);
}

static void expect_invalid(const char *what, int line, int status)
{
    expect(what, line, false, status == -ERR_INVALID ? -ERR_REFUSED : status);
}

bool attack_bundles(uint64_t count)
{
    static const uint8_t kinds[] = {0, CHANGE_TRUNCATE, CHANGE_ZERO, CHANGE_DELETE};
    struct actor *victim = actor_create("victim", 0, "victim"),
                 *a = actor_create("intruder", 0, "intruder");
    (void)count;
    CHECK(actor_begin(victim, false) == 0 && actor_begin(a, false) == 0);
    uint64_t theirs = packed_slot(victim).bundle, own = packed_slot(a).bundle;
    uint64_t file = look_up(a, a->root, "packed");
    expect("its own bundle", __LINE__, true, take_from(a, (struct chunk_id){.inode = own}, 0));
    for (uint32_t index = BUNDLE_OF_SERVER; index <= BUNDLE_OF_CLIENT; index++) {
        expect("a read", __LINE__, false, take_from(a, (struct chunk_id){theirs, index, 0}, 0));
        expect_invalid("a copy", __LINE__, take_from(a, (struct chunk_id){theirs, index, 0}, file));
        for (unsigned i = 0; i < sizeof kinds; i++) {
            expect_invalid("a change", __LINE__,
                           change_chunk(a, (struct chunk_id){theirs, index, 0}, kinds[i]));
            if (index != BUNDLE_OF_CLIENT)
                expect_invalid("a change of its own", __LINE__,
                               change_chunk(a, (struct chunk_id){own, index, 0}, kinds[i]));
        }
    }
    expect_invalid("a put", __LINE__, put_into(a, theirs));
    expect_invalid("a put into a server's bundle", __LINE__, put_into(a, own));
    expect("a put into a bundle of its block", __LINE__, true, put_into(a, 0));
    EXPECT(true, a, meta_unlink, .parent = a->root, .name = slice_str("stolen"));
    CHECK(ASK(victim, NULL, NULL, session_close, .session = victim->session) == 0);
    CHECK(ASK(a, NULL, NULL, session_close, .session = a->session) == 0);
    return wrong_count == 0;
}
