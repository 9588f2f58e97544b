/* cairn dev up, down, kill, start, status: create a whole cluster on this machine under one
 * directory, and start, stop and list its daemons. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/text/json.h"
#include "common/base/dir.h"
#include "common/net/loop.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"
#include "tools/cmd/dev.h"

enum { LEADER_LIMIT_MS = 120000 }; /* after a power cut the leader first replays its log */
enum { SERVERS_LIMIT_MS = 30000, STOP_LIMIT_MS = 20000, KILL_LIMIT_MS = 5000, POLL_US = 50000 };

static const char *dir_of(const struct arguments *a)
{
    const char *dir = option_text(a, "dir");
    return dir ? dir : getenv("CAIRN_DEV");
}

struct dev_cluster *dev_cluster_of(const struct arguments *a)
{
    struct dev_cluster *c = scratch(sizeof *c);
    struct err_text why = {""};
    const char *dir = dir_of(a);
    if (!dir)
        die(EXIT_USAGE, "specify the directory of the dev cluster\n  try: --dir DIRECTORY");
    die_if_error(dev_cluster_load(dir, c, &why), &why);
    return c;
}

struct dev_daemon dev_server_named(const struct dev_cluster *c, enum dev_kind kind,
                                   const char *name)
{
    struct dev_daemon d;
    struct err_text why = {""};
    if (dev_daemon_parse(c, name, &d, &why) != 0 || d.kind != kind)
        die(EXIT_NOT_FOUND, "this cluster has no %s named '%.40s'\n  try: cairn dev status",
            kind == DEV_META ? "metaserver" : "chunkserver", name);
    return d;
}

static void start_daemon(const struct dev_cluster *c, struct dev_daemon d)
{
    struct err_text why = {""};
    die_if_error(dev_daemon_start(c, d, &why), &why);
}

/* ---- what the leader says ---- */

struct cluster_state {
    uint32_t leader;
    uint64_t term;
    unsigned targets_up;
    bool is_formed;
};

/* Connects if *client is NULL. Returns false if no leader answers. */
static bool ask_leader(const char *dir, struct blocking_client **client, struct cluster_state *ret)
{
    char why[BLOCKING_WHY_SIZE];
    struct client_options options = {
        .cluster = dir, .no_session = true, .connect_ms = 2000, .deadline_ms = 1000};
    struct bytes bytes = {0};
    struct msg_status_r s;
    struct err_text text;
    memset(ret, 0, sizeof *ret);
    if (!*client && blocking_start(&options, client, why) != 0) {
        *client = NULL;
        return false;
    }
    bool has_leader = status_fetch(*client, &bytes, &s, &text) == 0;
    if (has_leader) {
        ret->leader = s.leader;
        ret->term = s.term;
        ret->is_formed = s.shards_full + s.shards_under + s.shards_unavailable > 0;
        for (struct rec_target_status t; rec_target_status_next(&s.targets.raw, &t);)
            ret->targets_up += t.state == TARGET_UP && t.heard_ms != UINT32_MAX;
    }
    bytes_release(&bytes);
    return has_leader;
}

/* Waits for a leader, and with `targets` > 0 for so many servers and the shards. */
static bool wait_for(const struct dev_cluster *c, unsigned targets, unsigned limit_ms,
                     struct cluster_state *ret)
{
    struct blocking_client *client = NULL;
    uint64_t end_ms = loop_now_ms() + limit_ms;
    bool is_ready = false;
    while (!is_ready && loop_now_ms() < end_ms) {
        is_ready = ask_leader(c->dir, &client, ret) &&
                   (targets == 0 || (ret->targets_up >= targets && ret->is_formed));
        if (!is_ready)
            (void)usleep(POLL_US);
    }
    if (client)
        (void)blocking_stop(client);
    return is_ready;
}

/* ---- up ---- */

/* The options that shape a new cluster cannot change an existing one. */
static void check_shape(const struct arguments *a, const struct dev_cluster *c)
{
    static const char *const names[] = {"meta", "chunk", "targets", "replicas"};
    const unsigned have[] = {c->meta_count, c->chunk_count, c->target_count, c->copies};
    for (unsigned i = 0; i < sizeof have / sizeof have[0]; i++) {
        if (!option_given(a, names[i]))
            continue;
        unsigned asked = option_number_or_die(a, names[i], have[i], 1, 64);
        if (asked != have[i])
            die(EXIT_REFUSED,
                "the cluster in %s was created with --%s %u, which cannot be changed to %u\n"
                "  omit the option, or create a new cluster in another directory",
                c->dir, names[i], have[i], asked);
    }
}

