/* The life of a client, from client_create to client_close. Its small accessors are at the end.
 *
 * Start. client_create opens a session and fetches the shard table, in parallel. Each of them calls
 * client_progress when it is done, and the client is ready when both are. A timer ends a start that
 * takes too long or is refused. A successor does not wait for either: it finds its session in the
 * ledger.
 *
 * Close. client_close takes these steps, and reports the first error:
 *   1. Flush each dirty file, and wait for the write-behind queue. The limit is one deadline.
 *   2. Say *goodbye*: close the session, and wait GOODBYE_MS at most for the reply.
 *   3. Destroy the client.
 * One timer limits each step in turn. If step 1 times out, step 2 is skipped. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/api/succession.h"
#include "client/core/meta_op.h"
#include "client/core/queue.h"
#include "client/core/table.h"
#include "client/file/credit.h"
#include "client/file/deleg_driver.h"
#include "client/ops/lock_deleg.h"
#include "client/ops/open_ahead.h"
#include "common/base/kernel.h"
#include "common/base/memory.h"
#include "common/base/xalloc.h"

#include "common/net/tls.h"

#include "client/core/clock.h"
#include "client/file/file.h"
#include "client/ops/ops.h"
#include "client/ops/dir_deleg.h"
#include "client/session.h"

#include "common/base/banned.h"

enum {
    WHY_SIZE = 2048,
    GOODBYE_MS = 2000,
};

#define WRITE_BUFFER_BYTES ((uint64_t)256 << 20)
#define READ_AHEAD_BYTES   ((uint64_t)64 << 20)

/* ---- create ---- */

/* Exists from client_create to its callback. */
struct client_start {
    struct client *c;
    struct loop_timer timer;
    client_ready_fn *done;
    void *arg;
    int status; /* not 0: the start was refused, and `why` has the reason */
    char why[256];
};

static void on_leader_changed(void *arg, const char *address)
{
    session_leader_changed(arg, address != NULL);
}

static void on_leader_route(void *arg, struct rpc_peer *peer, enum rpc_route_event event,
                            const char *via)
{
    const struct client *c = arg;
    (void)via;
    if (event == RPC_ROUTE_SILENT)
        client_tell(c, &(struct client_news){.event = CLIENT_LEADER_SILENT,
                                             .address = rpc_peer_address(peer)});
    else
        client_tell_route(c, event, rpc_peer_address(peer));
}

static void on_bad_list(void *arg, const char *why)
{
    client_tell(arg, &(struct client_news){.event = CLIENT_BAD_LIST, .text = why});
}

/* True if this client rewrites its file of metaserver addresses when they change. On a server, that
 * file is a symbolic link, and the chunkserver maintains it. */
static bool keeps_list(const struct client *c)
{
    struct stat st;
    return (c->keeps_list || strcmp(c->cluster_text, CLIENT_DIR_DEFAULT) == 0) &&
           lstat(c->cluster.list_file, &st) == 0 && S_ISREG(st.st_mode);
}

/* The name under which the leader lists this client. A tool is HOST.PID. A mount is only HOST,
 * because its mount point tells it from the other mounts of that host. */
static char *default_name(const char *mount)
{
    char host[64] = "", name[96];
    (void)gethostname(host, sizeof host - 1);
    snprintf(name, sizeof name, "%s.%ld", host, (long)getpid());
    return xstrdup(*mount ? host : name);
}

