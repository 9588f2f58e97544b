/* The coordinator of a pause (pause.h). The map `participants` has one of three values for each
 * session, and `missing` counts those that are NOT_VOTED. Each phase needs new votes. An excused
 * participant stays excused in the prepare phase, but must vote as soon as it is heard again. */
#include "metaserver/leases/pause.h"

#include "common/base/check.h"

#include "common/base/banned.h"

#define NOT_VOTED ((void *)1)
#define VOTED     ((void *)2)
#define EXCUSED   ((void *)3)

void pause_init(struct pause *p, uint64_t id)
{
    *p = (struct pause){.id = id};
    map_init(&p->participants, id);
}

void pause_release(struct pause *p)
{
    map_release(&p->participants);
}

void pause_join(struct pause *p, uint64_t session)
{
    CHECK(map_put(&p->participants, session, NOT_VOTED) == NULL);
    p->missing++;
}

void pause_leave(struct pause *p, uint64_t session)
{
    p->missing -= map_remove(&p->participants, session) == NOT_VOTED;
}

static void enter(struct pause *p, enum pause_phase phase, uint64_t until_ms)
{
    p->missing = 0;
    MAP_EACH(e, &p->participants) {
        if (e->value == EXCUSED && phase == PAUSE_PREPARE)
            continue;
        e->value = NOT_VOTED;
        p->missing++;
    }
    p->phase = phase;
    p->until_ms = until_ms;
}

void pause_begin(struct pause *p, uint64_t now_ms)
{
    CHECK(p->phase == PAUSE_NONE);
    p->id++;
    enter(p, PAUSE_CAN_COMMIT, now_ms + PAUSE_CAN_COMMIT_MS);
}

struct pause_word pause_tell(const struct pause *p, uint64_t session)
{
    if (p->phase == PAUSE_NONE || !map_get(&p->participants, session))
        return (struct pause_word){0};
    return (struct pause_word){p->id, (uint8_t)p->phase};
}

bool pause_hear(struct pause *p, uint64_t session, struct pause_word vote)
{
    struct pause_word now = pause_tell(p, session);
    if (map_get(&p->participants, session) == EXCUSED) {
        (void)map_put(&p->participants, session, NOT_VOTED);
        p->missing++;
    }
    if (vote.id != now.id || vote.phase != now.phase)
        return true;
    if (now.id != 0 && map_put(&p->participants, session, VOTED) == NOT_VOTED)
        p->missing--;
    return false;
}

void pause_excuse(struct pause *p, uint64_t session)
{
    CHECK(map_put(&p->participants, session, EXCUSED) == NOT_VOTED);
    p->missing--;
}

/* After the proposal, the pause never aborts by a time-out, because the entry may be committed
 * (Q1). */
enum pause_duty pause_next(struct pause *p, uint64_t now_ms)
{
    if (p->phase == PAUSE_NONE || p->is_proposed)
        return PAUSE_WAIT;
    if (p->missing > 0)
        return now_ms >= p->until_ms ? PAUSE_ABORT : PAUSE_WAIT;
    if (p->phase == PAUSE_CAN_COMMIT) {
        enter(p, PAUSE_PREPARE, now_ms + PAUSE_PREPARE_MS);
        return PAUSE_ANNOUNCE;
    }
    p->is_proposed = true;
    return PAUSE_COMMIT;
}

void pause_end(struct pause *p)
{
    p->phase = PAUSE_NONE;
    p->is_proposed = false;
}

void pause_dismiss(struct pause *p)
{
    map_release(&p->participants);
    map_init(&p->participants, p->id);
    p->missing = 0;
}

uint64_t pause_each(const struct pause *p, size_t *cursor)
{
    const struct map_entry *e = map_next(&p->participants, cursor);
    return e ? e->key : 0;
}

bool pause_has_voted(const struct pause *p, uint64_t session)
{
    return map_get(&p->participants, session) != NOT_VOTED;
}
