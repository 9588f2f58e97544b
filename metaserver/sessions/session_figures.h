/* What the leader knows of a session only to show it to the operator: its load, its clock, its name
 * in the log (docs/internals/figures.md). No decision depends on it. On the loop. */
#ifndef CAIRN_METASERVER_SESSIONS_SESSION_FIGURES_H
#define CAIRN_METASERVER_SESSIONS_SESSION_FIGURES_H

#include "common/wire/codec.h"
#include "metaserver/fs/fs.h"

enum { SESSION_OPTIONS_MAX = 200 }; /* longer mount options are cut off */

struct session_figures {
    struct fs_session row;
    bool has_base;     /* `base` is set; further load is added to the leader's total */
    uint64_t heard_ms; /* when the last figures came; 0 = never */
    uint64_t age_ms;
    struct wire_load load;
    uint64_t met_ms;       /* when this leader learned of the session, */
    struct wire_load base; /* and what it had done by then */
    uint32_t busiest_uid;
    char busiest_file[BUSIEST_FILE_MAX + 1];
    char options[SESSION_OPTIONS_MAX + 1];
    int64_t skew_ms;
};

/* `is_new`: the session begins now. Else an earlier leader has known it. */
void session_figures_init(struct session_figures *f, const struct fs_session *row, bool is_new);
/* Logs the end, if it is a mount's session. */
void session_figures_end(const struct session_figures *f, bool is_lost);
/* Both add to `total` what is new. A repeated or late message adds nothing. */
void session_figures_take(struct session_figures *f, const struct msg_session_alive *alive,
                          struct wire_load *total);
void session_figures_take_load(struct session_figures *f, const struct wire_load *load,
                               struct wire_load *total);
/* Fills in `heard_ms` and all that follows it. The path is borrowed from `f`. */
void session_figures_fill(const struct session_figures *f, struct rec_session_info *info);

#endif
