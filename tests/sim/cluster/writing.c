#include "config.h"
#include "tests/sim/cluster/writing.h"

#include "common/base/chunk.h"
#include "common/base/stripe.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/uses.h"
#include "tests/sim/cluster/times.h"

enum { APPEND_BYTES_MAX = 6000 };
enum { WRITES_TO_MARK = 5 }; /* the first may be no overwrite, and the fourth such one marks */

static bool call_on_file(struct writer *w, struct call *call)
{
    call->handle = w->handle;
    call->inode = w->step.content->inode;
    if (step_call(&w->step, call))
        return true;
    content_failed(w->step.content);
    return false;
}

/* ---- opening and closing ---- */

bool writer_create(struct writer *w, struct content *c)
{
    struct call *create = CALL(create, .inode = w->shelf->inode, .name = w->file->name,
                               .tag = c->tag, .flags = OPEN_READ | OPEN_WRITE | OPEN_EXCLUSIVE);
    struct naming *naming = file_rename(w->file, w->step.client, c);
    w->step.content = c;
    deed_end(&naming->deed, step_call(&w->step, create));
    c->inode = create->attr.inode;
    w->handle = create->handle;
    return create->status == 0;
}

/* What the mount of the file's maker has not committed goes with its session. */
bool writer_open(struct writer *w)
{
    w->step.content = w->file->naming->content;
    struct call *open =
        CALL(open, .inode = w->step.content->inode, .flags = OPEN_READ | OPEN_WRITE);
    if (mount_call(w->step.client, open) != 0 && file_is_settled(w->file))
        step_judge(&w->step, open);
    w->handle = open->handle;
    return open->status == 0;
}

bool writer_flush(struct writer *w)
{
    uint64_t begun_us = world_now_us();
    if (!call_on_file(w, CALL(flush, .flags = 0)))
        return false;
    if (w->is_rewriting)
        content_synced(w->step.content, w->step.client, begun_us);
    return true;
}

static bool sync_with(struct writer *w, struct call *call)
{
    uint64_t begun_us = world_now_us();
    if (!call_on_file(w, call))
        return false;
    file_synced(w->file, w->step.content, w->step.client, begun_us);
    return true;
}

bool writer_sync(struct writer *w)
{
    return sync_with(w, CALL(fsync, .flags = world_one_in(3)));
}

/* D36: a mount syncs a file before another can read it. */
void writer_show(struct writer *w)
{
    struct content *c = w->step.content;
    struct change *append = &c->changes[c->count - 1];
    struct step other = w->step;
    other.client = site.clients[w->step.client == site.clients[0]];
    if (read_file(&other, w->shelf->inode, w->file, NULL))
        change_synced(c, append);
}

bool writer_close(struct writer *w)
{
    bool is_closed = w->handle.of_client && writer_flush(w);
    step_release(&w->step, w->handle);
    w->handle.of_client = NULL;
    w->is_rewriting = false;
    return is_closed && (world_one_in(2) || file_commit(&w->step, w->shelf, w->file));
}

/* ---- contents ---- */

/* Mostly a length that ends inside a block. */
static uint64_t draw_size(uint64_t most)
{
    uint64_t size = world_between(1, world_one_in(3) ? most : most / 8 + 1);
    return world_one_in(4) && size > BLOCK_SIZE ? size / BLOCK_SIZE * BLOCK_SIZE : size;
}

static struct change draw_write(struct writer *w, uint64_t from, uint64_t size)
{
    struct change change = {
        .deed = deed_begin(w->step.client), .kind = DID_WRITE, .from = from, .to = from + size};
    change_draw_bytes(&change, w->step.content);
    return change;
}

/* Often at the end of the file, if that lies in a window. */
static struct change draw_change(struct writer *w)
{
    const struct content *c = w->step.content;
    struct view now = {VIEW_LIVE, world_now_us(), NEVER};
    uint64_t start = window_start(world_one_in(2) ? 0 : (unsigned)world_below(window_count(c)));
    uint64_t least, most, at = world_below(WINDOW_BYTES);
    content_sizes(c, &now, &least, &most);
    if (most >= start && most < start + WINDOW_BYTES && world_one_in(3))
        at = most - start;
    else if (world_one_in(3))
        at -= at % BLOCK_SIZE;
    if (c->is_sparse && start + WINDOW_BYTES > CHUNK_SIZE && start + at < CHUNK_SIZE)
        at += WINDOW_BYTES / 2;
    uint64_t size = draw_size(WINDOW_BYTES - at), record = c->record_bytes;
    if (record != 0) { /* the windows consist of whole records */
        size += at % record;
        at -= at % record;
        size += -size % record;
    }
    return draw_write(w, start + at, size);
}

static bool carry_out(struct writer *w, struct change change, struct call *call)
{
    struct content *c = w->step.content;
    (void)content_add(c, change);
    bool is_done = call_on_file(w, call);
    deed_end(&c->changes[c->count - 1].deed, is_done);
    return is_done;
}

