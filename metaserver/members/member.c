/* Requests about the metaservers themselves: a member's state, a checkpoint, the key for a joining
 * host, a transfer of the leadership, and a change of the members. */
#include "metaserver/members/member.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/tls.h"
#include "metaserver/access/clients.h"
#include "metaserver/cluster/maintenance.h"
#include "metaserver/members/member_list.h"
#include "metaserver/node/checkpoint_due.h"

static uint8_t role_of(enum raft_role role)
{
    switch (role) {
    case RAFT_LEADER:
        return MEMBER_LEADER;
    case RAFT_CANDIDATE:
    case RAFT_PRE_CANDIDATE:
        return MEMBER_CANDIDATE;
    case RAFT_FOLLOWER:
        return MEMBER_FOLLOWER;
    }
    UNREACHABLE("role %d", (int)role);
}

void member_on_status(struct metaserver *m, struct rpc_request *take_request)
{
    struct rec_meta_status metas[RAFT_MEMBERS_MAX];
    struct checkpoint_figures checkpoint;
    struct raft_status raft;
    raft_driver_status(m->driver, &raft);
    checkpointer_figures(m, &checkpoint);
    struct msg_meta_member_r r = {
        .cluster = m->cluster,
        .node = (uint32_t)m->options.id,
        .role = role_of(raft.role),
        .leader = raft.leader,
        .term = raft.term,
        .applied_index = meta_applied(m),
        .last_index = raft.last_index,
        .log_bytes = raft.log_bytes,
        .checkpoint_index = checkpoint.index,
        .checkpoint_age_ms = checkpoint.age_ms,
        .checkpoint_ms = checkpoint.took_ms,
        .checkpoint_every_ms = checkpoint_due_ms(m->options.checkpoint_every, checkpoint.took_ms),
        .checkpoint_error = slice_str(checkpoint.error),
        .checkpoint_lag_ms = checkpoint.lag_ms,
    };
    r.metas =
        (struct wire_list){.count = member_list_fill(m, metas, &r.commit_index), .items = metas};
    rpc_answer(take_request, MESSAGE_OF(meta_member_r, &r));
}

/* Gives a joining host its key. The join line's expiry needs no check here: it is part of the key
 * that opened this connection (S14). */
void member_on_join(struct metaserver *m, struct rpc_request *take_request)
{
    char text[KEY_TEXT_SIZE];
    struct key key;
    struct err_text why = {""};
    int status = clients_key(m, take_request, tls_key(m->identity.tls), &key, &why);
    /* No host may join during a change of the cluster key, because a thief of the old key can make
     * join lines, and would get the new key (S15). */
    if (status == 0 && tls_has_two(m->tls))
        status = err_set(ERR_BUSY, &why,
                         "a change of the cluster key is in progress; finish it on a server with "
                         "sudo cairn key change, then run this command again");
    if (status != 0) {
        rpc_reply_error(take_request, status, why.text, NULL);
        return;
    }
    key_format(&key, text);
    log_info("meta.join", "peer=%s receives the key of %s", take_request->remote->address,
             key_is_server(&key) ? "the cluster" : "a client");
    rpc_answer(take_request, MESSAGE(join_r, .key = slice_str(text)));
}

/* Refuses a successor that does not answer: the attempt would only stop all changes for a while. */
void member_on_transfer(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_transfer ask;
    const char *why = NULL;
    int status = decode_meta_transfer(take_request->body, &ask);
    if (status == 0 && ask.node != m->options.id) {
        if (raft_driver_peer_address(m->driver, ask.node)[0] == '\0') {
            status = -ERR_NO_ENTRY;
            why = "no metaserver has this number; list them with cairn meta ls";
        } else if (!raft_driver_hears(m->driver, ask.node)) {
            status = -ERR_REFUSED;
            why = "the metaserver is not responding to the leader; start it first";
        } else {
            status = raft_driver_transfer_to(m->driver, ask.node);
        }
    }
    if (status != 0) {
        rpc_reply_error(take_request, status, why, NULL);
        return;
    }
    rpc_answer(take_request, MESSAGE(done_r));
}

/* ---- changes of the members ---- */

static_assert((int)META_CHANGE_ADD == (int)RAFT_CHANGE_ADD &&
                  (int)META_CHANGE_PROMOTE == (int)RAFT_CHANGE_PROMOTE &&
                  (int)META_CHANGE_REMOVE == (int)RAFT_CHANGE_REMOVE,
              "the kinds on the wire are the core's");

struct waiting_change {
    struct metaserver *m;
    struct rpc_request *request;
};

static void on_changed(void *arg, int status, uint64_t index)
{
    struct waiting_change *w = arg;
    if (status != 0) {
        /* The outcome is unknown. The tool learns it from the next leader. */
        rpc_reply_error(w->request, -ERR_NOT_LEADER,
                        "the leader changed during the request; try again",
                        raft_driver_leader_address(w->m->driver));
    } else {
        rpc_answer(w->request, MESSAGE(done_r, .index = index));
    }
    free(w);
}

