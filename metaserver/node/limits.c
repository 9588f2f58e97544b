/* Limits on what a client makes the metaservers keep (S32). clients.c checks a client's rights;
 * this file checks amounts.
 *
 * The leader checks before it proposes. The state machine does not, because it must give an old log
 * entry its old result (R29). So concurrent requests can pass a limit a little. */
#include "metaserver/fs/job.h"
#include "metaserver/leases/deleg_table.h"
#include "metaserver/node/metaserver.h"

#include "common/base/banned.h"

enum {
    ENTRY_MAX = 2 << 20, /* bytes: a commit of 120,000 chunks, which are 7 TiB */
    ACL_MAX = 4096,      /* bytes, as FUSE passes them on most systems: 507 named entries */
    BEYOND_MAX = 65536,  /* chunks of a file beyond its end, as fallocate can make them */
    /* A client in an export writes at most 16 TiB of a file. A change of replicas switches all
     * these chunks in one entry, which takes a second. */
    CONFINED_CHUNKS = 262144,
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

/* Limits the chunks that a commit adds. A quota does not: it counts only the file's size. */
static int check_commit(struct metaserver *m, bool is_confined, struct slice body,
                        struct err_text *why)
{
    struct msg_meta_commit commit;
    struct fs_extent file = {0};
    if (decode_meta_commit(body, &commit) != 0)
        return 0;
    if (is_confined && adds_beyond(&commit, (uint64_t)CONFINED_CHUNKS * CHUNK_SIZE))
        return err_set(ERR_FILE_TOO_BIG, why, "a client in an export cannot write beyond 16 TiB");
    if (!adds_beyond(&commit, commit.size_min))
        return 0;
    (void)fs_get_extent(meta_view(m), commit.inode, &file);
    uint64_t size = commit.size_min > file.size ? commit.size_min : file.size;
    if (!adds_beyond(&commit, size) ||
        (uint64_t)file.chunk_count + commit.added.count <= size / CHUNK_SIZE + BEYOND_MAX)
        return 0;
    if (file.has_leftovers)
        return -ERR_BUSY;
    return err_set(ERR_FILE_TOO_BIG, why, "a file has at most %d chunks beyond its end",
                   BEYOND_MAX);
}

static int check_entry(struct metaserver *m, const struct rpc_request *request,
                       struct err_text *why)
{
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    if (request->body.size > ENTRY_MAX)
        return err_set(ERR_FILE_TOO_BIG, why, "one change has at most %d MiB", ENTRY_MAX >> 20);
    struct wire_in in = wire_in_of(request->body);
    struct wire_caller caller;
    /* The end of its session would leave the row of this reply behind. */
    if (fs_has_caller(request->code) && get_caller(&in, &caller) && caller.sequence == UINT64_MAX)
        return -ERR_INVALID;
    uint64_t root = 0;
    uint8_t rights;
    if (request->code == MSG_meta_commit || request->code == MSG_meta_many)
        (void)sessions_rights(m, request, &rights, &root);
    int status =
        request->code == MSG_meta_commit ? check_commit(m, root != 0, request->body, why) : 0;
    while (status == 0 && rec_change_next(&changes, &change))
        status = change.code == MSG_meta_commit ? check_commit(m, root != 0, change.body, why) : 0;
    return status;
}

/* ---- permissions ---- */

/* Limits the size of an ACL. A trash command checks each ACL entry of each directory on a path, so
 * long ACLs would let one log entry outlast the watchdog (S34). */
static int check_acl(struct slice body, struct err_text *why)
{
    struct msg_meta_set_xattr set;
    if (decode_meta_set_xattr(body, &set) != 0 || set.value.size <= ACL_MAX ||
        !(slice_equal(set.name, slice_str(XATTR_ACL)) ||
          slice_equal(set.name, slice_str(XATTR_DEFAULT_ACL))))
        return 0;
    return err_set(ERR_NO_SPACE, why, "an ACL has at most 507 named entries");
}

/* Sorts the caller's groups, so that permission checks are fast (S34). The request owns its body,
 * so this works in place. */
static void sort_groups(const struct rpc_request *request)
{
    struct slice changes = msg_changes(request->code, request->body);
    struct rec_change change;
    if (msg_has_caller(request->code))
        caller_sort_groups((uint8_t *)(uintptr_t)request->body.data, request->body.size);
    while (rec_change_next(&changes, &change))
        caller_sort_groups((uint8_t *)(uintptr_t)change.body.data, change.body.size);
}

/* ---- open files ---- */

/* A file that the session already has open always passes. Else a session at the limit could not
 * return its delegations. */
static int check_open(struct metaserver *m, uint64_t session, uint64_t inode, struct err_text *why)
{
    if (deleg_table_may_have_open(m->deleg_table, session, inode) ||
        sessions_may_open_more(m, session))
        return 0;
    return err_set(ERR_BUSY, why, "this client has too many files open");
}

static int check_opens(struct metaserver *m, const struct rpc_request *request,
                       struct err_text *why)
{
    struct msg_meta_open open;
    struct msg_meta_claim claim;
    if (request->code == MSG_meta_open && decode_meta_open(request->body, &open) == 0)
        return check_open(m, open.caller.session, open.inode, why);
    if (request->code == MSG_meta_claim && decode_meta_claim(request->body, &claim) == 0 &&
        (claim.is_open || claim.hold != DELEG_MODE_NONE))
        return check_open(m, claim.caller.session, claim.inode, why);
    /* A create is not refused: the mount may have to send it before it can return anything. */
    if ((request->code == MSG_meta_create || request->code == MSG_meta_many) &&
        request->body.size >= sizeof(uint64_t))
        (void)sessions_may_open_more(m, load_u64(request->body.data));
    return 0;
}

/* ---- jobs ---- */

/* Any client can state uid 0, and root's jobs share their limit with drains. So root of a host
 * without admin rights gets only half of that limit. */
static int check_job(struct metaserver *m, const struct rpc_request *request, struct err_text *why)
{
    struct msg_job_start ask;
    struct fs_client client;
    unsigned count, taken = 0;
    if (!request->remote->has_client_key || decode_job_start(request->body, &ask) != 0 ||
        ask.uid != 0 ||
        fs_find_client(meta_view(m), &request->remote->identity.client, &client) != 0 ||
        (client.rights & CLIENT_ADMIN))
        return 0;
    if (meta_is_proposed(m, MSG_job_start))
        return -ERR_BUSY;
    const struct job *jobs = fs_jobs(m->fs, &count);
    for (unsigned i = 0; i < count; i++)
        taken += job_is_running(&jobs[i]) && jobs[i].of_copies.uid == 0;
    return taken < JOBS_OF_ADMIN_MAX / 2
               ? 0
               : err_set(ERR_REFUSED, why, "too many jobs run; wait for one: cairn job ls");
}

bool limits_admit(struct metaserver *m, struct rpc_request *request)
{
    struct err_text why = {""};
    if (request->remote->identity.role != ROLE_CLIENT && !request->remote->has_client_key)
        return true;
    int status = fs_is_command(request->code) ? check_entry(m, request, &why) : 0;
    if (status == 0 && request->code == MSG_meta_set_xattr)
        status = check_acl(request->body, &why);
    if (status == 0)
        status = request->code == MSG_job_start ? check_job(m, request, &why)
                                                : check_opens(m, request, &why);
    if (status == 0)
        sort_groups(request);
    else
        rpc_reply_error(request, status, why.text, NULL);
    return status == 0;
}
