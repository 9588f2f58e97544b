/* The processes of the site: daemons that are kept running, and commands. */
#include "config.h"
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/counts.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/site.h"
#include "tests/sim/cluster/verdict.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/files.h"

#define KILLED     (PROCESS_SIGNALED + SIGKILL)
#define STOP_US    (5 * MINUTE)
#define RESTART_US (2 * SECOND)
enum {
    WORDS_MAX = 24,
    TAIL_SIZE = 600,
    COMMANDS_MAX = 4, /* at a time: local.mk links so many copies of cairn */
};

static const char *const argvs[PROGRAMS][4] = {
    [METASERVER] = {"metaserver", "--config", METASERVER_CONF},
    [CHUNKSERVER] = {"chunkserver", "--config", CHUNKSERVER_CONF},
    [MOUNT] = {"mount"},
};

/* Lines that no fault excuses. */
static const char *const findings[] = {" meta.diverged ",    " meta.differs ",
                                       " fsck.findings ",    " meta.entry_unknown ",
                                       " raft.bad_message ", " index.unreadable "};

static const char *tail_of(const struct process *p)
{
    const char *text = process_output(p);
    return strlen(text) > TAIL_SIZE ? text + strlen(text) - TAIL_SIZE : text;
}

/* ---- daemons ---- */

static uint64_t field_of(const char *line, const char *key)
{
    const char *at = strstr(line, key);
    CHECK(at);
    return strtoull(at + strlen(key), NULL, 10);
}

static void on_line(void *arg, const char *line)
{
    const struct daemon *d = arg;
    count_line(line);
    if (strstr(line, " leader.ready ")) {
        watch.leader = d->machine;
        watch.elected_us = world_now_us();
        d->machine->leader_term = field_of(line, " term=");
    }
    if (strstr(line, " session.expired "))
        mount_on_expiry_proposed(field_of(line, " session="), d->machine->leader_term,
                                 field_of(line, " silent_ms="), strstr(line, " cause="));
    if (strstr(line, " pause.aborted "))
        mount_on_aborted_pause();
    if (strstr(line, " write.refused ") && !site.has_forged)
        world_fail("an honest client is refused: %s", line);
    if (strstr(line, " scrub.differs ") && !site.has_differing_replicas)
        world_fail("replicas differ: %s", line);
    if (strstr(line, " chunk.unverified "))
        site.has_torn_writes = true;
    if (strstr(line, " target.lacked "))
        verdict_on_blame(line);
    for (size_t i = 0; i < sizeof findings / sizeof findings[0]; i++)
        if (strstr(line, findings[i]))
            world_fail("%s logs: %s", d->machine->host->name, line);
}

static void on_restart(void *arg)
{
    daemon_settle(arg);
}

static enum count reason_to_exit(const struct daemon *d)
{
    if (d->program == MOUNT && site.has_gone_back &&
        strstr(tail_of(d->process), "ERR_OTHER_HISTORY"))
        return EXCUSE_session_of_the_past;
    return d->machine->disk_trouble_us >= world_now_us() ? EXCUSE_daemon_exit : NO_DOUBT;
}

struct notes {
    struct host *host;
    bool has_syncfs;
};

static void read_note(void *arg, const char *path)
{
    struct notes *notes = arg;
    notes->has_syncfs |= files_size(notes->host, path) > 0;
}

bool machine_is_in_syncfs(const struct machine *server)
{
    struct notes notes = {server->host, false};
    files_walk(server->host, "/dev/shm", read_note, &notes);
    return notes.has_syncfs;
}

struct flushes {
    struct host *host;
    bool has_one;
};

/* A chunk's file lacks its mark only during a wait for the disk (D47). */
static void find_flush(void *arg, const char *path)
{
    struct flushes *f = arg;
    f->has_one |= watch_layout_of(path) != 0 && files_is_dirty(f->host, path) &&
                  !files_has_hint(f->host, path);
}

static bool is_flushing(const struct machine *server)
{
    struct flushes flushes = {server->host, false};
    files_walk(server->host, "/mnt", find_flush, &flushes);
    return flushes.has_one || machine_is_in_syncfs(server);
}

static bool is_on_erring_disk(const struct daemon *d)
{
    const struct machine *m = d->machine;
    if (d->program == METASERVER)
        return m->system.trouble.error_percent > 0;
    for (unsigned i = 0; d->program == CHUNKSERVER && i < DRIVES_MAX; i++)
        if (m->drives[i].trouble.error_percent > 0)
            return true;
    return false;
}

