/* The file in which the graphs and the changes outlive `cairn web`. */
#include "services/web/archive.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "common/net/work.h"

#include "common/base/banned.h"

enum { SAVE_MS = 300000 }; /* the file has about 300 KB */

struct archive {
    const struct watch *watch;
    struct work_pool *pool;
    struct loop_timer timer;
    /* The rest belongs to the worker while it writes. */
    struct work work;
    char path[PATH_MAX], *text;
};

char *archive_text(const struct watch *w, int64_t wall_ms)
{
    char cluster[UUID_TEXT_SIZE];
    uint64_t now_ms = loop_now_ms();
    uuid_format(&w->key.cluster, cluster);
    json_t *file = json_pack("{s:s s:I s:o s:o}", "cluster", cluster, "saved_ms",
                             (json_int_t)wall_ms, "ranges", history_save(&w->history, now_ms),
                             "changes", changes_json(&w->changes, now_ms));
    char *text = json_dumps(file, JSON_COMPACT);
    CHECK(text != NULL);
    json_decref(file);
    return text;
}

int archive_take(struct watch *w, const json_t *file, int64_t wall_ms)
{
    char ours[UUID_TEXT_SIZE];
    const char *cluster = json_string_value(json_object_get(file, "cluster"));
    int64_t saved_wall_ms = json_integer_value(json_object_get(file, "saved_ms"));
    if (!cluster || saved_wall_ms <= 0)
        return -ERR_CORRUPT;
    uuid_format(&w->key.cluster, ours);
    if (strcmp(cluster, ours) != 0)
        return -ERR_WRONG_CLUSTER;
    /* The wall clock may have been set back. */
    uint64_t saved_ms =
        loop_now_ms() - (wall_ms > saved_wall_ms ? (uint64_t)(wall_ms - saved_wall_ms) : 0);
    history_load(&w->history, json_object_get(file, "ranges"), saved_ms);
    changes_load(&w->changes, json_object_get(file, "changes"), saved_ms);
    changes_note(&w->changes, HEALTH_OK, "cairn web was restarted");
    return 0;
}

static void write_run(struct work *work)
{
    struct archive *a = CONTAINER_OF(work, struct archive, work);
    struct err_text why = {""};
    if (dir_put_secret(a->path, a->text, &why) != 0)
        log_warn("web.history_not_saved", "why=\"%s\"", why.text);
    free(a->text);
}

static void write_done(struct work *work)
{
    loop_timer_start_ms(&CONTAINER_OF(work, struct archive, work)->timer, SAVE_MS);
}

static void write_begin(void *arg)
{
    struct archive *a = arg;
    a->text = archive_text(a->watch, wall_now_ns() / 1000000);
    CHECK(work_submit(a->pool, &a->work) == 0);
}

/* A file that cannot be used may still be a year of another cluster. */
static void read_file(const struct archive *a, struct watch *w)
{
    char aside[PATH_MAX + 8];
    if (access(a->path, F_OK) != 0 && errno == ENOENT)
        return;
    json_t *file = json_load_file(a->path, 0, NULL);
    int status = archive_take(w, file, wall_now_ns() / 1000000);
    json_decref(file);
    if (status == 0)
        return;
    (void)snprintf(aside, sizeof aside, "%s.old", a->path);
    (void)rename(a->path, aside);
    log_warn("web.history_set_aside", "file=%s why=\"%s\"", aside,
             status == -ERR_CORRUPT ? "it cannot be read" : "it belongs to another cluster");
}

struct archive *archive_open(struct loop *loop, const char *directory, struct watch *w)
{
    struct archive *a = xcalloc(1, sizeof *a);
    a->watch = w;
    a->pool = work_pool_create(loop, 1, 1);
    a->work = (struct work){.run = write_run, .done = write_done};
    (void)snprintf(a->path, sizeof a->path, "%s/history.json", directory);
    read_file(a, w);
    loop_timer_init(&a->timer, loop, write_begin, a);
    write_begin(a); /* so that the log tells at once if it cannot be written */
    return a;
}

void archive_close(struct archive *a)
{
    if (!a)
        return;
    work_pool_destroy(a->pool);
    loop_timer_stop(&a->timer);
    a->text = archive_text(a->watch, wall_now_ns() / 1000000);
    write_run(&a->work);
    free(a);
}
