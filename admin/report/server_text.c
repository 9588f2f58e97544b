/* Chunkservers and their targets as tables and JSON. */
#include "admin/report/server_text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/text/json.h"
#include "admin/text/text.h"
#include "admin/report/clocks.h"
#include "admin/report/health.h"
#include "admin/report/sessions.h"

#include "common/base/banned.h"

enum { CELL_SIZE = 4 * TEXT_SIZE };

static void slice_text(struct slice s, char ret_text[CELL_SIZE])
{
    (void)snprintf(ret_text, CELL_SIZE, "%.*s", s.size > 60 ? 60 : (int)s.size,
                   s.size ? (const char *)s.data : "");
}

/* How full the disk is, also with data of other programs: by bytes or inodes, whichever is more. */
static void full_text(const struct rec_target_status *t, char ret_text[CELL_SIZE])
{
    const struct wire_figures *f = &t->figures;
    unsigned bytes =
        f->bytes_total ? (unsigned)((double)f->bytes_used * 100 / (double)f->bytes_total) : 0;
    unsigned inodes = figures_inodes_percent(f);
    (void)snprintf(ret_text, CELL_SIZE, "%u%%", inodes > bytes ? inodes : bytes);
}

/* "0.3 s", "3m00s (27m00s left)"; "-" if this leader has not heard it */
static void heard_text(const struct rec_target_status *t, char ret_text[CELL_SIZE])
{
    char heard[TEXT_SIZE] = "-", left[TEXT_SIZE];
    if (t->heard_ms != UINT32_MAX)
        (void)text_duration(t->heard_ms, heard);
    if (t->admin == TARGET_MAINTENANCE && t->admin_left_ms > 0)
        (void)snprintf(ret_text, CELL_SIZE, "%s (%s left)", heard,
                       text_duration(t->admin_left_ms, left));
    else
        (void)snprintf(ret_text, CELL_SIZE, "%s", heard);
}

static void weight_text(uint32_t weight, char ret_text[CELL_SIZE])
{
    (void)snprintf(ret_text, CELL_SIZE, "%u.%02u", weight / 1000, weight % 1000 / 10);
}

static void count_text(uint64_t number, char ret_text[CELL_SIZE])
{
    char text[TEXT_SIZE];
    (void)snprintf(ret_text, CELL_SIZE, "%s", text_count(number, text));
}

static void size_text(uint64_t bytes, char ret_text[CELL_SIZE])
{
    char text[TEXT_SIZE];
    (void)snprintf(ret_text, CELL_SIZE, "%s", text_bytes(bytes, text));
}

/* Fills four cells: chunks, bytes, free and full. A new leader knows none of them at first. */
static void usage_text(const struct rec_target_status *t, char (*ret_cells)[CELL_SIZE])
{
    count_text(t->figures.chunks, ret_cells[0]);
    size_text(t->figures.chunk_bytes, ret_cells[1]);
    size_text(t->figures.bytes_total - t->figures.bytes_used, ret_cells[2]);
    full_text(t, ret_cells[3]);
    for (unsigned i = 0; t->heard_ms == UINT32_MAX && t->figures.bytes_total == 0 && i < 4; i++)
        slice_text(slice_str("-"), ret_cells[i]);
}

static void add_cells(struct text_table *table, char (*cells)[CELL_SIZE])
{
    const char *row[TABLE_COLUMNS_MAX];
    for (unsigned i = 0; i < table->columns; i++)
        row[i] = cells[i];
    text_table_row(table, row);
}

struct slice disk_place(const struct rec_target_status *t)
{
    struct slice all = t->directory, end = slice_str("/cairn");
    bool has_end =
        all.size > end.size && slice_equal(slice_of(all.data + all.size - end.size, end.size), end);
    return has_end ? slice_of(all.data, all.size - end.size) : all;
}

