/* Recovery in store_open. After an unclean stop it *repairs* the index: it visits the chunks that
 * the intent log names. Without a usable index it *scans*: it visits all files. Either way the
 * chunks that may hold a torn write are marked suspect in their headers before the log is reused.
 * The steps:
 *   1. read_log reads the entries of all *generations* (periods between checkpoints) after the
 *      label's generation_clean.
 *   2. judge_stop decides whether the stop was a mere kill, after which the kernel has kept all
 *      writes, or counts as a power cut.
 *   3. Unless the kernel has kept all, replay_journal restores the last commits. After a kill that
 *      would undo unsynced writes, which the cluster still counts on.
 *   4. recover_index repairs or scans.
 *   5. The suspects leave the page cache, the index is flushed, and the log is *retired*: its
 *      generations count as clean.
 *
 * A repair suffices, because on the disk the log names each chunk in which the index and the files
 * may differ (D62):
 *   - An indexed chunk's entry is durable before the chunk is changed or removed.
 *   - A new chunk's entry is durable before the chunk counts as flushed, or the index gets it.
 *   - The label retires a generation only when its files, removals and index are durable.
 * That leaves new files that were never flushed. Those are *orphans* (store_walk.c). The label's
 * cut_generation records the generations of the last power cut, by which they are recognized.
 *
 * A suspect's header also records what may be torn (struct header_torn), so that rot elsewhere is
 * not accepted as a torn write. Its fields are, in order: whether the record is known; whether any
 * block of zeros may be a missed write; and the first and the last block that may be torn, where
 * first > last means none. After a kill these are only the overwrites that were under way. After a
 * power cut they are all overwrites in the log. A *suspicion* is the same record in memory, for the
 * chunks that this start has marked.
 *
 * A repair may be interrupted at any point, and repeated: the label retires the log only after it.
 * Only a scan tells the label that the index is unusable. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { BATCH = 256, SCAN_COMMIT_COUNT = 16384 };

struct recovery {
    struct store *store;
    struct err_text *why;
    struct intent_list log;
    struct map named;                 /* ids in the intent log */
    struct map overwritten;           /* id -> one of its overwrites, widened to cover them all */
    struct intent_list recorded_list; /* what the journal names */
    struct map recorded;              /* id -> its last item in that list */
    bool unclean;
    bool lacks_log;      /* it is missing or unreadable, so any chunk may be torn */
    bool kept_all;       /* the kernel has lost no write of the last process */
    bool knows_inflight; /* `under_way` has all that its end can have torn */
    struct intent under_way[INFLIGHT_COUNT];
    uint32_t under_way_count;
    uint64_t generation_max;
    unsigned dir_count, dirs_scanned;
};

/* ---- one chunk ---- */

/* Records a pending change, which the index gets with the next commit. */
static int note_change(struct recovery *r, const struct store_entry *e, bool present)
{
    lock_mutex(&r->store->cache.lock);
    store_changes_note(&r->store->cache.changes, e, present);
    unlock_mutex(&r->store->cache.lock);
    return 0;
}

/* The chunk has no file in this directory. Removes it from the index, unless the index has it in
 * another directory, where it may have been created since. */
static int note_absence(struct recovery *r, const struct store_entry *e)
{
    struct store_entry known;
    int status = index_get(r->store, &e->id, &known);
    if (status != 0)
        return status == -ERR_LOST_CHUNK ? 0 : status;
    return known.layout == e->layout && known.shard == e->shard ? note_change(r, e, false) : 0;
}

static bool is_named(const struct recovery *r, const struct chunk_id *id)
{
    return map_get_bytes(&r->named, slice_of(id, sizeof *id)) != NULL;
}

/* Checksums the unwritten sectors of new CRC pages, while the label still says which generations
 * are unclean. Always writes: a page that looks checksummed may be so only in the page cache. */
static int settle_tail(struct recovery *r, int fd, const struct chunk_header *h)
{
    for (unsigned page = 0; page < TAIL_PAGE_COUNT; page++) {
        uint8_t data[HEADER_SIZE];
        size_t size = 0;
        uint64_t at = TAIL_AT + (uint64_t)page * HEADER_SIZE;
        if (!(h->tail_pages & 1u << page) ||
            h->tail_generation[page] <= r->store->label.generation_clean)
            continue;
        if (io_read(fd, data, sizeof data, at, &size) != 0)
            continue; /* the chunk's own reads will say so */
        memset(data + size, 0, sizeof data - size);
        header_settle_tail_page(&h->id, page, data);
        int error = io_write(fd, data, sizeof data, at);
        if (error != 0)
            return err_from_errno(error);
    }
    return 0;
}

