/* Opens, retries, reloads and closes the targets of one process, each independently. A *unit* is
 * one configured target, with one of these states:
 *
 *   - UNIT_OPENING ends in on_opened, with UNIT_SERVING, or after an error with UNIT_CLOSING.
 *   - UNIT_SERVING ends in on_ended, when the target was stopped or has ended by itself.
 *   - UNIT_CLOSING ends in on_closed, with UNIT_DOWN or UNIT_UNLABELLED. A target that has asked
 *     for a restart is opened again at once.
 *   - UNIT_UNLABELLED: the directory has no label. unlabelled_decide either initializes it, or
 *     takes it for an unmounted disk.
 *   - UNIT_DOWN: if the opening has failed, it is tried again every RETRY_MS.
 *
 * The daemon ends when all units are down, or when a hung disk keeps the last ones from closing. */
#include "chunkserver/daemon.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/base/check.h"
#include "common/base/clamp.h"
#include "common/base/list.h"
#include "common/base/memory.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum {
    DAEMON_MAGIC = 0x6461656d,
    RETRY_MS = 30000,       /* for a disk that is mounted late */
    CLOSE_MS = 60000,       /* a disk that takes longer to close counts as hung */
    OPEN_CHUNKS_MAX = 1024, /* what the store takes by default */
    OPEN_CHUNKS_MIN = 8,
    INDEX_MEMORY_SHARE = 4, /* the indexes may lock a quarter of the RAM */
};

/* The limit on request bytes in flight, shared out among all targets. A target gets at most the
 * default of a single one, and at least room for 16 payloads of the largest size. */
#define REQUEST_BYTES     ((uint64_t)1 << 30)
#define REQUEST_BYTES_MAX ((uint64_t)256 << 20)
#define REQUEST_BYTES_MIN ((uint64_t)64 << 20)

enum unit_state { UNIT_OPENING, UNIT_UNLABELLED, UNIT_SERVING, UNIT_CLOSING, UNIT_DOWN };

/* One target. */
struct unit {
    struct list node; /* daemon.units, in the order of the configuration */
    struct daemon *d;
    struct daemon_target target; /* owns its `data` string */
    enum unit_state state;
    struct disk_target *dt;  /* not while UNLABELLED or DOWN */
    struct loop_timer close; /* disk_target_close must not be called from its callbacks */
    int status;              /* why it was not opened; 0 once it served */
    struct err_text why;     /* why it does not serve */
    bool failed, refused;    /* ended by itself; no retry */
    bool retired;            /* removed from the cluster; opening it would make it join again */
    bool unclean;
    /* The cluster knows this incarnation, so the next one must be higher. */
    uint64_t incarnation_above;
    bool removed; /* not in the configuration any more */
};

struct daemon {
    uint32_t magic;
    struct loop *loop;
    const struct daemon_config *config;
    daemon_ended_fn *ended;
    void (*serves)(void *arg);
    void *arg;
    struct list units;
    /* The metaservers as a target has learnt them. Those of the configuration may be long gone. */
    char learnt[CHUNKSERVER_METASERVERS_MAX][SOCK_TEXT_SIZE];
    unsigned learnt_count;
    /* It is decided that this is not the server's first start, or its directories have been
     * initialized. From now on, no directory without a label is initialized. */
    bool settled;
    bool stopping, has_ended;
    bool is_misfit;    /* its release does not fit the cluster */
    bool is_shut_down; /* by cairn cluster stop */
    struct loop_timer retry, close_limit, end;
};

static struct unit *unit_after(const struct daemon *d, const struct list *node)
{
    return node->next == &d->units ? NULL : CONTAINER_OF(node->next, struct unit, node);
}

