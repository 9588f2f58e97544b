/* Connects the pure chain core (chain/chain.h) to the disk and the network. It feeds the core with
 * events, and carries out the work list of each step in order.
 *
 * The core must not be entered again from inside a step. So an action that ends at once, such as a
 * read from the page cache, waits in driver.done until the step is over. The result of a read is
 * kept in driver.kept until the core says that its reply may be sent.
 *
 * An *action* is a work item whose end the core waits for: a store operation, or a call to a peer.
 * It ends with driver_done, which turns it into a CHAIN_EVENT_DONE. d->running is set while the
 * core is being stepped. */
#include <stdlib.h>
#include <time.h>

#include "chunkserver/target/serve/hashes.h"
#include "chunkserver/target/serve/serve.h"
#include "chunkserver/target/serve/write_batch.h"
#include "common/base/check.h"
#include "common/base/banned.h"

/* Shards that are resynced from here at a time, and chunks of each. Many shards are small or empty,
 * so there are many jobs with few chunks each. A chunk has at most 1 MiB in flight, so all together
 * hold at most 64 MiB. */
enum { RESYNC_JOBS_MAX = 16, RESYNC_CHUNKS_MAX = 4 };

/* The clock of leases and of the core. It keeps running while the machine sleeps. */
int64_t clock_now_ms(void)
{
    struct timespec now;
    CHECK(clock_gettime(CLOCK_BOOTTIME, &now) == 0);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

bool target_has_lease(const struct disk_target *dt)
{
    return clock_now_ms() < dt->heartbeat.lease.expires_ms;
}

/* A resync has paused for the sake of clients, and may now continue. */
static void on_rested(void *arg)
{
    struct disk_target *dt = arg;
    struct chain_event event = {.kind = CHAIN_EVENT_RESTED};
    if (!dt->closing)
        driver_event(dt, &event);
}

/* Creates the core, once the first registration has given this target its number. */
void driver_start(struct disk_target *dt, uint32_t target)
{
    struct driver *d = &dt->driver;
    struct chain_options options;
    CHECK(!d->chain);
    chain_options_defaults(&options);
    options.target = target;
    options.incarnation = dt->info.incarnation;
    options.allowlist = &dt->allowlist;
    options.permits = &dt->permit_requests.permits;
    options.has_suspects = dt->has_suspects;
    options.resync_jobs_max = RESYNC_JOBS_MAX;
    options.resync_chunks_max = RESYNC_CHUNKS_MAX;
    d->chain = chain_create(&options);
    loop_timer_init(&d->rest, dt->loop, on_rested, dt);
}

/* Logs a report that a member is silent or out of sync. A member usually fails in many shards at
 * once, so only the first report for each version of the table is logged above the debug level. */
static void log_accusation(struct disk_target *dt, const struct chain_work *w)
{
    struct driver *d = &dt->driver;
    bool is_new = d->accused != w->target || d->accused_version != dt->table.version;
    enum log_level level = is_new ? LOG_INFO : LOG_DEBUG;
    d->accused = w->target;
    d->accused_version = dt->table.version;
    if (w->report == REPORT_SILENT)
        log_event(level, "member.silent", "shard=%u-%x target=%u epoch=%llu", w->layout, w->shard,
                  w->target, (unsigned long long)w->epoch);
    else
        log_event(level, "member.out_of_sync", "shard=%u-%x target=%u epoch=%llu error=%s",
                  w->layout, w->shard, w->target, (unsigned long long)w->epoch,
                  err_name(w->status));
}

/* Logs a report of the core on one shard, and queues it for the leader. */
static void send_report(struct disk_target *dt, const struct chain_work *w)
{
    struct rec_shard_report m = {.layout = w->layout,
                                 .shard = w->shard,
                                 .epoch = w->epoch,
                                 .target = w->target,
                                 .kind = (uint8_t)w->report,
                                 .reporter = dt->target};
    if (w->report == REPORT_SYNCED) {
        struct store_size size = store_shard_size(dt->store, w->layout, w->shard);
        m.chunks = size.chunks;
        m.bytes = size.bytes;
        log_debug("resync.finish", "shard=%u-%x target=%u epoch=%llu", w->layout, w->shard,
                  w->target, (unsigned long long)w->epoch);
    } else if (w->report == REPORT_LEFT)
        log_debug("shard.left", "shard=%u-%x epoch=%llu", w->layout, w->shard,
                  (unsigned long long)w->epoch);
    else if (w->report == REPORT_WRITES || w->report == REPORT_COMPARED)
        log_debug(w->report == REPORT_WRITES ? "shard.writes" : "shard.compared",
                  "shard=%u-%x epoch=%llu", w->layout, w->shard, (unsigned long long)w->epoch);
    else
        log_accusation(dt, w);
    report_send(dt, &m);
}

/* Answers a request. w->request is the address of its struct pending. w->result, unless it is 0, is
 * the id of the kept action that has the data. */
static void send_reply(struct disk_target *dt, const struct chain_work *w)
{
    struct pending *p = (struct pending *)(uintptr_t)w->request;
    struct driver_action *result = w->result ? map_remove(&dt->driver.kept, w->result) : NULL;
    const struct store_action *a =
        result ? CONTAINER_OF(result, struct store_action, action) : NULL;
    p->data_blocks = w->blocks;
    p->reserved = w->reserved;
    pending_reply(p, w->status, w->version, a);
    if (result)
        result->release(result);
}

static void carry_out(struct disk_target *dt, const struct chain_work *w)
{
    switch (w->kind) {
    case CHAIN_WORK_REPLY:
        send_reply(dt, w);
        break;
    case CHAIN_WORK_REPORT:
        send_report(dt, w);
        break;
    case CHAIN_WORK_REFRESH:
        target_table_refresh(dt);
        break;
    case CHAIN_WORK_LACKING:
        lacking_note(dt, w->target, &w->chunk);
        break;
    case CHAIN_WORK_STORE_ADOPT:
        adopt_start(dt, w);
        break;
    case CHAIN_WORK_STORE_RESOLVE:
    case CHAIN_WORK_STORE_REPAIR:
        repair_start(dt, w);
        break;
    case CHAIN_WORK_RESYNC_COMPARE:
        hashes_start_compare(dt, w);
        break;
    case CHAIN_WORK_FORWARD:
    case CHAIN_WORK_RESYNC_INVENTORY:
    case CHAIN_WORK_RESYNC_CRCS:
    case CHAIN_WORK_RESYNC_FINISH:
    case CHAIN_WORK_RESYNC_FLUSH:
        peers_start(dt, w);
        break;
    case CHAIN_WORK_JOINED:
        break; /* started with the write before it */
    default:
        CHECK(store_action_is_ours(w->kind));
        if (w->joined > 0)
            write_batch_start(dt, w);
        else
            store_action_start(dt, w);
    }
}

static void step(struct disk_target *dt, struct chain_event *event)
{
    struct driver *d = &dt->driver;
    event->now_ms = clock_now_ms();
    chain_step(d->chain, event, &d->work);
    for (size_t i = 0; i < d->work.count; i++)
        carry_out(dt, &d->work.items[i]);
    d->work.count = 0;
    int64_t rests_ms = chain_rests_until_ms(d->chain) - event->now_ms;
    if (rests_ms > 0)
        loop_timer_start_ms(&d->rest, (uint64_t)rests_ms);
}

/* Gives the core the actions that have ended meanwhile. A read from memory ends at once. */
static void deliver_done_actions(struct disk_target *dt)
{
    struct driver *d = &dt->driver;
    while (!list_empty(&d->done)) {
        struct driver_action *a = CONTAINER_OF(d->done.next, struct driver_action, node);
        struct chain_event event = {.kind = CHAIN_EVENT_DONE, .u.done = a->done};
        bool keep = a->keep; /* the REPLY may release it within the step */
        list_remove(&a->node);
        if (keep)
            (void)map_put(&d->kept, a->done.id, a);
        step(dt, &event);
        if (!keep)
            a->release(a);
    }
}

/* Gives the core one event, and then the actions that have ended meanwhile. */
void driver_event(struct disk_target *dt, struct chain_event *event)
{
    struct driver *d = &dt->driver;
    CHECK(!d->running);
    if (!d->chain)
        return;
    d->running = true;
    step(dt, event);
    deliver_done_actions(dt);
    d->running = false;
}

/* Passes on the leader's limit for resyncs, in bytes a second; 0 = none. With `hurry`, resyncs do
 * not pause for clients. */
void driver_set_pace(struct disk_target *dt, uint64_t rate, bool hurry)
{
    struct chain_event e = {.kind = CHAIN_EVENT_PACE, .u.pace = {rate, hurry}};
    if (rate == dt->driver.rate && hurry == dt->driver.hurry)
        return;
    dt->driver.rate = rate;
    dt->driver.hurry = hurry;
    log_info("resync.rate", "bytes_per_s=%llu clients_first=%d", (unsigned long long)rate, !hurry);
    driver_event(dt, &e);
}

void driver_done(struct disk_target *dt, struct driver_action *take_action)
{
    struct driver *d = &dt->driver;
    if (dt->closing) {
        take_action->release(take_action);
        return;
    }
    list_append(&d->done, &take_action->node);
    if (d->running)
        return;
    d->running = true;
    deliver_done_actions(dt);
    d->running = false;
}

void driver_release(struct disk_target *dt)
{
    struct driver *d = &dt->driver;
    if (d->chain)
        loop_timer_stop(&d->rest);
    chain_destroy(d->chain);
    d->chain = NULL;
    while (!list_empty(&d->done)) {
        struct driver_action *a = CONTAINER_OF(d->done.next, struct driver_action, node);
        list_remove(&a->node);
        a->release(a);
    }
    MAP_EACH(e, &d->kept) {
        struct driver_action *a = e->value;
        a->release(a);
    }
    map_release(&d->kept);
    map_release(&d->checked);
    chain_work_list_release(&d->work);
}
