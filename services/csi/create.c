/* CreateVolume. A volume is a directory with a quota, and it exists once it has the subdirectory
 * `data`. The steps:
 *
 * 1. `make`, unless the volume exists: choose the size, create the directory, set its layout,
 *    and store the request in an attribute. Then create `data`, empty or as a copy of a
 *    snapshot. For a *clone* of a live volume, the call first takes a temporary snapshot.
 * 2. clean_up, in any case: remove that snapshot, unfinished copies, and the directory if it is
 *    empty.
 * 3. If the volume now exists, check_same compares it with the request, because an earlier call
 *    or another node may have made it.
 *
 * Why no half volume appears (K4): `data` comes last, by one mkdir or one rename that replaces
 * nothing. A copier writes only to a directory with a random name of its own.
 *
 * Why nothing leaks (K5): the provisioner repeats the call until it gets a final answer. Each
 * answer but UNAVAILABLE and ABORTED follows a clean-up that has succeeded. */
#include <stdio.h>
#include <string.h>

#include "common/base/checksum.h"
#include "services/csi/methods.h"
#include "services/csi/volumes.h"

#include "common/base/banned.h"

#define BYTES_DEFAULT (UINT64_C(1) << 30)

struct creation {
    struct volumes v;
    const Csi__Range *range;
    char id[ID_SIZE];
    struct layout_request layout;
    struct id source; /* "" = none */
    bool is_clone;    /* the source is a live volume, and this call takes its snapshot */
    char request[XATTR_TEXT_SIZE];
    struct msg_volume_set_r volume; /* dir 0: it has no directory */
};

static bool parse_source(struct call *c, const Csi__Source *source, struct creation *x)
{
    if (!source)
        return true;
    const Csi__Id *id = source->snapshot ? source->snapshot : source->volume;
    if (!id)
        return call_fail(c, GRPC_INVALID_ARGUMENT, "the source is of an unknown kind");
    x->is_clone = id != source->snapshot;
    if (x->is_clone && !request_volume(c, id->id, "cloned", &x->source))
        return false;
    if (!x->is_clone && !id_parse(id->id, true, &x->source))
        return call_fail(c, GRPC_NOT_FOUND, "the source is not of this driver");
    /* The "+" keeps the temporary snapshot apart from those that users ask for, whose names
     * cannot contain it. */
    if (x->is_clone)
        (void)snprintf(x->source.snapshot, sizeof x->source.snapshot,
                       VOLUME_SNAPSHOT_PREFIX "%.55s+", x->id);
    return true;
}

static bool parse(struct call *c, const Csi__CreateVolume *r, struct creation *x)
{
    if (!request_has(c, r->name, "name") || !request_accesses(c, r->accesses, r->n_accesses) ||
        !request_range(c, r->range) ||
        !request_layout(c, r->parameters, r->n_parameters, &x->layout))
        return false;
    if (r->n_mutable_parameters > 0)
        return call_fail(c, GRPC_INVALID_ARGUMENT, "Cairn has no mutable parameters");
    x->range = r->range;
    id_of_name(r->name, x->id);
    if (!parse_source(c, r->source, x))
        return false;
    (void)snprintf(x->request, sizeof x->request, "replicas=%u disks=%u source=%s@%s",
                   x->layout.copies, x->layout.disks, x->source.volume, x->source.snapshot);
    return true;
}

/* ---- making it ---- */

static int measure_source(struct creation *x, uint64_t *ret_bytes)
{
    struct msg_volume_set_r volume = {.bytes = 0};
    struct volume_snapshot s = {.bytes = 0};
    uint64_t dir;
    int status = volume_find(&x->v, x->source.volume, &dir);
    if (x->is_clone && status == 0)
        status = volume_set(&x->v, x->source.volume, 0, false, &volume);
    else if (!x->is_clone && dir != 0) /* a snapshot outlives its volume */
        status = snapshot_find(&x->v, dir, x->source.snapshot, &s);
    *ret_bytes = x->is_clone ? volume.bytes : s.bytes;
    return status == -ERR_EXISTS ? -ERR_NO_ENTRY : status;
}

/* Chooses the quota: the required size, else that of the source, else the default within the
 * limit. It must not be below the size of the source. */
static int choose_size(struct creation *x, uint64_t *ret_bytes)
{
    uint64_t least = 0, required = x->range ? (uint64_t)x->range->required : 0;
    uint64_t limit = x->range && x->range->limit ? (uint64_t)x->range->limit : UINT64_MAX;
    int status = *x->source.volume ? measure_source(x, &least) : 0;
    *ret_bytes = required                ? required
                 : least                 ? least
                 : BYTES_DEFAULT < limit ? BYTES_DEFAULT
                                         : limit;
    if (status == 0 && (*ret_bytes < least || *ret_bytes > limit)) {
        (void)call_fail(x->v.call, GRPC_OUT_OF_RANGE, "the source has a size of %llu bytes",
                        (unsigned long long)least);
        return -ERR_RANGE;
    }
    return status;
}

static int set_layout(struct creation *x)
{
    if (!x->layout.copies && !x->layout.disks)
        return 0;
    x->v.why.text[0] = '\0';
    int status =
        blocking_set_copies(x->v.client, &volumes_root, x->volume.dir, x->layout, &x->v.why);
    if (volumes_is_refusal(status) && x->layout.disks)
        (void)call_fail(x->v.call, GRPC_INVALID_ARGUMENT,
                        "the export has no directory of the class %s yet; an admin must make one "
                        "with: cairn storage set --disks",
                        disk_class_name(x->layout.disks - 1u));
    return status;
}

