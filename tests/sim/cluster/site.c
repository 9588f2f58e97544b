/* The shape of the site, and its configurations. */
#include "config.h"
#include "tests/sim/cluster/site.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/links.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/probe.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define SYSTEM_BYTES (16 * GIB)
#define KEY                                           \
    "cairn1-server-0123456789abcdef0123456789abcdef-" \
    "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\n"
enum { CONFIG_SIZE = 1024, RESERVE_PER_CENT = 5 };

struct site site;

/* What the seed has drawn for the configurations. */
static struct {
    unsigned shards, initial_targets, down_out_s, checkpoint_s;
} drawn;

/* ---- choosing ---- */

struct machine *any_server(void)
{
    return site.servers[world_below(site.server_count)];
}

struct machine *any_client(void)
{
    return site.clients[world_below(site.client_count)];
}

unsigned metaserver_count(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < site.server_count; i++)
        count += site.servers[i]->meta_id != 0;
    return count;
}

/* Any server, while the last metaserver is being replaced. */
struct machine *any_metaserver(void)
{
    struct machine *server = any_server();
    return server->meta_id != 0 || metaserver_count() == 0 ? server : any_metaserver();
}

unsigned drive_count(const struct machine *server)
{
    unsigned count = 0;
    for (unsigned i = 0; i < DRIVES_MAX; i++)
        count += server->drives[i].disk != NULL;
    return count;
}

static unsigned class_count(const struct machine *server, unsigned disk_class)
{
    unsigned count = 0;
    for (const struct drive *d = server->drives; d < server->drives + DRIVES_MAX; d++)
        count += d->disk && d->disk_class == disk_class;
    return count;
}

bool drive_is_last(const struct drive *drive)
{
    return class_count(drive->machine, drive->disk_class) < 2;
}

/* The system disk, while the only other is being replaced. */
struct drive *any_drive(struct machine *server)
{
    struct drive *drive = &server->drives[world_below(DRIVES_MAX)];
    return drive->disk ? drive : drive_count(server) > 0 ? any_drive(server) : &server->system;
}

/* ---- configurations ---- */

__attribute__((format(printf, 2, 3))) static void add(char text[CONFIG_SIZE], const char *format,
                                                      ...)
{
    size_t size = strlen(text);
    va_list args;
    va_start(args, format);
    CHECK(size + (size_t)vsnprintf(text + size, CONFIG_SIZE - size, format, args) < CONFIG_SIZE);
    va_end(args);
}

/* A disk comes into the daemon's own file when it has its target. */
static void write_chunkserver(struct machine *server, const char *path, const struct drive *new)
{
    char text[CONFIG_SIZE] = "";
    add(text, "[node]\nname = %s\nhost = ", server->host->name);
    if (site.zone_count > 1)
        add(text, "z%u/", server->zone);
    if (site.rack_count > 1)
        add(text, "r%u/", server->rack);
    add(text,
        "%s\n[net]\nlisten = %s:7101\nmetaservers = /etc/cairn/metaservers\n"
        "[store]\ninventory_every = 1m\n[targets]\n",
        server->host->name, server->host->address);
    for (const struct drive *d = server->drives; d < server->drives + DRIVES_MAX; d++)
        if (d->disk && (d->is_listed || d == new))
            add(text, "%u = /mnt/d%u/cairn\n", d->number, d->number);
    files_write(server->host, path, slice_str(text));
}

static void write_metaserver(struct machine *server, const char *peers)
{
    char text[CONFIG_SIZE] = "";
    /* At one site in four. It has disks all the same: the option only keeps it from leading.
     * A drill with zones chooses its leader. */
    bool yields = server->meta_id == 1 && drawn.checkpoint_s % 4 == 0 && site.shape.zones == 0;
    add(text, "[node]\nmetadata_only = %s\n", yields ? "yes" : "no");
    add(text,
        "id = %u\ndata = /var/lib/cairn/m%u\njoin = %s\n[net]\nlisten = %s:%u\npeers = %s\n"
        "[cluster]\nshards = %u\ninitial_targets = %u\ndown_out = %us\n",
        server->meta_id, server->meta_id, server->founds ? "no" : "yes", server->host->address,
        META_PORT, peers, drawn.shards, drawn.initial_targets, drawn.down_out_s);
    if (site.shape.servers == 0 || site.shape.replicas != 0)
        add(text, "replicas = %u\n", site.replicas);
    add(text, "[store]\ncheckpoint_every = %us\ndatabase_max = %uMiB\n", drawn.checkpoint_s,
        site.shape.database_mib ? site.shape.database_mib : 1024);
    files_write(server->host, METASERVER_CONF, slice_str(text));
}

