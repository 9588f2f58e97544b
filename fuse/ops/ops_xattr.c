/* Extended attributes: those of the files, and five virtual ones.
 *   user.cairn.cluster   by which `cairn` finds the cluster of a path; read only
 *   user.cairn.disks     the class of disks; read only
 *   user.cairn.replicas  the number of copies; to set it on a file with data copies the data
 *   system.cairn.cluster the first again; the kernel checks no mode for it, so it never waits
 *   system.cairn.options of the mount; read only
 *   system.cairn.origin  by which `cairn` sees that its key shows the same tree; read only
 *   system.cairn.sync    see mount_sync.h
 * None is listed: `cp -a` would try to copy them. */
#include "fuse/ops/ops.h"

#include <string.h>
#include <sys/xattr.h>

#include "client/api/trash_ioctl.h"
#include "client/api/page_cache.h"
#include "client/api/succession.h"
#include "common/base/bytes.h"
#include "common/base/mount_sync.h"
#include "fuse/kernel/protocol.h"
#include "fuse/process/remount.h"

#include "common/base/banned.h"

static const char cluster_name[] = "user.cairn.cluster", replicas_name[] = "user.cairn.replicas",
                  disks_name[] = "user.cairn.disks";

static void reply_value(fuse_req_t req, const char *value, size_t length, size_t size)
{
    if (size == 0)
        respond_xattr(req, length);
    else if (size < length)
        respond_error(req, ERANGE);
    else
        respond_data(req, value, length);
}

static void reply_layout(struct request *r, int status, const char *text)
{
    size_t size = r->size;
    fuse_req_t req = request_end(r);
    if (req && status != 0)
        respond_error(req, err_errno(status));
    else if (req)
        reply_value(req, text, strlen(text), size);
}

static void on_replicas(void *arg, int status, const struct wire_attr *attr)
{
    char digit[2] = {(char)(status == 0 ? '0' + layout_copies(attr->layout) : 0)};
    reply_layout(arg, status, digit);
}

static void on_disks(void *arg, int status, const struct wire_attr *attr)
{
    reply_layout(arg, status, status == 0 ? disk_class_name(layout_class(attr->layout)) : "");
}

/* The kernel refuses the values of these attributes to unprivileged callers, but lists all their
 * names. */
static bool is_hidden(fuse_req_t req, struct slice name)
{
    static const char trusted[] = "trusted.";
    return fuse_req_ctx(req)->uid != 0 && name.size >= strlen(trusted) &&
           memcmp(name.data, trusted, strlen(trusted)) == 0;
}

static void reply_names(fuse_req_t req, const struct client_xattr *list, unsigned count,
                        size_t size)
{
    struct bytes names = {0};
    for (unsigned i = 0; i < count; i++) {
        if (is_hidden(req, list[i].name))
            continue;
        bytes_append(&names, list[i].name.data, list[i].name.size);
        bytes_append(&names, "", 1);
    }
    reply_value(req, (const char *)names.data, names.size, size);
    bytes_release(&names);
}

static void on_names(void *arg, int status, const struct client_xattr *list, unsigned count)
{
    size_t size = ((struct request *)arg)->size;
    fuse_req_t req = request_end(arg);
    if (req && status == 0)
        reply_names(req, list, count, size);
    else if (req)
        respond_error(req, err_errno(status));
}

void ops_listxattr(fuse_req_t req, fuse_ino_t inode, size_t size)
{
    struct client_caller who = request_caller(req);
    struct request *r = request_new(req);
    r->size = size;
    client_xattrs(r->m->client, &who, inode, on_names, r);
}

/* ---- one ---- */

static void on_values(void *arg, int status, const struct client_xattr *list, unsigned count)
{
    struct request *r = arg;
    struct slice name = slice_str((const char *)r->block->data), value = {NULL, 0};
    size_t size = r->size;
    if (status == 0)
        status = -ERR_NO_DATA;
    for (unsigned i = 0; i < count; i++)
        if (slice_equal(list[i].name, name)) {
            value = list[i].value;
            status = 0;
        }
    /* Records that the kernel caches this ACL, so that request_entry makes it fetch the ACL again
     * (L32). */
    if (status == 0 && slice_equal(name, slice_str(XATTR_ACL)))
        ledger_put(r->m->ledger, KEPT_ACL, r->inode, slice_of(NULL, 0), slice_of(NULL, 0));
    buf_unref(r->block);
    fuse_req_t req = request_end(r);
    if (req && status == 0)
        reply_value(req, (const char *)value.data, value.size, size);
    else if (req)
        respond_error(req, err_errno(status));
}

/* False if the inode's `extras` show that it has no attribute of this kind. That saves most
 * requests: the kernel asks for the capabilities of each file that is written, and often for
 * ACLs. */
