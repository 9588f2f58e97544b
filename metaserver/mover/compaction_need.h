/* Decides whether a bundle is worth its compaction now (docs/internals/bundles.md, "Compaction").
 * It reads the heartbeats and the shard table, and changes nothing. On the loop of the leader. */
#ifndef CAIRN_METASERVER_MOVER_COMPACTION_NEED_H
#define CAIRN_METASERVER_MOVER_COMPACTION_NEED_H

#include "metaserver/fs/places/bundles.h"
#include "metaserver/mover/readiness.h"

/* What the heartbeats say. It is valid within one tick. */
struct compaction_sight {
    struct class_disks of_class[CLASS_COUNT];
    struct map lost_bundles;    /* a set */
    struct map limited_exports; /* a set: their limits have just refused a write */
    uint64_t sweep_index;       /* bundles from before this log index must have no dead block */
};
void compaction_sight_init(struct metaserver *m, struct compaction_sight *s, uint64_t sweep_index);
void compaction_sight_release(struct compaction_sight *s);

struct compaction_need {
    bool is_due;        /* the rest is valid also without it */
    bool is_swept;      /* the sweep wants it, even if it cannot be compacted now */
    uint8_t absent_max; /* as in bundle_form */
    /* The disks on which its compaction can free space now, and how much on each. That is 0 if it
     * is too little to wait for. */
    unsigned target_count;
    uint32_t targets[SLOTS_MAX];
    uint64_t dead_bytes;
};
/* `b` has members. */
struct compaction_need compaction_need_of(struct metaserver *m, const struct compaction_sight *s,
                                          const struct bundle *b);

/* True if the disk is nearly full. The second: it has also refused space within seconds. */
bool compaction_disk_is_short(const struct metaserver *m, uint32_t target);
bool compaction_disk_refuses(const struct metaserver *m, uint32_t target);
/* True if the disk has refused space for so long that the packer has had time to react. */
bool compaction_refusal_is_known(const struct metaserver *m, uint32_t target);

static inline uint32_t bundle_dead_blocks(const struct bundle *b)
{
    return b->blocks > b->live_blocks ? b->blocks - b->live_blocks : 0;
}

#endif
