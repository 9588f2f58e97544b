/* When each client was last here, and with which release. `cairn upgrade` must name a host that is
 * switched off. The leader notes each request in memory, and logs the news.
 *
 * A *visit* is the last contact of one client key. It is *refused* if the client's release was
 * turned away at the hello. It is *news* if the client's row has another release or refusal, or
 * a time that is more than an hour older. */
#include <stdlib.h>
#include <string.h>

#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/visits.h"

#include "common/base/banned.h"

enum {
    LOG_EVERY_MS = 2000, /* whatever the clients do, they cause one entry in this time */
    LOGGED_MAX = 256,    /* visits of one entry; the others wait for the next */
};
#define HOUR_NS    (INT64_C(3600) * 1000000000) /* the time in a row lags by this at most */
#define REFUSAL_NS (24 * HOUR_NS)               /* so long status reports a refusal */

struct visit {
    struct uuid client;
    char name[FS_CLIENT_NAME_MAX + 1];
    struct program_info program;
    bool is_refused;
    int64_t time_ns;
};

/* The metaserver's map has at most one for each client. Ids are random, so a part is key enough. */
static uint64_t key_of(const struct uuid *client)
{
    return load_u64(client->bytes) ^ load_u64(client->bytes + 8);
}

static struct visit *add(struct metaserver *m, const struct fs_client *c)
{
    struct visit *v = xcalloc(1, sizeof *v);
    *v = (struct visit){
        .client = c->id, .program = c->program, .is_refused = c->is_refused, .time_ns = c->seen_ns};
    memcpy(v->name, c->name, sizeof v->name);
    free(map_put(&m->visits.by_client, key_of(&c->id), v));
    return v;
}

void visits_start(struct metaserver *m)
{
    struct fs_client c;
    for (bool is_first = true; fs_next_client(meta_view(m), is_first ? NULL : &c.id, &c) == 0;
         is_first = false)
        if (c.is_refused)
            (void)add(m, &c);
}

void visits_stop(struct metaserver *m)
{
    map_release_and_free(&m->visits.by_client);
}

void visits_note(struct metaserver *m, const struct rpc_remote *remote, bool is_refused)
{
    struct fs_client c;
    if (!meta_is_ready(m) || !remote->has_client_key || remote->program.level_max == 0)
        return;
    struct visit *v = map_get(&m->visits.by_client, key_of(&remote->identity.client));
    if (!v && fs_find_client(meta_view(m), &remote->identity.client, &c) != 0)
        return;
    v = v ? v : add(m, &c);
    /* A refusal ends when the client connects with another level, or in the role of a mount.
     * Other requests do not end it, because `cairn status` of a release still works when its
     * mounts are refused. */
    v->is_refused =
        is_refused || (v->is_refused && v->program.level_max == remote->program.level_max &&
                       remote->identity.role != ROLE_CLIENT);
    v->program = remote->program;
    v->time_ns = wall_cluster_ns();
}

static bool is_news(const struct visit *v, const struct fs_client *c)
{
    return v->time_ns - HOUR_NS > c->seen_ns || v->is_refused != c->is_refused ||
           v->program.level_max != c->program.level_max ||
           strcmp(v->program.release, c->program.release) != 0;
}

static void on_logged(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    (void)status; /* what a row lacks is still news at the next tick */
    m->visits.is_logging = false;
}

void visits_tick(struct metaserver *m)
{
    struct bytes news = {0}, removed = {0};
    struct fs_client c;
    uint32_t count = 0;
    if (m->visits.is_logging || loop_now_ms() < m->visits.log_at_ms)
        return;
    m->visits.log_at_ms = loop_now_ms() + LOG_EVERY_MS;
    MAP_EACH(e, &m->visits.by_client) {
        const struct visit *v = e->value;
        if (fs_find_client(meta_view(m), &v->client, &c) != 0) {
            put_u64(&removed, e->key);
        } else if (count < LOGGED_MAX && is_news(v, &c)) {
            put_rec_visit(&news, &(struct rec_visit){.client = v->client,
                                                     .time_ns = v->time_ns,
                                                     .release = slice_str(v->program.release),
                                                     .level_max = v->program.level_max,
                                                     .is_refused = v->is_refused});
            count++;
        }
    }
    for (size_t at = 0; at < removed.size; at += sizeof(uint64_t))
        free(map_remove(&m->visits.by_client, load_u64(removed.data + at)));
    if (count > 0 && space_of_cluster(m) != SPACE_NONE) {
        m->visits.is_logging = true;
        changes_propose(
            m, MESSAGE(client_visits, .visits = {.count = count, .raw = bytes_slice(&news)}),
            on_logged, NULL);
    }
    bytes_release(&news);
    bytes_release(&removed);
}

void visits_update(const struct metaserver *m, struct fs_client *c)
{
    const struct visit *v = map_get(&m->visits.by_client, key_of(&c->id));
    if (!v)
        return;
    c->seen_ns = v->time_ns > c->seen_ns ? v->time_ns : c->seen_ns;
    c->program = v->program;
    c->is_refused = v->is_refused;
}

void visits_report(const struct metaserver *m, struct msg_status_r *r)
{
    int64_t last_ns = 0, since_ns = wall_cluster_ns() - REFUSAL_NS;
    MAP_EACH(e, &m->visits.by_client) {
        const struct visit *v = e->value;
        if (!v->is_refused || v->time_ns < since_ns)
            continue;
        r->clients_refused++;
        if (v->time_ns < last_ns)
            continue;
        last_ns = v->time_ns;
        r->refused_client = slice_str(v->name);
        r->refused_release = slice_str(v->program.release);
    }
}
