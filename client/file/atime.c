/* atime, by the relatime rule: a read updates it if it is not newer than the last change, or is a
 * day old. This client shows it at once. The leader gets the times of many files about once a
 * second, and no call waits for that. The next read repeats a lost update.
 *
 * `reads->times` maps each inode to the atime that the leader does not have yet, which is stored in
 * place of a pointer. `reads->told` has the times in the one request that may be in flight. */
#include <stdlib.h>
#include <sys/stat.h>

#include "client/core/meta_op.h"

#include "client/core/clock.h"
#include "client/file/file.h"

#include "common/base/banned.h"

enum {
    TELL_MS = 1000,
    FILES_MAX = 65536, /* whose times wait to be sent; reads of further files are not noted */
};

#define DAY_NS ((int64_t)86400 * 1000000000)

static void *pack(int64_t ns)
{
    return (void *)(uintptr_t)(uint64_t)ns;
}

static int64_t unpack(const void *value)
{
    return (int64_t)(uintptr_t)value;
}

/* ---- telling ---- */

/* The request has ended. Its times move to the attribute cache, and leave the map unless a later
 * read has changed them. */
static void forget_told(struct client_reads *reads, struct client *c)
{
    for (unsigned i = 0; i < reads->told_count; i++) {
        const struct rec_read_time *r = &reads->told[i];
        if (unpack(map_get(&reads->times, r->inode)) == r->atime_ns)
            (void)map_remove(&reads->times, r->inode);
        attr_cache_read(&c->cache, r->inode, r->atime_ns);
    }
    reads->told_count = 0;
}

static void finish_tell(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client *c = op->c;
    (void)status, (void)reply;
    forget_told(&c->reads, c);
    if (c->reads.times.count != 0 && !c->closing)
        loop_timer_start_ms(&c->reads.timer, c->reads.times.count < READ_TIMES_MAX ? TELL_MS : 0);
}

/* Sends the waiting times now, unless a request is in flight. */
void read_times_tell(struct client *c)
{
    struct client_reads *reads = &c->reads;
    size_t cursor = 0;
    if (reads->told_count != 0 || reads->times.count == 0)
        return;
    loop_timer_stop(&reads->timer);
    for (struct map_entry *e;
         reads->told_count < READ_TIMES_MAX && (e = map_next(&reads->times, &cursor)) != NULL;)
        reads->told[reads->told_count++] =
            (struct rec_read_time){.inode = e->key, .atime_ns = unpack(e->value)};
    struct meta_op *op = meta_op_new(c, finish_tell, NULL);
    encode_meta_read_times(
        &op->call.body,
        &(struct msg_meta_read_times){.files = {.count = reads->told_count, .items = reads->told}});
    meta_op_start(op, META_PLAIN, MSG_meta_read_times);
}

static void on_timer(void *arg)
{
    read_times_tell(arg);
}

void read_times_init(struct client *c)
{
    map_init(&c->reads.times, prng_next(&c->prng));
    loop_timer_init(&c->reads.timer, c->loop, on_timer, c);
}

void read_times_release(struct client *c)
{
    loop_timer_stop(&c->reads.timer);
    map_release(&c->reads.times);
}

/* ---- noting ---- */

/* Applies an atime that the leader does not have yet. */
void read_times_overlay(const struct client *c, struct wire_attr *attr)
{
    int64_t atime_ns =
        c->reads.times.count != 0 ? unpack(map_get(&c->reads.times, attr->inode)) : 0;
    if (atime_ns > attr->atime_ns && atime_ns > attr->ctime_ns)
        attr->atime_ns = atime_ns;
}

void client_note_read(struct client *c, uint64_t inode)
{
    const struct client_file *f = file_find(c, inode);
    const struct wire_attr *last = attr_cache_last(&c->cache, inode);
    /* Uncommitted writes may get an mtime after this read, so relatime cannot decide yet. But a
     * close that has returned before its commit (`is_promised`) has fixed the mtime. */
    bool is_changing = f && f->dirty && !f->is_promised && !mark_is_idle(f);
    if (!last || !S_ISREG(last->mode) || is_changing || inode_is_snapped(inode) ||
        c->reads.times.count >= FILES_MAX)
        return;
    struct wire_attr attr = *last;
    file_overlay(c, &attr);
    int64_t now_ns = client_time_ns(c);
    if (attr.atime_ns > attr.mtime_ns && attr.atime_ns > attr.ctime_ns &&
        now_ns - attr.atime_ns < DAY_NS)
        return;
    if (now_ns <= attr.ctime_ns)
        now_ns = attr.ctime_ns + 1; /* the leader ignores an atime from before the last change */
    (void)map_put(&c->reads.times, inode, pack(now_ns));
    if (c->reads.told_count == 0 && !loop_timer_is_running(&c->reads.timer))
        loop_timer_start_ms(&c->reads.timer, TELL_MS);
}
