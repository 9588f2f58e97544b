/* Blocking forms of the metadata operations. blocking_run calls a start_ function on the client's
 * loop, and sleeps until the callback of the operation calls blocking_done. */
#include <stdlib.h>
#include <string.h>

#include "client/blocking_private.h"
#include "common/base/check.h"

#include "common/base/banned.h"

enum attr_kind {
    KIND_LOOKUP,
    KIND_GETATTR,
    KIND_SETATTR,
    KIND_MKDIR,
    KIND_RENAME,
};

/* Arguments of all operations that end with attributes; each kind uses its own. */
struct attr_args {
    enum attr_kind kind;
    const struct client_caller *who;
    uint64_t inode, parent, new_parent;
    struct slice name, new_name;
    uint32_t mode, flags;
    struct client_handle *handle;
    const struct client_setattr *set;
    struct wire_attr *ret_attr;
    struct blocking_call *call;
};

static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    struct attr_args *a = arg;
    if (status == 0 && a->ret_attr)
        *a->ret_attr = *attr;
    blocking_done(a->call, status);
}

static void start_attr(struct blocking_call *call, struct client *c, void *arg)
{
    struct attr_args *a = arg;
    a->call = call;
    switch (a->kind) {
    case KIND_LOOKUP:
        client_lookup(c, a->who, a->parent, a->name, on_attr, a);
        return;
    case KIND_GETATTR:
        client_getattr(c, a->who, a->inode, on_attr, a);
        return;
    case KIND_SETATTR:
        client_setattr(c, a->who, a->inode, a->handle, a->set, on_attr, a);
        return;
    case KIND_MKDIR:
        client_mkdir(c, a->who, a->parent, a->name, a->mode, on_attr, a);
        return;
    case KIND_RENAME:
        client_rename(c, a->who, a->parent, a->name, a->new_parent, a->new_name, a->flags, on_attr,
                      a);
        return;
    }
    UNREACHABLE("attr kind %d", (int)a->kind);
}

static int run_attr(struct blocking_client *b, struct attr_args args)
{
    return blocking_run(b, start_attr, &args);
}

int blocking_lookup(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                    struct slice name, struct wire_attr *ret_attr)
{
    return run_attr(
        b,
        (struct attr_args){
            .kind = KIND_LOOKUP, .who = who, .parent = parent, .name = name, .ret_attr = ret_attr});
}

int blocking_resolve(struct blocking_client *b, const struct client_caller *who, const char *path,
                     struct wire_attr *ret_attr)
{
    struct wire_attr attr;
    int status = blocking_getattr(b, who, ROOT_INODE, &attr);
    while (status == 0) {
        path += strspn(path, "/");
        size_t size = strcspn(path, "/");
        if (size == 0) {
            *ret_attr = attr;
            return 0;
        }
        status = blocking_lookup(b, who, attr.inode, slice_of(path, size), &attr);
        path += size;
    }
    return status;
}

int blocking_getattr(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                     struct wire_attr *ret_attr)
{
    return run_attr(b, (struct attr_args){
                           .kind = KIND_GETATTR, .who = who, .inode = inode, .ret_attr = ret_attr});
}

int blocking_setattr(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                     struct client_handle *handle, const struct client_setattr *set,
                     struct wire_attr *ret_attr)
{
    return run_attr(b, (struct attr_args){.kind = KIND_SETATTR,
                                          .who = who,
                                          .inode = inode,
                                          .handle = handle,
                                          .set = set,
                                          .ret_attr = ret_attr});
}

int blocking_mkdir(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint32_t mode, struct wire_attr *ret_attr)
{
    return run_attr(b, (struct attr_args){.kind = KIND_MKDIR,
                                          .who = who,
                                          .parent = parent,
                                          .name = name,
                                          .mode = mode,
                                          .ret_attr = ret_attr});
}

int blocking_rename(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                    struct slice name, uint64_t new_parent, struct slice new_name, uint32_t flags,
                    struct wire_attr *ret_attr)
{
    return run_attr(b, (struct attr_args){.kind = KIND_RENAME,
                                          .who = who,
                                          .parent = parent,
                                          .name = name,
                                          .new_parent = new_parent,
                                          .new_name = new_name,
                                          .flags = flags,
                                          .ret_attr = ret_attr});
}

struct usage_args {
    const struct client_caller *who;
    uint64_t inode;
    struct client_usage *ret_usage;
};

static void on_usage(void *arg, int status)
{
    blocking_done(arg, status);
}

static void start_usage(struct blocking_call *call, struct client *c, void *arg)
{
    const struct usage_args *a = arg;
    client_usage(c, a->who, a->inode, a->ret_usage, on_usage, call);
}

int blocking_usage(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                   struct client_usage *ret_usage)
{
    return blocking_run(b, start_usage, &(struct usage_args){who, inode, ret_usage});
}
