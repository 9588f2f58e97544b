/* Saves the source's settings in files on the standby's host, and loads them for a failover
 * (settings.h).
 *
 * Each file has five blobs of records, in hexadecimal: quotas, owners, directories with
 * snapshots, clients, and parents, which release 0.8 lacks. Its name is a number, and it is valid
 * for the standby's snapshots from that number up to the next file's. For example, with the files 1
 * and 40, snapshot 39 has the settings of file 1, and snapshot 55 those of file 40.
 *
 * Each round calls settings_save. It writes a new file only if something has changed, and
 * removes the files that no snapshot needs. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/conf.h"
#include "common/base/dir.h"
#include "common/base/xalloc.h"
#include "services/mirror/settings_private.h"
#include "admin/report/owners.h"
#include "admin/report/quotas.h"

#include "common/base/banned.h"

#define SETTINGS_OF_0_8 "settings"                /* the one file of that release */
#define NEWEST          MIRROR_SETTINGS "/newest" /* has `next` of the last settings_save */
enum { SETTINGS_BYTES_MAX = 16 << 20, FILE_BYTES_MAX = 2 * SETTINGS_BYTES_MAX + 1 };

/* ---- names ---- */

struct numbers {
    uint64_t *items; /* ascending */
    size_t count;
};

static const char *path_of(const char *cluster, uint64_t number, char ret_path[PATH_MAX])
{
    char name[48];
    (void)snprintf(name, sizeof name, MIRROR_SETTINGS "/%llu", (unsigned long long)number);
    return mirror_path(cluster, name, ret_path);
}

