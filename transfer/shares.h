/* How a copy divides the descriptors that the process may open. Fewer make it slower. */
#ifndef CAIRN_TRANSFER_SHARES_H
#define CAIRN_TRANSFER_SHARES_H

#include "common/base/err.h"

struct shares {
    unsigned dirs;     /* local directories that stay open; at least 2 */
    unsigned tasks;    /* files and directories in work at once; at least 2 */
    unsigned finished; /* complete local files that wait for their sync; at least 1 */
};

/* Raises the limit of descriptors as far as allowed, and divides those that are not open now. It
 * leaves one for the connection to each of `target_count` targets. Any thread.
 * -ERR_TOO_MANY_FILES: the limit is too low for any copy, and `why` says what to do. */
int shares_divide(unsigned target_count, struct shares *ret_shares, struct err_text *why);

#endif
