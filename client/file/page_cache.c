/* Keeps the kernel's cache of a file coherent: its pages, and its idea of the file's size
 * (client/api/page_cache.h; docs/internals/coherence.md, "Delegations"). The functions named
 * client_* are called by the mount, and the others by the delegation's driver and the read path.
 *
 * Pages are cached only under a delegation, and its return invalidates them. The size is harder,
 * because the kernel keeps it across an invalidation, and another mount may then change it:
 * - If the file has grown, the mount *pushes* the new size to the kernel, by a store into the page
 *   cache that copies no bytes. Until then the kernel may zero cached bytes beyond its stale end
 *   (L54).
 * - If the file was truncated, the kernel learns that from a short read. But it discards that news
 *   if the read is older than its attributes, so such a read must be repeated (L35).
 *
 * In a file's record, `is_shared` says that other mounts may have changed the size. `told_size` is
 * the last size that the kernel has heard, and `is_told` says that it has heard it under this
 * delegation. A waiting call has an `invalidated_size`, the file's size at that time, if the
 * kernel's attributes were replaced while it waited. */
#include "client/file/deleg_private.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/base/banned.h"

static uint64_t page_size(void)
{
    return (uint64_t)sysconf(_SC_PAGESIZE);
}

/* ---- invalidating pages ---- */

static int compare(const void *a, const void *b)
{
    const struct deleg_range *x = a, *y = b;
    return x->from < y->from ? -1 : x->from > y->from;
}

/* Starts the invalidation of a return. It leaves out the pages that waiting reads have locked,
 * because the kernel would wait for those reads. One allocation holds both the locked ranges and
 * the result. */
void page_cache_invalidate(struct file_deleg *t)
{
    const struct client_file *f = file_find(t->c, t->inode);
    size_t most = 0;
    unsigned count = 0;
    if (f && f->data)
        LIST_EACH(node, &f->data->waiting)
            most++;
    struct deleg_range *locked = calloc(2 * most + DELEG_RANGES, sizeof *locked);
    struct deleg_range *ranges = locked + most;
    CHECK(locked);
    if (f && f->data)
        LIST_EACH_OF(const struct data_call, call, &f->data->waiting, node) {
            if (delegs_fills_pages(call))
                locked[count++] = (struct deleg_range){call->offset, call->offset + call->size};
        }
    qsort(locked, count, sizeof *locked, compare);
    count = deleg_ranges(&t->deleg, locked, count, ranges);
    t->c->inval(t->c->inval_arg, t->inode, ranges, count);
    free(locked);
}

void client_invalidated(struct client *c, uint64_t inode)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (!t)
        return;
    deleg_invalidated(&t->deleg);
    file_deleg_pump(t);
}

/* Starts the barrier of a return. It passes at once if the kernel can hold no write-back of the
 * file. */
void page_cache_barrier(struct file_deleg *t)
{
    const struct client *c = t->c;
    if (t->deleg.mode != DELEG_MODE_WRITE || !c->barrier || !c->barrier(c->barrier_arg, t->inode))
        deleg_passed_barrier(&t->deleg, false);
}

void client_passed_barrier(struct client *c, uint64_t inode)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (!t)
        return;
    deleg_passed_barrier(&t->deleg, true);
    file_deleg_pump(t);
}

/* Lets waiting calls run under the old delegation while the barrier waits. */
void client_run_held(struct client *c, uint64_t inode, bool only_truncate)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    const struct client_file *f = file_find(c, inode);
    if (!t || t->deleg.phase != DELEG_AT_BARRIER || !f || !f->data)
        return;
    if (only_truncate)
        gate_run_truncate(f->data);
    else
        gate_run(f->data, t->deleg.mode);
    delegs_resume(c, inode);
}

bool client_may_be_cached(const struct client *c, uint64_t inode, uint64_t from, uint64_t end)
{
    const struct file_deleg *t = file_deleg_find(c, inode);
    return t && deleg_may_be_cached(&t->deleg, from, end);
}

/* Asks whether a direct write should invalidate all cached pages, so that later ones need not. */
bool client_begin_clearing(struct client *c, uint64_t inode, struct deleg_range *range)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    return t && deleg_begin_clearing(&t->deleg, range);
}

void client_cleared(struct client *c, uint64_t inode)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (t)
        deleg_cleared(&t->deleg);
}

/* ---- reads that show a truncate ---- */

/* True for a read beyond any size that the kernel has known, which therefore shows no truncate.
 * Before Linux 5.16, a program's read at or beyond the end of the file reaches the mount. */
bool delegs_is_beyond_known_end(const struct data_call *call)
{
    const struct client_file *f = call->f;
    return f->c->kernel_reads_beyond_end && call->size <= page_size() &&
           call->offset >= file_size(f) && call->offset >= f->longest_size;
}

/* True if the read's short reply tells the kernel of a truncate. The kernel has assumed a longer
 * file if it reads a whole page beyond the end, or if the file has shrunk while the read waited. */
static bool shows_truncate(const struct data_call *call)
{
    uint64_t size = file_size(call->f), end = call->offset + call->size;
    return delegs_fills_pages(call) && end > size && !delegs_is_beyond_known_end(call) &&
           (size < call->invalidated_size || end - size >= page_size());
}

