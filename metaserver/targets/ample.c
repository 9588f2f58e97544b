/* Whether mounts may acknowledge data before the disks have it (ample.h). */
#include "metaserver/targets/ample.h"

#include "metaserver/targets/last_figures.h"

#include "common/base/banned.h"

enum {
    AMPLE_BYTES = 1 << 30,
    BEHIND_BYTES = 16 << 20,    /* what one mount's 4 MiB of closed short files take on disk */
    BYTES_PER_INODE = 16 << 10, /* as many inodes as mkfs.ext4 makes for these bytes */
};

static bool is_ample(const struct target *t, const struct wire_figures *f, uint64_t wanted)
{
    return !t->full && figures_inodes_free(f) >= wanted / BYTES_PER_INODE &&
           f->bytes_total >= f->bytes_used + f->bytes_reserve + wanted;
}

/* A disk that is down refuses no write, so its space normally does not count. But while a shard is
 * unavailable, writes may have to wait for that disk. Its last known figures must then be ample,
 * too. */
bool targets_have_ample_space(const struct metaserver *m, size_t session_count)
{
    const struct shard_table *table = fs_shard_table(m->fs);
    uint64_t wanted = AMPLE_BYTES + session_count * BEHIND_BYTES;
    bool is_tight_one_down = false;
    for (const struct target *t = table->targets; t < table->targets + table->target_count; t++) {
        const struct target_report *h = targets_report(m, t->id);
        const struct wire_figures *last = last_figures_of(m, t);
        if (t->state != TARGET_UP)
            is_tight_one_down |= last && !is_ample(t, last, wanted);
        else if (!h || !h->has_figures || !is_ample(t, &h->figures, wanted))
            return false;
    }
    return table->target_count > 0 && !(is_tight_one_down && targets_lack_shards(m));
}
