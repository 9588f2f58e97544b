/* Changes the layout of an inode, and reports where the copies of an open file are
 * (docs/internals/replicas.md).
 *
 * The leader sets the layout at once, unless the inode is a file with data. In that case
 * client_set_copies fails, and client_change_copies continues:
 *   1. It starts a job at the leader, which has the chunkservers copy the data.
 *   2. It polls the list of jobs, and *rests* for POLL_MS between two polls.
 *   3. When the job is done, it fetches the new attributes. If the job stays blocked, it cancels
 *      the job, and reports the reason. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/core/meta_op.h"
#include "common/base/xalloc.h"

#include "client/core/table.h"
#include "client/file/file.h"
#include "client/ops/ops.h"
#include "common/ring/ring.h"
#include "common/ring/shard_table.h"

#include "common/base/banned.h"

enum {
    POLL_MS = 200,
    BLOCKED_MAX = 10, /* polls; a file that was just closed may still count as open */
};

struct client_change {
    struct list node; /* c->changes */
    struct client *c;
    struct client_caller who; /* without groups, because only the owner and root may do this */
    uint64_t inode;
    struct layout_request request;
    bool may_copy; /* it may start a job */
    uint32_t job;
    unsigned blocked; /* polls in a row that found the job blocked */
    int status;       /* of a change that was given up */
    struct loop_timer timer;
    bool is_resting; /* the timer runs, and no call */
    client_copies_fn *done;
    void *arg;
};

static void finish(struct client_change *ch, int status, const struct wire_attr *attr,
                   const char *detail)
{
    ch->done(ch->arg, status, attr, detail);
    loop_timer_stop(&ch->timer);
    list_remove(&ch->node);
    free(ch);
}

void client_changes_cancel(struct client *c)
{
    LIST_EACH_OF(struct client_change, ch, &c->changes, node) {
        if (ch->is_resting) /* else its call is cancelled by itself */
            finish(ch, -ERR_CANCELLED, NULL, "");
    }
}

/* ---- following the job ---- */

static void on_attr(void *arg, int status, const struct wire_attr *attr)
{
    finish(arg, status, attr, "");
}

static int error_of(uint8_t reason)
{
    if (reason == JOB_FILE_OPEN)
        return -ERR_FILE_OPEN;
    if (reason == JOB_NO_ROOM)
        return -ERR_NO_SPACE;
    return -ERR_UNAVAILABLE;
}

static void on_cancelled(void *arg, int status, uint16_t code, struct slice body,
                         const char *detail)
{
    struct client_change *ch = arg;
    (void)status, (void)code, (void)body, (void)detail;
    finish(ch, ch->status, NULL, "");
}

/* The program that set the attribute waits. It gets the error, and the job is cancelled so that
 * nothing changes later. */
static void give_up(struct client_change *ch, uint8_t reason)
{
    struct bytes body = {0};
    ch->status = error_of(reason);
    encode_job_set(&body, &(struct msg_job_set){.job = ch->job, .action = JOB_CANCEL});
    client_leader_call(ch->c, MSG_job_set, bytes_slice(&body), on_cancelled, ch);
    bytes_release(&body);
}

static void rest(struct client_change *ch)
{
    ch->is_resting = true;
    loop_timer_start_ms(&ch->timer, POLL_MS);
}

