/* The life cycle of one target: creates its parts, ticks them, stops and closes them. */
#include "chunkserver/target/chunkserver.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "chunkserver/target/private.h"
#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    WORKERS_DEFAULT = 16,
    WORKERS_BEHIND = 8,
    DRAIN_MS = 2000,
    CLOSING_POLL_MS = 10,
    BOOT_ID_SIZE = 64,
    USER_NAME_SIZE = 33
};

int64_t clock_now_ms(void)
{
    struct timespec now;
    CHECK(clock_gettime(CLOCK_BOOTTIME, &now) == 0);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- the directory ---- */

/* Creates a missing directory. An empty one becomes a target; any other must be one already. With
 * keep_out a missing or empty directory is an error: its disk is probably not mounted (D16,
 * D17). */
static int dir_prepare(const char *path, bool keep_out, bool *ret_init, struct err_text *why)
{
    if (!keep_out && mkdir(path, 0755) != 0 && errno != EEXIST)
        return err_set(ERR_CONFIG, why, "data directory %.150s cannot be made: %s", path,
                       strerror(errno));
    DIR *dir = opendir(path);
    if (!dir && keep_out && errno == ENOENT)
        return err_set(ERR_NO_ENTRY, why, "data directory %.150s does not exist", path);
    if (!dir)
        return err_set(ERR_CONFIG, why, "data directory %.150s cannot be read: %s", path,
                       strerror(errno));
    bool empty = true;
    struct dirent *e;
    while ((errno = 0, e = readdir(dir)) != NULL)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, "lost+found") != 0)
            empty = false;
    int error = errno;
    (void)closedir(dir);
    if (error != 0)
        return err_set(ERR_CONFIG, why, "data directory %.150s cannot be read: %s", path,
                       strerror(error));
    if (empty && keep_out)
        return err_set(ERR_NO_ENTRY, why, "data directory %.150s is empty", path);
    *ret_init = empty;
    return 0;
}

static void boot_id_read(char ret_text[BOOT_ID_SIZE])
{
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    ssize_t size = fd >= 0 ? read(fd, ret_text, BOOT_ID_SIZE - 1) : 0;
    if (fd >= 0)
        (void)close(fd);
    ret_text[size > 0 ? size : 0] = '\0';
    ret_text[strcspn(ret_text, "\n")] = '\0';
}

/* Adds advice for the operator to the store's error text. */
static int store_refused(const struct chunkserver_config *config, int status, struct err_text *why)
{
    const char *advice = "check the disk";
    struct err_text reason = *why;
    if (status == -ERR_BUSY)
        advice = "stop it, or give this server a separate directory (data in [node])";
    else if (status == -ERR_WRONG_CLUSTER)
        advice = "check cluster and data in [node]";
    else if (status == -ERR_CONFIG)
        advice = "mount the disk, or give an empty directory to make a new target";
    else if (status == -ERR_VERSION) /* the reason says what to do */
        return err_set(ERR_VERSION, why, "data directory %.80s: %.150s", config->data, reason.text);
    return err_set((enum err) - status, why, "data directory %.80s: %.100s: %s", config->data,
                   reason.text[0] ? reason.text : err_text(status), advice);
}

static const char *user_name(uid_t user, char ret_name[USER_NAME_SIZE])
{
    char space[4096];
    struct passwd entry, *found = NULL;
    if (getpwuid_r(user, &entry, space, sizeof space, &found) == 0 && found)
        (void)snprintf(ret_name, USER_NAME_SIZE, "%s", found->pw_name);
    else
        (void)snprintf(ret_name, USER_NAME_SIZE, "%u", user);
    return ret_name;
}

/* "Permission denied" alone would send the operator to a disk that is well. */
static int owner_check(const char *data, const char *below, struct err_text *why)
{
    char path[PATH_MAX], owner[USER_NAME_SIZE], self[USER_NAME_SIZE];
    struct stat st;
    (void)snprintf(path, sizeof path, "%s%s", data, below);
    if (access(path, R_OK | W_OK) == 0 || errno != EACCES || stat(path, &st) != 0 ||
        st.st_uid == geteuid())
        return 0;
    return err_set(
        ERR_CONFIG, why,
        "%.100s belongs to %s, but the daemon runs as %s: give it the directory with chown -R",
        path, user_name(st.st_uid, owner), user_name(geteuid(), self));
}

static int dir_open(const struct chunkserver_config *config, struct store **ret_store,
                    struct store_info *ret_info, struct err_text *why)
{
    char boot_id[BOOT_ID_SIZE];
    bool init = false;
    int status = owner_check(config->data, "", why);
    if (status == 0)
        status = owner_check(config->data, "/label", why);
    if (status == 0)
        status = dir_prepare(config->data, config->keep_out, &init, why);
    if (status != 0)
        return status;
    boot_id_read(boot_id);
    struct store_options options = {.cluster = config->cluster,
                                    .init = init,
                                    .reserve_per_mille = config->reserve_per_mille,
                                    .boot_id = boot_id,
                                    .open_chunks_max = config->open_chunks_max};
    status = store_open(config->data, &options, ret_store, ret_info, why);
    return status == 0 ? 0 : store_refused(config, status, why);
}

