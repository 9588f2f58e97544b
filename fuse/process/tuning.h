/* The kernel's settings for a mount, in /sys and /proc. `device` is its major and minor number. */
#ifndef CAIRN_FUSE_PROCESS_TUNING_H
#define CAIRN_FUSE_PROCESS_TUNING_H

#include <stdint.h>

/* Read-aheads, write-backs and asynchronous calls under way, as INIT asks for. The kernel's 12
 * would leave a chain of 1 MiB reads idle. */
enum { TUNING_BACKGROUND = 128 };

/* Root only. 0 or a negated enum err. */
int tuning_set_read_ahead(const uint32_t device[2], unsigned read_ahead_kb);

/* Raises the limit of background requests to `count`, as far as the kernel lets this user. */
void tuning_raise_background(const uint32_t device[2], unsigned count);
/* That limit, or a lower number if the kernel does not show it. */
unsigned tuning_background(const uint32_t device[2]);

/* Makes the OOM killer choose this process and its later children last, because all programs of the
 * host depend on them. Does nothing without root, or if the administrator has chosen a score. */
void tuning_avoid_oom_killer(void);

#endif
