/* The FUSE session on the client's loop: it mounts, carries requests and replies between the kernel
 * and libfuse, and passes the client's invalidations to the notifier.
 *
 * This file reads /dev/fuse itself, and the handlers reply through respond.h. So the mount sees
 * each message:
 *   1. handle_one reads a request into a *block*, a buffer that a large WRITE keeps for its data.
 *   2. `handle` records its start, for the statistics and the barriers.
 *   3. The *lock filter* holds it back if its process may have lost a lock, and later calls
 *      mount_process or mount_refuse.
 *   4. mount_process has libfuse call the handler in mount_ops. If that does not reply at once, the
 *      lock filter keeps the request, so that it can be run again.
 *   5. The handler replies, which records the end. */
#define _GNU_SOURCE /* statx, dup3 */
#include "fuse/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/kernel.h"
#include "common/base/xalloc.h"
#include "fuse/ops/directory.h"
#include "fuse/ops/lock_filter.h"
#include "fuse/kernel/moved.h"
#include "fuse/kernel/invalidate.h"
#include "fuse/ops/namer.h"
#include "fuse/ops/ops.h"
#include "fuse/kernel/protocol.h"
#include "fuse/process/remount.h"
#include "fuse/ops/removers.h"
#include "fuse/ops/size_watch.h"
#include "fuse/kernel/side_replies.h"
#include "fuse/kernel/timing.h"
#include "fuse/ops/trace.h"
#include "fuse/ops/write_backs.h"

#include "common/base/banned.h"
#include "client/api/page_cache.h"

enum { MOUNT_REQUESTS_PER_WAKE = 32 }; /* then the loop flushes what they asked for */

static const struct fuse_lowlevel_ops mount_ops = {
    .lookup = ops_lookup,
    .forget = ops_forget,
    .getattr = ops_getattr,
    .setattr = ops_setattr,
    .readlink = ops_readlink,
    .mknod = ops_mknod,
    .mkdir = ops_mkdir,
    .unlink = ops_unlink,
    .rmdir = ops_rmdir,
    .symlink = ops_symlink,
    .rename = ops_rename,
    .link = ops_link,
    .statfs = ops_statfs,
    .ioctl = ops_ioctl,
    .getxattr = ops_getxattr,
    .setxattr = ops_setxattr,
    .removexattr = ops_removexattr,
    .listxattr = ops_listxattr,
    .opendir = ops_opendir,
    .readdir = ops_readdir,
    .readdirplus = ops_readdirplus,
    .releasedir = ops_releasedir,
    .fsyncdir = ops_fsyncdir,
    .access = ops_syncfs, /* protocol_translate turns SYNCFS into ACCESS */
    .open = ops_open,
    .create = ops_create,
    .read = ops_read,
    .write = ops_write,
    .flush = ops_flush,
    .release = ops_release,
    .fsync = ops_fsync,
    .fallocate = ops_fallocate,
    .copy_file_range = ops_copy_range,
    .lseek = ops_lseek,
    .getlk = ops_getlk,
    .setlk = ops_setlk,
    .flock = ops_flock,
};

/* ---- between libfuse and the kernel ---- */

void mount_stop(struct mount *m)
{
    if (m->ended)
        return;
    m->ended = true;
    loop_watch_release(&m->watch);
    namer_stop(m->namer);
    client_on_attr_recall(m->client, (struct client_attr_hooks){0});
    lock_filter_stop(m->lock_filter);
    m->on_end(m->arg);
}

