/* The true time, the faults of clocks, and what must hold whatever the clocks do. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_TIMES_H
#define CAIRN_TESTS_SIM_CLUSTER_TIMES_H

#include "tests/sim/cluster/call.h"
#include "tests/sim/cluster/site.h"

#define YEAR (365 * DAY)

/* The whole site is suspended for so long. */
void times_pass(uint64_t duration_us);
/* The same, but each timer sees the time, too. So leases and time limits end at once. */
void times_skip(uint64_t duration_us);
/* By how much the true time has run ahead of the world's, in all. */
uint64_t times_passed_us(void);
/* Sets the clock of this host forward, or back. NULL: of all hosts. */
void times_set(struct host *h, int64_t by_us);
/* True if most clocks of the servers were ever wrong, or the site was suspended for a week. */
bool times_may_have_jumped(void);

/* True if less than trash_keep has truly passed since this time of the world. */
bool times_trash_keeps(uint64_t removed_us);
/* A call that began at this true time has succeeded. Judges the time that it has given to a file.
 */
void times_judge(const struct call *call, int64_t begun_us);

/* A backup program's last look at a file, without a delegation. */
struct sighting {
    struct machine *client; /* NULL: the look has failed */
    struct wire_attr attr;
    uint64_t at_us;
};
/* Looks through another mount than the writer's. */
struct sighting times_look(const struct machine *writer, uint64_t inode);
/* True if another look finds the same mtime or the same ctime. */
bool times_look_alike(const struct sighting *before);
/* A write has begun after that look, and its fsync has succeeded. Whatever has become of its mount,
 * the file must have other times once it can be read (P1). Returns false if a call has failed. */
bool times_judge_synced(const struct sighting *before);
/* An fsync of this client has just deferred its commit. */
void times_note_deferral(struct machine *writer);
/* Returns the next such client, before that commit; NULL if none comes soon. */
struct machine *times_await_deferral(void);

/* Rows of the faults. */
bool days_pass(void);
bool wrong_clock(void);
bool clocks_jump(void);

#endif
