/* What `cairn web` replies. On the loop's thread. */
#ifndef CAIRN_SERVICES_WEB_REPLIES_H
#define CAIRN_SERVICES_WEB_REPLIES_H

#include "services/web/http.h"
#include "services/web/watch.h"

/* For every path; services/web/openapi.json describes them. */
void web_reply(const struct watch *w, const char *path, const char *query,
               struct http_reply *reply);

/* Appends the metrics in the text format of Prometheus. */
void metrics_write(const struct watch *w, struct bytes *out);
/* All that the page shows, with `history_ms` of graphs. The caller owns the result. */
json_t *overview_json(const struct watch *w, uint64_t history_ms);

/* The files of this directory that are served. services/web/embed.sh makes the list, which ends
 * with a NULL name. */
struct web_file {
    const char *name;
    const unsigned char *data;
    size_t size;
};
extern const struct web_file web_files[];
/* Where the health codes are explained. The URL is "" while the project has no address. */
extern const char web_guide_url[], web_guide_path[];

#endif
