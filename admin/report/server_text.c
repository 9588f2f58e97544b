/* Chunkservers and their targets as tables and JSON (server_text.h).
 *
 * A struct server_row has, in `sum`, the figures of all targets of one server. A `heard_ms` of
 * UINT32_MAX means that this leader has not heard the target yet. A table's `spare` lists the
 * columns to leave out in a narrow terminal. Each table begins with a blank row, which
 * text_table_keep_heads removes again, so that even an empty table has its heads. */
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

/* ---- cells ---- */

/* A text that is returned by value. It lasts until the end of the statement that asks for it. */
struct cell {
    char text[TABLE_CELL_MAX];
};

static struct cell slice_cell(struct slice s)
{
    enum { SHOWN_MAX = 60 };
    struct cell cell = {""};
    if (s.size > 0)
        memcpy(cell.text, s.data, s.size < SHOWN_MAX ? s.size : SHOWN_MAX);
    return cell;
}

static struct cell slice_or_dash(struct slice s)
{
    return slice_cell(s.size ? s : slice_str("-"));
}

static struct cell count_cell(uint64_t number)
{
    struct cell cell = {""};
    (void)text_count(number, cell.text);
    return cell;
}

static struct cell bytes_cell(uint64_t bytes)
{
    struct cell cell = {""};
    (void)text_bytes(bytes, cell.text);
    return cell;
}

static struct cell weight_cell(uint32_t weight)
{
    struct cell cell;
    (void)snprintf(cell.text, sizeof cell.text, "%u.%02u", weight / 1000, weight % 1000 / 10);
    return cell;
}

/* How full the disk is, also with data of other programs: by bytes or inodes, whichever is more. */
static struct cell full_cell(const struct wire_figures *f)
{
    struct cell cell;
    unsigned bytes =
        f->bytes_total ? (unsigned)((double)f->bytes_used * 100 / (double)f->bytes_total) : 0;
    unsigned inodes = figures_inodes_percent(f);
    (void)snprintf(cell.text, sizeof cell.text, "%u%%", inodes > bytes ? inodes : bytes);
    return cell;
}

/* "0.3 s", "3m00s (27m00s left)"; "-" if this leader has not heard it */
static struct cell heard_cell(const struct rec_target_status *t)
{
    struct cell cell = {"-"};
    char left[TEXT_SIZE];
    if (t->heard_ms != UINT32_MAX)
        (void)text_duration(t->heard_ms, cell.text);
    size_t used = strlen(cell.text);
    if (t->admin == TARGET_MAINTENANCE && t->admin_left_ms > 0)
        (void)snprintf(cell.text + used, sizeof cell.text - used, " (%s left)",
                       text_duration(t->admin_left_ms, left));
    return cell;
}

struct usage_cells {
    struct cell chunks, bytes, free, full;
};

/* Gives dashes for a target whose figures a new leader does not know yet. */
static struct usage_cells usage_cells(const struct rec_target_status *t)
{
    const struct wire_figures *f = &t->figures;
    if (t->heard_ms == UINT32_MAX && f->bytes_total == 0)
        return (struct usage_cells){{"-"}, {"-"}, {"-"}, {"-"}};
    return (struct usage_cells){.chunks = count_cell(f->chunks),
                                .bytes = bytes_cell(f->chunk_bytes),
                                .free = bytes_cell(f->bytes_total - f->bytes_used),
                                .full = full_cell(f)};
}

/* ---- tables ---- */

static void add_server(struct text_table *table, const struct server_row *server)
{
    const struct rec_target_status *sum = &server->sum;
    struct usage_cells usage = usage_cells(sum);
    char disks[TEXT_SIZE], clock[TEXT_SIZE];
    (void)snprintf(disks, sizeof disks, "%u/%u", server->targets_up, server->targets);
    TABLE_ROW(table, {"ID", server->name}, {"ADDRESS", slice_cell(sum->address).text},
              {"ZONE", server->zone}, {"STATE", server->condition}, {"DISKS", disks},
              {"CHUNKS", usage.chunks.text}, {"BYTES", usage.bytes.text}, {"FREE", usage.free.text},
              {"FULL", usage.full.text}, {"WEIGHT", weight_cell(sum->weight).text},
              {"RELEASE", slice_or_dash(sum->release).text},
              {"CLOCK", sum->heard_ms == UINT32_MAX ? "-" : skew_text(sum->skew_ms, clock)},
              {"LAST-SEEN", heard_cell(sum).text});
}

