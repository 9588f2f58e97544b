/* cairn-metaserver: its options, start and stop, and the tick that drives all periodic work.
 *
 * The program has three modes. With `restore` it builds a data directory from a backup, and with
 * `force_new_cluster` it turns a surviving directory into a cluster of one; both then exit.
 * Otherwise it serves: it opens the directory, creates the services, listens, and starts the Raft
 * driver. With a new directory, the bootstrap first decides whether to found a cluster or to join
 * one, and m->driver is NULL until then. With an outdated directory, it first waits for a
 * migration.
 *
 * This file also has the driver's callbacks for checkpoints and failed disks. server.c follows the
 * changes of the Raft role, and requests.c dispatches the requests.
 *
 * The exit status is 1 if a restart may help, 2 for a wrong configuration, and 3 if the metaserver
 * ends itself because of its data or its disk. systemd does not restart the service after 2
 * or 3. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "config.h"
#include "common/base/descriptors.h"
#include "common/base/dir.h"
#include "common/base/kernel.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/service.h"
#include "common/net/sock.h"
#include "common/net/tls.h"
#include "metaserver/access/clients.h"
#include "metaserver/access/mirrors.h"
#include "metaserver/background/expiry.h"
#include "metaserver/background/garbage.h"
#include "metaserver/background/schedule.h"
#include "metaserver/background/time_jumps.h"
#include "metaserver/backup/backup.h"
#include "metaserver/backup/exchange.h"
#include "metaserver/backup/migration.h"
#include "metaserver/chunkservers/chunkservers.h"
#include "metaserver/cluster/tolerances.h"
#include "metaserver/daemon.h"
#include "metaserver/jobs/jobs.h"
#include "metaserver/jobs/layout_job.h"
#include "metaserver/members/bootstrap.h"
#include "metaserver/members/machines.h"
#include "metaserver/members/state_hash.h"
#include "metaserver/node/clocks.h"
#include "metaserver/node/fsck.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/node/outdated.h"
#include "metaserver/node/start.h"
#include "metaserver/sessions/auditing.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/stamping.h"
#include "metaserver/sessions/sweep.h"
#include "metaserver/sessions/visits.h"
#include "metaserver/status/status.h"
#include "metaserver/targets/exports.h"
#include "metaserver/targets/last_figures.h"
#include "metaserver/targets/targets.h"

#define ROW(...) CONF_ROW(struct metaserver_options, __VA_ARGS__)
static const struct conf_option option_table[] = {METASERVER_OPTIONS(ROW)};
enum { OPTION_COUNT = sizeof option_table / sizeof option_table[0] };
enum {
    STALL_LOGGED_MS = 1000,
    DESCRIPTORS_KEPT = 256,
    /* connections before their hello: they need no key, but hold TLS buffers */
    UNHELLOED_MAX = 4096,
};

static uint64_t table_version(void *arg)
{
    const struct metaserver *m = arg;
    return m->fs ? fs_shard_table(m->fs)->version : 0;
}

/* Builds a second database from a checkpoint that the leader has sent. */
static int load(void *arg, uint64_t index, uint64_t term, struct raft_config *ret_config,
                struct err_text *why)
{
    struct metaserver *m = arg;
    struct checkpoint_id id = {index, term};
    int status = meta_fill_database(m, id, ret_config, why);
    if (status == -ERR_IO) /* the next attempt fetches it again, perhaps to a better place */
        (void)checkpoint_store_remove(m->checkpoints, id);
    return status;
}

