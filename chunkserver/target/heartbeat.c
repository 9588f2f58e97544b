/* The target's exchange with the leader: registration, heartbeats and the goodbye. A heartbeat
 * reports the disk's state. Its reply grants the *target lease*, without which the target serves no
 * client, and brings the leader's orders: the allowlist, deletes and copy tasks.
 *
 *   - A lease counts from the moment when the heartbeat was sent. The leader counts from its
 *     arrival, so the lease ends here before the leader considers it ended.
 *   - The allowlist of a reply is applied before its lease, and the lease counts only once the
 *     target has the reply's shard table (chain/lease.h).
 *   - The highest Raft term seen is stored on the disk, and a reply below that term is ignored.
 *     Deletes and copy tasks are obeyed only once their term is durable. So a leader with old
 *     metadata, for example after a restore, cannot delete newer data (D4).
 *   - A target whose disk hangs sends no heartbeats, so that the leader replaces it (D22). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/private.h"
#include "common/base/check.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "common/net/sock.h"
#include "common/base/banned.h"

enum { REGISTER_DEADLINE_MS = 3000, GOODBYE_MS = 1000 };
enum { OUTSTANDING_MAX = 4, BEAT_MS_MIN = 20, BEAT_SOON_MS = 20, RELAYS_MAX = 256 };

struct beat {
    struct disk_target *dt;
    int64_t sent_ms;
    uint64_t lacking_end, rot_found;
    bool failed, has_waiters; /* the second: requests wait for the reply's allowlist */
};

/* ---- the metaservers we obey (D4) ---- */

static void see_run(struct work *work)
{
    struct heartbeat *h = CONTAINER_OF(work, struct heartbeat, see_work);
    struct disk_target *dt = CONTAINER_OF(h, struct disk_target, heartbeat);
    work->status = store_see_position(
        dt->store, (struct store_position){.term = h->term_wanted, .index = h->index_wanted});
    if (work->status == 0)
        work->status = store_raise_level(dt->store, h->level_wanted);
}

static void see_done(struct work *work)
{
    struct heartbeat *h = CONTAINER_OF(work, struct heartbeat, see_work);
    struct disk_target *dt = CONTAINER_OF(h, struct disk_target, heartbeat);
    h->seeing = false;
    if (dt->closing)
        return;
    store_status_note(dt, work->status);
    if (work->status != 0)
        return;
    h->term = store_position(dt->store).term;
    h->level = h->level_wanted;
}

/* Starts to make a newer term or level durable. False: the term is older than one that this disk
 * has seen, and the caller must ignore the reply. */
static bool term_take(struct disk_target *dt, uint64_t term, uint64_t index, uint16_t level)
{
    struct heartbeat *h = &dt->heartbeat;
    if (term < h->term) {
        log_error("metaserver.refused",
                  "term=%llu is lower than %llu, which this disk has already seen; ignoring "
                  "commands from this stale leader",
                  (unsigned long long)term, (unsigned long long)h->term);
        return false;
    }
    if ((term > h->term || level > h->level) && !h->seeing) {
        h->level_wanted = level > h->level ? level : h->level;
        h->term_wanted = term;
        h->index_wanted = index;
        h->see_work = (struct work){.run = see_run, .done = see_done};
        h->seeing = work_submit(dt->pool, &h->see_work) == 0;
    }
    return true;
}

/* ---- registration ---- */

/* The address to advertise; NULL if there is no route. With a wildcard listen address it is the
 * local address that reaches the metaservers, which may change with each boot. */
static const char *own_address(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    const char *listen = rpc_server_address(dt->server);
    struct sock_address here;
    char text[SOCK_TEXT_SIZE];
    if (dt->config.address)
        return dt->config.address;
    if (sock_parse_numeric(listen, &here, NULL) != 0 || !sock_is_wildcard(&here))
        return listen;
    for (unsigned i = 0; i < dt->config.metaserver_count; i++)
        if (sock_toward(dt->config.metaservers[i], &here) == 0) {
            sock_format(&here, text);
            *strrchr(text, ':') = '\0';
            (void)snprintf(h->address, sizeof h->address, "%.250s%s", text, strrchr(listen, ':'));
            return h->address;
        }
    return NULL;
}