/* host:port, in characters that no list of addresses uses otherwise. */
static bool is_address(struct slice text)
{
    size_t colon = text.size;
    if (text.size > RAFT_ADDRESS_MAX)
        return false;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (c <= ' ' || c > '~' || c == ',' || c == '=')
            return false;
        if (c == ':')
            colon = i;
    }
    if (colon == 0 || colon + 1 >= text.size || text.size - colon > 6)
        return false;
    for (size_t i = colon + 1; i < text.size; i++)
        if (text.data[i] < '0' || text.data[i] > '9')
            return false;
    return true;
}

/* True if a member has this address. With two ids, one process would count twice. */
static bool is_taken(const struct metaserver *m, struct slice address)
{
    const struct raft_config *config = raft_driver_config(m->driver);
    for (unsigned i = 0; i < config->count; i++)
        if (config->servers[i].address_size == address.size &&
            memcmp(config->servers[i].address, address.data, address.size) == 0)
            return true;
    return false;
}

static const char *refusal_text(enum raft_change_kind kind, int status)
{
    switch (-status) {
    case ERR_BUSY:
        return kind == RAFT_CHANGE_PROMOTE
                   ? "the metaserver has not caught up, or is not responding to the leader"
                   : "another membership change or leadership transfer is in progress";
    case ERR_EXISTS:
        return "a metaserver with this number already exists";
    case ERR_LIMIT:
        return "the cluster already has the maximum number of metaservers; remove one first";
    case ERR_REFUSED:
        return "too few of the remaining metaservers are responding to form a quorum; start them "
               "first";
    case ERR_INVALID:
        return kind == RAFT_CHANGE_ADD ? "this number or address cannot be used"
                                       : "no metaserver has this number, or it is already a voter";
    default:
        return NULL;
    }
}

static int check_removal(struct metaserver *m, const struct msg_meta_change *ask,
                         struct err_text *why)
{
    struct rec_meta_status metas[RAFT_MEMBERS_MAX];
    uint64_t commit_index;
    unsigned count = member_list_fill(m, metas, &commit_index);
    unsigned staying = 0;
    for (unsigned i = 0; i < count; i++)
        staying += metas[i].voter && metas[i].node != ask->node;
    if (staying < ask->voters_min)
        return err_set(ERR_REFUSED, why,
                       "fewer than %u would vote, because another command has removed a "
                       "metaserver meanwhile; run this command again",
                       ask->voters_min);
    return maintenance_check_removal(fs_shard_table(m->fs), metas, count, ask->node, why);
}

/* Validates the request (R26). The Raft core ensures that no two changes overlap (R12). */
void member_on_change(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_change ask;
    struct err_text needed = {""};
    const char *why = NULL;
    int status = decode_meta_change(take_request->body, &ask);
    if (status == 0 && (ask.kind < RAFT_CHANGE_ADD || ask.kind >= RAFT_CHANGE_MAX))
        status = -ERR_PROTOCOL;
    if (status != 0) {
        rpc_reply_error(take_request, status, NULL, NULL);
        return;
    }
    enum raft_change_kind kind = (enum raft_change_kind)ask.kind;
    struct waiting_change *w = xmalloc(sizeof *w);
    *w = (struct waiting_change){m, take_request};
    log_info("meta.change", "kind=%d id=m%u address=%.*s", ask.kind, ask.node,
             (int)ask.address.size, (const char *)ask.address.data);
    if (kind == RAFT_CHANGE_ADD && (!is_address(ask.address) || ask.node == 0 || ask.node > 1000)) {
        status = -ERR_INVALID;
    } else if (kind == RAFT_CHANGE_ADD && is_taken(m, ask.address)) {
        status = -ERR_EXISTS;
        why = "a metaserver with this number or address already exists";
    } else if (kind == RAFT_CHANGE_REMOVE &&
               !raft_driver_most_answer(m->driver, ask.node, 3 * m->options.heartbeat)) {
        /* The core counts the voters that answered within an election timeout, so also one that has
         * just died. A removal that no majority can commit stops the cluster. So demand fresher
         * answers, and let the tool retry in doubt. */
        status = raft_driver_most_answer(m->driver, ask.node, 2 * m->options.election)
                     ? -ERR_BUSY
                     : -ERR_REFUSED;
    } else if (kind == RAFT_CHANGE_REMOVE && check_removal(m, &ask, &needed) != 0) {
        status = -ERR_REFUSED;
        why = needed.text;
    } else {
        status = raft_driver_change(m->driver, kind, ask.node, ask.address, on_changed, w);
    }
    if (status == 0)
        return;
    free(w);
    rpc_reply_error(take_request, status, why ? why : refusal_text(kind, status),
                    status == -ERR_NOT_LEADER ? raft_driver_leader_address(m->driver) : NULL);
}
