/* What the replicated log has decided so far, seen as the metaservers apply it. Each change of the
 * shard table is judged: it must bring no copies nearer to each other than they must be. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_WATCH_H
#define CAIRN_TESTS_SIM_CLUSTER_WATCH_H

#include "common/ring/shard_table.h"
#include "tests/sim/cluster/site.h"

extern struct watch {
    struct shard_table table;
    uint64_t index;         /* the highest that was applied */
    struct machine *leader; /* the last one; NULL before the first */
    uint64_t elected_us;    /* when it became ready */
    uint64_t forgot_us;     /* when a shard last lost all its page caches; 0 = never */
    uint64_t
        caught_up_us[HOSTS_MAX]; /* until then that host's metaserver had applied all entries */
} watch;

bool watch_is_session_lost(uint64_t session);
/* When the leader's clean index first reached this log index; NEVER if it has not. */
uint64_t watch_flushed_us(uint64_t index);
/* When the file was last given another number of replicas; 0 = never. */
uint64_t watch_moved_us(uint64_t inode);
/* The drive of a target, or NULL if it is gone. */
struct drive *watch_drive_of(const struct target *target);
/* True if the drive has registered. */
bool watch_knows(const struct drive *drive);
/* The table and the shard of a chunk's file, /mnt/dN/cairn/LAYOUT-SHARD/CHUNK. 0 and NULL for any
 * other path. */
uint8_t watch_layout_of(const char *path);
const struct shard *watch_shard_of(const char *path, unsigned *ret_copies);
/* True if a resync or a move copies this shard to the drive. */
bool watch_is_being_filled(const struct shard *s, unsigned copies, const struct drive *drive);
/* True if each code of the site finds its places without the server; with `drive`: without that
 * drive of it. */
bool watch_has_places_without(const struct machine *server, const struct drive *drive);
/* True if some code of the site would then survive the loss of fewer servers than now. */
bool watch_is_weaker_without(const struct machine *server, const struct drive *drive);
/* True if each shard has an in-sync copy, or k parts, up and outside the server. With `drive`:
 * outside that drive of it. */
bool watch_can_spare(const struct machine *server, const struct drive *drive);
/* True if each slot is in sync on a server that runs, and none moves. */
bool watch_is_whole(void);
/* The inode in the id of a committed bundle's first member; else 0. */
uint64_t watch_first_member(uint64_t bundle);

#endif
