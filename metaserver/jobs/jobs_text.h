/* The texts that refuse a drain or the removal of a target. */
#ifndef CAIRN_METASERVER_JOBS_JOBS_TEXT_H
#define CAIRN_METASERVER_JOBS_JOBS_TEXT_H

#include "metaserver/cluster/drain_plan.h"

/* Explains why a drain with this plan is refused: each failed check, and what to do. */
void jobs_explain(const struct shard_table *table, const struct drain_plan *plan,
                  struct err_text *ret_why);
/* Returns 0 if the target may be removed, or is already gone. Else -ERR_REFUSED with the reason. */
int jobs_may_remove(const struct shard_table *table, uint32_t target, bool data_loss,
                    struct err_text *ret_why);

#endif
