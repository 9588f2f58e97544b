/* The life cycle of one target: creates its parts, ticks them, stops and closes them. */
#include "chunkserver/target/chunkserver.h"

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

/* The owner's callbacks, and what chunkserver_begin and chunkserver_close leave to a worker. */
struct passage {
    struct chunkserver *cs;
    struct work work;
    bool running;
    struct err_text why;
    chunkserver_opened_fn *opened;
    chunkserver_end_fn *ended;
    chunkserver_closed_fn *closed;
    void *arg;               /* of these three */
    struct loop_timer timer; /* until the workers are done */
    bool store_closed;
    int status; /* of the store's end */
};

/* ---- life ---- */

void chunkserver_end(struct chunkserver *cs, enum chunkserver_end end)
{
    if (cs->life == LIFE_ENDED)
        return;
    cs->life = LIFE_ENDED;
    heartbeat_stop(cs);
    if (cs->passage->ended)
        cs->passage->ended(cs->passage->arg, end);
}

static void drain_tick(struct chunkserver *cs)
{
    size_t busy = cs->driver.chain ? chain_busy_count(cs->driver.chain) : 0;
    bool late = loop_now_ms() >= cs->drain_until_ms;
    if (busy > 0 && !late)
        return;
    if (busy > 0)
        log_warn("stop.unfinished", "operations=%zu", busy);
    cs->life = LIFE_LEAVING;
    heartbeat_goodbye(cs);
}

static void on_tick(void *arg)
{
    struct chunkserver *cs = arg;
    struct chain_event e = {.kind = CHAIN_EVENT_TICK};
    if (cs->life == LIFE_ENDED)
        return;
    driver_event(cs, &e);
    heartbeat_tick(cs);
    housekeeping_tick(cs);
    mend_tick(cs);
    backfills_tick(cs);
    copy_tasks_tick(cs);
    if (cs->life == LIFE_DRAINING)
        drain_tick(cs);
    loop_timer_start_ms(&cs->tick, TICK_MS);
}

void chunkserver_stop(struct chunkserver *cs)
{
    CHECK_OBJ(cs, CHUNKSERVER_MAGIC);
    if (cs->life != LIFE_SERVING)
        return;
    log_info("stop.begin", "name=%s", cs->config.name);
    cs->life = LIFE_DRAINING;
    cs->drain_until_ms = loop_now_ms() + DRAIN_MS;
    rpc_server_quiesce(cs->server);
}

/* ---- making and ending ---- */

static const char *keep(struct chunkserver *cs, const char *text)
{
    char *copy = strdup(text ? text : "");
    CHECK(copy != NULL && cs->string_count < sizeof cs->strings / sizeof cs->strings[0]);
    cs->strings[cs->string_count++] = copy;
    return copy;
}

static void config_copy(struct chunkserver *cs, const struct chunkserver_config *from)
{
    cs->config = *from;
    cs->config.name = keep(cs, from->name);
    cs->config.host = keep(cs, from->host);
    cs->config.data = keep(cs, from->data);
    cs->config.listen = keep(cs, from->listen);
    cs->config.address = from->address ? keep(cs, from->address) : NULL;
    cs->config.metaserver_file = from->metaserver_file ? keep(cs, from->metaserver_file) : NULL;
    for (unsigned i = 0; i < from->metaserver_count; i++)
        cs->config.metaservers[i] = keep(cs, from->metaservers[i]);
}

static struct chunkserver *allocate(struct loop *loop, const struct chunkserver_config *config)
{
    struct chunkserver *cs = xcalloc(1, sizeof *cs);
    cs->magic = CHUNKSERVER_MAGIC;
    cs->loop = loop;
    cs->data_fd = -1;
    cs->passage = xcalloc(1, sizeof *cs->passage);
    cs->passage->cs = cs;
    config_copy(cs, config);
    list_init(&cs->pendings);
    list_init(&cs->wishes.waiting);
    cs->wishes.permits.seed = random_u64();
    list_init(&cs->driver.done);
    map_init(&cs->driver.kept, random_u64());
    map_init(&cs->driver.checked, random_u64());
    map_init(&cs->peers.by_target, random_u64());
    mend_create(cs);
    parts_create(cs);
    copying_create(cs);
    shard_table_init(&cs->table, 0);
    return cs;
}

static uint64_t server_table_version(void *arg)
{
    const struct chunkserver *cs = arg;
    return cs->table.version;
}

static void server_event(void *arg, enum rpc_server_event event, const struct rpc_remote *remote,
                         int status, const char *why)
{
    if (event == RPC_SERVER_CONNECTED && remote->identity.role == ROLE_CHUNK)
        peers_doubt(arg, remote->identity.node, remote->address);
    if (event == RPC_SERVER_REJECTED)
        log_warn("connection.rejected", "from=%s error=%s why=\"%s\"", remote->address,
                 err_name(status), why ? why : "");
    if (event == RPC_SERVER_KEYS)
        log_info("key.given", "peer=%s answer=%s %s", remote->address,
                 status ? err_name(status) : "taken", why);
}

