/* Lock requests: flock, and fcntl with its locks of open file descriptions. They hold across all
 * mounts, and the kernel keeps none itself. After a lock is granted, the mount waits for the file's
 * delegation and gives the kernel the current size. Only then does it reply. */
#include "fuse/ops/ops.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

#include "common/base/xalloc.h"
#include "fuse/kernel/protocol.h"

#include "common/base/banned.h"
#include "client/api/page_cache.h"
#include "fuse/ops/removers.h"

/* A lock request. Unlike with struct request (request.h), a signal ends the wait at once, but only
 * the wait. The mount does not reply while it is unknown whether the lock was taken. */
struct lock_request {
    fuse_req_t req;
    struct client *client;
    uint64_t inode;              /* 0 for an unlock */
    struct loop_timer interrupt; /* libfuse allows no reply from inside its callback */
};

static void on_interrupt_timer(void *arg)
{
    struct lock_request *r = arg;
    client_lock_interrupt(r->client, r);
}

static void on_interrupt(fuse_req_t req, void *arg)
{
    struct lock_request *r = arg;
    (void)req;
    loop_timer_start_ms(&r->interrupt, 0);
}

static void answer_locked(void *arg)
{
    request_end_status(arg, 0);
}

/* The lock is taken in any case. Without the delegation, reads fail by themselves. */
static void on_size(void *arg, int status)
{
    if (status == 0)
        request_tell_size(arg, answer_locked);
    else
        answer_locked(arg);
}

/* The last holder may have made the file longer. For mappings and sendfile the kernel does not ask
 * for the size. */
static void on_locked(void *arg, int status)
{
    struct lock_request *r = arg;
    fuse_req_t req = r->req;
    uint64_t inode = r->inode;
    loop_timer_stop(&r->interrupt);
    fuse_req_interrupt_func(req, NULL, NULL);
    free(r);
    if (status != 0 || inode == 0) {
        respond_error(req, err_errno(status));
        return;
    }
    struct request *granted = request_new(req);
    granted->inode = inode;
    client_await_size(granted->m->client, inode, on_size, granted);
}

static void set_lock(fuse_req_t req, const struct fuse_file_info *fi,
                     const struct client_lock *lock, bool waits)
{
    struct mount *m = request_mount(req);
    struct lock_request *r = xmalloc(sizeof *r);
    *r = (struct lock_request){.req = req, .client = m->client};
    if (lock->type != LOCK_NONE)
        r->inode = client_handle_inode(open_file_of(req, fi)->handle);
    loop_timer_init(&r->interrupt, m->loop, on_interrupt_timer, r);
    fuse_req_interrupt_func(req, on_interrupt, r);
    client_lock(open_file_of(req, fi)->handle, lock, waits, on_locked, r);
}

static uint8_t type_of_flock(int operation)
{
    int type = operation & ~LOCK_NB;
    if (type == LOCK_EX)
        return LOCK_EXCLUSIVE;
    if (type == LOCK_SH)
        return LOCK_SHARED;
    return LOCK_NONE;
}

void ops_flock(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi, int operation)
{
    (void)inode;
    const struct mount *m = request_mount(req);
    struct client_lock lock = {.kind = LOCK_FLOCK,
                               .type = type_of_flock(operation),
                               .owner = fi->lock_owner,
                               .last = LOCK_END,
                               .pid = protocol_lock_process(m->request, m->request_size)};
    set_lock(req, fi, &lock, (operation & LOCK_NB) == 0);
}

/* ---- fcntl ---- */

static uint8_t type_of_fcntl(int type)
{
    if (type == F_WRLCK)
        return LOCK_EXCLUSIVE;
    if (type == F_RDLCK)
        return LOCK_SHARED;
    return LOCK_NONE;
}

static short fcntl_type_of(unsigned type)
{
    if (type == LOCK_EXCLUSIVE)
        return F_WRLCK;
    if (type == LOCK_SHARED)
        return F_RDLCK;
    return F_UNLCK;
}

static struct client_lock lock_of(const struct flock *l, const struct fuse_file_info *fi)
{
    return (struct client_lock){
        .kind = LOCK_FCNTL,
        .type = type_of_fcntl(l->l_type),
        .owner = fi->lock_owner,
        .first = (uint64_t)l->l_start,
        .last = l->l_len == 0 ? LOCK_END : (uint64_t)l->l_start + (uint64_t)l->l_len - 1,
        .pid = (uint32_t)l->l_pid};
}

void ops_setlk(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi, struct flock *lock,
               int waits)
{
    (void)inode;
    struct client_lock wanted = lock_of(lock, fi);
    if (wanted.type == LOCK_EXCLUSIVE)
        removers_note_write_lock(request_mount(req)->removers, fuse_req_ctx(req)->pid);
    set_lock(req, fi, &wanted, waits != 0);
}

static void on_found(void *arg, int status, const struct client_lock *lock)
{
    fuse_req_t req = request_end(arg);
    if (!req)
        return;
    if (status != 0) {
        respond_error(req, err_errno(status));
        return;
    }
    struct flock out = {.l_type = fcntl_type_of(lock->type),
                        .l_whence = SEEK_SET,
                        .l_start = (off_t)lock->first,
                        .l_len = lock->last == LOCK_END ? 0 : (off_t)(lock->last - lock->first + 1),
                        .l_pid = (pid_t)lock->pid};
    respond_lock(req, &out);
}

void ops_getlk(fuse_req_t req, fuse_ino_t inode, struct fuse_file_info *fi, struct flock *lock)
{
    (void)inode;
    struct client_lock wanted = lock_of(lock, fi);
    client_lock_find(open_file_of(req, fi)->handle, &wanted, on_found, request_new(req));
}
