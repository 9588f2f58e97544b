/* Reports the names of the users and groups that the mount sees (namer.h).
 *
 * Each id is looked up at its first use in a *period*. So the names of active users are repeated,
 * which makes up for a lost report, and shows when two hosts disagree.
 *
 * The user database may hang on a network, or read a file in this very mount. A thread that waits
 * for its own mount would keep the process from dying or executing its successor. So a child runs
 * getent(1), and a worker watches it, for a limited time. There is one child at most. */
#include "config.h"

#include "fuse/ops/namer.h"

#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/api/names.h"
#include "common/base/check.h"
#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"

#include "common/base/banned.h"

enum {
    PERIOD_MS = 300000,
    GATHER_MS = 1000, /* before each lookup */
    LOOKUP_MS = 60000,
    POLL_MS = 10,
    IDS_MAX = 16384, /* of each kind in a period; further ones are dropped */
};

struct lookup {
    struct work work;
    atomic_bool is_cancelled;
    pid_t child; /* 0 = none. One that was killed stays until it has ended */
    enum owner_kind kind;
    unsigned id_count, name_count;
    char ids[OWNER_REPORT_MAX][sizeof "4294967295"];
    struct client_name names[OWNER_REPORT_MAX];
};

struct namer {
    struct client *client;
    struct work_pool *pool; /* NULL before the first lookup */
    struct loop_timer timer;
    uint64_t period_end_ms;
    struct map seen[OWNER_KINDS], waiting[OWNER_KINDS]; /* sets of ids */
    struct lookup lookup;                               /* the worker's, while it is submitted */
};

/* ---- on the worker ---- */

static bool has_child(struct lookup *l)
{
    if (l->child != 0 && waitpid(l->child, NULL, WNOHANG) != 0)
        l->child = 0;
    return l->child != 0;
}

static void run_getent(struct lookup *l, int out_fd)
{
    char program[] = "/usr/bin/getent", users[] = "passwd", groups[] = "group";
    char *words[OWNER_REPORT_MAX + 3] = {program, l->kind == OWNER_USER ? users : groups};
    posix_spawn_file_actions_t files;
    for (unsigned i = 0; i < l->id_count; i++)
        words[2 + i] = l->ids[i];
    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawn_file_actions_adddup2(&files, out_fd, STDOUT_FILENO);
    if (posix_spawn(&l->child, program, &files, NULL, words, (char *[]){NULL}) != 0)
        l->child = 0;
    (void)posix_spawn_file_actions_destroy(&files);
    for (unsigned ms = 0; ms < LOOKUP_MS && !l->is_cancelled && has_child(l); ms += POLL_MS)
        (void)usleep(POLL_MS * 1000);
    if (has_child(l))
        (void)kill(l->child, SIGKILL);
}

/* Both databases have lines of the form NAME:PASSWORD:ID:... */
static void take_line(struct lookup *l, char *line)
{
    const char *name = strsep(&line, ":");
    (void)strsep(&line, ":");
    const char *id = strsep(&line, ":");
    if (!line || !owner_name_is_valid(slice_str(name)))
        return;
    for (unsigned i = 0; i < l->id_count && l->name_count < OWNER_REPORT_MAX; i++) {
        if (strcmp(id, l->ids[i]) != 0)
            continue;
        struct client_name *found = &l->names[l->name_count++];
        found->id = (uint32_t)strtoul(id, NULL, 10);
        (void)snprintf(found->name, sizeof found->name, "%s", name);
    }
}

static void look_up(struct work *work)
{
    struct lookup *l = CONTAINER_OF(work, struct lookup, work);
    char *line = NULL;
    size_t size = 0;
    int fd = has_child(l) ? -1 : memfd_create("cairn-names", MFD_CLOEXEC);
    if (fd < 0)
        return;
    run_getent(l, fd);
    FILE *out = fdopen(fd, "r");
    CHECK(out != NULL);
    bool is_at_start = fseek(out, 0, SEEK_SET) == 0;
    while (is_at_start && getline(&line, &size, out) > 0)
        take_line(l, line);
    free(line);
    (void)fclose(out);
}

/* ---- on the loop ---- */

static void resume(struct namer *n)
{
    bool has_ids = n->waiting[OWNER_USER].count > 0 || n->waiting[OWNER_GROUP].count > 0;
    if (has_ids && !n->lookup.is_cancelled && !loop_timer_is_running(&n->timer))
        loop_timer_start_ms(&n->timer, GATHER_MS);
}

static void on_looked_up(struct work *work)
{
    struct namer *n = CONTAINER_OF(work, struct namer, lookup.work);
    if (!n->lookup.is_cancelled)
        client_report_names(n->client, n->lookup.kind, n->lookup.names, n->lookup.name_count);
    resume(n);
}

static void on_timer(void *arg)
{
    struct namer *n = arg;
    struct lookup *l = &n->lookup;
    if (!n->pool)
        n->pool = work_pool_try_create(client_loop(n->client), 1, 1);
    if (!n->pool) {
        resume(n);
        return;
    }
    if (work_pool_pending(n->pool) > 0)
        return;
    l->kind = n->waiting[OWNER_USER].count > 0 ? OWNER_USER : OWNER_GROUP;
    l->id_count = l->name_count = 0;
    MAP_EACH(e, &n->waiting[l->kind]) {
        (void)snprintf(l->ids[l->id_count++], sizeof l->ids[0], "%u", (uint32_t)e->key);
        (void)map_remove(&n->waiting[l->kind], e->key);
        if (l->id_count == OWNER_REPORT_MAX)
            break;
    }
    CHECK(l->id_count > 0); /* without ids, getent would list the whole database */
    CHECK(work_submit(n->pool, &l->work) == 0);
}

static void note(struct namer *n, enum owner_kind kind, uint32_t id)
{
    bool is_full = n->seen[kind].count >= IDS_MAX || n->waiting[kind].count >= IDS_MAX;
    if (id == 0 || id == OWNER_DEFAULT || is_full || map_put(&n->seen[kind], id, n) != NULL)
        return;
    (void)map_put(&n->waiting[kind], id, n);
    resume(n);
}

void namer_note(struct namer *n, uint32_t uid, uint32_t gid)
{
    if (ownership_of(uid, gid) == 0 || n->lookup.is_cancelled ||
        !client_may_report_names(n->client))
        return;
    if (loop_now_ms() >= n->period_end_ms) {
        n->period_end_ms = loop_now_ms() + PERIOD_MS;
        for (unsigned kind = 0; kind < OWNER_KINDS; kind++) {
            map_release(&n->seen[kind]);
            map_init(&n->seen[kind], random_u64());
        }
    }
    note(n, OWNER_USER, uid);
    note(n, OWNER_GROUP, gid);
}

struct namer *namer_create(struct client *client)
{
    struct namer *n = xcalloc(1, sizeof *n);
    n->client = client;
    n->lookup.work = (struct work){.run = look_up, .done = on_looked_up};
    loop_timer_init(&n->timer, client_loop(client), on_timer, n);
    return n;
}

void namer_stop(struct namer *n)
{
    n->lookup.is_cancelled = true;
    loop_timer_stop(&n->timer);
}

void namer_destroy(struct namer *n)
{
    namer_stop(n);
    if (n->pool)
        work_pool_destroy(n->pool);
    for (unsigned kind = 0; kind < OWNER_KINDS; kind++) {
        map_release(&n->seen[kind]);
        map_release(&n->waiting[kind]);
    }
    free(n);
}
