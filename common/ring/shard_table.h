/* The shard table: targets, and for each shard the chain of slots that hold its copies. Held by the
 * state machine, by every chunkserver and by every client. Pure; one thread at a time.
 *
 * The state machine changes it by the functions below, one Raft command each (`version` = the
 * command's index); the others only decode what they are sent. Each change of a shard raises its
 * epoch, by one unless a registration brings a higher one, and sets its changed_version.
 *
 * The rules (van Renesse, Schneider 2004 with the membership in the consensus group;
 * docs/internals/placement.md): a formed shard always has an in-sync slot; an in-sync slot has
 * every acknowledged write; a slot leaves INSYNC only while another in-sync slot's target is up, so
 * that the last good copy is never given away; it comes back only through a resync that its source
 * reports. A cold shard has simpler rules, in shard_cold.c. */
#ifndef CAIRN_RING_SHARD_TABLE_H
#define CAIRN_RING_SHARD_TABLE_H

#include <stdint.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/ring/ring.h"
#include "common/ring/shard_proof.h"
#include "common/wire/codec.h"

enum {
    SHARD_COUNT_MAX = 65536,
    SHARD_GROUP = 128, /* consecutive numbers; see shard_table.group_versions */
    TARGET_COUNT_MAX = 4096,
    TARGET_TEXT_MAX = 80,
    SHARD_REPORTS_MAX = 4096, /* in one message: 160 KiB */
    SLOT_PACKED_SIZE = 5,     /* u32 target, u8 state and marks, in rec_shard_slots.slots */
    MOVE_PACKED_SIZE = 9, /* u32 incoming, u32 outgoing, u8 state, behind them when there is one */
    FORGOT_PACKED_SIZE = 8, /* u64 forgot_epoch, last, when it is not 0 */
    SLOTS_PACKED_MAX = SLOTS_MAX * SLOT_PACKED_SIZE + MOVE_PACKED_SIZE + FORGOT_PACKED_SIZE,
    SLOT_PAST_SIZE = 12, /* in a row of the database: u32 instead_of, u64 left_epoch if it has one,
                          * else held_epoch */
    MOVE_SIZES_SIZE = 16,
    SHARD_ROW_MAX = SLOTS_PACKED_MAX + MOVE_SIZES_SIZE + SLOTS_MAX * SLOT_PAST_SIZE,
    CHAIN_VIEW_MAX = COPIES_MAX + 1,
};

struct target {
    uint32_t id; /* from 1, never reused */
    struct uuid uuid;
    char name[TARGET_TEXT_MAX];    /* c1; for people */
    char address[TARGET_TEXT_MAX]; /* host:port of its chunkserver */
    char host[TARGET_TEXT_MAX];    /* failure domain */
    enum target_state state;
    uint64_t incarnation; /* of the process that registered last */
    uint32_t weight;      /* RING_WEIGHT_MEAN = mean */
    enum target_admin admin;
    /* Its load does not fit its weight yet: it has joined, lost slots while it was down, or got
     * another weight. */
    bool rebalance;
    uint8_t disk_class; /* it has slots only in tables of this class; never changes */
    bool aside;         /* much slower than the others (B3 to B5) */
    bool full; /* new files begin elsewhere, where they can; only the state machine knows it */
    /* For TARGET_MAINTENANCE, else 0: the duration (0 = no end), and the version of the command
     * that began it. Only the state machine knows them. */
    uint64_t maintenance_ms, maintenance_version;
    /* The version of the last change that shard_table_encode sends. Only the state machine knows
     * it, and does not store it: see shard_table.known_since. */
    uint64_t changed_version;
    /* Only the state machine knows the fields from here on. This is the last known index in the
     * disk's label. A disk that registers with a lower one went back in time. */
    uint64_t flushed_index;
    uint64_t right_from, right_before; /* after it went back: the range of the right disk's index */
    uint8_t faults;                    /* enum disk_faults, until an operator has seen them */
    /* It has had no lease since this log entry, so its label cannot be higher (D4).
     * 0 = it is up. */
    uint64_t offline_index;
};

/* What decides which copy counts after all in-sync members were down (docs/internals/authority.md).
 * The bits share a byte with the state of the slot. */
enum slot_marks {
    /* Of a slot that is not in sync. They describe the target that was in sync there last, which is
     * `instead_of` if the slot was given away. */
    SLOT_COMPLETE = 1u << 2, /* no write or sync was acknowledged without it */
    SLOT_WITNESS = 1u << 3,  /* it was complete when the authority returned, and was not compared */
    SLOT_FORGOT = 1u << 4,   /* it has lost its page cache since it was in sync */
    /* Of the only in-sync slot. */
    SLOT_EARLY = 1u << 5,     /* it returned less than return_wait ago */
    SLOT_WENT_BACK = 1u << 6, /* its disk is an older state of itself, and was not compared */
    SLOT_MARKS = SLOT_COMPLETE | SLOT_WITNESS | SLOT_FORGOT | SLOT_EARLY | SLOT_WENT_BACK,
};

