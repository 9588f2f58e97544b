/* Asks for a maintenance, and waits for targets to return or to be drained (maintenance.h).
 * `await` polls the leader's status, and runs a check for each target. A check returns -ERR_BUSY
 * to keep waiting, with the reason in `why`. */
#include "admin/requests/maintenance.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "common/base/banned.h"

enum {
    AGAIN_MS = 500,
    TELL_EVERY = 20,  /* tries: ten seconds */
    SILENT_MS = 2000, /* four heartbeats: it may be dead, though its lease still counts */
};

static void pause_for(const struct err_text *why, unsigned try)
{
    if (try % TELL_EVERY == 0)
        (void)fprintf(stderr, "waiting: %s\n", why->text);
    (void)poll(NULL, 0, AGAIN_MS);
}

int maintenance_begin(struct blocking_client *b, const struct maintenance_order *order,
                      struct err_text *why)
{
    struct msg_target_admin ask = {.targets = target_refs(order->set),
                                   .admin = TARGET_MAINTENANCE,
                                   .for_ms = order->for_ms,
                                   .force = order->force,
                                   .node = order->set->metas[0]};
    for (unsigned try = 0;; try++) {
        int status = admin_do(b, MESSAGE_OF(target_admin, &ask), why);
        if (!order->waits || (status != -ERR_LOCKED && !may_come_back(status)))
            return status;
        pause_for(why, try);
    }
}

/* Compares the hosts of two addresses of the form "host:port". */
static bool is_same_machine(struct slice a, struct slice b)
{
    size_t size = a.size;
    while (size > 0 && a.data[size - 1] != ':')
        size--;
    return size > 0 && b.size >= size && memcmp(a.data, b.data, size) == 0;
}

/* 0 if the target and its machine's metaserver are back; else -ERR_BUSY. */
static int check_back(const struct msg_status_r *s, const struct rec_target_status *t,
                      struct err_text *why)
{
    struct slice cursor = s->metas.raw;
    struct rec_meta_status m;
    char name[TARGET_NAME_MAX];
    if (t->state == TARGET_FAILED || t->state == TARGET_OUT || t->slots == 0)
        return 0;
    (void)target_name(s, t->target, name);
    if (t->state != TARGET_UP || t->heard_ms >= SILENT_MS)
        return err_set(ERR_BUSY, why, "%s is down", name);
    if (t->slots_in_sync < t->slots)
        return err_set(ERR_BUSY, why, "%s has %u of %u shards in sync", name, t->slots_in_sync,
                       t->slots);
    while (rec_meta_status_next(&cursor, &m))
        if (m.in_maintenance && (!m.up || m.joining) && is_same_machine(m.address, t->address))
            return err_set(ERR_BUSY, why, "metaserver m%u has not rejoined yet", m.node);
    return 0;
}

/* The same for the metadata-only machines of the set. */
static int check_metas_back(const struct msg_status_r *s, const struct target_set *set,
                            struct err_text *why)
{
    struct rec_meta_status m;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (target_set_has_meta(set, m.node) && (!m.up || m.joining))
            return err_set(ERR_BUSY, why, "metaserver m%u has not rejoined yet", m.node);
    return 0;
}

static int check_drained(const struct msg_status_r *s, const struct rec_target_status *t,
                         struct err_text *why)
{
    char name[TARGET_NAME_MAX];
    uint32_t needed = metaserver_needed_at(s, t->address);
    (void)target_name(s, t->target, name);
    if (t->admin != TARGET_DRAINING)
        return err_set(ERR_REFUSED, why, "the drain of %s was cancelled; run this command again",
                       name);
    if (t->slots > 0)
        return err_set(ERR_BUSY, why, "%s is being drained, and has %u shards left", name,
                       t->slots);
    return needed ? err_set(ERR_BUSY, why, "metaserver m%u is needed for quorum", needed) : 0;
}

typedef int target_check_fn(const struct msg_status_r *s, const struct rec_target_status *t,
                            struct err_text *why);

static int await(struct blocking_client *b, const struct target_set *set, target_check_fn *check,
                 struct err_text *why)
{
    for (unsigned try = 0;; try++) {
        struct bytes bytes = {0};
        struct msg_status_r s;
        struct rec_target_status t;
        int status = status_fetch(b, &bytes, &s, why);
        if (status == 0)
            status = check_metas_back(&s, set, why);
        for (unsigned i = 0; status == 0 && i < set->count; i++)
            if (target_find(&s, set->refs[i].target, &t))
                status = check(&s, &t, why);
        bytes_release(&bytes);
        if (!may_come_back(status))
            return status;
        pause_for(why, try);
    }
}

int maintenance_await_return(struct blocking_client *b, const struct target_set *set,
                             struct err_text *why)
{
    /* A metaserver does not announce its stop, so it still seems up for a moment. */
    if (set->meta_count > 0)
        (void)poll(NULL, 0, SILENT_MS);
    return await(b, set, check_back, why);
}

int maintenance_await_drained(struct blocking_client *b, const struct target_set *set,
                              struct err_text *why)
{
    return await(b, set, check_drained, why);
}
