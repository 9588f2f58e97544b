/* Compares chunks with the policy of their file (docs/internals/cold.md, "Policies"). This is the
 * only place that decides what a chunk needs. It reads the state, and changes nothing. A row that
 * cannot be read becomes the view's failure, and its file is skipped. One thread. */
#ifndef CAIRN_METASERVER_FS_PLACES_POLICY_H
#define CAIRN_METASERVER_FS_PLACES_POLICY_H

#include "metaserver/fs/places/bundles.h"
#include "metaserver/fs/places/votes.h"

/* The result for one slot of a file. */
struct verdict {
    enum cold_state state;
    struct fs_cold_rule rule; /* the file's policy; `dir` is 0 if it has none */
    bool is_overdue;          /* it has been due for over a day, or is shared and less durable */

    /* The chunk is to move into a new bundle. In the state COLD_DUE that is the work of its rule's
     * job, and else of the packer. False for a shared chunk that has no result of a vote yet. */
    bool moves;
    struct bundle_form form;
    uint32_t trimmed_length; /* not 0: it keeps only so many bytes */

    uint64_t inode, data_version;
    uint8_t layout; /* of the file */
    bool is_frozen; /* the slot */

    struct sealed chunk;     /* as fs_stored gives it */
    uint32_t length, blocks; /* of the slot */
    uint64_t slots;          /* of all files that have the chunk */
    struct vote vote;        /* if that is more than one */
};

/* What the verdicts depend on besides the rows. The caller sets all fields up to `looks`, and
 * zeroes the rest. It caches rules, so it must be released before the state changes. */
struct policy_context {
    const struct fs *fs;
    struct fs_view *view;
    int64_t now_ns;
    int64_t rested_ns; /* a small file that has not changed since is packed; INT64_MIN = none is */
    bool is_short[CLASS_COUNT]; /* of space */
    const struct votes *votes;  /* of the last complete pass */
    /* NULL; or inode -> the generation of a chunk that the disks have too long for a small member.
     */
    const struct map *overlong;
    /* True if data in the layout `to` survives fewer failures of some kind than in `from`. */
    bool (*is_less_safe)(void *arg, uint8_t to, uint8_t from);
    void *arg;
    int64_t looks; /* the budget: each row that is read takes one */

    struct map rule_of_dir; /* borrows from `rules` */
    struct map rules;
};
void policy_context_release(struct policy_context *c);

/* Judges one slot. False: the file has none there. Takes no heed of the budget. Unlike the two
 * functions below, it trusts no earlier vote for a less durable form, so a move needs its verdict.
 */
bool policy_judge(struct policy_context *c, uint64_t inode, uint32_t index, struct verdict *ret);

/* E19: true if the move frees at least as much of its class as its parts take. */
bool policy_frees_space(const struct verdict *v);

/* Calls `each` for the file's slots from *index on, and advances *index. Stops when the budget is
 * used up, which it is once `each` returns false; but judges at least one slot. True: no slot is
 * left. */
typedef bool policy_visit_fn(void *arg, const struct verdict *v);
bool policy_visit(struct policy_context *c, uint64_t inode, uint32_t *index, policy_visit_fn *each,
                  void *arg);

/* The same for all files from *at on, up to the inode `last`. After an error of the store it stays
 * where it is. */
struct policy_cursor {
    uint64_t inode;
    uint32_t index;
};
bool policy_scan(struct policy_context *c, struct policy_cursor *at, uint64_t last,
                 policy_visit_fn *each, void *arg);

/* Sums of verdicts, by state. All zero at first. */
struct policy_totals {
    struct rec_cold_total by_state[COLD_STATES_END];
    uint64_t last_inode[COLD_STATES_END]; /* so that a file counts once in each */
    uint64_t overdue_bytes;
    struct layout_set replaced; /* the layouts of the files that have their rule's code */
    struct layout_set awaited;  /* the present layouts of the chunks that should get it */
};
void policy_totals_add(struct policy_totals *t, const struct verdict *v);

#endif
