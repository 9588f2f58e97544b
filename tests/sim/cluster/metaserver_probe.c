/* In the image of the metaserver: shows each applied entry to watch.c, and asserts the leader's
 * invariants at each tick. It also gives a drill's log its small segments. */
#include "metaserver/chunkservers/chunkservers.h"
#include "metaserver/fs/bundles/bundles.h"
#include "metaserver/fs/fs.h"
#include "metaserver/jobs/layout_job.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/store/log_store.h"
#include "tests/sim/cluster/probe.h"

__typeof__(fs_apply) __real_fs_apply, __wrap_fs_apply;
__typeof__(chunkservers_tick) __real_chunkservers_tick, __wrap_chunkservers_tick;
__typeof__(log_store_options_defaults) __real_log_store_options_defaults,
    __wrap_log_store_options_defaults;

void __wrap_log_store_options_defaults(struct log_store_options *ret_options)
{
    __real_log_store_options_defaults(ret_options);
    if (probe_segment_bytes() != 0) {
        ret_options->segment_size_bytes = probe_segment_bytes();
        ret_options->ballast_size_bytes = LOG_BLOCK_SIZE;
    }
}

static bool is_live(void *m, const struct chunk_id *id)
{
    struct sealed s;
    struct bundle b;
    if (fs_bundle(meta_view(m), id, &b))
        return b.members > 0;
    return fs_find_chunk(meta_view(m), id) == 0 &&
           !(fs_sealed(meta_view(m), id, &s) && s.packed.bundle != 0);
}

static struct cold cold_of(void *m, const struct chunk_id *id)
{
    return fs_chunk_cold(meta_view(m), id);
}

void __wrap_chunkservers_tick(struct metaserver *m)
{
    probe_leader_tick(meta_applied(m), &(struct chunk_lookup){m, is_live, cold_of});
    probe_clean_index(m->unflushed.clean_index);
    sessions_assert(m);
    layout_job_assert(m);
    __real_chunkservers_tick(m);
}

int __wrap_fs_apply(struct fs *fs, uint64_t index, uint64_t term, struct slice envelope,
                    struct fs_result *ret)
{
    struct fs_command command;
    int status = __real_fs_apply(fs, index, term, envelope, ret);
    if (status == 0 && fs_command_decode(envelope, &command) == 0)
        probe_applied(index, term, &command, ret, fs_shard_table(fs));
    return status;
}
