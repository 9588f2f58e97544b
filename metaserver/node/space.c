/* Watches the free space on the disk of log and database, reports it to the peers, and refuses
 * changes before the disk is full (R21).
 *
 *   LOW    less than [store] reserve is free: no new names, so that existing files can still be
 *          changed and deleted
 *   SHORT  less than a quarter of the reserve: only changes that free space
 *   NONE   the log has no segment ahead, or the database could not be written: no change at all
 *
 * Every LOOK_MS a worker measures the disk (`run`). Then `done` judges the level, and sends it
 * to the peers. A leader that is low hands over to a metaserver that is not. When space is back,
 * the next check lifts the level without an operator. The level of the cluster is the worse of
 * the leader's and of the best majority's, because a commit needs both. The worker also notices
 * deleted files. The loss of a file of the log ends the process. The member file and the newest
 * checkpoint are written again.
 *
 * The *ballast* is a file that only reserves space, and is removed when the disk is full. It
 * counts as used even then, and is restored when there is plenty of space. The option
 * database_max is a second limit: when the database nears it, what remains of it counts as the
 * free space.
 *
 * The reports also carry each peer's machine, zone, clock, flush time and option `lease`. The last
 * functions tell other modules how much space they may use. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/escape.h"
#include "common/base/log.h"
#include "common/base/wall.h"
#include "common/base/xalloc.h"
#include "common/base/zone.h"
#include "common/net/work.h"
#include "metaserver/node/clocks.h"
#include "metaserver/node/start.h"

enum {
    LOOK_MS = 500,
    PEER_FRESH_MS = 3000,     /* a peer's report is valid this long */
    HAND_OVER_MS = 3000,      /* between two attempts */
    HAND_OVER_FOR_MS = 10000, /* this long, changes get -ERR_BUSY and not -ERR_NO_SPACE */
    PLACE_SIZE = 256,         /* of a directory's name, for people */
    QUEUED_BYTES = 8 << 20,   /* what one write-behind queue takes in log and database */
    TIGHT_RESERVES = 4,       /* so the trash yields well before new files are refused */
    SLOW_FACTOR = 4,
};

static const char *const level_names[SPACE_UNHEARD] = {"ok", "low", "short", "none"};

struct space_peer {
    uint32_t id;
    enum space_level level;
    uint64_t bytes_free;
    char place[PLACE_SIZE];
    char machine[FS_MACHINE_SIZE], zone[ZONE_NAME_SIZE];
    bool is_metadata_only;
    struct program_info program;
    uint64_t heard_ms;
    uint32_t flush_ms, lease_ms;
    int64_t skew_ms; /* its wall clock minus the cluster time */
};

struct space {
    struct metaserver *m;
    struct work_pool *pool;
    struct work work;
    bool is_running;
    bool is_measured; /* from here to bytes_free, all belongs to the worker while it runs */
    bool is_log_deleted, is_member_deleted, is_checkpoint_deleted;
    uint64_t checkpoint_index; /* of the newest checkpoint when the worker began; 0 = none */
    uint64_t bytes_free;       /* less the size of a missing ballast */
    uint64_t look_at_ms;
    enum space_level level;
    /* As of the last check. */
    bool is_known;
    uint64_t left;
    const char *place; /* the directory to free space in; "" = the limit is database_max */
    struct space_peer peers[RAFT_MEMBERS_MAX]; /* those heard last, members or not any more */
    char machine[FS_MACHINE_SIZE];             /* this one */
    char zone[ZONE_NAME_SIZE];
    uint64_t hand_over_at_ms;
    uint64_t low_since_ms; /* counts only while it leads: it may have begun with a full disk */
};

/* ---- deleted files ---- */

/* An error says nothing about a file, so only its proven absence counts. */
static void find_deleted(struct space *s)
{
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/member", s->m->options.data);
    s->is_log_deleted = log_store_is_deleted(s->m->log);
    s->is_member_deleted = access(path, F_OK) != 0 && errno == ENOENT;
    int count = checkpoint_store_list(s->m->checkpoints, infos);
    s->is_checkpoint_deleted =
        count >= 0 && (count > 0 ? infos[0].id.index : 0) < s->checkpoint_index;
}

