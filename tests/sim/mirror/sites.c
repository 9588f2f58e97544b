/* The two sites of sim-mirror (sites.h). */
#include "config.h"
#include "tests/sim/mirror/sites.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/world/files.h"
#include "tests/world/net.h"

#define KILLED (PROCESS_SIGNALED + SIGKILL)
#define GIB    ((uint64_t)1 << 30)
enum { WORDS_MAX = 24, PLAYERS = 2 };

struct cluster sites[2] = {{.name = "a", .cluster = "/etc/site-a"},
                           {.name = "b", .cluster = "/etc/site-b"}};
char said[TEXT_MAX];

static struct {
    bool is_on;
    unsigned players;
    struct process *command; /* the last one on an admin's host, while it runs */
} storm;

enum endless probe_endless(void)
{
    return sites[process_host(process_self())->name[0] - 'a'].endless;
}

bool probe_forges(void)
{
    return sites[process_host(process_self())->name[0] - 'a'].forges;
}

/* ---- commands ---- */

static int run_line(struct host *h, uint64_t limit_us, const char *line)
{
    const char *argv[WORDS_MAX + 1] = {NULL};
    char *words = xstrdup(line), *rest = words;
    for (unsigned count = 0; rest && count < WORDS_MAX; count++)
        argv[count] = strsep(&rest, " ");
    world_note("%s$ %.100s", h->name, line);
    struct process *p = process_start(h, &(struct process_options){.argv = argv});
    free(words);
    storm.command = h->name[1] == '0' ? p : storm.command;
    if (process_wait(p, limit_us) == PROCESS_RUNS)
        process_signal(p, SIGKILL);
    storm.command = storm.command == p ? NULL : storm.command;
    int status = process_status(p);
    const char *text = process_output(p);
    (void)snprintf(said, sizeof said, "%s",
                   text + (strlen(text) < TEXT_MAX ? 0 : strlen(text) - TEXT_MAX + 1));
    world_note("%s$ %.100s -> %d", h->name, line, status);
    if (status == PROCESS_LEAKED || (status >= PROCESS_SIGNALED && status != KILLED))
        world_fail("%s has ended with status %d: %s", line, status, said);
    process_destroy(p);
    return status;
}

#define FORMAT(line, format)                               \
    char line[TEXT_MAX];                                   \
    va_list args;                                          \
    va_start(args, format);                                \
    (void)vsnprintf(line, sizeof line - 64, format, args); \
    va_end(args)

int run_on(struct host *h, uint64_t limit_us, const char *format, ...)
{
    FORMAT(line, format);
    return run_line(h, limit_us, line);
}

int cairn_at(struct cluster *site, uint64_t limit_us, const char *format, ...)
{
    FORMAT(words, format);
    while (!site->admin.host->is_on)
        world_sleep_us(SECOND);
    return run_on(site->admin.host, limit_us, "cairn %s --cluster %s", words, site->cluster);
}

void insist_at(struct cluster *site, const char *format, ...)
{
    FORMAT(words, format);
    for (unsigned tries = 0; cairn_at(site, HOUR, "%s", words) != 0; tries++) {
        if (tries == (storm.is_on ? 200 : 30))
            world_fail("at %s, %.60s keeps failing: %s", site->name, words, said);
        world_sleep_us(3 * SECOND);
    }
}

/* ---- daemons ---- */

static void settle(void *arg);

static void on_end(void *arg, int status)
{
    struct unit *u = arg;
    if (status == PROCESS_LEAKED ||
        (status >= PROCESS_SIGNALED && status != KILLED && status != PROCESS_SIGNALED + SIGTERM))
        world_fail("a daemon of %s has ended with status %d", u->node->host->name, status);
    u->restart = (struct world_timer){
        .fn = settle, .arg = u, .place = u->restart.place, .due_us = u->restart.due_us};
    world_timer_start(&u->restart, world_now_us() + world_between(1, 5 * SECOND));
}

