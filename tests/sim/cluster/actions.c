/* What an operator does, with the real `cairn`. A command may be refused; what it has begun must
 * end. */
#include "config.h"
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/actions_snapshots.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/watch.h"

#define GOOD_OR_GONE    (GOOD | EXITS(EXIT_NOT_FOUND))
#define GOOD_OR_REFUSED (GOOD | EXITS(EXIT_REFUSED))
enum { SNAPSHOTS_KEPT = 3 };

static const char *any_directory(void)
{
    return era.shelf_count > 0 ? era.shelves[world_below(era.shelf_count)].workload->name : "";
}

/* ---- servers and disks ---- */

static bool drain_and_cancel(void)
{
    const char *server = any_server()->host->name;
    (void)attempt(GOOD_OR_REFUSED, "server drain %s --yes", server);
    rows_hold();
    activate_server(server);
    return true;
}

static bool is_alone_in_rack(const struct machine *server)
{
    for (unsigned i = 0; i < site.server_count; i++)
        if (site.servers[i] != server && site.servers[i]->rack == server->rack)
            return false;
    return true;
}

static unsigned refusal_to_drain(const struct machine *server, const struct drive *drive)
{
    if ((!drive && is_alone_in_rack(server)) || watch_is_weaker_without(server, drive))
        return MAY_REFUSE;
    return watch_has_places_without(server, drive) ? 0 : MAY_REFUSE;
}

/* The server is switched off as soon as the command says that this is safe. */
static bool retire_server(void)
{
    struct machine *server = any_server();
    const char *name = server->host->name;
    if (server->meta_id != 0 || site.server_count <= site_servers_needed())
        return false;
    if (!attempt(GOOD | NEEDS_SERVERS | refusal_to_drain(server, NULL),
                 "server drain %s --yes --wait", name)) {
        activate_server(name);
        return true;
    }
    site_drop_server(server);
    remove_drained("server", name);
    return true;
}

static bool retire_disk(void)
{
    struct machine *server = any_server();
    struct drive *drive = any_drive(server);
    char name[TEXT_SIZE];
    if (drive_is_last(drive) || !watch_knows(drive))
        return false;
    (void)snprintf(name, sizeof name, "%s.%u", server->host->name, drive->number);
    if (!attempt(GOOD | NEEDS_SERVERS | refusal_to_drain(server, drive),
                 "disk drain %s --yes --wait", name)) {
        activate_server(server->host->name);
        return true;
    }
    site_drop_drive(drive);
    remove_drained("disk", name);
    return true;
}

static bool add_server(void)
{
    if (!site_may_add_server(0))
        return false;
    (void)site_add_server((unsigned)world_between(1, DRIVES_MAX));
    return true;
}

/* To one server, or to several. */
static bool add_disks(void)
{
    unsigned added = 0;
    for (uint64_t n = world_between(1, site.server_count); n > 0; n--) {
        struct machine *server = any_server();
        if (drive_count(server) < DRIVES_MAX && site_add_drive(server))
            added++;
    }
    return added > 0;
}

static bool maintenance(void)
{
    struct machine *server = any_server();
    bool is_needed =
        !watch_can_spare(server, NULL) || (server->meta_id != 0 && metaserver_count() < 3);
    unsigned refusal = is_needed ? MAY_REFUSE : 0;
    if (attempt(GOOD | NEEDS_SERVERS | refusal, "server maintenance %s --for 2m",
                server->host->name)) {
        daemon_stop(&server->daemons[CHUNKSERVER]);
        rows_hold();
        daemon_start(&server->daemons[CHUNKSERVER]);
    }
    insist(GOOD_OR_REFUSED | EXITS(EXIT_NOTHING) | EXITS(EXIT_NOT_FOUND),
           "server maintenance %s --off", server->host->name);
    return true;
}

static bool throttle(void)
{
    static const char *const rates[] = {"100KiB", "1MiB", "0"};
    (void)attempt(GOOD, "config set background_bandwidth %s", rates[world_below(3)]);
    return true;
}

static bool pack(void)
{
    static const char *const ages[] = {"1s", "1s", "10s", "1m", "forever"};
    (void)attempt(GOOD, "config set pack_after %s", ages[world_below(5)]);
    return true;
}

/* ---- metaservers ---- */