static void number_run(struct work *work)
{
    struct disk_target *dt = CONTAINER_OF(work, struct disk_target, heartbeat.number_work);
    work->status = store_set_number(dt->store, dt->target);
}

static void number_done(struct work *work)
{
    struct disk_target *dt = CONTAINER_OF(work, struct disk_target, heartbeat.number_work);
    if (!dt->closing)
        store_status_note(dt, work->status);
}

static void registered(struct disk_target *dt, const struct msg_target_register_r *m)
{
    struct heartbeat *h = &dt->heartbeat;
    if (m->target == 0 || (dt->target != 0 && m->target != dt->target)) {
        log_error("register.refused", "target=%u was=%u", m->target, dt->target);
        disk_target_end(dt, DISK_TARGET_REFUSED);
        return;
    }
    h->registered = true;
    dt->may_rejoin = false;
    h->first_version = 0;
    h->is_disk_right = false;
    store_hear_index(dt->store, 0);
    log_info("register.done", "target=%u incarnation=%llu term=%llu", m->target,
             (unsigned long long)dt->info.incarnation, (unsigned long long)m->term);
    if (dt->target == 0) {
        dt->target = dt->identity.node = m->target;
        driver_start(dt, m->target);
        h->number_work = (struct work){.run = number_run, .done = number_done};
        if (dt->info.number != m->target)
            (void)work_submit(dt->pool, &h->number_work);
    }
    target_table_refresh(dt);
    heartbeat_now(dt);
}

/* Each other refusal of a registration gives a reason. */
static bool says_removed(const struct rpc_reply *reply)
{
    return reply->status == -ERR_REFUSED && reply->is_remote &&
           strcmp(reply->detail, err_text(-ERR_REFUSED)) == 0;
}

static void on_register(void *arg, struct rpc_reply *reply)
{
    struct disk_target *dt = arg;
    struct msg_target_register_r m;
    dt->heartbeat.registering = false;
    if (dt->closing || dt->life >= LIFE_LEAVING)
        return;
    /* Only after a refusal, because a cluster at a lower level does not take that field. */
    bool says_copy = reply->status == -ERR_EXISTS && reply->is_remote;
    dt->asks_to_rejoin =
        dt->may_rejoin && !dt->asks_to_rejoin && (says_removed(reply) || says_copy);
    if (dt->asks_to_rejoin)
        return;
    int status = reply->status;
    if (status == 0)
        status = decode_target_register_r(reply->body, &m);
    if (status == 0 && m.incarnation_above != 0) {
        log_warn("register.behind",
                 "name=%s: the cluster knows a later start of this disk; restarting it",
                 dt->config.name);
        dt->incarnation_above = m.incarnation_above;
        disk_target_end(dt, DISK_TARGET_STOPPED);
    } else if (status == 0 && term_take(dt, m.term, 0, 0)) {
        registered(dt, &m);
    } else if (status == -ERR_OTHER_HISTORY) {
        log_error("register.refused",
                  "name=%s data=%s: this disk contains chunks, but the cluster has no record of "
                  "it, because the metadata was erased or rolled back. The disk was not changed. "
                  "Restore the metadata, or empty this directory to discard its chunks permanently",
                  dt->config.name, dt->config.data);
        disk_target_end(dt, DISK_TARGET_REFUSED);
    } else if (says_copy) {
        directory_mark_as_copy(dt);
    } else if (says_removed(reply)) {
        log_warn("target.removed",
                 "name=%s data=%s: this disk was removed from the cluster and is stopping. If it "
                 "is still configured when the daemon restarts, it joins as a new disk. But a "
                 "disk of a retired server returns only through cairn join",
                 dt->config.name, dt->config.data);
        disk_target_end(dt, DISK_TARGET_REMOVED);
    } else if (status != 0) {
        log_warn("register.failed", "error=%s detail=\"%s\"", err_name(status), reply->detail);
    }
}