/* Any thread: no other code uses `cs` yet. */
static int store_start(struct chunkserver *cs, struct err_text *why)
{
    static const char *const starts[] = {"new", "clean", "killed", "scanned"};
    struct store_entry entry;
    struct store_cursor cursor = {0};
    uint32_t count = 0;
    int status = dir_open(&cs->config, &cs->store, &cs->info, why);
    if (status != 0)
        return status;
    cs->data_fd = open(cs->config.data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (cs->data_fd < 0)
        return err_set(ERR_IO, why, "data directory %.150s: %s", cs->config.data, strerror(errno));
    device_describe(cs->data_fd, cs->device);
    status = store_suspects(cs->store, &cursor, &entry, 1, &count);
    cs->has_suspects = count > 0;
    char target[UUID_TEXT_SIZE];
    uuid_format(&cs->info.target, target);
    log_info("store.open", "name=%s target=%s incarnation=%llu start=%s suspects=%s",
             cs->config.name, target, (unsigned long long)cs->info.incarnation,
             starts[cs->info.start], cs->has_suspects ? "yes" : "no");
    if (!cs->info.can_prove_kill)
        log_warn("store.no_shm",
                 "name=%s: a crash will count as a power cut; make /dev/shm writable",
                 cs->config.name);
    return status == 0 ? housekeeping_start(cs) : status;
}

int chunkserver_make_target(const struct chunkserver_config *config, struct uuid *ret_target,
                            struct err_text *why)
{
    struct store *store;
    struct store_info info;
    bool init = false;
    *why = (struct err_text){""};
    int status = dir_prepare(config->data, false, &init, why);
    if (status == 0 && !init)
        status = err_set(ERR_NOT_EMPTY_STATE, why,
                         "data directory %.150s is not empty: nothing was changed", config->data);
    if (status == 0)
        status = dir_open(config, &store, &info, why);
    if (status != 0)
        return status;
    *ret_target = info.target;
    status = store_close(store);
    return status == 0
               ? 0
               : err_set(ERR_IO, why, "data directory %.150s cannot be written", config->data);
}

/* ---- life ---- */

void chunkserver_end(struct chunkserver *cs, enum chunkserver_end end)
{
    if (cs->life == LIFE_ENDED)
        return;
    cs->life = LIFE_ENDED;
    heartbeat_stop(cs);
    if (cs->ended)
        cs->ended(cs->arg, end);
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
    kept_table_tick(cs);
    stray_tick(cs);
    losses_tick(cs);
    dead_chunks_tick(cs);
    scrub_tick(cs);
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
    config_copy(cs, config);
    list_init(&cs->pendings);
    list_init(&cs->wishes.waiting);
    cs->wishes.permits.seed = random_u64();
    list_init(&cs->driver.done);
    list_init(&cs->copy_tasks.tasks);
    list_init(&cs->thaws.running);
    list_init(&cs->thaws.waiting);
    map_init(&cs->driver.kept, random_u64());
    map_init(&cs->driver.checked, random_u64());
    map_init(&cs->peers.by_target, random_u64());
    map_init(&cs->stray.shards, random_u64());
    map_init(&cs->losses.holders, random_u64());
    list_init(&cs->losses.walks);
    map_init(&cs->dead_chunks.doubts, random_u64());
    shard_table_init(&cs->table, 0);
    return cs;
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
                                        .dispatch = server_dispatch,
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
    stray_release(cs);
    losses_release(cs);
    dead_chunks_release(cs);
    free(cs->scrub);
    copy_tasks_release(cs);
    thaws_release(cs);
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
    cs->ended = ended;
    cs->arg = arg;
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
    int status = store_start(cs, why);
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
    return CONTAINER_OF(work, struct chunkserver, passage.work);
}

static void open_run(struct work *work)
{
    struct chunkserver *cs = of_passage(work);
    work->status = store_start(cs, &cs->passage.why);
}

static void open_done(struct work *work)
{
    struct chunkserver *cs = of_passage(work);
    cs->passage.running = false;
    int status = work->status == 0 ? serve(cs, &cs->passage.why) : work->status;
    cs->passage.opened(cs->arg, status, &cs->passage.why);
}

struct chunkserver *chunkserver_begin(struct loop *loop, const struct chunkserver_config *config,
                                      chunkserver_opened_fn *opened, chunkserver_end_fn *ended,
                                      void *arg)
{
    struct chunkserver *cs = prepare(loop, config, ended, arg);
    cs->passage.opened = opened;
    cs->passage.work = (struct work){.run = open_run, .done = open_done};
    cs->passage.running = true;
    CHECK(work_submit(cs->pool, &cs->passage.work) == 0);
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
    cs->passage.running = false;
    cs->passage.store_closed = true;
    cs->passage.status = work->status;
}

static bool is_idle(const struct chunkserver *cs)
{
    return work_pool_pending(cs->pool) == 0 && work_pool_pending(cs->behind) == 0;
}

/* Polls until the workers are idle, closes the store on one, and then frees all. Never blocks. */
static void on_closing(void *arg)
{
    struct chunkserver *cs = arg;
    struct passage *p = &cs->passage;
    if (is_idle(cs) && p->store_closed) {
        chunkserver_closed_fn *closed = p->closed;
        void *closed_arg = cs->arg;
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
    CHECK(!cs->closing && !cs->passage.running);
    cs->life = LIFE_ENDED;
    cs->passage.closed = closed;
    release_network(cs);
    if (cs->server)
        rpc_server_close(cs->server);
    loop_timer_init(&cs->passage.timer, cs->loop, on_closing, cs);
    loop_timer_start_ms(&cs->passage.timer, 0);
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
    return clock_now_ms() < cs->heartbeat.lease.expires_ms;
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
