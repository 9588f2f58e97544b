/* The copy tasks of one bundling (bundling.h), and their results.
 *
 *   bundle         task                                                  tasks that follow
 *   small members  one target writes it, and its table of contents       with a code: its parts
 *   warm single    a reader of the member copies it, and writes that     none
 *   cold single    each target of the new shard makes its part from the member's present place
 *
 * Each try first makes a *plan*, which lists where each member is stored now. The tasks read from
 * these places, and the commit takes a member only if it is still there. `b->cold` collects what
 * the tasks have made: the length of the bundle, and with a code the identity of its parts.
 * `b->set->run` is the job that the bundling works for, and NULL for the packer. */
#include "common/base/check.h"
#include "metaserver/mover/bundling.h"
#include "metaserver/mover/readiness.h"
#include "metaserver/mover/reconciler.h"
#include "metaserver/mover/rewrite.h"

#include "common/base/banned.h"

enum { OVERLONG_MAX = 65536 };

static struct chunk_id id_of(const struct bundling *b)
{
    return (struct chunk_id){b->number, b->form.is_single ? BUNDLE_SINGLE : BUNDLE_OF_SERVER, 0};
}

/* The fields that all tasks of the bundling share. For a single, `ask.id` is the member's present
 * place. For other bundles it is the new bundle itself. */
static struct copy_task task_of(struct metaserver *m, const struct bundling *b)
{
    const struct member *x = b->members;
    struct layout_job_run *run = b->set->run;
    struct copy_task task = {.ask = {.id = id_of(b),
                                     .layout = b->form.layout,
                                     .new_layout = b->form.layout,
                                     .length = b->blocks * BLOCK_SIZE},
                             .run = run ? (unsigned)(run - m->layout_jobs->runs) : RUN_OF_PACKER,
                             .file = b->number,
                             .absent_max = b->form.absent_max};
    if (!b->form.is_single || b->form.code == 0)
        task.ask.contents_layout = bundle_contents_layout(b->form.layout, b->form.code);
    if (!b->form.is_single)
        return task;
    fs_find_source(meta_view(m), &x->rec.id, &task.ask);
    task.ask.new_inode = b->number;
    task.ask.member = x->rec.id;
    task.ask.member_seq = x->rec.seq;
    task.ask.length = x->rec.length;
    if (task.ask.packed_length != 0)
        task.ask.packed_length = x->rec.length;
    return task;
}

enum job_reason bundling_obstacle(struct metaserver *m, const struct bundling *b)
{
    struct copy_task task = task_of(m, b);
    return bundle_obstacle(m, &task, b->form.code);
}

/* ---- the plan ---- */

/* False if the chunk has moved since it was chosen, so that this bundle would be wrong for it. A
 * loose chunk fits all but a warm single, and any other must stay a single, or a small member. The
 * packer also never changes a chunk's code, compression or layout (E44), except the layout of a
 * warm single. A job needs no such test, because it judges each chunk again before the commit. */
static bool still_fits(const struct bundling *b, const struct sealed *s)
{
    struct bundle_form form = bundle_form_of(s, b->form.layout);
    bool is_loose = s->packed.bundle == 0 && s->cold.layout == 0;
    if (is_loose ? b->form.is_single && b->form.code == 0 : form.is_single != b->form.is_single)
        return false;
    return b->set->run || (form.code == b->form.code && form.compresses == b->form.compresses &&
                           (form.layout == b->form.layout || (form.is_single && form.code == 0)));
}

/* Records the member's present place, with its length and version if the metadata has them. It has
 * neither for a loose chunk. */
static void note_place(struct member *x, const struct sealed *s)
{
    x->rec.bundle = s->packed.bundle;
    x->rec.cold = (struct cold){0};
    if (s->packed.bundle != 0) {
        bool is_trimmed = x->trimmed_length != 0 && x->trimmed_length < s->packed.length;
        x->rec.length = is_trimmed ? x->trimmed_length : s->packed.length;
        x->rec.seq = s->seq;
    } else if (s->cold.layout != 0) {
        x->rec.cold = s->cold;
        x->rec.length = s->cold.length;
        x->rec.seq = s->cold.seq;
    }
}

unsigned bundling_plan(struct metaserver *m, struct bundling *b)
{
    unsigned count = 0;
    struct sealed s;
    CHECK(copy_tasks_count(&m->layout_jobs->tasks, b->number) == 0); /* a task borrows the plan */
    bytes_clear(&b->plan);
    for (struct member *x = b->members; x < b->members + b->count; x++) {
        CHECK(x->state != MEMBER_SEALING && !x->is_pinned);
        if (x->state != MEMBER_SEALED || !fs_stored(meta_view(m), &x->rec.id, &s) ||
            !still_fits(b, &s)) {
            x->state = MEMBER_OUT;
            continue;
        }
        note_place(x, &s);
        member_put_source(&b->plan, &s, x->rec.length);
        if (b->form.is_single && s.data_blocks != 0 && x->trimmed_length == 0)
            b->data_blocks = s.data_blocks;
        count++;
    }
    return count;
}