/* The process could serve on without these files, but would never start again. */
static void repair_deleted(struct space *s)
{
    struct metaserver *m = s->m;
    if (s->is_log_deleted)
        raft_driver_die(m->driver, "a file of the log was deleted, moved or replaced",
                        -ERR_NO_ENTRY);
    if (s->is_member_deleted && meta_store_member_file(m) != 0)
        raft_driver_die(m->driver, "the file member was deleted", -ERR_NO_ENTRY);
    if (s->is_checkpoint_deleted && s->checkpoint_index == m->checkpoint.index)
        checkpointer_force(m);
}

/* ---- measuring ---- */

static void run(struct work *work)
{
    struct space *s = CONTAINER_OF(work, struct space, work);
    struct log_store *log = s->m->log; /* any thread may ask it */
    uint64_t reserve = s->m->options.reserve;
    struct log_status status;
    struct statvfs disk;
    find_deleted(s);
    s->is_measured = statvfs(s->m->options.data, &disk) == 0;
    if (!s->is_measured)
        return;
    uint64_t bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    log_store_status(log, &status);
    /* Restores the ballast only if plenty of space is left afterwards. */
    if (!status.ballast_present && reserve > 0 &&
        bytes > 2 * reserve + LOG_BALLAST_SIZE_DEFAULT + status.segment_size_bytes &&
        log_store_ballast_restore(log) == 0)
        bytes -= LOG_BALLAST_SIZE_DEFAULT;
    else if (!status.ballast_present)
        bytes -= bytes < LOG_BALLAST_SIZE_DEFAULT ? bytes : LOG_BALLAST_SIZE_DEFAULT;
    s->bytes_free = bytes;
}

/* The database's file never shrinks, and its addresses are reserved once. */
static uint64_t database_left(const struct metaserver *m)
{
    struct fs_status counts;
    fs_get_status(m->fs, &counts);
    return counts.store_bytes < m->options.database_max
               ? m->options.database_max - counts.store_bytes
               : 0;
}

/* True if database_max is a nearer limit than the disk. It must be nearly reached, because a small
 * database_max may be less than the whole reserve. */
static bool is_database_the_limit(const struct space *s, uint64_t database)
{
    const struct metaserver_options *o = &s->m->options;
    return database < o->database_max / 16 && (o->reserve == 0 || database < o->reserve) &&
           database < s->bytes_free;
}

static enum space_level judge(const struct space *s)
{
    const struct metaserver *m = s->m;
    uint64_t reserve = m->options.reserve, left = s->bytes_free, database = database_left(m);
    if (raft_driver_is_stalled(m->driver) || log_store_space_low(m->log))
        return SPACE_NONE;
    if (reserve == 0)
        return SPACE_OK;
    if (is_database_the_limit(s, database))
        left = database;
    if (left < reserve / 4)
        return SPACE_SHORT;
    /* Hysteresis: leaving LOW takes a quarter more space, or the level would flap. */
    if (left < reserve || (s->level != SPACE_OK && left < reserve + reserve / 4))
        return SPACE_LOW;
    return SPACE_OK;
}

/* Records how much space is left, and where the operator must make more. */
static void note_room(struct space *s)
{
    uint64_t database = database_left(s->m);
    bool is_database = is_database_the_limit(s, database);
    s->is_known = true;
    s->left = is_database ? database : s->bytes_free;
    if (is_database)
        s->place = "";
    else if (raft_driver_is_stalled(s->m->driver))
        s->place = s->m->database;
    else
        s->place = s->m->options.data;
}

static void send_report(struct space *s)
{
    struct msg_meta_space report = {.node = (uint32_t)s->m->options.id,
                                    .level = (uint8_t)s->level,
                                    .bytes_free = s->left,
                                    .place = slice_str(s->place),
                                    .wall_ns = wall_now_ns(),
                                    .flush_ms = raft_driver_flush_ms(s->m->driver),
                                    .lease_ms = (uint32_t)s->m->options.lease,
                                    .machine = slice_str(s->machine),
                                    .zone = slice_str(s->zone),
                                    .metadata_only = s->m->options.metadata_only != 0};
    raft_driver_broadcast(s->m->driver, MESSAGE_OF(meta_space, &report));
}