/* Its header is whole and says another directory than the one it lies in. */
static bool is_misplaced(int fd, const struct store_entry *e)
{
    uint8_t page[HEADER_SIZE];
    struct chunk_header h;
    size_t size;
    return io_read(fd, page, sizeof page, 0, &size) == 0 && size == sizeof page &&
           header_unpack(page, &h) == 0 && chunk_id_equal(&h.id, &e->id) &&
           (h.shard != e->shard || h.layout != e->layout);
}

/* Estimates the file's blocks from fstat. An exact count would cost a second read, of the CRCs at
 * the file's end. The chunk's first use corrects it. */
static uint16_t blocks_on_disk(int fd)
{
    enum { MOST = 2 + CHUNK_BLOCK_COUNT + TAIL_PAGE_COUNT };
    struct stat st;
    uint64_t blocks = fstat(fd, &st) == 0 ? (uint64_t)st.st_blocks * S_BLKSIZE / BLOCK_SIZE : 1;
    return (uint16_t)(blocks < MOST ? blocks : MOST);
}

/* What this stop may have torn of a chunk. `by_kill`: only the overwrites that were under way. */
static struct header_torn torn_by_stop(const struct recovery *r, const struct chunk_id *id,
                                       bool by_kill)
{
    /* A replay has set CRCs back, so each later overwrite may fail its check. */
    if (map_get_bytes(&r->recorded, slice_of(id, sizeof *id)))
        by_kill = false;
    const struct intent *e =
        by_kill ? NULL : map_get_bytes(&r->overwritten, slice_of(id, sizeof *id));
    for (uint32_t i = 0; by_kill && i < r->under_way_count; i++)
        if (chunk_id_equal(&r->under_way[i].id, id))
            e = &r->under_way[i];
    /* Without a record of the overwrites, any block may be torn. */
    if (r->lacks_log || !r->store->label.logs_overwrites)
        return (struct header_torn){true, true, 0, CHUNK_BLOCK_COUNT - 1};
    return (struct header_torn){true, !by_kill, e ? e->blocks.first : 1, e ? e->blocks.last : 0};
}

static void note_suspicion(struct recovery *r, struct chunk_header *h)
{
    struct suspicion *n = xmalloc(sizeof *n);
    *n = (struct suspicion){h->version, r->kept_all, torn_by_stop(r, &h->id, r->knows_inflight)};
    free(map_put_bytes(&r->store->suspicions, slice_of(&h->id, sizeof h->id), n));
    h->torn = n->torn;
}

/* Adds what this stop may have torn to the record of a chunk that was a suspect already. It was
 * written again, or the start that marked it did not end. If the old record is that of a power cut,
 * this stop counts as one, too. */
static void widen_suspicion(const struct recovery *r, struct chunk_header *h)
{
    struct header_torn old = h->torn;
    if (!old.is_known)
        return;
    h->torn = torn_by_stop(r, &h->id, r->knows_inflight && !old.may_lack_blocks);
    if (old.first > old.last)
        return;
    struct block_range all = {old.first, old.last};
    if (h->torn.first <= h->torn.last)
        all = range_around(all, (struct block_range){h->torn.first, h->torn.last});
    h->torn.first = all.first;
    h->torn.last = all.last;
}

/* NULL: it was a suspect before this start, or has changed since. */
static const struct suspicion *suspicion_of(const struct store *s, const struct chunk_id *id,
                                            const struct chunk_version *version)
{
    const struct suspicion *n = map_get_bytes(&s->suspicions, slice_of(id, sizeof *id));
    return n && chunk_version_compare(&n->version, version) == 0 ? n : NULL;
}

/* True if an unclean stop may have interrupted a write to this block: it is in the torn range, or
 * it is all zeros after a power cut. A missed write into a hole leaves zeros, because a file system
 * maps a new block only once it is written. */