static void on_jobs(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    struct client_change *ch = arg;
    struct msg_job_list_r list;
    struct rec_job_info job = {.state = JOB_DONE}; /* one that ended long ago is forgotten */
    struct rec_job_blocked blocked = {.reason = 0}, row;
    if (status == 0 && (code != MSG_job_list_r || decode_job_list_r(body, &list) != 0))
        status = -ERR_PROTOCOL;
    if (status != 0) {
        finish(ch, status, NULL, detail);
        return;
    }
    struct slice jobs = list.jobs.raw, rows = list.blocked.raw;
    for (struct rec_job_info other; rec_job_info_next(&jobs, &other);)
        job = other.job == ch->job ? other : job;
    while (rec_job_blocked_next(&rows, &row))
        blocked = row.job == ch->job ? row : blocked;
    /* Two reasons do not count as blocked. Another job ends by itself. And after a lost chunk, this
     * job either recovers or ends. */
    bool is_blocked =
        blocked.reason && blocked.reason != JOB_OTHER_JOB && blocked.reason != JOB_LOST;
    ch->blocked = is_blocked ? ch->blocked + 1 : 0;
    if (job.state == JOB_DONE && job.lost > 0)
        finish(ch, -ERR_LOST_CHUNK, NULL, "");
    else if (job.state == JOB_DONE && job.refused > 0)
        finish(ch, -ERR_NOT_SUPPORTED, NULL, "a small cold file keeps its replicas and class");
    else if (job.state == JOB_DONE) {
        attr_cache_change(&ch->c->cache, ch->inode); /* by the job */
        client_getattr(ch->c, &ch->who, ch->inode, on_attr, ch);
    } else if (job.state == JOB_CANCELLED)
        finish(ch, -ERR_CANCELLED, NULL, "the job was cancelled");
    else if (ch->blocked > BLOCKED_MAX)
        give_up(ch, blocked.reason);
    else
        rest(ch);
}

static void on_timer(void *arg)
{
    struct client_change *ch = arg;
    struct bytes body = {0};
    ch->is_resting = false;
    encode_job_list(&body, &(struct msg_job_list){0});
    client_leader_call(ch->c, MSG_job_list, bytes_slice(&body), on_jobs, ch);
    bytes_release(&body);
}

static void on_started(void *arg, int status, uint16_t code, struct slice body, const char *detail)
{
    struct client_change *ch = arg;
    struct msg_job_start_r started;
    if (status == 0 && (code != MSG_job_start_r || decode_job_start_r(body, &started) != 0))
        status = -ERR_PROTOCOL;
    if (status != 0) {
        finish(ch, status, NULL, detail);
        return;
    }
    ch->job = started.job;
    rest(ch);
}

static void start_job(struct client_change *ch)
{
    struct bytes body = {0};
    char by[32];
    (void)snprintf(by, sizeof by, "uid %u", ch->who.uid);
    encode_job_start(&body, &(struct msg_job_start){.kind = JOB_COPIES,
                                                    .by = slice_str(by),
                                                    .inode = ch->inode,
                                                    .copies = ch->request.copies,
                                                    .disks = ch->request.disks,
                                                    .uid = ch->who.uid});
    client_leader_call(ch->c, MSG_job_start, bytes_slice(&body), on_started, ch);
    bytes_release(&body);
}

/* ---- set ---- */

static void finish_set(struct meta_op *op, int status, struct rpc_reply *reply)
{
    struct client_change *ch = op->arg;
    struct msg_meta_entry_r entry = {0};
    status = meta_entry(reply, status, &entry);
    if (status == -ERR_NOT_EMPTY_STATE && ch->may_copy) {
        start_job(ch);
        return;
    }
    if (status == 0)
        file_absorb(op->c, &entry.attr, op->leased_at);
    finish(ch, status, status == 0 ? &entry.attr : NULL, reply ? reply->detail : "");
}

static void set(struct client *c, const struct client_caller *who, uint64_t inode,
                struct layout_request request, bool may_copy, client_copies_fn *done, void *arg)
{
    struct client_change *ch = xcalloc(1, sizeof *ch);
    *ch = (struct client_change){.c = c,
                                 .who = {.uid = who->uid, .gid = who->gid},
                                 .inode = inode,
                                 .request = request,
                                 .may_copy = may_copy,
                                 .done = done,
                                 .arg = arg};
    loop_timer_init(&ch->timer, c->loop, on_timer, ch);
    list_append(&c->changes, &ch->node);
    struct meta_op *op = meta_op_new(c, finish_set, ch);
    op->inode = inode;
    encode_meta_set_copies(&op->call.body, &(struct msg_meta_set_copies){.caller = meta_caller(who),
                                                                         .inode = inode,
                                                                         .copies = request.copies,
                                                                         .disks = request.disks});
    meta_op_start(op, META_CHANGE, MSG_meta_set_copies);
}

