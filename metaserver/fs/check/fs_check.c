/* The frame of fsck, which checks all invariants of the state (fs_check.h). The other files in this
 * directory check one subject each.
 *
 * A *walk* is one run of the check. It reads the tables in several *passes*, and rows.tbl names the
 * pass and the function for each table. Those functions report each *finding* with WRONG, and
 * recount in struct walk what the rows should add up to. walk_all has the order of the passes. The
 * global counters come late, when all that they count has been seen. A finding prints such values
 * as stored/recounted.
 *
 * This file itself checks the audit log, the counters and the shard table. fs_check also compares
 * the caches in memory with their rows. */
#include "metaserver/fs/audit.h"
#include "metaserver/fs/check/fs_check_private.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

enum { ROWS_PER_QUESTION = 4096 };

/* Reports a finding. Returns 0 if the walk may continue, and -ERR_LIMIT after the last finding. */
int walk_wrong(struct walk *w, const char *format, ...)
{
    const struct fs_check_options *o = w->options;
    unsigned max = o->findings_max ? o->findings_max : FS_CHECK_FINDINGS_MAX;
    char text[240];
    va_list list;
    va_start(list, format);
    vsnprintf(text, sizeof text, format, list);
    va_end(list);
    w->counts->findings++;
    if (o->finding)
        o->finding(o->arg, text);
    w->counts->is_broken_off = w->counts->findings >= max;
    return w->counts->is_broken_off ? -ERR_LIMIT : 0;
}

static int each_row(struct walk *w, struct kv_cursor *c, struct row_key from, uint64_t last,
                    row_fn *fn)
{
    struct slice key, value;
    int status = c->ops->seek(c, slice_of(from.bytes, from.size), &key, &value);
    while (status == 0 && key.size > 0 && key.data[0] == from.bytes[0]) {
        if (key.size >= 9 && key_u64(key, 1) > last)
            return 0;
        status = fn(w, key, value);
        if (status)
            return status;
        const struct fs_check_options *o = w->options;
        if (++w->rows % ROWS_PER_QUESTION == 0 && o->go_on && !o->go_on(o->arg))
            return -ERR_CANCELLED;
        status = c->ops->next(c, &key, &value);
    }
    return status == -ERR_NO_ENTRY ? 0 : status;
}

/* Calls `fn` for the rows of the table from this key on, while the key's first number is at most
 * `last`. A result other than 0 ends the loop. */
int walk_rows(struct walk *w, struct row_key from, uint64_t last, row_fn *fn)
{
    struct kv_cursor *c; /* its own: fn may move the view's */
    int status = w->view->kv->ops->cursor_open(w->view->kv, &c);
    if (status)
        return status;
    status = each_row(w, c, from, last, fn);
    c->ops->cursor_close(c);
    return status;
}

/* Runs the checks of one pass. A table is checked row by row, or only for the *range* of inodes
 * that is in memory at present, or by one call for the whole. */
int walk_pass(struct walk *w, enum pass pass)
{
    static const struct table_check {
        enum table table;
        enum pass pass;
        row_fn *each_row, *each_in_range;
        int (*whole)(struct walk *w);
    } checks[] = {
#define CHECK_ROWS(p, fn)  .pass = PASS_##p, .each_row = fn
#define CHECK_RANGE(p, fn) .pass = PASS_##p, .each_in_range = fn
#define CHECK_WHOLE(p, fn) .pass = PASS_##p, .whole = fn
#define CHECK_WITH(other)
#define TABLE(byte, name, key, history, dump, check, restore) {.table = byte, CHECK_##check},
#include "metaserver/fs/rows.tbl"
#undef TABLE
    };
    int status = 0;
    for (size_t i = 0; status == 0 && i < sizeof checks / sizeof checks[0]; i++) {
        const struct table_check *c = &checks[i];
        if (c->pass != pass)
            continue;
        if (c->each_row)
            status = walk_rows(w, key_of_table(c->table), UINT64_MAX, c->each_row);
        else if (c->each_in_range)
            status = walk_rows(w, key_of_u64(c->table, w->first), w->last, c->each_in_range);
        else if (c->whole)
            status = c->whole(w);
    }
    return status;
}

/* Checks one event of the audit log. w->audit.next counts the events. */
int check_event(struct walk *w, struct slice key, struct slice value)
{
    struct rec_audit_event event;
    uint64_t number = key_u64(key, 1);
    w->audit.next++;
    w->audit.bytes += audit_weight(value.size);
    if (key.size != 9 || number < w->state.audit.first || number >= w->state.audit.next ||
        !rec_audit_event_next(&value, &event) || value.size != 0)
        return WRONG(w, "audit log: event %llu is unreadable, or not counted",
                     (unsigned long long)number);
    return 0;
}