static bool may_lack_a_write(const struct store *s, const struct chunk *c, uint32_t block,
                             const uint8_t data[BLOCK_SIZE])
{
    static const uint8_t zeros[BLOCK_SIZE];
    if (!(c->header.flags & HEADER_SUSPECT))
        return false;
    const struct suspicion *n = suspicion_of(s, &c->id, &c->header.version);
    struct header_torn t = n ? n->torn : c->header.torn;
    if (!t.is_known)
        return true;
    return (block >= t.first && block <= t.last) ||
           (t.may_lack_blocks && memcmp(data, zeros, BLOCK_SIZE) == 0);
}

/* For a block that fails its CRC: true if a stop explains that. Otherwise it has rotted. */
bool chunk_may_be_torn(const struct store *s, const struct chunk *c, uint32_t block,
                       const uint8_t data[BLOCK_SIZE])
{
    return !header_is_lost(&c->header, block) && may_lack_a_write(s, c, block, data);
}

/* For a block that passes its CRC: true if it may be older than the chunk's version. After a mere
 * kill it is not, but only the first start after the kill knows that. */
bool chunk_may_be_old(const struct store *s, const struct chunk *c, uint32_t block,
                      const uint8_t data[BLOCK_SIZE])
{
    if (!may_lack_a_write(s, c, block, data))
        return false;
    const struct suspicion *n = suspicion_of(s, &c->id, &c->header.version);
    return !n || !n->was_killed;
}

void store_recover_release(struct store *s)
{
    MAP_EACH(e, &s->suspicions)
        free(e->value);
    map_release(&s->suspicions);
}

/* The journal is lost, so a recent chunk may lack commits that its header counts. It gets the
 * lowest version of its epoch: each replica that was in sync then wins, and one that left before
 * does not. A draft stays a draft, and no other chunk becomes one. The version of a cold part
 * describes its contents, and a part never has records. */
static void lower_version(const struct recovery *r, struct chunk_header *h)
{
    bool is_recent = is_named(r, &h->id) || h->generation > r->store->label.generation_clean;
    uint64_t lowest = chunk_seq_is_draft(h->version.seq) ? 1 : chunk_seq_at(1);
    if (is_recent && !layout_is_cold(h->layout) && h->version.seq > lowest)
        h->version.seq = lowest;
}

/* Fills in a file's index entry from its header, and marks the header if the chunk is suspect. */
static int examine_header(struct recovery *r, int fd, struct store_entry *e)
{
    uint8_t page[HEADER_SIZE];
    struct chunk_header h;
    size_t size;
    if (io_read(fd, page, sizeof page, 0, &size) != 0)
        size = 0;
    bool good = size == sizeof page && header_unpack(page, &h) == 0 &&
                chunk_id_equal(&h.id, &e->id) && h.shard == e->shard && h.layout == e->layout;
    e->blocks = blocks_on_disk(fd);
    if (!good) {
        e->flags = STORE_ENTRY_DAMAGED;
        if (r->unclean)
            e->flags |= STORE_ENTRY_SUSPECT;
        return 0;
    }
    bool was_written = r->unclean && (r->lacks_log || is_named(r, &e->id) ||
                                      h.generation > r->store->label.generation_clean);
    /* The recovery after the last power cut has marked each chunk that the log named. So an
     * unmarked header of that time belongs to an orphan, of which any block may be torn. */
    bool is_orphan = !(h.flags & HEADER_SUSPECT) && label_was_cut(&r->store->label, h.generation);
    bool suspect = was_written || is_orphan || (h.flags & HEADER_SUSPECT);
    if (h.generation > r->generation_max)
        r->generation_max = h.generation;
    if (r->store->label.has_lost_journal)
        lower_version(r, &h);
    e->version = h.version;
    e->length = h.length;
    e->flags = suspect ? STORE_ENTRY_SUSPECT : 0;
    if (header_has_losses(&h))
        e->flags |= STORE_ENTRY_LOST;
    int status = r->unclean ? settle_tail(r, fd, &h) : 0;
    if (status != 0)
        return status;
    /* Only orphans, and suspects after an unclean stop, need a new header. */
    if (!is_orphan && (!suspect || !r->unclean))
        return 0;
    if (is_orphan)
        h.torn = (struct header_torn){true, true, 0, CHUNK_BLOCK_COUNT - 1};
    else if (!(h.flags & HEADER_SUSPECT))
        note_suspicion(r, &h);
    else if (was_written)
        widen_suspicion(r, &h);
    /* Rewrite even a marked header. An earlier start may have ended before its mark reached the
     * disk, and the kernel does not retry a failed write. */
    h.flags |= HEADER_SUSPECT;
    header_pack(&h, page);
    int error = io_write(fd, page, SECTOR_SIZE, 0);
    return error == 0 ? 0 : err_from_errno(error);
}

