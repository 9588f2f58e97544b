/* Keeps the kernel's cache of a file coherent: its pages, and its idea of the file's size
 * (client/api/page_cache.h; docs/internals/coherence.md, "Delegations").
 *
 * Pages are cached only under a delegation, and its return invalidates them. The size is harder,
 * because the kernel keeps it across an invalidation, and another mount may then change it:
 *   - If the file has grown, the mount pushes the new size to the kernel. Until then the kernel may
 *     zero cached bytes behind its stale end (L54).
 *   - If the file was truncated, the kernel learns that from a short read. But it discards that
 *     news if the read is older than its attributes, so such a read must be repeated (L35). */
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

/* Leaves out the pages that waiting reads have locked: the kernel would wait for those reads. */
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

/* Before Linux 5.16, a program's read at or beyond the end of the file reaches the mount. */
bool delegs_is_beyond_known_end(const struct data_call *call)
{
    const struct client_file *f = call->f;
    return f->c->kernel_reads_beyond_end && call->size <= page_size() &&
           call->offset >= file_size(f) && call->offset >= f->longest_size;
}

/* True if the read shows the kernel a truncate: it assumes a longer file. Newer kernels read no
 * page beyond the end that they know. */
static bool shows_cut(const struct data_call *call)
{
    uint64_t size = file_size(call->f), end = call->offset + call->size;
    return delegs_fills_pages(call) && end > size && !delegs_is_beyond_known_end(call) &&
           (size < call->invalidated_size || end - size >= page_size());
}

/* The kernel always retries a read of several pages, so the mount may refuse it when in doubt. A
 * read of one page may be the kernel's last try. */
bool delegs_must_read_again(const struct data_call *call)
{
    bool is_empty = call->offset >= file_size(call->f); /* its reply would name a wrong end */
    bool may_be_refused = (call->has_waited || is_empty) && call->size > page_size();
    return (call->invalidated_size != 0 || may_be_refused) && shows_cut(call);
}

void page_cache_note_invalidated(const struct file_data *fd)
{
    LIST_EACH(node, &fd->waiting)
        CONTAINER_OF(node, struct data_call, node)->invalidated_size = file_size(fd->f);
}

/* The kernel knows of this mount's own truncate: reads behind one are safe. */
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

void page_cache_note_call(struct file_deleg *t, const struct data_call *call)
{
    uint64_t end = call->offset + call->size;
    if (call->kind == CALL_WRITE && end > t->told_size)
        t->told_size = end;
    if (delegs_fills_pages(call) && t->is_shared && !t->is_told && end > t->read_end)
        t->read_end = end;
    if (shows_cut(call))
        deleg_shortened(&t->deleg, loop_now_ms());
}

/* For an open file the kernel must have the right size, or query it. */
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

/* The store locks a page, as a read does. So the next invalidation waits for it, and no
 * other mount truncates the file before the kernel has this size. */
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
    t->told_size = size > t->told_size ? size : t->told_size; /* something was written since */
    t->is_told = true;
}

/* The kernel reads no page beyond its end, so only the highest page can contain that. */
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