void site_write_metaservers(void)
{
    char peers[CONFIG_SIZE] = "", list[CONFIG_SIZE] = "";
    for (unsigned i = 0; i < site.server_count; i++) {
        const struct machine *m = site.servers[i];
        if (m->meta_id == 0)
            continue;
        add(peers, "%s%u=%s:%u", peers[0] ? "," : "", m->meta_id, m->host->address, META_PORT);
        add(list, "%s:%u\n", m->host->address, META_PORT);
    }
    for (unsigned i = 0; i < site.server_count; i++)
        if (site.servers[i]->meta_id != 0)
            write_metaserver(site.servers[i], peers);
    for (unsigned i = 0; host_at(i); i++)
        files_write(host_at(i), "/etc/cairn/metaservers", slice_str(list));
}

/* At one site in seven. */
bool probe_encrypts(void)
{
    return drawn.checkpoint_s % 7 == 0;
}

/* A third of the sites each: almost all data, as in production, and as with one core. */
uint64_t probe_bulk_bytes(void)
{
    static const uint64_t sizes[] = {2 << 10, 128 << 10, UINT64_MAX};
    return sizes[drawn.checkpoint_s % 3];
}

unsigned probe_segment_bytes(void)
{
    return site.shape.segment_bytes;
}

void probe_mount_options(struct client_options *options)
{
    if (site.tune_mount)
        site.tune_mount(process_host(process_self()), options);
    mount_on_options(options);
}

/* ---- disks ---- */

static int on_disk_call(void *arg, const struct disk_call *call)
{
    struct drive *drive = arg;
    bool changes = call->kind != DISK_OPEN && call->kind != DISK_READ;
    const struct trouble *trouble = &drive->trouble;
    if (site.on_disk_call && changes)
        site.on_disk_call(drive, call);
    while (trouble->hangs && changes)
        world_sleep_us(100 * MS);
    if (trouble->slow_us > 0 && call->kind != DISK_OPEN)
        world_sleep_us(world_below(trouble->slow_us));
    int error = trouble->next_error;
    drive->trouble.next_error = 0;
    if (error != 0)
        return error;
    if (drive->is_dead || drive->disk != call->disk)
        return EIO;
    return changes && world_below(100) < trouble->error_percent ? EIO : 0;
}

static void attach(struct drive *drive, struct machine *m, struct disk *disk, unsigned number)
{
    *drive = (struct drive){.machine = m, .disk = disk, .number = number};
    disk->fault = on_disk_call;
    disk->fault_arg = drive;
    disk->flush_us = world_one_in(4) ? 20 * MS : world_between(200, 4 * MS);
}

static uint8_t next_class(const struct machine *server)
{
    if (site.shape.drives != 0)
        return drive_count(server) + 1 == site.shape.drives ? site.second_class : CLASS_DEFAULT;
    if (site.second_class == CLASS_DEFAULT || class_count(server, CLASS_DEFAULT) == 0)
        return CLASS_DEFAULT;
    return class_count(server, site.second_class) == 0 || world_one_in(3) ? site.second_class
                                                                          : CLASS_DEFAULT;
}

