/* Decides what a chunk needs to meet the policy of its file; see policy.h.
 *
 * A verdict can be out of date when it is used, so each step of a conversion asks again, and its
 * command checks the rest. These rules hold for each verdict:
 * - No action makes a file less durable unless its policy is forced. The exception is the copy of a
 *   chunk that a truncate has cut, which is like any write.
 * - A shared chunk is encoded in place only if all files that have it want that (E26).
 * - Each action ends in a state that needs no other, or in a warm chunk that only this file has. So
 *   the reconciler cannot loop. */
#include "metaserver/fs/cold/policy.h"

#include "common/base/xalloc.h"
#include "metaserver/fs/bundles/bundles.h"
#include "metaserver/fs/leftover.h"
#include "metaserver/fs/snapshots/shared.h"

#include "common/base/banned.h"

enum {
    SLOT_LOOKS = 6,                          /* about so many rows are read for one slot */
    DATA_PER_CHUNK_MIN = COLD_BYTES_MIN / 2, /* on average; encoding reads the holes, too */
    NAME_LOOKS_MAX = 16384, /* further names of a file have no say, and nothing is forced on it */
    COPIERS_MAX = 3,        /* more files would multiply the chunk's space */
};
#define SECOND_NS INT64_C(1000000000)
#define DAY_NS    (86400 * SECOND_NS)

/* ---- the policy of a file ---- */

void policy_context_release(struct policy_context *c)
{
    map_release(&c->rule_of_dir);
    map_release_and_free(&c->rules);
}

/* The directory's own rule, kept in c->rules. NULL if it has none, unless it is the top. */
static struct fs_cold_rule *own_rule(struct policy_context *c, uint64_t dir, bool is_top)
{
    struct fs_cold_rule rule = fs_cold_rule_at(c->view, dir);
    if (rule.dir == 0 && !is_top)
        return NULL;
    struct fs_cold_rule *kept = xmalloc(sizeof *kept);
    *kept = rule;
    (void)map_put(&c->rules, dir, kept);
    return kept;
}

/* As fs_cold_rule_of. Remembers the result for each directory on the way. */
static const struct fs_cold_rule *rule_of(struct policy_context *c, uint64_t dir)
{
    struct bytes way = {0};
    struct fs_cold_rule *rule;
    for (unsigned depth = 0; !(rule = map_get(&c->rule_of_dir, dir)); depth++) {
        struct inode i = {0};
        bool is_top = inode_get(c->view, dir, &i) != 0 || dir == ROOT_INODE || i.nlink == 0 ||
                      depth > 3 * FS_DEPTH_MAX;
        c->looks -= 2;
        bytes_append(&way, &dir, sizeof dir);
        if ((rule = own_rule(c, dir, is_top)))
            break;
        dir = i.parent;
    }
    for (size_t at = 0; at < way.size; at += sizeof dir) {
        memcpy(&dir, way.data + at, sizeof dir);
        (void)map_put(&c->rule_of_dir, dir, rule);
    }
    bytes_release(&way);
    return rule;
}

/* A total order, so that the result does not depend on which name came first. */
static unsigned rank_of(const struct fs_cold_rule *r)
{
    if (r->dir == 0)
        return 0;
    if (r->layout == 0)
        return (PARITY_MAX + 1u) * DATA_PARTS_MAX + 1 + r->warms;
    return layout_parity(r->layout) * DATA_PARTS_MAX + DATA_PARTS_MAX - layout_needed(r->layout);
}

