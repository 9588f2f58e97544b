/* Proposes commands to Raft, and keeps the results of applied entries for their proposers.
 *
 * The leader stamps each command with its wall clock, so that all metaservers apply the same time.
 *
 * Raft tells a proposer only the log index of its entry. So meta_apply records the result of each
 * entry here, and the proposer's callback looks it up by that index. Keeping one batch is enough,
 * because the driver calls all callbacks of a batch before it applies the next. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/node/metaserver.h"

/* The results of the batch that was applied last. items[i] belongs to the log index first + i. */
struct meta_results {
    struct {
        int status;
        uint16_t reply_code;
        bool is_set, is_repeated;
        size_t at, size; /* of the reply, in `bodies` */
        uint64_t cost_us;
    } items[META_APPLY_MAX];
    uint64_t first;
    unsigned count; /* no item from this position on is set */
    struct bytes bodies;
};

struct meta_results *meta_results_create(void)
{
    return xcalloc(1, sizeof(struct meta_results));
}

void meta_results_destroy(struct meta_results *r)
{
    if (r)
        bytes_release(&r->bodies);
    free(r);
}

void meta_begin_results(struct metaserver *m, uint64_t first)
{
    struct meta_results *r = m->results;
    for (unsigned i = 0; i < r->count; i++)
        r->items[i].is_set = false;
    r->count = 0;
    r->first = first;
    bytes_clear(&r->bodies);
}

void meta_note_result(struct metaserver *m, uint64_t index, const struct fs_result *result,
                      uint64_t cost_us)
{
    struct meta_results *r = m->results;
    CHECK(index >= r->first && index - r->first < META_APPLY_MAX);
    if (index - r->first >= r->count)
        r->count = (unsigned)(index - r->first) + 1;
    r->items[index - r->first].is_set = true;
    r->items[index - r->first].cost_us = cost_us;
    r->items[index - r->first].is_repeated = result->repeated;
    r->items[index - r->first].status = result->status;
    r->items[index - r->first].reply_code = result->code;
    r->items[index - r->first].at = r->bodies.size;
    r->items[index - r->first].size = result->body.size;
    bytes_append(&r->bodies, result->body.data, result->body.size);
}

int meta_find_result(const struct metaserver *m, uint64_t index, uint16_t *ret_code,
                     struct slice *ret_body)
{
    const struct meta_results *r = m->results;
    if (index < r->first || index - r->first >= META_APPLY_MAX ||
        !r->items[index - r->first].is_set)
        return -ERR_CLOSED;
    *ret_code = r->items[index - r->first].reply_code;
    *ret_body =
        slice_of(r->bodies.data + r->items[index - r->first].at, r->items[index - r->first].size);
    return r->items[index - r->first].status;
}

bool meta_is_repeated(const struct metaserver *m, uint64_t index)
{
    return m->results->items[index - m->results->first].is_repeated;
}

uint64_t meta_cost_us(const struct metaserver *m, uint64_t index)
{
    const struct meta_results *r = m->results;
    return index - r->first < r->count ? r->items[index - r->first].cost_us : 0;
}

/* The cluster time, made strictly increasing. Only if that time has gone back by more than
 * WALL_STEP_NS does the result follow it. */
int64_t meta_time_ns(struct metaserver *m)
{
    int64_t ns = wall_cluster_ns();
    if (ns <= m->last_time_ns && m->last_time_ns - ns <= WALL_STEP_NS)
        ns = m->last_time_ns + 1;
    m->last_time_ns = ns;
    return ns;
}

void meta_propose(struct metaserver *m, struct fs_command command, raft_proposal_fn *done,
                  void *arg)
{
    struct bytes payload = {0};
    command.time_ns = meta_time_ns(m);
    fs_command_encode(&command, &payload);
    struct buf *block = buf_create(payload.size);
    memcpy(block->data, payload.data, payload.size);
    struct slice slice = slice_of(block->data, payload.size);
    bytes_release(&payload);
    raft_driver_propose(m->driver, block, slice, done, arg);
}
