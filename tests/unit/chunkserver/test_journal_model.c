/* D80: a model of a store with the smallest journal. Several threads write, commit, flush, cut,
 * punch, delete and import. The process is killed, loses power or meets a failed flush before a
 * random call to its disk, also within a start. Each half block must then have its last committed
 * contents or later ones, and after a proven kill its last ones. No start may find damage.
 *
 * The store runs in a process of its own, the *worker*, on a host of its own. That process has
 * other variables than the test, so all that they share is in one struct model. Each change has a
 * *stamp* from one counter, which is also its version and its contents. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/level.h"
#include "common/base/xalloc.h"
#include "tests/unit/chunkserver/suites.h"
#include "tests/world/process.h"
#include "common/base/banned.h"

#define TARGET "/mnt/model"
enum { CHUNK_COUNT = 4, THREAD_COUNT = 4, LAYOUT = 2, DISK_BYTES = 64 << 20, ROUNDS = 400 };
enum { CALLS_MAX = 600, START_CALLS_MAX = 150, CHECKPOINT_MS = 61000 };
/* The model knows three runs of blocks. The last two cross the borders of pages of CRCs. */
enum { UNIT = BLOCK_SIZE / 2, FIRST_RUN_UNITS = 80, RUN_UNITS = 8 };
enum { UNIT_COUNT = FIRST_RUN_UNITS + 2 * RUN_UNITS, SECOND_RUN_AT = 887, THIRD_RUN_AT = 1903 };

enum fault { FAULT_POWER, FAULT_KILL, FAULT_FLUSH };

/* A chunk after one change. */
struct state {
    uint64_t stamp; /* 0: it was deleted, or never made, so any file of it may be there */
    uint64_t units[UNIT_COUNT]; /* the stamp of each; 0 = zeros */
};

struct chunk_model {
    struct state last, stable; /* after the last change that has ended; the last durable one */
    uint64_t changed[UNIT_COUNT], zeroed[UNIT_COUNT]; /* the last stamp that began to do that */
    uint64_t deleted;                                 /* likewise */
    bool is_changing;
};

struct model {
    struct host *host;
    struct process *worker;
    struct store *store;
    struct chunk_model chunks[CHUNK_COUNT];
    uint32_t generations[CHUNK_COUNT]; /* of their ids; a new one is in no log yet */
    uint64_t stamp, memory_since, log_index;
    unsigned boot_count;
    bool exists, has_stopped;
    enum fault fault;
    unsigned calls_left; /* until the fault; 0 = never */
    struct world_timer strike;
    char finding[200];
    unsigned replay_count, torn_count, kept_count, full_count;
};

static struct chunk_id id_of(const struct model *m, unsigned chunk)
{
    return (struct chunk_id){chunk + 1, 0, m->generations[chunk] + 1};
}

static struct chunk_version version_of(uint64_t stamp)
{
    return (struct chunk_version){1, stamp};
}

static uint32_t offset_of(unsigned unit)
{
    if (unit < FIRST_RUN_UNITS)
        return unit * UNIT;
    unit -= FIRST_RUN_UNITS;
    return (unit < RUN_UNITS ? SECOND_RUN_AT : THIRD_RUN_AT) * BLOCK_SIZE + unit % RUN_UNITS * UNIT;
}

static void fill_units(uint8_t *into, unsigned count, uint64_t stamp)
{
    for (size_t at = 0; at < (size_t)count * UNIT; at += sizeof stamp)
        memcpy(into + at, &stamp, sizeof stamp);
}

/* ---- faults ---- */

static void strike(void *model)
{
    struct model *m = model;
    if (m->fault == FAULT_KILL)
        process_signal(m->worker, SIGKILL);
    else
        host_power_off(m->host);
}

static int on_call(void *model, const struct disk_call *call)
{
    struct model *m = model;
    if (world_one_in(4)) /* lets other threads overtake */
        world_sleep_us(world_below(world_one_in(8) ? 5 * MS : 100));
    bool counts = m->fault != FAULT_FLUSH || call->kind == DISK_FLUSH;
    if (!counts || m->calls_left == 0 || --m->calls_left > 0)
        return 0;
    if (m->fault == FAULT_FLUSH)
        return EIO;
    world_timer_start(&m->strike, world_now_us());
    world_sleep_us(HOUR);
    return 0;
}