static struct drive *mount_drive(struct machine *server, uint8_t disk_class)
{
    char path[TEXT_SIZE];
    struct drive *drive = server->drives;
    /* Less than 2 GiB ends write-behind. */
    struct disk *disk = disk_create(site.has_small_disks     ? world_between(24, 96) * MIB
                                    : site.shape.drives != 0 ? 4 * GIB
                                                             : world_between(2, 8) * GIB);
    while (drive->disk)
        CHECK(++drive < server->drives + DRIVES_MAX);
    attach(drive, server, disk, ++server->last_drive_number);
    drive->disk_class = disk_class;
    disk->clones = disk->number % 3 != 0;
    if (site.is_nearly_full)
        disk->foreign_bytes =
            disk->bytes / 100 * (100 - RESERVE_PER_CENT) - world_between(6, 60) * MIB;
    if (site.has_small_disks && world_one_in(4))
        disk->foreign_bytes = world_below(disk->bytes / 4);
    (void)snprintf(path, sizeof path, "/mnt/d%u", drive->number);
    host_mount(server->host, path, disk);
    return drive;
}

/* A chunkserver makes targets by itself only if it has none. After a failure the operator wipes
 * the directory. */
static void make_target(struct machine *server, struct drive *drive)
{
    write_chunkserver(server, "/tmp/new.conf", drive);
    char path[TEXT_SIZE];
    (void)snprintf(path, sizeof path, "/mnt/d%u/cairn", drive->number);
    for (uint64_t begun_us = world_now_us();; be_patient(begun_us, "a new disk gets no target")) {
        if (!server->host->is_on)
            continue;
        int status =
            run_on(server->host, MINUTE, "chunkserver --config /tmp/new.conf --init %u --class %s",
                   drive->number, disk_class_name(drive->disk_class))
                .status;
        if (status == 0)
            break;
        files_remove(server->host, path);
    }
    drive->is_listed = true;
    write_chunkserver(server, CHUNKSERVER_CONF, NULL);
}

static void reload(struct machine *server)
{
    struct daemon *d = &server->daemons[CHUNKSERVER];
    world_sleep_us(SECOND); /* a process that has only just started would die of SIGHUP */
    if (daemon_runs(d) && strstr(process_output(d->process), " start "))
        process_signal(d->process, SIGHUP);
    else if (daemon_runs(d))
        process_signal(d->process, SIGKILL);
}

struct drive *site_add_drive(struct machine *server)
{
    return site_add_drive_of(server, next_class(server));
}

struct drive *site_add_drive_of(struct machine *server, uint8_t disk_class)
{
    struct drive *drive = mount_drive(server, disk_class);
    make_target(server, drive);
    reload(server);
    return drive;
}

void site_drop_drive(struct drive *drive)
{
    struct machine *server = drive->machine;
    server->disk_trouble_us = world_now_us() + 10 * MINUTE;
    site.has_lost_disks = true;
    host_unmount(server->host, drive->disk);
    drive->disk = NULL;
    write_chunkserver(server, CHUNKSERVER_CONF, NULL);
    reload(server);
}

void site_make_room(void)
{
    for (unsigned i = 0; i < site.server_count; i++)
        for (struct drive *d = site.servers[i]->drives; d < site.servers[i]->drives + DRIVES_MAX;
             d++)
            if (d->disk)
                d->disk->foreign_bytes = 0;
    if (site.is_nearly_full)
        site.short_us = world_now_us();
    site.is_nearly_full = false;
}

/* ---- machines ---- */

static struct host *make_host(const char *name)
{
    struct host *h = host_create(name, SYSTEM_BYTES);
    h->wall_offset_us = site.admin ? site.admin->wall_offset_us + (int64_t)world_below(SECOND) : 0;
    h->link_mbit = links_draw_mbit(name[0] == 's');
    files_write(h, "/etc/cairn/key", slice_str(KEY));
    files_make_directory(h, "/var/lib/cairn");
    return h;
}

static struct machine *make_machine(char kind, unsigned number)
{
    char name[HOST_TEXT_SIZE];
    struct machine *m = xcalloc(1, sizeof *m);
    (void)snprintf(name, sizeof name, "%c%u", kind, number);
    m->host = make_host(name);
    for (enum program p = 0; p < PROGRAMS; p++)
        m->daemons[p] = (struct daemon){.machine = m, .program = p};
    return m;
}

