/* A server in maintenance may be away: nothing is copied for it, nothing goes to it, nobody is
 * alarmed. */
#include "tests/unit/metaserver/cluster/cluster_fixture.h"

#include <stdio.h>

#include "metaserver/cluster/maintenance.h"

static struct leader l;
#define SILENT(...) ((const uint32_t[]){__VA_ARGS__, 0})

enum { SHARDS = 16 };

static void finish(void)
{
    CU_ASSERT_TRUE(fixture_sound(&l.f));
    leader_release(&l);
}

static void start(unsigned targets, unsigned copies)
{
    leader_init(&l, targets, SHARDS, copies);
    l.options.layouts_wanted = (struct layout_set){{1u << copies}};
    l.options.down_out_ms = 20000;
    leader_settle(&l, copies);
}

static unsigned replaced(unsigned steps, const uint32_t *silent, unsigned copies)
{
    unsigned count = 0;
    for (unsigned i = 0; i < steps; i++) {
        leader_step(&l, silent, copies, SHARDS);
        count += l.plan->replacement_count;
    }
    return count;
}

/* Its slots stay however long it is away, and are given to others when the maintenance is over. */
static void is_waited_for(void)
{
    start(5, 2);
    leader_set_admin(&l, 2, TARGET_MAINTENANCE);
    CU_ASSERT_EQUAL(replaced(200, SILENT(2), 2), 0); /* five times down_out */
    CU_ASSERT_EQUAL(shard_table_target(&l.f.table, 2)->state, TARGET_DOWN);
    CU_ASSERT_EQUAL(l.plan->blocked_count, 0);
    leader_set_admin(&l, 2, TARGET_ACTIVE);
    CU_ASSERT_TRUE(replaced(60, SILENT(2), 2) > 0);
    CU_ASSERT_EQUAL(cluster_summarize(l.census, &l.f.table, (struct layout_set){0}).full, SHARDS);
    finish();
}

/* The last copy of three is copied all the same, and only that. */
static void last_copy_is_copied(void)
{
    uint32_t both = 0;
    enum slot_state state;
    start(12, 3);
    for (uint32_t n = 0; n < SHARDS; n++)
        both += shard_has_member(&l.f.table.shards[3][n], 3, 2, &state) &&
                shard_has_member(&l.f.table.shards[3][n], 3, 3, &state);
    CU_ASSERT_TRUE(both > 0);
    leader_set_admin(&l, 2, TARGET_MAINTENANCE);
    leader_set_admin(&l, 3, TARGET_MAINTENANCE);
    CU_ASSERT_EQUAL(replaced(60, SILENT(2, 3), 3), both);
    CU_ASSERT_EQUAL(cluster_summarize(l.census, &l.f.table, (struct layout_set){0}).last_copy, 0);
    finish();
}

/* A disk that fails meanwhile does not come back: its slots are made anew. */
static void failed_disk(void)
{
    start(5, 2);
    leader_set_admin(&l, 2, TARGET_MAINTENANCE);
    l.views[1].failed = true;
    CU_ASSERT_TRUE(replaced(60, NULL, 2) > 0);
    CU_ASSERT_EQUAL(cluster_summarize(l.census, &l.f.table, (struct layout_set){0}).full, SHARDS);
    finish();
}

/* D26: those that were announced are not a storm, and hide none: others that vanish are judged
 * among those that are left. */
static void no_storm(void)
{
    start(6, 2);
    leader_set_admin(&l, 1, TARGET_MAINTENANCE);
    leader_set_admin(&l, 2, TARGET_MAINTENANCE);
    leader_set_admin(&l, 3, TARGET_MAINTENANCE);
    (void)replaced(12, SILENT(1, 2, 3), 2);
    CU_ASSERT_TRUE(!l.plan->storm && l.plan->vanished == 0);
    (void)replaced(12, SILENT(1, 2, 3, 4), 2);
    CU_ASSERT_TRUE(!l.plan->storm && l.plan->vanished == 1);
    (void)replaced(12, SILENT(1, 2, 3, 4, 5), 2); /* two of three */
    CU_ASSERT_TRUE(l.plan->storm && l.plan->vanished == 2);
    finish();
}

/* While it is still there it serves, and receives nothing: neither of a dead target's slots nor of
 * a drained one's. */