int check_counters(struct walk *w)
{
    const struct fs_state *a = &w->state;
    const struct fs_check_counts *b = w->counts;
    uint64_t files = b->files + b->links + b->others;
    const struct trash_state *t = &w->trash;
    if (a->trash.names != b->trash_names || a->trash.files != t->files ||
        a->trash.directories != t->directories || a->trash.bytes != t->bytes ||
        a->trash.shared_bytes != t->shared_bytes ||
        memcmp(a->trash.class_bytes, t->class_bytes, sizeof t->class_bytes) != 0)
        return WRONG(w, "counters of the trash: names %llu/%llu files %llu/%llu bytes %llu/%llu",
                     (unsigned long long)a->trash.names, (unsigned long long)b->trash_names,
                     (unsigned long long)a->trash.files, (unsigned long long)t->files,
                     (unsigned long long)a->trash.bytes, (unsigned long long)t->bytes);
    if (a->file_count != files + t->files ||
        a->directory_count != b->directories + t->directories ||
        a->file_bytes != b->file_bytes + w->trash_file_bytes || a->garbage_count != b->garbage ||
        a->orphan_count != w->orphans || a->session_count != b->sessions)
        return WRONG(w,
                     "counters: files %llu/%llu bytes %llu/%llu garbage %llu/%llu orphans "
                     "%llu/%llu",
                     (unsigned long long)a->file_count, (unsigned long long)files,
                     (unsigned long long)a->file_bytes, (unsigned long long)b->file_bytes,
                     (unsigned long long)a->garbage_count, (unsigned long long)b->garbage,
                     (unsigned long long)a->orphan_count, (unsigned long long)w->orphans);
    if (a->audit.next - a->audit.first != w->audit.next || a->audit.bytes != w->audit.bytes)
        return WRONG(w, "counters of the audit log: events %llu/%llu",
                     (unsigned long long)(a->audit.next - a->audit.first),
                     (unsigned long long)w->audit.next);
    TABLE_EACH(layout)
        if (a->by_layout[table_index(layout)].count != w->by_layout[layout])
            return WRONG(w, "counters: %llu/%llu with %u replicas",
                         (unsigned long long)a->by_layout[table_index(layout)].count,
                         (unsigned long long)w->by_layout[layout], layout);
    if (memcmp(a->one_replica_dirs, w->one_replica_dirs, sizeof w->one_replica_dirs) != 0)
        return WRONG(w, "counters: directories with one replica");
    return 0;
}

int check_shard_table(struct walk *w)
{
    struct err_text why = {""};
    int status = table_load(&w->table, &w->state, w->view);
    if (status == -ERR_CORRUPT)
        return WRONG(w, "shard table: a row of a target or a shard is unreadable");
    if (status)
        return status;
    w->counts->targets = w->table.target_count;
    TABLE_EACH(layout)
        w->counts->shards += w->table.shards[layout] ? w->table.shard_count : 0;
    if (w->state.layout && shard_table_check(&w->table, &why) != 0)
        return WRONG(w, "shard table: %s", why.text);
    return 0;
}

static int walk_all(struct walk *w)
{
    struct slice key, value;
    int status = state_read(w->view, &w->state);
    if (status == -ERR_NO_ENTRY) { /* nothing was applied yet, or a load that did not finish */
        status = row_seek(w->view, key_of_table(0), 0, &key, &value);
        return status == 0 ? WRONG(w, "rows, but no state: it was not loaded to its end")
                           : w->view->failure;
    }
    if (status == -ERR_CORRUPT)
        return WRONG(w, "the row of the counters is unreadable");
    if (status)
        return status;
    w->counts->cluster = w->state.cluster;
    w->counts->index = w->state.applied_index;
    w->counts->term = w->state.applied_term;
    if (sums_state_get(w->view, &w->sums) != 0)
        return WRONG(w, "the state of the sums is unreadable");
    status = walk_pass(w, PASS_SHARED);
    if (status == 0)
        status = walk_tree(w);
    if (status == 0)
        status = walk_history(w);
    if (status == 0)
        status = walk_sessions(w);
    if (status == 0)
        status = walk_quotas(w);
    if (status == 0)
        status = walk_pass(w, PASS_CHUNKS);
    if (status == 0)
        status = walk_pass(w, PASS_COUNTERS);
    return status ? status : walk_pass(w, PASS_SERVERS);
}

uint64_t fs_check_inodes_for(uint64_t memory_bytes)
{
    uint64_t count = memory_bytes / 8 / sizeof(struct seen);
    return count > FS_CHECK_INODES_AT_ONCE ? count : FS_CHECK_INODES_AT_ONCE;
}