static void change(struct space *s, enum space_level level)
{
    unsigned long long left = s->bytes_free >> 20;
    if (level == SPACE_OK)
        log_info("meta.space", "level=ok free_mib=%llu: accepting changes again", left);
    else if (s->place[0] == '\0')
        log_error("meta.space",
                  "level=%s: the database has almost reached database_max; increase that setting "
                  "and restart",
                  level_names[level]);
    else
        log_error("meta.space", "level=%s free_mib=%llu: free some space on the disk of %s",
                  level_names[level], left, s->place);
    if (level == SPACE_OK)
        checkpointer_hurry(s->m); /* retry a checkpoint that failed for lack of space */
    s->level = level;
}

/* ---- handing over ---- */

static const struct space_peer *find_peer(const struct space *s, uint32_t id)
{
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++)
        if (s->peers[i].id == id && s->peers[i].heard_ms + PEER_FRESH_MS >= loop_now_ms())
            return &s->peers[i];
    return NULL;
}

static enum space_level level_of(const struct space *s, uint32_t id)
{
    const struct space_peer *peer = find_peer(s, id);
    return peer ? peer->level : SPACE_UNHEARD;
}

/* Another voter that answers and has free space; 0 = none. */
static uint32_t find_successor(const struct space *s)
{
    const struct metaserver *m = s->m;
    const struct raft_config *config = raft_driver_config(m->driver);
    for (unsigned i = 0; i < config->count; i++) {
        uint32_t id = config->servers[i].id;
        if (config->servers[i].voter && id != m->options.id && level_of(s, id) == SPACE_OK &&
            raft_driver_hears(m->driver, id) && !raft_driver_is_late(m->driver, id))
            return id;
    }
    return 0;
}

static void hand_over(struct space *s)
{
    uint32_t to = find_successor(s);
    if (to == 0 || loop_now_ms() < s->hand_over_at_ms)
        return;
    s->hand_over_at_ms = loop_now_ms() + HAND_OVER_MS;
    log_warn("meta.space", "level=%s: transferring leadership to m%u, which has free space",
             level_names[s->level], to);
    (void)raft_driver_transfer_to(s->m->driver, to);
}

static void done(struct work *work)
{
    struct space *s = CONTAINER_OF(work, struct space, work);
    s->is_running = false;
    if (!s->m->is_stopping)
        repair_deleted(s);
    if (!s->is_measured || s->m->is_stopping)
        return;
    note_room(s);
    bool is_leader = raft_driver_is_leader(s->m->driver);
    if (!is_leader || s->level == SPACE_OK)
        s->low_since_ms = loop_now_ms();
    enum space_level level = judge(s);
    if (level != s->level)
        change(s, level);
    send_report(s);
    if (s->level != SPACE_OK && is_leader)
        hand_over(s);
}

void space_tick(struct metaserver *m)
{
    struct space *s = m->space;
    /* If the log or the database has run out of space, check at once. */
    bool is_late = s->level != SPACE_NONE &&
                   (raft_driver_is_stalled(m->driver) || log_store_space_low(m->log));
    if (s->is_running || (loop_now_ms() < s->look_at_ms && !is_late))
        return;
    s->look_at_ms = loop_now_ms() + LOOK_MS;
    s->checkpoint_index = m->checkpoint.index;
    s->is_running = work_submit(s->pool, &s->work) == 0;
}

/* The peer's entry, or else the entry that was heard least recently. */
static struct space_peer *place_of(struct space *s, uint32_t id)
{
    struct space_peer *oldest = &s->peers[0];
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++) {
        if (s->peers[i].id == id)
            return &s->peers[i];
        if (s->peers[i].heard_ms < oldest->heard_ms)
            oldest = &s->peers[i];
    }
    return oldest;
}