static void settle(void *arg)
{
    static const char *const argvs[2][4] = {
        {"chunkserver", "--config", "/etc/cairn/chunkserver.conf"},
        {"metaserver", "--config", "/etc/cairn/metaserver.conf"}};
    struct unit *u = arg;
    if (u->is_wanted && u->node->host->is_on &&
        (!u->process || process_status(u->process) != PROCESS_RUNS)) {
        process_destroy(u->process);
        u->process = process_start(
            u->node->host,
            &(struct process_options){.argv = argvs[u->is_metaserver], .on_end = on_end, .arg = u});
    }
    if (u->process)
        process_signal(u->process, u->pauses > 0 ? SIGSTOP : SIGCONT);
}

static int on_disk_call(void *arg, const struct disk_call *call)
{
    const struct server *node = arg;
    if (node->slow_us > 0 && call->kind != DISK_OPEN)
        world_sleep_us(world_below(node->slow_us));
    bool changes = call->kind != DISK_OPEN && call->kind != DISK_READ;
    return changes && world_below(100) < node->error_percent ? EIO : 0;
}

/* ---- a site ---- */

__attribute__((format(printf, 3, 4))) static void write_file(struct host *h, const char *path,
                                                             const char *format, ...)
{
    FORMAT(text, format);
    files_write(h, path, slice_str(text));
}

static struct host *make_host(const struct cluster *site, unsigned number)
{
    char name[HOST_TEXT_SIZE];
    (void)snprintf(name, sizeof name, "%s%u", site->name, number);
    return host_create(name, 16 * GIB);
}

static void write_cluster(struct host *h, const char *dir, const struct cluster *site)
{
    char path[TEXT_MAX], list[TEXT_MAX] = "";
    for (const struct server *n = site->nodes; n < site->nodes + site->node_count; n++)
        if (n->services[1].is_wanted)
            (void)snprintf(list + strlen(list), 64, "%s:7001\n", n->host->address);
    (void)snprintf(path, sizeof path, "%s/metaservers", dir);
    write_file(h, path, "%s", list);
    (void)snprintf(path, sizeof path, "%s/key", dir);
    write_file(h, path,
               "cairn1-server-%s123456789abcdef0123456789abcdef-%"
               "s123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\n",
               site->name, site->name);
}

void site_steal_key(struct cluster *site, const char *text)
{
    char key[TEXT_MAX];
    const char *first = strstr(text, "/cairn1-") + 1;
    (void)snprintf(key, sizeof key, "%.*s", (int)strcspn(first, "\n"), first);
    while (!site->admin.host->is_on)
        world_sleep_us(SECOND);
    write_cluster(site->admin.host, STOLEN_DIR, site);
    write_file(site->admin.host, STOLEN_DIR "/key", "%s\n", key);
}

void service_start(struct cluster *site)
{
    const char *argv[] = {"cairn", "mirror", "run", "--cluster", site->cluster, NULL};
    while (!site->admin.host->is_on)
        world_sleep_us(SECOND);
    site->service = process_start(site->admin.host, &(struct process_options){.argv = argv});
}

void service_stop(struct cluster *site)
{
    process_signal(site->service, SIGTERM);
    int status = process_wait(site->service, 10 * MINUTE);
    if (status != 0 && status != KILLED && status != PROCESS_SIGNALED + SIGTERM)
        world_fail("the service has ended with status %d: %s", status,
                   process_output(site->service));
    process_destroy(site->service);
    site->service = NULL;
}

static void configure(struct cluster *site, struct server *n, const char *peers)
{
    unsigned id = (unsigned)(n - site->nodes) + 1;
    write_cluster(n->host, "/etc/cairn", site);
    files_make_directory(n->host, "/var/lib/cairn");
    write_file(n->host, "/etc/cairn/chunkserver.conf",
               "[node]\nname = %s\nhost = %s\n[net]\nlisten = %s:7101\nmetaservers = "
               "/etc/cairn/metaservers\n"
               "[targets]\n1 = /mnt/d1/cairn\n",
               n->host->name, n->host->name, n->host->address);
    write_file(
        n->host, "/etc/cairn/metaserver.conf",
        "[node]\nid = %u\ndata = /var/lib/cairn/m\njoin = no\n[net]\nlisten = %s:7001\npeers = %s\n"
        "[cluster]\nreplicas = %u\nshards = 8\ninitial_targets = %u\ndown_out = 40s\n"
        "[store]\ncheckpoint_every = 120s\ndatabase_max = 256MiB\n",
        id, n->host->address, peers, site->node_count > 1 ? 2 : 1, site->node_count);
}

