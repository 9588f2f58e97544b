/* Starts and kills the daemons; calls them. */
#include "tests/lib/test_key.h"
#include "tests/unit/metaserver/daemon_fixture.h"

#include <stdio.h>

#include "common/base/check.h"
#include "tests/world/files.h"

#define KEY_FILE      "/etc/key"
#define ALONE_ADDRESS "127.0.0.1:7001"
#define DISK_BYTES    ((uint64_t)100 << 30)

/* Connections to the cluster. OTHER: a second one of the client. STRANGER: another client. */
enum way { AS_CLIENT, AS_OTHER, AS_STRANGER, AS_TOOL, AS_CHUNKSERVER, WAYS };

unsigned daemons_leaders_lost;
void (*daemons_on_answer)(struct answer *answer);

struct daemon {
    struct host *host;
    struct process *process; /* the last one, which may have ended */
    bool has_ended;          /* and the test knows that */
    char address[32];
    char complaint[400]; /* its first log line that no test should cause */
};

static struct {
    struct daemon daemons[METAS];
    char peers[160];
    uint64_t reserve_bytes;
    struct loop *loop;
    struct rpc_identity identities[WAYS];
    struct rpc_leader *ways[WAYS];
    struct rpc_leader *others[WAYS]; /* alone_use: those that are not in use */
    struct process *alone;
    bool is_alone; /* calls go to that one */
    struct answer answer;
    unsigned failures; /* of the daemons, met while no test runs */
} f;

static struct host *own_host(void)
{
    return process_host(process_self());
}

/* It runs on a thread of the daemon, so it must not print or allocate. */
static void on_line(void *arg, const char *line)
{
    struct daemon *d = arg;
    bool is_bad = strstr(line, "check failed") || strstr(line, "meta.diverged") ||
                  strstr(line, "other_history");
    if (is_bad && d->complaint[0] == '\0')
        (void)snprintf(d->complaint, sizeof d->complaint, "%s", line);
}

void daemons_start(unsigned which)
{
    struct daemon *d = &f.daemons[which];
    char id[8], reserve[48];
    (void)snprintf(id, sizeof id, "%u", which + 1);
    (void)snprintf(reserve, sizeof reserve, "CAIRN_RESERVE=%llu",
                   (unsigned long long)f.reserve_bytes);
    const char *argv[] = {
        "metaserver", "--id",    id,      "--data",     DAEMON_DATA, "--listen",
        d->address,   "--peers", f.peers, "--shards",   "8",         "--initial-targets",
        "2",          "--lease", "1s",    "--replicas", "2",         NULL};
    const char *env[] = {"CAIRN_KEY_FILE=" KEY_FILE, f.reserve_bytes ? reserve : NULL, NULL};
    process_destroy(d->process);
    d->has_ended = false;
    d->process = process_start(
        d->host, &(struct process_options){.argv = argv, .env = env, .on_line = on_line, .arg = d});
}

/* Our loop runs meanwhile. */
static int wait_end(const struct process *p, unsigned within_ms)
{
    uint64_t end_ms = loop_now_ms() + within_ms;
    while (process_status(p) == PROCESS_RUNS && loop_now_ms() < end_ms)
        pause_ms(20);
    return process_status(p);
}

void daemons_kill(unsigned which, int signal_number)
{
    struct daemon *d = &f.daemons[which];
    if (d->has_ended)
        return;
    process_signal(d->process, signal_number);
    int status = process_wait(d->process, MINUTE);
    d->has_ended = true;
    /* Otherwise it has met a broken invariant, or has leaked memory. */
    if (status != 0 && status != PROCESS_SIGNALED + signal_number) {
        (void)printf("# metaserver %u ended with status %d\n", which + 1, status);
        f.failures++;
    }
}

void daemons_signal(unsigned which, int signal_number)
{
    CHECK(process_status(f.daemons[which].process) == PROCESS_RUNS);
    process_signal(f.daemons[which].process, signal_number);
}

int daemons_end(unsigned which, unsigned within_ms)
{
    int status = wait_end(f.daemons[which].process, within_ms);
    f.daemons[which].has_ended = status != PROCESS_RUNS;
    return status;
}