void space_on_report(struct metaserver *m, struct rpc_request *take_request)
{
    struct msg_meta_space report;
    if (decode_meta_space(take_request->body, &report) == 0 &&
        report.node == take_request->remote->identity.node && report.level < SPACE_UNHEARD) {
        struct space_peer *peer = place_of(m->space, report.node);
        *peer = (struct space_peer){.id = report.node,
                                    .level = (enum space_level)report.level,
                                    .bytes_free = report.bytes_free,
                                    .program = take_request->remote->program,
                                    .heard_ms = loop_now_ms(),
                                    .flush_ms = report.flush_ms,
                                    .lease_ms = report.lease_ms,
                                    .skew_ms = wall_skew_ms(report.wall_ns),
                                    .is_metadata_only = report.metadata_only != 0};
        (void)escape_text(report.machine, peer->machine, sizeof peer->machine);
        (void)escape_text(report.zone, peer->zone, sizeof peer->zone);
        clocks_hear_metaserver(m, report.node, peer->machine, report.wall_ns);
        size_t size = report.place.size < PLACE_SIZE ? report.place.size : PLACE_SIZE - 1;
        memcpy(peer->place, report.place.data, size);
    }
    rpc_request_drop(take_request);
}

/* A silent member counts with its last report, because it may be elected when it returns. */
uint32_t space_shortest_lease_ms(const struct metaserver *m)
{
    const struct raft_config *config = raft_driver_config(m->driver);
    uint32_t lease_ms = (uint32_t)m->options.lease;
    for (const struct space_peer *p = m->space->peers; p < m->space->peers + RAFT_MEMBERS_MAX; p++)
        for (unsigned i = 0; i < config->count; i++)
            if (config->servers[i].id == p->id && p->lease_ms != 0 && p->lease_ms < lease_ms)
                lease_ms = p->lease_ms;
    return lease_ms;
}

/* ---- refusing ---- */

/* The worst of the leader and of the best majority: without free space there nothing can be
 * committed. */
static enum space_level level_of_cluster(const struct space *s)
{
    const struct metaserver *m = s->m;
    const struct raft_config *config = raft_driver_config(m->driver);
    unsigned count[SPACE_UNHEARD] = {0}, with_room = 0;
    for (unsigned i = 0; i < config->count; i++) {
        uint32_t id = config->servers[i].id;
        if (!config->servers[i].voter)
            continue;
        enum space_level level = id == m->options.id ? s->level : level_of(s, id);
        count[level == SPACE_UNHEARD ? SPACE_OK : level]++;
    }
    for (unsigned level = SPACE_OK; level < SPACE_UNHEARD; level++) {
        with_room += count[level];
        if (with_room > raft_config_voters(config) / 2)
            return (enum space_level)level > s->level ? (enum space_level)level : s->level;
    }
    return SPACE_NONE;
}

enum space_level space_of_cluster(const struct metaserver *m)
{
    bool is_stuck = raft_driver_is_stalled(m->driver) || log_store_space_low(m->log);
    return is_stuck ? SPACE_NONE : level_of_cluster(m->space);
}

/* Returns 0 if there is space for a change with this code; else -ERR_NO_SPACE, or -ERR_BUSY if
 * the client should retry. */
int space_refusal(const struct metaserver *m, bool is_awaited, uint16_t code)
{
    const struct space *s = m->space;
    enum space_level level = space_of_cluster(m);
    /* A mount that has not returned the last leader's delegations (`is_awaited`) may still
     * commit at SPACE_SHORT, because all other clients' files wait until it has done so (L45). */
    if (level == SPACE_SHORT && is_awaited)
        level = SPACE_LOW;
    if (!fs_is_refused_at(code, level))
        return 0;
    /* A write-behind batch is retried instead. Programs were told that its changes are made, so
     * a refusal would lose them (L44). */
    if (code == MSG_meta_many)
        return -ERR_BUSY;
    /* For a while, the client retries if another metaserver with free space may take over. */
    bool is_new = s->level == SPACE_OK || loop_now_ms() < s->low_since_ms + HAND_OVER_FOR_MS;
    return is_new && find_successor(s) != 0 ? -ERR_BUSY : -ERR_NO_SPACE;
}

/* Also of a peer that has fallen silent. */
static const char *zone_of(const struct space *s, uint32_t id)
{
    for (unsigned i = 0; i < RAFT_MEMBERS_MAX; i++)
        if (s->peers[i].id == id)
            return s->peers[i].zone;
    return id == s->m->options.id ? s->zone : "";
}

