/* The counts of counts.tbl, and how often each row was played. All seeds of a run add to them. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_COUNTS_H
#define CAIRN_TESTS_SIM_CLUSTER_COUNTS_H

#include <stdint.h>

enum count {
    NO_DOUBT,
#define EVENT(name, line) EVENT_##name,
#define EXCUSE(name, ...) EXCUSE_##name,
#define KNOWN(name, ...)  KNOWN_##name,
#include "tests/sim/cluster/counts.tbl"
#undef EVENT
#undef EXCUSE
#undef KNOWN
    COUNT_KINDS
};

/* Before the first fork. Ends the program if STRICT has an unknown name. */
void counts_init(void);
void count(enum count event);
/* Counts the events that this line of a daemon shows. */
void count_line(const char *line);
/* `name` must outlive the run. */
void count_row(const char *name);
/* One look at the storm: why a failed call would have been excused, or NO_DOUBT. */
void count_sample(enum count reason);
void count_faulty_us(uint64_t duration_us);
uint64_t counts_faulty_us(void);

/* Counts an excuse or a known bug, and notes it in the trace. Fails the seed if STRICT names it.
 * NO_DOUBT always fails, with the text as the reason. */
__attribute__((format(printf, 2, 3))) void excuse(enum count reason, const char *format, ...);

void counts_print(void);
/* Prints the events that have never happened, and returns their number. */
unsigned counts_print_missing(void);
/* Prints the excuses that were used more often than their ceilings allow, and returns their number.
 */
unsigned counts_print_excess(void);

/* True if the list in this environment variable, with commas, has the name. */
bool is_listed(const char *variable, const char *name);

#endif
