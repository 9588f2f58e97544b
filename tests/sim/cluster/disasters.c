/* The loss of the metadata, and what docs/internals/backup.md promises of its return. A disaster
 * strikes when the other rows have ended and the workloads still run. It ends the era. */
#include "config.h"
#include "tests/sim/cluster/disasters.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "tests/sim/cluster/faults.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/rot.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/sim/cluster/writing.h"
#include "tests/world/files.h"

#define UNSTAMPED_US  (4 * SECOND) /* a head hears of the backup's index within its lease */
#define KEPT_TABLE_US (2 * SECOND) /* the table on a disk may be so old */
#define LIST_THEM     "-newerct @"
enum { SAMPLES = 8 }; /* bytes of each later write that are read */

/* The metadata that has come back. */
struct past {
    struct view view;
    uint64_t lost_us;
    /* The times that the first and the last try have printed; 0 = none. A file with a later ctime
     * is listed. */
    int64_t listed_after_ns, last_try_ns;
};

/* ---- the loss, and the return ---- */

/* The start after a blackout reads the headers of all chunks, and some may have rotted. */
static void lose_metaservers(const struct machine *survivor, bool is_blackout)
{
    if (is_blackout)
        (void)await_disk_call();
    if (is_blackout && world_one_in(2))
        rot_headers();
    for (unsigned i = 0; i < site.server_count; i++) {
        struct machine *server = site.servers[i];
        daemon_kill(&server->daemons[METASERVER]);
        if (is_blackout)
            machine_cut_power(server);
        if (server == survivor)
            continue;
        files_remove(server->host, "/var/lib/cairn");
        files_make_directory(server->host, "/var/lib/cairn");
        server->meta_id = 0;
    }
    site.has_gone_back = true;
    mount_on_disaster();
    for (unsigned i = 0; is_blackout && i < site.server_count; i++)
        machine_return_power(site.servers[i]);
}

void disaster_lose_metaservers(const struct machine *survivor)
{
    site.is_calm = false;
    lose_metaservers(survivor, false);
}

static void rot_checkpoint(void *host, const char *path)
{
    if (strstr(path, ".ckpt"))
        (void)files_flip(host, path, (uint64_t)files_size(host, path) - 1, 1);
}

void disaster_rot_checkpoints(const struct machine *server)
{
    files_walk(server->host, "/var/lib/cairn", rot_checkpoint, server->host);
}

/* The backup may know none of today's servers. */
static void list_targets(char *ret_text, size_t size)
{
    size_t at = 0;
    for (unsigned i = 0; i < site.server_count; i++)
        at += (size_t)snprintf(ret_text + at, size - at, "%s%s:%u", i > 0 ? "," : "",
                               site.servers[i]->host->address,
                               7100 + any_drive(site.servers[i])->number);
}

/* Restores the backup, or recovers if that is NULL. The operator first clears away what a restore
 * that has failed may have left. */
static struct outcome try_to_revive(struct machine *server, const struct backup *b,
                                    bool allows_silent, struct past *past)
{
    char targets[TEXT_SIZE], data[TEXT_SIZE];
    list_targets(targets, sizeof targets);
    (void)snprintf(data, sizeof data, "/var/lib/cairn/m%u", server->meta_id);
    if (b)
        files_remove(server->host, data);
    struct outcome o = run_on(server->host, 10 * MINUTE,
                              "metaserver --config /etc/cairn/metaserver.conf %s %s --restore-ask "
                              "%s --restore-allow-silent %s",
                              b ? "--restore" : "--force-new-cluster yes --yes-i-may-lose-data",
                              b ? b->path : "yes", targets, allows_silent ? "yes" : "no");
    char *line = strstr(o.text, LIST_THEM), *rest;
    if (line) {
        past->last_try_ns = strtoll(line + strlen(LIST_THEM), &rest, 10) * 1000000000;
        past->last_try_ns += strtoll(rest + 1, NULL, 10);
    }
    if (past->listed_after_ns == 0)
        past->listed_after_ns = past->last_try_ns;
    return o;
}

struct outcome disaster_try_revival(struct machine *server, const struct backup *b,
                                    bool allows_silent)
{
    if (server->meta_id == 0) {
        files_copy(site.admin, b->path, server->host, b->path);
        server->meta_id = ++site.last_meta_id;
    }
    site_write_metaservers();
    return try_to_revive(server, b, allows_silent, &(struct past){0});
}