int fs_check_view(struct fs_view *view, const struct fs_check_options *options,
                  struct fs_check_counts *ret)
{
    struct fs_check_counts counts = {.findings = 0};
    struct walk w = {.options = options,
                     .counts = &counts,
                     .view = view,
                     .seen_max = options->inodes_at_once ? options->inodes_at_once
                                                         : FS_CHECK_INODES_AT_ONCE};
    int status = walk_all(&w);
    free(w.seen);
    free(w.rooted);
    shard_table_release(&w.table);
    counts.orphans = w.orphans;
    *ret = counts;
    if (status == -ERR_LIMIT && counts.is_broken_off)
        return 0;
    if (status == -ERR_CORRUPT && counts.findings > 0)
        return 0; /* the damage that stopped the walk is among the findings */
    return status;
}

/* ---- the whole of a state machine ---- */

static void keep_first(void *arg, const char *text)
{
    (void)err_set(ERR_CORRUPT, arg, "%s", text);
}

static bool equal_text(const char *a, const char *b)
{
    return slice_equal(slice_str(a), slice_str(b));
}

static bool equal_target(const struct target *a, const struct target *b)
{
    return b && memcmp(&a->uuid, &b->uuid, sizeof a->uuid) == 0 && a->state == b->state &&
           a->maintenance_ms == b->maintenance_ms &&
           a->maintenance_version == b->maintenance_version && a->incarnation == b->incarnation &&
           a->weight == b->weight && a->rebalance == b->rebalance && a->full == b->full &&
           a->admin == b->admin && equal_text(a->name, b->name) &&
           equal_text(a->address, b->address) && equal_text(a->host, b->host);
}

static bool equal_shard(const struct shard *a, const struct shard *b, unsigned layout)
{
    uint8_t left[SHARD_ROW_MAX], right[SHARD_ROW_MAX];
    if (!a || !b)
        return a == b;
    size_t size = shard_pack_row(a, layout, left);
    return a->epoch == b->epoch && a->changed_version == b->changed_version &&
           size == shard_pack_row(b, layout, right) && memcmp(left, right, size) == 0;
}

static int compare_cache(const struct shard_table *rows, const struct shard_table *cache,
                         struct err_text *why)
{
    if (rows->version != cache->version || rows->target_count != cache->target_count ||
        memcmp(rows->unformed, cache->unformed, sizeof rows->unformed) != 0)
        return err_set(ERR_CORRUPT, why, "shard table: rows and cache differ in version or size");
    for (unsigned i = 0; i < rows->target_count; i++)
        if (!equal_target(&rows->targets[i], shard_table_target(cache, rows->targets[i].id)))
            return err_set(ERR_CORRUPT, why, "target %u: row and cache differ",
                           rows->targets[i].id);
    TABLE_EACH(layout)
        for (uint32_t n = 0; n < rows->shard_count; n++)
            if (!equal_shard(shard_table_shard(rows, layout, n),
                             shard_table_shard(cache, layout, n), layout))
                return err_set(ERR_CORRUPT, why, "shard %u of %u replicas: row and cache differ", n,
                               layout);
    return 0;
}

static int compare_jobs(const struct fs *fs, struct fs_view *view, struct err_text *why)
{
    struct config_values config;
    struct job_list *jobs = xcalloc(1, sizeof *jobs);
    int status = jobs_load(jobs, view);
    if (status == 0)
        status = config_load(&config, view);
    if (status == 0 && memcmp(&config, &fs->config, sizeof config) != 0)
        status = err_set(ERR_CORRUPT, why, "policy: rows and cache differ");
    if (status == 0 && !jobs_are_equal(jobs, &fs->jobs))
        status = err_set(ERR_CORRUPT, why, "jobs: rows and cache differ");
    free(jobs);
    return status;
}

/* Checks the view up to its first finding, and then compares the cached shard table, jobs and
 * policy with the rows. */
int fs_check(struct fs *fs, struct fs_view *view, uint64_t memory_bytes, struct err_text *why)
{
    struct fs_check_options options = {.inodes_at_once = fs_check_inodes_for(memory_bytes),
                                       .findings_max = 1,
                                       .finding = keep_first,
                                       .arg = why};
    struct fs_check_counts counts;
    struct shard_table rows = {.version = 0};
    CHECK(!fs->in_batch);
    int status = fs_check_view(view, &options, &counts);
    if (status == 0 && counts.findings > 0)
        return -ERR_CORRUPT;
    if (status == 0)
        status = table_load(&rows, &fs->state, view);
    if (status == 0)
        status = compare_cache(&rows, &fs->table, why);
    if (status == 0)
        status = compare_jobs(fs, view, why);
    shard_table_release(&rows);
    return status;
}
