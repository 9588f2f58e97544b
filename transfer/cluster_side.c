/* Makes a cluster a *side* of a copy: one of its two ends, which the engine uses through struct
 * side_ops. side.h documents each operation.
 *
 * The engine works with directories and names, because a local side needs them. These functions
 * translate that into the calls by inode of cluster.c and cluster_file.c. An entry has its inode
 * number, so the operations on an existing file ignore the name. */
#include <sys/stat.h>

#include "transfer/cluster.h"

#include "common/base/banned.h"

/* ---- names ---- */

static int op_list(struct dir *d, struct names *ret_names)
{
    return inodes_list(d->side, d->inode, ret_names);
}

static int op_look(struct dir *d, const char *name, struct entry *ret_entry)
{
    return inodes_look(d->side, d->inode, name, ret_entry);
}

static int op_enter(struct dir *d, const char *name, struct entry *entry, struct dir **ret_dir)
{
    if (!S_ISDIR(entry->mode))
        return -ERR_NOT_DIR;
    *ret_dir = dir_new(d->side, d, name);
    (*ret_dir)->inode = entry->inode;
    return 0;
}

static void op_leave(struct dir *d)
{
    (void)d;
}

static int op_make(struct dir *d, const char *name, const struct entry *like, struct slice text,
                   struct entry *ret_made)
{
    return inodes_make(d->side, d->inode, name, like, text, ret_made);
}

static int op_link(struct dir *d, const char *name, struct dir *of_dir, const char *of_name,
                   const struct entry *of)
{
    (void)of_dir, (void)of_name;
    return inodes_link(d->side, d->inode, name, of->inode);
}

static int op_rename(struct dir *d, const char *name, const char *new_name, bool replaces)
{
    return inodes_rename(d->side, d->inode, name, d->inode, new_name,
                         replaces ? 0 : RENAME_FLAG_NOREPLACE);
}

static int op_remove(struct dir *d, const char *name, bool is_dir)
{
    return inodes_remove(d->side, d->inode, name, is_dir);
}

static int op_read_link(struct dir *d, const char *name, const struct entry *entry,
                        struct bytes *text)
{
    (void)name;
    return inodes_read_link(d->side, entry->inode, text);
}

/* ---- attributes ---- */

static uint64_t inode_of(const struct node *node)
{
    if (node->file)
        return node->file->inode;
    return node->name ? node->entry.inode : node->dir->inode;
}

static int op_set(struct node *node, const struct entry *as, unsigned what)
{
    return inodes_set(node->dir->side, inode_of(node), &node->entry, as, what);
}

static int op_xattrs(const struct node *node, struct xattrs *ret_xattrs)
{
    return inodes_xattrs(node->dir->side, inode_of(node), ret_xattrs);
}

static int op_set_xattr(const struct node *node, const char *name, struct slice value)
{
    return inodes_set_xattr(node->dir->side, inode_of(node), name, value);
}

/* ---- files ---- */

/* Passes on the status of an open, and after a success returns the attributes of the open file. */
static int tell_entry(int status, struct side_file *const *file, struct entry *ret_entry)
{
    if (status == 0)
        *ret_entry = (*file)->opened;
    return status;
}

static int op_open(struct dir *d, const char *name, const struct entry *entry,
                   struct side_file **ret_file, struct entry *ret_now)
{
    (void)name;
    return tell_entry(inodes_open(d->side, entry->inode, ret_file), ret_file, ret_now);
}

static int op_edit(struct dir *d, const char *name, const struct entry *entry,
                   struct side_file **ret_file, struct entry *ret_now)
{
    (void)name;
    return tell_entry(inodes_edit(d->side, entry->inode, ret_file), ret_file, ret_now);
}

static int op_create(struct dir *d, const char *name, uint8_t layout, struct side_file **ret_file,
                     struct entry *ret_made)
{
    return tell_entry(inodes_create(d->side, d->inode, name, layout, ret_file), ret_file, ret_made);
}

static int op_put(struct dir *d, const char *name, const struct entry *old,
                  const struct entry *like, struct buf *data, struct entry *ret_made)
{
    return inodes_put(d->side, d->inode, name, S_ISREG(old->mode) ? old->layout : 0, like, data,
                      ret_made);
}

static int op_room(struct dir *d, struct side_room *ret_room)
{
    return inodes_room(d->side, d->inode, ret_room);
}

/* ---- the side ---- */

static const struct side_ops ops = {
    .list = op_list,
    .look = op_look,
    .enter = op_enter,
    .leave = op_leave,
    .make = op_make,
    .link = op_link,
    .rename = op_rename,
    .remove = op_remove,
    .read_link = op_read_link,
    .set = op_set,
    .xattrs = op_xattrs,
    .set_xattr = op_set_xattr,
    .open = op_open,
    .edit = op_edit,
    .create = op_create,
    .put = op_put,
    .look_again = cluster_look_again,
    .read = inodes_read,
    .write = inodes_write,
    .clone = cluster_clone,
    .next_data = inodes_next_data,
    .hashes = inodes_hashes,
    .resize = inodes_resize,
    .punch = cluster_punch,
    .reserve = cluster_reserve,
    .room = op_room,
    .finish = inodes_finish,
    .close = inodes_close,
};

void side_cluster_init(struct side *side, struct tasks *tasks, struct client *client,
                       const struct client_caller *who)
{
    *side = (struct side){
        .ops = &ops, .tasks = tasks, .is_root = who->uid == 0, .client = client, .who = who};
    list_init(&side->open_dirs);
}
