/* The users of audit events (audit_users.h). An event has a uid, which belongs to the host that has
 * acted. So the name must come from the export of that host's key, and must have been valid at the
 * time of the event. Otherwise the event shows the number. */
#include "admin/report/audit_users.h"

#include <stdio.h>
#include <string.h>

#include "common/base/conf.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

int audit_users_fetch(struct blocking_client *b, struct audit_users *users, struct err_text *why)
{
    struct audit_users fresh = {.names = {.count = 0}};
    struct msg_client_list_r list;
    int status = owner_names_fetch(b, SIZE_MAX, &fresh.names, why);
    if (status == 0)
        status = admin_ask(b, MESSAGE(client_list), MSG_client_list_r, &fresh.client_bytes, why);
    if (status == 0)
        status = decode_client_list_r(bytes_slice(&fresh.client_bytes), &list);
    if (status != 0) {
        audit_users_release(&fresh);
        return status;
    }
    fresh.clients = list.clients.raw;
    audit_users_release(users);
    *users = fresh;
    return 0;
}

void audit_users_release(struct audit_users *users)
{
    owner_names_release(&users->names);
    bytes_release(&users->client_bytes);
    map_release_and_free(&users->cache);
}

/* Finds the export to which the event's key was bound. False if that key has been removed. */
static bool find_export(const struct audit_users *users, const struct rec_audit_event *e,
                        uint16_t *ret_export)
{
    struct rec_client_info c;
    *ret_export = 0;
    bool is_unbound = e->key.size == 0 || (e->kind != AUDIT_ADMIN && export_of(e->inode) == 0);
    if (is_unbound)
        return true;
    for (struct slice at = users->clients; rec_client_info_next(&at, &c);) {
        if (slice_equal(c.name, e->key) && c.added_ns <= e->time_ns) {
            *ret_export = export_of(c.root);
            return true;
        }
    }
    return false;
}

static struct audit_user unnamed(uint32_t uid)
{
    struct audit_user user = {.has_uid = true, .uid = uid, .source = NAME_UNKNOWN};
    (void)snprintf(user.name, sizeof user.name, "%u", uid);
    return user;
}

static struct audit_user user_of_uid(struct audit_users *users, const struct rec_audit_event *e,
                                     uint32_t uid)
{
    uint16_t export_id = 0;
    if (uid != 0 && !find_export(users, e, &export_id)) /* root has the same name everywhere */
        return unnamed(uid);
    uint64_t owner = owner_of(export_id, OWNER_USER, uid);
    if (owner_name_may_differ(&users->names, owner, e->time_ns))
        return unnamed(uid);
    struct audit_user *user = map_get(&users->cache, owner);
    if (!user) {
        (void)map_put(&users->cache, owner, user = xmalloc(sizeof *user));
        *user = unnamed(uid);
        user->source = owner_name(&users->names, owner, user->name);
    }
    return *user;
}

struct audit_user audit_user_on_host(struct audit_users *users, struct slice key, uint32_t uid)
{
    struct rec_audit_event without_inode = {
        .kind = AUDIT_ADMIN, .key = key, .time_ns = wall_now_ns()};
    return user_of_uid(users, &without_inode, uid);
}

/* The event of a command names its user by a text, which is a name or a uid. */
struct audit_user audit_user_of(struct audit_users *users, const struct rec_audit_event *e)
{
    struct audit_user user = {.source = NAME_REPORTED};
    uint64_t uid;
    if (e->kind != AUDIT_ADMIN)
        return user_of_uid(users, e, e->uid);
    if (e->user.size > 0)
        (void)snprintf(user.name, sizeof user.name, "%.*s", (int)e->user.size,
                       (const char *)e->user.data);
    if (conf_parse_number(user.name, &uid, NULL) != 0 || uid > UINT32_MAX)
        return user;
    return user_of_uid(users, e, (uint32_t)uid);
}