/* These machines have no figures, but the operator looks for their names here. */
static void add_metadata_only(const struct msg_status_r *s, struct text_table *table)
{
    struct rec_meta_status m;
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);) {
        char cell[TABLE_COLUMNS_MAX][CELL_SIZE];
        if (!is_metadata_only(s, &m))
            continue;
        for (unsigned i = 0; i < table->columns; i++)
            slice_text(slice_str("-"), cell[i]);
        slice_text(m.machine, cell[0]);
        slice_text(m.address, cell[1]);
        slice_text(slice_str(m.in_maintenance ? "maintenance"
                             : m.up           ? "metadata-only"
                                              : "down"),
                   cell[3]);
        if (m.release.size > 0)
            slice_text(m.release, cell[10]);
        add_cells(table, cell);
    }
}

void servers_print(const struct msg_status_r *s)
{
    static const char *const head[] = {"ID",      "ADDRESS", "ZONE",     "STATE", "DISKS",
                                       "CHUNKS",  "BYTES",   "FREE",     "FULL",  "WEIGHT",
                                       "RELEASE", "CLOCK",   "LAST-SEEN"};
    struct text_table table;
    unsigned count;
    struct server_row *rows = servers_of(s, &count);
    text_table_init(&table, sizeof head / sizeof head[0]);
    table.spare = "WEIGHT CLOCK CHUNKS ZONE RELEASE DISKS";
    text_table_row(&table, head);
    for (unsigned i = 0; i < count; i++) {
        const struct rec_target_status *sum = &rows[i].sum;
        char cell[sizeof head / sizeof head[0]][CELL_SIZE];
        (void)snprintf(cell[0], CELL_SIZE, "%s", rows[i].name);
        slice_text(sum->address, cell[1]);
        (void)snprintf(cell[2], CELL_SIZE, "%s", rows[i].zone);
        (void)snprintf(cell[3], CELL_SIZE, "%s", rows[i].condition);
        (void)snprintf(cell[4], CELL_SIZE, "%u/%u", rows[i].targets_up, rows[i].targets);
        usage_text(sum, &cell[5]);
        weight_text(sum->weight, cell[9]);
        slice_text(sum->release.size ? sum->release : slice_str("-"), cell[10]);
        if (sum->heard_ms == UINT32_MAX)
            slice_text(slice_str("-"), cell[11]);
        else
            (void)skew_text(sum->skew_ms, cell[11]);
        heard_text(sum, cell[12]);
        add_cells(&table, cell);
    }
    add_metadata_only(s, &table);
    text_table_print(&table);
    text_table_release(&table);
    free(rows);
}

void targets_print(const struct msg_status_r *s)
{
    static const char *const head[] = {
        "ID",       "HOST",      "STATE",  "SHARDS",    "IN-SYNC", "MOVING", "BLOCKED",
        "CHUNKS",   "BYTES",     "FREE",   "FULL",      "WEIGHT",  "RESYNC", "CRC-ERRORS",
        "REPAIRED", "LAST-SEEN", "DEVICE", "DIRECTORY", "CLASS"};
    struct text_table table;
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    text_table_init(&table, sizeof head / sizeof head[0] - (s->classes.count == 0));
    table.spare =
        "WEIGHT RESYNC REPAIRED CHUNKS HOST SHARDS MOVING CRC-ERRORS FREE BLOCKED DEVICE DIRECTORY";
    text_table_row(&table, head);
    while (rec_target_status_next(&cursor, &t)) {
        char cell[sizeof head / sizeof head[0]][CELL_SIZE];
        slice_text(t.name, cell[0]);
        slice_text(t.host.size ? t.host : slice_str("-"), cell[1]);
        (void)snprintf(cell[2], CELL_SIZE, "%s", target_condition(&t));
        count_text(t.slots, cell[3]);
        count_text(t.slots_in_sync, cell[4]);
        count_text(t.slots_moving, cell[5]);
        count_text(t.slots_blocked, cell[6]);
        usage_text(&t, &cell[7]);
        weight_text(t.weight, cell[11]);
        size_text(t.figures.resync_bytes, cell[12]);
        count_text(t.figures.crc_errors, cell[13]);
        count_text(t.figures.blocks_repaired, cell[14]);
        heard_text(&t, cell[15]);
        slice_text(t.device.size ? t.device : slice_str("-"), cell[16]);
        slice_text(t.directory.size ? t.directory : slice_str("-"), cell[17]);
        slice_text(slice_str(disk_class_name(t.disk_class)), cell[18]);
        add_cells(&table, cell);
    }
    text_table_print(&table);
    text_table_release(&table);
}

