/* Whatever rows a checkpoint or the database holds: the state is refused, or it can be checked,
 * dumped and asked without a crash. Input: changes to the rows of a small state with all tables,
 * and with inodes in both forms. */
#include "common/base/level.h"
#include "metaserver/fs/restore/dump.h"
#include "metaserver/fs/check/fs_check.h"
#include "metaserver/fs/state.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum {
    ROWS_MAX = 80,
    CHANGES_MAX = 8,
    DIRECTORY = ROOT_INODE + 1,
    REGULAR,
    LINK,
    DELETED,
    ORPHAN,
    TRASHED,
    UNTAGGED,
    TAGGED,
};
enum change { CHANGE_VALUE, CHANGE_VALUE_SIZE, CHANGE_KEY, CHANGE_KEY_SIZE, REMOVE, GROW, KINDS };

static struct row {
    struct bytes key, value;
} rows[ROWS_MAX];
static unsigned row_count;

#define MUST(name, ...) CHECK(APPLY(m, name, __VA_ARGS__) == 0)
#define ROOT            caller_of(m, 0, 0)

static void make_cluster(struct machine *m)
{
    struct msg_session_open_r opened;
    MUST(cluster_init, .copies = 2, .shard_count = 2, .initial_targets = 3,
         .level = this_program.level_max);
    MUST(config_set, S("trash_keep"), S("0s"));
    MUST(session_open, .client = {{1}}, .name = S("host"), .mount = S("/m"));
    CHECK(decode_session_open_r(m->result.body, &opened) == 0);
    m->session = opened.session;
    for (uint8_t i = 1; i <= 3; i++) {
        struct slice name = slice_of(&"abcd"[i], 1);
        MUST(target_register, .uuid = {{i}}, .incarnation = 1, .name = name, .address = S("a:1"),
             .host = name);
    }
    (void)APPLY(m, shards_form, .layout = 2);
    MUST(job_start, .kind = JOB_DRAIN, .by = S("alice"),
         .targets = {.count = 1, .items = &(struct rec_target_ref){1}});
    MUST(config_set, S("sends_max"), S("3"));
    MUST(client_add, .client = {{[6] = 0x80}}, .name = S("client"));
}

/* Rewrites the row of a file that has no other part than counted_in, as level 2 wrote it. */
static void untag(struct machine *m, uint64_t inode)
{
    enum { FLAGS_AT = 63, PARTS_AT = 76, UNTAGGED_COUNTED_IN = 0x80 };
    uint8_t row[PARTS_AT + 8];
    struct slice value;
    CHECK(row_get(m->view, key_of_u64(TABLE_INODES, inode), &value) == 0 &&
          value.size == sizeof row + 2);
    memcpy(row, value.data, PARTS_AT);
    memcpy(row + PARTS_AT, value.data + PARTS_AT + 2, 8);
    row[FLAGS_AT] = UNTAGGED_COUNTED_IN;
    CHECK(fs_begin_batch(m->fs) == 0);
    row_put(m->fs, key_of_u64(TABLE_INODES, inode), slice_of(row, sizeof row));
    CHECK(fs_commit_batch(m->fs) == 0);
}

/* A file whose row has many optional parts. */
static void make_all_parts(struct machine *m, uint64_t inode, const char *name)
{
    struct inode i;
    MUST(meta_mknod, ROOT, DIRECTORY, S(name), S_IFREG | 0644);
    MUST(meta_setattr, ROOT, inode, .valid = SETATTR_SIZE, .size = 10);
    CHECK(inode_get(m->view, inode, &i) == 0 && i.counted_in != 0);
    i.moved_generation = i.trash.restores = 1;
    CHECK(fs_begin_batch(m->fs) == 0);
    inode_put(m->fs, &i);
    CHECK(fs_commit_batch(m->fs) == 0);
}

static void make_files(struct machine *m)
{
    struct rec_chunk_slot chunks[] = {{0, 1, 1, 10}, {1, 1, 1, 10}};
    MUST(meta_mkdir, ROOT, ROOT_INODE, S("d"), 0755);
    MUST(meta_mknod, ROOT, DIRECTORY, S("f"), S_IFREG | 0644);
    MUST(meta_symlink, ROOT, DIRECTORY, S("l"), S("f"));
    MUST(meta_mknod, ROOT, DIRECTORY, S("deleted"), S_IFREG | 0644);
    MUST(meta_mknod, ROOT, DIRECTORY, S("orphan"), S_IFREG | 0644);
    MUST(meta_mkdir, ROOT, DIRECTORY, S("trashed"), 0755);
    MUST(meta_mknod, ROOT, DIRECTORY, S("untagged"), S_IFREG | 0644);
    untag(m, UNTAGGED);
    make_all_parts(m, TAGGED, "tagged");
    MUST(meta_commit, ROOT, REGULAR, CHUNK_SIZE + 10, 0, {.count = 2, .items = chunks});
    MUST(meta_commit, ROOT, DELETED, 10, 0, {.count = 1, .items = chunks});
    MUST(meta_set_xattr, ROOT, REGULAR, S("user.a"), S("value"));
    MUST(meta_lock, ROOT, REGULAR, .owner = 1, .kind = LOCK_FCNTL, .type = LOCK_EXCLUSIVE,
         .last = 9);
    MUST(meta_numbers, ROOT);
    MUST(meta_unlink, ROOT, DIRECTORY, S("deleted"));
    m->holders = slice_of(&m->session, sizeof m->session);
    MUST(meta_unlink, ROOT, DIRECTORY, S("orphan"));
    MUST(config_set, S("trash_keep"), S("1h"));
    MUST(meta_link, ROOT, REGULAR, TRASHED, S("f"));
    MUST(meta_unlink, ROOT, TRASHED, S("f"));
    MUST(meta_rmdir, ROOT, DIRECTORY, S("trashed"));
}