static void receives_nothing(void)
{
    start(6, 2);
    leader_set_admin(&l, 2, TARGET_MAINTENANCE);
    uint32_t slots = slots_of(&l.f.table, 2).slots;
    leader_set_admin(&l, 3, TARGET_DRAINING);
    CU_ASSERT_TRUE(replaced(120, SILENT(4), 2) > 0);
    CU_ASSERT_EQUAL(slots_of(&l.f.table, 2).slots, slots);
    CU_ASSERT_EQUAL(slots_of(&l.f.table, 3).slots, 0);
    CU_ASSERT_EQUAL(cluster_summarize(l.census, &l.f.table, (struct layout_set){0}).full, SHARDS);
    finish();
}

/* ---- who may go ---- */

static struct rec_meta_status metas[3];
static struct err_text why;

/* Target n is on machine n; the first three have a metaserver. */
static void start_machines(unsigned copies)
{
    static const char *const addresses[] = {"h1:7001", "h2:7001", "h3:7001"};
    start(5, copies);
    for (unsigned i = 0; i < 5; i++)
        (void)snprintf(l.f.table.targets[i].address, TARGET_TEXT_MAX, "h%u:7101", i + 1);
    for (unsigned i = 0; i < 3; i++)
        metas[i] = (struct rec_meta_status){.node = i + 1,
                                            .address = slice_str(addresses[i]),
                                            .up = 1,
                                            .voter = 1,
                                            .match_index = 10000};
}

/* One or two; 0 = none. */
static int may_go(uint32_t a, uint32_t b)
{
    struct rec_target_ref refs[] = {{.target = a}, {.target = b}};
    struct msg_target_admin ask = {.targets = {.count = b ? 2 : 1, .items = refs}};
    struct bytes body = {0};
    struct cluster_view view = {.table = &l.f.table,
                                .census = l.census,
                                .targets = l.views,
                                .target_count = LEADER_TARGETS_MAX,
                                .now_ms = l.now_ms};
    encode_target_admin(&body, &ask);
    CU_ASSERT_EQUAL_FATAL(decode_target_admin(bytes_slice(&body), &ask), 0);
    struct maintenance_request request = {.view = &view,
                                          .targets = ask.targets.raw,
                                          .metas = metas,
                                          .meta_count = 3,
                                          .commit_index = 10000};
    int status = maintenance_check(&request, &why);
    bytes_release(&body);
    return status;
}

static void a_draining_disk_goes_with_its_host(void)
{
    start_machines(2);
    struct chain_view chain = shard_table_chain(&l.f.table, 2, 0);
    uint32_t one = chain.member[0], other = chain.member[1];
    memset(metas, 0, sizeof metas);
    CU_ASSERT_EQUAL_FATAL(fixture_register(&l.f, l.f.table.target_count + 1, 1), 0);
    struct target *beside = &l.f.table.targets[l.f.table.target_count - 1]; /* it has no slots */
    memcpy(beside->host, shard_table_target(&l.f.table, other)->host, sizeof beside->host);
    leader_heard(&l, beside->id);
    leader_set_admin(&l, other, TARGET_DRAINING);
    CU_ASSERT(may_go(one, 0) == 0 && may_go(beside->id, 0) == 0);
    CU_ASSERT_EQUAL(may_go(one, beside->id), -ERR_REFUSED);
    leader_set_admin(&l, beside->id, TARGET_MAINTENANCE);
    CU_ASSERT_EQUAL(may_go(one, 0), -ERR_LOCKED);
    leader_release(&l);
}

/* The other copy counts only while it is heard, in sync, and not about to go itself. */
static void a_copy_stays(void)
{
    start_machines(2);
    struct chain_view chain = shard_table_chain(&l.f.table, 2, 0);
    uint32_t one = chain.member[0], other = chain.member[1];
    memset(metas, 0, sizeof metas);
    CU_ASSERT_EQUAL(may_go(one, 0), 0);
    CU_ASSERT_EQUAL(may_go(one, other), -ERR_REFUSED);
    leader_set_admin(&l, other, TARGET_MAINTENANCE);
    CU_ASSERT_EQUAL(may_go(one, 0), -ERR_LOCKED);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "is in maintenance"));
    CU_ASSERT_EQUAL(may_go(other, 0), 0); /* for longer */
    leader_set_admin(&l, other, TARGET_ACTIVE);
    leader_pass(&l, 2000, SILENT(other));
    CU_ASSERT_EQUAL(may_go(one, 0), -ERR_LOCKED);
    leader_heard(&l, other);
    CU_ASSERT_TRUE(fixture_out_of_sync(&l.f, 2, 0, other, one));
    CU_ASSERT_EQUAL(may_go(one, 0), -ERR_LOCKED);
    CU_ASSERT_TRUE(fixture_synced(&l.f, 2, 0, other, one));
    CU_ASSERT_EQUAL(may_go(one, 0), 0);
    l.views[other - 1].heard = false;
    CU_ASSERT_EQUAL(may_go(one, 0), -ERR_BUSY);
    finish();
}

