/* The leader grants a maintenance, or says why not. This file collects what the leader knows of the
 * targets and metaservers. maintenance_check (metaserver/cluster/maintenance.h) then decides
 * whether all shards stay readable, and the metaservers keep a quorum. */
#include "metaserver/members/maintenance.h"

#include "metaserver/cluster/maintenance.h"
#include "metaserver/members/member_list.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/targets/targets.h"

static int check(struct metaserver *m, const struct msg_target_admin *ask, struct err_text *why)
{
    struct rec_meta_status metas[RAFT_MEMBERS_MAX];
    struct leader_view look;
    /* Two requests that come together must not each count on the other's server. */
    if (changes_is_pending(m, MSG_target_admin))
        return err_set(ERR_BUSY, why,
                       "the leader is processing another maintenance request; try again");
    targets_look(m, &look);
    /* Tables without data must not block a maintenance. */
    look.view.unused = fs_layouts_empty(m->fs);
    struct maintenance_request request = {
        .view = &look.view, .targets = ask->targets.raw, .node = ask->node, .metas = metas};
    request.meta_count = member_list_fill(m, metas, &request.commit_index);
    int status = maintenance_check(&request, why);
    targets_look_end(&look);
    return status;
}

void maintenance_on_admin(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_target_admin ask;
    struct err_text why = {""};
    int status = decode_target_admin(take_request->body, &ask);
    if (status == 0 && ask.admin == TARGET_MAINTENANCE && !ask.force)
        status = check(m, &ask, &why);
    if (status != 0)
        rpc_reply_error(take_request, status, why.text, NULL);
    else
        changes_on_request(m, take_request);
}