/* The body may free `u`. */
#define EACH_UNIT(d, u)                                              \
    for (struct unit *u = unit_after(d, &(d)->units),                \
                     *u##_next = u ? unit_after(d, &u->node) : NULL; \
         u; u = u##_next, u##_next = u ? unit_after(d, &u->node) : NULL)

static unsigned count_of(const struct daemon *d, enum unit_state state)
{
    unsigned count = 0;
    EACH_UNIT(d, u)
    count += u->state == state;
    return count;
}

/* ---- the end ---- */

static enum daemon_exit exit_of(const struct daemon *d)
{
    enum daemon_exit worst = DAEMON_GOOD;
    bool has_retired = false;
    EACH_UNIT(d, u)
    {
        if (u->failed)
            return DAEMON_TARGET_FAILED;
        if (u->unclean)
            worst = DAEMON_UNCLEAN;
        else if (worst == DAEMON_GOOD && (u->refused || u->status != 0))
            worst = DAEMON_STARTUP;
        has_retired |= u->retired;
    }
    /* A removal or a stop of the cluster must exit with success. Otherwise systemd would start the
     * process again, and so undo it. */
    if (has_retired || (d->is_shut_down && worst != DAEMON_UNCLEAN))
        return DAEMON_GOOD;
    return d->is_misfit ? DAEMON_MISFIT : worst;
}

static void end(struct daemon *d, bool hangs)
{
    if (d->has_ended)
        return;
    d->has_ended = true;
    loop_timer_stop(&d->retry);
    loop_timer_stop(&d->close_limit);
    d->ended(d->arg, exit_of(d), hangs);
}

static bool is_all_down(const struct daemon *d)
{
    EACH_UNIT(d, u)
    if (u->state != UNIT_DOWN)
        return false;
    return true;
}

/* A retry or a reload may have opened a target since the timer was started. */
static void on_end(void *arg)
{
    if (is_all_down(arg))
        end(arg, false);
}

static void on_close_limit(void *arg)
{
    struct daemon *d = arg;
    EACH_UNIT(d, u)
    if (u->state == UNIT_CLOSING || u->state == UNIT_OPENING) {
        log_error("target.hangs", "name=%s data=%s: the disk is not responding; exiting",
                  u->target.name, u->target.data);
        u->unclean = true;
    }
    end(d, true);
}

/* Call after each change of a unit. Ends the daemon when all targets are down, and limits the wait
 * for the last ones to close. */
static void end_if_all_down(struct daemon *d)
{
    unsigned serving = count_of(d, UNIT_SERVING), opening = count_of(d, UNIT_OPENING);
    if (is_all_down(d))
        loop_timer_start_ms(&d->end, 0);
    else if (!d->stopping && serving + opening > 0)
        loop_timer_stop(&d->close_limit);
    else if (!loop_timer_is_running(&d->close_limit))
        loop_timer_start_ms(&d->close_limit, d->config->close_ms ? d->config->close_ms : CLOSE_MS);
}

/* ---- opening ---- */

static void unit_free(struct unit *u)
{
    loop_timer_stop(&u->close);
    list_remove(&u->node);
    free((char *)(uintptr_t)u->target.data);
    free(u);
}

static disk_target_opened_fn on_opened;
static disk_target_end_fn on_ended;
static disk_target_closed_fn on_closed;

/* Half of the descriptors of the process are for files of chunks. */
static uint32_t open_chunks_of(unsigned target_count)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return OPEN_CHUNKS_MIN;
    uint64_t share = limit.rlim_cur / 2 / target_count;
    return (uint32_t)clamp_u64(share, OPEN_CHUNKS_MIN, OPEN_CHUNKS_MAX);
}

static struct disk_target_config config_of(const struct daemon_config *c,
                                           const struct daemon_target *t)
{
    struct disk_target_config config = c->common;
    uint64_t share = REQUEST_BYTES / c->target_count;
    config.name = t->name;
    config.data = t->data;
    config.listen = t->listen;
    config.address = t->address[0] ? t->address : NULL;
    config.request_bytes_max = clamp_u64(share, REQUEST_BYTES_MIN, REQUEST_BYTES_MAX);
    config.open_chunks_max = open_chunks_of(c->target_count);
    config.index_memory_max = memory_limit_bytes() / INDEX_MEMORY_SHARE / c->target_count;
    return config;
}

static void learn_metaservers(const struct unit *u)
{
    struct daemon *d = u->d;
    const char *address;
    for (unsigned i = 0;
         i < CHUNKSERVER_METASERVERS_MAX && (address = disk_target_metaserver(u->dt, i)); i++) {
        (void)snprintf(d->learnt[i], sizeof d->learnt[i], "%s", address);
        d->learnt_count = i + 1;
    }
}

