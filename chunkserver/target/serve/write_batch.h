/* Small writes of one chunk that go to a worker together, as one action of the core. A hand-over
 * costs more than such a write. On the loop. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_WRITE_BATCH_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_WRITE_BATCH_H

#include "chunkserver/chain/chain.h"

struct disk_target;

/* `items`: a CHAIN_WORK_STORE_WRITE, and its `joined` writes behind it. They are borrowed. */
void write_batch_start(struct disk_target *dt, const struct chain_work *items);

#endif