static void register_send(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    const struct store_space *space = &dt->housekeeping.space;
    const char *address = own_address(dt);
    if (h->registering)
        return;
    if (!address) {
        log_warn("register.failed", "error=UNREACHABLE detail=\"no route to a metaserver\"");
        return;
    }
    uint32_t number = dt->target ? dt->target : dt->info.number;
    struct msg_target_register m = {.uuid = dt->info.target,
                                    .incarnation = dt->info.incarnation,
                                    .memory_since = dt->info.memory_since,
                                    .name = slice_str(dt->config.name),
                                    .address = slice_str(address),
                                    .host = slice_str(dt->config.host),
                                    .bytes_total = space->bytes_total,
                                    .bytes_used = space->bytes_used,
                                    .bytes_reserve = space->bytes_reserve,
                                    .flushed_index = store_flushed_index(dt->store),
                                    .target = space->chunk_count > 0 ? number : 0,
                                    .disk_class = dt->info.disk_class,
                                    .is_rejoining = dt->asks_to_rejoin,
                                    .is_copy = dt->is_copy};
    bytes_clear(&dt->body);
    encode_target_register(&dt->body, &m);
    struct rpc_call_options options = {.code = MSG_target_register,
                                       .body = bytes_slice(&dt->body),
                                       .deadline_ms = loop_now_ms() + REGISTER_DEADLINE_MS};
    h->registering = true;
    (void)rpc_leader_call(dt->leader, &options, on_register, dt);
}

/* ---- heartbeats ---- */

static void lease_tell(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    int64_t expires_ms = h->lease.expires_ms;
    struct chain_event e = {.kind = CHAIN_EVENT_LEASE, .u.lease = {expires_ms, h->index_told}};
    driver_event(dt, &e);
    bool has = clock_now_ms() < expires_ms;
    if (has && !h->has_lease)
        log_info("lease.gained", "name=%s ms=%lld", dt->config.name,
                 (long long)(expires_ms - clock_now_ms()));
    h->has_lease = has;
}

void heartbeat_table_taken(struct disk_target *dt)
{
    if (lease_table_taken(&dt->heartbeat.lease, dt->table.version))
        lease_tell(dt);
}

/* H9: while shards wait because this disk went back, its label keeps its old number. Else it would
 * overtake the right disk, and pass for it next time. Only a registration sets that mark.
 *
 * D4: metaservers that were rolled back tell a lower index. While a backup may still be restored,
 * the label keeps the higher one, or that backup would find that the disk went back. */
static void label_hear(struct disk_target *dt, const struct msg_heartbeat_r *m)
{
    struct heartbeat *h = &dt->heartbeat;
    if (h->first_version == 0)
        h->first_version = m->table_version;
    if (!h->is_disk_right && dt->table.version >= h->first_version)
        h->is_disk_right = !shard_table_has_went_back(&dt->table, dt->target);
    if (h->is_disk_right && (!m->keeps_index || m->index >= store_flushed_index(dt->store)))
        store_hear_index(dt->store, m->index);
}

