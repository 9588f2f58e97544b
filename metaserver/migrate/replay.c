/* Applies the log entries of earlier levels to a state that steps.c has converted.
 *
 * Clients and disks have acted on the results that these entries had. So where today's command has
 * another effect, the table `old_effects` restores the old one. The table leaves out what no later
 * entry, client or disk depends on, such as replies, times and statistics.
 *
 * The log also holds commands that were refused, and each must be refused again. A create would
 * otherwise take an inode number, and all later files would get the chunks of another.
 *
 * The state hash cannot confirm the result, because the rows have other forms. But some newer
 * limits refuse what an old level has accepted, and has_diverged notices that. */
#include "metaserver/migrate/replay.h"

#include "common/wire/mirror.h"
#include "metaserver/fs/chunks/unflushed.h"
#include "metaserver/migrate/migrate.h"

#include "common/base/banned.h"

constexpr uint64_t BATCH_ENTRIES = 256;     /* bounds the dirty pages of one transaction */
constexpr uint16_t MSG_sums_count = 0x04b0; /* its work is the step count_sums */

/* ---- old effects ---- */

/* Some writer may have raised the generation during a move to another layout. That did not cancel
 * the move, whose end has deleted the old replicas. */
static int replay_meta_setattr(struct op *o, const struct msg_meta_setattr *m)
{
    struct inode before, after;
    bool was_moving = inode_get(o->view, m->inode, &before) == 0 && before.moving_layout != 0;
    int status = op_meta_setattr(o, m);
    bool only_renews = (m->valid & (SETATTR_GENERATION | SETATTR_SIZE)) == SETATTR_GENERATION;
    if (status == 0 && was_moving && only_renews && inode_get(o->view, m->inode, &after) == 0) {
        after.moving_layout = before.moving_layout;
        inode_put(o->fs, &after);
    }
    return status;
}

/* A new quota has ended all credit, and not only that below its directory. */
static int replay_quota_change(struct op *o, const struct msg_quota_change *m)
{
    uint64_t epoch = o->result->quota_epoch;
    int status = op_quota_change(o, m);
    if (o->result->quota_epoch != epoch)
        credits_end_below(o, ROOT_INODE);
    return status;
}

/* The epochs were not raised above earlier losses, and later entries name them. */
static int replay_shards_form(struct op *o, const struct msg_shards_form *m)
{
    if (!layout_is_table(m->layout) || o->fs->state.layout == 0)
        return -ERR_INVALID;
    int status = shard_table_form(&o->fs->table, o->index, m->layout);
    if (status == 0)
        table_save(o);
    return status;
}

static int replay_meta_clone(struct op *o, const struct msg_meta_clone *m)
{
    return clone_of_any_code(o, m);
}

/* A clean stop has counted like an expired lease. */
static int replay_target_goodbye(struct op *o, const struct msg_target_goodbye *m)
{
    if (shard_table_offline(&o->fs->table, o->index, &m->target, &m->incarnation, 1))
        table_save(o);
    return 0;
}

static int replay_meta_cow(struct op *o, const struct msg_meta_cow *m)
{
    struct inode i;
    if (m->in_place && inode_get(o->view, m->inode, &i) == 0 && !cow_may_unfreeze(o, &i))
        return -ERR_NO_SPACE;
    return op_meta_cow(o, m);
}

static int replay_snapshot_take(struct op *o, const struct msg_snapshot_take *m)
{
    struct msg_snapshot_take take = *m;
    if (m->token == 0 && migration_is_received(o->view, m->dir))
        take.token = SNAPSHOT_RECEIVED;
    return op_snapshot_take(o, &take);
}

/* Each tree of a standby has needed a lane of its own. */
static int replay_mirror_export(struct op *o, const struct msg_mirror_export *m)
{
    return o->fs->state.history.lanes == UINT64_MAX ? -ERR_RANGE : op_mirror_export(o, m);
}

static int replay_cluster_init(struct op *o, const struct msg_cluster_init *m)
{
    struct msg_cluster_init init = *m;
    init.level = this_program.level_min;
    return op_cluster_init(o, &init);
}