struct slot {
    uint32_t target;
    enum slot_state state;
    uint8_t marks; /* enum slot_marks */
    /* 0 while the slot is in sync. Only the state machine knows them. */
    bool is_intact; /* its target stopped cleanly while in sync, and no resync has begun since */
    uint32_t instead_of; /* the slot's former target, until the new one is filled */
    uint64_t left_epoch; /* held_epoch of `instead_of`, which keeps its copy until then */
    uint64_t held_epoch; /* of the shard when this target was last in sync; 0 = never */
};

/* A slot on its way to another target. SYNCING: the incoming one is being filled beside the slot,
 * which is INSYNC. INSYNC: it has everything, and the slot is LEAVING until its target reports that
 * it serves no more reads. At most one slot of a shard moves at a time. */
struct shard_move {
    uint32_t incoming; /* 0 = no slot moves */
    /* The slot's target. If `incoming` is 0: the target that left in the last change, after it
     * reported that it serves no more reads. */
    uint32_t outgoing;
    enum slot_state state;
    uint64_t chunks, bytes; /* INSYNC: as its source counted; only the state machine knows them */
};

/* Records that a slot has finally left a target: its new target is in sync. */
struct shard_left {
    uint64_t epoch; /* after that change; equals the shard's if it was the last change */
    uint32_t target;
    uint64_t chunks, bytes;
};

struct shard {
    uint64_t epoch; /* 0 = not formed */
    uint64_t changed_version;
    /* The copy that was the authority in this epoch may have lacked writes of earlier epochs that
     * were acknowledged and not synced: its machine had lost power, or the operator accepted a
     * loss. 0 = never. */
    uint64_t forgot_epoch;
    struct shard_move move;
    struct shard_left left; /* for the caller that applied the change; not stored */
    struct slot slot[SLOTS_MAX];
};

struct shard_table {
    uint64_t version; /* of the last change */
    /* The targets' changed_version fields cover all changes after this version. It rises when a
     * target is dropped, and when the table is read from the database. */
    uint64_t known_since;
    uint32_t shard_count;
    uint32_t target_next; /* the first id that was never given out; 0 = the last one's successor */
    unsigned target_count, target_capacity;
    struct target *targets;           /* ascending ids */
    struct shard *shards[LAYOUT_END]; /* by layout: shard_count each, or NULL when not formed */
    /* By layout; 0 = that table was never given up. Else its old epochs are at most this number,
     * and its future epochs are above it. Outside the state machine it only says that the table is
     * gone. */
    uint64_t unformed[LAYOUT_END];
    /* No shard of a group, in any table, has a higher changed_version. */
    uint64_t group_versions[SHARD_COUNT_MAX / SHARD_GROUP];
};

void shard_table_init(struct shard_table *t, uint32_t shard_count);
void shard_table_release(struct shard_table *t);

/* ---- look-ups ---- */

/* NULL when there is none. Valid until the next change of the table. */
const struct target *shard_table_target(const struct shard_table *t, uint32_t id);
/* Finds up to `max` targets that could relay a connection between `self` (0 = none) and `target`.
 * They are up, and on other machines than these two. The choice varies by pair, to spread the load.
 * Returns their count. */
unsigned shard_table_others(const struct shard_table *t, uint32_t target, uint32_t self,
                            const struct target **ret_others, unsigned max);
/* True if both targets are on one machine: their addresses differ at most in the port. False if `a`
 * is NULL. */
bool target_is_same_place(const struct target *a, const struct target *b);
/* The target's weight on the ring; 0 while it is draining, or if it was removed. */
uint32_t target_ring_weight(const struct target *target);
/* NULL if the uuid is unknown, or its target was removed. */
const struct target *shard_table_target_by_uuid(const struct shard_table *t,
                                                const struct uuid *uuid);
/* Builds the hash ring of one class of the table's targets. Zones, racks and hosts come from their
 * `host`; a text that placement_domain_parse refuses is a host name. `weights` has the order of
 * t->targets. The caller destroys the ring. */
struct ring *shard_table_ring(const struct shard_table *t, unsigned disk_class,
                              const uint32_t *weights);
/* True if a target of this class is in the table. */
bool shard_table_has_class(const struct shard_table *t, unsigned disk_class);
/* True if the cluster has a host for each copy of the layout, and its class has not. Counts the
 * targets that are up and stay. */
