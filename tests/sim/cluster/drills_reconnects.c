/* Drills on what the leader knows of a mount's files after a lost reply, a reconnect or an election
 * (T7, L73, S31). */
#include "config.h"

#include <stdio.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/mount.h"
#include "tests/sim/cluster/previous_release.h"
#include "tests/sim/cluster/watch.h"
#include "tests/world/net.h"

/* ---- removals without a trash ---- */

/* The next change in the directory then waits 5 s. */
static void fall_silent_with_a_lease(struct machine *client, uint64_t dir)
{
    EXPECT(mount_call(client, CALL(getattr, .inode = dir)) == 0);
    client_leaves(client);
}

static uint64_t begin_without_trash(void)
{
    insist(GOOD, "config set trash_keep 0s");
    insist(GOOD, "mkdir cairn:/shared");
    return inode_of("shared");
}

static void call_on_first(void *call)
{
    (void)mount_call(site.clients[0], call);
}

static void call_on_second(void *call)
{
    (void)mount_call(site.clients[1], call);
}

/* The reply to the create is lost. Its repeat queues behind another mount's removal of the file. */
static void reconnect_during_a_create(void)
{
    uint64_t dir = begin_without_trash();
    struct sample s = sample_put("shared/f", 100);
    struct call *create = CALL(create, .inode = dir, .name = "f", .flags = OPEN_READ | OPEN_WRITE);
    struct call *removal = CALL(unlink, .inode = dir, .name = "f");
    world_sleep_us(3 * SECOND);
    client_leaves(site.clients[0]);
    net_repair(site.clients[0]->host, watch.leader->host);
    world_spawn(call_on_first, create);
    world_sleep_us(100 * MS);
    net_cut(site.clients[0]->host, watch.leader->host);
    world_sleep_us(15 * SECOND);
    fall_silent_with_a_lease(site.clients[2], dir);
    world_spawn(call_on_second, removal);
    world_sleep_us(100 * MS);
    client_returns(site.clients[0]);
    AWAIT(create->is_done && removal->is_done);
    EXPECT(create->status == 0 && removal->status == 0);
    EXPECT(sample_write(&s, create->handle, 0, 100) == 0 && sample_sync(create->handle) == 0);
}

static void make_first_impatient(const struct host *host, struct client_options *options)
{
    if (host == site.clients[0]->host)
        options->deadline_ms = 2000;
}

/* The removal takes effect after its call has timed out. The close must still free the file. */
static void removal_without_a_reply(void)
{
    site.tune_mount = make_first_impatient;
    remount();
    uint64_t dir = begin_without_trash();
    struct sample s = sample_put("shared/f", MIB / 2);
    struct handle handle = sample_open(&s, OPEN_READ);
    world_sleep_us(3 * SECOND);
    fall_silent_with_a_lease(site.clients[1], dir);
    EXPECT(mount_call(site.clients[0], CALL(unlink, .inode = dir, .name = "f")) == -ERR_TIMEOUT);
    world_sleep_us(10 * SECOND);
    client_returns(site.clients[1]);
    sample_close(handle);
    world_sleep_us(MINUTE);
    EXPECT(replicas_of(s.inode).count == 0);
}

/* L89: the rename times out while it waits for an earlier change of its old name. Its mount then
 * looks for the new name, and must not cache the answer. */
static void rename_without_a_reply(void)
{
    site.tune_mount = make_first_impatient;
    remount();
    insist(GOOD, "mkdir cairn:/from cairn:/to");
    uint64_t from = inode_of("from"), to = inode_of("to");
    world_sleep_us(3 * SECOND);
    fall_silent_with_a_lease(site.clients[2], from);
    world_spawn(call_on_second, CALL(mknod, .inode = from, .name = "f"));
    world_sleep_us(300 * MS);
    EXPECT(mount_call(site.clients[0], CALL(rename, .inode = from, .name = "f", .other = to,
                                            .other_name = "f")) == -ERR_TIMEOUT);
    EXPECT(mount_call(site.clients[0], CALL(lookup, .inode = to, .name = "f")) == -ERR_NO_ENTRY);
    world_sleep_us(10 * SECOND);
    client_returns(site.clients[2]);
    for (unsigned i = 0; i < 2; i++)
        EXPECT(mount_call(site.clients[i], CALL(lookup, .inode = to, .name = "f")) == 0);
}

