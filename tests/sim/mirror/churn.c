/* Random changes of every kind (driver.h). The trees stay small, so changes meet each other. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/checksum.h"
#include "tests/sim/mirror/driver.h"
#include "transfer/cluster.h"

enum { NAMES = 7, DEPTH_MAX = 5, NAME_SIZE = 32 };

/* A name, which may be free. */
struct spot {
    struct side *side;
    uint64_t dir;
    unsigned depth;
    char name[NAME_SIZE];
    struct entry entry;
};

static bool keeps_holes;

static uint64_t below(uint64_t limit)
{
    return random_u64() % limit;
}

static struct spot draw_spot(struct side *side)
{
    struct spot s = {.side = side};
    (void)inodes_look(side, ROOT_INODE, below(5) ? "in" : "out", &s.entry);
    do {
        s.dir = s.entry.inode;
        (void)snprintf(s.name, sizeof s.name, "n%u", (unsigned)below(NAMES));
        if (inodes_look(side, s.dir, s.name, &s.entry) != 0)
            s.entry = (struct entry){.mode = 0};
    } while (S_ISDIR(s.entry.mode) && ++s.depth < 2 * DEPTH_MAX && below(5) != 0);
    return s;
}

static struct spot draw_file(struct side *side)
{
    struct spot s = draw_spot(side);
    for (unsigned tries = 0; tries < 6 && !S_ISREG(s.entry.mode); tries++)
        s = draw_spot(side);
    return s;
}

/* ---- contents ---- */

/* Mostly near the start, else around the border of a span or of a chunk. */
static uint64_t draw_offset(void)
{
    static const uint64_t places[] = {
        0, 0, 0, 0, SPAN_BYTES - 30000, CHUNK_SIZE - 30000, 3ul * CHUNK_SIZE};
    uint64_t at = places[below(sizeof places / sizeof *places)] + below(60000);
    return below(2) ? at / BLOCK_SIZE * BLOCK_SIZE : at;
}

/* Random bytes, zeros, or records that end with their own CRC-32, and so keep the block's CRC. */
static struct buf *draw_data(size_t size)
{
    struct buf *b = buf_create(size);
    uint64_t state = random_u64() | 1, kind = below(6);
    for (size_t i = 0; i < size; i++) {
        state ^= state << 13, state ^= state >> 7, state ^= state << 17;
        b->data[i] = kind == 0 ? 0 : (uint8_t)state;
    }
    for (size_t at = 0; kind >= 3 && at + BLOCK_SIZE <= size; at += BLOCK_SIZE) {
        uint32_t crc = checksum_crc32(0, b->data + at, BLOCK_SIZE - sizeof crc);
        memcpy(b->data + at + BLOCK_SIZE - sizeof crc, &crc, sizeof crc);
    }
    return b;
}

static int write_bytes(struct side_file *f, uint64_t at, uint64_t size)
{
    int status = 0;
    for (size_t piece; status == 0 && size > 0; at += piece, size -= piece) {
        piece = size < SIDE_PIECE ? (size_t)size : SIDE_PIECE;
        status = inodes_write(f, at, draw_data(piece), piece);
    }
    return status;
}

static void allocate(struct side_file *f)
{
    enum client_fallocate_mode modes[] = {CLIENT_PUNCH_HOLE, CLIENT_ZERO_RANGE, CLIENT_ALLOCATE};
    struct answer a = answer_new(f->side);
    client_fallocate(f->handle, f->side->who, modes[below(keeps_holes ? 2 : 3)], draw_offset(),
                     1 + below(40000), answer_on_done, &a);
    (void)answer_wait(f->side, &a);
}

static void change_once(struct side_file *f)
{
    uint64_t size = f->opened.size, lot = below(10);
    if (lot < 3 && size >= BLOCK_SIZE) /* a record in place, in the first or the last blocks */
        (void)write_bytes(f,
                          (below(2) || size < 60000 ? below(size < 60000 ? size / BLOCK_SIZE : 14)
                                                    : size / BLOCK_SIZE - 1 - below(3)) *
                              BLOCK_SIZE,
                          BLOCK_SIZE);
    else if (lot < 6)
        (void)write_bytes(f, below(2) ? size : draw_offset(), 1 + below(40000));
    else if (lot < 8)
        (void)inodes_resize(f, below(4) ? draw_offset() : 0);
    else if (lot < 9)
        allocate(f);
    else
        (void)inodes_resize(f, size); /* as it was, after an earlier truncate */
}

/* Half of the rewrites keep the mtime. */
static void rewrite(struct side *side)
{
    struct spot s = draw_file(side);
    struct side_file *f;
    if (!S_ISREG(s.entry.mode) || inodes_edit(side, s.entry.inode, &f) != 0)
        return;
    for (uint64_t count = 1 + below(3); count > 0; count--)
        change_once(f);
    if (below(2) && inodes_finish(f, 0) == 0)
        (void)inodes_set(side, f->inode, &f->opened, &s.entry, ENTRY_TIMES);
    inodes_close(f);
}

static void start_as_clone(struct side_file *to)
{
    struct spot s = draw_file(to->side);
    struct side_file *from;
    if (!S_ISREG(s.entry.mode) || inodes_open(to->side, s.entry.inode, &from) != 0)
        return;
    inodes_clone(from, to);
    inodes_close(from);
}

/* As an editor saves: under another name first. */
static void save(struct side *side)
{
    struct spot s = draw_spot(side);
    struct side_file *f;
    if (inodes_create(side, s.dir, "new", 0, &f) != 0) {
        (void)inodes_remove(side, s.dir, "new", false);
        return;
    }
    if (below(5) == 0)
        start_as_clone(f);
    (void)write_bytes(f, below(6) ? 0 : draw_offset(),
                      below(50) ? below(50000) : SPAN_BYTES + below(90000));
    inodes_close(f);
    (void)inodes_rename(side, s.dir, "new", s.dir, s.name, 0);
}

