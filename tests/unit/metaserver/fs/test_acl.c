/* POSIX ACLs: who may what, by the rules of acl(5); what setting one does to the mode, and a mode
 * to it; what new files inherit; what is no ACL. */
#include "common/base/prng.h"
#include "tests/unit/metaserver/fs/fixture.h"

static struct machine m;

enum { OWNER = 1, USER = 2, OWNING_GROUP = 4, GROUP = 8, MASK = 16, OTHERS = 32 }; /* tags */

struct entry {
    uint16_t tag, rights;
    uint32_t id;
};

static struct bytes acl_bytes;

static struct slice acl_of(const struct entry *entries, unsigned count)
{
    bytes_clear(&acl_bytes);
    put_u32(&acl_bytes, 2);
    for (unsigned i = 0; i < count; i++) {
        put_u16(&acl_bytes, entries[i].tag);
        put_u16(&acl_bytes, entries[i].rights);
        put_u32(&acl_bytes, entries[i].id);
    }
    return bytes_slice(&acl_bytes);
}
#define ACL(...)                          \
    acl_of((struct entry[]){__VA_ARGS__}, \
           sizeof((struct entry[]){__VA_ARGS__}) / sizeof(struct entry))

static int set(uint32_t uid, uint64_t inode, const char *name, struct slice value)
{
    return APPLY(&m, meta_set_xattr, caller_of(&m, uid, uid), inode, S(name), value);
}

/* NULL data: there is none. */
static struct slice get(uint64_t inode, const char *name)
{
    struct msg_meta_xattrs_r r = {0};
    struct rec_xattr x;
    CU_ASSERT_EQUAL(ASK(&m, meta_xattrs, .caller = caller_of(&m, 0, 0), .inode = inode), 0);
    CU_ASSERT_EQUAL_FATAL(decode_meta_xattrs_r(bytes_slice(&m.out), &r), 0);
    while (rec_xattr_next(&r.xattrs.raw, &x))
        if (slice_equal(x.name, S(name)))
            return x.value;
    return slice_of(NULL, 0);
}

static struct wire_attr attr_of(uint64_t inode)
{
    struct wire_attr a = {0};
    CU_ASSERT_EQUAL(fs_get_attr(m.view, inode, &a), 0);
    return a;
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
    bytes_release(&acl_bytes);
    acl_bytes = (struct bytes){0};
}

/* ---- who may what ---- */

/* A file of user 1 and group 1 with some of the users 2 to 4 and groups 2 to 4. */
static unsigned random_acl(struct prng *p, struct entry *e)
{
    unsigned count = 0;
    e[count++] = (struct entry){OWNER, (uint16_t)prng_below(p, 8), -1u};
    for (uint32_t id = 2; id <= 4; id++)
        if (prng_chance(p, 400))
            e[count++] = (struct entry){USER, (uint16_t)prng_below(p, 8), id};
    e[count++] = (struct entry){OWNING_GROUP, (uint16_t)prng_below(p, 8), -1u};
    for (uint32_t id = 2; id <= 4; id++)
        if (prng_chance(p, 400))
            e[count++] = (struct entry){GROUP, (uint16_t)prng_below(p, 8), id};
    e[count++] = (struct entry){MASK, (uint16_t)prng_below(p, 8), -1u};
    e[count++] = (struct entry){OTHERS, (uint16_t)prng_below(p, 8), -1u};
    return count;
}

static uint16_t rights_of(const struct entry *e, unsigned count, uint16_t tag)
{
    for (unsigned i = 0; i < count; i++)
        if (e[i].tag == tag)
            return e[i].rights;
    return 0;
}