/* OLD(command, level): below that level, replay_COMMAND applies it. */
#define OLD_EFFECTS(OLD)     \
    OLD(meta_setattr, 3)     \
    OLD(quota_change, 4)     \
    OLD(shards_form, 6)      \
    OLD(meta_clone, 6)       \
    OLD(target_goodbye, 8)   \
    OLD(meta_cow, 8)         \
    OLD(mirror_export, 8)    \
    OLD(snapshot_take, 8)    \
    OLD(cold_seal, 8)        \
    OLD(cold_commit, 8)      \
    OLD(cold_abort, 8)       \
    OLD(chunk_copy_begin, 8) \
    OLD(chunk_copy_end, 8)   \
    OLD(chunk_copy_abort, 8) \
    OLD(cluster_init, 1)

#define DECODE(name, level)                                \
    static int run_##name(struct op *o, struct slice body) \
    {                                                      \
        struct msg_##name m;                               \
        int status = decode_##name(body, &m);              \
        return status ? status : replay_##name(o, &m);     \
    }
OLD_EFFECTS(DECODE)

static const struct old_effect {
    uint16_t code, level;
    op_fn *run;
} old_effects[] = {
#define ROW(name, level) {MSG_##name, level, run_##name},
    OLD_EFFECTS(ROW)};

/* nullptr if today's command has the effect that it had then. */
static op_fn *old_effect_of(const struct migration *g, uint16_t code)
{
    for (size_t i = 0; i < sizeof old_effects / sizeof *old_effects; i++) {
        const struct old_effect *e = &old_effects[i];
        if (e->code == code && g->level < e->level)
            return e->run;
    }
    return nullptr;
}

/* ---- what all commands of a level have lacked ---- */

static int run_sweep(struct op *o, struct slice)
{
    return op_sweep(o, &(struct msg_sweep){});
}

static int run_forget_unflushed(struct op *o, struct slice)
{
    unflushed_forget_all(o);
    return 0;
}

static void run_beside(struct fs *fs, const struct fs_command *c, op_fn *run)
{
    struct fs_result ignored;
    fs_execute(fs, &(struct fs_command){.time_ns = c->time_ns}, run, &ignored);
}

/* Below level 3 an entry has done all its work, and never asked for a repeat to finish it. */
static void finish_work(struct fs *fs, const struct fs_command *c, op_fn *run,
                        struct fs_result *result)
{
    for (unsigned repeats = 0; fs->writer.failure == 0; repeats++) {
        bool was_cut_short = fs_has_leftovers(&fs->writer) || c->code == MSG_meta_many;
        while (fs->writer.failure == 0 && fs_has_leftovers(&fs->writer))
            run_beside(fs, c, run_sweep);
        if (result->status != -ERR_BUSY || !was_cut_short || repeats == MANY_MAX)
            return;
        fs_execute(fs, c, run, result);
    }
}

static void execute(const struct migration *g, const struct fs_command *c, struct fs_result *ret)
{
    struct fs *fs = g->fs;
    op_fn *run = old_effect_of(g, c->code);
    if (g->level < 2) /* there was no trash, so the chunks of a removed file are gone */
        fs->config.values[CONFIG_trash_keep] = (struct config_value){0, "0"};
    fs->state.has_no_exemptions = g->level < 8;
    fs_execute(fs, c, run, ret);
    if (g->level < 3)
        finish_work(fs, c, run, ret);
    fs->state.has_no_exemptions = false;
    if (g->client_level < 4) /* no fsync would clear a tail, so a power cut could cut synced data */
        run_beside(fs, c, run_forget_unflushed);
    if (g->level < 4)
        fs->state.history.is_guarded = 0;
    if (g->level < 2)
        fs->config.values[CONFIG_trash_keep] = (struct config_value){};
}

/* ---- one entry ---- */

static bool is_issued(void *state, uint64_t *inode)
{
    return inode_is_snapped(*inode) || inode_was_given(state, *inode);
}

