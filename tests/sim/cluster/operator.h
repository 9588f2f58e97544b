/* What the operator does in several rows, as the guide tells it. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_OPERATOR_H
#define CAIRN_TESTS_SIM_CLUSTER_OPERATOR_H

#include <jansson.h>

#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/site.h"
#include "tools/cli/command.h" /* the exit statuses */

/* A set of exit statuses. */
#define EXITS(status) (1u << (status))
#define GOOD          EXITS(EXIT_GOOD)
/* For `attempt`: the state of the cluster calls for a refusal, which is then no success. */
#define MAY_REFUSE (1u << 23)

/* One step of a loop that waits since `begun_us`: sleeps some seconds. Fails the seed with this
 * text if the loop has lasted half an hour after the faults. */
__attribute__((format(printf, 2, 3))) void be_patient(uint64_t begun_us, const char *format, ...);

struct command_start {
    uint64_t at_us;
    bool is_calm;
};
struct command_start command_begin(void);
/* The command has failed. That is excused only by a fault of what it needs (blame.h). */
void command_judge(struct command_start start, unsigned needs, const char *words, struct outcome o);

/* Runs `cairn` once, and returns whether its status is in `good`. If not, command_judge decides,
 * with the enum needs in `good`. */
__attribute__((format(printf, 2, 3))) bool attempt(unsigned good, const char *format, ...);
/* Runs `cairn` until its status is in `good`, with patience. */
__attribute__((format(printf, 2, 3))) void insist(unsigned good, const char *format, ...);
/* Runs `cairn ... -o json` until it gives an answer. The caller owns that. */
__attribute__((format(printf, 1, 2))) json_t *ask(const char *format, ...);
/* A member of an object; the seed fails if it is no number. */
uint64_t number_of(const json_t *object, const char *key);

/* Of a row of `cairn job ls`. */
bool is_running_job(const json_t *job);
/* Changes course after a drain: the job goes, and the server is filled again. */
void activate_server(const char *server);
/* Removes a "server" or a "disk" that was drained, and is gone. While chunks are lost, the leader
 * refuses that (D32), and the operator must forget it. */
void remove_drained(const char *what, const char *name);

/* Runs `cairn fsck`, and returns whether it could. A finding fails the seed. */
bool check_metadata(void);
/* Runs `cairn meta backup`, and adds the file to the era. Returns whether it could. */
bool take_backup(void);
/* Adds metaservers on servers that have none, until there are so many. */
void add_metaservers(unsigned wanted);
/* Removes a metaserver from the cluster, and stops it. */
void remove_metaserver(struct machine *server);

#endif
