#include "config.h"
#include "tests/sim/cluster/blame.h"

#include "common/base/xalloc.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/uses.h"
#include "tests/sim/cluster/watch.h"
#include "tests/sim/cluster/workload.h"
#include "tools/cli/command.h"

#define LOOK_US       (500 * MS)
#define RECOVERY_US   (15 * SECOND) /* connections return, and a metaserver catches up */
#define TIMEOUT_S_MIN (CLIENT_DEADLINE_MS / 1000 - 10)
#define SPACE_US      MINUTE /* the figures of free space are so old at most */

/* The seconds of the last minute in which something was impaired. Bit 0 is `second`. */
struct past {
    uint64_t second, bits;
};

/* Each time says when something was last seen; 0 = never. */
static uint64_t faulty_us[HOSTS_MAX];      /* any fault there */
static uint64_t meta_faulty_us[HOSTS_MAX]; /* one that hits its metaserver */
static uint64_t data_faulty_us[HOSTS_MAX]; /* one that hits its chunkserver */
static uint64_t ended_us[HOSTS_MAX];       /* a client without its mount */
static uint64_t no_quorum_us;
static struct past quorum_past, client_past[HOSTS_MAX];
static uint64_t any_unavailable_us;
static uint64_t quiet_us; /* no host with a fault */
static struct shard_state {
    uint64_t degraded_us;    /* a member was not sound */
    struct past unavailable; /* too few were */
    uint64_t stalled_us;     /* a member was faulty and still in sync, so writes waited for it */
    struct past full;        /* a member's disk may have been full */
} * shard_states[LAYOUT_END];

static const struct drive *drive_of[TARGET_COUNT_MAX]; /* by target id; NULL if it is gone */
static int bad_paths[HOSTS_MAX];

static struct quota {
    uint64_t directory;
    uint32_t uid;
    uint64_t set_us; /* NEVER while it is set */
    struct quota *older;
} * quotas;

/* ---- watching ---- */

static uint64_t seconds_of(const struct past *p)
{
    uint64_t age = world_now_us() / SECOND - p->second;
    return age < 64 ? p->bits << age : 0;
}

static void mark(struct past *p)
{
    *p = (struct past){world_now_us() / SECOND, seconds_of(p) | 1};
}

static bool is_down(const struct daemon *d)
{
    return !daemon_runs(d) || !d->is_wanted || d->pauses > 0 ||
           d->started_us + 2 * LOOK_US > world_now_us();
}

static bool is_bad(const struct drive *d)
{
    return d->disk && (d->trouble.is_active || d->is_dead || d->fillers > 0);
}