/* Switches to the database that `load` has built. All readers of the old one must end first. */
static void install(void *arg, uint64_t index, uint64_t term)
{
    struct metaserver *m = arg;
    struct err_text why = {""};
    checkpointer_cancel(m); /* it reads the old database */
    fsck_cancel(m->fsck);
    dumper_close_all(m->dumper);
    (void)meta_commit(m); /* or the transaction would outlive its database */
    queries_close(m->queries);
    int status = meta_swap_database(m, &why);
    if (status == -ERR_NO_SPACE)
        meta_restart_for_space();
    if (status != 0 || queries_open(m->queries, m->fs, m->view) != 0) {
        log_error("meta.database", "why=\"%s\": exiting; the next start rebuilds the database",
                  why.text);
        exit(3);
    }
    m->checkpoint = (struct checkpoint_id){index, term};
    /* A checkpoint does not say when a session was lost, so assume that one was lost just now. */
    m->allowlist_loss_ms = loop_now_ms();
}

static void checkpoint_lost(void *arg)
{
    checkpointer_force(arg);
}

static int joined(void *arg)
{
    struct metaserver *m = arg;
    m->member.state = MEMBER_FULL;
    log_info("meta.joined", "this metaserver is now a voting member");
    return meta_store_member_file(m);
}

/* The kernel may have dropped pages that it could not write, also of the database. On btrfs and
 * ZFS even an overwrite of the log needs space. That is no fault of the disk, and it passes. */
static void disk_failed(void *arg, int status)
{
    (void)arg;
    meta_distrust_database();
    if (status == -ERR_NO_SPACE)
        meta_restart_for_space();
}

static const struct raft_driver_ops driver_ops = {
    .apply = meta_apply,
    .role_changed = meta_role_changed,
    .load = load,
    .install = install,
    .checkpoint_lost = checkpoint_lost,
    .joined = joined,
    .disk_failed = disk_failed,
};

/* Detects that this process was stalled: by a signal, a paused virtual machine or a hung disk. The
 * heartbeats of that time are still unread, or their senders gave up. So the stall does not count
 * as silence of targets and sessions. Otherwise the leader would call all targets dead at once, and
 * each shard would go on with one copy. A part of the time still counts, so that a leader that is
 * always late finds dead targets, too. */
static void excuse_silence(struct metaserver *m)
{
    uint64_t now = loop_now_ms(), lost_ms = now - meta_listened_ms(m, now);
    m->ticked_ms = now;
    if (lost_ms == 0 || !meta_is_ready(m))
        return;
    if (lost_ms >= STALL_LOGGED_MS)
        log_warn("leader.stalled", "for_ms=%llu: no messages were received during this time",
                 (unsigned long long)lost_ms);
    sessions_excuse(m, lost_ms);
    targets_excuse(m, lost_ms);
}

static void on_tick(void *arg)
{
    struct metaserver *m = arg;
    loop_timer_start_ms(&m->tick, META_TICK_MS);
    excuse_silence(m);
    if (!m->driver)
        return;
    clocks_tick(m);
    if (meta_is_ready(m) && clocks_are_awaited(m))
        sessions_excuse(m, META_TICK_MS); /* their keep-alives are refused */
    checkpointer_tick(m);
    space_tick(m);
    meta_apply_tick(m);
    writeback_tick(m);
    dumper_tick(m);
    fsck_tick(m->fsck);
    meta_leader_tick(m);
    hashes_tick(m);
    (void)buf_trim(loop_now_ms());
    if (!meta_is_ready(m))
        return;
    time_jumps_tick(m, mirrors_await_report(m));
    mirrors_tick(m);
    sessions_tick(m);
    visits_tick(m);
    sweep_tick(m);
    stamping_tick(m);
    auditing_tick(m);
    schedules_tick(m);
    chunkservers_tick(m);
    machines_tick(m);
}

static void on_signal(void *arg, int signal_number)
{
    struct metaserver *m = arg;
    if (signal_number == SIGHUP)
        return;
    log_info("meta.stop", "signal=%d", signal_number);
    if (!m->is_leader || raft_config_voters(raft_driver_config(m->driver)) == 1 || m->is_stopping) {
        loop_stop(m->loop);
        return;
    }
    /* Hand over first, so that clients need not wait for an election. The timer limits the wait. */
    m->is_stopping = true;
    loop_timer_start_ms(&m->stop_timer, 2 * m->options.election);
    uint32_t successor = machines_successor(m);
    if (successor == 0 || raft_driver_transfer_to(m->driver, successor) != 0)
        raft_driver_transfer(m->driver);
}

