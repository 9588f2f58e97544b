/* Starts and kills the daemons; calls them. */
#include "tests/lib/test_key.h"
#include "tests/unit/metaserver/daemon_fixture.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"

/* Connections to the cluster. OTHER: a second one of the client. STRANGER: another client. */
enum way { AS_CLIENT, AS_OTHER, AS_STRANGER, AS_TOOL, AS_CHUNKSERVER, WAYS };

unsigned daemons_leaders_lost;

static struct {
    char dir[64], peers[160], addresses[METAS][32];
    pid_t pids[METAS];
    struct loop *loop;
    struct rpc_identity identities[WAYS];
    struct rpc_leader *ways[WAYS];
    struct rpc_leader *others[WAYS]; /* alone_use: those that are not in use */
    char alone_address[32];
    pid_t alone_pid;
    bool is_alone; /* calls go to that one */
    struct answer answer;
    unsigned failures;            /* of the daemons, met while no test runs */
    struct faults *faults[METAS]; /* NULL: they run as they are */
} f;

/* Beside this program, whatever directory it is run in. */
static const char *program_with_faults(void)
{
    static char path[512];
    ssize_t size = readlink("/proc/self/exe", path, sizeof path - 32);
    CHECK(size > 0);
    path[size] = '\0';
    (void)strcpy(strrchr(path, '/') + 1, "metaserver-with-faults");
    return path;
}

static const char *program(void)
{
    if (f.faults[0])
        return program_with_faults();
    const char *named = getenv("CAIRN_METASERVER");
    return named ? named : "metaserver/cairn-metaserver";
}

/* A port of 127.0.0.1 that nobody listens on, from `from` on. */
static unsigned free_port(unsigned from)
{
    for (unsigned port = from; port < from + 100; port++) {
        struct sockaddr_in at = {.sin_family = AF_INET,
                                 .sin_port = htons((uint16_t)port),
                                 .sin_addr = {htonl(INADDR_LOOPBACK)}};
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        int one = 1;
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
        int status = bind(fd, (struct sockaddr *)&at, sizeof at);
        (void)close(fd);
        if (status == 0)
            return port;
    }
    UNREACHABLE("no port is free");
}

static void faults_path(unsigned which, char ret_path[96])
{
    (void)snprintf(ret_path, 96, "%s/m%u.faults", f.dir, which + 1);
}

void daemons_start(unsigned which)
{
    char id[8], data[96], log[96], faulty[96];
    (void)snprintf(id, sizeof id, "%u", which + 1);
    (void)snprintf(data, sizeof data, "%s/m%u", f.dir, which + 1);
    (void)snprintf(log, sizeof log, "%s/m%u.log", f.dir, which + 1);
    faults_path(which, faulty);
    pid_t pid = fork();
    CHECK(pid >= 0);
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* a test that breaks off leaves none behind */
        if (f.faults[0])
            (void)setenv("CAIRN_FAULTS", faulty, 1);
        (void)execl(program(), program(), "--id", id, "--data", data, "--log-file", log, "--listen",
                    f.addresses[which], "--peers", f.peers, "--shards", "8", "--initial-targets",
                    "2", "--lease", "1s", NULL);
        _exit(127);
    }
    f.pids[which] = pid;
}

void daemons_kill(unsigned which, int signal_number)
{
    int status;
    if (f.pids[which] == 0)
        return;
    CHECK(kill(f.pids[which], signal_number) == 0);
    CHECK(waitpid(f.pids[which], &status, 0) == f.pids[which]);
    f.pids[which] = 0;
    /* Otherwise it met a broken invariant, or a sanitizer found something. */
    bool is_clean = WIFEXITED(status) ? WEXITSTATUS(status) == 0
                                      : WTERMSIG(status) == signal_number; /* it just began */
    if (!is_clean) {
        (void)printf("# metaserver %u ended with wait status %d\n", which + 1, status);
        f.failures++;
    }
}

void daemons_signal(unsigned which, int signal_number)
{
    CHECK(f.pids[which] != 0 && kill(f.pids[which], signal_number) == 0);
}

static int wait_end(pid_t pid, unsigned within_ms)
{
    int status;
    uint64_t end = loop_now_ms() + within_ms;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (loop_now_ms() >= end)
            return -1;
        pause_ms(20);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : 256 + WTERMSIG(status);
}

int daemons_end(unsigned which, unsigned within_ms)
{
    int status = wait_end(f.pids[which], within_ms);
    if (status >= 0)
        f.pids[which] = 0;
    return status;
}

struct faults *daemons_faults(unsigned which)
{
    return f.faults[which];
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
        addresses[i] = f.addresses[i];
    connect_all(addresses, METAS, f.ways);
}

void daemons_reconnect(void)
{
    const char *addresses[METAS];
    for (unsigned i = 0; i < METAS; i++)
        addresses[i] = f.addresses[i];
    for (unsigned i = 0; i < WAYS; i++)
        rpc_leader_destroy(f.ways[i]);
    connect_all(addresses, METAS, f.ways);
}

