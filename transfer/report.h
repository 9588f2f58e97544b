/* The texts that a copy prints: its progress line and its summary. */
#ifndef CAIRN_TRANSFER_REPORT_H
#define CAIRN_TRANSFER_REPORT_H

#include <stddef.h>

#include "transfer/copy.h"

enum {
    REPORT_SAMPLES = 32, /* of a second each: a rate over less jumps with every large file */
    REPORT_SIZE = 512,
};

/* ---- pure ---- */
struct report_rate {
    struct {
        uint64_t at_ms, bytes, files;
    } samples[REPORT_SAMPLES];
    unsigned count;
};
/* Records the counts for the rate. Keeps at most one sample a second. */
void report_sample(struct report_rate *rate, const struct copy_counts *counts, uint64_t now_ms);
/* " 61%  130.9/214.6 GiB  684.0 MiB/s  2m05s left  78,120/128,412 files  1 failed", without what
 * does not fit into `width` columns. While names are still being found there is no share and no
 * time left. */
void report_progress(const struct copy_counts *counts, const struct report_rate *rate,
                     uint64_t now_ms, unsigned width, char ret_text[REPORT_SIZE]);
/* "checking the destination: 12,345 names" */
void report_survey(uint64_t names, char ret_text[REPORT_SIZE]);
/* "removed 12,345 names in 4.2 s" */
void report_removal(const struct copy_counts *counts, uint64_t took_ms, char ret_text[REPORT_SIZE]);
/* "copied 4,102 files (3.1 GiB), unchanged 124,309, removed 12, failed 1, in 5m41s" */
void report_end(const struct copy_counts *counts, bool dry_run, uint64_t took_ms,
                char ret_text[REPORT_SIZE]);

/* ---- output ---- */
/* Shows the line on standard error, over the last one on a terminal; "" takes it away. */
void report_show(const char *progress);
/* Prints a permanent line there, after clearing the progress line. */
void report_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* The same for a line of a list, which goes to standard output. */
void report_item(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
