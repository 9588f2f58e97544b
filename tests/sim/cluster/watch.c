#include "config.h"
#include "tests/sim/cluster/watch.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/map.h"
#include "common/base/xalloc.h"
#include "common/wire/prim.h"
#include "metaserver/fs/fs.h"
#include "tests/sim/cluster/blame.h"
#include "tests/sim/cluster/copies.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/probe.h"

#define STEADY_US   (30 * SECOND) /* the leader knows a target's state and space after that time */
#define AMPLE_BYTES (200 * MIB)

struct watch watch;
static struct {
    struct clean_step {
        uint64_t index, at_us;
    } * steps; /* both fields rise */
    size_t count;
} clean;
static struct map lost_sessions, moved_files;
static uint64_t changed_us[TARGET_COUNT_MAX];   /* by target id */
static uint64_t activated_us[TARGET_COUNT_MAX]; /* the same: when its last drain has ended */

bool watch_is_session_lost(uint64_t session)
{
    return map_get(&lost_sessions, session) != NULL;
}

void probe_clean_index(uint64_t index)
{
    if (index <= (clean.count > 0 ? clean.steps[clean.count - 1].index : 0))
        return;
    clean.steps = xrealloc(clean.steps, (clean.count + 1) * sizeof *clean.steps);
    clean.steps[clean.count++] = (struct clean_step){index, world_now_us()};
}

uint64_t watch_flushed_us(uint64_t index)
{
    size_t low = 0, high = clean.count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (clean.steps[middle].index < index)
            low = middle + 1;
        else
            high = middle;
    }
    return low < clean.count ? clean.steps[low].at_us : NEVER;
}

uint64_t watch_moved_us(uint64_t inode)
{
    return (uintptr_t)map_get(&moved_files, inode);
}

/* The port of target N is 7100 + N. */
struct drive *watch_drive_of(const struct target *target)
{
    char address[TARGET_TEXT_MAX];
    for (unsigned i = 0; i < site.server_count; i++) {
        struct machine *m = site.servers[i];
        for (struct drive *d = m->drives; d < m->drives + DRIVES_MAX; d++) {
            (void)snprintf(address, sizeof address, "%s:%u", m->host->address, 7100 + d->number);
            if (d->disk && strcmp(address, target->address) == 0)
                return d;
        }
    }
    return NULL;
}

bool watch_knows(const struct drive *drive)
{
    for (unsigned i = 0; i < watch.table.target_count; i++)
        if (watch_drive_of(&watch.table.targets[i]) == drive)
            return true;
    return false;
}

static bool is_drive_of(const struct drive *drive, uint32_t target)
{
    return watch_drive_of(shard_table_target(&watch.table, target)) == drive;
}

uint8_t watch_layout_of(const char *path)
{
    const char *below = strstr(path, "/cairn/");
    char *rest = NULL;
    unsigned layout = below ? (unsigned)strtoul(below + strlen("/cairn/"), &rest, 10) : 0;
    return layout != 0 && *rest == '-' ? (uint8_t)layout : 0;
}

const struct shard *watch_shard_of(const char *path, unsigned *ret_copies)
{
    uint8_t layout = watch_layout_of(path);
    *ret_copies = layout_copies(layout);
    if (layout == 0)
        return NULL;
    const char *number = strchr(strstr(path, "/cairn/"), '-') + 1;
    return shard_table_shard(&watch.table, layout, (uint32_t)strtoul(number, NULL, 16));
}

bool watch_is_being_filled(const struct shard *s, unsigned copies, const struct drive *drive)
{
    for (const struct slot *slot = s->slot; slot < s->slot + copies; slot++)
        if (slot->state == SLOT_SYNCING && is_drive_of(drive, slot->target))
            return true;
    return s->move.incoming != 0 && s->move.state == SLOT_SYNCING &&
           is_drive_of(drive, s->move.incoming);
}

