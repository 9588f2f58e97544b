/* Asks the cluster every two seconds, and keeps what it learns. */
#include "tools/web/watch.h"

#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"
#include "tools/cli/text.h"
#include "tools/cluster/admin.h"

#include "common/base/banned.h"

enum {
    ASK_MS = 3000,     /* the longest election that was measured, three times */
    META_ASK_MS = 500, /* for each metaserver, when there is no leader */
    CURRENT_MS = 8000, /* an older look is stale, whatever delays the next */
};

/* One attempt. While it runs it belongs to the worker. */
struct attempt {
    struct work work;
    char cluster[CLUSTER_TEXT_MAX];
    struct key key;
    struct blocking_client *client; /* NULL = not connected */
    struct look *look;              /* the result; NULL = it failed, and `why` says why */
    struct err_text why;
    struct watch_metas metas;
};

struct watcher {
    struct watch watch;
    struct attempt attempt;
    struct work_pool *pool;
    struct loop_timer timer;
    uint64_t begun_ms;
};

/* ---- on the worker ---- */

static void list_metas(struct wire_list list, struct watch_metas *ret_metas)
{
    struct rec_meta_status m;
    ret_metas->count = 0;
    while (ret_metas->count < MEMBERS_MAX && rec_meta_status_next(&list.raw, &m)) {
        struct watch_meta *one = &ret_metas->items[ret_metas->count++];
        *one = (struct watch_meta){.node = m.node, .is_up = m.up, .is_voter = m.voter};
        (void)snprintf(one->address, sizeof one->address, "%.*s", (int)m.address.size,
                       (const char *)m.address.data);
    }
}

/* Without a leader, asks each metaserver whether it is up. If their numbers are not known yet, the
 * first reply gives them. */
static void ask_metas(struct attempt *a)
{
    struct bytes bytes = {0};
    for (unsigned i = 0; i < a->metas.count;) {
        struct watch_meta *one = &a->metas.items[i++];
        struct msg_meta_member_r said;
        struct err_text why = {""};
        bytes_clear(&bytes);
        int status = member_ask(&a->key, one->address, MESSAGE(meta_member), META_ASK_MS,
                                MSG_meta_member_r, &bytes, &why);
        one->is_up = status == 0 || status == -ERR_WRONG_CLUSTER;
        if (status == -ERR_WRONG_CLUSTER) /* it runs: the fault is our key */
            a->work.status = err_set(ERR_WRONG_CLUSTER, &a->why, "a metaserver refuses the key");
        if (status == 0 && one->node == 0 &&
            decode_meta_member_r(bytes_slice(&bytes), &said) == 0 && said.metas.count > 0) {
            list_metas(said.metas, &a->metas);
            i = 0;
        }
    }
    bytes_release(&bytes);
}

static int connect_once(struct attempt *a)
{
    char why[BLOCKING_WHY_SIZE] = "";
    struct client_options options = {.cluster = a->cluster,
                                     .no_session = true,
                                     .no_cache = true,
                                     .connect_ms = ASK_MS,
                                     .deadline_ms = ASK_MS};
    int status = a->client ? 0 : blocking_start(&options, &a->client, why);
    return status == 0 ? 0 : err_set((enum err) - status, &a->why, "%.200s", why);
}

static void attempt_run(struct work *work)
{
    struct attempt *a = CONTAINER_OF(work, struct attempt, work);
    struct client_cluster named;
    if (client_cluster_parse(a->cluster, &named, &a->why) == 0)
        a->key = named.key;
    a->look = NULL;
    a->why.text[0] = '\0';
    work->status = connect_once(a);
    if (work->status == 0)
        work->status = look_fetch(a->client, a->cluster, &a->look, &a->why);
    if (a->look) {
        list_metas(a->look->survey.status.metas, &a->metas);
        return;
    }
    ask_metas(a);
    if (a->client && !may_come_back(work->status)) { /* the next attempt reads the key anew */
        (void)blocking_stop(a->client);
        a->client = NULL;
    }
}

/* ---- on the loop ---- */

