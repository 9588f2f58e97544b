/* A state machine to test. */
#include "tests/unit/metaserver/fs/fixture.h"

#include "metaserver/fs/db/rows.h"

void machine_start(struct machine *m, struct kv *take_kv)
{
    *m = (struct machine){.now_ns = 1000000000, .term = 1};
    CHECK(fs_open(take_kv, &m->fs) == 0);
    CHECK(fs_view_begin(m->fs, &m->view) == 0);
    struct fs_status s;
    fs_get_status(m->fs, &s);
    m->index = s.applied_index;
}

void machine_init_cluster(struct machine *m)
{
    machine_init_with_trash(m);
    CU_ASSERT_EQUAL(APPLY(m, config_set, S("trash_keep"), S("0s")), 0);
}

void machine_init_with_trash(struct machine *m)
{
    CU_ASSERT_EQUAL(APPLY(m, cluster_init, .copies = 1, .shard_count = 8, .initial_targets = 1,
                          .level = this_program.level_max),
                    0);
    CU_ASSERT_EQUAL(APPLY(m, session_open, .client = {{1}}, .name = S("test"), .mount = S("/m")),
                    0);
    struct msg_session_open_r r;
    CU_ASSERT_EQUAL_FATAL(decode_session_open_r(m->result.body, &r), 0);
    m->session = r.session;
}

void machine_stop(struct machine *m)
{
    fs_view_end(m->view);
    fs_close(m->fs);
    bytes_release(&m->envelope);
    bytes_release(&m->body);
    bytes_release(&m->out);
}

void machine_check(struct machine *m)
{
    struct err_text why = {""};
    int status = fs_check(m->fs, m->view, 0, &why);
    if (status)
        printf("# fs_check: %s\n", why.text);
    CU_ASSERT_EQUAL_FATAL(status, 0);
}

static void expect_empty(struct machine *m, enum table table)
{
    struct slice key, value;
    int status = row_seek(m->view, key_of_table(table), 1, &key, &value);
    if (status != -ERR_NO_ENTRY)
        printf("# the restore has left rows of %s\n", table_info((uint8_t)table)->name);
    CU_ASSERT_EQUAL(status, -ERR_NO_ENTRY);
}

void machine_check_restored(struct machine *m)
{
#define IS_EMPTY_KEPT          false
#define IS_EMPTY_REVISED(step) false
#define IS_EMPTY_EMPTIED(step) true
#define TABLE(byte, name, key, history, dump, check, restore) \
    if (IS_EMPTY_##restore)                                   \
        expect_empty(m, TABLE_##name);
#include "metaserver/fs/rows.tbl"
#undef TABLE
    machine_check(m);
}

int machine_apply(struct machine *m, uint16_t code)
{
    struct fs_command c = {.code = code,
                           .time_ns = m->now_ns,
                           .victim = m->victim,
                           .private_from = m->private_from,
                           .holders = m->holders,
                           .body = bytes_slice(&m->body)};
    bytes_clear(&m->envelope);
    fs_command_encode(&c, &m->envelope);
    m->now_ns += 1000;
    CHECK(fs_begin_batch(m->fs) == 0);
    CHECK(fs_apply(m->fs, ++m->index, m->term, bytes_slice(&m->envelope), &m->result) == 0);
    CHECK(fs_commit_batch(m->fs) == 0);
    CHECK(fs_view_renew(m->view) == 0);
    return m->result.status;
}

int machine_query(struct machine *m, uint16_t code)
{
    uint16_t reply;
    bytes_clear(&m->out);
    return fs_query(m->fs, m->view, code, bytes_slice(&m->body), &reply, &m->out);
}

struct wire_caller caller_of(struct machine *m, uint32_t uid, uint32_t gid)
{
    m->sequence++;
    return (struct wire_caller){.session = m->session,
                                .sequence = m->sequence,
                                .lowest_unanswered = m->sequence,
                                .uid = uid,
                                .gid = gid};
}

uint64_t machine_make(struct machine *m, struct wire_caller caller, uint64_t parent,
                      const char *name, uint32_t mode)
{
    struct msg_meta_entry_r r = {0};
    CU_ASSERT_EQUAL(APPLY(m, meta_mknod, caller, parent, S(name), mode), 0);
    CU_ASSERT_EQUAL(decode_meta_entry_r(m->result.body, &r), 0);
    return r.attr.inode;
}

void expect_same_rows(struct kv *a, struct kv *b)
{
    struct kv_view *va, *vb;
    struct kv_cursor *ca, *cb;
    struct slice ka, xa, kb, xb;
    CHECK(a->ops->read_begin(a, &va) == 0 && b->ops->read_begin(b, &vb) == 0);
    CHECK(a->ops->cursor_open(va, &ca) == 0 && b->ops->cursor_open(vb, &cb) == 0);
    int sa = a->ops->seek(ca, slice_of("", 1), &ka, &xa);
    int sb = b->ops->seek(cb, slice_of("", 1), &kb, &xb);
    unsigned rows = 0;
    while (sa == 0 && sb == 0) {
        CU_ASSERT_FATAL(slice_equal(ka, kb) && slice_equal(xa, xb));
        rows++;
        sa = a->ops->next(ca, &ka, &xa);
        sb = b->ops->next(cb, &kb, &xb);
    }
    CU_ASSERT(sa == -ERR_NO_ENTRY && sb == -ERR_NO_ENTRY && rows > 0);
    a->ops->cursor_close(ca);
    b->ops->cursor_close(cb);
    a->ops->read_end(va);
    b->ops->read_end(vb);
}

struct kv *lmdb_in_new_dir(char dir[64])
{
    struct kv *kv;
    CHECK(snprintf(dir, 64, "/tmp/test-fs-XXXXXX") < 64 && mkdtemp(dir) != NULL);
    CHECK(kv_lmdb_open(dir, 64 << 20, &kv) == 0);
    return kv;
}

void remove_dir(const char *dir)
{
    char path[128];
    static const char *const files[] = {"data.mdb", "lock.mdb"};
    for (unsigned i = 0; i < 2; i++) {
        CHECK(snprintf(path, sizeof path, "%s/%s", dir, files[i]) > 0);
        unlink(path);
    }
    rmdir(dir);
}
