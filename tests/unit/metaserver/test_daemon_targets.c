/* Chunkservers as the leader sees them: registration, leases, going away, deleted chunks. */
#include "tests/unit/metaserver/daemon_fixture.h"

#include <stdio.h>

enum { SHARDS = 8, LEASE_MS = 1000 };

struct test_target {
    struct uuid uuid;
    uint32_t id;
    uint64_t gib, used; /* of a large disk; 0 = a small one */
    uint64_t incarnation, batch_done, write_bytes;
    uint64_t index_seen, index_told; /* for its next heartbeat; from the last reply */
    const char *device;              /* NULL = it tells no place */
};
static struct test_target a, b;
static struct client_session user;

static int enroll_at(struct test_target *t, const char *name, const char *address,
                     uint64_t incarnation)
{
    struct bytes body = {0};
    struct msg_target_register_r r;
    t->uuid = (struct uuid){{(uint8_t)name[0]}};
    ENCODE(target_register, &body, .uuid = t->uuid, .incarnation = incarnation,
           .name = slice_str(name), .address = slice_str(address), .host = slice_str(name),
           .bytes_total = 1000);
    struct answer *answer = ask_as_chunkserver(MSG_target_register, &body);
    if (answer->status == 0 && DECODE(target_register_r, answer, &r) == 0) {
        t->id = r.target;
        t->incarnation = incarnation;
    }
    return answer->status;
}

static int enroll(struct test_target *t, const char *name, uint64_t incarnation)
{
    return enroll_at(t, name, "127.0.0.1:1", incarnation);
}

/* Returns the lease, or a negated err; `deletes` of the answer are counted. */
static int beat(struct test_target *t, uint64_t incarnation, bool is_deleting,
                unsigned *ret_deletes)
{
    struct bytes body = {0};
    struct msg_heartbeat_r r;
    ENCODE(heartbeat, &body, .target = t->id, .incarnation = incarnation,
           .figures = {.bytes_total = t->gib ? t->gib << 30 : 1000,
                       .bytes_used = t->gib ? t->used << 30 : 100,
                       .chunk_bytes = 20,
                       .write_bytes = t->write_bytes,
                       .stray_bytes = 10},
           .index_seen = t->index_seen, .deleted_batch = t->batch_done,
           .directory = slice_str(t->device ? "/mnt/d1/cairn" : ""),
           .device = slice_str(t->device ? t->device : ""));
    struct answer *answer = ask_as_chunkserver(MSG_heartbeat, &body);
    if (answer->status != 0)
        return answer->status;
    CU_ASSERT_EQUAL_FATAL(DECODE(heartbeat_r, answer, &r), 0);
    t->index_told = r.index;
    if (ret_deletes)
        *ret_deletes = r.deletes.count;
    if (is_deleting)
        t->batch_done = r.delete_batch;
    return (int)r.lease_ms;
}

/* Beats of both for so long; `with_b` false: only the first one. */
static void beat_for(unsigned ms, bool with_b, bool is_deleting)
{
    uint64_t end = loop_now_ms() + ms;
    while (loop_now_ms() < end) {
        (void)beat(&a, a.incarnation, is_deleting, NULL);
        if (with_b)
            (void)beat(&b, b.incarnation, is_deleting, NULL);
        pause_ms(100);
    }
}

static struct msg_status_r status_now(void)
{
    struct msg_status_r r = {.shards_full = 0};
    CU_ASSERT_EQUAL(status_get(&r), 0);
    return r;
}

