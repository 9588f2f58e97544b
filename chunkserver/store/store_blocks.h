/* Moving whole blocks between memory and a chunk's file; shared by writing, editing and repair. All
 * need the chunk's lock. */
#ifndef CAIRN_CHUNKSERVER_STORE_STORE_BLOCKS_H
#define CAIRN_CHUNKSERVER_STORE_STORE_BLOCKS_H

#include "chunkserver/store/store_private.h"

/* The new content of blocks first..last: `head` for the first and `tail` for the last when set, the
 * others in `middle`, which starts with block middle_first. */
struct block_source {
    uint32_t first, last, middle_first;
    const uint8_t *head, *middle, *tail;
};

/* Fills `ret_parts` (room for 3) with blocks first..last of the source; returns how many. */
int source_parts(const struct block_source *source, uint32_t first, uint32_t last,
                 struct iovec *ret_parts);

/* Where the source has this block. */
const uint8_t *source_block(const struct block_source *source, uint32_t block);

/* store_commit.c. Makes a coming overwrite durable in the journal, together with the chunk's
 * earlier writes. `header` and `crcs` (one for each block of the source) are those after it. The
 * caller then makes the write, and keeps the write lock until chunk_publish_recorded. -ERR_BUSY:
 * the journal cannot take it; nothing was changed. */
int chunk_record_ahead(struct store *s, struct chunk *c, const struct block_source *source,
                       const uint32_t *crcs, struct chunk_header header);
void chunk_publish_recorded(struct store *s, struct chunk *c);

/* Writes the data, holes first. -ERR_NO_SPACE leaves all content as it was. */
int source_write(struct store *s, struct chunk *c, const struct block_source *source);

/* Gives the space of blocks first..last back. Best effort: their CRCs already say that they are
 * holes, whatever the file holds. */
void blocks_punch(const struct chunk *c, uint32_t first, uint32_t last);

/* The same for all blocks that have no place. */
void chunk_punch_holes(const struct chunk *c);
/* Forgets the pieces of a clone, if there are any, and gives their space back. */
void chunk_drop_pieces(struct chunk *c);

/* Opens a change to an existing chunk; on success the caller ends it with edit_end, which returns
 * `status`. */
int edit_begin(struct store *s, const struct chunk_id *id, struct chunk **ret_chunk,
               struct store_fault *ret_fault);
int edit_end(struct store *s, struct chunk *c, int status);

/* True if a write of [offset, end) replaces all bytes of a lost block, up to the chunk's end. */
bool lost_is_covered(const struct chunk *c, uint32_t block, uint32_t offset, uint32_t end);

/* Before a change, without any lock: keeps enough of the intent log free. */
int store_intent_room(struct store *s);

#endif
