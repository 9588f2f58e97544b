/* The leader's part in the audit log (auditing.h). It proposes one audit_note entry for each
 * command of an operator. While the metaservers are short of space, it also sets a *cap*: a size
 * at which the audit log stops growing, and drops its oldest events instead. */
#include "metaserver/sessions/auditing.h"

#include <stdio.h>

#include "common/base/log.h"
#include "common/wire/prim.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

enum {
    CAP_MIN_BYTES = 1 << 20,     /* a capped log may always have so much */
    HYSTERESIS_BYTES = 64 << 20, /* of free space, between setting and lifting the cap */
};

static bool sets_audit_size(const struct rpc_request *request)
{
    struct msg_config_set set;
    return request->code == MSG_config_set && decode_config_set(request->body, &set) == 0 &&
           slice_equal(set.name, slice_str("audit_size"));
}

/* True if the request needs an event of its own. One command can send many requests with the
 * same code on its connection, and gets one event for them in each term. A mount and an old tool
 * name no command. Each of their requests then gets an event, except for the repeated steps of a
 * snapshot's restore. */
static bool is_new_command(const struct metaserver *m, const struct rpc_request *request)
{
    const struct rpc_remote *remote = request->remote;
    return remote->audited_term != m->leader_term || remote->audited_code != request->code ||
           (remote->command[0] == '\0' && request->code != MSG_snapshot_put_back);
}

static void propose(struct metaserver *m, const struct rpc_request *request, const char *key,
                    const char *command)
{
    const struct rpc_remote *remote = request->remote;
    struct wire_in in = wire_in_of(request->body);
    struct wire_caller caller;
    char uid[16] = "";
    if (msg_has_caller(request->code) && get_caller(&in, &caller))
        (void)snprintf(uid, sizeof uid, "%u", caller.uid);
    changes_propose(m,
                    MESSAGE(audit_note, .user = slice_str(remote->user[0] ? remote->user : uid),
                            .host = slice_str(remote->address), .key = slice_str(key),
                            .command = slice_str(command),
                            .request = slice_str(msg_name(request->code))),
                    NULL, NULL);
}

void auditing_note_tenant(struct metaserver *m, const struct rpc_request *request, const char *key,
                          const char *subject)
{
    if (fs_audit(m->fs).is_on)
        propose(m, request, key, subject);
}

void auditing_note(struct metaserver *m, const struct rpc_request *request)
{
    const struct rpc_remote *remote = request->remote;
    struct fs_client client = {.name = ""};
    if (!(fs_audit(m->fs).is_on || sets_audit_size(request)) || !is_new_command(m, request))
        return;
    if (remote->has_client_key)
        (void)fs_find_client(meta_view(m), &remote->identity.client, &client);
    if (remote->has_client_key && !(client.rights & CLIENT_ADMIN))
        return; /* a key without admin rights could otherwise cause unlimited entries */
    rpc_remote_set_audited(remote, m->leader_term, request->code);
    propose(m, request, client.name, remote->command);
}

static void on_capped(struct metaserver *m, void *arg, int status)
{
    (void)arg;
    (void)status; /* the next tick tries again */
    if (m->sessions)
        m->sessions->is_capping = false;
}

/* Sets the cap when space becomes tight, and lifts it when space has returned. The cap is the
 * log's present size, because removing events would not make the database's file smaller. */
void auditing_tick(struct metaserver *m)
{
    struct fs_audit audit = fs_audit(m->fs);
    bool is_capped = audit.cap != 0;
    if ((!audit.is_on && !is_capped) || m->sessions->is_capping ||
        space_is_tight(m, is_capped ? HYSTERESIS_BYTES : 0) == is_capped)
        return;
    uint64_t cap = 0; /* which lifts an existing cap */
    if (!is_capped)
        cap = audit.bytes > CAP_MIN_BYTES ? audit.bytes : CAP_MIN_BYTES;
    if (cap != 0)
        log_warn("audit.capped",
                 "bytes=%llu: the metaservers are short of space, so the audit log stops growing "
                 "and drops its oldest events earlier",
                 (unsigned long long)cap);
    m->sessions->is_capping = true;
    changes_propose(m, MESSAGE(audit_cap, .bytes = cap), on_capped, NULL);
}
