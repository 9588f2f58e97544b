/* The end of a read's check of its CRCs, for chunk_io.c. On the client's loop. */
#ifndef CAIRN_CLIENT_CHUNK_CHUNK_CHECKED_H
#define CAIRN_CLIENT_CHUNK_CHUNK_CHECKED_H

#include "client/chunk/chunk_io.h"

/* `status` and `bad_block` are from chunk_crc_check. With 0, io->unchecked becomes the result of
 * the read. Otherwise it is dropped, and a bad block is reported to its replica. */
void chunk_checked_take(struct chunk_io *io, int status, uint32_t bad_block);

#endif
