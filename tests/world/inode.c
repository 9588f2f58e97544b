/* The contents of files. An unflushed page has two values: that in the cache, and that on the disk.
 *
 * A kernel may write a page back at any moment. So when an unflushed page changes again, the lot
 * decides whether its last value has reached the disk. The same holds for the length. */
#include "config.h"
#include "tests/world/inode.h"

#include <errno.h>
#include <sys/mman.h>

#include "common/base/xalloc.h"
#include "tests/world/world.h"

#define NOT_SHRUNK    UINT64_MAX
#define MAPPING_BYTES ((size_t)4 << 30) /* address space */
enum { WRITTEN_BACK_ONE_IN = 4, WRITABLE_STEP = 1 << 20 };

enum page_state { PAGE_HOLE, PAGE_RESERVED, PAGE_WRITTEN };

struct page {
    uint64_t index;
    enum page_state state;
    uint8_t *data; /* NULL = zeros */
    /* While it is unflushed: */
    struct list dirty_node;
    enum page_state state_on_disk;
    uint8_t *data_on_disk;
    bool is_dropped; /* its flush has failed */
};

static const uint8_t zeros[DISK_PAGE];

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- life ---- */

struct inode *inode_create(struct disk *d, mode_t mode)
{
    struct inode *i = xmalloc(sizeof *i);
    *i = (struct inode){.disk = d,
                        .number = ++d->last_inode,
                        .mode = mode,
                        .references = 1,
                        .shrunk_to = NOT_SHRUNK};
    d->used_inodes++;
    map_init(&i->entries, i->number);
    map_init(&i->pages, 0);
    list_init(&i->dirty);
    list_init(&i->dirty_node);
    return i;
}

struct inode *inode_ref(struct inode *i)
{
    if (i)
        i->references++;
    return i;
}

void inode_unref(struct inode *i)
{
    if (!i || --i->references > 0)
        return;
    MAP_EACH(entry, &i->pages) {
        struct page *page = entry->value;
        free(page->data_on_disk);
        if (!i->mapping)
            free(page->data);
    }
    CHECK(!i->mapping || munmap(i->mapping, MAPPING_BYTES) == 0);
    map_release_and_free(&i->pages);
    map_release(&i->entries);
    list_remove(&i->dirty_node);
    inode_unref(i->parent);
    i->disk->used_inodes--;
    free(i->name);
    free(i);
}

static bool takes_space(const struct inode *i)
{
    return i->links + i->opens > 0;
}

void inode_count_users(struct inode *i, int links, int opens)
{
    i->disk->used_pages -= takes_space(i) ? i->page_count : 0;
    i->links += (unsigned)links;
    i->opens += (unsigned)opens;
    i->disk->used_pages += takes_space(i) ? i->page_count : 0;
    i->references += (unsigned)(links + opens + 1);
    inode_unref(i);
}

/* ---- pages ---- */

static struct page *page_at(struct inode *i, uint64_t index)
{
    struct page *page = map_get(&i->pages, index);
    if (page)
        return page;
    page = xcalloc(1, sizeof *page);
    page->index = index;
    list_init(&page->dirty_node);
    (void)map_put(&i->pages, index, page);
    return page;
}

static void set_state(struct inode *i, struct page *page, enum page_state state)
{
    int more = (state != PAGE_HOLE) - (page->state != PAGE_HOLE);
    page->state = state;
    i->page_count += (uint64_t)more;
    i->disk->used_pages += takes_space(i) ? (uint64_t)more : 0;
}

/* Only what is writable counts against the limit of a process's data. */
static void make_writable(struct inode *i, uint64_t end)
{
    if (!i->mapping || end <= i->writable_bytes)
        return;
    i->writable_bytes = (end + WRITABLE_STEP - 1) / WRITABLE_STEP * WRITABLE_STEP;
    CHECK(end <= MAPPING_BYTES);
    CHECK(mprotect(i->mapping, i->writable_bytes, PROT_READ | PROT_WRITE) == 0);
}

/* Zeros take no memory: a metaserver fills whole segments of its log with them. */
static void store(struct inode *i, struct page *page, size_t at, const uint8_t *data, size_t size)
{
    if (!page->data && memcmp(data, zeros, size) == 0)
        return;
    make_writable(i, (page->index + 1) * DISK_PAGE);
    if (!page->data)
        page->data = i->mapping ? i->mapping + page->index * DISK_PAGE : xcalloc(1, DISK_PAGE);
    memcpy(page->data + at, data, size);
}

