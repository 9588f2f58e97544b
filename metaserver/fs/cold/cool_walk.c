/* Walks the trees of cold rules; see cool_walk.h. */
#include "metaserver/fs/cold/cool_walk.h"

#include "metaserver/fs/state.h"

void cool_walk_begin(struct cool_walk *w, const struct job *job)
{
    bool is_daily = job->of_copies.goal == GOAL_COOL_ALL;
    *w = (struct cool_walk){.rule_next = is_daily ? 0 : job->of_copies.inode,
                            .rule_last = is_daily ? UINT64_MAX : job->of_copies.inode,
                            .tree.is_over = true,
                            .now_ns = job->started_ns,
                            .is_daily = is_daily};
}

void cool_walk_release(struct cool_walk *w)
{
    layout_job_walk_release(&w->tree);
}

static bool describe(struct fs_view *view, const struct inode *i, const struct rec_chunk_slot *slot,
                     struct coolable *ret)
{
    *ret = (struct coolable){.inode = i->number,
                             .data_version = i->data_version,
                             .id = slot_chunk(i->number, slot),
                             .length = slot->length,
                             .layout = i->layout,
                             .is_frozen = slot_is_frozen(i, slot)};
    return slot_may_cool(slot) && fs_chunk_cold(view, &ret->id).layout == 0;
}

bool cool_look(struct fs_view *view, uint64_t inode, uint32_t index, struct coolable *ret)
{
    struct inode i;
    struct rec_chunk_slot slot;
    return inode_get(view, inode, &i) == 0 && i.nlink > 0 &&
           chunk_get(view, &i, index, &slot) == 0 && describe(view, &i, &slot, ret);
}

bool cool_keeps_replicas(const struct fs_cold_rule *rule, const struct coolable *chunk)
{
    return !rule->is_forced && layout_is_less_safe(rule->layout, layout_copies(chunk->layout));
}

static void next_rule(struct cool_walk *w, struct fs_view *view)
{
    w->is_over = fs_next_cold_rule(view, w->rule_next, &w->rule) != 0 || w->rule.dir > w->rule_last;
    if (w->is_over)
        return;
    w->rule_next = w->rule.dir + 1;
    if (w->rule.layout != 0)
        layout_job_walk_begin(
            &w->tree,
            &(struct job_copies){.inode = w->rule.dir, .goal = GOAL_COOL, .is_recursive = true});
}

static void next_file(struct cool_walk *w, struct fs_view *view, unsigned *looks)
{
    struct layout_job_item item;
    struct fs_cold_rule now;
    if (fs_next_cold_rule(view, w->rule.dir, &now) != 0 || now.dir != w->rule.dir ||
        now.layout == 0) {
        w->tree.is_over = true;
        return;
    }
    w->rule = now; /* an operator may have changed it */
    if (layout_job_walk_next(&w->tree, view, looks, &item) != 1)
        return;
    int64_t after_ns = (int64_t)w->rule.after_s * 1000000000;
    w->is_file_recent = after_ns != 0 && item.attr.ctime_ns > w->now_ns - after_ns;
    w->file = w->is_file_recent && w->is_daily ? 0 : item.attr.inode;
    w->index_next = 0;
}

static bool next_chunk(struct cool_walk *w, struct fs_view *view, struct coolable *ret)
{
    struct chunk_id id;
    if (fs_next_chunk(view, w->file, w->index_next, &id) != 0 || id.index >= FILE_CHUNKS_MAX) {
        w->file = 0;
        return false;
    }
    w->index_next = id.index + 1;
    struct rec_cold_chunk row = fs_cold_row(view, &id);
    if (row.cold.layout != 0) {
        w->refused +=
            row.cold.layout != w->rule.layout || (row.compresses != 0) != w->rule.compresses;
        return false;
    }
    if (w->is_file_recent || !cool_look(view, w->file, id.index, ret))
        return false;
    bool is_refused = cool_keeps_replicas(&w->rule, ret);
    w->refused += is_refused;
    return !is_refused;
}

void cool_walk_skip_rule(struct cool_walk *w)
{
    w->file = 0;
    w->tree.is_over = true;
}

bool cool_walk_next(struct cool_walk *w, struct fs_view *view, unsigned *looks,
                    struct coolable *ret)
{
    while (!w->is_over && *looks > 0) {
        if (w->file == 0 && !w->tree.is_over) {
            next_file(w, view, looks);
            continue;
        }
        (*looks)--;
        if (w->file == 0)
            next_rule(w, view);
        else if (next_chunk(w, view, ret))
            return true;
    }
    return false;
}