static void mount_process(struct mount *m, struct buf *block, const uint8_t *request, size_t size)
{
    struct fuse_buf buffer = {.mem = (void *)(uintptr_t)request, .size = size};
    m->request = request;
    m->request_size = size;
    m->request_block = block;
    m->is_block_taken = false;
    m->unclaimed = timing_find(&m->calls, request, size);
    if (protocol_is_known(request))
        fuse_session_process_buf(m->session, &buffer);
    m->request = NULL;
    m->request_size = 0;
    /* It has reached no handler. If libfuse has refused it, the kernel ignores this second reply.
     */
    if (m->unclaimed)
        respond_refuse(m, m->unclaimed, ENOSYS);
    m->unclaimed = NULL;
    if (timing_find(&m->calls, request, size))
        lock_filter_keep(m->lock_filter, m->is_block_taken ? block : NULL, request, size);
    if (m->is_block_taken && block == m->block) {
        buf_unref(m->block);
        m->block = NULL;
    }
}

/* Fails a request whose process has lost a lock. A read gets ENOLCK, because SQLite would take EIO
 * for a malformed database (L41). The bytes of a WRITE may be in the kernel's pages already, so
 * ops_write must fail that request, and invalidate them. */
static void mount_refuse(struct mount *m, struct buf *block, const uint8_t *request, size_t size)
{
    struct fuse_in_header in;
    memcpy(&in, request, sizeof in);
    int error = in.opcode == FUSE_READ ? ENOLCK : EIO;
    m->is_refusing = in.opcode == FUSE_WRITE;
    if (m->is_refusing)
        mount_process(m, block, request, size);
    else
        respond_refuse(m, timing_find(&m->calls, request, size), error);
    m->is_refusing = false;
}

static uint8_t *request_space(struct mount *m)
{
    if (!m->block)
        m->block = buf_create(MOUNT_BLOCK_SIZE);
    return m->block->data + MOUNT_READ_AT;
}

/* True if the request is INIT. It is saved in the ledger, and a successor replays it to learn the
 * kernel's traits. */
static bool take_init(struct mount *m, const uint8_t *request, size_t size)
{
    struct fuse_in_header header;
    struct fuse_init_out out;
    if (!protocol_accept_init(request, size, &out, &m->kernel))
        return false;
    memcpy(&header, request, sizeof header);
    if (!ledger_find(m->ledger, KEPT_INIT, 0, NULL)) {
        struct fuse_out_header head = {.len = sizeof head + sizeof out, .unique = header.unique};
        const struct iovec reply[] = {{&head, sizeof head}, {&out, sizeof out}};
        ledger_put(m->ledger, KEPT_INIT, 0, slice_of(m->device, sizeof m->device),
                   slice_of(request, size));
        (void)!writev(fuse_session_fd(m->session), reply, 2); /* a read shows an unmount, too */
    }
    m->ready = true;
    write_backs_start(m);
    if (m->on_ready)
        m->on_ready(m->arg);
    return true;
}

static void handle(struct mount *m, const uint8_t *request, size_t size)
{
    struct fuse_in_header header;
    if (!m->ready && take_init(m, request, size))
        return;
    memcpy(&header, request, sizeof header);
    /* Tells a handover that its trial process uses this mount. */
    if ((pid_t)header.pid == m->watched)
        m->watched = 0;
    replies_on_request(&m->replies, (pid_t)header.pid, header.opcode);
    if (write_backs_take_marker(m, request, size))
        return;
    if (!(m->flags & MS_RDONLY))
        namer_note(m->namer, header.uid, header.gid);
    const struct timed_call *t = timing_begin(&m->calls, request, size, m->trace != NULL);
    if (t)
        barriers_on_request(&m->barriers, &t->barrier, t->began_us / 1000);
    if (lock_filter_lets_pass(m->lock_filter, request, size))
        mount_process(m, m->block, request, size);
}

void mount_replay(struct mount *m, struct slice request)
{
    CHECK(request.size <= MOUNT_WRITE_MAX);
    handle(m, memcpy(request_space(m), request.data, request.size), request.size);
}

/* False when there is nothing more to read now. SIGKILL often strikes as the read returns. So the
 * request's start goes straight into the ledger, where a successor finds a close (L48). */
