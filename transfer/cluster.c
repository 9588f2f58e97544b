/* Operations on the names and attributes of a cluster, for the copy engine. transfer.h documents
 * the functions inodes_* and side_cluster_*. A struct side is one of the two ends of a copy,
 * here with the client of a cluster.
 *
 * Each operation runs in a *task*, which is a coroutine on the client's loop. It makes a struct
 * answer on its stack, calls client/api/client.h, and waits. The callback fills the answer and
 * wakes the task. Files and directories are addressed by inode, so the length and depth of a
 * path do not matter. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "transfer/cluster.h"

#include "common/base/banned.h"

enum {
    LIST_BYTES = 256 << 10, /* of one answer: some 2,000 names */
    XATTR_NAME_SIZE = 256,
    /* The source of a mirror may be hostile, so each listing must end. An answer that is not the
     * last is *short* only if the leader has skipped 4,096 names that a snapshot lacks. */
    SHORT_NAMES = 256,
    SHORT_ANSWERS_MAX = 16384,
    NAMES_MAX = 1 << 28,
};

/* ---- waiting for an answer ---- */

struct answer answer_new(const struct side *side)
{
    return (struct answer){.task = task_self(side->tasks)};
}

void answer_give(struct answer *a, int status)
{
    a->status = status;
    a->is_there = true;
    task_wake(a->task);
}

int answer_wait(const struct side *side, const struct answer *a)
{
    while (!a->is_there)
        task_wait(side->tasks);
    return a->status;
}

void answer_on_done(void *arg, int status)
{
    answer_give(arg, status);
}

void answer_on_attr(void *arg, int status, const struct wire_attr *attr)
{
    struct answer *a = arg;
    if (status == 0)
        a->attr = *attr;
    answer_give(a, status);
}

void cluster_entry(const struct wire_attr *attr, struct entry *ret_entry)
{
    *ret_entry = (struct entry){
        .mode = attr->mode,
        .uid = attr->uid,
        .gid = attr->gid,
        .nlink = attr->nlink,
        .rdev = attr->rdev,
        .inode = attr->inode,
        .size = S_ISREG(attr->mode) || inode_is_snap_dir(attr->inode) ? attr->size : 0,
        .stored = attr->blocks * BLOCK_SIZE,
        .atime_ns = attr->atime_ns,
        .mtime_ns = attr->mtime_ns,
        .ctime_ns = attr->ctime_ns,
        .layout = attr->layout,
        .may_have_xattrs = attr->extras != 0,
    };
}

int answer_wait_for_entry(const struct side *side, const struct answer *a, struct entry *ret_entry)
{
    int status = answer_wait(side, a);
    if (status == 0)
        cluster_entry(&a->attr, ret_entry);
    return status;
}

/* ---- names ---- */

static void on_entries(void *arg, int status, const struct client_dirent *entries, unsigned count,
                       bool end)
{
    struct answer *a = arg;
    for (unsigned i = 0; i < count; i++) {
        struct entry entry;
        cluster_entry(&entries[i].attr, &entry);
        names_add(a->names, (const char *)entries[i].name.data, entries[i].name.size, &entry);
        a->cookie = entries[i].cookie;
    }
    a->is_end = end;
    answer_give(a, status);
}

int inodes_list(struct side *side, uint64_t dir, struct names *ret_names)
{
    uint64_t cookie = 0;
    unsigned short_answers = 0;
    int status = 0;
    for (bool is_end = false; status == 0 && !is_end;) {
        struct answer a = answer_new(side);
        size_t count = ret_names->count;
        a.names = ret_names;
        a.cookie = cookie;
        client_readdir(side->client, side->who, dir, cookie, LIST_BYTES, on_entries, &a);
        status = answer_wait(side, &a);
        short_answers += ret_names->count - count < SHORT_NAMES;
        bool is_endless =
            a.cookie <= cookie || short_answers > SHORT_ANSWERS_MAX || ret_names->count > NAMES_MAX;
        if (status == 0 && !a.is_end && is_endless)
            status = -ERR_PROTOCOL;
        cookie = a.cookie;
        is_end = a.is_end;
    }
    names_sort(ret_names);
    return status;
}

int inodes_look(struct side *side, uint64_t dir, const char *name, struct entry *ret_entry)
{
    struct answer a = answer_new(side);
    client_lookup(side->client, side->who, dir, slice_str(name), answer_on_attr, &a);
    return answer_wait_for_entry(side, &a, ret_entry);
}

/* A lookup of "." gives the attributes of any inode, also of a file. */
int inodes_stat(struct side *side, uint64_t inode, struct entry *ret_entry)
{
    int status = inodes_look(side, inode, ".", ret_entry);
    return status == -ERR_STALE_HANDLE ? -ERR_NO_ENTRY : status;
}

int inodes_make(struct side *side, uint64_t dir, const char *name, const struct entry *like,
                struct slice text, struct entry *ret_made)
{
    struct answer a = answer_new(side);
    if (S_ISDIR(like->mode))
        client_mkdir(side->client, side->who, dir, slice_str(name), 0700, answer_on_attr, &a);
    else if (S_ISLNK(like->mode))
        client_symlink(side->client, side->who, dir, slice_str(name), text, answer_on_attr, &a);
    else
        client_mknod(side->client, side->who, dir, slice_str(name), (like->mode & S_IFMT) | 0600,
                     like->rdev, answer_on_attr, &a);
    return answer_wait_for_entry(side, &a, ret_made);
}

int inodes_link(struct side *side, uint64_t dir, const char *name, uint64_t inode)
{
    struct answer a = answer_new(side);
    client_link(side->client, side->who, inode, dir, slice_str(name), answer_on_attr, &a);
    return answer_wait(side, &a);
}

