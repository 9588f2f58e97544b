#include "config.h"
#include "tests/sim/cluster/verdict.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/copies.h"
#include "tests/sim/cluster/last_act.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/rot.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

/* ---- healing ---- */

static bool has_code(const char *line, const char *code)
{
    return strncmp(line, code, strlen(code)) == 0 && line[strlen(code)] == ' ';
}

enum phase {
    PHASE_RESTORED, /* before --finish. Damage is judged file by file, later */
    PHASE_HEALING,  /* programs still run, and no file check has */
    PHASE_FINAL,    /* each warning that expires must have done so */
};

static bool may_stay(const char *line, enum phase phase, bool is_code_too_wide)
{
    bool is_restored = phase == PHASE_RESTORED, is_final = phase == PHASE_FINAL;
    bool may_be_damaged = (!is_final && watch.forgot_us != 0) || rot_has_ruined_any();
    const struct {
        const char *code;
        bool may_stay;
    } warnings[] = {
        {"LOST", may_be_damaged},
        {"DAMAGED", may_be_damaged},
        {"DELETES_HELD", is_restored},
        {"SNAPSHOT_LATE", is_restored},
        {"QUOTA", is_restored},
        {"EXPORT_FULL", is_restored},
        {"TOO_NEAR", is_restored && site.codes[0] != 0}, /* E13 */
        {"ROTTING", site.has_rotted},                    /* until the operator accepts the disk */
        {"DISK_LACKED", site.has_lost_headers},          /* the same */
        {"TORN_WRITES", site.has_torn_writes},           /* the same */
        {"CLIENT_REVERTED", site.has_reverted_mount},    /* for a day */
        {"TRASH_SHORT", site.short_us != 0},             /* for an hour */
        {"BROKEN_PATH", !is_final},                      /* for ten minutes */
        {"BACKUP_OLD", times_passed_us() != 0 || times_may_have_jumped()},
        {"POLICY_UNMET", site.codes[0] != 0}, /* policies.c judges that */
        {"LOW_TOLERANCE", is_final ? is_code_too_wide : site.codes[0] != 0},
        {"FEW_SHARDS", true},
        {"UNEVEN", true},
        {"QUORUM_IN_ZONE", site.zone_count > 1},
        {"FEW_METASERVERS", site.meta_count == 1},
    };
    for (size_t i = 0; i < sizeof warnings / sizeof warnings[0]; i++)
        if (has_code(line, warnings[i].code))
            return warnings[i].may_stay;
    return false;
}

