/* Requests to single servers, each on a connection and a loop of its own (member.h).
 *
 * members_fetch finds the metaservers, even without a leader:
 * 1. It asks the known addresses until one answers with its list of members.
 * 2. It asks each member of that list about itself. If none is the leader, step 1 continues with
 *    the next address.
 * 3. If the leader's list differs, it repeats step 2 with that list. */
#include "admin/requests/member.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/net/loop.h"
#include "common/net/rpc_client.h"
#include "common/net/tls.h"

#include "common/base/banned.h"

struct question {
    struct loop *loop;
    uint16_t wanted_code;
    bool is_remote;
    int status;
    struct bytes *out;
    struct bytes *payload; /* NULL: not wanted */
    struct err_text *why;
};

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct question *q = arg;
    q->status = reply->status;
    q->is_remote = reply->is_remote;
    if (reply->status != 0)
        (void)err_set((enum err) - reply->status, q->why, "%s",
                      reply->detail[0] ? reply->detail : err_text(reply->status));
    else if (reply->code != q->wanted_code)
        q->status = err_set(ERR_PROTOCOL, q->why,
                            "unexpected reply; the server may be running a different release");
    else
        bytes_append(q->out, reply->body.data, reply->body.size);
    if (q->status == 0 && q->payload && reply->payload)
        bytes_append(q->payload, reply->payload->data, reply->payload_size);
    loop_stop(q->loop);
}

static void ask(struct question *q, const struct key *key, const char *address, uint8_t role,
                const struct rpc_call_options *call)
{
    struct rpc_identity identity = {.role = ROLE_ADMIN, .tls = tls_create(key)};
    struct rpc_peer_options options = {.address = address, .identity = &identity, .role = role};
    q->loop = loop_create();
    struct rpc_peer *peer = rpc_peer_create(q->loop, &options);
    (void)rpc_call(peer, call, on_reply, q);
    loop_run(q->loop);
    rpc_peer_destroy(peer);
    tls_destroy(identity.tls);
    loop_destroy(q->loop);
}

int member_ask(const struct key *key, const char *address, struct wire_message message,
               unsigned deadline_ms, uint16_t wanted_code, struct bytes *out, struct err_text *why)
{
    struct question q = {.wanted_code = wanted_code, .out = out, .why = why};
    struct bytes body = {0};
    message_encode(&body, message);
    struct rpc_call_options call = {.code = message.code,
                                    .body = bytes_slice(&body),
                                    .deadline_ms = loop_now_ms() + deadline_ms};
    ask(&q, key, address, ROLE_META, &call);
    bytes_release(&body);
    return q.status;
}

int member_fetch_piece(const struct member *one, const struct msg_snapshot_fetch *wanted,
                       unsigned deadline_ms, struct bytes *piece, uint64_t *ret_file_size,
                       struct err_text *why)
{
    struct bytes body = {0}, out = {0};
    struct msg_snapshot_fetch_r r = {0};
    struct question q = {
        .wanted_code = MSG_snapshot_fetch_r, .out = &out, .payload = piece, .why = why};
    encode_snapshot_fetch(&body, wanted);
    struct rpc_call_options call = {.code = MSG_snapshot_fetch,
                                    .body = bytes_slice(&body),
                                    .deadline_ms = loop_now_ms() + deadline_ms};
    bytes_clear(piece);
    ask(&q, one->key, one->address, ROLE_META, &call);
    if (q.status == 0 && (decode_snapshot_fetch_r(bytes_slice(&out), &r) != 0 || piece->size == 0 ||
                          r.crc != checksum_crc32(0, piece->data, piece->size)))
        q.status = err_set(ERR_CORRUPT, why, "data was corrupted in transit");
    if (q.status == 0)
        *ret_file_size = r.total;
    bytes_release(&body);
    bytes_release(&out);
    return q.status;
}