int inodes_rename(struct side *side, uint64_t dir, const char *name, uint64_t new_dir,
                  const char *new_name, uint32_t flags)
{
    struct answer a = answer_new(side);
    client_rename(side->client, side->who, dir, slice_str(name), new_dir, slice_str(new_name),
                  flags, answer_on_attr, &a);
    return answer_wait(side, &a);
}

int inodes_remove(struct side *side, uint64_t dir, const char *name, bool is_dir)
{
    struct answer a = answer_new(side);
    (is_dir ? client_rmdir : client_unlink)(side->client, side->who, dir, slice_str(name),
                                            answer_on_attr, &a);
    return answer_wait(side, &a);
}

static void on_link_target(void *arg, int status, struct slice link_target)
{
    struct answer *a = arg;
    if (status == 0)
        bytes_append(a->text, link_target.data, link_target.size);
    answer_give(a, status);
}

int inodes_read_link(struct side *side, uint64_t inode, struct bytes *text)
{
    struct answer a = answer_new(side);
    a.text = text;
    client_readlink(side->client, side->who, inode, on_link_target, &a);
    return answer_wait(side, &a);
}

/* ---- attributes ---- */

/* Sets the attributes `what` to those of `as`, as far as the caller may. `entry` has the inode's
 * attributes before and after. */
int inodes_set(struct side *side, uint64_t inode, struct entry *entry, const struct entry *as,
               unsigned what)
{
    uint32_t uid = entry->uid, gid = entry->gid;
    if (what & ENTRY_OWNER)
        entry_owner(as, entry, side->who, &uid, &gid);
    struct client_setattr set = {
        .valid = (what & ENTRY_OWNER ? SETATTR_UID | SETATTR_GID : 0) |
                 ((what & ENTRY_MODE) && !S_ISLNK(as->mode) ? SETATTR_MODE : 0) |
                 (what & ENTRY_TIMES ? SETATTR_ATIME | SETATTR_MTIME : 0),
        .uid = uid,
        .gid = gid,
        .mode = entry_mode(as, uid, gid, side->is_root),
        .atime_ns = as->atime_ns,
        .mtime_ns = as->mtime_ns,
    };
    struct answer a = answer_new(side);
    client_setattr(side->client, side->who, inode, NULL, &set, answer_on_attr, &a);
    return answer_wait_for_entry(side, &a, entry);
}

static void on_xattrs(void *arg, int status, const struct client_xattr *list, unsigned count)
{
    struct answer *a = arg;
    for (unsigned i = 0; i < count; i++) {
        char name[XATTR_NAME_SIZE];
        (void)snprintf(name, sizeof name, "%.*s", (int)list[i].name.size,
                       (const char *)list[i].name.data);
        xattrs_add(a->xattrs, name, list[i].value, a->is_root);
    }
    answer_give(a, status);
}

int inodes_xattrs(struct side *side, uint64_t inode, struct xattrs *ret_xattrs)
{
    struct answer a = answer_new(side);
    a.xattrs = ret_xattrs;
    a.is_root = side->is_root;
    client_xattrs(side->client, side->who, inode, on_xattrs, &a);
    return answer_wait(side, &a);
}

/* A value without data removes the attribute. */
int inodes_set_xattr(struct side *side, uint64_t inode, const char *name, struct slice value)
{
    struct answer a = answer_new(side);
    client_set_xattr(side->client, side->who, inode, slice_str(name), value,
                     value.data ? 0 : XATTR_REMOVE, answer_on_done, &a);
    int status = answer_wait(side, &a);
    return status == -ERR_NO_DATA && !value.data ? 0 : status;
}

/* ---- the connection ---- */

static void on_ready(void *arg, int status, struct client *client, const char *why)
{
    struct answer *a = arg;
    a->client = client;
    answer_give(a, status ? err_set((enum err) - status, a->why, "%s", why) : 0);
}

/* Makes a side for another cluster, with the loop, the tasks and the user of `like`. */
int side_cluster_connect(struct side *side, const struct side *like,
                         const struct client_options *options, struct err_text *why)
{
    struct answer a = answer_new(like);
    a.why = why;
    client_create(client_loop(like->client), options, on_ready, &a);
    int status = answer_wait(like, &a);
    if (status == 0)
        side_cluster_init(side, like->tasks, a.client, like->who);
    return status;
}

void side_cluster_disconnect(struct side *side)
{
    if (!side->client)
        return;
    struct answer a = answer_new(side);
    client_close(side->client, answer_on_done, &a);
    (void)answer_wait(side, &a);
    side->client = NULL;
}

struct dir *side_cluster_top(struct side *side, const char *path, uint64_t inode)
{
    struct dir *d = dir_new(side, NULL, path);
    d->inode = inode;
    return d;
}

static void on_reply(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    struct answer *a = arg;
    (void)code, (void)detail;
    if (status == 0 && a->text)
        bytes_append(a->text, body.data, body.size);
    answer_give(a, status);
}

/* Sends a request to the leader, and appends the body of the reply to `out`, which may be NULL. */
int side_cluster_call(struct side *side, struct wire_message message, struct bytes *out)
{
    struct answer a = answer_new(side);
    struct bytes body = {0};
    a.text = out;
    message_encode(&body, message);
    client_leader_call(side->client, message.code, bytes_slice(&body), on_reply, &a);
    bytes_release(&body);
    return answer_wait(side, &a);
}

struct client_usage side_cluster_usage(struct side *side, uint64_t inode)
{
    struct answer a = answer_new(side);
    struct client_usage usage;
    client_usage(side->client, side->who, inode, &usage, answer_on_done, &a);
    return answer_wait(side, &a) == 0 ? usage : (struct client_usage){.bytes = 0};
}