static void on_stop_timer(void *arg)
{
    struct metaserver *m = arg;
    log_warn("meta.stop", "no other metaserver took over the leadership");
    loop_stop(m->loop);
}

static struct raft_options raft_options_of(const struct metaserver_options *o)
{
    struct raft_options raft;
    raft_options_defaults(&raft);
    raft.heartbeat_ms = (uint32_t)o->heartbeat;
    raft.election_ms_min = (uint32_t)o->election;
    raft.election_ms_max = 2 * (uint32_t)o->election;
    raft.lease_ms = (uint32_t)o->election * 3 / 4;
    raft.catch_up_bytes_max = o->catch_up_log;
    return raft;
}

static void on_peer(void *arg, struct rpc_peer *peer, bool is_up, const char *why)
{
    struct metaserver *m = arg;
    (void)why;
    if (is_up)
        last_figures_on_peer(m, peer);
    else if (m->is_leader)
        hashes_want_comparison(m);
}

static int start_driver(struct metaserver *m, struct err_text *why)
{
    struct raft_options raft = raft_options_of(&m->options);
    outdated_drop_entries(m);
    struct raft_driver_options options = {
        .loop = m->loop,
        .self = (uint32_t)m->options.id,
        .address = m->address,
        .source = m->options.listen,
        .config = &m->config,
        .joining = m->member.state == MEMBER_JOINING,
        .identity = &m->identity,
        .table_version = table_version,
        .peer_state = on_peer,
        .raft = &raft,
        .snapshot_rate = m->options.snapshot_rate,
        .log = m->log,
        .checkpoints = m->checkpoints,
        .recovery = &m->recovery,
        .take_entries = &m->gathered,
        .checkpoint = m->checkpoint,
        .applied_index = meta_applied(m),
        .ops = &driver_ops,
        .arg = m,
    };
    return raft_driver_create(&options, &m->driver, why);
}

static int start_queries(struct metaserver *m, struct err_text *why)
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    unsigned count = cores > 1 ? (unsigned)cores - 1 : 0;
    if (count > m->options.query_threads)
        count = (unsigned)m->options.query_threads;
    struct queries_options options = {
        .loop = m->loop, .helper_count = count, .answer = meta_answer_queries, .arg = m};
    m->queries = queries_create(&options);
    int status = queries_open(m->queries, m->fs, m->view);
    return status == 0 ? 0
                       : err_set((enum err) - status, why, "cannot read the database: %s",
                                 err_text(status));
}

/* Finds the address of a metaserver to which a connection may be relayed. Node 0 means the
 * leader. */
static int find_member(void *arg, uint32_t node, char ret_address[SOCK_TEXT_SIZE])
{
    const struct metaserver *m = arg;
    struct raft_status status;
    if (!m->driver)
        return -ERR_NO_ENTRY;
    raft_driver_status(m->driver, &status);
    uint32_t wanted = node ? node : status.leader;
    const struct raft_server *server = raft_config_find(raft_driver_config(m->driver), wanted);
    if (!server || wanted == m->options.id)
        return -ERR_NO_ENTRY;
    (void)snprintf(ret_address, SOCK_TEXT_SIZE, "%.*s", (int)server->address_size,
                   (const char *)server->address);
    return 0;
}

static int start_server(struct metaserver *m, struct err_text *why)
{
    /* Keeps descriptors for the log and the checkpoints, or the leader would end for lack of
     * them. */
    unsigned descriptors = descriptors_raise();
    unsigned kept = descriptors / 2 < DESCRIPTORS_KEPT ? descriptors / 2 : DESCRIPTORS_KEPT;
    unsigned connections = descriptors - kept;
    struct rpc_server_options options = {
        .connections_max = connections,
        .connections_unhelloed_max =
            connections / 4 < UNHELLOED_MAX ? connections / 4 : UNHELLOED_MAX,
        .address = m->options.listen,
        .identity = &m->identity,
        .encrypt = m->encrypt,
        .dispatch = meta_dispatch,
        .event = meta_server_event,
        .table_version = table_version,
        .find = find_member,
        .knows = clients_know,
        .shares_time = true,
        .arg = m,
    };
    return rpc_server_create(m->loop, &options, &m->server, why);
}

