/* What each export takes of the metadata, inside the state machine (docs/internals/fairness.md).
 * state.h includes this file. A row that cannot be read becomes the view's failure. */
#ifndef CAIRN_METASERVER_FS_QUOTAS_EXPORT_USAGE_H
#define CAIRN_METASERVER_FS_QUOTAS_EXPORT_USAGE_H

#include "metaserver/fs/db/rows.h"

/* An EXPORTS row, or a change of one in modular arithmetic. Without a row all is zero. */
struct export_usage {
    uint64_t row_bytes;           /* by which its rows have grown since level 7 */
    uint64_t inodes[CLASS_COUNT]; /* those that owners.h has counted, by disk class */
    uint64_t volume_keys;         /* its clients with CLIENT_VOLUMES */
};

/* The changes of one export's row that the present log entry has not written yet. */
struct export_change {
    uint16_t export_id; /* 0 = none */
    struct export_usage by;
};

int export_usage_unpack(struct slice value, struct export_usage *ret); /* -ERR_CORRUPT */
struct export_usage export_usage_get(struct fs_view *v, uint16_t export_id);

/* Call it before a row gets `value`, or is removed, with NULL. It only reads. */
struct export_change export_usage_of_row(struct fs *fs, const struct row_key *key,
                                         const struct slice *value);
/* May write a row. The change reaches its own row with export_usage_settle at the latest. */
void export_usage_add(struct fs *fs, struct export_change change);
/* Call it at the end of each log entry, and before a commit. */
void export_usage_settle(struct fs *fs);

#endif