/* ---- names ---- */

static void make(struct side *side)
{
    static const uint32_t modes[] = {S_IFDIR, S_IFDIR, S_IFDIR, S_IFDIR, S_IFLNK, S_IFIFO, S_IFCHR};
    struct spot s = draw_spot(side), target = draw_spot(side);
    struct entry like = {.mode = modes[below(sizeof modes / sizeof *modes)],
                         .rdev = (uint32_t)below(9)};
    if (s.depth < DEPTH_MAX)
        (void)inodes_make(side, s.dir, s.name, &like, slice_str(target.name), &s.entry);
}

static void link_again(struct side *side)
{
    struct spot from = below(4) ? draw_file(side) : draw_spot(side), to = draw_spot(side);
    if (from.entry.mode != 0)
        (void)inodes_link(side, to.dir, to.name, from.entry.inode);
}

static void remove_tree(struct side *side, uint64_t dir, const char *name, const struct entry *e)
{
    struct names all = {0};
    if (S_ISDIR(e->mode))
        (void)inodes_list(side, e->inode, &all);
    for (size_t i = 0; i < all.count; i++)
        remove_tree(side, e->inode, all.items[i].name, &all.items[i].entry);
    names_release(&all);
    (void)inodes_remove(side, dir, name, S_ISDIR(e->mode));
}

static void remove_one(struct side *side)
{
    struct spot s = draw_spot(side);
    if (!S_ISDIR(s.entry.mode) || below(3) == 0)
        remove_tree(side, s.dir, s.name, &s.entry);
}

static void move(struct side *side)
{
    struct spot from = draw_spot(side), to = draw_spot(side);
    (void)inodes_rename(side, from.dir, from.name, to.dir, to.name,
                        to.entry.mode != 0 && below(2) ? RENAME_FLAG_EXCHANGE : 0);
}

/* ---- attributes ---- */

static void set_attributes(struct side *side)
{
    static const unsigned kinds[] = {ENTRY_OWNER, ENTRY_MODE, ENTRY_TIMES};
    struct spot s = draw_spot(side);
    struct entry as = {.mode = (s.entry.mode & S_IFMT) | (uint32_t)below(010000),
                       .uid = (uint32_t)below(3),
                       .gid = (uint32_t)below(3),
                       .mtime_ns = (int64_t)below(4) * 500000000};
    if (s.entry.mode != 0)
        (void)inodes_set(side, s.entry.inode, &s.entry, &as, kinds[below(3)]);
}

static void set_xattr(struct side *side)
{
    static const char *const names[] = {XATTR_ACL, XATTR_DEFAULT_ACL, "user.a", "user.b",
                                        "trusted.c"};
    /* The kernel's form: a version, and then the owner, a user, the group, the mask and the others.
     */
    const uint8_t acl[] = {
        2,   0,   0,   0,   1,  0, 6, 0, 255, 255, 255, 255, 2,  0, (uint8_t)below(8), 0,
        9,   0,   0,   0,   4,  0, 4, 0, 255, 255, 255, 255, 16, 0, (uint8_t)below(8), 0,
        255, 255, 255, 255, 32, 0, 0, 0, 255, 255, 255, 255};
    struct spot s = draw_spot(side);
    if (s.entry.mode != 0)
        (void)inodes_set_xattr(side, s.entry.inode, names[below(5)],
                               below(3) ? slice_of(acl, sizeof acl) : slice_of(NULL, 0));
}

void churn(struct side *side, unsigned count, bool must_keep_holes)
{
    static void (*const changes[])(struct side *) = {
        save, save, save,           rewrite,    rewrite,    rewrite,    rewrite,
        make, make, make,           link_again, remove_one, remove_one, move,
        move, move, set_attributes, set_xattr,  set_xattr};
    keeps_holes = must_keep_holes;
    for (; count > 0; count--) {
        changes[below(sizeof changes / sizeof *changes)](side);
        task_sleep_ms(side->tasks, below(8) ? below(200) : below(3000));
    }
}

int fill(struct side *side, unsigned count, uint64_t bytes_max)
{
    char name[NAME_SIZE];
    struct entry in;
    struct side_file *f;
    int status = inodes_look(side, ROOT_INODE, "in", &in);
    for (unsigned i = 0; status == 0 && i < count; i++) {
        (void)snprintf(name, sizeof name, "f%llu-%u", (unsigned long long)bytes_max, i);
        status = inodes_create(side, in.inode, name, 0, &f);
        if (status != 0)
            break;
        status = write_bytes(f, 0, i == 0 ? bytes_max : below(bytes_max));
        status = status ? status : inodes_finish(f, 0);
        inodes_close(f);
    }
    return status;
}

static int find_kept(struct side *side, struct entry *ret_out, struct entry *ret_file)
{
    int status = inodes_look(side, ROOT_INODE, "out", ret_out);
    return status ? status : inodes_look(side, ret_out->inode, "kept", ret_file);
}

int link_kept(struct side *side)
{
    struct entry in, out, file;
    int status = find_kept(side, &out, &file);
    status = status ? status : inodes_look(side, ROOT_INODE, "in", &in);
    return status ? status : inodes_link(side, in.inode, "kept", file.inode);
}

int overwrite_kept(struct side *side)
{
    struct entry out, file;
    struct side_file *f;
    int status = find_kept(side, &out, &file);
    if (status != 0 || (status = inodes_edit(side, file.inode, &f)) != 0)
        return status;
    status = write_bytes(f, 0, file.size);
    status = status ? status : inodes_finish(f, 0);
    inodes_close(f);
    return status;
}