/* Adds the metaservers that this process's targets have learnt to those of the configuration. */
static void add_learnt(struct daemon *d, struct disk_target_config *c)
{
    EACH_UNIT(d, u)
    if (u->state == UNIT_SERVING && disk_target_has_lease(u->dt))
        learn_metaservers(u);
    for (unsigned i = 0; i < d->learnt_count; i++) {
        unsigned at = 0;
        while (at < c->metaserver_count && strcmp(c->metaservers[at], d->learnt[i]) != 0)
            at++;
        if (at == c->metaserver_count && at < CHUNKSERVER_METASERVERS_MAX)
            c->metaservers[c->metaserver_count++] = d->learnt[i];
    }
}

/* `initializes`: a directory without a label becomes a new target. Otherwise the opening ends with
 * -ERR_NO_ENTRY. */
static void unit_open(struct unit *u, bool initializes)
{
    struct disk_target_config config = config_of(u->d->config, &u->target);
    config.incarnation_above = u->incarnation_above;
    add_learnt(u->d, &config);
    config.keep_out = !initializes;
    u->state = UNIT_OPENING;
    u->failed = u->refused = u->unclean = false;
    u->dt = disk_target_begin(u->d->loop, &config, on_opened, on_ended, u);
}

/* Records why the target is down. Logs only a new reason, not each retry. */
static void unit_down(struct unit *u, int status, const char *text)
{
    struct err_text before = u->why;
    u->status = status;
    (void)err_set(ERR_CONFIG, &u->why, "%s", text);
    if (strcmp(before.text, u->why.text) != 0)
        log_error("target.down", "name=%s why=\"%s\"", u->target.name, u->why.text);
}

static void unit_down_unlabelled(struct unit *u)
{
    struct err_text text;
    unsigned number = u->target.number ? u->target.number : 1;
    (void)err_set(ERR_NO_ENTRY, &text,
                  "data directory %.100s is not initialized: is its disk mounted? To initialize a "
                  "new disk, run: cairn-chunkserver --init %u",
                  u->target.data, number);
    u->state = UNIT_DOWN;
    unit_down(u, -ERR_NO_ENTRY, text.text);
}

/* Decides on directories without a label. At a server's first start none is a target, and all are
 * initialized. Later such a directory counts as an unmounted disk, until the operator runs
 * --init. */
static void unlabelled_decide(struct daemon *d)
{
    bool initializes = !d->settled && !d->stopping;
    /* Wait for all directories, because one with a label shows that this is no first start. */
    if (initializes && count_of(d, UNIT_OPENING) + count_of(d, UNIT_CLOSING) > 0)
        return;
    EACH_UNIT(d, u)
    {
        if (u->state != UNIT_UNLABELLED)
            continue;
        d->settled = true;
        if (u->removed)
            unit_free(u);
        else if (initializes)
            unit_open(u, true);
        else
            unit_down_unlabelled(u);
    }
}

static void unit_close_soon(struct unit *u)
{
    u->state = UNIT_CLOSING;
    loop_timer_start_ms(&u->close, 0);
}

/* The name of a serving target with the same uuid, or NULL. */
static const char *twin_of(const struct unit *u)
{
    EACH_UNIT(u->d, other)
    if (other != u && other->state == UNIT_SERVING &&
        memcmp(disk_target_uuid(other->dt), disk_target_uuid(u->dt), sizeof(struct uuid)) == 0)
        return other->target.name;
    return NULL;
}

static void warn_of_shared_disk(const struct unit *u)
{
    EACH_UNIT(u->d, other)
    if (other != u && other->state == UNIT_SERVING &&
        disk_target_device(other->dt) == disk_target_device(u->dt)) {
        log_warn("target.shares_disk",
                 "name=%s with=%s: both directories are on the same file system, so its capacity "
                 "is counted twice and they will fail together",
                 u->target.name, other->target.name);
        return;
    }
}

