/* cairn dev: a whole cluster on this machine under one directory. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/dir.h"
#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/requests/connect.h"
#include "tools/cmd/commands.h"
#include "tools/host/dev_cluster.h"
#include "admin/report/health.h"

enum { LEADER_LIMIT_MS = 120000 }; /* after a power cut the leader first replays its log */
enum { SERVERS_LIMIT_MS = 30000, STOP_LIMIT_MS = 20000, POLL_US = 50000 };

static uint64_t now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static const char *dir_of(const struct arguments *a)
{
    const char *dir = option_text(a, "dir");
    return dir ? dir : getenv("CAIRN_DEV");
}

int dev_cluster_of(const struct arguments *a, struct dev_cluster *ret_cluster)
{
    struct err_text why = {""};
    const char *dir = dir_of(a);
    if (!dir)
        return complain_text(EXIT_USAGE, "specify the directory of the dev cluster\n"
                                         "  try: --dir DIRECTORY");
    int status = dev_cluster_load(dir, ret_cluster, &why);
    return status == 0 ? EXIT_GOOD : complain_text((enum exit_code)exit_of(status), "%s", why.text);
}

/* ---- what the leader says ---- */

struct cluster_state {
    bool has_leader;
    uint32_t leader;
    uint64_t term;
    unsigned targets_up, targets;
    bool is_formed;
};

/* `client` is made when it is NULL. */
static bool ask(const char *dir, struct blocking_client **client, struct cluster_state *ret)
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
    if (status_fetch(*client, &bytes, &s, &text) == 0) {
        struct slice cursor = s.targets.raw;
        struct rec_target_status t;
        ret->has_leader = true;
        ret->leader = s.leader;
        ret->term = s.term;
        ret->is_formed = s.shards_full + s.shards_under + s.shards_unavailable > 0;
        while (rec_target_status_next(&cursor, &t)) {
            ret->targets++;
            ret->targets_up += t.state == TARGET_UP && t.heard_ms != UINT32_MAX;
        }
    }
    bytes_release(&bytes);
    return ret->has_leader;
}

/* Waits for a leader, and with `targets` > 0 for so many servers and the shards. */
static bool wait_for(const struct dev_cluster *c, unsigned targets, unsigned limit_ms,
                     struct cluster_state *ret)
{
    struct blocking_client *client = NULL;
    uint64_t end = now_ms() + limit_ms;
    bool good = false;
    while (!good && now_ms() < end) {
        bool answered = ask(c->dir, &client, ret);
        good = answered && (targets == 0 || (ret->targets_up >= targets && ret->is_formed));
        if (!good)
            (void)usleep(POLL_US);
    }
    if (client)
        (void)blocking_stop(client);
    return good;
}

/* ---- up ---- */

static int check_flags(const struct arguments *a, const struct dev_cluster *c)
{
    static const char *const names[] = {"meta", "chunk", "targets", "replicas"};
    const unsigned have[] = {c->meta_count, c->chunk_count, c->target_count, c->copies};
    struct err_text why = {""};
    for (unsigned i = 0; i < sizeof have / sizeof have[0]; i++) {
        unsigned asked = 0;
        if (!option_given(a, names[i]))
            continue;
        if (option_number(a, names[i], have[i], 1, 64, &asked, &why) != 0)
            return complain_text(EXIT_USAGE, "%s", why.text);
        if (asked != have[i])
            return complain_text(
                EXIT_REFUSED,
                "the cluster in %s was created with --%s %u, which cannot be changed to %u\n"
                "  omit the option, or create a new cluster in another directory",
                c->dir, names[i], have[i], asked);
    }
    return EXIT_GOOD;
}

