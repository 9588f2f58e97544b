/* The model keeps one digest for each age: the sum of a CRC of each name. */
#include "config.h"
#include "tests/sim/cluster/tree.h"

#include <stdio.h>
#include <sys/stat.h>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/checksum.h"
#include "tests/sim/cluster/drill.h"

enum { CHANGES_MAX = 1024, TARGET_SIZE = 3900 }; /* such a link makes a log entry of two blocks */

struct name {
    uint64_t dir, inode;
    uint32_t type, target_crc;
    char text[NAME_SIZE];
};

static struct {
    uint64_t top;
    struct name names[CHANGES_MAX];
    unsigned count, age;
    uint64_t digests[CHANGES_MAX];
} tree;

static uint64_t digest_of(const struct name *n)
{
    const uint64_t numbers[] = {n->dir, n->inode, n->type, n->target_crc};
    return checksum_crc32(checksum_crc32(0, numbers, sizeof numbers), n->text, strlen(n->text));
}

/* ---- changes ---- */

/* NULL if the lot falls on a name of the other kind. */
static struct name *draw_name(bool is_directory)
{
    struct name *n = &tree.names[world_below(tree.count + 1)];
    return n < tree.names + tree.count && (n->type == S_IFDIR) == is_directory ? n : NULL;
}

static struct name new_name(void)
{
    const struct name *dir = draw_name(true);
    if (tree.top == 0)
        tree.top = inode_of("d");
    struct name n = {.dir = dir ? dir->inode : tree.top};
    (void)snprintf(n.text, sizeof n.text, "n%u", tree.age);
    return n;
}

static void record(struct name *gone, const struct name *made)
{
    CHECK(++tree.age < CHANGES_MAX);
    tree.digests[tree.age] =
        tree.digests[tree.age - 1] - (gone ? digest_of(gone) : 0) + (made ? digest_of(made) : 0);
    if (gone)
        *gone = tree.names[--tree.count];
    if (made)
        tree.names[tree.count++] = *made;
}

static int make(enum call_kind kind)
{
    uint8_t target[TARGET_SIZE];
    struct name n = new_name();
    struct call call = {.kind = kind, .inode = n.dir, .name = n.text};
    if (kind == CALL_symlink) {
        for (unsigned i = 0, salt = (unsigned)world_below(1000); i < TARGET_SIZE; i++)
            target[i] = (uint8_t)('a' + (i * salt + i / 26) % 26);
        n.target_crc = checksum_crc32(0, call.data = target, call.size = TARGET_SIZE);
    }
    if (mount_call(site.clients[0], &call) != 0)
        return call.status;
    n.inode = call.attr.inode;
    n.type = call.attr.mode & S_IFMT;
    record(NULL, &n);
    return 0;
}

static int move(struct name *old)
{
    struct name n = new_name();
    n.inode = old->inode;
    n.type = old->type;
    n.target_crc = old->target_crc;
    int status = mount_call(site.clients[0], CALL(rename, .inode = old->dir, .name = old->text,
                                                  .other = n.dir, .other_name = n.text));
    if (status == 0)
        record(old, &n);
    return status;
}

int tree_change(void)
{
    static const enum call_kind kinds[] = {CALL_mknod, CALL_mkdir, CALL_symlink};
    struct name *old = world_one_in(2) ? draw_name(false) : NULL;
    if (!old)
        return make(kinds[world_below(sizeof kinds / sizeof kinds[0])]);
    if (!world_one_in(3))
        return move(old);
    int status = mount_call(site.clients[0], CALL(unlink, .inode = old->dir, .name = old->text));
    if (status == 0)
        record(old, NULL);
    return status;
}

void tree_add_links(unsigned count)
{
    while (count-- > 0)
        EXPECT(make(CALL_symlink) == 0);
}

unsigned tree_age(void)
{
    return tree.age;
}

/* ---- reading ---- */

static void note_entry(void *found, const struct client_dirent *entry)
{
    struct name n = {.inode = entry->attr.inode, .type = entry->attr.mode & S_IFMT};
    (void)snprintf(n.text, sizeof n.text, "%.*s", (int)entry->name.size, entry->name.data);
    if (n.text[0] != '.')
        bytes_append(found, &n, sizeof n);
}

static uint64_t read_digest(uint64_t dir)
{
    static uint8_t target[TARGET_SIZE];
    struct bytes found = {0};
    uint64_t digest = 0;
    struct call *list = CALL(list, .inode = dir, .each = note_entry, .arg = &found);
    while (!list->is_end)
        must_call(list);
    for (size_t at = 0; at < found.size; at += sizeof(struct name)) {
        struct name *n = (void *)(found.data + at);
        n->dir = dir;
        if (n->type == S_IFLNK) {
            struct call *read = CALL(readlink, .inode = n->inode, .data = target);
            must_call(read);
            n->target_crc = checksum_crc32(0, target, read->size);
        }
        digest += digest_of(n) + (n->type == S_IFDIR ? read_digest(n->inode) : 0);
    }
    bytes_release(&found);
    return digest;
}

unsigned tree_read_age(void)
{
    uint64_t digest = read_digest(tree.top);
    for (unsigned age = tree.age + 1; age-- > 0;)
        if (tree.digests[age] == digest)
            return age;
    world_fail("the tree has never had the names that it shows");
}
