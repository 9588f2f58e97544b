/* Drills on what a mount answers without a request, as a gateway for desktops needs it. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/net.h"

/* ---- L51, L63: a listing outlives the mount's own changes ---- */

enum { LISTED_FILES = 200 };

struct listed {
    uint64_t sum;     /* of names, cookies, inodes and link counts, in their order */
    unsigned fetched; /* entries that came from the leader */
    unsigned count;
};

static void note_entry(void *arg, const struct client_dirent *e)
{
    struct listed *l = arg;
    const uint64_t numbers[] = {e->cookie, e->attr.inode, e->attr.nlink};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        l->sum = l->sum * 31 + numbers[i];
    for (size_t i = 0; i < e->name.size; i++)
        l->sum = l->sum * 31 + e->name.data[i];
    l->count++;
}

static struct listed list(struct machine *client, uint64_t dir)
{
    struct listed l = {0};
    struct call *call = CALL(list, .inode = dir, .each = note_entry, .arg = &l);
    while (!call->is_end) {
        unsigned before = l.count;
        EXPECT(mount_call(client, call) == 0);
        l.fetched += call->was_local ? 0 : l.count - before;
    }
    return l;
}

/* The other mount has the listing from the leader, because each change has recalled its lease. */
static void change_and_list(struct call *change, unsigned fetched_max)
{
    must_call(change);
    if (change->kind == CALL_create)
        sample_close(change->handle);
    struct listed here = list(site.clients[0], change->inode);
    EXPECT(here.fetched <= fetched_max);
    EXPECT(here.sum == list(site.clients[1], change->inode).sum);
}

static void listing_outlives_own_changes(void)
{
    enum { GAP = LISTED_FILES / 4, NEW = OPEN_WRITE | OPEN_EXCLUSIVE };
    char name[NAME_SIZE];
    uint64_t d = inode_of("d");
    for (unsigned i = 0; i < LISTED_FILES; i++) {
        (void)snprintf(name, sizeof name, "scan-%u", i);
        must_call(CALL(mknod, .inode = d, .name = name));
    }
    for (unsigned round = 0; round < 2; round++) {
        uint64_t file = inode_of("d/scan-7");
        world_sleep_us(15 * SECOND); /* then the mount may take the directory again */
        (void)list(site.clients[0], d);
        change_and_list(CALL(create, .inode = d, .name = "tmp", .flags = NEW), 0);
        change_and_list(CALL(rename, .inode = d, .name = "tmp", .other = d, .other_name = "scan-1"),
                        0);
        change_and_list(CALL(mkdir, .inode = d, .name = "sub"), 0);
        change_and_list(CALL(rename, .inode = d, .name = "sub", .other = d, .other_name = "new"),
                        0);
        change_and_list(CALL(rename, .inode = d, .name = "new", .other = d, .other_name = "scan-2",
                             .flags = RENAME_FLAG_EXCHANGE),
                        0);
        change_and_list(CALL(rmdir, .inode = d, .name = "scan-2"), 0);
        change_and_list(CALL(rename, .inode = d, .name = "new", .other = d, .other_name = "scan-2"),
                        0);
        change_and_list(CALL(link, .inode = d, .name = "link", .other = file), 0);
        /* The reply does not say whether the old name of a file with two links is gone. */
        change_and_list(CALL(rename, .inode = d, .name = "link", .other = d, .other_name = "moved"),
                        GAP);
        change_and_list(CALL(unlink, .inode = d, .name = "moved"), 0);
    }
}

