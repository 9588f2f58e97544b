/* Durability: flushing chunks, retiring the intent log. The first failed flush fails the target.
 *
 * Each cached chunk counts its writes in `write_count`. It is *dirty* while `synced_count` is
 * behind that. A flush first notes the count as its *goal*, then flushes without the chunk's lock,
 * and finally records the goal as reached. So a write during the flush leaves the chunk dirty. The
 * name of a new file is dirty, too, until its directory and the intent log are flushed. Many chunks
 * are flushed with one syncfs.
 *
 * Each flush lies between begin_flush and end_flushes. It *bars* the chunk from the journal
 * meanwhile, and voids its records before it counts (store_journal.c).
 *
 * The intent log names the chunks that change in each *generation*. A checkpoint begins a new
 * generation, and makes all of the old one durable, so that a start need not examine its chunks.
 * The lock `chores` allows one checkpoint at a time.
 *
 * `log_index` is something else: the newest index of the metaservers' log that this target has
 * heard of. A dirty chunk's `dirty_index` is that value at its oldest unflushed write. The lowest
 * of these, after a round of flushes, is the target's `clean_index`. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/kernel.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

/* What a flush that starts now will have made durable when it succeeds. */
struct flush_goal {
    uint64_t write_count, log_index;
    bool dirty, name_dirty;
    uint8_t layout; /* this and the shard: the directory of a name that is dirty */
    uint32_t shard;
    struct chunk_version version;
    bool has_begun; /* the chunk is barred */
};

/* Under the chunk's lock, so that each record so far is in its file. */
static struct flush_goal begin_flush(struct store *s, struct chunk *c)
{
    lock_mutex(&s->cache.lock);
    struct flush_goal goal = {.write_count = c->write_count,
                              .log_index = atomic_load(&s->log_index),
                              .dirty = c->write_count != c->synced_count,
                              .name_dirty = c->created_count > c->name_synced_count,
                              .layout = c->header.layout,
                              .shard = c->header.shard,
                              .version = c->header.version,
                              .has_begun = true};
    c->bar_count++;
    unlock_mutex(&s->cache.lock);
    return goal;
}

static void note_goal_reached(struct store *s, struct chunk *c, const struct flush_goal *goal)
{
    CHECK(journal_is_settled(s, c)); /* or a replay could undo this flush (D80) */
    lock_mutex(&s->cache.lock);
    CHECK(goal->write_count <= c->write_count);
    if (goal->write_count > c->synced_count) {
        c->synced_count = goal->write_count;
        c->flushed_version = goal->version;
        c->dirty_index = goal->log_index;
        if (c->synced_count != c->write_count)
            c->dirty_since_ms = atomic_load(&s->now_ms);
        else
            c->written_gently = false;
    }
    if (goal->write_count > c->name_synced_count)
        c->name_synced_count = goal->write_count;
    unlock_mutex(&s->cache.lock);
}

static void lift_bar(struct store *s, struct chunk *c)
{
    lock_mutex(&s->cache.lock);
    CHECK(c->bar_count > 0);
    c->bar_count--;
    unlock_mutex(&s->cache.lock);
}

/* Ends the flushes of these chunks. With `status` 0 their files and names are durable. */
static int end_flushes(struct store *s, struct chunk **chunks, const struct flush_goal *goals,
                       uint32_t count, int status)
{
    if (status == 0)
        status = journal_void(s, chunks, count);
    for (uint32_t i = 0; i < count; i++) {
        if (status == 0)
            note_goal_reached(s, chunks[i], &goals[i]);
        if (goals[i].has_begun)
            lift_bar(s, chunks[i]);
    }
    return status;
}

/* Sets the goal, and flushes the chunk's file. Writers continue meanwhile, and a duplicate of the
 * descriptor keeps the file open if the chunk is deleted. A chunk without a file has nothing to
 * flush. */
