/* A disk as a whole, and the journal of its names. */
#include "tests/world/disk.h"

#include "common/base/xalloc.h"
#include "tests/world/inode.h"
#include "tests/world/world.h"

enum { FLUSH_US = 2000 };

/* How to undo the change of one entry. */
struct undo {
    struct list node;
    uint64_t change; /* the two halves of a rename have the same number */
    struct inode *dir, *before;
    char name[];
};

struct disk *disk_create(uint64_t bytes)
{
    static unsigned last_number;
    struct disk *d = xmalloc(sizeof *d);
    *d = (struct disk){.bytes = bytes, .flush_us = FLUSH_US, .number = ++last_number};
    list_init(&d->dirty);
    list_init(&d->journal);
    d->root = inode_create(d, S_IFDIR | 0755);
    inode_count_users(d->root, 1, 0);
    return d;
}

uint64_t disk_free_bytes(const struct disk *d)
{
    uint64_t used = d->used_pages * DISK_PAGE + d->foreign_bytes;
    return used < d->bytes ? d->bytes - used : 0;
}

/* ---- names ---- */

struct inode *directory_get(const struct inode *dir, const char *name)
{
    return map_get_bytes(&dir->entries, slice_str(name));
}

static void put_entry(struct inode *dir, const char *name, struct inode *i)
{
    struct inode *before = i ? map_put_bytes(&dir->entries, slice_str(name), i)
                             : map_remove_bytes(&dir->entries, slice_str(name));
    if (i) {
        struct inode *old_parent = i->parent;
        char *old_name = i->name;
        inode_count_users(i, 1, 0);
        i->parent = inode_ref(dir);
        i->name = xstrdup(name);
        inode_unref(old_parent);
        free(old_name);
    }
    if (before)
        inode_count_users(before, -1, 0);
}

static void change_entry(struct inode *dir, const char *name, struct inode *i)
{
    size_t size = strlen(name) + 1;
    struct undo *undo = xmalloc(sizeof *undo + size);
    undo->change = dir->last_change = dir->disk->last_change;
    undo->dir = inode_ref(dir);
    undo->before = inode_ref(directory_get(dir, name));
    memcpy(undo->name, name, size);
    list_append(&dir->disk->journal, &undo->node);
    put_entry(dir, undo->name, i);
}

void directory_set(struct inode *dir, const char *name, struct inode *i)
{
    dir->disk->last_change++;
    change_entry(dir, name, i);
}

void directory_move(struct inode *from, const char *name, struct inode *to, const char *new_name)
{
    directory_set(to, new_name, directory_get(from, name));
    change_entry(from, name, NULL);
}

static void forget(struct undo *undo)
{
    list_remove(&undo->node);
    inode_unref(undo->before);
    inode_unref(undo->dir);
    free(undo);
}

static void commit(struct disk *d, uint64_t last_change)
{
    LIST_EACH_OF(struct undo, undo, &d->journal, node) {
        if (undo->change > last_change)
            break;
        forget(undo);
    }
}

void directory_flush(struct inode *dir)
{
    commit(dir->disk, dir->last_change);
}

/* ---- flushes and power cuts ---- */

void disk_flush(struct disk *d)
{
    commit(d, d->last_change);
    LIST_EACH_OF(struct inode, i, &d->dirty, dirty_node)
        inode_flush(i);
}

static void lose_names(struct disk *d, unsigned kept_percent)
{
    if (list_empty(&d->journal))
        return;
    uint64_t first = CONTAINER_OF(d->journal.next, struct undo, node)->change;
    if (kept_percent > 0)
        commit(d, kept_percent == 100 ? d->last_change : world_between(first - 1, d->last_change));
    while (!list_empty(&d->journal)) {
        struct undo *undo = CONTAINER_OF(d->journal.previous, struct undo, node);
        put_entry(undo->dir, undo->name, undo->before);
        forget(undo);
    }
}

/* Even chances alone would almost never leave all, or nothing. */
static unsigned draw_kept_percent(void)
{
    static const unsigned percents[] = {0, 0, 20, 50, 50, 50, 80, 100};
    return percents[world_below(sizeof percents / sizeof percents[0])];
}

/* Names and lengths are in the journal, so they may fare better or worse than the pages. */
void disk_lose_power(struct disk *d)
{
    unsigned kept_percent = draw_kept_percent();
    unsigned journal_percent = world_one_in(3) ? kept_percent : draw_kept_percent();
    lose_names(d, journal_percent);
    LIST_EACH_OF(struct inode, i, &d->dirty, dirty_node)
        inode_lose_power(i, kept_percent, journal_percent);
}