static uint8_t *bytes_of(const struct change *change)
{
    uint8_t *data = xmalloc(change->to - change->from);
    change_fill(change, change->from, data, change->to - change->from);
    return data;
}

static bool write_out(struct writer *w, struct change change)
{
    struct call *write = CALL(write, .offset = change.from, .size = change.to - change.from,
                              .data = bytes_of(&change));
    bool is_done = carry_out(w, change, write);
    free(write->data);
    return is_done;
}

bool writer_overwrite(struct writer *w)
{
    return write_out(w, draw_change(w));
}

bool writer_fill(struct writer *w)
{
    uint64_t size = world_one_in(3) ? world_between(1, COLD_BYTES_MIN / 8)
                                    : COLD_BYTES_MIN + world_below(WINDOW_BYTES / 2);
    return write_out(w, draw_write(w, 0, size));
}

/* Cairn refuses a reservation beyond the end of a file below a quota. */
static bool reserve(struct writer *w, struct call *call)
{
    call->flags = CLIENT_ALLOCATE_KEEP_SIZE;
    call->handle = w->handle;
    if (mount_call(w->step.client, call) == 0 && call->is_left_dirty)
        count(EVENT_reserved_without_commit);
    if (call->status == 0 || call->status == -ERR_NOT_SUPPORTED)
        return true;
    step_judge(&w->step, call);
    content_failed(w->step.content);
    return false;
}

static bool truncate_with(struct writer *w, uint64_t size, struct call *call)
{
    struct change change = {
        .deed = deed_begin(w->step.client), .kind = DID_TRUNCATE, .from = size, .to = UINT64_MAX};
    bool is_done = carry_out(w, change, call);
    w->is_rewriting |= is_done && size == 0;
    return is_done;
}

bool writer_truncate(struct writer *w, uint64_t size)
{
    return truncate_with(w, size, CALL(truncate, .offset = size));
}

bool writer_empty(struct writer *w, struct call *call)
{
    bool is_done = truncate_with(w, 0, call);
    w->handle = call->handle;
    return is_done;
}

bool writer_write(struct writer *w, uint64_t offset, uint64_t size)
{
    return write_out(w, draw_write(w, offset, size));
}

static bool write_and_fsync(struct writer *w, const struct change *place)
{
    return writer_write(w, place->from, place->to - place->from) &&
           sync_with(w, CALL(fsync, .flags = 0));
}

void writer_sync_series(struct writer *w)
{
    struct change place = draw_change(w);
    for (unsigned i = 0; i < WRITES_TO_MARK; i++)
        if (!write_and_fsync(w, &place))
            return;
    struct sighting before = times_look(w->step.client, w->step.content->inode);
    if (!before.client || !write_and_fsync(w, &place))
        return;
    if (times_look_alike(&before))
        times_note_deferral(w->step.client);
    (void)workload_nap(world_below(world_one_in(4) ? 10 * SECOND : 200 * MS));
    (void)writer_close(w);
    (void)times_judge_synced(&before);
}

bool writer_change(struct writer *w)
{
    if (!world_one_in(4))
        return writer_overwrite(w);
    struct change change = draw_change(w);
    struct call *call = CALL(allocate, .offset = change.from, .size = change.to - change.from);
    if (world_one_in(6))
        return reserve(w, call);
    if (world_one_in(4)) {
        call->flags = CLIENT_ZERO_RANGE;
        change.kind = DID_ZERO;
        bool is_done = carry_out(w, change, call);
        if (is_done && call->is_left_dirty)
            count(EVENT_zeroed_locally);
        return is_done;
    }
    if (world_one_in(4)) {
        call->flags = CLIENT_PUNCH_HOLE;
        change.kind = DID_PUNCH;
        return carry_out(w, change, call);
    }
    return writer_truncate(w, world_one_in(4) ? 0 : change.from);
}

bool writer_append(struct writer *w)
{
    struct content *c = w->step.content;
    struct change change = draw_write(w, 0, draw_size(APPEND_BYTES_MAX));
    struct call *append = CALL(append, .size = change.to, .data = bytes_of(&change));
    bool is_done = call_on_file(w, append);
    struct view v = {VIEW_LIVE, change.deed.begun_us, NEVER};
    free(append->data);
    if (!append->append.is_placed)
        return is_done;
    if (is_done)
        judge_size(c, &v, append->append.offset, append->append.offset, "a log, for an append,");
    change.from += append->append.offset;
    change.to += append->append.offset;
    deed_end(&change.deed, is_done);
    (void)content_add(c, change);
    return is_done;
}

