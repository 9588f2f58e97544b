/* Asks the cluster every two seconds, and keeps what it learns. */
#include "services/web/watch.h"

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"

#include "common/base/banned.h"

enum { CURRENT_MS = 8000 }; /* an older look is stale, whatever delays the next */

/* One attempt. While it runs it belongs to the worker. */
struct attempt {
    struct work work;
    struct probe probe;
    struct look *look; /* the result; NULL = it failed, and `outage` says why */
    struct health_report outage;
};

struct watcher {
    struct watch watch;
    struct attempt attempt;
    struct work_pool *pool;
    struct loop_timer timer;
    uint64_t begun_ms;
};

/* ---- on the worker ---- */

static void attempt_run(struct work *work)
{
    struct attempt *a = CONTAINER_OF(work, struct attempt, work);
    struct probe *p = &a->probe;
    struct err_text why = {""};
    a->look = NULL;
    a->outage = (struct health_report){.lines = NULL};
    int status = probe_begin(p, &why);
    if (status == 0)
        status = look_fetch(p->client, p->cluster, &a->look, &why);
    if (status == 0)
        probe_succeed(p, &a->look->survey.status);
    else
        probe_fail(p, status, &why, &a->outage);
}

/* ---- on the loop ---- */

static void take_look(struct watch *w, struct look *take)
{
    look_destroy(w->before);
    w->before = w->last;
    w->last = take;
    history_add(&w->history, w->last, w->before);
    rebuild_see(&w->rebuild, w->last, w->before);
    if (w->before)
        changes_compare(&w->changes, w->last, w->before);
}

static void attempt_done(struct work *work)
{
    struct watcher *watcher = CONTAINER_OF(work, struct watcher, attempt.work);
    struct attempt *a = &watcher->attempt;
    struct watch *w = &watcher->watch;
    bool was_out = w->outage.line_count > 0;
    w->key = a->probe.key;
    w->metas = a->probe.metas;
    health_release(&w->outage);
    w->outage = a->outage;
    if (a->look)
        take_look(w, a->look);
    if (was_out && a->look) {
        log_info("web.connected", "leader=m%u", a->look->survey.status.leader);
        changes_note(&w->changes, HEALTH_OK, "The cluster responds again");
    } else if (!was_out && !a->look) {
        log_warn("web.no_status", "problem=\"%s\"", w->outage.lines[0].text);
        changes_note(&w->changes, HEALTH_ERR, "The cluster does not respond");
    }
    loop_timer_start_at_ms(&watcher->timer, watcher->begun_ms + HISTORY_STEP_MS);
}

static void attempt_begin(void *arg)
{
    struct watcher *watcher = arg;
    watcher->begun_ms = loop_now_ms();
    CHECK(work_submit(watcher->pool, &watcher->attempt.work) == 0);
}

struct watch *watch_start(struct loop *loop, const char *cluster,
                          const struct client_cluster *named)
{
    struct watcher *watcher = xcalloc(1, sizeof *watcher);
    struct attempt *a = &watcher->attempt;
    a->work = (struct work){.run = attempt_run, .done = attempt_done};
    probe_init(&a->probe, "cairn web", cluster, named);
    watcher->watch.key = named->key;
    watcher->pool = work_pool_create(loop, 1, 2);
    watcher->watch.usage = usage_create(watcher->pool, &a->probe);
    loop_timer_init(&watcher->timer, loop, attempt_begin, watcher);
    attempt_begin(watcher);
    return &watcher->watch;
}

const struct look *watch_current(const struct watch *w)
{
    if (w->outage.line_count > 0 || !w->last)
        return NULL;
    return loop_now_ms() - w->last->at_ms <= CURRENT_MS ? w->last : NULL;
}

const struct health_report *watch_health(const struct watch *w)
{
    static struct health_line line = {.health = HEALTH_ERR,
                                      .code_size = sizeof "NO_STATUS" - 1,
                                      .text = "NO_STATUS  cairn web is waiting for the cluster; if "
                                              "this persists, run: cairn meta ls"};
    static const struct health_report waiting = {
        .health = HEALTH_ERR, .lines = &line, .line_count = 1};
    const struct look *look = watch_current(w);
    if (look)
        return &look->survey.report;
    return w->outage.line_count > 0 ? &w->outage : &waiting;
}