static void make_leader(struct client *c)
{
    const char *addresses[CLIENT_ADDRESSES_MAX];
    const char *list_file = c->cluster.list_file[0] ? c->cluster.list_file : NULL;
    for (unsigned i = 0; i < c->cluster.count; i++)
        addresses[i] = c->cluster.address[i];
    c->identity = (struct rpc_identity){
        .role = c->no_session ? ROLE_ADMIN : ROLE_CLIENT,
        .instance = random_u64(),
        .tls = tls_create(&c->cluster.key),
        .client = c->cluster.key.client,
    };
    if (c->cluster.key_file[0])
        tls_keep_in(c->identity.tls, c->loop, c->cluster.key_file);
    if (!c->no_session && key_is_server(&c->cluster.key))
        c->identity.client = uuid_make();
    c->leader = rpc_leader_create(c->loop, &(struct rpc_leader_options){
                                               .addresses = addresses,
                                               .address_count = c->cluster.count,
                                               .identity = &c->identity,
                                               .table_version = client_table_version,
                                               .changed = on_leader_changed,
                                               .route = on_leader_route,
                                               .bad_list = on_bad_list,
                                               .arg = c,
                                               .follow = true,
                                               .list_file = list_file,
                                               .keeps_list = keeps_list(c),
                                               .seed = prng_next(&c->prng),
                                           });
}

static struct client *make(struct loop *loop, const struct client_options *options,
                           const struct client_cluster *cluster)
{
    struct client *c = xcalloc(1, sizeof *c);
    c->magic = CLIENT_MAGIC;
    c->loop = loop;
    c->cluster = *cluster;
    c->keeps_list = options->keeps_list;
    c->has_one_session = options->has_one_session;
    c->ledger = options->ledger;
    c->cluster_text = xstrdup(options->cluster);
    c->mount = xstrdup(options->mount ? options->mount : "");
    c->mount_options = options->mount_options ? options->mount_options : "";
    c->name = options->name ? xstrdup(options->name) : default_name(c->mount);
    c->deadline_ms = options->deadline_ms ? options->deadline_ms : CLIENT_DEADLINE_MS;
    c->no_cache = options->no_cache;
    c->waits = options->waits;
    c->kernel_reads_beyond_end = kernel_is_before(5, 16);
    c->no_session = options->no_session;
    c->write_buffer_bytes = options->write_buffer_bytes
                                ? options->write_buffer_bytes
                                : memory_share_bytes(CLIENT_MEMORY_DIVISOR, WRITE_BUFFER_BYTES);
    c->read_ahead_bytes = options->read_ahead_bytes
                              ? options->read_ahead_bytes
                              : memory_share_bytes(CLIENT_MEMORY_DIVISOR, READ_AHEAD_BYTES);
    c->copies = 1;
    prng_init(&c->prng, random_u64());
    attr_cache_init(&c->cache, options->cached_inodes ? options->cached_inodes : ATTR_CACHE_ENTRIES,
                    prng_next(&c->prng));
    client_inodes_init(c);
    meta_calls_init(c);
    list_init(&c->opens_waiting);
    list_init(&c->changes);
    list_init(&c->lock_calls);
    list_init(&c->lost_lockers);
    read_times_init(c);
    delegs_init(c);
    credits_init(c);
    open_ahead_init(c);
    queue_init(c);
    dir_delegs_init(c);
    list_init(&c->puts.waiting);
    list_init(&c->puts.running);
    table_init(c);
    make_leader(c);
    client_data_create(c);
    return c;
}

static void start_end(struct client_start *start, int status, const char *why)
{
    struct client *c = start->c;
    loop_timer_stop(&start->timer);
    c->start = NULL;
    start->done(start->arg, status, status == 0 ? c : NULL, why);
    free(start); /* `why` may lie in it */
}

static void destroy(struct client *c);

/* Makes client_create fail with this error, from the next run of the timer. */
void client_fail_start(struct client *c, int status, const char *why)
{
    struct client_start *start = c->start;
    start->status = status;
    (void)snprintf(start->why, sizeof start->why, "%s", why);
    loop_timer_start_ms(&start->timer, 0); /* outside the caller's stack frames */
}

/* The start has been refused, or its time is over. */
static void on_start_timeout(void *arg)
{
    struct client_start *start = arg;
    struct client *c = start->c;
    char why[WHY_SIZE] = "", known[WHY_SIZE - 200] = "";
    bool found = rpc_leader_address(c->leader) != NULL;
    if (start->status != 0) {
        start_end(start, start->status, start->why);
        destroy(c);
        return;
    }
    rpc_leader_describe(c->leader, known, sizeof known);
    snprintf(why, sizeof why, "%s: %s",
             found ? "the metadata leader did not grant a session" : "no metadata server answered",
             known);
    start_end(start, found ? -ERR_TIMEOUT : -ERR_UNREACHABLE, why);
    destroy(c);
}