int server_reaches(const struct key *key, const char *address, uint8_t role, uint32_t node,
                   bool *ret_is_theirs, struct err_text *why)
{
    struct bytes body = {0}, out = {0};
    struct question q = {.wanted_code = MSG_done_r, .out = &out, .why = why};
    encode_reach(&body, &(struct msg_reach){.node = node});
    struct rpc_call_options call = {.code = MSG_reach,
                                    .body = bytes_slice(&body),
                                    .deadline_ms = loop_now_ms() + MEMBER_ASK_MS};
    ask(&q, key, address, role, &call);
    bytes_release(&body);
    bytes_release(&out);
    *ret_is_theirs = q.is_remote;
    return q.status;
}

/* `is_first`: the first round of a key change. Only the clients that are connected then get new
 * keys, because a later one could be using the stolen key (S15). */
int server_take_keys(const struct key *key, const char *address, uint8_t role, const char *text,
                     bool is_first, struct err_text *why)
{
    struct bytes body = {0}, out = {0};
    struct question q = {.wanted_code = MSG_done_r, .out = &out, .why = why};
    encode_take_keys(&body, &(struct msg_take_keys){.keys = slice_str(text), .is_first = is_first});
    struct rpc_call_options call = {.code = MSG_take_keys,
                                    .body = bytes_slice(&body),
                                    .deadline_ms = loop_now_ms() + MEMBER_ASK_MS};
    ask(&q, key, address, role, &call);
    OPENSSL_cleanse(body.data, body.size);
    bytes_release(&body);
    bytes_release(&out);
    return q.status;
}

int server_stop(const struct key *key, const char *address, uint8_t role, struct err_text *why)
{
    struct bytes out = {0};
    struct question q = {.wanted_code = MSG_done_r, .out = &out, .why = why};
    struct rpc_call_options call = {.code = role == ROLE_META ? MSG_metaserver_stop
                                                              : MSG_chunkserver_stop,
                                    .deadline_ms = loop_now_ms() + MEMBER_ASK_MS};
    ask(&q, key, address, role, &call);
    bytes_release(&out);
    return q.status;
}

int member_fetch(const struct key *key, const char *address, struct bytes *bytes,
                 struct msg_meta_member_r *ret, struct err_text *why)
{
    int status = member_ask(key, address, MESSAGE(meta_member), MEMBER_ASK_MS, MSG_meta_member_r,
                            bytes, why);
    return status ? status : decode_meta_member_r(bytes_slice(bytes), ret);
}

static void add_rows(struct members *m, const struct msg_meta_member_r *said)
{
    struct slice cursor = said->metas.raw;
    struct rec_meta_status row;
    while (m->count < MEMBERS_MAX && rec_meta_status_next(&cursor, &row)) {
        struct member *one = &m->items[m->count++];
        one->node = row.node;
        one->key = &m->key;
        one->is_voter = row.voter;
        one->is_joining = row.joining;
        snprintf(one->address, sizeof one->address, "%.*s", (int)row.address.size,
                 (const char *)row.address.data);
    }
}

/* Finds the leader of the newest term, and copies its view of each member. */
static void find_leader(struct members *m)
{
    for (unsigned i = 0; i < m->count; i++) {
        const struct member *one = &m->items[i];
        if (one->status == 0 && one->said.role == MEMBER_LEADER &&
            (!m->leader || one->said.term > m->leader->said.term))
            m->leader = one;
    }
    if (!m->leader)
        return;
    struct slice cursor = m->leader->said.metas.raw;
    struct rec_meta_status row;
    while (rec_meta_status_next(&cursor, &row))
        for (unsigned i = 0; i < m->count; i++)
            if (m->items[i].node == row.node) {
                m->items[i].is_up = row.up;
                m->items[i].is_voter = row.voter;
                m->items[i].is_joining = row.joining;
                m->items[i].match_index = row.match_index;
                m->items[i].skew_ms = row.skew_ms;
                m->items[i].machine = row.machine;
                m->items[i].is_metadata_only = row.metadata_only;
            }
}

