/* A disk that misbehaves on request, for test-metaserver-store. faults.c defines calls of libc in
 * front of libc's own. All fields may be changed at any time; zero is a disk in order. */
#ifndef CAIRN_TESTS_UNIT_METASERVER_FAULTS_H
#define CAIRN_TESTS_UNIT_METASERVER_FAULTS_H

#include <stdatomic.h>
#include <stdint.h>

struct faults {
    /* Of fsync and fdatasync of the log's directory and the files in it: */
    _Atomic uint32_t sync_skip;      /* so many more succeed before the first that fails */
    _Atomic uint32_t sync_errors;    /* so many then fail with EIO, as the kernel says it: once */
    _Atomic uint64_t sync_inode;     /* of the file whose sync failed last */
    _Atomic uint32_t sync_count;     /* calls for that file since, the failed one included */
    _Atomic int32_t fallocate_errno; /* posix_fallocate returns it */
};

extern struct faults *faults;

#endif
