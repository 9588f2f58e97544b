/* Remembers the clients that were in the way of a snapshot, and spares or ends their sessions.
 * No client may keep a scheduled snapshot from being taken for more than minutes (P10). But a
 * short outage of a mount's network should not cost the mount its unsent data (F34).
 *
 * - A key is *blamed* for MEMORY_MS after it has missed the vote of a pause, has lost a session,
 *   or has committed an unflushed tail that was then lost ("lost ends").
 * - A pause that succeeds *acquits* its participants of their missed votes.
 * - When a snapshot is overdue, obstacles_remove ends the blamed sessions. Their keys are then
 *   *held*: they get no new session for HOLD_MS. If a held key is blamed again, all its sessions
 *   end.
 * - A mount that is silent, or has just returned, is *spared*: the work waits for it.
 *   PATIENCE_MAX_MS (five minutes) limits both the key's unbroken *series* of delays and the sum
 *   of its silences.
 *
 * For example, a mount that is silent for two minutes at each hourly snapshot is spared twice.
 * In the third silence its sum reaches five minutes, and its session ends. */
#include "metaserver/sessions/obstacles.h"

#include <stdlib.h>

#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    MEMORY_MS = 120000, /* two tries of a schedule */
    HOLD_MS = 180000,
    SILENCE_MEMORY_MS = 3600000, /* so it lasts from one hourly snapshot to the next */
};

#define OWED_FOR_GOOD UINT64_MAX /* as owed_dir: no pause can acquit the key */

/* One for each client's key, and for each session with a server's key. */
struct obstacle {
    struct uuid owner;
    uint64_t session, root;
    uint64_t missed_ms; /* its last missed vote; 0 = none since it was acted on or acquitted */
    uint64_t lost_ms;   /* its last lost session or tail; 0 = none since it was acted on */
    uint64_t held_until_ms;
    uint64_t first_ms, last_ms; /* of its series of delays, which has no gap of MEMORY_MS */
    /* The first directory whose scheduled snapshot this series has delayed; 0 = none. Only a
     * scheduled snapshot of this directory can acquit the key. */
    uint64_t owed_dir;
    uint64_t silent_ms;  /* the sum of the silences for which work has waited */
    uint64_t counted_ms; /* up to when that counts */
    char name[SESSION_NAME_SIZE];
};

static uint64_t key_of(const struct uuid *owner, uint64_t session)
{
    return uuid_is_custom(owner) ? number_of_key(owner) : session;
}

static bool is_recent(uint64_t then_ms, uint64_t memory_ms)
{
    return then_ms != 0 && loop_now_ms() < then_ms + memory_ms;
}

static bool is_blamed(const struct obstacle *o)
{
    return is_recent(o->missed_ms, MEMORY_MS) || is_recent(o->lost_ms, MEMORY_MS);
}

static bool is_in_the_way(const struct obstacle *o)
{
    return is_blamed(o) || is_recent(o->last_ms, MEMORY_MS);
}

static void forget_old(struct map *all)
{
    MAP_EACH(e, all) {
        const struct obstacle *o = e->value;
        if (!is_in_the_way(o) && !is_recent(o->counted_ms, SILENCE_MEMORY_MS) &&
            loop_now_ms() >= o->held_until_ms)
            free(map_remove(all, e->key));
    }
}

/* Adds an entry only if the key has none. */
static struct obstacle *obstacle_of(struct metaserver *m, const struct session_state *s)
{
    struct map *all = &m->sessions->obstacles;
    struct obstacle *o = map_get(all, key_of(&s->owner, s->id));
    if (!o) {
        forget_old(all);
        o = xcalloc(1, sizeof *o);
        (void)map_put(all, key_of(&s->owner, s->id), o);
    }
    return o;
}

/* Work waits for the key now. */
static void note_delay(struct obstacle *o)
{
    if (!is_recent(o->last_ms, MEMORY_MS)) {
        o->first_ms = loop_now_ms();
        o->owed_dir = 0;
    }
    o->last_ms = loop_now_ms();
}

/* True if a pause or a job must wait for this session instead of ending it. The session must be
 * silent for less than its own timeout (`patience_ms`), or have just returned from a silence.
 * The client chooses that timeout itself. So the other two limits belong to its key, and neither
 * a keep-alive nor a new session renews them (P10). */
