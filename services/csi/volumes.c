/* Volumes and their snapshots (volumes.h). A volume is a directory with a quota, directly below
 * the root of the node's export. This file has the client of each call, lookups and attributes,
 * the removal of unfinished copies, and snapshots. Whole trees are copied and removed by running
 * the `cairn` command.
 *
 * volume_set with a size of 0 and without `creates` changes nothing: it looks up the directory
 * and its quota. The size of a snapshot is the volume's quota at that time. So snapshot_take
 * first stores the quota in XATTR_SIZE, and snapshot_find reads that attribute inside the
 * snapshot. */
#include "services/csi/volumes.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/checksum.h"
#include "services/csi/child.h"

#include "common/base/banned.h"

#define VOLUME_OLD "old." /* a copy that no call can turn into the data any more */
enum {
    CLIENTS_MAX = 32, /* a key may have 256 connections to one server */
    SNAPSHOT_WAIT_MS = 60000,
    SNAPSHOT_POLL_US = 100000,
    NAME_SIZE = 32,
};

const struct client_caller volumes_root = {.uid = 0};

/* ---- the client ---- */

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_room = PTHREAD_COND_INITIALIZER;
static unsigned clients;

int volumes_open(struct volumes *v, struct call *c)
{
    char why[BLOCKING_WHY_SIZE] = "";
    struct client_options options = {.cluster = c->driver->cluster, .no_cache = true};
    *v = (struct volumes){.call = c};
    (void)pthread_mutex_lock(&mutex);
    while (clients == CLIENTS_MAX)
        (void)pthread_cond_wait(&has_room, &mutex);
    clients++;
    (void)pthread_mutex_unlock(&mutex);
    if (blocking_start(&options, &v->client, why) == 0)
        return 0;
    v->client = NULL;
    return err_set(ERR_UNREACHABLE, &v->why, "%.*s", (int)strcspn(why, "\n"), why);
}

bool volumes_is_refusal(int status)
{
    return status == -ERR_PERMISSION || status == -ERR_REFUSED;
}

bool volumes_close(struct volumes *v, int status)
{
    static const enum grpc_code codes[] = {
        [ERR_NO_ENTRY] = GRPC_NOT_FOUND,           [ERR_EXISTS] = GRPC_ALREADY_EXISTS,
        [ERR_REFUSED] = GRPC_PERMISSION_DENIED,    [ERR_RANGE] = GRPC_RESOURCE_EXHAUSTED,
        [ERR_PERMISSION] = GRPC_PERMISSION_DENIED, [ERR_QUOTA] = GRPC_RESOURCE_EXHAUSTED,
        [ERR_NO_SPACE] = GRPC_RESOURCE_EXHAUSTED};
    size_t error = (size_t)-status;
    if (v->client)
        (void)blocking_stop(v->client);
    (void)pthread_mutex_lock(&mutex);
    clients--;
    (void)pthread_cond_signal(&has_room);
    (void)pthread_mutex_unlock(&mutex);
    if (status == 0 || v->call->code != GRPC_OK)
        return v->call->code == GRPC_OK;
    return call_fail(v->call,
                     error < sizeof codes / sizeof *codes && codes[error] ? codes[error]
                                                                          : GRPC_UNAVAILABLE,
                     "%s", *v->why.text ? v->why.text : err_text(status));
}

static int ask(struct volumes *v, struct wire_message message, struct bytes *reply)
{
    struct bytes body = {0};
    struct err_text why = {""};
    uint16_t code;
    message_encode(&body, message);
    bytes_clear(reply);
    int status =
        blocking_leader_call(v->client, message.code, bytes_slice(&body), &code, reply, &why);
    bytes_release(&body);
    if (status != 0)
        v->why = why;
    return status;
}

/* ---- directories ---- */

static int find_dir(struct volumes *v, uint64_t parent, const char *name, uint64_t *ret_dir)
{
    struct wire_attr attr;
    int status = blocking_lookup(v->client, &volumes_root, parent, slice_str(name), &attr);
    status = status == 0 && !S_ISDIR(attr.mode) ? -ERR_NO_ENTRY : status;
    *ret_dir = status == 0 ? attr.inode : 0;
    return status;
}

int volume_find(struct volumes *v, const char *id, uint64_t *ret_dir)
{
    uint64_t data;
    int status = find_dir(v, ROOT_INODE, id, ret_dir);
    status = status ? status : find_dir(v, *ret_dir, VOLUME_DATA, &data);
    status = status ? status : volume_check_own(v, id, *ret_dir);
    return status == -ERR_NO_ENTRY ? err_set(ERR_NO_ENTRY, &v->why, "there is no volume %s", id)
                                   : status;
}

