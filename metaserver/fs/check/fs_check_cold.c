/* fsck: sealed chunks, bundles, cold chunks, and the rules of directories. Each check_ function is
 * called for the rows of one table, and reports a finding with WRONG. check_cold_totals runs last.
 *
 * - Each sealed chunk must belong to a file, a snapshot or a bundle, and must not be writable.
 * - Each packed chunk must lie in its bundle, and each bundle must count exactly its members.
 * - Each cold chunk must be listed under its shard, and be counted in the totals.
 *
 * Two tables are compared in constant memory by *marks*, which are hashes. Each member adds a mark,
 * and each bundle subtracts those of the members that it claims, so the sum must end at 0.
 * w->by_layout recounts the users of each shard table. */
#include <string.h>

#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/check/fs_check_private.h"
#include "metaserver/fs/snapshots/history.h"

/* The mark is linear in the counts. So the marks of a bundle's members add up to that of its
 * row. */
static uint64_t mark_bundle(uint64_t number, uint64_t members, uint64_t blocks)
{
    return (members + (blocks << 24)) * (mark_of(number) | 1);
}

static int check_member(struct walk *w, const struct sealed *c)
{
    struct chunk_id id = packed_bundle(&c->packed);
    struct bundle b;
    struct inode i;
    struct sealed listed;
    unsigned long long inode = c->id.inode;
    w->bundle_marks += mark_bundle(id.inode, 1, member_blocks(c->packed.length));
    if (!fs_bundle(w->view, &id, &b) || export_of(id.inode) != export_of(inode) ||
        c->packed.block + member_blocks(c->packed.length) > b.blocks)
        return WRONG(w, "packed chunk of inode %llu is outside its bundle", inode);
    w->member_count++;
    if (fs_next_member(w->view, id.inode, c->packed.block, &listed) != 0 ||
        !chunk_id_equal(&listed.id, &c->id))
        return WRONG(w, "packed chunk of inode %llu is not listed in its bundle", inode);
    if (!packed_is_single(&c->packed) && inode_get(w->view, inode, &i) == 0 &&
        i.first.origin == 0 && i.first.generation == c->id.generation && i.layout != b.layout)
        return WRONG(w, "packed chunk of inode %llu has another layout than its bundle", inode);
    return 0;
}

/* Each member was found in the list by check_member. So equal counts prove that it has no
 * others. */
int check_member_row(struct walk *w, struct slice key, struct slice value)
{
    (void)key, (void)value;
    w->member_count--;
    return 0;
}

int check_bundle(struct walk *w, struct slice key, struct slice value)
{
    struct bundle b;
    if (bundle_unpack(key, value, &b) != 0 || !inode_was_given(&w->state, b.id.inode))
        return WRONG(w, "bundle %llu: unreadable, or of no number that was given out",
                     (unsigned long long)key_u64(key, 1));
    w->bundle_marks -= mark_bundle(b.id.inode, b.members, b.live_blocks);
    if (b.layout == 0 && b.members > 0 && fs_chunk_cold(w->view, &b.id).layout == 0)
        return WRONG(w, "bundle %llu has neither replicas nor parts",
                     (unsigned long long)b.id.inode);
    w->by_layout[b.layout] += b.layout != 0;
    w->by_layout[b.code] += b.code != 0;
    w->by_layout[b.contents_layout] += b.contents_layout != 0;
    return 0;
}

int check_sealed(struct walk *w, struct slice key, struct slice value)
{
    struct sealed c;
    struct inode i;
    struct rec_chunk_slot slot;
    unsigned long long inode = key_u64(key, 1);
    if (sealed_unpack(key, value, &c) != 0 || fs_find_chunk(w->view, &c.id) != 0)
        return WRONG(w, "sealed chunk of inode %llu: unreadable, or of no file", inode);
    if (inode_get(w->view, c.id.inode, &i) == 0 && chunk_get(w->view, &i, c.id.index, &slot) == 0 &&
        slot.generation == c.id.generation && !slot_is_frozen(&i, &slot) &&
        !inode_is_due(w->view, &w->state.history, &i))
        return WRONG(w, "sealed chunk of inode %llu is not frozen", inode);
    if (c.packed.bundle != 0)
        return check_member(w, &c);
    if (c.cold.layout == 0)
        return 0;
    w->by_layout[c.cold.layout]++;
    cold_totals_add(&w->cold, &c, 1);
    if (row_get(w->view, key_of_cold(&c, w->state.shard_count), &value) != 0)
        return WRONG(w, "cold chunk of inode %llu is not listed in its shard", inode);
    return 0;
}

int check_listed(struct walk *w, struct slice key, struct slice value)
{
    (void)key, (void)value;
    w->cold_listed++;
    return 0;
}

int check_cold_rule(struct walk *w, struct slice key, struct slice value)
{
    struct fs_cold_rule rule;
    struct inode i;
    if (cold_rule_unpack(key, value, &rule) != 0 || inode_get(w->view, rule.dir, &i) != 0 ||
        !S_ISDIR(i.mode))
        return WRONG(w, "cold rule of inode %llu: unreadable, or of no directory",
                     (unsigned long long)key_u64(key, 1));
    return 0;
}

int check_cold_totals(struct walk *w)
{
    struct fs_cold_totals said = fs_cold_totals(w->view);
    if (w->bundle_marks != 0 || w->member_count != 0)
        return WRONG(w, "bundles: their members differ from a recount");
    if (w->cold_listed != w->cold.chunks || memcmp(&said, &w->cold, sizeof said) != 0)
        return WRONG(w, "counters of cold chunks: %llu/%llu, %llu listed",
                     (unsigned long long)said.chunks, (unsigned long long)w->cold.chunks,
                     (unsigned long long)w->cold_listed);
    return 0;
}
