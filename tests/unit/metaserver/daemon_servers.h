/* Three chunkservers for the tests of jobs. They store nothing, and only say what real ones
 * would. */
#ifndef CAIRN_TESTS_UNIT_METASERVER_DAEMON_SERVERS_H
#define CAIRN_TESTS_UNIT_METASERVER_DAEMON_SERVERS_H

#include "common/ring/shard_table.h"
#include "tests/unit/metaserver/daemon_fixture.h"

enum {
    SHARDS = 8,
    SLOT_BYTES = 1000,
    SLOT_CHUNKS = 3,
    TARGETS = 3,
    WAIT_MS = 20000,
};

struct server {
    const char *name;
    struct uuid uuid;
    uint32_t id;
    uint64_t incarnation, sent, background_rate;
    uint64_t index;       /* of the log, in the last reply to a heartbeat */
    uint64_t clean_index; /* for its heartbeats; at most `index` */
    unsigned power_cuts;  /* its next registration tells of a new one */
    bool hurry;
};
extern struct server servers[TARGETS];
extern struct shard_table table;    /* as of the last learn_table */
extern uint64_t scale;              /* of what heartbeats tell */
extern const struct server *behind; /* its figures are by an old table; NULL */
extern bool has_losses; /* each reports a lost chunk, and strays that may have its bytes */

void enroll(struct server *s);
void learn_table(void);
uint32_t slots_of(uint32_t target);
void beat(struct server *s); /* registers again if it gets no lease */
void beat_all(void);         /* after learn_table */
/* Ends what is under way in the table as it is known: at most `most` shards. Returns how many. */
unsigned work(unsigned most);
/* Until nothing moves any more: what was called off is, and what had come too far for that ends. */
void come_to_rest(void);

#endif
