/* Divides the descriptors of a copy. See shares.h. */
#include "transfer/shares.h"

#include <dirent.h>
#include <errno.h>
#include <stddef.h>

#include "common/base/descriptors.h"

#include "common/base/banned.h"

enum {
    /* More connections: to other metaservers, and those of a race (common/net/route.h). */
    CONNECTIONS_SPARE = 6,
    /* Open for a moment: a directory before the oldest is closed, one for a link, one to sync. */
    BRIEF = 3,
    /* The rest is divided into parts. Directories get two. Tasks get four, and each has up to two
     * files open. Finished files get one, and the batch before them, which is being synced, one. */
    PARTS = 8,
};

static unsigned count_open(unsigned limit)
{
    unsigned count = 0;
    DIR *dir = opendir("/proc/self/fd");
    if (!dir)
        return errno == EMFILE ? limit : 0;
    for (const struct dirent *e; (e = readdir(dir)) != NULL;)
        count += e->d_name[0] != '.';
    (void)closedir(dir);
    return count - 1; /* without that of the listing */
}

int shares_divide(unsigned target_count, struct shares *ret_shares, struct err_text *why)
{
    unsigned limit = descriptors_raise();
    unsigned taken = count_open(limit) + target_count + CONNECTIONS_SPARE + BRIEF;
    if (limit < taken + PARTS)
        return err_set(ERR_TOO_MANY_FILES, why,
                       "the limit of %u open files is too low: this command needs at least %u\n"
                       "  raise the hard limit (ulimit -Hn, or LimitNOFILE of a service)",
                       limit, taken + PARTS);
    unsigned part = (limit - taken) / PARTS;
    *ret_shares = (struct shares){.dirs = 2 * part, .tasks = 2 * part, .finished = part};
    return 0;
}
