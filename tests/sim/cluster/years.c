/* Years of a small site (docs/internals/testing.md). A month is some work and one mishap, and then
 * a skip of all clocks, after which each hourly and daily timer fires. Each month ends with a tree
 * of the same shape. So once the oldest snapshot has expired, nothing may grow. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "metaserver/fs/db/rows.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/fs/trash/removal.h"
#include "tests/sim/cluster/batch.h"
#include "tests/sim/cluster/probe.h"
#include "tests/sim/cluster/story.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define MONTH_US (YEAR / 12)
#define IDLE_US  (30 * SECOND)
enum { MONTH_STEPS = 6 }; /* a new leader would take a step of a week for a jump */
enum { MONTHS_KEPT = 4, SMALL_FILES = 20, FILES = SMALL_FILES + 1, TABLES = 128 };

/* The highest figures of one year. */
struct figures {
    uint64_t rows[TABLES];
    uint64_t heap[PROGRAMS], descriptors[PROGRAMS];
    uint64_t disk_files, system_files, idle_entries;
};

static struct {
    struct probe_counters counters;
    struct figures second, present;
    bool wants_rows;
    unsigned removed_disks;
    struct sample files[MONTHS_KEPT][FILES], diary;
} years;

/* ---- an old start ---- */

const struct probe_counters *probe_first_counters(void)
{
    return years.counters.inode != 0 ? &years.counters : NULL;
}

/* The caches are so small that the first year fills them. */
unsigned probe_cached_chunks(void)
{
    return probe_first_counters() ? 64 : 0;
}

static void shrink_cache(const struct host *host, struct client_options *options)
{
    (void)host;
    options->cached_inodes = 200;
}

static uint64_t draw_below(uint64_t limit, uint64_t steps)
{
    return limit - world_between(1, steps);
}

/* Mounts drop their caches at the first two prefixes. The last is the first to be used again. */
static void start_old(void)
{
    static const uint64_t prefixes[] = {30720, 31744, 32704};
    const uint64_t word = UINT64_C(1) << 32, until_2038_us = 11 * YEAR;
    years.counters = (struct probe_counters){.inode = draw_below(word, 1000000),
                                             .session = draw_below(word, 100),
                                             .garbage = draw_below(word, 100),
                                             .trash_row = draw_below(word, 100),
                                             .prefix = draw_below(prefixes[world_below(3)], 20)};
    hosts_skip(world_one_in(2) ? draw_below(until_2038_us, 3 * YEAR) : 0);
}

/* ---- one month ---- */

static void replace_files(unsigned month)
{
    char path[NAME_SIZE];
    struct sample *files = years.files[month % MONTHS_KEPT];
    (void)snprintf(path, sizeof path, "d/m%u", month);
    insist(GOOD, "mkdir cairn:/%s", path);
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/m%u/f%u", month, i);
        free(files[i].data);
        files[i] =
            i == SMALL_FILES ? sample_put(path, MIB + 1000) : sample_create(path, 3000 + 500 * i);
    }
    (void)sample_create("scratch/f", 20000);
    must_call(CALL(unlink, .inode = inode_of("scratch"), .name = "f"));
    if (month > 0)
        insist(GOOD, "rm -r cairn:/d/m%u", month - 1);
}

/* The first server and the first client never restart, so that a leak in them shows. */
static struct machine *any_other_server(void)
{
    return site.servers[world_between(1, site.server_count - 1)];
}

static void replace_disk(void)
{
    char name[TEXT_SIZE];
    struct machine *server = any_other_server();
    struct drive *drive = any_drive(server);
    (void)snprintf(name, sizeof name, "%s.%u", server->host->name, drive->number);
    site_drop_drive(drive);
    years.removed_disks++;
    (void)site_add_drive(server);
    insist(GOOD, "disk drain %s --yes --wait", name);
    remove_drained("disk", name);
}

static void replace_server(void)
{
    struct machine *server = any_other_server();
    site_replace_server(server);
    insist(GOOD, "server drain %s --yes --wait", server->host->name);
    if (server->meta_id != 0) {
        add_metaservers(site.meta_count + 1);
        remove_metaserver(server);
    }
    site_drop_server(server);
    years.removed_disks += drive_count(server);
    remove_drained("server", server->host->name);
}

static void reboot(struct machine *m)
{
    machine_cut_power(m);
    world_sleep_us(world_below(10 * SECOND));
    machine_return_power(m);
}

static void have_a_mishap(unsigned month)
{
    struct host *h = any_server()->host;
    int64_t error_us = (int64_t)world_below(40 * YEAR) - (int64_t)(20 * YEAR);
    if (month % 12 == 7) {
        replace_server();
    } else if (month % 6 == 3) {
        replace_disk();
    } else if (world_one_in(3)) {
        times_set(h, error_us);
        world_sleep_us(5 * SECOND);
        EXPECT(sample_touch(&years.diary));
        times_set(h, -error_us);
    } else if (world_one_in(2)) {
        reboot(any_other_server());
    } else {
        daemon_stop(&site.clients[1]->daemons[MOUNT]);
        daemon_start(&site.clients[1]->daemons[MOUNT]);
        AWAIT(mount_is_up(site.clients[1]));
    }
}

static void let_a_month_pass(void)
{
    for (unsigned step = 0; step < MONTH_STEPS; step++) {
        for (unsigned i = 0; i < site.client_count; i++)
            site.clients[i]->silenced_us = world_now_us();
        times_skip(MONTH_US / MONTH_STEPS);
        world_sleep_us(12 * SECOND);
    }
    EXPECT(!health_says("CLOCK_"));
    insist(GOOD, "meta backup /var/lib/cairn/backups --keep 2");
    verdict_heals(false);
    site.is_calm = false;
}

