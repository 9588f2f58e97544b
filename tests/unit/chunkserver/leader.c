/* The leader of the tests: registration, leases, reports and deletes over a real shard table. */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/wall.h"
#include "tests/lib/test_key.h"
#include "tests/unit/chunkserver/fixture.h"
#include "common/base/banned.h"

enum { LEADER_TICK_MS = 20, MARGIN_MS = 300 };

#define REPLY(q, name, m)                                       \
    do {                                                        \
        struct bytes body_ = {0};                               \
        encode_##name(&body_, m);                               \
        rpc_reply(q, MSG_##name, bytes_slice(&body_), NULL, 0); \
        bytes_release(&body_);                                  \
    } while (0)

static void form_when_ready(struct leader *l)
{
    unsigned up = 0;
    for (unsigned i = 0; i < l->table.target_count; i++)
        up += l->table.targets[i].state == TARGET_UP;
    if (l->copies && up >= l->targets_wanted && !l->table.shards[l->copies])
        CHECK(shard_table_form(&l->table, l->table.version + 1, l->copies) == 0);
}

static void on_register(struct leader *l, struct rpc_request *q)
{
    struct msg_target_register m;
    struct msg_target_register_r r = {.term = l->term};
    CHECK(decode_target_register(q->body, &m) == 0);
    if (l->holds_registration) {
        l->holds_registration = false;
        l->registration = q;
        return;
    }
    struct target_registration t = {.uuid = m.uuid,
                                    .incarnation = m.incarnation,
                                    .memory_since = m.memory_since,
                                    .name = m.name,
                                    .address = m.address,
                                    .host = m.host,
                                    .weight = 1000,
                                    .epoch_min = l->term << 20};
    CHECK(shard_table_register(&l->table, l->table.version + 1, &t, &r.target) == 0);
    CHECK(r.target <= SERVERS_MAX);
    l->heard_ms[r.target] = l->registered_ms[r.target] = loop_now_ms();
    if (f.return_ms == 0)
        (void)shard_table_end_wait(&l->table, l->table.version + 1, r.target, m.incarnation);
    l->registrations++;
    form_when_ready(l);
    r.table_version = l->table.version;
    REPLY(q, target_register_r, &r);
}

static void take_copied(struct leader *l, const struct msg_heartbeat *m)
{
    struct rec_copy_result result;
    struct slice at = m->copied.raw;
    while (rec_copy_result_next(&at, &result))
        for (uint32_t i = 0; i < l->copy_count; i++)
            if (l->copy_tasks[i].task == result.task) {
                l->copy_tasks[i] = l->copy_tasks[--l->copy_count];
                l->copied[l->copied_count++ % COPY_TASKS_GIVEN] = result;
            }
}

static void on_heartbeat(struct leader *l, struct rpc_request *q)
{
    struct msg_heartbeat m;
    struct msg_heartbeat_r r = {.lease_ms = l->lease_ms,
                                .term = l->term,
                                .index = l->table.version + l->index_ahead,
                                .table_version = l->table.version,
                                .index_term = l->term,
                                .level = this_program.level_max,
                                .client_level = l->admits_old_clients ? this_program.level_min - 1
                                                                      : LEVEL_OF_CLIENTS,
                                .scrub_every_ms = l->scrub_every_ms,
                                .time_ns = l->tells_time ? wall_cluster_ns() : 0,
                                .holds_deletes = l->holds_deletes,
                                .frees_space = l->frees_space};
    CHECK(decode_heartbeat(q->body, &m) == 0);
    l->heartbeats++;
    r.rooms = (struct wire_list){.count = l->room.export_id != 0, .items = &l->room};
    if (m.index_seen < l->allowlist_index || m.index_seen == 0) {
        r.allowlist_end = l->allowlist_end;
        r.allowlist = (struct wire_list){.count = l->allowed_count, .items = l->allowlist};
    }
    if (m.index_seen != 0 && m.incarnation <= l->past_incarnation) {
        rpc_reply_error(q, -ERR_OTHER_HISTORY, NULL, NULL);
        return;
    }
    if (l->mute_target == m.target) {
        rpc_reply_error(q, -ERR_BUSY, NULL, NULL);
        return;
    }
    if (l->mute && l->muted_count < 256) {
        l->muted[l->muted_count++] = q;
        return;
    }
    const struct target *t = shard_table_target(&l->table, m.target);
    if (!t || t->state != TARGET_UP || t->incarnation != m.incarnation)
        r.lease_ms = 0;
    else {
        l->last[m.target] = m;
        l->heard_ms[m.target] = loop_now_ms();
    }
    if (l->delete_batch && m.deleted_batch != l->delete_batch) {
        r.delete_batch = l->delete_batch;
        r.deletes = (struct wire_list){.count = l->delete_count, .items = l->deletes};
    }
    if (m.target == l->copier) {
        take_copied(l, &m);
        r.copies = (struct wire_list){.count = l->copy_count, .items = l->copy_tasks};
        r.copy_rate = l->copy_rate;
    }
    REPLY(q, heartbeat_r, &r);
}

static void on_report(struct leader *l, struct rpc_request *q)
{
    struct msg_shard_reports all;
    struct rec_shard_report m;
    struct msg_done_r r = {0};
    CHECK(decode_shard_reports(q->body, &all) == 0);
    uint64_t version = l->table.version + 1;
    while (rec_shard_report_next(&all.reports.raw, &m)) {
        l->reports++;
        if (m.kind == REPORT_SYNCED)
            l->synced = m;
        (void)shard_table_report(&l->table, version, &m);
    }
    REPLY(q, done_r, &r);
}

static void offline(struct leader *l, uint32_t target)
{
    const struct target *t = shard_table_target(&l->table, target);
    if (t && t->state == TARGET_UP)
        (void)shard_table_offline(&l->table, l->table.version + 1, &target, &t->incarnation, 1);
}

static void on_goodbye(struct leader *l, struct rpc_request *q)
{
    struct msg_target_goodbye m;
    struct msg_done_r r = {0};
    CHECK(decode_target_goodbye(q->body, &m) == 0);
    l->goodbyes++;
    offline(l, m.target);
    REPLY(q, done_r, &r);
}

static void on_table(struct leader *l, struct rpc_request *q)
{
    struct msg_shard_table m;
    struct bytes body = {0};
    CHECK(decode_shard_table(q->body, &m) == 0);
    if (l->table_mute) {
        rpc_reply_error(q, -ERR_BUSY, NULL, NULL);
        return;
    }
    shard_table_encode(&l->table, m.since, &body);
    rpc_reply(q, MSG_shard_table_r, bytes_slice(&body), NULL, 0);
    bytes_release(&body);
}

static void on_inventory(struct leader *l, struct rpc_request *q)
{
    struct msg_inventory_check m;
    struct rec_chunk_ref row, dead[DELETES_MAX];
    struct msg_inventory_check_r r = {.term = l->inventory_term ? l->inventory_term : l->term,
                                      .index = l->table.version + l->index_ahead,
                                      .round_ms = l->inventory_round_ms,
                                      .dead.items = dead};
    CHECK(decode_inventory_check(q->body, &m) == 0 && m.target <= SERVERS_MAX);
    struct slice at = m.chunks.raw;
    while (rec_chunk_ref_next(&at, &row))
        for (uint32_t i = 0; i < l->dead_count; i++)
            if (chunk_id_equal(&row.id, &l->dead[i]) && r.dead.count < DELETES_MAX)
                dead[r.dead.count++] = row;
    l->inventories[m.target]++;
    REPLY(q, inventory_check_r, &r);
}

/* Only a copy-on-write asks this leader, and for one permit. */
static void on_permit(struct rpc_request *q)
{
    struct rec_permit permit = {.error = 0};
    struct msg_permit_get_r r = {.permits = {.count = 1, .items = &permit}};
    REPLY(q, permit_get_r, &r);
}

static void dispatch(void *arg, struct rpc_request *take_request)
{
    struct leader *l = arg;
    struct rpc_request *q = take_request;
    switch (q->code) {
    case MSG_target_register:
        on_register(l, q);
        break;
    case MSG_heartbeat:
        on_heartbeat(l, q);
        break;
    case MSG_shard_reports:
        on_report(l, q);
        break;
    case MSG_target_goodbye:
        on_goodbye(l, q);
        break;
    case MSG_shard_table:
        on_table(l, q);
        break;
    case MSG_inventory_check:
        on_inventory(l, q);
        break;
    case MSG_permit_get:
        on_permit(q);
        break;
    default:
        rpc_reply_error(q, -ERR_NOT_SUPPORTED, NULL, NULL);
    }
}

static void on_tick(void *arg)
{
    struct leader *l = arg;
    for (uint32_t id = 1; id <= SERVERS_MAX; id++)
        if (l->heard_ms[id] && l->lease_ms &&
            loop_now_ms() > l->heard_ms[id] + l->lease_ms + MARGIN_MS) {
            l->heard_ms[id] = 0;
            offline(l, id);
        }
    for (uint32_t id = 1; id <= SERVERS_MAX; id++) {
        const struct target *t = shard_table_target(&l->table, id);
        if (t && loop_now_ms() >= l->registered_ms[id] + f.return_ms)
            (void)shard_table_end_wait(&l->table, l->table.version + 1, id, t->incarnation);
    }
    loop_timer_start_ms(&l->tick, LEADER_TICK_MS);
}

void leader_start(void)
{
    struct leader *l = &f.leader;
    struct err_text why;
    l->identity = (struct rpc_identity){
        .cluster = f.cluster, .tls = test_tls(), .role = ROLE_META, .node = 1};
    l->term = 5;
    l->lease_ms = 1000;
    l->allowlist_end = ALLOWLIST_MAX + 1;
    for (l->allowed_count = 0; l->allowed_count < ALLOWLIST_MAX; l->allowed_count++)
        l->allowlist[l->allowed_count] = (struct rec_allowed){.session = l->allowed_count + 1};
    shard_table_init(&l->table, SHARDS);
    struct rpc_server_options options = {
        .address = "127.0.0.1:0", .identity = &l->identity, .dispatch = dispatch, .arg = l};
    CHECK(rpc_server_create(f.loop, &options, &l->server, &why) == 0);
    loop_timer_init(&l->tick, f.loop, on_tick, l);
    loop_timer_start_ms(&l->tick, LEADER_TICK_MS);
}

void leader_unmute(void)
{
    struct leader *l = &f.leader;
    l->mute = false;
    while (l->muted_count > 0)
        rpc_request_drop(l->muted[--l->muted_count]);
}

void leader_stop(void)
{
    struct leader *l = &f.leader;
    leader_unmute();
    loop_timer_stop(&l->tick);
    rpc_server_destroy(l->server);
    shard_table_release(&l->table);
}