static int flush_data(struct store *s, struct chunk *c, struct flush_goal *ret_goal)
{
    if (atomic_load(&s->failed))
        return -ERR_TARGET_FAILED;
    CHECK(pthread_rwlock_rdlock(&c->lock) == 0);
    *ret_goal = begin_flush(s, c);
    bool wanted = c->state == CHUNK_PRESENT && (ret_goal->dirty || ret_goal->name_dirty);
    int fd = wanted ? fcntl(c->fd, F_DUPFD_CLOEXEC, 0) : -1;
    int error = wanted && fd < 0 ? errno : 0;
    chunk_unlock(c);
    ret_goal->name_dirty = ret_goal->name_dirty && wanted;
    if (!wanted)
        return 0;
    if (error != 0)
        return store_lacks_descriptor(error) ? cache_shed_descriptors(s) : err_from_errno(error);
    error = wait_for_file(fd);
    (void)close(fd);
    COUNT(s, flushes);
    return error == 0 ? 0 : store_fail(s, "flush of a chunk", error);
}

/* Makes the names of all shards' directories durable. Free if they are. */
static int sync_root(struct store *s)
{
    lock_mutex(&s->root_lock);
    int status = store_failed(s, NULL);
    if (status == 0 && s->has_new_dir && fsync(s->root) != 0)
        status = store_fail(s, "flush of the target's directory", errno);
    s->has_new_dir = false;
    unlock_mutex(&s->root_lock);
    return status;
}

static int sync_dir(struct store *s, const struct flush_goal *goal)
{
    struct store_entry e = {.shard = goal->shard, .layout = goal->layout};
    char name[FILE_NAME_SIZE];
    store_file_name(&e, name);
    name[strcspn(name, "/")] = '\0';
    int fd, error = names_open(s, name, O_RDONLY | O_DIRECTORY, &fd);
    if (store_lacks_descriptor(error))
        return cache_shed_descriptors(s);
    if (error == 0) {
        error = fsync(fd) == 0 ? 0 : errno;
        (void)close(fd);
        COUNT(s, dir_flushes);
    }
    if (error != 0)
        return store_fail(s, "flush of a directory", error);
    if (sync_root(s) != 0)
        return -ERR_TARGET_FAILED;
    return intent_flush(s); /* after a power cut, only that entry leads to a new chunk (D62) */
}

/* The chunk is referenced, not locked. */
int chunk_flush(struct store *s, struct chunk *c)
{
    struct flush_goal goal = {.has_begun = false};
    lock_mutex(&c->flushing);
    int status = flush_data(s, c, &goal);
    if (status == 0 && goal.name_dirty)
        status = sync_dir(s, &goal);
    status = end_flushes(s, &c, &goal, 1, status);
    unlock_mutex(&c->flushing);
    return status;
}

/* Flushes the files one by one, and then each directory with a new name once. No chunk counts as
 * flushed before its name is. */
static int flush_each(struct store *s, struct chunk **chunks, struct flush_goal *goals,
                      uint32_t count)
{
    int status = 0;
    for (uint32_t i = 0; i < count && status == 0; i++) {
        lock_mutex(&chunks[i]->flushing);
        status = flush_data(s, chunks[i], &goals[i]);
        unlock_mutex(&chunks[i]->flushing);
    }
    for (uint32_t i = 0; i < count && status == 0; i++) {
        if (!goals[i].name_dirty)
            continue;
        status = sync_dir(s, &goals[i]);
        for (uint32_t j = count; j-- > i;)
            if (goals[j].shard == goals[i].shard && goals[j].layout == goals[i].layout)
                goals[j].name_dirty = false;
    }
    return end_flushes(s, chunks, goals, count, status);
}