/* L88: the removal or rename waits in the socket, or at the leader, when its caller is killed. */
static void removal_of_a_killed_caller(void)
{
    for (unsigned way = 0; way < 4; way++) {
        bool is_in_socket = way % 2 == 0, is_rename = way >= 2;
        char path[NAME_SIZE];
        (void)snprintf(path, sizeof path, "d/f%u", way);
        struct sample s = sample_put(path, 100);
        uint64_t dir = inode_of("d");
        struct call *removal = CALL(unlink, .inode = dir, .name = path + 2);
        struct call *rename = CALL(rename, .inode = dir, .name = path + 2, .other = dir,
                                   .other_name = "moved", .flags = RENAME_FLAG_NOREPLACE);
        struct call *change = is_rename ? rename : removal;
        world_sleep_us(3 * SECOND);
        if (is_in_socket)
            client_leaves(site.clients[0]);
        else
            fall_silent_with_a_lease(site.clients[1], dir);
        world_spawn(call_on_first, change);
        world_sleep_us(2 * SECOND);
        EXPECT(mount_call(site.clients[0], CALL(kill, .inode = dir)) == 0);
        AWAIT(change->is_done);
        if (is_in_socket)
            client_returns(site.clients[0]);
        world_sleep_us(15 * SECOND);
        if (!is_in_socket)
            client_returns(site.clients[1]);
        EXPECT(mount_call(site.clients[2], CALL(lookup, .inode = dir, .name = path + 2)) == 0);
        EXPECT(sample_try(site.clients[2], &s) == 0);
    }
}

/* ---- changes of a file that outlast their call or their session ---- */

static int truncate_to(struct sample *s, struct handle handle, uint64_t size)
{
    s->size = size;
    return mount_call(site.clients[0], CALL(truncate, .handle = handle, .offset = size));
}

/* The truncate waits at the leader for the lease of the third mount, and so takes effect late. */
static struct handle time_a_truncate_out(struct sample *s)
{
    struct handle handle = sample_open(s, OPEN_READ | OPEN_WRITE);
    world_sleep_us(3 * SECOND);
    fall_silent_with_a_lease(site.clients[2], s->inode);
    EXPECT(truncate_to(s, handle, 0) == -ERR_TIMEOUT);
    return handle;
}

/* The second mount overwrites the file. An overwrite needs no commit, so nothing would tell that
 * mount of an outdated chunk map. */
static void overwrite_on_second(struct sample *s)
{
    struct machine *client = site.clients[1];
    struct call *open = CALL(open, .inode = s->inode, .flags = OPEN_WRITE);
    s->size = MIB / 2;
    s->data[0]++;
    EXPECT(mount_call(client, open) == 0);
    EXPECT(mount_call(client,
                      CALL(write, .handle = open->handle, .size = s->size, .data = s->data)) == 0);
    EXPECT(mount_call(client, CALL(fsync, .handle = open->handle, .flags = 1)) == 0);
    world_sleep_us(10 * SECOND);
    EXPECT(mount_call(client, CALL(release, .handle = open->handle)) == 0);
}

static void expect_on_third(const struct sample *s)
{
    client_returns(site.clients[2]);
    world_sleep_us(10 * SECOND);
    EXPECT(sample_try(site.clients[2], s) == 0);
}

/* D87: no later write may go to the chunks that the truncate drops. */
static void truncate_without_a_reply(void)
{
    enum { SAME_HANDLE, REOPENED, TRUNCATED_AGAIN, OTHER_MOUNT, WAYS };
    site.tune_mount = make_first_impatient;
    remount();
    for (unsigned way = 0; way < WAYS; way++) {
        char path[NAME_SIZE];
        (void)snprintf(path, sizeof path, "d/f%u", way);
        struct sample s = sample_put(path, MIB / 2);
        struct handle handle = time_a_truncate_out(&s);
        if (way == OTHER_MOUNT)
            overwrite_on_second(&s);
        if (way == REOPENED) {
            struct handle second = sample_open(&s, OPEN_WRITE); /* with the map from before */
            sample_close(handle);
            handle = second;
        }
        world_sleep_us(way == REOPENED ? 10 * SECOND : 2 * SECOND);
        if (way == REOPENED) {
            sample_close(handle);
            handle = sample_open(&s, OPEN_WRITE);
        }
        if (way == TRUNCATED_AGAIN)
            EXPECT(truncate_to(&s, handle, 1) == 0);
        if (way != OTHER_MOUNT)
            EXPECT(sample_write(&s, handle, 0, MIB / 2) == 0 && sample_sync(handle) == 0);
        sample_close(handle);
        expect_on_third(&s);
    }
}

/* L40: the truncate finds no connection, so its session ends before it is sent. By then the second
 * mount has the file, and must hear of the truncate. */
