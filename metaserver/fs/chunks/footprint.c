/* Measures a file's *footprint*: the space that its chunks take on the disks (footprint.h).
 *
 * A warm chunk takes its blocks once for each replica, which the inode alone tells. A cold chunk
 * takes the size of its parts, which only the chunk's own row has. So the inode caches two sums in
 * i->cold: the file's data blocks in cold chunks, and the blocks of their parts. For example, a
 * file with three replicas has 1,000 blocks, of which 400 are cold in 4+2. It takes 600 * 3 + 600
 * blocks.
 *
 * The cache goes stale if a shared chunk is encoded on behalf of another file. The leader's scan
 * notices that, and proposes files_measure. */
#include "metaserver/fs/chunks/footprint.h"

#include "metaserver/fs/places/bundles.h"

#include "common/base/banned.h"

/* For a large file it reads a sample of the slots, and scales the result up to all its blocks. */
static struct footprint measure(struct fs_view *v, const struct inode *i)
{
    struct footprint f = {0};
    struct rec_chunk_slot slot;
    struct sealed s;
    uint64_t seen = 0, seen_cold = 0; /* blocks with data */
    bool is_sampled = i->chunk_total > FS_OPEN_CHUNKS_MAX;
    uint64_t step = is_sampled ? i->size / CHUNK_SIZE / FS_OPEN_CHUNKS_MAX + 1 : 1;
    for (uint64_t at = 0; at < FILE_CHUNKS_MAX && slot_from(v, i, (uint32_t)at, &slot) == 0;
         at = slot.index + step) {
        struct chunk_id id = slot_chunk(i->number, &slot);
        seen += slot.blocks;
        if (!fs_stored(v, &id, &s) || s.cold.layout == 0)
            continue;
        seen_cold += slot.blocks;
        f.cold_blocks += blocks_of(sealed_part_bytes(&s));
        f.cold_class = layout_class(s.cold.layout);
        f.is_unsure |= s.compresses && s.stored_blocks == 0;
    }
    if (is_sampled && seen > 0) {
        f.cold_blocks = f.cold_blocks * i->blocks / seen;
        seen_cold = seen_cold * i->blocks / seen;
    }
    f.cold_data_blocks = seen_cold;
    f.warm_blocks = (i->blocks - seen_cold) * layout_copies(i->layout);
    return f;
}

struct footprint footprint_measure(struct fs *fs, const struct inode *i)
{
    if (i->chunk_total > 0 && fs_cold_totals(&fs->writer).chunks > 0)
        return measure(&fs->writer, i);
    return (struct footprint){.warm_blocks = i->blocks * layout_copies(i->layout)};
}

/* Caches the result in i->cold. True if that is a change. */
static bool store_in_inode(struct inode *i, struct footprint f)
{
    uint64_t part_blocks = f.cold_data_blocks != 0 ? f.cold_blocks : 0;
    bool is_changed =
        i->cold.data_blocks != f.cold_data_blocks || i->cold.part_blocks != part_blocks;
    i->cold.data_blocks = f.cold_data_blocks;
    i->cold.part_blocks = part_blocks;
    return is_changed;
}

bool footprint_renew(struct fs *fs, struct inode *i)
{
    return S_ISREG(i->mode) && store_in_inode(i, footprint_measure(fs, i));
}

void footprint_renew_file(struct fs *fs, uint64_t number)
{
    struct inode i;
    if (inode_get(&fs->writer, number, &i) == 0 && footprint_renew(fs, &i))
        inode_put_unsaved(fs, &i);
}

bool fs_footprint_is_stale(struct fs_view *v, uint64_t number)
{
    struct inode i;
    return inode_get(v, number, &i) == 0 && S_ISREG(i.mode) && store_in_inode(&i, measure(v, &i));
}

int op_files_measure(struct op *o, const struct msg_files_measure *m)
{
    struct rec_inode_ref file;
    if (m->files.count > MEASURED_FILES_MAX)
        return -ERR_INVALID;
    for (struct slice at = m->files.raw; !o->check_only && rec_inode_ref_next(&at, &file);)
        footprint_renew_file(o->fs, file.inode);
    return reply_done(o);
}

/* If a truncate has left fewer blocks than were cold at the last measurement, all count as cold,
 * and the parts shrink in proportion. */
uint64_t footprint_bytes(const struct inode *i)
{
    if (i->blocks >= i->cold.data_blocks)
        return ((i->blocks - i->cold.data_blocks) * layout_copies(i->layout) +
                i->cold.part_blocks) *
               BLOCK_SIZE;
    return (uint64_t)((unsigned __int128)i->cold.part_blocks * i->blocks / i->cold.data_blocks) *
           BLOCK_SIZE;
}
