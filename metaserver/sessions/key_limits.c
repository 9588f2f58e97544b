/* The rate limits of each client key (key_limits.h). A key *earns* its allowance with time: a
 * block of inode numbers costs BLOCK_MS, and a large commit 1 ms for each CHUNKS_PER_MS chunks.
 * A key may run ahead of its earnings by a fixed burst. For example, an idle key gets about
 * BLOCKS_AT_ONCE blocks at once, and then one every 10 s.
 *
 * Only client keys are limited. A key that was slow to return a directory delegation also gets
 * no new one for BARRED_MS. */
#include "metaserver/sessions/key_limits.h"

#include "common/base/xalloc.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    BLOCKS_AT_ONCE = 4 * FS_CLIENT_SESSIONS_MAX,
    /* At this rate, one key needs half a year to use up the inode numbers below 2^53. */
    BLOCK_MS = 10000,
    /* A commit of up to this many chunks costs nothing: a batch of small files, or 16 GiB. */
    CHUNKS_FREE = MANY_MAX,
    CHUNKS_PER_MS = 8, /* a fiftieth of the leader's time. The largest commit takes 15 s to earn */
    CHUNKS_AHEAD_MS = 2000,
    BARRED_MS = 3600000,
};

struct key_limits {
    uint64_t blocks_earned_ms, chunks_earned_ms; /* see take */
    uint64_t barred_until_ms;
};

static struct key_limits *limits_of(struct metaserver *m, const struct uuid *owner)
{
    struct map *all = &m->sessions->key_limits;
    if (!map_get(all, number_of_key(owner)))
        (void)map_put(all, number_of_key(owner), xcalloc(1, sizeof(struct key_limits)));
    return map_get(all, number_of_key(owner));
}

/* The generic cell rate algorithm (ITU-T I.371). `*earned_ms` is when the key will have earned all
 * that it has had. It may be `ahead_ms` ahead of that before it takes more. */
static bool take(uint64_t *earned_ms, uint64_t cost_ms, uint64_t ahead_ms)
{
    uint64_t now_ms = loop_now_ms();
    if (*earned_ms > now_ms + ahead_ms)
        return false;
    *earned_ms = (*earned_ms > now_ms ? *earned_ms : now_ms) + cost_ms;
    return true;
}

int key_limits_take_chunks(struct metaserver *m, const struct rpc_request *request, uint32_t count)
{
    if (count <= CHUNKS_FREE || !request->remote->has_client_key)
        return 0;
    struct key_limits *k = limits_of(m, &request->remote->identity.client);
    return take(&k->chunks_earned_ms, count / CHUNKS_PER_MS, CHUNKS_AHEAD_MS) ? 0 : -ERR_BUSY;
}

static int take_block(struct metaserver *m, const struct rpc_request *request, uint64_t *ret_pinned,
                      struct err_text *why)
{
    (void)ret_pinned;
    if (!request->remote->has_client_key)
        return 0;
    struct key_limits *k = limits_of(m, &request->remote->identity.client);
    if (take(&k->blocks_earned_ms, BLOCK_MS, (uint64_t)BLOCKS_AT_ONCE * BLOCK_MS))
        return 0;
    return err_set(ERR_NOT_SUPPORTED, why,
                   "this client has reserved too many inode numbers lately");
}

void key_limits_on_numbers(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.check = take_block};
    changes_submit(m, take_request, &steps);
}

void key_limits_bar_delegations(struct metaserver *m, const struct uuid *owner)
{
    /* Only the id of a client key is a custom UUID. A server's key is never barred. */
    if (uuid_is_custom(owner))
        limits_of(m, owner)->barred_until_ms = loop_now_ms() + BARRED_MS;
}

bool key_limits_allow_delegation(const struct metaserver *m, const struct uuid *owner)
{
    const struct key_limits *k = map_get(&m->sessions->key_limits, number_of_key(owner));
    return !k || loop_now_ms() >= k->barred_until_ms;
}