/* A small directory that the mount has made is listed without a request, in the leader's order. */
static void new_directories_have_listings(void)
{
    enum { SMALL = 50, LARGE = 1100 };
    static const unsigned sizes[] = {0, SMALL, LARGE};
    char name[NAME_SIZE];
    uint64_t d = inode_of("d");
    for (unsigned i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        world_sleep_us(15 * SECOND); /* all recalls have ended */
        (void)snprintf(name, sizeof name, "new-%u", i);
        struct call *made = CALL(mkdir, .inode = d, .name = name);
        must_call(made);
        uint64_t dir = made->attr.inode;
        for (unsigned n = 0; n < sizes[i]; n++) {
            (void)snprintf(name, sizeof name, "sub-%u", n);
            must_call(CALL(mkdir, .inode = dir, .name = name));
        }
        struct listed here = list(site.clients[0], dir);
        EXPECT(here.count == sizes[i] && here.fetched == (sizes[i] == LARGE ? LARGE : 0));
        EXPECT(here.sum == list(site.clients[1], dir).sum);
    }
}

/* ---- L58: replies about taken inodes include the mount's queued changes ---- */

static void note_links_of_d(void *ret_links, const struct client_dirent *e)
{
    if (e->name.size == 1 && e->name.data[0] == 'd')
        *(uint32_t *)ret_links = e->attr.nlink;
}

/* Each query needs the leader, and directly follows a change that the mount has only queued. */
static void queries_follow_queued_changes(void)
{
    enum { FILES = 4 };
    char name[NAME_SIZE];
    uint64_t d = inode_of("d"), last = 0;
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(name, sizeof name, "d/f%u", i);
        last = sample_put(name, 1).inode;
    }
    world_sleep_us(15 * SECOND); /* all recalls have ended */
    (void)list(site.clients[0], d);
    must_call(CALL(getattr, .inode = d));
    for (unsigned i = 0; i < FILES - 1; i++) { /* the mount takes the directory */
        (void)snprintf(name, sizeof name, "f%u", i);
        must_call(CALL(unlink, .inode = d, .name = name));
    }
    insist(GOOD, "mkdir cairn:/other"); /* recalls a prefetched listing of the root */

    uint32_t links = 0;
    struct call *made = CALL(mkdir, .inode = d, .name = "sub");
    struct call *listing = CALL(list, .inode = ROOT_INODE, .each = note_links_of_d, .arg = &links);
    must_call(made);
    must_call(listing);
    EXPECT(made->was_local && !listing->was_local);
    EXPECT(links == 3);

    (void)snprintf(name, sizeof name, "f%u", FILES - 1);
    struct call *removal = CALL(unlink, .inode = d, .name = name);
    struct call *query = CALL(getattr, .inode = last);
    must_call(removal);
    int status = mount_call(site.clients[0], query);
    EXPECT(removal->was_local && !query->was_local);
    EXPECT(status == -ERR_STALE_HANDLE || (status == 0 && query->attr.nlink == 0));
}

/* ---- L64: a cached answer to F_GETLK misses no lock ---- */

enum { READER, SECOND_READER, LOCKER, MOUNTS, ASKER = 1, OWNER = 2, AT = 100 };

static struct handle handles[MOUNTS];

static struct call find(unsigned mount, uint32_t owner, uint64_t offset)
{
    struct call *call = CALL(find_lock, .handle = handles[mount], .flags = LOCK_EXCLUSIVE,
                             .tag = owner, .offset = offset, .size = 1);
    EXPECT(mount_call(site.clients[mount], call) == 0);
    return *call;
}

static bool sees_lock(unsigned mount)
{
    return find(mount, ASKER, AT).other != LOCK_NONE;
}

static bool knows_it_is_free(unsigned mount, uint32_t owner, uint64_t offset)
{
    struct call found = find(mount, owner, offset);
    return found.was_local && found.other == LOCK_NONE;
}

static void lock_at(unsigned mount, enum lock_type type, uint64_t offset)
{
    EXPECT(mount_call(site.clients[mount], CALL(lock, .handle = handles[mount], .flags = type,
                                                .tag = OWNER, .offset = offset, .size = 1)) == 0);
}

static void await_leases(void)
{
    AWAIT(knows_it_is_free(READER, ASKER, AT) && knows_it_is_free(SECOND_READER, ASKER, AT));
}