static void look_at_server(const struct machine *m)
{
    unsigned host = m->host->index;
    bool is_cut = bad_paths[host] > 0;
    bool hits_data = is_cut || is_down(&m->daemons[CHUNKSERVER]);
    bool hits_meta = m->meta_id != 0 && (is_cut || is_down(&m->daemons[METASERVER]) ||
                                         is_bad(&m->system) || m->meta_since_us == NEVER);
    for (const struct drive *d = m->drives; d < m->drives + DRIVES_MAX; d++)
        hits_data |= is_bad(d);
    if (hits_data)
        data_faulty_us[host] = world_now_us();
    if (hits_meta)
        meta_faulty_us[host] = world_now_us();
    if (hits_data || hits_meta || is_bad(&m->system))
        faulty_us[host] = world_now_us();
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

/* A metaserver that has died stays a member until the operator removes it. */
static void look_at_quorum(void)
{
    unsigned members = metaserver_count() > site.meta_count ? metaserver_count() : site.meta_count;
    unsigned sound = 0;
    for (unsigned i = 0; i < site.server_count; i++)
        sound += site.servers[i]->meta_id != 0 &&
                 !is_recent(meta_faulty_us[site.servers[i]->host->index], world_now_us());
    if (sound <= members / 2) {
        no_quorum_us = world_now_us();
        mark(&quorum_past);
    }
}

static struct shard_state *state_of(uint8_t layout, uint32_t shard)
{
    if (!shard_states[layout])
        shard_states[layout] = xcalloc(watch.table.shard_count, sizeof(struct shard_state));
    return &shard_states[layout][shard];
}

/* A slot that is not in sync keeps its server faulty, or the one that it replaces. */
static void look_at_shard(uint8_t layout, uint32_t number, const unsigned *host_of)
{
    const struct shard *s = &watch.table.shards[layout][number];
    unsigned sound = 0;
    for (const struct slot *slot = s->slot; slot < s->slot + layout_copies(layout); slot++) {
        uint32_t absent = slot->instead_of != 0 ? slot->instead_of : slot->target;
        const struct drive *drive = drive_of[slot->target];
        if (slot->state != SLOT_INSYNC)
            faulty_us[host_of[absent]] = world_now_us();
        else if (drive) /* the last slots stay in sync when their disks are gone */
            sound += !is_recent(data_faulty_us[host_of[slot->target]], world_now_us());
        if (slot->state == SLOT_INSYNC && data_faulty_us[host_of[slot->target]] == world_now_us())
            state_of(layout, number)->stalled_us = world_now_us();
        if (drive && (drive->fillers > 0 || site.is_nearly_full))
            mark(&state_of(layout, number)->full);
    }
    if (sound < layout_copies(layout))
        state_of(layout, number)->degraded_us = world_now_us();
    if (sound < layout_needed(layout) || shard_proof(s).waits) {
        any_unavailable_us = world_now_us();
        mark(&state_of(layout, number)->unavailable);
    }
}

static void look_at_client(const struct machine *m)
{
    unsigned host = m->host->index;
    if (!mount_is_up(m) || m->daemons[MOUNT].may_exit)
        ended_us[host] = faulty_us[host] = world_now_us();
    if (is_down(&m->daemons[MOUNT]) || bad_paths[host] > 0)
        faulty_us[host] = world_now_us();
    if (is_recent(faulty_us[host], world_now_us()))
        mark(&client_past[host]);
}

static void look(void)
{
    static unsigned host_of[TARGET_COUNT_MAX]; /* by target id; it keeps those that are gone */
    const struct shard_table *t = &watch.table;
    for (unsigned i = 0; i < site.client_count; i++)
        look_at_client(site.clients[i]);
    if (bad_paths[site.admin->index] > 0)
        faulty_us[site.admin->index] = world_now_us();
    for (unsigned i = 0; i < site.server_count; i++)
        look_at_server(site.servers[i]);
    look_at_quorum();
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++) {
        host_of[x->id] = host_index_of(x);
        drive_of[x->id] = watch_drive_of(x);
        if (x->state == TARGET_UP && !drive_of[x->id]) /* it is gone, and was not yet missed */
            data_faulty_us[host_of[x->id]] = faulty_us[host_of[x->id]] = world_now_us();
    }
    TABLE_EACH(layout)
        for (uint32_t i = 0; t->shards[layout] && i < t->shard_count; i++)
            look_at_shard((uint8_t)layout, i, host_of);
}

static enum count reason_to_fail(const struct machine *client, uint64_t since_us,
                                 const struct call *call);

/* Measures how much the oracle excuses: would a write to a file in use be allowed to fail now? */
static void sample_excuses(void)
{
    static unsigned turn;
    struct call call = {.kind = CALL_write, .inode = uses_next_file(), .status = -ERR_TIMEOUT};
    const struct machine *client = site.clients[turn++ % site.client_count];
    count_sample(reason_to_fail(client, world_now_us(), &call));
}

static void run(void *arg)
{
    for ((void)arg;; world_sleep_us(LOOK_US)) {
        if (!site.is_calm && blame_is_quiet())
            quiet_us = world_now_us();
        if (!site.is_calm && rows_are_storming())
            sample_excuses();
    }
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
            faulty_us[i] = meta_faulty_us[i] = data_faulty_us[i] = world_now_us();
        }
}

void blame_quota_begins(uint64_t directory, uint32_t uid)
{
    struct quota *q = xmalloc(sizeof *q);
    *q = (struct quota){directory, uid, NEVER, quotas};
    quotas = q;
    site.has_had_quota = true;
}

void blame_quota_ends(void)
{
    quotas->set_us = world_now_us();
}

/* ---- asking ---- */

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

