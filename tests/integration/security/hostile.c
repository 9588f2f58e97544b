/* hostile DIRECTORY-OF-CLUSTER ATTACK [COUNT]. SEED= repeats the choices, but not the replies. */
#include "tests/integration/security/hostile.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"
#include "common/net/tls.h"
#include "common/ring/ring.h"

enum { CALL_MS = 60000, PAUSE_US = 20000 };

struct world world;
struct bytes ask_scratch;

/* ---- actors ---- */

static void actor_init(struct actor *a, const char *name, const struct key *key)
{
    *a = (struct actor){.name = name, .key = *key, .root = ROOT_INODE};
    a->roles[0] = (struct rpc_identity){.role = ROLE_CLIENT, .tls = tls_create(key)};
    a->roles[1] = (struct rpc_identity){.role = ROLE_ADMIN, .tls = a->roles[0].tls};
    map_init(&a->peers, 1);
}

struct actor *actor_with_key(const char *name, const struct key *key)
{
    struct actor *a = xmalloc(sizeof *a);
    actor_init(a, name, key);
    return a;
}

struct actor *actor_create(const char *name, uint8_t rights, const char *export)
{
    struct uuid id = key_client_make();
    struct slice dir = slice_str(export);
    char path[64];
    (void)snprintf(path, sizeof path, "%s%s", *export ? "/" : "", export);
    CHECK(ASK(&world.server, NULL, NULL, client_add, .client = id, .name = slice_str(name),
              .rights = rights, .path = slice_str(path), .parent = ROOT_INODE, .dir = dir) == 0);
    struct key key = key_of_client(&world.cluster.key, &id);
    return actor_with_key(name, &key);
}

void actor_remove(const struct actor *a)
{
    CHECK(ASK(&world.server, NULL, NULL, client_remove, .client = a->key.client) == 0);
}

struct rpc_peer *actor_peer(struct actor *a, uint8_t role, const char *address)
{
    char key[SOCK_TEXT_SIZE + 8];
    (void)snprintf(key, sizeof key, "%u %s", role, address);
    struct rpc_peer *peer = map_get_bytes(&a->peers, slice_str(key));
    if (peer)
        return peer;
    struct rpc_peer_options options = {.address = address,
                                       .identity = &a->roles[role == ROLE_ADMIN]};
    peer = rpc_peer_create(world.loop, &options);
    (void)map_put_bytes(&a->peers, slice_str(key), peer);
    return peer;
}

int actor_begin(struct actor *a, bool keeps)
{
    struct slice body;
    struct msg_session_open_r r;
    int status = ASK(a, NULL, &body, session_open, .client = uuid_make(),
                     .name = slice_str(a->name), .owner = a->key.client, .keeps = keeps);
    if (status == 0)
        status = decode_session_open_r(body, &r);
    if (status != 0)
        return status;
    a->session = r.session;
    a->root = r.root ? r.root : ROOT_INODE;
    a->sequence = a->number = 0;
    return 0;
}

struct wire_caller actor_caller(struct actor *a)
{
    a->sequence++;
    return (struct wire_caller){
        .session = a->session, .sequence = a->sequence, .lowest_unanswered = a->sequence};
}

/* ---- servers ---- */

const char *leader_address(void)
{
    return world.cluster.address[world.leader];
}

void leader_hear(const struct rpc_reply *reply)
{
    for (unsigned i = 0; reply->status == -ERR_NOT_LEADER && i < world.cluster.count; i++)
        if (strcmp(reply->leader, world.cluster.address[i]) == 0)
            world.leader = i;
}

struct answer {
    bool has_come;
    int status;
    struct bytes body;
};

static void on_answer(void *arg, struct rpc_reply *reply)
{
    struct answer *a = arg;
    a->has_come = true;
    a->status = reply->status;
    bytes_clear(&a->body);
    bytes_append(&a->body, reply->body.data, reply->body.size);
    loop_stop(world.loop);
}

int ask(struct actor *a, const char *address, uint16_t code, struct slice body,
        struct slice *ret_body)
{
    static struct answer answer;
    uint8_t role = msg_may_send(code, ROLE_CLIENT) ? ROLE_CLIENT : ROLE_ADMIN;
    struct rpc_call_options call = {
        .code = code, .body = body, .deadline_ms = loop_now_ms() + CALL_MS};
    for (;;) {
        answer.has_come = false;
        (void)rpc_call(actor_peer(a, role, address ? address : leader_address()), &call, on_answer,
                       &answer);
        while (!answer.has_come)
            loop_run(world.loop);
        bool is_elsewhere = answer.status == -ERR_NOT_LEADER || answer.status == -ERR_UNREACHABLE ||
                            answer.status == -ERR_CLOSED;
        if (address || !is_elsewhere || loop_now_ms() >= call.deadline_ms)
            break;
        world.leader = (world.leader + 1) % world.cluster.count;
        (void)usleep(PAUSE_US);
    }
    if (ret_body)
        *ret_body = bytes_slice(&answer.body);
    return answer.status;
}

void table_fetch(void)
{
    struct slice body;
    struct msg_shard_table_r r;
    if (ASK(&world.server, NULL, &body, shard_table, .since = world.table.version) == 0 &&
        decode_shard_table_r(body, &r) == 0)
        (void)shard_table_update(&world.table, &r);
}

const char *head_of(const struct chunk_id *id, uint8_t copies, struct wire_shardref *ret_shard)
{
    uint32_t shard = ring_shard_of_chunk(id->inode, id->index, world.table.shard_count);
    struct chain_view chain = shard_table_chain(&world.table, copies, shard);
    *ret_shard = (struct wire_shardref){copies, shard, chain.epoch};
    return chain.insync_count ? shard_table_target(&world.table, chain.member[0])->address : NULL;
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        bool (*run)(uint64_t count);
    } attacks[] = {{"confined", attack_confined},   {"unconfined", attack_unconfined},
                   {"shards", attack_shards},       {"chunks", attack_chunks},
                   {"opens", attack_opens},         {"jobs", attack_jobs},
                   {"demoted", attack_demoted},     {"work", attack_work},
                   {"sequence", attack_sequence},   {"replies", attack_replies},
                   {"silence", attack_silence},     {"groups", attack_groups},
                   {"races", attack_races},         {"huge", attack_huge},
                   {"snapshots", attack_snapshots}, {"bundles", attack_bundles},
                   {"flood", attack_flood},         {"probe", attack_probe},
                   {"rows", attack_rows},           {"numbers", attack_numbers},
                   {"keeper", attack_keeper}};
    struct err_text why = {"usage: hostile DIRECTORY ATTACK [COUNT]"};
    if (argc < 3 || client_cluster_parse(argv[1], &world.cluster, &why) != 0)
        return fprintf(stderr, "hostile: %s\n", why.text), 2;
    uint64_t seed = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : random_u64() % 1000000;
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    (void)printf("seed=%llu\n", (unsigned long long)seed);
    prng_init(&world.prng, seed);
    world.loop = loop_create();
    map_init(&world.pools, 1);
    actor_init(&world.server, "server", &world.cluster.key);
    shard_table_init(&world.table, 1);
    table_fetch();
    for (unsigned i = 0; i < sizeof attacks / sizeof attacks[0]; i++)
        if (strcmp(argv[2], attacks[i].name) == 0) /* it leaves all behind, as an attacker would */
            _exit(attacks[i].run(argc > 3 ? strtoull(argv[3], NULL, 10) : 0) ? 0 : 1);
    return fprintf(stderr, "hostile: no attack is called %s\n", argv[2]), 2;
}
