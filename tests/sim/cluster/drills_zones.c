/* The drills of fault tolerance, and of sites with zones (docs/guide/zones.md). */
#include "config.h"
#include <stdio.h>
#include <string.h>

#include "tests/sim/cluster/drill.h"
#include "tests/world/net.h"

static struct outcome set(const char *options)
{
    return run_on(site.admin, HOUR, "cairn storage set cairn:/d --after 0 --wait %s", options);
}

static bool is_refused(struct outcome o, const char *text)
{
    return o.status == EXIT_REFUSED && strstr(o.text, text);
}

/* Servers take turns in the two zones. */
static void set_zone(unsigned zone, void (*action)(struct machine *server))
{
    for (unsigned i = zone; i < site.server_count; i += 2)
        action(site.servers[i]);
}

/* E28 */
static void a_code_in_two_rooms(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct outcome o = set("--cold 4+2");
    EXPECT(is_refused(o, "fewer zones than the replicas") && strstr(o.text, "2+2 is durable"));
    EXPECT(set("--cold 2+2").status == EXIT_GOOD);
    AWAIT(replicas_of(s.inode).count == 0);
    o = run_on(site.admin, MINUTE, "cairn status"); /* the table may be wide by chance */
    EXPECT(strstr(o.text, "2+2: the loss of 2 disks, 1 server or 1 zone\n") ||
           strstr(o.text, "2+2: the loss of 2 disks, 2 servers or 1 zone\n"));
    EXPECT(is_refused(run_on(site.admin, MINUTE, "cairn disk drain s1.1 s1.2 s3.1 --yes"),
                      "2+2 survive the loss of 1 zone, afterwards of 0"));
    for (unsigned zone = 0; zone < 2; zone++) {
        set_zone(zone, server_leaves);
        sample_check(&s);
        EXPECT(!health_says("LOW_TOLERANCE"));
        set_zone(zone, server_returns);
        expect_sound();
    }
}

/* E28: the directory gets more replicas than its code can match. */
static void a_code_below_its_policy(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    EXPECT(set("--cold 4+2").status == EXIT_GOOD && !health_says("LOW_TOLERANCE"));
    EXPECT(is_refused(set("--cold 2+1"), "fewer disks than the present code"));
    insist(GOOD, "replicas set 3 cairn:/d");
    EXPECT(health_says("LOW_TOLERANCE"));
    EXPECT(is_refused(set("--cold 4+2"), "fewer servers than the replicas do (1 instead of 2)"));
    EXPECT(set("--cold 4+2 --force").status == EXIT_GOOD && !health_says("LOW_TOLERANCE"));
    sample_check(&s);
}

/* E28: the rule's own directory has two replicas. */
static void a_file_asks_for_more_than_its_rule(void)
{
    (void)sample_put("d/f", 2 * MIB);
    EXPECT(set("--cold 4+2").status == EXIT_GOOD && !health_says("LOW_TOLERANCE"));
    insist(GOOD, "replicas set 3 cairn:/d/f --wait");
    world_sleep_us(10 * SECOND);
    EXPECT(health_says("LOW_TOLERANCE"));
    EXPECT(set("--force").status == EXIT_GOOD && !health_says("LOW_TOLERANCE"));
}

static void expect_two_servers(const struct sample *s)
{
    EXPECT(strstr(run_on(site.admin, MINUTE, "cairn status").text,
                  "4+2: the loss of 2 disks or 2 servers\n"));
    for (unsigned i = 1; i <= 2; i++)
        server_leaves(site.servers[i]);
    sample_check(s);
    for (unsigned i = 1; i <= 2; i++)
        server_returns(site.servers[i]);
    expect_sound();
}

/* E29: six servers with one disk each have one part each. That stays so when they get more. */
static void new_disks_keep_the_tolerance(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    EXPECT(set("--cold 4+2").status == EXIT_GOOD);
    for (unsigned i = 0; i < 4; i++)
        (void)site_add_drive(site.servers[1 + i % 2]);
    world_sleep_us(20 * MINUTE);
    expect_two_servers(&s);
    EXPECT(is_refused(run_on(site.admin, MINUTE, "cairn server drain s6 --yes"),
                      "4+2 survive the loss of 2 servers, afterwards of 1"));
}

/* E29: three replicas survive two servers, so their code gets a wide table, also after a repair. */
static void a_code_matches_three_replicas(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct outcome o = set("--cold 4+2");
    EXPECT(o.status == EXIT_GOOD && strstr(o.text, "2 of your 6 servers"));
    AWAIT(replicas_of(s.inode).count == 0);
    expect_two_servers(&s);
    server_leaves(site.servers[1]);
    AWAIT(health_says("LOW_TOLERANCE"));
    server_returns(site.servers[1]);
    AWAIT(!health_says("LOW_TOLERANCE"));
    expect_sound();
    expect_two_servers(&s);
}

