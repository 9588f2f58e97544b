/* The workloads "archive" and "library": two directories of files that cool, the small ones in
 * bundles. The operator gives them different rules, and their files are cloned, linked and moved
 * from one to the other. A name is given only once. */
#include "config.h"

#include "common/base/xalloc.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/uses.h"
#include "tests/sim/cluster/writing.h"

enum { NAMES_MAX = 24 }; /* in one directory at a time; each costs time in every repair */

/* The steps of both take turns, because a file can have a name in each directory. */
static bool is_in_step;
static bool is_splitting; /* a call that may give a file names in both is under way */

bool archive_is_splitting(void)
{
    return is_splitting;
}

static bool exists(const struct file *f)
{
    return f->naming && f->naming->content && file_is_settled(f);
}

/* A file whose name and bytes are certain; NULL if the lot finds none. */
static struct file *any_file(const struct shelf *shelf)
{
    struct view now = {VIEW_LIVE, world_now_us() + 1, NEVER};
    for (unsigned tries = 0; shelf->file_count > 0 && tries < 8; tries++) {
        struct file *f = shelf->files[world_below(shelf->file_count)];
        if (exists(f) && content_doubt(f->naming->content, &now) == NO_DOUBT &&
            f->naming->content->count <= CONTENT_CHANGES_MAX)
            return f;
    }
    return NULL;
}

static bool is_full(const struct shelf *shelf)
{
    unsigned count = 0;
    for (unsigned i = 0; i < shelf->file_count; i++)
        count += exists(shelf->files[i]);
    return count >= NAMES_MAX;
}

/* Usually the other directory. */
static struct shelf *source_shelf(struct shelf *own)
{
    for (struct shelf *s = era.shelves; s < era.shelves + era.shelf_count; s++)
        if (s != own && s->workload->step == own->workload->step && !world_one_in(4))
            return s;
    return own;
}

/* A copy of `source`, as cp makes it; or new bytes, if `source` is NULL. */
static void create(struct writer *w, struct writer *source)
{
    w->file = shelf_add_file(w->shelf);
    if (writer_create(w, content_create()) &&
        (source ? writer_clone(w, source->handle, source->step.content) : writer_fill(w)))
        (void)writer_sync(w);
    (void)writer_close(w);
}

static void bring(struct writer *w, struct shelf *from)
{
    struct writer source = {.step = w->step, .shelf = from, .file = any_file(from)};
    if (!source.file)
        return;
    if (world_one_in(3)) {
        if (writer_open(&source) && writer_sync(&source))
            create(w, &source);
        (void)writer_close(&source);
        return;
    }
    bool links = world_one_in(2);
    bool splits =
        from != w->shelf && (links || uses_is_linked(source.file->naming->content->inode));
    if (splits && (blame_has_quota_on(from->inode) || blame_has_quota_on(w->shelf->inode)))
        return; /* it would be refused, which move_between_quotas checks */
    struct file *to = shelf_add_file(w->shelf);
    is_splitting = splits;
    bool is_done = links ? file_link(&w->step, source.file, w->shelf, to)
                         : file_move(&w->step, from, source.file, w->shelf, to);
    is_splitting = false;
    if (is_done && file_commit(&w->step, w->shelf, to))
        (void)file_commit(&w->step, from, source.file);
    if (is_done && from != w->shelf)
        count(EVENT_name_in_other_directory);
}

/* Nothing goes before it was read: that would destroy the evidence of a loss. */
static void change_or_remove(struct writer *w)
{
    w->file = any_file(w->shelf);
    if (!w->file || !read_file(&w->step, w->shelf->inode, w->file, NULL))
        return;
    if (!world_one_in(3)) {
        (void)(file_unlink(&w->step, w->shelf, w->file) &&
               file_commit(&w->step, w->shelf, w->file));
        return;
    }
    if (writer_open(w) && writer_overwrite(w))
        (void)writer_sync(w);
    (void)writer_close(w);
}

static void step_archive(struct shelf *shelf)
{
    struct writer w = {.step = step_begin(), .shelf = shelf};
    if (!shelf->state) /* for the readers */
        shelf->state = xcalloc(SLOTS, sizeof(struct file_slot));
    if (is_in_step)
        return;
    is_in_step = true;
    if (is_full(shelf) || world_one_in(8))
        change_or_remove(&w);
    else if (world_one_in(2))
        create(&w, NULL);
    else
        bring(&w, source_shelf(shelf));
    is_in_step = false;
}

const struct workload workload_archive = {"archive", 1, 8 * SECOND, step_archive, NULL};
const struct workload workload_library = {"library", 1, 8 * SECOND, step_archive, NULL};
