/* The journal at a start: checks its file, and after a power cut writes its live records back into
 * the chunks' files. store_journal.c has the terms. The steps of a replay:
 *   1. read_descriptors looks at every page, and keeps the last process's unretired entries.
 *   2. find_prefix finds those that count: from the oldest live record to the first gap.
 *   3. check_end looks for a damaged descriptor where the next entry belongs.
 *   4. check_live_records reads all images before anything is changed.
 *   5. write_live_records writes them, in order.
 *
 * Each descriptor says how far the journal was durable before it. A gap beyond all such claims is a
 * *torn end*: the normal result of a power cut, and nothing behind it was acknowledged. A gap or a
 * bad live image within a claim is *damage*. It may hide a commit or a void, so the start is
 * refused (D81). A fault below the oldest live record is harmless.
 *
 * No claim covers the last entries. But the trailers of their sectors tell a torn entry from a
 * damaged one (store_journal_format.h), so damage there refuses the start, too.
 *
 * The operator can accept the loss by moving the file away. The journal is then *lost*, and the
 * recovery lowers the versions of all recent chunks (store_recover.c).
 *
 * After a kill, steps 1 to 3 find the live records for a comparison, which changes nothing.
 *
 * A replay may be interrupted and repeated: it writes the same bytes each time, and only the
 * start's last write of the label ends the entries. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/kernel.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

enum { READ_PAGES = 64 };
static_assert((int)READ_PAGES > (int)RECORD_IMAGES_MAX, "the buffer also holds a record");

struct replay {
    struct store *store;
    struct err_text *why;
    struct journal_descriptor *entries; /* by number, once they are all read */
    uint32_t count;
    uint64_t durable;    /* the highest claim */
    uint32_t first, end; /* of the prefix, in `entries` */
    struct map voids;    /* id -> its last void in the prefix */
    struct map met;      /* id -> a live record, once one was written, skipped or compared */
    struct map skipped;  /* the same, if it was skipped */
    struct map compared; /* after a kill: the pages whose newest image was compared */
    uint8_t pages[READ_PAGES * JOURNAL_PAGE];
};

static struct slice key_of(const struct journal_descriptor *d)
{
    return slice_of(&d->id, sizeof d->id);
}

static void name_file(const struct journal_descriptor *d, char ret_name[FILE_NAME_SIZE])
{
    store_file_name(&(struct store_entry){.id = d->id, .shard = d->shard, .layout = d->layout},
                    ret_name);
}

static struct replay *replay_create(struct store *s, struct err_text *why)
{
    struct replay *r = xcalloc(1, sizeof *r);
    r->store = s;
    r->why = why;
    map_init(&r->voids, random_u64());
    map_init(&r->met, random_u64());
    map_init(&r->skipped, random_u64());
    map_init(&r->compared, random_u64());
    return r;
}

static void replay_destroy(struct replay *r)
{
    map_release(&r->voids);
    map_release(&r->met);
    map_release(&r->skipped);
    map_release(&r->compared);
    free(r->entries);
    free(r);
}

static int refuse_damage(struct err_text *why)
{
    return err_set(ERR_REFUSED, why, "the journal is damaged, and may hold the last synced writes");
}

/* ---- reading ---- */

/* A page that has a bad sector, or lies behind the end, reads as zeros, which count as damage.
 * -ERR_IO: the disk is away. */
static int read_pages(struct store *s, uint32_t first, uint32_t count, uint8_t *into)
{
    size_t size = 0, wanted = (size_t)count * JOURNAL_PAGE;
    int status = store_read_place(s, s->journal.file.fd, into, wanted,
                                  (uint64_t)first * JOURNAL_PAGE, &size);
    if (status == -ERR_IO)
        return status;
    memset(into + size, 0, wanted - size);
    if (status == 0 || count == 1)
        return 0;
    status = 0;
    for (uint32_t i = 0; i < count && status == 0; i++)
        status = read_pages(s, first + i, 1, into + (size_t)i * JOURNAL_PAGE);
    return status;
}

static int by_number(const void *a, const void *b)
{
    const struct journal_descriptor *x = a, *y = b;
    return (x->number > y->number) - (x->number < y->number);
}

