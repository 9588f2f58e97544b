/* What the table of messages says about levels, for the tests. */
#ifndef CAIRN_TESTS_UNIT_COMMON_WIRE_LEVELS_H
#define CAIRN_TESTS_UNIT_COMMON_WIRE_LEVELS_H

#include <stdint.h>

#include "common/base/level.h"

/* A release without a new level gives the next one to its fields that are not logged. */
static inline bool is_known(int level)
{
    return level >= 1 && level <= this_program.level_max + 1;
}

/* True if the message itself has fields of a later level than 1. */
static inline bool has_tail(uint16_t code)
{
    uint16_t at = 0;
    bool found = false;
#define RECORD(name)                                  at = 0;
#define MSG(number, name, served_by, sent_by, repeat) at = number;
#define FIELD(type, name, since)                      found |= at == code && since > 1;
#define LIST(record, name, since)                     FIELD(, , since)
#define END(name)
#include "common/wire/messages.tbl"
#undef RECORD
#undef MSG
#undef FIELD
#undef LIST
#undef END
    return found;
}

#endif
