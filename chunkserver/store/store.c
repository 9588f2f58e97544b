/* A target's directory as a whole: opening and closing, failure, the names of files, free space,
 * and small queries.
 *
 * The directory has a *label* with its identity and the state of its last stop, an *intent log*
 * that names the chunks that are being changed, a *journal* of small synced writes, an *index* of
 * all chunks, trash/, and one directory of chunk files for each shard. store_open takes these
 * steps:
 *   1. open_label locks and checks the label, or creates a new target.
 *   2. start recovers from the last stop (store_recover.c), and counts the chunks.
 *   3. start then writes the label with a new incarnation, and as not clean. Only store_close marks
 *      it clean again.
 *
 * After a mere kill, the kernel still has all unflushed writes. A start believes that only if the
 * machine's boot and the mount are the same (`instance`), and the last process has left its *note*
 * in /dev/shm (store_kill.c). Each failure removes that note.
 *
 * The first failed write or flush fails the target for the rest of the process. A full disk is no
 * failure. A part of the disk is a *reserve*, which ordinary writes leave free. To save a statvfs
 * for each write, one measurement grants a *credit* of bytes, which later writes use up. */
#define _GNU_SOURCE
#include "chunkserver/store/store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/bundle.h"
#include "common/base/level.h"
#include "common/base/banned.h"

enum { RESERVE_PER_MILLE_DEFAULT = 50 };

/* However small the disk: space for the index, the journal and one round of headers. */
#define RESERVE_BYTES_MIN ((uint64_t)4 << 20)
/* Likewise inodes: for a new index, and for chunks that were accepted as the inodes ran out. */
enum { RESERVE_INODES_MIN = 64 };
/* Space is asked for once per this much at most, not once per write. */
#define SPACE_CREDIT_BYTES_MAX ((int64_t)64 << 20)

int store_fail(struct store *s, const char *what, int errno_value)
{
    lock_mutex(&s->told_lock);
    /* The kernel reports an error only once, so only the missing note tells the next process. */
    kill_note_remove(&s->note);
    if (!atomic_load(&s->failed)) {
        (void)err_set(ERR_TARGET_FAILED, &s->failure, "%s: %s", what, strerror(errno_value));
        s->has_lacked_memory = errno_value == ENOMEM;
        atomic_store(&s->failed, true);
    }
    unlock_mutex(&s->told_lock);
    return -ERR_TARGET_FAILED;
}

bool store_lacks_descriptor(int errno_value)
{
    return errno_value == EMFILE || errno_value == ENFILE;
}

/* The status for a failed write: -ERR_NO_SPACE on a full disk. Any other error fails the target. */
int store_write_error(struct store *s, const char *what, int errno_value)
{
    if (errno_value == ENOSPC || errno_value == EDQUOT) {
        COUNT(s, no_space);
        atomic_store(&s->space_credit_bytes, 0);
        return -ERR_NO_SPACE;
    }
    return store_fail(s, what, errno_value);
}

int store_failed(struct store *s, struct err_text *why)
{
    if (!atomic_load(&s->failed))
        return 0;
    if (why)
        *why = s->failure;
    return -ERR_TARGET_FAILED;
}

bool store_has_lacked_memory(struct store *s)
{
    return atomic_load(&s->failed) && s->has_lacked_memory;
}

/* "LAYOUT-SHARD/ID", relative to the target's directory. */
void store_file_name(const struct store_entry *e, char ret_name[FILE_NAME_SIZE])
{
    char id[CHUNK_ID_TEXT_SIZE];
    chunk_id_format(&e->id, id);
    (void)snprintf(ret_name, FILE_NAME_SIZE, "%u-%04x/%s", e->layout, e->shard & 0xffffu, id);
}

/* Copies the directory of such a name, and returns the rest. A '~' also ends the directory: it
 * marks one that is being moved (store_names.c). */