static void answered(struct disk_target *dt, const struct beat *b, const struct msg_heartbeat_r *m)
{
    struct heartbeat *h = &dt->heartbeat;
    struct err_text why = {""};
    if (program_runs_at(&this_program, m->level, &why) != 0 ||
        (m->level != 0 &&
         program_runs_at_client_level(&this_program, m->client_level, &why) != 0)) {
        log_error("register.refused", "name=%s: %s", dt->config.name, why.text);
        disk_target_end(dt, DISK_TARGET_MISFIT);
        return;
    }
    if (!term_take(dt, m->term, m->index, m->level))
        return;
    permits_hear(&dt->permit_requests.permits,
                 m->permits_from);              /* before clean_index can rise (F21) */
    bool is_newest = m->index >= h->index_told; /* answers may overtake each other */
    if (is_newest && m->lease_ms != 0) {
        wall_follow(m->time_ns);
        label_hear(dt, m);
        housekeeping_hear(dt, m);
    }
    if (is_newest) {
        h->term_told = m->index_term;
        h->index_told = m->index;
    }
    allowlist_take(&dt->allowlist, m); /* before the lease, or ended sessions could write */
    cow_look_again(dt);
    if (m->lease_ms == 0) {
        /* The leader does not know this process as up. The lease we have runs out by itself. */
        h->registered = false;
        register_send(dt);
        return;
    }
    h->lease_ms = m->lease_ms;
    h->frees_space = m->frees_space != 0;
    h->may_mark_full = m->may_mark_full != 0;
    h->all_know_unpacks = m->all_know_unpacks != 0;
    ceilings_take(dt, m);
    lacking_told(dt, b->lacking_end);
    dt->rot.told = b->rot_found;
    scrub_set_every(dt, m->scrub_every_ms);
    /* Counted from the moment of sending: the leader counts from the later one of receiving. */
    struct lease_offer offer = {.expires_ms = b->sent_ms + m->lease_ms,
                                .version = m->table_version};
    if (dt->life != LIFE_LEAVING && lease_offered(&h->lease, offer, dt->table.version))
        lease_tell(dt);
    if (m->table_version > dt->table.version)
        target_table_refresh(dt);
    driver_set_pace(dt, m->background_rate, m->hurry != 0);
    backfills_set_rate(dt, m->background_rate);
    if (m->term == h->term) { /* durable here: an older leader cannot take it back */
        stray_heard(dt, m);
        deletes_take(dt, m);
        copy_tasks_on_heartbeat(dt, m);
    }
    if (m->beat_ms >= BEAT_MS_MIN && m->beat_ms < HEARTBEAT_MS && dt->life == LIFE_SERVING)
        loop_timer_start_ms(&h->timer, m->beat_ms);
}

/* The metadata was restored to an older state (D4). The table and the core's state belong to a
 * history that is gone. The target stops, and the daemon reopens it. */
static void begin_anew(struct disk_target *dt)
{
    log_warn("metaserver.other_history",
             "name=%s: the metadata was rolled back to an older state; restarting this disk",
             dt->config.name);
    disk_target_end(dt, DISK_TARGET_STOPPED);
}

static void on_heartbeat(void *arg, struct rpc_reply *reply)
{
    struct beat *b = arg;
    struct disk_target *dt = b->dt;
    struct msg_heartbeat_r m;
    CHECK(dt->heartbeat.outstanding > 0);
    dt->heartbeat.outstanding--;
    if (!dt->closing && b->failed)
        disk_target_end(dt, DISK_TARGET_FAILED);
    else if (!dt->closing && reply->status == -ERR_OTHER_HISTORY)
        begin_anew(dt);
    else if (!dt->closing) {
        if (reply->status == 0 && decode_heartbeat_r(reply->body, &m) == 0)
            answered(dt, b, &m);
        if (b->has_waiters)
            session_check_resume(dt);
    }
    free(b);
}

static uint32_t disk_silent_ms(const struct disk_target *dt)
{
    uint64_t chain_ms = (uint64_t)chain_store_stalled_ms(dt->driver.chain);
    uint64_t other_ms = housekeeping_silent_ms(dt), ms = chain_ms > other_ms ? chain_ms : other_ms;
    return ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
}

/* F21: a snapshot is not taken while a write from before it may still land in its chunks. */
static uint64_t clean_index(const struct disk_target *dt)
{
    return chain_has_void_changes(dt->driver.chain) ? 0 : store_clean_index(dt->store);
}

static struct wire_figures figures_of(struct disk_target *dt, const struct held *held)
{
    const struct store_space *space = &dt->housekeeping.space;
    struct store_counters store = store_counters(dt->store);
    struct chain_counters chain = chain_counters(dt->driver.chain);
    return (struct wire_figures){.bytes_total = space->bytes_total,
                                 .bytes_used = space->bytes_used,
                                 .bytes_reserve = space->bytes_reserve,
                                 .inodes_total = space->inodes_total,
                                 .inodes_free = space->inodes_free,
                                 .chunks = held->ours.chunks,
                                 .chunk_bytes = held->ours.bytes,
                                 .lost_chunks = held->ours.lost,
                                 .stray_chunks = held->stray.chunks,
                                 .stray_bytes = held->stray.bytes,
                                 .read_bytes = metric_get(&dt->metrics.read_bytes),
                                 .write_bytes = metric_get(&dt->metrics.write_bytes),
                                 .resync_bytes = chain.resync_bytes + dt->parts->backfilled_bytes,
                                 .resync_chunks = chain.resync_chunks + dt->parts->backfilled_count,
                                 .crc_errors = store.crc_errors,
                                 .blocks_repaired = store.blocks_repaired};
}