/* One more is added, and any one is removed. */
static bool replace_metaserver(void)
{
    if (metaserver_count() == site.server_count)
        return false;
    add_metaservers(metaserver_count() + 1);
    rows_hold();
    remove_metaserver(any_metaserver());
    return true;
}

static bool restart_metaserver(void)
{
    struct daemon *d = &any_metaserver()->daemons[METASERVER];
    daemon_stop(d);
    rows_hold();
    daemon_start(d);
    return true;
}

static bool transfer(void)
{
    (void)attempt(GOOD | NEEDS_SERVERS, "meta transfer m%u", any_metaserver()->meta_id);
    return true;
}

static bool fsck(void)
{
    (void)check_metadata();
    return true;
}

static bool backup(void)
{
    (void)take_backup();
    return true;
}

/* ---- clients ---- */

static bool evict(void)
{
    uint64_t session = mount_on_eviction(any_client());
    if (session != 0)
        insist(GOOD_OR_GONE, "client evict %" PRIu64 " --yes", session);
    return session != 0;
}

/* `sync MOUNTPOINT`, which is also what `umount` does first. Like syncfs, it reports each loss
 * since the last one that succeeded, so the faults of all that time can excuse its failure. */
static bool sync_mount(void)
{
    static uint64_t synced_us[HOSTS_MAX];
    struct step step = step_begin();
    uint64_t begun_us = step.begun_us, *last_us = &synced_us[step.client->host->index];
    step.begun_us = *last_us != 0 ? *last_us : 1; /* 0 means never */
    if (step_call(&step, CALL(sync, .inode = ROOT_INODE))) {
        era_synced(step.client, begun_us);
        *last_us = begun_us;
    }
    return true;
}

/* `umount -l`: nothing waits but the mount's process. Then the host mounts again. */
static bool unmount(void)
{
    struct machine *client = any_client();
    struct daemon *d = &client->daemons[MOUNT];
    unsigned life = mount_life(client);
    if (!mount_is_up(client) || d->may_exit)
        return false;
    d->may_exit = true;
    process_signal(d->process, SIGTERM);
    while (mount_life(client) == life)
        world_sleep_us(100 * MS);
    d->may_exit = false;
    return true;
}

/* ---- directories ---- */

static bool set_replicas(void)
{
    unsigned most = site.server_count < 3 ? site.server_count : 3;
    unsigned replicas = world_one_in(8) ? 1 : (unsigned)world_between(2, most);
    site.replicas_max = replicas > site.replicas_max ? replicas : site.replicas_max;
    (void)attempt(GOOD_OR_REFUSED, "replicas set --yes %u cairn:/%s/%s -r", replicas, era.name,
                  world_one_in(2) ? "" : any_directory());
    return true;
}

/* Now and then the root, which takes the cluster's own table along. */
static bool set_disks(void)
{
    const char *name = disk_class_name(world_one_in(3) ? CLASS_DEFAULT : site.second_class);
    if (site.second_class == CLASS_DEFAULT)
        return false;
    if (world_one_in(8))
        (void)attempt(GOOD_OR_REFUSED, "storage set cairn:/ --disks %s", name);
    else
        (void)attempt(GOOD_OR_REFUSED, "storage set cairn:/%s/%s --disks %s -r", era.name,
                      world_one_in(2) ? "" : any_directory(), name);
    return true;
}

/* The whole era, one of the two directories that exchange files, or any other. */
static const char *directory_for_a_rule(void)
{
    const char *archive = world_one_in(2) ? workload_archive.name : workload_library.name;
    for (unsigned i = 0; i < era.shelf_count; i++)
        if (era.shelves[i].workload->name == archive && world_one_in(2))
            return archive;
    return world_one_in(4) ? any_directory() : "";
}

/* Usually it cools all at once, beside the writers. What is cold changes its code. */
static bool cool(void)
{
    uint8_t code = site.codes[site.codes[1] && world_one_in(2)];
    if (code == 0)
        return false;
    (void)attempt(GOOD_OR_REFUSED | EXITS(EXIT_PARTIAL),
                  "storage set --yes cairn:/%s/%s --cold %u+%u --cold-disks %s --after %s%s%s",
                  era.name, directory_for_a_rule(), layout_needed(code), layout_parity(code),
                  disk_class_name(layout_class(code)), world_one_in(6) ? "1m" : "0",
                  world_one_in(4) ? "" : " --force",
                  world_one_in(2) ? " --compress" : " --no-compress");
    return true;
}