static bool handle_one(struct mount *m)
{
    uint8_t *at = request_space(m);
    const struct iovec parts[] = {
        {ledger_scratch(m->ledger), LEDGER_SCRATCH_BYTES},
        {at + LEDGER_SCRATCH_BYTES, MOUNT_BLOCK_SIZE - MOUNT_READ_AT - LEDGER_SCRATCH_BYTES}};
    ssize_t size = readv(fuse_session_fd(m->session), parts, 2);
    if (size < 0) {
        if (errno == EINTR || errno == ENOENT) /* ENOENT: the request was interrupted before */
            return true;
        if (errno != EAGAIN)
            mount_stop(m); /* ENODEV: unmounted */
        return false;
    }
    memcpy(at, parts[0].iov_base, LEDGER_SCRATCH_BYTES);
    handle(m, at, protocol_translate(at, (size_t)size, m->kernel.has_long_setxattr));
    memset(ledger_scratch(m->ledger), 0, sizeof(struct fuse_in_header));
    return true;
}

static void on_readable(void *arg)
{
    struct mount *m = arg;
    for (unsigned i = 0; i < MOUNT_REQUESTS_PER_WAKE; i++)
        if (!handle_one(m))
            return;
}

/* ---- the mount point ---- */

/* With no field requested and no sync, the kernel sends no request to the mount. */
static bool device_at(const char *path, uint32_t ret_device[2])
{
    struct statx st;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &st) != 0)
        return false;
    ret_device[0] = st.stx_dev_major;
    ret_device[1] = st.stx_dev_minor;
    return true;
}

bool mount_is_in_place(const struct mount *m)
{
    uint32_t device[2];
    struct pollfd end = {.fd = fuse_session_fd(m->session)};
    if (poll(&end, 1, 0) != 0)
        return false; /* unmounted: its device number may be another one's by now */
    return device_at(m->mount_point, device) && device[0] == m->device[0] &&
           device[1] == m->device[1];
}

/* Unmounts, but never another mount that has taken this one's path. fuse_session_unmount detaches
 * whatever is at the path, unless its descriptor shows that the mount has ended. A fresh descriptor
 * of /dev/fuse shows the same, so it replaces the real one in that case. */
static void unmount_own(struct mount *m)
{
    if (!m->has_mounted) /* libfuse does not know the path */
        return;
    if (!mount_is_in_place(m)) {
        int unused = open("/dev/fuse", O_RDWR | O_CLOEXEC);
        if (unused < 0)
            return;
        (void)dup3(unused, fuse_session_fd(m->session), O_CLOEXEC);
        close(unused);
    }
    fuse_session_unmount(m->session);
}

/* ---- life ---- */

static void on_discard(void *arg, uint64_t inode)
{
    struct mount *m = arg;
    invalidate_inode(m->invalidations,
                     inode); /* before the next delegation, which may push a new size */
}

static void on_invalidated(void *arg, uint64_t inode, int status)
{
    struct mount *m = arg;
    if (status != 0 || m->ended)
        return;
    barriers_on_invalidation(&m->barriers, inode, false);
    client_invalidated(m->client, inode);
}

/* The client returns a delegation, and needs the kernel to drop these pages. */
static void on_inval(void *arg, uint64_t inode, const struct deleg_range *ranges, unsigned count)
{
    struct mount *m = arg;
    if (m->ended) { /* the kernel has no pages any more */
        client_invalidated(m->client, inode);
        return;
    }
    barriers_on_invalidation(&m->barriers, inode, true);
    invalidate_ranges(m->invalidations, inode, ranges, count,
                      (struct invalidate_wait){.done = on_invalidated, .arg = m});
}

static bool has_taken_attr(void *arg, uint64_t inode)
{
    struct mount *m = arg;
    return replies_are_taken(&m->replies, inode, loop_now_ms());
}

