/* Reports a target whose store takes long to open: to the log, and to the leader. The leader shows
 * it in health, and does not count that time towards down_out. Otherwise it would begin to rebuild
 * a disk that is about to return.
 *
 * A report delays that rebuild, so it is sent only if the store has made progress since the last.
 */
#include <stdlib.h>

#include "chunkserver/target/private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { REPORT_EVERY_MS = 2000, LOG_EVERY_MS = 60000 };

struct starting {
    struct disk_target *dt;
    struct loop_timer timer;
    uint64_t steps_reported, log_due_ms;
    /* The target's own connection needs its incarnation, which the store has not given yet. */
    struct rpc_identity identity;
    struct rpc_leader *leader; /* NULL until the first report */
};

/* A lost report needs no retry. */
static void on_reported(void *arg, struct rpc_reply *reply)
{
    (void)arg, (void)reply;
}

static void report(struct starting *s, const struct msg_target_starting *m)
{
    struct disk_target *dt = s->dt;
    if (!s->leader) {
        s->identity = (struct rpc_identity){.cluster = dt->config.cluster,
                                            .tls = dt->config.tls,
                                            .role = ROLE_CHUNK,
                                            .instance = random_u64()};
        struct rpc_leader_options leader = {.addresses = dt->config.metaservers,
                                            .address_count = dt->config.metaserver_count,
                                            .identity = &s->identity,
                                            .follow = true,
                                            .seed = random_u64()};
        s->leader = rpc_leader_create(dt->loop, &leader);
    }
    bytes_clear(&dt->body);
    encode_target_starting(&dt->body, m);
    struct rpc_call_options options = {.code = MSG_target_starting,
                                       .body = bytes_slice(&dt->body),
                                       .deadline_ms = loop_now_ms() + REPORT_EVERY_MS};
    (void)rpc_leader_call(s->leader, &options, on_reported, NULL);
}

static void on_timer(void *arg)
{
    struct starting *s = arg;
    struct store_progress *progress = &s->dt->progress;
    uint64_t steps = atomic_load(&progress->steps);
    loop_timer_start_ms(&s->timer, REPORT_EVERY_MS);
    if (steps == s->steps_reported)
        return;
    s->steps_reported = steps;
    struct msg_target_starting m = {.uuid = progress->target,
                                    .phase = atomic_load(&progress->is_scanning) ? START_SCANNING
                                                                                 : START_LOADING,
                                    .scan_percent = (uint8_t)atomic_load(&progress->scan_percent)};
    if (m.phase == START_SCANNING && loop_now_ms() >= s->log_due_ms) {
        s->log_due_ms = loop_now_ms() + LOG_EVERY_MS;
        log_warn("store.scan", "name=%s percent=%u: rebuilding the index from the chunk files",
                 s->dt->config.name, m.scan_percent);
    }
    report(s, &m);
}

struct starting *starting_begin(struct disk_target *dt)
{
    struct starting *s = xcalloc(1, sizeof *s);
    s->dt = dt;
    loop_timer_init(&s->timer, dt->loop, on_timer, s);
    loop_timer_start_ms(&s->timer, REPORT_EVERY_MS);
    return s;
}

void starting_end(struct starting *take_starting)
{
    loop_timer_stop(&take_starting->timer);
    if (take_starting->leader)
        rpc_leader_destroy(take_starting->leader);
    free(take_starting);
}
