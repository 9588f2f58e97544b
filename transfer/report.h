/* The texts that only a copy by name prints: its survey and its summary. Pure. */
#ifndef CAIRN_TRANSFER_REPORT_H
#define CAIRN_TRANSFER_REPORT_H

#include "transfer/transfer.h"

/* "checking the destination: 12,345 names" */
void report_survey(uint64_t names, char ret_text[REPORT_SIZE]);
/* "removed 12,345 names in 4.2 s" */
void report_removal(const struct copy_counts *counts, uint64_t took_ms, char ret_text[REPORT_SIZE]);
/* "copied 4,102 files (3.1 GiB), unchanged 124,309, removed 12, failed 1, in 5m41s" */
void report_end(const struct copy_counts *counts, bool dry_run, uint64_t took_ms,
                char ret_text[REPORT_SIZE]);

#endif
