/* Adjusts the clients of a cluster that changes its role in a mirror (settings.h).
 *
 * settings_revoke_keys runs when a cluster becomes a standby. clients_apply runs at a failover:
 * it gives the cluster the source's clients (a->wanted), and removes the others, except those
 * that belong to this site or to an export that is not mirrored. Without a->applies it only
 * prints that.
 *
 * No key is copied, and no old one survives, because it may have been revoked at the other site.
 * So a client is *renewed*: added again with a random key that no host has. The names and rights
 * must be there, because `cairn client add` gives an unknown name full rights.
 *
 * A client's `root` is the export to which it is bound, or 0. CLIENT_WATCH as its only right
 * lets it see the status, but no files. place_top returns 0 for a directory that is not
 * mirrored, and a->above has the ancestors of the mirrored directories. */
#include <stdio.h>

#include "common/net/key.h"
#include "services/mirror/settings_private.h"
#include "admin/report/clients.h"

#include "common/base/banned.h"

/* True if a failover copies this client. The keys of mirrors and dashboards belong to their
 * site. */
static bool travels(const struct rec_client_info *c)
{
    return !(c->rights & CLIENT_MIRROR) && !(c->rights == CLIENT_WATCH && client_is_page(c));
}

static bool sees_files(const struct rec_client_info *c)
{
    return travels(c) && c->rights != CLIENT_WATCH;
}

static bool find_name(struct slice all, struct slice name, struct rec_client_info *ret)
{
    while (rec_client_info_next(&all, ret))
        if (slice_equal(ret->name, name))
            return true;
    return false;
}

/* `root`: its local export, or 0. `old`: the client that has the name now, or NULL. */
static int renew(struct applying *a, const struct rec_client_info *c, uint64_t root,
                 const struct rec_client_info *old)
{
    char name[NAME_LENGTH_MAX + 1] = "";
    struct msg_client_add m = {.client = key_client_make(),
                               .name = c->name,
                               .rights = c->rights,
                               .as_uid = c->as_uid,
                               .as_gid = c->as_gid,
                               .space = c->space};
    struct bytes reply = {0};
    int status = root != 0 ? place_locate(a, root, &m.parent, name) : 0;
    if (root != 0) {
        m.path =
            c->path.size > 0 ? c->path : slice_str(name); /* without one it would get all files */
        m.dir = slice_str(name);
    }
    if (status == 0 && old)
        status = admin_do(a->site->admin, MESSAGE(client_remove, .client = old->client), &a->why);
    if (status == 0)
        status = admin_ask(a->site->admin, MESSAGE_OF(client_add, &m), MSG_client_add_r, &reply,
                           &a->why);
    bytes_release(&reply);
    return status;
}

/* ---- follow ---- */

/* True for the key of a standby other than the new source. Such a key is removed, because a
 * standby cannot be followed, and the other site may revoke the key. The new source keeps its
 * key, so that it can follow this cluster again. */
static bool is_other_standby(const struct site *own, const struct rec_client_info *c)
{
    struct rec_standby s;
    for (struct slice at = own->state.standbys.raw; rec_standby_next(&at, &s);)
        if (is_same_id(&s.client, &c->client) && is_same_id(&s.cluster, &own->role.source))
            return false;
    return c->rights == RIGHTS_OF_STANDBY;
}

int settings_revoke_keys(struct site *own, struct err_text *why)
{
    struct applying a = {.site = own};
    struct bytes reply = {0};
    struct slice all = {NULL, 0};
    int status = applying_begin(&a);
    if (status == 0)
        status = site_list_clients(own, &reply, &all, &a.why);
    for (struct rec_client_info c; status == 0 && rec_client_info_next(&all, &c);) {
        if (is_other_standby(own, &c))
            status = admin_do(own->admin, MESSAGE(client_remove, .client = c.client), &a.why);
        else if (sees_files(&c) &&
                 (c.root == 0 || map_get(&a.above, c.root) || place_top(&a, c.root) != 0))
            status = renew(&a, &c, c.root, &c);
        else
            continue;
        if (status == 0)
            text_print_line(stdout, "Revoked the key of the client %.*s", TEXT_OF(c.name));
    }
    bytes_release(&reply);
    int last = applying_end(&a);
    *why = a.why;
    return status ? status : last;
}

/* ---- failover ---- */

static bool is_outside(struct applying *a, const struct rec_client_info *c)
{
    return c->root != 0 && place_is_outside(a, c->root);
}

/* Adds one client of the source, and appends it to `added`. `own` has this cluster's clients. If
 * the client's export has no copy here, it gets only CLIENT_WATCH, so that its name cannot give
 * it all files. */
static void add_wanted(struct applying *a, struct rec_client_info c, struct slice own,
                       struct bytes *added)
{
    char rights[TABLE_CELL_MAX];
    struct rec_client_info old;
    bool has_old = find_name(own, c.name, &old);
    uint64_t root = c.root != 0 ? place_find_export(a, c.root) : 0;
    bool lacks_export = c.root != 0 && root == 0;
    int status = 0;
    if (lacks_export)
        c = (struct rec_client_info){.name = c.name, .rights = CLIENT_WATCH};
    put_rec_client_info(added, &c);
    if (has_old && is_outside(a, &old) && c.rights == CLIENT_WATCH)
        return;
    if (has_old && (!travels(&old) || is_outside(a, &old)))
        status = err_set(ERR_EXISTS, &a->why, "a key of this site has that name");
    else if (a->applies && !(has_old && old.rights == CLIENT_WATCH && c.rights == CLIENT_WATCH))
        status = renew(a, &c, root, has_old ? &old : NULL);
    applying_tell(a, status, "the client %.*s (%s%s%.*s)%s", TEXT_OF(c.name),
                  client_rights_text(c.rights, c.as_uid, c.as_gid, rights), root ? " in " : "",
                  TEXT_OF(c.path), lacks_export ? ", because its export is not mirrored" : "");
}

void clients_apply(struct applying *a)
{
    struct bytes reply = {0}, added = {0};
    struct slice own = {NULL, 0};
    struct rec_client_info c, same;
    int status = site_list_clients(a->site, &reply, &own, &a->why);
    if (status != 0)
        applying_tell(a, status, "the list of clients");
    for (struct slice at = a->wanted.clients; status == 0 && rec_client_info_next(&at, &c);)
        if (travels(&c))
            add_wanted(a, c, own, &added);
        else if (c.rights == CLIENT_WATCH)
            applying_tell(a, 0, "not the client %.*s, because it is a dashboard's",
                          TEXT_OF(c.name));
    for (struct slice at = own; a->broken == 0 && rec_client_info_next(&at, &c);) {
        if (!travels(&c) || find_name(bytes_slice(&added), c.name, &same) || is_outside(a, &c))
            continue;
        status = a->applies
                     ? admin_do(a->site->admin, MESSAGE(client_remove, .client = c.client), &a->why)
                     : 0;
        applying_tell(a, status, "the removal of the client %.*s", TEXT_OF(c.name));
    }
    bytes_release(&reply);
    bytes_release(&added);
}
