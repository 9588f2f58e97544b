/* The Controller service, but for CreateVolume. Each call can be killed at any step, and repeated.
 *
 * A volume is a directory with a quota, named by its id. Pods get its subdirectory VOLUME_DATA,
 * and the volume exists while that does. Deleting sweeps away unfinished copies, renames the data
 * to VOLUME_DELETED, moves it to the trash, and removes the directory unless it has snapshots.
 *
 * A static volume (requests.h) can only be validated here. Its id never passes id_parse, so no code
 * that changes a directory sees it, and deleting it succeeds without doing anything (K12).
 *
 * Each method checks its request, locks the volume or snapshot against other calls of this
 * process, and works between volumes_open and volumes_close. The latter turns the status into
 * the call's gRPC error. A check that returns false has set that error itself. Deleting what
 * does not exist is a success, as the CSI specification demands. */
#include <stdio.h>
#include <string.h>

#include "services/csi/methods.h"
#include "services/csi/volumes.h"

#include "common/base/banned.h"

/* ---- volumes ---- */

/* The rename comes before the removal, so that no pod gets a half-removed volume. The sweep comes
 * before both, so that the volume is the newest removal at its path (K11). */
static int delete (struct volumes *v, const char *id)
{
    struct msg_volume_set_r volume;
    struct wire_attr attr;
    int status = volume_set(v, id, 0, false, &volume);
    if (status == 0)
        status = volume_check_own(v, id, volume.dir);
    if (status == -ERR_EXISTS)
        (void)call_fail(v->call, GRPC_FAILED_PRECONDITION, "%s", v->why.text);
    if (status != 0)
        return status == -ERR_NO_ENTRY ? 0 : status;
    status = volume_sweep(v, id, volume.dir);
    if (status == 0)
        status = volume_trash_deleted(v, id, volume.dir);
    if (status == 0)
        status =
            blocking_rename(v->client, &volumes_root, volume.dir, slice_str(VOLUME_DATA),
                            volume.dir, slice_str(VOLUME_DELETED), RENAME_FLAG_NOREPLACE, &attr);
    if (status == 0 || status == -ERR_NO_ENTRY)
        status = volume_trash_deleted(v, id, volume.dir);
    status = status ? status : volume_drop(v, id, volume.dir);
    return status == -ERR_NO_ENTRY ? -ERR_BUSY : status; /* another node is at work */
}

void delete_volume(struct call *c, const void *request)
{
    const Csi__Id *r = request;
    struct volumes v;
    struct id id;
    if (!request_has(c, r->id, "volume id") || !id_parse(r->id, false, &id) ||
        !call_lock(c, "volume", id.volume))
        return;
    int status = volumes_open(&v, c);
    (void)volumes_close(&v, status ? status : delete (&v, id.volume));
}

/* Checks that a volume of either kind exists. */
static bool check_exists(struct call *c, ProtobufCBinaryData field)
{
    char path[PATH_MAX];
    struct volumes v;
    struct id id;
    uint64_t dir;
    bool is_static = id_parse_static(field, path);
    if (!is_static && !id_parse(field, false, &id))
        return call_fail(c, GRPC_NOT_FOUND, NOT_A_VOLUME);
    if (!is_static && !call_lock(c, "volume", id.volume))
        return false;
    int status = volumes_open(&v, c);
    if (status == 0)
        status = is_static ? volume_find_static(&v, path) : volume_find(&v, id.volume, &dir);
    if (status == -ERR_INVALID)
        (void)call_fail(c, GRPC_INVALID_ARGUMENT, "%s", v.why.text);
    return volumes_close(&v, status);
}

void validate_volume(struct call *c, const void *request)
{
    const Csi__Validate *r = request;
    Csi__Confirmed confirmed = CSI__CONFIRMED__INIT;
    Csi__Validated reply = CSI__VALIDATED__INIT;
    struct call trial = {.code = GRPC_OK};
    if (!request_has(c, r->id, "volume id") ||
        (r->n_accesses == 0 && !request_accesses(c, NULL, 0)) || !check_exists(c, r->id))
        return;
    confirmed.accesses = r->accesses;
    confirmed.n_accesses = r->n_accesses;
    reply.confirmed = request_accesses(&trial, r->accesses, r->n_accesses) ? &confirmed : NULL;
    reply.message = trial.text;
    call_reply(c, &reply.base);
}

