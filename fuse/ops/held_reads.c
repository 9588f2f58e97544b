/* Replies to reads that wait for a *push* of the size, which the notifier makes. The first such
 * read of a file starts the push. Later reads of that file are held behind it, and all get their
 * replies when the push ends. */
#include "fuse/ops/held_reads.h"

#include <stdlib.h>
#include <string.h>

#include "client/api/page_cache.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct held_read {
    struct list node; /* mount.held_reads */
    struct request *r;
    uint64_t pushed_size; /* in the first one of a file, which has started the push */
    size_t size;
    char data[];
};

static bool holds_file(const struct mount *m, uint64_t inode)
{
    LIST_EACH_OF(const struct held_read, h, &m->held_reads, node)
        if (h->r->inode == inode)
            return true;
    return false;
}

static void answer(struct held_read *take_read, int status)
{
    fuse_req_t req = request_end(take_read->r);
    if (req && status != 0)
        respond_error(req, err_errno(status));
    else if (req)
        respond_data(req, take_read->data, take_read->size);
    list_remove(&take_read->node);
    free(take_read);
}

static void on_pushed(void *arg, uint64_t inode, int status)
{
    const struct held_read *first = arg;
    struct mount *m = first->r->m;
    m->sizes_under_way--;
    if (status == 0 && !m->ended)
        client_size_told(m->client, inode, first->pushed_size);
    LIST_EACH_OF(struct held_read, h, &m->held_reads, node)
        if (h->r->inode == inode)
            answer(h, status);
}

bool held_reads_take(struct request *r, const struct slice *pieces, unsigned count, size_t size)
{
    struct mount *m = r->m;
    uint64_t pushed_size = 0;
    if (!holds_file(m, r->inode) && !client_size_precedes_pages(m->client, r->inode, &pushed_size))
        return false;
    /* A pushed_size of 0 means that this read starts no push. */
    pushed_size = request_shown_size(m, r->inode, pushed_size);
    if (pushed_size == 0 && !holds_file(m, r->inode))
        return false;
    struct held_read *h = xmalloc(sizeof *h + size);
    *h = (struct held_read){.r = r, .pushed_size = pushed_size};
    for (unsigned i = 0; i < count; h->size += pieces[i++].size)
        memcpy(h->data + h->size, pieces[i].data, pieces[i].size);
    list_append(&m->held_reads, &h->node);
    if (pushed_size != 0) {
        m->sizes_under_way++;
        invalidate_size_at_once(m->invalidations, r->inode, pushed_size,
                                (struct invalidate_wait){.done = on_pushed, .arg = h});
    }
    return true;
}
