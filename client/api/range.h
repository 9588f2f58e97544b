/* A range of bytes in a file. */
#ifndef CAIRN_CLIENT_API_RANGE_H
#define CAIRN_CLIENT_API_RANGE_H

#include <stdint.h>

struct deleg_range {
    uint64_t from, end; /* `end` is exclusive */
};

#endif