/* `like` is a server whose classes it has, or NULL. */
static struct machine *make_server(unsigned count, const struct machine *like)
{
    static unsigned last_number;
    struct machine *server = make_machine('s', ++last_number);
    server->rack = like ? like->rack : (unsigned)world_below(site.rack_count);
    if (site.shape.zones != 0 && !like)
        server->rack = (last_number - 1) % site.shape.zones;
    server->zone = server->rack % site.zone_count;
    attach(&server->system, server, server->host->system, 0);
    for (unsigned i = 0; like && i < DRIVES_MAX; i++)
        if (like->drives[i].disk)
            (void)mount_drive(server, like->drives[i].disk_class);
    while (drive_count(server) < count || class_count(server, site.second_class) == 0)
        (void)mount_drive(server, next_class(server));
    return server;
}

unsigned site_servers_needed(void)
{
    unsigned needed = site.replicas_max > site.meta_count ? site.replicas_max : site.meta_count;
    return needed > 2 ? needed : 2;
}

bool site_may_add_server(unsigned leaving)
{
    return site.server_count - leaving < SERVERS_MAX && !host_at(HOSTS_MAX - 1);
}

static struct machine *install(struct machine *server)
{
    site.servers[site.server_count++] = server;
    site_write_metaservers();
    for (struct drive *d = server->drives; d < server->drives + drive_count(server); d++)
        make_target(server, d);
    daemon_start(&server->daemons[CHUNKSERVER]);
    return server;
}

struct machine *site_add_server(unsigned count)
{
    return install(make_server(count, NULL));
}

void site_replace_server(const struct machine *gone)
{
    (void)install(make_server(1, gone));
}

void site_drop_server(struct machine *server)
{
    unsigned i = 0;
    while (site.servers[i] != server)
        i++;
    site.servers[i] = site.servers[--site.server_count];
    site.has_lost_disks = true;
    machine_cut_power(server);
}

/* ---- the whole site ---- */

/* Small clusters more often than large ones: they have less to spare, and cost less. */
static unsigned draw_between(unsigned low, unsigned high)
{
    return (unsigned)world_between(low, world_between(low, high));
}

/* Any code for which a class has enough disks; 0 if there is none. Mostly it survives a server. */
static uint8_t draw_code(void)
{
    uint8_t disk_class = world_one_in(2) ? CLASS_DEFAULT : site.second_class;
    unsigned m = (unsigned)world_between(1, PARITY_MAX), places = 0;
    unsigned most = world_one_in(5) ? DRIVES_MAX : m;
    for (unsigned i = 0; i < site.server_count; i++) {
        unsigned count = class_count(site.servers[i], disk_class);
        places += count < most ? count : most;
    }
    if (places < DATA_PARTS_MIN + m)
        return 0;
    unsigned k_max = places - m < DATA_PARTS_MAX ? places - m : DATA_PARTS_MAX;
    return layout_of_code(disk_class, (unsigned)world_between(DATA_PARTS_MIN, k_max), m);
}

static void draw_codes(void)
{
    bool cools = rows_draw_is_on("cool", 2) && !site.has_small_disks;
    for (unsigned tries = 0; cools && tries < 4 && site.codes[0] == 0; tries++)
        site.codes[0] = draw_code();
    site.codes[1] = site.codes[0] != 0 && !world_one_in(3) ? draw_code() : 0;
}

/* Returns the number of servers. */
static unsigned take_shape(void)
{
    /* A shape without replicas leaves their number to the cluster, which begins with two. */
    site.replicas = site.replicas_max = site.shape.replicas != 0 ? site.shape.replicas : 2;
    site.second_class = site.shape.second_class;
    site.meta_count = site.shape.metaservers != 0 ? site.shape.metaservers : 1;
    site.is_nearly_full = false;
    site.short_us = 0;
    site.zone_count = site.rack_count = site.shape.zones != 0 ? site.shape.zones : 1;
    drawn.shards = site.shape.shards != 0 ? site.shape.shards : 8;
    drawn.down_out_s = 40;
    return site.shape.servers;
}