const char *store_split_name(const char *name, char ret_dir[DIR_NAME_SIZE])
{
    size_t size = strcspn(name, "/~");
    (void)snprintf(ret_dir, DIR_NAME_SIZE, "%.*s", (int)size, name);
    return name + size + (name[size] != '\0');
}

/* True for the name of a shard's directory, such as "2-03ff", followed by `suffix`. */
bool store_parse_dir(const char *name, const char *suffix, struct store_entry *ret_place)
{
    size_t digits = strspn(name, "0123456789");
    const char *shard = name + digits + 1;
    if (digits == 0 || digits > 3 || name[0] == '0' || name[digits] != '-' ||
        strspn(shard, "0123456789abcdef") != 4 || strcmp(shard + 4, suffix) != 0)
        return false;
    unsigned long layout = strtoul(name, NULL, 10);
    ret_place->layout = (uint8_t)layout;
    ret_place->shard = (uint32_t)strtoul(shard, NULL, 16);
    return layout < LAYOUT_END;
}

/* ---- space ---- */

static int measure(struct store *s, struct store_space *ret_space)
{
    struct statvfs f;
    if (fstatvfs(s->root, &f) != 0)
        return err_from_errno(errno);
    uint64_t total = (uint64_t)f.f_blocks * f.f_frsize, avail = (uint64_t)f.f_bavail * f.f_frsize;
    /* Chunks that share blocks count with their full sizes, because a repair, a drain or a client
     * may write each of them whole (F31). */
    uint64_t unused = avail, chunks = s->shares_blocks ? atomic_load(&s->sizes.bytes) : 0;
    if (chunks > total - avail)
        avail = chunks < total ? total - chunks : 0;
    uint64_t reserve = total / 1000 * s->reserve_per_mille;
    if (reserve < RESERVE_BYTES_MIN)
        reserve = RESERVE_BYTES_MIN;
    uint64_t spare_inodes = (uint64_t)f.f_files / 1000 * s->reserve_per_mille;
    if (spare_inodes < RESERVE_INODES_MIN)
        spare_inodes = RESERVE_INODES_MIN;
    uint64_t inodes_free = f.f_favail > spare_inodes ? f.f_favail - spare_inodes : 0;
    *ret_space = (struct store_space){.bytes_total = total,
                                      .bytes_free = avail > reserve ? avail - reserve : 0,
                                      .bytes_used = total - avail,
                                      .bytes_unused = unused,
                                      .shares_blocks = s->shares_blocks,
                                      .bytes_reserve = reserve,
                                      .inodes_total = f.f_files,
                                      .inodes_free = inodes_free};
    return 0;
}

/* As store_take_space, but two kinds of write may use a part of the reserve. A new bundle of a
 * compaction may use 15/16, so that a full cluster can still free space (E37). A write with
 * STORE_WRITE_USES_RESERVE may use 10/16, so that a packed file can still be overwritten (E45), and
 * a lost block repaired. The head of the chain refuses such writes earlier, so that its members
 * stay in sync. */
int store_take_space_for(struct store *s, const struct store_write *w, uint64_t bytes)
{
    struct store_space space = {0};
    bool is_new_bundle = chunk_id_compacts(&w->id) && chunk_seq_is_draft(w->version.seq);
    /* The sixteenths of the reserve that must stay free. */
    unsigned kept = is_new_bundle ? 1 : 6;
    if ((is_new_bundle || (w->flags & STORE_WRITE_USES_RESERVE)) && measure(s, &space) == 0 &&
        space.bytes_used + bytes + space.bytes_reserve / 16 * kept <= space.bytes_total) {
        atomic_store(&s->space_credit_bytes, 0);
        return 0;
    }
    return store_take_space(s, bytes);
}

