/* Removes targets from the cluster permanently, and remembers them.
 *
 * A removed target stays in the shard table as TARGET_OUT until no shard names it. Its REMOVED row,
 * keyed by the disk's uuid, keeps its process from registering again. An *incarnation* identifies
 * one run of that process, and the row has the last one that is refused. So after a restart, the
 * disk may join as a new target. There are two variants:
 * - A *retired* disk stays out after a restart, too, unless it asks to rejoin. The tool retires
 *   each disk that it removes; up to release 0.8.1 only `cairn server retire` did.
 * - A *forgotten* disk was removed with `data_loss`, because it is dead. Its row also keeps its
 *   name, so that a new disk of that server does not get the same number. */
#include "metaserver/fs/state.h"

#include "common/base/check.h"
#include "common/base/level.h"

#include "common/base/banned.h"

enum { REMOVED_ROW_SIZE = 12 }; /* without the name */
enum { NAME_SIZE = sizeof((struct target *)0)->name };

#define RETIRED UINT64_MAX /* as the last refused incarnation */

/* Returns the target, or NULL if it is unknown or removed. */
const struct target *target_known(const struct fs *fs, uint32_t id)
{
    const struct target *t = shard_table_target(&fs->table, id);
    return t && t->state != TARGET_OUT ? t : NULL;
}

/* ---- rows ---- */

bool removed_row_is_sane(struct slice value)
{
    return value.size >= REMOVED_ROW_SIZE && value.size < REMOVED_ROW_SIZE + NAME_SIZE;
}

/* -ERR_REFUSED if this process of a removed disk must not register. */
int removed_check(struct fs_view *v, const struct msg_target_register *m)
{
    struct slice value;
    int status = row_get(v, key_of_uuid(TABLE_REMOVED, &m->uuid), &value);
    if (status)
        return status == -ERR_NO_ENTRY ? 0 : status;
    if (!removed_row_is_sane(value))
        return -ERR_CORRUPT;
    uint64_t last_refused = load_u64(value.data + 4);
    if (last_refused == RETIRED && m->is_rejoining)
        return 0;
    return m->incarnation <= last_refused ? -ERR_REFUSED : 0;
}

void removed_forget(struct fs *fs, const struct uuid *uuid)
{
    struct slice value;
    if (row_get(&fs->writer, key_of_uuid(TABLE_REMOVED, uuid), &value) == 0)
        row_remove(fs, key_of_uuid(TABLE_REMOVED, uuid));
}

/* An incarnation is the time of its start, in microseconds. The process that runs now may not have
 * registered yet, so all that have started until now are refused. Only a forgotten target keeps its
 * name: a failed `cairn disk add` removes its disk, and needs the same number again. */
static void put_removed_row(struct op *o, const struct target *t, const struct msg_target_remove *m)
{
    uint8_t row[REMOVED_ROW_SIZE + NAME_SIZE];
    uint64_t now_us = o->now_ns > 0 ? (uint64_t)o->now_ns / 1000 : 0;
    CHECK(t != NULL);
    uint64_t incarnation = t->incarnation > now_us ? t->incarnation : now_us;
    store_u32(row, t->id);
    store_u64(row + 4, m->retires ? RETIRED : incarnation);
    size_t name_size = m->data_loss ? strlen(t->name) : 0;
    memcpy(row + REMOVED_ROW_SIZE, t->name, name_size);
    row_put(o->fs, key_of_uuid(TABLE_REMOVED, &t->uuid),
            slice_of(row, REMOVED_ROW_SIZE + name_size));
}