bool writer_clone(struct writer *w, struct handle source, const struct content *of)
{
    struct content *c = w->step.content;
    struct view now = {VIEW_LIVE, world_now_us() + 1, NEVER};
    uint64_t size, done = 0;
    content_sizes(of, &now, &size, &size);
    c->source = of;
    c->is_wide = of->is_wide;
    c->is_sparse = of->is_sparse;
    for (unsigned i = 0; i < of->count; i++)
        content_add(c, of->changes[i])->deed = deed_begin(w->step.client);
    struct call *clone = CALL(clone, .handle = w->handle, .source = source);
    for (; done < size && clone->status == 0; done += clone->status == 0 ? clone->size : 0) {
        clone->offset = done;
        clone->size = size - done;
        if (mount_call(w->step.client, clone) != 0 && clone->status != -ERR_NOT_SUPPORTED)
            step_judge(&w->step, clone);
    }
    for (unsigned i = 0; i < c->count; i++)
        deed_end(&c->changes[i].deed, done == size);
    if (done == size)
        count(EVENT_clone);
    return done == size;
}

/* ---- names ---- */

/* It also reports the losses of other files, and those of long ago. But it reports each only once.
 */
bool file_commit(struct step *step, struct shelf *shelf, struct file *f)
{
    uint64_t begun_us = world_now_us();
    struct call *sync = CALL(sync, .inode = shelf->inode);
    if (mount_call(step->client, sync) != 0) {
        enum count fault = step_blame(step, sync);
        bool is_loss = (sync->status != -ERR_TIMEOUT && sync->status != -ERR_UNAVAILABLE) ||
                       mount_last_dropped_us(step->client) >= begun_us;
        excuse(fault == NO_DOUBT && is_loss ? EXCUSE_old_error : fault, "a sync fails with %s",
               err_name(sync->status));
        if (step->is_calm && mount_call(step->client, sync) != 0)
            world_fail("a sync keeps failing with %s", err_name(sync->status));
        return false;
    }
    file_committed(f, step->client, begun_us);
    return true;
}

static bool change_name(struct step *step, const struct file *f, struct call *call)
{
    const struct deed *before = &f->naming->before->deed;
    if (mount_call(step->client, call) == 0)
        return true;
    if (before->committed_us == NEVER && mount_has_lost_since(before->client, before->begun_us))
        excuse(EXCUSE_lost_with_session, "%s is gone", f->name);
    else
        step_judge(step, call);
    return false;
}

bool file_unlink(struct step *step, struct shelf *shelf, struct file *f)
{
    struct call *unlink =
        CALL(unlink, .inode = shelf->inode, .name = f->name, .tag = f->naming->content->tag);
    struct naming *naming = file_rename(f, step->client, NULL);
    deed_end(&naming->deed, change_name(step, f, unlink));
    return unlink->status == 0;
}

bool file_move(struct step *step, struct shelf *from_shelf, struct file *from,
               struct shelf *to_shelf, struct file *to)
{
    struct content *c = from->naming->content;
    struct call *rename =
        CALL(rename, .inode = from_shelf->inode, .name = from->name, .other = to_shelf->inode,
             .other_name = to->name, .tag = c->tag, .moved = c->inode);
    struct naming *given = file_rename(to, step->client, c);
    struct naming *taken = file_rename(from, step->client, NULL);
    c->gone_us = NEVER;
    step->content = c; /* a rename syncs it first, and reports its losses */
    deed_end(&taken->deed, change_name(step, from, rename));
    given->deed = taken->deed;
    return rename->status == 0;
}

bool file_link(struct step *step, const struct file *from, struct shelf *to_shelf, struct file *to)
{
    struct content *c = from->naming->content;
    struct call *link = CALL(link, .other = c->inode, .inode = to_shelf->inode, .name = to->name);
    struct naming *naming = file_rename(to, step->client, c);
    uses_on_link(c->inode);
    deed_end(&naming->deed, step_call(step, link));
    return link->status == 0;
}

/* Why a name that was removed then may have left the trash; NO_DOUBT if it may not. */
static enum count reason_to_be_gone(uint64_t removed_us)
{
    return site.short_us == NEVER || site.short_us + MINUTE >= removed_us ? EXCUSE_trash_gave_way
                                                                          : NO_DOUBT;
}

void file_restore(struct shelf *shelf, struct file *f)
{
    uint64_t removed_us = f->naming->deed.begun_us;
    struct command_start start = command_begin();
    struct naming *naming = file_rename(f, NULL, f->naming->before->content);
    struct outcome o = run_on(site.admin, 3 * MINUTE, "cairn trash restore cairn:/%s/%s/%s",
                              era.name, shelf->workload->name, f->name);
    deed_end(&naming->deed, o.status == 0);
    bool is_gone =
        o.status == EXIT_NOT_FOUND || o.status == EXIT_NOTHING || strstr(o.text, "given way");
    if (o.status == 0)
        count(EVENT_back_from_trash);
    else if (is_gone && !times_trash_keeps(removed_us))
        world_note("%s has expired", f->name);
    else if (is_gone)
        excuse(reason_to_be_gone(removed_us), "%s is not in the trash: %s", f->name, o.text);
    else if (strstr(o.text, "exceed the quota"))
        excuse(blame_for_quota(shelf->inode, start.at_us), "%s", o.text);
    else
        command_judge(start, 0, "trash restore", o);
}
