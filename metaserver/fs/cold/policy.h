/* Compares chunks with the policy of their file (docs/internals/cold.md, "Policies"). This is the
 * only place that decides what a chunk needs. It reads the state, and changes nothing. A row that
 * cannot be read becomes the view's failure, and its file is skipped. One thread. */
#ifndef CAIRN_METASERVER_FS_COLD_POLICY_H
#define CAIRN_METASERVER_FS_COLD_POLICY_H

#include "metaserver/fs/cold/cold.h"
#include "metaserver/fs/cold/votes.h"

enum policy_action {
    POLICY_NOTHING,
    POLICY_ENCODE, /* make the parts of the rule's code, under the chunk's id */
    POLICY_COPY,   /* give the slot a warm chunk of its own */
    POLICY_PACK,   /* copy it into a new bundle with the rule's code */
};

/* The result for one slot of a file. */
struct verdict {
    enum cold_state state;
    enum policy_action action; /* none for a shared chunk that is due, but has no vote result yet */
    struct fs_cold_rule rule;  /* the file's policy; `dir` is 0 if it has none */
    bool is_overdue;           /* it has been due for over a day */
    bool needs_unpacking;      /* no rule frees the tail of this packed chunk, so the packer does */

    uint64_t inode, data_version;
    uint32_t generation; /* of the file */
    uint8_t layout;      /* of the file */
    bool is_frozen;      /* the slot */

    struct sealed chunk; /* as fs_stored gives it */
    bool is_sealed;
    uint32_t length, blocks; /* of the slot */
    uint32_t length_in_file; /* the bytes before the file's end, with holes */
    uint64_t slots;          /* of all files that have the chunk */
    bool has_vote;           /* this slot is to be counted, for `vote` */
    uint16_t vote;
};

/* What the verdicts depend on besides the rows. The caller sets all fields up to `looks`, and
 * zeroes the rest. It caches rules, so it must be released before the state changes. */
struct policy_context {
    const struct fs *fs;
    struct fs_view *view;
    int64_t now_ns;
    bool is_short[CLASS_COUNT]; /* of space */
    const struct votes *votes;  /* of the last complete pass */
    /* NULL; or inode -> the generation of a chunk that the disks have too long for a bundle. */
    const struct map *overlong;
    /* True if data in the layout `to` survives fewer failures of some kind than in `from`. */
    bool (*is_less_safe)(void *arg, uint8_t to, uint8_t from);
    void *arg;
    int64_t looks; /* the budget: each row that is read takes one */

    struct map rule_of_dir; /* borrows from `rules` */
    struct map rules;
};
void policy_context_release(struct policy_context *c);

/* Judges one slot. False: the file has none there. Takes no heed of the budget. */
bool policy_judge(struct policy_context *c, uint64_t inode, uint32_t index, struct verdict *ret);

/* E19: true if the action is to encode, and frees at least as much of its class as the parts take.
 */
bool policy_frees_space(const struct verdict *v);
/* The same, and this target has some of what is freed. False for target 0. */
bool policy_frees_space_on(const struct verdict *v, const struct shard_table *table,
                           uint32_t target);

/* Calls `each` for the file's slots from *index on, and advances *index. Stops when `each` returns
 * false, or the budget is used up; but judges at least one slot. True: no slot is left. */
typedef bool policy_visit_fn(void *arg, const struct verdict *v);
bool policy_visit(struct policy_context *c, uint64_t inode, uint32_t *index, policy_visit_fn *each,
                  void *arg);

/* Advances *inode to the first file from there on that a rule can concern, and returns 1.
 * 0: the budget is used up first. -ERR_NO_ENTRY: there is none. Or an error of the store. */
int policy_next_file(struct policy_context *c, uint64_t *inode);

/* Sums of verdicts, by state. All zero at first. */
struct policy_totals {
    struct rec_cold_total by_state[COLD_STATES_END];
    uint64_t last_inode[COLD_STATES_END]; /* so that a file counts once in each */
    uint64_t overdue_bytes;
    struct layout_set replaced; /* the layouts of the files that have their rule's code */
    struct layout_set awaited;  /* the present layouts of the chunks that should get it */
};
void policy_totals_add(struct policy_totals *t, const struct verdict *v);
/* True if a truncate has left so much of a small file's chunk that it needs a copy to be packed. */
bool policy_is_overlong(const struct policy_context *c, const struct chunk_id *id);

#endif