/* acl(5), "ACCESS CHECK ALGORITHM"; but where mask is 0 the kernel goes by the mode alone. */
static bool is_granted(const struct entry *e, unsigned count, uint32_t uid, unsigned groups,
                       unsigned want)
{
    uint16_t mask = rights_of(e, count, MASK), others = rights_of(e, count, OTHERS);
    bool in_group = false;
    if (uid == 1)
        return (rights_of(e, count, OWNER) & want) == want;
    if (mask == 0)
        return want == 0 || (!(groups & 1u << 1) && (others & want) == want);
    for (unsigned i = 0; i < count; i++)
        if (e[i].tag == USER && e[i].id == uid)
            return (e[i].rights & mask & want) == want;
    for (unsigned i = 0; i < count; i++) {
        uint32_t id = e[i].tag == OWNING_GROUP ? 1 : e[i].tag == GROUP ? e[i].id : 0;
        if (id == 0 || !(groups & 1u << id))
            continue;
        in_group = true;
        if ((e[i].rights & mask & want) == want)
            return true;
    }
    return !in_group && (others & want) == want;
}

static int ask_open(uint64_t file, uint32_t uid, unsigned groups, unsigned want)
{
    uint8_t list[16];
    size_t size = 0;
    struct wire_caller c = {.session = m.session, .uid = uid, .gid = 9};
    for (uint32_t id = 1; id <= 4; id++)
        if (groups & 1u << id) {
            store_u32(list + size, id);
            size += 4;
        }
    c.groups = slice_of(list, size);
    return ASK(&m, meta_open, c, file,
               (want & 4 ? OPEN_READ : 0) | (want & 2 ? OPEN_WRITE : 0) |
                   (want & 1 ? OPEN_EXECUTE : 0));
}

static void rights_are_those_of_the_kernel(void)
{
    struct prng p;
    struct entry e[16];
    unsigned granted = 0;
    begin();
    uint64_t file = machine_make(&m, caller_of(&m, 0, 0), ROOT_INODE, "f", S_IFREG | 0644);
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, caller_of(&m, 0, 0), file,
                          .valid = SETATTR_UID | SETATTR_GID, .uid = 1, .gid = 1),
                    0);
    prng_init(&p, 1);
    for (unsigned round = 0; round < 300; round++) {
        unsigned count = random_acl(&p, e);
        CU_ASSERT_EQUAL_FATAL(set(1, file, XATTR_ACL, acl_of(e, count)), 0);
        CU_ASSERT_TRUE(slice_equal(get(file, XATTR_ACL), acl_of(e, count)));
        for (unsigned n = 0; n < 50; n++) {
            uint32_t uid = 1 + (uint32_t)prng_below(&p, 5);
            unsigned groups = (unsigned)prng_below(&p, 32) & ~1u;
            unsigned want = 1 + (unsigned)prng_below(&p, 7);
            bool may = is_granted(e, count, uid, groups, want);
            CU_ASSERT_EQUAL_FATAL(ask_open(file, uid, groups, want), may ? 0 : -ERR_ACCESS);
            granted += may;
        }
    }
    CU_ASSERT(granted > 1000 && granted < 14000);
    end();
}

/* ---- ACL and mode ---- */

