/* The check of all files (damage.h). It takes four steps:
 *
 * 1. spool_fetch gets a dump of the metadata, with the chunks of all files, sorted by shard and
 *    id.
 * 2. For each shard, these *named chunks* are compared with the index of each in-sync target. A
 *    file becomes *suspect* if a copy is missing, short, uncleanly written or of another
 *    version, or if the shard cannot be asked. A cold chunk is judged by its parts instead
 *    (cold.c).
 * 3. examine_file checks each suspect file. It has the last word, because files change during
 *    step 2, so that a suspect file may be healthy.
 * 4. The paths of the damaged files are found, and the suspect files are examined in each
 *    snapshot. */
#include "admin/check/damage.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "admin/check/cold.h"
#include "admin/check/snapped.h"
#include "admin/check/spool.h"
#include "admin/requests/admin.h"
#include "admin/report/health.h"

#include "common/base/banned.h"

/* The lists of so many shards are requested together, but of fewer if these have so many chunks.
 * That keeps the answers small, and a shard with more needs several requests anyway. */
enum { BATCH_SHARDS = 64, BATCH_CHUNKS = 4096 };

/* The chunks that the metadata names in one shard. */
struct shard_walk {
    const struct named_chunk *chunks;
    size_t count;
    struct chunk_version *versions; /* at the first copy */
    struct map *suspect_files;      /* inode -> anything but NULL */
    bool is_down;
    struct map cold; /* of cold_measure_shard. The replicas of these prove nothing */
};

/* Returns 0 if the chunk is warm. Otherwise returns 1 + the number of bytes that its parts
 * surely have. After a restore, that may be fewer than its chunk slot says. */
static uintptr_t cold_end_of(const struct shard_walk *w, size_t at)
{
    return (uintptr_t)map_get_bytes(&w->cold, slice_of(&w->chunks[at].id, sizeof w->chunks[at].id));
}

/* Makes the file of a chunk suspect, unless the chunk is cold and its parts have all its bytes. */
static void suspect_file(struct shard_walk *w, size_t at)
{
    if (cold_end_of(w, at) <= w->chunks[at].length)
        (void)map_put(w->suspect_files, w->chunks[at].file, w->suspect_files);
}

/* Compares one row of a target's index with the named chunks from `at` on, and returns the next
 * `at`. Both lists are sorted by id, so a named chunk before the row is missing on this target. */
static size_t compare_row(struct shard_walk *w, size_t at, const struct rec_chunk_inventory *row,
                          bool is_first)
{
    struct chunk_version version = {row->version_epoch, row->version_seq};
    for (; at < w->count && chunk_id_compare(&w->chunks[at].id, &row->id) < 0; at++)
        suspect_file(w, at);
    /* No named chunk matches if the row is dead, or newer than the dump. Several match if clones
     * or snapshots share the chunk (F17). */
    for (; at < w->count && chunk_id_equal(&w->chunks[at].id, &row->id); at++) {
        if (is_first)
            w->versions[at] = version;
        if (row->suspect || row->length < w->chunks[at].length ||
            chunk_version_compare(&version, &w->versions[at]) != 0)
            suspect_file(w, at);
    }
    return at;
}

static int compare_copy(struct disks *d, struct shard_walk *w, uint32_t target, bool is_first)
{
    struct msg_chunk_list m = {.layout = w->chunks->layout, .shard = w->chunks->shard};
    struct msg_resync_inventory_r r = {.end = 0};
    struct rec_chunk_inventory row;
    struct bytes answer = {0};
    size_t at = 0;
    int status = 0;
    while (status == 0 && at < w->count && !r.end) {
        status = disks_ask(d, target, MESSAGE_OF(chunk_list, &m), &answer);
        if (status == 0)
            status = decode_resync_inventory_r(bytes_slice(&answer), &r);
        while (status == 0 && rec_chunk_inventory_next(&r.chunks.raw, &row)) {
            at = compare_row(w, at, &row, is_first);
            m.after = row.id;
        }
    }
    for (; status == 0 && at < w->count; at++)
        suspect_file(w, at);
    bytes_release(&answer);
    return status;
}

static int compare_shard(struct disks *d, void *arg)
{
    struct shard_walk *w = arg;
    struct chain_view chain;
    int status = cold_measure_shard(d, w->chunks->shard, &w->cold);
    w->is_down = !disks_chain(d, w->chunks->layout, w->chunks->shard, &chain);
    for (unsigned i = 0; status == 0 && !w->is_down && i < chain.reader_count; i++)
        status = compare_copy(d, w, chain.reader[i], i == 0);
    return status;
}

/* Returns the position behind the last named chunk of the shard that begins at `first`. */
static size_t end_of_shard(const struct spool *s, size_t first)
{
    size_t end = first;
    while (end < s->chunk_count && s->chunks[end].layout == s->chunks[first].layout &&
           s->chunks[end].shard == s->chunks[first].shard)
        end++;
    return end;
}

/* Fetches the first page of each list that compare_shard needs for the next shards, from the chunk
 * `first` on. Returns the position behind them. */
static size_t fetch_batch(struct disks *d, const struct spool *s, size_t first)
{
    size_t end = first;
    disks_drop_planned(d);
    for (unsigned n = 0; n < BATCH_SHARDS && end < s->chunk_count && end - first < BATCH_CHUNKS;
         n++, end = end_of_shard(s, end)) {
        const struct named_chunk *c = &s->chunks[end];
        struct chain_view chain = shard_table_chain(&d->table, c->layout, c->shard);
        for (unsigned i = 0; i < chain.reader_count; i++)
            disks_plan(d, chain.reader[i],
                       MESSAGE(chunk_list, .layout = c->layout, .shard = c->shard));
        cold_plan_rows(d, c->shard);
    }
    disks_send_planned(d);
    for (size_t at = first; at < end; at = end_of_shard(s, at))
        cold_plan_parts(d, s->chunks[at].shard);
    disks_send_planned(d);
    return end;
}

