/* What the operator must know of hardware that is down: where the disk of each target is (PLACES
 * rows), and which machines keep only metadata (MACHINES rows). */
#include "metaserver/fs/state.h"

#include <stdckdint.h>
#include <string.h>

#include "common/base/banned.h"

static bool take_text(struct slice text, char *ret_text, size_t size)
{
    if (text.size >= size)
        return false;
    if (text.size > 0)
        memcpy(ret_text, text.data, text.size);
    ret_text[text.size] = '\0';
    return true;
}

/* ---- disks ---- */

int fs_get_place(struct fs_view *view, uint32_t target, struct fs_place *ret)
{
    struct slice row, directory, device;
    struct fs_place place;
    int status = row_get(view, key_of_u64(TABLE_PLACES, target), &row);
    if (status)
        return status;
    struct wire_in in = wire_in_of(row);
    if (!get_str(&in, &directory) || !get_str(&in, &device) || in.at != in.end ||
        !take_text(directory, place.directory, sizeof place.directory) ||
        !take_text(device, place.device, sizeof place.device))
        return -ERR_CORRUPT;
    *ret = place;
    return 0;
}

/* Stores the directory and device that a target has reported. It ignores a report of an earlier
 * process of the target, and one without a directory, which means that nothing has changed. */
void place_note(struct fs *fs, const struct rec_disk_news *news)
{
    const struct target *t = target_known(fs, news->target);
    struct bytes row = {0};
    if (!t || t->incarnation != news->incarnation || news->directory.size == 0 ||
        news->directory.size >= FS_DIRECTORY_SIZE || news->device.size >= FS_DEVICE_SIZE)
        return;
    put_str(&row, news->directory);
    put_str(&row, news->device);
    row_put(fs, key_of_u64(TABLE_PLACES, t->id), bytes_slice(&row));
    bytes_release(&row);
}

static void remove_if_there(struct fs *fs, struct row_key key)
{
    struct slice row;
    if (row_get(&fs->writer, key, &row) == 0)
        row_remove(fs, key);
}

void place_forget(struct fs *fs, uint32_t target)
{
    remove_if_there(fs, key_of_u64(TABLE_PLACES, target));
}

/* ---- machines ---- */

int fs_get_machine(struct fs_view *view, uint32_t node, struct fs_machine *ret)
{
    struct slice row, address, name;
    struct fs_machine machine;
    int status = row_get(view, key_of_u64(TABLE_MACHINES, node), &row);
    if (status)
        return status;
    struct wire_in in = wire_in_of(row);
    if (!get_str(&in, &address) || !get_str(&in, &name) ||
        !get_i64(&in, &machine.maintenance_end_ns) || in.at != in.end ||
        !take_text(address, machine.address, sizeof machine.address) ||
        !take_text(name, machine.name, sizeof machine.name))
        return -ERR_CORRUPT;
    *ret = machine;
    return 0;
}

static int put_machine(struct op *o, uint32_t node, const struct fs_machine *machine)
{
    struct bytes row = {0};
    put_str(&row, slice_str(machine->address));
    put_str(&row, slice_str(machine->name));
    put_i64(&row, machine->maintenance_end_ns);
    row_put(o->fs, key_of_u64(TABLE_MACHINES, node), bytes_slice(&row));
    bytes_release(&row);
    return reply_done(o);
}

/* Records that a metaserver is on a machine without data disks. An empty name removes the record. A
 * maintenance in progress stays, if the address is the same. */
int op_meta_machine(struct op *o, const struct msg_meta_machine *m)
{
    struct fs_machine machine = {.maintenance_end_ns = 0}, was;
    if (!take_text(m->address, machine.address, sizeof machine.address) ||
        !take_text(m->machine, machine.name, sizeof machine.name))
        return -ERR_NAME_TOO_LONG;
    if (o->check_only)
        return 0;
    if (m->machine.size == 0) {
        remove_if_there(o->fs, key_of_u64(TABLE_MACHINES, m->node));
        return reply_done(o);
    }
    if (fs_get_machine(o->view, m->node, &was) == 0 && strcmp(was.address, machine.address) == 0)
        machine.maintenance_end_ns = was.maintenance_end_ns;
    return put_machine(o, m->node, &machine);
}

/* Begins or ends the maintenance of such a machine. Without a duration, it lasts until it is
 * ended. */
int machine_admin(struct op *o, const struct msg_target_admin *m)
{
    struct fs_machine machine;
    int64_t for_ns;
    if (m->targets.count > 0 || m->admin == TARGET_DRAINING)
        return -ERR_INVALID;
    int status = fs_get_machine(o->view, m->node, &machine);
    if (status || o->check_only)
        return status;
    if (m->admin == TARGET_ACTIVE)
        machine.maintenance_end_ns = 0;
    else if (m->for_ms == 0 || ckd_mul(&for_ns, m->for_ms, 1000000) ||
             ckd_add(&machine.maintenance_end_ns, o->now_ns, for_ns))
        machine.maintenance_end_ns = INT64_MAX;
    return put_machine(o, m->node, &machine);
}
