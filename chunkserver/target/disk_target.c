/* The life cycle of one target, which serves one disk: creates its parts, ticks them, stops and
 * closes them.
 *
 * A clean stop takes no new requests, lets those under way finish, and then says goodbye to the
 * leader. Closing is the same after any kind of end, and has a fixed order. First `closing` is set
 * and all calls are ended; from then on callbacks only free memory, and the waits of coroutines
 * fail. The store is closed only when the workers and the coroutines have ended, so nothing can use
 * a closed store. One disk that hangs must not stop the others of the process, so the daemon opens
 * and closes a store on a worker.
 *
 * dt->life has the steps of a clean stop: LIFE_SERVING; LIFE_DRAINING, while requests finish;
 * LIFE_LEAVING, during the goodbye; and LIFE_ENDED, after which the owner closes the target.
 *
 * A target has two pools of workers. `pool` serves clients, and `behind` does background work such
 * as resyncs and the scrub, so that clients never queue behind that. */
#include "chunkserver/target/disk_target.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/target/cold/cold.h"
#include "chunkserver/target/private.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { WORKERS_DEFAULT = 16, WORKERS_BEHIND = 8, DRAIN_MS = 2000, CLOSING_POLL_MS = 10 };

/* The owner's callbacks, and what disk_target_begin and disk_target_close leave to a worker. */
struct passage {
    struct disk_target *dt;
    struct work work;
    bool running;              /* `work` is opening or closing the store */
    struct starting *starting; /* while the store is being opened */
    struct err_text why;
    disk_target_opened_fn *opened;
    disk_target_end_fn *ended;
    disk_target_closed_fn *closed;
    void *arg;               /* of these three */
    struct loop_timer timer; /* until the workers are done */
    bool store_closed;
    int status; /* of the store's end */
};

/* ---- life ---- */

void disk_target_end(struct disk_target *dt, enum disk_target_end end)
{
    if (dt->life == LIFE_ENDED)
        return;
    dt->life = LIFE_ENDED;
    heartbeat_stop(dt);
    if (end == DISK_TARGET_STOPPED && dt->stops_daemon)
        end = DISK_TARGET_SHUT_DOWN;
    if (dt->passage->ended)
        dt->passage->ended(dt->passage->arg, end);
}

static void drain_tick(struct disk_target *dt)
{
    size_t busy = dt->driver.chain ? chain_busy_count(dt->driver.chain) : 0;
    bool late = loop_now_ms() >= dt->drain_until_ms;
    if (busy > 0 && !late)
        return;
    if (busy > 0)
        log_warn("stop.unfinished", "operations=%zu", busy);
    dt->life = LIFE_LEAVING;
    heartbeat_goodbye(dt);
}

static void on_tick(void *arg)
{
    struct disk_target *dt = arg;
    struct chain_event e = {.kind = CHAIN_EVENT_TICK};
    if (dt->life == LIFE_ENDED)
        return;
    driver_event(dt, &e);
    heartbeat_tick(dt);
    housekeeping_tick(dt);
    repair_state_tick(dt);
    backfills_tick(dt);
    copy_tasks_tick(dt);
    if (dt->life == LIFE_DRAINING)
        drain_tick(dt);
    loop_timer_start_ms(&dt->tick, TICK_MS);
}

void disk_target_stop(struct disk_target *dt)
{
    CHECK_OBJ(dt, DISK_TARGET_MAGIC);
    if (dt->life != LIFE_SERVING)
        return;
    log_info("stop.begin", "name=%s", dt->config.name);
    dt->life = LIFE_DRAINING;
    dt->drain_until_ms = loop_now_ms() + DRAIN_MS;
    rpc_server_quiesce(dt->server);
}

/* ---- making and ending ---- */

/* Returns a copy that lasts as long as the target. NULL gives "". */
static const char *keep_string(struct disk_target *dt, const char *text)
{
    char *copy = strdup(text ? text : "");
    CHECK(copy != NULL && dt->string_count < sizeof dt->strings / sizeof dt->strings[0]);
    dt->strings[dt->string_count++] = copy;
    return copy;
}

