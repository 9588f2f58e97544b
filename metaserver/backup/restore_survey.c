/* A restore asks the disks where the copies are (docs/internals/backup.md). Shards may have moved
 * since the backup, but each disk keeps the last shard table that it has seen. The steps:
 * 1. ask_all asks each *place*, which is the address of a disk or of a metaserver. It begins with
 *    those of the backup, and adds the targets of each newer table that it is given. The table with
 *    the highest version wins. `seen` collects the highest terms, indexes and numbers, which the
 *    restored cluster must not use again.
 * 2. `judge` refuses the restore if the old cluster still runs, or if a disk is *silent*: it does
 *    not reply, and may have a newer table. With --allow-silent the operator accepts that.
 * 3. list_chunks has the disks that replied list their chunks (restore_chunks.c).
 *
 * Raft does not run, so this file runs the event loop itself until the replies are in. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/xalloc.h"
#include "common/net/rpc_client.h"
#include "metaserver/backup/backup.h"

enum {
    AT_ONCE_MAX = 32,   /* each may reply with a whole table */
    TARGET_MS = 600000, /* it walks its whole index; one that is down is given up in 2 s */
    METASERVER_MS = 3000,
};

struct place {
    struct list node;
    struct survey *survey;
    char address[SOCK_TEXT_SIZE];
    bool is_metaserver, is_asked, has_replied;
    struct rpc_peer *peer;
    struct uuid uuid; /* of the disk that replied */
    struct err_text why;
};

struct survey {
    struct metaserver *m;
    struct rpc_identity identity;
    struct list places;
    struct loop_defer next;
    unsigned under_way;
    struct shard_table *newest;
    struct fs_seen *seen;
    const struct place *alive; /* a metaserver that replies, or a disk that has a lease */
};

static void add_place(struct survey *s, struct slice address, bool is_metaserver)
{
    LIST_EACH_OF(const struct place, known, &s->places, node) {
        if (known->is_metaserver == is_metaserver &&
            slice_equal(slice_str(known->address), address))
            return;
    }
    struct place *p = xcalloc(1, sizeof *p);
    p->survey = s;
    p->is_metaserver = is_metaserver;
    (void)snprintf(p->address, sizeof p->address, "%.*s", (int)address.size,
                   (const char *)address.data);
    list_append(&s->places, &p->node);
}

/* ---- replies ---- */

/* Keeps a shard table if it is the newest so far, and adds its targets to the survey. Ignores a
 * table that cannot follow the backup's: its disk has joined a cluster that was founded by
 * mistake. */
static int take_table(struct survey *s, struct slice encoded)
{
    struct msg_shard_table_r m;
    struct shard_table t;
    shard_table_init(&t, 0);
    int status = decode_shard_table_r(encoded, &m);
    if (status == 0)
        status = shard_table_update(&t, &m);
    if (status != 0 || t.version < s->newest->version ||
        !shard_table_may_follow(&t, fs_shard_table(s->m->fs))) {
        shard_table_release(&t);
        return status;
    }
    shard_table_release(s->newest);
    *s->newest = t;
    for (unsigned i = 0; i < t.target_count; i++)
        add_place(s, slice_str(t.targets[i].address), false);
    return 0;
}

static int take_reply(struct place *p, struct slice body)
{
    struct survey *s = p->survey;
    struct fs_seen *seen = s->seen;
    struct msg_restore_survey_r r;
    int status = decode_restore_survey_r(body, &r);
    if (status == 0 && r.level > this_program.level_max)
        status = -ERR_VERSION;
    if (status != 0)
        return status;
    p->uuid = r.uuid;
    s->alive = r.has_lease && !s->alive ? p : s->alive;
    seen->term = r.term > seen->term ? r.term : seen->term;
    seen->index = r.index > seen->index ? r.index : seen->index;
    seen->inode_number = r.inode_number > seen->inode_number ? r.inode_number : seen->inode_number;
    seen->export_id = r.export_id > seen->export_id ? r.export_id : seen->export_id;
    seen->generation = r.generation > seen->generation ? r.generation : seen->generation;
    seen->level = r.level > seen->level ? r.level : seen->level;
    return r.table.size > 0 ? take_table(s, r.table) : 0;
}

static void on_reply(void *arg, struct rpc_reply *reply)
{
    struct place *p = arg;
    struct survey *s = p->survey;
    int status = reply->status;
    if (p->is_metaserver && status == 0)
        s->alive = p;
    else if (status == 0)
        status = take_reply(p, reply->body);
    p->has_replied = status == 0;
    (void)snprintf(p->why.text, sizeof p->why.text, "%s",
                   status == 0        ? "a different disk replies at that address"
                   : reply->detail[0] ? reply->detail
                                      : err_text(status));
    rpc_peer_destroy(p->peer);
    s->under_way--;
    loop_defer_schedule(&s->next);
}

