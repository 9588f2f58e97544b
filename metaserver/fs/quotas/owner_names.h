/* The names that mounts have reported for users and groups (docs/internals/quotas.md). They are
 * only shown to people: no operation depends on them. */
#ifndef CAIRN_METASERVER_FS_QUOTAS_OWNER_NAMES_H
#define CAIRN_METASERVER_FS_QUOTAS_OWNER_NAMES_H

#include "common/wire/owners.h"
#include "metaserver/fs/fs.h"

/* Users and groups together. A full table still takes changes of its names, but drops new ones. */
enum {
    OWNER_NAMES_MAX = 32768,       /* outside the exports */
    OWNER_NAMES_EXPORT_MAX = 8192, /* of each export */
};

/* True if the report is short enough, and has only valid names of owners of this export. Root and
 * the default cannot be named. */
bool owner_names_are_valid(const struct msg_owner_names_report *m, uint16_t export_id);
/* True if a name of the report is not the stored one, or was last logged hours ago. */
bool owner_names_have_news(struct fs_view *v, const struct msg_owner_names_report *m,
                           int64_t now_ns);
/* Reads an OWNER_NAMES row. The texts point into `value`. -ERR_CORRUPT. */
int owner_name_unpack(struct slice key, struct slice value, struct rec_owner_name *ret);

#endif
