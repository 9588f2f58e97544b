/* Internal functions of the shard_*.c files, which change the shard table. */
#ifndef CAIRN_RING_SHARD_PRIVATE_H
#define CAIRN_RING_SHARD_PRIVATE_H

#include "common/ring/shard_table.h"

/* In sync as far as writes are concerned: INSYNC or LEAVING. */
static inline bool slot_is_good(const struct slot *slot)
{
    return slot->state == SLOT_INSYNC || slot->state == SLOT_LEAVING;
}

/* The only place where a slot's state is written. */
void slot_set(const struct shard *s, struct slot *slot, enum slot_state to);
/* A slot that is not in sync gets another target, SYNCING. */
void slot_give(const struct shard *s, struct slot *slot, uint32_t to);
/* Records in s->left that a slot has left `target` by the current change. Call it before
 * shard_changed. */
void shard_left(struct shard *s, uint32_t target, uint64_t chunks, uint64_t bytes);
/* Completes a change: raises the epoch and the versions, and clears move.outgoing of a finished
 * move. */
void shard_changed(struct shard_table *t, struct shard *s, unsigned layout, uint64_t version);
/* The only place where a shard's changed_version is written. `s` lies in that table. */
void shard_set_version(struct shard_table *t, struct shard *s, unsigned layout, uint64_t version);
/* Call it after each change of a field of rec_target_info. Else partial replies omit the target. */
void target_changed(struct shard_table *t, struct target *target, uint64_t version);
/* True if the target is up, not draining, and of the layout's class. A plan that is older than a
 * drain must not fill the target again (D18). */
bool target_may_receive(const struct shard_table *t, unsigned layout, uint32_t id);
/* Only the in-sync members with the highest rank stay in sync. So a slow target keeps serving where
 * it has the last good copy (B4). */
enum target_rank { RANK_DOWN, RANK_ASIDE, RANK_UP };
enum target_rank target_rank(const struct shard_table *t, uint32_t id);
bool target_is_up(const struct shard_table *t, uint32_t id); /* RANK_UP */
/* The highest rank among the in-sync members other than `target`, the incoming one included.
 * RANK_DOWN: none of them is up. */
enum target_rank shard_best_other(const struct shard_table *t, const struct shard *s,
                                  unsigned layout, uint32_t target);
/* As shard_table_target, but not const. */
struct target *shard_target_of(struct shard_table *t, uint32_t id);
/* The target's slot in the shard, or NULL. */
struct slot *shard_slot_of(struct shard *s, unsigned layout, uint32_t target);
/* Makes the states of the slots fit those of their targets; true when something changed. */
bool shard_settle(const struct shard_table *t, struct shard *s, unsigned layout);
/* The shard, if it is formed and has this epoch; else NULL. */
struct shard *shard_at_epoch(struct shard_table *t, unsigned layout, uint32_t shard,
                             uint64_t epoch);
/* A slot that became in sync goes behind the other in-sync ones: its predecessors may hold
 * operations that it has not seen, the reverse may not happen. */
void shard_move_behind(struct shard *s, unsigned layout, struct slot *joined);

/* ---- returns (shard_return.c); each true when something changed ---- */

/* A target that is up again. */
struct comeback {
    uint32_t target;
    bool was_away;       /* it registers; else it is merely no longer put aside */
    bool is_new_process; /* also set if its disk went back */
    bool has_forgotten;  /* it has lost its page cache */
    bool went_back;
    bool is_restored; /* with went_back: the right disk has returned, after an older one */
};
/* Compares the label of a target that registers with what the log knows of it. Sets c->went_back
 * and c->is_restored. */
void disk_register(const struct shard_table *t, struct target *target, uint64_t version,
                   uint64_t flushed_index, struct comeback *c);
/* The target has just become the authority. Makes the complete members its witnesses. */
bool proof_begin(const struct shard_table *t, struct shard *s, unsigned layout,
                 const struct comeback *c);
/* REPORT_WRITES or REPORT_COMPARED, of an in-sync member in the present epoch. */
bool proof_report(struct shard *s, enum shard_report_kind kind);
/* Updates the marks of the slots in which the returning target was last in sync, and is not now. */
bool marks_register(struct shard *s, unsigned layout, const struct comeback *c);
/* Clears the marks of removed targets, so that the shard does not wait for them. */
bool marks_remove(const struct shard_table *t, struct shard *s, unsigned layout);
/* Clears marks that no longer apply, and raises forgot_epoch for a witness that has lost its page
 * cache. Part of each change. */
void marks_settle(struct shard *s);

/* ---- cold shards (shard_cold.c): as the functions of the same names for warm ones ---- */

bool cold_settle(const struct shard_table *t, struct shard *s, unsigned layout);
bool cold_register(const struct shard_table *t, struct shard *s, unsigned layout,
                   const struct comeback *c);
/* These two complete the change. */
bool cold_report(struct shard_table *t, uint64_t version, struct shard *s,
                 const struct rec_shard_report *report);
bool cold_change(struct shard_table *t, uint64_t version, const struct rec_slot_change *c);
int cold_check(const struct shard_table *t, unsigned layout, uint32_t number, struct err_text *why);

/* ---- moves (shard_move.c); each true when something changed ---- */

/* The incoming target, in sync, takes the slot. */
void move_finish(struct shard *s, unsigned layout);
/* The outgoing target keeps its slot, in sync. `again`: the incoming one is filled again. */
void move_revert(struct shard *s, unsigned layout, bool again);
/* Ends a move whose incoming target is in sync, if either target ranks below the best in-sync
 * member: reverts it for the incoming target, finishes it for the outgoing one. Call it before the
 * slots are settled. */
bool move_settle_in_sync(const struct shard_table *t, struct shard *s, unsigned layout);
/* If a slot lacks its copy while a target is about to leave, the incoming target takes that slot,
 * and the outgoing target stays. A target that was being filled in that slot becomes the incoming
 * one. Call it after the slots are settled. */
bool move_settle_short(const struct shard_table *t, struct shard *s, unsigned layout);
/* Slots or targets have changed: an incoming target that is being filled takes the slot at once
 * when that is not in sync any more, and is dropped when it is down itself. Call it after the slots
 * are settled. */
bool move_settle_filling(const struct shard_table *t, struct shard *s, unsigned layout);
/* A report about the incoming target, or about a leaving one. */
bool move_report(const struct shard_table *t, struct shard *s,
                 const struct rec_shard_report *report);

#endif