static int flush_by_syncfs(struct store *s, struct chunk **chunks, struct flush_goal *goals,
                           uint32_t count)
{
    lock_mutex(&s->flushing);
    int status = store_failed(s, NULL);
    for (uint32_t i = 0; i < count; i++) {
        CHECK(pthread_rwlock_rdlock(&chunks[i]->lock) == 0);
        goals[i] = begin_flush(s, chunks[i]);
        chunk_unlock(chunks[i]);
    }
    if (status == 0)
        status = store_syncfs(s);
    COUNT(s, disk_syncs);
    unlock_mutex(&s->flushing);
    if (status == 0)
        (void)atomic_fetch_add(&s->counters.flushes, count);
    return end_flushes(s, chunks, goals, count, status);
}

/* One syncfs is the least work for many chunks, but every other flush of the disk waits for it. So
 * chunks of background writes do not count, and the kernel must report the errors of a syncfs. */
static bool is_for_syncfs(struct store *s, struct chunk **chunks, uint32_t count)
{
    uint32_t foreground_count = 0;
    lock_mutex(&s->cache.lock);
    for (uint32_t i = 0; i < count; i++)
        foreground_count += !chunks[i]->written_gently;
    unlock_mutex(&s->cache.lock);
    return foreground_count >= SYNCFS_FROM && kernel_syncfs_reports_errors(s->root);
}

static int flush_these(struct store *s, struct chunk **chunks, uint32_t count)
{
    if (atomic_load(&s->failed))
        return -ERR_TARGET_FAILED;
    struct flush_goal *goals = xcalloc(count + 1, sizeof *goals);
    int status = is_for_syncfs(s, chunks, count) ? flush_by_syncfs(s, chunks, goals, count)
                                                 : flush_each(s, chunks, goals, count);
    free(goals);
    return status;
}

static void unref_all(struct store *s, struct chunk **chunks, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        chunk_unref(s, chunks[i]);
    free(chunks);
}

int flush_all(struct store *s)
{
    uint32_t count;
    struct chunk **dirty = cache_all(s, true, &count);
    int status = flush_these(s, dirty, count);
    unref_all(s, dirty, count);
    return status;
}

/* A void without the flush would not do: the removal may fail or be undone, and trash/ may hold the
 * last copy. The bar keeps new records out until the lock is back. */
int chunk_settle(struct store *s, struct chunk *c)
{
    if (journal_is_settled(s, c))
        return 0;
    lock_mutex(&s->cache.lock);
    c->bar_count++;
    unlock_mutex(&s->cache.lock);
    chunk_unlock(c);
    int status = chunk_flush(s, c);
    CHECK(pthread_rwlock_wrlock(&c->lock) == 0);
    lift_bar(s, c);
    return status;
}

int store_settle_all(struct store *s, const struct store_entry *entries, uint32_t count)
{
    struct chunk **recorded = xcalloc(count + 1, sizeof(struct chunk *));
    uint32_t recorded_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct chunk *c = cache_find(s, &entries[i].id);
        if (c && journal_has_records(s, c))
            recorded[recorded_count++] = c;
        else if (c)
            chunk_unref(s, c);
    }
    int status = recorded_count > 0 ? flush_these(s, recorded, recorded_count) : 0;
    unref_all(s, recorded, recorded_count);
    return status;
}

/* Waits until the changes that began in the old generation have ended, by taking each chunk's lock
 * once. */
static void wait_for_changes(struct store *s)
{
    uint32_t count;
    struct chunk **all = cache_all(s, false, &count);
    for (uint32_t i = 0; i < count; i++) {
        CHECK(pthread_rwlock_rdlock(&all[i]->lock) == 0);
        chunk_unlock(all[i]);
    }
    unref_all(s, all, count);
}

/* Under chores. Order: new generation; everything of the old one flushed; the index committed and
 * flushed; then the label, because a start repairs the index only from entries newer than the label
 * says. A checkpoint that was cut short is taken up again before the next generation may begin and
 * reuse its area. */
