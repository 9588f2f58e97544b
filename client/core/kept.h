/* The client's records in the ledger (client/api/succession.h). Each keep_ function writes one
 * record as things are now, and does nothing without a ledger. Call it before a program hears of
 * the change. On the client's loop. */
#ifndef CAIRN_CLIENT_CORE_KEPT_H
#define CAIRN_CLIENT_CORE_KEPT_H

#include "client/api/succession.h"
#include "client/core/inode.h"

/* Key 0. */
struct kept_session {
    uint64_t id; /* the last one that may still exist */
    struct uuid owner;
    uint64_t term_seen, index_seen, root, quota_epoch;
    uint64_t losses, losses_told;
    int64_t clock_ns;
    uint32_t timeout_ms, shard_count;
    uint32_t level;
    uint16_t rights, copies;
    uint64_t snapshot_epoch;
    uint64_t promotion;
};

/* Key: the inode. Tail: see previous_release.h. */
struct kept_inode {
    uint64_t error_count;
    int32_t error, unreported;
    uint32_t mode, uid, gid; /* with `extras`: a write looks at them before it waits at the gate */
    uint8_t extras;
    uint8_t may_have_pages, is_dirty, is_promised;
    uint64_t snapshot_version; /* for file_is_superseded; 0 outside snapshots */
    uint64_t directory;
    uint64_t unused[2];
};

/* Key: the inode / 64. */
struct kept_loss_bits {
    uint64_t lost; /* a bit for each inode */
    uint64_t unused[3];
};

/* Key: the number of client_handle_keep. */
struct kept_handle {
    uint64_t inode, errors_told, flags;
    uint32_t uid, gid;
};

/* Any key. Tail: struct byte_range. */
struct kept_locker {
    uint64_t handle, owner, taken_ms;
    uint32_t pid;
    uint16_t kind, is_lost;
};

/* Any key. The inodes that a queued change affects; 0 = none. */
struct kept_queued {
    uint64_t files[2], directories[2];
};

/* Key 0; only for a handover. */
struct kept_handover {
    uint64_t next_sequence, leased, lock_waits;
    uint64_t shown_ms; /* the kernel caches leased metadata until then */
    uint64_t private_from, private_next, private_end, generation;
    int64_t newest_ns;
    uint64_t began_ms;
    uint64_t unused[251]; /* zeros */
};                        /* tail: the session's load, as on the wire */

/* Key: the inode; only for a handover. */
struct kept_deleg {
    uint8_t mode, is_unclean, was_lost;
};

static_assert(sizeof(struct kept_session) == 112 && sizeof(struct kept_inode) == 64 &&
                  sizeof(struct kept_handle) == 32 && sizeof(struct kept_locker) == 32 &&
                  sizeof(struct kept_handover) == 2088,
              "only append, and leave no padding: see SUCCESSION_FORMAT");

void keep_session(const struct client *c);
/* The metaservers that the client knows now. They may all have changed since its start. */
void keep_addresses(const struct client *c);
/* Puts a predecessor's addresses before those of `cluster`, as far as there is room. */
void kept_addresses(const struct ledger *ledger, struct client_cluster *cluster);
/* The key, if no file has it: it came from CAIRN_KEY, or a new one could not be written. */
void keep_key(const struct client *c);
/* Puts a predecessor's key in the place of that of `cluster`, and of its file. */
void kept_key(const struct ledger *ledger, struct client_cluster *cluster);
/* Drops the record of an inode that the client no longer has. */
void keep_inode(const struct client *c, uint64_t number);
void keep_handle(const struct client_handle *h);
/* Returns the record's key. */
uint64_t keep_queued(const struct client *c, const struct kept_queued *kept);
void keep_no_more(const struct client *c, enum kept_kind kind, uint64_t key);

#endif
