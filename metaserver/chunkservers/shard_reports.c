/* Handles the reports of targets on their shards, for example that a copy is in sync, or that a
 * member is silent. Targets repeat them, so the leader logs only those that can still change the
 * shard table.
 *
 * Each report names the shard's epoch, and is compared with it again when the entry is applied. So
 * a late or repeated report has no effect, whichever leader has proposed it. */
#include <stdlib.h>

#include "common/base/xalloc.h"
#include "metaserver/background/file_check.h"
#include "metaserver/chunkservers/chunkservers.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/slow.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

static void on_reports_done(struct metaserver *m, void *take_request, int status)
{
    if (status == 0)
        rpc_answer(take_request, MESSAGE(done_r));
    else if (status == -ERR_NOT_LEADER || status == -ERR_CLOSED)
        meta_refuse(m, take_request);
    else
        rpc_reply_error(take_request, status, NULL, NULL);
}

static bool is_behind(const struct metaserver *m, uint32_t target)
{
    const struct target_report *h = targets_report(m, target);
    return h && h->behind_index != 0;
}

/* True if the report would let a process that may be reverted vouch for another copy (H8). Such a
 * process registers, and needs no lease for a resync or as a witness. Its old bytes would then
 * count as good at the other target, and would later "repair" its own disk. */
static bool rests_on_reverted_copy(const struct metaserver *m, const struct rec_shard_report *r)
{
    if (r->kind == REPORT_COMPARED)
        return is_behind(m, r->target);
    return r->kind == REPORT_SYNCED && is_behind(m, r->reporter);
}

/* False if the report is of another epoch. A report that a member is silent also counts only after
 * the leader has probed both servers, because the reporter may be the slow one (B13). */
static bool may_count(struct metaserver *m, const struct rec_shard_report *report)
{
    const struct shard *s = shard_table_shard(fs_shard_table(m->fs), report->layout, report->shard);
    return s && s->epoch == report->epoch && !rests_on_reverted_copy(m, report) &&
           (report->kind != REPORT_SILENT || slow_may_accuse(m, report->reporter, report->target));
}

void chunkservers_on_reports(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_shard_reports ask;
    int status = decode_shard_reports(take_request->body, &ask);
    if (status != 0 || ask.reports.count > SHARD_REPORTS_MAX) {
        rpc_reply_error(take_request, status ? status : -ERR_INVALID, NULL, NULL);
        return;
    }
    struct rec_shard_report *kept = xcalloc(ask.reports.count + 1, sizeof *kept);
    struct slice cursor = ask.reports.raw;
    uint32_t count = 0;
    while (rec_shard_report_next(&cursor, &kept[count]))
        count += may_count(m, &kept[count]);
    file_check_on_reports(m, kept, count);
    if (count > 0)
        changes_propose(m, MESSAGE(shard_reports, .reports = {.count = count, .items = kept}),
                        on_reports_done, take_request);
    else
        on_reports_done(m, take_request, 0);
    free(kept);
}