static void arm(struct model *m, unsigned calls_max)
{
    static const enum fault faults[] = {FAULT_POWER, FAULT_POWER, FAULT_KILL, FAULT_FLUSH};
    m->fault = faults[world_below(4)];
    m->calls_left = 1 + (unsigned)world_below(calls_max / (m->fault == FAULT_FLUSH ? 8 : 1));
}

/* ---- the work ---- */

static void note_durable(struct chunk_model *c, const struct state *state)
{
    if (state->stamp > c->stable.stamp && state->stamp > c->deleted)
        c->stable = *state;
}

/* Begins a change of some units to `value`. Returns the state after it. */
static struct state begin_change(struct chunk_model *c, uint64_t stamp, unsigned first,
                                 unsigned end, uint64_t value)
{
    struct state after = c->last;
    after.stamp = stamp;
    for (unsigned unit = first; unit < end; unit++) {
        after.units[unit] = value;
        c->changed[unit] = stamp;
        if (value == 0)
            c->zeroed[unit] = stamp;
    }
    return after;
}

/* Mostly a few units near the start of a run, so that writes meet each other. */
static void draw_units(unsigned *ret_first, unsigned *ret_end)
{
    unsigned run = (unsigned)world_below(4);
    unsigned from = run < 2 ? 0 : FIRST_RUN_UNITS + (run - 2) * RUN_UNITS;
    unsigned to = run < 2 ? FIRST_RUN_UNITS : from + RUN_UNITS;
    unsigned first = from + (unsigned)world_below(run == 0 ? RUN_UNITS : to - from);
    unsigned end = first + 1 + (unsigned)world_below(world_one_in(6) ? FIRST_RUN_UNITS : 4);
    *ret_first = first;
    *ret_end = end < to ? end : to;
}

static int write_some(struct model *m, unsigned chunk, uint64_t stamp)
{
    struct chunk_model *c = &m->chunks[chunk];
    unsigned first, end;
    draw_units(&first, &end);
    if (world_one_in(20))
        end = first;
    uint8_t *data = xmalloc((size_t)(end - first) * UNIT + 1);
    fill_units(data, end - first, stamp);
    bool is_synced = world_one_in(2);
    struct store_write w = {.id = id_of(m, chunk),
                            .shard = chunk % 2,
                            .layout = LAYOUT,
                            .flags = STORE_WRITE_CREATE | (is_synced ? STORE_WRITE_SYNC : 0u),
                            .version = version_of(stamp),
                            .offset = offset_of(first),
                            .data = slice_of(data, (size_t)(end - first) * UNIT)};
    struct state after = begin_change(c, stamp, first, end, stamp);
    int status = store_write(m->store, &w, NULL);
    free(data);
    if (status == 0)
        c->last = after;
    if (status == 0 && is_synced)
        note_durable(c, &after);
    return status;
}

static int zero_some(struct model *m, unsigned chunk, uint64_t stamp)
{
    struct chunk_model *c = &m->chunks[chunk];
    struct chunk_id id = id_of(m, chunk);
    unsigned first, end;
    draw_units(&first, &end);
    bool truncates = world_one_in(2);
    struct state after = begin_change(c, stamp, first, truncates ? UNIT_COUNT : end, 0);
    int status = truncates
                     ? store_truncate(m->store, &id, version_of(stamp), offset_of(first), NULL)
                     : store_zero(m->store, &id, version_of(stamp), offset_of(first),
                                  (end - first) * UNIT, NULL);
    if (status == 0)
        c->last = after;
    return status;
}