/* The bootstrap has decided to found or join, and has stored that. Starts Raft. */
static void on_decided(struct metaserver *m)
{
    struct err_text why = {""};
    m->config = m->member.first;
    if (start_driver(m, &why) != 0) {
        log_error("meta.start", "why=\"%s\"", why.text);
        (void)fprintf(stderr, "cairn-metaserver: %s\n", why.text);
        exit(3);
    }
}

static int recover(struct metaserver *m, struct err_text *why)
{
    int status = exchange_resume(m->options.data, why);
    if (status == 0)
        status = meta_may_recover(m, why);
    if (status == 0)
        status = meta_open(m, why);
    return status == 0 || m->is_outdated ? meta_force_new_cluster(m, why) : status;
}

/* -ERR_CANCELLED: the process was asked to stop while it waited for a migration. */
static int open_directory(struct metaserver *m, struct service *service, struct err_text *why)
{
    for (;;) {
        int status = exchange_resume(m->options.data, why);
        if (status == 0)
            status = meta_open(m, why);
        if (!m->is_outdated)
            return status;
        status = migration_await(m, service, bootstrap_on_request, why);
        meta_close(m, false);
        if (status != 0)
            return status;
    }
}

static int start(struct metaserver *m, struct service *service, struct err_text *why)
{
    int status = open_directory(m, service, why);
    if (status != 0)
        return status;
    if (m->fs && fs_sessions_end(m->fs) > 1) /* a session may have been lost just before */
        m->allowlist_loss_ms = loop_now_ms();
    m->identity = (struct rpc_identity){.cluster = m->cluster,
                                        .tls = m->tls,
                                        .role = ROLE_META,
                                        .node = (uint32_t)m->options.id,
                                        .instance = random_u64(),
                                        .level = m->fs ? fs_level(m->fs) : 0,
                                        .client_level = m->fs ? fs_client_level(m->fs) : 0};
    m->results = meta_results_create();
    m->checkpointer = checkpointer_create(m);
    m->fsck = fsck_create(m);
    m->space = space_create(m);
    m->clocks = clocks_create();
    m->writeback = writeback_create(m);
    m->dumper = dumper_create(m);
    m->garbage = garbage_create();
    m->expiry = expiry_create(m);
    m->schedules = schedules_create();
    exports_init(m);
    m->last_figures = last_figures_create(m);
    m->census = census_create();
    m->tolerances = tolerances_create();
    m->planner = planner_create();
    jobs_init(m);
    m->layout_jobs = layout_job_create(m);
    m->plan = xcalloc(1, sizeof *m->plan);
    status = start_queries(m, why);
    if (status != 0)
        return status;
    /* Listening first: a port in use ends the start before raft has said anything. Requests are
     * read in the loop, when the driver is there. */
    status = start_server(m, why);
    if (status == 0 && m->member.state == MEMBER_NEW)
        m->bootstrap = bootstrap_start(m, on_decided);
    else if (status == 0)
        status = start_driver(m, why);
    return status;
}

