/* The threads of the workloads, and the errors that their calls may have. */
#include "config.h"
#include "tests/sim/cluster/workload.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/rot.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/watch.h"

const struct workload *const workloads[] = {
    &workload_files,   &workload_logs,    &workload_images, &workload_copies,
    &workload_readers, &workload_trees,   &workload_names,  &workload_locks,
    &workload_bursts,  &workload_scratch, &workload_spool,  &workload_saves,
    &workload_archive, &workload_library, &workload_mail,   NULL,
};

struct era era;

static struct {
    bool is_running;
    unsigned thread_count;
    unsigned round, behind_count; /* so many threads have not yet done a step of this round */
    struct list sleepers, watchers;
} threads;

/* ---- steps ---- */

struct step step_begin(void)
{
    return (struct step){
        .client = any_client(), .begun_us = world_now_us(), .is_calm = site.is_calm};
}

/* Such an error says something about the names. No fault makes it true. */
static bool is_definite(int status)
{
    static const enum err errors[] = {ERR_NO_ENTRY,   ERR_EXISTS,     ERR_NOT_DIR,  ERR_IS_DIR,
                                      ERR_NOT_EMPTY,  ERR_PERMISSION, ERR_ACCESS,   ERR_INVALID,
                                      ERR_BAD_HANDLE, ERR_PROTOCOL,   ERR_READ_ONLY};
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++)
        if (status == -(int)errors[i])
            return true;
    return false;
}

enum count step_blame(const struct step *step, const struct call *call)
{
    if (step->meets_damage)
        return EXCUSE_damaged_by_restore;
    if (rot_has_ruined(call->handle.of_client ? call->handle.inode : call->inode))
        return KNOWN_loss_without_proof;
    return step->is_calm ? NO_DOUBT : blame_for(step->client, step->begun_us, call);
}

/* P4: no number of faults makes a read report damage while each block has a good copy online. */
static enum count reason_for_damage(const struct step *step, uint64_t inode)
{
    if (rot_has_ruined(inode))
        return KNOWN_loss_without_proof;
    if (!step->is_calm && rot_has_left_few_parts(inode, step->begun_us))
        return EXCUSE_rot_in_few_parts;
    bool is_alone =
        !step->is_calm && (rot_is_alone(inode) || blame_has_missed_a_copy(inode, step->begun_us));
    return is_alone && rot_has_hit(inode) ? EXCUSE_rot_while_alone : NO_DOUBT;
}

void step_judge_read(struct step *step, const struct content *c, int status, const char *where)
{
    if (status == -ERR_IO && mount_dropped_us(step->client, c->inode) >= step->begun_us) {
        excuse(EXCUSE_dropped_write, "%s cannot be read behind a dropped write", where);
        return;
    }
    bool is_damage = !step->meets_damage && (status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK);
    excuse(is_damage ? reason_for_damage(step, c->inode)
                     : step_blame(step, CALL(read, .inode = c->inode, .status = status)),
           "%s (inode %" PRIx64 ") cannot be read: %s", where, c->inode, err_name(status));
}

static enum count reason_for_error(const struct step *step, const struct call *call)
{
    struct view now = {VIEW_LIVE, world_now_us(), NEVER};
    uint64_t file = call->handle.of_client ? call->handle.inode : call->inode;
    int status = call->status;
    if (is_definite(status))
        return mount_has_lost_since(step->client, step->begun_us) ? EXCUSE_lost_with_session
                                                                  : NO_DOUBT;
    enum count fault = step_blame(step, call);
    if (fault == NO_DOUBT && (status == -ERR_CORRUPT || status == -ERR_LOST_CHUNK))
        fault = reason_for_damage(step, file);
    if (fault != NO_DOUBT)
        return fault;
    /* A sync reports the losses of all files that the mount has written. */
    if (call->kind == CALL_sync &&
        (mount_last_dropped_us(step->client) >= step->begun_us ||
         (status == -ERR_IO && mount_has_dropped_since_sync(step->client))))
        return EXCUSE_old_error;
    if (status == -ERR_IO && call->kind != CALL_read &&
        mount_last_dropped_us(step->client) + SECOND > world_now_us())
        return EXCUSE_behind_lost_data;
    return step->content && content_doubt(step->content, &now) > EXCUSE_overlap ? EXCUSE_old_error
                                                                                : NO_DOUBT;
}

void step_judge(struct step *step, const struct call *call)
{
    if (call->status == -ERR_QUOTA)
        count(EVENT_quota_reached);
    excuse(reason_for_error(step, call), "%s %s on %s fails with %s", mount_call_name(call),
           call->name ? call->name : "", step->client->host->name, err_name(call->status));
}

bool step_call(struct step *step, struct call *call)
{
    if (mount_call(step->client, call) != 0)
        step_judge(step, call);
    return call->status == 0;
}

