/* Limits on what a client makes the metaservers keep (S32). rights.c checks a client's rights;
 * this file checks amounts.
 *
 * The leader checks before it proposes. The state machine does not, because it must give an old log
 * entry its old result (R29). So concurrent requests can pass a limit a little. */
#include "metaserver/access/limits.h"

#include "metaserver/access/request_edit.h"
#include "metaserver/fs/mirror/mirror.h"
#include "metaserver/fs/servers/job.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/key_limits.h"
#include "metaserver/sessions/sessions.h"

#include "common/base/banned.h"

enum {
    ENTRY_MAX = 2 << 20, /* bytes: a commit of 120,000 chunks, which are 7 TiB */
    ACL_MAX = 4096,      /* bytes, as FUSE passes them on most systems: 507 named entries */
    BEYOND_MAX = 65536,  /* chunks of a file beyond its end, as fallocate can make them */
    /* A client in an export writes at most 16 TiB of a file. A change of replicas switches all
     * these chunks in one entry, which takes a second. Clients know it as write_end_max. */
    CONFINED_CHUNKS = 262144,
    /* Of one key: a keep-alive for each session, its waits for locks, and five busy mounts. */
    UNANSWERED_MAX = 8192,
};

/* ---- chunks ---- */

static bool adds_beyond(const struct msg_meta_commit *commit, uint64_t size)
{
    struct rec_chunk_slot slot;
    for (struct slice at = commit->added.raw; rec_chunk_slot_next(&at, &slot);)
        if ((uint64_t)slot.index * CHUNK_SIZE >= size)
            return true;
    return false;
}

/* True if the request's session is bound to an export. */
static bool is_confined(const struct metaserver *m, const struct rpc_request *request)
{
    uint64_t root = 0;
    uint8_t rights;
    return sessions_rights(m, request, &rights, &root) && root != 0;
}

/* Limits the chunks that a commit adds. A quota does not: it counts only the file's size. */
static int check_chunks(struct metaserver *m, const struct rpc_request *request,
                        struct msg_meta_commit commit, struct err_text *why)
{
    struct fs_extent file = {0};
    if (is_confined(m, request) && adds_beyond(&commit, (uint64_t)CONFINED_CHUNKS * CHUNK_SIZE))
        return err_set(ERR_FILE_TOO_BIG, why,
                       "a client that is restricted to an export cannot write beyond 16 TiB");
    /* Higher indexes are the ids of parts, which no client may forge (E17). */
    if (adds_beyond(&commit, (uint64_t)FILE_CHUNKS_MAX * CHUNK_SIZE))
        return err_set(ERR_FILE_TOO_BIG, why, "a file can have at most %d chunks", FILE_CHUNKS_MAX);
    if (!adds_beyond(&commit, commit.size_min))
        return 0;
    (void)fs_get_extent(meta_view(m), commit.inode, &file);
    uint64_t size = commit.size_min > file.size ? commit.size_min : file.size;
    if (!adds_beyond(&commit, size) ||
        (uint64_t)file.chunk_count + commit.added.count <= size / CHUNK_SIZE + BEYOND_MAX)
        return 0;
    /* The count includes slots that a truncate has dropped. The client may try again when they are
     * swept. */
    if (file.has_leftovers)
        return -ERR_BUSY;
    return err_set(ERR_FILE_TOO_BIG, why, "a file can have at most %d chunks beyond its end",
                   BEYOND_MAX);
}

/* Adds its chunks to `*count`. */
static int check_commit(struct metaserver *m, const struct rpc_request *request, struct slice body,
                        uint32_t *count, struct err_text *why)
{
    struct msg_meta_commit commit;
    if (decode_meta_commit(body, &commit) != 0)
        return 0;
    *count += commit.added.count + commit.touched.count;
    return check_chunks(m, request, commit, why);
}

int limit_commit(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    uint32_t count = 0;
    int status = check_commit(m, request, request->body, &count, why);
    return status ? status : key_limits_take_chunks(m, request, count);
}

/* A clone adds chunks as a commit does. */
int limit_clone(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    struct msg_meta_clone ask;
    if (is_confined(m, request) && decode_meta_clone(request->body, &ask) == 0 &&
        ask.offset / CHUNK_SIZE >= CONFINED_CHUNKS)
        return err_set(ERR_FILE_TOO_BIG, why,
                       "a client that is restricted to an export cannot write beyond 16 TiB");
    return 0;
}

int limit_batch(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    uint32_t count = 0;
    int status = 0;
    while (status == 0 && rec_change_next(&changes, &change))
        if (change.code == MSG_meta_commit)
            status = check_commit(m, request, change.body, &count, why);
    if (status == 0)
        status = key_limits_take_chunks(m, request, count);
    return status ? status : limit_create(m, request, why);
}

