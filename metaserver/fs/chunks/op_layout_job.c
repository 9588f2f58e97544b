/* The commands of a job that changes the layout of a file or tree (docs/internals/replicas.md).
 *
 * Inodes without chunks change at once (layout_job_change). A file with chunks *moves* to another
 * shard table: layout_job_begin reserves a generation, chunkservers copy the chunks under it, and
 * layout_job_end switches the file to them. layout_job_drop abandons a move.
 *
 * The leader proposes these commands (metaserver/jobs/layout_job.c). The file may change
 * before they are applied, so each checks its conditions again.
 *
 * For example, a file has the generation 100. layout_job_begin raises it by FS_MOVE_STEP to 1,124,
 * and sets `moving_layout`. The copies get the generation 1,123, which no writer ever uses. A
 * commit or a truncate clears `moving_layout`, and so cancels the move. Otherwise layout_job_end
 * puts 1,123 into all slots, and raises the generation to 2,148. A restore of a backup recognizes
 * moves by these steps.
 *
 * This file also validates the start of each JOB_COPIES. Its *goal* is one of:
 * - GOAL_LAYOUT: the inodes get another number of replicas, or class of disks.
 * - GOAL_WARM: the files with erasure-coded chunks get replicas again.
 * - GOAL_COOL and GOAL_RECONCILE: the mover applies a directory's *cold rule*, which names an
 *   erasure code. These use none of the commands above.
 * A job with GOAL_WARM or GOAL_COOL sets or removes the rule of its directory when it starts. */
#include "metaserver/fs/chunks/layout_job_walk.h"
#include "common/base/check.h"
#include "metaserver/fs/leftover.h"

#include "common/base/banned.h"

/* The largest file that can move while its chunks are shared, 8 TiB. layout_job_end writes five
 * rows for each slot that a snapshot has, and one entry must not take too long (S35). */
enum { SHARED_CHUNKS_MAX = 131072 };

/* Only GOAL_LAYOUT takes replicas or disks, and only GOAL_COOL a code. All goals but GOAL_LAYOUT
 * need root. */
static int check_goal(const struct msg_job_start *m)
{
    if (m->goal == GOAL_LAYOUT)
        return layout_request_check((struct layout_request){m->copies, m->disks}, m->uid);
    if (m->goal > GOAL_RECONCILE || m->copies || m->disks ||
        (m->cold_layout != 0 && (m->goal != GOAL_COOL || !layout_is_cold(m->cold_layout))))
        return -ERR_INVALID;
    return m->uid != 0 ? -ERR_PERMISSION : 0;
}

/* The rule that the directory follows once the command has removed its own. `dir` is 0 if there is
 * none, or if the command removes no rule. */
static struct fs_cold_rule inherited_rule(struct op *o, const struct msg_job_start *m,
                                          const struct inode *dir)
{
    if (!m->removes_rule || m->goal != GOAL_COOL || dir->number == ROOT_INODE || dir->nlink == 0)
        return (struct fs_cold_rule){0};
    return fs_cold_rule_of(o->view, dir->parent);
}

/* Validates the start of a JOB_COPIES, and fills in ret->of_copies. If the command removes a rule,
 * the job gets the directory and the rate of the rule above, which now applies to those files. */
int job_read_copies(struct op *o, const struct msg_job_start *m, struct job *ret)
{
    struct inode i;
    struct job_copies *c = &ret->of_copies;
    struct layout_request request = {m->copies, m->disks};
    int status = m->targets.count > 0 ? -ERR_INVALID : check_goal(m);
    if (status)
        return status;
    if (m->path.size >= JOB_PATH_MAX)
        return -ERR_NAME_TOO_LONG;
    if (memchr(m->path.data, 0, m->path.size))
        return -ERR_INVALID;
    status = inode_get(o->view, m->inode, &i);
    if (status)
        return status == -ERR_NO_ENTRY ? -ERR_STALE_HANDLE : status;
    if (!S_ISREG(i.mode) && !S_ISDIR(i.mode))
        return -ERR_INVALID;
    if (m->goal >= GOAL_COOL && !S_ISDIR(i.mode))
        return -ERR_NOT_DIR;
    if (m->uid != 0 && m->uid != i.uid)
        return -ERR_PERMISSION;
    *c = (struct job_copies){.inode = m->inode,
                             .request = request,
                             .goal = m->goal,
                             .is_recursive = m->recursive && S_ISDIR(i.mode),
                             .uid = m->uid};
    memcpy(c->path, m->path.data, m->path.size);
    struct fs_cold_rule above = inherited_rule(o, m, &i);
    if (above.dir != 0) { /* a job sees only the files of the rule at its own directory */
        c->inode = above.dir;
        ret->rate_max = above.rate_max;
    }
    return 0;
}

/* Stores or removes the directory's cold rule, as a valid job_start asks. A rule without a code
 * asks for replicas. */
