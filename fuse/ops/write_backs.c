/* Runs the barriers of a mount, and lets requests wait for what programs have stored through
 * mappings. To *flush* a range takes two steps: an invalidation makes the kernel write its dirty
 * pages back, and a barrier then waits until those write-backs have arrived.
 *
 * A *slot* is one of the kernel's limited places for background requests. Write-backs and
 * asynchronous direct calls each take one. */
#include "fuse/ops/write_backs.h"

#include "client/api/page_cache.h"
#include "common/base/check.h"
#include "common/base/memory.h"
#include "fuse/process/tuning.h"

#include "common/base/banned.h"

/* A barrier needs a free slot, so more slots let it end sooner beside deep queues of other files.
 * Each slot can hold a write, so all of them get a quarter of the memory at most. */
enum { BACKGROUND_MAX = 1024, SLOTS_MEMORY_DIVISOR = 4 };

static void keep_stepping(struct mount *m)
{
    if (barriers_are_running(&m->barriers) && !loop_timer_is_running(&m->barrier_timer))
        loop_timer_start_ms(&m->barrier_timer, BARRIER_STEP_MS);
}

static void step_soon(struct mount *m)
{
    if (barriers_are_running(&m->barriers))
        loop_timer_start_ms(&m->barrier_timer, 0);
}

static void on_timer(void *arg)
{
    struct mount *m = arg;
    if (m->ended)
        return;
    barriers_step(&m->barriers, loop_now_ms());
    keep_stepping(m);
}

static void carry_out(void *arg, enum barrier_duty duty, uint64_t inode, uint64_t marker)
{
    struct mount *m = arg;
    switch (duty) {
    case BARRIER_MARK:
        invalidate_mark(m->invalidations, inode, marker);
        return;
    case BARRIER_RUN_TRUNCATE:
    case BARRIER_RUN_CALLS:
        client_run_held(m->client, inode, duty == BARRIER_RUN_TRUNCATE);
        return;
    case BARRIER_RECALL:
        client_return_deleg(m->client, inode);
        return;
    case BARRIER_DONE:
        client_passed_barrier(m->client, inode);
        return;
    }
}

static bool on_barrier(void *arg, uint64_t inode)
{
    struct mount *m = arg;
    bool has_begun = !m->ended && barriers_begin(&m->barriers, inode, loop_now_ms());
    keep_stepping(m);
    return has_begun;
}

void write_backs_init(struct mount *m)
{
    barriers_init(&m->barriers, carry_out, m, loop_now_ms());
    loop_timer_init(&m->barrier_timer, m->loop, on_timer, m);
    client_on_barrier(m->client, on_barrier, m);
}

void write_backs_start(struct mount *m)
{
    uint64_t bytes =
        memory_share_bytes(SLOTS_MEMORY_DIVISOR, (uint64_t)BACKGROUND_MAX * MOUNT_WRITE_MAX);
    if (m->kernel.copies_write_backs)
        tuning_raise_background(m->device, (unsigned)(bytes / MOUNT_WRITE_MAX));
    m->slots = tuning_background(m->device);
}

void write_backs_release(struct mount *m)
{
    loop_timer_stop(&m->barrier_timer);
    barriers_release(&m->barriers);
}

static bool is_read_write(const struct open_file *file)
{
    const uint32_t both = OPEN_READ | OPEN_WRITE;
    return (client_handle_flags(file->handle) & both) == both;
}

static bool needs_barrier(const struct mount *m, const struct open_file *file)
{
    return m->kernel.copies_write_backs && is_read_write(file);
}

static bool is_mappable(const struct mount *m, const struct open_file *file)
{
    return is_read_write(file) && (!file->is_direct || m->kernel.maps_direct_files);
}

void write_backs_on_open(struct mount *m, const struct open_file *file)
{
    m->mappable_count += is_mappable(m, file);
    if (needs_barrier(m, file))
        barriers_on_open(&m->barriers, client_handle_inode(file->handle));
}

void write_backs_on_release(struct mount *m, const struct open_file *file)
{
    CHECK(m->mappable_count >= is_mappable(m, file));
    m->mappable_count -= is_mappable(m, file);
    if (needs_barrier(m, file))
        barriers_on_release(&m->barriers, client_handle_inode(file->handle));
}

bool write_backs_take_marker(struct mount *m, const uint8_t *request, size_t size)
{
    uint64_t inode, marker;
    if (!protocol_is_marker(request, size, &inode, &marker))
        return false;
    barriers_on_marker(&m->barriers, inode, marker, tuning_background(m->device), loop_now_ms());
    step_soon(m);
    return true;
}

void write_backs_await(struct request *r, uint64_t inode, loop_fn *then)
{
    struct mount *m = r->m;
    barriers_await(&m->barriers, inode, then, r);
    step_soon(m);
}

void write_backs_await_all(struct mount *m, loop_fn *then, void *arg)
{
    barriers_await(&m->barriers, 0, then, arg);
    step_soon(m);
}

bool write_backs_may_come(const struct mount *m, const struct open_file *any)
{
    const struct client_handle *h = any->handle;
    do {
        const struct open_file *file = client_handle_user(h);
        if (file && is_mappable(m, file))
            return true;
    } while ((h = client_handle_next(h)) != any->handle);
    return false;
}

struct open_file *write_backs_find_mappable(const struct mount *m, uint64_t inode)
{
    if (m->mappable_count == 0 || !client_is_open(m->client, inode))
        return NULL;
    LIST_EACH_OF(struct open_file, file, &m->files, node)
        if (client_handle_inode(file->handle) == inode && is_mappable(m, file))
            return file;
    return NULL;
}

bool write_backs_size_is_unsafe(const struct mount *m, uint64_t inode)
{
    if (!write_backs_find_mappable(m, inode))
        return false;
    LIST_EACH_OF(const struct open_file, file, &m->files, node)
        if (file->has_appended && client_handle_inode(file->handle) == inode)
            return true;
    return false;
}

static void on_passed(void *arg)
{
    struct request *r = arg;
    r->m->slot_waits -= r->is_direct;
    r->after_flush(r);
}

/* The second step of a flush. A waiting direct call may hold a slot, and a barrier needs a free
 * one. So direct calls skip the barrier while half of the slots are held by such waits (L69). */
static void on_flushed(void *arg)
{
    struct request *r = arg;
    struct mount *m = r->m;
    if (m->ended || (r->is_direct && m->slot_waits >= m->slots / 2)) {
        r->after_flush(r);
        return;
    }
    m->slot_waits += r->is_direct;
    write_backs_await(r, r->inode, on_passed);
}

void write_backs_flush(struct request *r, struct deleg_range range, loop_fn *then)
{
    struct mount *m = r->m;
    r->after_flush = then;
    if (!write_backs_may_come(m, r->file))
        then(r);
    else if (client_may_be_cached(m->client, r->inode, range.from, range.end))
        request_invalidate(r, range, on_flushed);
    else
        on_flushed(r);
}

void write_backs_flush_direct(struct request *r, loop_fn *then)
{
    struct deleg_range range = {r->offset, r->offset + r->size};
    if (r->m->kernel.maps_direct_files || !r->file->is_direct)
        then(r);
    else
        write_backs_flush(r, range, then);
}