bool daemons_has_said(unsigned which, const char *text)
{
    if (!strstr(process_output(f.daemons[which].process), text))
        return false;
    f.daemons[which].complaint[0] = '\0';
    return true;
}

struct host *daemons_host(unsigned which)
{
    return f.daemons[which].host;
}

void daemons_set_reserve(uint64_t bytes)
{
    f.reserve_bytes = bytes;
}

static void on_leader(void *arg, const char *address)
{
    *(unsigned *)arg += address == NULL;
}

static void connect_all(const char *const *addresses, unsigned count,
                        struct rpc_leader *ret_ways[WAYS])
{
    for (unsigned i = 0; i < WAYS; i++) {
        struct rpc_leader_options options = {.addresses = addresses,
                                             .address_count = count,
                                             .identity = &f.identities[i],
                                             .changed = on_leader,
                                             .arg = &daemons_leaders_lost,
                                             .seed = 1};
        ret_ways[i] = rpc_leader_create(f.loop, &options);
    }
}

static void connect_to_daemons(void)
{
    static const uint8_t roles[WAYS] = {ROLE_CLIENT, ROLE_CLIENT, ROLE_CLIENT, ROLE_ADMIN,
                                        ROLE_CHUNK};
    const char *addresses[METAS];
    struct uuid client = uuid_make();
    for (unsigned i = 0; i < WAYS; i++) {
        struct rpc_identity *identity = &f.identities[i];
        *identity = (struct rpc_identity){.cluster = tls_key(test_tls())->cluster,
                                          .tls = test_tls(),
                                          .role = roles[i],
                                          .instance = random_u64()};
        if (roles[i] == ROLE_CLIENT)
            identity->client = i == AS_STRANGER ? uuid_make() : client;
    }
    for (unsigned i = 0; i < METAS; i++)
        addresses[i] = f.daemons[i].address;
    connect_all(addresses, METAS, f.ways);
}

void daemons_reconnect(void)
{
    const char *addresses[METAS];
    for (unsigned i = 0; i < METAS; i++)
        addresses[i] = f.daemons[i].address;
    for (unsigned i = 0; i < WAYS; i++)
        rpc_leader_destroy(f.ways[i]);
    connect_all(addresses, METAS, f.ways);
}

/* The hosts serve all suites. */
static void create_hosts(void)
{
    (void)test_tls(); /* it writes the key */
    for (unsigned i = 0; i < METAS; i++) {
        struct daemon *d = &f.daemons[i];
        char name[8];
        size_t used = strlen(f.peers);
        (void)snprintf(name, sizeof name, "m%u", i + 1);
        d->host = host_create(name, DISK_BYTES);
        files_copy(own_host(), getenv("CAIRN_KEY_FILE"), d->host, KEY_FILE);
        (void)snprintf(d->address, sizeof d->address, "%s:7001", d->host->address);
        (void)snprintf(f.peers + used, sizeof f.peers - used, "%s%u=%s:7001", i ? "," : "", i + 1,
                       d->host->address);
    }
    files_copy(own_host(), getenv("CAIRN_KEY_FILE"), own_host(), KEY_FILE);
}

int daemons_setup(void)
{
    if (!f.daemons[0].host)
        create_hosts();
    for (unsigned i = 0; i < METAS; i++)
        daemons_start(i);
    f.loop = loop_create();
    connect_to_daemons();
    f.failures = 0;
    (void)daemons_leader();
    return daemons_set_policy("trash_keep", "0s"); /* most tests wait for files to be freed */
}

int daemons_teardown(void)
{
    for (unsigned i = 0; i < WAYS; i++)
        rpc_leader_destroy(f.ways[i]);
    for (unsigned i = 0; i < METAS; i++) {
        struct daemon *d = &f.daemons[i];
        daemons_kill(i, SIGTERM);
        if (d->complaint[0] != '\0') {
            (void)printf("# metaserver %u: %s\n", i + 1, d->complaint);
            f.failures++;
        }
        d->complaint[0] = '\0';
        process_destroy(d->process);
        d->process = NULL;
        files_remove(d->host, DAEMON_DATA);
    }
    process_destroy(f.alone);
    f.alone = NULL;
    files_remove(own_host(), ALONE_DATA);
    bytes_release(&f.answer.body);
    loop_destroy(f.loop);
    if (f.failures != 0)
        (void)printf("not ok daemons ended cleanly; TRACE=1 shows their logs\n");
    return f.failures == 0 ? 0 : -1;
}