static bool warm(void)
{
    if (site.codes[0] != 0)
        (void)attempt(GOOD_OR_REFUSED | EXITS(EXIT_PARTIAL), "storage warm cairn:/%s/%s%s",
                      era.name, directory_for_a_rule(), world_one_in(3) ? "" : " --force");
    return site.codes[0] != 0;
}

static uint64_t bytes_below(const char *directory)
{
    for (uint64_t begun_us = world_now_us();; be_patient(begun_us, "du keeps failing")) {
        json_t *rows = ask("du cairn:/%s/%s", era.name, directory);
        uint64_t bytes =
            json_array_size(rows) > 0 ? number_of(json_array_get(rows, 0), "bytes") : UINT64_MAX;
        json_decref(rows);
        if (bytes != UINT64_MAX)
            return bytes;
    }
}

/* Mostly it leaves little room, so the mounts compete for credit. Together they must not pass it
 * (Q4). */
static bool quota(void)
{
    const struct shelf *shelf = &era.shelves[world_below(era.shelf_count)];
    const char *directory = shelf->workload->name;
    uint64_t limit = bytes_below(directory) + (1ull << world_between(12, 28));
    bool has_links = directory == workload_archive.name || directory == workload_library.name;
    if (has_links && archive_is_splitting())
        return false;
    blame_quota_begins(shelf->inode, 0);
    bool is_set = attempt(GOOD | NEEDS_MOUNTS, "quota set --yes cairn:/%s/%s --size %" PRIu64,
                          era.name, directory, limit);
    uint64_t before = bytes_below(directory);
    rows_hold();
    rows_hold();
    uint64_t after = bytes_below(directory);
    /* An older hard link across the border begins to count inside when its other name goes. */
    if (is_set && after > limit && after > before && !has_links)
        world_fail("%s has grown from %" PRIu64 " to %" PRIu64 " bytes, past its quota of %" PRIu64,
                   directory, before, after, limit);
    insist(GOOD_OR_GONE | EXITS(EXIT_NOTHING), "quota rm cairn:/%s/%s", era.name, directory);
    blame_quota_ends();
    return true;
}

/* ---- renames between quotas (Q15) ---- */

/* A directory "sub" with a file "f" in it. Either may move between the two sides. */
struct shuttle {
    uint64_t sides[2], sub;
    unsigned sub_side;
    uint64_t file, file_dir; /* the latter is `sub`, or a side */
};

static uint64_t make_directory_in(struct step *step, uint64_t parent, const char *name)
{
    struct call *mkdir = CALL(mkdir, .inode = parent, .name = name);
    return parent != 0 && step_call(step, mkdir) ? mkdir->attr.inode : 0;
}

/* False if the outcome is unknown. */
static bool move_once(struct shuttle *s)
{
    struct step step = step_begin();
    unsigned side = (unsigned)world_below(2);
    bool moves_file = world_one_in(2);
    uint64_t to = moves_file && world_one_in(2) ? s->sub : s->sides[side];
    struct call *rename = CALL(rename, .inode = moves_file ? s->file_dir : s->sides[s->sub_side],
                               .other = to, .name = moves_file ? "f" : "sub",
                               .other_name = moves_file ? "f" : "sub", .moved = s->file);
    if (!step_call(&step, rename))
        return rename->status == -ERR_QUOTA;
    if (rename->inode != to)
        count(EVENT_moved_between_quotas);
    if (moves_file)
        s->file_dir = to;
    else
        s->sub_side = side;
    return !mount_has_lost_since(step.client, step.begun_us);
}

/* The call would leave a file with names on both sides. */
static void expect_refusal(struct step *step, struct call *call)
{
    int status = mount_call(step->client, call);
    if (status == 0)
        world_fail("%s has left hard links under two quotas", mount_call_name(call));
    if (status == -ERR_CROSS_DEVICE)
        count(EVENT_links_kept_together);
    else
        step_judge(step, call);
}

/* Nothing else in the storm may fail with EXDEV. */
static void try_to_split_links(const struct shuttle *s)
{
    struct step step = step_begin();
    uint64_t here = s->file_dir == s->sub ? s->sides[s->sub_side] : s->file_dir;
    uint64_t there = s->sides[here == s->sides[0]];
    expect_refusal(&step, CALL(link, .other = s->file, .inode = there, .name = "g"));
    if (!step_call(&step, CALL(link, .other = s->file, .inode = here, .name = "g")) ||
        !step_call(&step, CALL(sync, .inode = here)) ||
        mount_has_lost_since(step.client, step.begun_us))
        return;
    expect_refusal(&step, CALL(rename, .inode = here, .name = "g", .other = there,
                               .other_name = "g", .moved = s->file));
    if (s->file_dir == s->sub)
        expect_refusal(&step, CALL(rename, .inode = here, .name = "sub", .other = there,
                                   .other_name = "sub", .moved = s->file));
}

