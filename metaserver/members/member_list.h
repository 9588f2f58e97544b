/* The metaservers of the cluster, as this metaserver sees them. On the loop. */
#ifndef CAIRN_METASERVER_MEMBERS_MEMBER_LIST_H
#define CAIRN_METASERVER_MEMBERS_MEMBER_LIST_H

#include "metaserver/node/metaserver.h"

/* Fills in one row for each metaserver, and returns their number. Only a leader knows `match_index`
 * and `up` of the others. The texts in the rows are borrowed until the next call or event. */
uint32_t member_list_fill(struct metaserver *m, struct rec_meta_status ret[RAFT_MEMBERS_MAX],
                          uint64_t *ret_commit);
/* Reads the row of a metadata-only machine. False if there is none for this member's address. */
bool member_list_find_machine(struct metaserver *m, const struct rec_meta_status *meta,
                              struct fs_machine *ret);

#endif
