/* Names the device below a directory, so that an operator finds the disk to pull. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_DEVICE_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_DEVICE_H

enum { DEVICE_TEXT_SIZE = 128 };

/* "sdb1, serial ZA1B2C3D, model ST8000NM0055", "md0", or "" if the kernel names no device. Any
 * thread; may block. */
void device_describe(int fd, char ret_text[DEVICE_TEXT_SIZE]);
/* The same for the device with this directory in /sys. */
void device_describe_at(const char *directory, char ret_text[DEVICE_TEXT_SIZE]);

#endif
