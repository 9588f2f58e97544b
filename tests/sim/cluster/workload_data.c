/* The workloads on the contents of files. A file whose name is in doubt is never changed again: a
 * call that has failed may still take effect. It stays on its shelf, and is read. */
#include "config.h"
#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/writing.h"
#include "tests/world/files.h"

enum { WIDE_ONE_IN = 16 }; /* a copy of a long chunk costs time, also where it is a hole */

static struct content *content_of(const struct file *f)
{
    return f->naming ? f->naming->content : NULL;
}

struct file_slot *shelf_take_slot(struct shelf *shelf, unsigned count)
{
    if (!shelf->state)
        shelf->state = xcalloc(SLOTS, sizeof(struct file_slot));
    struct file_slot *slot = (struct file_slot *)shelf->state + world_below(count);
    if (slot->is_taken)
        return NULL;
    slot->is_taken = true;
    if (!slot->file || !file_is_settled(slot->file))
        slot->file = shelf_add_file(shelf);
    return slot;
}

/* Only such a file cools. It costs time, so most are small. */
static bool draw_is_dense(void)
{
    return site.codes[0] != 0 && world_one_in(3);
}

/* A name is given only once, unless its removal is committed. */
static bool open_or_create(struct writer *w, struct file_slot *slot, bool is_log)
{
    if (content_of(w->file))
        return writer_open(w);
    if (w->file->naming && w->file->naming->deed.committed_us == NEVER)
        w->file = slot->file = shelf_add_file(w->shelf);
    struct content *c = content_create();
    c->is_log = is_log;
    c->is_sparse = !is_log && world_one_in(3);
    c->is_wide = c->is_sparse || (!is_log && world_one_in(WIDE_ONE_IN));
    return writer_create(w, c) && (is_log || !draw_is_dense() || writer_fill(w));
}

/* Nothing goes before it was read: that would destroy the evidence of a loss. */
static bool read_and_remove(struct writer *w)
{
    return read_file(&w->step, w->shelf->inode, w->file, NULL) && file_is_settled(w->file) &&
           file_unlink(&w->step, w->shelf, w->file);
}

static bool is_worn_out(const struct file *f)
{
    return content_of(f) && content_of(f)->count > CONTENT_CHANGES_MAX;
}

/* ---- files: whole files that come and go ---- */

static void edit(struct writer *w, struct file_slot *slot)
{
    bool is_good = open_or_create(w, slot, false);
    for (uint64_t n = world_between(1, 4); is_good && n > 0; n--)
        is_good = writer_change(w);
    if (is_good && world_one_in(2))
        (void)writer_sync(w);
    (void)writer_close(w);
}

/* As cp does. The source must be certain, or the copy's bytes would be in doubt twice. */
static bool clone_from(struct writer *w)
{
    struct file_slot *slot = shelf_take_slot(w->shelf, SLOTS);
    struct writer source = {.step = w->step, .shelf = w->shelf, .file = slot ? slot->file : NULL};
    bool is_good = true;
    if (slot && content_of(source.file) && writer_open(&source) && writer_sync(&source)) {
        struct view now = {VIEW_LIVE, world_now_us() + 1, NEVER};
        uint64_t size;
        content_sizes(source.step.content, &now, &size, &size);
        if (size >= MIB && content_doubt(source.step.content, &now) == NO_DOUBT)
            is_good = writer_clone(w, source.handle, source.step.content);
    }
    (void)writer_close(&source);
    if (slot)
        slot->is_taken = false;
    return is_good;
}

/* As sed -i and editors do. */
static void replace(struct writer *old)
{
    if (!read_file(&old->step, old->shelf->inode, old->file, NULL))
        return;
    struct writer w = {.step = old->step, .shelf = old->shelf, .file = shelf_add_file(old->shelf)};
    struct content *c = content_create();
    bool is_clone = !world_one_in(3);
    bool is_good = writer_create(&w, c) && (!is_clone || clone_from(&w)) &&
                   (world_one_in(3) || writer_overwrite(&w)) &&
                   (world_one_in(2) || writer_sync(&w));
    if (!writer_close(&w) || !is_good || !file_is_settled(old->file) ||
        !file_move(&w.step, w.shelf, w.file, w.shelf, old->file))
        return;
    /* D43: the rename has synced what this mount wrote. */
    struct view now = {VIEW_LIVE, world_now_us() + 1, NEVER};
    bool is_synced = !is_clone && content_doubt(c, &now) == NO_DOUBT;
    if (world_one_in(2) && file_commit(&w.step, w.shelf, old->file))
        for (unsigned i = 0; is_synced && i < c->count; i++)
            change_synced(c, &c->changes[i]);
}