static void on_unkept(void *arg, const char *why)
{
    (void)arg;
    log_warn("metaservers.file", "why=\"%s\": it still has the old addresses", why);
}

static int network_start(struct chunkserver *cs, struct err_text *why)
{
    cs->identity = (struct rpc_identity){.cluster = cs->config.cluster,
                                         .tls = cs->config.tls,
                                         .role = ROLE_CHUNK,
                                         .instance = cs->info.incarnation};
    struct rpc_server_options server = {.address = cs->config.listen,
                                        .identity = &cs->identity,
                                        .encrypt = cs->config.encrypt,
                                        .dispatch = requests_dispatch,
                                        .event = server_event,
                                        .table_version = server_table_version,
                                        .find = peers_find,
                                        .knows = strangers_know,
                                        .arg = cs,
                                        .request_bytes_max = cs->config.request_bytes_max};
    struct err_text reason = {""};
    int status = rpc_server_create(cs->loop, &server, &cs->server, &reason);
    if (status != 0)
        return err_set((enum err) - status, why, "%.150s: give a free address with listen in [net]",
                       reason.text);
    struct rpc_leader_options leader = {.addresses = cs->config.metaservers,
                                        .address_count = cs->config.metaserver_count,
                                        .identity = &cs->identity,
                                        .table_version = server_table_version,
                                        .arg = cs,
                                        .follow = true,
                                        .list_file = cs->config.metaserver_file,
                                        .unkept = on_unkept,
                                        .seed = random_u64()};
    cs->leader = rpc_leader_create(cs->loop, &leader);
    return 0;
}

/* Pending callbacks run in here, or when the workers end. They see `closing`, and only clean up. */
static void release_network(struct chunkserver *cs)
{
    cs->closing = true;
    stray_stop(cs);
    loop_timer_stop(&cs->tick);
    heartbeat_stop(cs);
    table_stop(cs);
    reports_stop(cs);
    peers_release(cs);
    if (cs->leader)
        rpc_leader_destroy(cs->leader);
    cs->leader = NULL;
}

static int store_end(struct chunkserver *cs, bool abandon)
{
    struct store *store = cs->store;
    cs->store = NULL;
    if (store && abandon)
        store_abandon(store);
    return store && !abandon ? store_close(store) : 0;
}

static int release(struct chunkserver *cs, bool abandon)
{
    if (!cs->closing)
        release_network(cs);
    if (cs->behind)
        work_pool_destroy(cs->behind);
    if (cs->pool)
        work_pool_destroy(cs->pool);
    copying_destroy(cs);
    parts_destroy(cs);
    mend_destroy(cs);
    driver_release(cs);
    strangers_drop(cs);
    wishes_release(cs);
    map_release(&cs->ceilings);
    allowlist_release(&cs->allowlist);
    while (!list_empty(&cs->pendings))
        pending_drop(CONTAINER_OF(cs->pendings.next, struct pending, node));
    if (cs->server)
        rpc_server_destroy(cs->server);
    int status = store_end(cs, abandon);
    if (cs->data_fd >= 0)
        (void)close(cs->data_fd);
    shard_table_release(&cs->table);
    bytes_release(&cs->body);
    for (unsigned i = 0; i < cs->string_count; i++)
        free(cs->strings[i]);
    free(cs->passage);
    cs->magic = 0;
    free(cs);
    return status;
}

static struct chunkserver *prepare(struct loop *loop, const struct chunkserver_config *config,
                                   chunkserver_end_fn *ended, void *arg)
{
    CHECK(config->metaserver_count > 0 && config->metaserver_count <= CHUNKSERVER_METASERVERS_MAX);
    struct chunkserver *cs = allocate(loop, config);
    loop_timer_init(&cs->tick, loop, on_tick, cs);
    loop_timer_init(&cs->heartbeat.timer, loop, on_tick, cs);
    table_start(cs);
    reports_start(cs);
    cs->passage->ended = ended;
    cs->passage->arg = arg;
    cs->pool = work_pool_create(loop, config->worker_count ? config->worker_count : WORKERS_DEFAULT,
                                WORKS_MAX);
    cs->behind = work_pool_create_behind(loop, WORKERS_BEHIND, WORKS_MAX);
    return cs;
}

/* The store is open: from here on it is a member of the cluster. */
static int serve(struct chunkserver *cs, struct err_text *why)
{
    int status = network_start(cs, why);
    if (status != 0)
        return status;
    log_info("start", "name=%s address=%s host=%s data=%s", cs->config.name,
             rpc_server_address(cs->server), cs->config.host, cs->config.data);
    scrub_start(cs);
    heartbeat_start(cs);
    dead_chunks_start(cs);
    loop_timer_start_ms(&cs->tick, TICK_MS);
    return 0;
}