/* Accounts for `bytes` of new data. -ERR_NO_SPACE if they would use the reserve. */
int store_take_space(struct store *s, uint64_t bytes)
{
    struct store_space space = {0};
    int64_t wanted = (int64_t)bytes;
    if (atomic_fetch_sub(&s->space_credit_bytes, wanted) >= wanted)
        return 0;
    int status = measure(s, &space);
    if (status != 0)
        return status;
    if (space.bytes_free < bytes) {
        atomic_store(&s->space_credit_bytes, 0);
        COUNT(s, no_space);
        return -ERR_NO_SPACE;
    }
    /* The credit is only an eighth of what is left, because others may write to the same disk. */
    int64_t credit = (int64_t)((space.bytes_free - bytes) / 8);
    atomic_store(&s->space_credit_bytes,
                 credit < SPACE_CREDIT_BYTES_MAX ? credit : SPACE_CREDIT_BYTES_MAX);
    return 0;
}

int store_space(struct store *s, struct store_space *ret_space)
{
    struct store_space space;
    CHECK_OBJ(s, STORE_MAGIC);
    int status = measure(s, &space);
    space.index_unlocked_bytes = atomic_load(&s->index.unlocked_bytes);
    space.chunk_count = atomic_load(&s->sizes.chunks);
    if (status == 0)
        *ret_space = space;
    return status;
}

bool store_has_inode(struct store *s, const struct chunk_id *id)
{
    struct store_space space = {0};
    struct store_entry entry;
    if (measure(s, &space) != 0)
        return true; /* the write will tell what is wrong */
    return space.inodes_total == 0 || space.inodes_free > 0 || store_stat(s, id, &entry) == 0;
}

/* ---- open ---- */