void job_set_rule(struct op *o, const struct msg_job_start *m)
{
    struct inode i;
    if (m->kind != JOB_COPIES || (m->goal != GOAL_COOL && m->goal != GOAL_WARM) ||
        inode_get(o->view, m->inode, &i) != 0 || !S_ISDIR(i.mode))
        return;
    if (m->removes_rule) {
        struct fs_cold_rule above = inherited_rule(o, m, &i);
        cold_rule_remove(o->fs, m->inode);
        above.set_ns = o->now_ns; /* a running job of that rule starts over */
        if (above.dir != 0)
            cold_rule_put(o->fs, &above);
        return;
    }
    cold_rule_put(o->fs, &(struct fs_cold_rule){.dir = m->inode,
                                                .layout = m->cold_layout,
                                                .compresses = m->compresses != 0,
                                                .is_forced = m->force != 0,
                                                .warms = m->cold_layout == 0,
                                                .after_s = m->after_s,
                                                .rate_max = m->rate_max,
                                                .set_ns = o->now_ns});
}

/* Gives the job's top directory its layout at once, so that new files inherit it. */
void job_begin_copies(struct op *o, const struct job_copies *c)
{
    struct inode i;
    if (inode_get(o->view, c->inode, &i) != 0)
        return;
    uint8_t layout = layout_request_apply(c->request, i.layout);
    layout_use(o->fs, layout); /* fs_layouts_unused keeps the table while the job runs */
    if (S_ISDIR(i.mode) && i.layout != layout)
        inode_change_layout(o, &i, layout);
}

/* Returns the running or paused JOB_COPIES with this number. Else NULL, and the error is in
 * *ret_status. */
static struct job *running_job(struct op *o, uint32_t number, int *ret_status)
{
    struct job *j = job_of(o->fs, number);
    *ret_status = !j || j->kind != JOB_COPIES ? -ERR_NO_ENTRY : -ERR_CANCELLED;
    return j && j->kind == JOB_COPIES && job_is_running(j) ? j : NULL;
}

/* Reads the inode, and checks that it is a file or directory that the job's user may change. */
static int inode_for(struct op *o, const struct job *j, uint64_t inode, struct inode *ret_inode)
{
    int status = inode_get(o->view, inode, ret_inode);
    if (status)
        return status;
    if (!S_ISREG(ret_inode->mode) && !S_ISDIR(ret_inode->mode))
        return -ERR_INVALID;
    return j->of_copies.uid == 0 || j->of_copies.uid == ret_inode->uid ? 0 : -ERR_PERMISSION;
}

/* Returns the running job, and reads a regular file that it has yet to change. Else NULL, and the
 * error is in *ret_status. */
static struct job *job_and_file(struct op *o, uint32_t number, uint64_t inode,
                                struct inode *ret_inode, int *ret_status)
{
    struct job *j = running_job(o, number, ret_status);
    if (!j)
        return NULL;
    *ret_status = inode_for(o, j, inode, ret_inode);
    if (*ret_status == 0 &&
        (!S_ISREG(ret_inode->mode) || job_cools(j) ||
         !layout_job_is_needed(o->view, &j->of_copies, inode, ret_inode->layout)))
        *ret_status = -ERR_INVALID;
    if (*ret_status == 0 && ret_inode->chunk_total > SHARED_CHUNKS_MAX &&
        chunks_may_be_shared(o->view, &o->fs->state.history, ret_inode))
        *ret_status = -ERR_FILE_TOO_BIG;
    return *ret_status == 0 ? j : NULL;
}

/* Changes directories and files without chunks. Skips an inode that no longer qualifies. If a file
 * has got chunks meanwhile, the next walk finds it. */
int op_layout_job_change(struct op *o, const struct msg_layout_job_change *m)
{
    struct rec_inode_ref ref;
    struct slice cursor = m->inodes.raw;
    struct inode i;
    int status;
    uint32_t files = 0;
    struct job *j = running_job(o, m->job, &status);
    if (!j)
        return status;
    while (!o->check_only && rec_inode_ref_next(&cursor, &ref)) {
        if (inode_for(o, j, ref.inode, &i) != 0 ||
            layout_request_is_met(j->of_copies.request, i.layout) || i.chunk_total > 0)
            continue;
        inode_change_layout(o, &i, layout_request_apply(j->of_copies.request, i.layout));
        files += S_ISREG(i.mode);
    }
    if (files > 0) {
        j->slots_done += files;
        job_put(o->fs, j);
    }
    return reply_done(o);
}

/* Queues the new chunks of an abandoned move for deletion. If their table was removed meanwhile,
 * they have gone with it. */
static void forget_made(struct op *o, const struct inode *i, uint32_t end, uint8_t layout,
                        uint32_t generation)
{
    CHECK(!o->check_only && generation != i->chunk_generation); /* that one is the writers' */
    if (layout_set_has(fs_layouts_wanted(o->fs), layout))
        chunks_forget(o, i, end, layout, generation);
}

