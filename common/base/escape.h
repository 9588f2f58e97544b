/* Escapes untrusted names, which could hold terminal commands, for tables and logs (S22). Any
 * thread. */
#ifndef CAIRN_BASE_ESCAPE_H
#define CAIRN_BASE_ESCAPE_H

#include "common/base/slice.h"

/* Writes \xNN for each byte of a control character, of a mark that turns the direction of writing,
 * of what is no UTF-8, and for " and \. A text that does not fit loses its beginning and starts
 * with "...", since the end of a path says most. `size` is at least 4. Returns `ret_text`. */
const char *escape_text(struct slice text, char *ret_text, size_t size);

#endif