static void on_opened(void *arg, int status, const struct err_text *why)
{
    struct unit *u = arg;
    struct daemon *d = u->d;
    const char *twin = status == 0 ? twin_of(u) : NULL;
    struct err_text text = *why;
    if (status != -ERR_NO_ENTRY)
        d->settled = true;
    if (status == 0 && twin)
        status = err_set(
            ERR_CONFIG, &text,
            "data directory %.100s is a copy of %.80s; remove one of them from the configuration",
            u->target.data, twin);
    else if (status != 0 && text.text[0] == '\0')
        (void)err_set((enum err) - status, &text, "cannot start: %s", err_text(status));
    u->status = status;
    if (status == 0) {
        u->state = UNIT_SERVING;
        u->why = (struct err_text){""};
        warn_of_shared_disk(u);
        if (d->serves)
            d->serves(d->arg);
        if (d->stopping || u->removed)
            disk_target_stop(u->dt);
    } else {
        if (status == -ERR_CANCELLED) /* by a stop or a reload, so it is no failure */
            u->status = 0;
        else if (status != -ERR_NO_ENTRY)
            unit_down(u, status, text.text);
        unit_close_soon(u);
    }
    unlabelled_decide(d);
    end_if_all_down(d);
}

/* ---- closing ---- */

static void on_ended(void *arg, enum disk_target_end how)
{
    struct unit *u = arg;
    learn_metaservers(u);
    u->incarnation_above = disk_target_incarnation_above(u->dt);
    u->failed = how == DISK_TARGET_FAILED;
    u->refused = how == DISK_TARGET_REFUSED || how == DISK_TARGET_MISFIT;
    u->d->is_misfit |= how == DISK_TARGET_MISFIT;
    u->retired = how == DISK_TARGET_REMOVED;
    unit_close_soon(u);
    if (how == DISK_TARGET_SHUT_DOWN) {
        u->d->is_shut_down = true;
        daemon_stop(u->d);
    }
    if (u->failed)
        (void)err_set(ERR_TARGET_FAILED, &u->why, "the disk of %.150s has failed", u->target.data);
    else if (u->refused)
        (void)err_set(ERR_REFUSED, &u->why,
                      "the cluster has no record of disk %.80s, or knows it by another number; see "
                      "register.refused in the log",
                      u->target.name);
    if (u->failed || u->refused)
        log_error("target.down", "name=%s why=\"%s\" still_serving=%u", u->target.name, u->why.text,
                  count_of(u->d, UNIT_SERVING));
    end_if_all_down(u->d);
}

static void on_close(void *arg)
{
    struct unit *u = arg;
    disk_target_close(u->dt, on_closed);
}

static void on_closed(void *arg, int status)
{
    struct unit *u = arg;
    struct daemon *d = u->d;
    u->dt = NULL;
    u->state = UNIT_DOWN;
    if (status != 0 && u->status == 0) {
        u->unclean = true;
        log_error("target.unclean", "name=%s error=%s: some data could not be written",
                  u->target.name, err_name(status));
    }
    if (u->status == -ERR_NO_ENTRY)
        u->state = UNIT_UNLABELLED;
    if (u->removed) {
        unit_free(u);
        loop_timer_start_ms(&d->retry, 0); /* another one may have waited for its address */
    } else if (!d->stopping && u->status == 0 && !u->failed && !u->refused && !u->retired)
        unit_open(u, false); /* it asked for a restart, or was removed and added again */
    unlabelled_decide(d);
    end_if_all_down(d);
}

static void on_retry(void *arg)
{
    struct daemon *d = arg;
    EACH_UNIT(d, u)
    if (u->state == UNIT_DOWN && u->status != 0 && !u->removed && !d->stopping)
        unit_open(u, false);
    loop_timer_start_ms(&d->retry, RETRY_MS);
}

/* ---- from outside ---- */

static struct unit *unit_add(struct daemon *d, const struct daemon_target *target)
{
    struct unit *u = xcalloc(1, sizeof *u);
    u->d = d;
    u->target = *target;
    u->target.data = xstrdup(target->data);
    loop_timer_init(&u->close, d->loop, on_close, u);
    list_append(&d->units, &u->node);
    return u;
}

struct daemon *daemon_create(struct loop *loop, const struct daemon_config *config,
                             daemon_ended_fn *ended, void *arg)
{
    struct daemon *d = calloc(1, sizeof *d);
    CHECK(d != NULL && config->target_count > 0);
    *d = (struct daemon){.magic = DAEMON_MAGIC,
                         .loop = loop,
                         .config = config,
                         .ended = ended,
                         .arg = arg,
                         .serves = config->serves};
    list_init(&d->units);
    loop_timer_init(&d->retry, loop, on_retry, d);
    loop_timer_init(&d->close_limit, loop, on_close_limit, d);
    loop_timer_init(&d->end, loop, on_end, d);
    for (unsigned i = 0; i < config->target_count; i++)
        unit_open(unit_add(d, &config->targets[i]), false);
    loop_timer_start_ms(&d->retry, RETRY_MS);
    return d;
}

