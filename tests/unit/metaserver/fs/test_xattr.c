/* Extended attributes: who may read and set what, limits, what takes capabilities away. */
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;
static uint64_t file;

#define ROOT  caller_of(&m, 0, 0)
#define OWNER caller_of(&m, 100, 100)
#define OTHER caller_of(&m, 200, 200)

static int set(struct wire_caller c, uint64_t inode, const char *name, struct slice value,
               uint32_t flags)
{
    return APPLY(&m, meta_set_xattr, c, inode, S(name), value, flags);
}

static int put(struct wire_caller c, const char *name)
{
    return set(c, file, name, S("x"), 0);
}

static int drop(struct wire_caller c, const char *name)
{
    return set(c, file, name, S(""), XATTR_REMOVE);
}

static uint8_t extras(void)
{
    struct wire_attr a = {0};
    CU_ASSERT_EQUAL(fs_get_attr(m.view, file, &a), 0);
    return a.extras;
}

/* How many the caller sees, and the value of one of them. */
static uint32_t see(struct wire_caller c, const char *name, struct slice *ret_value)
{
    struct msg_meta_xattrs_r r = {0};
    struct rec_xattr x;
    *ret_value = slice_of(NULL, 0);
    CU_ASSERT_EQUAL(ASK(&m, meta_xattrs, .caller = c, .inode = file), 0);
    CU_ASSERT_EQUAL_FATAL(decode_meta_xattrs_r(bytes_slice(&m.out), &r), 0);
    for (struct slice at = r.xattrs.raw; rec_xattr_next(&at, &x);)
        if (slice_equal(x.name, S(name)))
            *ret_value = x.value;
    return r.xattrs.count;
}

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    file = machine_make(&m, ROOT, ROOT_INODE, "file", S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, .valid = SETATTR_UID | SETATTR_GID,
                          .uid = 100, .gid = 7),
                    0);
}

static void end(void)
{
    machine_check(&m);
    machine_stop(&m);
}