const char *gone_text(const struct target_set *set, unsigned successors, const char *verb,
                      char ret_text[GONE_TEXT_MAX])
{
    if (successors == 0)
        (void)snprintf(ret_text, GONE_TEXT_MAX, "%s is %s", set->text, verb);
    else
        (void)snprintf(ret_text, GONE_TEXT_MAX,
                       "%s: disks %s: %u; disks that took the place of one of them and stay in "
                       "use: %u",
                       set->text, verb, set->count, successors);
    return ret_text;
}

static json_t *numbers_json(const struct rec_target_status *t)
{
    json_t *row = json_object();
#define X(name, since) json_object_set_new(row, #name, json_of_number(t->figures.name));
    TARGET_FIGURES(X)
#undef X
    json_object_set_new(row, "disk_latency", latency_json(&t->disk_latency));
    json_object_set_new(row, "skew_ms",
                        t->heard_ms == UINT32_MAX ? json_null() : json_integer(t->skew_ms));
    json_object_set_new(row, "slots", json_of_number(t->slots));
    json_object_set_new(row, "slots_in_sync", json_of_number(t->slots_in_sync));
    json_object_set_new(row, "slots_moving", json_of_number(t->slots_moving));
    json_object_set_new(row, "slots_blocked", json_of_number(t->slots_blocked));
    json_object_set_new(row, "weight", json_of_number(t->weight));
    json_object_set_new(row, "heard_ms",
                        t->heard_ms == UINT32_MAX ? json_null() : json_of_number(t->heard_ms));
    return row;
}

static json_t *row_json(const struct server_row *server)
{
    const struct rec_target_status *t = &server->sum;
    json_t *row = json_object();
    json_object_set_new(row, "id", json_of_text(server->name));
    json_object_set_new(row, "address", json_of_slice(t->address));
    json_object_set_new(row, "host", json_of_slice(t->host));
    json_object_set_new(row, "release", t->release.size ? json_of_slice(t->release) : json_null());
    json_object_set_new(row, "zone",
                        server->zone[0] == '-' ? json_null() : json_of_text(server->zone));
    json_object_set_new(row, "state", json_string(target_state_name(t->state)));
    json_object_set_new(row, "admin", json_string(target_admin_name(t->admin)));
    json_object_set_new(row, "condition", json_string(server->condition));
    json_object_set_new(row, "maintenance_left_ms",
                        t->admin == TARGET_MAINTENANCE && t->admin_left_ms
                            ? json_of_number(t->admin_left_ms)
                            : json_null());
    json_object_update_new(row, numbers_json(t));
    return row;
}

json_t *targets_json(const struct msg_status_r *s)
{
    json_t *list = json_array();
    struct slice cursor = s->targets.raw;
    struct rec_target_status t;
    while (rec_target_status_next(&cursor, &t)) {
        struct server_row row = server_of_target(&t);
        json_t *json = row_json(&row);
        json_object_set_new(json, "flushed_index", json_of_number(t.flushed_index));
        json_object_set_new(json, "directory",
                            t.directory.size ? json_of_slice(t.directory) : json_null());
        json_object_set_new(json, "class", json_string(disk_class_name(t.disk_class)));
        json_object_set_new(json, "device", t.device.size ? json_of_slice(t.device) : json_null());
        json_array_append_new(list, json);
    }
    return list;
}

json_t *servers_json(const struct msg_status_r *s)
{
    json_t *list = json_array();
    unsigned count;
    struct server_row *rows = servers_of(s, &count);
    for (unsigned i = 0; i < count; i++) {
        json_t *row = row_json(&rows[i]);
        json_object_set_new(row, "disks", json_integer((json_int_t)rows[i].targets));
        json_object_set_new(row, "disks_up", json_integer((json_int_t)rows[i].targets_up));
        json_array_append_new(list, row);
    }
    free(rows);
    return list;
}
