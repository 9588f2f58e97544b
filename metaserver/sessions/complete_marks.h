/* Keeps a late replica from undoing what the leader promises (H12; docs/internals/authority.md).
 *
 * A replica that has fallen out of sync is marked *complete* until something is acknowledged
 * without it. Until then, its copies can replace those of the in-sync members after a further
 * failure, although they may be torn, or hold a write whose writer has died. The leader therefore
 * ends the mark before it relies on the in-sync members, as a chain does before it acknowledges a
 * write. Only on a ready leader; runs on the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_COMPLETE_MARKS_H
#define CAIRN_METASERVER_SESSIONS_COMPLETE_MARKS_H

#include "metaserver/sessions/changes.h"

/* The shards whose marks one log entry shall end. A zeroed struct is empty. */
struct complete_marks {
    struct bytes
        reports; /* struct rec_shard_report; at most SHARD_REPORTS_MAX, others are dropped */
};

/* Adds the shard if it has a mark that may end now. That is not so while the shard is down, or
 * waits for a witness, or compares one. */
void complete_marks_add(struct complete_marks *marks, const struct shard_table *table,
                        unsigned layout, uint32_t shard);
/* Proposes the entry, unless `marks` is empty; `done` is as in changes_propose. A shard that has
 * changed meanwhile keeps its marks, so the caller must look at the table again. */
void complete_marks_end(struct metaserver *m, const struct complete_marks *marks,
                        meta_command_fn *done);
bool complete_marks_is_empty(const struct complete_marks *marks);
void complete_marks_release(struct complete_marks *marks);

#endif
