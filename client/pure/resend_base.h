/* Decides whether a mount may send the writes of a lost session again: only if no other host has
 * changed the file meanwhile, so that they overwrite nothing newer (L90). Pure. */
#ifndef CAIRN_CLIENT_PURE_RESEND_BASE_H
#define CAIRN_CLIENT_PURE_RESEND_BASE_H

#include <stdint.h>

#include "common/wire/types.h"

/* A file as its mount knew it when the session with the write delegation ended. */
struct resend_base {
    uint64_t index; /* the newest log index that the session has heard of; 0 = there is no base */
    uint64_t size;
    int64_t mtime_ns;
    uint32_t generation;
    uint32_t promotion; /* of the site, as in session_open_r */
    bool has_name;
    bool may_have_committed; /* a commit had no reply */
};

/* `now`: the attributes in the grant of a later session. `first_offset`: of the bytes to send. */
[[nodiscard]] bool resend_base_holds(const struct resend_base *base, const struct wire_attr *now,
                                     uint32_t promotion, uint64_t first_offset);

#endif