/* The table shows a power cut only some seconds later. */
static bool has_kept_its_cache(const struct drive *drive)
{
    const struct daemon *d = &drive->machine->daemons[CHUNKSERVER];
    return daemon_runs(d) && d->started_us + 10 * SECOND < world_now_us();
}

static unsigned count_outside(const struct shard *s, unsigned copies, const struct machine *server,
                              const struct drive *drive)
{
    unsigned count = 0;
    for (const struct slot *slot = s->slot; slot < s->slot + copies; slot++) {
        const struct target *t = shard_table_target(&watch.table, slot->target);
        const struct drive *its = watch_drive_of(t);
        if (slot->state == SLOT_INSYNC && slot->marks == 0 && t->state == TARGET_UP && its &&
            has_kept_its_cache(its) && (drive ? its != drive : its->machine != server))
            count++;
    }
    return count;
}

/* A target that is going to take over a slot has no past: a move must not end on the victim. */
bool watch_can_spare(const struct machine *server, const struct drive *drive)
{
    TABLE_EACH(layout)
        for (uint32_t i = 0; watch.table.shards[layout] && i < watch.table.shard_count; i++) {
            const struct shard *s = &watch.table.shards[layout][i];
            if (s->move.incoming != 0 ||
                count_outside(s, layout_copies(layout), server, drive) < layout_needed(layout))
                return false;
        }
    return true;
}

/* Spreads the parts of a stripe evenly over the servers, without this server or this drive of it.
 * Returns the loss of how many servers the stripe then survives; -1 if it finds too few places. */
static int servers_survived(uint8_t code, const struct machine *server, const struct drive *drive)
{
    unsigned parts[SERVERS_MAX] = {0}, left = layout_copies(code), parity = layout_parity(code);
    for (unsigned round = 0; round < parity; round++)
        for (unsigned i = 0; i < site.server_count && left > 0; i++) {
            const struct machine *m = site.servers[i];
            unsigned disks = 0;
            for (const struct drive *d = m->drives; d < m->drives + DRIVES_MAX; d++)
                disks += d->disk && d->disk_class == layout_class(code) &&
                         (drive ? d != drive : m != server);
            if (disks > round)
                parts[i]++, left--;
        }
    if (left > 0)
        return -1;
    int survived = 0;
    for (unsigned size = parity, spare = parity; size > 0; size--) /* the fullest servers first */
        for (unsigned i = 0; i < site.server_count; i++) {
            if (parts[i] != size)
                continue;
            if (size > spare)
                return survived;
            spare -= size;
            survived++;
        }
    return survived;
}

bool watch_has_places_without(const struct machine *server, const struct drive *drive)
{
    for (const uint8_t *code = site.codes; code < site.codes + 2 && *code; code++)
        if (servers_survived(*code, server, drive) < 0)
            return false;
    return true;
}

bool watch_is_weaker_without(const struct machine *server, const struct drive *drive)
{
    for (const uint8_t *code = site.codes; code < site.codes + 2 && *code; code++)
        if (servers_survived(*code, server, drive) < servers_survived(*code, NULL, NULL))
            return true;
    return false;
}

bool watch_is_whole(void)
{
    TABLE_EACH(layout)
        for (uint32_t i = 0; watch.table.shards[layout] && i < watch.table.shard_count; i++) {
            const struct shard *s = &watch.table.shards[layout][i];
            if (s->move.incoming != 0 ||
                count_outside(s, layout_copies(layout), NULL, NULL) < layout_copies(layout))
                return false;
        }
    return true;
}

/* ---- how near the copies are ---- */

static const char *host_of(const struct shard_table *t, uint32_t id)
{
    return shard_table_target(t, id)->host;
}

/* The target of a slot when its move has ended. */
static uint32_t destination(const struct shard *s, unsigned slot)
{
    bool moves = s->move.incoming != 0 && s->slot[slot].target == s->move.outgoing;
    return moves ? s->move.incoming : s->slot[slot].target;
}