int volume_set(struct volumes *v, const char *id, uint64_t bytes, bool creates,
               struct msg_volume_set_r *ret)
{
    struct bytes reply = {0};
    int status = ask(
        v, MESSAGE(volume_set, .name = slice_str(id), .bytes = bytes, .creates = creates), &reply);
    status = status ? status : decode_volume_set_r(bytes_slice(&reply), ret);
    bytes_release(&reply);
    if (volumes_is_refusal(status))
        (void)err_set(ERR_REFUSED, &v->why,
                      "this node needs a key from: cairn client add NAME --only DIR --volumes");
    if (status == -ERR_EXISTS)
        (void)err_set(ERR_EXISTS, &v->why,
                      "%s has no quota, so it is not a volume; see: cairn quota set", id);
    if (status == -ERR_RANGE)
        (void)err_set(ERR_RANGE, &v->why, "the cluster has too many quotas for a further volume");
    return status;
}

struct xattr_call {
    struct blocking_call *call;
    uint64_t inode;
    const char *name, *text;
    char *ret_text;
};

static void on_done(void *arg, int status)
{
    blocking_done(((struct xattr_call *)arg)->call, status);
}

static void on_xattrs(void *arg, int status, const struct client_xattr *list, unsigned count)
{
    struct xattr_call *x = arg;
    for (unsigned i = 0; status == 0 && i < count; i++)
        if (slice_equal(list[i].name, slice_str(x->name)))
            (void)snprintf(x->ret_text, XATTR_TEXT_SIZE, "%.*s", (int)list[i].value.size,
                           (const char *)list[i].value.data);
    on_done(x, status);
}

static void start_xattr(struct blocking_call *call, struct client *c, void *arg)
{
    struct xattr_call *x = arg;
    x->call = call;
    if (x->text)
        client_set_xattr(c, &volumes_root, x->inode, slice_str(x->name), slice_str(x->text), 0,
                         on_done, x);
    else
        client_xattrs(c, &volumes_root, x->inode, on_xattrs, x);
}

int volume_get_text(struct volumes *v, uint64_t dir, const char *name,
                    char ret_text[XATTR_TEXT_SIZE])
{
    *ret_text = '\0';
    return blocking_run(v->client, start_xattr,
                        &(struct xattr_call){.inode = dir, .name = name, .ret_text = ret_text});
}

int volume_set_text(struct volumes *v, uint64_t dir, const char *name, const char *text)
{
    return blocking_run(v->client, start_xattr,
                        &(struct xattr_call){.inode = dir, .name = name, .text = text});
}

/* ---- directories that the driver has not made ---- */

int volume_check_own(struct volumes *v, const char *id, uint64_t dir)
{
    char request[XATTR_TEXT_SIZE];
    int status = volume_get_text(v, dir, XATTR_REQUEST, request);
    if (status == 0 && *request == '\0')
        return err_set(ERR_EXISTS, &v->why,
                       "the driver has not made %s, and leaves it alone; as a static volume, its "
                       "handle is /%s",
                       id, id);
    return status;
}

static void note_name(void *has_names, const struct client_dirent *entry)
{
    if (!slice_equal(entry->name, slice_str(".")) && !slice_equal(entry->name, slice_str("..")))
        *(bool *)has_names = true;
}

/* The mark is read last, because another call sets it before it makes the first name. */
int volume_check_own_or_empty(struct volumes *v, const char *id, uint64_t dir)
{
    uint64_t cursor = 0;
    bool has_names = false, is_end = false;
    int status = 0;
    while (status == 0 && !has_names && !is_end)
        status = blocking_readdir(v->client, &volumes_root, dir, &cursor, note_name, &has_names,
                                  &is_end);
    return status == 0 && has_names ? volume_check_own(v, id, dir) : status;
}

int volume_find_static(struct volumes *v, const char *path)
{
    char names[PATH_MAX], request[XATTR_TEXT_SIZE], *rest;
    uint64_t dir;
    (void)snprintf(names, sizeof names, "%s", path);
    int status = find_dir(v, ROOT_INODE, strtok_r(names, "/", &rest), &dir);
    if (status == 0)
        status = volume_get_text(v, dir, XATTR_REQUEST, request);
    if (status == 0 && *request != '\0')
        return err_set(ERR_INVALID, &v->why, STATIC_IN_VOLUME);
    for (const char *name; status == 0 && (name = strtok_r(NULL, "/", &rest));)
        status = find_dir(v, dir, name, &dir);
    if (status == -ERR_NO_ENTRY)
        return err_set(ERR_NO_ENTRY, &v->why, "the nodes' export has no directory at that path");
    return status;
}

/* ---- removal ---- */

/* The id under which the trash keeps a deleted volume. It depends only on the volume's directory,
 * so the deletion is one removal, however many calls and nodes it takes (K11). */