/* ---- calls ---- */

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct answer *a = arg;
    a->status = reply->status;
    a->code = reply->code;
    a->is_leased = reply->is_leased;
    a->deleg_mode = reply->deleg_mode;
    (void)snprintf(a->detail, sizeof a->detail, "%s", reply->detail);
    bytes_clear(&a->body);
    if (reply->status == 0)
        bytes_append(&a->body, reply->body.data, reply->body.size);
    a->is_done = true;
    if (daemons_on_answer)
        daemons_on_answer(a);
    loop_stop(f.loop);
}

static void send_to(struct rpc_leader *leader, uint16_t code, struct bytes *take_body,
                    struct answer *answer)
{
    struct rpc_call_options options = {
        .code = code, .body = bytes_slice(take_body), .deadline_ms = loop_now_ms() + CALL_MS};
    answer->is_done = false;
    (void)rpc_leader_call(leader, &options, on_reply, answer);
    bytes_release(take_body);
}

/* As whoever may ask for it. What each metaserver answers for itself is asked of the leader. */
void ask_async(uint16_t code, struct bytes *take_body, struct answer *answer)
{
    struct answer found = {.is_done = false};
    struct bytes body = {0};
    if (msg_may_send(code, ROLE_CLIENT)) {
        send_to(f.ways[AS_CLIENT], code, take_body, answer);
        return;
    }
    ENCODE(status, &body);
    send_to(f.ways[AS_TOOL], MSG_status, &body, &found);
    wait_answer(&found);
    bytes_release(&found.body);
    send_to(f.ways[AS_TOOL], code, take_body, answer);
}

void ask_async_elsewhere(uint16_t code, struct bytes *take_body, struct answer *answer)
{
    send_to(f.ways[AS_OTHER], code, take_body, answer);
}

void wait_answer(struct answer *answer)
{
    while (!answer->is_done)
        loop_run(f.loop);
}

struct answer *ask(uint16_t code, struct bytes *take_body)
{
    ask_async(code, take_body, &f.answer);
    wait_answer(&f.answer);
    return &f.answer;
}

static struct answer *ask_as(enum way way, uint16_t code, struct bytes *take_body)
{
    send_to(f.ways[way], code, take_body, &f.answer);
    wait_answer(&f.answer);
    return &f.answer;
}

struct answer *ask_elsewhere(uint16_t code, struct bytes *take_body)
{
    return ask_as(AS_OTHER, code, take_body);
}

struct answer *ask_as_stranger(uint16_t code, struct bytes *take_body)
{
    return ask_as(AS_STRANGER, code, take_body);
}

struct answer *ask_as_chunkserver(uint16_t code, struct bytes *take_body)
{
    return ask_as(AS_CHUNKSERVER, code, take_body);
}

static void on_pause(void *arg)
{
    *(bool *)arg = true;
    loop_stop(f.loop);
}

void pause_ms(unsigned ms)
{
    struct loop_timer timer;
    bool is_over = false;
    loop_timer_init(&timer, f.loop, on_pause, &is_over);
    loop_timer_start_ms(&timer, ms);
    while (!is_over)
        loop_run(f.loop);
}

/* ---- what tests ask for ---- */

bool file_becomes(uint64_t inode, bool is_there, unsigned within_ms)
{
    uint64_t end = loop_now_ms() + within_ms;
    do {
        if ((file_stat(inode) == 0) == is_there)
            return true;
        pause_ms(50);
    } while (loop_now_ms() < end);
    return false;
}

