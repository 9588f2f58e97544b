/* The ceiling on the bytes of an export's rows in the metadata database (export_ceiling.h).
 *
 * Above the ceiling, an export is treated as if the metaservers were short of space:
 * - At first its level is SPACE_LOW, which refuses new names.
 * - After a further GRACE_BYTES it is SPACE_SHORT, which refuses all but removals.
 * - Changes that a mount has already acknowledged to a program get ACKNOWLEDGED_BYTES instead.
 *
 * The ceiling can fall at any moment, because it follows the free space. So the steps beyond it
 * are measured by growth: from the size that the export had when this leader first found it
 * above the ceiling. An honest mount therefore always has room for what it has acknowledged. */
#include "metaserver/sessions/export_ceiling.h"

#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    GRACE_BYTES = 32 << 20,        /* for changes of existing files */
    ACKNOWLEDGED_BYTES = 96 << 20, /* then eight full write-behind queues more */
};

bool export_ceiling_is_near(struct metaserver *m, uint16_t export_id)
{
    return fs_export_row_bytes(meta_view(m), export_id) > space_export_ceiling(m) / 3 * 2;
}

/* An unlock can split a range, and a lock delegation comes back with any number of locks. */
static bool may_add_held_locks(const struct rpc_request *request)
{
    struct msg_meta_lock lock;
    struct msg_meta_lock_return back;
    if (request->code == MSG_meta_lock_return)
        return decode_meta_lock_return(request->body, &back) == 0 && back.locks.count > 1;
    return request->code == MSG_meta_lock && decode_meta_lock(request->body, &lock) == 0 &&
           lock.type == LOCK_NONE && lock.first != 0 && lock.last != LOCK_END;
}

/* True for a write-behind batch, and for a request that gives up locks but may add rows. The
 * client cannot handle a failure of these, so they get -ERR_BUSY and are retried. */
static bool is_promised(const struct rpc_request *request)
{
    return request->code == MSG_meta_many || may_add_held_locks(request);
}

/* True if the request belongs to something that a program was already told has succeeded. */
static bool is_acknowledged(const struct rpc_request *request)
{
    return is_promised(request) || request->code == MSG_meta_commit ||
           request->code == MSG_meta_cow;
}

/* True if the request sets an extended attribute or a lock. fs_is_refused_at lets these messages
 * pass at any level (ops.tbl), because the same messages also remove attributes and locks. */
static bool sets_attribute_or_lock(const struct rpc_request *request)
{
    struct msg_meta_set_xattr xattr;
    struct msg_meta_lock lock;
    if (request->code == MSG_meta_set_xattr)
        return decode_meta_set_xattr(request->body, &xattr) == 0 && !(xattr.flags & XATTR_REMOVE);
    return request->code == MSG_meta_lock && decode_meta_lock(request->body, &lock) == 0 &&
           lock.type != LOCK_NONE;
}

static enum space_level level_for(struct metaserver *m, uint16_t export_id,
                                  const struct rpc_request *request)
{
    /* For each export above the ceiling: its bytes when it was first found there. */
    struct map *firsts = &m->sessions->exports_over;
    uint64_t bytes = fs_export_row_bytes(meta_view(m), export_id);
    if (bytes <= space_export_ceiling(m)) {
        (void)map_remove(firsts, export_id);
        return SPACE_OK;
    }
    if (!map_get(firsts, export_id))
        (void)map_put(firsts, export_id, (void *)(uintptr_t)bytes);
    uint64_t grace = is_acknowledged(request) ? ACKNOWLEDGED_BYTES : GRACE_BYTES;
    return bytes > (uintptr_t)map_get(firsts, export_id) + grace ? SPACE_SHORT : SPACE_LOW;
}

int export_ceiling_refusal(struct metaserver *m, const struct rpc_request *request,
                           struct err_text *why)
{
    uint64_t root = 0;
    uint8_t rights;
    if (!msg_names_session(request->code) || !sessions_rights(m, request, &rights, &root) ||
        root == 0)
        return 0;
    enum space_level level = level_for(m, export_of(root), request);
    if (level == SPACE_SHORT && is_promised(request))
        return -ERR_BUSY;
    if (!fs_is_refused_at(request->code, level) &&
        !(level == SPACE_SHORT && sets_attribute_or_lock(request)))
        return 0;
    if (request->code == MSG_meta_many)
        return -ERR_BUSY;
    return err_set(ERR_NO_SPACE, why,
                   "this export has used up its share of the metaservers' disks; remove files, and "
                   "purge them from the trash and from snapshots");
}