static void config_copy(struct disk_target *dt, const struct disk_target_config *from)
{
    dt->config = *from;
    dt->config.name = keep_string(dt, from->name);
    dt->config.host = keep_string(dt, from->host);
    dt->config.data = keep_string(dt, from->data);
    dt->config.listen = keep_string(dt, from->listen);
    dt->config.address = from->address ? keep_string(dt, from->address) : NULL;
    dt->config.metaserver_file =
        from->metaserver_file ? keep_string(dt, from->metaserver_file) : NULL;
    for (unsigned i = 0; i < from->metaserver_count; i++)
        dt->config.metaservers[i] = keep_string(dt, from->metaservers[i]);
}

static struct disk_target *allocate(struct loop *loop, const struct disk_target_config *config)
{
    struct disk_target *dt = xcalloc(1, sizeof *dt);
    dt->magic = DISK_TARGET_MAGIC;
    dt->loop = loop;
    dt->data_fd = -1;
    dt->passage = xcalloc(1, sizeof *dt->passage);
    dt->passage->dt = dt;
    config_copy(dt, config);
    cos_create(dt);
    list_init(&dt->pendings);
    list_init(&dt->permit_requests.waiting);
    dt->permit_requests.permits.seed = random_u64();
    list_init(&dt->driver.done);
    map_init(&dt->driver.kept, random_u64());
    map_init(&dt->driver.checked, random_u64());
    map_init(&dt->peers.by_target, random_u64());
    repair_state_create(dt);
    parts_create(dt);
    copying_create(dt);
    shard_table_init(&dt->table, 0);
    return dt;
}

static uint64_t server_table_version(void *arg)
{
    const struct disk_target *dt = arg;
    return dt->table.version;
}

/* A peer may have connected through a relay, so the route back to it may need a test. */
static void server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                         int status, const char *why)
{
    if (event == RPC_SERVER_CONNECTED && remote->identity.role == ROLE_CHUNK)
        peers_suspect_route(arg, remote->identity.node, remote->address);
    if (event == RPC_SERVER_REJECTED)
        log_warn("connection.rejected", "from=%s error=%s why=\"%s\"", remote->address,
                 err_name(status), why ? why : "");
    if (event == RPC_SERVER_KEYS)
        log_info("key.given", "peer=%s answer=%s %s", remote->address,
                 status ? err_name(status) : "taken", why);
}

static void on_bad_list(void *arg, const char *why)
{
    (void)arg;
    log_warn("metaservers.file", "why=\"%s\"", why);
}

/* A revert breaks this connection, and a table can come on the next one before any heartbeat. */
static void on_leader_changed(void *arg, const char *address)
{
    struct disk_target *dt = arg;
    if (!address)
        dt->heartbeat.may_be_reverted = true;
}

static int network_start(struct disk_target *dt, struct err_text *why)
{
    dt->identity = (struct rpc_identity){.cluster = dt->config.cluster,
                                         .tls = dt->config.tls,
                                         .role = ROLE_CHUNK,
                                         .instance = dt->info.incarnation};
    struct rpc_server_options server = {.address = dt->config.listen,
                                        .identity = &dt->identity,
                                        .encrypt = dt->config.encrypt,
                                        .dispatch = requests_dispatch,
                                        .event = server_event,
                                        .table_version = server_table_version,
                                        .find = peers_find,
                                        .knows = session_check_knows,
                                        .arg = dt,
                                        .request_bytes_max = dt->config.request_bytes_max};
    struct err_text reason = {""};
    int status = rpc_server_create(dt->loop, &server, &dt->server, &reason);
    if (status != 0)
        return err_set((enum err) - status, why, "%.150s: set listen in [net] to an unused address",
                       reason.text);
    struct rpc_leader_options leader = {.addresses = dt->config.metaservers,
                                        .address_count = dt->config.metaserver_count,
                                        .identity = &dt->identity,
                                        .table_version = server_table_version,
                                        .changed = on_leader_changed,
                                        .arg = dt,
                                        .follow = true,
                                        .list_file = dt->config.metaserver_file,
                                        .keeps_list = true,
                                        .bad_list = on_bad_list,
                                        .seed = random_u64()};
    dt->leader = rpc_leader_create(dt->loop, &leader);
    return 0;
}

/* Pending callbacks run in here, or when the workers end. They see `closing`, and only clean up. */
static void release_network(struct disk_target *dt)
{
    dt->closing = true;
    cos_close(dt);
    stray_stop(dt);
    loop_timer_stop(&dt->tick);
    heartbeat_stop(dt);
    target_table_stop(dt);
    reports_stop(dt);
    peers_release(dt);
    if (dt->leader)
        rpc_leader_destroy(dt->leader);
    dt->leader = NULL;
}

