/* Computes and shows the progress of a rebuild (rebuild.h). The time left assumes that the
 * remaining shards take as long as those that are done. */
#include "admin/report/rebuild.h"

#include <stdio.h>

#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/report/progress.h"

#include "common/base/banned.h"

bool rebuild_is_given_up(const struct rec_target_status *t)
{
    if (t->state == TARGET_UP || (t->admin == TARGET_DRAINING && t->slots == 0))
        return false;
    return t->state != TARGET_DOWN || (t->rebuild_in_ms == 0 && t->admin != TARGET_MAINTENANCE);
}

bool rebuild_find(const struct msg_status_r *s, struct rebuild_view *ret)
{
    struct rec_target_status t;
    struct bytes ids = {0};
    *ret = (struct rebuild_view){.eta_ms = PROGRESS_NO_ETA};
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (rebuild_is_given_up(&t)) {
            put_u32(&ids, t.target);
            ret->blocked += t.slots_blocked;
        }
    bool has_cause = ids.size > 0;
    (void)targets_text(s, bytes_slice(&ids), ret->disks);
    bytes_release(&ids);
    if (!has_cause || s->shards_under == 0 || s->vanished)
        return false;
    uint64_t done = s->shards_restored;
    uint64_t movable = s->shards_under > ret->blocked ? s->shards_under - ret->blocked : 0;
    ret->state = movable > 0 ? "running" : "blocked";
    ret->percent = (unsigned)(100 * done / (done + s->shards_under));
    if (done > 0 && movable > 0 && s->restoring_ms >= PROGRESS_SPAN_MS)
        ret->eta_ms = s->restoring_ms * movable / done;
    return true;
}

void rebuild_print(const struct msg_status_r *s)
{
    char eta[TEXT_SIZE];
    struct rebuild_view r;
    if (rebuild_find(s, &r))
        text_print_line(stdout, "rebuild  %s   %s   %u%%   ETA %s   blocked %u", r.disks, r.state,
                        r.percent, r.eta_ms == PROGRESS_NO_ETA ? "-" : text_duration(r.eta_ms, eta),
                        r.blocked);
}

json_t *rebuild_status_json(const struct msg_status_r *s)
{
    struct rebuild_view r;
    struct rec_target_status t;
    if (!rebuild_find(s, &r))
        return json_null();
    json_t *disks = json_array();
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        if (rebuild_is_given_up(&t))
            json_array_append_new(disks, json_of_slice(t.name));
    return json_pack("{s:o s:s s:i s:o s:o}", "disks", disks, "state", r.state, "percent",
                     (int)r.percent, "blocked", json_of_number(r.blocked), "eta_ms",
                     r.eta_ms == PROGRESS_NO_ETA ? json_null() : json_of_number(r.eta_ms));
}