static struct fs_cold_rule policy_of(struct policy_context *c, const struct inode *i)
{
    struct slice key, value;
    if (i->nlink == 0)
        return (struct fs_cold_rule){0};
    struct fs_cold_rule best = *rule_of(c, i->counted_in);
    bool is_forced = best.is_forced;
    int64_t looks_min = c->looks - NAME_LOOKS_MAX;
    struct row_key names = key_of_u64(TABLE_SPARE_NAMES, i->number);
    int status =
        i->nlink > 1 ? row_seek(c->view, names, OWNER_PREFIX, &key, &value) : -ERR_NO_ENTRY;
    for (; status == 0; status = row_next(c->view, names, OWNER_PREFIX, &key, &value)) {
        const struct fs_cold_rule *r = rule_of(c, key_u64(key, OWNER_PREFIX));
        c->looks--;
        is_forced = is_forced && r->is_forced && c->looks > looks_min;
        if (c->looks <= looks_min)
            break;
        if (rank_of(r) != rank_of(&best) ? rank_of(r) > rank_of(&best) : r->dir < best.dir)
            best = *r;
    }
    best.is_forced = is_forced;
    return best;
}

/* ---- the verdict on a chunk ---- */

/* One slot, while it is judged. */
struct trial {
    struct policy_context *c;
    const struct inode *file;
    struct rec_chunk_slot slot;
    struct shared shared; /* all zero if it has no such row */
    struct verdict *v;
};

static bool is_cold(const struct trial *t)
{
    return t->v->chunk.cold.layout != 0;
}

static bool is_packed(const struct trial *t)
{
    return t->v->chunk.packed.bundle != 0;
}

static bool weakens(const struct trial *t)
{
    const struct verdict *v = t->v;
    return t->c->is_less_safe(t->c->arg, v->rule.layout != 0 ? v->rule.layout : v->layout,
                              is_cold(t) ? v->chunk.cold.layout : v->layout);
}

/* When the file is old enough. An mtime can lie in the future, but the contents are at least as old
 * as the ctime. */
static int64_t due_ns(const struct trial *t)
{
    const struct inode *i = t->file;
    int64_t changed_ns = i->mtime_ns < i->ctime_ns ? i->mtime_ns : i->ctime_ns, due;
    return __builtin_add_overflow(changed_ns, t->v->rule.after_s * SECOND_NS, &due) ? INT64_MAX
                                                                                    : due;
}

static bool is_too_new(const struct trial *t)
{
    return t->v->rule.after_s != 0 && due_ns(t) > t->c->now_ns;
}

/* True if a copy would free the bytes that a truncate has left behind the file's end. If it takes
 * more space than the parts do, it waits until it can cool again at once. */
static bool needs_trim(const struct trial *t)
{
    const struct verdict *v = t->v;
    const struct history_state *h = &t->c->fs->state.history;
    if (cold_blocks(&v->chunk.cold) <= blocks_of(v->length_in_file) || t->shared.saved > 0 ||
        v->slots > 1 || cover_reader(t->c->view, h, cover_of(t->c->view, h, t->file)) != 0)
        return false;
    return (uint64_t)v->length_in_file * layout_copies(v->layout) < sealed_part_bytes(&v->chunk) ||
           !is_too_new(t);
}

static enum cold_state act(const struct trial *t, enum policy_action action)
{
    t->v->action = action;
    return COLD_DUE;
}

static enum cold_state copy_if_space(const struct trial *t)
{
    return t->c->is_short[layout_class(t->v->layout)] ? COLD_NO_SPACE : act(t, POLICY_COPY);
}

/* The snapshot epoch of the last move of the file, or of a directory between it and its rule. */
static uint64_t arrival_epoch(const struct trial *t)
{
    uint64_t epoch = t->file->history.entered;
    struct inode dir = {.parent = t->file->counted_in};
    for (unsigned depth = 0;
         dir.parent != t->v->rule.dir && dir.parent != ROOT_INODE && depth <= 3 * FS_DEPTH_MAX &&
         inode_get(t->c->view, dir.parent, &dir) == 0;
         depth++) {
        epoch = dir.history.entered > epoch ? dir.history.entered : epoch;
        t->c->looks--;
    }
    return epoch;
}