static const struct daemon_target *target_in(const struct daemon_config *config,
                                             const struct daemon_target *target)
{
    for (unsigned i = 0; i < config->target_count; i++)
        if (config->targets[i].number == target->number &&
            strcmp(config->targets[i].data, target->data) == 0)
            return &config->targets[i];
    return NULL;
}

static bool is_known(const struct daemon *d, const struct daemon_target *target)
{
    EACH_UNIT(d, u)
    if (!u->removed && u->target.number == target->number &&
        strcmp(u->target.data, target->data) == 0)
        return true;
    return false;
}

int daemon_reload(struct daemon *d, const struct daemon_config *config, struct err_text *why)
{
    const struct daemon_config *before = d->config;
    CHECK_OBJ(d, DAEMON_MAGIC);
    if (strcmp(config->name, before->name) != 0 || strcmp(config->listen, before->listen) != 0 ||
        strcmp(config->common.host, before->common.host) != 0 ||
        memcmp(&config->common.cluster, &before->common.cluster, sizeof(struct uuid)) != 0)
        return err_set(
            ERR_CONFIG, why,
            "name, key, host and listen cannot be changed by a reload; restart the chunkserver");
    d->config = config;
    if (d->stopping || d->has_ended)
        return 0;
    EACH_UNIT(d, u)
    {
        u->removed = !target_in(config, &u->target);
        if (u->removed && u->state == UNIT_SERVING)
            disk_target_stop(u->dt);
        else if (u->removed && u->state == UNIT_OPENING)
            disk_target_cancel_begin(u->dt);
        else if (u->removed && u->state == UNIT_DOWN)
            unit_free(u);
        else if (u->state == UNIT_DOWN && !u->failed && !u->retired)
            unit_open(u, false);
    }
    for (unsigned i = 0; i < config->target_count; i++)
        if (!is_known(d, &config->targets[i]))
            unit_open(unit_add(d, &config->targets[i]), false);
    return 0;
}

void daemon_stop(struct daemon *d)
{
    CHECK_OBJ(d, DAEMON_MAGIC);
    if (d->stopping || d->has_ended)
        return;
    d->stopping = true;
    EACH_UNIT(d, u)
    {
        if (u->state == UNIT_SERVING)
            disk_target_stop(u->dt);
        else if (u->state == UNIT_OPENING)
            disk_target_cancel_begin(u->dt);
    }
    unlabelled_decide(d);
    end_if_all_down(d);
}

void daemon_destroy(struct daemon *d)
{
    CHECK_OBJ(d, DAEMON_MAGIC);
    CHECK(d->has_ended);
    loop_timer_stop(&d->end);
    EACH_UNIT(d, u)
    {
        CHECK(u->dt == NULL);
        unit_free(u);
    }
    d->magic = 0;
    free(d);
}

unsigned daemon_serving(const struct daemon *d)
{
    return count_of(d, UNIT_SERVING);
}

unsigned daemon_busy(const struct daemon *d)
{
    return count_of(d, UNIT_OPENING) + count_of(d, UNIT_CLOSING);
}

struct disk_target *daemon_target(struct daemon *d, unsigned number)
{
    EACH_UNIT(d, u)
    if (u->target.number == number && u->state == UNIT_SERVING)
        return u->dt;
    return NULL;
}

const char *daemon_trouble(const struct daemon *d)
{
    EACH_UNIT(d, u)
    if (u->why.text[0] != '\0')
        return u->why.text;
    return "";
}

int daemon_make_target(const struct daemon_config *config, unsigned number, struct uuid *ret_target,
                       struct err_text *why)
{
    for (unsigned i = 0; i < config->target_count; i++) {
        const struct daemon_target *t = &config->targets[i];
        if (t->number != number && !(t->number == 0 && number == 1))
            continue;
        struct disk_target_config c = config_of(config, t);
        return disk_target_make(&c, ret_target, why);
    }
    return err_set(ERR_CONFIG, why, "the configuration has no disk number %u in [targets]", number);
}
