/* Quotas at the leader (quotas.h). The state machine counts and refuses; this file does what
 * needs the clients:
 * - It recalls credit. When a change fails because sessions have reserved the rest of a quota,
 *   the result names that quota or owner as *held*. Those sessions are told in their keep-alive
 *   replies.
 * - It sets a quota. A new or lower limit needs a pause (pausing.h), for which `check` and
 *   `propose` are the callbacks.
 * - It pins a file for a restore from the trash and for a chgrp. Both move the file under
 *   another limit, so its writers must commit its size first. */
#include "metaserver/sessions/quotas.h"

#include <sys/stat.h>

#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/sessions/pausing.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/sessions/state.h"

#include "common/base/banned.h"

/* ---- credit ---- */

void quotas_applied(struct metaserver *m, const struct fs_result *result)
{
    struct sessions *all = m->sessions;
    if (result->quota_epoch != 0)
        all->quota_epoch = result->quota_epoch;
    if (result->owner_limit_changed) { /* a default may concern any credit */
        all->limits_owners = fs_limits_owners(m->fs);
        all->recalls_all_credit = true;
    }
    if (result->held_quota != 0)
        (void)map_put(&all->held_quotas, result->held_quota, m);
    for (enum owner_kind kind = 0; kind < OWNER_KINDS; kind++)
        if (result->held_owners[kind] != 0)
            (void)map_put(&all->held_owners, result->held_owners[kind], m);
    if (all->recalls_all_credit || all->held_quotas.count != 0 || all->held_owners.count != 0)
        sessions_go_on(m);
}

/* Recalls the credit of the quota, or of the owner; if both are 0, any credit. A keep-alive
 * reply can name only one owner, so two different recalls for a session merge into one with
 * owner 0. */
static void recall_credit(struct metaserver *m, uint64_t quota, uint64_t owner)
{
    for (uint64_t s = 0; (s = fs_next_credit_holder(meta_view(m), quota, owner, s)) != 0;) {
        struct session_state *holder = session_find(m, s);
        if (!holder)
            continue;
        bool has_other = holder->is_credit_wanted && holder->wanted_owner != owner;
        holder->wanted_owner = has_other ? 0 : owner;
        holder->is_credit_wanted = true;
        sessions_answer(m, s);
    }
}

/* A recall may be lost. The call that lacks the credit is repeated, and recalls it again. */
void quotas_go_on(struct metaserver *m)
{
    if (m->sessions->recalls_all_credit)
        recall_credit(m, 0, 0);
    m->sessions->recalls_all_credit = false;
    MAP_EACH(e, &m->sessions->held_quotas) {
        recall_credit(m, e->key, 0);
        (void)map_remove(&m->sessions->held_quotas, e->key);
    }
    MAP_EACH(e, &m->sessions->held_owners) {
        recall_credit(m, 0, e->key);
        (void)map_remove(&m->sessions->held_owners, e->key);
    }
}

/* ---- quota set ---- */

static struct msg_quota_change change_of(const struct metaserver *m, struct slice request,
                                         bool is_paused)
{
    struct msg_quota_set ask = {.dir = 0};
    (void)decode_quota_set(request, &ask);
    return (struct msg_quota_change){.dir = ask.dir,
                                     .bytes = ask.bytes,
                                     .files = ask.files,
                                     .path = ask.path,
                                     .is_paused = is_paused,
                                     .session_last = m->sessions->newest,
                                     .owner = ask.owner,
                                     .sets_mail = ask.sets_mail,
                                     .mail = ask.mail};
}

static void propose(struct metaserver *m, struct slice request, bool is_paused)
{
    struct msg_quota_change change = change_of(m, request, is_paused);
    pausing_commit(m, MESSAGE_OF(quota_change, &change));
}