/* Each name space has its own rule; the byte in the inode follows. */
static void rights_by_name_space(void)
{
    struct slice value;
    begin();
    CU_ASSERT_EQUAL(extras(), 0);
    CU_ASSERT_EQUAL(put(OWNER, "user.a"), 0);
    CU_ASSERT_EQUAL(extras(), ATTR_HAS_XATTRS);
    CU_ASSERT_EQUAL(put(OTHER, "user.a"), -ERR_ACCESS);
    CU_ASSERT_EQUAL(put(OWNER, "trusted.a"), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(put(ROOT, "trusted.a"), 0);
    CU_ASSERT_EQUAL(put(OWNER, "security.a"), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(put(ROOT, "security.a"), 0);
    CU_ASSERT_EQUAL(put(ROOT, "user.cairn.replicas"), -ERR_NOT_SUPPORTED);
    CU_ASSERT_EQUAL(put(ROOT, "system.a"), -ERR_NOT_SUPPORTED);
    CU_ASSERT_EQUAL(put(ROOT, "user."), -ERR_NOT_SUPPORTED);
    CU_ASSERT_EQUAL(see(ROOT, "trusted.a", &value), 3);
    CU_ASSERT(slice_equal(value, S("x")));
    CU_ASSERT_EQUAL(see(OTHER, "trusted.a", &value), 2);
    CU_ASSERT_EQUAL(value.size, 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, .valid = SETATTR_MODE, .mode = 0600), 0);
    CU_ASSERT_EQUAL(see(OTHER, "security.a", &value), 1);
    CU_ASSERT_EQUAL(value.size, 1);
    CU_ASSERT_EQUAL(ASK(&m, meta_xattrs, .caller = ROOT, .inode = 4711), -ERR_STALE_HANDLE);
    /* Only files and directories have user attributes; in a sticky one, its owner sets them. */
    uint64_t fifo = machine_make(&m, ROOT, ROOT_INODE, "fifo", S_IFIFO | 0666);
    CU_ASSERT_EQUAL(set(ROOT, fifo, "user.a", S("x"), 0), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(set(ROOT, fifo, "trusted.a", S("x"), 0), 0);
    uint64_t tmp = machine_make(&m, ROOT, ROOT_INODE, "tmp", S_IFDIR | 01777);
    CU_ASSERT_EQUAL(set(OTHER, tmp, "user.a", S("x"), 0), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(set(ROOT, tmp, "user.a", S("x"), 0), 0);
    end();
}

/* CREATE and REPLACE; another value; the last one takes the row with it, and so does unlink. */
static void set_replace_remove(void)
{
    struct slice value;
    begin();
    CU_ASSERT_EQUAL(set(OWNER, file, "user.a", S("one"), XATTR_REPLACE_ONLY), -ERR_NO_DATA);
    CU_ASSERT_EQUAL(drop(OWNER, "user.a"), -ERR_NO_DATA);
    CU_ASSERT_EQUAL(set(OWNER, file, "user.a", S("one"), XATTR_CREATE_ONLY), 0);
    CU_ASSERT_EQUAL(set(OWNER, file, "user.a", S("two"), XATTR_CREATE_ONLY), -ERR_EXISTS);
    CU_ASSERT_EQUAL(set(OWNER, file, "user.a", S("two"), 0), 0);
    CU_ASSERT_EQUAL(see(OWNER, "user.a", &value), 1);
    CU_ASSERT(slice_equal(value, S("two")));
    CU_ASSERT_EQUAL(set(OWNER, file, "user.a", S(""), 16), -ERR_INVALID);
    CU_ASSERT_EQUAL(put(OWNER, "user.b"), 0);
    CU_ASSERT_EQUAL(drop(OWNER, "user.a"), 0);
    CU_ASSERT_EQUAL(drop(OWNER, "user.b"), 0);
    CU_ASSERT_EQUAL(extras(), 0);
    machine_check(&m);
    CU_ASSERT_EQUAL(put(OWNER, "user.b"), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_unlink, ROOT, ROOT_INODE, S("file")), 0);
    CU_ASSERT_EQUAL(put(OWNER, "user.b"), -ERR_STALE_HANDLE);
    end();
}

/* One name, one value, all names, all together. */
static void limits(void)
{
    static uint8_t space[XATTR_VALUE_MAX + 1];
    char name[300] = "user.";
    begin();
    memset(name + 5, 'n', 251);
    CU_ASSERT_EQUAL(put(OWNER, name), -ERR_RANGE);
    name[255] = 0;
    CU_ASSERT_EQUAL(put(OWNER, name), 0);
    CU_ASSERT_EQUAL(put(OWNER, ""), -ERR_RANGE);
    CU_ASSERT_EQUAL(set(OWNER, file, "user.a", slice_of(space, sizeof space), 0), -ERR_RANGE);
    for (char c = 'a'; c < 'd'; c++) {
        char one[] = {'u', 's', 'e', 'r', '.', c, 0};
        CU_ASSERT_EQUAL(set(OWNER, file, one, slice_of(space, XATTR_VALUE_MAX), 0), 0);
    }
    CU_ASSERT_EQUAL(set(OWNER, file, "user.d", slice_of(space, XATTR_VALUE_MAX), 0), -ERR_NO_SPACE);
    for (char c = 'a'; c < 'd'; c++) {
        char one[] = {'u', 's', 'e', 'r', '.', c, 0};
        CU_ASSERT_EQUAL(drop(OWNER, one), 0);
    }
    for (int i = 1; i <= 256; i++) { /* 256 bytes each, with their end */
        name[5] = (char)('A' + i / 16);
        name[6] = (char)('A' + i % 16);
        CU_ASSERT_EQUAL(set(OWNER, file, name, S(""), 0), i < 256 ? 0 : -ERR_NO_SPACE);
    }
    end();
}

/* A user that changes a program, or becomes its owner, does not get its capabilities. The kernel
 * removes them in that user's name, and the server does where there is no kernel. */
static void capabilities_go_with_changes(void)
{
    struct rec_chunk_slot slot = {.index = 0, .generation = 1};
    begin();
    CU_ASSERT_EQUAL(put(OWNER, XATTR_CAPABILITY), -ERR_PERMISSION);
#define GIVE() CU_ASSERT(put(ROOT, XATTR_CAPABILITY) == 0 && (extras() & ATTR_HAS_CAPABILITY))
    GIVE();
    CU_ASSERT_EQUAL(drop(OTHER, XATTR_CAPABILITY), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_set_xattr, OTHER, file, S(XATTR_CAPABILITY), S(""), XATTR_REMOVE, 1), 0);
    CU_ASSERT_EQUAL(extras(), 0);
    CU_ASSERT_EQUAL(drop(OWNER, XATTR_CAPABILITY), 0); /* another write has done it already */
    GIVE();
    CU_ASSERT_EQUAL(put(OWNER, "user.a"), 0);
    CU_ASSERT_EQUAL(APPLY(&m, meta_commit, OWNER, file, 5, INT64_MIN, {.count = 1, .items = &slot}),
                    0);
    CU_ASSERT_EQUAL(extras(), ATTR_HAS_XATTRS);
    GIVE();
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, .valid = SETATTR_SIZE, .size = 1), 0);
    CU_ASSERT_EQUAL(extras(), ATTR_HAS_XATTRS);
    GIVE();
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, .valid = SETATTR_MODE, .mode = 0755), 0);
    CU_ASSERT(extras() & ATTR_HAS_CAPABILITY);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, ROOT, file, .valid = SETATTR_GID, .gid = 5), 0);
    CU_ASSERT_EQUAL(extras(), ATTR_HAS_XATTRS);
    end();
}

CU_TestInfo xattr_tests[] = {{"rights_by_name_space", rights_by_name_space},
                             {"set_replace_remove", set_replace_remove},
                             {"limits", limits},
                             {"capabilities_go_with_changes", capabilities_go_with_changes},
                             CU_TEST_INFO_NULL};