/* With three replicas the shards allow two machines to go. The metaservers may not. */
static void a_majority_stays(void)
{
    start_machines(3);
    CU_ASSERT_EQUAL(may_go(1, 4), 0);
    CU_ASSERT_EQUAL(may_go(1, 2), -ERR_REFUSED);
    leader_set_admin(&l, 1, TARGET_MAINTENANCE);
    CU_ASSERT_TRUE(maintenance_covers(&l.f.table, metas[0].address));
    CU_ASSERT_FALSE(maintenance_covers(&l.f.table, metas[1].address));
    CU_ASSERT_EQUAL(may_go(2, 0), -ERR_LOCKED);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "m1 is in maintenance"));
    CU_ASSERT_EQUAL(may_go(4, 0), 0);
    leader_set_admin(&l, 1, TARGET_ACTIVE);
    metas[0].match_index = 1;
    CU_ASSERT_EQUAL(may_go(2, 0), -ERR_LOCKED);
    metas[0].match_index = 10000;
    metas[0].up = 0;
    CU_ASSERT_EQUAL(may_go(2, 0), -ERR_LOCKED);
    CU_ASSERT_EQUAL(may_go(1, 0), 0);
    (void)snprintf(l.f.table.targets[3].address, TARGET_TEXT_MAX, "h2:7102");
    CU_ASSERT_EQUAL(may_go(2, 0), 0); /* one disk of two: the machine stays */
    finish();
}

/* The operator may switch a drained machine off at any moment. */
static void a_drained_machine_does_not_count(void)
{
    start_machines(3);
    leader_set_admin(&l, 1, TARGET_DRAINING);
    CU_ASSERT_EQUAL(may_go(2, 0), 0);
    l.drains[l.drain_count++] = (struct drain_view){.target = 1, .job = 1};
    for (unsigned i = 0; i < 1000 && shard_table_holds(&l.f.table, &(uint32_t){1}, 1); i++)
        leader_step(&l, NULL, 3, SHARDS);
    CU_ASSERT_EQUAL(may_go(2, 0), -ERR_LOCKED);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "m1 is on a drained server"));
    finish();
}

/* No disk is left at the address of m1. */
static void a_removed_server_does_not_count(void)
{
    start_machines(3);
    metas[0].address = slice_str("h9:7001");
    CU_ASSERT_EQUAL(may_go(2, 0), -ERR_LOCKED);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "m1 is on a machine without disks"));
    CU_ASSERT_EQUAL(may_go(4, 0), 0);
    metas[0].metadata_only = 1;
    CU_ASSERT_EQUAL(may_go(2, 0), 0);
    finish();
}

static int may_remove(uint32_t node)
{
    return maintenance_check_removal(&l.f.table, metas, 3, node, &why);
}

/* A machine that was allowed to go stays allowed. */
static void a_removal_keeps_the_promise(void)
{
    start_machines(3);
    CU_ASSERT_EQUAL(may_remove(2), 0);
    leader_set_admin(&l, 1, TARGET_MAINTENANCE);
    CU_ASSERT_EQUAL(may_remove(2), -ERR_REFUSED);
    CU_ASSERT_PTR_NOT_NULL(strstr(why.text, "m1, which is in maintenance"));
    CU_ASSERT_EQUAL(may_remove(1), 0);
    metas[1].up = 0;
    CU_ASSERT_EQUAL(may_remove(2), 0);
    finish();
}

#define TESTS(T)                          \
    T(a_copy_stays)                       \
    T(a_majority_stays)                   \
    T(a_drained_machine_does_not_count)   \
    T(a_removed_server_does_not_count)    \
    T(a_removal_keeps_the_promise)        \
    T(a_draining_disk_goes_with_its_host) \
    T(is_waited_for)                      \
    T(last_copy_is_copied)                \
    T(failed_disk)                        \
    T(no_storm)                           \
    T(receives_nothing)
static CU_TestInfo tests[] = {
#define T(name) {#name, name},
    TESTS(T)
#undef T
        CU_TEST_INFO_NULL};
CU_SuiteInfo suite_maintenance = {"cluster/maintenance", NULL, NULL, NULL, NULL, tests};
