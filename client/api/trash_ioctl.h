/* How a program without a key reaches the trash: by an ioctl on an open directory of a mount. The
 * mount sends the request with the caller's ids, and with that directory as `top`
 * (docs/internals/trash.md, "Without a key"). An open file takes only meta_usage. */
#ifndef CAIRN_CLIENT_API_TRASH_IOCTL_H
#define CAIRN_CLIENT_API_TRASH_IOCTL_H

#include <sys/ioctl.h>

#include "common/wire/types.h"

struct trash_ioctl {
    int32_t status; /* of the reply: 0 or a negated enum err */
    uint16_t code;  /* MSG_ of the request, then of the reply */
    uint16_t size;  /* of the body */
    uint8_t body[TRASH_MESSAGE_MAX];
};
#define TRASH_IOCTL _IOWR(0xca, 2, struct trash_ioctl)

/* The kernel passes an ioctl on even where the mount, or a bind mount of it, is read-only. It
 * refuses setxattr there. So changes need a descriptor on which the thread that opened it has set
 * this attribute. Nothing is stored. */
#define TRASH_XATTR_WRITABLE "system.cairn.writable"

#endif