/* ---- requests ---- */

static struct rpc_peer *peer_create(struct survey *s, const struct place *p)
{
    struct rpc_peer_options options = {.address = p->address,
                                       .identity = &s->identity,
                                       .role = p->is_metaserver ? ROLE_META : ROLE_CHUNK};
    return rpc_peer_create(s->m->loop, &options);
}

static void ask(struct survey *s, struct place *p)
{
    struct bytes body = {0};
    if (p->is_metaserver)
        encode_meta_member(&body, &(struct msg_meta_member){0});
    else
        encode_restore_survey(&body, &(struct msg_restore_survey){.since = s->newest->version});
    struct rpc_call_options call = {.code = p->is_metaserver ? MSG_meta_member : MSG_restore_survey,
                                    .body = bytes_slice(&body),
                                    .deadline_ms = loop_now_ms() +
                                                   (p->is_metaserver ? METASERVER_MS : TARGET_MS)};
    p->is_asked = true;
    p->peer = peer_create(s, p);
    s->under_way++;
    (void)rpc_call(p->peer, &call, on_reply, p);
    bytes_release(&body);
}

static void ask_next(void *arg)
{
    struct survey *s = arg;
    LIST_EACH_OF(struct place, p, &s->places, node) {
        if (!p->is_asked && s->under_way < AT_ONCE_MAX)
            ask(s, p);
    }
    if (s->under_way == 0)
        loop_stop(s->m->loop);
}

static void ask_all(struct survey *s)
{
    s->alive = NULL;
    LIST_EACH_OF(struct place, p, &s->places, node)
        p->is_asked = false;
    loop_defer_schedule(&s->next);
    loop_run(s->m->loop);
    if (s->under_way > 0) /* a signal */
        exit(1);
    loop_defer_cancel(&s->next);
}

static void add_first_places(struct survey *s, const struct raft_config *metaservers)
{
    struct bytes own = {0};
    shard_table_encode(fs_shard_table(s->m->fs), 0, &own);
    CHECK(take_table(s, bytes_slice(&own)) == 0);
    bytes_release(&own);
    /* The table of a state that was rolled back is older than any that a disk has kept, although
     * its version may have overtaken theirs. */
    if (fs_is_rolled_back(s->m->fs, s->m->view))
        s->newest->version = 0;
    for (unsigned i = 0; i < metaservers->count; i++)
        add_place(s,
                  slice_of(metaservers->servers[i].address, metaservers->servers[i].address_size),
                  true);
    for (const char *at = s->m->options.restore_ask; *at; at += *at == ',') {
        size_t size = strcspn(at, ",");
        add_place(s, slice_of(at, size), false);
        at += size;
    }
}

/* ---- the verdict ---- */

/* True if this very disk has replied at the place. */
static bool is_at(const struct target *t, const struct place *p)
{
    return p && p->has_replied && memcmp(&p->uuid, &t->uuid, sizeof t->uuid) == 0;
}

/* The place where the target has replied, at any address. Else where it was asked in vain, or
 * NULL. */
static const struct place *place_of(const struct survey *s, const struct target *t)
{
    const struct place *asked = NULL;
    LIST_EACH_OF(const struct place, p, &s->places, node) {
        if (!p->is_metaserver && is_at(t, p))
            return p;
        if (!p->is_metaserver && strcmp(p->address, t->address) == 0)
            asked = p;
    }
    return asked;
}

static void warn_of_silent(const struct survey *s)
{
    (void)printf(
        "  later changes that exist only on unreachable disks are not included. If such a disk "
        "comes back, repeat this step from the %s before you run --finish\n",
        s->m->options.restore[0] ? "backup" : "copy of the directory");
}

/* Refuses the restore if a metaserver runs, or if a disk is silent: it may have a newer table. A
 * disk that was down and empty does not count. */
static int judge(const struct survey *s, struct err_text *why)
{
    const struct shard_table *t = s->newest;
    unsigned replied = 0, silent = 0;
    if (s->alive)
        return err_set(
            ERR_REFUSED, why,
            "a metaserver of this cluster is still running (%.60s %s). Stop all metaservers.%s",
            s->alive->address, s->alive->is_metaserver ? "replies" : "holds a lease",
            s->m->options.restore[0] ? " If one still has its data, that is newer than the backup; "
                                       "use: cairn meta recover"
                                     : "");
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct target *one = &t->targets[i];
        if (one->state == TARGET_OUT ||
            (one->state != TARGET_UP && !shard_table_holds(t, &one->id, 1)))
            continue;
        const struct place *p = place_of(s, one);
        const char *reason = is_at(one, p) ? NULL : p ? p->why.text : "";
        if (reason)
            (void)printf("%s at %s does not reply: %s\n", one->name, one->address, reason);
        *(reason ? &silent : &replied) += 1;
    }
    (void)printf("replica locations collected from the disks: %u of %u have replied\n", replied,
                 replied + silent);
    if (silent == 0)
        return 0;
    if (replied > 0 && s->m->options.restore_allow_silent) {
        warn_of_silent(s);
        return 0;
    }
    return err_set(ERR_REFUSED, why,
                   "an unreachable disk may have newer replica locations. Start its chunkserver. "
                   "If addresses have changed, specify them with --ask HOST:PORT,HOST:PORT.%s",
                   replied > 0 ? " If the disk is permanently lost, add --allow-silent" : "");
}