/* Appends to the file without a sync, while any mount moves it. */
static void write_and_move(struct step *step, struct shuttle *s, uint64_t piece)
{
    static uint8_t data[1 << 16];
    struct call *create = CALL(create, .inode = s->sub, .name = "f", .flags = OPEN_WRITE);
    if (!step_call(step, create))
        return;
    uint64_t size = 0, begun_us = step->begun_us;
    unsigned round = 0;
    s->file = create->attr.inode;
    for (; round < 16 && !mount_has_lost_since(step->client, step->begun_us); round++) {
        struct call *write =
            CALL(write, .handle = create->handle, .offset = size, .size = piece, .data = data);
        step->begun_us = world_now_us();
        if (step_call(step, write))
            size += piece;
        else if (write->status != -ERR_QUOTA)
            break;
        if (!mount_has_lost_since(step->client, step->begun_us) && !move_once(s))
            break;
    }
    bool is_place_known = round == 16 && step_call(step, CALL(sync, .inode = s->sub)) &&
                          !mount_has_lost_since(step->client, begun_us);
    step_release(step, create->handle);
    if (is_place_known)
        try_to_split_links(s);
}

/* The tight quota must hold, whether the bytes are written below it or moved there. */
static bool move_between_quotas(void)
{
    static unsigned last_number;
    char top[NAME_SIZE], tight[2 * NAME_SIZE];
    struct step step = step_begin();
    struct shuttle s = {.sub_side = 0};
    uint64_t piece = world_between(1, 1 << 16), limit = piece * world_between(2, 12);
    (void)snprintf(top, sizeof top, "q%u", ++last_number);
    (void)snprintf(tight, sizeof tight, "%s/tight", top);
    uint64_t top_inode = make_directory_in(&step, era.inode, top);
    s.sides[0] = make_directory_in(&step, top_inode, "free");
    s.sides[1] = make_directory_in(&step, top_inode, "tight");
    s.sub = s.file_dir = make_directory_in(&step, s.sides[0], "sub");
    if (s.sides[1] == 0 || s.sub == 0 || !step_call(&step, CALL(sync, .inode = top_inode)) ||
        mount_has_lost_since(step.client, step.begun_us))
        return true;
    blame_quota_begins(top_inode, 0);
    if (attempt(GOOD | NEEDS_MOUNTS, "quota set --yes cairn:/%s/%s --size %" PRIu64, era.name,
                tight, limit)) {
        write_and_move(&step, &s, piece);
        uint64_t bytes = bytes_below(tight);
        if (bytes > limit)
            world_fail("%s has %" PRIu64 " bytes, and a quota of %" PRIu64, tight, bytes, limit);
    }
    insist(GOOD | EXITS(EXIT_NOTHING), "quota rm cairn:/%s/%s", era.name, tight);
    blame_quota_ends();
    return true;
}

/* ---- other quotas ---- */

/* It is never reached, and stays until the era ends. */
static bool ample_quota(void)
{
    (void)attempt(GOOD | NEEDS_MOUNTS, "quota set cairn:/%s --size 1T", era.name);
    return true;
}

/* The same for one user, or for all. Each inode has a group of its own, and so needs a credit of
 * its own meanwhile. */
static bool user_quota(void)
{
    char user[NAME_SIZE] = "default";
    uint32_t uid = world_one_in(2) ? FIRST_USER + (uint32_t)world_below(USERS) : 0;
    if (uid != 0)
        (void)snprintf(user, sizeof user, "%u", uid);
    blame_quota_begins(0, uid);
    (void)attempt(GOOD | NEEDS_MOUNTS, "quota set --yes --user %s --size %llu", user,
                  1ull << world_between(20, 32));
    rows_hold();
    rows_hold();
    insist(GOOD, "quota rm --yes --user %s", user);
    blame_quota_ends();
    return true;
}