static int check_entry(const struct rpc_request *request, struct err_text *why)
{
    struct wire_in in = wire_in_of(request->body);
    struct wire_caller caller;
    if (request->body.size > ENTRY_MAX)
        return err_set(ERR_FILE_TOO_BIG, why, "a metadata change can be at most %d MiB",
                       ENTRY_MAX >> 20);
    /* The highest sequence number is refused, because the end of the session would not remove the
     * row of its reply. */
    if (fs_has_caller(request->code) && get_caller(&in, &caller) && caller.sequence == UINT64_MAX)
        return -ERR_INVALID;
    return 0;
}

/* ---- permissions ---- */

/* Limits the size of an ACL. A trash command checks each ACL entry of each directory on a path, so
 * long ACLs would let one log entry outlast the watchdog (S34). */
int limit_acl(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    (void)m;
    struct msg_meta_set_xattr set;
    if (decode_meta_set_xattr(request->body, &set) != 0 || set.value.size <= ACL_MAX ||
        !(slice_equal(set.name, slice_str(XATTR_ACL)) ||
          slice_equal(set.name, slice_str(XATTR_DEFAULT_ACL))))
        return 0;
    return err_set(ERR_NO_SPACE, why, "an ACL can have at most 507 named entries");
}

/* ---- open files ---- */

/* Never refuses a create, because the mount may have to send it before it can return any
 * delegation. But the call makes the leader act on a client with too many open files. The handlers
 * of meta_open and meta_claim do refuse. The body begins with the session's id. */
int limit_create(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    (void)why;
    if (request->body.size >= sizeof(uint64_t))
        (void)sessions_may_open_more(m, load_u64(request->body.data));
    return 0;
}

/* ---- jobs ---- */

/* A job has no session, so the role of the cluster must be checked here. All jobs share the tasks
 * that a target has in hand, and a slow job could keep them for ever. */
static int check_job(struct metaserver *m, const struct fs_client *client,
                     const struct msg_job_start *ask, struct err_text *why)
{
    if (site_session_rights(meta_view(m), client->rights) & CLIENT_READ_ONLY)
        return err_set(ERR_READ_ONLY, why, "this cluster is not a primary");
    if (client->root != 0 && ask->rate_max != 0)
        return err_set(ERR_PERMISSION, why,
                       "a client that is restricted to an export cannot use --bwlimit");
    return 0;
}

/* Any client can state any uid, and root's jobs share their limit with drains. So root of a host
 * without admin rights gets only half of that limit. And an export must have fewer jobs than there
 * are free places, as a user must, so that some stay for others. */
int limit_job(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    struct msg_job_start ask;
    struct fs_client client;
    unsigned count, taken = 0;
    if (!request->remote->has_client_key || decode_job_start(request->body, &ask) != 0 ||
        fs_find_client(meta_view(m), &request->remote->identity.client, &client) != 0 ||
        (client.rights & CLIENT_ADMIN))
        return 0;
    int status = check_job(m, &client, &ask, why);
    if (status != 0 || (ask.uid != 0 && client.root == 0))
        return status;
    if (changes_is_pending(m, MSG_job_start))
        return -ERR_BUSY;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (const struct job *j = jobs; j < jobs + count; j++) {
        bool is_own = client.root != 0 && export_of(j->of_copies.inode) == export_of(client.root);
        if (job_is_running(j) && (j->of_copies.uid == 0) == (ask.uid == 0))
            taken += is_own ? 2 : 1;
    }
    return taken < (ask.uid == 0 ? JOBS_OF_ADMIN_MAX / 2 : JOBS_OF_USERS_MAX)
               ? 0
               : err_set(ERR_REFUSED, why,
                         "too many jobs are running; wait for one to finish (see cairn job ls)");
}

/* Limits the unanswered requests of one key. A request that waits for a recall is tried again and
 * again, at no cost to its key (S48). Requests that can end such a wait have twice the limit, and
 * keep-alives have none. */
static bool has_too_many_waiting(const struct rpc_request *request)
{
    uint16_t code = request->code;
    bool may_end_wait = code == MSG_meta_many || code == MSG_meta_commit ||
                        code == MSG_meta_unmark || code == MSG_meta_claim;
    return code != MSG_session_alive && code != MSG_session_progress &&
           rpc_request_siblings(request) >= UNANSWERED_MAX * (may_end_wait ? 2u : 1u);
}

int limits_check(struct metaserver *m, const struct rpc_request *request, limit_fn *limit,
                 struct err_text *why)
{
    if (request->remote->identity.role != ROLE_CLIENT && !request->remote->has_client_key)
        return 0;
    if (has_too_many_waiting(request))
        return -ERR_BUSY;
    int status = fs_is_command(request->code) ? check_entry(request, why) : 0;
    if (status == 0 && limit)
        status = limit(m, request, why);
    if (status == 0)
        request_edit_sort_groups(request);
    return status;
}