/* For each shard number, the layouts whose shard has a silent member; NULL if there is none.
 * `peers` has NULL for each target that has not replied. */
static struct layout_set *silent_shards(const struct shard_table *t, struct rpc_peer *const *peers)
{
    struct layout_set *silent = NULL;
    LAYOUT_EACH(layout)
        for (uint32_t n = 0; t->shards[layout] && n < t->shard_count; n++)
            for (unsigned k = 0; k <= layout_copies(layout); k++) {
                const struct shard *shard = shard_table_shard(t, layout, n);
                uint32_t id = !shard                      ? 0
                              : k < layout_copies(layout) ? shard->slot[k].target
                                                          : shard->move.incoming;
                const struct target *member = id != 0 ? shard_table_target(t, id) : NULL;
                if (!member || member->state == TARGET_OUT || peers[member - t->targets])
                    continue;
                silent = silent ? silent : xcalloc(t->shard_count, sizeof *silent);
                layout_set_add(&silent[n], layout);
            }
    return silent;
}

/* True if another target than `one` has replied, and has a slot. */
static bool has_other_member(const struct shard_table *t, struct rpc_peer *const *peers,
                             const struct target *one)
{
    for (unsigned i = 0; i < t->target_count; i++)
        if (peers[i] && &t->targets[i] != one && shard_table_holds(t, &t->targets[i].id, 1))
            return true;
    return false;
}

/* With the operator's consent, a disk that gives no list counts as silent, unless it is the last.
 * The listing then starts over, because each verdict on a chunk depends on who is silent. */
static int list_or_drop(struct survey *s, struct rpc_peer **peers, struct err_text *why)
{
    const struct shard_table *t = s->newest;
    for (;;) {
        const struct target *failed = NULL;
        int status = restore_list_chunks(s->m, t, peers, s->seen, &failed, why);
        if (!failed || !s->m->options.restore_allow_silent || !has_other_member(t, peers, failed))
            return status;
        (void)printf("cannot list the chunks of %s (%s), so it counts as unreachable\n",
                     failed->name, err_text(status));
        warn_of_silent(s);
        rpc_peer_destroy(peers[failed - t->targets]);
        peers[failed - t->targets] = NULL;
    }
}

static int list_chunks(struct survey *s, struct err_text *why)
{
    const struct shard_table *t = s->newest;
    struct rpc_peer **peers = xcalloc(t->target_count + 1, sizeof(struct rpc_peer *));
    for (unsigned i = 0; i < t->target_count; i++) {
        const struct place *p = place_of(s, &t->targets[i]);
        if (is_at(&t->targets[i], p))
            peers[i] = peer_create(s, p);
    }
    int status = list_or_drop(s, peers, why);
    if (status == 0)
        s->seen->silent = silent_shards(t, peers);
    for (unsigned i = 0; i < t->target_count; i++)
        if (peers[i])
            rpc_peer_destroy(peers[i]);
    free(peers);
    return status;
}

int restore_survey(struct metaserver *m, const struct raft_config *metaservers,
                   struct shard_table *ret_newest, struct fs_seen *ret_seen, struct err_text *why)
{
    struct survey s = {.m = m,
                       .identity = {.cluster = m->cluster, .tls = m->tls, .role = ROLE_ADMIN},
                       .newest = ret_newest,
                       .seen = ret_seen};
    list_init(&s.places);
    shard_table_init(ret_newest, 0);
    *ret_seen = (struct fs_seen){0};
    add_first_places(&s, metaservers);
    loop_defer_init(&s.next, m->loop, ask_next, &s);
    ask_all(&s);
    if (s.alive && !s.alive->is_metaserver) { /* a lease outlives the leader that gave it */
        (void)usleep((useconds_t)m->options.lease * 1000);
        ask_all(&s);
    }
    int status = judge(&s, why);
    if (status == 0)
        status = list_chunks(&s, why);
    while (!list_empty(&s.places)) {
        struct place *p = CONTAINER_OF(s.places.next, struct place, node);
        list_remove(&p->node);
        free(p);
    }
    if (status != 0)
        shard_table_release(ret_newest);
    return status;
}
