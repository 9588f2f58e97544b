/* The settings of a cluster, as the driver prints them (driver.h). Each line has paths and names,
 * and no number of an inode, so both sites print the same. */
#include <stdarg.h>
#include <stdio.h>

#include "tests/sim/mirror/driver.h"
#include "services/mirror/site.h"
#include "admin/report/owners.h"
#include "admin/report/quotas.h"

#define TEXT(slice) (int)(slice).size, (const char *)(slice).data

static const struct client_caller root = {.uid = 0};

static void __attribute__((format(printf, 2, 3)))
add_line(struct names *lines, const char *format, ...)
{
    char line[300];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    names_add(lines, line, strlen(line), &(struct entry){.mode = 0});
}

static int find_snap_dir(struct blocking_client *files, struct slice dir, struct wire_attr *ret)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%.*s/" SNAP_DIR, TEXT(dir));
    return blocking_resolve(files, &root, path, ret);
}

/* NULL if the export is gone. */
static const char *path_of_export(struct slice exports, uint64_t dir, char ret_path[PATH_MAX])
{
    for (struct rec_snapshot_dir d; rec_snapshot_dir_next(&exports, &d);)
        if (d.dir == dir)
            return snprintf(ret_path, PATH_MAX, "%.*s", TEXT(d.path)) ? ret_path : NULL;
    return NULL;
}

/* It omits those that can only watch, and so the clients whose export has no copy. */
static void add_clients(struct slice clients, const struct owner_list *owners, struct slice exports,
                        struct names *lines)
{
    char text[PATH_MAX];
    struct rec_client_info c;
    for (struct slice at = clients; rec_client_info_next(&at, &c);) {
        const char *path = c.root != 0 ? path_of_export(exports, c.root, text) : "";
        if (!(c.rights & CLIENT_MIRROR) && c.rights != CLIENT_WATCH && path)
            add_line(lines, "client %.*s %x %s %u:%u %llu", TEXT(c.name), c.rights, path, c.as_uid,
                     c.as_gid, (unsigned long long)c.space);
    }
    for (const struct rec_owner_info *o = owners->items; o < owners->items + owners->count; o++)
        if (owner_has_own_quota(o))
            add_line(lines, "owner %d %u %d %llx %llx", owner_kind(o->owner), owner_id(o->owner),
                     owner_export(o->owner) != 0, (unsigned long long)o->own_bytes_max,
                     (unsigned long long)o->own_files_max);
}

static int add_directories(struct site *s, struct slice quotas, struct names *lines)
{
    struct blocking_client *files = NULL;
    struct rec_snapshot_dir d;
    struct wire_attr attr = {.mode = 0};
    struct err_text why;
    for (struct rec_quota_info q; rec_quota_info_next(&quotas, &q);)
        add_line(lines, "quota %.*s %llx %llx", TEXT(q.path), (unsigned long long)q.bytes_max,
                 (unsigned long long)q.files_max);
    int status = site_start_session(s, (struct client_options){.no_cache = true}, &files, &why);
    for (struct slice at = s->snapshots.dirs.raw; status == 0 && rec_snapshot_dir_next(&at, &d);)
        if (d.hourly + d.daily + d.weekly + d.monthly > 0 &&
            (status = find_snap_dir(files, d.path, &attr)) == 0)
            add_line(lines, "schedule %.*s %u %u %u %u %o", TEXT(d.path), d.hourly, d.daily,
                     d.weekly, d.monthly, attr.mode & 0777);
    if (files)
        (void)blocking_stop(files);
    return status;
}

int print_settings(const char *cluster)
{
    struct site s = {.admin = NULL};
    struct owner_list owners = {.count = 0};
    struct bytes quotas = {0}, exports = {0}, reply = {0};
    struct slice clients = {NULL, 0};
    struct names lines = {0};
    struct err_text why;
    bool is_good = site_open(&s, cluster, &why) == 0 && site_fetch_snapshots(&s, &why) == 0 &&
                   owners_fetch(s.admin, SIZE_MAX, &owners, &why) == 0 &&
                   quotas_fetch(s.admin, &quotas, &why) == 0 &&
                   site_list_clients(&s, &reply, &clients, &why) == 0 &&
                   site_list_exports(&s, ROOT_INODE, &exports, &why) == 0 &&
                   add_directories(&s, bytes_slice(&quotas), &lines) == 0;
    add_clients(clients, &owners, bytes_slice(&exports), &lines);
    names_sort(&lines);
    for (size_t i = 0; i < lines.count; i++)
        (void)printf("= %s\n", lines.items[i].name);
    names_release(&lines);
    owners_release(&owners);
    bytes_release(&quotas);
    bytes_release(&exports);
    bytes_release(&reply);
    site_close(&s);
    return is_good ? DRIVER_GOOD : DRIVER_FAILED;
}

int set_mode(const char *cluster, const char *path, bool is_of_snap_dir, uint32_t mode)
{
    char why[BLOCKING_WHY_SIZE];
    struct blocking_client *files;
    struct wire_attr attr;
    if (blocking_start(&(struct client_options){.cluster = cluster, .no_cache = true}, &files,
                       why) != 0)
        return DRIVER_FAILED;
    int status = is_of_snap_dir ? find_snap_dir(files, slice_str(path), &attr)
                                : blocking_resolve(files, &root, path, &attr);
    bool is_good =
        status == 0 &&
        blocking_setattr(files, &root, attr.inode, NULL,
                         &(struct client_setattr){.valid = SETATTR_MODE, .mode = mode}, NULL) == 0;
    (void)blocking_stop(files);
    return is_good ? DRIVER_GOOD : DRIVER_FAILED;
}

int reach_as(const char *cluster, const char *path, uint32_t uid)
{
    char why[BLOCKING_WHY_SIZE];
    struct blocking_client *files;
    struct wire_attr attr;
    if (blocking_start(&(struct client_options){.cluster = cluster, .no_cache = true}, &files,
                       why) != 0)
        return DRIVER_FAILED;
    int status =
        blocking_resolve(files, &(struct client_caller){.uid = uid, .gid = uid}, path, &attr);
    (void)blocking_stop(files);
    if (status == -ERR_ACCESS)
        return DRIVER_DIFFERS;
    return status == 0 ? DRIVER_GOOD : DRIVER_FAILED;
}