/* Only two generations can be unretired. If the label's newer slot is damaged, it seems to be
 * three, and the oldest may be half overwritten. */
static void drop_overwritten_generation(struct replay *r)
{
    uint32_t old = 0;
    while (old < r->count && r->entries[old].generation + 1 < r->entries[r->count - 1].generation)
        old++;
    r->count -= old;
    memmove(r->entries, r->entries + old, r->count * sizeof *r->entries);
}

static int read_descriptors(struct replay *r)
{
    const struct label *l = &r->store->label;
    uint32_t page_count = journal_file_pages(&l->journal);
    r->entries = xcalloc(page_count, sizeof *r->entries);
    for (uint32_t first = 1; first < page_count; first += READ_PAGES) {
        uint32_t count = page_count - first < READ_PAGES ? page_count - first : READ_PAGES;
        int status = read_pages(r->store, first, count, r->pages);
        if (status != 0)
            return status;
        for (uint32_t i = 0; i < count; i++) {
            struct journal_descriptor *d = &r->entries[r->count];
            if (!journal_unpack(&l->journal, r->pages + (size_t)i * JOURNAL_PAGE, first + i, d))
                continue;
            r->count += d->incarnation == l->incarnation && d->generation > l->generation_clean;
        }
    }
    qsort(r->entries, r->count, sizeof *r->entries, by_number);
    drop_overwritten_generation(r);
    return 0;
}

/* Reads a record into r->pages. Its images are at image_at, unless it is torn or damaged. */
static int read_record(struct replay *r, const struct journal_descriptor *d,
                       enum journal_images *ret_state)
{
    if (store_is_cancelled(r->store))
        return -ERR_CANCELLED;
    (void)atomic_fetch_add(&r->store->progress->steps, 1);
    int status = read_pages(r->store, d->page, 1 + d->image_count, r->pages);
    if (status == 0)
        *ret_state = journal_unpack_images(&r->store->label.journal, d, r->pages);
    return status;
}

static uint8_t *image_at(struct replay *r, uint32_t index)
{
    return r->pages + (1 + (size_t)index) * JOURNAL_PAGE;
}

/* Reads a record that must be whole. -ERR_CORRUPT: it is not. */
static int read_images(struct replay *r, const struct journal_descriptor *d)
{
    enum journal_images state = IMAGES_WHOLE;
    int status = read_record(r, d, &state);
    return state == IMAGES_WHOLE ? status : -ERR_CORRUPT;
}

/* ---- which entries count ---- */

/* The number below which no record is live. */
static uint64_t find_oldest_live(const struct replay *r)
{
    const struct label *l = &r->store->label;
    uint64_t oldest = 0;
    for (const struct journal_descriptor *d = r->entries; d < r->entries + r->count; d++) {
        bool follows_retired = d->generation == l->generation_clean + 1 &&
                               d->page == journal_area_at(&l->journal, d->generation);
        if (d->oldest_live > oldest)
            oldest = d->oldest_live;
        if (follows_retired && d->number > oldest)
            oldest = d->number;
    }
    return oldest;
}

/* -ERR_CORRUPT: a durable entry is missing, or a record that may be durable is damaged. */
static int find_prefix(struct replay *r)
{
    uint64_t next = find_oldest_live(r);
    for (uint32_t i = 0; i < r->count; i++) {
        r->first += r->entries[i].number < next;
        if (r->entries[i].durable > r->durable)
            r->durable = r->entries[i].durable;
    }
    for (r->end = r->first; r->end < r->count && r->entries[r->end].number == next; r->end++) {
        struct journal_descriptor *d = &r->entries[r->end];
        bool may_be_torn = d->kind != JOURNAL_VOID && d->number > r->durable;
        enum journal_images state = IMAGES_WHOLE;
        int status = may_be_torn ? read_record(r, d, &state) : 0;
        if (status != 0)
            return status;
        if (state == IMAGES_DAMAGED)
            return -ERR_CORRUPT;
        if (state == IMAGES_TORN)
            break;
        if (d->kind == JOURNAL_VOID)
            (void)map_put_bytes(&r->voids, key_of(d), d);
        next++;
    }
    return r->count > 0 && next <= r->durable ? -ERR_CORRUPT : 0;
}