static void truncate_into_the_next_session(void)
{
    struct sample s = sample_put("d/f", MIB / 2);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    struct call *truncate = CALL(truncate, .handle = handle);
    struct call *open = CALL(open, .inode = s.inode, .flags = OPEN_READ | OPEN_WRITE);
    client_leaves(site.clients[0]);
    world_sleep_us(2800 * MS);
    world_spawn(call_on_first, truncate);
    EXPECT(mount_call(site.clients[1], open) == 0);
    EXPECT(mount_call(site.clients[1],
                      CALL(read, .handle = open->handle, .size = 1, .data = s.data)) == 0);
    client_returns(site.clients[0]);
    AWAIT(truncate->is_done);
    EXPECT(truncate->status == -ERR_ASK_AGAIN);
    EXPECT(mount_call(site.clients[1],
                      CALL(write, .handle = open->handle, .size = s.size, .data = s.data)) == 0);
    EXPECT(mount_call(site.clients[1], CALL(fsync, .handle = open->handle)) == 0);
    EXPECT(sample_try(site.clients[2], &s) == 0);
}

/* ---- a hard mount and an election ---- */

static void make_first_hard(const struct host *host, struct client_options *options)
{
    if (host == site.clients[0]->host)
        options->deadline_ms = CLIENT_FOREVER_MS;
}

static void mount_first_hard(void)
{
    site.tune_mount = make_first_hard;
    remount();
}

static void change_leader(void)
{
    make_leader(site.servers[watch.leader == site.servers[0]]);
}

/* The second mount reads the file and rewrites its first byte. That takes one lease, or two if the
 * new leader is metadata-only, and hands over again. */
static void expect_prompt_use(const struct sample *s)
{
    uint64_t asked_us = world_now_us();
    struct machine *client = site.clients[1];
    struct call *open = CALL(open, .inode = s->inode, .flags = OPEN_WRITE);
    EXPECT(sample_try(client, s) == 0 && mount_call(client, open) == 0);
    EXPECT(mount_call(client, CALL(write, .handle = open->handle, .size = 1, .data = s->data)) ==
           0);
    EXPECT(mount_call(client, CALL(fsync, .handle = open->handle)) == 0);
    EXPECT(mount_call(client, CALL(release, .handle = open->handle)) == 0);
    EXPECT(world_now_us() < asked_us + 12 * SECOND);
}

/* It dies together with the leader, in the middle of its writes. */
static void election_beside_a_dead_writer(void)
{
    mount_first_hard();
    struct sample other = sample_put("d/other", 100), s = sample_put("d/f", 100);
    EXPECT(sample_write(&s, sample_open(&s, OPEN_WRITE), 0, 100) == 0);
    client_leaves(site.clients[0]);
    /* The first server may be metadata-only. Its handover would restart the 5 s of silence. */
    make_leader(site.servers[watch.leader == site.servers[1] ? 2 : 1]);
    expect_prompt_use(&other);
}

static bool wants_write_lists, keeps_write_lists;

bool probe_wants_write_lists(void)
{
    bool wants = wants_write_lists;
    wants_write_lists = false;
    return wants;
}

bool probe_keeps_write_lists(void)
{
    return keeps_write_lists;
}

static void let_erase_soon(void *)
{
    world_sleep_us(15 * SECOND);
    keeps_write_lists = false;
}

/* Returns how long the first mount needs for a write after an election. For 15 s, the new leader
 * can erase no write list. */
static uint64_t write_after_election_us(struct sample *s)
{
    keeps_write_lists = true;
    change_leader();
    uint64_t elected_us = world_now_us();
    world_spawn(let_erase_soon, NULL);
    world_sleep_us(2 * SECOND);
    EXPECT(sample_write(s, sample_open(s, OPEN_WRITE), 0, 100) == 0);
    return world_now_us() - elected_us;
}

/* A leader of the previous release may follow, and would trust its list. */
static void election_after_a_write_list(void)
{
    mount_first_hard();
    struct sample first = sample_put("d/first", 100), second = sample_put("d/second", 100);
    wants_write_lists = true;
    world_sleep_us(SECOND);
    EXPECT(write_after_election_us(&first) >= 15 * SECOND);
    EXPECT(write_after_election_us(&second) < 15 * SECOND);
}

/* ---- unsent data for a server that is down ---- */

static struct machine *server_of(const struct sample *s)
{
    return replicas_of(s->inode).at[0].drive->machine;
}

static struct sample put_beside(const struct machine *server)
{
    char path[NAME_SIZE];
    for (unsigned i = 0;; i++) {
        (void)snprintf(path, sizeof path, "d/other%u", i);
        struct sample s = sample_put(path, MIB / 2);
        if (server_of(&s) != server)
            return s;
    }
}

