/* Ends the marks of complete replicas (complete_marks.h). The leader logs the REPORT_WRITES that
 * the head of the chain would send before a write, so the state machine needs no rule of its own
 * for this. */
#include "metaserver/sessions/complete_marks.h"

#include "common/base/check.h"
#include "common/ring/shard_table.h"

#include "common/base/banned.h"

static uint32_t count_of(const struct complete_marks *marks)
{
    return (uint32_t)(marks->reports.size / sizeof(struct rec_shard_report));
}

void complete_marks_add(struct complete_marks *marks, const struct shard_table *table,
                        unsigned layout, uint32_t shard)
{
    const struct shard *s = shard_table_shard(table, layout, shard);
    if (!s || count_of(marks) == SHARD_REPORTS_MAX)
        return;
    struct shard_proof proof = shard_proof(s);
    if (!proof.has_complete || proof.waits || proof.present > 0)
        return;
    uint32_t head = shard_table_chain(table, layout, shard).member[0];
    if (shard_table_target(table, head)->state != TARGET_UP)
        return;
    /* A witness that has returned in time may have synced bytes that the authority lacks. */
    for (const struct slot *slot = s->slot; slot < s->slot + COPIES_MAX; slot++)
        CHECK(!(slot->marks & SLOT_WITNESS) || slot->state != SLOT_SYNCING);
    struct rec_shard_report report = {.layout = (uint8_t)layout,
                                      .shard = shard,
                                      .epoch = s->epoch,
                                      .target = head,
                                      .kind = REPORT_WRITES,
                                      .reporter = head};
    bytes_append(&marks->reports, &report, sizeof report);
}

void complete_marks_end(struct metaserver *m, const struct complete_marks *marks,
                        meta_command_fn *done)
{
    const void *items = marks->reports.data;
    if (!complete_marks_is_empty(marks))
        changes_propose(
            m, MESSAGE(shard_reports, .reports = {.count = count_of(marks), .items = items}), done,
            NULL);
}

bool complete_marks_is_empty(const struct complete_marks *marks)
{
    return count_of(marks) == 0;
}

void complete_marks_release(struct complete_marks *marks)
{
    bytes_release(&marks->reports);
}
