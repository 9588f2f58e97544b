/* Waits until the cluster has all files that programs have closed on this mount. Any open directory
 * of the mount will do. Unlike fsync, it neither reports nor clears an error, which may be meant
 * for a program in another volume. */
#ifndef CAIRN_CLIENT_API_WRITE_OUT_IOCTL_H
#define CAIRN_CLIENT_API_WRITE_OUT_IOCTL_H

#include <sys/ioctl.h>

#define WRITE_OUT_IOCTL _IO(0xca, 6)

#endif
