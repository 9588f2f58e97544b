#include "config.h"
#include "tests/sim/cluster/blame.h"

#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/watch.h"

#define LOOK_US     (500 * MS)
#define RECOVERY_US (15 * SECOND) /* connections return, and a metaserver catches up */
#define SPACE_US    MINUTE        /* the figures of free space are so old at most */

static uint64_t faulty_us[HOSTS_MAX]; /* when a fault was last seen there; 0 = never */
static int bad_paths[HOSTS_MAX];
/* When a fault was last seen that no layout or quorum promises to survive. */
static uint64_t beyond_promise_us;

static uint64_t quiet_us; /* when no host last had a fault */

static bool is_down(const struct daemon *d)
{
    return !daemon_runs(d) || !d->is_wanted || d->pauses > 0 ||
           d->started_us + 2 * LOOK_US > world_now_us();
}

static bool has_bad_disk(const struct machine *m)
{
    bool is_bad = m->system.trouble.is_active || m->system.fillers > 0;
    for (const struct drive *d = m->drives; d < m->drives + DRIVES_MAX; d++)
        is_bad |= d->disk && (d->trouble.is_active || d->is_dead || d->fillers > 0);
    return is_bad;
}

static void look_at_server(const struct machine *m)
{
    bool has_metaserver = m->meta_id != 0;
    if (!is_down(&m->daemons[CHUNKSERVER]) && !has_bad_disk(m) && bad_paths[m->host->index] == 0 &&
        !(has_metaserver && (is_down(&m->daemons[METASERVER]) || m->meta_since_us == NEVER)))
        return;
    faulty_us[m->host->index] = world_now_us();
    if (has_metaserver && metaserver_count() < 3 + (m->meta_since_us == NEVER ? 1u : 0u))
        beyond_promise_us = world_now_us();
}

/* The address of a target begins with that of its host, also when the host is gone. */
static unsigned host_index_of(const struct target *t)
{
    unsigned i = 0;
    for (size_t size = strcspn(t->address, ":");
         strlen(host_at(i)->address) != size ||
         strncmp(host_at(i)->address, t->address, size) != 0;)
        i++;
    return i;
}

/* `seen_us` is 0 for never, and NEVER for a state that lasts. */
static bool is_within(uint64_t seen_us, uint64_t margin_us, uint64_t since_us)
{
    return seen_us != 0 && (seen_us >= since_us || since_us - seen_us <= margin_us);
}

static bool is_recent(uint64_t seen_us, uint64_t since_us)
{
    return is_within(seen_us, RECOVERY_US, since_us);
}

/* A slot that is not in sync keeps its server faulty, or the one that it replaces. */
static void look_at_shard(const struct shard *s, uint8_t layout, const unsigned *host_of)
{
    unsigned sound = 0;
    for (const struct slot *slot = s->slot; slot < s->slot + layout_copies(layout); slot++) {
        uint32_t absent = slot->instead_of != 0 ? slot->instead_of : slot->target;
        if (slot->state != SLOT_INSYNC)
            faulty_us[host_of[absent]] = world_now_us();
        else
            sound += !is_recent(faulty_us[host_of[slot->target]], world_now_us());
    }
    if (sound < layout_needed(layout)) /* one replica, or too few servers for the layout */
        beyond_promise_us = world_now_us();
}

static void look(void)
{
    static unsigned host_of[TARGET_COUNT_MAX]; /* by target id; it keeps those that are gone */
    const struct shard_table *t = &watch.table;
    for (unsigned i = 0; i < site.client_count; i++)
        if (is_down(&site.clients[i]->daemons[MOUNT]) || !mount_is_up(site.clients[i]) ||
            site.clients[i]->daemons[MOUNT].may_exit || bad_paths[site.clients[i]->host->index] > 0)
            faulty_us[site.clients[i]->host->index] = world_now_us();
    for (unsigned i = 0; i < site.server_count; i++)
        look_at_server(site.servers[i]);
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++)
        host_of[x->id] = host_index_of(x);
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++)
            look_at_shard(&t->shards[layout][i], (uint8_t)layout, host_of);
}

static void run(void *arg)
{
    for ((void)arg;; world_sleep_us(LOOK_US))
        if (!site.is_calm && blame_is_quiet())
            quiet_us = world_now_us();
}

void blame_start(void)
{
    world_spawn(run, NULL);
}

void blame_paths(uint64_t hosts, int by)
{
    for (unsigned i = 0; i < HOSTS_MAX; i++)
        if (hosts >> i & 1) {
            bad_paths[i] += by;
            faulty_us[i] = world_now_us();
        }
}

static unsigned faulty_count(char kind, uint64_t since_us)
{
    unsigned count = 0;
    for (unsigned i = 0; host_at(i); i++)
        count += host_at(i)->name[0] == kind && is_recent(faulty_us[i], since_us);
    return count;
}

bool blame_has_fault_within(uint64_t duration_us)
{
    uint64_t since_us = world_now_us() > duration_us ? world_now_us() - duration_us : 0;
    look();
    return faulty_count('s', since_us) + faulty_count('u', since_us) > 0;
}

bool blame_is_quiet(void)
{
    return !blame_has_fault_within(0);
}

bool blame_may_have_forgotten(const struct machine *server)
{
    return is_within(server->cache_doubt_us, RECOVERY_US, quiet_us) ||
           is_within(server->disk_trouble_us, RECOVERY_US, quiet_us);
}

enum count blame_for(const struct machine *client, uint64_t since_us, int status)
{
    look();
    if (status == -ERR_QUOTA || status == -ERR_QUOTA_HELD)
        return is_recent(site.quota_us, since_us) ? EXCUSE_no_space : NO_DOUBT;
    if (status == -ERR_CROSS_DEVICE)
        return is_recent(site.quota_us, since_us) ? EXCUSE_quota_border : NO_DOUBT;
    if (status == -ERR_NO_SPACE && is_within(site.short_us, SPACE_US, since_us))
        return EXCUSE_no_space;
    if (mount_has_lost_since(client, since_us) ||
        is_recent(faulty_us[client->host->index], since_us))
        return EXCUSE_faulty_client;
    if (faulty_count('s', since_us) > 1)
        return EXCUSE_failed_call;
    return is_recent(beyond_promise_us, since_us) ? EXCUSE_no_redundancy : NO_DOUBT;
}
