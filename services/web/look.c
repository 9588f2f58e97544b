/* One look at the cluster with its sessions, and the rates between two looks. */
#include "services/web/look.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/wire/load.h"
#include "admin/text/json.h"
#include "admin/requests/admin.h"
#include "admin/report/quotas.h"
#include "admin/report/snapshots.h"

#include "common/base/banned.h"

static void fetch_owners(struct blocking_client *client, struct look *l)
{
    if (owners_fetch(client, OWNERS_WATCHED_MAX, &l->owners, &(struct err_text){""}) != 0 ||
        !l->owners.is_complete)
        owners_release(&l->owners);
    owners_sort_by_usage(&l->owners);
}

/* The rest of the look is of use also without them. */
static void fetch_summaries(struct blocking_client *client, struct look *l)
{
    enum { REPLIES_MAX = 8 }; /* about 4,000 names in the root, and 128 exports */
    if (protection_fetch(client, REPLIES_MAX, &l->summaries, &(struct err_text){""}) != 0)
        bytes_clear(&l->summaries.rows);
}

int look_fetch(struct blocking_client *client, const char *cluster, struct look **ret_look,
               struct err_text *why)
{
    struct look *l = xcalloc(1, sizeof *l);
    int status = admin_sessions(client, &l->session_bytes, &l->session_list, why);
    l->at_ms = loop_now_ms();
    if (status == 0)
        status = survey_fetch(client, cluster, &l->survey, why);
    if (status == 0)
        status = quotas_fetch(client, &l->quotas, why);
    if (status == 0)
        status = admin_ask(client, MESSAGE(client_list), MSG_client_list_r, &l->client_bytes, why);
    if (status == 0)
        status = decode_client_list_r(bytes_slice(&l->client_bytes), &l->client_list);
    if (status == 0 && l->survey.status.snapshot_count > 0)
        status = snapshots_fetch(client, &l->snapshot_bytes, &l->snapshot_list, why);
    if (status != 0) {
        look_destroy(l);
        return status;
    }
    fetch_owners(client, l);
    fetch_summaries(client, l);
    struct wire_list disks = l->survey.status.targets, sessions = l->session_list.sessions;
    l->disks = xcalloc(disks.count + 1, sizeof *l->disks);
    l->sessions = xcalloc(sessions.count + 1, sizeof *l->sessions);
    while (rec_target_status_next(&disks.raw, &l->disks[l->disk_count]))
        l->disk_count++;
    while (rec_session_info_next(&sessions.raw, &l->sessions[l->session_count]))
        l->session_count++;
    *ret_look = l;
    return 0;
}

void look_destroy(struct look *look)
{
    if (!look)
        return;
    survey_release(&look->survey);
    bytes_release(&look->session_bytes);
    bytes_release(&look->quotas);
    owners_release(&look->owners);
    bytes_release(&look->client_bytes);
    bytes_release(&look->snapshot_bytes);
    bytes_release(&look->summaries.rows);
    free(look->disks);
    free(look->sessions);
    free(look);
}

static struct wire_load load_of(const struct rec_target_status *disk)
{
    return (struct wire_load){.read_bytes = disk->figures.read_bytes,
                              .write_bytes = disk->figures.write_bytes,
                              .latency = disk->disk_latency};
}

struct activity disk_activity(const struct look *now, const struct rec_target_status *disk,
                              const struct look *before)
{
    const struct rec_target_status *old = NULL;
    for (unsigned i = 0; before && i < before->disk_count && !old; i++)
        if (before->disks[i].target == disk->target)
            old = &before->disks[i];
    /* There is no rate if the disk is new or down, if the leader had not heard of it at either
     * look (`heard_ms` is UINT32_MAX), or if its counters have fallen, as after a restart. */
    if (!old || disk->state != TARGET_UP || disk->heard_ms == UINT32_MAX ||
        old->heard_ms == UINT32_MAX || disk->disk_latency.sum_us < old->disk_latency.sum_us ||
        disk->figures.resync_bytes < old->figures.resync_bytes)
        return (struct activity){0};
    /* The figures are as old as the heartbeats that brought them. */
    int64_t ms = (int64_t)(now->at_ms - before->at_ms) + old->heard_ms - disk->heard_ms;
    struct wire_load is = load_of(disk), was = load_of(old);
    return (struct activity){.ms = ms > 0 ? (uint64_t)ms : 0,
                             .load = load_since(&is, &was),
                             .resync_bytes =
                                 disk->figures.resync_bytes - old->figures.resync_bytes};
}

struct activity session_activity(const struct rec_session_info *session, const struct look *before)
{
    for (unsigned i = 0; before && i < before->session_count; i++) {
        const struct rec_session_info *old = &before->sessions[i];
        if (old->session == session->session && old->heard_ms != UINT32_MAX &&
            session->age_ms > old->age_ms)
            return (struct activity){.ms = session->age_ms - old->age_ms,
                                     .load = load_since(&session->load, &old->load)};
    }
    return (struct activity){0};
}

json_t *rate_json(uint64_t amount, uint64_t ms)
{
    return ms ? json_real((double)amount * 1000 / (double)ms) : json_null();
}

json_t *mean_json(const struct wire_latency *l)
{
    uint64_t count = latency_count(l);
    return count ? json_of_number(l->sum_us / count) : json_null();
}
