/* Finds the *command* for which a thread removes a name. All names of one command get the same
 * random id, and so form one removal in the trash.
 *
 * A command is a process, or the children of one *job*, such as xargs or find, that run the same
 * program. `identify` looks for a job among the thread's ancestors. A command ends with its
 * process, or after a long rest unless it is a job. The ledger has a copy of each command, and a
 * slot for each thread caches the result.
 *
 * A program's own journals and lock files are *scratch* files. Their id has one more bit, so they
 * form a removal of their own, which a restore skips. */
#include "fuse/ops/removers.h"

#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "client/api/succession.h"
#include "common/base/xalloc.h"
#include "common/net/loop.h"
#include "fuse/ops/caller.h"
#include "fuse/kernel/estale.h"

#include "common/base/banned.h"

enum {
    COMMANDS_MAX = 256,  /* that live at a time; one more takes the place of the idlest */
    THREAD_SLOTS = 1021, /* a cache by thread id */
    THREAD_MS = 1000,    /* no thread id is used again so soon */
    /* A server or a file manager begins a new removal after such a rest. It is longer than any
     * call can hang, so an election splits none. */
    REST_MS = 120000,
    ANCESTORS_MAX = 4,
    CREATED_MAX = 8, /* scratch files of one thread at a time; older ones count as ordinary */
};

/* Also the head of a KEPT_REMOVER record: only append. */
struct command_at_work {
    pid_t process;   /* the topmost one */
    bool is_one_job; /* it does not rest between removals, however slow it is */
    uint64_t used_ms;
    struct client_removal removal; /* id 0 = the place is free */
};

struct thread_slot {
    pid_t thread;
    uint64_t until_ms;
    struct client_removal removal;
    bool has_locked; /* since it last listed a directory */
    unsigned created_count;
    struct {
        uint64_t parent;    /* 0 = the thread has listed that directory since */
        uint64_t name;      /* by estale_name */
    } created[CREATED_MAX]; /* a ring */
};

struct removers {
    struct command_at_work commands[COMMANDS_MAX];
    struct thread_slot threads[THREAD_SLOTS];
};

/* Each of these is one command, together with the processes that it starts. */
static const char *const jobs[] = {"rm", "find", "xargs", "parallel", "rsync", NULL};
/* These may stand between, as in: xargs sh -c 'rm "$@"' */
static const char *const wrappers[] = {"sh",   "[bd]ash", "[akz]sh", "sudo", "doas",
                                       "time", "timeout", "flock",   NULL};
/* These count as one program. */
static const char *const like_rm[] = {"rm", "rmdir", "unlink", NULL};
static const char *const journals[] = {"*-journal", "*-wal", "*-shm", "*-mj?????????", NULL};
static const char *const temporaries[] = {"*.lock", "*.lck",    "*.tmp", "tmp*",
                                          ".*.sw?", ".~lock.*", NULL};

static bool is_among(const char *name, const char *const *names)
{
    while (*names && fnmatch(*names, name, 0) != 0)
        names++;
    return *names != NULL;
}

/* Finds the thread's command: its topmost ancestor that is a job, with only wrappers in between, or
 * else its own process. The process group would not do: a script shares that with a database that
 * it has run before. */
