/* Tracks the progress of a rebuild (rebuild.h). A rebuild runs while shards are degraded and the
 * leader has given up a disk. Each look at the cluster is turned into the record of an imaginary
 * job, with one slot for each degraded shard, so that the code for jobs (struct progress)
 * estimates the rate and the time left. */
#include "services/web/rebuild.h"

#include "admin/report/rebuild.h"
#include "admin/text/json.h"

#include "common/base/banned.h"

void rebuild_see(struct rebuild *r, const struct look *now, const struct look *before)
{
    const struct msg_status_r *s = &now->survey.status;
    struct rec_job_info job = {.state = JOB_RUNNING,
                               .slots_left = s->shards_under,
                               .bytes_done = r->shards_most ? r->progress.bytes_done : 0};
    bool has_cause = false;
    for (const struct rec_target_status *t = now->disks; t < now->disks + now->disk_count; t++) {
        has_cause |= rebuild_is_given_up(t);
        job.slots_blocked += rebuild_is_given_up(t) ? t->slots_blocked : 0;
        job.bytes_done += disk_activity(now, t, before).resync_bytes;
    }
    if (!has_cause || s->shards_under == 0 || s->vanished) {
        r->shards_most = 0;
        return;
    }
    if (s->shards_under > r->shards_most) { /* a further failure begins a new count */
        r->shards_most = s->shards_under;
        progress_init(&r->progress);
    }
    job.slots_done = r->shards_most - s->shards_under;
    progress_add(&r->progress, &job, now->at_ms);
}

json_t *rebuild_json(const struct rebuild *r, const struct look *now)
{
    const struct progress *p = &r->progress;
    if (r->shards_most == 0)
        return json_null();
    json_t *disks = json_array();
    for (const struct rec_target_status *t = now->disks; t < now->disks + now->disk_count; t++)
        if (rebuild_is_given_up(t))
            json_array_append_new(disks, json_of_slice(t->name));
    /* Not p->permille, which never falls: a second failure is a real setback. */
    return json_pack("{s:o s:f s:o s:o s:b s:o}", "disks", disks, "percent",
                     100.0 * (r->shards_most - p->slots_left) / r->shards_most, "bytes_done",
                     json_of_number(p->bytes_done), "rate", json_of_number(p->rate), "is_blocked",
                     p->slots_blocked > 0, "eta_ms",
                     p->eta_ms == PROGRESS_NO_ETA ? json_null() : json_of_number(p->eta_ms));
}
