/* The text format of Prometheus. Any thread. */
#ifndef CAIRN_SERVICES_WEB_EXPOSITION_H
#define CAIRN_SERVICES_WEB_EXPOSITION_H

#include "common/base/bytes.h"
#include "common/wire/types.h"

/* Appends to `out`, which the caller owns. */
struct exposition {
    struct bytes *out;
    const char *family;
};

/* Begins a family; "cairn_" is put before the name. `type` is gauge, counter or histogram. */
void expose_family(struct exposition *e, const char *name, const char *type, const char *help);
/* One sample of that family. `labels` is made by label_add; NULL = none. */
void expose(struct exposition *e, const struct bytes *labels, double value);
/* The samples of a histogram, in seconds. */
void expose_latency(struct exposition *e, const struct bytes *labels, const struct wire_latency *l);

/* Appends name="value". The value may be any bytes: it is written as in JSON (json_of_slice), and
 * then escaped, so that it can end neither the label nor the line. */
void label_add(struct bytes *labels, const char *name, struct slice value);

#endif
