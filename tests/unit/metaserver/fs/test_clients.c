/* Clients: rows, sessions that belong to them, and their end. */
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
static const struct uuid web1 = {{0, 0, 0, 0, 0, 0, 0x80, 0, 0x80, 2, 1}},
                         web2 = {{0, 0, 0, 0, 0, 0, 0x80, 0, 0x80, 2, 2}};

static int add(const struct uuid *id, const char *name, uint8_t rights,
               struct msg_client_add_r *ret)
{
    int status = APPLY(&m, client_add, *id, S(name), rights);
    if (status == 0)
        CU_ASSERT_EQUAL(decode_client_add_r(m.result.body, ret), 0);
    return status;
}

static int open_session(uint8_t number, const struct uuid *owner, struct msg_session_open_r *ret)
{
    int status = APPLY(&m, session_open, .client = {{9, number}}, .name = S("s"), .mount = S("/"),
                       .owner = *owner);
    if (status == 0)
        CU_ASSERT_EQUAL(decode_session_open_r(m.result.body, ret), 0);
    return status;
}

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

static void names_are_known_once(void)
{
    struct msg_client_add_r r;
    struct fs_client c;
    begin();
    CU_ASSERT_EQUAL(add(&web1, "web1", CLIENT_READ_ONLY, &r), 0);
    CU_ASSERT_EQUAL(add(&web2, "web1", 0, &r), 0); /* the same name: it changes nothing */
    CU_ASSERT(memcmp(&r.client, &web1, sizeof web1) == 0 && r.rights == CLIENT_READ_ONLY);
    CU_ASSERT_EQUAL(fs_find_client(m.view, &web2, &c), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(add(&web2, "web2", 0, &r), 0);
    for (const char *const *bad =
             (const char *const[]){"", "a b", "\x1b[2J", "-o", ".", "a/b", NULL};
         *bad; bad++)
        CU_ASSERT_EQUAL(add(&web2, *bad, 0, &r), -ERR_INVALID);
    CU_ASSERT_EQUAL(add(&web2, "x", 0x80, &r), -ERR_INVALID);
    CU_ASSERT_EQUAL(add(&(struct uuid){{1}}, "x", 0, &r), -ERR_INVALID); /* not of a key */
    CU_ASSERT_EQUAL(fs_next_client(m.view, NULL, &c), 0);
    CU_ASSERT_STRING_EQUAL(c.name, "web1");
    CU_ASSERT_EQUAL(fs_next_client(m.view, &c.id, &c), 0);
    CU_ASSERT_STRING_EQUAL(c.name, "web2");
    CU_ASSERT_EQUAL(fs_next_client(m.view, &c.id, &c), -ERR_NO_ENTRY);
    end();
}

/* Who is taken away loses its sessions and what they hold, and gets no other. Others keep theirs.
 */
static void sessions_go_with_their_client(void)
{
    struct msg_client_add_r r;
    struct msg_session_open_r one, two, three;
    struct fs_client c;
    struct fs_status counts;
    begin();
    CU_ASSERT_EQUAL(open_session(1, &web1, &one), -ERR_REFUSED);
    CU_ASSERT_EQUAL(add(&web1, "web1", CLIENT_READ_ONLY, &r), 0);
    CU_ASSERT_EQUAL(add(&web2, "web2", 0, &r), 0);
    CU_ASSERT_EQUAL(open_session(1, &web1, &one), 0);
    CU_ASSERT_EQUAL(open_session(1, &web1, &two), 0); /* sent again */
    CU_ASSERT(one.session == two.session && two.rights == CLIENT_READ_ONLY);
    CU_ASSERT_EQUAL(open_session(2, &web1, &two), 0);
    CU_ASSERT_EQUAL(open_session(3, &web2, &three), 0);
    CU_ASSERT_EQUAL(fs_find_client(m.view, &web1, &c), 0);
    CU_ASSERT(c.sessions == 2 && c.seen_ns > c.added_ns);
    machine_check(&m);
    CU_ASSERT_EQUAL(APPLY(&m, client_remove, web1), 0);
    CU_ASSERT(m.result.sessions_changed && m.result.taken_away.size > 0);
    CU_ASSERT_EQUAL(APPLY(&m, client_remove, web1), 0);
    fs_get_status(m.fs, &counts);
    CU_ASSERT_EQUAL(counts.session_count, 2); /* the test's own, and web2's */
    CU_ASSERT_EQUAL(open_session(1, &web1, &one), -ERR_REFUSED);
    CU_ASSERT_EQUAL(APPLY(&m, session_close, three.session), 0);
    CU_ASSERT_EQUAL(fs_find_client(m.view, &web2, &c), 0);
    CU_ASSERT_EQUAL(c.sessions, 0);
    end();
}

/* S21 */
static void one_client_cannot_take_all_sessions(void)
{
    struct msg_client_add_r r;
    struct msg_session_open_r s;
    begin();
    CU_ASSERT_EQUAL(add(&web1, "web1", 0, &r), 0);
    CU_ASSERT_EQUAL(add(&web2, "web2", 0, &r), 0);
    for (unsigned i = 0; i < FS_CLIENT_SESSIONS_MAX; i++)
        CU_ASSERT_EQUAL(APPLY(&m, session_open, .client = {{9, (uint8_t)i, (uint8_t)(i >> 8)}},
                              .name = S("s"), .mount = S("/"), .owner = web1),
                        0);
    CU_ASSERT_EQUAL(
        APPLY(&m, session_open, .client = {{8}}, .name = S("s"), .mount = S("/"), .owner = web1),
        -ERR_LIMIT);
    CU_ASSERT_EQUAL(open_session(0, &web1, &s), 0); /* one that is there */
    CU_ASSERT_EQUAL(
        APPLY(&m, session_open, .client = {{8}}, .name = S("s"), .mount = S("/"), .owner = web2),
        0);
    CU_ASSERT_EQUAL(APPLY(&m, client_remove, web1), 0);
    end();
}

/* ---- exports ---- */

static int add_to(const struct uuid *id, const char *name, uint64_t parent, const char *dir)
{
    return APPLY(&m, client_add, *id, S(name), 0, S("/path"), parent, S(dir));
}

static uint64_t make(uint64_t parent, const char *name, uint32_t mode)
{
    return machine_make(&m, caller_of(&m, 0, 0), parent, name, mode);
}

static uint64_t root_of(const struct uuid *id)
{
    struct fs_client c = {.root = 0};
    CU_ASSERT_EQUAL(fs_find_client(m.view, id, &c), 0);
    return c.root;
}

/* Missing, empty, closed already: each is taken. Files in it, a file, a directory inside: refused.
 */
static void clients_get_exports(void)
{
    struct wire_attr before, after;
    uint64_t again;
    begin();
    uint64_t dir = make(ROOT_INODE, "full", S_IFDIR | 0755);
    (void)make(dir, "f", S_IFREG | 0644);
    uint64_t empty = make(ROOT_INODE, "empty", S_IFDIR | 0700);
    (void)make(ROOT_INODE, "file", S_IFREG | 0644);
    CU_ASSERT_EQUAL(add_to(&web1, "web1", ROOT_INODE, "full"), -ERR_NOT_EMPTY);
    CU_ASSERT_EQUAL(add_to(&web1, "web1", ROOT_INODE, "file"), -ERR_NOT_DIR);
    CU_ASSERT_EQUAL(add_to(&web1, "web1", 4711, "new"), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fs_get_attr(m.view, empty, &before), 0);
    CU_ASSERT_EQUAL(add_to(&web1, "web1", ROOT_INODE, "empty"), 0);
    uint64_t root = root_of(&web1);
    CU_ASSERT_EQUAL(export_of(root), 1);
    CU_ASSERT_EQUAL(fs_get_attr(m.view, empty, &after), -ERR_NO_ENTRY);
    CU_ASSERT_EQUAL(fs_get_attr(m.view, root, &after), 0);
    CU_ASSERT(after.mode == before.mode && after.nlink == before.nlink);
    CU_ASSERT(fs_find_name(m.view, ROOT_INODE, S("empty"), &again) == 0 && again == root);
    CU_ASSERT_EQUAL(add_to(&web2, "web2", root, "inside"), -ERR_REFUSED);
    CU_ASSERT_EQUAL(export_of(make(root, "f", S_IFREG | 0644)), 1);
    machine_check(&m);
    CU_ASSERT_EQUAL(add_to(&web2, "web2", ROOT_INODE, "empty"), 0); /* both of them */
    CU_ASSERT_EQUAL(root_of(&web2), root);
    CU_ASSERT_EQUAL(APPLY(&m, client_remove, web2), 0);
    CU_ASSERT_EQUAL(add_to(&web2, "web2", ROOT_INODE, "new"), 0);
    CU_ASSERT_EQUAL(export_of(root_of(&web2)), 2);
    end();
}

/* What is made in it has its number, and so nothing gets in or out by another name. The directory
 * itself may be renamed, and removed. */
static void nothing_leaves_an_export(void)
{
    begin();
    CU_ASSERT_EQUAL(add_to(&web1, "web1", ROOT_INODE, "one"), 0);
    uint64_t root = root_of(&web1), dir = make(root, "dir", S_IFDIR | 0755);
    uint64_t file = make(dir, "in", S_IFREG | 0644), out = make(ROOT_INODE, "out", S_IFREG | 0644);
    CU_ASSERT(export_of(dir) == 1 && export_of(file) == 1 && !export_of(out));
#define MOVE(from, name, to, new_name) \
    APPLY(&m, meta_rename, caller_of(&m, 0, 0), from, S(name), to, S(new_name))
#define LINK(inode, parent, name) APPLY(&m, meta_link, caller_of(&m, 0, 0), inode, parent, S(name))
    CU_ASSERT_EQUAL(MOVE(dir, "in", ROOT_INODE, "x"), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(MOVE(ROOT_INODE, "out", dir, "x"), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(LINK(file, ROOT_INODE, "x"), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(LINK(out, dir, "x"), -ERR_CROSS_DEVICE);
    CU_ASSERT_EQUAL(MOVE(dir, "in", root, "moved"), 0);
    CU_ASSERT_EQUAL(LINK(file, dir, "again"), 0);
    uint64_t other = make(ROOT_INODE, "other", S_IFDIR | 0755);
    CU_ASSERT_EQUAL(MOVE(ROOT_INODE, "one", other, "renamed"), 0);
    CU_ASSERT_EQUAL(export_of(make(root, "later", S_IFREG | 0644)), 1);
    end();
}

/* S49 */
static void the_rows_of_an_export_are_counted(void)
{
    static const uint8_t value[10000];
    begin();
    CU_ASSERT_EQUAL(add_to(&web1, "web1", ROOT_INODE, "one"), 0);
    CU_ASSERT_EQUAL(add_to(&web2, "web2", ROOT_INODE, "two"), 0);
    uint64_t root = root_of(&web1), empty = fs_export_row_bytes(m.view, 1);
    uint64_t other = fs_export_row_bytes(m.view, 2);
    uint64_t file = make(root, "f", S_IFREG | 0644), with_file = fs_export_row_bytes(m.view, 1);
    CU_ASSERT(with_file > empty && with_file < empty + 1000);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, .caller = caller_of(&m, 0, 0), .inode = file,
                          .name = S("user.a"), .value = slice_of(value, sizeof value)),
                    0);
    CU_ASSERT(fs_export_row_bytes(m.view, 1) > with_file + sizeof value);
    CU_ASSERT_EQUAL(APPLY(&m, meta_set_xattr, .caller = caller_of(&m, 0, 0), .inode = file,
                          .name = S("user.a"), .flags = XATTR_REMOVE),
                    0);
    (void)make(ROOT_INODE, "outside", S_IFREG | 0644);
    CU_ASSERT_EQUAL(fs_export_row_bytes(m.view, 1), with_file);
    CU_ASSERT_EQUAL(fs_export_row_bytes(m.view, 2), other);
    end();
}

CU_TestInfo client_tests[] = {
    {"clients_get_exports", clients_get_exports},
    {"nothing_leaves_an_export", nothing_leaves_an_export},
    {"the_rows_of_an_export_are_counted", the_rows_of_an_export_are_counted},
    {"names_are_known_once", names_are_known_once},
    {"sessions_go_with_their_client", sessions_go_with_their_client},
    {"one_client_cannot_take_all_sessions", one_client_cannot_take_all_sessions},
    CU_TEST_INFO_NULL};