/* Two targets form the shards; each beat is answered with a lease; statfs adds them up. */
static void leases(void)
{
    struct bytes body = {0};
    struct msg_meta_statfs_r space;
    session_begin(&user);
    CU_ASSERT_EQUAL_FATAL(enroll(&a, "a", 11), 0);
    CU_ASSERT_EQUAL_FATAL(enroll(&b, "b", 22), 0);
    CU_ASSERT_NOT_EQUAL(a.id, b.id);
    beat_for(1500, true, true);
    CU_ASSERT_EQUAL(beat(&a, 11, false, NULL), LEASE_MS);
    CU_ASSERT_EQUAL(beat(&a, 10, false, NULL), 0); /* an older process of the same target */
    CU_ASSERT_EQUAL(status_now().shards_full, SHARDS);
    struct answer *answer = ask(MSG_meta_statfs, &body);
    CU_ASSERT_EQUAL_FATAL(answer->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(meta_statfs_r, answer, &space), 0);
    CU_ASSERT_EQUAL(space.bytes_total, 930); /* other programs use 70 of each disk */
    CU_ASSERT_EQUAL(space.bytes_free, 900);
}

/* It shows no room before it has heard the disks, and does not wait long for a dead one. */
static void new_leader_puts_off_statfs(void)
{
    for (int with_b = 1; with_b >= 0; with_b--) {
        struct msg_meta_statfs_r space;
        CU_ASSERT_EQUAL_FATAL(enroll(&b, "b", b.incarnation + 1), 0);
        beat_for(1000, true, true);
        daemons_change_leader();
        (void)status_now();
        beat_for(300, false, true);
        CU_ASSERT_EQUAL(ask(MSG_meta_statfs, &(struct bytes){0})->status, -ERR_UNAVAILABLE);
        beat_for(with_b ? 300 : 2000, with_b, true);
        struct answer *answer = ask(MSG_meta_statfs, &(struct bytes){0});
        CU_ASSERT_EQUAL_FATAL(answer->status, 0);
        CU_ASSERT(DECODE(meta_statfs_r, answer, &space) == 0 && space.bytes_free > 0);
    }
}

/* What a target knows of sessions, and what the last answer told it. */
struct hearer {
    uint64_t term, index;
    bool is_partial;
    uint32_t count;
};

/* A beat. 1: the answer says that the session lives, 0: that it has ended, -1: neither. */
static int lists(uint64_t session, struct hearer *h)
{
    struct bytes body = {0};
    struct msg_heartbeat_r r;
    struct rec_allowed allowed;
    ENCODE(heartbeat, &body, .target = a.id, .incarnation = a.incarnation, .term_seen = h->term,
           .index_seen = h->index);
    struct answer *answer = ask_as_chunkserver(MSG_heartbeat, &body);
    CU_ASSERT_TRUE_FATAL(answer->status == 0 && DECODE(heartbeat_r, answer, &r) == 0);
    *h = (struct hearer){r.index_term, r.index, r.is_partial, r.allowlist.count};
    if (r.allowlist_end == 0)
        return -1;
    CU_ASSERT_TRUE(r.allowlist_end > session);
    struct slice cursor = r.allowlist.raw;
    int lives = r.is_partial ? -1 : 0;
    while (rec_allowed_next(&cursor, &allowed))
        if (allowed.session == session)
            lives = !allowed.has_ended;
    return lives;
}

/* S12: each answer with a lease tells of all sessions that began or ended since the last one, and
 * of no others. A new leader tells of all. */
static void allowed_list(void)
{
    static struct client_session allowed;
    struct hearer quick = {0}, late;
    struct bytes body = {0};
    CU_ASSERT_EQUAL(lists(user.id, &quick), 1);
    CU_ASSERT_FALSE(quick.is_partial);
    late = quick;
    session_begin(&allowed);
    CU_ASSERT_EQUAL(lists(allowed.id, &quick), 1);
    CU_ASSERT_TRUE(quick.is_partial && quick.count == 1);
    CU_ASSERT_EQUAL(lists(allowed.id, &quick), -1);
    ENCODE(session_close, &body, .session = allowed.id);
    CU_ASSERT_EQUAL(ask(MSG_session_close, &body)->status, 0);
    CU_ASSERT_EQUAL(lists(allowed.id, &quick), 0);
    CU_ASSERT_TRUE(quick.is_partial && quick.count == 1);
    CU_ASSERT_EQUAL(lists(allowed.id, &quick), -1);
    CU_ASSERT_EQUAL(lists(allowed.id, &late), 0);
    CU_ASSERT_TRUE(late.is_partial && late.count == 2);
    daemons_change_leader();
    CU_ASSERT_EQUAL(lists(user.id, &quick), 1);
    CU_ASSERT_FALSE(quick.is_partial);
    beat_for(1500, true, true);
}