static void on_attr_invalidated(void *arg, uint64_t inode, int status)
{
    struct mount *m = arg;
    if (status != 0 || m->ended)
        return;
    m->replies.invalidated_ms = loop_now_ms();
    client_attr_invalidated(m->client, inode);
}

static bool invalidate_attr(void *arg, uint64_t inode)
{
    struct mount *m = arg;
    if (m->ended)
        return false;
    invalidate_attributes(m->invalidations, inode,
                          (struct invalidate_wait){.done = on_attr_invalidated, .arg = m});
    return true;
}

static void crash(void *arg, int status)
{
    (void)arg, (void)status;
    abort();
}

/* No notifier can be started, so the kernel would keep serving stale pages. The process writes its
 * data out and crashes, because a successor may be able to start one. */
static void on_no_notifier(void *arg)
{
    struct mount *m = arg;
    if (m->ended)
        return;
    loop_watch_read(&m->watch, false);
    client_write_out(m->client, true, crash, NULL);
}

static struct fuse_session *make_session(struct mount *m, const struct mount_options *options)
{
    char name[] = "cairn-mount", flag[] = "-o", none[] = "";
    char *flags = xstrdup(options->mount_flags ? options->mount_flags : none);
    char *argv[] = {name, flag, flags, NULL};
    struct fuse_args args = FUSE_ARGS_INIT(flags[0] ? 3 : 1, argv);
    struct fuse_session *session = fuse_session_new(&args, &mount_ops, sizeof mount_ops, m);
    fuse_opt_free_args(&args);
    free(flags);
    return session;
}

static int mount_in_kernel(struct mount *m, const struct mount_options *options,
                           struct err_text *why)
{
    const char *path = options->mount_point;
    if (fuse_session_mount(m->session, path) != 0)
        return err_set(ERR_IO, why, "cannot mount on %s: %s", path,
                       access("/dev/fuse", R_OK | W_OK) == 0 ? "refused by the system"
                                                             : "/dev/fuse is not accessible");
    m->has_mounted = true;
    (void)device_at(path, m->device);
    int error =
        options->flags & MS_NOSYMFOLLOW ? remount_in_kernel(path, MS_BIND | options->flags) : 0;
    return error == 0 ? 0
                      : err_set(ERR_IO, why, "cannot mount on %s with nosymfollow: %s", path,
                                strerror(error));
}

/* libfuse takes an open connection by a path of this form, and mounts nothing. */
static int adopt_connection(struct mount *m, int served, struct err_text *why)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/dev/fd/%d", served);
    if (fuse_session_mount(m->session, path) != 0)
        return err_set(ERR_IO, why, "libfuse does not accept the connection of the running mount");
    return 0;
}

/* libfuse takes no request before an INIT, but must not answer that of the kernel. So it gets one
 * that offers no feature. The kernel ignores the reply, whose number it does not know. */
static int start_session(struct mount *m, struct err_text *why)
{
    struct {
        struct fuse_in_header header;
        struct fuse_init_in in;
    } init = {{.len = sizeof init, .opcode = FUSE_INIT, .unique = UINT64_C(1) << 62},
              {.major = FUSE_KERNEL_VERSION, .minor = PROTOCOL_MINOR}};
    fuse_session_process_buf(m->session, &(struct fuse_buf){.mem = &init, .size = sizeof init});
    if (fuse_session_exited(m->session))
        return err_set(ERR_IO, why, "libfuse %s cannot start a session", fuse_pkgversion());
    return 0;
}

static int attach(struct mount *m, const struct mount_options *options, struct err_text *why)
{
    int status = options->served ? adopt_connection(m, options->served, why)
                                 : mount_in_kernel(m, options, why);
    if (status == 0)
        status = start_session(m, why);
    struct invalidations_options notifier = {.device = fuse_session_fd(m->session),
                                             .lifeline =
                                                 options->anchor ? options->anchor->lifeline : -1,
                                             .mount_point = options->mount_point,
                                             .is_patient = options->is_patient,
                                             .on_failure = on_no_notifier,
                                             .arg = m};
    if (status == 0)
        status = invalidations_create(m->loop, &notifier, &m->invalidations, why);
    if (status != 0 && m->has_mounted)
        fuse_session_unmount(m->session);
    return status;
}