static int compare_shards(struct disks *d, const struct spool *s, struct map *suspect_files)
{
    int status = disks_refresh(d);
    size_t fetched_end = 0;
    for (size_t first = 0, end; status == 0 && first < s->chunk_count; first = end) {
        if (first == fetched_end)
            fetched_end = fetch_batch(d, s, first);
        end = end_of_shard(s, first);
        struct shard_walk w = {.chunks = s->chunks + first,
                               .count = end - first,
                               .versions = xcalloc(end - first, sizeof *w.versions),
                               .suspect_files = suspect_files};
        status = disks_persist(d, compare_shard, &w);
        for (size_t at = 0; at < w.count; at++)
            if (status == -ERR_UNAVAILABLE || w.is_down || cold_end_of(&w, at) != 0)
                suspect_file(&w, at);
        status = status == -ERR_UNAVAILABLE ? 0 : status;
        free(w.versions);
        map_release(&w.cold);
    }
    disks_drop_planned(d);
    return status;
}

/* Counts the file, and keeps its report if it is to be listed. */
static void add_file(struct damage *found, const struct file_report *report)
{
    found->unchecked_count += report->is_unchecked;
    found->damaged_count += report->lost_bytes > 0;
    found->differing_count += report->lost_bytes == 0 && report->differs;
    if (report->lost_bytes == 0 && !report->differs)
        return;
    struct file_report *kept = xmalloc(sizeof *kept);
    *kept = *report;
    (void)map_put(&found->files, report->inode, kept);
}

/* Adds the intact files with a loss behind their end to `overlong`. */
static int examine_all(struct disks *d, const struct map *suspect_files, struct damage *found,
                       struct map *overlong)
{
    struct map bundles = {0};
    int status = 0;
    MAP_EACH(e, suspect_files) {
        struct file_report report;
        status = examine_file(d, e->key, &(struct examine_options){.bundles = &bundles}, &report);
        if (status == 0)
            add_file(found, &report);
        if (status == 0 && report.has_loss_behind && report.lost_bytes == 0)
            (void)map_put(overlong, report.inode, found);
        status = status == -ERR_NO_ENTRY ? 0 : status;
        if (status != 0)
            break;
    }
    map_release_and_free(&bundles);
    return status;
}

static void add_name(void *arg, void *file, const char *path, bool is_removed)
{
    struct damage *found = arg;
    if (found->name_count == found->name_capacity) {
        found->name_capacity = found->name_capacity * 2 + 16;
        found->names = xrealloc(found->names, found->name_capacity * sizeof *found->names);
    }
    found->names[found->name_count++] = (struct damaged_name){xstrdup(path), file, is_removed};
}

static void add_overlong(void *arg, void *value, const char *path, bool is_removed)
{
    (void)value;
    struct damage *found = arg;
    if (!is_removed)
        bytes_append(&found->overlong, path, strlen(path) + 1);
}

static void add_snapped(void *arg, const struct file_report *report, const char *path,
                        bool is_first)
{
    struct damage *found = arg;
    if (is_first)
        add_file(found, report);
    struct file_report *kept = map_get(&found->files, report->inode);
    if (kept)
        add_name(found, kept, path, false);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct damaged_name *)a)->path, ((const struct damaged_name *)b)->path);
}

int damage_find(struct disks *d, struct damage *found)
{
    struct spool spool;
    struct map suspect_files, overlong = {0};
    *found = (struct damage){.table_version = d->table.version};
    map_init(&found->files, random_u64());
    map_init(&suspect_files, random_u64());
    int status = spool_fetch(d, &spool);
    found->file_count = spool.file_count;
    if (status == 0)
        status = compare_shards(d, &spool, &suspect_files);
    if (status == 0)
        status = examine_all(d, &suspect_files, found, &overlong);
    if (status == 0 && overlong.count > 0)
        status = spool_paths(&spool, &overlong, add_overlong, found, &d->why);
    if (status == 0 && found->files.count > 0)
        status = spool_paths(&spool, &found->files, add_name, found, &d->why);
    /* A mirror's round skips the snapshots, because it cannot repair them. */
    if (status == 0 && suspect_files.count > 0 && !d->is_of_receiver)
        status = snapped_examine(d, &spool, &suspect_files, add_snapped, found);
    if (found->name_count > 0)
        qsort(found->names, found->name_count, sizeof *found->names, compare_names);
    map_release(&suspect_files);
    map_release(&overlong);
    spool_release(&spool);
    return status;
}

void damage_release(struct damage *found)
{
    map_release_and_free(&found->files);
    for (size_t i = 0; i < found->name_count; i++)
        free(found->names[i].path);
    free(found->names);
    bytes_release(&found->overlong);
}

int damage_tell(struct disks *d, const struct damage *found)
{
    struct bytes bytes = {0};
    struct msg_status_r s;
    uint64_t count = found->damaged_count + found->differing_count;
    if (found->unchecked_count == 0)
        return admin_note(d->admin, NOTE_FILES_CHECKED, count, found->table_version, &d->why);
    int status = status_fetch(d->admin, &bytes, &s, &d->why);
    if (status == 0 && count > health_note(&s, NOTE_FILES_CHECKED).count)
        status = admin_note(d->admin, NOTE_FILES_CHECKED, count, 0, &d->why); /* 0: incomplete */
    bytes_release(&bytes);
    return status;
}