/* Ends a try at one of its calls to the disk. */
static struct {
    struct machine *server;
    unsigned calls_left;
    bool cuts_power;
    struct world_timer timer;
} mishap;

static void strike(void *process)
{
    if (mishap.cuts_power)
        machine_cut_power(mishap.server);
    else
        process_signal(process, SIGKILL);
}

static void count_down(struct drive *drive, const struct disk_call *call)
{
    (void)call;
    if (drive != &mishap.server->system ||
        process_self() == drive->machine->daemons[CHUNKSERVER].process || --mishap.calls_left > 0)
        return;
    site.on_disk_call = NULL;
    mishap.timer = (struct world_timer){.fn = strike, .arg = process_self()};
    world_timer_start(&mishap.timer, world_now_us());
    world_sleep_us(MS);
}

/* Each try gets some calls further, until one ends by itself. A recovery works in place, so its
 * steps are smaller. Returns whether that has succeeded.
 */
static bool try_with_mishaps(struct machine *server, const struct backup *b, bool may_cut_power,
                             struct past *past)
{
    mishap.server = server;
    for (unsigned calls = 0;;) {
        mishap.calls_left = calls += (unsigned)world_between(1, b ? 200 : 20);
        mishap.cuts_power = may_cut_power && world_one_in(8);
        site.on_disk_call = count_down;
        int status = try_to_revive(server, b, false, past).status;
        site.on_disk_call = NULL;
        if (mishap.calls_left > 0)
            return status == 0;
        if (mishap.cuts_power) {
            machine_return_power(server);
            world_sleep_us(10 * SECOND);
        }
    }
}

static void revive(struct machine *server, const struct backup *b, bool may_cut_power,
                   struct past *past)
{
    past->lost_us = world_now_us();
    workloads_stop();
    server->founds = true;
    site_write_metaservers();
    bool is_back = !world_one_in(3) && try_with_mishaps(server, b, may_cut_power, past);
    for (uint64_t begun_us = world_now_us(); !is_back;) {
        bool allows_silent = site.has_lost_disks && world_now_us() - begun_us > MINUTE;
        if (allows_silent)
            excuse(EXCUSE_silent_disk, "the restore has waited for a minute");
        struct outcome o = try_to_revive(server, b, allows_silent, past);
        is_back = o.status == 0;
        if (strstr(o.text, "metadata is inconsistent"))
            world_fail("the metadata is refused: %s", strstr(o.text, "metadata is inconsistent"));
        if (!is_back)
            be_patient(begun_us, "the metadata cannot be brought back: %s", o.text);
    }
    daemon_start(&server->daemons[METASERVER]);
    add_metaservers(site.meta_count);
}

/* ---- the promise ---- */

/* When the last write after the backup began that was synced and stayed; 0 if there is none. */
static uint64_t last_lasting_write_us(const struct content *c, const struct view *v)
{
    uint64_t write_us = 0;
    for (const struct change *x = c->changes; x < c->changes + c->count; x++)
        if (x->kind == DID_TRUNCATE)
            write_us = 0;
        else if (x->kind == DID_WRITE && x->deed.begun_us > v->to_us && x->deed.synced_us != NEVER)
            write_us = x->deed.begun_us;
    return c->gone_us == NEVER ? write_us : 0;
}

/* True if a chunk that the backup names may be gone, or shorter than the backup says. */
static bool may_be_damaged(const struct content *c, const struct past *past)
{
    for (const struct change *x = c->changes; x < c->changes + c->count; x++)
        if (x->kind == DID_TRUNCATE && x->deed.committed_us >= past->view.from_us)
            return true;
    return c->gone_us != NEVER;
}

/* F7: a file with a new mtime has all bytes that were overwritten, and so has one age. */
static void check_overwrites(struct step *step, struct handle handle, const struct content *c,
                             const struct past *past, const char *name)
{
    struct view at_loss = {VIEW_BACKUP, past->lost_us - KEPT_TABLE_US, NEVER};
    char where[TEXT_SIZE];
    uint8_t byte;
    (void)snprintf(where, sizeof where, "the restored %s, which has a new mtime,", name);
    for (const struct change *x = c->changes; x < c->changes + c->count; x++)
        for (unsigned n = 0;
             x->kind == DID_WRITE && x->deed.begun_us > past->view.to_us && n < SAMPLES; n++) {
            struct call *read =
                CALL(read, .inode = c->inode, .handle = handle,
                     .offset = world_between(x->from, x->to - 1), .size = 1, .data = &byte);
            if (content_must_be_readable(c, &past->view, read->offset) && step_call(step, read))
                judge_bytes(c, &at_loss, read->offset, &byte, read->size, where);
        }
}