static void beat_send(struct disk_target *dt, bool failed)
{
    struct heartbeat *h = &dt->heartbeat;
    const struct store_space *space = &dt->housekeeping.space;
    struct held held = stray_held(dt);
    struct rec_copy_result copied[COPY_TASKS_LISTED_MAX];
    char relays[RELAYS_MAX];
    rpc_server_relays(dt->server, relays, sizeof relays);
    const char *address = own_address(dt);
    struct msg_heartbeat m = {.target = dt->target,
                              .incarnation = dt->info.incarnation,
                              .table_version = dt->table.version,
                              .figures = figures_of(dt, &held),
                              .deleted_batch = dt->deletes.batch_done,
                              .failed = failed,
                              .copied = {.count = copy_tasks_report(dt, copied), .items = copied},
                              .term_seen = h->term_told,
                              .index_seen = h->index_told,
                              .wall_ns = wall_now_ns(),
                              .silent_ms = disk_silent_ms(dt),
                              .relays = slice_str(relays),
                              .directory = slice_str(dt->config.data),
                              .device = slice_str(dt->device),
                              .flushed_index = store_flushed_index(dt->store),
                              .clean_index = clean_index(dt),
                              .index_unlocked_bytes = space->index_unlocked_bytes,
                              .differing_chunks = (uint32_t)dt->repair->differences.by_chunk.count,
                              .lacks_space = h->lacks_space,
                              .refused_export = h->refused_export,
                              .knows_unpacks = 1,
                              .is_unfit = dt->is_unfit,
                              .address = slice_str(address ? address : ""),
                              .limited_export = h->limited_export,
                              .stray_worth = (uint8_t)held.worth,
                              .tables = {.count = held.table_count, .items = held.tables},
                              .lost_parts = {.count = held.lost_count, .items = held.lost},
                              .lost_bundles = lost_bundles_list(dt),
                              .rotted = dt->rot.found > dt->rot.told,
                              .lacking = {.count = dt->lacking.count, .items = dt->lacking.rows}};
    struct beat *b = xmalloc(sizeof *b);
    scrub_tell(dt, &m.figures);
    housekeeping_tell_work(dt, &m);
    struct bytes exports = {0};
    ceilings_report(dt, &exports, &m);
    bytes_clear(&dt->body);
    encode_heartbeat(&dt->body, &m);
    bytes_release(&exports);
    *b = (struct beat){.dt = dt,
                       .sent_ms = clock_now_ms(),
                       .lacking_end = dt->lacking.first + dt->lacking.count,
                       .rot_found = dt->rot.found,
                       .failed = failed,
                       .has_waiters = dt->allowlist_waiters != NULL};
    h->beat_ms = loop_now_ms();
    h->lacks_space = false; /* if this one is lost, the writer's next try sets it again */
    h->refused_export = h->limited_export = 0;
    struct rpc_call_options options = {.code = MSG_heartbeat,
                                       .body = bytes_slice(&dt->body),
                                       .deadline_ms = loop_now_ms() + HEARTBEAT_DEADLINE_MS};
    h->outstanding++;
    (void)rpc_leader_call(dt->leader, &options, on_heartbeat, b);
}

/* D22: a disk that hangs returns no error. Its copies are rebuilt elsewhere only when the target
 * counts as dead, so heartbeats stop until the disk answers. */
