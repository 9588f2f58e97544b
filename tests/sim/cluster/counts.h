/* The counts of counts.tbl, and how often each row was played. All seeds of a run add to them. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_COUNTS_H
#define CAIRN_TESTS_SIM_CLUSTER_COUNTS_H

#include <stdbool.h>
#include <stdint.h>

enum count {
    NO_DOUBT,
#define EVENT(name, line)  EVENT_##name,
#define EXCUSE(name, text) EXCUSE_##name,
#define KNOWN(name, text)  KNOWN_##name,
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
void count_faulty_us(uint64_t duration_us);
uint64_t counts_faulty_us(void);

/* Counts an excuse or a known bug, and notes it in the trace. Fails the seed if STRICT names it.
 * NO_DOUBT always fails, with the text as the reason. */
__attribute__((format(printf, 2, 3))) void excuse(enum count reason, const char *format, ...);

void counts_print(void);
/* Prints the events that have never happened, and returns their number. */
unsigned counts_print_missing(void);

/* True if the list in this environment variable, with commas, has the name. */
bool is_listed(const char *variable, const char *name);

#endif