static int make(const struct arguments *a, const char *dir, struct dev_cluster *ret_cluster)
{
    struct dev_cluster wanted = {0};
    struct err_text why = {""};
    if (option_number(a, "meta", 3, 1, DEV_META_MAX, &wanted.meta_count, &why) != 0 ||
        option_number(a, "chunk", 4, 1, DEV_CHUNK_MAX, &wanted.chunk_count, &why) != 0 ||
        option_number(a, "targets", 1, 1, DEV_TARGETS_MAX, &wanted.target_count, &why) != 0 ||
        option_number(a, "replicas", wanted.chunk_count < 2 ? 1 : 2, 1, 5, &wanted.copies, &why) !=
            0)
        return complain_text(EXIT_USAGE, "%s", why.text);
    int status = dev_cluster_make(dir, &wanted, ret_cluster, &why);
    return status == 0 ? EXIT_GOOD : complain_text((enum exit_code)exit_of(status), "%s", why.text);
}

static int start_kind(const struct dev_cluster *c, enum dev_kind kind, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct err_text why = {""};
        int status = dev_daemon_start(c, dev_daemon_at(c, kind, i), &why);
        if (status != 0)
            return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    }
    return EXIT_GOOD;
}

static void print_line(const char *what, const char *letter, const struct dev_seat *seats,
                       unsigned count, unsigned ports, const char *more, uint64_t took_ms)
{
    char names[256] = "", took[TEXT_SIZE];
    for (unsigned i = 0, at = 0; i < count && at < sizeof names - 16; i++)
        at += (unsigned)snprintf(names + at, sizeof names - at, "%s%s%u", i ? " " : "", letter,
                                 seats[i].number);
    (void)printf(" \xe2\x9c\x93 %-9s %-22s 127.0.0.1:%u-%u   %s   %s\n", what, names, seats[0].port,
                 seats[count - 1].port + ports - 1, more, text_duration(took_ms, took));
}

static int start_servers(const struct dev_cluster *c, struct cluster_state *ret_state)
{
    char leader[64] = "";
    uint64_t begun = now_ms();
    int code = start_kind(c, DEV_META, c->meta_count);
    if (code != EXIT_GOOD)
        return code;
    if (!wait_for(c, 0, LEADER_LIMIT_MS, ret_state))
        return complain_text(EXIT_NO_LEADER,
                             "the %u %s elected no leader within %d s; see %s/m1/log",
                             c->meta_count, text_plural(c->meta_count, "metaserver", "metaservers"),
                             LEADER_LIMIT_MS / 1000, c->dir);
    (void)snprintf(leader, sizeof leader, "leader m%u (term %llu)", ret_state->leader,
                   (unsigned long long)ret_state->term);
    print_line("metadata", "m", c->metas, c->meta_count, 1, leader, now_ms() - begun);
    begun = now_ms();
    code = start_kind(c, DEV_CHUNK, c->chunk_count);
    if (code != EXIT_GOOD)
        return code;
    unsigned targets = c->chunk_count * c->target_count;
    if (!wait_for(c, targets, SERVERS_LIMIT_MS, ret_state))
        return complain_text(
            EXIT_NO_LEADER, "only %u of %u %s registered after %d s; see %s/c1/log",
            ret_state->targets_up, targets,
            c->target_count > 1 ? "disks have"
                                : text_plural(targets, "chunkserver has", "chunkservers have"),
            SERVERS_LIMIT_MS / 1000, c->dir);
    const char *replicas = text_plural(c->copies, "replica", "replicas");
    (void)snprintf(leader, sizeof leader, "%u %s per file", c->copies, replicas);
    if (c->target_count > 1)
        (void)snprintf(leader, sizeof leader, "%u %s per file, %u disks per server", c->copies,
                       replicas, c->target_count);
    print_line("chunk", "c", c->chunks, c->chunk_count, c->target_count, leader, now_ms() - begun);
    return EXIT_GOOD;
}

