/* An *orphan* is a chunk file that the index does not know. A power cut leaves one if a new,
 * unflushed file survives without its entry in the intent log. A *sweep* removes them.
 *
 * The rules of store.h apply, but only one thread at a time may sweep a store. */
#ifndef CAIRN_CHUNKSERVER_STORE_CLEANUP_STORE_ORPHANS_H
#define CAIRN_CHUNKSERVER_STORE_CLEANUP_STORE_ORPHANS_H

#include "chunkserver/store/store.h"

/* The directories that may have orphans, with only layout and shard set; the caller frees them. */
int store_begin_sweep(struct store *s, struct store_shard **ret_dirs, uint32_t *ret_count);
/* Moves the orphans of one directory to trash/. One that the last power cut does not explain is
 * kept there as by store_put_away. `ret_count` is written in any case. */
int store_put_away_orphans(struct store *s, uint8_t layout, uint32_t shard, uint32_t *ret_count);
/* Makes these moves durable, and notes in the label that no orphan is left. */
int store_end_sweep(struct store *s);

#endif
