/* What the chunks of a file take on the disks (footprint.h). */
#include "metaserver/fs/chunks/footprint.h"

#include "metaserver/fs/places/bundles.h"

#include "common/base/banned.h"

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

/* True if that is a change. */
static bool note(struct inode *i, struct footprint f)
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
    return S_ISREG(i->mode) && note(i, footprint_measure(fs, i));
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
    return inode_get(v, number, &i) == 0 && S_ISREG(i.mode) && note(&i, measure(v, &i));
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

/* A sweep may have dropped blocks since the file was measured. */
uint64_t footprint_bytes(const struct inode *i)
{
    if (i->blocks >= i->cold.data_blocks)
        return ((i->blocks - i->cold.data_blocks) * layout_copies(i->layout) +
                i->cold.part_blocks) *
               BLOCK_SIZE;
    return (uint64_t)((unsigned __int128)i->cold.part_blocks * i->blocks / i->cold.data_blocks) *
           BLOCK_SIZE;
}