void client_set_copies(struct client *c, const struct client_caller *who, uint64_t inode,
                       struct layout_request request, client_copies_fn *done, void *arg)
{
    set(c, who, inode, request, false, done, arg);
}

void client_change_copies(struct client *c, const struct client_caller *who, uint64_t inode,
                          struct layout_request request, client_copies_fn *done, void *arg)
{
    set(c, who, inode, request, true, done, arg);
}

/* ---- where the copies of an open file are, by the shard table ---- */

static void add_name(struct client_places *p, const struct target *t)
{
    for (unsigned i = 0; i < p->server_count; i++)
        if (strcmp(p->servers[i], t->name) == 0)
            return;
    if (p->server_count < CLIENT_PLACES_MAX)
        (void)snprintf(p->servers[p->server_count++], CLIENT_PLACE_SIZE, "%.63s", t->name);
}

/* Returns how many in-sync replicas of the chunk are on targets that are up, and adds their servers
 * to `p`. The table keeps the last replica in sync while its server is down, but that one does not
 * count. */
static unsigned count_chunk(const struct client_file *f, uint32_t index, struct client_places *p)
{
    const struct shard_table *table = client_shard_table(f->c);
    struct chunk_place place = file_locate(f, (uint64_t)index * CHUNK_SIZE);
    struct chunk_id id = chunk_place_stored(&place);
    uint32_t shard = ring_shard_of_chunk(id.inode, id.index, table->shard_count);
    struct chain_view chain = shard_table_chain(table, chunk_place_table(&place), shard);
    unsigned good = 0;
    for (unsigned i = 0; i < chain.insync_count; i++) {
        const struct target *t = shard_table_target(table, chain.member[i]);
        if (!t || t->state != TARGET_UP)
            continue;
        good++;
        add_name(p, t);
    }
    return good;
}

/* The same for a cold chunk. `cold_spare` is the least number of further parts that any cold chunk
 * of the file can lose. */
static void count_cold(const struct client_file *f, struct chunk_place place,
                       struct client_places *p)
{
    const struct shard_table *table = client_shard_table(f->c);
    uint8_t layout = place.cold.layout;
    struct chunk_id id = chunk_place_stored(&place);
    const struct shard *s = shard_table_shard(
        table, layout, ring_shard_of_chunk(id.inode, id.index, table->shard_count));
    int spare = (s ? (int)shard_cold_in_sync(s, layout) : 0) - layout_needed(layout);
    for (unsigned i = 0; s && i < layout_copies(layout); i++)
        if (s->slot[i].state == SLOT_INSYNC)
            add_name(p, shard_table_target(table, s->slot[i].target));
    p->cold_spare = p->cold_count++ == 0 || spare < p->cold_spare ? spare : p->cold_spare;
    p->cold_layout = layout;
}

/* Reports the servers that hold the file, and the redundancy of its worst chunk. */
void client_places(const struct client_handle *h, struct client_places *ret_places)
{
    const struct client_file *f = h->file;
    const struct chunk_map *map = file_map(f);
    struct client_places p = {
        .layout = map->layout, .copies_now = layout_copies(map->layout), .chunk_count = map->count};
    for (uint32_t i = 0; i < map->count; i++) {
        if (map->slots[i].cold.layout != 0) {
            count_cold(f, file_locate(f, (uint64_t)map->slots[i].index * CHUNK_SIZE), &p);
            continue;
        }
        unsigned good = count_chunk(f, map->slots[i].index, &p);
        if (good < p.copies_now)
            p.copies_now = (uint8_t)good;
    }
    *ret_places = p;
}