static struct command_at_work identify(pid_t thread)
{
    struct command_at_work c = {.process = caller_process(thread)};
    static_assert(sizeof c.removal.program == CALLER_NAME_SIZE, "both are the kernel's");
    caller_name(c.process, c.removal.program); /* threads have names of their own */
    c.is_one_job = is_among(c.removal.program, jobs);
    pid_t at = thread;
    for (unsigned n = 0; n < ANCESTORS_MAX; n++) {
        char name[CALLER_NAME_SIZE];
        at = n == 0 ? caller_parent(at) : caller_parent_of_any(at); /* only `thread` waits */
        caller_name(at, name);
        if (is_among(name, jobs)) {
            c.process = at;
            c.is_one_job = true;
        } else if (!is_among(name, wrappers)) {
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
    const char *one = a->removal.program, *other = b->removal.program;
    return a->process == b->process &&
           (strcmp(one, other) == 0 || (is_among(one, like_rm) && is_among(other, like_rm)));
}

/* Copies the command to the ledger, because it may continue through a crash of the mount without
 * any error. With a new id, a restore would bring back only its last names, and call that
 * complete. */
static void keep(const struct removers *r, struct ledger *ledger, const struct command_at_work *c)
{
    LEDGER_PUT(ledger, KEPT_REMOVER, (uint64_t)(c - r->commands), c);
}

/* Returns the removal of the thread's command, and adds the command if it is new. Frees the
 * commands that are over on the way. */
static struct client_removal removal_of(struct removers *r, struct ledger *ledger, pid_t thread,
                                        uint64_t now_ms)
{
    struct command_at_work seen = identify(thread), *idlest = r->commands;
    for (struct command_at_work *c = r->commands; c < r->commands + COMMANDS_MAX; c++) {
        if (c->removal.id != 0 && is_over(c, now_ms)) {
            *c = (struct command_at_work){.used_ms = 0};
            keep(r, ledger, c);
        }
        if (c->removal.id != 0 && is_same(c, &seen)) {
            c->used_ms = now_ms;
            keep(r, ledger, c);
            return c->removal;
        }
        idlest = c->used_ms < idlest->used_ms ? c : idlest;
    }
    seen.used_ms = now_ms;
    seen.removal.id = random_u64() & ~(uint64_t)REMOVAL_OF_SCRATCH;
    *idlest = seen;
    keep(r, ledger, idlest);
    return seen.removal;
}

static struct thread_slot *slot_of(struct removers *r, pid_t thread)
{
    struct thread_slot *slot = &r->threads[(unsigned)thread % THREAD_SLOTS];
    if (slot->thread != thread)
        *slot = (struct thread_slot){.thread = thread};
    return slot;
}

/* True for a temporary name that the thread has created, or for a journal if the thread has taken a
 * write lock. Both stop counting when the thread lists the directory, because it may then be
 * removing a tree.
 *
 * The name alone must not decide (T15). A program may commit to a database, and then remove its
 * directory. A restored journal would roll that commit back, but a write-ahead log that the program
 * has only found there must be restored. */
static bool is_scratch(const struct thread_slot *slot, uint64_t parent, const char *name)
{
    for (unsigned i = 0; i < slot->created_count && i < CREATED_MAX; i++)
        if (slot->created[i].parent == parent && slot->created[i].name == estale_name(parent, name))
            return true;
    return slot->has_locked && is_among(name, journals);
}

struct client_removal removers_find(struct removers *r, struct ledger *ledger, pid_t thread,
                                    uint64_t parent, const char *name)
{
    struct thread_slot *slot = slot_of(r, thread);
    uint64_t now_ms = loop_now_ms();
    if (now_ms >= slot->until_ms) {
        slot->until_ms = now_ms + THREAD_MS;
        slot->removal = removal_of(r, ledger, thread, now_ms);
    }
    struct client_removal removal = slot->removal;
    /* An rm may have got the id of a thread that has ended. */
    if (thread != 0 && is_scratch(slot, parent, name) && !is_among(removal.program, like_rm))
        removal.id |= REMOVAL_OF_SCRATCH;
    return removal;
}

void removers_note_create(struct removers *r, pid_t thread, uint64_t parent, const char *name)
{
    if (!is_among(name, temporaries))
        return;
    struct thread_slot *slot = slot_of(r, thread);
    unsigned at = slot->created_count++ % CREATED_MAX;
    slot->created[at].parent = parent;
    slot->created[at].name = estale_name(parent, name);
}

void removers_note_write_lock(struct removers *r, pid_t thread)
{
    slot_of(r, thread)->has_locked = true;
}

void removers_note_listing(struct removers *r, pid_t thread, uint64_t dir)
{
    struct thread_slot *slot = &r->threads[(unsigned)thread % THREAD_SLOTS];
    if (slot->thread != thread)
        return;
    slot->has_locked = false;
    for (unsigned i = 0; i < CREATED_MAX; i++)
        if (slot->created[i].parent == dir)
            slot->created[i].parent = 0;
}

struct removers *removers_create(const struct ledger *ledger)
{
    struct removers *r = xcalloc(1, sizeof *r);
    for (unsigned i = 0; i < COMMANDS_MAX; i++)
        (void)ledger_get(ledger, KEPT_REMOVER, i, &r->commands[i], sizeof r->commands[i]);
    return r;
}

size_t removers_size(void)
{
    return sizeof(struct removers);
}

void removers_destroy(struct removers *r)
{
    free(r);
}