static bool is_allowed_before_init(const char *name)
{
    static const char *const names[] = {".",       "..",    "lost+found", "label.new",
                                        "intents", "index", "trash"};
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

/* What an earlier init that was cut short has left does not count. */
static int check_empty(int root, const char *path, struct err_text *why)
{
    int fd = openat(root, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (!dir)
        return err_set(ERR_CONFIG, why, "%s: %s", path, strerror(errno));
    struct dirent *d;
    int status = 0;
    while (status == 0 && (errno = 0, d = readdir(dir)) != NULL)
        if (!is_allowed_before_init(d->d_name))
            status = err_set(ERR_CONFIG, why,
                             "cannot initialize %s: the directory is not empty (it contains %s)",
                             path, d->d_name);
    if (status == 0 && errno != 0)
        status = err_set(ERR_IO, why, "cannot read %s: %s", path, strerror(errno));
    (void)closedir(dir);
    return status;
}

static int make_target(struct store *s, const char *path, const struct store_options *o,
                       struct err_text *why)
{
    int status = check_empty(s->root, path, why);
    if (status != 0)
        return status;
    s->label = (struct label){.cluster = o->cluster,
                              .target = o->target ? *o->target : uuid_make(),
                              .disk_class = o->disk_class,
                              .clean = true,
                              .index_good = false};
    int error = intent_create(s->root);
    if (error == 0 && index_drop(s) != 0)
        error = EIO;
    if (error == 0)
        error = label_create(s->root, &s->label, &s->label_fd);
    return error == 0 ? 0
                      : err_set((enum err)(-err_from_errno(error)), why, "cannot create %s: %s",
                                path, strerror(error));
}

static int check_label(const struct label *l, const struct store_options *o, const char *path,
                       struct err_text *why)
{
    char text[UUID_TEXT_SIZE];
    if (memcmp(&l->cluster, &o->cluster, sizeof l->cluster) != 0) {
        uuid_format(&l->cluster, text);
        return err_set(ERR_WRONG_CLUSTER, why, "%s belongs to cluster %s", path, text);
    }
    if (o->target && memcmp(&l->target, o->target, sizeof l->target) != 0) {
        uuid_format(&l->target, text);
        return err_set(ERR_WRONG_CLUSTER, why, "%s contains the data of another disk, %s", path,
                       text);
    }
    return 0;
}

static int open_label(struct store *s, const char *path, const struct store_options *o,
                      bool *ret_new, struct err_text *why)
{
    int status = label_open(s->root, &s->label_fd, why);
    (void)snprintf(s->label_path, sizeof s->label_path, "%s/label", path);
    *ret_new = false;
    if (status == -ERR_NO_ENTRY && !o->init)
        return err_set(ERR_CONFIG, why,
                       "%s has no label: is the disk mounted? (use --init for a new disk)", path);
    if (status == -ERR_NO_ENTRY) {
        *ret_new = true;
        return make_target(s, path, o, why);
    }
    if (status == 0 && o->init)
        return err_set(ERR_NOT_EMPTY_STATE, why, "%s is already initialized", path);
    if (status == 0)
        status = label_read(s->label_fd, &s->label, why);
    if (status == 0 && s->label.level > this_program.level_max) /* all older files are read */
        status = program_runs_at(&this_program, s->label.level, why);
    return status == 0 ? check_label(&s->label, o, path, why) : status;
}

/* Publishes the position. It must be durable, or after a power cut an older leader would be
 * obeyed. */
static void publish_position(struct store *s)
{
    lock_mutex(&s->told_lock);
    s->position = s->label.position;
    unlock_mutex(&s->told_lock);
}

/* After this the target is ours, recovered, and durably noted as in use. */
static int start(struct store *s, const struct store_options *o, bool is_new,
                 struct store_info *info, struct err_text *why)
{
    uint8_t instance[INSTANCE_SIZE];
    struct err_text reason = {""};
    s->progress->target = s->label.target;
    label_instance(s->root, o->boot_id, s->label.incarnation, instance);
    int status = intent_open(s->root, &s->intents);
    if (status != 0 && status != -ERR_CORRUPT) /* the recovery replaces a damaged one */
        return err_set((enum err)(-status), why, "cannot open the intent log");
    if (mkdirat(s->root, "trash", 0700) != 0 && errno != EEXIST)
        return err_set((enum err)(-err_from_errno(errno)), why, "trash: %s", strerror(errno));
    s->trash = openat(s->root, "trash", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (s->trash < 0)
        return err_set((enum err)(-err_from_errno(errno)), why, "trash: %s", strerror(errno));
    int error = names_resume(s);
    if (error != 0)
        return err_set((enum err)(-err_from_errno(error)), why,
                       "cannot read or move the chunk directories: %s", strerror(error));
    bool has_note = kill_note_find(&s->note, &s->label);
    bool kept_all =
        s->label.clean || (has_note && memcmp(s->label.instance, instance, INSTANCE_SIZE) == 0);
    status = store_recover(s, &kept_all, info, &reason);
    if (status == 0)
        status = index_each(s, sizes_add);
    if (status != 0)
        return err_set((enum err)(-status), why, "recovery failed: %.200s",
                       reason.text[0] ? reason.text : err_text(status));
    if (is_new)
        info->start = STORE_START_NEW;
    journal_open(s);
    memcpy(s->label.instance, instance, INSTANCE_SIZE);
    /* If the cluster knows a later process than the label does, the disk may lack its writes. */
    bool is_behind = o->incarnation_above > s->label.incarnation;
    s->label.incarnation =
        label_next_incarnation(is_behind ? o->incarnation_above : s->label.incarnation);
    if (is_new || !kept_all || is_behind)
        s->label.memory_since = s->label.incarnation;
    atomic_store(&s->is_label_stale, !is_new);
    s->label.clean = s->label.has_lost_journal = false;
    s->label.index_good = s->label.index_is_durable = true;
    s->label.logs_overwrites = true;
    /* Each incarnation has its own note. Both exist while the label changes, so that after a kill
     * the next start finds the note of whichever label it reads. */
    struct kill_note last = s->note;
    kill_note_create(&s->note, &s->label);
    mark_file(s->intents.file.fd);
    error = intent_reset_inflight(&s->intents, s->label.incarnation);
    if (error == 0)
        error = label_write_both(s->label_fd, &s->label); /* no slot may still say "clean" */
    if (error == 0 && fsync(s->root) != 0)
        error = errno;
    kill_note_remove(error == 0 ? &last : &s->note);
    kill_note_close(&last);
    publish_position(s);
    atomic_store(&s->flushed_index, s->label.flushed_index);
    return error == 0
               ? 0
               : err_set((enum err)(-err_from_errno(error)), why, "label: %s", strerror(error));
}

static void store_free(struct store *s)
{
    index_close(s);
    kill_note_close(&s->note);
    cache_release(&s->cache);
    sizes_release(s);
    store_recover_release(s);
    intent_release(&s->intents);
    group_file_close(&s->journal.file);
    if (s->label_fd >= 0)
        (void)close(s->label_fd);
    if (s->trash >= 0)
        (void)close(s->trash);
    if (s->root >= 0)
        (void)close(s->root);
    s->magic = 0;
    free(s);
}

int store_open(const char *path, const struct store_options *options, struct store **ret_store,
               struct store_info *ret_info, struct err_text *why)
{
    struct store *s = calloc(1, sizeof *s);
    bool is_new;
    struct store_info found = {.start = STORE_START_NEW};
    struct store_progress unwatched = {0};
    CHECK(s != NULL);
    s->magic = STORE_MAGIC;
    s->progress = options->progress ? options->progress : &unwatched;
    s->label_fd = s->trash = s->note.fd = -1;
    s->reserve_per_mille =
        options->reserve_per_mille ? options->reserve_per_mille : RESERVE_PER_MILLE_DEFAULT;
    CHECK(pthread_mutex_init(&s->label_lock, NULL) == 0);
    /* Prefer writers: by default a stream of readers would starve them. */
    s->names = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
    CHECK(pthread_mutex_init(&s->told_lock, NULL) == 0);
    group_file_init(&s->intents.file, "flush of the intent log", &s->counters.intent_syncs);
    journal_init(s);
    CHECK(pthread_mutex_init(&s->index.lock, NULL) == 0);
    CHECK(pthread_mutex_init(&s->chores, NULL) == 0);
    CHECK(pthread_mutex_init(&s->root_lock, NULL) == 0);
    CHECK(pthread_mutex_init(&s->flushing, NULL) == 0);
    s->index.locked.size_max = (size_t)options->index_memory_max;
    cache_init(&s->cache, options->open_chunks_max);
    map_init(&s->suspicions, random_u64());
    s->root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int status = s->root < 0 ? err_set(ERR_CONFIG, why, "%s: %s", path, strerror(errno)) : 0;
    s->shares_blocks = status == 0 && disk_may_share(s->root);
    if (status == 0)
        status = open_label(s, path, options, &is_new, why);
    if (status == 0)
        status = start(s, options, is_new, &found, why);
    s->progress = NULL;
    if (status != 0) {
        store_free(s);
        return status;
    }
    journal_begin(s);
    if (ret_info)
        *ret_info = (struct store_info){.cluster = s->label.cluster,
                                        .target = s->label.target,
                                        .incarnation = s->label.incarnation,
                                        .memory_since = s->label.memory_since,
                                        .number = s->label.number,
                                        .disk_class = s->label.disk_class,
                                        .scrub = s->label.scrub,
                                        .start = found.start,
                                        .had_torn_journal = found.had_torn_journal,
                                        .has_lost_journal = found.has_lost_journal,
                                        .replayed_count = found.replayed_count,
                                        .may_have_orphans = s->label.cut_generation != 0,
                                        .can_prove_kill = s->note.fd >= 0};
    if (ret_info)
        memcpy(ret_info->instance, s->label.instance, INSTANCE_SIZE);
    *ret_store = s;
    return 0;
}

int store_close(struct store *s)
{
    if (!s)
        return 0;
    CHECK_OBJ(s, STORE_MAGIC);
    lock_mutex(&s->chores);
    int status = store_checkpoint(s);
    unlock_mutex(&s->chores);
    if (status == 0)
        status = store_syncfs(s);
    if (status == 0) {
        CHECK(changes_count(s) == 0 || !s->label.index_good); /* a clean start repairs nothing */
        s->label.clean = true;
        if (label_write(s->label_fd, &s->label) != 0)
            status = -ERR_IO;
        kill_note_remove(&s->note);
    }
    store_free(s);
    return status;
}

void store_abandon(struct store *s)
{
    CHECK_OBJ(s, STORE_MAGIC);
    store_free(s);
}

/* ---- small answers ---- */

int store_see_position(struct store *s, struct store_position position)
{
    lock_mutex(&s->label_lock);
    struct store_position *seen = &s->label.position;
    bool is_higher =
        position.term > seen->term || (position.term == seen->term && position.index > seen->index);
    int status = store_failed(s, NULL); /* also covers a failed earlier write of the label */
    if (status == 0 && is_higher) {
        seen->term = position.term;
        if (position.index > seen->index)
            seen->index = position.index;
        int error = label_write(s->label_fd, &s->label);
        if (error == 0)
            publish_position(s);
        else
            status = store_fail(s, "write of the label", error);
    }
    unlock_mutex(&s->label_lock);
    return status;
}

struct store_position store_position(struct store *s)
{
    lock_mutex(&s->told_lock);
    struct store_position position = s->position;
    unlock_mutex(&s->told_lock);
    return position;
}

int store_set_number(struct store *s, uint32_t number)
{
    lock_mutex(&s->label_lock);
    s->label.number = number;
    int status = store_failed(s, NULL),
        error = status == 0 ? label_write(s->label_fd, &s->label) : 0;
    unlock_mutex(&s->label_lock);
    return error == 0 ? status : store_fail(s, "write of the label", error);
}

int store_raise_level(struct store *s, uint16_t level)
{
    lock_mutex(&s->label_lock);
    int status = store_failed(s, NULL), error = 0;
    if (status == 0 && level > s->label.level) {
        s->label.level = level;
        error = label_write(s->label_fd, &s->label);
    }
    unlock_mutex(&s->label_lock);
    return error == 0 ? status : store_fail(s, "write of the label", error);
}

uint16_t store_level(struct store *s)
{
    lock_mutex(&s->label_lock);
    uint16_t level = s->label.level;
    unlock_mutex(&s->label_lock);
    return level;
}

void store_hear_index(struct store *s, uint64_t index)
{
    atomic_store(&s->heard_index, index);
}

uint64_t store_flushed_index(struct store *s)
{
    return atomic_load(&s->flushed_index);
}

struct store_counters store_counters(struct store *s)
{
    struct store_counters counters;
#define C(name, help) counters.name = atomic_load(&s->counters.name);
    STORE_COUNTERS(C)
#undef C
    return counters;
}

int store_list(struct store *s, uint8_t layout, uint32_t shard, struct store_cursor *cursor,
               struct store_entry *ret_entries, uint32_t capacity, uint32_t *ret_count)
{
    if (shard > STORE_SHARD_MAX || layout == 0 || capacity == 0)
        return -ERR_INVALID;
    return changes_list(s, cursor, layout, shard, ret_entries, capacity, ret_count);
}

/* Reads only the index. A commit takes two flushes, so only the first page commits the changes. */
static int list_everywhere(struct store *s, bool suspects, struct store_cursor *cursor,
                           struct store_entry *ret_entries, uint32_t capacity, uint32_t *ret_count)
{
    int status = cursor->started ? 0 : index_commit(s);
    return status == 0 ? index_list(s, suspects, cursor, -1, 0, ret_entries, capacity, ret_count)
                       : status;
}

int store_list_all(struct store *s, struct store_cursor *cursor, struct store_entry *ret_entries,
                   uint32_t capacity, uint32_t *ret_count)
{
    return list_everywhere(s, false, cursor, ret_entries, capacity, ret_count);
}

int store_suspects(struct store *s, struct store_cursor *cursor, struct store_entry *ret_entries,
                   uint32_t capacity, uint32_t *ret_count)
{
    return list_everywhere(s, true, cursor, ret_entries, capacity, ret_count);
}