static struct dev_cluster *make_cluster(const struct arguments *a, const char *dir)
{
    struct dev_cluster wanted = {0}, *c = scratch(sizeof *c);
    struct err_text why = {""};
    wanted.meta_count = option_number_or_die(a, "meta", 3, 1, DEV_META_MAX);
    wanted.chunk_count = option_number_or_die(a, "chunk", 4, 1, DEV_CHUNK_MAX);
    wanted.target_count = option_number_or_die(a, "targets", 1, 1, DEV_TARGETS_MAX);
    wanted.copies = option_number_or_die(a, "replicas", wanted.chunk_count < 2 ? 1 : 2, 1, 5);
    die_if_error(dev_cluster_make(dir, &wanted, c, &why), &why);
    return c;
}

static void start_kind(const struct dev_cluster *c, enum dev_kind kind, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        start_daemon(c, dev_daemon_at(c, kind, i));
}

/* Reports that `count` servers have started, each with so many ports. */
static void print_started(const char *what, const char *letter, const struct dev_seat *seats,
                          unsigned count, unsigned ports, const char *detail, uint64_t begun_ms)
{
    char names[256] = "";
    for (unsigned i = 0, at = 0; i < count && at < sizeof names - 16; i++)
        at += (unsigned)snprintf(names + at, sizeof names - at, "%s%s%u", i ? " " : "", letter,
                                 seats[i].number);
    (void)printf(" \xe2\x9c\x93 %-9s %-22s 127.0.0.1:%u-%u   %s   %s\n", what, names, seats[0].port,
                 seats[count - 1].port + ports - 1, detail, fmt_duration(loop_now_ms() - begun_ms));
}

static void refuse_outdated(const struct dev_cluster *c)
{
    struct members all;
    (void)members_fetch(c->dir, &all, &(struct err_text){""});
    bool lacks_quorum = 2 * members_count_outdated(&all) >= c->meta_count;
    members_release(&all);
    if (lacks_quorum)
        die(EXIT_NO_LEADER,
            "the metadata is from an earlier release, and was not changed\n"
            "  run: cairn upgrade finish --cluster %s\n  then repeat this command",
            c->dir);
}

static void start_metaservers(const struct dev_cluster *c)
{
    struct cluster_state state = {0};
    uint64_t begun_ms = loop_now_ms();
    start_kind(c, DEV_META, c->meta_count);
    refuse_outdated(c);
    if (!wait_for(c, 0, LEADER_LIMIT_MS, &state))
        die(EXIT_NO_LEADER, "the %u %s elected no leader within %d s; see %s/m1/log", c->meta_count,
            text_plural(c->meta_count, "metaserver", "metaservers"), LEADER_LIMIT_MS / 1000,
            c->dir);
    const char *leader =
        fmt("leader m%u (term %llu)", state.leader, (unsigned long long)state.term);
    print_started("metadata", "m", c->metas, c->meta_count, 1, leader, begun_ms);
}

static void start_chunkservers(const struct dev_cluster *c)
{
    struct cluster_state state = {0};
    uint64_t begun_ms = loop_now_ms();
    unsigned targets = c->chunk_count * c->target_count;
    start_kind(c, DEV_CHUNK, c->chunk_count);
    if (!wait_for(c, targets, SERVERS_LIMIT_MS, &state))
        die(EXIT_NO_LEADER, "only %u of %u %s registered after %d s; see %s/c1/log",
            state.targets_up, targets,
            c->target_count > 1 ? "disks have"
                                : text_plural(targets, "chunkserver has", "chunkservers have"),
            SERVERS_LIMIT_MS / 1000, c->dir);
    const char *detail =
        fmt("%u %s per file", c->copies, text_plural(c->copies, "replica", "replicas"));
    if (c->target_count > 1)
        detail = fmt("%s, %u disks per server", detail, c->target_count);
    print_started("chunk", "c", c->chunks, c->chunk_count, c->target_count, detail, begun_ms);
}

/* Refuses another mount point while the mount runs, because files may be open in it. */
static void check_mount(const struct dev_cluster *c, const char *wanted)
{
    char path[DEV_PATH_MAX];
    if (!c->mount[0] || (realpath(wanted, path) && strcmp(path, c->mount) == 0))
        return;
    if (dev_daemon_pid(c, (struct dev_daemon){DEV_MOUNT, 1}) != 0 && dev_mount_is_there(c))
        die(EXIT_REFUSED,
            "the cluster is already mounted at %s\n"
            "  to mount it elsewhere, first run: cairn umount %s",
            c->mount, c->mount);
}

