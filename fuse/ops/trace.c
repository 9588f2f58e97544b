/* The trace of a mount's operations. The first ioctl of `cairn trace` starts it. Each finished call
 * then appends a record to a buffer, and each further ioctl takes records from it. There is one
 * reader at a time. While the buffer is full, records are dropped and counted. */
#include "fuse/ops/trace.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "fuse/ops/caller.h"
#include "fuse/ops/request.h"

#include "common/base/banned.h"

enum {
    IDLE_MS = 2000,       /* without a reader, the trace stops */
    BUFFER_MAX = 4 << 20, /* bytes; a slow reader must not hold up the mount */
    PATHS = 1024,         /* remembered, because each search takes long */
    PATH_KEPT_MS = 2000,  /* a rename on another host shows after that */
};

struct known_path {
    uint64_t inode, found_ms;
    char text[BUSIEST_FILE_MAX + 1];
};

struct trace {
    struct loop_timer idle;
    uint32_t reader; /* its thread */
    uint64_t min_us, dropped;
    struct bytes records;
    struct known_path paths[PATHS];
};

static const char *operation_name(uint32_t opcode)
{
    static const char *const names[] = {
        [FUSE_LOOKUP] = "lookup",
        [FUSE_GETATTR] = "getattr",
        [FUSE_SETATTR] = "setattr",
        [FUSE_READLINK] = "readlink",
        [FUSE_SYMLINK] = "symlink",
        [FUSE_MKNOD] = "mknod",
        [FUSE_MKDIR] = "mkdir",
        [FUSE_UNLINK] = "unlink",
        [FUSE_RMDIR] = "rmdir",
        [FUSE_RENAME] = "rename",
        [FUSE_LINK] = "link",
        [FUSE_OPEN] = "open",
        [FUSE_READ] = "read",
        [FUSE_WRITE] = "write",
        [FUSE_STATFS] = "statfs",
        [FUSE_RELEASE] = "release",
        [FUSE_FSYNC] = "fsync",
        [FUSE_SETXATTR] = "setxattr",
        [FUSE_GETXATTR] = "getxattr",
        [FUSE_LISTXATTR] = "listxattr",
        [FUSE_REMOVEXATTR] = "removexattr",
        [FUSE_FLUSH] = "close",
        [FUSE_OPENDIR] = "opendir",
        [FUSE_READDIR] = "readdir",
        [FUSE_RELEASEDIR] = "releasedir",
        [FUSE_FSYNCDIR] = "fsyncdir",
        [FUSE_GETLK] = "getlk",
        [FUSE_SETLK] = "setlk",
        [FUSE_SETLKW] = "setlkw",
        [FUSE_ACCESS] = "syncfs",
        [FUSE_CREATE] = "create",
        [FUSE_IOCTL] = "ioctl",
        [FUSE_FALLOCATE] = "fallocate",
        [FUSE_READDIRPLUS] = "readdir",
        [FUSE_RENAME2] = "rename",
        [FUSE_LSEEK] = "lseek",
        [FUSE_COPY_FILE_RANGE] = "copy_file_range",
    };
    return opcode < sizeof names / sizeof *names && names[opcode] ? names[opcode] : "other";
}

static const char *path_of(struct mount *m, uint64_t inode)
{
    struct known_path *p = &m->trace->paths[inode % PATHS];
    uint64_t now_ms = loop_now_ms();
    if (p->inode != inode || p->found_ms + PATH_KEPT_MS < now_ms || p->found_ms <= m->renamed_ms) {
        client_cached_path(m->client, inode, p->text);
        p->inode = inode;
        p->found_ms = now_ms;
    }
    return p->text;
}

void trace_add(struct mount *m, const struct timed_call *t)
{
    struct trace *trace = m->trace;
    char path[TRACE_PATH_SIZE];
    uint64_t duration_us = loop_now_us() - t->began_us;
    if (duration_us < trace->min_us || t->pid == trace->reader)
        return;
    if (trace->records.size >= BUFFER_MAX) {
        trace->dropped++;
        return;
    }
    const char *base = path_of(m, t->call.inode);
    (void)snprintf(path, sizeof path, "%s%s%.255s", base, t->name[0] && base[1] ? "/" : "",
                   t->name);
    pid_t process = caller_process((pid_t)t->pid);
    struct trace_record r = {.ended_ns = wall_now_ns(),
                             .duration_us = duration_us,
                             .pid = process ? (uint32_t)process : t->pid,
                             .uid = t->call.uid,
                             .bytes = t->call.read_bytes + t->call.write_bytes,
                             .error = t->call.error,
                             .path_size = strlen(path)};
    (void)snprintf(r.operation, sizeof r.operation, "%s", operation_name(t->opcode));
    static_assert(sizeof r.program == CALLER_NAME_SIZE, "both are the kernel's");
    caller_name((pid_t)t->pid, r.program);
    bytes_append(&trace->records, &r, sizeof r);
    bytes_append(&trace->records, path, r.path_size);
}

void trace_stop(struct mount *m)
{
    if (!m->trace)
        return;
    loop_timer_stop(&m->trace->idle);
    bytes_release(&m->trace->records);
    free(m->trace);
    m->trace = NULL;
}

static void on_idle(void *arg)
{
    trace_stop(arg);
}

/* Moves as many whole records as fit. */
static void take_records(struct bytes *records, struct trace_ioctl *out)
{
    for (struct trace_record r; out->size < records->size;
         out->size += (uint32_t)(sizeof r + r.path_size)) {
        memcpy(&r, records->data + out->size, sizeof r);
        if (out->size + sizeof r + r.path_size > sizeof out->records)
            break;
    }
    if (out->size == 0)
        return;
    memcpy(out->records, records->data, out->size);
    records->size -= out->size;
    memmove(records->data, records->data + out->size, records->size);
}

/* The trace shows all users and the whole mount. */
static bool may_trace(fuse_req_t req, uint64_t inode)
{
    const struct fuse_ctx *who = fuse_req_ctx(req);
    return (who->uid == 0 || who->uid == getuid()) && who->pid != 0 &&
           request_has_whole_mount(req, inode);
}

void trace_read(fuse_req_t req, uint64_t inode, struct slice in)
{
    struct mount *m = request_mount(req);
    const struct fuse_ctx *who = fuse_req_ctx(req);
    struct trace_ioctl out = {.is_new = false};
    if (!may_trace(req, inode) || in.size < sizeof out.min_us) {
        respond_error(req, EPERM);
        return;
    }
    if (m->trace && m->trace->reader != (uint32_t)who->pid) {
        if (caller_process((pid_t)m->trace->reader) != 0) {
            respond_error(req, EBUSY);
            return;
        }
        trace_stop(m);
    }
    if (!m->trace) {
        m->trace = xcalloc(1, sizeof *m->trace);
        m->trace->reader = (uint32_t)who->pid;
        loop_timer_init(&m->trace->idle, m->loop, on_idle, m);
        out.is_new = true;
    }
    memcpy(&m->trace->min_us, in.data, sizeof out.min_us);
    loop_timer_start_ms(&m->trace->idle, IDLE_MS);
    take_records(&m->trace->records, &out);
    out.dropped = m->trace->dropped;
    m->trace->dropped = 0;
    respond_ioctl(req, &out, offsetof(struct trace_ioctl, records) + out.size);
}
