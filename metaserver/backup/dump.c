/* Serves dumps of the namespace.
 *
 * A tool reads a dump piece by piece. Its first request has the id 0, and opens a read-only view of
 * the database, which the leader keeps under a random id. Each further request names that id, and
 * the position after which to continue. So all pieces show the same moment, and a request may be
 * repeated.
 *
 * An open view keeps old pages of the database from being reused. So at most DUMPS_MAX are open,
 * and one that is idle or has become too costly is closed. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "metaserver/backup/backup.h"
#include "metaserver/fs/restore/dump.h"
#include "metaserver/node/metaserver.h"

enum { DUMPS_MAX = 4, DUMP_IDLE_MS = 30000 };

struct dumper {
    struct metaserver *m;
    struct {
        uint64_t id; /* 0 = not in use */
        uint64_t used_ms;
        bool has_ended; /* it stays for a repeat of its last request, while there is room */
        struct meta_walk walk;
        struct fs_dump_head head;
    } dumps[DUMPS_MAX];
    struct fs_dump_rows rows;
    struct bytes last;
};

struct dumper *dumper_create(struct metaserver *m)
{
    struct dumper *d = xcalloc(1, sizeof *d);
    d->m = m;
    return d;
}

static void close_one(struct dumper *d, unsigned i)
{
    meta_walk_end(d->m, &d->dumps[i].walk);
    d->dumps[i].id = 0;
}

void dumper_close_all(struct dumper *d)
{
    for (unsigned i = 0; d && i < DUMPS_MAX; i++)
        close_one(d, i);
}

void dumper_destroy(struct dumper *d)
{
    if (!d)
        return;
    dumper_close_all(d);
    fs_dump_rows_release(&d->rows);
    bytes_release(&d->last);
    free(d);
}

void dumper_tick(struct metaserver *m)
{
    struct dumper *d = m->dumper;
    for (unsigned i = 0; i < DUMPS_MAX; i++)
        if (d->dumps[i].id && (loop_now_ms() - d->dumps[i].used_ms > DUMP_IDLE_MS ||
                               meta_walk_is_too_costly(m, &d->dumps[i].walk)))
            close_one(d, i);
}

/* ---- a piece ---- */

static void reply_piece(struct metaserver *m, unsigned i, struct slice after,
                        struct rpc_request *take_request)
{
    struct dumper *d = m->dumper;
    const struct fs_dump_head *h = &d->dumps[i].head;
    struct fs_dump_rows *rows = &d->rows;
    bool end = false;
    struct msg_meta_dump ask;
    rows->with_trash = decode_meta_dump(take_request->body, &ask) == 0 && ask.with_trash;
    fs_dump_rows_clear(rows);
    int status = fs_dump_next(d->dumps[i].walk.view, after, rows, &d->last, &end);
    if (status != 0) {
        rpc_reply_error(take_request, status, "cannot read the metadata database; try: cairn fsck",
                        NULL);
        return;
    }
    struct msg_meta_dump_r r = {
        .dump = d->dumps[i].id,
        .cluster = h->cluster,
        .index = h->index,
        .term = h->term,
        .copies = h->copies,
        .inode_next = h->inode_next,
        .last = bytes_slice(&d->last),
        .end = end,
        .names = {.count = rows->name_count, .raw = bytes_slice(&rows->names)},
        .chunks = {.count = rows->chunk_count, .raw = bytes_slice(&rows->chunks)},
        .links = {.count = rows->link_count, .raw = bytes_slice(&rows->links)},
        .inodes = {.count = rows->inode_count, .raw = bytes_slice(&rows->inodes)},
        .xattrs = {.count = rows->xattr_count, .raw = bytes_slice(&rows->xattrs)},
    };
    rpc_answer(take_request, MESSAGE_OF(meta_dump_r, &r));
    d->dumps[i].used_ms = loop_now_ms();
    d->dumps[i].has_ended = end;
}

struct waiting_dump {
    struct metaserver *m;
    struct rpc_request *request;
};

static int open_one(struct metaserver *m, unsigned i)
{
    struct dumper *d = m->dumper;
    int status = meta_walk_begin(m, &d->dumps[i].walk);
    if (status == 0)
        status = fs_dump_get_head(d->dumps[i].walk.view, &d->dumps[i].head);
    if (status != 0) {
        close_one(d, i);
        return status;
    }
    d->dumps[i].id = random_u64() | 1;
    return 0;
}

/* Opens a dump in a free place, or else in that of the ended dump that was used longest ago. */
static void begin_dump(struct metaserver *m, struct rpc_request *take_request)
{
    struct dumper *d = m->dumper;
    unsigned i = DUMPS_MAX;
    for (unsigned k = 0; k < DUMPS_MAX && (i == DUMPS_MAX || d->dumps[i].id); k++)
        if (!d->dumps[k].id || (d->dumps[k].has_ended &&
                                (i == DUMPS_MAX || d->dumps[k].used_ms < d->dumps[i].used_ms)))
            i = k;
    if (i == DUMPS_MAX) {
        rpc_reply_error(take_request, -ERR_BUSY,
                        "too many dumps are running; wait until one finishes", NULL);
        return;
    }
    close_one(d, i);
    int status = open_one(m, i);
    if (status != 0)
        rpc_reply_error(take_request, status, NULL, NULL);
    else
        reply_piece(m, i, slice_of("", 0), take_request);
}

static void on_read_ready(void *arg, int status)
{
    struct waiting_dump *w = arg;
    if (status == 0)
        begin_dump(w->m, w->request);
    else
        meta_refuse(w->m, w->request);
    free(w);
}

void dumper_on_dump(struct metaserver *m, struct rpc_request *take_request)
{
    struct dumper *d = m->dumper;
    struct msg_meta_dump ask;
    int status = decode_meta_dump(take_request->body, &ask);
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    if (ask.dump == 0) { /* a new dump: confirm the leadership, or it could be stale */
        struct waiting_dump *w = malloc(sizeof *w);
        CHECK(w != NULL);
        *w = (struct waiting_dump){m, take_request};
        raft_driver_read(m->driver, on_read_ready, w);
        return;
    }
    for (unsigned i = 0; i < DUMPS_MAX; i++)
        if (d->dumps[i].id == ask.dump) {
            reply_piece(m, i, ask.after, take_request);
            return;
        }
    rpc_reply_error(take_request, -ERR_STALE_HANDLE,
                    "the dump was aborted because the leader changed, the dump stalled, or the "
                    "leader is low on disk space; start it again",
                    NULL);
}