int chunkserver_create(struct loop *loop, const struct chunkserver_config *config,
                       chunkserver_end_fn *ended, void *arg, struct chunkserver **ret_server,
                       struct err_text *why)
{
    *why = (struct err_text){""};
    struct chunkserver *cs = prepare(loop, config, ended, arg);
    int status = directory_open_store(cs, why);
    if (status == 0)
        status = serve(cs, why);
    if (status != 0) {
        (void)release(cs, false);
        return status;
    }
    *ret_server = cs;
    return 0;
}

/* ---- without blocking ---- */

static struct chunkserver *of_passage(struct work *work)
{
    return CONTAINER_OF(work, struct passage, work)->cs;
}

static void open_run(struct work *work)
{
    struct chunkserver *cs = of_passage(work);
    work->status = directory_open_store(cs, &cs->passage->why);
}

static void open_done(struct work *work)
{
    struct chunkserver *cs = of_passage(work);
    cs->passage->running = false;
    int status = work->status == 0 ? serve(cs, &cs->passage->why) : work->status;
    cs->passage->opened(cs->passage->arg, status, &cs->passage->why);
}

struct chunkserver *chunkserver_begin(struct loop *loop, const struct chunkserver_config *config,
                                      chunkserver_opened_fn *opened, chunkserver_end_fn *ended,
                                      void *arg)
{
    struct chunkserver *cs = prepare(loop, config, ended, arg);
    cs->passage->opened = opened;
    cs->passage->work = (struct work){.run = open_run, .done = open_done};
    cs->passage->running = true;
    CHECK(work_submit(cs->pool, &cs->passage->work) == 0);
    return cs;
}

static void close_run(struct work *work)
{
    struct chunkserver *cs = of_passage(work);
    /* A failed store is abandoned, not flushed. */
    int failed = cs->store ? store_failed(cs->store, NULL) : 0;
    int status = store_end(cs, failed != 0);
    work->status = failed != 0 ? failed : status;
}

static void close_done(struct work *work)
{
    struct chunkserver *cs = of_passage(work);
    cs->passage->running = false;
    cs->passage->store_closed = true;
    cs->passage->status = work->status;
}

static bool is_idle(const struct chunkserver *cs)
{
    return work_pool_pending(cs->pool) == 0 && work_pool_pending(cs->behind) == 0;
}

/* Polls until the workers are idle, closes the store on one, and then frees all. Never blocks. */
static void on_closing(void *arg)
{
    struct chunkserver *cs = arg;
    struct passage *p = cs->passage;
    if (is_idle(cs) && p->store_closed) {
        chunkserver_closed_fn *closed = p->closed;
        void *closed_arg = cs->passage->arg;
        int status = p->status;
        (void)release(cs, false);
        closed(closed_arg, status);
        return;
    }
    if (is_idle(cs)) {
        p->work = (struct work){.run = close_run, .done = close_done};
        p->running = work_submit(cs->pool, &p->work) == 0;
    }
    loop_timer_start_ms(&p->timer, CLOSING_POLL_MS);
}

void chunkserver_close(struct chunkserver *cs, chunkserver_closed_fn *closed)
{
    CHECK_OBJ(cs, CHUNKSERVER_MAGIC);
    CHECK(!cs->closing && !cs->passage->running);
    cs->life = LIFE_ENDED;
    cs->passage->closed = closed;
    release_network(cs);
    if (cs->server)
        rpc_server_close(cs->server);
    loop_timer_init(&cs->passage->timer, cs->loop, on_closing, cs);
    loop_timer_start_ms(&cs->passage->timer, 0);
}

/* ---- the end at once ---- */

int chunkserver_destroy(struct chunkserver *cs)
{
    CHECK_OBJ(cs, CHUNKSERVER_MAGIC);
    return release(cs, false);
}

void chunkserver_abandon(struct chunkserver *cs)
{
    CHECK_OBJ(cs, CHUNKSERVER_MAGIC);
    (void)release(cs, true);
}

void chunkserver_assert(const struct chunkserver *cs)
{
    pendings_assert(cs);
    losses_assert(cs);
    copy_tasks_assert(cs);
}

const char *chunkserver_metaserver(const struct chunkserver *cs, unsigned index)
{
    return cs->leader ? rpc_leader_listed(cs->leader, index) : NULL;
}

const char *chunkserver_address(const struct chunkserver *cs)
{
    return rpc_server_address(cs->server);
}

uint32_t chunkserver_target(const struct chunkserver *cs)
{
    return cs->target;
}

bool chunkserver_has_lease(const struct chunkserver *cs)
{
    return target_has_lease(cs);
}

struct store *chunkserver_store(struct chunkserver *cs)
{
    return cs->store;
}

const struct uuid *chunkserver_uuid(const struct chunkserver *cs)
{
    return &cs->info.target;
}

uint64_t chunkserver_device(const struct chunkserver *cs)
{
    struct stat st;
    return fstat(cs->data_fd, &st) == 0 ? (uint64_t)st.st_dev : 0;
}