static void stop(struct metaserver *m, bool is_clean)
{
    loop_timer_stop(&m->tick);
    loop_timer_stop(&m->stop_timer);
    if (m->server)
        rpc_server_quiesce(m->server);
    bootstrap_stop(m->bootstrap);
    checkpointer_destroy(m->checkpointer);
    m->is_stopping = true;
    space_destroy(m->space);
    queries_destroy(m->queries); /* while the driver can say whether they may be answered */
    m->leader_ready_ms = 0;      /* so what ends below proposes nothing */
    sessions_stop(m);
    if (m->driver)
        raft_driver_destroy(m->driver); /* ends the pending proposals and reads */
    m->driver = NULL;
    fsck_destroy(m->fsck); /* after the driver: a read may have waited for it */
    dumper_destroy(m->dumper);
    chunkservers_stop(m);
    visits_stop(m);
    status_stop(m);
    if (m->server)
        rpc_server_destroy(m->server);
    clocks_destroy(m->clocks);
    garbage_destroy(m->garbage);
    expiry_destroy(m->expiry);
    free(m->schedules);
    exports_release(m);
    last_figures_destroy(m->last_figures);
    shard_walk_release(&m->unflushed.walk);
    map_release(&m->unflushed.stuck);
    planner_destroy(m->planner);
    census_destroy(m->census);
    tolerances_destroy(m->tolerances);
    jobs_release(m);
    layout_job_destroy(m);
    free(m->plan);
    meta_results_destroy(m->results);
    meta_close(m, writeback_destroy(m->writeback) && is_clean);
}

/* Prints the text, and returns the exit status 1. Callers add 1 for a wrong configuration. */
static int complain(const char *text)
{
    (void)fprintf(stderr, "cairn-metaserver: %s\n", text);
    return 1;
}

static int check_times(const struct metaserver_options *o, struct err_text *why)
{
    struct raft_options options = raft_options_of(o);
    struct raft *raft;
    int status = raft_create(&options, (uint32_t)o->id, 0, &raft);
    if (status != 0)
        return err_set(ERR_CONFIG, why,
                       "heartbeat and election are inconsistent: election must be several times as "
                       "long as heartbeat");
    raft_destroy(raft);
    return 0;
}

/* Checks the options, and reads the key, before the data directory is opened. */
static int check(struct metaserver *m, enum log_level *ret_level, struct key *ret_key,
                 struct err_text *why)
{
    const struct metaserver_options *o = &m->options;
    if (!net_encrypt_parse(o->encrypt, &m->encrypt) || m->encrypt == ENCRYPT_NO)
        return err_set(ERR_CONFIG, why,
                       "encrypt must be yes or always; only chunkservers accept no");
    int status = key_read_server(o->key_file, ret_key, why);
    if (status != 0)
        return status;
    m->cluster = ret_key->cluster;
    if (o->data[0] == '\0')
        return err_set(ERR_CONFIG, why,
                       "data is not set: set data in [node] to the metadata directory");
    status = dir_check_place("data", o->data, why);
    if (status != 0)
        return status;
    if (!dir_has_place(o->log_file))
        return err_set(ERR_CONFIG, why, "log_file = %.160s: the directory does not exist",
                       o->log_file);
    if (log_level_parse(o->log_level, ret_level) != 0)
        return err_set(ERR_CONFIG, why, "log_level must be error, warn, info or debug");
    if ((o->shards & (o->shards - 1)) != 0)
        return err_set(ERR_CONFIG, why, "shards = %llu is not a power of two",
                       (unsigned long long)o->shards);
    status = sock_check(o->listen, why);
    if (status == 0)
        status = meta_parse_peers(m, why);
    return status == 0 ? check_times(o, why) : status;
}

/* Halves database_max until it fits into the address space, which is only 512 GiB on some arm64
 * kernels. LMDB maps that size at once, and two databases are open while one replaces the other. A
 * third share is for the rest of the process. */
