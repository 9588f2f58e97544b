/* Learns the current addresses of the metaservers from the leader. So a program keeps working after
 * all metaservers that it was started with have been replaced. A program that was offline during
 * the whole replacement has no metaserver left to ask. It learns them from its file, in which the
 * operator or another program of the host writes them (B23).
 *
 * A timer runs on_follow every FOLLOW_MS, and at once for a new leader. With a leader, it asks
 * for the list (on_list), and a worker writes a changed list to the file. Without one, a thread
 * reads the file (on_read). `list.is_busy` allows one read or write at a time, and
 * `is_following` is set while the request for the list is unanswered. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/dir.h"
#include "common/base/xalloc.h"
#include "common/net/rpc_leader_internal.h"
#include "common/wire/codec.h"
#include "common/base/banned.h"

enum { FOLLOW_MS = 3000, ANSWER_MS = 2000 };

struct learned {
    char text[RPC_LEADER_ADDRESSES_MAX][LEADER_ADDRESS_SIZE];
    const char *addresses[RPC_LEADER_ADDRESSES_MAX];
    unsigned count;
};

/* Extracts the addresses of the voters. False if the reply is malformed (R26), or not a
 * leader's. */
static bool decode_voters(const struct rpc_reply *reply, struct learned *ret)
{
    struct msg_meta_member_r r;
    struct rec_meta_status row;
    if (reply->status != 0 || reply->code != MSG_meta_member_r ||
        decode_meta_member_r(reply->body, &r) != 0 || r.role != MEMBER_LEADER)
        return false;
    struct slice cursor = r.metas.raw;
    while (rec_meta_status_next(&cursor, &row)) {
        if (!row.voter)
            continue;
        if (ret->count == RPC_LEADER_ADDRESSES_MAX || row.address.size == 0 ||
            row.address.size >= LEADER_ADDRESS_SIZE ||
            memchr(row.address.data, '\0', row.address.size))
            return false;
        char *text = ret->text[ret->count];
        (void)snprintf(text, LEADER_ADDRESS_SIZE, "%.*s", (int)row.address.size,
                       (const char *)row.address.data);
        ret->addresses[ret->count++] = text;
    }
    return ret->count > 0;
}

static bool has(const struct learned *list, const char *address)
{
    for (unsigned i = 0; i < list->count; i++)
        if (strcmp(list->addresses[i], address) == 0)
            return true;
    return false;
}

/* ---- the file ---- */

static void submit_file_work(struct rpc_leader *leader, struct work work)
{
    struct leader_list *list = &leader->list;
    CHECK(!list->is_busy);
    list->work = work;
    list->is_busy = work_submit(list->pool, &list->work) == 0;
}

static void report(const struct rpc_leader *leader, const char *consequence)
{
    char text[2 * sizeof leader->list.why.text];
    (void)snprintf(text, sizeof text, "%s; %s", leader->list.why.text, consequence);
    if (leader->options.bad_list)
        leader->options.bad_list(leader->options.arg, text);
}

/* A read has a thread and buffers of its own, so that the program can end while the file blocks.
 * Of the thread and leader_follow_stop, the one that sets `is_over` second frees it. */
struct list_read {
    atomic_bool is_over;
    pthread_t thread;
    struct rpc_leader *leader;
    char *path;
    int status;
    struct address_list found;
    struct err_text why;
};

static void read_destroy(struct list_read *read)
{
    free(read->path);
    free(read);
}

static bool is_listed(const struct rpc_leader *leader, const char *address)
{
    for (unsigned i = 0; i < leader->server_count; i++)
        if (strcmp(leader->servers[i]->address, address) == 0)
            return true;
    return false;
}

/* Only adds addresses, because the file may be older than what this process knows. The list of the
 * next leader removes the useless ones. A bad file is reported once, and tried again. */
static void take_read(struct rpc_leader *leader, const struct list_read *read)
{
    struct leader_list *list = &leader->list;
    list->why = read->why;
    if (read->status != 0 && !list->was_bad)
        report(leader, "the addresses in the file are ignored");
    list->was_bad = read->status != 0;
    for (unsigned i = 0; read->status == 0 && i < read->found.count; i++)
        if (!is_listed(leader, read->found.address[i]))
            (void)leader_server_add(leader, read->found.address[i]);
}

static void on_read(void *arg)
{
    struct list_read *read = arg;
    struct rpc_leader *leader = read->leader;
    CHECK(pthread_join(read->thread, NULL) == 0);
    leader->list.read = NULL;
    leader->list.is_busy = false;
    if (!leader->is_doomed && !leader->found)
        take_read(leader, read);
    read_destroy(read);
}

static void *read_list(void *arg)
{
    struct list_read *read = arg;
    read->status = address_list_read(read->path, &read->found, &read->why);
    if (atomic_exchange(&read->is_over, true))
        read_destroy(read);
    else
        loop_post(read->leader->loop, on_read, read);
    return NULL;
}

