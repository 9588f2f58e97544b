/* Removes what may be a secret from a text that is to leave the site. Pure. */
#ifndef CAIRN_ADMIN_REPORT_REDACT_H
#define CAIRN_ADMIN_REPORT_REDACT_H

#include "common/base/bytes.h"

/* Appends `text` to `out`, with "[removed]" in place of two things:
 * - 32 or more hexadecimal digits in a row, as in each key, join line and dashboard token;
 * - all that follows "://" up to the next white space, because a URL can be a secret.
 * So it needs to know no secret, and also covers those of the past. */
void redact(struct slice text, struct bytes *out);

#endif
