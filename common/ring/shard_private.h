/* What the parts of the shard table's changes share. */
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
/* Notes it for the change that is being made: before shard_changed. */
void shard_left(struct shard *s, uint32_t target, uint64_t chunks, uint64_t bytes);
/* Raises the epoch. Whoever left by the change before is forgotten. */
void shard_changed(struct shard_table *t, struct shard *s, uint64_t version);
/* After each change of what rec_target_info has: else nobody is told. */
void target_changed(struct shard_table *t, struct target *target, uint64_t version);
/* Up, and nobody wants it empty: a plan that is older than a drain must not fill it again (D18). */
bool target_may_receive(const struct shard_table *t, uint32_t id);
/* Where members in sync differ, the lower ones go (B4). */
enum target_rank { RANK_DOWN, RANK_ASIDE, RANK_UP };
enum target_rank target_rank(const struct shard_table *t, uint32_t id);
bool target_is_up(const struct shard_table *t, uint32_t id); /* RANK_UP */
/* The highest of the members in sync other than `target`, the incoming one included. DOWN: nobody
 * has the data now. */
enum target_rank shard_best_other(const struct shard_table *t, const struct shard *s,
                                  unsigned copies, uint32_t target);
/* shard_table_target, to be changed. */
struct target *shard_target_of(struct shard_table *t, uint32_t id);
/* NULL when it has none. */
struct slot *shard_slot_of(struct shard *s, unsigned copies, uint32_t target);
/* Makes the states of the slots fit those of their targets; true when something changed. */
bool shard_settle(const struct shard_table *t, struct shard *s, unsigned copies);
/* NULL unless it is formed and has this epoch. */
struct shard *shard_at_epoch(struct shard_table *t, unsigned copies, uint32_t shard,
                             uint64_t epoch);
/* A slot that became in sync goes behind the other in-sync ones: its predecessors may hold
 * operations that it has not seen, the reverse may not happen. */
void shard_move_behind(struct shard *s, unsigned copies, struct slot *joined);

/* ---- returns (shard_return.c); each true when something changed ---- */

/* A target that is up again. */
struct comeback {
    uint32_t target;
    bool was_away;       /* it registers; else it is merely no longer put aside */
    bool is_new_process; /* or knows as little as one: its disk went back */
    bool has_forgotten;  /* it has lost its page cache */
    bool went_back;
    bool is_restored; /* with went_back: it is the disk of before it went back the last time */
};
/* Compares the label of a target that registers with what the log knows of it. Sets the last two
 * of `c`. */
void disk_register(const struct shard_table *t, struct target *target, uint64_t version,
                   uint64_t flushed_index, struct comeback *c);
/* The target has just become the only one in sync. */
bool proof_begin(const struct shard_table *t, struct shard *s, unsigned copies,
                 const struct comeback *c);
/* REPORT_WRITES or REPORT_COMPARED, of an in-sync member in the present epoch. */
bool proof_report(struct shard *s, enum shard_report_kind kind);
/* For the slots in which the target was in sync last, and is not now. */
bool marks_register(struct shard *s, unsigned copies, const struct comeback *c);
/* Nothing is expected any more of targets that were removed. */
bool marks_remove(const struct shard_table *t, struct shard *s, unsigned copies);
/* What follows from the marks; part of each change. */
void marks_settle(struct shard *s);

/* ---- moves (shard_move.c); each true when something changed ---- */

/* The incoming target, in sync, takes the slot. */
void move_finish(struct shard *s, unsigned copies);
/* The outgoing target keeps its slot, in sync. `again`: the incoming one is filled again. */
void move_revert(struct shard *s, unsigned copies, bool again);
/* Targets' states have changed: the incoming target in sync, or the one it follows, may be gone.
 * Nothing happens while nobody in sync is up. Before the slots are looked at. */
bool move_settle_in_sync(const struct shard_table *t, struct shard *s, unsigned copies);
/* A slot lacks its copy while another one's target is about to leave: the incoming target takes the
 * empty slot, and nobody leaves. Where that slot's own target is being filled it becomes the
 * incoming one. After the slots. */
bool move_settle_short(const struct shard_table *t, struct shard *s, unsigned copies);
/* Slots or targets have changed: an incoming target that is being filled takes the slot at once
 * when that is not in sync any more, and is dropped when it is down itself. After the slots. */
bool move_settle_filling(const struct shard_table *t, struct shard *s, unsigned copies);
/* A report about the incoming target, or about a leaving one. */
bool move_report(const struct shard_table *t, struct shard *s,
                 const struct rec_shard_report *report);

#endif
