/* Checks the fields of requests. A function that takes a call and returns false has set its error
 * to GRPC_INVALID_ARGUMENT. No I/O; any thread. */
#ifndef CAIRN_SERVICES_CSI_REQUESTS_H
#define CAIRN_SERVICES_CSI_REQUESTS_H

#include <limits.h>

#include "common/base/layout.h"
#include "services/csi/call.h"

/* The id of a volume is the name of its directory. That of a snapshot is VOLUME@NAME. The id of a
 * *static* volume, which is a directory that the driver has not made, is its /PATH in the export.
 */
enum { ID_SIZE = 57 };
struct id {
    char volume[ID_SIZE];
    char snapshot[ID_SIZE + 4]; /* with VOLUME_SNAPSHOT_PREFIX; "" for a volume */
};

#define NOT_A_VOLUME \
    "the volume is not of this driver; a static volume's handle is /PATH in the export"

/* False if the field is empty. */
bool request_has(struct call *c, ProtobufCBinaryData field, const char *what);
/* K8: false unless the driver could have issued this id. So it is a plain name. */
bool id_parse(ProtobufCBinaryData text, bool is_snapshot, struct id *ret_id);
/* K8: false unless this is the id of a static volume: a slash before each of one or more names, of
 * which none is ".", ".." or SNAP_DIR. `ret_path` lacks the first slash. */
bool id_parse_static(ProtobufCBinaryData text, char ret_path[PATH_MAX]);
/* id_parse for a volume that must exist, and must not be static. `action` completes the error "a
 * static volume cannot be". Any other wrong id gives GRPC_NOT_FOUND. */
bool request_volume(struct call *c, ProtobufCBinaryData field, const char *action,
                    struct id *ret_id);
/* The name itself if it is plain and short, and else a hash of it. */
void id_of_name(ProtobufCBinaryData name, char ret_id[ID_SIZE]);
/* An absolute path. */
bool request_path(struct call *c, ProtobufCBinaryData field, char ret_path[PATH_MAX]);

/* `ret_attributes` may be NULL. It gets the MOUNT_ATTR_ flags that the access asks for. */
bool request_access(struct call *c, const Csi__Access *access, uint64_t *ret_attributes);
bool request_accesses(struct call *c, Csi__Access *const *all, size_t count);
bool request_range(struct call *c, const Csi__Range *range);
bool range_has(const Csi__Range *range, uint64_t bytes);
/* The parameters of a StorageClass. */
bool request_layout(struct call *c, Csi__Entry *const *all, size_t count,
                    struct layout_request *ret_layout);

#endif