/* ---- giving ---- */

int bundling_write(struct metaserver *m, struct bundling *b)
{
    struct copy_task task = task_of(m, b);
    if (!b->form.is_single)
        task.ask.members = bytes_slice(&b->plan);
    return rewrite_give(m, &task, bundlings_rate(m, b->set));
}

/* How much of each disk's reserve the parts may use: 0 = none, 1 = half, 2 = seven eighths. A
 * single gets half if it frees at least its own size (E19), and more if it frees that on a disk
 * that is full (E30). A bundle of small chunks gets half on the same condition, and more for a
 * compaction while space is short (E37). */
static uint8_t reserve_for(const struct metaserver *m, const struct bundling *b)
{
    if (!b->form.is_single)
        return b->set->frees_space ? 2 : !b->takes_space;
    return (uint8_t)((b->frees.layout != 0) + bundlings_is_relief(m, b));
}

int bundling_encode(struct metaserver *m, struct bundling *b)
{
    const struct shard_table *t = fs_shard_table(m->fs);
    struct copy_task task = task_of(m, b);
    struct chunk_id id = id_of(b);
    task.ask.new_layout = b->form.code;
    task.ask.compresses = b->form.compresses;
    task.ask.may_use_reserve = reserve_for(m, b);
    if (b->form.is_single)
        b->cold = (struct cold){0};
    else
        task.ask.length = b->cold.length;
    int status = rewrite_give_parts(m, &task, b->tries, bundlings_rate(m, b->set));
    if (status != 0)
        return status;
    uint32_t shard = ring_shard_of_chunk(id.inode, id.index, t->shard_count);
    b->epoch = shard_table_shard(t, b->form.code, shard)->epoch;
    b->tasks_left = layout_copies(b->form.code);
    b->part_bytes = 0;
    CHECK(copy_tasks_count(&m->layout_jobs->tasks, b->number) == b->tasks_left);
    return 0;
}

/* ---- results ---- */

/* Remembers a chunk that is too long for a small member, so that its next verdict asks for a
 * single. This is only a hint, so a full map is simply emptied. */
static void note_overlong(struct metaserver *m, const struct chunk_id *id)
{
    struct map *overlong = &m->layout_jobs->overlong;
    if (overlong->count > OVERLONG_MAX)
        map_release(overlong);
    (void)map_put(overlong, id->inode, (void *)(uintptr_t)id->generation);
}

/* Takes the result of the task that has written a bundle of small chunks. It lists the members of
 * the plan in order. A length of 0 means that the member was left out, and is_left_out that it was
 * too long. */
static int take_contents(struct metaserver *m, struct bundling *b, struct slice contents)
{
    struct rec_member got;
    uint32_t blocks = 0;
    for (struct member *x = b->members; x < b->members + b->count; x++) {
        if (x->state != MEMBER_SEALED)
            continue;
        if (!rec_member_next(&contents, &got) || !chunk_id_equal(&got.id, &x->rec.id))
            return -ERR_PROTOCOL;
        if (got.is_left_out)
            note_overlong(m, &got.id);
        x->rec.seq = got.seq;
        x->rec.length = got.length;
        x->state = got.length != 0 ? MEMBER_SEALED : MEMBER_OUT;
        blocks += member_blocks(got.length);
    }
    b->cold = (struct cold){.length = blocks * BLOCK_SIZE};
    return blocks <= CHUNK_BLOCK_COUNT ? 0 : -ERR_PROTOCOL;
}

/* Takes the result of one part. The first result sets b->cold, and all others must equal it,
 * because parts of different bytes would decode wrongly (E6). A single takes its member's length
 * and version from the parts, since the leader does not know those of a loose chunk. */
static int take_part(struct bundling *b, const struct rec_copy_result *result)
{
    struct rec_member *member = &b->members->rec;
    const struct cold *made = &result->cold;
    bool is_as_asked =
        b->form.is_single ? made->length >= member->length : made->length == b->cold.length;
    if (b->cold.layout == 0 && is_as_asked && made->layout == b->form.code)
        b->cold = *made;
    b->part_bytes += result->bytes;
    b->tasks_left--;
    if (!cold_equal(&b->cold, made) || made->layout != b->form.code)
        return -ERR_STALE;
    if (b->form.is_single && b->tasks_left == 0) {
        member->length = made->length;
        member->seq = made->seq;
    }
    return 0;
}

int bundling_take_result(struct metaserver *m, struct bundling *b,
                         const struct rec_copy_result *result)
{
    if (b->step == STEP_ENCODING)
        return take_part(b, result);
    if (!b->form.is_single)
        return take_contents(m, b, result->members);
    b->cold = (struct cold){.length = b->members->rec.length};
    return 0;
}