static uint64_t removal_of_volume(uint64_t dir)
{
    uint8_t number[sizeof dir], digest[SHA256_SIZE];
    store_u64(number, dir);
    checksum_sha256(&(struct slice){number, sizeof number}, 1, digest);
    return load_u64(digest) & ~(uint64_t)REMOVAL_OF_SCRATCH;
}

/* As volumes_run, with the `variable` of child_run. */
static int run_with(struct volumes *v, const char *variable, const char *verb, const char *word,
                    const char *path, const char *to)
{
    char first[PATH_MAX], second[PATH_MAX];
    struct err_text why;
    (void)snprintf(first, sizeof first, "cairn:/%s", path);
    (void)snprintf(second, sizeof second, "cairn:/%s", to ? to : "");
    const char *argv[] = {
        "cairn", verb, word, "--cluster", v->call->driver->cluster, first, to ? second : NULL,
        NULL};
    if (child_run(argv, variable, &why) == 0)
        return 0;
    v->why = why;
    return strstr(why.text, "quota") ? -ERR_QUOTA : -ERR_IO;
}

int volumes_run(struct volumes *v, const char *verb, const char *word, const char *path,
                const char *to)
{
    return run_with(v, NULL, verb, word, path, to);
}

int volume_trash_deleted(struct volumes *v, const char *id, uint64_t dir)
{
    char path[ID_SIZE + sizeof VOLUME_DELETED], variable[NAME_SIZE];
    struct wire_attr attr;
    (void)snprintf(path, sizeof path, "%s/" VOLUME_DELETED, id);
    (void)snprintf(variable, sizeof variable, "CAIRN_REMOVAL=%016llx",
                   (unsigned long long)removal_of_volume(dir));
    int status = blocking_lookup(v->client, &volumes_root, dir, slice_str(VOLUME_DELETED), &attr);
    if (status != 0)
        return status == -ERR_NO_ENTRY ? 0 : status;
    status = volumes_run(v, "trash", "on", path, NULL);
    return status ? status : run_with(v, variable, "rm", "-rf", path, NULL);
}

static bool begins_with(struct slice name, const char *prefix)
{
    return name.size >= strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}

static void note_leftover(void *ret_name, const struct client_dirent *entry)
{
    if (begins_with(entry->name, VOLUME_NEW) || begins_with(entry->name, VOLUME_OLD) ||
        begins_with(entry->name, ".cairn-cp-"))
        (void)snprintf(ret_name, NAME_LENGTH_MAX + 1, "%.*s", (int)entry->name.size,
                       (const char *)entry->name.data);
}

/* Removes an unfinished copy. It is renamed first, so that another node's call cannot turn a
 * half-removed copy into the volume's data (K4). */
static int remove_leftover(struct volumes *v, const char *id, uint64_t dir, const char *name)
{
    char old[NAME_SIZE], path[ID_SIZE + NAME_SIZE];
    struct wire_attr attr;
    (void)snprintf(old, sizeof old, VOLUME_OLD "%016llx", (unsigned long long)random_u64());
    (void)snprintf(path, sizeof path, "%s/%s", id, old);
    int status = blocking_rename(v->client, &volumes_root, dir, slice_str(name), dir,
                                 slice_str(old), RENAME_FLAG_NOREPLACE, &attr);
    /* Bypass the trash, or the copy would push deleted volumes out of it. */
    if (status == 0 && S_ISDIR(attr.mode))
        (void)volumes_run(v, "trash", "off", path, NULL);
    return status == -ERR_NO_ENTRY ? 0 : status ? status : volumes_run(v, "rm", "-rf", path, NULL);
}

int volume_sweep(struct volumes *v, const char *id, uint64_t dir)
{
    int status = 0;
    for (char name[NAME_LENGTH_MAX + 1] = "?"; status == 0 && *name;) {
        uint64_t cursor = 0;
        *name = '\0';
        for (bool is_end = false; status == 0 && !is_end;)
            status = blocking_readdir(v->client, &volumes_root, dir, &cursor, note_leftover, name,
                                      &is_end);
        if (status == 0 && *name)
            status = remove_leftover(v, id, dir, name);
    }
    return status;
}

static void on_removed(void *call, int status, const struct wire_attr *attr)
{
    (void)attr;
    blocking_done(call, status);
}

struct rmdir_call {
    struct client_caller caller;
    struct slice name;
};

static void start_rmdir(struct blocking_call *call, struct client *c, void *arg)
{
    const struct rmdir_call *r = arg;
    client_rmdir(c, &r->caller, ROOT_INODE, r->name, on_removed, call);
}

int volume_drop(struct volumes *v, const char *id, uint64_t dir)
{
    struct rmdir_call r = {volumes_root, slice_str(id)};
    r.caller.removal = (struct client_removal){removal_of_volume(dir), "cairn"};
    int status = blocking_run(v->client, start_rmdir, &r);
    return status == -ERR_NOT_EMPTY || status == -ERR_NO_ENTRY ? 0 : status;
}