static void step_files(struct shelf *shelf)
{
    struct file_slot *slot = shelf_take_slot(shelf, SLOTS);
    if (!slot)
        return;
    struct writer w = {.step = step_begin(), .shelf = shelf, .file = slot->file};
    if (!content_of(w.file) || (!is_worn_out(w.file) && !world_one_in(3)))
        edit(&w, slot);
    else if (world_one_in(2))
        replace(&w);
    else if (read_and_remove(&w) && file_commit(&w.step, shelf, w.file) &&
             w.file->naming->deed.committed_us != NEVER && world_one_in(4))
        file_restore(shelf, w.file);
    slot->is_taken = false;
}

const struct workload workload_files = {"files", 2, 4 * SECOND, step_files, NULL};

/* ---- logs: all hosts append to the same files, and only some sync ---- */

static void step_logs(struct shelf *shelf)
{
    struct file_slot *slot = shelf_take_slot(shelf, SLOTS / 2);
    if (!slot)
        return;
    struct writer w = {.step = step_begin(), .shelf = shelf, .file = slot->file};
    struct view now = {VIEW_LIVE, world_now_us(), NEVER};
    uint64_t least = 0, most = 0;
    if (content_of(w.file))
        content_sizes(content_of(w.file), &now, &least, &most);
    if (most > WINDOW_BYTES / 2 || is_worn_out(w.file)) {
        (void)read_and_remove(&w);
    } else {
        bool is_good = open_or_create(&w, slot, true);
        for (uint64_t n = world_between(1, 4); is_good && n > 0; n--) {
            is_good = writer_append(&w);
            if (is_good && world_one_in(2))
                is_good = writer_sync(&w);
            else if (is_good && world_one_in(2))
                writer_show(&w);
            (void)workload_nap(world_below(world_one_in(4) ? 8 * SECOND : 10 * MS));
        }
        (void)writer_close(&w);
    }
    slot->is_taken = false;
}

const struct workload workload_logs = {"logs", 2, 3 * SECOND, step_logs, NULL};

/* ---- images: files that stay open, and are synced long after their writes ---- */

static void step_images(struct shelf *shelf)
{
    struct file_slot *slot = shelf_take_slot(shelf, SLOTS);
    if (!slot)
        return;
    struct writer w = {.step = step_begin(), .shelf = shelf, .file = slot->file};
    if (is_worn_out(w.file))
        (void)read_and_remove(&w);
    bool is_good =
        !is_worn_out(w.file) && file_is_settled(w.file) && open_or_create(&w, slot, false);
    for (uint64_t n = world_between(1, 5); is_good && n > 0; n--) {
        is_good = writer_overwrite(&w) && (world_one_in(2) || writer_flush(&w));
        (void)workload_nap(world_below(world_one_in(3) ? 90 * SECOND : 5 * SECOND));
        if (is_good && !world_one_in(3))
            is_good = writer_sync(&w);
        if (is_good && world_one_in(2))
            (void)read_file(&w.step, shelf->inode, w.file, NULL);
    }
    if (is_good && world_one_in(2))
        writer_sync_series(&w);
    (void)writer_close(&w);
    slot->is_taken = false;
}

const struct workload workload_images = {"images", 4, 2 * SECOND, step_images, NULL};

/* ---- spool: files that are closed, and much later opened again for a sync ---- */

/* The last write is half cut off, and the file grows again without a sync. */
static bool regrow(struct writer *w)
{
    struct change last = w->step.content->changes[w->step.content->count - 1];
    return writer_truncate(w, world_between(last.from, last.to - 1)) && writer_sync(w) &&
           writer_truncate(w, last.to);
}