/* -ERR_CORRUPT: the descriptor that may lie at this page is damaged. */
static int check_place(struct replay *r, uint32_t page)
{
    int status = read_pages(r->store, page, 1, r->pages);
    if (status != 0)
        return status;
    return journal_is_page_damaged(&r->store->label.journal, r->pages, page) ? -ERR_CORRUPT : 0;
}

/* The entry after the prefix follows the last one, or is the first of a generation. */
static int check_end(struct replay *r)
{
    const struct label *l = &r->store->label;
    const struct journal_descriptor *last = r->end > 0 ? &r->entries[r->end - 1] : NULL;
    uint64_t generation = last ? last->generation : l->generation_clean;
    int status = 0;
    if (last) {
        uint32_t page = last->page + 1 + last->image_count;
        if (page < journal_area_at(&l->journal, generation) + l->journal.area_pages)
            status = check_place(r, page);
    }
    while (status == 0 && ++generation <= l->generation_clean + 2)
        status = check_place(r, journal_area_at(&l->journal, generation));
    return status;
}

/* For an entry from the start of the prefix on. */
static bool is_live(const struct replay *r, const struct journal_descriptor *d)
{
    const struct journal_descriptor *last_void = map_get_bytes(&r->voids, key_of(d));
    return d->kind != JOURNAL_VOID && (!last_void || last_void->number < d->number);
}

static int check_live_records(struct replay *r)
{
    int status = 0;
    for (uint32_t i = r->first; i < r->end && status == 0; i++)
        if (is_live(r, &r->entries[i]))
            status = read_images(r, &r->entries[i]);
    return status;
}

/* ---- writing; these return 0 or an errno ---- */

/* True if a copy in trash/ cannot take what the start needs: the journal's size for the records,
 * and as much again for directories and the index. */
static bool has_space_for_copy(struct store *s)
{
    struct store_space space;
    uint64_t journal_bytes = (uint64_t)journal_file_pages(&s->label.journal) * JOURNAL_PAGE;
    if (store_space(s, &space) != 0)
        return true; /* the write will tell what is wrong */
    bool has_inodes = space.inodes_total == 0 || space.inodes_free > 0;
    return has_inodes && space.bytes_unused >= 2 * journal_bytes;
}

/* A file of that name is an older chunk whose removal was undone, or a part of this one. The
 * records hold all that was promised, so its copy in trash/ is only a precaution. */
static int create_anew(struct store *s, const char *name, int *ret_fd)
{
    int status = store_make_dir(s, name);
    if (status == 0)
        status = has_space_for_copy(s) ? store_move_to_trash(s, "", name) : -ERR_NO_SPACE;
    if (status != 0 && status != -ERR_NO_SPACE)
        return EIO;
    int error = status == 0 ? 0 : names_remove(s, name);
    if (error == 0)
        error = names_open(s, name, O_RDWR | O_CREAT | O_EXCL, ret_fd);
    return error == ENOENT ? ENOSPC : error; /* there was no space for the directory */
}

/* An earlier start may have marked the chunk, and then replaced a damaged intent log. The mark is
 * then all that says what may be torn. */
static void keep_suspicion(const struct chunk_header *found, uint8_t *header_image)
{
    struct chunk_header h;
    if (!(found->flags & HEADER_SUSPECT) || header_unpack(header_image, &h) != 0)
        return;
    h.flags |= HEADER_SUSPECT;
    h.torn = found->torn;
    header_pack(&h, header_image);
}

/* Opens the file that a record changes. ENOENT: it is missing, damaged, emptied, or older than the
 * one that was flushed. A current header would hide that, and old blocks would pass for current
 * ones (D82). So the recovery must find such a file as it is. */
static int open_flushed(struct replay *r, const struct journal_descriptor *d, const char *name,
                        int *ret_fd)
{
    uint8_t page[HEADER_SIZE];
    struct chunk_header h;
    size_t size = 0;
    int fd, error = names_open(r->store, name, O_RDWR, &fd);
    if (error != 0)
        return names_is_bad_file(r->store, error) ? ENOENT : error;
    int status = store_read_place(r->store, fd, page, sizeof page, 0, &size);
    bool has_header = status == 0 && size == sizeof page && header_unpack(page, &h) == 0 &&
                      chunk_id_equal(&h.id, &d->id);
    bool is_first = !map_get_bytes(&r->met, key_of(d));
    if (!has_header || (is_first && chunk_version_compare(&h.version, &d->base) < 0)) {
        (void)close(fd);
        return status == -ERR_IO ? EIO : ENOENT;
    }
    keep_suspicion(&h, image_at(r, 0));
    *ret_fd = fd;
    return 0;
}

