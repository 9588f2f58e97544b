/* From the shard table to the core's view of a shard. Pure; any thread. */
#ifndef CAIRN_CHUNKSERVER_CHAIN_VIEWS_H
#define CAIRN_CHUNKSERVER_CHAIN_VIEWS_H

#include "chunkserver/chain/chain.h"
#include "common/ring/shard_table.h"

/* A shard before a table change, with the incarnations its in-sync targets had then. */
struct view_before {
    uint8_t layout;
    uint32_t number;
    struct shard shard;                   /* epoch 0: there was none */
    uint64_t incarnation[COPIES_MAX + 1]; /* by slot; the last one is the incoming target's */
};

void view_remember(const struct shard_table *table, uint8_t layout, uint32_t number,
                   struct view_before *ret_before);

/* Makes the view of `target` after a table change. It has no members if the table is gone. False if
 * the target neither is nor was a member.
 *
 * The view gets `fence_ms` if another target has left the in-sync set while its process may be up.
 * That target may serve reads until its lease ends (D12). A target that has reported REPORT_LEFT
 * needs no fence. */
bool view_make(const struct shard_table *table, uint32_t target, const struct view_before *before,
               uint32_t fence_ms, struct chain_shard_view *ret_view);

#endif
