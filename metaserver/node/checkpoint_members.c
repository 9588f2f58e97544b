/* The file checkpoint.members: a second copy of the Raft configuration in the newest checkpoint.
 *
 * A start with a trusted database needs nothing else from a checkpoint. But it must not guess the
 * members, or two quorums could form. With this copy it survives the damage of all checkpoints.
 *
 * The file is not flushed, and a failed write is ignored. A reader believes it only if it is whole,
 * and names the checkpoint in question. */
#include "config.h"
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/wire/prim.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/store/log_files.h"

enum { PATH_SIZE = 4096, ID_BYTES = 16, CRC_BYTES = 4, HEAD_BYTES = CRC_BYTES + ID_BYTES };

static int open_copy(const struct metaserver *m, int flags)
{
    char path[PATH_SIZE];
    int size = snprintf(path, sizeof path, "%s/checkpoint.members", m->options.data);
    CHECK(size > 0 && size < PATH_SIZE);
    return open(path, flags | O_CLOEXEC, 0640);
}

void meta_store_members(const struct metaserver *m, struct checkpoint_id id,
                        const struct raft_config *config)
{
    uint8_t bytes[HEAD_BYTES + RAFT_CONFIG_BYTES_MAX];
    size_t size = HEAD_BYTES + raft_config_encode(config, bytes + HEAD_BYTES);
    store_u64(bytes + CRC_BYTES, id.index);
    store_u64(bytes + CRC_BYTES + 8, id.term);
    store_u32(bytes, checksum_crc32(0, bytes + CRC_BYTES, size - CRC_BYTES));
    int fd = open_copy(m, O_WRONLY | O_CREAT | O_TRUNC);
    if (fd < 0)
        return;
    (void)log_write_all(fd, bytes, size, 0);
    (void)close(fd);
}

bool meta_load_members(const struct metaserver *m, struct checkpoint_id id,
                       struct raft_config *ret_config)
{
    uint8_t bytes[HEAD_BYTES + RAFT_CONFIG_BYTES_MAX];
    int fd = open_copy(m, O_RDONLY);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, bytes, sizeof bytes);
    (void)close(fd);
    return size > HEAD_BYTES &&
           load_u32(bytes) == checksum_crc32(0, bytes + CRC_BYTES, (size_t)size - CRC_BYTES) &&
           load_u64(bytes + CRC_BYTES) == id.index && load_u64(bytes + CRC_BYTES + 8) == id.term &&
           raft_config_decode(slice_of(bytes + HEAD_BYTES, (size_t)size - HEAD_BYTES),
                              ret_config) == 0;
}
