/* The settings that travel with a mirror (settings.h). The file has four blobs of records, in
 * hexadecimal. The source's inode numbers in them are translated by the pairs. */
#include "tools/mirror/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "common/base/xalloc.h"
#include "tools/cluster/path.h"
#include "tools/report/owners.h"
#include "tools/report/quotas.h"
#include "tools/report/snapshots.h"

#include "common/base/banned.h"

enum { QUOTAS, OWNERS, SCHEDULES, CLIENTS, PARTS };

/* ---- the file ---- */

static int write_file(const char *cluster, const struct bytes *all, struct err_text *why)
{
    char path[PATH_MAX], *text = xmalloc(2 * all->size + 1);
    for (size_t i = 0; i < all->size; i++)
        (void)snprintf(text + 2 * i, 3, "%02x", all->data[i]);
    int status = dir_put_secret(mirror_path(cluster, MIRROR_SETTINGS "/0", path), text, why);
    free(text);
    return status;
}

static bool read_file(const char *cluster, struct bytes *all, struct slice ret_parts[PARTS])
{
    char path[PATH_MAX], digits[3];
    FILE *file = fopen(mirror_path(cluster, MIRROR_SETTINGS "/0", path), "re");
    while (file && fgets(digits, sizeof digits, file))
        put_u8(all, (uint8_t)strtoul(digits, NULL, 16));
    if (file)
        (void)fclose(file);
    struct wire_in in = wire_in_of(bytes_slice(all));
    for (unsigned i = 0; i < PARTS; i++)
        if (!get_blob(&in, &ret_parts[i]))
            return false;
    return true;
}

int settings_save(struct site *source, const char *cluster, struct err_text *why)
{
    struct bytes quotas = {0}, limits = {0}, all = {0};
    struct owner_list owners = {.count = 0};
    int status = quotas_fetch(source->admin, &quotas, why);
    if (status == 0)
        status = owners_fetch(source->admin, 16 * OWNERS_WATCHED_MAX, &owners, why);
    for (size_t i = 0; status == 0 && i < owners.count; i++)
        if (owner_has_own_quota(&owners.items[i]))
            put_rec_owner_info(&limits, &owners.items[i]);
    if (status == 0) {
        put_blob(&all, bytes_slice(&quotas));
        put_blob(&all, bytes_slice(&limits));
        put_blob(&all, source->snapshots.dirs.raw);
        put_blob(&all, owners.clients);
        status = write_file(cluster, &all, why);
    }
    owners_release(&owners);
    bytes_release(&quotas);
    bytes_release(&limits);
    bytes_release(&all);
    return status;
}

/* ---- applying them ---- */

struct applying {
    struct site *site;
    struct blocking_client *files;
    bool applies;
    unsigned failed;
    struct bytes reply;
};

static void tell(struct applying *a, int status, const struct err_text *why, const char *what,
                 struct slice name)
{
    a->failed += status != 0;
    text_print_line(status ? stderr : stdout, "  %s %.*s%s%s", what, (int)(name.size % PATH_MAX),
                    (const char *)name.data, status ? " was not set: " : "",
                    status ? why->text : "");
}

/* The local directory for one of the source; 0 if that is not mirrored. A directory that the
 * failover has restored has no pair, and is found by its path. */
static uint64_t find_dir(struct applying *a, uint64_t source, struct slice path)
{
    char text[PATH_MAX];
    struct rec_mirror_tree t;
    struct msg_mirror_find_r r;
    struct wire_attr attr;
    struct err_text why;
    for (struct slice at = a->site->state.trees.raw; rec_mirror_tree_next(&at, &t);) {
        if (t.source_dir == source)
            return t.dir;
        if (admin_ask(a->site->admin, MESSAGE(mirror_find, .tree = t.dir, .source = source),
                      MSG_mirror_find_r, &a->reply, &why) == 0 &&
            decode_mirror_find_r(bytes_slice(&a->reply), &r) == 0 && r.attr.inode != 0)
            return r.attr.inode;
    }
    (void)snprintf(text, sizeof text, "%.*s", (int)(path.size % PATH_MAX), (const char *)path.data);
    return *text == '/' && blocking_resolve(a->files, caller_self(), text, &attr) == 0 ? attr.inode
                                                                                       : 0;
}

static int set_quota(struct site *s, const struct msg_quota_set *m, struct err_text *why)
{
    struct bytes reply = {0};
    int status = admin_ask_paused(s->admin, MESSAGE_OF(quota_set, m), MSG_done_r, &reply, why);
    bytes_release(&reply);
    return status;
}

static void apply_quotas(struct applying *a, struct slice all)
{
    struct err_text why;
    for (struct rec_quota_info q; rec_quota_info_next(&all, &q);) {
        struct msg_quota_set m = {.dir = find_dir(a, q.dir, q.path),
                                  .bytes = q.bytes_max,
                                  .files = q.files_max,
                                  .path = q.path,
                                  .sets_mail = 1,
                                  .mail = q.mail};
        if (m.dir != 0)
            tell(a, a->applies ? set_quota(a->site, &m, &why) : 0, &why, "the quota of", q.path);
    }
}

