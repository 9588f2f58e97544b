/* The fields of requests (requests.h). */
#include "services/csi/requests.h"

#include <linux/mount.h>
#include <stdio.h>
#include <string.h>

#include "common/base/checksum.h"
#include "common/wire/types.h"
#include "common/wire/volumes.h"

#include "common/base/banned.h"

/* The access modes of the specification. */
enum { MODE_FIRST = 1, MODE_ONE_READER = 2, MODE_READERS = 3, MODE_LAST = 7 };

bool request_has(struct call *c, ProtobufCBinaryData field, const char *what)
{
    return field.len > 0 || call_fail(c, GRPC_INVALID_ARGUMENT, "the %s is missing", what);
}

/* ---- ids ---- */

static bool is_plain(const uint8_t *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        uint8_t c = text[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!is_letter && (i == 0 || (c != '.' && c != '-' && c != '_')))
            return false;
    }
    return size > 0 && size < ID_SIZE;
}

bool id_parse(ProtobufCBinaryData text, bool is_snapshot, struct id *ret_id)
{
    const uint8_t *at = text.len > 0 ? memchr(text.data, '@', text.len) : NULL;
    size_t size = at ? (size_t)(at - text.data) : text.len, rest = at ? text.len - size - 1 : 0;
    *ret_id = (struct id){.volume = ""};
    if (!is_plain(text.data, size) || (at != NULL) != is_snapshot ||
        (at && !is_plain(at + 1, rest)))
        return false;
    memcpy(ret_id->volume, text.data, size);
    if (at)
        (void)snprintf(ret_id->snapshot, sizeof ret_id->snapshot, VOLUME_SNAPSHOT_PREFIX "%.*s",
                       (int)rest, (const char *)at + 1);
    return true;
}

static bool is_name_in_path(struct slice name)
{
    return name.size > 0 && name.size <= NAME_LENGTH_MAX && !slice_equal(name, slice_str(".")) &&
           !slice_equal(name, slice_str("..")) && !slice_equal(name, slice_str(SNAP_DIR));
}

bool id_parse_static(ProtobufCBinaryData text, char ret_path[PATH_MAX])
{
    if (text.len == 0 || text.len >= PATH_MAX || text.data[0] != '/' ||
        memchr(text.data, 0, text.len))
        return false;
    for (size_t start = 1, end = 1; end <= text.len; end++) {
        if (end < text.len && text.data[end] != '/')
            continue;
        if (!is_name_in_path(slice_of(text.data + start, end - start)))
            return false;
        start = end + 1;
    }
    memcpy(ret_path, text.data + 1, text.len - 1);
    ret_path[text.len - 1] = '\0';
    return true;
}

bool request_volume(struct call *c, ProtobufCBinaryData field, const char *action,
                    struct id *ret_id)
{
    char path[PATH_MAX];
    if (id_parse(field, false, ret_id))
        return true;
    if (id_parse_static(field, path))
        return call_fail(
            c, GRPC_INVALID_ARGUMENT,
            "a static volume cannot be %s through Kubernetes; on a server, use cairn quota, "
            "cairn snapshot or cairn cp on its directory",
            action);
    return call_fail(c, GRPC_NOT_FOUND, NOT_A_VOLUME);
}

void id_of_name(ProtobufCBinaryData name, char ret_id[ID_SIZE])
{
    uint8_t digest[SHA256_SIZE];
    if (is_plain(name.data, name.len)) {
        (void)snprintf(ret_id, ID_SIZE, "%.*s", (int)name.len, (const char *)name.data);
        return;
    }
    checksum_sha256(&(struct slice){name.data, name.len}, 1, digest);
    for (size_t i = 0; i < 20; i++)
        (void)snprintf(ret_id + 2 * i, 3, "%02x", digest[i]);
}

bool request_path(struct call *c, ProtobufCBinaryData field, char ret_path[PATH_MAX])
{
    if (field.len == 0 || field.len >= PATH_MAX || field.data[0] != '/' ||
        memchr(field.data, 0, field.len))
        return call_fail(c, GRPC_INVALID_ARGUMENT, "the target must be an absolute path");
    memcpy(ret_path, field.data, field.len);
    ret_path[field.len] = '\0';
    return true;
}

/* ---- capabilities, sizes and parameters ---- */

bool request_access(struct call *c, const Csi__Access *access, uint64_t *ret_attributes)
{
    static const struct {
        const char *name;
        uint64_t attribute;
    } known[] = {{"ro", MOUNT_ATTR_RDONLY},
                 {"noexec", MOUNT_ATTR_NOEXEC},
                 {"rw", 0},
                 {"nosuid", 0},
                 {"nodev", 0},
                 {NULL, 0}};
    if (!access || !access->mode || access->mode->value < MODE_FIRST ||
        access->mode->value > MODE_LAST)
        return call_fail(c, GRPC_INVALID_ARGUMENT, "the access mode is missing or unknown");
    if (!access->mount)
        return call_fail(c, GRPC_INVALID_ARGUMENT, "Cairn supports only volumeMode: Filesystem");
    bool only_reads = access->mode->value == MODE_ONE_READER || access->mode->value == MODE_READERS;
    uint64_t attributes = only_reads ? MOUNT_ATTR_RDONLY : 0;
    for (size_t i = 0, k; i < access->mount->n_flags; i++) {
        for (k = 0; known[k].name && strcmp(known[k].name, access->mount->flags[i]) != 0;)
            k++;
        if (!known[k].name) /* a flag may hold a secret, so it is not repeated */
            return call_fail(c, GRPC_INVALID_ARGUMENT,
                             "mountOptions can only have ro and noexec; set other options on the "
                             "node's own mount");
        attributes |= known[k].attribute;
    }
    if (ret_attributes)
        *ret_attributes = attributes;
    return true;
}

bool request_accesses(struct call *c, Csi__Access *const *all, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!request_access(c, all[i], NULL))
            return false;
    return count > 0 || call_fail(c, GRPC_INVALID_ARGUMENT, "the volume capabilities are missing");
}

bool request_range(struct call *c, const Csi__Range *r)
{
    return !r ||
           (r->required >= 0 && r->limit >= 0 && (r->limit == 0 || r->required <= r->limit)) ||
           call_fail(c, GRPC_INVALID_ARGUMENT, "the capacity range is not valid");
}

bool range_has(const Csi__Range *r, uint64_t bytes)
{
    return !r || (bytes >= (uint64_t)r->required && (r->limit == 0 || bytes <= (uint64_t)r->limit));
}

bool request_layout(struct call *c, Csi__Entry *const *all, size_t count,
                    struct layout_request *ret_layout)
{
    static const char theirs[] = "csi.storage.k8s.io/";
    *ret_layout = (struct layout_request){0};
    for (size_t i = 0; i < count; i++) {
        const char *key = all[i]->key, *value = all[i]->value;
        uint8_t disk_class;
        if (strcmp(key, "replicas") == 0 && *value >= '1' && *value <= '0' + COPIES_MAX &&
            !value[1])
            ret_layout->copies = (uint8_t)(*value - '0');
        else if (strcmp(key, "disks") == 0 && disk_class_parse(value, &disk_class))
            ret_layout->disks = disk_class + 1;
        else if (strncmp(key, theirs, strlen(theirs)) != 0)
            return call_fail(c, GRPC_INVALID_ARGUMENT,
                             "the parameter %.40s is not valid; a StorageClass can set replicas (1 "
                             "to %d) and disks (" DISK_CLASS_NAMES ")",
                             key, COPIES_MAX);
    }
    return true;
}