/* If no thread starts, the next timer tries again. */
static void read_begin(struct rpc_leader *leader)
{
    struct list_read *read = xcalloc(1, sizeof *read);
    sigset_t before;
    read->leader = leader;
    read->path = xstrdup(leader->options.list_file);
    work_block_signals(&before);
    leader->list.is_busy = pthread_create(&read->thread, NULL, read_list, read) == 0;
    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
    if (leader->list.is_busy)
        leader->list.read = read;
    else
        read_destroy(read);
}

/* Abandons a read. A thread that is still running frees the read itself. A thread that has
 * finished has posted on_read, which must be withdrawn. */
static void read_cancel(struct rpc_leader *leader)
{
    struct list_read *read = leader->list.read;
    pthread_t thread = read->thread;
    leader->list.read = NULL;
    if (!atomic_exchange(&read->is_over, true)) {
        CHECK(pthread_detach(thread) == 0);
        return;
    }
    CHECK(pthread_join(thread, NULL) == 0);
    loop_post_cancel(leader->loop, on_read, read);
    read_destroy(read);
}

static void write_list(struct work *work)
{
    struct leader_list *list = CONTAINER_OF(work, struct leader_list, work);
    struct rpc_leader *leader = CONTAINER_OF(list, struct rpc_leader, list);
    work->status = dir_put_file(leader->options.list_file, list->text, &list->why);
}

static void on_written(struct work *work)
{
    struct leader_list *list = CONTAINER_OF(work, struct leader_list, work);
    const struct rpc_leader *leader = CONTAINER_OF(list, struct rpc_leader, list);
    list->is_busy = false;
    if (work->status != 0)
        report(leader, "the file still has the old addresses");
}

static void format_list(const char *const *addresses, unsigned count, char ret[LEADER_LIST_SIZE])
{
    size_t at = 0;
    for (unsigned i = 0; i < count && at < LEADER_LIST_SIZE; i++)
        at += (size_t)snprintf(ret + at, LEADER_LIST_SIZE - at, "%s\n", addresses[i]);
}

/* Writes a changed list to the file, on a worker. A failure is reported, and the next change tries
 * again. */
static void keep_list(struct rpc_leader *leader, const struct learned *learned)
{
    struct leader_list *list = &leader->list;
    char text[LEADER_LIST_SIZE] = "";
    format_list(learned->addresses, learned->count, text);
    if (!leader->options.list_file || !leader->options.keeps_list || list->is_busy ||
        strcmp(text, list->text) == 0)
        return;
    if (!list->pool)
        list->pool = work_pool_try_create(leader->loop, 1, 1);
    if (!list->pool)
        return; /* the next list from the leader tries again (B27) */
    memcpy(list->text, text, sizeof text);
    submit_file_work(leader, (struct work){.run = write_list, .done = on_written});
}

/* ---- asking the leader ---- */

/* Adopts the list only if it has the address under which this process knows the leader. Behind a
 * forwarded port the cluster's own addresses are useless. */
static void on_list(void *arg, struct rpc_reply *reply)
{
    struct rpc_leader *leader = arg;
    struct learned list = {.count = 0};
    leader->is_following = false;
    if (leader->is_doomed)
        return;
    loop_timer_start_ms(&leader->follow_timer, FOLLOW_MS);
    if (!leader->found || !decode_voters(reply, &list) || !has(&list, leader->found->address))
        return;
    keep_list(leader, &list);
    rpc_leader_set_addresses(leader, list.addresses, list.count);
}

static void ask_leader(struct rpc_leader *leader)
{
    struct bytes body = {0};
    leader->is_following = true;
    encode_meta_member(&body, &(struct msg_meta_member){0});
    struct rpc_call_options call = {.code = MSG_meta_member,
                                    .body = bytes_slice(&body),
                                    .deadline_ms = loop_now_ms() + ANSWER_MS};
    (void)rpc_call(leader->found->peer, &call, on_list, leader);
    bytes_release(&body);
}

static void on_follow(void *arg)
{
    struct rpc_leader *leader = arg;
    if (leader->is_following)
        return; /* on_list starts the timer again */
    if (leader->found) {
        ask_leader(leader);
    } else if (leader->options.list_file) {
        if (!leader->list.is_busy)
            read_begin(leader);
        loop_timer_start_ms(&leader->follow_timer, FOLLOW_MS);
    }
}

void leader_follow_init(struct rpc_leader *leader)
{
    loop_timer_init(&leader->follow_timer, leader->loop, on_follow, leader);
    format_list(leader->options.addresses, leader->options.address_count, leader->list.text);
    if (leader->options.follow)
        loop_timer_start_ms(&leader->follow_timer, FOLLOW_MS);
}

void leader_follow_begin(struct rpc_leader *leader)
{
    if (leader->options.follow && !leader->is_following)
        loop_timer_start_ms(&leader->follow_timer, 0);
}

void leader_follow_stop(struct rpc_leader *leader)
{
    loop_timer_stop(&leader->follow_timer);
    if (leader->list.read)
        read_cancel(leader);
    if (leader->list.pool)
        work_pool_destroy(leader->list.pool);
    leader->list.pool = NULL;
}
