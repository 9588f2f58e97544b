/* The image "mount": the real client, without FUSE. It takes leases and delegations as a mount
 * does. It has no page cache, so each invalidation is done at once. */
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/core/state.h"
#include "client/api/page_cache.h"
#include "client/api/succession.h"
#include "client/chunk/chunk_io.h"
#include "client/core/inode.h"
#include "client/file/file.h"
#include "common/base/xalloc.h"
#include "tests/sim/cluster/call.h"
#include "tests/sim/cluster/probe.h"

enum { LISTING_BYTES = 64 << 10 };

static struct loop *loop;
static struct client *client;
static uint64_t losses_told;
static bool is_successor, is_ending;
static int exit_status;
static char **arguments;
static struct ledger *ledger; /* or NULL */
static const struct call *starting;
static struct map inherited; /* number -> struct client_handle */

/* ---- replies ---- */

static void on_done(void *arg, int status)
{
    ((struct call *)arg)->was_local = arg == starting;
    if (!is_ending)
        probe_session(client_session(client));
    probe_call_done(arg, status);
}

static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    if (status == 0)
        ((struct call *)arg)->attr = *attr;
    on_done(arg, status);
}

static void on_opened(void *arg, int status, const struct client_opened *opened)
{
    if (status == 0)
        ((struct call *)arg)->handle.of_client = opened->handle;
    on_attr(arg, status, status == 0 ? &opened->attr : NULL);
}

static void on_listed(void *arg, int status, const struct client_dirent *entries, unsigned count,
                      bool is_end)
{
    struct call *call = arg;
    for (unsigned i = 0; status == 0 && i < count; i++) {
        call->offset = entries[i].cookie;
        call->each(call->arg, &entries[i]);
    }
    call->is_end = is_end;
    on_done(call, status);
}

static void on_synced(void *arg, int status)
{
    bool has_lost = !is_ending && client_has_lost(client, &losses_told);
    if (!is_ending && ((struct call *)arg)->inode == ROOT_INODE)
        has_lost |= client_take_directory_loss(client, ROOT_INODE);
    on_done(arg, status == 0 && has_lost ? -ERR_IO : status);
}

static void on_read(void *arg, int status, const struct slice *pieces, unsigned count, size_t size)
{
    struct call *call = arg;
    for (size_t i = 0, at = 0; status == 0 && i < count; at += pieces[i++].size)
        memcpy(call->data + at, pieces[i].data, pieces[i].size);
    call->size = size;
    on_done(call, status);
}

static void on_allocated(void *arg, int status)
{
    struct call *call = arg;
    call->is_left_dirty = status == 0 && client_handle_dirty(call->handle.of_client);
    on_done(call, status);
}

static void on_link_target(void *arg, int status, struct slice target)
{
    on_read(arg, status, &target, 1, target.size);
}

static void on_statfs(void *arg, int status, const struct client_statfs *statfs)
{
    struct call *call = arg;
    if (status == 0) {
        call->size = statfs->bytes_free;
        call->offset = statfs->bytes_total;
        call->other = statfs->files_free;
    }
    on_done(arg, status);
}

static void on_cloned(void *arg, int status, uint64_t size)
{
    ((struct call *)arg)->size = size;
    on_done(arg, status);
}

static void on_lock_found(void *arg, int status, const struct client_lock *lock)
{
    ((struct call *)arg)->other = lock->type;
    on_done(arg, status);
}

/* ---- succession, as in fuse/succession.c ---- */

static void hand_over(void *call)
{
    enum { LOOK_MS = 2 };
    static struct loop_timer look;
    if (!client_come_to_rest(client)) {
        loop_timer_init(&look, loop, hand_over, call);
        loop_timer_start_ms(&look, LOOK_MS);
        return;
    }
    client_hand_over(client);
    on_done(call, 0);
    CHECK(execv(arguments[0], arguments) == 0);
}

static void adopt(void *arg, uint64_t number, struct client_handle *h)
{
    (void)arg;
    (void)map_put(&inherited, number, h);
}

/* ---- calls ---- */

static struct buf *block_of(const struct call *call)
{
    struct buf *block = buf_create(call->size);
    memcpy(block->data, call->data, call->size);
    return block;
}

struct forgery {
    struct chunk_io io;
    struct call *call;
    struct list node;
};
static struct list forgeries; /* under way */

static void on_forged(struct chunk_io *io, int status)
{
    struct forgery *f = CONTAINER_OF(io, struct forgery, io);
    buf_unref(io->slices[0].buf);
    list_remove(&f->node);
    on_done(f->call, status);
    free(f);
}

