/* Looks at the mount's unanswered requests every few seconds (stall_log.h). */
#include "fuse/stall_log.h"

#include <linux/fuse.h>

#include "common/base/log.h"
#include "fuse/kernel/timing.h"
#include "fuse/ops/state.h"

#include "common/base/banned.h"

enum {
    LOOK_MS = 5000,
    STALL_MS = 10000, /* longer than the pause after the failure of one server */
};

/* In a healthy cluster, too, these may wait for a lock, a trace, or a change of replicas. */
static bool may_take_long(uint32_t opcode)
{
    return opcode == FUSE_SETLKW || opcode == FUSE_IOCTL || opcode == FUSE_SETXATTR;
}

static enum stall find_stall(const struct stall_log *s)
{
    if (s->m->ended)
        return s->had_ended ? STALL_END : s->logged;
    MAP_EACH(e, &s->m->calls) {
        const struct timed_call *t = e->value;
        if (!may_take_long(t->opcode) && loop_now_ms() >= t->began_us / 1000 + STALL_MS)
            return STALL_CALLS;
    }
    return STALL_NONE;
}

static void look(void *arg)
{
    static const char *const texts[] = {
        [STALL_CALLS] = "programs are waiting for the cluster",
        [STALL_END] = "it is unmounted, but its last changes are waiting for the cluster, and are "
                      "lost if this process is killed"};
    struct stall_log *s = arg;
    enum stall stall = find_stall(s);
    if (stall != s->logged && stall == STALL_NONE)
        log_info("mount.resumed", "path=%s", s->m->mount_point);
    else if (stall != s->logged)
        log_warn("mount.waiting", "path=%s: %s; see: cairn health", s->m->mount_point,
                 texts[stall]);
    s->logged = stall;
    s->had_ended = s->m->ended;
    loop_timer_start_ms(&s->timer, LOOK_MS);
}

void stall_log_start(struct stall_log *s, const struct mount *m)
{
    *s = (struct stall_log){.m = m};
    loop_timer_init(&s->timer, m->loop, look, s);
    loop_timer_start_ms(&s->timer, LOOK_MS);
}

void stall_log_stop(struct stall_log *s)
{
    loop_timer_stop(&s->timer);
}
