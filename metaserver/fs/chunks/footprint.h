/* What the chunks of a file take on the disks. Shared chunks count in full. Inside the state
 * machine; a row that cannot be read becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_CHUNKS_FOOTPRINT_H
#define CAIRN_METASERVER_FS_CHUNKS_FOOTPRINT_H

#include "metaserver/fs/state.h"

struct footprint {
    uint64_t warm_blocks, cold_blocks; /* with all replicas; of all parts */
    uint64_t cold_data_blocks;         /* of the file's blocks, those in cold chunks */
    uint8_t cold_class;
    bool is_unsure; /* some parts were compressed to an unknown size */
};

/* S35: of a large file it reads only FS_OPEN_CHUNKS_MAX slots, spread evenly. Moves the cursor. */
struct footprint footprint_measure(struct fs *fs, const struct inode *i);
/* Notes in i->cold what footprint_measure finds. True if that is a change;
 * the caller puts the inode. Call it when the file has got or lost cold chunks. */
bool footprint_renew(struct fs *fs, struct inode *i);
/* The same for a file that may be gone. It puts the inode. */
void footprint_renew_file(struct fs *fs, uint64_t number);
/* The bytes, by the inode's row alone. */
uint64_t footprint_bytes(const struct inode *i);

#endif