static void step_spool(struct shelf *shelf)
{
    struct file_slot *slot = shelf_take_slot(shelf, SLOTS);
    if (!slot)
        return;
    struct writer w = {.step = step_begin(), .shelf = shelf, .file = slot->file};
    if (is_worn_out(w.file)) {
        (void)read_and_remove(&w);
    } else {
        bool is_written = open_or_create(&w, slot, false) && writer_overwrite(&w) &&
                          (!world_one_in(4) || regrow(&w));
        if (writer_close(&w) && is_written) {
            (void)workload_nap(world_below(MINUTE));
            if (writer_open(&w) && writer_sync(&w))
                (void)read_file(&w.step, shelf->inode, w.file, NULL);
            (void)writer_close(&w);
        }
    }
    slot->is_taken = false;
}

const struct workload workload_spool = {"spool", 6, SECOND, step_spool, NULL};

/* ---- scratch: files without a name, as O_TMPFILE makes them ---- */

static void step_scratch(struct shelf *shelf)
{
    struct writer w = {.step = step_begin(), .shelf = shelf};
    struct content *c = w.step.content = content_create();
    c->gone_us = c->created_us; /* like a removed file, it ends with its session */
    struct call *create = CALL(create, .inode = shelf->inode, .name = "", .tag = c->tag,
                               .flags = OPEN_READ | OPEN_WRITE | OPEN_NAMELESS);
    if (!step_call(&w.step, create))
        return;
    c->inode = create->attr.inode;
    w.handle = create->handle;
    if (writer_overwrite(&w)) {
        (void)workload_nap(world_below(MINUTE));
        int status = read_content(&w.step, w.handle, c, NULL, NULL, "a file without a name");
        if (status != 0)
            step_judge_read(&w.step, c, status, "a file without a name");
    }
    step_release(&w.step, w.handle);
}

const struct workload workload_scratch = {"scratch", 1, 5 * SECOND, step_scratch, NULL};

/* ---- copies: `cairn cp` puts small files, and syncs them. Most are an archive, and grow old ----
 */

static void step_copies(struct shelf *shelf)
{
    struct file_slot *slot = shelf_take_slot(shelf, SLOTS);
    struct step step = step_begin();
    bool is_archive = slot - (struct file_slot *)shelf->state >= SLOTS / 4;
    if (content_of(slot->file) &&
        (!read_file(&step, shelf->inode, slot->file, NULL) || is_archive)) {
        slot->is_taken = false;
        return;
    }
    struct content *c = content_create();
    struct change *write =
        content_add(c, (struct change){.deed = deed_begin(NULL),
                                       .to = draw_is_dense() ? world_between(MIB, 3 * MIB)
                                                             : world_between(1, WINDOW_BYTES)});
    change_draw_bytes(write, c);
    uint8_t *data = xmalloc(write->to);
    change_fill(write, 0, data, write->to);
    deed_end(&write->deed, true); /* the file has its name only when it has all its bytes */
    files_write(site.admin, "/tmp/source", slice_of(data, write->to));
    files_set_group(site.admin, "/tmp/source", c->tag);
    free(data);
    world_sleep_us(1);
    struct naming *naming = file_rename(slot->file, NULL, c);
    deed_end(&naming->deed,
             attempt(GOOD | NEEDS_SHARDS | NEEDS_SPACE, "cp /tmp/source cairn:/%s/copies/%s",
                     era.name, slot->file->name));
    slot->is_taken = false;
}

const struct workload workload_copies = {"copies", 1, 8 * SECOND, step_copies, NULL};

/* ---- readers: they read the files of the others while those change ---- */

static void step_readers(struct shelf *own)
{
    const struct shelf *shelf = &era.shelves[world_below(era.shelf_count)];
    struct step step = step_begin();
    (void)own;
    if (shelf->file_count == 0)
        return;
    const struct file_slot *slot = (struct file_slot *)shelf->state + world_below(SLOTS);
    const struct file *any = shelf->files[world_below(shelf->file_count)];
    (void)read_file(&step, shelf->inode, slot->file && !world_one_in(4) ? slot->file : any, NULL);
}

const struct workload workload_readers = {"readers", 2, 2 * SECOND, step_readers, NULL};