static bool has_host(const struct shard_table *t, const struct shard *s, unsigned slots,
                     const char *host)
{
    for (unsigned i = 0; i < slots; i++)
        if (strcmp(host_of(t, destination(s, i)), host) == 0)
            return true;
    return false;
}

static unsigned host_count(const struct shard_table *t, const struct shard *s, unsigned copies)
{
    unsigned count = 0;
    for (unsigned i = 0; i < copies; i++)
        count += !has_host(t, s, i, host_of(t, destination(s, i)));
    return count;
}

/* A move that would have parted the copies may be cancelled. */
static unsigned sure_host_count(const struct shard *before, unsigned copies)
{
    struct shard still = *before;
    still.move.incoming = 0;
    unsigned now = host_count(&watch.table, &still, copies);
    unsigned later = host_count(&watch.table, before, copies);
    return now < later ? now : later;
}

/* A target that has fallen silent stays up in the table for some seconds. */
static bool is_surely_heard(const struct drive *drive)
{
    const struct daemon *d = &drive->machine->daemons[CHUNKSERVER];
    return daemon_runs(d) && d->pauses == 0 && site.bad_path_count == 0;
}

/* A target that the planner could surely have taken instead; or NULL. */
static const struct target *better_target(const struct shard_table *t, const struct shard *s,
                                          unsigned copies)
{
    uint64_t now_us = world_now_us();
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++) {
        const struct drive *drive = watch_drive_of(x);
        if (x->disk_class == shard_table_target(t, s->slot[0].target)->disk_class &&
            x->state == TARGET_UP && x->admin == TARGET_ACTIVE && !x->aside &&
            changed_us[x->id] + STEADY_US < now_us && site.short_us < now_us - STEADY_US && drive &&
            is_surely_heard(drive) && disk_free_bytes(drive->disk) > AMPLE_BYTES &&
            !has_host(t, s, copies, x->host))
            return x;
    }
    return NULL;
}

static bool has_kept_both_ends(const struct shard *before, const struct shard *s, unsigned copies)
{
    unsigned ends = 0;
    for (unsigned i = 0; before->move.incoming != 0 && i < copies; i++)
        ends += s->slot[i].target == before->move.incoming ||
                s->slot[i].target == before->move.outgoing;
    return ends == 2;
}

/* H5: that target has a copy there anyway. */
static bool has_given_back(const struct shard *before, const struct shard *s, unsigned copies)
{
    for (unsigned i = 0; i < copies; i++)
        for (unsigned k = 0; k < copies; k++)
            if ((before->slot[i].marks & SLOT_COMPLETE) &&
                before->slot[i].instead_of == s->slot[k].target &&
                (s->slot[k].marks & SLOT_WITNESS))
                return true;
    return false;
}

static void note_shard(const struct shard_table *t, const char *when, const struct shard *s,
                       unsigned copies)
{
    for (unsigned i = 0; s && i < copies; i++) {
        const struct target *x = shard_table_target(t, s->slot[i].target);
        const struct target *to = shard_table_target(t, destination(s, i));
        world_note("%s: %s in state %u, for %s", when, x ? x->name : "?", s->slot[i].state,
                   to ? to->name : "?");
    }
}

static void judge_nearness(const struct shard_table *t, unsigned copies, uint32_t number,
                           const struct shard *before, const struct shard *s)
{
    unsigned hosts = host_count(t, s, copies);
    if (hosts >= (before ? sure_host_count(before, copies) : copies))
        return;
    note_shard(t, "before", before, copies);
    note_shard(t, "after", s, copies);
    const struct target *better = better_target(t, s, copies);
    /* A plan for a drain may land just behind its cancel. */
    bool is_balance = before && before->move.incoming == 0 && s->move.incoming != 0 &&
                      shard_table_target(t, s->move.outgoing)->admin != TARGET_DRAINING &&
                      activated_us[s->move.outgoing] + SECOND < world_now_us();
    excuse(before && has_kept_both_ends(before, s, copies) ? EXCUSE_nearer_for_a_copy
           : before && has_given_back(before, s, copies)   ? EXCUSE_nearer_for_a_witness
           : better || is_balance                          ? NO_DOUBT
                                                           : EXCUSE_nearer_for_want_of_hosts,
           "the %u copies of shard %u come onto %u hosts; free for one: %s", copies, number, hosts,
           better ? better->name : "no other");
}