/* B2: a says that b is silent. The leader has not seen both of them quick, so it changes nothing.
 */
static void who_accuses_is_not_believed(void)
{
    struct bytes body = {0};
    struct msg_shard_table_r table;
    struct rec_shard_slots shard;
    ENCODE(shard_table, &body, .since = 0);
    struct answer *answer = ask(MSG_shard_table, &body);
    CU_ASSERT_TRUE_FATAL(answer->status == 0 && DECODE(shard_table_r, answer, &table) == 0);
    struct slice cursor = table.shards.raw;
    CU_ASSERT_TRUE_FATAL(rec_shard_slots_next(&cursor, &shard));
    body = (struct bytes){0};
    struct rec_shard_report row = {.layout = shard.layout,
                                   .shard = shard.shard,
                                   .epoch = shard.epoch,
                                   .target = b.id,
                                   .kind = REPORT_SILENT,
                                   .reporter = a.id};
    ENCODE(shard_reports, &body, .reports = {.count = 1, .items = &row});
    CU_ASSERT_EQUAL(ask_as_chunkserver(MSG_shard_reports, &body)->status, 0);
    CU_ASSERT_EQUAL(status_now().shards_under, 0);
}

/* Makes a file with `count` chunks and removes it. */
static void make_garbage(const char *name, uint32_t count)
{
    struct rec_chunk_slot slots[64];
    struct msg_meta_open_r opened;
    struct bytes body = {0};
    uint64_t inode = 0;
    CU_ASSERT_EQUAL_FATAL(session_alive(&user, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL_FATAL(file_create(&user, name, &inode), 0);
    ENCODE(meta_open, &body, .caller = caller_of(&user, false), .inode = inode,
           .flags = OPEN_WRITE);
    struct answer *answer = ask(MSG_meta_open, &body);
    CU_ASSERT_EQUAL_FATAL(answer->status, 0);
    CU_ASSERT_EQUAL_FATAL(DECODE(meta_open_r, answer, &opened), 0);
    for (uint32_t i = 0; i < count; i++)
        slots[i] = (struct rec_chunk_slot){.index = i, .generation = opened.attr.chunk_generation};
    body = (struct bytes){0};
    ENCODE(meta_commit, &body, .caller = caller_of(&user, true), .inode = inode,
           .size_min = (uint64_t)count << 20, .mtime_ns = INT64_MIN,
           .added = {.count = count, .items = slots});
    CU_ASSERT_EQUAL_FATAL(ask(MSG_meta_commit, &body)->status, 0);
    CU_ASSERT_EQUAL(file_release(&user, inode), 0);
    CU_ASSERT_EQUAL(file_release(&user, inode), 0);
    CU_ASSERT_EQUAL_FATAL(file_unlink(&user, name), 0);
}

static bool garbage_is(uint64_t count)
{
    for (unsigned i = 0; i < 40; i++) {
        if (status_now().deletes_pending == count)
            return true;
        beat_for(50, true, false);
    }
    return false;
}

/* Deleted chunks go to every copy and are forgotten when each said that they are gone, also over
 * a change of leader in between. */
static void garbage(void)
{
    unsigned count = 0;
    make_garbage("chunks", 40);
    CU_ASSERT_TRUE(garbage_is(40));
    beat_for(300, true, false);
    CU_ASSERT_EQUAL(beat(&a, 11, true, &count), LEASE_MS);
    CU_ASSERT_EQUAL(count, 40);
    beat_for(500, false, true);
    CU_ASSERT_EQUAL(status_now().deletes_pending, 40); /* the other one has them still */
    daemons_change_leader();
    beat_for(500, true, false);
    CU_ASSERT_EQUAL(status_now().deletes_pending, 40);
    CU_ASSERT_EQUAL(beat(&a, 11, false, &count), LEASE_MS);
    CU_ASSERT_EQUAL(count, 40); /* the new leader does not know and asks again */
    beat_for(300, true, true);
    beat_for(300, true, true);
    CU_ASSERT_TRUE(garbage_is(0));
}

static int inventory(const struct test_target *t, uint64_t incarnation,
                     const struct rec_chunk_ref *chunks, uint32_t count,
                     struct rec_chunk_ref *ret_dead, uint32_t *ret_count)
{
    struct bytes body = {0};
    struct msg_inventory_check_r r;
    ENCODE(inventory_check, &body, .target = t->id, .incarnation = incarnation,
           .chunks = {.count = count, .items = chunks});
    struct answer *answer = ask_as_chunkserver(MSG_inventory_check, &body);
    if (answer->status != 0)
        return answer->status;
    CU_ASSERT_EQUAL_FATAL(DECODE(inventory_check_r, answer, &r), 0);
    CU_ASSERT_TRUE(r.term > 0 && r.index > 0);
    struct slice at = r.dead.raw;
    *ret_count = 0;
    while (rec_chunk_ref_next(&at, &ret_dead[*ret_count]))
        (*ret_count)++;
    return 0;
}

/* D14: a chunkserver is told which of its chunks are dead, in the order asked: not those of a file
 * that is being written; only a process that takes part may ask. */
static void inventory_names_the_dead(void)
{
    struct rec_chunk_ref dead[8];
    struct bytes body = {0};
    uint64_t inode = 0, gone = 0;
    uint32_t count = 99;
    CU_ASSERT_EQUAL_FATAL(session_alive(&user, true, NULL, 0, NULL), 0);
    CU_ASSERT_EQUAL_FATAL(file_create(&user, "written", &inode), 0);
    CU_ASSERT_EQUAL_FATAL(file_create(&user, "gone", &gone), 0);
    uint32_t first = file_attr(&user, gone).chunk_generation;
    uint32_t second = file_attr(&user, inode).chunk_generation;
    struct rec_chunk_ref chunks[] = {{.id = {gone, 3, first}, .layout = 2},
                                     {.id = {inode, 0, second}, .layout = 2},
                                     {.id = {gone, 0, first}, .layout = 2},
                                     {.id = {gone + 1000, 0, first}, .layout = 2}};
    CU_ASSERT_EQUAL(inventory(&a, 11, chunks, 4, dead, &count), 0);
    CU_ASSERT_EQUAL(count, 0);
    CU_ASSERT_EQUAL(file_release(&user, gone), 0);
    CU_ASSERT_EQUAL_FATAL(file_unlink(&user, "gone"), 0);
    CU_ASSERT_EQUAL(inventory(&a, 11, chunks, 4, dead, &count), 0);
    CU_ASSERT_EQUAL(count, 2);
    CU_ASSERT_TRUE(count == 2 && chunk_id_equal(&dead[0].id, &chunks[0].id) &&
                   chunk_id_equal(&dead[1].id, &chunks[2].id));
    CU_ASSERT_EQUAL(inventory(&a, 10, chunks, 4, dead, &count), -ERR_REFUSED);
    struct test_target stranger = {.id = 4711};
    CU_ASSERT_EQUAL(inventory(&stranger, 11, chunks, 4, dead, &count), -ERR_REFUSED);
    ENCODE(inventory_check, &body, .target = a.id, .incarnation = 11,
           .chunks = {.count = 4, .items = chunks});
    CU_ASSERT_EQUAL(ask(MSG_inventory_check, &body)->status, -ERR_REFUSED);
    CU_ASSERT_EQUAL(file_release(&user, inode), 0);
}

static void hold_deletes(const char *value)
{
    struct bytes body = {0};
    ENCODE(config_set, &body, .name = slice_str("hold_deletes"), .value = slice_str(value));
    CU_ASSERT_EQUAL_FATAL(ask(MSG_config_set, &body)->status, 0);
}

/* D4: while deletes are held, a chunkserver hears of no deleted and of no dead chunk. */
static void deletes_can_be_held(void)
{
    struct rec_chunk_ref chunk = {.id = {ROOT_INODE + 1, 99, 1}, .layout = 2}, dead[2];
    uint32_t dead_count = 0;
    unsigned count = 0;
    hold_deletes("1");
    make_garbage("held", 5);
    beat_for(500, true, false);
    CU_ASSERT_EQUAL(beat(&a, 11, false, &count), LEASE_MS);
    CU_ASSERT_EQUAL(inventory(&a, 11, &chunk, 1, dead, &dead_count), 0);
    CU_ASSERT_TRUE(count == 0 && dead_count == 0 && status_now().holds_deletes);
    hold_deletes("");
    CU_ASSERT_EQUAL(inventory(&a, 11, &chunk, 1, dead, &dead_count), 0);
    CU_ASSERT_EQUAL(dead_count, 1);
    for (unsigned i = 0; i < 100 && status_now().deletes_pending > 0; i++)
        beat_for(50, true, true);
    CU_ASSERT_EQUAL(status_now().deletes_pending, 0);
}

/* All targets together offer 5,000 chunks a second. */
static void inventory_has_a_pace(void)
{
    const struct test_target *both[] = {&a, &b};
    struct bytes body = {0};
    struct msg_inventory_check_r r;
    for (unsigned i = 0; i < 2; i++) {
        body = (struct bytes){0};
        ENCODE(heartbeat, &body, .target = both[i]->id, .incarnation = both[i]->incarnation,
               .figures = {.chunks = 100000000});
        CU_ASSERT_EQUAL(ask_as_chunkserver(MSG_heartbeat, &body)->status, 0);
    }
    body = (struct bytes){0};
    ENCODE(inventory_check, &body, .target = a.id, .incarnation = a.incarnation);
    struct answer *answer = ask_as_chunkserver(MSG_inventory_check, &body);
    CU_ASSERT_TRUE_FATAL(answer->status == 0 && DECODE(inventory_check_r, answer, &r) == 0);
    CU_ASSERT_EQUAL(r.round_ms, 40000 * 1000);
    beat_for(100, true, true);
}

/* A silent target is offline when its lease has run out, and not before; the other one goes on. */
static void silence(void)
{
    uint64_t begun = loop_now_ms();
    CU_ASSERT_EQUAL(beat(&b, 22, false, NULL), LEASE_MS);
    while (status_now().shards_under == 0 && loop_now_ms() - begun < 5000)
        beat_for(50, false, true);
    uint64_t took_ms = loop_now_ms() - begun;
    (void)printf("# offline after %u ms\n", (unsigned)took_ms);
    CU_ASSERT_TRUE(took_ms >= LEASE_MS && took_ms < LEASE_MS + 1500);
    CU_ASSERT_EQUAL(status_now().shards_under, SHARDS);
    CU_ASSERT_EQUAL(status_now().shards_unavailable, 0);
    CU_ASSERT_EQUAL(beat(&b, 22, false, NULL), 0);
    CU_ASSERT_EQUAL(beat(&a, 11, false, NULL), LEASE_MS);
}

/* D14: while a copy is being received nothing of the shard is handed out for deletion. If space is
 * short it is, but the deletes stay in the queue. */
static void garbage_waits_for_resync(void)
{
    unsigned count = 0;
    CU_ASSERT_EQUAL_FATAL(enroll(&b, "b", 23), 0);
    b.batch_done = 0;
    a.gib = b.gib = 100;
    beat_for(1500, true, true);
    make_garbage("later", 40);
    beat_for(500, true, false);
    CU_ASSERT_EQUAL(beat(&a, 11, false, &count), LEASE_MS);
    /* Some shards may be received only later: of those the source deletes at once. */
    CU_ASSERT_TRUE(count < 40);
    beat_for(500, true, true);
    uint64_t held = status_now().deletes_pending;
    CU_ASSERT_TRUE(held >= 1);
    a.gib = b.gib = 0;
    beat_for(1500, true, false);
    CU_ASSERT_EQUAL(beat(&b, 23, false, &count), LEASE_MS);
    CU_ASSERT_EQUAL(count, 0); /* the source comes first */
    CU_ASSERT_EQUAL(beat(&a, 11, false, &count), LEASE_MS);
    CU_ASSERT_EQUAL(count, held);
    beat_for(1000, true, true);
    CU_ASSERT_EQUAL(status_now().deletes_pending, held);
}

/* A target that says goodbye is offline at once. */
static void goodbye(void)
{
    struct bytes body = {0};
    ENCODE(target_goodbye, &body, .target = b.id, .incarnation = 23);
    CU_ASSERT_EQUAL(ask_as_chunkserver(MSG_target_goodbye, &body)->status, 0);
    CU_ASSERT_EQUAL(beat(&b, 23, false, NULL), 0);
    CU_ASSERT_EQUAL(beat(&a, 11, false, NULL), LEASE_MS);
    CU_ASSERT_EQUAL(status_now().shards_under, SHARDS);
    beat_for(500, false, true);
    beat_for(500, false, true);
    beat_for(500, false, true);
    CU_ASSERT_EQUAL(status_now().deletes_pending, 0); /* it drops them when it comes back */
}

/* A new leader does not take a new process back before it knows who else is there: a lease's time,
 * or until all others were heard. */
static void new_leader_holds_registrations(void)
{
    CU_ASSERT_EQUAL_FATAL(enroll(&b, "b", 24), 0);
    beat_for(500, true, true);
    daemons_change_leader();
    CU_ASSERT_EQUAL(enroll(&a, "a", 12), -ERR_BUSY);
    CU_ASSERT_EQUAL(beat(&b, 24, false, NULL), LEASE_MS);
    CU_ASSERT_EQUAL(enroll(&a, "a", 12), 0);
    CU_ASSERT_EQUAL(beat(&a, 12, false, NULL), LEASE_MS);
    /* The power cut: both are new processes. None loses its place to the other one's ghost. */
    daemons_change_leader();
    uint64_t begun = loop_now_ms();
    int status = -ERR_BUSY;
    while (status == -ERR_BUSY && loop_now_ms() - begun < 8000) {
        pause_ms(20);
        status = enroll(&a, "a", 13);
    }
    CU_ASSERT_EQUAL(status, 0);
    CU_ASSERT_TRUE(loop_now_ms() - begun >= LEASE_MS);
    CU_ASSERT_EQUAL(beat(&a, 13, false, NULL), LEASE_MS);
    CU_ASSERT_EQUAL(status_now().shards_unavailable, status_now().shards_waiting);
    CU_ASSERT_EQUAL(enroll(&b, "b", 25), 0);
    CU_ASSERT_EQUAL(status_now().shards_unavailable, 0);
}

/* D2: a copy of a disk in a second server does not take the target from the first one, whatever its
 * number, until that one's lease is over. */
static void one_server_serves_a_target(void)
{
    struct test_target twin = {0};
    beat_for(300, true, true);
    CU_ASSERT_EQUAL(enroll_at(&twin, "a", "127.0.0.1:2", 13), -ERR_BUSY);
    CU_ASSERT_EQUAL(enroll_at(&twin, "a", "127.0.0.1:2", 14), -ERR_BUSY);
    CU_ASSERT_EQUAL(beat(&a, 13, false, NULL), LEASE_MS);
    uint64_t begun = loop_now_ms();
    int status = -ERR_BUSY;
    while (status == -ERR_BUSY && loop_now_ms() - begun < 8000) {
        pause_ms(20);
        status = enroll_at(&twin, "a", "127.0.0.1:2", 14);
    }
    CU_ASSERT_EQUAL(status, 0);
    CU_ASSERT_TRUE(loop_now_ms() - begun >= LEASE_MS);
    a = twin;
}

/* H10: a process whose address changes and changes back is not its own rival. */
static void changed_address_makes_no_copy(void)
{
    static const char *const addresses[] = {"127.0.0.1:1", "127.0.0.1:2"};
    beat_for(5500, true, true); /* the leader forgets the rival of the last test */
    for (unsigned i = 0; i < 2; i++) {
        int status;
        beat_for(300, true, true);
        while ((status = enroll_at(&a, "a", addresses[i], a.incarnation)) == -ERR_BUSY) {
            (void)beat(&b, b.incarnation, true, NULL);
            pause_ms(100);
        }
        CU_ASSERT_EQUAL(status, 0);
    }
}

/* H8: a process that has written less than before must restart. A late heartbeat proves nothing,
 * even if it arrives after a registration. */
static void reverted_process_restarts(void)
{
    for (unsigned is_reverted = 0; is_reverted < 2; is_reverted++) {
        a.write_bytes = 2000;
        beat_for(300, true, true);
        a.write_bytes = 1000, a.index_seen = a.index_told - 1;
        CU_ASSERT_EQUAL(beat(&a, a.incarnation, false, NULL), 0);
        a.index_seen++; /* late ones may have seen different entries */
        CU_ASSERT_EQUAL(enroll_at(&a, "a", "127.0.0.1:2", a.incarnation), 0);
        CU_ASSERT_EQUAL(beat(&a, a.incarnation, false, NULL), 0);
        a.index_seen = a.index_told;
        a.write_bytes = is_reverted ? 1000 : 2000;
        if (is_reverted) /* the log first gets a higher index than the disk has */
            CU_ASSERT_EQUAL(beat(&a, a.incarnation, false, NULL), -ERR_BUSY);
        pause_ms(100);
        CU_ASSERT_EQUAL(beat(&a, a.incarnation, false, NULL),
                        is_reverted ? -ERR_OTHER_HISTORY : LEASE_MS);
    }
    a.write_bytes = a.index_seen = 0;
    CU_ASSERT_EQUAL(enroll_at(&a, "a", "127.0.0.1:2", a.incarnation + 1), 0);
    CU_ASSERT_EQUAL(beat(&a, a.incarnation, false, NULL), LEASE_MS);
}

static bool is_shown_with_place(const struct test_target *one)
{
    struct rec_target_status t;
    for (struct slice at = status_now().targets.raw; rec_target_status_next(&at, &t);)
        if (t.target == one->id)
            return slice_equal(t.directory, slice_str("/mnt/d1/cairn")) &&
                   slice_equal(t.device, slice_str(one->device));
    return false;
}

/* A leader that has never heard a disk knows its last place. The removal leaves no row. */
static void place_outlives_leader(void)
{
    struct test_target dead = {.device = "sdb, serial A"};
    struct bytes body = {0};
    struct msg_fsck_r checked;
    CU_ASSERT_EQUAL_FATAL(enroll(&dead, "dead", 1), 0);
    for (unsigned i = 0; i < 80; i++) {
        dead.device = i < 10 ? dead.device : "sdc, serial A";
        (void)beat(&dead, 1, false, NULL);
        beat_for(100, true, true);
    }
    daemons_change_leader();
    CU_ASSERT_TRUE(is_shown_with_place(&dead));
    beat_for(3000, true, true);
    ENCODE(target_remove, &body, .data_loss = 1,
           .targets = {.count = 1, .items = &(struct rec_target_ref){.target = dead.id}});
    CU_ASSERT_EQUAL(ask(MSG_target_remove, &body)->status, 0);
    body = (struct bytes){0};
    ENCODE(fsck, &body, .findings_max = 1);
    struct answer *answer = ask(MSG_fsck, &body);
    CU_ASSERT_TRUE_FATAL(answer->status == 0 && DECODE(fsck_r, answer, &checked) == 0);
    CU_ASSERT_EQUAL(checked.findings.count, 0);
}

static bool room_becomes(bool is_ample)
{
    struct msg_session_alive_r r = {.is_ample = !is_ample};
    for (unsigned i = 0; i < 100 && r.is_ample != is_ample; i++) {
        struct bytes body = {0};
        beat_for(50, true, false);
        ENCODE(session_alive, &body, .session = user.id);
        struct answer *answer = ask(MSG_session_alive, &body);
        CU_ASSERT_TRUE_FATAL(answer->status == 0 && DECODE(session_alive_r, answer, &r) == 0);
    }
    return r.is_ample == is_ample;
}

/* A client with inode numbers in advance chooses where a file begins: not while one disk is full,
 * though that has some GiB left. */
static void full_disk(void)
{
    alone_start();
    session_begin(&user);
    CU_ASSERT_EQUAL_FATAL(enroll(&a, "a", 11), 0);
    CU_ASSERT_EQUAL_FATAL(enroll(&b, "b", 22), 0);
    a.gib = b.gib = 100;
    a.used = b.used = 1;
    CU_ASSERT_TRUE(room_becomes(true));
    a.used = 96;
    CU_ASSERT_TRUE(room_becomes(false));
    a.used = 1;
    CU_ASSERT_TRUE(room_becomes(true));
    a.gib = b.gib = 0;
    CU_ASSERT_EQUAL(alone_end(SIGTERM, CALL_MS), 0);
}

/* A lone leader has heard two targets and a client, and then stands still. */
void stall_begins(void)
{
    alone_start();
    session_begin(&user);
    CU_ASSERT_EQUAL_FATAL(enroll(&a, "a", 11), 0);
    CU_ASSERT_EQUAL_FATAL(enroll(&b, "b", 22), 0);
    beat_for(1000, true, true);
    CU_ASSERT_TRUE(beat(&a, 11, false, NULL) > 0 && beat(&b, 22, false, NULL) > 0);
    alone_signal(SIGSTOP);
    pause_ms(5000);
    alone_use(false);
}

/* Nobody is called dead because the leader did not listen: each has its place when it speaks. But
 * who is silent from then on is found out. */
void stall_is_no_silence(void)
{
    alone_use(true);
    alone_signal(SIGCONT);
    pause_ms(500); /* the first heartbeat may be a while coming */
    CU_ASSERT_TRUE(beat(&a, 11, false, NULL) > 0);
    CU_ASSERT_TRUE(beat(&b, 22, false, NULL) > 0);
    CU_ASSERT_EQUAL(session_alive(&user, false, NULL, 0, NULL), 0);
    beat_for(5000, false, true);
    CU_ASSERT_EQUAL(beat(&b, 22, false, NULL), 0);
    CU_ASSERT_TRUE(beat(&a, 11, false, NULL) > 0);
    CU_ASSERT_EQUAL(alone_end(SIGTERM, CALL_MS), 0);
}

CU_TestInfo daemon_target_tests[] = {
    {"leases", leases},
    {"allowed_list", allowed_list},
    {"who_accuses_is_not_believed", who_accuses_is_not_believed},
    {"garbage", garbage},
    {"inventory_names_the_dead", inventory_names_the_dead},
    {"deletes_can_be_held", deletes_can_be_held},
    {"inventory_has_a_pace", inventory_has_a_pace},
    {"silence", silence},
    {"garbage_waits_for_resync", garbage_waits_for_resync},
    {"goodbye", goodbye},
    {"new_leader_holds_registrations", new_leader_holds_registrations},
    {"one_server_serves_a_target", one_server_serves_a_target},
    {"changed_address_makes_no_copy", changed_address_makes_no_copy},
    {"reverted_process_restarts", reverted_process_restarts},
    {"new_leader_puts_off_statfs", new_leader_puts_off_statfs},
    {"place_outlives_leader", place_outlives_leader},
    {"full_disk", full_disk},
    CU_TEST_INFO_NULL};
