/* Collects the entries that recovery reads, in Raft's form, so that a start reads the log only
 * once. Raft keeps the whole log in memory anyway. Entries that a later batch replaces are released
 * at once. One thread. */
#ifndef CAIRN_METASERVER_STORE_LOG_GATHER_H
#define CAIRN_METASERVER_STORE_LOG_GATHER_H

#include "metaserver/store/log_store.h"
#include "metaserver/raft/raft.h"

struct log_gather {
    struct raft_entry *entries; /* each holds a reference to its block */
    unsigned count, capacity;
    struct buf *block; /* where the data of the next ones goes */
    size_t used;
};

/* For log_store_options; `g` ({0} at first) is borrowed until log_store_open returns. */
struct log_sink log_gather_sink(struct log_gather *g);
/* True if `g` holds exactly the entries first..last; last == first - 1 means none. */
bool log_gather_holds(const struct log_gather *g, uint64_t first, uint64_t last);
/* Releases the entries up to this index. */
void log_gather_drop_to(struct log_gather *g, uint64_t index);
void log_gather_release(struct log_gather *g); /* {0} again */

#endif
