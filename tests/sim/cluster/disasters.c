/* The loss of the metadata, and what docs/internals/backup.md promises of its return. A disaster
 * strikes when the other rows have ended and the workloads still run. It ends the era. */
#include "config.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define UNSTAMPED_US (4 * SECOND) /* a head hears of the backup's index within its lease */
#define LIST_THEM    "-newerct @"

/* The metadata that has come back. */
struct past {
    struct view view;
    int64_t listed_after_ns; /* a file with a later ctime is listed as written; 0 = none is */
};

/* ---- the loss, and the return ---- */

static void kill_metaserver(struct machine *server)
{
    struct daemon *d = &server->daemons[METASERVER];
    d->is_wanted = false;
    d->kills++;
    daemon_settle(d);
    d->kills--;
}

/* Sometimes the fire takes the power of all servers, too. */
static void lose_metaservers(const struct machine *survivor)
{
    bool is_blackout = world_one_in(3);
    for (unsigned i = 0; i < site.server_count; i++) {
        struct machine *server = site.servers[i];
        kill_metaserver(server);
        if (is_blackout)
            machine_cut_power(server);
        if (server == survivor)
            continue;
        files_remove(server->host, "/var/lib/cairn");
        files_make_directory(server->host, "/var/lib/cairn");
        server->meta_id = 0;
    }
    mount_on_disaster();
    for (unsigned i = 0; is_blackout && i < site.server_count; i++)
        machine_return_power(site.servers[i]);
    workloads_stop();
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

static void revive(struct machine *server, const char *how, struct past *past)
{
    char targets[TEXT_SIZE];
    server->founds = true;
    site_write_metaservers();
    list_targets(targets, sizeof targets);
    for (uint64_t begun_us = world_now_us();;) {
        bool allows_silent = site.has_lost_disks && world_now_us() - begun_us > MINUTE;
        if (allows_silent)
            excuse(EXCUSE_silent_disk, "the restore has waited for a minute");
        struct outcome o = run_on(server->host, 10 * MINUTE,
                                  "metaserver --config /etc/cairn/metaserver.conf %s --restore-ask "
                                  "%s --restore-allow-silent %s",
                                  how, targets, allows_silent ? "yes" : "no");
        char *line = strstr(o.text, LIST_THEM), *rest;
        if (line && past->listed_after_ns == 0) {
            past->listed_after_ns = strtoll(line + strlen(LIST_THEM), &rest, 10) * 1000000000;
            past->listed_after_ns += strtoll(rest + 1, NULL, 10);
        }
        if (o.status == 0)
            break;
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
        else if (x->kind == DID_WRITE && x->deed.begun_us > v->to_us &&
                 x->deed.synced_us != NEVER && x->deed.waiver == NO_DOUBT)
            write_us = x->deed.begun_us;
    return c->gone_us == NEVER ? write_us : 0;
}

static bool may_be_damaged(const struct content *c, const struct view *since)
{
    for (const struct change *x = c->changes; x < c->changes + c->count; x++)
        if (x->kind == DID_TRUNCATE && x->deed.committed_us >= since->from_us)
            return true;
    return c->gone_us != NEVER || content_may_have_lost_end(c, since);
}

static void check_file(const struct shelf *shelf, const struct file *f, const struct past *past,
                       const json_t *damage)
{
    struct step step = step_begin();
    struct view since = {VIEW_BACKUP, past->view.from_us, NEVER};
    struct call *lookup = CALL(lookup, .inode = shelf->inode, .name = f->name);
    if (mount_call(step.client, lookup) != 0 && lookup->status != -ERR_NO_ENTRY)
        step_judge(&step, lookup);
    const struct content *c = judge_name(f, &past->view, lookup->attr.gid, f->name);
    if (!c)
        return;
    struct call *open = CALL(open, .inode = lookup->attr.inode, .flags = OPEN_READ);
    CHECK(step_call(&step, open));
    int status = read_content(&step, open->handle, c, &past->view, &since, f->name);
    step_release(&step, open->handle);
    if (status != 0)
        excuse(may_be_damaged(c, &since) && is_damaged(damage, lookup->attr.inode)
                   ? EXCUSE_damaged_by_restore
                   : NO_DOUBT,
               "the restored %s (inode %" PRIx64 ") cannot be read, and is %s as damaged: %s",
               f->name, c->inode, is_damaged(damage, c->inode) ? "listed" : "not listed",
               err_name(status));
    uint64_t write_us = last_lasting_write_us(c, &past->view);
    bool is_listed = past->listed_after_ns != 0 && lookup->attr.ctime_ns > past->listed_after_ns;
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
        if (s->view.to_us < past->view.from_us && s->removed_us == NEVER)
            CHECK(read_snapshot(&step, s));
    }
    insist(GOOD, "fsck");
}

static bool finish(const struct past *past)
{
    check_era(past);
    insist(GOOD, "meta restore --finish");
    verdict_clear_era();
    return true;
}

/* ---- the rows ---- */

/* All metaservers are lost. The operator takes any backup. */
static bool restore(void)
{
    char how[TEXT_SIZE + 16];
    struct machine *server = any_metaserver();
    if (!era.backups && take_backup())
        world_sleep_us(world_below(MINUTE));
    const struct backup *b = era.backups;
    if (!b)
        return false;
    while (b->older && world_one_in(2))
        b = b->older;
    struct past past = {.view = b->view};
    lose_metaservers(NULL);
    files_copy(site.admin, b->path, server->host, b->path);
    server->meta_id = ++site.last_meta_id;
    (void)snprintf(how, sizeof how, "--restore %s", b->path);
    revive(server, how, &past);
    return finish(&past);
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
    kill_metaserver(survivor);
    past.view.to_us = world_now_us();
    world_sleep_us(world_below(MINUTE));
    lose_metaservers(survivor);
    revive(survivor, "--force-new-cluster yes --yes-i-may-lose-data yes", &past);
    return finish(&past);
}

const struct row disasters[] = {
    ROW(restore, 3, 0),
    ROW(recover, 1, 0),
    {NULL, NULL, 0, 0},
};