/* The client ends only the requests of its files. */
static void cancel_forgeries(void)
{
    LIST_EACH_OF(struct forgery, f, &forgeries, node) {
        chunk_io_cancel(&f->io);
        on_forged(&f->io, -ERR_CANCELLED);
    }
}

/* It goes past all checks of the client. */
static void forge(struct call *call, const struct client_file *file)
{
    struct chunk_place place = file_locate(file, 0);
    if (!place.exists)
        return on_done(call, -ERR_NO_ENTRY);
    struct forgery *f = xmalloc(sizeof *f);
    struct buf *block = buf_create(BLOCK_SIZE);
    memset(block->data, 0xee, BLOCK_SIZE);
    *f = (struct forgery){
        .io = {.c = client,
               .kind = call->flags ? CHUNK_IO_CHANGE : CHUNK_IO_WRITE,
               .change = call->flags,
               .inode = place.id.inode,
               .id = place.id,
               .layout = place.layout,
               .length = call->flags == 0 || call->flags == CHANGE_ZERO ? BLOCK_SIZE : 0,
               .slices = {{block, 0, BLOCK_SIZE}},
               .slice_count = call->flags == 0,
               .done = on_forged},
        .call = call};
    list_append(&forgeries, &f->node);
    chunk_io_start(&f->io);
}

static void start_on_file(struct call *call, const struct client_caller *who)
{
    struct client_handle *h = call->handle.of_client;
    struct client_lock lock = {.kind = LOCK_FCNTL,
                               .type = call->flags,
                               .owner = call->tag,
                               .first = call->offset,
                               .last = call->size ? call->offset + call->size - 1 : LOCK_END};
    switch (call->kind) {
    case CALL_read:
        return client_read_direct(h, call->offset, call->size, on_read, call);
    case CALL_write:
        return (call->flags ? client_write_back : client_write_direct)(
            h, call->offset, block_of(call), 0, call->size, on_done, call);
    case CALL_append:
        call->append.is_direct = true;
        return client_append(h, &call->append, block_of(call), 0, call->size, on_done, call);
    case CALL_truncate:
        return client_truncate(h, who, call->offset, on_attr, call);
    case CALL_allocate:
        return client_fallocate(h, who, call->flags, call->offset, call->size, on_allocated, call);
    case CALL_clone:
        return client_clone(call->source.of_client, h, who, call->offset, call->size, NULL,
                            on_cloned, call);
    case CALL_flush:
        return client_flush(h, on_done, call);
    case CALL_fsync:
        return (call->flags ? client_fdatasync : client_fsync)(h, on_done, call);
    case CALL_lock:
        return client_lock(h, &lock, false, on_done, call);
    case CALL_find_lock:
        return client_lock_find(h, &lock, on_lock_found, call);
    case CALL_forge:
        return forge(call, h->file);
    case CALL_keep:
        call->other = ledger_new_key(ledger);
        client_handle_keep(h, call->other);
        return on_done(call, 0);
    case CALL_release:
        client_release(h);
        return on_done(call, 0);
    default:
        UNREACHABLE("call %d", call->kind);
    }
}

/* The simulated kernel allows everything. */
static struct client_caller caller_of(const struct call *call)
{
    uint32_t uid = call_uid(call);
    return (struct client_caller){
        .uid = uid, .gid = call->tag, .flags = uid ? CALLER_CHECKED : 0, .removal.id = call->tag};
}

/* A mount that has changed nothing yet becomes a clone of another by taking its session. */
static void swap_session(struct call *call)
{
    if (call->other != 0) {
        client->session.id = call->other;
        memcpy(&client->identity.client, call->data, sizeof(struct uuid));
    }
    call->other = client->session.id;
    memcpy(call->data, &client->identity.client, sizeof(struct uuid));
    on_done(call, 0);
}