static uint32_t flush_ms_of(const struct metaserver *m, uint32_t id)
{
    const struct space_peer *peer = find_peer(m->space, id);
    if (id == m->options.id)
        return raft_driver_flush_ms(m->driver);
    return peer ? peer->flush_ms : 0;
}

/* The flush time of metaserver `id` if that is slow, and at least half of the other voters are
 * SLOW_FACTOR times quicker. Else 0. */
uint32_t space_slow_flush_ms(const struct metaserver *m, uint32_t id)
{
    const struct raft_config *config = raft_driver_config(m->driver);
    uint32_t own_ms = flush_ms_of(m, id);
    unsigned quicker = 0;
    for (unsigned i = 0; own_ms >= RAFT_SLOW_FLUSH_MS && i < config->count; i++) {
        uint32_t other_ms = flush_ms_of(m, config->servers[i].id);
        quicker += config->servers[i].voter && other_ms != 0 && other_ms <= own_ms / SLOW_FACTOR;
    }
    return quicker > 0 && quicker >= raft_config_voters(config) / 2 ? own_ms : 0;
}

void space_fill(const struct metaserver *m, uint32_t id, struct rec_meta_status *ret)
{
    const struct space *s = m->space;
    const struct space_peer *peer = find_peer(s, id);
    const struct program_info *program = NULL;
    ret->machine = slice_str("");
    ret->metadata_only = false;
    if (id == m->options.id) {
        program = &this_program;
        ret->machine = slice_str(s->machine);
        ret->metadata_only = m->options.metadata_only != 0;
    } else if (peer) {
        program = &peer->program;
        ret->machine = slice_str(peer->machine);
        ret->metadata_only = peer->is_metadata_only;
    }
    ret->release = slice_str(program ? program->release : "");
    ret->level_max = program ? program->level_max : 0;
    ret->zone = slice_str(zone_of(s, id));
    ret->slow_flush_ms = space_slow_flush_ms(m, id);
    ret->space_level = SPACE_UNHEARD;
    if (id == m->options.id && s->is_known) {
        ret->space_level = (uint8_t)s->level;
        ret->space_free = s->left;
        ret->space_place = slice_str(s->place);
        ret->skew_ms = wall_skew_ms(wall_now_ns());
    } else if (id != m->options.id && peer) {
        ret->space_level = (uint8_t)peer->level;
        ret->space_free = peer->bytes_free;
        ret->space_place = slice_str(peer->place);
        ret->skew_ms = peer->skew_ms;
    }
}

/* True if this node's database has space for a batch of ordinary size. */
bool space_is_ample(const struct metaserver *m)
{
    return m->space->level == SPACE_OK && fs_is_ample(m->fs);
}

/* The bytes by which this node's database can still grow; UINT64_MAX before the first check. */
uint64_t space_left_for_database(const struct metaserver *m)
{
    uint64_t database = database_left(m);
    if (!m->space->is_known)
        return UINT64_MAX;
    return database < m->space->left ? database : m->space->left;
}

/* The most free bytes that the leader and a majority of the voters all have. A voter that has
 * not reported counts as having as much as the leader. */
static uint64_t left_at_majority(const struct metaserver *m)
{
    const struct raft_config *config = raft_driver_config(m->driver);
    uint64_t own = space_left_for_database(m), left[RAFT_MEMBERS_MAX], best = 0;
    unsigned count = 0;
    for (unsigned i = 0; i < config->count; i++) {
        const struct space_peer *peer = find_peer(m->space, config->servers[i].id);
        if (config->servers[i].voter)
            left[count++] = peer && peer->bytes_free < own ? peer->bytes_free : own;
    }
    for (unsigned i = 0; i < count; i++) {
        unsigned with_as_much = 0;
        for (unsigned k = 0; k < count; k++)
            with_as_much += left[k] >= left[i];
        if (with_as_much > count / 2 && left[i] > best)
            best = left[i];
    }
    return best;
}

/* The bytes that the rows of one export may take: half of what is free for rows. The database's
 * file never shrinks, so its unused pages count as free. */