/* True for a file whose creation stopped before its header was written. A header of zeros counts as
 * that only if the intent log names the chunk; otherwise it is damage. */
static bool is_unfinished(const struct recovery *r, int fd, const struct chunk_id *id)
{
    static const uint8_t zeros[HEADER_SIZE];
    uint8_t page[HEADER_SIZE];
    size_t size;
    if (!r->unclean)
        return false;
    return lseek(fd, 0, SEEK_END) == 0 ||
           (is_named(r, id) && io_read(fd, page, sizeof page, 0, &size) == 0 &&
            size == sizeof page && memcmp(page, zeros, sizeof page) == 0);
}

static int visit_file(void *context, const struct store_entry *found)
{
    struct recovery *r = context;
    struct store_entry e = {.id = found->id, .shard = found->shard, .layout = found->layout};
    char name[FILE_NAME_SIZE];
    if (store_is_cancelled(r->store))
        return -ERR_CANCELLED;
    (void)atomic_fetch_add(&r->store->progress->steps, 1);
    store_file_name(&e, name);
    int fd, error = names_open(r->store, name, O_RDWR, &fd);
    if (error != 0 && names_is_bad_file(r->store, error)) {
        e.flags = STORE_ENTRY_DAMAGED | (r->unclean ? STORE_ENTRY_SUSPECT : 0);
        return note_change(r, &e, true);
    }
    if (error != 0)
        return error == ENOENT ? note_absence(r, &e) : err_from_errno(error);
    if (is_misplaced(fd, &e)) {
        /* This file must not be taken for the chunk in the right directory, so it goes to trash/.
         * If trash/ is full, it stays, but gets no entry in the index. */
        (void)close(fd);
        int status = store_move_to_trash(r->store, "", name);
        return status == -ERR_NO_SPACE ? 0 : status;
    }
    bool unfinished = is_unfinished(r, fd, &e.id);
    CHECK(!unfinished || !r->store->label.clean);
    int status = 0;
    if (!unfinished)
        status = examine_header(r, fd, &e);
    else if (unlinkat(r->store->root, name, 0) != 0)
        status = err_from_errno(errno);
    (void)close(fd);
    if (status != 0)
        return status;
    return unfinished ? note_absence(r, &e) : note_change(r, &e, true);
}

/* ---- the last stop ---- */

static int read_log(struct recovery *r)
{
    static uint8_t yes;
    struct store *s = r->store;
    int status =
        s->intents.file.fd < 0 ? 0 : intent_read(&s->intents, s->label.generation_clean, &r->log);
    /* A bad sector in the log is no error: the recovery then works without the log. */
    if (status != 0 && (status != -ERR_IO || !store_disk_answers(s)))
        return status;
    r->lacks_log = r->log.items == NULL;
    CHECK(r->log.items || r->log.count == 0);
    for (uint32_t i = 0; i < r->log.count; i++) {
        struct intent *n = &r->log.items[i];
        struct slice key = slice_of(&n->id, sizeof n->id);
        const struct intent *other = map_get_bytes(&r->overwritten, key);
        (void)map_put_bytes(&r->named, key, &yes);
        if (n->is_overwrite && other)
            n->blocks = range_around(n->blocks, other->blocks);
        if (n->is_overwrite)
            (void)map_put_bytes(&r->overwritten, key, n);
        if (n->generation > r->generation_max)
            r->generation_max = n->generation;
    }
    return 0;
}

/* Decides what an unclean stop may have lost. `was_killed`: the boot and the mount are the same,
 * and the last process has left its note (store_kill.c). kill_judge then asks the files that the
 * log names for write errors. The kernel reports each error only once, and this start may fail,
 * too, so a bad verdict is made durable at once. */
