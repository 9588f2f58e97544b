/* cairn file locate: shows the disk and the state of each copy of a file's chunks. It collects the
 * rows as JSON, and prints the table from those. A file may have millions of rows, so they take no
 * scratch memory. */
#include <stdio.h>
#include <sys/stat.h>

#include "admin/check/examine.h"
#include "admin/text/json.h"
#include "tools/cli/ask.h"
#include "tools/cmd/commands.h"

#include "common/base/banned.h"

struct listing {
    const struct disks *disks;
    json_t *rows; /* one for each member of each chunk's shard */
};

static void add_row(struct listing *l, const struct chunk_report *c, uint32_t target,
                    const struct copy_report *copy, const char *state)
{
    char chunk[CHUNK_ID_TEXT_SIZE], shard[TEXT_SIZE], version[2 * TEXT_SIZE];
    bool is_present = copy && copy->presence == COPY_PRESENT;
    bool is_packed = c->packed.bundle != 0 && !packed_is_single(&c->packed);
    json_t *length = json_null();
    chunk_id_format(&c->id, chunk);
    (void)snprintf(shard, sizeof shard, "%u-%04x", c->layout, c->shard);
    if (is_present) {
        (void)snprintf(version, sizeof version, "%llu.%llu",
                       (unsigned long long)copy->version.epoch,
                       (unsigned long long)copy->version.seq);
        length = json_integer(copy->length);
    }
    json_array_append_new(
        l->rows,
        json_pack(
            "{s:o s:s s:s s:o s:s? s:o s:s s:o}", "offset", json_of_number(c->offset), "chunk",
            chunk, "shard", shard, "disk", json_of_text(disks_name(l->disks, target)), "version",
            is_present ? version : NULL, "length", length, "state", state, "bundle_offset",
            is_packed ? json_integer((json_int_t)c->packed.block * BLOCK_SIZE) : json_null()));
}

static void add_parts(struct listing *l, const struct chunk_report *c)
{
    const struct shard *s = shard_table_shard(&l->disks->table, c->layout, c->shard);
    for (unsigned i = 0; s && i < layout_copies(c->layout); i++) {
        char state[64];
        unsigned part = stripe_part_at(&c->id, c->layout, i), k = layout_needed(c->layout);
        (void)snprintf(state, sizeof state, "%s %u of %u+%u: %s", part < k ? "data" : "parity",
                       part < k ? part + 1 : part - k + 1, k, layout_parity(c->layout),
                       c->parts[i] ? c->parts[i] : "not checked");
        add_row(l, c, s->slot[i].target, NULL, state);
    }
}

/* The state of a member of the shard that has reported no copy. */
static const char *unreported_state(enum slot_state slot_state)
{
    if (slot_state == SLOT_SYNCING)
        return "being filled";
    return slot_state == SLOT_LEAVING ? "leaving" : "not checked";
}

/* `c` is NULL if the examination starts again. */
static void add_chunk(void *arg, const struct chunk_report *c)
{
    struct listing *l = arg;
    if (!c) {
        (void)json_array_clear(l->rows);
        return;
    }
    if (c->cold.layout != 0) {
        add_parts(l, c);
        return;
    }
    for (unsigned i = 0; i < c->copy_count; i++)
        add_row(l, c, c->copy[i].target, &c->copy[i], copy_condition(c, &c->copy[i]));
    const struct shard *s = shard_table_shard(&l->disks->table, c->layout, c->shard);
    for (unsigned k = 0; s && k < layout_copies(c->layout); k++) {
        bool is_shown = false;
        for (unsigned i = 0; i < c->copy_count; i++)
            is_shown = is_shown || c->copy[i].target == s->slot[k].target;
        if (!is_shown)
            add_row(l, c, s->slot[k].target, NULL, unreported_state(s->slot[k].state));
    }
}

static const char *cell(const json_t *row, const char *key)
{
    const char *text = json_string_value(json_object_get(row, key));
    return text ? text : "-";
}

static void print_rows(const json_t *rows)
{
    struct text_table t;
    text_table_init(&t, 7);
    text_table_row(&t, (const char *const[]){"OFFSET", "CHUNK", "SHARD", "DISK", "VERSION",
                                             "LENGTH", "STATE"});
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i), *bytes = json_object_get(row, "length");
        char offset[TEXT_SIZE], length[TEXT_SIZE] = "-";
        (void)text_bytes((uint64_t)json_integer_value(json_object_get(row, "offset")), offset);
        if (json_is_integer(bytes))
            (void)text_count((uint64_t)json_integer_value(bytes), length);
        text_table_row(&t, (const char *const[]){offset, cell(row, "chunk"), cell(row, "shard"),
                                                 cell(row, "disk"), cell(row, "version"), length,
                                                 cell(row, "state")});
    }
    text_table_print(&t);
    text_table_release(&t);
    const json_t *at = json_object_get(json_array_get(rows, 0), "bundle_offset");
    if (json_is_integer(at))
        (void)printf(
            "the first chunk is packed: it begins at byte %lld of a bundle of small files\n",
            (long long)json_integer_value(at));
}

static int run_file_locate(const struct arguments *a)
{
    const char *cluster;
    const struct place *place = command_places(a, &cluster);
    const char *path = place->path;
    if (!place->is_remote)
        die(EXIT_USAGE, "%s is not in a cluster\n  write cairn:/PATH or a path inside a mount",
            a->words[0]);
    struct disks *d = open_disks(cluster);
    struct wire_attr attr;
    int status = disks_files(d);
    if (status == 0)
        status = blocking_resolve(d->files, caller_self(), path, &attr);
    if (status != 0)
        die_of(status, "%s", path);
    if (!S_ISREG(attr.mode))
        die(EXIT_USAGE, "%s is not a regular file, so it has no chunks", path);

    struct listing l = {.disks = d, .rows = json_array()};
    struct file_report f;
    status =
        examine_file(d, attr.inode, &(struct examine_options){.each = add_chunk, .arg = &l}, &f);
    if (status != 0)
        die_saying(status, "%s: %s", path, d->why.text);
    if (a->is_json)
        json_print(json_pack("{s:i s:o s:o s:O}", "version", 1, "size", json_of_number(f.size),
                             "lost_bytes", json_of_number(f.lost_bytes), "copies", l.rows));
    else
        print_rows(l.rows);
    json_decref(l.rows);
    (void)fflush(stdout);
    if (f.lost_bytes > 0)
        die(EXIT_ERROR, "%s has lost %llu bytes, the first at offset %llu", path,
            (unsigned long long)f.lost_bytes, (unsigned long long)f.first_lost);
    return f.is_unchecked ? EXIT_PARTIAL : EXIT_GOOD;
}

const struct command command_file_locate = {
    .name = "locate",
    .run = run_file_locate,
    .usage = "PATH [-o json]",
    .summary = "show each replica of each chunk of a file: disk, version, length and state",
    .examples = "cairn file locate /mnt/cairn/proj/a.iso\n",
    .words_min = 1,
    .words_max = 1,
    .options = {OPTION_CLUSTER, OPTION_OUTPUT},
};