static int set_up(bool with_faults)
{
    (void)signal(SIGPIPE, SIG_IGN);
    (void)test_tls(); /* the daemons find the key by it */
    const char *base = getenv("CAIRN_TEST_DIR");
    if (!base || strlen(base) > 40)
        base = "/var/tmp";
    (void)snprintf(f.dir, sizeof f.dir, "%s/cairn-meta-XXXXXX", base);
    CHECK(mkdtemp(f.dir) != NULL);
    /* Below those that the kernel gives away, and apart from those of other programs. */
    unsigned port = 20000 + (unsigned)getpid() % 1200 * 10;
    for (unsigned i = 0; with_faults && i < METAS; i++) {
        char path[96];
        faults_path(i, path);
        f.faults[i] = faults_map(path);
    }
    f.peers[0] = '\0';
    for (unsigned i = 0; i < METAS; i++) {
        port = free_port(port);
        (void)snprintf(f.addresses[i], sizeof f.addresses[i], "127.0.0.1:%u", port++);
        size_t used = strlen(f.peers);
        (void)snprintf(f.peers + used, sizeof f.peers - used, "%s%u=%s", i ? "," : "", i + 1,
                       f.addresses[i]);
    }
    for (unsigned i = 0; i < METAS; i++)
        daemons_start(i);
    f.loop = loop_create();
    connect_to_daemons();
    f.failures = 0;
    (void)daemons_leader();
    return daemons_set_policy("trash_keep", "0s"); /* most tests wait for files to be freed */
}

int daemons_setup(void)
{
    return set_up(false);
}

int daemons_setup_with_faults(void)
{
    return set_up(true);
}

int daemons_setup_at_level_2(void)
{
    CHECK(setenv("CAIRN_FAULTS_LEVEL", "2", 1) == 0);
    int status = set_up(true);
    CHECK(unsetenv("CAIRN_FAULTS_LEVEL") == 0);
    return status;
}

/* What the daemons met is in their logs: shown when one of them says so. */
static void look_into_log(unsigned which)
{
    char command[256];
    (void)snprintf(command, sizeof command,
                   "! grep -E 'check failed|meta.diverged|other_history|ERROR: "
                   "(Address|Leak)|runtime error' %s/m%u.log",
                   f.dir, which + 1);
    f.failures += system(command) != 0;
}

int daemons_teardown(void)
{
    char command[128];
    for (unsigned i = 0; i < WAYS; i++)
        rpc_leader_destroy(f.ways[i]);
    for (unsigned i = 0; i < METAS; i++) {
        daemons_kill(i, SIGTERM);
        look_into_log(i);
        CHECK(!f.faults[i] || munmap(f.faults[i], sizeof *f.faults[i]) == 0);
        f.faults[i] = NULL;
    }
    bytes_release(&f.answer.body);
    loop_destroy(f.loop);
    (void)snprintf(command, sizeof command, "rm -rf %s", f.dir);
    if (f.failures == 0 && !getenv("KEEP"))
        f.failures += system(command) != 0;
    if (f.failures != 0)
        (void)printf("not ok daemons ended cleanly; see %s\n", f.dir);
    return f.failures == 0 ? 0 : -1;
}

/* ---- calls ---- */

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct answer *a = arg;
    a->status = reply->status;
    a->code = reply->code;
    a->is_leased = reply->is_leased;
    a->hold = reply->hold;
    (void)snprintf(a->detail, sizeof a->detail, "%s", reply->detail);
    bytes_clear(&a->body);
    if (reply->status == 0)
        bytes_append(&a->body, reply->body.data, reply->body.size);
    a->is_done = true;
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

static pid_t start_alone(const char *data, const char *address, bool recovers)
{
    char log[96];
    (void)snprintf(log, sizeof log, "%s.log", data);
    pid_t pid = fork();
    CHECK(pid >= 0);
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)execl(program(), program(), "--data", data, "--listen", address, "--log-level",
                    "error", "--log-file", log, "--force-new-cluster", recovers ? "yes" : "no",
                    "--yes-i-may-lose-data", recovers ? "yes" : "no", NULL);
        _exit(127);
    }
    return pid;
}

void alone_start(void)
{
    char data[80];
    const char *addresses[] = {f.alone_address};
    f.is_alone = false;
    (void)snprintf(data, sizeof data, "%s/single", f.dir);
    if (f.alone_address[0] == '\0')
        (void)snprintf(f.alone_address, sizeof f.alone_address, "127.0.0.1:%u",
                       free_port(32100 + (unsigned)getpid() % 500));
    f.alone_pid = start_alone(data, f.alone_address, false);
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
    CHECK(kill(f.alone_pid, signal_number) == 0);
}

int alone_end(int signal_number, unsigned within_ms)
{
    alone_use(false);
    for (unsigned i = 0; i < WAYS; i++)
        rpc_leader_destroy(f.others[i]);
    if (signal_number != 0)
        alone_signal(signal_number);
    int status = wait_end(f.alone_pid, within_ms);
    if (status < 0) {
        CHECK(kill(f.alone_pid, SIGKILL) == 0 && waitpid(f.alone_pid, NULL, 0) == f.alone_pid);
    }
    return status;
}

int alone_recover(unsigned within_ms)
{
    char data[80];
    (void)snprintf(data, sizeof data, "%s/single", f.dir);
    return wait_end(start_alone(data, f.alone_address, true), within_ms);
}

void alone_path(const char *name, char ret_path[96])
{
    (void)snprintf(ret_path, 96, "%s/single/%s", f.dir, name);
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
    char data[96], address[32];
    const char *addresses[] = {address};
    unsigned answered = 0;
    (void)snprintf(data, sizeof data, "%s/alone", f.dir);
    (void)snprintf(address, sizeof address, "127.0.0.1:%u", free_port(7900));
    struct rpc_leader_options options = {.addresses = addresses,
                                         .address_count = 1,
                                         .identity = &f.identities[AS_CLIENT],
                                         .seed = 2};
    for (unsigned round = 0; round < 2; round++) {
        struct bytes body = {0};
        pid_t pid = start_alone(data, address, false);
        struct rpc_leader *leader = rpc_leader_create(f.loop, &options);
        send_to(leader, MSG_status, &body, &f.answer);
        wait_answer(&f.answer);
        answered += f.answer.status == 0;
        rpc_leader_destroy(leader);
        (void)kill(pid, SIGKILL);
        CHECK(waitpid(pid, NULL, 0) == pid);
    }
    return answered == 2;
}