bool obstacles_spare(struct metaserver *m, const struct session_state *s)
{
    uint64_t now_ms = loop_now_ms(), silent_ms = session_silent_ms(m, s);
    bool is_silent = silent_ms >= HOLDER_SILENT_MS;
    if (silent_ms >= s->patience_ms || !(is_silent || is_recent(s->woke_ms, MEMORY_MS)))
        return false;
    struct obstacle *o = obstacle_of(m, s);
    note_delay(o);
    if (!is_recent(o->counted_ms, SILENCE_MEMORY_MS))
        o->silent_ms = 0;
    if (is_silent) {
        /* Add only the part of this silence that is not counted yet. */
        o->silent_ms += silent_ms < now_ms - o->counted_ms ? silent_ms : now_ms - o->counted_ms;
        o->counted_ms = now_ms;
    }
    return o->silent_ms < PATIENCE_MAX_MS && now_ms < o->first_ms + PATIENCE_MAX_MS;
}

bool obstacles_exist(const struct metaserver *m)
{
    MAP_EACH(e, &m->sessions->obstacles)
        if (is_in_the_way(e->value))
            return true;
    return false;
}

void obstacles_excuse(struct metaserver *m)
{
    MAP_EACH(e, &m->sessions->obstacles)
        ((struct obstacle *)e->value)->first_ms = loop_now_ms();
}

static struct obstacle *name_culprit(struct metaserver *m, const struct session_state *s)
{
    struct obstacle *o = obstacle_of(m, s);
    o->owner = s->owner;
    o->session = s->id;
    o->root = s->root;
    session_name(s, o->name);
    return o;
}

/* The session is lost, or has lost an unflushed tail. A read-only session cannot delay a
 * snapshot. */
void obstacles_blame(struct metaserver *m, const struct session_state *s)
{
    if (!(s->rights & CLIENT_READ_ONLY))
        name_culprit(m, s)->lost_ms = loop_now_ms();
}

/* A pause has failed for lack of this session's vote. `scheduled_dir` is the pause's directory
 * if it was for a scheduled snapshot, and else 0. */
void obstacles_miss_vote(struct metaserver *m, const struct session_state *s,
                         uint64_t scheduled_dir)
{
    struct obstacle *o = name_culprit(m, s);
    o->missed_ms = loop_now_ms();
    note_delay(o);
    if (o->owed_dir == 0)
        o->owed_dir = scheduled_dir;
}

/* A pause has succeeded with this session. That clears the key's missed vote and ends its
 * series, unless the key has delayed a scheduled snapshot, and this pause was not that
 * snapshot's. Else a client could block a schedule for ever, and clear its record by voting in
 * other pauses (P10). The sum of its silences stays in any case. */
void obstacles_acquit(struct metaserver *m, const struct session_state *s, uint64_t scheduled_dir)
{
    struct obstacle *o = map_get(&m->sessions->obstacles, key_of(&s->owner, s->id));
    if (o && (o->owed_dir == 0 || o->owed_dir == scheduled_dir))
        o->missed_ms = o->last_ms = 0;
}

/* Ends the blamed session, or with `ends_all` each session of its key. `is_ousted` keeps that
 * loss from being blamed on the key again. */
static void end_sessions(struct metaserver *m, const struct obstacle *o, bool ends_all)
{
    MAP_EACH(e, &m->sessions->by_id) {
        struct session_state *s = e->value;
        bool is_its =
            s->id == o->session || (ends_all && memcmp(&s->owner, &o->owner, sizeof s->owner) == 0);
        s->is_ousted = s->is_ousted || is_its;
        if (is_its && !s->expiring)
            session_expire(m, s, "snapshot_overdue");
    }
}

void obstacles_remove(struct metaserver *m, uint64_t dir)
{
    MAP_EACH(e, &m->sessions->obstacles) {
        struct obstacle *o = e->value;
        if (!is_blamed(o) ||
            !fs_scope_admits(meta_view(m), (struct fs_scope){.dir = dir}, 0, o->root))
            continue;
        const struct session_state *s = session_find(m, o->session);
        if (s && obstacles_spare(m, s)) {
            /* A lost tail removes a snapshot after its pause has succeeded. So from now on such
             * a success must not end the series. */
            o->owed_dir = OWED_FOR_GOOD;
            continue;
        }
        log_warn("snapshot.forced", "client=\"%s\": this client is delaying a scheduled snapshot",
                 o->name);
        end_sessions(m, o, loop_now_ms() < o->held_until_ms);
        o->missed_ms = o->lost_ms = 0;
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
