/* Recovery in store_open. After a proven kill it repairs the index for the chunks that the intent
 * log names. Otherwise it rebuilds the whole index from the headers of all files. Either way
 * the chunks that may hold a torn write are marked suspect in their headers before the log is
 * reused. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { BATCH = 256 };

struct recovery {
    struct store *store;
    struct map named;       /* ids in the intent log */
    struct map overwritten; /* id -> one of its overwrites, widened to cover them all */
    bool unclean, all_suspect;
    bool kept_all;       /* the kernel has lost no write of the last process */
    bool knows_inflight; /* `under_way` has all that its end can have torn */
    struct intent under_way[INFLIGHT_COUNT];
    uint32_t under_way_count;
    uint64_t generation_max;
    struct index_change changes[BATCH];
    uint32_t count;
};

static int unreadable(const char *name, int errno_value, struct err_text *why)
{
    return err_set((enum err)(-err_from_errno(errno_value)), why, "directory %s cannot be read: %s",
                   name, strerror(errno_value));
}

/* NULL with errno. */
static DIR *open_dir(const struct store *s, const char *name)
{
    int fd = openat(s->root, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    int error = errno;
    if (!dir && fd >= 0)
        (void)close(fd);
    errno = error;
    return dir;
}

/* A readdir error fails the walk. Otherwise the remaining chunks would be forgotten (D8). */
static int walk_dir(struct store *s, const char *name, struct store_entry *e, store_visit *visit,
                    void *context, struct err_text *why)
{
    struct dirent *d;
    int status = 0;
    DIR *dir = open_dir(s, name);
    if (!dir)
        return unreadable(name, errno, why);
    while (status == 0 && (errno = 0, d = readdir(dir)) != NULL)
        if (chunk_id_parse(d->d_name, &e->id) == 0)
            status = visit(context, e);
    if (status == 0 && errno != 0)
        status = unreadable(name, errno, why);
    (void)closedir(dir);
    return status;
}

int store_walk_shard(struct store *s, uint8_t layout, uint32_t shard, store_visit *visit,
                     void *context)
{
    struct store_entry e = {.layout = layout, .shard = shard};
    char name[FILE_NAME_SIZE], dir[DIR_NAME_SIZE];
    store_file_name(&e, name);
    (void)store_split_name(name, dir);
    return walk_dir(s, dir, &e, visit, context, NULL);
}

int store_walk(struct store *s, store_visit *visit, void *context, struct err_text *why)
{
    struct dirent *d;
    int status = 0;
    DIR *root = open_dir(s, ".");
    if (!root)
        return unreadable(".", errno, why);
    while (status == 0 && (errno = 0, d = readdir(root)) != NULL) {
        struct store_entry e = {.length = 0};
        if (store_parse_dir(d->d_name, "", &e))
            status = walk_dir(s, d->d_name, &e, visit, context, why);
    }
    if (status == 0 && errno != 0)
        status = unreadable(".", errno, why);
    (void)closedir(root);
    return status;
}

static int write_batch(struct recovery *r)
{
    int status = r->count == 0 ? 0 : index_put_batch(r->store, r->changes, r->count);
    r->count = 0;
    return status;
}

static int add(struct recovery *r, const struct store_entry *e, bool present)
{
    r->changes[r->count++] = (struct index_change){*e, present, 0};
    return r->count == BATCH ? write_batch(r) : 0;
}

static bool is_named(const struct recovery *r, const struct chunk_id *id)
{
    return map_get_bytes(&r->named, slice_of(id, sizeof *id)) != NULL;
}

/* Seals the unwritten sectors of new CRC pages, while the label still says which generations are
 * unclean. Always writes: a page that looks sealed may be so only in the page cache. */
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
    const struct intent *e =
        by_kill ? NULL : map_get_bytes(&r->overwritten, slice_of(id, sizeof *id));
    for (uint32_t i = 0; by_kill && i < r->under_way_count; i++)
        if (chunk_id_equal(&r->under_way[i].id, id))
            e = &r->under_way[i];
    if (r->all_suspect || !r->store->label.logs_overwrites)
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

/* A suspect was written again, or the start that marked it did not end. The record of a power cut
 * stays one, so a kill then counts as a power cut. */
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

/* A write into a hole that the disk has missed leaves the hole, since a file system maps a new
 * block only once it is written. */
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

bool chunk_may_be_torn(const struct store *s, const struct chunk *c, uint32_t block,
                       const uint8_t data[BLOCK_SIZE])
{
    return !header_is_lost(&c->header, block) && may_lack_a_write(s, c, block, data);
}

/* After a mere kill, the kernel has kept all writes. Only the first start after it knows that. */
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

/* Fills in a file's index entry from its header, and marks the header if the chunk is suspect. */
static int judge(struct recovery *r, int fd, struct store_entry *e)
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
    bool was_written = r->unclean && (r->all_suspect || is_named(r, &e->id) ||
                                      h.generation > r->store->label.generation_clean);
    bool suspect = was_written || (h.flags & HEADER_SUSPECT);
    if (h.generation > r->generation_max)
        r->generation_max = h.generation;
    e->version = h.version;
    e->length = h.length;
    e->flags = suspect ? STORE_ENTRY_SUSPECT : 0;
    if (header_has_losses(&h))
        e->flags |= STORE_ENTRY_LOST;
    int status = r->unclean ? settle_tail(r, fd, &h) : 0;
    if (status != 0)
        return status;
    if (!suspect || !r->unclean)
        return 0;
    if (!(h.flags & HEADER_SUSPECT))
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
static bool is_unborn(const struct recovery *r, int fd, const struct chunk_id *id)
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
    store_file_name(&e, name);
    int fd, error = names_open(r->store, name, O_RDWR, &fd);
    if (error != 0 && names_is_bad_file(r->store, error)) {
        e.flags = STORE_ENTRY_DAMAGED | (r->unclean ? STORE_ENTRY_SUSPECT : 0);
        return add(r, &e, true);
    }
    if (error != 0)
        return error == ENOENT ? add(r, &e, false) : err_from_errno(error);
    if (is_misplaced(fd, &e)) {
        /* It must not pass for the one in the right directory; where trash/ does not take it, it is
         * nothing that the index knows. */
        (void)close(fd);
        int status = store_quarantine(r->store, name);
        return status == -ERR_NO_SPACE ? 0 : status;
    }
    bool unborn = is_unborn(r, fd, &e.id);
    int status = unborn ? (unlinkat(r->store->root, name, 0) == 0 ? 0 : err_from_errno(errno))
                        : judge(r, fd, &e);
    (void)close(fd);
    return status == 0 ? add(r, &e, !unborn) : status;
}