static void judge_outage(struct watch *w, int status, const struct err_text *why)
{
    char text[HEALTH_LINE_MAX] = "NO_LEADER  the metaservers have no leader, so all clients wait; "
                                 "an election takes seconds, else see: cairn meta ls";
    unsigned up = 0, voters = 0;
    for (unsigned i = 0; i < w->metas.count; i++) {
        voters += w->metas.items[i].is_voter;
        up += w->metas.items[i].is_voter && w->metas.items[i].is_up;
    }
    if (!may_come_back(status))
        (void)snprintf(
            text, sizeof text,
            "NO_STATUS  the cluster gives no status (%.120s); check the key of cairn web",
            why->text);
    else if (up == 0)
        (void)snprintf(
            text, sizeof text,
            "NO_LEADER  no metaserver answers; start them, or look at the network of this host");
    else if (up <= voters / 2)
        (void)snprintf(
            text, sizeof text,
            "NO_LEADER  no majority: only %u of %u metaservers %s, so all clients wait; start the "
            "others",
            up, voters, text_plural(up, "answers", "answer"));
    health_insert(&w->outage, w->outage.cluster_lines++, "", HEALTH_ERR, text);
    for (unsigned i = 0; i < w->metas.count && may_come_back(status); i++)
        if (!w->metas.items[i].is_up && w->metas.items[i].node != 0)
            health_judge_meta_down(w->metas.items[i].node, slice_str(w->metas.items[i].address),
                                   &w->outage);
}

static void take_look(struct watch *w, struct look *take)
{
    look_destroy(w->before);
    w->before = w->last;
    w->last = take;
    history_add(&w->history, w->last, w->before);
    if (w->before)
        changes_compare(&w->changes, w->last, w->before);
}

static void attempt_done(struct work *work)
{
    struct watcher *watcher = CONTAINER_OF(work, struct watcher, attempt.work);
    struct attempt *a = &watcher->attempt;
    struct watch *w = &watcher->watch;
    bool was_out = w->outage.line_count > 0;
    w->key = a->key;
    w->metas = a->metas;
    health_release(&w->outage);
    if (a->look)
        take_look(w, a->look);
    else
        judge_outage(w, work->status, &a->why);
    if (was_out && a->look) {
        log_info("web.connected", "leader=m%u", a->look->survey.status.leader);
        changes_note(&w->changes, HEALTH_OK, "The cluster answers again");
    } else if (!was_out && !a->look) {
        log_warn("web.no_status", "problem=\"%s\"", w->outage.lines[0].text);
        changes_note(&w->changes, HEALTH_ERR, "The cluster does not answer");
    }
    loop_timer_start_at_ms(&watcher->timer, watcher->begun_ms + HISTORY_STEP_MS);
}

static void attempt_begin(void *arg)
{
    struct watcher *watcher = arg;
    watcher->begun_ms = loop_now_ms();
    CHECK(work_submit(watcher->pool, &watcher->attempt.work) == 0);
}

const struct watch *watch_start(struct loop *loop, const char *cluster,
                                const struct client_cluster *named)
{
    struct watcher *watcher = xcalloc(1, sizeof *watcher);
    struct attempt *a = &watcher->attempt;
    a->work = (struct work){.run = attempt_run, .done = attempt_done};
    a->key = watcher->watch.key = named->key;
    (void)snprintf(a->cluster, sizeof a->cluster, "%s", cluster);
    for (unsigned i = 0; i < named->count && i < MEMBERS_MAX; i++) {
        struct watch_meta *one = &a->metas.items[a->metas.count++];
        memcpy(one->address, named->address[i], CLIENT_ADDRESS_SIZE);
        one->is_voter = true;
    }
    watcher->pool = work_pool_create(loop, 1, 1);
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
    static struct health_line line = {
        .health = HEALTH_ERR,
        .code_size = sizeof "NO_STATUS" - 1,
        .text =
            "NO_STATUS  cairn web is waiting for the cluster; if this lasts, run: cairn meta ls"};
    static const struct health_report waiting = {
        .health = HEALTH_ERR, .lines = &line, .line_count = 1};
    const struct look *look = watch_current(w);
    if (look)
        return &look->survey.report;
    return w->outage.line_count > 0 ? &w->outage : &waiting;
}
