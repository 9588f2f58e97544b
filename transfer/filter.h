/* Applies a filter (transfer.h) to the names that a copy meets. Pure. */
#ifndef CAIRN_TRANSFER_FILTER_H
#define CAIRN_TRANSFER_FILTER_H

#include "transfer/transfer.h"

/* True if the name is to be copied. `path` is below the top, without a leading "/": "a/b". */
bool filter_takes(const struct filter *f, const char *path, bool is_dir);
/* After the walk: yields the next listed name that was not found, unless patterns exclude a
 * directory above it. Start with *cursor = 0; NULL at the end. */
const char *filter_missing(const struct filter *f, size_t *cursor);

#endif