/* True if the result shows that the old cluster has accepted a change that was refused here. A
 * mount had acknowledged the changes of a batch. And a client knows only inodes that were made: if
 * one is missing, all later ones would have the number, and the chunks, of another file. */
static bool has_diverged(struct fs *fs, const struct fs_command *c, const struct fs_result *result)
{
    if (result->status == 0 || result->repeated || !fs_has_caller(c->code))
        return false;
    if (c->code == MSG_meta_many)
        return result->session_lost;
    return msg_each_inode(c->code, c->body, is_issued, &fs->state, nullptr) == -ERR_REFUSED;
}

static void follow_init(struct migration *g, struct slice body)
{
    struct msg_cluster_init m;
    if (g->level == 0 && fs_level(g->fs) != 0 && decode_cluster_init(body, &m) == 0)
        g->level = g->client_level = m.level ? m.level : 1;
}

static int follow_raise(struct migration *g, struct slice body)
{
    struct msg_level_raise m;
    if (decode_level_raise(body, &m) != 0 || m.level > this_program.level_min)
        return -ERR_REFUSED;
    if (m.level >= g->level && m.client_level <= g->level) {
        g->level = m.level;
        g->client_level = m.client_level > g->client_level ? m.client_level : g->client_level;
    }
    return 0;
}

/* True for a command that its level has refused for a reason that is gone. Clones and snapshots
 * needed clients of level 3. And any new session, also outside its scope, has spoiled a pause. */
static bool was_refused(const struct migration *g, const struct fs_command *c)
{
    struct msg_snapshot_take take;
    struct fs_session newer;
    if (c->code == MSG_meta_clone || c->code == MSG_snapshot_schedule)
        return g->client_level < 3;
    if (c->code != MSG_snapshot_take || g->level >= 4)
        return false;
    return g->client_level < 3 || (decode_snapshot_take(c->body, &take) == 0 &&
                                   fs_next_session(&g->fs->writer, take.session_last, &newer) == 0);
}

static int replay_command(struct migration *g, const struct fs_command *c)
{
    struct fs_result result;
    if (c->code == MSG_state_hash || c->code == MSG_sums_count || was_refused(g, c))
        return 0;
    if (c->code == MSG_level_raise)
        return follow_raise(g, c->body);
    if (!fs_understands(c->code, c->body) && !old_effect_of(g, c->code))
        return -ERR_REFUSED;
    execute(g, c, &result);
    if (c->code == MSG_cluster_init)
        follow_init(g, c->body);
    if (g->fs->writer.failure != 0)
        return g->fs->writer.failure;
    return has_diverged(g->fs, c, &result) ? -ERR_REFUSED : 0;
}

int migration_replay(struct migration *g, uint64_t index, uint64_t term, struct slice command)
{
    struct fs_command c;
    int status = g->fs->in_batch ? 0 : fs_begin_batch(g->fs);
    if (status == 0)
        status = fs_skip(g->fs, index, term);
    if (status == 0 && command.size > 0)
        status = fs_command_decode(command, &c) == 0 ? replay_command(g, &c) : -ERR_REFUSED;
    return status == 0 && index % BATCH_ENTRIES == 0 ? fs_commit_batch(g->fs) : status;
}

/* The replay has dated the offline disks, but a chunkserver below level 8 could still raise the
 * index in its label afterwards. The leader would take that for a rollback of the metadata (D4). */
static void date_offline_targets(struct fs *fs)
{
    struct fs_result result = {};
    struct op o = {
        .fs = fs, .view = &fs->writer, .index = fs->state.applied_index + 1, .result = &result};
    for (unsigned i = 0; i < fs->table.target_count; i++)
        fs->table.targets[i].offline_index = 0;
    table_save(&o);
}

int migration_end(struct migration *g)
{
    int status = g->fs->in_batch ? 0 : fs_begin_batch(g->fs);
    if (status == 0) {
        date_offline_targets(g->fs);
        status = fs_commit_batch(g->fs);
    }
    fs_close(g->fs);
    g->fs = nullptr;
    return status;
}
