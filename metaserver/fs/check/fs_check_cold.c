/* The check of sealed and cold chunks, and of the rules. */
#include <string.h>

#include "metaserver/fs/check/fs_check_private.h"
#include "metaserver/fs/snapshots/history.h"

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
    if (w->cold_listed != w->cold.chunks || memcmp(&said, &w->cold, sizeof said) != 0)
        return WRONG(w, "counters of cold chunks: %llu/%llu, %llu listed",
                     (unsigned long long)said.chunks, (unsigned long long)w->cold.chunks,
                     (unsigned long long)w->cold_listed);
    return 0;
}
