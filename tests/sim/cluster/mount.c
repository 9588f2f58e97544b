#include "config.h"
#include "tests/sim/cluster/mount.h"

#include <inttypes.h>

#include "common/base/check.h"
#include "common/base/map.h"
#include "metaserver/leases/deleg_table.h"
#include "metaserver/leases/leases.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/probe.h"
#include "tests/sim/cluster/rot.h"
#include "tests/sim/cluster/times.h"
#include "tests/sim/cluster/uses.h"
#include "tests/sim/cluster/watch.h"
#include "tests/sim/cluster/workload.h"

/* P6. A call has a minute for each of its stages. A paused mount's time does not count. */
#define HANG_US (200 * SECOND)
#define LOOK_US (5 * SECOND)
#define RECONNECT_US \
    (15 * SECOND) /* after a fault, a mount has found the leader within that time */

static struct mount {
    bool is_up;
    unsigned life, relayed_count;
    uint64_t session, lost_us, lost_changes_us, last_dropped_us;
    uint64_t synced_us; /* when the last sync began that has succeeded */
    uint64_t timeout_ms;
    enum count reason_to_expire; /* why this session has ended, or is going to */
    enum count session_reason;   /* why the last one has */
    struct {
        uint64_t session, term;
        enum count reason;
        uint64_t silent_ms, promised_ms;
    } proposed;                   /* the last expiry that the newest leader has proposed */
    struct list waiting, running; /* calls */
    struct list receiver;
    struct map dropped; /* inode -> time */
} mounts[HOSTS_MAX];

static struct mount *mount_of(const struct host *h)
{
    struct mount *m = &mounts[h->index];
    if (!m->waiting.next) {
        list_init(&m->waiting);
        list_init(&m->running);
    }
    return m;
}

static struct mount *own_mount(void)
{
    return mount_of(process_host(process_self()));
}

/* ---- for workloads ---- */

const char *mount_call_name(const struct call *call)
{
#define X(name) #name,
    static const char *const names[] = {CALL_KINDS(X)};
    return names[call->kind];
}

int mount_call(struct machine *client, struct call *call)
{
    struct mount *m = mount_of(client->host);
    uint64_t begun_us = world_now_us();
    int64_t true_us = hosts_true_us();
    if (!m->is_up || (call->handle.of_client && call->handle.life != m->life) ||
        (call->source.of_client && call->source.life != m->life))
        return call->status = -ERR_CANCELLED;
    call->handle.life = m->life;
    call->is_done = false;
    list_append(&m->waiting, &call->node);
    world_wake_one(&m->receiver);
    for (uint64_t waited_us = 0; !call->is_done;
         waited_us += client->daemons[MOUNT].pauses ? 0 : LOOK_US) {
        if (waited_us > HANG_US)
            world_fail("%s of inode %" PRIx64 " on %s hangs", mount_call_name(call), call->inode,
                       client->host->name);
        (void)world_wait(&call->waiter, world_now_us() + LOOK_US);
    }
    world_note("%s: %s %s inode=%" PRIx64 " offset=%" PRIu64 " size=%" PRIu64
               " flags=%x -> %s %" PRIx64 " after %" PRIu64 " us",
               client->host->name, mount_call_name(call), call->name ? call->name : "", call->inode,
               call->kind == CALL_append ? call->append.offset : call->offset, call->size,
               call->flags, call->status ? err_name(call->status) : "ok", call->attr.inode,
               world_now_us() - begun_us);
    if (call->status == -ERR_ASK_AGAIN && m->lost_us < begun_us)
        return mount_call(client, call); /* as the FUSE layer does */
    if (call->status == 0) {
        m->synced_us = call->kind == CALL_sync ? begun_us : m->synced_us;
        uses_on_call(call);
        times_judge(call, true_us);
    }
    if (call->kind == CALL_open || call->kind == CALL_create)
        call->handle.inode = call->kind == CALL_open ? call->inode : call->attr.inode;
    if (call->kind == CALL_fsync && call->status != 0 && call->status != -ERR_TIMEOUT &&
        mount_dropped_us(client, call->inode) == NEVER)
        (void)map_put(&m->dropped, call->inode, (void *)(uintptr_t)world_now_us());
    return call->status;
}

bool mount_is_up(const struct machine *client)
{
    return mount_of(client->host)->is_up;
}

unsigned mount_relayed_count(const struct machine *client)
{
    return mount_of(client->host)->relayed_count;
}

unsigned mount_life(const struct machine *client)
{
    return mount_of(client->host)->life;
}

/* The leader ends a session before its mount hears of that. */
bool mount_has_lost_since(const struct machine *client, uint64_t since_us)
{
    const struct mount *m = mount_of(client->host);
    return m->lost_us >= since_us || watch_is_session_lost(m->session);
}

