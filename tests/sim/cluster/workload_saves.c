/* The workload "saves": programs truncate a file and write it again, without an fsync. */
#include "config.h"

#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/writing.h"

/* Leaves the file empty and open, in one of the ways that programs have. */
static bool open_emptied(struct writer *w)
{
    if (world_one_in(4))
        return writer_open(w) && writer_truncate(w, 0);
    bool is_by_name = world_one_in(4);
    struct call *empty = is_by_name ? CALL(setattr, .set = {.valid = SETATTR_SIZE})
                                    : CALL(open, .flags = OPEN_READ | OPEN_WRITE | OPEN_TRUNCATE);
    if (!writer_empty(w, empty))
        return false;
    if (!is_by_name && !world_one_in(3))
        return world_one_in(2) || writer_flush(w); /* a shell closes what it has duplicated */
    (void)writer_close(w);
    w->step.client = any_client();
    return w->is_rewriting = writer_open(w);
}

/* Each part but the last may come from a child, which closes the file when it exits. */
static bool write_parts(struct writer *w, uint64_t size)
{
    for (uint64_t at = 0, part; at < size; at += part) {
        part = world_one_in(2) ? size - at : world_between(1, size - at);
        if (!writer_write(w, at, part) || (world_one_in(4) && !writer_flush(w)))
            return false;
    }
    return true;
}

/* Half of the saves keep the length, and half of all restore the mtime, as `cp -p` does. */
static void save(struct writer *w)
{
    struct content *c = w->step.content = w->file->naming->content;
    struct call *before = CALL(getattr, .inode = c->inode);
    if (!step_call(&w->step, before) || !open_emptied(w))
        return;
    uint64_t size = before->attr.size;
    if (size == 0 || size > WINDOW_BYTES || world_one_in(2))
        size = world_between(1, world_one_in(3) ? WINDOW_BYTES : WINDOW_BYTES / 16);
    bool is_written = world_one_in(32)
                          ? writer_fill(w)
                          : (!world_one_in(6) || writer_truncate(w, size)) && write_parts(w, size);
    struct call *touch = CALL(setattr, .inode = c->inode,
                              .set = {.valid = SETATTR_MTIME, .mtime_ns = before->attr.mtime_ns});
    if (is_written && world_one_in(2) && !step_call(&w->step, touch))
        content_failed(c);
}

static void step_saves(struct shelf *shelf)
{
    struct file_slot *slot = shelf_take_slot(shelf, SLOTS);
    if (!slot)
        return;
    struct writer w = {.step = step_begin(), .shelf = shelf, .file = slot->file};
    if (!w.file->naming) {
        (void)(writer_create(&w, content_create()) &&
               write_parts(&w, world_between(1, WINDOW_BYTES / 16)));
    } else if (read_file(&w.step, shelf->inode, w.file, NULL) && file_is_settled(w.file)) {
        if (w.file->naming->content->count > CONTENT_CHANGES_MAX)
            slot->file = shelf_add_file(shelf);
        else
            save(&w);
    }
    (void)writer_close(&w);
    slot->is_taken = false;
}

const struct workload workload_saves = {"saves", 2, 6 * SECOND, step_saves, NULL};
