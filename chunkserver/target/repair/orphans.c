/* Two background checks after the start of a target, which compare the chunk files with the store's
 * index of chunks:
 *   - The *sweep* finds *orphans*: new files that have survived a power cut, although the index
 *     does not know them. No other job would meet them. It moves them to the disk's directory
 *     trash/.
 *   - The *search* finds the opposite: chunks of the index whose files a file system check has
 *     removed. It runs after each sweep, and after each new mount of the file system.
 *
 * Each of the two lists all directories. That takes a hard disk with ten million chunks about 20
 * minutes. Nothing waits for it, so it uses a fifth of the disk's time. The store's label says that
 * a sweep is due, and the file `searched` that a search is, until they have succeeded. So a restart
 * repeats them. */
#include <stdlib.h>

#include "chunkserver/store/cleanup/store_orphans.h"
#include "chunkserver/target/repair/repair.h"
#include "common/base/check.h"
#include "common/base/banned.h"

enum { FIRST_DELAY_MS = 10000, REST_TIMES = 4, RETRY_MS = 10000 };

/* It holds the *instance* in which the last search has ended. That id changes with each boot and
 * each mount of the file system. */
static const struct small_file searched = {"searched", "searched.new",
                                           UINT64_C(0x4145534e52494143)}; /* "CAIRNSEA" */

struct sweep {
    struct store *store;
    struct store_shard *dirs;
    uint32_t dir_count, next;
    uint64_t orphan_count;
};

/* These five run on a worker. */

static int list_dirs(void *arg)
{
    struct sweep *s = arg;
    return store_begin_sweep(s->store, &s->dirs, &s->dir_count);
}

static int sweep_dir(void *arg)
{
    struct sweep *s = arg;
    const struct store_shard *dir = &s->dirs[s->next];
    uint32_t count;
    int status = store_put_away_orphans(s->store, dir->layout, dir->shard, &count);
    s->orphan_count += count;
    return status;
}

static int end_sweep(void *arg)
{
    const struct sweep *s = arg;
    CHECK(s->next == s->dir_count); /* no later start looks for these orphans again */
    return store_end_sweep(s->store);
}

/* -ERR_STALE if the file system may have been checked since the last search. */
static int check_searched(void *arg)
{
    const struct disk_target *dt = arg;
    struct bytes instance = {0};
    small_file_read(dt->data_fd, &searched, &instance);
    bool is_same = slice_equal(bytes_slice(&instance), slice_of(dt->info.instance, INSTANCE_SIZE));
    bytes_release(&instance);
    return is_same ? 0 : -ERR_STALE;
}

static int note_searched(void *arg)
{
    const struct disk_target *dt = arg;
    return small_file_write(dt->data_fd, &searched, slice_of(dt->info.instance, INSTANCE_SIZE));
}

/* The search. Returns when all shards are done, or the target closes. A shard that fails stays in
 * the array for the next round, so it does not hold up the rest. */
static void look_for_missing(struct co *co)
{
    struct bytes list = {0};
    for (struct store_shard at = {.layout = 0}; store_next_shard(co->dt->store, &at);)
        bytes_append(&list, &at, sizeof at);
    struct store_shard *shards = (void *)list.data;
    size_t count = list.size / sizeof *shards;
    for (size_t left; count > 0 && co_status(co) == 0; count = left) {
        left = 0;
        for (size_t i = 0; i < count && co_status(co) == 0; i++) {
            uint64_t begun_ms = loop_now_ms();
            if (losses_look_for_missing(co, shards[i].layout, shards[i].shard) != 0)
                shards[left++] = shards[i];
            if (loop_now_ms() > begun_ms)
                (void)co_sleep_ms(co, REST_TIMES * (loop_now_ms() - begun_ms));
        }
        if (left > 0)
            (void)co_sleep_ms(co, RETRY_MS);
    }
    bytes_release(&list);
    CHECK(count == 0 || co_status(co) != 0);
    if (co_status(co) == 0) /* after a failure, the next start searches again */
        (void)co_work(co, co->dt->behind, note_searched, co->dt);
}

static void run_sweep(struct co *co, void *arg)
{
    struct disk_target *dt = arg;
    struct sweep s = {.store = dt->store};
    (void)co_sleep_ms(co, FIRST_DELAY_MS); /* clients and resyncs come first */
    int status = co_work(co, dt->behind, list_dirs, &s);
    for (; s.next < s.dir_count && co_status(co) == 0; s.next++) {
        uint64_t begun_ms = loop_now_ms();
        int error = co_work(co, dt->behind, sweep_dir, &s);
        status = status != 0 ? status : error;
        (void)co_sleep_ms(co, REST_TIMES * (loop_now_ms() - begun_ms));
    }
    look_for_missing(co);
    if (status == 0)
        status = co_work(co, dt->behind, end_sweep, &s);
    if (s.orphan_count > 0 || (status != 0 && co_status(co) == 0))
        log_info("store.orphans", "name=%s files=%llu result=%s", dt->config.name,
                 (unsigned long long)s.orphan_count, status == 0 ? "done" : err_name(status));
    free(s.dirs);
}

static void run_search(struct co *co, void *arg)
{
    struct disk_target *dt = arg;
    bool is_empty = !store_next_shard(dt->store, &(struct store_shard){.layout = 0});
    if (co_work(co, dt->behind, check_searched, dt) == 0)
        return;
    if (!is_empty) /* a new disk is done before it gets its first chunk */
        (void)co_sleep_ms(co, FIRST_DELAY_MS);
    look_for_missing(co);
}

void orphans_start(struct disk_target *dt)
{
    (void)co_start(dt, dt->info.may_have_orphans ? run_sweep : run_search, dt);
}
