#include "config.h"
#include "tests/sim/cluster/operator.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/workload.h"
#include "tests/world/files.h"

#define PATIENCE_US      (30 * MINUTE)
#define NEVER_BY_A_FAULT (EXITS(EXIT_USAGE) | EXITS(EXIT_NOT_ALLOWED) | EXITS(EXIT_MISMATCH))
#define COMMAND_US       (3 * MINUTE)
#define HUNG_US          (6 * MINUTE) /* each of two tries of a copy may wait for several calls */
enum { REASON_SIZE = 1500 };

#define FORMAT(text, format)                              \
    do {                                                  \
        va_list args;                                     \
        va_start(args, format);                           \
        (void)vsnprintf(text, sizeof text, format, args); \
        va_end(args);                                     \
    } while (0)

void be_patient(uint64_t begun_us, const char *format, ...)
{
    char why[REASON_SIZE];
    uint64_t now_us = world_now_us(), waited_us = now_us - begun_us;
    FORMAT(why, format);
    if (!rows_are_storming() && now_us - rows_quiet_since_us() > PATIENCE_US &&
        waited_us > PATIENCE_US)
        world_fail("%s", why);
    world_sleep_us(SECOND + (waited_us < 2 * MINUTE ? waited_us / 8 : 15 * SECOND));
}

static bool is_among(int status, unsigned good)
{
    return status <= EXIT_NOTHING && good & EXITS(status);
}

struct command_start command_begin(void)
{
    return (struct command_start){world_now_us(), site.is_calm};
}

void command_judge(struct command_start start, unsigned needs, const char *words, struct outcome o)
{
    /* P6: only a command that was told to wait may have to be killed. */
    bool has_hung = o.status > EXIT_NOTHING && !strstr(words, "--wait");
    bool may_fail = !start.is_calm && !has_hung && !is_among(o.status, NEVER_BY_A_FAULT);
    excuse(may_fail ? blame_for_command(start.at_us, needs, o) : NO_DOUBT,
           "cairn %s ends with %d: %s", words, o.status, o.text);
}

bool attempt(unsigned good, const char *format, ...)
{
    char words[TEXT_SIZE];
    struct command_start start = command_begin();
    FORMAT(words, format);
    uint64_t limit_us = strstr(words, "--wait") ? COMMAND_US : HUNG_US;
    struct outcome o = run_on(site.admin, limit_us, "cairn %s", words);
    if (!is_among(o.status, good) && !(o.status == EXIT_REFUSED && (good & MAY_REFUSE)))
        command_judge(start, good, words, o);
    return is_among(o.status, good);
}

void insist(unsigned good, const char *format, ...)
{
    char words[TEXT_SIZE];
    FORMAT(words, format);
    for (uint64_t begun_us = world_now_us();;) {
        struct outcome o = run_on(site.admin, COMMAND_US, "cairn %s", words);
        if (is_among(o.status, good))
            return;
        CHECK(o.status != EXIT_USAGE);
        be_patient(begun_us, "cairn %s keeps ending with %d: %s", words, o.status, o.text);
    }
}

json_t *ask(const char *format, ...)
{
    char words[TEXT_SIZE];
    FORMAT(words, format);
    for (uint64_t begun_us = world_now_us();;) {
        struct outcome o = run_on(site.admin, COMMAND_US, "cairn %s -o json", words);
        json_t *answer = json_loads(o.text + strcspn(o.text, "[{"), JSON_DISABLE_EOF_CHECK, NULL);
        if (answer && !json_object_get(answer, "error"))
            return answer;
        json_decref(answer);
        be_patient(begun_us, "cairn %s gives no answer: %s", words, o.text);
    }
}