/* The most parts that one host has, or will have. */
static unsigned most_on_a_host(const struct shard_table *t, const struct shard *s, unsigned parts)
{
    unsigned most = 0;
    for (unsigned i = 0; i < 2 * parts; i++) {
        const char *host = host_of(t, i < parts ? s->slot[i].target : destination(s, i - parts));
        unsigned count = 0;
        for (unsigned j = 0; j < parts; j++)
            count += strcmp(host_of(t, s->slot[j].target), host) == 0 ||
                     strcmp(host_of(t, destination(s, j)), host) == 0;
        most = count > most ? count : most;
    }
    return most;
}

/* E15: no change gives a host more than m parts, or more than one had before. */
static void judge_stripe(const struct shard_table *t, uint8_t layout, uint32_t number,
                         const struct shard *before)
{
    unsigned parts = layout_copies(layout),
             most = most_on_a_host(t, &t->shards[layout][number], parts);
    if (before && most > layout_parity(layout) &&
        most > most_on_a_host(&watch.table, before, parts))
        world_fail("%u parts of shard %u-%x come onto one host", most, layout, number);
}

/* ---- changes of the table ---- */

/* A disk that is gone, or a former member, counts too. */
static bool may_have_forgotten(const struct shard *s, unsigned copies)
{
    for (const struct slot *slot = s->slot; slot < s->slot + copies; slot++) {
        const struct target *t = shard_table_target(&watch.table, slot->target);
        const struct drive *drive = t ? watch_drive_of(t) : NULL;
        if (!drive || slot->instead_of != 0 || blame_may_have_forgotten(drive->machine))
            return true;
    }
    return false;
}

static void see_shard(uint32_t number, const struct shard *before, const struct shard *s,
                      unsigned copies)
{
    if (s->forgot_epoch > before->forgot_epoch) {
        if (!site.has_gone_back && !may_have_forgotten(before, copies) &&
            !may_have_forgotten(s, copies))
            world_fail("shard %u counts its page caches as lost, and no member has lost one",
                       number);
        watch.forgot_us = world_now_us();
        count(EVENT_cache_forgotten);
    }
    if (before->move.incoming == 0 && s->move.incoming != 0)
        count(EVENT_slot_moved);
    for (unsigned i = 0; i < copies; i++) {
        if (s->slot[i].marks & SLOT_EARLY && !(before->slot[i].marks & SLOT_EARLY))
            count(EVENT_authority);
        if (s->slot[i].instead_of != 0 && before->slot[i].instead_of == 0)
            count(EVENT_slot_replaced);
    }
}

static void see_fills(uint8_t layout, uint32_t number, const struct shard *before,
                      const struct shard *s)
{
    for (const struct slot *slot = s->slot; slot < s->slot + layout_copies(layout); slot++)
        if (slot->state == SLOT_INSYNC && !shard_has_in_sync(before, layout, slot->target))
            copies_on_filled(layout, number, slot->target);
    if (s->move.incoming != 0 && s->move.state == SLOT_INSYNC &&
        !shard_has_in_sync(before, layout, s->move.incoming))
        copies_on_filled(layout, number, s->move.incoming);
}

static void *duplicate(const void *data, size_t size)
{
    return data ? memcpy(xmalloc(size + 1), data, size) : NULL;
}

