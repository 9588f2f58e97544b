/* The inode row: its exact bytes, for each type and each choice of optional parts. An untagged row
 * is read without a loss, and a malformed row is refused. */
#include "metaserver/fs/state.h"
#include "tests/unit/metaserver/fs/fixture.h"

enum { NUMBER = 99, FLAGS_AT = 63 };
enum { MOVED = 1, SPARSE = 2, TRASH = 4, COUNTED = 8, ALL = 15 };

#define BYTES(text) slice_of(text, sizeof(text) - 1)
#define U32(byte)   byte "\0\0\0"
#define U64(byte)   U32(byte) U32("\0")

static struct machine m;
static struct bytes row;

static void begin(void)
{
    machine_start(&m, kv_mem_create());
    machine_init_cluster(&m);
    CU_ASSERT_EQUAL_FATAL(fs_begin_batch(m.fs), 0);
}

static void end(void)
{
    fs_abort_batch(m.fs);
    machine_stop(&m);
    bytes_release(&row);
}

static struct inode sample(uint32_t mode, unsigned parts)
{
    struct inode i = {.number = NUMBER,
                      .mode = mode,
                      .layout = 2,
                      .nlink = 1,
                      .uid = 2,
                      .gid = 3,
                      .size = 4,
                      .atime_ns = 5,
                      .mtime_ns = 6,
                      .ctime_ns = 7,
                      .version = 8,
                      .data_version = 9,
                      .extras = ATTR_HAS_XATTRS,
                      .parent = 'p',
                      .rdev = 'r',
                      .chunk_generation = 'g',
                      .chunk_total = 't'};
    i.first.generation = 'f';
    i.moved_generation = parts & MOVED ? 'm' : 0;
    i.blocks = parts & SPARSE ? 'b' : 1;
    i.first.blocks = parts & SPARSE ? 'c' : 1;
    i.first.length = parts & SPARSE ? 'l' : 4;
    i.counted_in = parts & COUNTED ? 'd' : 0;
    if (parts & TRASH)
        i.trash = (struct inode_trash){'N', 'R', 'B', 'E', 'V', 'S'};
    return i;
}

static void append(struct slice bytes)
{
    bytes_append(&row, bytes.data, bytes.size);
}

/* Spells the row of that sample. Both forms are released: their bytes must never change. */
static struct slice spell(uint32_t mode, unsigned parts, bool is_tagged)
{
    const struct slice values[] = {
        BYTES(U32("m")),
        BYTES(U64("b") "c\0" U32("l")),
        S_ISDIR(mode) ? BYTES(U32("N") U32("R") U64("E") U64("V") "S")
                      : BYTES(U32("N") U32("R") U64("B")),
        BYTES(U64("d")),
    };
    unsigned old_flags = (parts & TRASH ? 0x40 : 0) | (parts & COUNTED ? 0x80 : 0);
    bytes_clear(&row);
    put_u16(&row, (uint16_t)mode);
    append(BYTES("\2" U32("\1") U32("\2") U32("\3")));
    for (uint64_t field = 4; field <= 9; field++)
        put_u64(&row, field);
    put_u8(&row, (uint8_t)(1 | (is_tagged && parts ? 0x20 : old_flags)));
    if (S_ISREG(mode))
        append(BYTES(U32("g") U32("t") U32("f")));
    else if (!S_ISLNK(mode))
        append(S_ISDIR(mode) ? BYTES(U64("p")) : BYTES(U32("r")));
    for (unsigned n = 0; n < 4; n++) {
        if (!(parts & 1u << n))
            continue;
        if (is_tagged) {
            put_u8(&row, (uint8_t)(n + 1));
            put_u8(&row, (uint8_t)values[n].size);
        }
        append(values[n]);
    }
    return bytes_slice(&row);
}

static struct slice stored(const struct inode *i)
{
    struct slice value = {0};
    inode_put(m.fs, i);
    CU_ASSERT_EQUAL(row_get(&m.fs->writer, key_of_u64(TABLE_INODES, NUMBER), &value), 0);
    return value;
}

static bool is_refused(struct slice value)
{
    return inode_unpack(NUMBER, value, &(struct inode){0}) == -ERR_CORRUPT;
}

static void expect_type(uint32_t mode, unsigned possible)
{
    for (unsigned parts = 0; parts <= ALL; parts++) {
        struct inode i = sample(mode, parts);
        if (!(parts & ~possible))
            CU_ASSERT(slice_equal(stored(&i), spell(mode, parts, true)));
        for (int is_tagged = 0; is_tagged <= 1; is_tagged++) {
            struct slice form = spell(mode, parts, is_tagged);
            if (parts & ~possible) {
                CU_ASSERT(is_refused(form));
                continue;
            }
            CU_ASSERT(is_refused(slice_of(form.data, form.size - 1)));
            CU_ASSERT_EQUAL(inode_unpack(NUMBER, form, &i), 0);
            CU_ASSERT(slice_equal(stored(&i), spell(mode, parts, true)));
        }
    }
}

static void both_forms_are_read(void)
{
    begin();
    expect_type(S_IFREG | 0644, ALL);
    expect_type(S_IFDIR | 0755, TRASH);
    expect_type(S_IFCHR | 0600, TRASH | COUNTED);
    expect_type(S_IFLNK | 0777, TRASH | COUNTED);
    end();
}

static bool refuses_parts(uint8_t flags, struct slice parts)
{
    (void)spell(S_IFREG, 0, true);
    row.data[FLAGS_AT] = flags;
    append(parts);
    return is_refused(bytes_slice(&row));
}

static void malformed_parts_are_refused(void)
{
    CU_ASSERT_FALSE(refuses_parts(0x20, BYTES("\1\4mmmm\4\10dddddddd")));
    CU_ASSERT(refuses_parts(0x20, BYTES("\4\10dddddddd\1\4mmmm"))); /* out of order */
    CU_ASSERT(refuses_parts(0x20, BYTES("\1\4mmmm\1\4mmmm")));      /* twice */
    CU_ASSERT(refuses_parts(0x20, BYTES("\1\5mmmm")));              /* another length */
    CU_ASSERT(refuses_parts(0x20, BYTES("\1\4mmmm\4")));            /* half a head */
    CU_ASSERT(refuses_parts(0x20, BYTES("\77\0")));                 /* an unknown tag */
    CU_ASSERT(refuses_parts(0xa0, BYTES("\4\10dddddddd")));         /* flags of both forms */
    bytes_release(&row);
}

CU_TestInfo inode_row_tests[] = {{"both_forms_are_read", both_forms_are_read},
                                 {"malformed_parts_are_refused", malformed_parts_are_refused},
                                 CU_TEST_INFO_NULL};
