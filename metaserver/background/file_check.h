/* The leader's part in the check of all files (docs/internals/scrub.md). A member that has rebuilt
 * its index does not know which chunks it has lost. Only `cairn damage ls` finds them, and until
 * then a stray may be the last copy (D31). On the loop, while it leads. */
#ifndef CAIRN_METASERVER_BACKGROUND_FILE_CHECK_H
#define CAIRN_METASERVER_BACKGROUND_FILE_CHECK_H

#include "metaserver/node/metaserver.h"

/* Call it before the reports are proposed. Proposes that a check is due, if one of them may turn a
 * copy from before a power cut into a stray. */
void file_check_on_reports(struct metaserver *m, const struct rec_shard_report *reports,
                           uint32_t count);
/* Proposes that a check is due, if the target has rebuilt its index, or has found replicas that
 * differ. Old copies then stay, so that a drain deletes neither version. */
void file_check_on_heartbeat(struct metaserver *m, const struct msg_heartbeat *beat);

/* D4: call it when a disk has seen the log index `index`, and this history lacks that entry. Unless
 * a restore explains that, it proposes to hold all deletes, and that a check is due. */
void file_check_on_other_history(struct metaserver *m, uint32_t target, uint64_t index);
/* True from the discovery of a rollback until a restore or a recovery. On the leader. */
bool file_check_is_rolled_back(struct metaserver *m);

#endif
