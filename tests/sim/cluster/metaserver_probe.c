/* In the image of the metaserver: shows each applied entry to watch.c, and asserts the leader's
 * invariants at each tick. It shows each rewrite to rewrites.c, and gives a drill's log its small
 * segments. */
#include "common/base/check.h"
#include "common/wire/keeps.h"
#include "metaserver/chunkservers/chunkservers.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/fs.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/fs/state.h"
#include "metaserver/jobs/layout_job.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/store/log_store.h"
#include "tests/sim/cluster/previous_release.h"
#include "tests/sim/cluster/probe.h"

typeof(fs_apply) __real_fs_apply, __wrap_fs_apply;
typeof(changes_propose) __real_changes_propose, __wrap_changes_propose;
typeof(chunkservers_tick) __real_chunkservers_tick, __wrap_chunkservers_tick;
typeof(log_store_options_defaults) __real_log_store_options_defaults,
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

static void count_rows(struct fs_view *v)
{
    struct slice key, value;
    for (uint8_t table = 1; table < 128; table++) {
        uint64_t count = 0;
        struct row_key first = key_of_slice(slice_of(&table, 1));
        for (int status = row_seek(v, first, 1, &key, &value); status == 0;
             status = row_next(v, first, 1, &key, &value))
            count++;
        probe_rows(table, count);
    }
}

static void set_counters(struct fs_state *s, const struct probe_counters *c)
{
    s->inode_next = c->inode;
    s->session_next = c->session;
    s->garbage_next = c->garbage;
    s->trash.last_row = c->trash_row;
    s->history.prefixes = c->prefix;
}

/* D33: the clean index passes no tail that still waits. One that is lost waits only for its cut. */
static void check_tails(struct metaserver *m)
{
    static uint64_t checked;
    if (checked == m->unflushed.clean_index)
        return;
    checked = m->unflushed.clean_index;
    struct fs_unflushed y;
    for (struct rec_unflushed_ref at = {0}; fs_next_unflushed(meta_view(m), &at, &y) == 0;
         at = y.ref) {
        const struct shard *s = shard_table_shard(fs_shard_table(m->fs), y.layout, y.shard);
        CHECK(y.ref.index > checked || !s || unflushed_is_lost(&y, s));
    }
}

static void log_write_lists(struct metaserver *m)
{
    for (struct fs_session row = {.id = 0}; fs_next_session(meta_view(m), row.id, &row) == 0;)
        if (row.keeps == KEEPS_HARD)
            __real_changes_propose(m, MESSAGE(session_writes, .session = row.id, .is_listed = 1),
                                   NULL, NULL);
}

void __wrap_chunkservers_tick(struct metaserver *m)
{
    if (probe_wants_write_lists())
        log_write_lists(m);
    if (probe_wants_rows())
        count_rows(meta_view(m));
    probe_leader_tick(meta_applied(m), &(struct chunk_lookup){m, is_live, cold_of});
    probe_clean_index(m->unflushed.clean_index);
    sessions_assert(m);
    layout_job_assert(m);
    __real_chunkservers_tick(m);
    check_tails(m);
}

int __wrap_fs_apply(struct fs *fs, uint64_t index, uint64_t term, struct slice envelope,
                    struct fs_result *ret)
{
    struct fs_command command;
    int status = __real_fs_apply(fs, index, term, envelope, ret);
    if (status != 0 || fs_command_decode(envelope, &command) != 0)
        return status;
    if (command.code == MSG_cluster_init && ret->status == 0 && probe_first_counters())
        set_counters(&fs->state, probe_first_counters());
    probe_applied(index, term, &command, ret, fs_shard_table(fs));
    return status;
}

/* ---- rewrites ---- */

/* `layout` is that of the chunk's replicas, if it has any. */
static struct rewrite rewrite_of(struct metaserver *m, const struct chunk_id *id, uint8_t layout)
{
    struct rec_copy_task source = {.layout = layout};
    fs_find_source(meta_view(m), id, &source);
    return (struct rewrite){
        .table = fs_shard_table(m->fs),
        .from = source.id,
        .from_layout = source.cold.layout != 0 ? source.cold.layout : source.layout,
        .offset = source.base,
        .length = source.packed_length != 0 ? source.packed_length : CHUNK_SIZE};
}

static void see_bundle(struct metaserver *m, const struct msg_bundle_commit *c)
{
    struct bundle made, old;
    struct rec_member member;
    bool is_there =
        fs_next_bundle(meta_view(m), c->bundle, &made) == 0 && made.id.inode == c->bundle;
    if (!is_there)
        return;
    uint8_t replicas = made.layout != 0 ? made.layout : c->cold.warm_layout;
    for (struct slice at = c->members.raw; rec_member_next(&at, &member);) {
        struct sealed now;
        if (member.is_left_out || !fs_sealed(meta_view(m), &member.id, &now) ||
            now.packed.bundle != member.bundle) /* the commit leaves these out */
            continue;
        struct rewrite r = rewrite_of(m, &member.id, replicas);
        r.keeps_code = c->job == 0;
        r.to = made.id;
        r.to_layout = c->cold.layout != 0 ? c->cold.layout : made.layout;
        probe_rewrite(&r);
        if (c->job == 0 && member.inode == 0 && !chunk_id_is_single(&made.id) &&
            fs_bundle(meta_view(m), &r.from, &old))
            probe_compaction(old.id.inode, old.live_blocks, old.blocks - old.live_blocks);
    }
}

/* A job of a layout leaves the chunks that are cold. */
static void see_copies(struct metaserver *m, uint64_t inode, const struct job *job)
{
    struct wire_attr attr;
    struct chunk_id id;
    struct sealed s;
    bool is_of_layout = job->of_copies.goal == GOAL_LAYOUT;
    if (fs_get_attr(meta_view(m), inode, &attr) != 0)
        return;
    for (uint32_t index = 0; fs_next_chunk(meta_view(m), inode, index, &id) == 0;
         index = id.index + 1) {
        if (is_of_layout && fs_stored(meta_view(m), &id, &s) && s.cold.layout != 0 &&
            (s.packed.bundle == 0 || packed_is_single(&s.packed)))
            continue;
        struct rewrite r = rewrite_of(m, &id, attr.layout);
        r.keeps_code = is_of_layout && attr.size < COLD_BYTES_MIN;
        r.to = (struct chunk_id){inode, id.index, 0};
        r.to_layout = layout_request_apply(job->of_copies.request, attr.layout);
        probe_rewrite(&r);
    }
}

void __wrap_changes_propose(struct metaserver *m, struct wire_message message,
                            meta_command_fn *done, void *arg)
{
    const struct msg_layout_job_end *move = message.fields;
    const struct msg_bundle_seal *seal = message.fields;
    if (message.code == MSG_session_writes && probe_keeps_write_lists()) {
        done(m, arg, -ERR_BUSY);
        return;
    }
    if (message.code == MSG_bundle_commit)
        see_bundle(m, message.fields);
    else if (message.code == MSG_layout_job_end && fs_job(m->fs, move->job))
        see_copies(m, move->inode, fs_job(m->fs, move->job));
    else if (message.code == MSG_bundle_seal && !seal->is_single)
        probe_sealing(seal->inode, space_is_tight(m, 0));
    __real_changes_propose(m, message, done, arg);
}