/* Begins a move. -ERR_FILE_OPEN: the file has changed since the leader read it, or has leftovers.
 * The leader tries again later. */
int op_layout_job_begin(struct op *o, const struct msg_layout_job_begin *m)
{
    struct inode i;
    int status;
    struct job *j = job_and_file(o, m->job, m->inode, &i, &status);
    if (!j)
        return status;
    if (i.chunk_total == 0)
        return -ERR_INVALID;
    if (i.chunk_generation > GENERATION_OF_JOBS_MAX)
        return -ERR_FILE_TOO_BIG;
    if (m->generation != i.chunk_generation || m->data_version != i.data_version)
        return -ERR_FILE_OPEN;
    /* A truncate is not swept yet (leftover.h), and its dropped chunks are in the old table. */
    if (cutoff_index(o->view, i.number) != UINT32_MAX)
        return -ERR_FILE_OPEN;
    /* layout_job_end rewrites all slots in one entry, which must not outlast the watchdog (S35).
     * Only a forged file has more chunks than this. */
    if (i.chunk_total > FILE_CHUNKS_MAX)
        return -ERR_FILE_TOO_BIG;
    if (o->check_only)
        return 0;
    /* An earlier leader, or another job, has left a move unfinished. */
    if (i.moving_layout)
        forget_made(o, &i, UINT32_MAX, i.moving_layout, i.chunk_generation - 1);
    /* Writers use the new generation, and the move uses the one below it. So they never create the
     * same chunk id. */
    generation_raise(&i, FS_MOVE_STEP);
    CHECK(i.chunk_generation - m->generation == FS_MOVE_STEP); /* it has not saturated */
    i.moving_layout = layout_request_apply(j->of_copies.request, i.layout);
    if (!layout_set_has(fs_layouts_wanted(o->fs),
                        i.moving_layout)) /* the tree has several layouts */
        layout_use(o->fs, i.moving_layout);
    i.version = o->index; /* so that no late answer brings the old generation back to a client */
    inode_put(o->fs, &i);
    return reply_done(o);
}

/* Abandons a move: queues its new chunks for deletion. If the move has completed meanwhile, or a
 * newer one has begun, that one is not affected. */
int op_layout_job_drop(struct op *o, const struct msg_layout_job_drop *m)
{
    struct inode i;
    int status = inode_get(o->view, m->inode, &i);
    if (status || !S_ISREG(i.mode) || !layout_is_valid(m->layout))
        return status ? status : -ERR_INVALID;
    if (m->generation >= i.chunk_generation)
        return -ERR_INVALID;
    if (o->check_only)
        return 0;
    forget_made(o, &i, m->end, m->layout, m->generation);
    if (i.moving_layout && m->generation + 1 == i.chunk_generation) {
        i.moving_layout = 0;
        inode_put(o->fs, &i);
    }
    return reply_done(o);
}

/* What a moved file adds to its job's progress: its size, but at most what its chunks can hold. */
uint64_t fs_copied_bytes(uint64_t size, uint32_t chunk_total)
{
    uint64_t most = (uint64_t)chunk_total * CHUNK_SIZE;
    return size < most ? size : most;
}

/* Completes a move: points all slots to the new chunks, and sets its layout.
 * -ERR_FILE_OPEN: the move was cancelled or the file has changed, so the copies may be stale. */
int op_layout_job_end(struct op *o, const struct msg_layout_job_end *m)
{
    struct inode i;
    int status;
    struct job *j = job_and_file(o, m->job, m->inode, &i, &status);
    if (!j)
        return status;
    if (!i.moving_layout || m->generation != i.chunk_generation - 1 ||
        m->data_version != i.data_version || m->chunk_total != i.chunk_total)
        return -ERR_FILE_OPEN;
    /* The move has skipped the cold chunks, so exactly those must still be cold. Meanwhile one may
     * have cooled, and another warmed. `marks`, a hash of their indexes, shows that. */
    struct slot_count cold =
        m->cold_count ? chunks_count_cold(o->view, &i) : (struct slot_count){0};
    if (cold.count != m->cold_count || (m->cold_marks != 0 && cold.marks != m->cold_marks))
        return -ERR_FILE_OPEN;
    if (o->check_only)
        return 0;
    /* Before inode_set_layout, because the garbage is in the old table. */
    chunks_replace(o, &i, m->generation, m->cold_count != 0);
    inode_set_layout(o->fs, &i, layout_request_apply(j->of_copies.request, i.layout));
    generation_raise(&i, FS_MOVE_STEP - 1); /* inode_relocated adds the last one */
    inode_relocated(o, &i);
    CHECK(i.moving_layout == 0 && i.moved_generation == i.chunk_generation); /* D12 */
    inode_put(o->fs, &i);
    j->slots_done++;
    j->chunks_done += i.chunk_total - cold.count;
    j->bytes_done += fs_copied_bytes(i.size - cold.bytes, i.chunk_total - cold.count);
    job_put(o->fs, j);
    return reply_done(o);
}