uint64_t number_of(const json_t *object, const char *key)
{
    if (!json_is_integer(json_object_get(object, key)))
        world_fail("an answer has no number \"%s\": %s", key, json_dumps(object, 0));
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

bool is_running_job(const json_t *job)
{
    const char *state = json_string_value(json_object_get(job, "state"));
    return strcmp(state, "running") == 0 || strcmp(state, "paused") == 0;
}

void activate_server(const char *server)
{
    for (uint64_t begun_us = world_now_us();; be_patient(begun_us, "%s stays drained", server)) {
        size_t i;
        json_t *jobs = ask("job ls"), *job;
        json_array_foreach(jobs, i, job) if (json_array_size(json_object_get(job, "targets")) > 0 &&
                                             is_running_job(job))(void)
            CAIRN("job cancel %s", json_string_value(json_object_get(job, "job")));
        json_decref(jobs);
        int status = CAIRN("server activate %s", server);
        if (status == EXIT_GOOD || status == EXIT_NOTHING)
            return;
    }
}

/* ---- metaservers ---- */

bool check_metadata(void)
{
    struct command_start start = command_begin();
    struct outcome o = run_on(site.admin, COMMAND_US, "cairn fsck");
    if (o.status != EXIT_GOOD && strstr(o.text, "finding"))
        world_fail("fsck: %s", o.text);
    if (o.status != EXIT_GOOD)
        command_judge(start, 0, "fsck", o);
    return o.status == EXIT_GOOD;
}

void remove_drained(const char *what, const char *name)
{
    for (uint64_t begun_us = world_now_us();;) {
        struct outcome o = run_on(site.admin, COMMAND_US, "cairn %s remove %s", what, name);
        if (is_among(o.status, GOOD | EXITS(EXIT_NOT_FOUND)))
            return;
        if (strstr(o.text, "--data-loss") && !rows_are_storming() &&
            world_now_us() - rows_quiet_since_us() > PATIENCE_US / 2 &&
            strstr(run_on(site.admin, COMMAND_US, "cairn health").text, "LOST "))
            break;
        be_patient(begun_us, "%s cannot be removed: %s", name, o.text);
    }
    excuse(EXCUSE_gone_with_strays, "%s is forgotten", name);
    insist(GOOD, "%s forget %s --data-loss --yes", what, name);
}

bool take_backup(void)
{
    struct command_start start = command_begin();
    struct outcome o = run_on(site.admin, COMMAND_US, "cairn meta backup /var/lib/cairn/backups");
    const char *path = strstr(o.text, "/var/lib/cairn/backups/");
    if (o.status != EXIT_GOOD) {
        command_judge(start, strstr(o.text, "no disk has") ? NEEDS_SHARDS : 0, "meta backup", o);
        return false;
    }
    struct backup *b = xmalloc(sizeof *b);
    *b = (struct backup){.view = {VIEW_BACKUP, start.at_us, world_now_us()}, .older = era.backups};
    (void)snprintf(b->path, sizeof b->path, "%.*s", (int)strcspn(path, " \n"), path);
    era.backups = b;
    return true;
}

void add_metaservers(unsigned wanted)
{
    while (metaserver_count() < wanted && metaserver_count() < site.server_count) {
        struct machine *server = any_server();
        if (server->meta_id != 0)
            continue;
        server->meta_id = ++site.last_meta_id;
        server->meta_since_us = NEVER;
        server->founds = false;
        site_write_metaservers();
        daemon_start(&server->daemons[METASERVER]);
        insist(GOOD, "meta add %u=%s:%u", server->meta_id, server->host->address, META_PORT);
        server->meta_since_us = world_now_us();
    }
}

void remove_metaserver(struct machine *server)
{
    char path[TEXT_SIZE];
    (void)snprintf(path, sizeof path, "/var/lib/cairn/m%u", server->meta_id);
    insist(GOOD | EXITS(EXIT_NOT_FOUND), "meta remove m%u --yes", server->meta_id);
    world_sleep_us(10 * SECOND); /* as the guide says: programs learn the new list from it */
    daemon_stop(&server->daemons[METASERVER]);
    files_remove(server->host, path);
    server->meta_id = 0;
    site_write_metaservers(); /* as the guide says for hosts that were offline */
}
