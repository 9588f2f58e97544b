/* Takes and removes scheduled snapshots, and reports on snapshots. On the loop. Only a ready leader
 * ticks and reports. */
#ifndef CAIRN_METASERVER_BACKGROUND_SCHEDULE_H
#define CAIRN_METASERVER_BACKGROUND_SCHEDULE_H

#include "metaserver/fs/snapshots/snapshots.h"
#include "metaserver/node/metaserver.h"

struct schedules *schedules_create(void); /* the caller frees it */
/* Takes or removes a scheduled snapshot, if one is due. */
void schedules_tick(struct metaserver *m);
struct snapshot_texts {
    struct fs_lane holder, late;
    struct fs_snapshot oldest;
    struct err_text awaited;
    struct bytes flaws; /* empty at first; the caller releases it */
};
/* Fills in the late and flawed schedules, and the snapshots that hold most. `r` borrows from
 * `texts`. With NULL it gets no names. */
void schedules_report(struct metaserver *m, struct snapshot_texts *texts, struct msg_status_r *r);

#endif