uint64_t mount_dropped_us(const struct machine *client, uint64_t inode)
{
    return (uintptr_t)map_get(&mount_of(client->host)->dropped, inode);
}

uint64_t mount_last_lost_changes_us(const struct machine *client)
{
    return mount_of(client->host)->lost_changes_us;
}

uint64_t mount_last_dropped_us(const struct machine *client)
{
    return mount_of(client->host)->last_dropped_us;
}

bool mount_has_dropped_since_sync(const struct machine *client)
{
    const struct mount *m = mount_of(client->host);
    return m->last_dropped_us > m->synced_us;
}

void mount_on_end(struct machine *client)
{
    struct mount *m = mount_of(client->host);
    LIST_EACH_OF(struct call, call, &m->waiting, node)
        probe_call_done(call, -ERR_CANCELLED);
    LIST_EACH_OF(struct call, call, &m->running, node)
        probe_call_done(call, -ERR_CANCELLED);
    MAP_EACH(entry, &m->dropped)
        if ((uintptr_t)entry->value == NEVER)
            entry->value = (void *)(uintptr_t)world_now_us();
    m->is_up = false;
    m->life++;
    m->relayed_count = 0;
    m->session = 0;
    m->reason_to_expire = NO_DOUBT;
    if (!site.is_calm) /* an unmount from a healthy cluster must lose nothing */
        m->lost_us = world_now_us();
}

/* ---- a session ends only for a reason (docs/reference/semantics.md) ---- */

static enum count reason_for_silence(const struct machine *client)
{
    bool was_silenced =
        client->silenced_us != 0 && client->silenced_us + RECONNECT_US >= world_now_us();
    return client->silences > 0 || was_silenced ? EXCUSE_silent_mount : NO_DOUBT;
}

/* The leader waits HOLDER_SLOW_MS for a mount that it hears. Only a fault makes one so slow. */
static enum count reason_for_slowness(void)
{
    return blame_has_fault_within(HOLDER_SLOW_MS * MS) ? EXCUSE_stuck_mount : NO_DOUBT;
}

void mount_on_options(const struct client_options *options)
{
    own_mount()->timeout_ms = options->deadline_ms ? options->deadline_ms : CLIENT_DEADLINE_MS;
}

/* An estimate from above of how long pauses have waited for clients. The first failure of a series
 * may come after a whole default timeout. */
static uint64_t pauses_waited_us;

void mount_on_aborted_pause(void)
{
    static uint64_t last_us;
    uint64_t gap_us = world_now_us() - last_us;
    pauses_waited_us += last_us != 0 && gap_us < 2 * MINUTE ? gap_us : MINUTE;
    last_us = world_now_us();
}

/* The silence that the guide lets this mount survive, if the leader has this cause. */
static uint64_t promised_silence_ms(const struct mount *m, const char *cause)
{
    enum { HARD_MS = 300000, CLOSED_MS = 30000 };
    bool is_hard = m->timeout_ms == CLIENT_FOREVER_MS;
    if (strstr(cause, "=silent"))
        return is_hard ? HARD_MS : CLOSED_MS;
    if (!strstr(cause, "=pause") && !strstr(cause, "=snapshot_overdue"))
        return 0;
    if (pauses_waited_us >= 4 * MINUTE) /* P10 comes first */
        return 0;
    if (is_hard)
        return CLIENT_DEADLINE_MS;
    return m->timeout_ms < HARD_MS ? m->timeout_ms : HARD_MS;
}

/* A deposed leader proposes, too, but without an effect. So the reason waits for its entry. */
void mount_on_expiry_proposed(uint64_t session, uint64_t term, uint64_t silent_ms,
                              const char *cause)
{
    for (unsigned i = 0; i < site.client_count; i++) {
        struct mount *m = mount_of(site.clients[i]->host);
        if (m->session != session || (m->proposed.session == session && m->proposed.term > term))
            continue;
        m->proposed.session = session;
        m->proposed.term = term;
        m->proposed.silent_ms = silent_ms;
        m->proposed.promised_ms = silent_ms < LEASES_SILENT_MS ? 0 : promised_silence_ms(m, cause);
        m->proposed.reason = silent_ms < LEASES_SILENT_MS ? reason_for_slowness()
                                                          : reason_for_silence(site.clients[i]);
    }
}