static int store_end(struct disk_target *dt, bool abandon)
{
    struct store *store = dt->store;
    dt->store = NULL;
    if (store && abandon)
        store_abandon(store);
    return store && !abandon ? store_close(store) : 0;
}

/* Frees the target, and returns the result of closing its store. Blocks until the workers have
 * ended. With `abandon` the store is dropped without a flush. */
static int release(struct disk_target *dt, bool abandon)
{
    if (!dt->closing)
        release_network(dt);
    if (dt->behind)
        work_pool_destroy(dt->behind);
    if (dt->pool)
        work_pool_destroy(dt->pool);
    cos_destroy(dt);
    copying_destroy(dt);
    parts_destroy(dt);
    repair_state_destroy(dt);
    driver_release(dt);
    session_check_drop(dt);
    permit_requests_release(dt);
    map_release(&dt->ceilings);
    allowlist_release(&dt->allowlist);
    while (!list_empty(&dt->pendings))
        pending_drop(CONTAINER_OF(dt->pendings.next, struct pending, node));
    if (dt->server)
        rpc_server_destroy(dt->server);
    int status = store_end(dt, abandon);
    if (dt->data_fd >= 0)
        (void)close(dt->data_fd);
    shard_table_release(&dt->table);
    bytes_release(&dt->body);
    for (unsigned i = 0; i < dt->string_count; i++)
        free(dt->strings[i]);
    free(dt->passage);
    dt->magic = 0;
    free(dt);
    return status;
}

static struct disk_target *create_unopened(struct loop *loop,
                                           const struct disk_target_config *config,
                                           disk_target_end_fn *ended, void *arg)
{
    CHECK(config->metaserver_count > 0 && config->metaserver_count <= CHUNKSERVER_METASERVERS_MAX);
    struct disk_target *dt = allocate(loop, config);
    loop_timer_init(&dt->tick, loop, on_tick, dt);
    loop_timer_init(&dt->heartbeat.timer, loop, on_tick, dt);
    target_table_start(dt);
    reports_start(dt);
    dt->passage->ended = ended;
    dt->passage->arg = arg;
    dt->pool = work_pool_create(loop, config->worker_count ? config->worker_count : WORKERS_DEFAULT,
                                WORKS_MAX);
    dt->behind = work_pool_create_behind(loop, WORKERS_BEHIND, WORKS_MAX);
    return dt;
}

/* The store is open: from here on it is a member of the cluster. */
static int start_serving(struct disk_target *dt, struct err_text *why)
{
    int status = network_start(dt, why);
    if (status != 0)
        return status;
    log_info("start", "name=%s address=%s host=%s data=%s", dt->config.name,
             rpc_server_address(dt->server), dt->config.host, dt->config.data);
    scrub_start(dt);
    differences_start(dt);
    orphans_start(dt);
    heartbeat_start(dt);
    dead_chunks_start(dt);
    loop_timer_start_ms(&dt->tick, TICK_MS);
    return 0;
}

int disk_target_create(struct loop *loop, const struct disk_target_config *config,
                       disk_target_end_fn *ended, void *arg, struct disk_target **ret_server,
                       struct err_text *why)
{
    *why = (struct err_text){""};
    struct disk_target *dt = create_unopened(loop, config, ended, arg);
    int status = directory_open_store(dt, why);
    if (status == 0)
        status = start_serving(dt, why);
    if (status != 0) {
        (void)release(dt, false);
        return status;
    }
    *ret_server = dt;
    return 0;
}

/* ---- without blocking ---- */

static struct disk_target *of_passage(struct work *work)
{
    return CONTAINER_OF(work, struct passage, work)->dt;
}

static void open_run(struct work *work)
{
    struct disk_target *dt = of_passage(work);
    work->status = directory_open_store(dt, &dt->passage->why);
}

static void open_done(struct work *work)
{
    struct disk_target *dt = of_passage(work);
    dt->passage->running = false;
    starting_end(dt->passage->starting);
    int status = work->status == 0 ? start_serving(dt, &dt->passage->why) : work->status;
    dt->passage->opened(dt->passage->arg, status, &dt->passage->why);
}

