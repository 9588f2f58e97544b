/* The sessions of a cluster with their figures, as text and JSON. One thread.
 *
 * admin_sessions (admin/requests/admin.h) fetches the list. It may be called again and again with
 * the same client and buffer. All figures are cumulative: a rate needs two samples.
 * common/wire/load.h has the arithmetic. The caller owns each JSON value. */
#ifndef CAIRN_ADMIN_REPORT_SESSIONS_H
#define CAIRN_ADMIN_REPORT_SESSIONS_H

#include <jansson.h>

#include "common/wire/codec.h"
#include "admin/text/text.h"

/* "web1:/mnt/cairn", or a tool's name. It is harmless on a terminal. */
const char *session_label(const struct rec_session_info *s, char ret_text[TABLE_CELL_MAX]);
/* A table, to standard output. */
void sessions_print(const struct msg_session_list_r *list);

/* {count, sum_us, buckets: [{limit_us, count}]}. A duration is in one bucket only. The limit of the
 * last bucket is null. */
json_t *latency_json(const struct wire_latency *l);
/* {read_bytes, write_bytes, calls, errors, latency} */
json_t *load_json(const struct wire_load *l);
/* {session, name, mount, options, client, release, heard_ms, age_ms, skew_ms, busiest_uid,
 * busiest_file, load}. What the session lacks, or has not told this leader yet, is null. */
json_t *session_json(const struct rec_session_info *s);
/* {term, total: load, sessions: [session]} */
json_t *sessions_json(const struct msg_session_list_r *list);

#endif
