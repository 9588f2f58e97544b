/* Batches the core's shard reports for the leader, such as "this member is synced" or "that
 * member is silent". Each message costs a log entry, and a new table for all servers and
 * clients. So only one is in flight, and the next takes all that came meanwhile. A report may be
 * dropped or lost: its sender repeats it until the shard's epoch changes. */
#include "chunkserver/target/serve/serve.h"
#include "common/base/check.h"
#include "common/base/banned.h"

enum {
    DEADLINE_MS = 2000,
    GAP_MS = 50, /* from one message to the next, unless a client waits for it */
};

static void send_soon(struct reports *r)
{
    if (!r->is_sending && r->rows.size > 0)
        loop_timer_start_at_ms(&r->timer, r->is_urgent ? loop_now_ms() : r->sent_ms + GAP_MS);
}

static void on_answer(void *arg, struct rpc_reply *reply)
{
    struct disk_target *dt = arg;
    dt->reports.is_sending = false;
    if (dt->closing)
        return;
    if (reply->status == 0)
        target_table_refresh(dt);
    send_soon(&dt->reports);
}

static void on_timer(void *arg)
{
    struct disk_target *dt = arg;
    struct reports *r = &dt->reports;
    struct bytes body = {0};
    CHECK(!r->is_sending && r->rows.size > 0);
    struct msg_shard_reports m = {
        .reports = {.count = (uint32_t)(r->rows.size / sizeof(struct rec_shard_report)),
                    .items = r->rows.data}};
    encode_shard_reports(&body, &m);
    bytes_clear(&r->rows);
    r->is_sending = true;
    r->is_urgent = false;
    r->sent_ms = loop_now_ms();
    struct rpc_call_options options = {.code = MSG_shard_reports,
                                       .body = bytes_slice(&body),
                                       .deadline_ms = r->sent_ms + DEADLINE_MS};
    (void)rpc_leader_call(dt->leader, &options, on_answer, dt);
    bytes_release(&body);
}

void report_send(struct disk_target *dt, const struct rec_shard_report *report)
{
    struct reports *r = &dt->reports;
    if (dt->closing || r->rows.size / sizeof *report == SHARD_REPORTS_MAX)
        return;
    bytes_append(&r->rows, report, sizeof *report);
    /* Clients may wait for any report, except those that end a resync or a move. */
    r->is_urgent = r->is_urgent || (report->kind != REPORT_SYNCED && report->kind != REPORT_LEFT);
    send_soon(r);
}

void reports_start(struct disk_target *dt)
{
    loop_timer_init(&dt->reports.timer, dt->loop, on_timer, dt);
}

void reports_stop(struct disk_target *dt)
{
    loop_timer_stop(&dt->reports.timer);
    bytes_release(&dt->reports.rows);
}