/* Ends the start if both the session and a reply to the fetch of the shard table are there. */
void client_progress(struct client *c)
{
    if (!c->start || (c->session.state != SESSION_UP && !c->no_session) || !c->table.answered)
        return;
    start_end(c->start, 0, "");
}

void client_create(struct loop *loop, const struct client_options *options, client_ready_fn *done,
                   void *arg)
{
    struct client_cluster cluster;
    struct err_text why = {""};
    int status = client_cluster_parse(options->cluster, &cluster, &why);
    if (status != 0) {
        done(arg, status, NULL, why.text);
        return;
    }
    /* A successor prefers the addresses and the key that its predecessor last knew. */
    kept_addresses(options->ledger, &cluster);
    kept_key(options->ledger, &cluster);
    struct client *c = make(loop, options, &cluster);
    struct client_start *start = xcalloc(1, sizeof *start);
    *start = (struct client_start){.c = c, .done = done, .arg = arg};
    c->start = start;
    loop_timer_init(&start->timer, loop, on_start_timeout, start);
    loop_timer_start_ms(&start->timer,
                        options->connect_ms ? options->connect_ms : CLIENT_CONNECT_MS);
    if (!c->no_session)
        session_start(c);
    client_heard_table(c, 1); /* starts the first fetch of the shard table */
    /* A successor serves at once, because the kernel's waiting calls must end by their deadlines
     * even while the cluster is unreachable. */
    if (c->ledger && ledger_find(c->ledger, KEPT_SESSION, 0, NULL))
        start_end(start, 0, "");
}

/* ---- close ---- */

struct client_end {
    struct client *c;
    unsigned waiting; /* callbacks of on_last_flush that are still to come */
    int status;
    bool said_goodbye; /* step 2 has begun, or is skipped */
    struct loop_timer timer;
    client_done_fn *done;
    void *arg;
};

static void release_file(struct client_file *f, void *arg)
{
    (void)arg;
    if (f->dirty)
        file_data_abandon(f, -ERR_CANCELLED);
    LIST_EACH(node, &f->handles)
        client_release(CONTAINER_OF(node, struct client_handle, node));
}

static void forget_lock_deleg(struct client_file *f, void *arg)
{
    (void)arg;
    lock_deleg_forget(f);
}

/* Step 3. Cancels all operations that still run, and then frees what they have used. */
static void destroy(struct client *c)
{
    c->closing = true;
    if (!c->no_session)
        session_stop(c);
    queue_release(c);
    files_each(c, forget_lock_deleg, NULL);
    puts_abandon(c, -ERR_CANCELLED);
    table_stop(c); /* first: a read that this ends may start a call to the leader */
    /* A callback may start another call; each ends at once, so this comes to an end. */
    while (!meta_calls_cancel_all(c))
        ;
    client_changes_cancel(c);
    dir_delegs_release(c);
    client_locks_cancel(c);
    open_ahead_release(c);
    files_each(c, release_file, NULL);
    client_data_destroy(c);
    table_release(c); /* only now, because a cancelled sync reads the table */
    CHECK(c->inodes.file_count == 0);
    rpc_leader_destroy(c->leader);
    tls_destroy(c->identity.tls);
    read_times_release(c);
    delegs_release(c);
    credits_release(c);
    attr_cache_release(&c->cache);
    client_inodes_release(c);
    free(c->cluster_text);
    free(c->name);
    free(c->mount);
    c->magic = 0;
    free(c);
}

static void end(struct client_end *closing)
{
    loop_timer_stop(&closing->timer);
    destroy(closing->c);
    closing->done(closing->arg, closing->status);
    free(closing);
}