/* False if the source's export is not mirrored. */
static bool find_export(const struct applying *a, uint16_t source, struct rec_mirror_tree *ret)
{
    for (struct slice at = a->site->state.trees.raw; rec_mirror_tree_next(&at, ret);)
        if (export_of(ret->source_dir) == source)
            return true;
    return false;
}

static void apply_owners(struct applying *a, struct slice all)
{
    char name[OWNER_NAME_SIZE];
    struct rec_mirror_tree t;
    struct err_text why;
    for (struct rec_owner_info o; rec_owner_info_next(&all, &o);) {
        if (!find_export(a, owner_export(o.owner), &t))
            continue;
        struct msg_quota_set m = {
            .owner = owner_of(export_of(t.dir), owner_kind(o.owner), owner_id(o.owner)),
            .bytes = o.own_bytes_max,
            .files = o.own_files_max,
            .sets_mail = 1,
            .mail = o.own_mail};
        (void)owner_name(o.owner, name);
        tell(a, a->applies ? set_quota(a->site, &m, &why) : 0, &why,
             owner_kind(o.owner) == OWNER_USER ? "the quota of the user" : "the quota of the group",
             slice_str(name));
    }
}

static uint16_t larger(uint16_t a, uint16_t b)
{
    return a > b ? a : b;
}

static void apply_schedules(struct applying *a, struct slice all)
{
    struct err_text why;
    for (struct rec_snapshot_dir d; rec_snapshot_dir_next(&all, &d);) {
        uint64_t dir = retention_total(RETENTION_OF(d)) > 0 ? find_dir(a, d.dir, d.path) : 0;
        struct retention own = snapshots_schedule_of(&a->site->snapshots, dir);
        struct msg_snapshot_schedule m = {.dir = dir,
                                          .path = d.path,
                                          .hourly = larger(d.hourly, own.hourly),
                                          .daily = larger(d.daily, own.daily),
                                          .weekly = larger(d.weekly, own.weekly),
                                          .monthly = larger(d.monthly, own.monthly)};
        if (dir != 0)
            tell(a,
                 a->applies ? admin_do(a->site->admin, MESSAGE_OF(snapshot_schedule, &m), &why) : 0,
                 &why, "the snapshot schedule of", d.path);
    }
}

/* The client is bound to the copy of its export, wherever that is now. */
static int add_client(struct applying *a, const struct rec_client_info *c, uint64_t root,
                      struct err_text *why)
{
    char path[PATH_MAX] = "", dir[PATH_MAX];
    const char *name = "";
    struct wire_attr parent = {.inode = 0}, attr;
    CHECK(a->applies && !(c->rights & CLIENT_MIRROR));
    if (root != 0 &&
        (place_split(site_path_of(a->site, root, path), dir, &name) != 0 ||
         blocking_resolve(a->files, caller_self(), path, &attr) != 0 || attr.inode != root ||
         blocking_resolve(a->files, caller_self(), dir, &parent) != 0))
        return err_set(ERR_NO_ENTRY, why, "its export was not found");
    return admin_ask(a->site->admin,
                     MESSAGE(client_add, .client = key_client_make(), .name = c->name,
                             .rights = c->rights, .path = slice_str(path), .parent = parent.inode,
                             .dir = slice_str(name), .as_uid = c->as_uid, .as_gid = c->as_gid,
                             .space = c->space),
                     MSG_client_add_r, &a->reply, why);
}

static void apply_clients(struct applying *a, struct slice all)
{
    struct err_text why;
    for (struct rec_client_info c; rec_client_info_next(&all, &c);) {
        struct rec_mirror_tree t = {.dir = 0};
        if ((c.rights & (CLIENT_MIRROR | CLIENT_WATCH)) ||
            (c.root != 0 && (!find_export(a, export_of(c.root), &t) || t.source_dir != c.root)))
            continue;
        tell(a, a->applies ? add_client(a, &c, t.dir, &why) : 0, &why,
             c.rights & CLIENT_ADMIN ? "the client, with admin rights," : "the client", c.name);
    }
}

unsigned settings_apply(struct site *standby, bool applies)
{
    struct applying a = {.site = standby, .applies = applies};
    struct slice parts[PARTS];
    struct bytes all = {0};
    struct err_text why = {"this host does not have them; the host that runs cairn-mirror does"};
    if (!read_file(standby->cluster, &all, parts) || site_fetch_snapshots(standby, &why) != 0 ||
        site_start_session(standby, (struct client_options){.no_cache = true}, &a.files, &why) !=
            0) {
        text_print_line(stderr, "cairn: the source's quotas, schedules and clients are not set: %s",
                        why.text);
        bytes_release(&all);
        return 1;
    }
    (void)printf("Settings of the source:\n");
    apply_quotas(&a, parts[QUOTAS]);
    apply_owners(&a, parts[OWNERS]);
    apply_schedules(&a, parts[SCHEDULES]);
    apply_clients(&a, parts[CLIENTS]);
    (void)blocking_stop(a.files);
    bytes_release(&a.reply);
    bytes_release(&all);
    return a.failed;
}
