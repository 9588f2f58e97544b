#include "config.h"
#include "tests/sim/cluster/reading.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/chunk.h"
#include "common/base/xalloc.h"

/* An append is recorded when its call has returned, as only then its offset is known. */
#define APPEND_RECORDED_US MS

unsigned window_count(const struct content *c)
{
    return c->is_log ? 1 : c->is_wide ? 3 : 2;
}

/* Only a file of 1 MiB is cloned. */
uint64_t window_start(unsigned window)
{
    static const uint64_t starts[] = {0, MIB - WINDOW_BYTES / 4, CHUNK_SIZE - WINDOW_BYTES / 2};
    return starts[window];
}

static struct view view_since(const struct view *past, uint64_t begun_us)
{
    return past ? *past : (struct view){VIEW_LIVE, begun_us, world_now_us()};
}

/* Returns the status. */
static int read_range(struct step *step, struct handle handle, const struct content *c,
                      const struct view *sizes, const struct view *bytes, uint64_t offset,
                      uint64_t size, const char *where)
{
    uint64_t begun_us = world_now_us();
    struct call *read = CALL(read, .inode = c->inode, .handle = handle, .offset = offset,
                             .size = size, .data = xmalloc(size));
    if (mount_call(step->client, read) == 0) {
        struct view for_size = view_since(sizes, begun_us), for_bytes = view_since(bytes, begun_us);
        uint64_t end = offset + read->size;
        if (c->is_log)
            world_sleep_us(APPEND_RECORDED_US);
        judge_size(c, &for_size, read->size > 0 ? end : 0, read->size < size ? end : UINT64_MAX,
                   where);
        judge_bytes(c, &for_bytes, offset, read->data, read->size, where);
    }
    free(read->data);
    return read->status;
}

int read_content(struct step *step, struct handle handle, const struct content *c,
                 const struct view *sizes, const struct view *bytes, const char *where)
{
    int status = 0;
    for (unsigned i = 0; i < window_count(c) && status == 0; i++)
        status =
            read_range(step, handle, c, sizes, bytes, window_start(i), WINDOW_BYTES + 1, where);
    if (status == 0 && c->count > 0 && c->changes[0].kind == DID_WRITE && c->changes[0].from == 0 &&
        c->changes[0].to >= MIB) /* any piece of a cold chunk */
        status = read_range(step, handle, c, sizes, bytes, world_below(c->changes[0].to),
                            WINDOW_BYTES, where);
    return status;
}

/* ---- files ---- */

static bool has_changed_since(const struct file *f, const struct content *c, uint64_t since_us)
{
    return f->naming->deed.ended_us >= since_us ||
           (c->count > 0 && c->changes[c->count - 1].deed.ended_us >= since_us);
}

static bool read_opened(struct step *step, struct handle handle, const struct content *c,
                        const struct view *past, const char *where)
{
    int status = read_content(step, handle, c, past, past, where);
    if (status != 0)
        step_judge_read(step, c, status, where);
    return status == 0;
}

bool read_file(struct step *step, uint64_t dir, const struct file *f, const struct view *past)
{
    char where[TEXT_SIZE];
    uint64_t begun_us = world_now_us();
    struct call *lookup = CALL(lookup, .inode = dir, .name = f->name);
    (void)snprintf(where, sizeof where, "%s%s on %s", past ? "a snapshot's " : "", f->name,
                   step->client->host->name);
    if (mount_call(step->client, lookup) != 0 && lookup->status != -ERR_NO_ENTRY) {
        step_judge(step, lookup);
        return false;
    }
    struct view v = view_since(past, begun_us);
    struct content *c = judge_name(f, &v, lookup->attr.gid, where);
    if (!c)
        return true;
    if (!past)
        c->inode = lookup->attr.inode; /* `cairn cp` does not tell it */
    struct call *open = CALL(open, .inode = lookup->attr.inode, .flags = OPEN_READ);
    if (mount_call(step->client, open) != 0) {
        if (!past && (has_changed_since(f, c, begun_us) || !file_is_settled(f)))
            excuse(EXCUSE_overlap, "%s cannot be opened: %s", where, err_name(open->status));
        else
            step_judge(step, open);
        return false;
    }
    bool is_read = read_opened(step, open->handle, c, past, where);
    step_release(step, open->handle);
    if (is_read && past)
        count(EVENT_snapshot_file_checked);
    return is_read;
}

/* ---- directories ---- */

struct listing {
    const struct shelf *shelf;
    uint32_t *tags; /* by the number of the file */
    unsigned count;
};

static void note_entry(void *arg, const struct client_dirent *entry)
{
    struct listing *l = arg;
    for (unsigned i = 0; i < l->shelf->file_count; i++)
        if (slice_equal(entry->name, slice_str(l->shelf->files[i]->name))) {
            if (i < l->count)
                l->tags[i] = entry->attr.gid;
            return;
        }
    bool is_temporary = entry->name.size > 10 && memcmp(entry->name.data, ".cairn-cp-", 10) == 0;
    excuse(is_temporary ? EXCUSE_temporary_name : NO_DOUBT, "%s has the unknown entry %.*s",
           l->shelf->workload->name, (int)entry->name.size, entry->name.data);
}

/* A name that the listing rightly lacks needs no lookup: most have long been removed. */
bool read_shelf(struct step *step, const struct shelf *shelf, uint64_t dir, const struct view *past)
{
    uint64_t begun_us = world_now_us();
    struct listing l = {shelf, xcalloc(shelf->file_count + 1, sizeof *l.tags), shelf->file_count};
    bool is_listed = l.count == 0 || step_list(step, dir, note_entry, &l), is_read = is_listed;
    struct view v = view_since(past, begun_us);
    for (unsigned i = 0; is_listed && i < l.count; i++)
        if (judge_name(shelf->files[i], &v, l.tags[i], shelf->files[i]->name))
            is_read &= read_file(step, dir, shelf->files[i], past);
    free(l.tags);
    return is_read;
}

uint64_t find_in_snapshot(struct step *step, const struct snapshot *snapshot,
                          const struct shelf *shelf)
{
    const char *names[] = {".snap", snapshot->name, shelf->workload->name};
    uint64_t inode = era.inode;
    for (size_t i = 0; inode != 0 && i < sizeof names / sizeof names[0]; i++) {
        struct call *lookup = CALL(lookup, .inode = inode, .name = names[i]);
        inode = step_call(step, lookup) ? lookup->attr.inode : 0;
    }
    return inode;
}

bool read_snapshot(struct step *step, const struct snapshot *snapshot)
{
    bool is_read = true;
    for (struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++) {
        uint64_t dir = find_in_snapshot(step, snapshot, shelf);
        is_read &= dir != 0 && read_shelf(step, shelf, dir, &snapshot->view);
        if (!is_read && !site.is_calm)
            break; /* each further call might wait for a minute */
    }
    return is_read;
}