bool blame_has_missed_a_copy(uint64_t inode, uint64_t since_us)
{
    const struct uses *all = uses_of_file(inode);
    look();
    for (const struct use *u = all->items; u < all->items + all->count; u++)
        if (is_recent(state_of(u->layout, u->shard)->degraded_us, since_us))
            return true;
    return false;
}

bool blame_has_missed_disks(const struct machine *server, uint64_t since_us)
{
    look();
    return is_recent(data_faulty_us[server->host->index], since_us);
}

static uint64_t unavailable_seconds(const struct uses *all)
{
    uint64_t seconds = 0;
    for (const struct use *u = all->items; u < all->items + all->count; u++)
        seconds |= seconds_of(&state_of(u->layout, u->shard)->unavailable);
    return seconds;
}

static uint64_t full_seconds(const struct uses *all)
{
    uint64_t seconds = 0;
    for (const struct use *u = all->items; u < all->items + all->count; u++)
        seconds |= seconds_of(&state_of(u->layout, u->shard)->full);
    return seconds;
}

static uint64_t file_of(const struct call *call)
{
    return call->handle.of_client ? call->handle.inode : call->inode;
}

/* The files of "archive" and "library" have names in both. */
static bool is_below(uint64_t inode, uint64_t directory)
{
    uint64_t archive = shelf_inode(&workload_archive), library = shelf_inode(&workload_library);
    if (directory == archive || directory == library)
        return uses_is_below(inode, archive) || uses_is_below(inode, library);
    return uses_is_below(inode, directory);
}

static bool meets_quota(const struct quota *q, const struct call *call)
{
    uint64_t file = file_of(call);
    bool crosses = call->kind == CALL_rename || call->kind == CALL_link;
    if (q->directory != 0)
        return is_below(call->kind == CALL_rename ? call->other : file, q->directory) ||
               (call->status == -ERR_FILE_OPEN && is_below(file, q->directory));
    bool makes_inode = call->name && !crosses;
    return q->uid == 0 || q->uid == (makes_inode ? call_uid(call) : uses_owner(file));
}

static bool had_quota(const struct call *call, uint64_t since_us)
{
    for (const struct quota *q = quotas; q && is_recent(q->set_us, since_us); q = q->older)
        if (meets_quota(q, call))
            return true;
    return false;
}

/* A sync waits for the mount's earlier changes of any file, and a rename syncs the file that it
 * moves. */
static bool needs_other_files(const struct call *call)
{
    return call->kind == CALL_sync || call->kind == CALL_rename;
}

/* A call waits for a minute, so faults must have blocked it for nearly all of that time. */
static enum count reason_to_time_out(const struct machine *client, const struct call *call)
{
    uint64_t host = seconds_of(&client_past[client->host->index]),
             quorum = seconds_of(&quorum_past);
    uint64_t shards = unavailable_seconds(uses_of_file(file_of(call)));
    /* A writer waits for space that is being freed. An outage then has only the rest of its minute.
     */
    if ((shards & 1) && call->kind != CALL_read)
        shards |= full_seconds(uses_of_file(file_of(call)));
    if (call->source.of_client)
        shards |= unavailable_seconds(uses_of_file(call->source.inode));
    if (needs_other_files(call))
        shards |= unavailable_seconds(uses_of_writer(client));
    if (__builtin_popcountll(host | quorum | shards) >= TIMEOUT_S_MIN)
        return host ? EXCUSE_faulty_client : quorum ? EXCUSE_no_quorum : EXCUSE_unavailable_shard;
    return NO_DOUBT;
}

/* True if a shard of this file has waited for a faulty member, or for space, since then. */
static bool has_stalled(uint64_t file, uint64_t since_us)
{
    const struct uses *all = uses_of_file(file);
    for (const struct use *u = all->items; u < all->items + all->count; u++) {
        const struct shard_state *state = state_of(u->layout, u->shard);
        bool was_full = state->full.bits != 0 && state->full.second >= since_us / SECOND;
        if (was_full || is_within(state->stalled_us, 0, since_us))
            return true;
    }
    return false;
}

