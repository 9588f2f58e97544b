/* Serves `cairn fsck`: a worker checks all invariants on a read snapshot, while the leader goes on.
 * Only one check runs at a time. Each keeps old pages of the database from being reused, and takes
 * the memory for one range of inodes.
 *
 * The steps are fsck_on_request, on_read_ready (Raft has confirmed the leadership), `run` on the
 * worker, and `done`. The snapshot is a *walk*, during which the database grows with each
 * change. fsck_tick cancels the check if that growth takes too much of the free space
 * (`is_too_costly`). */
#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/memory.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"
#include "metaserver/fs/check/fs_check.h"
#include "metaserver/node/fsck.h"
#include "metaserver/node/metaserver.h"

enum { FINDINGS_MAX = 1000 };

struct fsck {
    struct metaserver *m;
    struct work_pool *pool; /* made for the first check: its thread rarely has work */
    struct work work;
    struct rpc_request *request; /* NULL = none under way */
    atomic_bool is_cancelled;
    atomic_bool is_too_costly;
    struct meta_walk walk;
    unsigned findings_max;
    struct bytes texts; /* a list of records, encoded */
    uint32_t text_count;
    struct fs_check_counts counts;
    uint64_t begun_ms;
};

static void on_finding(void *arg, const char *text)
{
    struct fsck *f = arg;
    put_rec_fsck_finding(&f->texts, &(struct rec_fsck_finding){.text = slice_str(text)});
    f->text_count++;
}

static bool may_continue(void *arg)
{
    struct fsck *f = arg;
    return !atomic_load(&f->is_cancelled) && !atomic_load(&f->is_too_costly);
}

static void run(struct work *work)
{
    struct fsck *f = CONTAINER_OF(work, struct fsck, work);
    struct fs_check_options options = {.inodes_at_once = fs_check_inodes_for(memory_limit_bytes()),
                                       .findings_max = f->findings_max,
                                       .finding = on_finding,
                                       .go_on = may_continue,
                                       .arg = f};
    work->status = fs_check_view(f->walk.view, &options, &f->counts);
}

static void reply(struct fsck *f)
{
    const struct fs_check_counts *c = &f->counts;
    struct msg_fsck_r r = {.cluster = f->m->cluster,
                           .node = (uint32_t)f->m->options.id,
                           .index = c->index,
                           .directories = c->directories,
                           .files = c->files,
                           .links = c->links,
                           .others = c->others,
                           .names = c->names,
                           .chunks = c->chunks,
                           .file_bytes = c->file_bytes,
                           .garbage = c->garbage,
                           .orphans = c->orphans,
                           .shared_chunks = c->shared_chunks,
                           .saved_rows = c->saved_rows,
                           .trash_names = c->trash_names,
                           .sessions = c->sessions,
                           .targets = (uint32_t)c->targets,
                           .shards = (uint32_t)c->shards,
                           .ms = (uint32_t)(loop_now_ms() - f->begun_ms),
                           .is_broken_off = c->is_broken_off,
                           .findings = {.count = f->text_count, .raw = bytes_slice(&f->texts)}};
    rpc_answer(f->request, MESSAGE_OF(fsck_r, &r));
    if (c->findings)
        /* The first text follows its length: a little-endian u16, which is below 256. */
        log_error("fsck.findings", "count=%u first=\"%.*s\"", c->findings,
                  f->texts.size > 2 ? (int)f->texts.data[0] : 0, (const char *)f->texts.data + 2);
    else
        log_info("fsck.clean", "index=%llu names=%llu ms=%u", (unsigned long long)c->index,
                 (unsigned long long)c->names, r.ms);
}

static void finish(struct fsck *f, int status, const char *why)
{
    meta_walk_end(f->m, &f->walk);
    atomic_store(&f->is_too_costly, false);
    if (status == 0)
        reply(f);
    else
        rpc_reply_error(f->request, status, why, NULL);
    f->request = NULL;
    bytes_release(&f->texts);
    f->text_count = 0;
}

static void done(struct work *work)
{
    struct fsck *f = CONTAINER_OF(work, struct fsck, work);
    if (atomic_load(&f->is_cancelled))
        finish(f, -ERR_CANCELLED, "this metaserver is stopping or loading a checkpoint; try again");
    else if (work->status == -ERR_CANCELLED)
        finish(
            f, -ERR_NO_SPACE,
            "changes made during the check have used a quarter of the free space on the leader's "
            "disk; free some space there, or run the check when the cluster is less busy");
    else
        finish(f, work->status, "cannot read the database");
}

static void on_read_ready(void *arg, int status)
{
    struct fsck *f = arg;
    if (status == 0 && !f->pool)
        f->pool = work_pool_try_create(f->m->loop, 1, 2);
    if (status == 0 && !f->pool) {
        finish(f, -ERR_LIMIT, "the leader cannot start a thread; raise its limit of tasks");
        return;
    }
    if (status == 0)
        status = meta_walk_begin(f->m, &f->walk);
    if (status != 0) {
        finish(f, status, NULL);
        return;
    }
    f->begun_ms = loop_now_ms();
    CHECK(work_submit(f->pool, &f->work) == 0);
}

struct fsck *fsck_create(struct metaserver *m)
{
    struct fsck *f = xcalloc(1, sizeof *f);
    f->m = m;
    f->work = (struct work){.run = run, .done = done};
    return f;
}

void fsck_tick(struct fsck *f)
{
    if (meta_walk_is_too_costly(f->m, &f->walk))
        atomic_store(&f->is_too_costly, true);
}

void fsck_cancel(struct fsck *f)
{
    if (!f || !f->pool)
        return;
    atomic_store(&f->is_cancelled, true);
    work_pool_destroy(f->pool);
    f->pool = NULL;
    atomic_store(&f->is_cancelled, false);
}

void fsck_destroy(struct fsck *f)
{
    fsck_cancel(f);
    free(f);
}

void fsck_on_request(struct metaserver *m, struct rpc_request *take_request)
{
    struct fsck *f = m->fsck;
    struct msg_fsck ask;
    int status = decode_fsck(take_request->body, &ask);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    if (f->request) {
        rpc_reply_error(take_request, -ERR_BUSY, "another check is running; wait until it finishes",
                        NULL);
        return;
    }
    f->request = take_request;
    f->findings_max = ask.findings_max < FINDINGS_MAX ? ask.findings_max : FINDINGS_MAX;
    raft_driver_read(m->driver, on_read_ready, f);
}