static void fit_database_max(struct metaserver_options *o)
{
    constexpr uint64_t shares = 3;
    constexpr uint64_t least = 32 << 20;
    uint64_t wanted = o->database_max;
    for (; o->database_max >= least; o->database_max /= 2) {
        size_t size = o->database_max > SIZE_MAX / shares ? SIZE_MAX : shares * o->database_max;
        void *probe = mmap(nullptr, size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (probe != MAP_FAILED) {
            CHECK(munmap(probe, size) == 0);
            break;
        }
    }
    if (o->database_max < wanted)
        log_info("database.limit", "mib=%llu: the address space allows no larger database_max",
                 (unsigned long long)o->database_max >> 20);
}

/* Reads and checks the options. Sets *ret_run if the program shall go on, and else returns its exit
 * status. */
static int configure(struct metaserver *m, int argc, char **argv, bool *ret_run)
{
    struct conf_command command;
    struct err_text why = {""};
    enum log_level level = LOG_INFO;
    struct key key;
    *ret_run = false;
    if (conf_load(option_table, OPTION_COUNT, &m->options, argc, argv, &command, &why) != 0)
        return complain(why.text) + 1;
    if (command.help) {
        (void)printf("Usage: cairn-metaserver [--config FILE] [OPTION...]\n"
                     "Run one member of the metadata service of a Cairn cluster.\n\n");
        conf_help(option_table, OPTION_COUNT);
        return 0;
    }
    if (command.version) {
        (void)printf("cairn-metaserver %s\n", PACKAGE_VERSION);
        return 0;
    }
    if (command.first_argument < argc)
        return complain("unexpected argument: only options are accepted; try --help") + 1;
    int status = kernel_check(&why) != 0 ? -ERR_CONFIG : check(m, &level, &key, &why);
    if (status == -ERR_UNAVAILABLE && !command.check_only)
        return complain(why.text); /* its disk may come later, so systemd starts it again */
    if (status != 0)
        return complain(why.text) + 1;
    if (command.check_only)
        return 0;
    if (log_open(m->options.log_file[0] ? m->options.log_file : NULL, level) != 0)
        return complain("cannot write the log file");
    fit_database_max(&m->options);
    m->tls = tls_create(&key);
    *ret_run = true;
    return 0;
}

int main(int argc, char **argv)
{
    static struct metaserver m;
    struct service service = {.is_ready = false};
    struct err_text why = {""};
    bool run;
    int status;
    int code = configure(&m, argc, argv, &run);
    if (!run) {
        conf_release(option_table, OPTION_COUNT, &m.options);
        return code;
    }
    map_init(&m.target_reports, random_u64());
    map_init(&m.visits.by_client, random_u64());
    map_init(&m.unflushed.cutting, 0); /* its keys are inode numbers */
    m.loop = loop_create();
    tls_keep_in(m.tls, m.loop, m.options.key_file);
    loop_watch_signals(m.loop, on_signal, &m);
    meta_catch_faults(m.options.data, argv);
    meta_restart_by_damage(!m.options.restore[0]);
    loop_timer_init(&m.tick, m.loop, on_tick, &m);
    meta_apply_init(&m);
    loop_timer_init(&m.stop_timer, m.loop, on_stop_timer, &m);
    if (m.options.restore[0]) {
        code = meta_restore(&m, &why) == 0 ? 0 : complain(why.text);
    } else if (m.options.force_new_cluster) {
        code = recover(&m, &why) == 0 ? 0 : complain(why.text);
        stop(&m, false);
    } else if ((status = start(&m, &service, &why)) != 0) {
        code = status == -ERR_CANCELLED ? 0 : complain(why.text);
        if (status == -ERR_NO_SPACE && meta_has_restarted())
            meta_restart_for_space();
        service_stop(&service);
        stop(&m, false);
    } else {
        m.ticked_ms = loop_now_ms(); /* a stall may come before the first tick */
        loop_timer_start_ms(&m.tick, META_TICK_MS);
        meta_restart_by_damage(true);
        service_ready(&service, m.loop);
        log_info("meta.start", "id=m%llu listen=%s applied=%llu checkpoint=%llu",
                 (unsigned long long)m.options.id, m.options.listen,
                 (unsigned long long)meta_applied(&m), (unsigned long long)m.checkpoint.index);
        loop_run(m.loop);
        service_stop(&service);
        stop(&m, true);
        log_info("meta.stopped", "clean=1");
    }
    tls_destroy(m.tls);
    conf_release(option_table, OPTION_COUNT, &m.options);
    return code;
}