void site_found(struct cluster *site, unsigned node_count, uint64_t disk_bytes)
{
    char peers[TEXT_MAX] = "";
    site->node_count = node_count;
    site->admin.host = make_host(site, 0);
    site->user = make_host(site, 9);
    for (unsigned i = 0; i < node_count; i++) {
        struct server *n = &site->nodes[i];
        *n = (struct server){.host = make_host(site, i + 1), .disk = disk_create(disk_bytes)};
        n->services[0] = (struct unit){.node = n, .is_wanted = true};
        n->services[1] =
            (struct unit){.node = n, .is_metaserver = true, .is_wanted = i == 0 || node_count == 3};
        n->disk->fault = on_disk_call;
        n->disk->fault_arg = n;
        n->disk->clones = world_one_in(2);
        n->disk->flush_us = world_between(200, 4 * MS);
        host_mount(n->host, "/mnt/d1", n->disk);
        if (n->services[1].is_wanted)
            (void)snprintf(peers + strlen(peers), 64, "%s%u=%s:7001", i ? "," : "", i + 1,
                           n->host->address);
    }
    for (struct server *n = site->nodes; n < site->nodes + node_count; n++) {
        configure(site, n, peers);
        settle(&n->services[0]);
        settle(&n->services[1]);
    }
    write_cluster(site->admin.host, site->cluster, site);
    for (unsigned i = 0; i < 2 && sites[1].user; i++) /* the driver reads both */
        for (unsigned other = 0; other < 2; other++)
            write_cluster(sites[i].user, sites[other].cluster, &sites[other]);
    insist_at(site, "%s", site == sites ? "mkdir -p cairn:/in cairn:/out" : "ls cairn:/");
}

/* ---- faults ---- */

static void hold(void)
{
    uint64_t lot = world_below(100);
    world_sleep_us(world_below(lot < 35 ? 2 * SECOND : lot < 88 ? 15 * SECOND : 80 * SECOND));
}

static struct server *any_node(struct cluster *site)
{
    return &site->nodes[world_below(site->node_count)];
}

static void set_power(struct server *n, bool is_on)
{
    n->outages += is_on ? -1u : 1;
    if (!is_on && n->host->is_on)
        host_power_off(n->host);
    if (!is_on || n->outages > 0)
        return;
    host_power_on(n->host);
    for (unsigned i = 0; i < 2 && n->disk; i++)
        settle(&n->services[i]);
}

static void signal_daemon(struct cluster *site)
{
    struct unit *u = &any_node(site)->services[world_below(2)];
    if (u->process)
        process_signal(u->process, world_one_in(3) ? SIGTERM : SIGKILL);
}

static void pause_daemon(struct cluster *site)
{
    struct unit *u = &any_node(site)->services[world_below(2)];
    u->pauses++;
    settle(u);
    hold();
    u->pauses--;
    settle(u);
}

static void signal_command(struct cluster *site)
{
    struct process *p = storm.command;
    bool kills = world_one_in(2);
    (void)site;
    if (!p)
        return;
    process_signal(p, kills ? SIGKILL : SIGSTOP);
    hold();
    if (storm.command)
        process_signal(storm.command, SIGCONT);
}

static void cut_power(struct cluster *site)
{
    struct server *n = world_one_in(4) ? &site->admin : any_node(site);
    set_power(n, false);
    hold();
    set_power(n, true);
}

void site_set_power(struct cluster *site, bool is_on)
{
    set_power(&site->admin, is_on);
    for (unsigned i = 0; i < site->node_count; i++)
        set_power(&site->nodes[i], is_on);
}

static void cut_power_of_site(struct cluster *site)
{
    for (unsigned is_on = 0; is_on < 2; is_on++) {
        site_set_power(site, is_on);
        hold();
    }
}

static void copy_disks(struct server *node, bool reverts)
{
    static const char *const paths[][2] = {{"/var/lib/cairn/m", "/tmp/m"},
                                           {"/mnt/d1/cairn", "/tmp/c"}};
    set_power(node, false);
    for (unsigned i = 0; i < 2; i++) {
        files_remove(node->host, paths[i][!reverts]);
        files_copy(node->host, paths[i][reverts], node->host, paths[i][!reverts]);
    }
    set_power(node, true);
}