static void make_rows(void)
{
    struct kv *kv = kv_mem_create();
    struct machine m;
    struct kv_view *view;
    struct kv_cursor *cursor;
    struct slice key, value;
    machine_start(&m, kv);
    make_cluster(&m);
    make_files(&m);
    CHECK(kv->ops->read_begin(kv, &view) == 0 && kv->ops->cursor_open(view, &cursor) == 0);
    for (int status = kv->ops->seek(cursor, slice_of("", 1), &key, &value); status == 0;
         status = kv->ops->next(cursor, &key, &value)) {
        CHECK(row_count < ROWS_MAX);
        bytes_append(&rows[row_count].key, key.data, key.size);
        bytes_append(&rows[row_count++].value, value.data, value.size);
    }
    kv->ops->cursor_close(cursor);
    kv->ops->read_end(view);
    machine_stop(&m);
}

/* A row with another key is there twice, until the first one is removed. */
static void change_row(struct slice *in, struct kv *kv)
{
    static const uint8_t zeros[UINT16_MAX + 1]; /* more than a string of a message holds */
    const struct row *sound = &rows[fuzz_take(in, 1) % row_count];
    enum change change = fuzz_take(in, 1) % KINDS;
    struct row row = {0};
    bytes_append(&row.key, sound->key.data, sound->key.size);
    bytes_append(&row.value, sound->value.data, sound->value.size);
    struct bytes *part = change == CHANGE_KEY || change == CHANGE_KEY_SIZE ? &row.key : &row.value;
    if (change == CHANGE_VALUE_SIZE || change == CHANGE_KEY_SIZE) {
        part->size -= fuzz_take(in, 1) % (part->size + 1);
        struct slice more = fuzz_take_bytes(in, fuzz_take(in, 1));
        bytes_append(part, more.data, more.size);
    }
    if (change == GROW)
        bytes_append(part, zeros, sizeof zeros);
    fuzz_spoil(in, part->data, part->size);
    if (change == REMOVE)
        (void)kv->ops->remove(kv, bytes_slice(&row.key));
    else if (row.key.size > 0 && row.key.size <= KV_KEY_SIZE_MAX)
        CHECK(kv->ops->put(kv, bytes_slice(&row.key), bytes_slice(&row.value)) == 0);
    bytes_release(&row.key);
    bytes_release(&row.value);
}

static void ask(struct machine *m)
{
    struct wire_caller user = {.session = 1, .uid = 1000, .gid = 1000};
    for (uint64_t inode = ROOT_INODE; inode <= LINK; inode++) {
        (void)ASK(m, meta_lookup, user, inode, S("f"));
        (void)ASK(m, meta_readdir, user, inode, .bytes_max = 4096);
        (void)ASK(m, meta_readlink, user, inode);
        (void)ASK(m, meta_xattrs, user, inode);
        (void)ASK(m, meta_open, user, inode);
        (void)ASK(m, meta_chunks, user, inode, .count_max = 8);
        (void)ASK(m, meta_lock_find, user, inode, 2, LOCK_FCNTL, LOCK_EXCLUSIVE, .last = 9);
    }
    (void)ASK(m, shard_table, 0);
    (void)ASK(m, config_get, 0);
    (void)fs_next_session(m->view, 0, &(struct fs_session){0});
    (void)fs_next_client(m->view, NULL, &(struct fs_client){0});
    (void)fs_next_garbage(m->view, 0, &(struct fs_garbage){0});
}

static void check_and_dump(struct fs_view *view)
{
    struct fs_check_counts counts;
    struct fs_dump_rows dumped = {0};
    struct bytes last = {0};
    bool is_end;
    struct fs_check_options options = {.inodes_at_once = 4};
    if (fs_check_view(view, &options, &counts) == 0 && counts.findings == 0)
        fuzz_note_accepted();
    (void)fs_dump_next(view, S(""), &dumped, &last, &is_end);
    fs_dump_rows_release(&dumped);
    bytes_release(&last);
}

void fuzz_target(struct slice in)
{
    if (row_count == 0)
        make_rows();
    struct kv *kv = kv_mem_create();
    struct kv_view *writer;
    struct machine m = {0};
    CHECK(kv->ops->begin(kv, &writer) == 0);
    for (unsigned i = 0; i < row_count; i++)
        CHECK(kv->ops->put(kv, bytes_slice(&rows[i].key), bytes_slice(&rows[i].value)) == 0);
    for (unsigned i = 0; i < CHANGES_MAX && in.size > 0; i++)
        change_row(&in, kv);
    CHECK(kv->ops->commit(kv) == 0);
    if (fs_open(kv, &m.fs) != 0) {
        kv->ops->destroy(kv);
        return;
    }
    CHECK(fs_view_begin(m.fs, &m.view) == 0);
    check_and_dump(m.view);
    ask(&m);
    machine_stop(&m);
}
