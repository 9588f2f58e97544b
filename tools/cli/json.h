/* JSON of numbers and texts that came over the wire. Any thread. */
#ifndef CAIRN_TOOLS_CLI_JSON_H
#define CAIRN_TOOLS_CLI_JSON_H

#include <jansson.h>

#include "common/base/slice.h"

/* -1 for what JSON readers cannot hold. */
json_t *json_of_number(uint64_t n);
/* Names are bytes. Each that is no UTF-8 is written \xNN, and a backslash \x5c where it would be
 * taken for the begin of that; so \xNN always means a byte, and nothing is lost. All names and
 * texts with names in them go this way: jansson gives NULL for what is no UTF-8, and then the whole
 * row is missing. */
json_t *json_of_slice(struct slice s);
json_t *json_of_text(const char *text);
/* Free space on a metaserver; null when nobody heard of it. */
json_t *json_of_space(uint8_t level, uint64_t bytes_free, struct slice place);
/* To standard output, indented, with a line end. */
void json_print(json_t *take_value);
/* The same on one line. */
void json_print_line(json_t *take_value);

#endif