/* E29: only a subdirectory has three replicas. Five are beyond any table of this code. */
static void a_subdirectory_widens_the_table(void)
{
    insist(GOOD, "mkdir cairn:/d/three cairn:/d/five");
    insist(GOOD, "replicas set 3 cairn:/d/three");
    insist(GOOD, "replicas set 5 cairn:/d/five");
    struct sample s = sample_put("d/three/f", 2 * MIB), five = sample_put("d/five/f", 2 * MIB);
    EXPECT(set("--cold 4+2").status == EXIT_PARTIAL);
    EXPECT(parts_of(s.inode).count == 6 && parts_of(five.inode).count == 0);
    AWAIT(replicas_of(s.inode).count == 0);
    EXPECT(!health_says("LOW_TOLERANCE"));
    insist(GOOD, "rm -r cairn:/d/five");
    expect_two_servers(&s);
}

/* E28: two replicas survive fewer disks than 4+2. Three do not, once the file has them, too. */
static void warming_keeps_the_tolerance(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    EXPECT(set("--cold 4+2").status == EXIT_GOOD);
    EXPECT(is_refused(run_on(site.admin, MINUTE, "cairn storage warm cairn:/d"), "fewer disks"));
    EXPECT(is_refused(run_on(site.admin, MINUTE, "cairn storage warm cairn:/d/f"), "fewer disks"));
    insist(GOOD, "replicas set 3 cairn:/d");
    EXPECT(CAIRN("storage warm cairn:/d --wait") == EXIT_PARTIAL && parts_of(s.inode).count == 6);
    insist(GOOD, "replicas set 3 cairn:/d -r --wait");
    insist(GOOD, "storage warm cairn:/d --wait");
    AWAIT(replicas_of(s.inode).count == 3 && parts_of(s.inode).count == 0);
    sample_check(&s);
}

/* The third server is the tie-breaker. The client is in the first zone. */
static void set_link(void (*change)(const struct host *from, const struct host *to))
{
    for (unsigned far = 1; far < site.server_count; far += 2)
        for (unsigned near = 0; near < site.server_count; near += 2) {
            const struct host *other = site.servers[far]->host;
            const struct host *host = (near == 2 ? site.clients[0] : site.servers[near])->host;
            change(host, other);
            change(other, host);
        }
}

/* B24: heartbeats pass through the tie-breaker, but data does not. */
static void the_link_between_rooms_is_cut(void)
{
    enum { FILES = 12 };
    struct sample files[FILES];
    char path[NAME_SIZE];
    insist(GOOD, "server drain s3 --yes --wait");
    daemon_stop(chunkserver(2));
    remove_drained("server", "s3");
    make_leader(site.servers[0]);
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/f%u", i);
        files[i] = sample_put(path, BLOCK_SIZE);
    }
    set_link(net_cut);
    uint64_t cut_us = world_now_us();
    for (unsigned i = 0; i < FILES; i++) {
        sample_store(&files[i], 0, BLOCK_SIZE);
        sample_check(&files[i]);
    }
    world_note("the client has waited %u s", (unsigned)((world_now_us() - cut_us) / SECOND));
    EXPECT(world_now_us() - cut_us < 30 * SECOND);
    world_sleep_us(5 * MINUTE);
    EXPECT(health_says("ZONE_UNREACHABLE") && health_says("is running, but its link"));
    EXPECT(!health_says("SERVER_DOWN") && !health_says("SLOW") && !health_says("META_DOWN"));
    sample_store(&files[0], 0, BLOCK_SIZE);
    set_link(net_repair);
    AWAIT(CAIRN("health") == EXIT_GOOD);
    for (unsigned i = 0; i < FILES; i++)
        sample_check(&files[i]);
}

static void the_link_between_two_servers_is_cut(void)
{
    the_link_between_rooms_is_cut();
}

const struct drill zone_drills[] = {
    DRILL(a_code_in_two_rooms, 4, 2, 2, .zones = 2),
    DRILL(a_code_below_its_policy, 3, 2, 2),
    DRILL(a_file_asks_for_more_than_its_rule, 3, 2, 2),
    DRILL(new_disks_keep_the_tolerance, 6, 1, 2),
    DRILL(a_code_matches_three_replicas, 6, 2, 3),
    DRILL(a_subdirectory_widens_the_table, 6, 2, 2),
    DRILL(warming_keeps_the_tolerance, 3, 2, 2),
    DRILL(the_link_between_rooms_is_cut, 5, 1, 2, .zones = 2, .metaservers = 3),
    DRILL(the_link_between_two_servers_is_cut, 3, 1, 2, .zones = 2, .metaservers = 3),
    {NULL, NULL, {0}},
};
