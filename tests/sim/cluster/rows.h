/* The rows, and the lottery that plays them. Each seed switches on a random half of each table.
 * A *narrow* seed has far fewer faults and actions. They meet each other more often, and the
 * excuses of the others hide nothing. A *serial* seed begins a fault only when the cluster has
 * recovered from the last, so few of its calls may fail. ONLY=name,name and OFF=name,name overrule
 * that. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_ROWS_H
#define CAIRN_TESTS_SIM_CLUSTER_ROWS_H

#include <stdint.h>

/* What only one row at a time may change. */
enum claim {
    CLAIM_LAYOUT = 1,     /* which servers and disks there are */
    CLAIM_MEMBERS = 2,    /* which metaservers there are */
    CLAIM_REDUNDANCY = 4, /* it destroys copies, or gives some up */
    CLAIM_SNAPSHOTS = 8,
    CLAIM_BACKUP = 16,
    CLAIM_QUOTA = 32,
    CLAIM_EXPORT = 64,
    CLAIM_CLOCKS = 128,
};

/* A fault, an action of the operator, or a disaster. `play` does its harm and undoes it. It returns
 * false if it could not begin. */
struct row {
    const char *name;
    bool (*play)(void);
    unsigned weight;
    unsigned claims;
};
#define ROW(name, ...)           \
    {                            \
#name, name, __VA_ARGS__ \
    }

/* Each table ends with a zeroed row. */
extern const struct row faults[], actions[], disasters[];

/* Ends the program if ONLY or OFF has an unknown name, or if they leave no workload on. */
void rows_check_names(void);
/* Whether a row of this name is on: one in so many is. It draws the same lot whatever ONLY and OFF
 * say. */
bool rows_draw_is_on(const char *name, unsigned one_in);
/* Draws which faults, actions and disasters this seed has. */
void rows_draw(void);

bool rows_has_any(const struct row *table);

/* Starts the lottery of actions, and of faults. */
void rows_begin(bool has_faults);
/* Begins no more rows. Returns when all have ended. */
void rows_end(void);
/* Plays one row of the table that is on. False if none could begin. */
bool rows_play_one(const struct row *table);

bool rows_are_storming(void);
/* When rows_end was last called. */
uint64_t rows_quiet_since_us(void);
/* Sleeps as long as a fault lasts: mostly seconds, sometimes minutes. */
#define ROWS_HOLD_US_MAX (6 * MINUTE)
void rows_hold(void);

#endif