/* Writes the images that were just read. It compares nothing first: after a failed write-out the
 * page cache shows bytes that the disk lacks. */
static int write_record(struct replay *r, struct journal_descriptor *d)
{
    char name[FILE_NAME_SIZE];
    int fd = -1;
    name_file(d, name);
    int error = d->kind == JOURNAL_CREATION ? create_anew(r->store, name, &fd)
                                            : open_flushed(r, d, name, &fd);
    (void)map_put_bytes(&r->met, key_of(d), d);
    if (error == ENOENT) {
        (void)map_put_bytes(&r->skipped, key_of(d), d);
        return 0;
    }
    for (uint32_t i = 0; i < d->image_count && error == 0; i++)
        error = io_write(fd, image_at(r, i), JOURNAL_PAGE, (uint64_t)d->places[i] * JOURNAL_PAGE);
    if (fd >= 0)
        (void)close(fd);
    return error;
}

/* ---- the whole replay ---- */

static int explain_failed_write(struct replay *r, int error)
{
    if (error == ENOSPC || error == EDQUOT)
        return err_set(ERR_NO_SPACE, r->why, "no space to replay the journal");
    bool is_bad_place = error == EIO && store_disk_answers(r->store);
    return err_set(is_bad_place ? ERR_REFUSED : ERR_IO, r->why, "cannot replay the journal: %s",
                   strerror(error));
}

static int write_live_records(struct replay *r, struct journal_report *report)
{
    for (struct journal_descriptor *d = r->entries + r->first; d < r->entries + r->end; d++) {
        if (!is_live(r, d) || map_get_bytes(&r->skipped, key_of(d)))
            continue;
        int status = read_images(r, d);
        if (status != 0)
            return status;
        int error = write_record(r, d);
        if (error != 0)
            return explain_failed_write(r, error);
        report->replayed_count++;
    }
    if (report->replayed_count > 0 && store_syncfs(r->store) != 0)
        return explain_failed_write(r, EIO);
    return 0;
}

/* Also a record behind the prefix names its chunk, whose file may have been changed already. */
static void name_chunks(const struct replay *r, struct intent_list *ret_named)
{
    struct intent_list named = {.items = xcalloc(r->count + 1, sizeof *named.items)};
    for (const struct journal_descriptor *d = r->entries + r->first; d < r->entries + r->count; d++)
        if (is_live(r, d))
            named.items[named.count++] = (struct intent){
                .id = d->id, .generation = d->generation, .shard = d->shard, .layout = d->layout};
    *ret_named = named;
}

static bool has_right_size(const struct store *s)
{
    off_t size = (off_t)journal_file_pages(&s->label.journal) * JOURNAL_PAGE;
    return lseek(s->journal.file.fd, 0, SEEK_END) == size;
}

static bool has_first_page(struct store *s)
{
    uint8_t page[JOURNAL_PAGE], wanted[JOURNAL_PAGE];
    journal_pack_first_page(&s->label.journal, wanted);
    return read_pages(s, 0, 1, page) == 0 && memcmp(page, wanted, sizeof page) == 0;
}

/* Steps 1 to 3. -ERR_CORRUPT: the journal is damaged. */
static int find_entries(struct replay *r)
{
    int status = has_right_size(r->store) ? read_descriptors(r) : -ERR_CORRUPT;
    if (status == 0)
        status = find_prefix(r);
    return status == 0 ? check_end(r) : status;
}

/* -ERR_CORRUPT: the journal is damaged. */
static int take_steps(struct replay *r, struct journal_report *report)
{
    struct store *s = r->store;
    /* What is replayed must stay for a repeated start, and must come from the disk. */
    if (kernel_fdatasync(s->journal.file.fd) != 0)
        return err_set(ERR_IO, r->why, "cannot flush the journal: %s", strerror(errno));
    (void)posix_fadvise(s->journal.file.fd, 0, 0, POSIX_FADV_DONTNEED);
    int status = find_entries(r);
    if (status == 0)
        status = check_live_records(r);
    if (status == 0)
        status = write_live_records(r, report);
    if (status == 0)
        name_chunks(r, &report->named);
    report->was_torn = r->end < r->count;
    return status;
}