static void acl_and_mode_are_one(void)
{
    begin();
    uint64_t file = machine_make(&m, caller_of(&m, 0, 0), ROOT_INODE, "f", S_IFREG | 02755);
    CU_ASSERT_EQUAL(get(file, XATTR_ACL).size, 0);
    CU_ASSERT_EQUAL(
        set(0, file, XATTR_ACL, ACL({OWNER, 6, 0}, {OWNING_GROUP, 4, 0}, {OTHERS, 1, 0})), 0);
    CU_ASSERT(attr_of(file).mode == (S_IFREG | 02641) && attr_of(file).extras == 0);
    CU_ASSERT_EQUAL(set(0, file, XATTR_ACL,
                        ACL({OWNER, 7, -1u}, {USER, 6, 5}, {OWNING_GROUP, 4, -1u}, {MASK, 5, -1u},
                            {OTHERS, 0, -1u})),
                    0);
    CU_ASSERT_EQUAL(attr_of(file).mode, S_IFREG | 02750);
    CU_ASSERT_EQUAL(attr_of(file).extras, ATTR_HAS_XATTRS | ATTR_HAS_ACL);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_setattr, caller_of(&m, 0, 0), file, .valid = SETATTR_MODE, .mode = 02624),
        0);
    CU_ASSERT_TRUE(
        slice_equal(get(file, XATTR_ACL), ACL({OWNER, 6, -1u}, {USER, 6, 5}, {OWNING_GROUP, 4, -1u},
                                              {MASK, 2, -1u}, {OTHERS, 4, -1u})));
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_set_xattr, caller_of(&m, 0, 0), file, S(XATTR_ACL), .flags = XATTR_REMOVE),
        0);
    CU_ASSERT(attr_of(file).mode == (S_IFREG | 02624) && attr_of(file).extras == 0);
    CU_ASSERT_EQUAL(
        APPLY(&m, meta_set_xattr, caller_of(&m, 0, 0), file, S(XATTR_ACL), .flags = XATTR_REMOVE),
        0);
    /* Who is not in its group cannot keep the set-gid bit. */
    CU_ASSERT_EQUAL(APPLY(&m, meta_setattr, caller_of(&m, 0, 0), file,
                          .valid = SETATTR_UID | SETATTR_MODE, .uid = 5, .mode = 02711),
                    0);
    CU_ASSERT_EQUAL(
        set(5, file, XATTR_ACL, ACL({OWNER, 7, 0}, {OWNING_GROUP, 5, 0}, {OTHERS, 5, 0})), 0);
    CU_ASSERT_EQUAL(attr_of(file).mode, S_IFREG | 0755);
    end();
}

static void what_is_refused(void)
{
    begin();
    uint64_t file = machine_make(&m, caller_of(&m, 0, 0), ROOT_INODE, "f", S_IFREG | 0644);
    const struct slice good = ACL({OWNER, 6, 0}, {OWNING_GROUP, 4, 0}, {OTHERS, 4, 0});
    CU_ASSERT_EQUAL(set(5, file, XATTR_ACL, good), -ERR_PERMISSION);
    CU_ASSERT_EQUAL(set(0, file, XATTR_DEFAULT_ACL, good), -ERR_ACCESS);
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, caller_of(&m, 0, 0), ROOT_INODE, S("l"), S("f")), 0);
    CU_ASSERT_EQUAL(set(0, file + 1, XATTR_ACL, good), -ERR_NOT_SUPPORTED);
    CU_ASSERT_EQUAL(set(0, file, XATTR_ACL, slice_of(good.data, good.size - 1)), -ERR_INVALID);
    CU_ASSERT_EQUAL(set(0, file, XATTR_ACL, S("")), -ERR_INVALID);
#define BAD(...) CU_ASSERT_EQUAL(set(0, file, XATTR_ACL, ACL(__VA_ARGS__)), -ERR_INVALID)
    BAD({OWNER, 6, 0}, {OWNING_GROUP, 4, 0});
    BAD({OWNING_GROUP, 4, 0}, {OTHERS, 4, 0});
    BAD({OWNER, 6, 0}, {OWNER, 6, 0}, {OWNING_GROUP, 4, 0}, {OTHERS, 4, 0});
    BAD({OWNER, 8, 0}, {OWNING_GROUP, 4, 0}, {OTHERS, 4, 0});
    BAD({OWNER, 6, 0}, {OWNING_GROUP, 4, 0}, {OTHERS, 4, 0}, {OTHERS, 4, 0});
    BAD({OWNER, 6, 0}, {USER, 6, 5}, {OWNING_GROUP, 4, 0}, {OTHERS, 4, 0}); /* no mask */
    BAD({OWNER, 6, 0}, {OWNING_GROUP, 4, 0}, {USER, 6, 5}, {MASK, 7, 0}, {OTHERS, 4, 0});
    BAD({OWNER, 6, 0}, {3, 6, 5}, {OWNING_GROUP, 4, 0}, {MASK, 7, 0}, {OTHERS, 4, 0});
    CU_ASSERT_EQUAL(attr_of(file).mode, S_IFREG | 0644);
    end();
}

