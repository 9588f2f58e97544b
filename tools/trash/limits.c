/* Fetches the limits around a directory, and finds the one that is in the way (limits.h). */
#include "tools/trash/limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/wire/owners.h"
#include "tools/cli/scratch.h"

#include "common/base/banned.h"

/* Resolves the "/.." that follow the first `top_size` bytes of a path in the cluster. */
static void resolve_dots(char *path, size_t top_size)
{
    size_t levels = 0;
    for (const char *at = path + top_size; *at; at += 3, levels++)
        if (strncmp(at, "/..", 3) != 0)
            return;
    path[top_size] = '\0';
    for (char *slash; levels > 0 && (slash = strrchr(path, '/')); levels--)
        *slash = '\0';
    if (!path[0])
        memcpy(path, "/", 2);
}

/* Appends a quota whose path is relative to `top`, such as "/../..". The way up may leave a bind
 * mount. Then the dots stay. */
static void add_dir(const struct trash_top *top, struct rec_quota_info q, struct bytes *rows)
{
    char path[PATH_MAX + QUOTA_PATH_MAX], real[PATH_MAX];
    struct stat st;
    const char *base = strcmp(top->path, "/") == 0 ? "" : top->path;
    (void)snprintf(path, sizeof path, "%s%.*s", base, (int)q.path.size,
                   q.path.size ? (const char *)q.path.data : "");
    if (top->client)
        resolve_dots(path, strlen(base));
    bool is_same_dir = !top->client && realpath(path, real) && stat(real, &st) == 0 &&
                       number_of_inode(st.st_ino) == number_of_inode(q.dir);
    q.path = slice_str(is_same_dir ? real : path);
    put_rec_quota_info(rows, &q);
}

static void add_page(const struct trash_top *top, struct msg_quota_list_r page,
                     struct limits *limits)
{
    for (struct rec_quota_info q; rec_quota_info_next(&page.quotas.raw, &q);)
        add_dir(top, q, &limits->dirs);
    bytes_append(&limits->owners, page.owners.raw.data, page.owners.raw.size);
    limits->owner_count += page.owners.count;
    limits->lacks_groups |= page.lacks_groups != 0;
    limits->has_outer_quota |= page.has_outer_quota != 0;
    limits->space = page.space;
    limits->space_used = page.space_used;
}

int limits_fetch(const struct trash_top *top, struct limits *limits)
{
    struct bytes reply = {0};
    int status = 0;
    for (struct msg_quota_list_r page = {.end = 0}; status == 0 && !page.end;) {
        status = trash_ask(top, MESSAGE(quota_near, .top = top->inode, .after = page.last), &reply);
        if (status == 0)
            status = decode_quota_list_r(bytes_slice(&reply), &page);
        if (status == 0)
            add_page(top, page, limits);
    }
    bytes_release(&reply);
    return status;
}

void limits_release(struct limits *limits)
{
    bytes_release(&limits->dirs);
    bytes_release(&limits->owners);
}

/* A limit of 0 is none. */
static bool exceeds(uint64_t limit, uint64_t used, uint64_t need)
{
    return limit != 0 && need > 0 && (used > limit || need > limit - used);
}

static uint64_t bytes_of(const struct rec_trash_entry *entry)
{
    return S_ISREG(entry->mode) ? entry->size : 0;
}

/* A quota whose path still has dots lies above the whole mount. */
static bool is_around(struct slice quota, const char *path)
{
    bool is_above_mount = quota.size >= 3 && memcmp(quota.data + quota.size - 3, "/..", 3) == 0;
    bool is_prefix = strlen(path) >= quota.size && memcmp(path, quota.data, quota.size) == 0;
    bool is_root = quota.size == 1;
    return is_above_mount || is_root ||
           (is_prefix && (path[quota.size] == '\0' || path[quota.size] == '/'));
}

bool limits_find_dir(const struct limits *limits, const char *path,
                     const struct rec_trash_entry *entry, struct rec_quota_info *ret_quota)
{
    struct rec_quota_info q;
    for (struct slice at = bytes_slice(&limits->dirs); rec_quota_info_next(&at, &q);) {
        bool is_full =
            exceeds(q.bytes_max, q.bytes, bytes_of(entry)) || exceeds(q.files_max, q.files, 1);
        if (is_full && is_around(q.path, path)) {
            *ret_quota = q;
            return true;
        }
    }
    return false;
}

bool limits_find_owner(const struct limits *limits, const struct rec_trash_entry *entry,
                       struct rec_owner_info *ret_owner)
{
    struct rec_owner_info o;
    for (struct slice at = bytes_slice(&limits->owners); rec_owner_info_next(&at, &o);) {
        uint32_t id = owner_kind(o.owner) == OWNER_USER ? entry->uid : entry->gid;
        bool is_its_owner = o.owner == owner_of(export_of(entry->inode), owner_kind(o.owner), id);
        bool is_full =
            exceeds(o.bytes_max, o.bytes, bytes_of(entry)) || exceeds(o.files_max, o.files, 1);
        if (is_its_owner && is_full) {
            *ret_owner = o;
            return true;
        }
    }
    return false;
}

const char *limits_usage_text(struct quota_amount used, struct quota_amount limit)
{
    const char *size = fmt("%s of %s", fmt_bytes(used.bytes), fmt_bytes(limit.bytes));
    const char *files = fmt("%s of %s files", fmt_count(used.files), fmt_count(limit.files));
    if (limit.bytes && limit.files)
        return fmt("%s, %s", size, files);
    return limit.bytes ? size : files;
}