/* Large files share their chunks with the snapshot. */
static int copy_source(struct creation *x)
{
    char from[PATH_MAX], to[PATH_MAX], name[32];
    struct wire_attr attr;
    (void)snprintf(name, sizeof name, VOLUME_NEW "%016llx", (unsigned long long)random_u64());
    (void)snprintf(from, sizeof from, "%s/" SNAP_DIR "/%s/" VOLUME_DATA, x->source.volume,
                   x->source.snapshot);
    (void)snprintf(to, sizeof to, "%s/%s", x->id, name);
    int status = x->is_clone ? snapshot_take(&x->v, x->source.volume, x->source.snapshot) : 0;
    if (status == 0)
        status = volumes_run(&x->v, "cp", "-r", from, to);
    return status ? status
                  : blocking_rename(x->v.client, &volumes_root, x->volume.dir, slice_str(name),
                                    x->volume.dir, slice_str(VOLUME_DATA), RENAME_FLAG_NOREPLACE,
                                    &attr);
}

static int fill(struct creation *x)
{
    struct wire_attr attr;
    int status = set_layout(x);
    if (status == 0)
        status = volume_set_text(&x->v, x->volume.dir, XATTR_REQUEST, x->request);
    if (status == 0)
        status = volume_sweep(&x->v, x->id, x->volume.dir);
    if (status == 0)
        status = *x->source.volume ? copy_source(x)
                                   : blocking_mkdir(x->v.client, &volumes_root, x->volume.dir,
                                                    slice_str(VOLUME_DATA), 0777, &attr);
    return status == -ERR_NO_ENTRY
               ? err_set(ERR_BUSY, &x->v.why, "another call has removed a part of it")
               : status;
}

/* Sets x->volume to what volume_set has found, unless the driver must leave it alone. */
static int take_directory(struct creation *x, const struct msg_volume_set_r *found)
{
    int status = volume_check_own_or_empty(&x->v, x->id, found->dir);
    if (status == 0)
        x->volume = *found;
    return status == -ERR_NO_ENTRY ? err_set(ERR_BUSY, &x->v.why, "another call has removed it")
                                   : status;
}

static int make(struct creation *x)
{
    struct msg_volume_set_r found;
    uint64_t bytes;
    int status = choose_size(x, &bytes);
    if (status == 0)
        status = volume_set(&x->v, x->id, bytes, true, &found);
    if (status == 0)
        status = take_directory(x, &found);
    /* The directory of a deleted volume was still there, with a smaller quota. Raise that. */
    if (status == 0 && x->volume.bytes < bytes)
        status = volume_set(&x->v, x->id, bytes, false, &x->volume);
    return status ? status : fill(x);
}

/* ---- after each attempt ---- */

/* Removes what an attempt leaves behind. Returns 0 if the volume is complete, perhaps by another
 * node's call, and -ERR_NO_ENTRY if there is no volume. Any other error means that the clean-up
 * has failed. volume_set with size 0 only looks the directory up. */
static int clean_up(struct creation *x)
{
    struct msg_volume_set_r found;
    uint64_t dir;
    int status = x->is_clone ? snapshot_remove(&x->v, x->source.volume, x->source.snapshot) : 0;
    if (status == 0 || volumes_is_refusal(status)) /* an operator holds the source's snapshots */
        status = volume_set(&x->v, x->id, 0, false, &found);
    if (status == 0)
        status = take_directory(x, &found);
    if (status == 0)
        status = volume_sweep(&x->v, x->id, x->volume.dir);
    if (status == 0)
        status = volume_drop(&x->v, x->id, x->volume.dir);
    return status ? status : volume_find(&x->v, x->id, &dir);
}

static int check_same(struct creation *x)
{
    char request[XATTR_TEXT_SIZE];
    int status = volume_get_text(&x->v, x->volume.dir, XATTR_REQUEST, request);
    if (status == 0 && (strcmp(request, x->request) != 0 || !range_has(x->range, x->volume.bytes)))
        return err_set(ERR_EXISTS, &x->v.why, "%s exists, with another size, source or parameters",
                       x->id);
    return status;
}

/* The result of the clean-up (`left`) decides the answer. If no volume is left, the error of the
 * attempt is final. If the clean-up has failed, the provisioner must repeat the call, unless the
 * name is not a volume or the key is refused (`is_foreign`), so that this call has made nothing. */
static int create(struct creation *x)
{
    uint64_t dir;
    int status = volume_find(&x->v, x->id, &dir);
    if (status == -ERR_NO_ENTRY) {
        x->v.why.text[0] = '\0';
        status = make(x);
    }
    struct err_text why = x->v.why;
    int left = clean_up(x);
    if (left == -ERR_NO_ENTRY && status != 0) {
        x->v.why = why;
        return status;
    }
    x->v.call->code = GRPC_OK;
    if (left == 0)
        return check_same(x);
    bool is_foreign = x->volume.dir == 0 && (left == -ERR_EXISTS || volumes_is_refusal(left));
    return is_foreign ? left : -ERR_UNAVAILABLE;
}

void create_volume(struct call *c, const void *request)
{
    const Csi__CreateVolume *r = request;
    struct creation x = {.is_clone = false};
    if (!parse(c, r, &x) || !call_lock(c, "volume", x.id))
        return;
    int status = volumes_open(&x.v, c);
    if (!volumes_close(&x.v, status ? status : create(&x)))
        return;
    Csi__Volume volume = CSI__VOLUME__INIT;
    Csi__VolumeCreated reply = CSI__VOLUME_CREATED__INIT;
    volume.id = x.id;
    volume.bytes = (int64_t)x.volume.bytes;
    volume.source = r->source;
    reply.volume = &volume;
    call_reply(c, &reply.base);
}
