/* A dump of the namespace as text: one JSON object per line (docs/reference/disk-formats.md). One
 * thread. */
#ifndef CAIRN_ADMIN_REPORT_DUMP_JSON_H
#define CAIRN_ADMIN_REPORT_DUMP_JSON_H

#include <jansson.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/wire/codec.h"

enum { DUMP_VERSION = 1 };

struct dump_header {
    struct uuid cluster;
    uint64_t index, term, inode_next;
    uint8_t copies;
};

struct dump_counts {
    uint64_t names, xattrs, chunks, links, inodes;
};

/* Errors of the file show in ferror. */
void dump_print_header(FILE *out, const struct dump_header *h);
/* Lists of records, encoded, as meta_dump_r has them; adds them to the counts. */
void dump_print_rows(FILE *out, struct slice names, struct slice xattrs, struct slice chunks,
                     struct slice links, struct slice inodes, struct dump_counts *counts);
void dump_print_end(FILE *out, const struct dump_counts *counts);

#endif