static int judge_stop(struct recovery *r, bool was_killed)
{
    struct store *s = r->store;
    enum kill_verdict verdict =
        was_killed && !r->lacks_log ? kill_judge(s, r->log.items, r->log.count) : KILL_LOST_WRITES;
    if (verdict == KILL_MAY_HAVE_LOST && store_is_cancelled(s))
        return -ERR_CANCELLED; /* the next start may find the proof */
    r->kept_all = verdict == KILL_KEPT_ALL;
    /* Unless a write is known to be lost, only the overwrites under way count as torn. Otherwise
     * rot could be accepted as a torn write (D35). */
    r->knows_inflight =
        verdict != KILL_LOST_WRITES &&
        intent_read_inflight(&s->intents, s->label.incarnation, r->under_way, &r->under_way_count);
    if (r->kept_all)
        return 0;
    kill_note_remove(&s->note);
    /* Without its instance, the label proves no kill, even if a note remains. */
    memset(s->label.instance, 0, INSTANCE_SIZE);
    int error = label_write(s->label_fd, &s->label);
    return error == 0 ? 0 : err_from_errno(error);
}

/* Replays the journal, and adds the chunks that it names to those of the intent log. */
static int replay_journal(struct recovery *r, struct store_info *info)
{
    static uint8_t yes;
    struct journal_report report = {.replayed_count = 0};
    int status = journal_replay(r->store, &report, r->why);
    r->recorded_list = report.named;
    for (uint32_t i = 0; i < report.named.count; i++) {
        const struct intent *n = &report.named.items[i];
        (void)map_put_bytes(&r->named, slice_of(&n->id, sizeof n->id), &yes);
        (void)map_put_bytes(&r->recorded, slice_of(&n->id, sizeof n->id), &report.named.items[i]);
        if (n->generation > r->generation_max)
            r->generation_max = n->generation;
    }
    info->replayed_count = report.replayed_count;
    info->had_torn_journal = report.was_torn;
    info->has_lost_journal = r->store->label.has_lost_journal;
    return status;
}

/* ---- the index ---- */

/* False if the index may lack a chunk that the log does not name, which would be forgotten (D8). A
 * missing index would open as an empty one. */
static bool open_old_index(struct recovery *r)
{
    struct store *s = r->store;
    bool are_all_named = !r->lacks_log && !r->log.has_damage && !s->label.has_lost_journal;
    bool can_repair = s->label.index_is_durable && are_all_named;
    if (!s->label.index_good || (r->unclean && !can_repair) || !index_exists(s))
        return false;
    if (r->unclean)
        index_evict(s);
    return index_open(s) == 0 && index_last_commit(s) >= s->label.index_commit && index_is_whole(s);
}

/* Leaves its findings as pending changes. The files are flushed before the index gets them: after a
 * kill, their entries in the log may not be on the disk. */
static int visit_named_chunks(struct recovery *r)
{
    int status = 0;
    for (uint32_t i = 0; i < r->log.count && status == 0; i++) {
        const struct intent *n = &r->log.items[i];
        struct store_entry e = {.id = n->id, .shard = n->shard, .layout = n->layout};
        status = n->is_overwrite ? 0 : visit_file(r, &e);
    }
    MAP_EACH(item, &r->recorded) {
        const struct intent *n = item->value;
        struct store_entry e = {.id = n->id, .shard = n->shard, .layout = n->layout};
        if (status == 0)
            status = visit_file(r, &e);
    }
    return status == 0 && store_syncfs(r->store) != 0 ? -ERR_IO : status;
}

static int scan_file(void *context, const struct store_entry *found)
{
    struct recovery *r = context;
    int status = visit_file(r, found);
    bool is_due = status == 0 && changes_count(r->store) >= SCAN_COMMIT_COUNT;
    return is_due ? index_commit(r->store) : status;
}

static int scan_dir(void *context, const struct store_entry *place)
{
    struct recovery *r = context;
    if (r->dirs_scanned < r->dir_count)
        atomic_store(&r->store->progress->scan_percent, 100 * r->dirs_scanned++ / r->dir_count);
    return store_walk_shard(r->store, place, scan_file, r, r->why);
}

static int count_dir(void *context, const struct store_entry *place)
{
    struct recovery *r = context;
    (void)place;
    r->dir_count++;
    return 0;
}