void mount_on_expiry(uint64_t session, uint64_t term)
{
    for (unsigned i = 0; i < site.client_count; i++) {
        struct mount *m = mount_of(site.clients[i]->host);
        if (m->session != session || m->proposed.session != session || m->proposed.term != term)
            continue;
        if (m->proposed.silent_ms < m->proposed.promised_ms)
            world_fail("%s has lost its session after %" PRIu64
                       " ms of silence, although no client has waited for it",
                       site.clients[i]->host->name, m->proposed.silent_ms);
        if (m->reason_to_expire == NO_DOUBT)
            m->reason_to_expire = m->proposed.reason;
    }
}

uint64_t mount_on_eviction(const struct machine *client)
{
    struct mount *m = mount_of(client->host);
    if (m->session != 0)
        m->reason_to_expire = EXCUSE_evicted;
    return m->session;
}

void mount_on_disaster(void)
{
    for (unsigned i = 0; i < site.client_count; i++)
        mount_of(site.clients[i]->host)->reason_to_expire = EXCUSE_session_of_the_past;
}

static void judge_lost_session(struct mount *m)
{
    for (unsigned i = 0; i < site.client_count; i++)
        if (mount_of(site.clients[i]->host) == m)
            excuse(m->reason_to_expire != NO_DOUBT ? m->reason_to_expire
                                                   : reason_for_silence(site.clients[i]),
                   "%s has lost its session, although it could reach the leader",
                   site.clients[i]->host->name);
    m->session_reason = m->reason_to_expire;
    m->reason_to_expire = NO_DOUBT;
    m->session = 0; /* the end of the next call tells the new one */
}

/* ---- data is dropped only for a reason (P1) ---- */

static enum count reason_to_drop(const struct mount *m, const struct machine *client,
                                 const struct client_news *news)
{
    const struct content *c = content_with(news->inode);
    if (news->status == -ERR_NO_SPACE)
        return EXCUSE_no_space;
    if (rot_has_hit(news->inode))
        return EXCUSE_dropped_write; /* a write into a part of a lost block */
    if (m->session_reason == EXCUSE_session_of_the_past || !m->is_up)
        return EXCUSE_dropped_write; /* a successor reports what its predecessor had */
    /* Only the model knows who else has changed a file. The locks have files of their own. */
    return m->lost_us != 0 && (!c || content_is_contested(c, client)) ? EXCUSE_dropped_write
                                                                      : NO_DOUBT;
}

static void judge_drop(const struct mount *m, const struct client_news *news)
{
    for (unsigned i = 0; i < site.client_count; i++)
        if (mount_of(site.clients[i]->host) == m)
            excuse(reason_to_drop(m, site.clients[i], news),
                   "%s has dropped accepted data of %" PRIx64 ": %s", site.clients[i]->host->name,
                   news->inode, err_name(news->status));
}

/* ---- for the image ---- */

struct call *probe_next_call(void)
{
    struct mount *m = own_mount();
    m->is_up = true;
    while (list_empty(&m->waiting))
        (void)world_wait(&m->receiver, NEVER);
    struct call *call = CONTAINER_OF(m->waiting.next, struct call, node);
    list_remove(&call->node);
    list_append(&m->running, &call->node);
    return call;
}

void probe_call_done(struct call *call, int status)
{
    CHECK(!call->is_done);
    list_remove(&call->node);
    call->status = status;
    call->is_done = true;
    world_wake_one(&call->waiter);
}

void probe_session(uint64_t session)
{
    struct mount *m = own_mount();
    if (m->session != 0 && session != m->session)
        m->lost_us = world_now_us();
    m->session = session;
}

void probe_unmounted(void)
{
    for (unsigned i = 0; i < site.client_count; i++)
        if (mount_of(site.clients[i]->host) == own_mount())
            era_synced(site.clients[i], world_now_us());
}

void probe_news(const struct client_news *news)
{
    struct mount *m = own_mount();
    m->relayed_count += news->event == CLIENT_RELAYED;
    m->relayed_count -= news->event == CLIENT_DIRECT;
    if (news->event == CLIENT_SESSION_LOST && m->session != 0)
        judge_lost_session(m);
    if (news->event == CLIENT_SESSION_LOST || news->event == CLIENT_CHANGES_LOST) {
        world_note("the session is lost, with %" PRIu64 " changes", news->count);
        if (site.is_calm)
            world_fail("a mount has lost its session without a fault");
        m->lost_us = world_now_us();
        if (news->event == CLIENT_CHANGES_LOST)
            m->lost_changes_us = m->lost_us;
    } else if (news->event == CLIENT_DATA_DROPPED) {
        judge_drop(m, news);
        world_note("data of %" PRIx64 " is dropped: %s", news->inode, err_name(news->status));
        (void)map_put(&m->dropped, news->inode, (void *)(uintptr_t)NEVER);
        m->last_dropped_us = world_now_us();
    }
}