/* Such a machine has no figures, but the operator looks for its name among the servers. */
static void add_metadata_only(struct text_table *table, const struct rec_meta_status *m)
{
    const char *state = m->up ? "metadata-only" : "down";
    if (m->in_maintenance)
        state = "maintenance";
    TABLE_ROW(table, {"ID", slice_cell(m->machine).text}, {"ADDRESS", slice_cell(m->address).text},
              {"ZONE", "-"}, {"STATE", state}, {"DISKS", "-"}, {"CHUNKS", "-"}, {"BYTES", "-"},
              {"FREE", "-"}, {"FULL", "-"}, {"WEIGHT", "-"},
              {"RELEASE", slice_or_dash(m->release).text}, {"CLOCK", "-"}, {"LAST-SEEN", "-"});
}

void servers_print(const struct msg_status_r *s)
{
    struct text_table table = {.spare = "WEIGHT CLOCK CHUNKS ZONE RELEASE DISKS"};
    struct rec_meta_status m;
    unsigned count;
    struct server_row *rows = servers_of(s, &count);
    add_metadata_only(&table, &(struct rec_meta_status){0});
    text_table_keep_heads(&table);
    for (unsigned i = 0; i < count; i++)
        add_server(&table, &rows[i]);
    for (struct slice at = s->metas.raw; rec_meta_status_next(&at, &m);)
        if (is_metadata_only(s, &m))
            add_metadata_only(&table, &m);
    text_table_print(&table);
    text_table_release(&table);
    free(rows);
}

static void add_target(struct text_table *table, const struct rec_target_status *t,
                       bool has_classes)
{
    struct usage_cells usage = usage_cells(t);
    TABLE_ROW(table, {"ID", slice_cell(t->name).text}, {"HOST", slice_or_dash(t->host).text},
              {"STATE", target_condition(t)}, {"SHARDS", count_cell(t->slots).text},
              {"IN-SYNC", count_cell(t->slots_in_sync).text},
              {"MOVING", count_cell(t->slots_moving).text},
              {"BLOCKED", count_cell(t->slots_blocked).text}, {"CHUNKS", usage.chunks.text},
              {"BYTES", usage.bytes.text}, {"FREE", usage.free.text}, {"FULL", usage.full.text},
              {"WEIGHT", weight_cell(t->weight).text},
              {"RESYNC", bytes_cell(t->figures.resync_bytes).text},
              {"CRC-ERRORS", count_cell(t->figures.crc_errors).text},
              {"REPAIRED", count_cell(t->figures.blocks_repaired).text},
              {"LAST-SEEN", heard_cell(t).text}, {"DEVICE", slice_or_dash(t->device).text},
              {"DIRECTORY", slice_or_dash(t->directory).text},
              {has_classes ? "CLASS" : NULL, disk_class_name(t->disk_class)});
}

void targets_print(const struct msg_status_r *s)
{
    struct text_table table = {.spare = "WEIGHT RESYNC REPAIRED CHUNKS HOST SHARDS MOVING "
                                        "CRC-ERRORS FREE BLOCKED DEVICE DIRECTORY"};
    struct rec_target_status t = {0};
    bool has_classes = s->classes.count > 0;
    add_target(&table, &t, has_classes);
    text_table_keep_heads(&table);
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);)
        add_target(&table, &t, has_classes);
    text_table_print(&table);
    text_table_release(&table);
}

/* ---- other texts ---- */

struct slice disk_place(const struct rec_target_status *t)
{
    struct slice all = t->directory, end = slice_str("/cairn");
    bool has_end =
        all.size > end.size && slice_equal(slice_of(all.data + all.size - end.size, end.size), end);
    return has_end ? slice_of(all.data, all.size - end.size) : all;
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

/* ---- JSON ---- */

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