static int compare_numbers(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* The caller frees the items. */
static struct numbers list_files(const char *cluster)
{
    char path[PATH_MAX];
    struct numbers all = {NULL, 0};
    uint64_t number;
    DIR *dir = opendir(mirror_path(cluster, MIRROR_SETTINGS, path));
    for (const struct dirent *d; dir && (d = readdir(dir)) != NULL;)
        if (conf_parse_number(d->d_name, &number, &(struct err_text){""}) == 0) {
            all.items = xrealloc(all.items, (all.count + 1) * sizeof number);
            all.items[all.count++] = number;
        }
    if (dir)
        (void)closedir(dir);
    if (all.count > 0)
        qsort(all.items, all.count, sizeof number, compare_numbers);
    return all;
}

void settings_forget_all(const char *cluster)
{
    char path[PATH_MAX];
    struct numbers all = list_files(cluster);
    for (size_t i = 0; i < all.count; i++)
        (void)unlink(path_of(cluster, all.items[i], path));
    (void)unlink(mirror_path(cluster, SETTINGS_OF_0_8, path));
    free(all.items);
}

/* ---- reading ---- */

static bool read_file(const char *path, struct settings *ret)
{
    char block[4096];
    struct bytes text = {0};
    ssize_t size = -1;
    int fd = dir_open_file(path, 0);
    while (fd >= 0 && text.size < FILE_BYTES_MAX && (size = read(fd, block, sizeof block)) > 0)
        bytes_append(&text, block, (size_t)size);
    if (fd >= 0)
        (void)close(fd);
    for (size_t at = 0; size == 0 && at + 1 < text.size; at += 2)
        put_u8(&ret->all,
               (uint8_t)strtoul((char[]){(char)text.data[at], (char)text.data[at + 1], '\0'}, NULL,
                                16));
    bytes_release(&text);
    struct wire_in in = wire_in_of(bytes_slice(&ret->all));
    bool is_whole = get_blob(&in, &ret->quotas) && get_blob(&in, &ret->owners) &&
                    get_blob(&in, &ret->dirs) && get_blob(&in, &ret->clients);
    if (!is_whole || !get_blob(&in, &ret->parents))
        ret->parents = slice_of(NULL, 0);
    return is_whole;
}

/* 0 if it is unknown. */
static uint64_t read_newest(const char *cluster)
{
    char path[PATH_MAX], text[24] = "";
    int fd = dir_open_file(mirror_path(cluster, NEWEST, path), 0);
    ssize_t size = fd >= 0 ? read(fd, text, sizeof text - 1) : 0;
    if (fd >= 0)
        (void)close(fd);
    return size > 0 ? strtoull(text, NULL, 10) : 0;
}

bool settings_load(const char *cluster, uint64_t snapshot, struct settings *ret)
{
    char path[PATH_MAX];
    struct numbers all = list_files(cluster);
    size_t at = 0;
    while (at + 1 < all.count && all.items[at + 1] <= snapshot)
        at++;
    *ret = (struct settings){.is_later = all.count == 0 || all.items[at] > snapshot,
                             .newest = read_newest(cluster)};
    /* If all numbered files are too new, prefer the file of release 0.8, which is older. */
    bool is_read = ret->is_later && read_file(mirror_path(cluster, SETTINGS_OF_0_8, path), ret);
    if (!is_read && all.count > 0) {
        bytes_clear(&ret->all);
        is_read = read_file(path_of(cluster, all.items[at], path), ret);
    }
    free(all.items);
    return is_read;
}

/* ---- fetching. Usage is left out, so that the bytes change only with the settings ---- */

static int put_quotas(struct site *source, struct bytes *out, struct err_text *why)
{
    struct bytes rows = {0};
    struct rec_quota_info q;
    int status = quotas_fetch(source->admin, &rows, why);
    for (struct slice at = bytes_slice(&rows); rec_quota_info_next(&at, &q);) {
        q.bytes = q.files = 0;
        put_rec_quota_info(out, &q);
    }
    bytes_release(&rows);
    return status;
}

/* A list that was cut short is an error, because a failover would drop the quotas behind it. */
static int put_owners(struct site *source, struct bytes *out, struct err_text *why)
{
    enum { OWNERS_MAX = 16 * OWNERS_WATCHED_MAX };
    struct owner_list owners = {.count = 0};
    int status = owners_fetch(source->admin, OWNERS_MAX, &owners, why);
    if (status == 0 && owners.count >= OWNERS_MAX)
        status =
            err_set(ERR_RANGE, why,
                    "it has %d or more users and groups; see there: cairn du --users", OWNERS_MAX);
    for (const struct rec_owner_info *o = owners.items; o < owners.items + owners.count; o++)
        if (owner_has_own_quota(o))
            put_rec_owner_info(out, &(struct rec_owner_info){.owner = o->owner,
                                                             .own_bytes_max = o->own_bytes_max,
                                                             .own_files_max = o->own_files_max,
                                                             .own_mail = o->own_mail});
    owners_release(&owners);
    return status;
}

static int put_dirs(struct site *source, struct bytes *out, struct err_text *why)
{
    (void)why;
    bytes_append(out, source->snapshots.dirs.raw.data, source->snapshots.dirs.raw.size);
    return 0;
}

static int put_clients(struct site *source, struct bytes *out, struct err_text *why)
{
    struct bytes reply = {0};
    struct slice at = {NULL, 0};
    int status = site_list_clients(source, &reply, &at, why);
    for (struct rec_client_info c; rec_client_info_next(&at, &c);)
        put_rec_client_info(out, &(struct rec_client_info){.name = c.name,
                                                           .rights = c.rights,
                                                           .path = c.path,
                                                           .root = c.root,
                                                           .as_uid = c.as_uid,
                                                           .as_gid = c.as_gid,
                                                           .space = c.space});
    bytes_release(&reply);
    return status;
}

static int fetch(struct site *source, const struct site *standby, const struct settings *old,
                 struct bytes *all, struct err_text *why)
{
    static int (*const parts[])(struct site *, struct bytes *, struct err_text *) = {
        put_quotas, put_owners, put_dirs, put_clients};
    int status = 0;
    for (size_t i = 0; status == 0 && i < sizeof parts / sizeof *parts; i++) {
        struct bytes part = {0};
        status = parts[i](source, &part, why);
        put_blob(all, bytes_slice(&part));
        bytes_release(&part);
    }
    struct bytes parents = {0};
    if (status == 0)
        status = parents_fetch(source, standby, old->parents, &parents, why);
    put_blob(all, bytes_slice(&parents));
    bytes_release(&parents);
    if (status == 0 && all->size > SETTINGS_BYTES_MAX)
        return err_set(ERR_RANGE, why, "its settings have more than %d MiB",
                       SETTINGS_BYTES_MAX >> 20);
    return status;
}

/* ---- writing ---- */

static int write_file(const char *path, const struct bytes *all, struct err_text *why)
{
    char *text = xcalloc(2 * all->size + 1, 1);
    for (size_t i = 0; i < all->size; i++)
        (void)snprintf(text + 2 * i, 3, "%02x", all->data[i]);
    int status = dir_put_secret(path, text, why);
    free(text);
    return status;
}

static bool has_snapshot_in(const struct site *standby, uint64_t first, uint64_t end)
{
    struct rec_snapshot_info s;
    for (struct slice at = standby->snapshots.snapshots.raw; rec_snapshot_info_next(&at, &s);)
        if (s.number >= first && s.number < end)
            return true;
    return false;
}

/* Removes the files that no snapshot needs. Those beyond `next` are from before a restore. */
static void prune(const struct site *standby, const char *cluster, uint64_t next)
{
    char path[PATH_MAX];
    struct numbers all = list_files(cluster);
    for (size_t i = 0; i < all.count; i++) {
        bool is_replaced = i + 1 < all.count && all.items[i + 1] <= next;
        if (all.items[i] > next ||
            (is_replaced && !has_snapshot_in(standby, all.items[i], all.items[i + 1])))
            (void)unlink(path_of(cluster, all.items[i], path));
    }
    free(all.items);
}

int settings_save(struct site *source, const struct site *standby, const char *cluster,
                  struct err_text *why)
{
    char path[PATH_MAX], number[24];
    struct bytes all = {0};
    struct rec_snapshot_info s;
    struct settings old;
    uint64_t next = 1; /* the lowest number that the standby's next snapshot can have */
    for (struct slice at = standby->snapshots.snapshots.raw; rec_snapshot_info_next(&at, &s);)
        next = s.number >= next ? s.number + 1 : next;
    bool has_old = settings_load(cluster, next, &old) && !old.is_later;
    int status = fetch(source, standby, &old, &all, why);
    if (status == 0 && !(has_old && slice_equal(bytes_slice(&old.all), bytes_slice(&all))))
        status = write_file(path_of(cluster, next, path), &all, why);
    (void)snprintf(number, sizeof number, "%llu", (unsigned long long)next);
    if (status == 0 && old.newest != next)
        status = dir_put_secret(mirror_path(cluster, NEWEST, path), number, why);
    if (status == 0)
        prune(standby, cluster, next);
    bytes_release(&old.all);
    bytes_release(&all);
    return status;
}