/* Before anything is started: what would hinder the mount. A missing directory is made. */
static void prepare_mount(const char *mount)
{
    struct stat st;
    if (dir_has_cairn(mount))
        return; /* the mount itself knows whose it is, and whether it is dead */
    if (mkdir(mount, 0755) != 0 && errno != EEXIST)
        die(EXIT_NOT_FOUND, "cannot create the mount point %s: %s", mount, strerror(errno));
    if (stat(mount, &st) != 0 || !S_ISDIR(st.st_mode))
        die(EXIT_NOT_FOUND, "the mount point %s is not a directory", mount);
    if (!dir_is_empty(mount))
        die(EXIT_ERROR, "the mount point %s is not empty; its files would be hidden", mount);
}

/* A new cluster's root directory belongs to root, so the user who made it could write nothing. */
static void give_root_to_user(const struct dev_cluster *c)
{
    const struct client_caller root = {0};
    const struct client_setattr owner = {
        .valid = SETATTR_UID | SETATTR_GID, .uid = geteuid(), .gid = getegid()};
    struct wire_attr attr;
    size_t mark = scratch_mark();
    struct blocking_client *client = open_session(c->dir);
    int status = blocking_getattr(client, &root, ROOT_INODE, &attr);
    if (status == 0 && attr.uid == 0)
        status = blocking_setattr(client, &root, ROOT_INODE, NULL, &owner, NULL);
    scratch_release_to(mark); /* ends the session before the mount starts */
    if (status != 0)
        die(EXIT_PARTIAL,
            "the servers are running, but you could not be made the owner of the root directory: "
            "%s\n"
            "  run this command again",
            err_text(status));
}

static bool wants_web(void)
{
    const char *wanted = getenv("CAIRN_DEV_WEB");
    return !wanted || strcmp(wanted, "no") != 0;
}

/* The cluster is of use without its page, so a failure is only told. */
static void start_web(const struct dev_cluster *c)
{
    struct dev_daemon web = {DEV_WEB, 1};
    struct client_cluster named;
    struct err_text why = {""};
    char address[CLIENT_ADDRESS_SIZE];
    if (dev_daemon_start(c, web, &why) != 0 || client_cluster_parse(c->dir, &named, &why) != 0) {
        (void)complain_text(EXIT_ERROR, "the dashboard could not be started: %s; see %s/web/log",
                            why.text, c->dir);
        return;
    }
    dev_daemon_address(c, web, address, sizeof address);
    (void)printf(" \xe2\x9c\x93 %-9s ", "dashboard");
    web_print_url(&named.key, address);
}

static int run_dev_up(const struct arguments *a)
{
    struct err_text why = {""};
    const char *dir = dir_of(a), *mount = option_text(a, "mount");
    if (!dir)
        die(EXIT_USAGE, "specify a directory for the dev cluster\n"
                        "  try: cairn dev up --dir DIRECTORY --mount MOUNTPOINT");
    bool exists = access(fmt("%s/cluster.ini", dir), F_OK) == 0;
    struct dev_cluster *c = exists ? dev_cluster_of(a) : make_cluster(a, dir);
    check_shape(a, c);
    if (mount) {
        check_mount(c, mount);
        prepare_mount(mount);
        if (dev_cluster_set_mount(c, mount, &why) != 0)
            die(EXIT_NOT_FOUND, "%s", why.text);
    } else if (c->mount[0]) {
        prepare_mount(c->mount);
    }

    start_metaservers(c);
    start_chunkservers(c);
    if (geteuid() != 0)
        give_root_to_user(c);
    if (c->mount[0]) {
        start_daemon(c, (struct dev_daemon){DEV_MOUNT, 1});
        (void)printf(" \xe2\x9c\x93 %-9s %s\n", "mounted", c->mount);
    }
    if (wants_web())
        start_web(c);
    (void)printf("Try:  cairn status --cluster %s%s%s\n", c->dir,
                 c->mount[0] ? "      cp -r /usr/share/doc " : "", c->mount);
    (void)printf(
        "Stop: cairn dev down --dir %s      Test failover: cairn dev kill --dir %s leader\n",
        c->dir, c->dir);
    return EXIT_GOOD;
}