static void on_goodbye(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    (void)status, (void)code, (void)body, (void)detail;
    struct client_end *closing = arg;
    /* Step 3 must not run inside this callback, so the timer starts it. If the timer has fired
     * first, this is the cancellation from destroy, and nothing is left to do. */
    if (closing->c->magic == CLIENT_MAGIC && !closing->c->closing)
        loop_timer_start_ms(&closing->timer, 0);
}

static void note_dirty(struct client_file *f, void *arg)
{
    bool *is_any_dirty = arg;
    *is_any_dirty = *is_any_dirty || f->dirty;
}

/* A mount that leaves uncommitted bytes in chunks must let its session expire, as if it had been
 * killed. Only an expired session tells the next writer to make such bytes invalid (D40). */
static bool may_close_session(struct client *c)
{
    bool is_any_dirty = false;
    if (client_is_mount(c))
        files_each(c, note_dirty, &is_any_dirty);
    return c->session.state == SESSION_UP && !is_any_dirty;
}

/* Step 2. A loss that no program has been told of becomes the result of the close. */
static void say_goodbye(struct client_end *closing)
{
    struct client *c = closing->c;
    closing->said_goodbye = true;
    if (closing->status == 0)
        closing->status = client_inodes_any_error(c);
    if (closing->status == 0 && c->queue.losses != c->queue.losses_told)
        closing->status = -ERR_IO;
    bool closes = may_close_session(c);
    loop_timer_start_ms(&closing->timer, closes ? GOODBYE_MS : 0);
    if (!closes)
        return;
    c->session.is_leaving = true;
    struct bytes body = {0};
    encode_session_close(
        &body, &(struct msg_session_close){.session = c->session.id, .load = c->load.sum});
    client_leader_call(c, MSG_session_close, bytes_slice(&body), on_goodbye, closing);
    bytes_release(&body);
}

/* After step 1 or 2, the timer leads to step 3. */
static void on_end_timer(void *arg)
{
    struct client_end *closing = arg;
    if (!closing->said_goodbye) {
        closing->status = -ERR_TIMEOUT; /* of the flushes */
        closing->said_goodbye = true;
    }
    end(closing);
}

/* A flush or the queue of step 1 has ended. The last one starts the next step. */
static void on_last_flush(void *arg, int status)
{
    struct client_end *closing = arg;
    if (closing->status == 0)
        closing->status = status;
    if (--closing->waiting == 0 && !closing->said_goodbye)
        say_goodbye(closing);
}

static void flush_last(struct client_file *f, void *arg)
{
    struct client_end *closing = arg;
    const struct client *c = f->c;
    if (!f->dirty && !file_data_is_busy(f)) /* a busy file may have a waiting write */
        return;
    closing->waiting++;
    if (c->session.over) { /* there is nowhere to write it to */
        file_data_abandon(f, c->session.over);
        on_last_flush(closing, c->session.over);
    } else {
        file_data_flush(f, FLUSH_CLOSE, client_deadline(c), on_last_flush, closing);
    }
}

void client_close(struct client *c, client_done_fn *done, void *arg)
{
    CHECK_OBJ(c, CLIENT_MAGIC);
    struct client_end *closing = xcalloc(1, sizeof *closing);
    *closing = (struct client_end){.c = c, .waiting = 1, .done = done, .arg = arg};
    loop_timer_init(&closing->timer, c->loop, on_end_timer, closing);
    loop_timer_start_ms(&closing->timer, c->deadline_ms);
    read_times_tell(c);
    files_each(c, flush_last, closing);
    queue_wait(c, 0, on_last_flush, closing); /* the initial 1 in `waiting` stands for this */
}

/* ---- accessors ---- */

const char *client_cluster_text(const struct client *c)
{
    return c->cluster_text;
}

struct loop *client_loop(struct client *c)
{
    return c->loop;
}

uint64_t client_session(const struct client *c)
{
    return c->session.id;
}

uint8_t client_copies(const struct client *c)
{
    return c->copies;
}