int mount_create(struct client *client, const struct mount_options *options,
                 struct mount **ret_mount, struct err_text *why)
{
    struct mount *m = xcalloc(1, sizeof *m);
    list_init(&m->files);
    list_init(&m->held_reads);
    list_init(&m->appends);
    list_init(&m->directories);
    m->client = client;
    m->ledger = options->ledger;
    m->loop = client_loop(client);
    m->flags = options->flags;
    m->options_text = options->options_text ? options->options_text : "";
    m->live_inodes = options->live_inodes;
    m->shows_subdirectory = options->shows_subdirectory;
    m->on_ready = options->on_ready;
    m->on_remount = options->on_remount;
    m->on_end = options->on_end;
    m->arg = options->arg;
    m->session = make_session(m, options);
    if (!m->session) {
        free(m);
        return err_set(ERR_CONFIG, why, "mount options rejected: %s", options->mount_flags);
    }
    int status = attach(m, options, why);
    if (status != 0) {
        fuse_session_destroy(m->session);
        free(m);
        return status;
    }
    m->groups = xmalloc(GROUPS_MAX * sizeof *m->groups);
    map_init(&m->handles, 0);
    map_init(&m->calls, 0);
    map_init(&m->claimed, 0);
    map_init(&m->names, 0);
    m->lock_filter = lock_filter_create(m, mount_process, mount_refuse);
    m->removers = removers_create(m->ledger);
    m->namer = namer_create(client);
    m->mount_point = options->mount_point;
    int fd = fuse_session_fd(m->session);
    int flags = fcntl(fd, F_GETFL);
    CHECK(flags >= 0 && fcntl(fd, F_SETFL, flags | O_NONBLOCK) == 0);
    m->side_replies = side_replies_create(m->loop, fd, respond_count, m);
    m->bulk_replies = (struct bulk_replies){
        .loop = m->loop, .client = client, .device = fd, .sent = respond_count, .arg = m};
    bulk_replies_init(&m->bulk_replies);
    client_on_discard(client, on_discard, m);
    client_on_inval(client, on_inval, m);
    client_on_attr_recall(client, (struct client_attr_hooks){has_taken_attr, invalidate_attr, m});
    m->kernel.keeps_size_of_copy = !kernel_is_before(5, 16);
    m->kernel.copies_write_backs = kernel_is_before(6, 16);
    m->kernel.detaches_on_error = kernel_is_before(7, 3);
    write_backs_init(m);
    loop_watch_init(&m->watch, m->loop, fd, on_readable, NULL, m);
    loop_watch_read(&m->watch, true);
    *ret_mount = m;
    return 0;
}

void mount_destroy(struct mount *m)
{
    m->ended = true;
    loop_watch_release(&m->watch);
    bulk_replies_release(&m->bulk_replies);
    invalidations_destroy(m->invalidations);
    write_backs_release(m);
    unmount_own(m); /* waits for no reply of this process */
    side_replies_destroy(m->side_replies);
    fuse_session_destroy(m->session);
    lock_filter_destroy(m->lock_filter);
    removers_destroy(m->removers);
    namer_destroy(m->namer);
    LIST_EACH_OF(struct open_file, file, &m->files, node) {
        size_watch_destroy(file->watch);
        free(file); /* the client has ended its handle */
    }
    LIST_EACH_OF(struct directory, d, &m->directories, node)
        ops_close_directory(m, d);
    buf_unref(m->block);
    free(m->groups);
    map_release(&m->handles);
    map_release(&m->claimed);
    timing_release(&m->calls);
    trace_stop(m);
    moved_release(&m->names);
    free(m);
}