static void start_call(struct call *call)
{
    struct client *c = client;
    const struct client_caller who = caller_of(call);
    struct slice name = slice_str(call->name ? call->name : "");
    if (is_ending)
        return; /* the end of the process fails the call */
    client_inodes_assert(c);
    switch (call->kind) {
    case CALL_lookup:
        return client_lookup(c, &who, call->inode, name, on_attr, call);
    case CALL_getattr:
        return client_getattr(c, &who, call->inode, on_attr, call);
    case CALL_setattr:
        return client_setattr(c, &who, call->inode, NULL, &call->set, on_attr, call);
    case CALL_mknod:
        return client_mknod(c, &who, call->inode, name, S_IFREG | 0644, 0, on_attr, call);
    case CALL_mkdir:
        return client_mkdir(c, &who, call->inode, name, 0755, on_attr, call);
    case CALL_symlink:
        return client_symlink(c, &who, call->inode, name, slice_of(call->data, call->size), on_attr,
                              call);
    case CALL_readlink:
        return client_readlink(c, &who, call->inode, on_link_target, call);
    case CALL_link:
        return client_link(c, &who, call->other, call->inode, name, on_attr, call);
    case CALL_unlink:
        return client_unlink(c, &who, call->inode, name, on_attr, call);
    case CALL_rmdir:
        return client_rmdir(c, &who, call->inode, name, on_attr, call);
    case CALL_rename:
        return client_rename(c, &who, call->inode, name, call->other, slice_str(call->other_name),
                             call->flags, on_attr, call);
    case CALL_list:
        return client_readdir(c, &who, call->inode, call->offset, LISTING_BYTES, on_listed, call);
    case CALL_sync:
        return call->inode == ROOT_INODE ? client_sync_all(c, on_synced, call)
                                         : client_write_out(c, false, on_synced, call);
    case CALL_statfs:
        return client_statfs(c, &who, call->inode, on_statfs, call);
    case CALL_create:
        return client_create_file(c, &who, call->inode, name, 0644, call->flags, on_opened, call);
    case CALL_open:
        return client_open(c, &who, call->inode, call->flags, on_opened, call);
    case CALL_inherit:
        call->handle.of_client = map_get(&inherited, call->other);
        return on_done(call, call->handle.of_client ? 0 : -ERR_NO_ENTRY);
    case CALL_kill:
        client_caller_died(c, call->inode);
        return on_done(call, 0);
    case CALL_hand_over:
        return hand_over(call);
    case CALL_session:
        return swap_session(call);
    default:
        return start_on_file(call, &who);
    }
}

static void start(void *call)
{
    starting = call;
    start_call(call);
    starting = NULL;
}

/* This thread stands for the kernel. */
static void *receive_calls(void *arg)
{
    for (;;)
        loop_post(loop, start, probe_next_call());
    return arg;
}

/* ---- life ---- */

static void on_closed(void *arg, int status)
{
    (void)arg;
    if (status == 0 && exit_status == 0)
        probe_unmounted();
    loop_stop(loop);
}

static void end(void *arg)
{
    if (client && !is_ending) {
        is_ending = true;
        cancel_forgeries();
        client_close(client, on_closed, arg);
    }
}

static void on_signal(void *arg, int signal_number)
{
    (void)signal_number;
    if (!client)
        exit(0);
    end(arg);
}

static void on_over(void *arg, int status, const char *why)
{
    (void)printf("over: %s: %s\n", err_name(status), why);
    exit_status = 1;
    loop_post(loop, end, arg);
}

static void invalidated(void *inode)
{
    if (!is_ending)
        client_invalidated(client, (uintptr_t)inode);
}

static void on_inval(void *arg, uint64_t inode, const struct deleg_range *ranges, unsigned count)
{
    (void)arg, (void)ranges, (void)count;
    if (is_ending)
        client_invalidated(client, inode);
    else
        loop_post(loop, invalidated, (void *)(uintptr_t)inode);
}

static void on_news(void *arg, const struct client_news *news)
{
    (void)arg;
    if (!client->session.is_leaving) /* else a late call has found the session closed */
        probe_news(news);
}

static void on_ready(void *arg, int status, struct client *take_client, const char *why)
{
    pthread_t thread;
    if (status != 0) {
        (void)printf("cannot mount: %s\n", why);
        exit_status = 1;
        loop_stop(loop);
        return;
    }
    client = take_client;
    client_on_inval(client, on_inval, arg);
    client_on_news(client, on_news, arg);
    client_on_over(client, on_over, arg);
    if (is_successor)
        client_restore(client, adopt, arg);
    losses_told = client_losses_told(client);
    probe_session(client_session(client));
    CHECK(pthread_create(&thread, NULL, receive_calls, arg) == 0);
}

int main(int argc, char **argv)
{
    (void)argc;
    arguments = argv;
    list_init(&forgeries);
    if (probe_has_ledger())
        ledger = ledger_open(open(LEDGER_PATH, O_RDWR), SUCCESSION_FORMAT);
    is_successor = ledger && ledger_find(ledger, KEPT_SESSION, 0, NULL);
    loop = loop_create();
    loop_watch_signals(loop, on_signal, NULL);
    struct client_options options = {
        .cluster = CLIENT_DIR_DEFAULT, .mount = "/mnt", .ledger = ledger};
    probe_mount_options(&options);
    client_create(loop, &options, on_ready, NULL);
    loop_run(loop);
    return exit_status;
}