static int import_block(struct model *m, unsigned chunk, uint64_t stamp)
{
    struct chunk_model *c = &m->chunks[chunk];
    struct chunk_id id = id_of(m, chunk);
    struct store_import *import;
    uint8_t data[BLOCK_SIZE], good = STORE_BLOCK_GOOD;
    fill_units(data, 2, stamp);
    uint32_t crc = chunk_block_crc(&id, 0, data);
    struct store_copy copy = {
        .version = version_of(stamp), .length = BLOCK_SIZE, .shard = chunk % 2, .layout = LAYOUT};
    struct state after = begin_change(c, stamp, 0, UNIT_COUNT, 0);
    after.units[0] = after.units[1] = stamp;
    int status = store_import_begin(m->store, &id, &copy, &import);
    if (status != 0)
        return status;
    status = store_import_put(import, &(struct store_blocks){0, 1, data, &crc, &good});
    if (status != 0) {
        store_import_abort(import);
        return status;
    }
    status = store_import_end(import);
    if (status == 0) {
        c->last = after;
        note_durable(c, &after);
    }
    return status;
}

static int delete_chunk(struct model *m, unsigned chunk, uint64_t stamp)
{
    struct chunk_id id = id_of(m, chunk);
    m->chunks[chunk] = (struct chunk_model){.deleted = stamp, .is_changing = true};
    int status = world_one_in(2) ? store_announce_deletes(m->store, &id, 1) : 0;
    if (status == 0)
        status = store_delete(m->store, &id, false);
    m->generations[chunk] += world_one_in(2);
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

/* As in a chunkserver, a chunk has one change at a time, and any number of syncs. */
static int change(struct model *m, unsigned chunk)
{
    struct chunk_model *c = &m->chunks[chunk];
    unsigned kind = (unsigned)world_below(24);
    int status;
    c->is_changing = true;
    if (kind == 0)
        status = delete_chunk(m, chunk, ++m->stamp);
    else if (kind == 1)
        status = import_block(m, chunk, ++m->stamp);
    else if (kind < 4 && c->last.stamp != 0)
        status = zero_some(m, chunk, ++m->stamp);
    else
        status = write_some(m, chunk, ++m->stamp);
    c->is_changing = status != 0;
    return status;
}

static int sync_chunk(struct model *m, unsigned chunk)
{
    struct chunk_id id = id_of(m, chunk);
    struct state before = m->chunks[chunk].last;
    int status = world_one_in(5) ? store_sync(m->store, &id) : store_commit(m->store, &id);
    if (status == 0)
        note_durable(&m->chunks[chunk], &before);
    return status == -ERR_LOST_CHUNK ? 0 : status;
}

static void *work(void *model)
{
    struct model *m = model;
    while (!m->has_stopped) {
        unsigned chunk = (unsigned)world_below(CHUNK_COUNT);
        bool syncs = m->chunks[chunk].is_changing || world_one_in(4);
        if ((syncs ? sync_chunk(m, chunk) : change(m, chunk)) != 0)
            m->has_stopped = true;
        world_sleep_us(world_below(3 * MS));
    }
    return NULL;
}

/* The clean index is a promise, too. */
static void keep_house(struct model *m)
{
    struct state before[CHUNK_COUNT];
    for (uint64_t now_ms = 0; !m->has_stopped; world_sleep_us(world_below(100 * MS))) {
        for (unsigned chunk = 0; chunk < CHUNK_COUNT; chunk++)
            before[chunk] = m->chunks[chunk].last;
        m->log_index++;
        store_follow_log(m->store, m->log_index, world_one_in(4) ? m->log_index : 0);
        now_ms += world_one_in(6) ? CHECKPOINT_MS : 2000;
        if (store_sync_some(m->store, now_ms) != 0)
            m->has_stopped = true;
        for (unsigned chunk = 0; chunk < CHUNK_COUNT; chunk++)
            if (store_clean_index(m->store) == m->log_index)
                note_durable(&m->chunks[chunk], &before[chunk]);
        store_assert_invariants(m->store, &(struct chunk_id){0});
        m->full_count += store_counters(m->store).journal_full > 0;
        if (m->fault == FAULT_FLUSH && m->calls_left == 0) /* the index survives a failed one */
            arm(m, CALLS_MAX);
    }
}

/* ---- the verdict ---- */

#define FIND(m, ...) ((void)snprintf((m)->finding, sizeof(m)->finding, __VA_ARGS__), false)

static int read_block(struct model *m, unsigned chunk, unsigned unit, uint64_t ret_stamps[2])
{
    uint8_t data[BLOCK_SIZE] = {0}, wanted[UNIT];
    struct chunk_id id = id_of(m, chunk);
    struct store_read read;
    uint32_t crc;
    int status = store_read(m->store, &id, offset_of(unit), BLOCK_SIZE, STORE_READ_VERIFY, data,
                            &crc, &read, NULL);
    for (size_t half = 0; half < 2; half++) {
        memcpy(&ret_stamps[half], data + half * UNIT, sizeof *ret_stamps);
        fill_units(wanted, 1, ret_stamps[half]);
        CHECK(status != 0 || memcmp(wanted, data + half * UNIT, UNIT) == 0);
    }
    return status;
}

/* As a resolve without peers. Only a block that was changed after the last commit may be torn. */
static bool accept_torn_blocks(struct model *m, unsigned chunk)
{
    const struct chunk_model *c = &m->chunks[chunk];
    struct chunk_id id = id_of(m, chunk);
    uint64_t stamps[2];
    for (unsigned unit = 0; unit < UNIT_COUNT; unit += 2) {
        if (read_block(m, chunk, unit, stamps) == 0)
            continue;
        if (c->changed[unit] <= c->stable.stamp && c->changed[unit + 1] <= c->stable.stamp)
            return FIND(m, "chunk %u: the committed unit %u is torn", chunk, unit);
        if (store_accept_block(m->store, &id, offset_of(unit) / BLOCK_SIZE) != 0)
            return FIND(m, "chunk %u: the torn unit %u counts as rot", chunk, unit);
    }
    CHECK(store_clear_suspect(m->store, &id) == 0 && store_sync(m->store, &id) == 0);
    return true;
}

/* Compares the chunk with the model, which then takes it as it is. */
static bool is_chunk_right(struct model *m, unsigned chunk)
{
    struct chunk_model *c = &m->chunks[chunk];
    struct chunk_id id = id_of(m, chunk);
    struct store_entry e;
    if (store_stat(m->store, &id, &e) != 0 || (e.flags & STORE_ENTRY_DAMAGED))
        return FIND(m, "chunk %u is missing or damaged", chunk);
    if (e.version.seq < c->stable.stamp)
        return FIND(m, "chunk %u has version %" PRIu64 ", not %" PRIu64, chunk, e.version.seq,
                    c->stable.stamp);
    bool is_suspect = (e.flags & STORE_ENTRY_SUSPECT) != 0;
    bool is_exact = !is_suspect && e.version.seq == c->stable.stamp;
    if (is_suspect && !accept_torn_blocks(m, chunk))
        return false;
    struct state found = {.stamp = e.version.seq};
    for (unsigned unit = 0; unit < UNIT_COUNT; unit++) {
        if (unit % 2 == 0 && read_block(m, chunk, unit, &found.units[unit]) != 0)
            return FIND(m, "chunk %u: unit %u is torn, but not suspect", chunk, unit);
        uint64_t stamp = found.units[unit];
        bool is_later = (stamp != 0 ? stamp : c->zeroed[unit]) > c->stable.stamp;
        if (stamp != c->stable.units[unit] && (is_exact || !is_later))
            return FIND(m, "chunk %u: unit %u has %" PRIu64 ", not %" PRIu64, chunk, unit, stamp,
                        c->stable.units[unit]);
    }
    *c = (struct chunk_model){.last = found, .stable = found};
    return true;
}

static bool is_store_right(struct model *m, const struct store_info *info)
{
    bool has_kept_all = info->memory_since == m->memory_since;
    m->memory_since = info->memory_since;
    m->kept_count += has_kept_all;
    m->replay_count += info->replayed_count > 0;
    m->torn_count += info->had_torn_journal;
    if (info->has_lost_journal)
        return FIND(m, "the journal is lost");
    for (unsigned chunk = 0; chunk < CHUNK_COUNT; chunk++) {
        struct chunk_model *c = &m->chunks[chunk];
        if (has_kept_all)
            note_durable(c, &c->last);
        if (c->stable.stamp == 0)
            CHECK(delete_chunk(m, chunk, ++m->stamp) == 0);
        else if (!is_chunk_right(m, chunk))
            return false;
        c->is_changing = false;
    }
    return true;
}

/* ---- the two processes ---- */

int journal_model_worker(const char *address)
{
    struct model *m = (struct model *)(uintptr_t)strtoull(address, NULL, 16);
    pthread_t threads[THREAD_COUNT];
    struct store_info info;
    struct err_text why;
    char boot_id[32];
    (void)snprintf(boot_id, sizeof boot_id, "%u", m->boot_count);
    struct store_options options = {.init = !m->exists, .boot_id = boot_id};
    int status = store_open(TARGET, &options, &m->store, &info, &why);
    bool has_met_fault = m->fault == FAULT_FLUSH && m->calls_left == 0;
    if (status != 0 && (!has_met_fault || strstr(why.text, "damaged")))
        (void)FIND(m, "%.190s", why.text);
    if (status != 0)
        return 0;
    m->exists = true;
    m->calls_left = 0;
    m->has_stopped = store_failed(m->store, NULL) != 0 || !is_store_right(m, &info) ||
                     store_raise_level(m->store, this_program.level_min) != 0;
    arm(m, world_one_in(4) ? CALLS_MAX / 10 : CALLS_MAX);
    for (unsigned i = 0; i < THREAD_COUNT; i++)
        CHECK(pthread_create(&threads[i], NULL, work, m) == 0);
    keep_house(m);
    for (unsigned i = 0; i < THREAD_COUNT; i++)
        CHECK(pthread_join(threads[i], NULL) == 0);
    if (store_failed(m->store, NULL) == 0 && m->finding[0] == '\0')
        (void)FIND(m, "a call has failed without a fault");
    store_abandon(m->store);
    return 0;
}

static void run_worker(struct model *m)
{
    char address[32];
    (void)snprintf(address, sizeof address, "%" PRIxPTR, (uintptr_t)m);
    const char *argv[] = {"test-chunkserver", JOURNAL_MODEL_WORKER, address, NULL};
    m->calls_left = 0;
    m->fault = FAULT_POWER;
    if (m->exists && world_one_in(3))
        arm(m, START_CALLS_MAX);
    m->worker = process_start(m->host, &(struct process_options){.argv = argv});
    int status = process_wait(m->worker, 10 * MINUTE);
    if (status != 0 && status != PROCESS_SIGNALED + SIGKILL)
        (void)FIND(m, "status %d: %.170s", status, process_output(m->worker));
    process_destroy(m->worker);
    if (m->host->is_on && world_one_in(4))
        host_power_off(m->host);
    if (!m->host->is_on) {
        host_power_on(m->host);
        m->boot_count++;
    }
}

static void commits_survive_any_stop(void)
{
    struct model *m = xcalloc(1, sizeof *m);
    struct disk *disk = disk_create(DISK_BYTES);
    unsigned round = 0;
    m->host = host_create("model", DISK_BYTES);
    m->strike = (struct world_timer){.fn = strike, .arg = m};
    disk->fault = on_call;
    disk->fault_arg = m;
    host_mount(m->host, TARGET, disk);
    for (; m->finding[0] == '\0' && round < tap_scaled(ROUNDS); round++) {
        run_worker(m);
        files_remove(m->host, TARGET "/trash");
    }
    printf("# %u stops: %u replays, %u torn journals, %u proven kills; finding: %s\n", round,
           m->replay_count, m->torn_count, m->kept_count, m->finding[0] ? m->finding : "none");
    CU_ASSERT_STRING_EQUAL(m->finding, "");
    CU_ASSERT_TRUE(m->replay_count > 0 && m->kept_count > 0 && m->full_count > 0);
    disk->fault = NULL;
    free(m);
}

CU_TestInfo journal_model_tests[] = {{"commits_survive_any_stop", commits_survive_any_stop},
                                     CU_TEST_INFO_NULL};