static void see_table(const struct shard_table *t, bool follows)
{
    struct err_text why = {""};
    if (shard_table_check(t, &why) != 0)
        world_fail("the shard table is broken: %s", why.text);
    for (const struct target *x = t->targets; x < t->targets + t->target_count; x++) {
        const struct target *was = shard_table_target(&watch.table, x->id);
        if (x->changed_version == t->version)
            changed_us[x->id] = world_now_us();
        if (was && was->admin == TARGET_DRAINING && x->admin != TARGET_DRAINING)
            activated_us[x->id] = world_now_us();
    }
    TABLE_EACH(layout)
        for (uint32_t i = 0; follows && t->shards[layout] && i < t->shard_count; i++) {
            const struct shard *before = shard_table_shard(&watch.table, layout, i);
            if (layout_is_cold(layout))
                judge_stripe(t, layout, i, before);
            else
                judge_nearness(t, layout_copies(layout), i, before, &t->shards[layout][i]);
            if (before && layout_is_cold(layout))
                see_fills(layout, i, before, &t->shards[layout][i]);
            if (before)
                see_shard(i, before, &t->shards[layout][i], layout_copies(layout));
            else if (i == 0 && layout_class(layout) != CLASS_DEFAULT)
                count(EVENT_class_table_formed);
        }
    count(EVENT_table_checked);
    shard_table_release(&watch.table);
    watch.table = *t;
    watch.table.targets = duplicate(t->targets, t->target_count * sizeof *t->targets);
    TABLE_EACH(layout)
        watch.table.shards[layout] =
            duplicate(t->shards[layout], t->shard_count * sizeof(struct shard));
}

static struct map first_members; /* bundle -> the inode in the id of its first member */

uint64_t watch_first_member(uint64_t bundle)
{
    return (uintptr_t)map_get(&first_members, bundle);
}

static void count_bundle(struct slice body)
{
    struct msg_bundle_commit commit;
    struct rec_member member;
    CHECK(decode_bundle_commit(body, &commit) == 0);
    struct slice first = commit.members.raw;
    if (rec_member_next(&first, &member))
        (void)map_put(&first_members, commit.bundle, (void *)(uintptr_t)member.id.inode);
    if (commit.data_blocks != 0) { /* a cold single */
        count(EVENT_chunk_cooled);
        return;
    }
    while (rec_member_next(&commit.members.raw, &member))
        count(member.bundle != 0 ? EVENT_chunk_repacked : EVENT_chunk_packed);
    if (commit.cold.layout != 0)
        count(EVENT_bundle_cooled);
}

static void see_command(const struct fs_command *command, const struct fs_result *result)
{
    struct msg_layout_job_end end;
    struct msg_snapshot_take take;
    if (result->session_lost) {
        (void)map_put(&lost_sessions, result->session_ended, &watch);
        count(EVENT_session_lost);
    }
    if (result->status != 0)
        return;
    if (command->code == MSG_bundle_commit)
        count_bundle(command->body);
    if (command->code == MSG_meta_dir_deleg)
        count(EVENT_dir_deleg);
    if (command->code == MSG_layout_job_end && decode_layout_job_end(command->body, &end) == 0) {
        (void)map_put(&moved_files, end.inode, (void *)(uintptr_t)world_now_us());
        count(EVENT_file_moved);
    }
    if (command->code == MSG_snapshot_take && decode_snapshot_take(command->body, &take) == 0 &&
        take.name.data[0] != 's')
        count(EVENT_scheduled_snapshot);
}

/* A restore begins far above all indexes, with a table that no entry has made. */
void probe_applied(uint64_t index, uint64_t term, const struct fs_command *command,
                   const struct fs_result *result, const struct shard_table *table)
{
    if (index < watch.index)
        return;
    watch.caught_up_us[process_host(process_self())->index] = world_now_us();
    if (index == watch.index)
        return;
    bool is_restored = index - watch.index > UINT32_MAX / 2;
    watch.index = index;
    see_command(command, result);
    if (command->code == MSG_session_expire && result->session_ended != 0)
        mount_on_expiry(result->session_ended, term);
    if (is_restored)
        watch.forgot_us = world_now_us();
    if (is_restored || table->version != watch.table.version)
        see_table(table, !is_restored);
}
