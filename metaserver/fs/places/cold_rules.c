/* Stores and finds the *cold rules* (cold.h). A rule belongs to a directory, and says which erasure
 * code the files below it should get, and after what time. It applies down to the next rule. A rule
 * with the layout 0 names no code. This file only keeps the rows; policy.c applies them.
 *
 * A missing rule is returned as all zeros, so `dir` is 0. */
#include "metaserver/fs/places/cold.h"
#include "metaserver/fs/state.h"

enum { RULE_SIZE = 14, RULE_SIZE_WITH_RATE = 22, RULES_IN_REPLY = 4096 };
enum { RULE_COMPRESSES = 1, RULE_FORCED = 2, RULE_WARMS = 4 };

int cold_rule_unpack(struct slice key, struct slice value, struct fs_cold_rule *ret)
{
    const uint8_t *p = value.data;
    if (key.size != 9 || (value.size != RULE_SIZE && value.size != RULE_SIZE_WITH_RATE) ||
        (p[0] != 0 && !layout_is_cold(p[0])))
        return -ERR_CORRUPT;
    *ret = (struct fs_cold_rule){.dir = key_u64(key, 1),
                                 .layout = p[0],
                                 .compresses = (p[1] & RULE_COMPRESSES) != 0,
                                 .is_forced = (p[1] & RULE_FORCED) != 0,
                                 .warms = (p[1] & RULE_WARMS) != 0,
                                 .after_s = load_u32(p + 2),
                                 .rate_max = value.size > RULE_SIZE ? load_u64(p + RULE_SIZE) : 0,
                                 .set_ns = (int64_t)load_u64(p + 6)};
    return 0;
}

static int rule_get(struct fs_view *v, uint64_t dir, struct fs_cold_rule *ret)
{
    struct row_key key = key_of_u64(TABLE_COLD_RULES, dir);
    struct slice value;
    int status = row_get(v, key, &value);
    return status != 0 ? status : view_fail(v, cold_rule_unpack(key_slice(&key), value, ret));
}

struct fs_cold_rule fs_cold_rule_at(struct fs_view *v, uint64_t dir)
{
    struct fs_cold_rule rule = {0};
    (void)rule_get(v, dir, &rule);
    return rule;
}

bool fs_has_cold_rule(struct fs_view *v, uint64_t dir)
{
    struct fs_cold_rule rule;
    return rule_get(v, dir, &rule) == 0;
}

int fs_next_cold_rule(struct fs_view *v, uint64_t from, struct fs_cold_rule *ret)
{
    struct slice key, value;
    int status = row_seek(v, key_of_u64(TABLE_COLD_RULES, from), 1, &key, &value);
    return status != 0 ? status : view_fail(v, cold_rule_unpack(key, value, ret));
}

void cold_rule_put(struct fs *fs, const struct fs_cold_rule *rule)
{
    uint8_t row[RULE_SIZE_WITH_RATE] = {rule->layout, (uint8_t)(rule->compresses * RULE_COMPRESSES |
                                                                rule->is_forced * RULE_FORCED |
                                                                rule->warms * RULE_WARMS)};
    store_u32(row + 2, rule->after_s);
    store_u64(row + 6, (uint64_t)rule->set_ns);
    store_u64(row + RULE_SIZE, rule->rate_max);
    row_put(fs, key_of_u64(TABLE_COLD_RULES, rule->dir),
            slice_of(row, rule->rate_max != 0 ? RULE_SIZE_WITH_RATE : RULE_SIZE));
}

void cold_rule_remove(struct fs *fs, uint64_t dir)
{
    if (fs_has_cold_rule(&fs->writer, dir))
        row_remove(fs, key_of_u64(TABLE_COLD_RULES, dir));
}

bool cold_rules_agree(const struct fs_cold_rule *a, const struct fs_cold_rule *b)
{
    return (a->dir == 0) == (b->dir == 0) && a->layout == b->layout &&
           a->compresses == b->compresses && a->is_forced == b->is_forced && a->warms == b->warms &&
           a->after_s == b->after_s && a->rate_max == b->rate_max;
}

/* A rule that already agrees is left alone, so that it keeps the time at which it was set. */
void cold_rule_copy(struct op *o, uint64_t dir, struct fs_cold_rule rule)
{
    struct fs_cold_rule present = fs_cold_rule_at(o->view, dir);
    if (cold_rules_agree(&present, &rule))
        return;
    if (rule.dir == 0) {
        cold_rule_remove(o->fs, dir);
        return;
    }
    rule.dir = dir;
    rule.set_ns = o->now_ns;
    cold_rule_put(o->fs, &rule);
}

/* Climbs from the inode to the nearest rule. A file climbs by the one name that its sums use,
 * `counted_in`. The climb ends at an inode without a name. */
struct fs_cold_rule fs_cold_rule_of(struct fs_view *v, uint64_t inode)
{
    struct fs_cold_rule rule = {0};
    struct inode i;
    int status = inode_get(v, inode, &i);
    for (unsigned depth = 0; status == 0 && depth <= 3 * FS_DEPTH_MAX; depth++) {
        uint64_t above = S_ISDIR(i.mode) ? i.parent : i.counted_in;
        if (rule_get(v, i.number, &rule) == 0 || i.number == ROOT_INODE || i.nlink == 0)
            break;
        status = inode_get(v, above, &i);
    }
    return rule;
}

int query_cold_rule(struct query *q, const struct msg_cold_rule *m)
{
    struct fs_cold_rule rule = fs_cold_rule_of(q->view, m->inode);
    encode_cold_rule_r(q->out, &(struct msg_cold_rule_r){.layout = rule.layout,
                                                         .compresses = rule.compresses,
                                                         .after_s = rule.after_s,
                                                         .is_forced = rule.is_forced,
                                                         .warms = rule.warms,
                                                         .rate_max = rule.rate_max});
    return 0;
}

int query_cold_rules(struct query *q, const struct msg_cold_rules *m)
{
    struct msg_cold_rules_r r = {0};
    struct bytes list = {0};
    struct fs_cold_rule rule = {.dir = m->after};
    for (; r.rules.count < RULES_IN_REPLY && rule.dir < UINT64_MAX &&
           fs_next_cold_rule(q->view, rule.dir + 1, &rule) == 0;
         r.rules.count++)
        put_rec_cold_rule_info(&list, &(struct rec_cold_rule_info){.dir = rule.dir,
                                                                   .layout = rule.layout,
                                                                   .compresses = rule.compresses,
                                                                   .after_s = rule.after_s,
                                                                   .is_forced = rule.is_forced,
                                                                   .warms = rule.warms,
                                                                   .rate_max = rule.rate_max});
    r.rules.raw = bytes_slice(&list);
    encode_cold_rules_r(q->out, &r);
    bytes_release(&list);
    return 0;
}