/* True if a snapshot from before that move has this chunk. It may be of another directory. */
static bool is_in_earlier_snapshot(const struct trial *t)
{
    struct fs_view *view = t->c->view;
    const struct history_state *h = &t->c->fs->state.history;
    struct cover cover = cover_of(view, h, t->file);
    uint64_t arrived = cover.newest != 0 ? arrival_epoch(t) : 0;
    cover.newest = arrived < cover.newest ? arrived : cover.newest;
    struct inode old;
    struct rec_chunk_slot slot;
    view->as_of = cover.newest != 0 ? cover_reader(view, h, cover) : 0;
    bool has_slot = view->as_of != 0 && inode_get(view, t->file->number, &old) == 0 &&
                    chunk_get(view, &old, t->slot.index, &slot) == 0;
    view->as_of = 0;
    t->c->looks -= SLOT_LOOKS;
    if (!has_slot)
        return false;
    struct chunk_id id = slot_chunk(old.number, &slot);
    return chunk_id_equal(&id, &t->v->chunk.id);
}

/* E26. Snapshots follow their own file, and the trash follows any. But only a policy of their own
 * may make them less durable. */
static enum cold_state encode_or_copy(const struct trial *t)
{
    const struct verdict *v = t->v;
    struct vote_result r = {.slots = 1, .in_favour = 1};
    if (v->slots > 1)
        r = votes_count(t->c->votes, &v->chunk.id, v->vote);
    bool harms_bystanders =
        weakens(t) && (r.abstained > 0 || (t->shared.saved > 0 && t->slot.origin != 0) ||
                       is_in_earlier_snapshot(t));
    bool is_unanimous = r.in_favour + r.abstained >= r.slots && !harms_bystanders;
    if (r.slots == 0 || r.in_favour == 0 || (is_unanimous && r.slots != v->slots))
        return COLD_DUE; /* the next pass decides */
    if (is_unanimous)
        return act(t, POLICY_ENCODE);
    return r.in_favour > COPIERS_MAX ? COLD_SHARED : copy_if_space(t);
}

static enum cold_state judge_without_code(const struct trial *t)
{
    if (!is_cold(t))
        return COLD_REPLICATED;
    if (!t->v->rule.warms)
        return COLD_UNRULED;
    return !t->v->rule.is_forced && weakens(t) ? COLD_SAFER : copy_if_space(t);
}

bool policy_is_overlong(const struct policy_context *c, const struct chunk_id *id)
{
    return c->overlong && (uintptr_t)map_get(c->overlong, id->inode) == id->generation;
}

/* A small chunk gets a code only in a bundle. No votes are counted for it, so it must have one
 * file. A packed chunk of a file that has grown gets a chunk of its own first. */
static enum cold_state judge_small(const struct trial *t, bool is_refused)
{
    const struct verdict *v = t->v;
    if (v->length == 0 || v->slots > 1)
        return COLD_TOO_SMALL;
    if (!slot_may_pack(&t->slot))
        return COLD_TOO_SPARSE;
    if (!is_cold(t) && is_too_new(t))
        return COLD_TOO_NEW;
    if (is_refused)
        return COLD_SAFER;
    bool harms_snapshots =
        weakens(t) && ((t->shared.saved > 0 && t->slot.origin != 0) || is_in_earlier_snapshot(t));
    bool is_overlong = policy_is_overlong(t->c, &v->chunk.id);
    return harms_snapshots || is_overlong || t->file->size >= COLD_BYTES_MIN ? copy_if_space(t)
                                                                             : act(t, POLICY_PACK);
}

/* True if a packed chunk has a tail, and a copy without it can get the rule's code again at once.
 */
static bool can_repack_shorter(const struct trial *t)
{
    const struct verdict *v = t->v;
    return member_has_tail(&v->chunk.packed, v->length_in_file) && slot_may_pack(&t->slot) &&
           !is_too_new(t) && !t->c->is_short[layout_class(v->layout)];
}

