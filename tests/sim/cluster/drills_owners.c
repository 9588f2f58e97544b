/* Drills on the quotas of users and groups (Q4, Q12), on renames between quotas (Q15), and on the
 * audit log. */
#include "config.h"

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/sim/cluster/drill.h"
#include "tests/sim/cluster/verdict.h"

enum { ANN = FIRST_USER, BOB = FIRST_USER + 1, STAFF = 50, PIECE = 64 << 10, WRITERS = 3 };

struct writer_of_user {
    struct machine *client;
    struct handle handle;
    uint64_t inode, size;
};

static struct writer_of_user create_as(unsigned client, uint32_t uid, const char *name)
{
    struct call *call = CALL(create, .inode = inode_of("d"), .name = name, .uid = uid, .tag = STAFF,
                             .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    EXPECT(mount_call(site.clients[client], call) == 0);
    return (struct writer_of_user){site.clients[client], call->handle, call->attr.inode, 0};
}

static int append_piece(struct writer_of_user *w)
{
    static uint8_t data[PIECE];
    int status = mount_call(w->client, CALL(write, .handle = w->handle, .offset = w->size,
                                            .size = PIECE, .data = data));
    EXPECT(status == 0 || status == -ERR_QUOTA);
    w->size += status == 0 ? PIECE : 0;
    return status;
}

static void finish(struct writer_of_user *w)
{
    EXPECT(mount_call(w->client, CALL(fsync, .handle = w->handle)) == 0);
    EXPECT(mount_call(w->client, CALL(release, .handle = w->handle)) == 0);
}

/* Takes turns by lot until each is refused. Returns their bytes. */
static uint64_t fill(struct writer_of_user writers[WRITERS])
{
    uint64_t sum = 0;
    for (unsigned refused = 0; refused != (1u << WRITERS) - 1;) {
        unsigned i = (unsigned)world_below(WRITERS);
        refused |= append_piece(&writers[i]) != 0 ? 1u << i : 0;
    }
    for (unsigned i = 0; i < WRITERS; i++) {
        finish(&writers[i]);
        sum += writers[i].size;
    }
    return sum;
}

static void writers_stop_at_the_limit(void)
{
    struct writer_of_user ann[] = {create_as(0, ANN, "a"), create_as(0, ANN, "b"),
                                   create_as(1, ANN, "c")};
    EXPECT(append_piece(&ann[2]) == 0); /* without credit, and not committed */
    insist(GOOD, "quota set --yes --user default --size 3M");
    insist(GOOD, "quota set --yes --group %u --size 5M", STAFF);
    EXPECT(fill(ann) == 3 * MIB);
    struct call *df = CALL(statfs, .inode = ROOT_INODE, .uid = BOB, .tag = STAFF);
    EXPECT(mount_call(site.clients[1], df) == 0 && df->size == 2 * MIB);
    struct writer_of_user bob[] = {create_as(1, BOB, "d"), create_as(0, BOB, "e"),
                                   create_as(1, BOB + 1, "f")};
    EXPECT(fill(bob) == 2 * MIB);
    verdict_on_users();
    expect_sound();
}

/* The directory's quota must stay exact while the payers change. */
static void owners_change_under_a_quota(void)
{
    insist(GOOD, "quota set --yes cairn:/d --size 4M");
    insist(GOOD, "quota set --user default --size 1G");
    struct writer_of_user all[] = {create_as(0, ANN, "a"), create_as(0, BOB, "b"),
                                   create_as(1, BOB, "c")};
    for (unsigned round = 0; round < 12; round++) {
        struct client_setattr set = {.valid = SETATTR_UID, .uid = ANN + round % 2};
        for (unsigned i = 0; i < WRITERS; i++)
            EXPECT(append_piece(&all[i]) == 0);
        EXPECT(mount_call(site.clients[round / 2 % 2],
                          CALL(setattr, .inode = all[world_below(WRITERS)].inode, .set = set)) ==
               0);
    }
    EXPECT(fill(all) == 4 * MIB);
    insist(GOOD, "quota rm cairn:/d");
    expect_sound();
}

static int move(unsigned client, const char *from, const char *name, const char *to)
{
    return mount_call(site.clients[client],
                      CALL(rename, .inode = *from ? inode_of(from) : ROOT_INODE, .name = name,
                           .other = inode_of(to), .other_name = name));
}

/* Q15. Three open files grow in "d", without credit, and then move below a quota: by themselves or
 * with their directory, and by the writing mount or the other. Each move must count the uncommitted
 * bytes, and the writers must then fill the quota exactly. */
static void move_open_files(const char *dir, const char *const names[], unsigned count)
{
    make_directory("tight");
    insist(GOOD, "quota set cairn:/tight --size %u", 10 * PIECE);
    struct writer_of_user all[] = {create_as(0, ANN, "a"), create_as(0, BOB, "b"),
                                   create_as(1, BOB, "c")};
    for (unsigned i = 0; i < WRITERS; i++)
        EXPECT(append_piece(&all[i]) == 0);
    for (unsigned i = 0; i < count; i++)
        EXPECT(move((unsigned)world_below(2), dir, names[i], "tight") == 0);
    EXPECT(fill(all) == 10 * PIECE);
    insist(GOOD, "quota rm cairn:/tight");
    expect_sound();
}

static void open_files_move_between_quotas(void)
{
    move_open_files("d", (const char *[]){"a", "b", "c"}, WRITERS);
}

static void a_busy_directory_moves_between_quotas(void)
{
    move_open_files("", (const char *[]){"d"}, 1);
}

static void a_move_counts_all_writes(void)
{
    make_directory("tight");
    insist(GOOD, "quota set cairn:/tight --size %u", PIECE);
    struct writer_of_user ann = create_as(0, ANN, "a");
    for (unsigned client = 0; client < 2; client++) {
        EXPECT(mount_call(ann.client, CALL(setattr, .inode = ann.inode,
                                           .set = {.valid = SETATTR_SIZE, .size = 0})) == 0);
        ann.size = 0;
        EXPECT(append_piece(&ann) == 0 && append_piece(&ann) == 0);
        bool moves_file = world_one_in(2);
        EXPECT(move(client, moves_file ? "d" : "", moves_file ? "a" : "d", "tight") == -ERR_QUOTA);
    }
    finish(&ann);
    expect_sound();
}

/* The caller's kernel holds the lock of all renames meanwhile. */
static void a_move_leaves_a_stalled_writer(void)
{
    make_directory("tight");
    insist(GOOD, "quota set cairn:/tight --size %u", 10 * PIECE);
    struct writer_of_user ann = create_as(0, ANN, "a");
    must_call(CALL(sync, .inode = ROOT_INODE));
    chunkservers_kill(0, site.server_count);
    EXPECT(append_piece(&ann) == 0);
    uint64_t begun_us = world_now_us();
    EXPECT(move(1, "d", "a", "tight") == -ERR_FILE_OPEN);
    EXPECT(world_now_us() < begun_us + 8 * SECOND);
    chunkservers_start(0, site.server_count);
    AWAIT(move(1, "d", "a", "tight") == 0);
    finish(&ann);
    expect_sound();
}

/* The bytes are not committed, and only one mount knows of them. */
static void chgrp_counts_all_writes(void)
{
    insist(GOOD, "quota set --yes --group %u --size 100K", STAFF + 1);
    struct writer_of_user ann = create_as(0, ANN, "a");
    struct call *chgrp = CALL(setattr, .inode = ann.inode, .uid = ANN,
                              .set = {.valid = SETATTR_GID, .gid = STAFF + 1});
    must_call(CALL(sync, .inode = ROOT_INODE));
    for (unsigned client = 0; client < 2; client++) {
        EXPECT(mount_call(ann.client, CALL(truncate, .handle = ann.handle)) == 0);
        ann.size = 0;
        EXPECT(append_piece(&ann) == 0 && append_piece(&ann) == 0);
        EXPECT(mount_call(site.clients[client], chgrp) == -ERR_QUOTA);
    }
    EXPECT(mount_call(ann.client, CALL(truncate, .handle = ann.handle)) == 0);
    ann.size = 0;
    EXPECT(append_piece(&ann) == 0 && mount_call(site.clients[1], chgrp) == 0);
    EXPECT(append_piece(&ann) == -ERR_QUOTA);
    finish(&ann);
}

/* Q14. */
static void a_full_user_waits_only_once(void)
{
    insist(GOOD, "quota set --yes --user %u --files 1", ANN);
    struct writer_of_user ann = create_as(0, ANN, "a");
    must_call(CALL(unlink, .inode = inode_of("d"), .name = "a"));
    struct call *more = CALL(mknod, .inode = inode_of("d"), .name = "b", .uid = ANN);
    EXPECT(mount_call(ann.client, more) == -ERR_QUOTA);
    uint64_t begun_us = world_now_us();
    for (unsigned i = 0; i < 10; i++)
        EXPECT(mount_call(ann.client, more) == -ERR_QUOTA);
    EXPECT(world_now_us() - begun_us < 2 * SECOND);
    finish(&ann);
    EXPECT(mount_call(ann.client, more) == 0);
}

static void evict_while_asleep(void *arg)
{
    struct machine *client = arg;
    struct daemon *d = &client->daemons[MOUNT];
    world_sleep_us(world_below(SECOND));
    d->pauses++;
    daemon_settle(d);
    insist(GOOD, "client evict %" PRIu64 " --yes", mount_on_eviction(client));
    d->pauses--;
    daemon_settle(d);
}

/* Q10: a call waits, because the orphan itself fills the quota. The charge ends with the session,
 * and the mount repeats its request before it has listed its open files in the next one. */
static void an_orphan_is_charged_in_a_new_session(void)
{
    insist(GOOD, "quota set --yes cairn:/d --size %u", PIECE);
    for (unsigned round = 0; round < 6; round++) {
        struct writer_of_user w = create_as(0, ANN, "a");
        EXPECT(append_piece(&w) == 0 && mount_call(w.client, CALL(fsync, .handle = w.handle)) == 0);
        must_call(CALL(unlink, .inode = inode_of("d"), .name = "a"));
        world_spawn(evict_while_asleep, w.client);
        struct call *grow = round % 2 ? CALL(truncate, .handle = w.handle, .offset = PIECE + 1)
                                      : CALL(write, .handle = w.handle, .offset = PIECE, .size = 1,
                                             .data = (uint8_t[]){1});
        EXPECT(mount_call(w.client, grow) != 0);
        EXPECT(mount_call(w.client, grow) != 0); /* with any credit that the first has got */
        world_sleep_us(5 * SECOND);
        (void)mount_call(w.client, CALL(release, .handle = w.handle));
    }
}

static void space_is_not_reserved_past_a_limit(void)
{
    insist(GOOD, "quota set --yes --user %u --size 1M", ANN);
    struct writer_of_user ann = create_as(0, ANN, "a"), bob = create_as(0, BOB, "b");
    struct call *reserve =
        CALL(allocate, .handle = ann.handle, .size = 2 * MIB, .flags = CLIENT_ALLOCATE_KEEP_SIZE);
    EXPECT(mount_call(ann.client, reserve) == -ERR_QUOTA);
    reserve->size = MIB;
    EXPECT(mount_call(ann.client, reserve) == 0 && replicas_of(ann.inode).count == 0);
    reserve->handle = bob.handle;
    EXPECT(mount_call(bob.client, reserve) == 0 && replicas_of(bob.inode).count > 0);
    finish(&ann);
    finish(&bob);
}

static uint64_t disk_bytes(const char *what, size_t row)
{
    json_t *said = ask("du %s", what);
    uint64_t bytes = number_of(json_array_get(said, row), "disk_bytes");
    json_decref(said);
    return bytes;
}

static void cold_files_count_their_parts(void)
{
    struct sample s = sample_put("d/archive", 4 * MIB);
    EXPECT(disk_bytes("cairn:/d", 0) == 8 * MIB && disk_bytes("--users", 0) == 8 * MIB);
    cool_all();
    uint64_t cold = disk_bytes("cairn:/d", 0);
    EXPECT(cold >= 6 * MIB && cold < 6 * MIB + MIB / 4 && disk_bytes("--users", 0) == cold);
    sample_store(&s, 0, 1);
    EXPECT(disk_bytes("cairn:/d", 0) == 8 * MIB);
    expect_sound();
}

/* The conversion knows of two files at most. */
static void clones_count_their_parts(void)
{
    struct sample s = sample_put("d/archive", 4 * MIB);
    sample_clone(&s, "d/a");
    sample_clone(&s, "d/b");
    sample_clone(&s, "d/c");
    cool_all();
    uint64_t one = disk_bytes("cairn:/d/archive", 0);
    EXPECT(one < 7 * MIB && disk_bytes("cairn:/d", 0) == 4 * one);
    EXPECT(disk_bytes("--users", 0) == 4 * one);
    expect_sound();
}

/* ---- the audit log ---- */

static void move_as(uint32_t uid, const char *dir, const char *name, const char *new_name)
{
    uint64_t parent = inode_of(dir);
    EXPECT(mount_call(site.clients[1], CALL(rename, .inode = parent, .name = name, .other = parent,
                                            .other_name = new_name, .uid = uid)) == 0);
}

/* True at the end of the output, or at its remarks: an event begins with its date. */
static bool has_no_event(const char *at)
{
    return *at < '0' || *at > '9';
}

/* `lines`: the end of each line, in order. Ends with NULL. */
static void expect_events(const char *arguments, const char *const *lines)
{
    struct outcome o = run_on(site.admin, MINUTE, "cairn audit %s", arguments);
    const char *at = o.text;
    for (; o.status == EXIT_GOOD && *lines; lines++) {
        size_t size = strcspn(at, "\n"), wanted = strlen(*lines);
        if (size < wanted || memcmp(at + size - wanted, *lines, wanted) != 0)
            break;
        at += size + 1;
    }
    if (*lines || !has_no_event(at) || o.status != EXIT_GOOD)
        world_fail("cairn audit %s: expected \"%s\" in: %s", arguments, *lines ? *lines : "",
                   o.text);
}
#define EVENTS(...) ((const char *const[]){__VA_ARGS__, NULL})

static void events_keep_their_paths(void)
{
    make_directory("other");
    insist(GOOD, "mkdir cairn:/d/plans");
    struct sample old = sample_put("d/plans/old", 10);
    EXPECT(run_on(site.admin, MINUTE, "cairn audit").status == EXIT_NOTHING);
    insist(GOOD, "config set audit_size 1M");
    sample_store(&old, 0, 10);
    (void)sample_put("other/file", 10);
    move_as(ANN, "d/plans", "old", "new");
    move_as(BOB, "d", "plans", "moved");
    must_call(CALL(setattr, .inode = old.inode, .set = {.valid = SETATTR_MODE, .mode = 0640}));
    must_call(CALL(unlink, .inode = inode_of("d/moved"), .name = "new"));
    must_call(CALL(sync, .inode = ROOT_INODE));
    expect_events("cairn:/d/moved",
                  EVENTS("write  /d/plans/old", "rename  /d/plans/old -> /d/plans/new",
                         "rename  /d/plans -> /d/moved", "chmod  /d/moved/new (0640)",
                         "remove  /d/moved/new"));
    expect_events("cairn:/d/plans/old",
                  EVENTS("write  /d/plans/old", "-> /d/plans/new", "-> /d/moved"));
    expect_events("--user 1002", EVENTS("rename  /d/plans -> /d/moved"));
    insist(GOOD, "mkdir cairn:/other/deep cairn:/other/deep/deeper");
    insist(GOOD, "mv cairn:/other/deep cairn:/d/moved/deep");
    move_as(BOB, "d", "moved", "last");
    expect_events("cairn:/d/last/deep/deeper --since 1h",
                  EVENTS("-> /d/moved", "create  /other/deep/deeper", "-> /d/moved/deep (cairn)",
                         "-> /d/last"));
    world_sleep_us(10 * SECOND);
    insist(GOOD, "snapshot create cairn:/d first");
    expect_events("--since 8s",
                  EVENTS("admin  done: cairn snapshot create cairn:/d first (snapshot_create)"));
    expect_sound();
}

static bool audit_says(const char *arguments, const char *text)
{
    return strstr(run_on(site.admin, MINUTE, "cairn audit %s", arguments).text, text) != NULL;
}

static void commands_have_outcomes(void)
{
    insist(GOOD, "config set audit_size 1M");
    EXPECT(CAIRN("config set scrub_every 7x") != EXIT_GOOD);
    insist(GOOD, "config set scrub_every 7d");
    expect_events("--action admin", EVENTS("done: cairn config set audit_size 1M (config_set)",
                                           "): cairn config set scrub_every 7x (config_set)",
                                           "done: cairn config set scrub_every 7d (config_set)"));
    EXPECT(audit_says("--action admin", "admin  refused ("));
    EXPECT(audit_says("--since 7d", "when it was turned on"));

    /* The steps of a restore have no caller, so they are not root's. */
    (void)sample_put("d/file", 10);
    insist(GOOD, "snapshot create cairn:/d first");
    move_as(ANN, "d", "file", "moved");
    insist(GOOD, "snapshot restore cairn:/d first --yes");
    EXPECT(audit_says("--action restore", "an administrator on a server  restore  /d/file"));
    EXPECT(audit_says("--action restore --user 0", "is not known"));
    expect_events("--action restore --user 0", EVENTS(NULL));
    expect_sound();
}

/* The leader dies between its reply and its next tick, unless that tick comes very soon. */
static void a_failover_leaves_an_outcome_unknown(void)
{
    insist(GOOD, "config set audit_size 1M");
    for (unsigned n = 0;
         !audit_says("--action admin", "outcome unknown: cairn config set scrub_every"); n++) {
        EXPECT(n < 9);
        make_leader(site.servers[n % 3]);
        insist(GOOD, "config set scrub_every %ud", 10 + n);
        daemon_kill(metaserver(n % 3));
        daemon_start(metaserver(n % 3));
    }
    EXPECT(!audit_says("--action admin", "refused"));
}

static void events_are_grouped_and_filtered(void)
{
    char path[NAME_SIZE];
    insist(GOOD, "mkdir cairn:/d/a cairn:/d/a/deep cairn:/d/b");
    for (unsigned n = 0; n < 24; n++) {
        (void)snprintf(path, sizeof path, "d/%s/%u", n % 2 ? "a/deep" : "b", n);
        (void)sample_put(path, 10);
    }
    (void)sample_put("d/old", 10);
    insist(GOOD, "config set audit_size 1M");
    insist(GOOD, "rm -r cairn:/d/a");
    insist(GOOD, "rm -r cairn:/d/b");
    world_sleep_us(MINUTE);
    move_as(ANN, "d", "old", "new");
    must_call(CALL(sync, .inode = ROOT_INODE));
    const char *a = "at and below /d/a (cairn)", *b = "at and below /d/b (cairn)";
    expect_events("cairn:/d", EVENTS(a, b, "/d/old -> /d/new"));
    EXPECT(audit_says("cairn:/d/a", "remove  14 events in"));
    EXPECT(audit_says("cairn:/d/a --all", "remove  /d/a/deep/23"));
    expect_events("cairn:/d --until 30s", EVENTS(a, b));
    expect_events("--action rename,chmod", EVENTS("/d/old -> /d/new"));
    expect_events("--action rename --action remove --since 30s", EVENTS("/d/old -> /d/new"));
    EXPECT(CAIRN("audit --action delete") == EXIT_USAGE);
}

/* Each acknowledged rename is there once, although its leader may have died at any moment. */
static void no_failover_leaves_a_gap(void)
{
    enum { ROUNDS = 4, MOVES = 5 };
    char from[NAME_SIZE], to[NAME_SIZE];
    (void)sample_put("d/0", 10);
    insist(GOOD, "config set audit_size 1M");
    for (unsigned n = 0; n < ROUNDS * MOVES; n++) {
        (void)snprintf(from, sizeof from, "%u", n);
        (void)snprintf(to, sizeof to, "%u", n + 1);
        if (n % MOVES == 0)
            make_leader(site.servers[n / MOVES % 3]);
        move_as(ANN, "d", from, to);
        if (n % MOVES == 1)
            daemon_kill(metaserver(n / MOVES % 3));
        if (n % MOVES == MOVES - 1)
            daemon_start(metaserver(n / MOVES % 3));
    }
    EXPECT(mount_call(site.clients[1], CALL(sync, .inode = ROOT_INODE)) == 0);
    struct outcome o = run_on(site.admin, MINUTE, "cairn audit cairn:/d --all");
    const char *at = o.text;
    for (unsigned n = 0; n < ROUNDS * MOVES; n++) {
        char line[TEXT_SIZE];
        (void)snprintf(line, sizeof line, "rename  /d/%u -> /d/%u\n", n, n + 1);
        const char *found = strstr(at, line);
        EXPECT(found && found + strlen(line) == strchr(at, '\n') + 1);
        at = found + strlen(line);
    }
    EXPECT(has_no_event(at));
}

const struct drill owner_drills[] = {
    DRILL(writers_stop_at_the_limit, 2, 1, 1, .clients = 2),
    DRILL(owners_change_under_a_quota, 2, 1, 1, .clients = 2),
    DRILL(open_files_move_between_quotas, 2, 1, 1, .clients = 2),
    DRILL(a_busy_directory_moves_between_quotas, 2, 1, 1, .clients = 2),
    DRILL(a_move_counts_all_writes, 2, 1, 1, .clients = 2),
    DRILL(a_move_leaves_a_stalled_writer, 2, 1, 1, .clients = 2),
    DRILL(chgrp_counts_all_writes, 2, 1, 1, .clients = 2),
    DRILL(a_full_user_waits_only_once, 2, 1, 1),
    DRILL(an_orphan_is_charged_in_a_new_session, 2, 1, 1),
    DRILL(space_is_not_reserved_past_a_limit, 2, 1, 1),
    DRILL(cold_files_count_their_parts, 3, 2, 2),
    DRILL(clones_count_their_parts, 3, 2, 2),
    DRILL(events_keep_their_paths, 2, 1, 1, .clients = 2),
    DRILL(commands_have_outcomes, 2, 1, 1, .clients = 2),
    DRILL(a_failover_leaves_an_outcome_unknown, 3, 1, 1, .metaservers = 3),
    DRILL(events_are_grouped_and_filtered, 2, 1, 1, .clients = 2),
    DRILL(no_failover_leaves_a_gap, 3, 1, 1, .metaservers = 3, .clients = 2),
    {NULL, NULL, {0}},
};