/* The oldest snapshot must have the files of its month. */
static void judge_history(unsigned month)
{
    char path[TEXT_SIZE];
    if (month < 2 * MONTHS_KEPT)
        return;
    json_t *listed = ask("snapshot ls"), *all = json_object_get(listed, "snapshots");
    size_t count = json_array_size(all);
    if (count < MONTHS_KEPT || count > MONTHS_KEPT + 1)
        world_fail("month %u has %zu snapshots", month, count);
    const char *name = json_string_value(json_object_get(json_array_get(all, count - 3), "name"));
    for (unsigned i = 0; i < FILES; i += 5) {
        struct sample old = years.files[(month - 2) % MONTHS_KEPT][i];
        (void)snprintf(path, sizeof path, "d/.snap/%s/%s", name, old.path + strlen("d/"));
        old.inode = inode_of(path);
        sample_check(&old);
    }
    json_decref(listed);
    EXPECT(!strstr(run_on(site.admin, MINUTE, "cairn trash ls cairn:/").text, "/m"));
}

/* ---- growth ---- */

static void raise_to(uint64_t *highest, uint64_t value)
{
    if (value > *highest)
        *highest = value;
}

bool probe_wants_rows(void)
{
    bool wants = years.wants_rows;
    years.wants_rows = false;
    return wants;
}

void probe_rows(uint8_t table, uint64_t count)
{
    raise_to(&years.present.rows[table], count);
}

static void count_file(void *count, const char *path)
{
    (void)path;
    ++*(uint64_t *)count;
}

static void measure_daemon(const struct daemon *d)
{
    if (!daemon_runs(d))
        return;
    raise_to(&years.present.heap[d->program], process_heap_bytes(d->process));
    raise_to(&years.present.descriptors[d->program], process_descriptor_count(d->process));
}

static void measure(void)
{
    uint64_t index = watch.index, disk_files = 0, system_files = 0;
    world_sleep_us(IDLE_US);
    raise_to(&years.present.idle_entries, watch.index - index);
    years.wants_rows = true;
    AWAIT(!years.wants_rows);
    for (unsigned i = 0; i < site.server_count; i++) {
        files_walk(site.servers[i]->host, "/mnt", count_file, &disk_files);
        files_walk(site.servers[i]->host, "/var", count_file, &system_files);
        measure_daemon(metaserver(i));
        measure_daemon(chunkserver(i));
    }
    measure_daemon(&site.clients[0]->daemons[MOUNT]);
    raise_to(&years.present.disk_files, disk_files);
    raise_to(&years.present.system_files, system_files);
}

static void judge_figure(const char *what, unsigned number, uint64_t second, uint64_t now,
                         uint64_t slack)
{
    world_note("FIGURE %s %u: %" PRIu64 " -> %" PRIu64, what, number, second, now);
    if (now > second + second / 8 + slack)
        world_fail("%s %u: %" PRIu64 " in the second year, and %" PRIu64 " now", what, number,
                   second, now);
}

/* Two tables keep their last so many rows, which a small site needs years to make. And each removed
 * disk leaves a row. */
static uint64_t slack_of(unsigned table)
{
    if (table == TABLE_REMOVALS)
        return 2 * REMOVAL_RING_SLOTS;
    if (table == TABLE_JOBS)
        return JOBS_ENDED_KEPT;
    return table == TABLE_REMOVED ? years.removed_disks : 4;
}

static void judge_growth(void)
{
    const struct figures *a = &years.second, *b = &years.present;
    for (unsigned table = 0; table < TABLES; table++)
        if (b->rows[table] > 0)
            judge_figure("rows of table", table, a->rows[table], b->rows[table], slack_of(table));
    for (enum program p = 0; p < PROGRAMS; p++) {
        judge_figure("heap of program", p, a->heap[p], b->heap[p], 0);
        judge_figure("descriptors of program", p, a->descriptors[p], b->descriptors[p], 4);
    }
    judge_figure("files on data disks", 0, a->disk_files, b->disk_files, 10);
    judge_figure("files on system disks", 0, a->system_files, b->system_files, 4);
    judge_figure("log entries while idle", 0, a->idle_entries, b->idle_entries, 10);
}

void story_years(void *arg)
{
    const struct story *story = arg;
    site.shape =
        (struct shape){.servers = 4, .drives = 2, .replicas = 2, .metaservers = 3, .clients = 2};
    site.tune_mount = shrink_cache;
    start_old();
    site_found(false);
    AWAIT(mount_is_up(site.clients[0]) && mount_is_up(site.clients[1]));
    make_directory("d");
    make_directory("scratch");
    years.diary = sample_create("diary", 100);
    insist(GOOD, "config set pack_after 1d");
    insist(GOOD, "config set audit_size 64KiB --yes");
    insist(GOOD, "storage set cairn:/d --cold 2+1 --after 10d --force");
    insist(GOOD, "snapshot schedule cairn:/d --monthly %d", MONTHS_KEPT);
    for (unsigned month = 0; month < 12 * story->years; month++) {
        world_note("MONTH %u", month);
        replace_files(month);
        have_a_mishap(month);
        let_a_month_pass();
        EXPECT(sample_touch(&years.diary));
        judge_history(month);
        measure();
        if (month % 12 != 11)
            continue;
        EXPECT(parts_of(0).count > 0 && check_metadata());
        if (month / 12 == 1)
            years.second = years.present;
        if (month / 12 > 1)
            judge_growth();
        years.present = (struct figures){.disk_files = 0};
    }
    expect_sound();
    site_stop();
}