/* True if a read that shows a truncate must fail, so that the kernel repeats it. That is necessary
 * if the kernel has replaced its attributes since it sent the read. A read of several pages also
 * fails if that is merely possible, because the kernel always retries it. A read of one page may be
 * the kernel's last try. */
bool delegs_must_read_again(const struct data_call *call)
{
    bool is_empty = call->offset >= file_size(call->f); /* its reply would name a wrong end */
    bool may_be_refused = (call->has_waited || is_empty) && call->size > page_size();
    return (call->invalidated_size != 0 || may_be_refused) && shows_truncate(call);
}

void page_cache_note_invalidated(const struct file_data *fd)
{
    LIST_EACH(node, &fd->waiting)
        CONTAINER_OF(node, struct data_call, node)->invalidated_size = file_size(fd->f);
}

/* The kernel gets new attributes, so the waiting calls are older than those. Calls behind this
 * mount's own truncate are safe, because the kernel knows of that truncate. */
void client_attr_replaced(struct client *c, uint64_t inode)
{
    const struct client_file *f = file_find(c, inode);
    if (!f || !f->data || f->data->gate_closed)
        return;
    LIST_EACH_OF(struct data_call, call, &f->data->waiting, node) {
        if (call->kind == CALL_RESIZE)
            return;
        if (call->invalidated_size < file_size(f))
            call->invalidated_size = file_size(f);
    }
}

/* ---- the size that the kernel knows ---- */

/* Records what the kernel learns about the file's end from a call that runs now. `read_end` is the
 * end of the highest read that came before the size was pushed. */
void page_cache_note_call(struct file_deleg *t, const struct data_call *call)
{
    uint64_t end = call->offset + call->size;
    if (call->kind == CALL_WRITE && end > t->told_size)
        t->told_size = end;
    if (delegs_fills_pages(call) && t->is_shared && !t->is_told && end > t->read_end)
        t->read_end = end;
    if (shows_truncate(call))
        deleg_shortened(&t->deleg, loop_now_ms());
}

/* True if the kernel may cache the file's attributes. For an open file it must have the right size,
 * so that needs a delegation. `deleg.is_told` makes the return invalidate the attributes. */
bool delegs_may_show(const struct client *c, uint64_t inode)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (!client_is_mount(c) || !file_find(c, inode))
        return true;
    bool is_ours = t && t->deleg.mode != DELEG_MODE_NONE &&
                   (t->deleg.phase == DELEG_STEADY || t->deleg.phase == DELEG_LINGERING);
    if (is_ours)
        t->deleg.is_told = true;
    return is_ours;
}

/* True if the mount must push `*ret_size`. The push locks a page, as a read does. So the next
 * invalidation waits for it, and no other mount truncates the file before the kernel has this size.
 * A size of 0 needs no push. */
bool client_size_is_news(struct client *c, uint64_t inode, uint64_t *ret_size)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    const struct client_file *f = file_find(c, inode);
    uint64_t size = f ? file_size(f) : 0;
    if (!f || !t || t->deleg.mode == DELEG_MODE_NONE || !t->is_shared ||
        (t->is_told && size == t->told_size))
        return false;
    if (size < t->told_size) {
        deleg_shortened(&t->deleg, loop_now_ms());
        t->told_size = size;
    }
    t->is_told = size == 0;
    if (size == 0)
        return false;
    uint64_t at = range_of_size_push(size, page_size()).from;
    deleg_ran(&t->deleg, &(struct deleg_call){.kind = DELEG_SIZE_PUSH, .offset = at, .end = at + 1},
              loop_now_ms());
    *ret_size = size;
    return true;
}

/* True if the size must be pushed before the reply to a read. Under WRITE, a mapping could
 * otherwise write the zeros beyond the kernel's stale end into the file (L54). */
bool client_size_precedes_pages(struct client *c, uint64_t inode, uint64_t *ret_size)
{
    const struct file_deleg *t = file_deleg_find(c, inode);
    return t && t->deleg.mode == DELEG_MODE_WRITE && !t->is_told &&
           client_size_is_news(c, inode, ret_size);
}

void client_size_is_stale(struct client *c, uint64_t inode)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (!t)
        return;
    t->is_shared = true;
    t->is_told = false;
}

void client_size_told(struct client *c, uint64_t inode, uint64_t size)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (!t)
        return;
    t->told_size = size > t->told_size ? size : t->told_size; /* a write may have raised it */
    t->is_told = true;
}

/* Call it before a write or fallocate at `offset`. True if `*ret_page` must be invalidated: the
 * kernel has read that page with a stale size, and may zero another mount's bytes in it when it
 * extends the file (L54). The kernel reads no page beyond its end, so only the highest page that it
 * has read can contain that end. */
bool client_take_old_end(struct client *c, uint64_t inode, uint64_t offset,
                         struct deleg_range *ret_page)
{
    struct file_deleg *t = file_deleg_find(c, inode);
    if (!t || t->read_end == 0)
        return false;
    uint64_t from = (t->read_end - 1) / page_size() * page_size();
    if (offset <= from)
        return false;
    *ret_page = (struct deleg_range){from, from + page_size()};
    t->read_end = 0;
    return true;
}