bool shard_table_class_lacks_hosts(const struct shard_table *t, unsigned layout);
/* True if the tables of these layouts together are no larger than those of one class can be. So
 * they fit into a reply. */
bool shard_table_fits(const struct shard_table *t, struct layout_set layouts);
/* NULL when that table is not formed or the number is out of range. */
const struct shard *shard_table_shard(const struct shard_table *t, unsigned layout, uint32_t shard);
/* The first shard from `from` on that has changed after version `since`; shard_count = none, also
 * if that table is not formed. It skips the groups without a change. */
uint32_t shard_table_next_changed(const struct shard_table *t, unsigned layout, uint32_t from,
                                  uint64_t since);
#define SHARD_EACH_CHANGED(n, t, layout, since)                                                  \
    for (uint32_t n = 0; (n = shard_table_next_changed(t, layout, n, since)) < (t)->shard_count; \
         n++)
/* True if the table for `layout` was given up, so that its remaining chunks belong to no file.
 * False if it was never formed: then nothing is known about such chunks. */
bool shard_table_is_gone(const struct shard_table *t, unsigned layout);

/* One chain in write order. */
struct chain_view {
    uint64_t epoch, forgot_epoch;
    unsigned insync_count;           /* the first ones of `member`, in slot order; 0 = not formed */
    unsigned member_count;           /* then come the syncing ones */
    uint32_t leaving;                /* one of those in sync, which is not to be read; 0 = none */
    uint32_t member[CHAIN_VIEW_MAX]; /* target ids */
    unsigned reader_count;           /* those in sync without the leaving one */
    uint32_t reader[CHAIN_VIEW_MAX];
};
/* member[0] is the head, member[insync_count - 1] the last in-sync one and the source of resyncs.
 * A cold shard has no chain: its view is empty. */
struct chain_view shard_table_chain(const struct shard_table *t, unsigned layout, uint32_t shard);
/* Whether the target has a slot of the shard, or is on its way into one, and its state there. */
bool shard_has_member(const struct shard *s, unsigned layout, uint32_t target,
                      enum slot_state *ret_state);
/* True if any shard has one of these targets (ascending ids) in a slot, or as its incoming
 * target. */
bool shard_table_holds(const struct shard_table *t, const uint32_t *targets, unsigned count);
/* True if a former slot of one of these targets (ascending ids) is not yet filled at its new
 * target. */
bool shard_table_owes(const struct shard_table *t, const uint32_t *targets, unsigned count);
/* INSYNC or LEAVING: it has every acknowledged write. */
bool shard_has_in_sync(const struct shard *s, unsigned layout, uint32_t target);

/* Summarises the marks of the shard's slots. */
struct shard_proof shard_proof(const struct shard *s);
/* E22: true if a member that returns may still bring newer bytes than the readers have. */
static inline bool shard_may_get_newer_bytes(const struct shard *s)
{
    struct shard_proof proof = shard_proof(s);
    return proof.present > 0 || proof.away > 0 || proof.went_back;
}
/* Whether a slot of the target has SLOT_WENT_BACK: nothing has vouched for that shard yet. */
bool shard_table_has_went_back(const struct shard_table *t, uint32_t target);

/* ---- cold shards ---- */

unsigned shard_cold_in_sync(const struct shard *s, unsigned layout);
/* True if all slots are in sync, and none moves. `s` may be NULL. */
bool shard_cold_is_whole(const struct shard *s, unsigned layout);
/* The slot that the target has, or is on its way into; -1 = none. */
int shard_cold_slot(const struct shard *s, unsigned layout, uint32_t target);
/* E15: false if `incoming`, in place of `outgoing`, would put more than m parts on its host. A
 * shard that has more on some host may have as many on others. */
bool shard_cold_admits(const struct shard_table *t, const struct shard *s, unsigned layout,
                       uint32_t outgoing, uint32_t incoming);

/* ---- changes: each true when something changed ----
 *
 * The shards that a command changed are those whose changed_version is the command's. */

struct target_registration {
    struct uuid uuid;
    uint64_t incarnation;
    /* The incarnation since which the target has lost no page cache, by a reboot or a new mount of
     * its disk. */
    uint64_t memory_since;
    uint64_t flushed_index;           /* of its label */
    struct slice name, address, host; /* longer than TARGET_TEXT_MAX - 1: -ERR_NAME_TOO_LONG */
    uint32_t weight;                  /* of a target that is new; a known one keeps its own */
    uint8_t disk_class;               /* likewise */
    uint64_t epoch_min; /* of a new process: the epochs that its shards get are above this */
};

