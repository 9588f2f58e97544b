/* The part of `cairn status` that describes fault tolerance. On the loop. */
#ifndef CAIRN_METASERVER_STATUS_STATUS_TOLERANCE_H
#define CAIRN_METASERVER_STATUS_STATUS_TOLERANCE_H

#include "metaserver/node/metaserver.h"

/* Sets the fields about fault tolerance, after cold_bytes. `r` borrows from `rows`. */
void status_fill_tolerances(struct metaserver *m, struct rec_table_tolerance rows[TABLE_COUNT],
                            struct msg_status_r *r);

#endif