/* A mount misses its vote if it has a fault, or cannot write its data out. */
static enum count blame_for_pause(const struct call *rename, uint64_t since_us)
{
    if (is_recent(any_unavailable_us, since_us))
        return EXCUSE_unavailable_shard;
    if (has_stalled(rename->moved, since_us))
        return EXCUSE_stalled_writer;
    return faulty_count('u', since_us) > 0 ? EXCUSE_command_needs_mount : NO_DOUBT;
}

/* With ERR_ASK_AGAIN the kernel repeats the call. */
static bool may_follow_session(int status)
{
    return status == -ERR_IO || status == -ERR_FORGOTTEN || status == -ERR_STALE_HANDLE ||
           status == -ERR_NO_SESSION || status == -ERR_ASK_AGAIN || status == -ERR_TIMEOUT ||
           status == -ERR_UNAVAILABLE;
}

static enum count reason_to_fail(const struct machine *client, uint64_t since_us,
                                 const struct call *call)
{
    if (call->status == -ERR_QUOTA || call->status == -ERR_QUOTA_HELD)
        return had_quota(call, since_us) ? EXCUSE_quota_reached : NO_DOUBT;
    if (call->status == -ERR_FILE_OPEN && call->kind == CALL_rename)
        return had_quota(call, since_us) ? blame_for_pause(call, since_us) : NO_DOUBT;
    if (call->status == -ERR_NO_SPACE && is_within(site.short_us, SPACE_US, since_us))
        return EXCUSE_no_space;
    bool has_ended = ended_us[client->host->index] >= since_us;
    if (has_ended || mount_has_lost_since(client, since_us)) {
        if (call->status == -ERR_CANCELLED)
            return EXCUSE_mount_killed;
        if (may_follow_session(call->status))
            return EXCUSE_session_ended;
    }
    bool tells_loss = call->status == -ERR_CORRUPT || call->status == -ERR_LOST_CHUNK ||
                      call->status == -ERR_FORGOTTEN;
    return tells_loss ? NO_DOUBT : reason_to_time_out(client, call);
}

enum count blame_for(const struct machine *client, uint64_t since_us, const struct call *call)
{
    look();
    return reason_to_fail(client, since_us, call);
}

bool blame_has_quota_on(uint64_t directory)
{
    for (const struct quota *q = quotas; q && is_recent(q->set_us, world_now_us()); q = q->older)
        if (q->directory == directory)
            return true;
    return false;
}

enum count blame_for_quota(uint64_t directory, uint64_t since_us)
{
    for (const struct quota *q = quotas; q && is_recent(q->set_us, since_us); q = q->older)
        if (q->directory == 0 || is_below(directory, q->directory))
            return EXCUSE_quota_reached;
    return NO_DOUBT;
}

enum count blame_for_command(uint64_t since_us, unsigned needs, struct outcome o)
{
    const char *output = o.text;
    struct call put = {.kind = CALL_create, .inode = shelf_inode(&workload_copies), .name = ""};
    look();
    put.is_roots = true;
    if ((needs & NEEDS_SPACE) && strcasestr(output, "quota") && had_quota(&put, since_us))
        return EXCUSE_quota_reached;
    if (strcasestr(output, "space") && is_within(site.short_us, SPACE_US, since_us))
        return EXCUSE_no_space;
    if (is_recent(faulty_us[site.admin->index], since_us))
        return EXCUSE_faulty_client;
    if (is_recent(no_quorum_us, since_us))
        return EXCUSE_no_quorum;
    if ((strstr(output, "is not responding") || o.status == EXIT_NO_LEADER) && watch.leader &&
        bad_paths[watch.leader->host->index] > 0) /* it keeps its quorum over a bad link */
        return EXCUSE_faulty_client;
    if ((needs & (NEEDS_SHARDS | NEEDS_MOUNTS)) && is_recent(any_unavailable_us, since_us))
        return EXCUSE_unavailable_shard;
    if ((needs & NEEDS_MOUNTS) && faulty_count('u', since_us) > 0)
        return EXCUSE_command_needs_mount;
    bool is_honest = o.status == EXIT_REFUSED || o.status == EXIT_PARTIAL;
    bool is_waiting = o.status > EXIT_NOTHING;
    if ((needs & NEEDS_SERVERS) && (is_honest || is_waiting) && faulty_count('s', since_us) > 0)
        return EXCUSE_command_needs_server;
    return NO_DOUBT;
}