/* ---- new files ---- */

static uint64_t made(uint64_t parent, const char *name, uint32_t mode)
{
    struct msg_meta_entry_r r = {0};
    CU_ASSERT_EQUAL(APPLY(&m, meta_mknod, caller_of(&m, 0, 0), parent, S(name), mode, .umask = 077),
                    0);
    CU_ASSERT_EQUAL(decode_meta_entry_r(m.result.body, &r), 0);
    return r.attr.inode;
}

static void new_ones_inherit(void)
{
    struct msg_meta_open_r r;
    begin();
    uint64_t dir = made(ROOT_INODE, "d", S_IFDIR | 0777);
    CU_ASSERT_EQUAL(attr_of(dir).mode, S_IFDIR | 0700);
    CU_ASSERT_EQUAL(set(0, dir, XATTR_DEFAULT_ACL,
                        ACL({OWNER, 7, -1u}, {USER, 6, 5}, {OWNING_GROUP, 5, -1u}, {MASK, 7, -1u},
                            {OTHERS, 4, -1u})),
                    0);
    CU_ASSERT(attr_of(dir).mode == (S_IFDIR | 0700) &&
              attr_of(dir).extras == (ATTR_HAS_XATTRS | ATTR_HAS_DEFAULT_ACL));
    CU_ASSERT_EQUAL(APPLY(&m, meta_create, caller_of(&m, 0, 0), dir, S("f"), 0640, .umask = 077),
                    0);
    CU_ASSERT_EQUAL(decode_meta_open_r(m.result.body, &r), 0);
    CU_ASSERT_EQUAL(r.attr.mode, S_IFREG | 0640);
    CU_ASSERT_TRUE(slice_equal(get(r.attr.inode, XATTR_ACL),
                               ACL({OWNER, 6, -1u}, {USER, 6, 5}, {OWNING_GROUP, 5, -1u},
                                   {MASK, 4, -1u}, {OTHERS, 0, -1u})));
    CU_ASSERT_EQUAL(r.attr.extras, ATTR_HAS_XATTRS | ATTR_HAS_ACL);
    uint64_t below = made(dir, "below", S_IFDIR | 0777);
    CU_ASSERT_EQUAL(attr_of(below).mode, S_IFDIR | 0774);
    CU_ASSERT_EQUAL(attr_of(below).extras, ATTR_HAS_XATTRS | ATTR_HAS_ACL | ATTR_HAS_DEFAULT_ACL);
    CU_ASSERT_EQUAL(APPLY(&m, meta_symlink, caller_of(&m, 0, 0), dir, S("l"), S("f")), 0);
    CU_ASSERT(attr_of(below + 1).mode == (S_IFLNK | 0777) && attr_of(below + 1).extras == 0);
    /* A default that is no more than a mode gives a mode. */
    CU_ASSERT_EQUAL(set(0, below, XATTR_DEFAULT_ACL,
                        ACL({OWNER, 7, -1u}, {OWNING_GROUP, 5, -1u}, {OTHERS, 0, -1u})),
                    0);
    uint64_t plain = made(below, "plain", S_IFREG | 0666);
    CU_ASSERT(attr_of(plain).mode == (S_IFREG | 0640) && attr_of(plain).extras == 0);
    end();
}

CU_TestInfo acl_tests[] = {{"rights_are_those_of_the_kernel", rights_are_those_of_the_kernel},
                           {"acl_and_mode_are_one", acl_and_mode_are_one},
                           {"what_is_refused", what_is_refused},
                           {"new_ones_inherit", new_ones_inherit},
                           CU_TEST_INFO_NULL};