/* A chunkserver process came up (or came back after its lease ran out). Gives the target's id. A
 * new incarnation is not in sync, except where no other in-sync target is up. There it is the
 * authority, the others go OFFLINE, and the complete ones become its witnesses. */
int shard_table_register(struct shard_table *t, uint64_t version,
                         const struct target_registration *r, uint32_t *ret_target);
/* return_wait is over for this process: its shards go on without the witnesses that are away. */
bool shard_table_end_wait(struct shard_table *t, uint64_t version, uint32_t target,
                          uint64_t incarnation);
/* Records what the leader has learned about a disk. False unless the target is up with this
 * incarnation. No shard changes, nor does the table's version. */
bool shard_table_note_disk(struct shard_table *t, const struct rec_disk_news *news);
/* An operator has seen the faults of this disk. Shards that wait because it went back take the best
 * of what is left, and so may lose data (D19). False: it has no faults. */
bool shard_table_accept(struct shard_table *t, uint64_t version, uint32_t target);
/* Marks targets down whose leases have expired; skips those with another incarnation. Pass targets
 * that failed together in one call. If all in-sync targets of a shard are down, they all stay in
 * sync, and the first to return is the authority. */
bool shard_table_offline(struct shard_table *t, uint64_t version, const uint32_t *targets,
                         const uint64_t *incarnations, unsigned count);
/* The same for a target that stops cleanly. If nothing is written without it, it can become the
 * authority when it returns, although others stayed in sync for longer. */
bool shard_table_goodbye(struct shard_table *t, uint64_t version, uint32_t target,
                         uint64_t incarnation);
/* The target's disk has failed: as offline, and it gets no new slots until it registers again. */
bool shard_table_failed(struct shard_table *t, uint64_t version, uint32_t target);
/* Puts slow targets aside, or takes them back. Such a target counts as down only where another copy
 * is in sync, so the last good copy is never given up (B4). False if no target changed. */
bool shard_table_set_aside(struct shard_table *t, uint64_t version, const uint32_t *targets,
                           unsigned count, bool aside);
/* Sets a target's admin state. Returns 0, also without a change, or -ERR_NO_ENTRY. Moves that are
 * not in sync yet are cancelled: into the target when its drain begins, out of it when its drain
 * ends. After a drain the target is marked to get its share again. */
int shard_table_set_admin(struct shard_table *t, uint64_t version, uint32_t target,
                          enum target_admin admin);
/* Sets a target's `weight`, `rebalance` and `full`. False for an unknown target. */
bool shard_table_set_weight(struct shard_table *t, uint64_t version,
                            const struct rec_target_weight *w);
/* Puts a target into maintenance for `for_ms` from now, also if it is in maintenance already; 0 =
 * no end. Returns 0 or -ERR_NO_ENTRY. */
int shard_table_set_maintenance(struct shard_table *t, uint64_t version, uint32_t target,
                                uint64_t for_ms);
/* Assigns the slots of the table for `layout` among the targets of its class that are up; all in
 * sync, because all are empty. -ERR_EXISTS when formed already, -ERR_NO_SPACE when too few are up.
 */
int shard_table_form(struct shard_table *t, uint64_t version, unsigned layout);
/* Raises the epochs of a table that has just been formed above each forgot_epoch that any table has
 * or had. A file brings such an epoch along when it moves, and its later writes must not look older
 * (D42). */
void shard_table_raise_above_losses(struct shard_table *t, unsigned layout);
/* Gives up the unused table for `layout`. If it is formed again it gets higher epochs, so that no
 * late message about the old table applies. False if it is not formed. */
bool shard_table_unform(struct shard_table *t, uint64_t version, unsigned layout);
/* Applies a member's report, if it names the current epoch. REPORT_SYNCED comes from the resync's
 * source, REPORT_LEFT from the leaving target, and REPORT_COMPARED from the authority. Any in-sync
 * member may send REPORT_OUT_OF_SYNC, REPORT_SILENT and REPORT_WRITES. */
bool shard_table_report(struct shard_table *t, uint64_t version,
                        const struct rec_shard_report *report);
/* Starts to move an in-sync slot to `incoming`. Both targets must be up, and `incoming` must have
 * no slot of the shard. The slot stays in sync while `incoming` is filled. No fence is needed: the
 * outgoing target gets every write until it reports that it serves no more reads. */
bool shard_table_move(struct shard_table *t, uint64_t version, unsigned layout, uint32_t shard,
                      uint64_t epoch, uint32_t outgoing, uint32_t incoming);
/* Applies the planner's decision for one slot: replaces its target if it is not in sync, else
 * starts a move. new_target 0 cancels the move. */
