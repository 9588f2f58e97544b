/* Builds all that the dashboard shows as one JSON reply, so that its parts are of the same
 * moment.
 *
 * A *look* is the result of one query of the cluster. The *watch* keeps the last two that
 * succeeded, `last` and `before`, and rates are the differences between them. During an outage,
 * `last` is still shown, with its age; watch_current is then NULL. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/wire/load.h"
#include "admin/text/json.h"
#include "admin/report/quotas.h"
#include "admin/report/server_text.h"
#include "admin/report/sessions.h"
#include "admin/report/snapshots.h"
#include "services/web/replies.h"

#include "common/base/banned.h"
#include "admin/requests/targets.h"

static json_t *disk_json(const struct watch *w, const struct rec_target_status *t)
{
    const struct wire_figures *f = &t->figures;
    struct activity a = disk_activity(w->last, t, w->before);
    return json_pack(
        "{s:s s:o s:o s:o s:o s:s s:b s:b s:b s:o s:o s:o s:o s:i s:o s:o s:o s:o}", "class",
        disk_class_name(t->disk_class), "device", json_of_slice(t->device), "id",
        json_of_slice(t->name), "place",
        json_of_slice(t->directory.size ? disk_place(t) : t->address), "bytes_moved",
        json_of_number(f->stray_bytes + f->moved_bytes), "condition", target_condition(t), "is_up",
        t->state == TARGET_UP, "is_full", health_is_full(f), "is_slow",
        t->state == TARGET_UP && (t->pace >= PACE_SLOW || t->hang_ms > 0), "bytes_total",
        json_of_number(f->bytes_total), "bytes_used", json_of_number(f->bytes_used),
        "bytes_reserve", json_of_number(f->bytes_reserve), "bytes_cairn",
        json_of_number(f->chunk_bytes), "inodes_percent", (int)figures_inodes_percent(f), "read",
        rate_json(a.load.read_bytes, a.ms), "write", rate_json(a.load.write_bytes, a.ms), "busy",
        rate_json(a.load.latency.sum_us, a.ms * 1000000), "mean_us", mean_json(&a.load.latency));
}

/* As `cairn server drain --wait` decides it: no disk holds a copy, or may get one, and the
 * metaservers keep their majority. */
static bool is_safe_to_power_off(const struct look *look, const struct server_row *server)
{
    unsigned drained = 0;
    for (unsigned i = 0; i < look->disk_count; i++) {
        const struct rec_target_status *t = &look->disks[i];
        if (!is_same_server(t, &server->sum) || t->state == TARGET_OUT)
            continue;
        if (t->slots > 0 || t->admin != TARGET_DRAINING || t->may_have_lost)
            return false;
        drained++;
    }
    return drained > 0 && !metaserver_needed_at(&look->survey.status, server->sum.address);
}

static json_t *servers_with_disks(const struct watch *w)
{
    unsigned count;
    const struct look *look = w->last;
    struct server_row *rows = servers_of(&look->survey.status, &count);
    json_t *list = json_array();
    for (const struct server_row *row = rows; row < rows + count; row++) {
        json_t *disks = json_array();
        for (unsigned i = 0; i < look->disk_count; i++)
            if (is_same_server(&look->disks[i], &row->sum))
                json_array_append_new(disks, disk_json(w, &look->disks[i]));
        json_array_append_new(
            list, json_pack("{s:o s:o s:o s:b s:o}", "id", json_of_text(row->name), "address",
                            json_of_slice(row->sum.address), "release",
                            json_of_slice(row->sum.release), "safe_to_power_off",
                            watch_current(w) && is_safe_to_power_off(look, row), "disks", disks));
    }
    free(rows);
    return list;
}

static json_t *clients_with_rates(const struct watch *w)
{
    json_t *list = json_array();
    for (unsigned i = 0; i < w->last->session_count; i++) {
        struct activity a = session_activity(&w->last->sessions[i], w->before);
        json_t *row = session_json(&w->last->sessions[i]);
        json_object_del(row, "load");
        json_object_update_new(row, json_pack("{s:o s:o s:o s:o s:o}", "read",
                                              rate_json(a.load.read_bytes, a.ms), "write",
                                              rate_json(a.load.write_bytes, a.ms), "calls",
                                              rate_json(latency_count(&a.load.latency), a.ms),
                                              "weight", rate_json(load_weight(&a.load), a.ms),
                                              "mean_us", mean_json(&a.load.latency)));
        json_array_append_new(list, row);
    }
    return list;
}

