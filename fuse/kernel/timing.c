/* Times the kernel's requests from their arrival to their reply. */
#include "fuse/kernel/timing.h"

#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "fuse/kernel/protocol.h"

#include "common/base/banned.h"

/* True for a request that a program has caused, and that gets a reply. */
static bool is_call(uint32_t opcode)
{
    return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT &&
           opcode != FUSE_NOTIFY_REPLY && opcode != FUSE_INIT && opcode != FUSE_DESTROY;
}

/* Where the name of a directory entry begins behind the header; -1 if the request has none. */
static int name_offset(uint32_t opcode)
{
    switch (opcode) {
    case FUSE_LOOKUP:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_SYMLINK:
        return 0;
    case FUSE_MKDIR:
        return sizeof(struct fuse_mkdir_in);
    case FUSE_MKNOD:
        return sizeof(struct fuse_mknod_in);
    case FUSE_CREATE:
        return sizeof(struct fuse_create_in);
    case FUSE_LINK:
        return sizeof(struct fuse_link_in);
    case FUSE_RENAME:
        return sizeof(struct fuse_rename_in);
    case FUSE_RENAME2:
        return sizeof(struct fuse_rename2_in);
    default:
        return -1;
    }
}

static struct slice name_in(const uint8_t *request, size_t size, uint32_t opcode)
{
    int offset = name_offset(opcode);
    size_t at = sizeof(struct fuse_in_header) + (size_t)offset;
    if (offset < 0 || at >= size)
        return slice_str("");
    return slice_of(request + at, strnlen((const char *)request + at, size - at));
}

const struct timed_call *timing_begin(struct map *calls, const uint8_t *request, size_t size,
                                      bool keeps_name)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return NULL;
    memcpy(&header, request, sizeof header);
    if (!is_call(header.opcode))
        return NULL;
    struct slice name = keeps_name ? name_in(request, size, header.opcode) : slice_str("");
    struct timed_call *t = xmalloc(sizeof *t + name.size + 1);
    *t = (struct timed_call){.call = {.inode = header.nodeid, .uid = header.uid},
                             .barrier = protocol_barrier_request(request, size),
                             .began_us = loop_now_us(),
                             .opcode = header.opcode,
                             .pid = header.pid,
                             .is_direct_read = protocol_is_direct_read(request, size)};
    memcpy(t->name, name.data, name.size);
    t->name[name.size] = '\0';
    free(map_put(calls, header.unique, t));
    return t;
}

struct timed_call *timing_find(const struct map *calls, const uint8_t *request, size_t size)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return NULL;
    memcpy(&header, request, sizeof header);
    return is_call(header.opcode) ? map_get(calls, header.unique) : NULL;
}

void timing_end(struct map *calls, struct timed_call *t, int error, size_t bytes)
{
    (void)map_remove(calls, t->barrier.unique);
    t->call.error = error;
    if (t->opcode != FUSE_SETLKW) /* a wait for a lock is no latency */
        t->call.duration_us = loop_now_us() - t->began_us;
    if (t->opcode == FUSE_READ)
        t->call.read_bytes = (uint32_t)bytes;
    if (t->opcode == FUSE_WRITE)
        t->call.write_bytes = (uint32_t)bytes;
}

void timing_release(struct map *calls)
{
    MAP_EACH(e, calls)
        free(e->value);
    map_release(calls);
}