bool shard_table_change(struct shard_table *t, uint64_t version, const struct rec_slot_change *c);
/* Cancels a move whose incoming target is not in sync yet. */
bool shard_table_move_cancel(struct shard_table *t, uint64_t version, unsigned layout,
                             uint32_t shard, uint64_t epoch);
/* An OFFLINE slot, or a SYNCING one whose target has no space for it, gets another target, which
 * starts SYNCING. Refused while no in-sync target is up: there is nothing to copy from, and the
 * OFFLINE copy may turn out to be the best that is left. Likewise while the shard waits, and for a
 * witness that is there. */
bool shard_table_replace(struct shard_table *t, uint64_t version, unsigned layout, uint32_t shard,
                         uint64_t epoch, uint32_t old_target, uint32_t new_target);

/* ---- removal ----
 *
 * A target that was removed while shards have slots of it is TARGET_OUT: it never comes back, and
 * its slots, all OFFLINE, are free for others. When the last one was given away it is dropped. Its
 * uuid is a new target when it registers again: nothing that it has is ever taken for in sync. */

struct shard_removal {
    const uint32_t *targets; /* ids that are in the table */
    unsigned count;
    bool data_loss; /* the operator gives up the data that only these targets hold */
};
/* Checks whether the targets may be removed. -ERR_REFUSED: a target has a slot, or a former slot of
 * it is not in sync yet; data_loss overrides this unless the target is up. -ERR_NO_SPACE: a shard
 * would have no target left. */
int shard_table_check_removal(const struct shard_table *t, const struct shard_removal *r);
/* Removes the targets, after that check has passed. A shard that keeps an in-sync slot loses no
 * data. Else the copy that was in sync last becomes the authority, although it may lack writes.
 * That can be a copy whose slot was given away and is not filled yet. Without any copy the shard
 * starts again on other targets. */
void shard_table_remove(struct shard_table *t, uint64_t version, const struct shard_removal *r);
/* Deletes a target from the table. No shard may have it. */
void shard_table_drop(struct shard_table *t, uint32_t target);

/* ---- restored metadata (docs/internals/backup.md) ---- */

/* Whether `t` can be a later state of `backup`: no target number means another disk. */
bool shard_table_may_follow(const struct shard_table *t, const struct shard_table *backup);
/* Turns `t`, as shard_table_update left it, into the table after a full restart. All targets are
 * down. Each shard gets an epoch above epoch_min, which is also its forgot_epoch. `version` must be
 * above all earlier ones. */
void shard_table_restore(struct shard_table *t, const struct shard_table *backup, uint64_t version,
                         uint64_t epoch_min);

/* ---- bytes ---- */

/* Appends the body of shard_table_r: the shards and targets that changed after `since`. All targets
 * if that is 0, or before known_since. */
void shard_table_encode(const struct shard_table *t, uint64_t since, struct bytes *out);
/* Takes over a decoded answer: -ERR_PROTOCOL for contents that break the rules; an answer older
 * than what is held is ignored. A table of another shard_count replaces this one. */
int shard_table_update(struct shard_table *t, const struct msg_shard_table_r *m);
/* True if the answer says that the table of this layout was given up. */
bool shard_table_says_gone(const struct msg_shard_table_r *m, uint8_t layout);
/* Converts a shard to and from rec_shard_slots.slots. Pack returns the size; unpack 0 or
 * -ERR_PROTOCOL. */
size_t shard_pack_slots(const struct shard *s, unsigned layout,
                        uint8_t ret_bytes[SLOTS_PACKED_MAX]);
int shard_unpack_slots(struct slice bytes, unsigned layout, struct shard *ret_shard);
/* The same for a row of the database, which adds the fields that only the state machine knows. */
size_t shard_pack_row(const struct shard *s, unsigned layout, uint8_t ret_bytes[SHARD_ROW_MAX]);
int shard_unpack_row(struct slice bytes, unsigned layout, struct shard *ret_shard);
/* Insert or replace a target or a shard without checking the rules, as when the database is
 * loaded. */
int shard_table_put_target(struct shard_table *t, const struct target *target);
int shard_table_put_shard(struct shard_table *t, unsigned layout, uint32_t shard,
                          const struct shard *s);

/* ---- invariants ---- */

/* 0, or -ERR_CORRUPT with what is wrong. Of a formed shard: targets known, distinct and of its
 * class, at least one slot in sync, either all in-sync targets up or none, SYNCING targets up,
 * OFFLINE ones not; a move as struct shard_move says. */
int shard_table_check(const struct shard_table *t, struct err_text *why);

#endif
