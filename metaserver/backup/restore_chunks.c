/* A restore lists the chunks on the disks, and keeps those that are newer than the backup
 * (docs/internals/backup.md, "Files with newer chunks"). A slot of a file has the same shard number
 * in every table, so one shard number at a time is enough. */
#include <limits.h>
#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/net/rpc_client.h"
#include "metaserver/backup/backup.h"

enum { LANES = 32, LIST_MS = 60000 };

/* One member's copy of a chunk. */
struct copy {
    struct fs_found chunk;
    struct chunk_version version;
};

/* One of LANES parallel series of requests. It lists one shard number after the other. */
struct lane {
    struct listing *listing;
    struct msg_chunk_list ask;
    const struct target *target;
    unsigned member_next; /* in the chain of `ask` */
    struct bytes found;   /* struct copy */
};

struct listing {
    struct metaserver *m;
    const struct shard_table *table;
    struct rpc_peer *const *peers;
    struct bytes newer; /* struct fs_found */
    uint64_t seq_of_backup;
    uint64_t seq_of_restore; /* the least that a restore since would stamp */
    uint32_t shard_next;
    unsigned under_way;
    int status;
    struct err_text *why;
};

static struct rpc_peer *peer_of(const struct listing *l, const struct target *target)
{
    return l->peers[target - l->table->targets];
}

/* The next member that is in sync, and has replied. The last one stays in sync when it dies. NULL:
 * there is no such table, or no further member. */
static const struct target *next_member(struct lane *lane)
{
    const struct listing *l = lane->listing;
    if (!shard_table_shard(l->table, lane->ask.layout, lane->ask.shard))
        return NULL;
    struct chain_view chain = shard_table_chain(l->table, lane->ask.layout, lane->ask.shard);
    while (lane->member_next < chain.insync_count) {
        const struct target *target =
            shard_table_target(l->table, chain.member[lane->member_next++]);
        if (target && peer_of(l, target))
            return target;
    }
    return NULL;
}

static int by_chunk(const struct copy *a, const struct copy *b)
{
    return a->chunk.layout != b->chunk.layout ? a->chunk.layout - b->chunk.layout
                                              : chunk_id_compare(&a->chunk.id, &b->chunk.id);
}

static int newest_first(const void *left, const void *right)
{
    const struct copy *a = left, *b = right;
    return by_chunk(a, b) != 0 ? by_chunk(a, b) : chunk_version_compare(&b->version, &a->version);
}

/* The newest copy stands for its chunk. Any one member may have lost its own (F7). */
static void end_shard(struct lane *lane)
{
    struct listing *l = lane->listing;
    struct copy *all = (void *)lane->found.data;
    size_t total = lane->found.size / sizeof *all, count = 0;
    if (total == 0)
        return;
    qsort(all, total, sizeof *all, newest_first);
    struct fs_found *chunks = xcalloc(total, sizeof *chunks);
    for (size_t n = 0; n < total; n++)
        if (n == 0 || by_chunk(&all[n - 1], &all[n]) != 0)
            chunks[count++] = all[n].chunk;
    int status = fs_keep_newer(l->m->view, chunks, &count);
    if (status != 0)
        l->status = err_set((enum err) - status, l->why, "cannot read the new database: %s",
                            err_text(status));
    bytes_append(&l->newer, chunks, count * sizeof *chunks);
    bytes_clear(&lane->found);
    free(chunks);
}

/* Goes on to the next member, table or shard number. False: there is none. */
static bool advance(struct lane *lane)
{
    struct listing *l = lane->listing;
    lane->ask.after = (struct chunk_id){0};
    while (!(lane->target = next_member(lane))) {
        if (layout_next(lane->ask.layout) == 0) {
            end_shard(lane);
            if (l->shard_next == l->table->shard_count)
                return false;
            lane->ask = (struct msg_chunk_list){.shard = l->shard_next++};
        }
        lane->ask.layout = layout_next(lane->ask.layout);
        lane->member_next = 0;
    }
    return true;
}

/* A copy with a bad header has no version and no length. It counts as whole, as it does once its
 * server has given it up. So its file reads an error there, and not an older chunk. */
static struct copy copy_of(const struct lane *lane, const struct rec_chunk_inventory *row)
{
    const struct listing *l = lane->listing;
    bool is_bad = row->version_epoch == 0;
    return (struct copy){{.id = row->id,
                          .length = is_bad ? CHUNK_SIZE : row->length,
                          .layout = lane->ask.layout,
                          .is_newer = row->version_seq > l->seq_of_backup,
                          .is_after_restore = row->version_seq > l->seq_of_restore,
                          .is_draft = !is_bad && chunk_seq_is_draft(row->version_seq)},
                         {row->version_epoch, row->version_seq}};
}

static void ask(struct lane *lane);

static void on_list(void *arg, struct rpc_reply *reply)
{
    struct lane *lane = arg;
    struct listing *l = lane->listing;
    struct msg_resync_inventory_r r = {.end = 0};
    struct rec_chunk_inventory row;
    int status = reply->status ? reply->status : decode_resync_inventory_r(reply->body, &r);
    while (status == 0 && rec_chunk_inventory_next(&r.chunks.raw, &row)) {
        struct copy one = copy_of(lane, &row);
        bytes_append(&lane->found, &one, sizeof one);
        lane->ask.after = row.id;
    }
    if (status != 0)
        l->status = err_set((enum err) - status, l->why,
                            "%.80s does not list its chunks (%s); see its log, and try again",
                            lane->target->name, err_text(status));
    if (l->status == 0 && (!r.end || advance(lane)))
        ask(lane);
    if (--l->under_way == 0)
        loop_stop(l->m->loop);
}

static void ask(struct lane *lane)
{
    struct bytes body = {0};
    encode_chunk_list(&body, &lane->ask);
    struct rpc_call_options call = {
        .code = MSG_chunk_list, .body = bytes_slice(&body), .deadline_ms = loop_now_ms() + LIST_MS};
    lane->listing->under_way++;
    (void)rpc_call(peer_of(lane->listing, lane->target), &call, on_list, lane);
    bytes_release(&body);
}

int restore_list_chunks(struct metaserver *m, const struct shard_table *table,
                        struct rpc_peer *const *peers, struct fs_seen *seen, struct err_text *why)
{
    struct fs_status backup;
    fs_get_status(m->fs, &backup);
    struct listing l = {.m = m,
                        .table = table,
                        .peers = peers,
                        .seq_of_backup = chunk_seq_at(backup.applied_index),
                        .seq_of_restore = chunk_seq_at(backup.applied_index + FS_RESTORE_STEP),
                        .why = why};
    struct lane lanes[LANES];
    for (unsigned i = 0; i < LANES; i++) {
        lanes[i] = (struct lane){.listing = &l,
                                 .ask.layout = layout_of(CLASS_COUNT - 1, COPIES_MAX),
                                 .member_next = UINT_MAX};
        if (advance(&lanes[i]))
            ask(&lanes[i]);
    }
    if (l.under_way > 0)
        loop_run(m->loop);
    if (l.under_way > 0) /* a signal */
        exit(1);
    for (unsigned i = 0; i < LANES; i++)
        bytes_release(&lanes[i].found);
    if (l.status != 0)
        bytes_release(&l.newer);
    seen->newer = (void *)l.newer.data;
    seen->newer_count = l.newer.size / sizeof *seen->newer;
    return l.status;
}
