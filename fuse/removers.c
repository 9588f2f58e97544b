/* From a thread to the command that it removes names for. */
#include "fuse/removers.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "fuse/caller.h"

#include "common/base/banned.h"

enum {
    COMMANDS_MAX = 256,  /* that live at a time; one more takes the place of the idlest */
    THREAD_SLOTS = 1021, /* a cache by thread id */
    THREAD_MS = 1000,    /* no thread id is used again so soon */
    /* A server or a file manager begins a new removal after such a rest. It is longer than any
     * call can hang, so an election splits none. */
    REST_MS = 120000,
    ANCESTORS_MAX = 4,
};

struct command_at_work {
    pid_t process;   /* the topmost one */
    bool is_one_job; /* it does not rest between removals, however slow it is */
    uint64_t used_ms;
    struct client_removal removal; /* id 0 = the place is free */
};

struct thread_slot {
    pid_t thread, locker; /* locker: the thread of this slot that holds a write lock, or 0 */
    uint64_t until_ms;
    struct client_removal removal;
};

struct removers {
    struct command_at_work commands[COMMANDS_MAX];
    struct thread_slot threads[THREAD_SLOTS];
};

/* Each of these is one command, together with the processes that it starts. */
static const char *const jobs[] = {"rm", "find", "xargs", "parallel", "rsync", NULL};
/* These may stand between, as in: xargs sh -c 'rm "$@"' */
static const char *const wrappers[] = {"sh", "dash", "bash", "sudo", NULL};

static bool is_among(const char *name, const char *const *names)
{
    while (*names && strcmp(*names, name) != 0)
        names++;
    return *names != NULL;
}

/* Not the process group: a script shares that with the database that it has run before. */
static struct command_at_work identify(pid_t thread)
{
    struct caller_family at = caller_family(thread);
    if (at.process != thread)
        at = caller_family(at.process); /* threads have names of their own */
    struct command_at_work c = {.process = at.process, .is_one_job = is_among(at.name, jobs)};
    _Static_assert(sizeof at.name == sizeof c.removal.program, "both are the kernel's");
    memcpy(c.removal.program, at.name, sizeof at.name);
    for (unsigned n = 0; n < ANCESTORS_MAX; n++) {
        at = caller_family(at.parent);
        if (is_among(at.name, jobs)) {
            c.process = at.process;
            c.is_one_job = true;
        } else if (!is_among(at.name, wrappers)) {
            break;
        }
    }
    return c;
}

static bool is_over(const struct command_at_work *c, uint64_t now_ms)
{
    return (!c->is_one_job && now_ms >= c->used_ms + REST_MS) ||
           (c->process != 0 && kill(c->process, 0) != 0 && errno == ESRCH);
}

/* The program counts, too: a job of xargs may run a database, and then rm. */
static bool is_same(const struct command_at_work *a, const struct command_at_work *b)
{
    return a->process == b->process && strcmp(a->removal.program, b->removal.program) == 0;
}

static struct client_removal removal_of(struct removers *r, pid_t thread, uint64_t now_ms)
{
    struct command_at_work seen = identify(thread), *idlest = r->commands;
    for (struct command_at_work *c = r->commands; c < r->commands + COMMANDS_MAX; c++) {
        if (c->removal.id != 0 && is_over(c, now_ms))
            *c = (struct command_at_work){.used_ms = 0};
        if (c->removal.id != 0 && is_same(c, &seen)) {
            c->used_ms = now_ms;
            return c->removal;
        }
        idlest = c->used_ms < idlest->used_ms ? c : idlest;
    }
    seen.used_ms = now_ms;
    seen.removal.id = random_u64() & ~(uint64_t)REMOVAL_UNDER_LOCK;
    *idlest = seen;
    return seen.removal;
}

static struct thread_slot *slot_of(struct removers *r, pid_t thread)
{
    return &r->threads[(unsigned)thread % THREAD_SLOTS];
}

struct client_removal removers_find(struct removers *r, pid_t thread, uint64_t now_ms)
{
    struct thread_slot *slot = slot_of(r, thread);
    if (slot->thread != thread || now_ms >= slot->until_ms) {
        slot->thread = thread;
        slot->until_ms = now_ms + THREAD_MS;
        slot->removal = removal_of(r, thread, now_ms);
    }
    struct client_removal removal = slot->removal;
    /* T15: a program may commit to a database, and then remove its directory. The last journal
     * must not come back with that. */
    if (thread != 0 && slot->locker == thread)
        removal.id |= REMOVAL_UNDER_LOCK;
    return removal;
}

void removers_note_lock(struct removers *r, pid_t thread, bool is_exclusive)
{
    struct thread_slot *slot = slot_of(r, thread);
    if (is_exclusive || slot->locker == thread)
        slot->locker = is_exclusive ? thread : 0;
}

struct removers *removers_create(void)
{
    return xcalloc(1, sizeof(struct removers));
}

void removers_destroy(struct removers *r)
{
    free(r);
}