static void open_on(unsigned mount, uint64_t inode, uint32_t flags)
{
    struct call *open = CALL(open, .inode = inode, .flags = flags);
    EXPECT(mount_call(site.clients[mount], open) == 0);
    handles[mount] = open->handle;
}

/* All open the file for reading, so no delegation keeps a lock waiting. */
static uint64_t share_a_file(void)
{
    uint64_t inode = sample_put("d/drawing", BLOCK_SIZE).inode;
    for (unsigned mount = 0; mount < MOUNTS; mount++) {
        AWAIT(mount_is_up(site.clients[mount]));
        open_on(mount, inode, OPEN_READ);
    }
    await_leases();
    return inode;
}

static void lock_leases_are_recalled(void)
{
    uint64_t inode = share_a_file();
    sample_close(handles[READER]);
    open_on(READER, inode, OPEN_READ);
    EXPECT(knows_it_is_free(READER, ASKER, AT));
    for (unsigned mount = 0; mount < MOUNTS; mount++) {
        lock_at(mount, LOCK_SHARED, AT);
        EXPECT(sees_lock(READER) && sees_lock(SECOND_READER));
        AWAIT(knows_it_is_free(READER, ASKER, AT + 1)); /* a lock elsewhere costs no request */
        AWAIT(knows_it_is_free(mount, OWNER, AT));      /* nor does one's own */
        EXPECT(sees_lock(READER));
        EXPECT((find(READER, OWNER, AT).other == LOCK_NONE) == (mount == READER));
        lock_at(mount, LOCK_NONE, AT);
        EXPECT(!sees_lock(READER) && !sees_lock(SECOND_READER));
        await_leases();
    }
}

/* The first lock after the take is one that the leader never sees. */
static void lock_leases_and_delegations(void)
{
    enum { TAKE_AFTER = 8 };
    uint8_t byte = 0;
    open_on(LOCKER, share_a_file(), OPEN_READ | OPEN_WRITE);
    EXPECT(mount_call(site.clients[LOCKER],
                      CALL(write, .handle = handles[LOCKER], .size = 1, .data = &byte)) == 0);
    world_sleep_us(5 * SECOND);
    for (unsigned i = 0; i < TAKE_AFTER; i++)
        lock_at(LOCKER, i % 2 ? LOCK_NONE : LOCK_EXCLUSIVE, AT);
    await_leases();
    lock_at(LOCKER, LOCK_EXCLUSIVE, AT);
    EXPECT(sees_lock(READER) && sees_lock(LOCKER));
}

static void each_path_of_reader(void (*change)(const struct host *, const struct host *))
{
    for (unsigned i = 0; i < site.server_count; i++) {
        change(site.clients[READER]->host, site.servers[i]->host);
        change(site.servers[i]->host, site.clients[READER]->host);
    }
}

static void reconnect_reader(void *arg)
{
    (void)arg;
    world_sleep_us(SECOND);
    each_path_of_reader(net_repair);
}

static void change_leader(void)
{
    make_leader(site.servers[watch.leader == site.servers[0]]);
}

static void evict_reader(void)
{
    insist(GOOD, "client evict %" PRIu64 " --yes", mount_on_eviction(site.clients[READER]));
}

/* The reader hears no recall, and nothing of what `meanwhile` does. */
static void lock_behind_its_back(void (*meanwhile)(void))
{
    (void)share_a_file();
    world_sleep_us(10 * SECOND); /* a new metaserver waits for sessions that it may not know */
    await_leases();
    site.clients[READER]->silences++;
    each_path_of_reader(net_cut);
    if (meanwhile)
        meanwhile();
    lock_at(LOCKER, LOCK_SHARED, AT);
    world_spawn(reconnect_reader, NULL);
    EXPECT(sees_lock(READER) && sees_lock(SECOND_READER));
}

static void lock_leases_of_a_silent_mount(void)
{
    lock_behind_its_back(NULL);
}

static void lock_leases_of_the_last_leader(void)
{
    lock_behind_its_back(change_leader);
}

