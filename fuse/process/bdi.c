/* The kernel's read-ahead for a mount. */
#include "fuse/process/bdi.h"

#include <stdio.h>

#include "common/base/err.h"

#include "common/base/banned.h"

int bdi_set_read_ahead(const uint32_t device[2], unsigned read_ahead_kb)
{
    char knob[128];
    snprintf(knob, sizeof knob, "/sys/class/bdi/%u:%u/read_ahead_kb", device[0], device[1]);
    FILE *file = fopen(knob, "we");
    if (!file)
        return err_from_errno(errno);
    int written = fprintf(file, "%u\n", read_ahead_kb);
    int closed = fclose(file);
    return written > 0 && closed == 0 ? 0 : -ERR_IO;
}