/* The packer's copy has replicas, and must not be less durable than the bundle. */
static bool needs_unpacking(const struct trial *t)
{
    const struct verdict *v = t->v;
    return v->action == POLICY_NOTHING && member_has_tail(&v->chunk.packed, v->length_in_file) &&
           !(is_cold(t) && t->c->is_less_safe(t->c->arg, v->layout, v->chunk.cold.layout));
}

/* Sets v->action, and the vote. */
static enum cold_state judge(const struct trial *t)
{
    struct verdict *v = t->v;
    const struct inode *i = t->file;
    v->has_vote = i->nlink == 0 && v->slots > 1;
    if (v->rule.layout == 0)
        return judge_without_code(t);
    if (is_cold(t) && !is_packed(t) && needs_trim(t))
        return act(t, POLICY_COPY);
    if (v->chunk.cold.layout == v->rule.layout && v->chunk.compresses == v->rule.compresses)
        return can_repack_shorter(t) ? act(t, POLICY_COPY) : COLD_ENCODED;
    bool is_refused = !v->rule.is_forced && weakens(t);
    if (is_packed(t) || (!is_cold(t) && i->size < COLD_BYTES_MIN))
        return judge_small(t, is_refused);
    v->has_vote = !is_refused && v->slots > 1;
    v->vote = vote_for(v->rule.layout, v->rule.compresses);
    if (!is_cold(t) && v->length == 0)
        return COLD_TOO_SMALL;
    if (!is_cold(t) && i->blocks * BLOCK_SIZE < (uint64_t)i->chunk_total * DATA_PER_CHUNK_MIN)
        return COLD_TOO_SPARSE;
    if (!is_cold(t) && is_too_new(t))
        return COLD_TOO_NEW;
    return is_refused ? COLD_SAFER : encode_or_copy(t);
}

static void judge_slot(struct policy_context *c, const struct inode *i,
                       const struct fs_cold_rule *rule, const struct rec_chunk_slot *slot,
                       struct verdict *ret)
{
    struct trial t = {.c = c, .file = i, .slot = *slot, .v = ret};
    struct chunk_id id = slot_chunk(i->number, slot);
    (void)shared_get(c->view, id, &t.shared);
    *ret = (struct verdict){.rule = *rule,
                            .inode = i->number,
                            .data_version = i->data_version,
                            .generation = i->chunk_generation,
                            .layout = i->layout,
                            .is_frozen = slot_is_frozen(i, slot),
                            .length = slot->length,
                            .blocks = slot->blocks,
                            .length_in_file = chunk_part(i, slot->index),
                            .slots = t.shared.slots > 1 ? t.shared.slots : 1};
    ret->is_sealed = fs_stored(c->view, &id, &ret->chunk);
    ret->state = judge(&t);
    ret->needs_unpacking = needs_unpacking(&t);
    int64_t since_ns = c->now_ns - DAY_NS;
    ret->is_overdue = ret->state == COLD_DUE && rule->set_ns < since_ns && i->ctime_ns < since_ns &&
                      (is_cold(&t) || due_ns(&t) < since_ns);
    c->looks -= SLOT_LOOKS;
}

/* ---- space ---- */

static uint8_t present_layout(const struct verdict *v)
{
    return v->chunk.cold.layout != 0 ? v->chunk.cold.layout : v->layout;
}

bool policy_frees_space(const struct verdict *v)
{
    uint8_t from = present_layout(v), to = v->rule.layout;
    if (v->action != POLICY_ENCODE || layout_class(from) != layout_class(to))
        return false;
    unsigned before = layout_copies(from) * layout_needed(to),
             after = layout_copies(to) * layout_needed(from);
    if (layout_is_cold(from))
        return after <= before && v->rule.compresses >= v->chunk.compresses;
    return after < before;
}

bool policy_frees_space_on(const struct verdict *v, const struct shard_table *table,
                           uint32_t target)
{
    uint32_t number = ring_shard_of_chunk(v->chunk.id.inode, v->chunk.id.index, table->shard_count);
    const struct shard *s = shard_table_shard(table, present_layout(v), number);
    return target != 0 && s && policy_frees_space(v) &&
           shard_has_in_sync(s, present_layout(v), target);
}