static void return_server_soon(void *server)
{
    world_sleep_us(3 * SECOND);
    server_returns(server);
}

/* Both mounts can use another file. The stuck file stays delegated, so no read misses its bytes. */
static void write_to_a_down_server(void (*renumber)(void))
{
    struct sample s = sample_put("d/f", MIB / 2);
    struct machine *server = server_of(&s);
    struct sample other = put_beside(server);
    struct handle handle = sample_open(&s, OPEN_WRITE);
    server_leaves(server);
    EXPECT(sample_write(&s, handle, s.size, 100) == 0);
    renumber();
    uint64_t asked_us = world_now_us();
    sample_store(&other, 0, 100);
    EXPECT(world_now_us() < asked_us + 15 * SECOND);
    expect_prompt_use(&other);
    world_spawn(return_server_soon, server);
    EXPECT(sample_try(site.clients[1], &s) == 0);
    EXPECT(sample_sync(handle) == 0);
}

static void election_with_unsent_data(void)
{
    write_to_a_down_server(change_leader);
}

static void cut_first_off_briefly(void)
{
    client_leaves(site.clients[0]);
    world_sleep_us(8 * SECOND);
    client_returns(site.clients[0]);
}

static void reconnect_with_unsent_data(void)
{
    write_to_a_down_server(cut_first_off_briefly);
}

/* ---- a change for a server that is out of reach ---- */

/* Opens a file on the first mount, which then cannot reach that file's server. */
static struct handle lose_path_to(struct sample *ret_sample)
{
    site.tune_mount = make_first_impatient;
    remount();
    *ret_sample = put_beside(watch.leader);
    struct handle handle = sample_open(ret_sample, OPEN_WRITE);
    server_leaves(watch.leader); /* it would relay */
    EXPECT(sample_write(ret_sample, handle, 0, 100) == 0 && sample_sync(handle) == 0);
    net_cut(site.clients[0]->host, server_of(ret_sample)->host);
    return handle;
}

/* Only the call that waits fails. The write arrives without another one. */
static void write_without_a_reply(void)
{
    struct sample s;
    struct handle handle = lose_path_to(&s);
    EXPECT(sample_write(&s, handle, 0, 100) == 0 && sample_sync(handle) == -ERR_TIMEOUT);
    world_sleep_us(2 * MINUTE);
    net_repair(site.clients[0]->host, server_of(&s)->host);
    EXPECT(sample_try(site.clients[1], &s) == 0);
    EXPECT(sample_sync(handle) == 0);
}

/* B36: the call fails while its request is still in the first mount's socket. */
static void punch_without_a_reply(void)
{
    struct sample s;
    struct handle handle = lose_path_to(&s);
    struct call *punch = CALL(allocate, .handle = handle, .flags = CLIENT_PUNCH_HOLE, .size = 100);
    struct call *open = CALL(open, .inode = s.inode, .flags = OPEN_WRITE);
    EXPECT(mount_call(site.clients[0], punch) == -ERR_TIMEOUT);
    s.data[0]++;
    EXPECT(mount_call(site.clients[1], open) == 0);
    EXPECT(mount_call(site.clients[1],
                      CALL(write, .handle = open->handle, .size = 100, .data = s.data)) == 0);
    EXPECT(mount_call(site.clients[1], CALL(fsync, .handle = open->handle)) == 0);
    net_repair(site.clients[0]->host, server_of(&s)->host);
    world_sleep_us(10 * SECOND);
    EXPECT(sample_try(site.clients[1], &s) == 0);
}

const struct drill reconnect_drills[] = {
    DRILL(election_with_unsent_data, 3, 1, 1, .clients = 2, .metaservers = 3),
    DRILL(reconnect_with_unsent_data, 3, 1, 1, .clients = 2),
    DRILL(election_beside_a_dead_writer, 3, 1, 2, .clients = 2, .metaservers = 3),
    DRILL(election_after_a_write_list, 3, 1, 2, .clients = 2, .metaservers = 3),
    DRILL(reconnect_during_a_create, 3, 1, 2, .clients = 3),
    DRILL(removal_without_a_reply, 3, 1, 2, .clients = 2),
    DRILL(rename_without_a_reply, 3, 1, 2, .clients = 3),
    DRILL(removal_of_a_killed_caller, 3, 1, 2, .clients = 3),
    DRILL(truncate_without_a_reply, 3, 1, 2, .clients = 3),
    DRILL(write_without_a_reply, 2, 1, 1, .clients = 2),
    DRILL(punch_without_a_reply, 2, 1, 1, .clients = 2),
    DRILL(truncate_into_the_next_session, 3, 1, 2, .clients = 3),
    {NULL, NULL, {0}},
};