static void save(struct page *page)
{
    free(page->data_on_disk);
    page->data_on_disk = page->data ? memcpy(xmalloc(DISK_PAGE), page->data, DISK_PAGE) : NULL;
    page->state_on_disk = page->state;
}

static bool is_behind_shrink(const struct inode *i, const struct page *page)
{
    return i->shrunk_to != NOT_SHRUNK && page->index >= i->shrunk_to / DISK_PAGE;
}

static void mark_dirty(struct inode *i)
{
    if (list_empty(&i->dirty_node))
        list_append(&i->disk->dirty, &i->dirty_node);
}

static void will_change(struct inode *i, struct page *page)
{
    if (list_empty(&page->dirty_node)) {
        save(page);
        list_append(&i->dirty, &page->dirty_node);
        mark_dirty(i);
    } else if (!page->is_dropped && !is_behind_shrink(i, page) &&
               world_one_in(WRITTEN_BACK_ONE_IN)) {
        save(page);
    }
    page->is_dropped = false;
}

static void mark_clean(struct inode *i, struct page *page)
{
    list_remove(&page->dirty_node);
    free(page->data_on_disk);
    page->data_on_disk = NULL;
    page->is_dropped = false;
    if (page->state != PAGE_HOLE)
        return;
    if (!i->mapping)
        free(page->data);
    free(map_remove(&i->pages, page->index));
}

static bool has_room(const struct inode *i, uint64_t index)
{
    const struct page *page = map_get(&i->pages, index);
    return (page && page->state != PAGE_HOLE) || disk_free_bytes(i->disk) >= DISK_PAGE;
}

/* ---- contents ---- */

size_t inode_read(const struct inode *i, uint64_t offset, void *into, size_t size)
{
    size = offset < i->size ? least(size, i->size - offset) : 0;
    for (size_t done = 0, piece; done < size; done += piece) {
        size_t at = (offset + done) % DISK_PAGE;
        const struct page *page = map_get(&i->pages, (offset + done) / DISK_PAGE);
        piece = least(size - done, DISK_PAGE - at);
        memcpy((uint8_t *)into + done, page && page->data ? page->data + at : zeros, piece);
    }
    return size;
}

static void grow(struct inode *i, uint64_t size)
{
    if (size <= i->size)
        return;
    if (i->shrunk_to == NOT_SHRUNK && world_one_in(WRITTEN_BACK_ONE_IN))
        i->size_on_disk = i->size;
    i->size = size;
    make_writable(i, size);
    mark_dirty(i);
}

size_t inode_write(struct inode *i, uint64_t offset, const void *data, size_t size)
{
    size_t done = 0;
    while (done < size && has_room(i, (offset + done) / DISK_PAGE)) {
        struct page *page = page_at(i, (offset + done) / DISK_PAGE);
        size_t at = (offset + done) % DISK_PAGE, piece = least(size - done, DISK_PAGE - at);
        will_change(i, page);
        set_state(i, page, PAGE_WRITTEN);
        store(i, page, at, (const uint8_t *)data + done, piece);
        done += piece;
    }
    if (done > 0)
        grow(i, offset + done);
    return done;
}

void inode_punch(struct inode *i, uint64_t offset, uint64_t size)
{
    MAP_EACH(entry, &i->pages) {
        struct page *page = entry->value;
        uint64_t begin = page->index * DISK_PAGE, from = offset > begin ? offset : begin;
        uint64_t end = least(offset + size, begin + DISK_PAGE);
        if (from >= end || page->state == PAGE_HOLE)
            continue;
        will_change(i, page);
        store(i, page, from - begin, zeros, end - from);
        if (end - from == DISK_PAGE)
            set_state(i, page, PAGE_HOLE);
    }
}

void inode_resize(struct inode *i, uint64_t size)
{
    if (size > i->size) {
        grow(i, size);
        return;
    }
    if (size < i->size)
        i->shrunk_to = least(i->shrunk_to, size);
    inode_punch(i, size, INT64_MAX);
    i->size = size;
    mark_dirty(i);
}

int inode_allocate(struct inode *i, uint64_t offset, uint64_t size)
{
    for (uint64_t index = offset / DISK_PAGE; index * DISK_PAGE < offset + size; index++) {
        if (!has_room(i, index))
            return -ENOSPC;
        struct page *page = page_at(i, index);
        if (page->state == PAGE_HOLE) {
            will_change(i, page);
            set_state(i, page, PAGE_RESERVED);
        }
    }
    return 0;
}