static void on_end(void *arg, int status)
{
    struct daemon *d = arg;
    const struct machine *m = d->machine;
    bool is_exit = status < PROCESS_SIGNALED && status != PROCESS_LEAKED;
    bool has_not_mounted = d->program == MOUNT && !mount_is_up(m); /* await_mounts judges that */
    bool is_asked_for = status == KILLED || (!d->is_wanted && status == 0) ||
                        (!d->is_wanted && status == PROCESS_SIGNALED + SIGTERM) ||
                        (is_exit && (d->may_exit || has_not_mounted));
    /* The world restarts a daemon about once a second. While the disk still returns errors, further
     * exits only measure how long the fault lasts, so they count as one. */
    bool meets_errors = is_exit && is_on_erring_disk(d);
    bool is_repeat = meets_errors && d->has_met_errors;
    d->has_met_errors = meets_errors;
    if (!is_asked_for && !is_repeat)
        excuse(is_exit ? reason_to_exit(d) : NO_DOUBT, "the %s of %s has ended with status %d: %s",
               argvs[d->program][0], m->host->name, status, tail_of(d->process));
    if (d->program == MOUNT)
        mount_on_end(d->machine);
    if (d->program == CHUNKSERVER && is_flushing(m))
        d->machine->cache_doubt_us = world_now_us();
    d->restart.fn = on_restart;
    d->restart.arg = d;
    world_timer_start(&d->restart, world_now_us() + world_between(1, RESTART_US));
}

bool daemon_runs(const struct daemon *d)
{
    return d->process && process_status(d->process) == PROCESS_RUNS;
}

void daemon_settle(struct daemon *d)
{
    if (d->kills > 0 && daemon_runs(d))
        process_signal(d->process, SIGKILL);
    if (d->is_wanted && d->kills == 0 && d->machine->host->is_on && !daemon_runs(d)) {
        process_destroy(d->process);
        d->started_us = world_now_us();
        d->process = process_start(
            d->machine->host,
            &(struct process_options){
                .argv = argvs[d->program], .on_line = on_line, .on_end = on_end, .arg = d});
    }
    if (d->process)
        process_signal(d->process, d->pauses > 0 ? SIGSTOP : SIGCONT);
}

void daemon_start(struct daemon *d)
{
    d->is_wanted = true;
    d->may_exit = false;
    daemon_settle(d);
}

/* During faults a daemon may be unable to say goodbye. */
void daemon_stop(struct daemon *d)
{
    d->is_wanted = false;
    if (!daemon_runs(d))
        return;
    d->may_exit = !site.is_calm;
    process_signal(d->process, SIGTERM);
    if (process_wait(d->process, STOP_US) == PROCESS_RUNS)
        world_fail("the %s of %s does not stop", argvs[d->program][0], d->machine->host->name);
}

void daemon_kill(struct daemon *d)
{
    d->is_wanted = false;
    d->kills++;
    daemon_settle(d);
    d->kills--;
}

bool daemon_has_logged(const struct daemon *d, const char *text)
{
    return d->process && strstr(process_output(d->process), text);
}

void machine_cut_power(struct machine *m)
{
    m->outages++;
    m->cache_doubt_us = world_now_us();
    if (m->host->is_on)
        host_power_off(m->host);
}

void machine_return_power(struct machine *m)
{
    if (--m->outages > 0)
        return;
    host_power_on(m->host);
    for (enum program p = 0; p < PROGRAMS; p++)
        daemon_settle(&m->daemons[p]);
}

/* ---- commands ---- */

static struct process *start_command(struct host *h, const char *line)
{
    static const char *const env[] = {"CAIRN_CLUSTER=/etc/cairn", NULL};
    const char *argv[WORDS_MAX + 1] = {NULL};
    char *words = xstrdup(line), *rest = words;
    for (unsigned count = 0; rest; count++) {
        CHECK(count < WORDS_MAX);
        argv[count] = strsep(&rest, " ");
    }
    struct process *p = process_start(h, &(struct process_options){.argv = argv, .env = env});
    free(words);
    return p;
}

struct outcome run_on(struct host *h, uint64_t limit_us, const char *format, ...)
{
    static char *text;
    static unsigned running;
    static struct list turn;
    char line[2 * TEXT_SIZE];
    va_list args;
    va_start(args, format);
    CHECK((size_t)vsnprintf(line, sizeof line, format, args) < sizeof line);
    va_end(args);
    while (h == site.admin && running == COMMANDS_MAX)
        (void)world_wait(&turn, NEVER);
    running += h == site.admin;
    world_note("%s$ %s", h->name, line);
    struct process *p = start_command(h, line);
    if (process_wait(p, limit_us) == PROCESS_RUNS)
        process_signal(p, SIGKILL);
    int status = process_status(p);
    world_note("%s$ %s -> %d", h->name, line, status);
    if (status == PROCESS_LEAKED || (status >= PROCESS_SIGNALED && status != KILLED))
        world_fail("%s has ended with status %d: %s", line, status, tail_of(p));
    free(text);
    text = xstrdup(process_output(p));
    process_destroy(p);
    running -= h == site.admin;
    world_wake_one(&turn);
    return (struct outcome){status, text};
}