int store_checkpoint(struct store *s)
{
    uint64_t old = atomic_load(&s->intents.generation), heard = atomic_load(&s->heard_index);
    if (atomic_load(&s->failed))
        return -ERR_TARGET_FAILED;
    /* Begin a new generation, unless an interrupted checkpoint has done that. Either way, `old` is
     * then the generation to retire. */
    if (s->label.generation_clean + 1 == old)
        intent_next_generation(&s->intents, old + 1);
    else
        old--;
    wait_for_changes(s);
    int status = flush_all(s);
    /* Deletes must be durable, too. Otherwise a power cut could bring a deleted file back, which
     * neither the index nor the log would name. */
    if (status == 0 && atomic_exchange(&s->has_deleted, false))
        status = flush_by_syncfs(s, NULL, NULL, 0);
    if (status != 0)
        return status;
    bool index_good = index_commit(s) == 0;
    uint64_t commit;
    status = index_flush(s, &commit);
    if (status != 0)
        return status;
    lock_mutex(&s->label_lock);
    /* The log has two areas, and new entries already go to the other one. */
    CHECK(old == s->label.generation_clean + 1 && old + 1 == atomic_load(&s->intents.generation));
    s->label.generation_clean = old;
    s->label.index_good = index_good;
    s->label.index_commit = commit;
    bool has_new_index = heard != 0 && heard != s->label.flushed_index;
    if (heard != 0) {
        s->label.flushed_index = heard;
        atomic_store(&s->is_label_stale, false);
    }
    /* The leader learns that index, so one damaged slot must not bring a lower one back. */
    int error = has_new_index ? label_write_both(s->label_fd, &s->label)
                              : label_write(s->label_fd, &s->label);
    if (error == 0)
        atomic_store(&s->flushed_index, s->label.flushed_index);
    unlock_mutex(&s->label_lock);
    if (error != 0)
        return store_fail(s, "write of the label", error);
    s->checkpoint_ms = atomic_load(&s->now_ms);
    COUNT(s, checkpoints);
    return 0;
}

int chunk_sync_by(struct store *s, const struct chunk_id *id,
                  int (*sync)(struct store *, struct chunk *))
{
    struct chunk *c;
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    status = chunk_usable(c, NULL);
    chunk_unlock(c);
    if (status == 0)
        status = sync(s, c);
    chunk_unref(s, c);
    return status;
}

int store_sync(struct store *s, const struct chunk_id *id)
{
    return chunk_sync_by(s, id, chunk_flush);
}

/* The first caller flushes for all. The others wait for `chores`, and find their chunks clean. */
int store_sync_shared(struct store *s, const struct chunk_id *id)
{
    struct chunk *c;
    int status = chunk_acquire(s, id, CHUNK_READ, &c);
    if (status != 0)
        return status;
    chunk_unlock(c);
    lock_mutex(&s->chores);
    if (chunk_is_dirty(s, c)) {
        uint32_t count;
        struct chunk **dirty = cache_all(s, true, &count);
        if (is_for_syncfs(s, dirty, count))
            status = flush_these(s, dirty, count);
        unref_all(s, dirty, count);
    }
    unlock_mutex(&s->chores);
    chunk_unref(s, c);
    return status != 0 ? status : store_sync(s, id);
}

/* What is not in the cache was flushed, or written by an earlier process. */
int store_sync_shard(struct store *s, uint8_t layout, uint32_t shard)
{
    uint32_t count, due = 0;
    CHECK_OBJ(s, STORE_MAGIC);
    if (store_check_present(s) != 0) /* a resync may have touched no file */
        return -ERR_TARGET_FAILED;
    struct chunk **dirty = cache_all(s, true, &count);
    for (uint32_t i = 0; i < count; i++) {
        lock_mutex(&s->cache.lock);
        bool belongs = dirty[i]->entry.layout == layout && dirty[i]->entry.shard == shard;
        unlock_mutex(&s->cache.lock);
        if (belongs) {
            struct chunk *swapped = dirty[due];
            dirty[due++] = dirty[i];
            dirty[i] = swapped;
        }
    }
    int status = flush_these(s, dirty, due);
    unref_all(s, dirty, count);
    return status;
}