static json_t *known_clients(const struct look *look)
{
    json_t *list = json_array();
    struct rec_client_info c;
    int64_t now_ns = look->survey.status.time_ns;
    for (struct slice at = look->client_list.clients.raw; rec_client_info_next(&at, &c);) {
        uint64_t age_ns = c.seen_ns < now_ns ? (uint64_t)now_ns - (uint64_t)c.seen_ns : 0;
        json_array_append_new(
            list, json_pack("{s:o s:o s:o s:i s:b s:b s:o}", "name", json_of_slice(c.name), "only",
                            json_of_slice(c.path), "release", json_of_slice(c.release), "sessions",
                            (int)c.sessions, "watches", (c.rights & CLIENT_WATCH) != 0,
                            "is_refused", c.is_refused, "seen_age_ms",
                            c.seen_ns ? json_of_number(age_ns / 1000000) : json_null()));
    }
    return list;
}

/* The name of a metaserver's machine, or "". It comes from the last look, even an old one,
 * because the name matters most when there is no leader. */
static const char *machine_name(const struct look *last, uint32_t node,
                                char ret_name[TARGET_NAME_MAX])
{
    struct rec_meta_status m;
    if (!last)
        return "";
    for (struct slice at = last->survey.status.metas.raw; rec_meta_status_next(&at, &m);)
        if (m.node == node)
            return meta_machine_name(&last->survey.status, &m, ret_name);
    return "";
}

static json_t *metas_now(const struct watch *w)
{
    json_t *list = json_array();
    char name[TARGET_NAME_MAX];
    for (const struct probe_meta *m = w->metas.items; m < w->metas.items + w->metas.count; m++)
        json_array_append_new(list, json_pack("{s:i s:o s:o s:b}", "id", (int)m->node, "machine",
                                              json_of_text(machine_name(w->last, m->node, name)),
                                              "address", json_of_text(m->address), "up", m->is_up));
    return list;
}

/* In the words of health, so that the dashboard never shows two different figures. */
static json_t *redundancy_json(const struct msg_status_r *s)
{
    char text[HEALTH_DEGRADED_SIZE], share[TEXT_SIZE];
    if (s->shards_unavailable > 0)
        return json_sprintf("%s is unavailable",
                            health_share(s, s->shards_unavailable, s->bytes_unavailable, share));
    return s->shards_under > 0 ? json_string(health_degraded_text(s, text)) : json_null();
}

static json_t *largest_users(const struct owner_list *list)
{
    enum { SHOWN_MAX = 10 };
    json_t *users = json_array();
    for (size_t i = 0; i < list->count && json_array_size(users) < SHOWN_MAX; i++)
        if (owner_kind(list->items[i].owner) == OWNER_USER && list->items[i].stored_bytes > 0)
            (void)json_array_append_new(users, owner_json(list, &list->items[i]));
    return users;
}

static json_t *protection_of(const struct look *l)
{
    if (l->summaries.rows.size == 0)
        return json_null();
    return protection_json(&l->summaries, &l->survey.status, &l->snapshot_list,
                           bytes_slice(&l->quotas));
}

static json_t *last_json(const struct watch *w, uint64_t now_ms)
{
    json_t *status = survey_json(&w->last->survey);
    json_object_del(status, "servers");
    json_object_del(status, "problems");
    return json_pack("{s:o s:o s:o s:o s:o s:o s:o s:o s:o s:o s:o s:o}", "protection",
                     protection_of(w->last), "largest_users", largest_users(&w->last->owners),
                     "redundancy", redundancy_json(&w->last->survey.status), "rebuild",
                     rebuild_json(&w->rebuild, w->last), "growth", history_growth_json(&w->history),
                     "age_ms", json_of_number(now_ms - w->last->at_ms), "status", status, "servers",
                     servers_with_disks(w), "clients", clients_with_rates(w), "known_clients",
                     known_clients(w->last), "quotas", quotas_json(bytes_slice(&w->last->quotas)),
                     "snapshots",
                     snapshot_dirs_json(&w->last->snapshot_list, w->last->survey.status.time_ns));
}

/* Debian's packages compress the guide. */
static json_t *guide_json(void)
{
    char compressed[PATH_MAX];
    (void)snprintf(compressed, sizeof compressed, "%s.gz", web_guide_path);
    return json_pack("{s:s s:s}", "url", web_guide_url, "path",
                     access(compressed, F_OK) == 0 ? compressed : web_guide_path);
}

json_t *overview_json(const struct watch *w, uint64_t history_ms)
{
    uint64_t now_ms = loop_now_ms();
    const struct health_report *report = watch_health(w);
    return json_pack("{s:o s:o s:s s:o s:b s:o s:o s:o s:o}", "guide", guide_json(), "space",
                     history_space_json(&w->history, now_ms), "health", health_name(report->health),
                     "problems", problems_json(report), "is_current", watch_current(w) != NULL,
                     "metaservers", metas_now(w), "last",
                     w->last ? last_json(w, now_ms) : json_null(), "history",
                     history_json(&w->history, now_ms, history_ms), "changes",
                     changes_json(&w->changes, now_ms));
}
