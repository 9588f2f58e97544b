/* Blocking calls for tests. */
#include "tests/lib/blocking_calls.h"

/* Each call uses its own. */
struct args {
    struct blocking_call *call;
    const struct client_caller *who;
    uint64_t parent, offset;
    struct slice name, link_target;
    uint32_t mode, rdev, flags;
    struct client_handle *h;
    struct buf *take_block;
    size_t at, size;
    struct wire_attr *ret_attr;
    struct client_opened *ret_opened;
};

static void on_done(void *arg, int status)
{
    blocking_done(((struct args *)arg)->call, status);
}

static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    struct args *a = arg;
    if (status == 0 && a->ret_attr)
        *a->ret_attr = *attr;
    on_done(a, status);
}

static void on_opened(void *arg, int status, const struct client_opened *opened)
{
    struct args *a = arg;
    if (status == 0 && a->ret_opened)
        *a->ret_opened = *opened;
    on_done(a, status);
}

static void start_mknod(struct blocking_call *call, struct client *c, void *arg)
{
    struct args *a = arg;
    a->call = call;
    client_mknod(c, a->who, a->parent, a->name, a->mode, a->rdev, on_attr, a);
}

int blocking_mknod(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint32_t mode, uint32_t rdev, struct wire_attr *ret_attr)
{
    struct args a = {.who = who,
                     .parent = parent,
                     .name = name,
                     .mode = mode,
                     .rdev = rdev,
                     .ret_attr = ret_attr};
    return blocking_run(b, start_mknod, &a);
}

static void start_symlink(struct blocking_call *call, struct client *c, void *arg)
{
    struct args *a = arg;
    a->call = call;
    client_symlink(c, a->who, a->parent, a->name, a->link_target, on_attr, a);
}

int blocking_symlink(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                     struct slice name, struct slice link_target, struct wire_attr *ret_attr)
{
    struct args a = {.who = who,
                     .parent = parent,
                     .name = name,
                     .link_target = link_target,
                     .ret_attr = ret_attr};
    return blocking_run(b, start_symlink, &a);
}

static void start_unlink(struct blocking_call *call, struct client *c, void *arg)
{
    struct args *a = arg;
    a->call = call;
    client_unlink(c, a->who, a->parent, a->name, on_attr, a);
}

int blocking_unlink(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                    struct slice name, struct wire_attr *ret_attr)
{
    struct args a = {.who = who, .parent = parent, .name = name, .ret_attr = ret_attr};
    return blocking_run(b, start_unlink, &a);
}

static void start_rmdir(struct blocking_call *call, struct client *c, void *arg)
{
    struct args *a = arg;
    a->call = call;
    client_rmdir(c, a->who, a->parent, a->name, on_attr, a);
}

int blocking_rmdir(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                   struct slice name, struct wire_attr *ret_attr)
{
    struct args a = {.who = who, .parent = parent, .name = name, .ret_attr = ret_attr};
    return blocking_run(b, start_rmdir, &a);
}

static void start_create_file(struct blocking_call *call, struct client *c, void *arg)
{
    struct args *a = arg;
    a->call = call;
    client_create_file(c, a->who, a->parent, a->name, a->mode, a->flags, on_opened, a);
}

int blocking_create_file(struct blocking_client *b, const struct client_caller *who,
                         uint64_t parent, struct slice name, uint32_t mode, uint32_t flags,
                         struct client_opened *ret_opened)
{
    struct args a = {.who = who,
                     .parent = parent,
                     .name = name,
                     .mode = mode,
                     .flags = flags,
                     .ret_opened = ret_opened};
    return blocking_run(b, start_create_file, &a);
}

static void start_write(struct blocking_call *call, struct client *c, void *arg)
{
    struct args *a = arg;
    (void)c;
    a->call = call;
    client_write(a->h, a->offset, a->take_block, a->at, a->size, on_done, a);
}

int blocking_write(struct blocking_client *b, struct client_handle *h, uint64_t offset,
                   struct buf *take_block, size_t at, size_t size)
{
    struct args a = {.h = h, .offset = offset, .take_block = take_block, .at = at, .size = size};
    return blocking_run(b, start_write, &a);
}
