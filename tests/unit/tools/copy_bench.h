/* The engine of a copy between two directories of this machine. */
#ifndef CAIRN_TESTS_UNIT_TOOLS_COPY_BENCH_H
#define CAIRN_TESTS_UNIT_TOOLS_COPY_BENCH_H

#include "transfer/copy.h"

extern char bench_top[];
/* May change the side before each copy, until bench_end. */
extern void (*bench_prepare)(struct side *side);

/* Makes bench_top, with an empty ./from, the working directory; and removes it. */
void bench_begin(void);
void bench_end(void);
/* Copies ./from to ./to. `open_max`: directories; 0 = as the command does. */
struct copy_counts copy_with(const struct copy_options *options, unsigned open_max,
                             int *ret_status);

void write_file(const char *path, const char *text);
bool holds(const char *path, const char *text);

#endif
