/* JSON of numbers and texts that came over the wire. Any thread. */
#ifndef CAIRN_ADMIN_TEXT_JSON_H
#define CAIRN_ADMIN_TEXT_JSON_H

#include <jansson.h>

#include "common/base/slice.h"

/* A JSON integer; -1 if `n` is above INT64_MAX. */
json_t *json_of_number(uint64_t n);
/* The fields "inode" and "inode_text". The first is null for a file in a snapshot, whose number is
 * too large for jansson's integers. */
json_t *json_of_inode(uint64_t inode);
json_t *json_of_inode_text(uint64_t inode);
/* A JSON string of any bytes. A byte that is not valid UTF-8 becomes \xNN. A backslash that would
 * look like such an escape becomes \x5c, so nothing is lost. Use these for all names, and texts
 * with names: jansson returns NULL for invalid UTF-8, and the whole row would be missing. */
json_t *json_of_slice(struct slice s);
json_t *json_of_text(const char *text);
/* Free space on a metaserver; null if it has not reported any. */
json_t *json_of_space(uint8_t level, uint64_t bytes_free, struct slice place);
/* To standard output, indented, with a line end. */
void json_print(json_t *take_value);
/* The same on one line. */
void json_print_line(json_t *take_value);

#endif