void node_save(struct server *node)
{
    copy_disks(node, false);
}

void node_revert(struct server *node)
{
    copy_disks(node, true);
}

void link_set(bool is_cut)
{
    for (unsigned i = 0; host_at(i); i++)
        for (unsigned other = 0; host_at(other); other++)
            if (host_at(i)->name[0] != host_at(other)->name[0])
                (is_cut ? net_cut : net_repair)(host_at(i), host_at(other));
}

static void cut_link(struct cluster *site)
{
    (void)site;
    link_set(true);
    hold();
    link_set(false);
}

/* In one direction, within a site or between them. */
static void cut_path(struct cluster *site)
{
    struct host *one = any_node(site)->host;
    struct host *other = world_one_in(2) ? sites[world_below(2)].admin.host : any_node(site)->host;
    bool is_out = world_one_in(2);
    net_cut(is_out ? one : other, is_out ? other : one);
    hold();
    net_repair(is_out ? one : other, is_out ? other : one);
}

static void bad_network(struct cluster *site)
{
    struct host *h = world_one_in(2) ? site->admin.host : any_node(site)->host;
    h->loss_percent = (unsigned)world_below(20);
    h->delay_us = world_below(300 * MS);
    hold();
    h->loss_percent = 0;
    h->delay_us = 0;
}

static void bad_disk(struct cluster *site)
{
    struct server *n = any_node(site);
    bool fails = world_one_in(2);
    n->error_percent = fails ? 5 : 0;
    n->slow_us = fails ? 0 : 200 * MS;
    hold();
    n->error_percent = 0;
    n->slow_us = 0;
    if (fails && n->services[0].process) /* a failed disk serves again after a restart */
        process_signal(n->services[0].process, SIGKILL);
}

static void full_disk(struct cluster *site)
{
    struct disk *disk = any_node(site)->disk;
    disk->foreign_bytes += disk_free_bytes(disk);
    hold();
    disk->foreign_bytes = 0;
}

static void jump_clock(struct cluster *site)
{
    struct host *h = world_one_in(2) ? site->admin.host : any_node(site)->host;
    int64_t jump_us = (int64_t)world_below(20 * MINUTE) - (int64_t)(10 * MINUTE);
    h->wall_offset_us += jump_us;
    hold();
    h->wall_offset_us -= jump_us;
}

struct rotting {
    struct host *host;
    int64_t bytes;
    bool empties;
};

static void rot_file(void *arg, const char *path)
{
    const struct rotting *r = arg;
    int64_t size = files_size(r->host, path);
    if (size < r->bytes || size >= r->bytes + r->bytes / 8)
        return;
    if (r->empties)
        files_overwrite(r->host, path, 0, slice_of((char[4096]){0}, 4096));
    else
        (void)files_flip(r->host, path, (uint64_t)size / 2, 1);
}

void node_rot(struct server *node, int64_t bytes)
{
    files_walk(node->host, "/mnt/d1/cairn", rot_file, &(struct rotting){node->host, bytes, false});
}

void node_ruin(struct server *node, int64_t bytes)
{
    files_walk(node->host, "/mnt/d1/cairn", rot_file, &(struct rotting){node->host, bytes, true});
}

static void run_player(void *arg)
{
    static void (*const faults[])(struct cluster *) = {
        signal_daemon, signal_daemon,     pause_daemon, signal_command, signal_command,
        cut_power,     cut_power_of_site, cut_link,     cut_link,       cut_path,
        bad_network,   bad_disk,          full_disk,    jump_clock};
    uint64_t gap_us = world_between(20, 120) * SECOND;
    (void)arg;
    while (world_sleep_us(world_below(gap_us)), storm.is_on) {
        uint64_t which = world_below(sizeof faults / sizeof *faults), site = world_below(2);
        world_note("FAULT %u at %s", (unsigned)which, sites[site].name);
        faults[which](&sites[site]);
    }
    storm.players--;
}

void faults_begin(void)
{
    for (storm.is_on = true; storm.players < PLAYERS; storm.players++)
        world_spawn(run_player, NULL);
}

void faults_end(void)
{
    for (storm.is_on = false; storm.players > 0;)
        world_sleep_us(SECOND);
}