static bool is_silent(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    uint32_t hang_ms = dt->config.hang_ms ? dt->config.hang_ms : HANG_MS;
    bool hangs = (dt->driver.chain && chain_store_silent_ms(dt->driver.chain) >= hang_ms) ||
                 housekeeping_silent_ms(dt) >= hang_ms;
    if (hangs && !h->silent)
        log_error("disk.hangs",
                  "name=%s data=%s: the disk is not responding, and is marked down until it "
                  "responds again",
                  dt->config.name, dt->config.data);
    else if (!hangs && h->silent)
        log_info("disk.answers", "name=%s", dt->config.name);
    h->silent = hangs;
    return hangs;
}

void heartbeat_now(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    if (dt->life >= LIFE_LEAVING || h->failing)
        return;
    bool speaks = !is_silent(dt);
    if (speaks && !h->registered)
        register_send(dt);
    else if (speaks && h->outstanding < OUTSTANDING_MAX)
        beat_send(dt, false);
    loop_timer_start_ms(&h->timer, HEARTBEAT_MS);
}

void heartbeat_soon(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    uint64_t due_ms = h->beat_ms + BEAT_SOON_MS, now_ms = loop_now_ms();
    loop_timer_start_ms(&h->timer, due_ms > now_ms ? due_ms - now_ms : 0);
}

static void on_timer(void *arg)
{
    heartbeat_now(arg);
}

void heartbeat_tick(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    if (h->has_lease && clock_now_ms() >= h->lease.expires_ms) {
        h->has_lease = false;
        session_check_resume(dt);
        log_warn("lease.lost",
                 "name=%s: no metadata leader is responding; reads and writes are refused until a "
                 "leader is available",
                 dt->config.name);
    }
}

void heartbeat_fail(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    struct err_text why = {""};
    if (h->failing || dt->life >= LIFE_LEAVING)
        return;
    h->failing = true;
    (void)store_failed(dt->store, &why);
    if (store_has_lacked_memory(dt->store)) {
        log_warn("target.no_memory", "name=%s why=\"%s\": restarting this disk", dt->config.name,
                 why.text);
        disk_target_end(dt, DISK_TARGET_STOPPED);
        return;
    }
    log_error("target.failed", "name=%s why=\"%s\"", dt->config.name, why.text);
    if (dt->driver.chain)
        beat_send(dt, true);
    else
        disk_target_end(dt, DISK_TARGET_FAILED);
}

/* ---- start and end ---- */

static void on_goodbye(void *arg, struct rpc_reply *reply)
{
    struct disk_target *dt = arg;
    if (dt->closing)
        return;
    if (reply->status != 0)
        log_warn("goodbye.failed", "error=%s: the leader will wait for the lease to expire",
                 err_name(reply->status));
    disk_target_end(dt, DISK_TARGET_STOPPED);
}

void heartbeat_goodbye(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    loop_timer_stop(&h->timer);
    if (!h->registered || dt->stops_daemon) { /* then the metaservers have stopped */
        disk_target_end(dt, DISK_TARGET_STOPPED);
        return;
    }
    /* Drop the lease first: after the goodbye the leader may reassign the slots at once. */
    h->lease = (struct lease){0};
    lease_tell(dt);
    struct msg_target_goodbye m = {.target = dt->target, .incarnation = dt->info.incarnation};
    bytes_clear(&dt->body);
    encode_target_goodbye(&dt->body, &m);
    struct rpc_call_options options = {.code = MSG_target_goodbye,
                                       .body = bytes_slice(&dt->body),
                                       .deadline_ms = loop_now_ms() + GOODBYE_MS};
    (void)rpc_leader_call(dt->leader, &options, on_goodbye, dt);
}

void heartbeat_start(struct disk_target *dt)
{
    struct heartbeat *h = &dt->heartbeat;
    h->lease_ms = LEASE_DEFAULT_MS;
    h->term = store_position(dt->store).term;
    loop_timer_init(&h->timer, dt->loop, on_timer, dt);
    heartbeat_now(dt);
}

void heartbeat_stop(struct disk_target *dt)
{
    loop_timer_stop(&dt->heartbeat.timer);
}

void store_status_note(struct disk_target *dt, int status)
{
    if (status == -ERR_TARGET_FAILED)
        heartbeat_fail(dt);
}