struct disk_target *disk_target_begin(struct loop *loop, const struct disk_target_config *config,
                                      disk_target_opened_fn *opened, disk_target_end_fn *ended,
                                      void *arg)
{
    struct disk_target *dt = create_unopened(loop, config, ended, arg);
    dt->passage->opened = opened;
    dt->passage->work = (struct work){.run = open_run, .done = open_done};
    dt->passage->running = true;
    dt->passage->starting = starting_begin(dt);
    CHECK(work_submit(dt->pool, &dt->passage->work) == 0);
    return dt;
}

void disk_target_cancel_begin(struct disk_target *dt)
{
    CHECK_OBJ(dt, DISK_TARGET_MAGIC);
    atomic_store(&dt->progress.is_cancelled, true);
}

static void close_run(struct work *work)
{
    struct disk_target *dt = of_passage(work);
    /* A failed store is abandoned, not flushed. */
    int failed = dt->store ? store_failed(dt->store, NULL) : 0;
    int status = store_end(dt, failed != 0);
    work->status = failed != 0 ? failed : status;
}

static void close_done(struct work *work)
{
    struct disk_target *dt = of_passage(work);
    dt->passage->running = false;
    dt->passage->store_closed = true;
    dt->passage->status = work->status;
}

static bool is_idle(const struct disk_target *dt)
{
    return work_pool_pending(dt->pool) == 0 && work_pool_pending(dt->behind) == 0 &&
           list_empty(&dt->cos.running);
}

/* Polls until the workers and coroutines have ended, closes the store on a worker, and then frees
 * all. Never blocks. */
static void on_closing(void *arg)
{
    struct disk_target *dt = arg;
    struct passage *p = dt->passage;
    if (is_idle(dt) && p->store_closed) {
        disk_target_closed_fn *closed = p->closed;
        void *closed_arg = dt->passage->arg;
        int status = p->status;
        (void)release(dt, false);
        closed(closed_arg, status);
        return;
    }
    if (is_idle(dt)) {
        p->work = (struct work){.run = close_run, .done = close_done};
        p->running = work_submit(dt->pool, &p->work) == 0;
    }
    loop_timer_start_ms(&p->timer, CLOSING_POLL_MS);
}

void disk_target_close(struct disk_target *dt, disk_target_closed_fn *closed)
{
    CHECK_OBJ(dt, DISK_TARGET_MAGIC);
    CHECK(!dt->closing && !dt->passage->running);
    dt->life = LIFE_ENDED;
    dt->passage->closed = closed;
    release_network(dt);
    if (dt->server)
        rpc_server_close(dt->server);
    loop_timer_init(&dt->passage->timer, dt->loop, on_closing, dt);
    loop_timer_start_ms(&dt->passage->timer, 0);
}

/* ---- the end at once ---- */

int disk_target_destroy(struct disk_target *dt)
{
    CHECK_OBJ(dt, DISK_TARGET_MAGIC);
    return release(dt, false);
}

void disk_target_abandon(struct disk_target *dt)
{
    CHECK_OBJ(dt, DISK_TARGET_MAGIC);
    (void)release(dt, true);
}

void disk_target_assert(const struct disk_target *dt)
{
    cos_assert(dt);
    pendings_assert(dt);
    losses_assert(dt);
    copy_tasks_assert(dt);
}

const char *disk_target_metaserver(const struct disk_target *dt, unsigned index)
{
    return dt->leader ? rpc_leader_listed(dt->leader, index) : NULL;
}

const char *disk_target_address(const struct disk_target *dt)
{
    return rpc_server_address(dt->server);
}

uint32_t disk_target_number(const struct disk_target *dt)
{
    return dt->target;
}

bool disk_target_has_lease(const struct disk_target *dt)
{
    return target_has_lease(dt);
}

struct store *disk_target_store(struct disk_target *dt)
{
    return dt->store;
}

const struct uuid *disk_target_uuid(const struct disk_target *dt)
{
    return &dt->info.target;
}

uint64_t disk_target_device(const struct disk_target *dt)
{
    struct stat st;
    return fstat(dt->data_fd, &st) == 0 ? (uint64_t)st.st_dev : 0;
}

uint64_t disk_target_incarnation_above(const struct disk_target *dt)
{
    return dt->incarnation_above;
}
