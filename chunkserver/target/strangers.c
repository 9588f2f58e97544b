/* Who may ask: requests of clients are compared with the allowlist. What comes by a session that
 * is newer than the list waits for the next one, which is asked for at once (S12). */
#include "chunkserver/target/private.h"
#include "common/base/banned.h"

static int check(const struct chunkserver *cs, const struct rpc_request *q)
{
    struct msg_chunk_write write;
    struct msg_chunk_change change;
    struct msg_chunk_read read;
    struct msg_chunk_suspect suspect;
    const struct uuid *client = &q->remote->identity.client;
    int status;
    switch (q->code) {
    case MSG_chunk_write:
        status = decode_chunk_write(q->body, &write);
        return status
                   ? status
                   : allowlist_check(&cs->allowlist, write.session, client, write.id.inode, true);
    case MSG_chunk_change:
        status = decode_chunk_change(q->body, &change);
        return status
                   ? status
                   : allowlist_check(&cs->allowlist, change.session, client, change.id.inode, true);
    case MSG_chunk_read:
        status = decode_chunk_read(q->body, &read);
        return status ? status
                      : allowlist_check(&cs->allowlist, read.session, client, read.id.inode, false);
    case MSG_chunk_suspect:
        status = decode_chunk_suspect(q->body, &suspect);
        return status ? status
                      : allowlist_check(&cs->allowlist, suspect.session, client, suspect.id.inode,
                                        false);
    default:
        return -ERR_NOT_SUPPORTED;
    }
}

static void refuse(struct rpc_request *take_request, int status)
{
    rpc_reply_error(
        take_request, status,
        status == -ERR_NO_SESSION ? "this session has ended, or is another client's" : NULL, NULL);
}

bool strangers_admit(struct chunkserver *cs, struct rpc_request *q)
{
    int status = q->remote->identity.role == ROLE_CLIENT ? check(cs, q) : 0;
    if (status == -ERR_BUSY && chunkserver_has_lease(cs)) {
        q->user = cs->strangers;
        cs->strangers = q;
        heartbeat_soon(cs);
    } else if (status != 0)
        refuse(q, status == -ERR_BUSY ? -ERR_NO_LEASE : status);
    return status == 0;
}

void strangers_look_again(struct chunkserver *cs)
{
    struct rpc_request *next, *q = cs->strangers;
    cs->strangers = NULL;
    for (; q; q = next) {
        next = q->user;
        q->user = NULL;
        int status = check(cs, q);
        if (status == 0)
            server_dispatch(cs, q);
        else
            refuse(q, status);
    }
}

void strangers_drop(struct chunkserver *cs)
{
    for (struct rpc_request *next, *q = cs->strangers; q; q = next) {
        next = q->user;
        rpc_request_drop(q);
    }
    cs->strangers = NULL;
}