/* Refuses another mount point while the mount runs, because files may be open in it. */
static int check_mount(const struct dev_cluster *c, const char *wanted)
{
    char path[DEV_PATH_MAX];
    if (!c->mount[0] || (realpath(wanted, path) && strcmp(path, c->mount) == 0))
        return EXIT_GOOD;
    if (dev_daemon_pid(c, (struct dev_daemon){DEV_MOUNT, 1}) == 0 || !dev_mount_is_there(c))
        return EXIT_GOOD;
    return complain_text(EXIT_REFUSED,
                         "the cluster is already mounted at %s\n"
                         "  to mount it elsewhere, first run: cairn umount %s",
                         c->mount, c->mount);
}

/* Before anything is started: what would hinder the mount. A missing directory is made. */
static int prepare_mount(const char *mount)
{
    struct stat st;
    if (dir_has_cairn(mount))
        return EXIT_GOOD; /* the mount itself knows whose it is, and whether it is dead */
    if (mkdir(mount, 0755) != 0 && errno != EEXIST)
        return complain_text(EXIT_NOT_FOUND, "cannot create the mount point %s: %s", mount,
                             strerror(errno));
    if (stat(mount, &st) != 0 || !S_ISDIR(st.st_mode))
        return complain_text(EXIT_NOT_FOUND, "the mount point %s is not a directory", mount);
    if (!dir_is_empty(mount))
        return complain_text(EXIT_ERROR,
                             "the mount point %s is not empty; its files would be hidden", mount);
    return EXIT_GOOD;
}

/* A new cluster's root directory belongs to root, so the user who made it could write nothing. */
static int give_root_to_user(const struct dev_cluster *c)
{
    const struct client_caller root = {0};
    const struct client_setattr owner = {
        .valid = SETATTR_UID | SETATTR_GID, .uid = geteuid(), .gid = getegid()};
    struct blocking_client *client;
    struct wire_attr attr;
    int code = connect_to(c->dir, &client);
    if (code != EXIT_GOOD)
        return code;
    int status = blocking_getattr(client, &root, ROOT_INODE, &attr);
    if (status == 0 && attr.uid == 0)
        status = blocking_setattr(client, &root, ROOT_INODE, NULL, &owner, NULL);
    (void)blocking_stop(client);
    if (status == 0)
        return EXIT_GOOD;
    return complain_text(
        EXIT_PARTIAL,
        "the servers are running, but you could not be made the owner of the root directory: %s\n"
        "  run this command again",
        err_text(status));
}