uint64_t space_export_ceiling(struct metaserver *m)
{
    struct fs_status counts;
    uint64_t used = fs_view_bytes(meta_view(m));
    fs_get_status(m->fs, &counts);
    return left_at_majority(m) / 2 +
           (counts.store_bytes > used ? counts.store_bytes - used : 0) / 2;
}

/* True if the leader and a majority have space for the write-behind queues of all sessions. A
 * session's queue holds up to 4,096 changes, or about as many bytes in larger ones. */
bool space_is_for_all(const struct metaserver *m, size_t session_count)
{
    const struct space *s = m->space;
    const struct raft_config *config = raft_driver_config(m->driver);
    uint64_t wanted = m->options.reserve + session_count * QUEUED_BYTES;
    unsigned with_room = 0;
    for (unsigned i = 0; i < config->count; i++) {
        uint32_t id = config->servers[i].id;
        const struct space_peer *peer = find_peer(s, id);
        if (id == m->options.id)
            with_room += s->left >= wanted;
        else if (config->servers[i].voter && peer && peer->level == SPACE_OK)
            with_room += peer->bytes_free >= wanted;
    }
    return space_is_ample(m) && s->left >= wanted && with_room > raft_config_voters(config) / 2;
}

/* True if `more_bytes` would leave the leader, or half of the voters, with less than
 * TIGHT_RESERVES times the reserve. Also true if the database has reached three quarters of
 * database_max. */
bool space_is_tight(const struct metaserver *m, uint64_t more_bytes)
{
    const struct space *s = m->space;
    const struct raft_config *config = raft_driver_config(m->driver);
    uint64_t wanted = TIGHT_RESERVES * m->options.reserve + more_bytes;
    unsigned lacking = 0;
    for (unsigned i = 0; i < config->count; i++) {
        const struct space_peer *peer = find_peer(s, config->servers[i].id);
        lacking += config->servers[i].voter && peer && peer->bytes_free < wanted;
    }
    return (s->is_known && s->left < wanted) || 2 * lacking >= raft_config_voters(config) ||
           database_left(m) < m->options.database_max / 4;
}

/* True if optional work may add rows: the database can grow by half before space is tight. Tight
 * space already costs the trash and the audit log their oldest entries. The database's file
 * never shrinks, but new rows fill its unused pages first. */
bool space_has_slack(struct metaserver *m)
{
    return fs_view_bytes(meta_view(m)) <= m->options.database_max / 2 &&
           !space_is_tight(m, (m->options.database_max - database_left(m)) / 2);
}

/* The free bytes that a metaserver's disk needs so that new files are accepted again. 0 unless
 * the cluster refuses them for lack of disk space. An empty place means that the limit is
 * database_max, which free disk space would not help. */
uint64_t space_wanted_bytes(const struct metaserver *m)
{
    const struct space *s = m->space;
    const struct raft_config *config = raft_driver_config(m->driver);
    if (space_of_cluster(m) == SPACE_OK)
        return 0;
    bool is_low = s->is_known && s->level != SPACE_OK && s->place[0] != '\0';
    for (unsigned i = 0; i < config->count; i++) {
        const struct space_peer *peer = find_peer(s, config->servers[i].id);
        is_low = is_low || (config->servers[i].voter && peer && peer->level != SPACE_OK &&
                            peer->place[0] != '\0');
    }
    return is_low ? m->options.reserve + m->options.reserve / 4 + LOG_BALLAST_SIZE_DEFAULT : 0;
}

const char *space_machine(const struct metaserver *m)
{
    return m->space->machine;
}

/* ---- life ---- */

struct space *space_create(struct metaserver *m)
{
    struct space *s = xcalloc(1, sizeof *s);
    s->m = m;
    (void)gethostname(s->machine, sizeof s->machine - 1);
    s->machine[strcspn(s->machine, ".")] = '\0';
    zone_read(m->options.key_file, s->zone);
    s->pool = work_pool_create(m->loop, 1, 1);
    s->work = (struct work){.run = run, .done = done};
    return s;
}

void space_destroy(struct space *s)
{
    if (!s)
        return;
    work_pool_destroy(s->pool);
    free(s);
}
