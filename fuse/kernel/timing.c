/* Times the kernel's requests from their arrival to their reply. */
#include "fuse/kernel/timing.h"

#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct call {
    uint64_t inode, began_us;
    uint32_t opcode, uid;
};

/* The others get no reply, or no program has caused them. */
static bool is_call(uint32_t opcode)
{
    return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT &&
           opcode != FUSE_NOTIFY_REPLY && opcode != FUSE_INIT && opcode != FUSE_DESTROY;
}

void timing_begin(struct map *calls, const uint8_t *request, size_t size)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return;
    memcpy(&header, request, sizeof header);
    if (!is_call(header.opcode))
        return;
    struct call *call = xmalloc(sizeof *call);
    *call = (struct call){.inode = header.nodeid,
                          .began_us = loop_now_us(),
                          .opcode = header.opcode,
                          .uid = header.uid};
    free(map_put(calls, header.unique, call));
}

bool timing_is_running(const struct map *calls, const uint8_t *request, size_t size)
{
    struct fuse_in_header header;
    if (size < sizeof header)
        return false;
    memcpy(&header, request, sizeof header);
    return is_call(header.opcode) && map_get(calls, header.unique);
}

bool timing_end(struct map *calls, const struct iovec *message, int count,
                struct client_call *ret_call)
{
    const struct fuse_out_header *header = message[0].iov_base;
    struct call *call = header->unique != 0 ? map_remove(calls, header->unique) : NULL;
    if (!call)
        return false;
    *ret_call =
        (struct client_call){.inode = call->inode, .uid = call->uid, .error = -header->error};
    if (call->opcode != FUSE_SETLKW) /* the program has asked to wait */
        ret_call->duration_us = loop_now_us() - call->began_us;
    if (call->opcode == FUSE_READ)
        ret_call->read_bytes = header->len - (uint32_t)sizeof *header;
    if (call->opcode == FUSE_WRITE && count > 1)
        ret_call->write_bytes = ((const struct fuse_write_out *)message[1].iov_base)->size;
    free(call);
    return true;
}

void timing_release(struct map *calls)
{
    MAP_EACH(e, calls)
        free(e->value);
    map_release(calls);
}