static void lock_leases_of_an_evicted_mount(void)
{
    lock_behind_its_back(evict_reader);
}

static void evict_and_change_leader(void)
{
    evict_reader();
    change_leader();
}

static void lock_leases_evicted_before_an_election(void)
{
    lock_behind_its_back(evict_and_change_leader);
}

/* It is asked before it has heard anything, and it keeps its session. */
static void lock_leases_of_a_sleeping_mount(void)
{
    struct daemon *d = &site.clients[READER]->daemons[MOUNT];
    (void)share_a_file();
    uint64_t begun_us = world_now_us();
    each_path_of_reader(net_cut);
    d->pauses++;
    daemon_settle(d);
    lock_at(LOCKER, LOCK_SHARED, AT);
    d->pauses--;
    daemon_settle(d);
    world_spawn(reconnect_reader, NULL);
    EXPECT(sees_lock(READER) && !mount_has_lost_since(site.clients[READER], begun_us));
}

/* ---- an eviction fails no fsync ---- */

static void evict_first_mount(void)
{
    insist(GOOD, "client evict %" PRIu64 " --yes", mount_on_eviction(site.clients[0]));
}

static struct handle append_without_sync(struct sample *s)
{
    struct handle handle = sample_open(s, OPEN_WRITE);
    EXPECT(sample_write(s, handle, s->size, BLOCK_SIZE) == 0);
    await_sending();
    return handle;
}

static void reconnect_first_mount(void *arg)
{
    (void)arg;
    world_sleep_us(SECOND);
    net_repair(watch.leader->host, site.clients[0]->host);
}

/* The head of the chunk's chain hears of the eviction before the mount does. */
static void fsync_after_an_eviction(void)
{
    char path[NAME_SIZE];
    struct sample s;
    unsigned number = 0;
    do {
        (void)snprintf(path, sizeof path, "d/f%u", number++);
        s = sample_create(path, BLOCK_SIZE);
    } while (site.servers[server_in_chain(&s, 0)] == watch.leader);
    struct handle handle = append_without_sync(&s);
    net_cut(watch.leader->host, site.clients[0]->host);
    evict_first_mount();
    world_sleep_us(1500 * MS);
    world_spawn(reconnect_first_mount, NULL);
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    EXPECT(sample_try(site.clients[1], &s) == 0);
}

static void evict_and_start_chunkservers(void *arg)
{
    (void)arg;
    evict_first_mount();
    chunkservers_start(0, site.server_count);
}

static void fsync_across_an_eviction(void)
{
    struct sample s = sample_create("d/f", BLOCK_SIZE);
    struct handle handle = append_without_sync(&s);
    chunkservers_stop(0, site.server_count);
    world_spawn(evict_and_start_chunkservers, NULL);
    EXPECT(sample_sync(handle) == 0);
    sample_close(handle);
    EXPECT(sample_try(site.clients[1], &s) == 0);
}

#define LOCK_DRILL(name) DRILL(name, 3, 1, 2, .metaservers = 3, .clients = MOUNTS)

const struct drill cache_drills[] = {
    DRILL(listing_outlives_own_changes, 3, 1, 2, .clients = 2),
    DRILL(new_directories_have_listings, 3, 1, 2, .clients = 2),
    DRILL(queries_follow_queued_changes, 3, 1, 2),
    DRILL(fsync_after_an_eviction, 2, 1, 2),
    DRILL(fsync_across_an_eviction, 2, 1, 2),
    LOCK_DRILL(lock_leases_are_recalled),
    LOCK_DRILL(lock_leases_and_delegations),
    LOCK_DRILL(lock_leases_of_a_silent_mount),
    LOCK_DRILL(lock_leases_of_the_last_leader),
    LOCK_DRILL(lock_leases_of_an_evicted_mount),
    LOCK_DRILL(lock_leases_evicted_before_an_election),
    LOCK_DRILL(lock_leases_of_a_sleeping_mount),
    {NULL, NULL, {0}},
};