/* 3 for "n2.3", and 1 for "n2". 0 for a disk of another server. */
static uint32_t disk_number(struct slice name, struct slice server)
{
    enum { DIGITS_MAX = 5 }; /* the number decides a port */
    uint32_t number = 0;
    if (server.size == 0 || name.size < server.size ||
        memcmp(name.data, server.data, server.size) != 0)
        return 0;
    if (name.size == server.size)
        return 1;
    if (name.data[server.size] != '.' || name.size > server.size + 1 + DIGITS_MAX)
        return 0;
    for (size_t i = server.size + 1; i < name.size; i++) {
        if (name.data[i] < '0' || name.data[i] > '9')
            return 0;
        number = number * 10 + (uint32_t)(name.data[i] - '0');
    }
    return number;
}

/* Returns the highest number among the forgotten disks of a server. It reads one row for each disk
 * that was ever removed, but only an admin asks, to add a disk. */
int query_forgotten_disks(struct query *q, const struct msg_forgotten_disks *m)
{
    struct msg_forgotten_disks_r r = {.highest = 0};
    struct row_key table = key_of_table(TABLE_REMOVED);
    struct slice key, value;
    int status = row_seek(q->view, table, 1, &key, &value);
    for (; status == 0; status = row_next(q->view, table, 1, &key, &value)) {
        if (!removed_row_is_sane(value))
            return -ERR_CORRUPT;
        uint32_t number = disk_number(
            slice_of(value.data + REMOVED_ROW_SIZE, value.size - REMOVED_ROW_SIZE), m->server);
        r.highest = number > r.highest ? number : r.highest;
    }
    if (status != -ERR_NO_ENTRY)
        return status;
    encode_forgotten_disks_r(q->out, &r);
    return 0;
}

/* Drops the removed targets that no shard names any more from the table. */
void removed_drop(struct fs *fs)
{
    struct shard_table *table = &fs->table;
    for (unsigned i = table->target_count; i-- > 0;) {
        uint32_t id = table->targets[i].id;
        if (table->targets[i].state != TARGET_OUT || shard_table_holds(table, &id, 1))
            continue;
        shard_table_drop(table, id);
        row_remove(fs, key_of_u64(TABLE_TARGETS, id));
        place_forget(fs, id);
    }
}

/* ---- the command ---- */

/* A number that was given out and is not there has been removed before: a repeated request. */
static bool was_removed(const struct fs *fs, uint32_t id)
{
    const struct shard_table *table = &fs->table;
    uint32_t last = table->target_count ? table->targets[table->target_count - 1].id : 0;
    return id > 0 && (id <= last || id < table->target_next);
}

static int read_targets(const struct fs *fs, const struct msg_target_remove *m,
                        uint32_t ret_targets[JOB_TARGETS_MAX], unsigned *ret_count)
{
    struct rec_target_ref ref;
    struct slice cursor = m->targets.raw;
    unsigned count = 0;
    if (m->targets.count > JOB_TARGETS_MAX)
        return -ERR_INVALID; /* each is looked for in all shards */
    while (rec_target_ref_next(&cursor, &ref)) {
        if (!target_known(fs, ref.target)) {
            if (was_removed(fs, ref.target))
                continue;
            return -ERR_NO_ENTRY;
        }
        if (!m->data_loss && fs_job_draining(fs, ref.target))
            return -ERR_REFUSED; /* the drain ends by itself when the target is empty */
        ret_targets[count++] = ref.target;
    }
    *ret_count = count;
    return 0;
}

/* Removes all the targets, or none. */
int op_target_remove(struct op *o, const struct msg_target_remove *m)
{
    uint32_t targets[JOB_TARGETS_MAX];
    struct shard_removal r = {.targets = targets, .data_loss = m->data_loss != 0};
    int status = read_targets(o->fs, m, targets, &r.count);
    if (status == 0)
        status = shard_table_check_removal(&o->fs->table, &r);
    if (status || o->check_only)
        return status;
    if (r.count == 0)
        return reply_done(o);
    for (unsigned i = 0; i < r.count; i++)
        put_removed_row(o, target_known(o->fs, targets[i]), m);
    shard_table_remove(&o->fs->table, o->index, &r);
    table_save(o);
    return reply_done(o);
}
