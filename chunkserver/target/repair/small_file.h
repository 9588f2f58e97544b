/* Small files with a checksum in a target's directory. Both functions wait for the disk. */
#ifndef CAIRN_CHUNKSERVER_TARGET_REPAIR_SMALL_FILE_H
#define CAIRN_CHUNKSERVER_TARGET_REPAIR_SMALL_FILE_H

#include "common/base/bytes.h"

struct small_file {
    const char *name, *fresh_name;
    uint64_t magic;
};
/* Replaces the file atomically and durably. Returns 0 or a negated err. */
int small_file_write(int dir, const struct small_file *file, struct slice contents);
/* Appends the contents; nothing if the file is missing or damaged. */
void small_file_read(int dir, const struct small_file *file, struct bytes *out);

#endif