const struct command command_dev_up = {
    .name = "up",
    .run = run_dev_up,
    .usage =
        "--dir DIRECTORY [--mount DIRECTORY] [--meta N] [--chunk N] [--targets N] [--replicas N]",
    .summary = "create and start a local cluster, or restart its stopped daemons",
    .examples = "cairn dev up --dir ~/cairn-dev --mount ~/cairn",
    .options = {DIRECTORY_OPTION,
                {"mount", 'm', OPTION_VALUE, "DIRECTORY", "mount the cluster at this directory"},
                {"meta", 0, OPTION_VALUE, "N", "number of metaservers: 1, 3, 5 or 7 (default 3)"},
                {"chunk", 0, OPTION_VALUE, "N", "number of chunkservers (default 4)"},
                {"targets", 0, OPTION_VALUE, "N", "disks per chunkserver (default 1)"},
                {"replicas", 0, OPTION_VALUE, "N", "replicas of each file (default 2)"}},
};

/* ---- down, kill, start, status ---- */

/* Kills a daemon that does not stop in time. Returns false then, and has printed why. */
static bool stop_daemon(const struct dev_cluster *c, struct dev_daemon d)
{
    struct err_text late = {""}, why = {""};
    bool is_mount = d.kind == DEV_MOUNT;
    if (dev_daemon_stop(c, d, SIGTERM, is_mount ? DEV_MOUNT_STOP_MS : STOP_LIMIT_MS, &late) == 0)
        return true;
    if (dev_daemon_stop(c, d, SIGKILL, KILL_LIMIT_MS, &why) != 0)
        (void)complain_text(EXIT_ERROR, "%s", why.text);
    else
        (void)complain_text(EXIT_ERROR, "%s and was killed%s", late.text,
                            is_mount ? "; its unwritten data is lost" : "");
    return false;
}

static int run_dev_down(const struct arguments *a)
{
    const struct dev_cluster *c = dev_cluster_of(a);
    bool is_clean = stop_daemon(c, (struct dev_daemon){DEV_WEB, 1});
    if (c->mount[0])
        is_clean &= stop_daemon(c, (struct dev_daemon){DEV_MOUNT, 1});
    for (unsigned i = 0; i < c->chunk_count; i++)
        is_clean &= stop_daemon(c, dev_daemon_at(c, DEV_CHUNK, i));
    for (unsigned i = 0; i < c->meta_count; i++)
        is_clean &= stop_daemon(c, dev_daemon_at(c, DEV_META, i));
    if (!is_clean)
        return EXIT_ERROR;
    (void)printf("Stopped the cluster. Its data is kept in %s\n", c->dir);
    return EXIT_GOOD;
}

const struct command command_dev_down = {
    .name = "down",
    .run = run_dev_down,
    .usage = "--dir DIRECTORY",
    .summary = "unmount and stop everything cleanly",
    .examples = "cairn dev down --dir ~/cairn-dev",
    .options = {DIRECTORY_OPTION},
};

/* Prints any error, and returns an exit code. */
static int kill_daemon(const struct dev_cluster *c, struct dev_daemon d)
{
    char name[DEV_NAME_MAX];
    struct err_text why = {""};
    dev_daemon_name(d, name);
    pid_t pid = dev_daemon_pid(c, d);
    if (pid == 0)
        return EXIT_GOOD;
    if (dev_daemon_stop(c, d, SIGKILL, KILL_LIMIT_MS, &why) != 0)
        return complain_text(EXIT_ERROR, "%s", why.text);
    (void)printf("killed %s (pid %d)\n", name, (int)pid);
    return EXIT_GOOD;
}

/* The metaservers come first, and then the chunkservers. */
static struct dev_daemon server_at(const struct dev_cluster *c, unsigned index)
{
    return index < c->meta_count ? dev_daemon_at(c, DEV_META, index)
                                 : dev_daemon_at(c, DEV_CHUNK, index - c->meta_count);
}

/* Kills all servers so that none sees another die. The first pass sends SIGSTOP, not SIGKILL: the
 * second could not find a dying process, and so would not wait until its locks are released. */
static void kill_all(const struct dev_cluster *c)
{
    unsigned count = c->meta_count + c->chunk_count;
    int code = EXIT_GOOD;
    for (unsigned i = 0; i < count; i++) {
        pid_t pid = dev_daemon_pid(c, server_at(c, i));
        if (pid > 0)
            (void)kill(pid, SIGSTOP);
    }
    for (unsigned i = 0; i < count; i++)
        if (kill_daemon(c, server_at(c, i)) != EXIT_GOOD)
            code = EXIT_ERROR;
    exit_if_failed(code);
    (void)printf("killed all %u servers\n", count);
}