/* Often so small that it rotates. fsck checks it, and the metaservers compare it. */
static bool audit(void)
{
    (void)attempt(GOOD, "config set audit_size %llu --yes",
                  world_one_in(4) ? 0 : 1ull << world_between(12, 22));
    (void)attempt(GOOD | EXITS(EXIT_NOTHING) | EXITS(EXIT_ERROR) | EXITS(EXIT_PARTIAL),
                  "audit cairn:/%s/%s --since 10s", era.name, any_directory());
    return true;
}

static bool scrub(void)
{
    (void)attempt(GOOD | NEEDS_SERVERS, "scrub");
    return true;
}

/* After the row `months`, it would delete snapshots, and so it asks. */
static bool schedule(void)
{
    (void)attempt(GOOD | MAY_REFUSE, "snapshot schedule cairn:/%s --hourly 1 --daily 2", era.name);
    return true;
}

/* A snapshot goes only after it was read. */
static void remove_snapshot(struct snapshot *s)
{
    struct step step = step_begin();
    if (!s || !read_snapshot(&step, s))
        return;
    s->removed_us = world_now_us();
    (void)attempt(GOOD, "snapshot rm cairn:/%s %s --yes", era.name, s->name);
}

/* NULL unless there are too many. */
static struct snapshot *oldest_snapshot(void)
{
    struct snapshot *oldest = NULL;
    unsigned kept = 0;
    for (struct snapshot *s = era.snapshots; s; s = s->older)
        if (s->removed_us == NEVER && ++kept > SNAPSHOTS_KEPT)
            oldest = s;
    return oldest;
}

static bool snapshot(void)
{
    static unsigned last_number;
    struct snapshot *s = xmalloc(sizeof *s);
    *s = (struct snapshot){.view = {VIEW_SNAPSHOT, world_now_us(), NEVER}, .removed_us = NEVER};
    (void)snprintf(s->name, sizeof s->name, "s%u", ++last_number);
    if (attempt(GOOD | NEEDS_MOUNTS | NEEDS_SERVERS, "snapshot create cairn:/%s %s", era.name,
                s->name)) {
        s->view.to_us = world_now_us();
        s->older = era.snapshots;
        era.snapshots = s;
        if (world_one_in(2)) /* it was only for a copy elsewhere */
            remove_snapshot(s);
    } else {
        free(s);
    }
    remove_snapshot(oldest_snapshot());
    return true;
}

const struct row actions[] = {
    ROW(drain_and_cancel, 2, CLAIM_LAYOUT),
    ROW(retire_server, 2, CLAIM_LAYOUT | CLAIM_MEMBERS | CLAIM_REDUNDANCY),
    ROW(retire_disk, 2, CLAIM_LAYOUT | CLAIM_REDUNDANCY),
    ROW(add_server, 1, CLAIM_LAYOUT),
    ROW(add_disks, 1, CLAIM_LAYOUT),
    ROW(maintenance, 1, CLAIM_LAYOUT),
    ROW(throttle, 1, 0),
    ROW(replace_metaserver, 1, CLAIM_MEMBERS),
    ROW(restart_metaserver, 1, CLAIM_MEMBERS),
    ROW(transfer, 1, 0),
    ROW(fsck, 1, 0),
    ROW(backup, 2, CLAIM_BACKUP),
    ROW(set_replicas, 3, CLAIM_LAYOUT),
    ROW(set_disks, 6, CLAIM_LAYOUT),
    ROW(cool, 12, CLAIM_LAYOUT),
    ROW(warm, 2, CLAIM_LAYOUT),
    ROW(pack, 2, 0),
    ROW(evict, 1, 0),
    ROW(sync_mount, 4, 0),
    ROW(unmount, 2, 0),
    ROW(quota, 2, CLAIM_QUOTA),
    ROW(move_between_quotas, 3, CLAIM_QUOTA),
    ROW(ample_quota, 1, 0),
    ROW(user_quota, 2, CLAIM_QUOTA),
    ROW(limit_export, 4, CLAIM_EXPORT),
    ROW(audit, 1, 0),
    ROW(scrub, 1, 0),
    ROW(schedule, 1, 0),
    ROW(snapshot, 4, CLAIM_SNAPSHOTS),
    ROW(put_back, 2, CLAIM_SNAPSHOTS),
    ROW(forge, 2, CLAIM_SNAPSHOTS),
    ROW(months, 1, CLAIM_SNAPSHOTS),
    {NULL, NULL, 0, 0},
};
