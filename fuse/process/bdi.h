/* The kernel's read-ahead for a mount. */
#ifndef CAIRN_FUSE_PROCESS_BDI_H
#define CAIRN_FUSE_PROCESS_BDI_H

#include <stdint.h>

/* Of the mount with this major and minor number. Root only. 0 or a negated enum err. */
int bdi_set_read_ahead(const uint32_t device[2], unsigned read_ahead_kb);

#endif