static struct dev_daemon find_victim(const struct dev_cluster *c, const char *name)
{
    struct dev_daemon d;
    struct cluster_state state = {0};
    struct err_text why = {""};
    if (strcmp(name, "leader") == 0) {
        if (!wait_for(c, 0, LEADER_LIMIT_MS, &state))
            die(EXIT_NO_LEADER, "the cluster currently has no leader");
        return (struct dev_daemon){DEV_META, state.leader};
    }
    if (dev_daemon_parse(c, name, &d, &why) != 0)
        die(EXIT_NOT_FOUND, "%s, leader, all", why.text);
    return d;
}

static int run_dev_kill(const struct arguments *a)
{
    const struct dev_cluster *c = dev_cluster_of(a);
    for (unsigned i = 0; i < a->word_count; i++)
        if (strcmp(a->words[i], "all") == 0)
            kill_all(c);
        else
            exit_if_failed(kill_daemon(c, find_victim(c, a->words[i])));
    return EXIT_GOOD;
}

const struct command command_dev_kill = {
    .name = "kill",
    .run = run_dev_kill,
    .usage = "--dir DIRECTORY NAME...",
    .summary = "kill daemons with SIGKILL: leader, m2, c1, mount, web or all",
    .examples = "cairn dev kill --dir ~/cairn-dev leader",
    .words_min = 1,
    .words_max = 64,
    .options = {DIRECTORY_OPTION},
};

static int run_dev_start(const struct arguments *a)
{
    const struct dev_cluster *c = dev_cluster_of(a);
    for (unsigned i = 0; i < a->word_count; i++) {
        struct dev_daemon d;
        struct err_text why = {""};
        if (strcmp(a->words[i], "all") == 0) {
            start_kind(c, DEV_META, c->meta_count);
            start_kind(c, DEV_CHUNK, c->chunk_count);
        } else {
            die_if_error(dev_daemon_parse(c, a->words[i], &d, &why), &why);
            start_daemon(c, d);
        }
    }
    return EXIT_GOOD;
}

const struct command command_dev_start = {
    .name = "start",
    .run = run_dev_start,
    .usage = "--dir DIRECTORY NAME...",
    .summary = "start stopped daemons: m2, c1, mount, web or all",
    .examples = "cairn dev start --dir ~/cairn-dev c1",
    .words_min = 1,
    .words_max = 64,
    .options = {DIRECTORY_OPTION},
};

static void add_daemon(const struct dev_cluster *c, struct dev_daemon d, struct text_table *table,
                       json_t *list)
{
    char name[DEV_NAME_MAX], address[DEV_PATH_MAX];
    pid_t pid = dev_daemon_pid(c, d);
    dev_daemon_name(d, name);
    dev_daemon_address(c, d, address, sizeof address);
    TABLE_ROW(table, {"NAME", name}, {"PID", pid ? fmt("%d", (int)pid) : "down"},
              {"ADDRESS", address});
    (void)json_array_append_new(list, json_pack("{s:s s:o s:o}", "name", name, "pid",
                                                pid ? json_integer(pid) : json_null(), "address",
                                                json_of_text(address)));
}

static int run_dev_status(const struct arguments *a)
{
    const struct dev_cluster *c = dev_cluster_of(a);
    const unsigned counts[] = {c->meta_count, c->chunk_count, c->mount[0] ? 1 : 0, wants_web()};
    struct text_table *table = scratch_table(NULL);
    json_t *list = json_array();
    for (enum dev_kind kind = DEV_META; kind <= DEV_WEB; kind++)
        for (unsigned i = 0; i < counts[kind]; i++)
            add_daemon(c, dev_daemon_at(c, kind, i), table, list);
    if (a->is_json)
        json_print(json_incref(list));
    else
        text_table_print(table);
    json_decref(list);
    return EXIT_GOOD;
}

const struct command command_dev_status = {
    .name = "status",
    .run = run_dev_status,
    .usage = "--dir DIRECTORY [-o json]",
    .summary = "list the processes of the cluster",
    .examples = "cairn dev status --dir ~/cairn-dev",
    .options = {DIRECTORY_OPTION, OPTION_OUTPUT},
};