static int start_mount(const struct dev_cluster *c)
{
    struct err_text why = {""};
    int status = dev_daemon_start(c, (struct dev_daemon){DEV_MOUNT, 1}, &why);
    if (status != 0)
        return complain_text((enum exit_code)exit_of(status), "%s", why.text);
    (void)printf(" \xe2\x9c\x93 %-9s %s\n", "mounted", c->mount);
    return EXIT_GOOD;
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
    struct dev_cluster c = {0};
    struct cluster_state state = {0};
    struct err_text why = {""};
    const char *dir = dir_of(a), *mount = option_text(a, "mount");
    if (!dir)
        return complain_text(EXIT_USAGE, "specify a directory for the dev cluster\n"
                                         "  try: cairn dev up --dir DIRECTORY --mount MOUNTPOINT");
    char path[DEV_PATH_MAX + 32];
    (void)snprintf(path, sizeof path, "%s/cluster.ini", dir);
    int code = access(path, F_OK) == 0 ? dev_cluster_of(a, &c) : make(a, dir, &c);
    if (code == EXIT_GOOD)
        code = check_flags(a, &c);
    if (code == EXIT_GOOD && mount)
        code = check_mount(&c, mount);
    if (code == EXIT_GOOD && (mount || c.mount[0]))
        code = prepare_mount(mount ? mount : c.mount);
    if (code == EXIT_GOOD && mount && dev_cluster_set_mount(&c, mount, &why) != 0)
        code = complain_text(EXIT_NOT_FOUND, "%s", why.text);
    if (code == EXIT_GOOD)
        code = start_servers(&c, &state);
    if (code == EXIT_GOOD && geteuid() != 0)
        code = give_root_to_user(&c);
    if (code == EXIT_GOOD && c.mount[0])
        code = start_mount(&c);
    if (code != EXIT_GOOD)
        return code;
    if (wants_web())
        start_web(&c);
    (void)printf("Try:  cairn status --cluster %s%s%s\n", c.dir,
                 c.mount[0] ? "      cp -r /usr/share/doc " : "", c.mount);
    (void)printf(
        "Stop: cairn dev down --dir %s      Test failover: cairn dev kill --dir %s leader\n", c.dir,
        c.dir);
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

static int stop_one(const struct dev_cluster *c, struct dev_daemon d)
{
    struct err_text late = {""}, why = {""};
    bool is_mount = d.kind == DEV_MOUNT;
    int status =
        dev_daemon_stop(c, d, SIGTERM, is_mount ? DEV_MOUNT_STOP_MS : STOP_LIMIT_MS, &late);
    if (status == 0)
        return EXIT_GOOD;
    if (dev_daemon_stop(c, d, SIGKILL, 5000, &why) != 0)
        return complain_text(EXIT_ERROR, "%s", why.text);
    return complain_text(EXIT_ERROR, "%s and was killed%s", late.text,
                         is_mount ? "; its unwritten data is lost" : "");
}

static int run_dev_down(const struct arguments *a)
{
    struct dev_cluster c = {0};
    int code = dev_cluster_of(a, &c);
    if (code != EXIT_GOOD)
        return code;
    int worst = stop_one(&c, (struct dev_daemon){DEV_WEB, 1});
    if (c.mount[0])
        worst =
            (code = stop_one(&c, (struct dev_daemon){DEV_MOUNT, 1})) != EXIT_GOOD ? code : worst;
    for (unsigned i = 0; i < c.chunk_count; i++)
        worst = (code = stop_one(&c, dev_daemon_at(&c, DEV_CHUNK, i))) != EXIT_GOOD ? code : worst;
    for (unsigned i = 0; i < c.meta_count; i++)
        worst = (code = stop_one(&c, dev_daemon_at(&c, DEV_META, i))) != EXIT_GOOD ? code : worst;
    if (worst == EXIT_GOOD)
        (void)printf("Stopped the cluster. Its data is kept in %s\n", c.dir);
    return worst;
}

const struct command command_dev_down = {
    .name = "down",
    .run = run_dev_down,
    .usage = "--dir DIRECTORY",
    .summary = "unmount and stop everything cleanly",
    .examples = "cairn dev down --dir ~/cairn-dev",
    .options = {DIRECTORY_OPTION},
};

static int kill_one(const struct dev_cluster *c, struct dev_daemon d)
{
    char name[DEV_NAME_MAX];
    struct err_text why = {""};
    dev_daemon_name(d, name);
    pid_t pid = dev_daemon_pid(c, d);
    if (pid == 0)
        return EXIT_GOOD;
    if (dev_daemon_stop(c, d, SIGKILL, 5000, &why) != 0)
        return complain_text(EXIT_ERROR, "%s", why.text);
    (void)printf("killed %s (pid %d)\n", name, (int)pid);
    return EXIT_GOOD;
}

/* Kills all servers so that none sees another die. The first pass sends SIGSTOP, not SIGKILL: the
 * second could not find a dying process, and so would not wait until its locks are released. */
static int kill_all(const struct dev_cluster *c)
{
    int code = EXIT_GOOD;
    for (int pass = 0; pass < 2; pass++) {
        for (unsigned i = 0; i < c->meta_count + c->chunk_count; i++) {
            struct dev_daemon d = i < c->meta_count
                                      ? dev_daemon_at(c, DEV_META, i)
                                      : dev_daemon_at(c, DEV_CHUNK, i - c->meta_count);
            pid_t pid = dev_daemon_pid(c, d);
            if (pass == 0 && pid > 0)
                (void)kill(pid, SIGSTOP);
            if (pass == 1 && kill_one(c, d) != EXIT_GOOD)
                code = EXIT_ERROR;
        }
    }
    if (code == EXIT_GOOD)
        (void)printf("killed all %u servers\n", c->meta_count + c->chunk_count);
    return code;
}

static int run_dev_kill(const struct arguments *a)
{
    struct dev_cluster c = {0};
    int code = dev_cluster_of(a, &c);
    for (unsigned i = 0; code == EXIT_GOOD && i < a->word_count; i++) {
        struct dev_daemon d = {DEV_META, 0};
        struct err_text why = {""};
        if (strcmp(a->words[i], "all") == 0) {
            code = kill_all(&c);
            continue;
        }
        if (strcmp(a->words[i], "leader") == 0) {
            struct cluster_state state = {0};
            if (!wait_for(&c, 0, LEADER_LIMIT_MS, &state))
                return complain_text(EXIT_NO_LEADER, "the cluster currently has no leader");
            d.number = state.leader;
        } else if (dev_daemon_parse(&c, a->words[i], &d, &why) != 0) {
            return complain_text(EXIT_NOT_FOUND, "%s, leader, all", why.text);
        }
        code = kill_one(&c, d);
    }
    return code;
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
    struct dev_cluster c = {0};
    int code = dev_cluster_of(a, &c);
    for (unsigned i = 0; code == EXIT_GOOD && i < a->word_count; i++) {
        struct dev_daemon d = {DEV_META, 0};
        struct err_text why = {""};
        if (strcmp(a->words[i], "all") == 0) {
            code = start_kind(&c, DEV_META, c.meta_count);
            if (code == EXIT_GOOD)
                code = start_kind(&c, DEV_CHUNK, c.chunk_count);
            continue;
        }
        int status = dev_daemon_parse(&c, a->words[i], &d, &why);
        if (status == 0)
            status = dev_daemon_start(&c, d, &why);
        if (status != 0)
            code = complain_text((enum exit_code)exit_of(status), "%s", why.text);
    }
    return code;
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

static void print_daemons(const struct dev_cluster *c, struct text_table *table, json_t *list)
{
    const unsigned counts[] = {c->meta_count, c->chunk_count, c->mount[0] ? 1 : 0, wants_web()};
    for (int kind = DEV_META; kind <= DEV_WEB; kind++) {
        for (unsigned i = 0; i < counts[kind]; i++) {
            struct dev_daemon d = dev_daemon_at(c, (enum dev_kind)kind, i);
            char name[DEV_NAME_MAX], pid[32], address[DEV_PATH_MAX];
            pid_t running = dev_daemon_pid(c, d);
            dev_daemon_name(d, name);
            dev_daemon_address(c, d, address, sizeof address);
            (void)snprintf(pid, sizeof pid, "%d", (int)running);
            text_table_row(table, (const char *const[]){name, running ? pid : "down", address});
            (void)json_array_append_new(list,
                                        json_pack("{s:s s:o s:o}", "name", name, "pid",
                                                  running ? json_integer(running) : json_null(),
                                                  "address", json_of_text(address)));
        }
    }
}

static int run_dev_status(const struct arguments *a)
{
    struct dev_cluster c = {0};
    struct text_table table;
    json_t *list = json_array();
    bool json = a->is_json;
    int code = dev_cluster_of(a, &c);
    text_table_init(&table, 3);
    text_table_row(&table, (const char *const[]){"NAME", "PID", "ADDRESS"});
    if (code == EXIT_GOOD)
        print_daemons(&c, &table, list);
    if (code == EXIT_GOOD && !json)
        text_table_print(&table);
    if (code == EXIT_GOOD && json)
        json_print(json_incref(list));
    json_decref(list);
    text_table_release(&table);
    return code;
}

const struct command command_dev_status = {
    .name = "status",
    .run = run_dev_status,
    .usage = "--dir DIRECTORY [-o json]",
    .summary = "list the processes of the cluster",
    .examples = "cairn dev status --dir ~/cairn-dev",
    .options = {DIRECTORY_OPTION, OPTION_OUTPUT},
};
