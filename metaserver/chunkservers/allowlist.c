/* Keeps the list of live sessions and its recent changes, so that a heartbeat reply usually needs
 * only the changes (allowlist.h).
 *
 * Each reply first brings the list up to date, and then tells the target the applied log index. So
 * each index that a target was told stands for one state of the list, and the events with a higher
 * index are exactly what the target lacks.
 *
 * The list ends with the term. A new leader has no events from before its first heartbeat, so a
 * target that may lack an older change gets the whole list.
 *
 * Invariants: `rows` ascend by session, and `events` are in the order of the log. `events` has
 * every change after the entry `since`. */
#include "metaserver/chunkservers/allowlist.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "common/base/banned.h"

/* When `events` is full, its older half goes. A chunkserver that lacks one of those gets the whole
 * list. */
enum { EVENTS_MAX = 8192 };

struct allowed_list {
    struct rec_allowed *rows; /* ascending sessions */
    uint32_t count;
    uint64_t index; /* the last applied entry when `rows` were read */
    uint64_t since; /* `events` has all that came after this entry */
    struct rec_allowed events[EVENTS_MAX];
    uint64_t event_indexes[EVENTS_MAX];
    uint32_t event_count;
};

static void add_event(struct allowed_list *g, struct rec_allowed event)
{
    enum { HALF = EVENTS_MAX / 2 };
    if (g->event_count == EVENTS_MAX) {
        g->since = g->event_indexes[HALF - 1];
        memmove(g->events, g->events + HALF, HALF * sizeof g->events[0]);
        memmove(g->event_indexes, g->event_indexes + HALF, HALF * sizeof g->event_indexes[0]);
        g->event_count = HALF;
    }
    g->event_indexes[g->event_count] = g->index;
    g->events[g->event_count++] = event;
}

static void read_rows(struct metaserver *m, struct allowed_list *g)
{
    struct fs_view *view = meta_view(m);
    struct fs_session row = {.id = 0};
    uint32_t capacity = 0;
    g->rows = NULL;
    g->count = 0;
    g->index = meta_applied(m);
    while (fs_next_session(view, row.id, &row) == 0) {
        if (g->count == capacity) {
            capacity = capacity ? 2 * capacity : 64;
            g->rows = xrealloc(g->rows, capacity * sizeof *g->rows);
        }
        g->rows[g->count++] = (struct rec_allowed){.session = row.id,
                                                   .owner = row.owner,
                                                   .rights = row.rights,
                                                   .export_id = export_of(row.root)};
    }
}

/* Reads the sessions again, and turns the differences from the old rows into events. Session
 * numbers only rise, so the new ones are at the end. */
static void update(struct metaserver *m, struct allowed_list *g)
{
    struct rec_allowed *old = g->rows;
    uint32_t old_count = g->count, at = 0;
    read_rows(m, g);
    for (uint32_t i = 0; i < old_count; i++) {
        if (at < g->count && g->rows[at].session == old[i].session)
            at++;
        else
            add_event(g, (struct rec_allowed){.session = old[i].session, .has_ended = 1});
    }
    while (at < g->count)
        add_event(g, g->rows[at++]);
    free(old);
}

/* m->allowlist_index is the last log entry that has changed the sessions. The target has the list
 * as of index_seen, or none if term_seen is 0. It gets nothing, the events, or the whole list. */
void allowlist_fill(struct metaserver *m, const struct msg_heartbeat *ask,
                    struct msg_heartbeat_r *r)
{
    struct allowed_list *g = m->allowlist;
    if (!g) {
        g = m->allowlist = xcalloc(1, sizeof *g);
        read_rows(m, g);
        g->since = g->index;
    } else if (g->index < m->allowlist_index) {
        update(m, g);
    }
    if (ask->term_seen != 0 && ask->index_seen >= m->allowlist_index)
        return;
    uint32_t first = g->event_count;
    while (first > 0 && g->event_indexes[first - 1] > ask->index_seen)
        first--;
    r->allowlist_end = fs_sessions_end(m->fs);
    r->is_partial = ask->term_seen != 0 && ask->index_seen >= g->since;
    r->allowlist = r->is_partial ? (struct wire_list){.count = g->event_count - first,
                                                      .items = g->events + first}
                                 : (struct wire_list){.count = g->count, .items = g->rows};
}

void allowlist_stop(struct metaserver *m)
{
    if (m->allowlist)
        free(m->allowlist->rows);
    free(m->allowlist);
    m->allowlist = NULL;
}