/* Returns the first line that must go, or NULL. */
static const char *first_problem(const char *text, enum phase phase, bool is_code_too_wide,
                                 unsigned *ret_staying)
{
    *ret_staying = 0;
    for (const char *line = text; *line; line += strcspn(line, "\n"), line += *line != '\0') {
        if (strspn(line, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_") < 3 || strncmp(line, "HEALTH_", 7) == 0)
            continue;
        if (!may_stay(line, phase, is_code_too_wide))
            return line;
        ++*ret_staying;
    }
    return NULL;
}

/* A restore may bring back the record of a disk that is gone. */
static void forget_gone_targets(void)
{
    for (unsigned i = 0; i < watch.table.target_count; i++) {
        const struct target *t = &watch.table.targets[i];
        if (!watch_drive_of(t))
            (void)CAIRN("disk forget %s --data-loss --yes", t->name);
    }
}

/* `cairn cp` has synced its file on each member, so no power cut can have taken it. */
void verdict_on_blame(const char *line)
{
    const struct content *c =
        content_with(strtoull(strstr(line, "chunk=") + strlen("chunk="), NULL, 16));
    if (c && content_is_archived(c) && !site.has_lost_headers)
        world_fail("a good disk is blamed: %s", line);
}

/* The site has spoilt no such byte, so no disk is to blame. */
static void accept_if_blamed(const char *problem)
{
    const char *advice = strstr(problem, "cairn disk accept ");
    if (!has_code(problem, "DISK_LACKED") || !advice || watch.forgot_us == 0)
        return;
    excuse(KNOWN_false_blame, "%s", problem);
    advice += strlen("cairn ");
    (void)CAIRN("%.*s", (int)strcspn(advice, "\n"), advice);
}

static void await_health(enum phase phase)
{
    for (uint64_t begun_us = world_now_us();;) {
        unsigned staying = 0;
        bool is_too_wide = phase == PHASE_FINAL && site.codes[0] != 0 && has_too_wide_code();
        struct outcome o = run_on(site.admin, MINUTE, "cairn health");
        const char *line =
            o.status > 2 ? o.text : first_problem(o.text, phase, is_too_wide, &staying);
        if (!line && staying > 0)
            excuse(EXCUSE_warning, "%s", o.text);
        if (!line)
            return;
        char problem[1024]; /* the next command frees the outcome */
        (void)snprintf(problem, sizeof problem, "%s", line);
        be_patient(begun_us, "the cluster does not heal: %s", problem);
        accept_if_blamed(problem);
        if (phase == PHASE_RESTORED)
            forget_gone_targets();
        if (has_code(problem, "CLOCK_JUMPED") && times_may_have_jumped())
            (void)CAIRN("cluster accept-time --yes");
        if (has_code(problem, "CHECK_DUE")) /* as cairn-check.timer does each hour */
            (void)CAIRN("damage ls --if-due");
    }
}

/* A job ends no session. So it waits for the files of a host that has died for up to an hour. */
static void await_jobs(void)
{
    uint64_t late_us = world_now_us() + 40 * MINUTE;
    for (;; be_patient(late_us < world_now_us() ? late_us : world_now_us(), "a job does not end")) {
        size_t i, running = 0;
        json_t *jobs = ask("job ls"), *job;
        json_array_foreach(jobs, i, job) running += is_running_job(job);
        json_decref(jobs);
        if (running == 0)
            return;
    }
}

static bool has_session(struct machine *client)
{
    struct client_setattr set = {.valid = SETATTR_MODE, .mode = 0755};
    return mount_call(client, CALL(setattr, .inode = ROOT_INODE, .set = set)) == 0;
}

static void await_mounts(void)
{
    for (unsigned i = 0; i < site.client_count; i++)
        for (uint64_t begun_us = world_now_us(); !has_session(site.clients[i]);)
            be_patient(begun_us, "%s does not get a session", site.clients[i]->host->name);
}

void verdict_heals(bool is_restored)
{
    insist(GOOD, "config set background_bandwidth 0");
    await_health(is_restored ? PHASE_RESTORED : PHASE_HEALING);
    world_sleep_us(2 * SECOND); /* until its next try, a mount is as stuck as during the fault */
    await_mounts();
    site.is_calm = true;
}

/* ---- the files ---- */

static void mount_anew(void)
{
    for (unsigned i = 0; i < site.client_count; i++) {
        daemon_stop(&site.clients[i]->daemons[MOUNT]);
        daemon_start(&site.clients[i]->daemons[MOUNT]);
    }
    await_mounts();
}

void verdict_reads_everything(void)
{
    for (struct shelf *shelf = era.shelves; shelf < era.shelves + era.shelf_count; shelf++) {
        struct step step = step_begin();
        CHECK(read_shelf(&step, shelf, shelf->inode, NULL) || rot_has_ruined_any());
        if (shelf->workload->verify)
            shelf->workload->verify(shelf);
    }
    for (const struct snapshot *s = era.snapshots; s; s = s->older) {
        struct step step = step_begin();
        CHECK(s->removed_us != NEVER || read_snapshot(&step, s) || rot_has_ruined_any());
    }
}

static uint64_t inode_of_entry(const json_t *entry)
{
    return strtoull(json_string_value(json_object_get(entry, "inode_text")), NULL, 10);
}

bool is_damaged(const json_t *damage, uint64_t inode)
{
    const json_t *all = json_object_get(damage, "damaged");
    for (size_t i = 0; i < json_array_size(all); i++)
        if (inode_of_entry(json_array_get(all, i)) == inode)
            return true;
    return false;
}

/* Also in the trash and in snapshots: no fault may have damaged a file (P11). */
static void judge_damage(void)
{
    int status = CAIRN("scrub --wait");
    json_t *damage = ask("damage ls"), *entry;
    size_t i;
    if (json_array_size(json_object_get(damage, "damaged")) == 0 && status != EXIT_GOOD)
        world_fail("scrub --wait ends with %d, and no file is damaged", status);
    json_array_foreach(json_object_get(damage, "damaged"), i, entry)
        excuse(rot_has_ruined(inode_of_entry(entry)) ? KNOWN_loss_without_proof : NO_DOUBT,
               "a file is damaged: %s", json_dumps(entry, 0));
    json_decref(damage);
}

/* ---- the metadata ---- */

struct sums {
    uint64_t bytes, directories;
    uint64_t *to_list;
    struct map counted; /* the inodes of files: one with several names counts once */
};

static void add_entry(void *arg, const struct client_dirent *entry)
{
    struct sums *s = arg;
    if (S_ISDIR(entry->attr.mode)) {
        s->to_list = xrealloc(s->to_list, (s->directories + 1) * sizeof *s->to_list);
        s->to_list[s->directories++] = entry->attr.inode;
    }
    if (!S_ISDIR(entry->attr.mode) && !map_get(&s->counted, entry->attr.inode))
        s->bytes += entry->attr.size;
    (void)map_put(&s->counted, entry->attr.inode, s);
}

static void judge_sums(void)
{
    struct sums s = {.bytes = 0};
    struct step step = step_begin();
    map_init(&s.counted, 0);
    CHECK(step_list(&step, era.inode, add_entry, &s));
    for (uint64_t i = 0; i < s.directories; i++)
        CHECK(step_list(&step, s.to_list[i], add_entry, &s));
    json_t *said = ask("du cairn:/%s", era.name);
    const json_t *row = json_is_array(said) ? json_array_get(said, 0) : said;
    if (number_of(row, "bytes") != s.bytes || number_of(row, "directories") != s.directories)
        world_fail("du says %s; a recount gives %" PRIu64 " bytes and %" PRIu64 " directories",
                   json_dumps(row, 0), s.bytes, s.directories);
    json_decref(said);
    free(s.to_list);
    map_release(&s.counted);
}

/* What a walk finds of each user. Index 0 is for all but the USERS. */
struct owned {
    struct quota_amount by_user[USERS + 1];
    struct map counted;
    struct bytes to_list; /* uint64_t each */
};

static struct quota_amount *share_of(struct owned *o, uint64_t uid)
{
    return &o->by_user[uid - FIRST_USER < USERS ? uid - FIRST_USER + 1 : 0];
}

static void add_owned(void *arg, const struct client_dirent *entry)
{
    struct owned *o = arg;
    if (map_put(&o->counted, entry->attr.inode, o))
        return;
    share_of(o, entry->attr.uid)->files++;
    share_of(o, entry->attr.uid)->bytes += S_ISREG(entry->attr.mode) ? entry->attr.size : 0;
    if (S_ISDIR(entry->attr.mode))
        bytes_append(&o->to_list, &entry->attr.inode, sizeof entry->attr.inode);
}

/* The walk, less what `cairn du --users` says. */
static bool users_equal_walk(void)
{
    struct owned o = {.by_user = {{.files = 1}}}; /* the root */
    struct step step = step_begin();
    size_t i;
    CHECK(step_list(&step, ROOT_INODE, add_owned, &o));
    for (size_t at = 0; at < o.to_list.size; at += sizeof(uint64_t))
        CHECK(step_list(&step, load_u64(o.to_list.data + at), add_owned, &o));
    json_t *said = ask("du --users"), *row;
    json_array_foreach(said, i, row)
    {
        share_of(&o, number_of(row, "uid"))->files -= number_of(row, "files");
        share_of(&o, number_of(row, "uid"))->bytes -= number_of(row, "bytes");
    }
    json_decref(said);
    map_release(&o.counted);
    bytes_release(&o.to_list);
    return memcmp(o.by_user, (struct quota_amount[USERS + 1]){{0}}, sizeof o.by_user) == 0;
}

/* The orphans of a mount that was killed count until its session ends. */
void verdict_on_users(void)
{
    for (uint64_t begun_us = world_now_us(); !users_equal_walk();)
        be_patient(begun_us, "du --users differs from a walk");
}

static void judge_metaservers(void)
{
    for (unsigned i = 0; i < site.server_count; i++)
        if (site.servers[i]->meta_id != 0) {
            insist(GOOD, "meta transfer m%u", site.servers[i]->meta_id);
            for (uint64_t begun_us = world_now_us(); !check_metadata();)
                be_patient(begun_us, "fsck cannot run");
        }
}

void verdict_on_era(void)
{
    verdict_heals(false);
    workloads_await_steps();
    workloads_stop();
    mount_anew();
    await_jobs();
    verdict_reads_everything();
    judge_damage();
    await_health(PHASE_FINAL);
    copies_judge();
    judge_sums();
    verdict_on_users();
    judge_metaservers();
}

/* ---- space ---- */

void verdict_clear_era(void)
{
    size_t i;
    insist(GOOD | EXITS(EXIT_NOTHING) | EXITS(EXIT_NOT_FOUND), "snapshot schedule cairn:/%s --off",
           era.name);
    json_t *listed = ask("snapshot ls"), *entry;
    json_array_foreach(json_object_get(listed, "snapshots"), i, entry)
        insist(GOOD | EXITS(EXIT_NOT_FOUND), "snapshot rm cairn:/%s %s --yes", era.name,
               json_string_value(json_object_get(entry, "name")));
    json_decref(listed);
    insist(GOOD | EXITS(EXIT_NOT_FOUND), "rm -r cairn:/%s", era.name);
    mail_clear();
    insist(GOOD | EXITS(EXIT_NOTHING) | EXITS(EXIT_NOT_FOUND), "trash purge cairn:/ --yes");
}

static void note_chunk(void *ret_path, const char *path)
{
    if (watch_layout_of(path) != 0)
        (void)snprintf(ret_path, TEXT_SIZE, "%s", path);
}

/* A delete that a power cut has undone waits for the inventory. */
void verdict_space_returns(void)
{
    for (unsigned i = 0; i < site.server_count; i++)
        for (uint64_t begun_us = world_now_us();;) {
            char path[TEXT_SIZE] = "";
            files_walk(site.servers[i]->host, "/mnt", note_chunk, path);
            if (path[0] == '\0')
                break;
            be_patient(begun_us, "%s keeps %s", site.servers[i]->host->name, path);
        }
    (void)attempt(GOOD, "fsck");
}