static int scan(struct recovery *r)
{
    struct store *s = r->store;
    index_close(s);
    s->label.index_good = false;
    int error = label_write_both(s->label_fd, &s->label);
    int status = error == 0 ? index_drop(s) : err_from_errno(error);
    if (status == 0)
        status = index_open(s);
    if (status != 0)
        return status;
    index_defer_flushes(s);
    atomic_store(&s->progress->is_scanning, true);
    status = store_walk_dirs(s, count_dir, r, r->why);
    if (status == 0)
        status = store_walk_dirs(s, scan_dir, r, r->why);
    if (status == 0)
        status = index_commit(s);
    /* For the suspects' marks, and for the name of the new index. */
    return status == 0 && store_syncfs(s) != 0 ? -ERR_IO : status;
}

static int recover_index(struct recovery *r, enum store_start *ret_start)
{
    if (open_old_index(r)) {
        *ret_start = r->unclean ? STORE_START_REPAIRED : STORE_START_CLEAN;
        int status = r->unclean ? visit_named_chunks(r) : 0;
        /* An index that takes no changes would fail each start. */
        if (status != 0 || index_commit(r->store) == 0)
            return status;
    }
    *ret_start = STORE_START_SCANNED;
    return store_is_cancelled(r->store) ? -ERR_CANCELLED : scan(r); /* the index may be good */
}

/* ---- the whole ---- */

/* Drops the suspects' pages from the page cache, so that their check reads the disk. After a failed
 * flush the kernel marks the pages clean and still serves them, while the disk has old bytes. Only
 * the last process got the error. */
static int drop_cached_suspects(struct recovery *r)
{
    struct store_cursor cursor = {.started = false};
    struct store_entry entries[BATCH];
    uint32_t count = 0;
    int status = 0;
    do {
        char name[FILE_NAME_SIZE];
        status = store_suspects(r->store, &cursor, entries, BATCH, &count);
        for (uint32_t i = 0; status == 0 && i < count; i++) {
            store_file_name(&entries[i], name);
            int fd, error = names_open(r->store, name, O_RDONLY, &fd);
            if (error != 0 && error != ENOENT && !names_is_bad_file(r->store, error))
                status = err_from_errno(error);
            if (error != 0)
                continue;
            (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
            (void)close(fd);
        }
    } while (status == 0 && count > 0);
    return status;
}

/* Replaces a missing or damaged log. This must come last: with an empty log, a repeated start would
 * take all chunks for untouched. */
static int replace_log(struct store *s)
{
    intent_release(&s->intents);
    int error = intent_create(s->root);
    return error == 0 ? intent_open(s->root, &s->intents) : err_from_errno(error);
}

/* Declares all generations so far clean, and begins the next. The caller writes the label. */
static void retire_log(struct recovery *r)
{
    struct label *l = &r->store->label;
    CHECK(changes_count(r->store) == 0); /* the index has all that the log has led to (D62) */
    CHECK(r->generation_max >= l->generation_clean);
    if (!r->kept_all) {
        l->cut_generation = l->generation_clean + 1;
        /* Orphans may have either generation, also if the log has no entry of it. */
        if (r->generation_max < l->cut_generation + 1)
            r->generation_max = l->cut_generation + 1;
    }
    l->generation_clean = r->generation_max;
    intent_next_generation(&r->store->intents, r->generation_max + 1);
}

int store_recover(struct store *s, bool *kept_all, struct store_info *info, struct err_text *why)
{
    struct recovery *r = xcalloc(1, sizeof *r);
    r->store = s;
    r->why = why;
    r->unclean = !s->label.clean;
    r->kept_all = s->label.clean;
    r->generation_max = s->label.generation_clean;
    map_init(&r->named, random_u64());
    map_init(&r->overwritten, random_u64());
    map_init(&r->recorded, random_u64());
    int status = read_log(r);
    if (status == 0 && r->unclean)
        status = judge_stop(r, *kept_all);
    if (status == 0 && !r->kept_all)
        status = replay_journal(r, info);
    if (status == 0)
        status = recover_index(r, &info->start);
    if (status == 0 && r->unclean)
        status = drop_cached_suspects(r);
    if (status == 0 && index_flush(s, &s->label.index_commit) != 0)
        status = -ERR_IO;
    if (status == 0 && (r->lacks_log || r->log.has_damage))
        status = replace_log(s);
    if (status == 0)
        retire_log(r);
    *kept_all = r->kept_all;
    map_release(&r->named);
    map_release(&r->overwritten);
    map_release(&r->recorded);
    free(r->recorded_list.items);
    free(r->log.items);
    free(r);
    return status;
}