void step_release(struct step *step, struct handle handle)
{
    if (handle.of_client)
        (void)mount_call(step->client, CALL(release, .handle = handle));
}

bool step_list(struct step *step, uint64_t dir,
               void (*each)(void *arg, const struct client_dirent *entry), void *arg)
{
    struct call *list = CALL(list, .inode = dir, .each = each, .arg = arg);
    while (step_call(step, list))
        if (list->is_end)
            return true;
    return false;
}

/* ---- eras ---- */

uint64_t shelf_inode(const struct workload *workload)
{
    for (const struct shelf *s = era.shelves; s < era.shelves + era.shelf_count; s++)
        if (s->workload == workload)
            return s->inode;
    return 0;
}

struct file *shelf_add_file(struct shelf *shelf)
{
    struct file *f = xcalloc(1, sizeof *f);
    (void)snprintf(f->name, sizeof f->name, "f%u", shelf->file_count);
    shelf->files = xrealloc(shelf->files, (shelf->file_count + 1) * sizeof(void *));
    return shelf->files[shelf->file_count++] = f;
}

/* The mount does not sync a file that has been removed. */
void era_synced(struct machine *client, uint64_t since_us)
{
    for (struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++)
        for (unsigned i = 0; i < shelf->file_count; i++) {
            struct file *f = shelf->files[i];
            struct content *c = f->naming ? f->naming->content : NULL;
            file_committed(f, client, since_us);
            if (c && c->gone_us == NEVER)
                content_synced(c, client, since_us);
        }
}

static void ignore_entry(void *arg, const struct client_dirent *entry)
{
    (void)arg, (void)entry;
}

static uint64_t make_old_directory(uint64_t parent, const char *name)
{
    struct step step = {.client = site.clients[0], .begun_us = world_now_us(), .is_calm = true};
    struct call *mkdir = CALL(mkdir, .inode = parent, .name = name);
    CHECK(step_call(&step, mkdir) && step_call(&step, CALL(sync, .inode = parent)));
    for (unsigned i = 0; i < site.client_count; i++) {
        step.client = site.clients[i];
        CHECK(step_list(&step, mkdir->attr.inode, ignore_entry, NULL));
    }
    return mkdir->attr.inode;
}

/* Each site has some old files, and each site that cools has many. */
static bool draw_is_on(const struct workload *w)
{
    if (w == &workload_archive || w == &workload_library)
        return site.codes[0] != 0 && rows_draw_is_on(w->name, 1);
    return rows_draw_is_on(w->name, w == &workload_copies ? 1 : 2);
}

void era_begin(void)
{
    static unsigned last_number;
    for (unsigned i = 0; i < site.client_count; i++)
        for (uint64_t begun_us = world_now_us(); !mount_is_up(site.clients[i]);)
            be_patient(begun_us, "a client cannot mount");
    era = (struct era){.shelf_count = 0};
    (void)snprintf(era.name, sizeof era.name, "e%u", ++last_number);
    era.inode = make_old_directory(ROOT_INODE, era.name);
    for (const struct workload *const *w = workloads; *w; w++) {
        if (draw_is_on(*w))
            era.shelves[era.shelf_count++] =
                (struct shelf){.workload = *w, .inode = make_old_directory(era.inode, (*w)->name)};
    }
}

/* ---- threads ---- */

bool workload_nap(uint64_t duration_us)
{
    if (threads.is_running && threads.behind_count == 0)
        (void)world_wait(&threads.sleepers, world_now_us() + duration_us);
    else
        world_sleep_us(duration_us < 100 * MS ? duration_us : 100 * MS);
    return threads.is_running && threads.behind_count == 0;
}

static void run(void *arg)
{
    struct shelf *shelf = arg;
    for (unsigned done_round = threads.round; threads.is_running;) {
        unsigned round = threads.round;
        shelf->workload->step(shelf);
        count_row(shelf->workload->name);
        if (round != done_round && --threads.behind_count == 0)
            world_wake_all(&threads.watchers);
        done_round = round;
        (void)workload_nap(world_between(1, shelf->workload->pause_us));
    }
    threads.thread_count--;
    world_wake_all(&threads.watchers);
}

void workloads_start(void)
{
    threads.is_running = true;
    for (struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++)
        for (unsigned i = 0; i < shelf->workload->threads; i++, threads.thread_count++)
            world_spawn(run, shelf);
}

void workloads_await_steps(void)
{
    threads.round++;
    threads.behind_count = threads.thread_count;
    world_wake_all(&threads.sleepers);
    while (threads.behind_count > 0)
        (void)world_wait(&threads.watchers, NEVER);
}

void workloads_stop(void)
{
    threads.is_running = false;
    world_wake_all(&threads.sleepers);
    while (threads.thread_count > 0)
        (void)world_wait(&threads.watchers, NEVER);
}
