/* The service cairn-mirror (service.h). */
#include "tools/mirror/service.h"

#include <unistd.h>

#include "common/base/log.h"
#include "common/net/service.h"
#include "tools/copy/run.h"
#include "tools/mirror/round.h"

#include "common/base/banned.h"

enum {
    LOOK_MS = 10000,       /* the service reads its settings so often */
    RETRY_FIRST_MS = 2000, /* after a failed round; it doubles */
    RETRY_MAX_MS = 60000,
};

struct service_state {
    uint64_t begun_ms;   /* of the last round that has finished; 0 = none */
    uint64_t retry_ms;   /* the pause after the next failure */
    uint64_t role_index; /* of the last promotion that the source has heard of */
};

/* Returns the pause until the next step. After a failover, the source must learn of it. */
static uint64_t step(struct service_state *s, struct mirror *m)
{
    struct err_text why = {""};
    uint64_t now_ms = loop_now_ms();
    int status = mirror_open(m, &why);
    const struct rec_site *site = &m->standby.role;
    if (status == 0 && site->role == SITE_PRIMARY && site->role_index != s->role_index) {
        if (mirror_open_source(m, &why) == 0 && mirror_report(m, &why) == 0)
            s->role_index = site->role_index;
        return RETRY_MAX_MS;
    }
    uint64_t due_ms = s->begun_ms ? s->begun_ms + site->every_s * UINT64_C(1000) : now_ms;
    if (status == 0 && (site->role != SITE_STANDBY || now_ms < due_ms))
        return site->role == SITE_STANDBY && due_ms - now_ms < LOOK_MS ? due_ms - now_ms : LOOK_MS;
    status = status ? status : mirror_try_round(m, &why);
    if (status == 0) {
        *s = (struct service_state){.begun_ms = now_ms, .retry_ms = RETRY_FIRST_MS};
        log_info("mirror.round", "bytes=%llu failed=%llu took_ms=%llu",
                 (unsigned long long)m->bytes, (unsigned long long)m->failed,
                 (unsigned long long)(loop_now_ms() - now_ms));
        return 0;
    }
    if (status != -ERR_INTERRUPTED)
        log_warn("mirror.failed", "why=\"%s\": the service will try again", why.text);
    s->retry_ms = m->bytes > 0                     ? RETRY_FIRST_MS
                  : 2 * s->retry_ms < RETRY_MAX_MS ? 2 * s->retry_ms
                                                   : RETRY_MAX_MS;
    return s->retry_ms;
}

int mirror_serve(const char *cluster)
{
    struct service_state s = {.retry_ms = RETRY_FIRST_MS / 2};
    struct service service = {0};
    struct loop *loop = loop_create();
    (void)log_open(NULL, LOG_INFO);
    log_info("mirror.started", "cluster=%s", cluster);
    service_ready(&service, loop);
    service_stop(&service);
    loop_destroy(loop);
    while (!run_is_interrupted()) {
        struct mirror m = {.cluster = cluster};
        uint64_t pause_ms = step(&s, &m);
        mirror_close(&m);
        for (uint64_t end_ms = loop_now_ms() + pause_ms;
             loop_now_ms() < end_ms && !run_is_interrupted();)
            (void)usleep(200000);
    }
    return EXIT_GOOD;
}
