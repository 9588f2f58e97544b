/* The file in which the graphs and the changes outlive `cairn web`. One thread. */
#ifndef CAIRN_SERVICES_WEB_ARCHIVE_H
#define CAIRN_SERVICES_WEB_ARCHIVE_H

#include "services/web/watch.h"

/* The contents of the file. `wall_ms` is the wall clock now. The caller frees the result. */
char *archive_text(const struct watch *w, int64_t wall_ms);
/* Fills the empty history and changes of `w`, whose key names the cluster. -ERR_CORRUPT,
 * -ERR_WRONG_CLUSTER: they stay empty. */
int archive_take(struct watch *w, const json_t *file, int64_t wall_ms);

struct archive;
/* Reads the file in `directory` into `w`, and from then on writes it every 5 minutes. Logs each
 * failure, and goes on. Borrows `w`. Call it on the loop's thread, before the loop runs. */
struct archive *archive_open(struct loop *loop, const char *directory, struct watch *w);
/* Writes it a last time, and blocks. Frees `a`, which may be NULL. */
void archive_close(struct archive *a);

#endif
