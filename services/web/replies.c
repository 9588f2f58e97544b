/* The paths of `cairn web`. */
#include "services/web/replies.h"

#include <stdlib.h>
#include <string.h>

#include "admin/text/json.h"
#include "admin/report/job_text.h"
#include "admin/report/server_text.h"
#include "admin/report/sessions.h"

#include "common/base/banned.h"

#define API "/api/v1/"

static json_t *status_of(const struct look *l)
{
    return survey_json(&l->survey);
}

static json_t *servers_of_look(const struct look *l)
{
    return servers_json(&l->survey.status);
}

static json_t *targets_of(const struct look *l)
{
    return targets_json(&l->survey.status);
}

static json_t *jobs_of(const struct look *l)
{
    return jobs_json(&l->survey.status, &l->survey.jobs);
}

static json_t *clients_of(const struct look *l)
{
    return sessions_json(&l->session_list);
}

static const struct {
    const char *path;
    json_t *(*json)(const struct look *l);
} lists[] = {
    {API "status", status_of}, {API "servers", servers_of_look}, {API "targets", targets_of},
    {API "jobs", jobs_of},     {API "clients", clients_of},
};

static const struct {
    const char *path, *name, *type;
} files[] = {
    {"/", "page.html", "text/html; charset=utf-8"},
    {"/page.css", "page.css", "text/css; charset=utf-8"},
    {"/page.js", "page.js", "text/javascript; charset=utf-8"},
    {"/commands.js", "commands.js", "text/javascript; charset=utf-8"},
    {"/draw.js", "draw.js", "text/javascript; charset=utf-8"},
    {API "openapi.json", "openapi.json", "application/json"},
};

static int append(const char *text, size_t size, void *body)
{
    bytes_append(body, text, size);
    return 0;
}

static void reply_json(struct http_reply *reply, int code, json_t *take_value)
{
    reply->code = code;
    reply->type = "application/json";
    (void)json_dump_callback(take_value, append, &reply->body,
                             JSON_COMPACT | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(6));
    bytes_append(&reply->body, "\n", 1);
    json_decref(take_value);
}

static void reply_error(struct http_reply *reply, int code, const char *text)
{
    reply_json(reply, code, json_pack("{s:o}", "error", json_of_text(text)));
}

/* This path needs no token, so the reply gives no details. */
static void reply_health(const struct watch *w, struct http_reply *reply)
{
    enum health health = watch_health(w)->health;
    *reply = (struct http_reply){.code = health == HEALTH_ERR ? 503 : 200, .type = "text/plain"};
    bytes_append(&reply->body, health_name(health), strlen(health_name(health)));
    bytes_append(&reply->body, "\n", 1);
}

static void reply_file(const char *name, const char *type, struct http_reply *reply)
{
    *reply = (struct http_reply){.code = 200, .type = type};
    for (const struct web_file *file = web_files; file->name; file++)
        if (strcmp(file->name, name) == 0)
            bytes_append(&reply->body, file->data, file->size);
}

/* `name` ends with its "=". */
static uint64_t number_of(const char *query, const char *name, uint64_t fallback)
{
    const char *at = strstr(query, name);
    return at ? strtoull(at + strlen(name), NULL, 10) : fallback;
}

void web_reply(const struct watch *w, const char *path, const char *query, struct http_reply *reply)
{
    const struct look *look = watch_current(w);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        if (strcmp(path, files[i].path) == 0) {
            reply_file(files[i].name, files[i].type, reply);
            return;
        }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        if (strcmp(path, lists[i].path) == 0) {
            if (look)
                reply_json(reply, 200, lists[i].json(look));
            else
                reply_error(reply, 503, watch_health(w)->lines[0].text);
            return;
        }
    if (strcmp(path, HTTP_OPEN_PATH) == 0) {
        reply_health(w, reply);
    } else if (strcmp(path, API "overview") == 0) {
        reply_json(reply, 200, overview_json(w, number_of(query, "history_ms=", HISTORY_MS)));
    } else if (strcmp(path, API "usage") == 0) {
        if (look) /* else the key may have been revoked */
            reply_json(reply, 200, usage_json(w->usage, number_of(query, "dir=", 0)));
        else
            reply_error(reply, 503, watch_health(w)->lines[0].text);
    } else if (strcmp(path, "/metrics") == 0) {
        *reply =
            (struct http_reply){.code = 200, .type = "text/plain; version=0.0.4; charset=utf-8"};
        metrics_write(w, &reply->body);
    } else {
        reply_error(reply, 404, "no such path; " API "openapi.json lists all paths");
    }
}