static int read_log(struct recovery *r, struct intent **ret_intents, uint32_t *ret_count)
{
    static uint8_t yes;
    int status =
        intent_read(&r->store->intents, r->store->label.generation_clean, ret_intents, ret_count);
    for (uint32_t i = 0; status == 0 && i < *ret_count; i++) {
        struct intent *n = &(*ret_intents)[i];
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
    return status;
}

static int repair_index(struct recovery *r, const struct intent *intents, uint32_t count)
{
    int status = 0;
    for (uint32_t i = 0; i < count && status == 0; i++) {
        struct store_entry e = {
            .id = intents[i].id, .shard = intents[i].shard, .layout = intents[i].layout};
        status = intents[i].is_overwrite ? 0 : visit_file(r, &e);
    }
    return status;
}

static int distrust_index(struct store *s)
{
    s->label.index_good = false;
    int error = label_write(s->label_fd, &s->label);
    return error == 0 ? 0 : err_from_errno(error);
}

static int rebuild_index(struct recovery *r, struct err_text *why)
{
    struct store *s = r->store;
    index_close(s, false);
    int status = index_drop(s);
    if (status == 0)
        status = index_open(s);
    return status == 0 ? store_walk(s, visit_file, r, why) : status;
}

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

/* Only the intent log names the chunks to ask. A bad verdict must outlast this start, which takes
 * the kernel's records, and may fail or be killed. */
static enum kill_verdict judge_stop(struct recovery *r, bool was_killed,
                                    const struct intent *intents, uint32_t count)
{
    if (!r->unclean)
        return KILL_KEPT_ALL;
    enum kill_verdict verdict =
        was_killed && !r->all_suspect ? kill_judge(r->store, intents, count) : KILL_LOST_WRITES;
    if (verdict != KILL_KEPT_ALL) {
        kill_note_remove(&r->store->note);
        memset(r->store->label.instance, 0, INSTANCE_SIZE); /* for a note that it cannot open */
    }
    return verdict;
}

int store_recover(struct store *s, bool *kept_all, bool log_whole, enum store_start *ret_start,
                  struct err_text *why)
{
    struct recovery *r = calloc(1, sizeof *r);
    struct intent *intents = NULL;
    uint32_t count = 0;
    CHECK(r != NULL);
    r->store = s;
    r->unclean = !s->label.clean;
    r->generation_max = s->label.generation_clean;
    map_init(&r->named, random_u64());
    map_init(&r->overwritten, random_u64());
    int status = log_whole ? read_log(r, &intents, &count) : 0;
    if (status == -ERR_IO && store_disk_answers(s)) { /* a bad sector: make a new intent log */
        log_whole = false;
        status = intent_create(s->root) == 0 ? 0 : -ERR_IO;
    }
    r->all_suspect = !log_whole;
    enum kill_verdict verdict =
        status == 0 ? judge_stop(r, *kept_all, intents, count) : KILL_MAY_HAVE_LOST;
    *kept_all = verdict == KILL_KEPT_ALL;
    bool index_trusted = s->label.index_good && *kept_all;
    r->kept_all = index_trusted;
    /* A loss that is only possible excuses no rot (D35). */
    r->knows_inflight =
        s->label.index_good && verdict != KILL_LOST_WRITES && log_whole &&
        intent_read_inflight(&s->intents, s->label.incarnation, r->under_way, &r->under_way_count);
    /* A missing index would open as an empty one, and all chunks would be forgotten. So would those
     * that an untrusted index lacks (D8). */
    bool usable = index_trusted && log_whole && index_exists(s);
    /* Distrust the index until this start ends. Otherwise a damaged page that crashes LMDB would do
     * so at every start. */
    if (status == 0)
        status = distrust_index(s);
    usable = status == 0 && usable && index_open(s) == 0 && index_is_whole(s);
    if (status == 0 && usable && r->unclean)
        status = repair_index(r, intents, count);
    else if (status == 0 && !usable)
        status = rebuild_index(r, why);
    if (status == 0)
        status = write_batch(r);
    /* The label is about to call these generations clean. */
    if (status == 0 && r->unclean && store_syncfs(s) != 0)
        status = -ERR_IO;
    if (status == 0 && r->unclean)
        status = drop_cached_suspects(r);
    if (status == 0) {
        *ret_start = !usable      ? STORE_START_SCANNED
                     : r->unclean ? STORE_START_KILLED
                                  : STORE_START_CLEAN;
        s->label.generation_clean = r->generation_max;
        intent_next_generation(&s->intents, r->generation_max + 1);
    }
    map_release(&r->named);
    map_release(&r->overwritten);
    free(intents);
    free(r);
    return status;
}
