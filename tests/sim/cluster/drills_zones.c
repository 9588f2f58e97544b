/* The drills of fault tolerance, and of sites with zones (docs/guide/zones.md). */
#include "config.h"
#include <string.h>

#include "tests/sim/cluster/drill.h"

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

/* E30 */
static void a_code_in_two_rooms(void)
{
    struct sample s = sample_put("d/f", 2 * MIB);
    struct outcome o = set("--cold 4+2");
    EXPECT(is_refused(o, "fewer zones than the replicas") && strstr(o.text, "2+2 is durable"));
    EXPECT(set("--cold 2+2").status == EXIT_GOOD);
    AWAIT(replicas_of(s.inode).count == 0);
    EXPECT(strstr(run_on(site.admin, MINUTE, "cairn status").text,
                  "2+2: the loss of 2 disks, 1 server or 1 zone\n"));
    EXPECT(is_refused(run_on(site.admin, MINUTE, "cairn disk drain s1.1 s1.2 s3.1 --yes"),
                      "2+2 survive the loss of 1 zone, afterwards of 0"));
    for (unsigned zone = 0; zone < 2; zone++) {
        set_zone(zone, server_leaves);
        sample_check(&s);
        EXPECT(!health_says("LOW_TOLERANCE"));
        set_zone(zone, server_returns);
        AWAIT(CAIRN("health") == EXIT_GOOD);
    }
    expect_sound();
}

/* E30: the directory gets more replicas than its code can match. */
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

const struct drill zone_drills[] = {
    DRILL(a_code_in_two_rooms, 4, 2, 2, .zones = 2),
    DRILL(a_code_below_its_policy, 3, 2, 2),
    {NULL, NULL, {0}},
};