static int check(struct metaserver *m, struct slice request, uint64_t *ret_dir,
                 struct err_text *why)
{
    struct msg_quota_set ask;
    struct fs_result result;
    struct bytes body = {0};
    int status = decode_quota_set(request, &ask);
    if (status != 0)
        return status;
    struct msg_quota_change change = change_of(m, request, false);
    encode_quota_change(&body, &change);
    (void)fs_check_request(m->fs, meta_view(m), MSG_quota_change, bytes_slice(&body), &result);
    bytes_release(&body);
    if (result.status == -ERR_RANGE)
        return err_set(ERR_REFUSED, why, "a cluster can have at most %d quotas of this kind",
                       ask.owner != 0 ? FS_OWNER_LIMITS_MAX : FS_QUOTAS_MAX);
    if (result.status == -ERR_UNAVAILABLE)
        return err_set(ERR_REFUSED, why,
                       "the cluster is still counting the files of each user after its upgrade; "
                       "try again when cairn du --users succeeds");
    /* The pause for an owner's limit covers the whole tree. -ERR_BUSY means that the change
     * lacks only the pause. */
    *ret_dir = ask.owner != 0 ? ROOT_INODE : ask.dir;
    return result.status == -ERR_BUSY ? PAUSE_NEEDED : result.status;
}

void quotas_on_set(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct paused_command command = {
        .subject = "quotas", .check = check, .propose = propose};
    pausing_run(m, &command, take_request->body, pausing_reply, take_request);
}

/* ---- restores ---- */

/* Pins a nameless regular file that is restored below a quota. Such a file grows without credit.
 * So its writer must commit before the restore is checked, and learns of the quota with its next
 * delegation (Q7). While a known writer is in the way, the error is -ERR_QUOTA_HELD. */
static int pin_for_restore(struct metaserver *m, const struct rpc_request *request,
                           uint64_t *ret_pinned, struct err_text *why)
{
    (void)why;
    struct msg_trash_restore ask;
    struct wire_attr attr;
    if (decode_trash_restore(request->body, &ask) != 0 ||
        fs_quota_of(meta_view(m), ask.parent) == 0 ||
        fs_get_attr(meta_view(m), ask.inode, &attr) != 0 || !S_ISREG(attr.mode) || attr.nlink != 0)
        return 0;
    int status = delegs_pin(m, ask.inode);
    *ret_pinned = status == 0 ? ask.inode : 0;
    bool is_recalled = !sessions_may_write_unreported(m, ask.inode); /* else no writer was asked */
    return status != 0 && is_recalled && deleg_table_has_writer(m->sessions->deleg_table, ask.inode)
               ? -ERR_QUOTA_HELD
               : status;
}

void quotas_on_restore(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.check = pin_for_restore};
    changes_submit(m, take_request, &steps);
}

/* ---- chgrp ---- */

/* Pins a regular file whose owner, other than root, changes its group while another session may
 * hold the file. The new group's limit must have room for all that another mount has written
 * (Q12). That mount learns of the new group with its next delegation. The sender has committed
 * its own writes. */
static int pin_for_chgrp(struct metaserver *m, const struct rpc_request *request,
                         uint64_t *ret_pinned, struct err_text *why)
{
    (void)why;
    struct msg_meta_setattr ask;
    struct wire_attr attr;
    if (!fs_limits_owners(m->fs) || decode_meta_setattr(request->body, &ask) != 0 ||
        ask.caller.uid == 0 || !(ask.valid & SETATTR_GID) ||
        fs_get_attr(meta_view(m), ask.inode, &attr) != 0 || !S_ISREG(attr.mode) ||
        attr.gid == ask.gid || attr.uid != ask.caller.uid ||
        deleg_table_is_alone(m->sessions->deleg_table, ask.caller.session, ask.inode))
        return 0;
    int status = delegs_pin_ahead_of_writers(m, ask.inode);
    if (status == -ERR_BUSY)
        return status;
    *ret_pinned = status == 0 ? ask.inode : 0;
    return 0; /* also without a pin: a tool that writes has no delegation to recall */
}

void quotas_on_setattr(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.check = pin_for_chgrp, .only_reads_pinned = true};
    changes_submit(m, take_request, &steps);
}
