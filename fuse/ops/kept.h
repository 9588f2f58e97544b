/* The records of fuse/ in the ledger (client/api/succession.h). fuse/succession.c reads them.
 *
 *   kind            key                  head                     tail
 *   KEPT_INIT       0                    the device's numbers     the kernel's INIT
 *   KEPT_FILE       the handle's number  struct kept_file
 *   KEPT_DIRECTORY  the handle's number  struct kept_directory
 *   KEPT_ACL        an inode whose ACL the kernel has cached
 * Only for a handover:
 *   KEPT_REQUEST    any                                           a request without a reply
 *   KEPT_NAME       a directory          its parent               its name in the kernel
 *   KEPT_HINTS      HINTS_FORMAT         struct estale            struct removers */
#ifndef CAIRN_FUSE_OPS_KEPT_H
#define CAIRN_FUSE_OPS_KEPT_H

#include "client/api/succession.h"

/* Raise it when one of the two structs changes. A successor starts without hints of another format.
 */
enum { HINTS_FORMAT = 1 };

struct kept_file {
    uint64_t opened_ms;
    int32_t opener;
    uint16_t mode, is_direct;
};

struct kept_directory {
    uint64_t inode, losses_told, is_writable;
    int32_t opened_by;
    uint32_t uid;
};

#endif