/* Takes a member's free space from its own reply, which is the freshest. */
static void take_space(struct member *one)
{
    struct slice cursor = one->said.metas.raw;
    struct rec_meta_status row;
    one->space_level = SPACE_UNHEARD;
    while (one->status == 0 && rec_meta_status_next(&cursor, &row))
        if (row.node == one->node) {
            one->space_level = row.space_level;
            one->space_free = row.space_free;
            one->space_place = row.space_place; /* the directory to free space in */
        }
}

static void ask_all(struct members *m, const struct msg_meta_member_r *said)
{
    add_rows(m, said);
    for (unsigned i = 0; i < m->count; i++) {
        struct member *one = &m->items[i];
        one->status = member_fetch(one->key, one->address, &one->bytes, &one->said, &one->why);
        if (one->status == 0 &&
            memcmp(&one->said.cluster, &said->cluster, sizeof said->cluster) != 0)
            one->status = err_set(ERR_WRONG_CLUSTER, &one->why,
                                  "a metaserver of another cluster is listening at that address");
        take_space(one);
    }
    find_leader(m);
}

static bool lists_differ(const struct members *m)
{
    struct slice cursor = m->leader->said.metas.raw;
    struct rec_meta_status row;
    unsigned at = 0;
    while (rec_meta_status_next(&cursor, &row))
        if (at >= m->count || m->items[at++].node != row.node)
            return true;
    return at != m->count;
}

/* Asks again by the leader's list, if that differs. The metaserver that gave the first list may
 * have been removed, or be behind. */
static void take_leaders_list(struct members *m)
{
    struct msg_meta_member_r said;
    struct bytes bytes = {0};
    if (!m->leader || !lists_differ(m))
        return;
    bytes_append(&bytes, m->leader->bytes.data, m->leader->bytes.size);
    members_release(m);
    *m = (struct members){.key = m->key};
    if (decode_meta_member_r(bytes_slice(&bytes), &said) == 0)
        ask_all(m, &said);
    bytes_release(&bytes);
}

int members_fetch(const char *cluster, struct members *ret_members, struct err_text *why)
{
    struct client_cluster named;
    memset(ret_members, 0, sizeof *ret_members);
    int status = client_cluster_parse(cluster, &named, why);
    return status ? status : members_fetch_at(&named, ret_members, why);
}

int members_fetch_at(const struct client_cluster *named, struct members *ret_members,
                     struct err_text *why)
{
    struct msg_meta_member_r said = {.node = 0};
    struct bytes bytes = {0};
    memset(ret_members, 0, sizeof *ret_members);
    int best = -ERR_UNREACHABLE; /* 0 once any address has answered; else the last error */
    for (unsigned i = 0; !ret_members->leader && i < named->count; i++) {
        bytes_clear(&bytes);
        int status = member_fetch(&named->key, named->address[i], &bytes, &said, why);
        if (status != 0) {
            best = best == 0 ? 0 : status;
            continue;
        }
        best = 0;
        if (said.metas.count == 0) /* it has not joined yet */
            continue;
        members_release(ret_members);
        *ret_members = (struct members){.key = named->key};
        ask_all(ret_members, &said);
    }
    bytes_release(&bytes);
    take_leaders_list(ret_members);
    return best;
}

unsigned members_count_outdated(const struct members *m)
{
    unsigned count = 0;
    for (unsigned i = 0; i < m->count; i++)
        count += member_is_outdated(&m->items[i]);
    return count;
}

void members_release(struct members *m)
{
    for (unsigned i = 0; i < m->count; i++)
        bytes_release(&m->items[i].bytes);
}

const struct member *members_find(const struct members *m, const char *name)
{
    char *end;
    const char *digits = name + (name[0] == 'm');
    unsigned long number = strtoul(digits, &end, 10);
    for (unsigned i = 0; *digits && *end == '\0' && i < m->count; i++)
        if (m->items[i].node == number)
            return &m->items[i];
    return NULL;
}
