/* Remembers the clients that were in the way of a snapshot, and ends their sessions. */
#include "metaserver/sessions/obstacles.h"

#include <stdlib.h>

#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    MEMORY_MS = 120000, /* two tries of a schedule */
    HOLD_MS = 180000,
};

/* One for each client's key, and for each session with a server's key. */
struct obstacle {
    struct uuid owner;
    uint64_t session, root;
    uint64_t blamed_ms; /* 0 = not since the leader has last acted */
    uint64_t held_until_ms;
    char name[SESSION_NAME_SIZE];
};

static uint64_t key_of(const struct uuid *owner, uint64_t session)
{
    return uuid_is_custom(owner) ? number_of_key(owner) : session;
}

static bool is_blamed(const struct obstacle *o)
{
    return o->blamed_ms != 0 && loop_now_ms() < o->blamed_ms + MEMORY_MS;
}

static void forget_old(struct map *all)
{
    MAP_EACH(e, all) {
        const struct obstacle *o = e->value;
        if (!is_blamed(o) && loop_now_ms() >= o->held_until_ms)
            free(map_remove(all, e->key));
    }
}

void obstacles_blame(struct metaserver *m, const struct session_state *s)
{
    struct map *all = &m->sessions->obstacles;
    struct obstacle *o = map_get(all, key_of(&s->owner, s->id));
    if (s->rights & CLIENT_READ_ONLY)
        return;
    if (!o) {
        forget_old(all);
        o = xcalloc(1, sizeof *o);
        (void)map_put(all, key_of(&s->owner, s->id), o);
    }
    o->owner = s->owner;
    o->session = s->id;
    o->root = s->root;
    o->blamed_ms = loop_now_ms();
    session_name(s, o->name);
}

static void end_sessions(struct metaserver *m, const struct obstacle *o, bool ends_all)
{
    MAP_EACH(e, &m->sessions->by_id) {
        struct session_state *s = e->value;
        bool is_its =
            s->id == o->session || (ends_all && memcmp(&s->owner, &o->owner, sizeof s->owner) == 0);
        s->is_ousted = s->is_ousted || is_its;
        if (is_its && !s->expiring)
            session_expire(m, s);
    }
}

void obstacles_remove(struct metaserver *m, uint64_t dir)
{
    MAP_EACH(e, &m->sessions->obstacles) {
        struct obstacle *o = e->value;
        if (!is_blamed(o) ||
            !fs_scope_admits(meta_view(m), (struct fs_scope){.dir = dir}, 0, o->root))
            continue;
        log_warn("snapshot.forced", "client=\"%s\": this client is delaying a scheduled snapshot",
                 o->name);
        end_sessions(m, o, loop_now_ms() < o->held_until_ms);
        o->blamed_ms = 0;
        o->held_until_ms = uuid_is_custom(&o->owner) ? loop_now_ms() + HOLD_MS : 0;
    }
}

void obstacles_forgive(struct metaserver *m)
{
    MAP_EACH(e, &m->sessions->obstacles)
        ((struct obstacle *)e->value)->held_until_ms = 0;
}

bool obstacles_hold_key(const struct metaserver *m, const struct uuid *owner)
{
    const struct obstacle *o = map_get(&m->sessions->obstacles, key_of(owner, 0));
    return o && loop_now_ms() < o->held_until_ms;
}
