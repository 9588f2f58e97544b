/* Packs at the start: finds them, and puts their records into an index that may lack some. No other
 * thread runs yet. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_pack.h"
#include "common/base/banned.h"

static bool has_all_blocks(int fd, const struct head *h)
{
    uint8_t data[BLOCK_SIZE];
    size_t size;
    for (uint32_t block = 0; block < h->entry.blocks; block++)
        if (io_read(fd, data, sizeof data, block_at(h->entry.place, block), &size) != 0 ||
            size != sizeof data || chunk_block_crc(&h->entry.id, block, data) != h->crcs[block])
            return false;
    return true;
}

static bool beats(const struct store_entry *record, const struct store_entry *other)
{
    int order = chunk_version_compare(&record->version, &other->version);
    if (order == 0 && other->place != 0 && record->flags != other->flags)
        return record->flags == 0;
    return order != 0 ? order > 0 : record->place > other->place;
}

static int drop_loser(struct store *s, const struct store_entry *e)
{
    char name[FILE_NAME_SIZE];
    store_file_name(e, name);
    int status = e->place != 0 ? record_erase(s, e->place, true) : store_quarantine(s, name);
    if (status == -ERR_NO_SPACE && e->place == 0)
        (void)names_remove(s, name);
    return status == -ERR_NO_SPACE ? 0 : status; /* it is nothing that the index knows */
}

static int enter(struct store *s, const struct store_entry *e)
{
    struct store_entry other;
    int status = index_get(s, &e->id, &other);
    if (status == 0 && other.place == e->place && other.flags == e->flags)
        return 0;
    if (status == 0 && other.place != e->place) {
        if (!beats(e, &other)) /* beside a loss it may be all that is left */
            return other.flags & (STORE_ENTRY_LOST | STORE_ENTRY_DAMAGED) ? 0 : drop_loser(s, e);
        status = drop_loser(s, &other);
    }
    if (status != 0 && status != -ERR_LOST_CHUNK)
        return status;
    store_changes_note(&s->cache.changes, e, true);
    return 0;
}

static int scan_record(struct store *s, int fd, struct head *h, bool heads_agree)
{
    bool is_torn =
        !s->label.clean && h->generation > s->label.generation_clean && !has_all_blocks(fd, h);
    if (is_torn) {
        h->entry.flags = STORE_ENTRY_SUSPECT;
        suspicion_note_new(s, &h->entry);
    }
    if (!heads_agree && s->label.clean) /* no stop explains it */
        COUNT(s, bad_heads);
    int status = is_torn || !heads_agree ? heads_mend(s, fd, h) : 0;
    return status == 0 ? enter(s, &h->entry) : status;
}

static int scan(struct store *s, uint32_t pack, uint64_t *generation_max)
{
    struct pair pair;
    struct head h;
    int fd, status = pack_open(s, pack, &fd);
    if (status != 0)
        return status;
    /* After a failed flush the kernel serves pages that the disk lacks. */
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    (void)posix_fadvise(fd, 0, (off_t)TABLE_BLOCKS * BLOCK_SIZE, POSIX_FADV_WILLNEED);
    for (uint32_t row = 0; status == 0 && row < PACK_RECORDS; row++) {
        if (row % PAIR_RECORDS == 0)
            status = pair_read(s, fd, pack, row, &pair);
        if (status != 0)
            break;
        if (!pair_head(&pair, row, &h)) {
            if (!pair_is_erased(&pair, row))
                COUNT(s, bad_heads);
            continue;
        }
        if (h.generation > *generation_max)
            *generation_max = h.generation;
        status = scan_record(s, fd, &h, pair_agrees(&pair, row));
    }
    (void)close(fd);
    return status == 0 && changes_count(s) >= INTENT_CAPACITY ? index_commit(s) : status;
}

/* 0: it is no pack. */
static uint32_t parse_name(const char *name)
{
    bool is_pack = strlen(name) == 8 && strspn(name, "0123456789abcdef") == 8;
    return is_pack ? (uint32_t)strtoul(name, NULL, 16) : 0;
}

static bool is_dead(const struct store *s, uint32_t pack)
{
    char name[FILE_NAME_SIZE];
    (void)snprintf(name, sizeof name, PACK_DIR "/%08x" PACK_DEAD, pack);
    return faccessat(s->root, name, F_OK, 0) == 0;
}

int packs_recover(struct store *s, bool was_kept, uint64_t *generation_max, struct err_text *why)
{
    const struct dirent *d;
    int status = 0;
    s->packs.number = s->label.pack;
    DIR *dir = store_open_dir(s, PACK_DIR);
    if (!dir && errno == ENOENT)
        return 0;
    while (dir && status == 0 && (errno = 0, d = readdir(dir)) != NULL) {
        uint32_t pack = parse_name(d->d_name);
        if (pack == 0)
            continue;
        if (pack > s->packs.number)
            s->packs.number = pack;
        bool has_changed = pack >= s->label.pack || map_get(&s->packs.uses, pack);
        bool scans = !was_kept || (!s->label.clean && has_changed);
        packs_want_cleaning(&s->packs, pack);
        status = scans ? scan(s, pack, generation_max) : 0;
        if (status == -ERR_CORRUPT && is_dead(s, pack))
            status = 0;
        if (status == -ERR_CORRUPT)
            status = err_set(
                ERR_IO, why,
                PACK_DIR "/%08x cannot be read: check the file system, or replace the disk", pack);
    }
    if (status == 0 && errno != 0)
        status = err_set(ERR_IO, why, "directory " PACK_DIR " cannot be read: %s", strerror(errno));
    if (dir)
        (void)closedir(dir);
    return status == 0 ? index_commit(s) : status;
}