/* The label must know before the first version is lowered. A later start could otherwise find the
 * file again, replay a part, and report nothing. */
static int note_loss(struct store *s)
{
    s->label.journal = (struct journal_shape){.area_pages = 0};
    s->label.has_lost_journal = true;
    int error = label_write_both(s->label_fd, &s->label);
    return error == 0 ? 0 : err_from_errno(error);
}

/* 0 or an errno. */
static int open_file(struct store *s)
{
    struct group_file *file = &s->journal.file;
    if (file->fd < 0)
        file->fd = openat(s->root, JOURNAL_FILE, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    return file->fd < 0 ? errno : 0;
}

int journal_replay(struct store *s, struct journal_report *report, struct err_text *why)
{
    if (s->label.journal.area_pages == 0)
        return 0;
    int error = open_file(s);
    if (error == ENOENT)
        return note_loss(s);
    if (error != 0)
        return names_is_bad_file(s, error) ? refuse_damage(why) : err_from_errno(error);
    struct replay *r = replay_create(s, why);
    int status = take_steps(r, report);
    replay_destroy(r);
    return status == -ERR_CORRUPT ? refuse_damage(why) : status;
}

/* ---- after a kill ---- */

/* Compares the record with the file on the disk, except in pages that a later record has. Later
 * unsynced writes make them differ, too: nothing tells those from bytes that are too old. */
static bool is_on_disk(struct replay *r, struct journal_descriptor *d, int fd)
{
    uint8_t page[JOURNAL_PAGE];
    if (!map_put_bytes(&r->met, key_of(d), d)) {
        if (kernel_fdatasync(fd) != 0)
            return false;
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    }
    if (read_images(r, d) != 0)
        return false;
    for (uint32_t i = 0; i < d->image_count; i++) {
        uint64_t at = (uint64_t)d->places[i] * JOURNAL_PAGE;
        uint64_t key[] = {d->id.inode, d->id.index, d->id.generation, at};
        size_t size;
        if (map_put_bytes(&r->compared, slice_of(key, sizeof key), d))
            continue;
        if (io_read(fd, page, sizeof page, at, &size) != 0 || size != sizeof page ||
            memcmp(page, image_at(r, i), sizeof page) != 0)
            return false;
    }
    return true;
}

static bool is_proven(struct replay *r, struct journal_descriptor *d)
{
    char name[FILE_NAME_SIZE];
    int fd;
    name_file(d, name);
    if (names_open(r->store, name, O_RDONLY, &fd) != 0)
        return false;
    bool has_proof = file_is_marked(fd) || is_on_disk(r, d, fd);
    (void)close(fd);
    return has_proof;
}

bool journal_proves_commits(struct store *s, const struct intent *intents, uint32_t count)
{
    struct map logged;
    if (s->label.journal.area_pages == 0)
        return true;
    map_init(&logged, random_u64());
    for (const struct intent *i = intents; i < intents + count; i++)
        if (!i->is_overwrite)
            (void)map_put_bytes(&logged, slice_of(&i->id, sizeof i->id), s);
    struct replay *r = replay_create(s, NULL);
    bool are_proven = open_file(s) == 0 && find_entries(r) == 0;
    for (uint32_t i = r->end; i > r->first && are_proven; i--) { /* the newest image counts */
        struct journal_descriptor *d = &r->entries[i - 1];
        /* Without a replay, only the intent log leads the index to the chunk. */
        are_proven = !is_live(r, d) || (map_get_bytes(&logged, key_of(d)) && is_proven(r, d));
    }
    replay_destroy(r);
    map_release(&logged);
    return are_proven;
}

/* ---- after the recovery ---- */

void journal_open(struct store *s)
{
    if (s->label.journal.area_pages == 0)
        return;
    if (open_file(s) == 0 && has_right_size(s) && has_first_page(s))
        return;
    group_file_close(&s->journal.file);
    s->label.journal = (struct journal_shape){.area_pages = 0};
}