static void check_unreadable(const struct content *c, const struct past *past, const json_t *damage,
                             const char *name)
{
    bool is_listed = is_damaged(damage, c->inode), is_gone = may_be_damaged(c, past);
    if (is_listed && rot_has_ruined(c->inode))
        return;
    excuse(is_listed && is_gone ? EXCUSE_damaged_by_restore : NO_DOUBT,
           "the restored %s (inode %" PRIx64 ") cannot be read, and is %s as damaged", name,
           c->inode, is_listed ? "listed" : "not listed");
}

/* Returns NULL if the name leads to no file. */
static struct content *look_up(struct step *step, const struct shelf *shelf, const struct file *f,
                               const struct past *past, struct wire_attr *ret_attr)
{
    struct call *lookup = CALL(lookup, .inode = shelf->inode, .name = f->name);
    if (mount_call(step->client, lookup) != 0 && lookup->status != -ERR_NO_ENTRY)
        step_judge(step, lookup);
    *ret_attr = lookup->attr;
    struct content *c = judge_name(f, &past->view, lookup->attr.gid, f->name);
    if (c)
        c->inode = lookup->attr.inode;
    return c;
}

static void check_file(const struct shelf *shelf, const struct file *f, const struct past *past,
                       const json_t *damage)
{
    struct step step = step_begin();
    struct view since = {VIEW_BACKUP, past->view.from_us, NEVER};
    struct wire_attr attr;
    const struct content *c = look_up(&step, shelf, f, past, &attr);
    if (!c)
        return;
    struct call *open = CALL(open, .inode = c->inode, .flags = OPEN_READ);
    CHECK(step_call(&step, open));
    int status = read_content(&step, open->handle, c, &past->view, &since, f->name);
    if (status != 0)
        check_unreadable(c, past, damage, f->name);
    else if (attr.mtime_ns > past->listed_after_ns && attr.mtime_ns <= past->last_try_ns + 1 &&
             !may_be_damaged(c, past) && watch_moved_us(c->inode) < past->view.from_us)
        check_overwrites(&step, open->handle, c, past, f->name);
    step_release(&step, open->handle);
    uint64_t write_us = last_lasting_write_us(c, &past->view);
    bool is_listed = past->listed_after_ns != 0 && attr.ctime_ns > past->listed_after_ns;
    if (status == 0 && write_us != 0 && !is_listed)
        excuse(write_us < past->view.to_us + UNSTAMPED_US ? EXCUSE_unlisted_by_restore : NO_DOUBT,
               "the restored %s (inode %" PRIx64 ") was written later, and is not listed", f->name,
               c->inode);
    count(EVENT_restored_file_checked);
}

static void check_era(const struct past *past)
{
    verdict_heals(true);
    json_t *damage = ask("damage ls");
    for (struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++)
        for (unsigned i = 0; i < shelf->file_count; i++)
            check_file(shelf, shelf->files[i], past, damage);
    json_decref(damage);
    for (const struct snapshot *s = era.snapshots; s; s = s->older) {
        struct step step = step_begin();
        step.meets_damage = s->removed_us != NEVER; /* it may lack chunks, but has no other bytes */
        if (s->view.to_us < past->view.from_us && s->removed_us > past->view.to_us)
            CHECK(read_snapshot(&step, s) || step.meets_damage || rot_has_ruined_any());
    }
    insist(GOOD, "fsck");
}

static bool finish(const struct past *past)
{
    check_era(past);
    if (site.has_rotted) /* later, a bad header would count as the disk's fault */
        (void)CAIRN("scrub --wait");
    insist(GOOD, "meta restore --finish");
    verdict_on_users();
    verdict_clear_era();
    for (unsigned i = 0; site.has_had_quota && i < USERS; i++) /* the backup may have one */
        insist(GOOD, "quota rm --yes --user %u", FIRST_USER + i);
    if (site.has_had_quota)
        insist(GOOD, "quota rm --user default");
    insist(GOOD | EXITS(EXIT_NOT_FOUND), "client remove --yes limited"); /* and an export's limit */
    return true;
}