/* ---- snapshots ---- */

int snapshot_find(struct volumes *v, uint64_t dir, const char *name, struct volume_snapshot *ret)
{
    char text[XATTR_TEXT_SIZE] = "";
    struct bytes reply = {0};
    struct msg_snapshot_list_r list;
    struct rec_snapshot_info s;
    int found = -ERR_NO_ENTRY, status = ask(v, MESSAGE(snapshot_list, .dir = dir), &reply);
    status = status ? status : decode_snapshot_list_r(bytes_slice(&reply), &list);
    while (status == 0 && found != 0 && rec_snapshot_info_next(&list.snapshots.raw, &s))
        if (s.token == SNAPSHOT_VOLUME && slice_equal(s.name, slice_str(name)))
            found = s.dir == dir ? 0 : -ERR_EXISTS;
    bytes_release(&reply);
    if (status != 0 || found != 0)
        return status ? status
                      : err_set((enum err) - found, &v->why, "%s snapshot is named %s",
                                found == -ERR_EXISTS ? "another volume's" : "no", name);
    status = volume_get_text(v, inode_with_prefix(dir, s.prefix), XATTR_SIZE, text);
    *ret = (struct volume_snapshot){s.number, inode_with_prefix(dir, s.prefix),
                                    strtoull(text, NULL, 10), s.time_ns};
    return status;
}

static int ask_for_snapshot(struct volumes *v, uint64_t dir, const char *name)
{
    struct bytes reply = {0};
    struct msg_paused_r r;
    int status = ask(
        v, MESSAGE(snapshot_create, .dir = dir, .name = slice_str(name), .token = SNAPSHOT_VOLUME),
        &reply);
    status = status ? status : decode_paused_r(bytes_slice(&reply), &r);
    bytes_release(&reply);
    if (status == 0 && r.is_unflushed)
        return err_set(ERR_BUSY, &v->why,
                       "the snapshot has not reached the disks yet; see: cairn health");
    /* volume_set has shown that the key is right. csi-snapshotter takes RESOURCE_EXHAUSTED for
     * "still in progress", and would then never delete the VolumeSnapshot. */
    if (status == -ERR_REFUSED)
        (void)call_fail(
            v->call, GRPC_FAILED_PRECONDITION,
            "volumes get no snapshots once the cluster has %d, or has them of %d directories",
            SNAPSHOTS_MAX / 4 * 3, SNAPSHOT_LANES / 4 * 3);
    return status;
}

/* Checks that the new snapshot has the volume's data, and removes the snapshot if not. Another
 * call may have deleted the volume just before (K9). */
static int check_has_data(struct volumes *v, const char *id, uint64_t dir, const char *name)
{
    struct volume_snapshot s = {.top = 0};
    uint64_t data;
    int status = snapshot_find(v, dir, name, &s);
    if (status != 0 || (status = find_dir(v, s.top, VOLUME_DATA, &data)) != -ERR_NO_ENTRY)
        return status;
    status = snapshot_remove(v, id, name);
    return status ? status : err_set(ERR_NO_ENTRY, &v->why, "the volume %s was deleted", id);
}

int snapshot_take(struct volumes *v, const char *id, const char *name)
{
    char size[NAME_SIZE];
    struct msg_volume_set_r volume = {.dir = 0};
    uint64_t end_ms = loop_now_ms() + SNAPSHOT_WAIT_MS;
    int status = volume_set(v, id, 0, false, &volume);
    (void)snprintf(size, sizeof size, "%llu", (unsigned long long)volume.bytes);
    if (status != 0 || (status = volume_set_text(v, volume.dir, XATTR_SIZE, size)) != 0)
        return status;
    while ((status = ask_for_snapshot(v, volume.dir, name)) == -ERR_BUSY && loop_now_ms() < end_ms)
        (void)usleep(SNAPSHOT_POLL_US);
    return status ? status : check_has_data(v, id, volume.dir, name);
}

int snapshot_remove(struct volumes *v, const char *id, const char *name)
{
    struct bytes reply = {0};
    struct volume_snapshot s;
    struct msg_volume_set_r volume;
    int status = volume_set(v, id, 0, false, &volume);
    if (status != 0)
        return status == -ERR_NO_ENTRY || status == -ERR_EXISTS ? 0 : status;
    status = snapshot_find(v, volume.dir, name, &s);
    if (status == 0)
        status = ask(v, MESSAGE(snapshot_remove, .number = s.number), &reply);
    bytes_release(&reply);
    if (status != 0 && status != -ERR_NO_ENTRY && status != -ERR_EXISTS)
        return status;
    status = volume_check_own(v, id, volume.dir);
    if (status == -ERR_EXISTS || status == -ERR_NO_ENTRY)
        return 0;
    return status ? status : volume_drop(v, id, volume.dir);
}