uint64_t inode_seek(const struct inode *i, uint64_t offset, bool wants_data)
{
    for (; offset < i->size; offset += DISK_PAGE - offset % DISK_PAGE) {
        const struct page *page = map_get(&i->pages, offset / DISK_PAGE);
        if ((page && page->state == PAGE_WRITTEN) == wants_data)
            return offset;
    }
    return i->size;
}

void *inode_map(struct inode *i)
{
    if (i->mapping)
        return i->mapping;
    i->mapping =
        mmap(NULL, MAPPING_BYTES, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    CHECK(i->mapping != MAP_FAILED);
    make_writable(i, i->size);
    MAP_EACH(entry, &i->pages) {
        struct page *page = entry->value;
        uint8_t *data = page->data;
        page->data = NULL;
        store(i, page, 0, data ? data : zeros, DISK_PAGE);
        free(data);
    }
    return i->mapping;
}

bool inode_flip(struct inode *i, uint64_t offset, uint8_t bits)
{
    struct page *page = map_get(&i->pages, offset / DISK_PAGE);
    size_t at = offset % DISK_PAGE;
    if (!page || page->state != PAGE_WRITTEN || offset >= i->size)
        return false;
    uint8_t byte = (page->data ? page->data[at] : 0) ^ bits;
    store(i, page, at, &byte, 1);
    if (page->data_on_disk)
        page->data_on_disk[at] ^= bits;
    return true;
}

/* ---- flushes and power cuts ---- */

void inode_flush(struct inode *i)
{
    LIST_EACH_OF(struct page, page, &i->dirty, dirty_node)
        if (!page->is_dropped)
            mark_clean(i, page);
    i->size_on_disk = i->size;
    i->shrunk_to = NOT_SHRUNK;
    if (list_empty(&i->dirty))
        list_remove(&i->dirty_node);
}

void inode_fail_flush(struct inode *i)
{
    LIST_EACH_OF(struct page, page, &i->dirty, dirty_node)
        page->is_dropped = page->state == PAGE_WRITTEN;
}

static void revert(struct inode *i, struct page *page)
{
    store(i, page, 0, page->data_on_disk ? page->data_on_disk : zeros, DISK_PAGE);
    set_state(i, page, page->state_on_disk);
}

void inode_evict(struct inode *i)
{
    LIST_EACH_OF(struct page, page, &i->dirty, dirty_node)
        if (page->is_dropped && !i->mapping) {
            revert(i, page);
            mark_clean(i, page);
        }
}

/* The truncate has reached the disk, so no page behind it can come back. */
static void commit_shrink(struct inode *i)
{
    LIST_EACH_OF(struct page, page, &i->dirty, dirty_node) {
        if (!is_behind_shrink(i, page))
            continue;
        size_t kept = page->index == i->shrunk_to / DISK_PAGE ? i->shrunk_to % DISK_PAGE : 0;
        if (page->data_on_disk)
            memset(page->data_on_disk + kept, 0, DISK_PAGE - kept);
        if (kept == 0)
            page->state_on_disk = PAGE_HOLE;
    }
    i->size_on_disk = least(i->size_on_disk, i->shrunk_to);
    i->shrunk_to = NOT_SHRUNK;
}

void inode_lose_power(struct inode *i, unsigned kept_percent, unsigned length_percent)
{
    if (i->shrunk_to != NOT_SHRUNK && world_below(100) < length_percent)
        commit_shrink(i);
    if (i->shrunk_to != NOT_SHRUNK || world_below(100) >= length_percent)
        i->size = i->size_on_disk;
    LIST_EACH_OF(struct page, page, &i->dirty, dirty_node) {
        if (page->is_dropped || is_behind_shrink(i, page) || world_below(100) >= kept_percent)
            revert(i, page);
        mark_clean(i, page);
    }
    MAP_EACH(entry, &i->pages) { /* what lies behind the length is gone, but keeps its space */
        struct page *page = entry->value;
        uint64_t begin = page->index * DISK_PAGE, kept = i->size > begin ? i->size - begin : 0;
        if (kept < DISK_PAGE)
            store(i, page, kept, zeros, DISK_PAGE - kept);
        if (kept == 0)
            set_state(i, page, PAGE_RESERVED);
    }
    inode_flush(i);
}