/* ---- files ---- */

static bool file_get(struct policy_context *c, uint64_t inode, struct inode *ret)
{
    c->looks--;
    return inode_get(c->view, inode, ret) == 0 && S_ISREG(ret->mode);
}

static bool is_in_file(const struct inode *i, uint32_t index)
{
    return index < FILE_CHUNKS_MAX && chunk_part(i, index) > 0;
}

bool policy_judge(struct policy_context *c, uint64_t inode, uint32_t index, struct verdict *ret)
{
    struct inode i;
    struct rec_chunk_slot slot;
    if (!file_get(c, inode, &i) || !is_in_file(&i, index) ||
        chunk_get(c->view, &i, index, &slot) != 0)
        return false;
    struct fs_cold_rule rule = policy_of(c, &i);
    judge_slot(c, &i, &rule, &slot, ret);
    return true;
}

/* The first slot from this index on. Most files have no holes, so it seeks only after a miss. */
static bool next_slot(struct fs_view *v, const struct inode *i, uint32_t index,
                      struct rec_chunk_slot *ret)
{
    if (!is_in_file(i, index))
        return false;
    return chunk_get(v, i, index, ret) == 0 ||
           (slot_seek(v, i->number, index, ret) == 0 && is_in_file(i, ret->index) &&
            ret->index < cutoff_index(v, i->number));
}

bool policy_visit(struct policy_context *c, uint64_t inode, uint32_t *index, policy_visit_fn *each,
                  void *arg)
{
    struct inode i;
    struct rec_chunk_slot slot;
    struct verdict v;
    if (!file_get(c, inode, &i))
        return true;
    struct fs_cold_rule rule = policy_of(c, &i);
    while (next_slot(c->view, &i, *index, &slot)) {
        judge_slot(c, &i, &rule, &slot, &v);
        *index = slot.index + 1;
        if (!each(arg, &v) || c->looks <= 0)
            return !is_in_file(&i, *index);
    }
    return true;
}

int policy_next_file(struct policy_context *c, uint64_t *inode)
{
    struct row_key from = key_of_u64(TABLE_INODES, *inode);
    struct slice key, value;
    struct inode i;
    int status = row_seek(c->view, from, 1, &key, &value);
    for (; status == 0; status = row_next(c->view, from, 1, &key, &value)) {
        *inode = key_u64(key, 1);
        if (c->looks-- <= 0)
            return 0;
        if (inode_unpack(*inode, value, &i) == 0 && S_ISREG(i.mode) && i.chunk_total > 0)
            return 1;
    }
    return status;
}

/* ---- totals ---- */

void policy_totals_add(struct policy_totals *t, const struct verdict *v)
{
    struct rec_cold_total *sum = &t->by_state[v->state];
    uint64_t replica_bytes = (uint64_t)v->blocks * BLOCK_SIZE * layout_copies(v->layout);
    sum->state = (uint8_t)v->state;
    sum->files += t->last_inode[v->state] != v->inode;
    t->last_inode[v->state] = v->inode;
    sum->chunks++;
    sum->bytes += v->length;
    sum->cold_bytes += v->chunk.cold.layout != 0 ? v->length : 0;
    sum->replica_bytes += replica_bytes / v->slots;
    sum->disk_bytes +=
        (v->chunk.cold.layout != 0 ? sealed_part_bytes(&v->chunk) : replica_bytes) / v->slots;
    if (v->chunk.cold.layout != 0 && v->chunk.cold.layout == v->rule.layout)
        layout_set_add(&t->replaced, v->layout);
    if (v->state >= COLD_DUE)
        layout_set_add(&t->awaited, present_layout(v));
    t->overdue_bytes += v->is_overdue ? v->length : 0;
}
