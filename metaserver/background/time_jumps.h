/* Notices when all clocks have jumped together, and then holds all that deletes by age
 * (docs/internals/time.md). Only on a ready leader, on the loop. */
#ifndef CAIRN_METASERVER_BACKGROUND_TIME_JUMPS_H
#define CAIRN_METASERVER_BACKGROUND_TIME_JUMPS_H

#include "metaserver/node/metaserver.h"

/* Call it when the term begins. */
void time_jumps_start(struct metaserver *m);
/* Call it after each clocks_tick, before anything is deleted. */
/* `keeps_note`: the next leader must see the same outage, so NOTE_CLOCK stays as it is. */
void time_jumps_tick(struct metaserver *m, bool keeps_note);
/* True if the trash and old snapshots may be deleted for their age. */
bool time_may_expire(struct metaserver *m);
/* The age by which something that is dated `then_ns` expires. A clock that was behind may have
 * given that date, so the age counts at most from the last jump. */
int64_t time_age_ns(struct metaserver *m, int64_t then_ns);
/* For how much longer a jump holds all expiry back; 0 = none does. */
uint64_t time_held_ms(struct metaserver *m);

#endif