void store_follow_log(struct store *s, uint64_t index, uint64_t wanted)
{
    atomic_store(&s->log_index, index);
    atomic_store(&s->clean_wanted, wanted);
}

uint64_t store_clean_index(struct store *s)
{
    return atomic_load(&s->clean_index);
}

static bool is_old(struct store *s, const struct chunk *c, uint64_t now_ms)
{
    lock_mutex(&s->cache.lock);
    bool old = now_ms - c->dirty_since_ms >= FLUSH_AGE_MS;
    unlock_mutex(&s->cache.lock);
    return old;
}

static bool has_old_records(struct store *s, struct chunk **chunks, uint32_t count, uint64_t now_ms)
{
    for (uint32_t i = 0; i < count; i++)
        if (is_old(s, chunks[i], now_ms) && journal_has_records(s, chunks[i]))
            return true;
    return false;
}

/* Flushes the chunks that have been dirty for FLUSH_AGE_MS, or since before the wanted log index;
 * or all, if they fill half of the cache. Chunks with records go together, so that one syncfs and
 * one round of voids serve them all. The chunks that stay dirty limit the new clean index. */
static int flush_due(struct store *s, uint64_t now_ms)
{
    uint64_t clean = atomic_load(&s->log_index), wanted = atomic_load(&s->clean_wanted);
    uint32_t count, due = 0;
    struct chunk **dirty = cache_all(s, true, &count);
    bool crowded = count > s->cache.count_max / 2;
    bool takes_records = has_old_records(s, dirty, count, now_ms);
    for (uint32_t i = 0; i < count; i++) {
        bool old =
            is_old(s, dirty[i], now_ms) || (takes_records && journal_has_records(s, dirty[i]));
        lock_mutex(&s->cache.lock);
        uint64_t index = dirty[i]->dirty_index;
        unlock_mutex(&s->cache.lock);
        if (old || crowded || index < wanted) {
            struct chunk *swapped = dirty[due];
            dirty[due++] = dirty[i];
            dirty[i] = swapped;
        } else if (index < clean) {
            clean = index;
        }
    }
    int status = flush_these(s, dirty, due);
    if (status == 0)
        atomic_store(&s->clean_index, clean);
    unref_all(s, dirty, count);
    return status;
}

/* Entries of the journal are retired even on an idle disk, so that their rot does not matter.
 * After a start the label must come to cover the last writes of earlier processes, because the
 * leader forgets their counts of leases and bytes (H8). A clean stop does not prove that it does:
 * that process may never have had a lease. */
static bool is_checkpoint_due(struct store *s, uint64_t now_ms)
{
    if (atomic_load(&s->is_label_stale) && atomic_load(&s->heard_index) != 0)
        return true;
    unsigned used = atomic_load(&s->intents.used);
    bool has_work = used > 0 || changes_count(s) > 0 || journal_has_entries(s);
    return used >= INTENT_CHECKPOINT_COUNT || store_is_sync_urgent(s) ||
           (has_work && now_ms - s->checkpoint_ms >= CHECKPOINT_AGE_MS);
}

int store_sync_some(struct store *s, uint64_t now_ms)
{
    CHECK_OBJ(s, STORE_MAGIC);
    if (atomic_load(&s->failed))
        return -ERR_TARGET_FAILED;
    if (now_ms > atomic_load(&s->now_ms))
        atomic_store(&s->now_ms, now_ms);
    kill_note_renew(s);
    int status = flush_due(s, now_ms);
    if (status != 0)
        return status;
    if (is_checkpoint_due(s, now_ms)) {
        lock_mutex(&s->chores);
        status = store_checkpoint(s);
        unlock_mutex(&s->chores);
    }
    return status == 0 ? journal_create_if_due(s, now_ms) : status;
}
