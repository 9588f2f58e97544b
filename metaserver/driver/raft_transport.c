/* Encodes and sends Raft's messages, and passes received ones to Raft.
 *
 * Messages are one-way frames, and Raft copes with lost ones. Each carries its sender's address,
 * so that a node can reply to a sender that is not in its configuration yet. A node exits if a
 * message shows that the leader lacks entries that are committed here. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/wire/codec.h"
#include "metaserver/driver/raft_driver_private.h"

static void encode_message(const struct raft_message *m, const char *address, struct bytes *out)
{
    struct rec_log_entry *entries = xcalloc(m->entry_count + 1, sizeof *entries);
    for (unsigned i = 0; i < m->entry_count; i++)
        entries[i] = (struct rec_log_entry){.term = m->entries[i].term,
                                            .kind = (uint8_t)m->entries[i].kind,
                                            .data = m->entries[i].payload};
    struct msg_raft_message wire = {
        .kind = (uint8_t)m->kind,
        .from = m->from,
        .to = m->to,
        .term = m->term,
        .log_index = m->log_index,
        .log_term = m->log_term,
        .commit_index = m->commit_index,
        .match_index = m->match_index,
        .prev_index = m->prev_index,
        .sequence = m->sequence,
        .round = m->round,
        .sent_ms = m->sent_ms,
        .lease_ms = m->lease_ms,
        .rejected = m->rejected,
        .transfer = m->transfer,
        .entries = {.count = m->entry_count, .items = entries},
        .join = m->join,
        .address = slice_str(address),
    };
    encode_raft_message(out, &wire);
    free(entries);
}

void raft_driver_send(struct raft_driver *d, const struct raft_messages *messages)
{
    struct bytes body = {0};
    const char *own = raft_driver_peer_address(d, d->options.self);
    for (unsigned i = 0; i < messages->count; i++) {
        const struct raft_message *m = &messages->messages[i];
        struct rpc_peer *to = raft_peers_find(d, m->to);
        if (!to)
            continue;
        /* A voter may just have started. A new leader must not wait out the pause to connect. */
        if (m->kind == RAFT_MSG_VOTE)
            rpc_peer_hurry(to);
        bytes_clear(&body);
        encode_message(m, own[0] ? own : d->options.address, &body);
        struct rpc_call_options call = {.code = MSG_raft_message, .body = bytes_slice(&body)};
        /* A failed send is like a lost message: Raft sends again. */
        (void)rpc_peer_send(to, &call);
    }
    bytes_release(&body);
}

void raft_driver_release_entries(struct raft_entry *entries, unsigned count)
{
    for (unsigned i = 0; entries && i < count; i++)
        buf_unref(entries[i].buf);
    free(entries);
}

/* All payloads of a message share one block. */
static struct raft_entry *decode_entries(const struct msg_raft_message *wire)
{
    struct raft_entry *entries = calloc(wire->entries.count, sizeof *entries);
    struct buf *block = buf_create(wire->entries.raw.size);
    struct slice cursor = wire->entries.raw;
    struct rec_log_entry record;
    size_t used = 0;
    CHECK(entries != NULL);
    for (unsigned i = 0; rec_log_entry_next(&cursor, &record); i++) {
        entries[i] = (struct raft_entry){.term = record.term,
                                         .index = wire->log_index + 1 + i,
                                         .kind = (enum raft_entry_kind)record.kind};
        if (record.data.size == 0)
            continue;
        memcpy(block->data + used, record.data.data, record.data.size);
        entries[i].buf = buf_ref(block);
        entries[i].payload = slice_of(block->data + used, record.data.size);
        used += record.data.size;
    }
    buf_unref(block);
    return entries;
}

int raft_driver_decode(struct slice body, struct raft_message *ret_message,
                       struct raft_entry **ret_entries, struct slice *ret_address)
{
    struct msg_raft_message wire;
    int status = decode_raft_message(body, &wire);
    if (status != 0)
        return status;
    if (wire.log_index > UINT64_MAX - LIST_COUNT_MAX)
        return -ERR_PROTOCOL;
    struct raft_entry *entries = wire.entries.count ? decode_entries(&wire) : NULL;
    *ret_message = (struct raft_message){
        .kind = (enum raft_message_kind)wire.kind,
        .from = wire.from,
        .to = wire.to,
        .term = wire.term,
        .log_index = wire.log_index,
        .log_term = wire.log_term,
        .commit_index = wire.commit_index,
        .match_index = wire.match_index,
        .prev_index = wire.prev_index,
        .sequence = wire.sequence,
        .round = wire.round,
        .sent_ms = wire.sent_ms,
        .lease_ms = wire.lease_ms,
        .rejected = wire.rejected != 0,
        .transfer = wire.transfer != 0,
        .join = wire.join,
        .entries = entries,
        .entry_count = wire.entries.count,
    };
    *ret_entries = entries;
    *ret_address = wire.address;
    return 0;
}

/* Ends a node whose leader lacks committed entries. If it kept running it would pass for a good
 * member, and the operator would not learn that only this directory has those entries. */
[[noreturn]] static void exit_for_other_history(const struct raft_driver *d, uint32_t leader)
{
    log_error(
        "meta.other_history",
        "leader=m%u directory=%s: the leader is missing committed entries, so a majority of the "
        "metaservers was rolled back to an older state. Changes acknowledged since then exist only "
        "in this directory. Exiting; read docs/guide/disasters.md before you delete anything",
        leader, log_store_dir(d->options.log));
    _exit(3);
}

void raft_driver_on_message(struct raft_driver *d, struct rpc_request *take_request)
{
    struct raft_event event = raft_driver_event(RAFT_EV_RECV);
    struct raft_message message = {0};
    struct raft_entry *entries = NULL;
    struct slice address;
    int status = raft_driver_decode(take_request->body, &message, &entries, &address);
    if (status == 0 && message.from != take_request->remote->identity.node)
        status = -ERR_PROTOCOL; /* no node may speak for another */
    if (status == 0) {
        raft_peers_learn(d, message.from, address);
        /* The candidate may just have started, and will need this node's replies to commit. */
        struct rpc_peer *sender = raft_peers_find(d, message.from);
        if (sender && message.kind == RAFT_MSG_VOTE)
            rpc_peer_hurry(sender);
        event.recv = &message;
        status = raft_driver_step(d, &event);
        raft_driver_release_entries(entries, message.entry_count);
    }
    if (status == -ERR_OTHER_HISTORY)
        exit_for_other_history(d, message.from);
    if (status == -ERR_PROTOCOL)
        log_warn("raft.bad_message", "from=%s", take_request->remote->address);
    rpc_request_drop(take_request);
}
