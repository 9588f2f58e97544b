/* In the image of the chunkserver: counts the events that it does not log, and asserts each
 * target's invariants at each tick. */
#include "chunkserver/target/private.h"
#include "common/base/check.h"
#include "tests/sim/cluster/probe.h"

typeof(rpc_reply_error) __real_rpc_reply_error, __wrap_rpc_reply_error;
typeof(survey_read_stray) __real_survey_read_stray, __wrap_survey_read_stray;
typeof(pending_reply) __real_pending_reply, __wrap_pending_reply;
typeof(heartbeat_tick) __real_heartbeat_tick, __wrap_heartbeat_tick;
typeof(chain_options_defaults) __real_chain_options_defaults, __wrap_chain_options_defaults;
typeof(store_open) __real_store_open, __wrap_store_open;

int __wrap_store_open(const char *path, const struct store_options *options,
                      struct store **ret_store, struct store_info *ret_info, struct err_text *why)
{
    struct store_options own = *options;
    if (probe_cached_chunks() != 0)
        own.open_chunks_max = probe_cached_chunks();
    return __real_store_open(path, &own, ret_store, ret_info, why);
}

void __wrap_chain_options_defaults(struct chain_options *ret_options)
{
    __real_chain_options_defaults(ret_options);
    if (probe_cached_chunks() != 0)
        ret_options->chunks_max = probe_cached_chunks();
}

void __wrap_heartbeat_tick(struct disk_target *dt)
{
    enum { CORE_EVERY = 17 }; /* it reads all shards; a prime, so that each target has its turn */
    static unsigned ticks;
    disk_target_assert(dt);
    const char *broken =
        ++ticks % CORE_EVERY == 0 && dt->driver.chain ? chain_check(dt->driver.chain) : NULL;
    if (broken)
        log_error("chain.broken", "%s", broken);
    CHECK(!broken);
    __real_heartbeat_tick(dt);
}

void __wrap_rpc_reply_error(struct rpc_request *take_request, int status, const char *detail,
                            const char *leader_hint)
{
    if (take_request->code == MSG_chunk_cow)
        probe_count(EVENT_cow_failed);
    __real_rpc_reply_error(take_request, status, detail, leader_hint);
}

void __wrap_survey_read_stray(struct pending *take_pending, const struct msg_repair_read *m)
{
    probe_count(EVENT_stray_read_for_repair);
    __real_survey_read_stray(take_pending, m);
}

void __wrap_pending_reply(struct pending *take_pending, int status, struct chunk_version version,
                          const struct store_action *result)
{
    const struct rpc_request *q = take_pending->rpc;
    struct msg_chunk_write m;
    if (status == -ERR_NO_SPACE && q && q->code == MSG_chunk_write &&
        decode_chunk_write(q->body, &m) == 0 && !chunk_id_is_servers(&m.id))
        probe_write_refused(export_of(m.id.inode), take_pending->over_limit != 0);
    __real_pending_reply(take_pending, status, version, result);
}