void expand_volume(struct call *c, const void *request)
{
    const Csi__Expand *r = request;
    Csi__Expanded reply = CSI__EXPANDED__INIT;
    struct msg_volume_set_r volume = {.bytes = 0};
    struct volumes v;
    struct id id;
    if (!r->range) {
        (void)call_fail(c, GRPC_INVALID_ARGUMENT, "the capacity range is missing");
        return;
    }
    if (!request_has(c, r->id, "volume id") || !request_range(c, r->range) ||
        !request_volume(c, r->id, "expanded", &id) || !call_lock(c, "volume", id.volume))
        return;
    int status = volumes_open(&v, c);
    status = status ? status : volume_find(&v, id.volume, &volume.dir);
    status =
        status ? status : volume_set(&v, id.volume, (uint64_t)r->range->required, false, &volume);
    if (status == 0 && !range_has(r->range, volume.bytes))
        (void)call_fail(c, GRPC_OUT_OF_RANGE, "a volume cannot shrink");
    reply.bytes = (int64_t)volume.bytes;
    if (volumes_close(&v, status))
        call_reply(c, &reply.base);
}

/* ---- snapshots ---- */

/* Takes the snapshot, unless an earlier call has done so. That snapshot stays valid even if its
 * volume was deleted before the call is repeated. */
static int find_or_take_snapshot(struct volumes *v, const struct id *id,
                                 struct volume_snapshot *ret)
{
    uint64_t dir;
    int volume_status = volume_find(v, id->volume, &dir);
    int status = dir != 0 ? snapshot_find(v, dir, id->snapshot, ret) : volume_status;
    if (status == -ERR_NO_ENTRY && (status = volume_status) == -ERR_NO_ENTRY)
        return err_set(ERR_NO_ENTRY, &v->why, "there is no volume %s", id->volume);
    if (status == 0)
        status = snapshot_take(v, id->volume, id->snapshot);
    return status ? status : snapshot_find(v, dir, id->snapshot, ret);
}

void create_snapshot(struct call *c, const void *request)
{
    const Csi__CreateSnapshot *r = request;
    char name[ID_SIZE], text[2 * ID_SIZE];
    struct volume_snapshot s = {.bytes = 0};
    struct volumes v;
    struct id id;
    if (!request_has(c, r->volume, "volume id") || !request_has(c, r->name, "name") ||
        !request_volume(c, r->volume, "snapshotted", &id))
        return;
    id_of_name(r->name, name);
    (void)snprintf(id.snapshot, sizeof id.snapshot, VOLUME_SNAPSHOT_PREFIX "%s", name);
    (void)snprintf(text, sizeof text, "%s@%s", id.volume, name);
    if (!call_lock(c, "snapshot", id.snapshot))
        return;
    int status = volumes_open(&v, c);
    if (!volumes_close(&v, status ? status : find_or_take_snapshot(&v, &id, &s)))
        return;
    Csi__Time time = CSI__TIME__INIT;
    Csi__Snapshot snapshot = CSI__SNAPSHOT__INIT;
    Csi__SnapshotCreated reply = CSI__SNAPSHOT_CREATED__INIT;
    time.seconds = s.time_ns / 1000000000;
    time.nanoseconds = (int32_t)(s.time_ns % 1000000000);
    snapshot.bytes = (int64_t)s.bytes;
    snapshot.id = text;
    snapshot.volume = id.volume;
    snapshot.time = &time;
    snapshot.ready = true;
    reply.snapshot = &snapshot;
    call_reply(c, &reply.base);
}

void delete_snapshot(struct call *c, const void *request)
{
    const Csi__Id *r = request;
    struct volumes v;
    struct id id;
    if (!request_has(c, r->id, "snapshot id") || !id_parse(r->id, true, &id) ||
        !call_lock(c, "snapshot", id.snapshot))
        return;
    int status = volumes_open(&v, c);
    (void)volumes_close(&v, status ? status : snapshot_remove(&v, id.volume, id.snapshot));
}