int daemons_set_policy(const char *name, const char *value)
{
    int status = -ERR_BUSY; /* a new cluster has no level until its first entry is applied */
    for (unsigned i = 0; i < 100 && status != 0; i++) {
        struct bytes body = {0};
        if (i > 0)
            pause_ms(50);
        ENCODE(config_set, &body, .name = slice_str(name), .value = slice_str(value));
        status = ask(MSG_config_set, &body)->status;
    }
    return status;
}

int status_get(struct msg_status_r *ret)
{
    struct bytes body = {0};
    struct answer *a = ask(MSG_status, &body);
    return a->status != 0 ? a->status : DECODE(status_r, a, ret);
}

unsigned daemons_leader(void)
{
    struct msg_status_r r;
    int status = -ERR_TIMEOUT;
    for (unsigned i = 0; i < 3 && status != 0; i++)
        status = status_get(&r);
    CHECK(status == 0 && r.leader >= 1 && r.leader <= METAS);
    return r.leader - 1;
}

void daemons_wait_all_up(void)
{
    struct msg_status_r r;
    struct rec_meta_status row;
    unsigned up = 0;
    for (uint64_t end_ms = loop_now_ms() + CALL_MS; up < METAS && loop_now_ms() < end_ms;) {
        up = 0;
        if (status_get(&r) == 0)
            for (struct slice cursor = r.metas.raw; rec_meta_status_next(&cursor, &row);)
                up += row.up;
        if (up < METAS)
            pause_ms(20);
    }
    CHECK(up == METAS);
}

void daemons_change_leader(void)
{
    unsigned old = daemons_leader();
    daemons_kill(old, SIGKILL);
    CU_ASSERT_NOT_EQUAL(daemons_leader(), old);
    daemons_start(old);
}

static void start_alone(bool recovers)
{
    const char *yes_or_no = recovers ? "yes" : "no";
    const char *argv[] = {"metaserver",  "--data",
                          ALONE_DATA,    "--listen",
                          ALONE_ADDRESS, "--force-new-cluster",
                          yes_or_no,     "--yes-i-may-lose-data",
                          yes_or_no,     NULL};
    const char *env[] = {"CAIRN_KEY_FILE=" KEY_FILE, NULL};
    process_destroy(f.alone);
    f.alone = process_start(own_host(), &(struct process_options){.argv = argv, .env = env});
}

void alone_start(void)
{
    const char *addresses[] = {ALONE_ADDRESS};
    f.is_alone = false;
    start_alone(false);
    connect_all(addresses, 1, f.others);
    alone_use(true);
}

void alone_use(bool is_used)
{
    struct rpc_leader *others[WAYS];
    if (is_used == f.is_alone)
        return;
    f.is_alone = is_used;
    memcpy(others, f.ways, sizeof others);
    memcpy(f.ways, f.others, sizeof others);
    memcpy(f.others, others, sizeof others);
}

void alone_signal(int signal_number)
{
    process_signal(f.alone, signal_number);
}

int alone_end(int signal_number, unsigned within_ms)
{
    alone_use(false);
    for (unsigned i = 0; i < WAYS; i++)
        rpc_leader_destroy(f.others[i]);
    if (signal_number != 0)
        alone_signal(signal_number);
    int status = wait_end(f.alone, within_ms);
    alone_signal(SIGKILL);
    return status;
}

int alone_recover(unsigned within_ms)
{
    start_alone(true);
    return wait_end(f.alone, within_ms);
}

unsigned alone_count_said(const char *text)
{
    unsigned count = 0;
    for (const char *at = process_output(f.alone); (at = strstr(at, text)) != NULL; at++)
        count++;
    return count;
}

const struct uuid *daemons_cluster(void)
{
    return &f.identities[AS_CLIENT].cluster;
}

const struct uuid *daemons_client(void)
{
    return &f.identities[AS_CLIENT].client;
}

bool daemons_alone_answers(void)
{
    unsigned answered = 0;
    for (unsigned round = 0; round < 2; round++) {
        struct msg_status_r r;
        alone_start();
        answered += status_get(&r) == 0;
        (void)alone_end(SIGKILL, 0);
    }
    files_remove(own_host(), ALONE_DATA);
    return answered == 2;
}