static bool may_have(const struct wire_attr *attr, const char *name)
{
    static const struct {
        const char *name;
        uint8_t extra;
    } kinds[] = {{XATTR_CAPABILITY, ATTR_HAS_CAPABILITY},
                 {XATTR_ACL, ATTR_HAS_ACL},
                 {XATTR_DEFAULT_ACL, ATTR_HAS_DEFAULT_ACL}};
    for (unsigned i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (strcmp(name, kinds[i].name) == 0)
            return attr->extras & kinds[i].extra;
    return attr->extras & ATTR_HAS_XATTRS;
}

/* The file's mode decides only on the attributes of users. */
static struct client_caller caller_for(fuse_req_t req, fuse_ino_t inode, const char *name)
{
    struct client_caller who = request_caller(req);
    if (strncmp(name, "user.", strlen("user.")) == 0)
        request_check_again(req, inode, &who);
    return who;
}

static void on_extras(void *arg, int status, const struct wire_attr *attr)
{
    struct request *r = arg;
    if (status == 0 && r->req && may_have(attr, (const char *)r->block->data)) {
        struct client_caller who = caller_for(r->req, r->inode, (const char *)r->block->data);
        client_xattrs(r->m->client, &who, r->inode, on_values, r);
    } else {
        on_values(r, status, NULL, 0);
    }
}

/* Gets a real attribute in two steps: on_extras checks whether the inode can have it, and on_values
 * picks it from the inode's list. r->block holds the name. */
static void get_stored(fuse_req_t req, fuse_ino_t inode, const char *name, size_t size)
{
    struct client_caller who = request_anybody(req);
    struct request *r = request_new(req);
    r->inode = inode;
    r->size = size;
    r->block = buf_create(strlen(name) + 1);
    memcpy(r->block->data, name, strlen(name) + 1);
    client_getattr(r->m->client, &who, inode, on_extras, r);
}

void ops_getxattr(fuse_req_t req, fuse_ino_t inode, const char *name, size_t size)
{
    struct mount *m = request_mount(req);
    if (strcmp(name, cluster_name) == 0 || strcmp(name, "system.cairn.cluster") == 0) {
        const char *cluster = client_cluster_text(m->client);
        reply_value(req, cluster, strlen(cluster), size);
    } else if (strcmp(name, OPTIONS_XATTR) == 0) {
        reply_value(req, m->options_text, strlen(m->options_text), size);
    } else if (strcmp(name, MOUNT_SYNC_XATTR) == 0 && size == 0 &&
               request_has_whole_mount(req, inode)) {
        ops_sync_by_path(req, inode);
    } else if (strcmp(name, ORIGIN_XATTR) == 0) {
        const uint64_t both[2] = {client_origin(m->client), client_view(m->client)};
        reply_value(req, (const char *)both, sizeof both, size);
    } else if (strcmp(name, replicas_name) == 0 || strcmp(name, disks_name) == 0) {
        struct client_caller who = request_caller(req);
        struct request *r = request_new(req);
        r->size = size;
        client_getattr(m->client, &who, inode,
                       strcmp(name, disks_name) == 0 ? on_disks : on_replicas, r);
    } else {
        get_stored(req, inode, name, size);
    }
}

/* ---- setting ---- */

static void on_set(void *arg, int status, const struct wire_attr *attr, const char *detail)
{
    (void)attr, (void)detail;
    request_end_status(arg, status);
}

static void set_replicas(fuse_req_t req, fuse_ino_t inode, uint8_t copies)
{
    struct client_caller who = request_caller(req);
    client_change_copies(request_mount(req)->client, &who, inode,
                         (struct layout_request){.copies = copies}, on_set, request_new(req));
}

static uint32_t convert_flags(int flags)
{
    return (flags & XATTR_CREATE ? XATTR_CREATE_ONLY : 0) |
           (flags & XATTR_REPLACE ? XATTR_REPLACE_ONLY : 0) |
           (flags & PROTOCOL_KILL_SGID ? XATTR_KILL_SGID : 0);
}

static struct client_caller setter(fuse_req_t req, fuse_ino_t inode, const char *name)
{
    bool is_acl = strcmp(name, XATTR_ACL) == 0 || strcmp(name, XATTR_DEFAULT_ACL) == 0;
    struct client_caller who = is_acl ? request_owner(req, inode) : caller_for(req, inode, name);
    request_mark_nfs_user(req, &who);
    return who;
}

void ops_setxattr(fuse_req_t req, fuse_ino_t inode, const char *name, const char *value,
                  size_t size, int flags)
{
    struct client_caller who = setter(req, inode, name);
    client_attr_outdated(request_mount(req)->client, inode); /* an ACL changes the mode */
    /* An older kernel does not say whether the ACL clears the set-gid bit. So the caller counts as
     * unchecked, and the leader decides by its groups. */
    if (!request_mount(req)->kernel.has_long_setxattr && strcmp(name, XATTR_ACL) == 0)
        who.flags &= CALLER_FOR_NFS_USER;
    if (strcmp(name, TRASH_XATTR_WRITABLE) == 0)
        ops_mark_writable(req, inode);
    else if (strcmp(name, replicas_name) != 0)
        client_set_xattr(request_mount(req)->client, &who, inode, slice_str(name),
                         slice_of(value, size), convert_flags(flags), request_on_done,
                         request_new(req));
    else if (flags & XATTR_CREATE)
        respond_error(req, EEXIST);
    else if (size != 1 || value[0] < '1' || value[0] > '0' + COPIES_MAX)
        respond_error(req, EINVAL);
    else
        set_replicas(req, inode, (uint8_t)(value[0] - '0'));
}

/* Removing user.cairn.replicas sets the cluster's default number. */
void ops_removexattr(fuse_req_t req, fuse_ino_t inode, const char *name)
{
    struct client_caller who = setter(req, inode, name);
    struct client *c = request_mount(req)->client;
    client_attr_outdated(c, inode);
    if (strcmp(name, replicas_name) == 0)
        set_replicas(req, inode, client_copies(c));
    else
        client_set_xattr(c, &who, inode, slice_str(name), slice_of(NULL, 0), XATTR_REMOVE,
                         request_on_done, request_new(req));
}