/* ---- the rows ---- */

/* Life goes on for a while after the backup. Returns whether it was taken. */
static bool take_old_backup(void)
{
    if (!take_backup())
        return false;
    rows_begin(false);
    world_sleep_us(world_below(MINUTE));
    rows_end();
    return true;
}

/* `b`, or an older one. With `needs_older`, not the oldest. */
static const struct backup *any_backup(const struct backup *b, bool needs_older)
{
    while (b->older && (!needs_older || b->older->older) && world_one_in(2))
        b = b->older;
    return b;
}

static struct past restore_backup(const struct backup *b)
{
    struct machine *server = any_metaserver();
    struct past past = {.view = b->view};
    lose_metaservers(NULL, world_one_in(2));
    files_copy(site.admin, b->path, server->host, b->path);
    server->meta_id = ++site.last_meta_id;
    revive(server, b, true, &past);
    return past;
}

void disaster_restore(const struct backup *b)
{
    site.is_calm = false;
    (void)restore_backup(b);
}

/* All metaservers are lost. The operator takes any backup. */
static bool restore(void)
{
    if (!era.backups && !take_old_backup())
        return false;
    struct past past = restore_backup(any_backup(era.backups, false));
    return finish(&past);
}

/* Nothing is synced, so the model doubts these writes. A file that has lost chunks of the newer
 * backup may take older bytes with them (F8), so it is left alone. */
static void write_in_vain(struct shelf *shelf, struct file *f, const struct past *older,
                          const struct past *newer)
{
    struct writer w = {.step = step_begin(), .shelf = shelf, .file = f};
    struct wire_attr attr;
    struct content *c = w.step.content = look_up(&w.step, shelf, f, older, &attr);
    if (!c || c->is_log || may_be_damaged(c, newer))
        return;
    struct call *open = CALL(open, .inode = c->inode, .flags = OPEN_READ | OPEN_WRITE);
    CHECK(step_call(&w.step, open));
    w.handle = open->handle;
    w.step.meets_damage = true; /* the file may be damaged in the older backup */
    (void)(writer_overwrite(&w) && writer_overwrite(&w) && writer_flush(&w));
    step_release(&w.step, w.handle);
}

/* The operator restores a backup, programs write, and then a newer backup turns up. */
static bool restore_twice(void)
{
    while (!era.backups || !era.backups->older || world_one_in(2))
        if (!take_old_backup())
            return false;
    const struct backup *b = any_backup(era.backups, true);
    struct past older = restore_backup(any_backup(b->older, false));
    struct past newer = {.view = b->view, .lost_us = older.lost_us};
    check_era(&older);
    for (struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++)
        for (unsigned i = 0; i < shelf->file_count; i++)
            write_in_vain(shelf, shelf->files[i], &older, &newer);
    site.is_calm = false;
    newer = restore_backup(b);
    newer.lost_us = older.lost_us;
    return finish(&newer);
}

/* One metaserver is left, and it was down for the last seconds. */
static bool recover(void)
{
    struct machine *survivor = any_metaserver();
    uint64_t begun_us = world_now_us();
    const uint64_t *caught_up_us = &watch.caught_up_us[survivor->host->index];
    while (insist(GOOD, "config set background_bandwidth 0"), *caught_up_us < begun_us)
        be_patient(begun_us, "%s does not catch up", survivor->host->name);
    struct past past = {.view = {VIEW_BACKUP, *caught_up_us, NEVER}};
    world_sleep_us(SECOND); /* it may have applied entries that its own disk lacked */
    daemon_kill(&survivor->daemons[METASERVER]);
    past.view.to_us = world_now_us();
    world_sleep_us(world_below(MINUTE));
    bool has_only_database = world_one_in(2); /* which a power cut would take, too */
    if (has_only_database)
        disaster_rot_checkpoints(survivor);
    lose_metaservers(survivor, !has_only_database && world_one_in(2));
    revive(survivor, NULL, !has_only_database, &past);
    return finish(&past);
}

const struct row disasters[] = {
    ROW(restore, 1, 0),
    ROW(restore_twice, 1, 0),
    ROW(recover, 1, 0),
    {NULL, NULL, 0, 0},
};