static void draw(bool is_small)
{
    static const unsigned replicas[] = {1, 2, 2, 2, 2, 3, 3}, down_outs_s[] = {15, 40, 120, 600};
    unsigned servers =
        is_small ? draw_between(2, 3) : draw_between(2, SERVERS_MAX - 1) + world_one_in(2);
    unsigned drives_max = is_small ? 2 : draw_between(1, DRIVES_MAX);
    site.replicas = replicas[world_below(sizeof replicas / sizeof replicas[0])];
    site.replicas = site.replicas_max = site.replicas < servers ? site.replicas : servers;
    site.meta_count = servers < 3 || world_one_in(6) ? 1 : servers < 5 || !world_one_in(4) ? 3 : 5;
    site.is_nearly_full = world_one_in(5) && !site.has_small_disks;
    site.short_us = site.is_nearly_full ? NEVER : 0;
    drawn.shards = site.has_small_disks ? 256 : 8u << world_below(4);
    drawn.down_out_s = down_outs_s[world_below(sizeof down_outs_s / sizeof down_outs_s[0])];
    drawn.checkpoint_s = (unsigned)world_between(10, 300);
    if (!is_small && !site.has_small_disks && world_one_in(2))
        site.second_class = (uint8_t)world_between(CLASS_DEFAULT + 1, CLASS_COUNT - 1);
    bool has_racks = !is_small && !site.has_small_disks && !site.shape.servers && world_one_in(2);
    site.rack_count = has_racks ? (unsigned)world_between(2, 4) : 1;
    site.zone_count = (unsigned)world_between(1, site.rack_count < 3 ? site.rack_count : 3);
    if (site.shape.servers != 0)
        servers = take_shape();
    site.admin = make_host("adm");
    for (unsigned i = 0; i < servers; i++) {
        struct machine *server = make_server(
            site.shape.drives ? site.shape.drives : (unsigned)world_between(1, drives_max), NULL);
        site.servers[site.server_count++] = server;
        drawn.initial_targets += drive_count(server);
        for (struct drive *d = server->drives; d < server->drives + DRIVES_MAX; d++)
            d->is_listed =
                site.second_class == CLASS_DEFAULT; /* the first start makes their targets */
        write_chunkserver(server, CHUNKSERVER_CONF, NULL);
        server->founds = i < site.meta_count;
        server->meta_id = server->founds ? ++site.last_meta_id : 0;
    }
    draw_codes();
    for (uint64_t count = site.shape.clients != 0 ? site.shape.clients
                                                  : world_between(2, CLIENTS_MAX);
         site.client_count < count; site.client_count++)
        site.clients[site.client_count] = make_machine('u', site.client_count + 1);
}

void site_found(bool is_small)
{
    draw(is_small);
    world_note(
        "%u servers, %u disks%s, %u metaservers, %u replicas, %u shards, down_out %u s, class %s",
        site.server_count, drawn.initial_targets, site.is_nearly_full ? " nearly full" : "",
        site.meta_count, site.replicas, drawn.shards, drawn.down_out_s,
        disk_class_name(site.second_class));
    for (unsigned i = 0; i < 2 && site.codes[i]; i++)
        world_note("cools to %s", layout_text(site.codes[i]).text);
    site_write_metaservers();
    for (unsigned i = 0; i < site.server_count; i++) {
        for (struct drive *d = site.servers[i]->drives; d < site.servers[i]->drives + DRIVES_MAX;
             d++)
            if (d->disk && !d->is_listed)
                make_target(site.servers[i], d);
        daemon_start(&site.servers[i]->daemons[CHUNKSERVER]);
        if (site.servers[i]->meta_id != 0)
            daemon_start(&site.servers[i]->daemons[METASERVER]);
    }
    for (uint64_t begun_us = world_now_us(); !watch.table.shards[site.replicas];)
        be_patient(begun_us, "the cluster does not form");
    for (unsigned i = 0; i < site.client_count; i++)
        daemon_start(&site.clients[i]->daemons[MOUNT]);
    blame_start();
}

void site_stop(void)
{
    for (unsigned i = 0; i < site.client_count; i++)
        daemon_stop(&site.clients[i]->daemons[MOUNT]);
    for (enum program p = CHUNKSERVER + 1; p-- > METASERVER;)
        for (unsigned i = 0; i < site.server_count; i++)
            daemon_stop(&site.servers[i]->daemons[p]);
}
