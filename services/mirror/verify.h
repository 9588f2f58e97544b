/* `cairn mirror verify`: compares the standby's newest snapshots with those of the source, name by
 * name and hash by hash. It uses neither the pairs nor the changes, so it finds their faults, too.
 * The rounds go on meanwhile. One thread. */
#ifndef CAIRN_SERVICES_MIRROR_VERIFY_H
#define CAIRN_SERVICES_MIRROR_VERIFY_H

#include "services/mirror/round.h"

struct verdict_of_mirror {
    int64_t oldest_ns; /* of the snapshots that were compared */
    uint64_t files, bytes;
    uint64_t differing, unread; /* names; each was printed */
};

/* `own`: the standby, with a server's key. `m` must be open at both clusters. Blocks. */
int mirror_verify(struct mirror *m, struct site *own, struct verdict_of_mirror *ret,
                  struct err_text *why);

#endif