void client_on_writers(struct client *c, client_writers_fn *ask, void *arg)
{
    c->ask_writers = ask;
    c->ask_writers_arg = arg;
}

void client_on_inval(struct client *c, client_inval_fn *inval, void *arg)
{
    c->inval = inval;
    c->inval_arg = arg;
}

void client_on_barrier(struct client *c, client_barrier_fn *barrier, void *arg)
{
    c->barrier = barrier;
    c->barrier_arg = arg;
}

void client_on_discard(struct client *c, client_discard_fn *discard, void *arg)
{
    c->discard = discard;
    c->discard_arg = arg;
}

void client_on_over(struct client *c, client_over_fn *over, void *arg)
{
    c->over = over;
    c->over_arg = arg;
}

void client_on_news(struct client *c, client_news_fn *fn, void *arg)
{
    c->news = fn;
    c->news_arg = arg;
}

void client_counters(const struct client *c, struct client_counters *ret_counters)
{
    *ret_counters = c->counters;
}

/* How long the kernel may cache the inode's attributes, and its entry in `parent`; 0 = not at
 * all. */
unsigned client_valid_ms(struct client *c, uint64_t parent, uint64_t inode)
{
    if (!delegs_may_show(c, inode) || !attr_cache_show(&c->cache, parent, inode, client_lease_ms()))
        return 0;
    /* A write clears set-id bits without telling the kernel the new mode. */
    const struct wire_attr *attr = attr_cache_last(&c->cache, inode);
    if (!attr || (S_ISREG(attr->mode) && (attr->mode & (S_ISUID | S_ISGID))))
        attr_cache_copy_outdated(&c->cache, inode);
    return ATTR_SHOWN_MS;
}

unsigned client_valid_absent_ms(struct client *c, uint64_t parent, struct slice name)
{
    return attr_cache_show_absent(&c->cache, parent, name, client_lease_ms()) ? ATTR_SHOWN_MS : 0;
}

void client_on_attr_recall(struct client *c, struct client_attr_hooks hooks)
{
    c->attr_hooks = hooks;
    c->cache.dropping = 0;
}

void client_attr_outdated(struct client *c, uint64_t inode)
{
    attr_cache_copy_outdated(&c->cache, inode);
}

bool client_knows_name(struct client *c, uint64_t parent, struct slice name, uint64_t inode)
{
    uint64_t now_inode = 0;
    return attr_cache_name(&c->cache, parent, name, client_lease_ms(), &now_inode) == NAME_KNOWN &&
           now_inode == inode;
}

unsigned client_valid_name_ms(struct client *c, uint64_t parent, struct slice name, uint64_t inode)
{
    return client_knows_name(c, parent, name, inode) ? client_valid_ms(c, parent, inode) : 0;
}

/* Replaces `attr` by the newest version that the client knows, with its uncommitted writes. */
void client_newest_attr(struct client *c, struct wire_attr *attr)
{
    const struct client_file *f = file_find(c, attr->inode);
    const struct wire_attr *last = attr_cache_last(&c->cache, attr->inode);
    /* A known copy also wins with an equal version, because queued changes do not raise the
     * version. */
    if (f && f->attr.version >= attr->version)
        *attr = f->attr;
    if (last && last->version >= attr->version)
        *attr = *last;
    file_overlay(c, attr);
}

bool client_attr_is_current(struct client *c, uint64_t inode)
{
    return attr_cache_is_current(&c->cache, inode, client_lease_ms());
}

uint64_t client_name_changes(const struct client *c, uint64_t parent)
{
    return attr_cache_name_changes(&c->cache, parent);
}

uint64_t client_origin(const struct client *c)
{
    return client_key_origin(&c->cluster.key);
}

uint64_t client_key_origin(const struct key *key)
{
    return load_u64(key->cluster.bytes) ^ load_u64(key->client.bytes) ^
           load_u64(key->client.bytes + 8);
}

uint64_t client_view(const struct client *c)
{
    return load_u64(c->cluster.key.cluster.bytes) ^ c->session.root;
}
