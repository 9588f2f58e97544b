/* Handles meta_set_copies, which changes the layout of a directory, or of a file that has no chunks
 * yet. No data has to move, so the change is one log entry and needs no job.
 *
 * The leader checks three things before it proposes the entry: enough targets are up for the new
 * layout, no job is giving the inode another layout, and no client is writing the file. The state
 * machine checks the rest when it applies the entry. */
#include "metaserver/jobs/layout_job_set.h"

#include <sys/stat.h>

#include "metaserver/jobs/first_replicas.h"
#include "metaserver/sessions/changes.h"
#include "metaserver/sessions/delegs.h"
#include "metaserver/targets/targets.h"

#include "common/base/banned.h"

static bool is_file(struct metaserver *m, uint64_t inode)
{
    struct wire_attr attr;
    return fs_get_attr(meta_view(m), inode, &attr) == 0 && S_ISREG(attr.mode);
}

/* Looks for a conflicting job. It uses the uid of the inode's owner, because another user's job
 * skips the inode and so does not conflict. */
static int check_jobs_for(struct metaserver *m, const struct msg_meta_set_copies *set,
                          struct err_text *why)
{
    struct job_copies wanted = {.inode = set->inode, .request = {set->copies, set->disks}};
    struct wire_attr attr;
    if (fs_get_attr(meta_view(m), set->inode, &attr) == 0)
        wanted.uid = attr.uid;
    return layout_job_check_jobs(m, &wanted, why);
}

int layout_job_check_jobs(struct metaserver *m, const struct job_copies *wanted,
                          struct err_text *why)
{
    const struct job *other = fs_job_at_odds(m->fs, meta_view(m), wanted);
    return !other ? 0
                  : err_set(ERR_REFUSED, why,
                            "job %u is already converting some of these files to %s; wait for it, "
                            "or cancel it",
                            other->number, layout_request_text(other->of_copies.request).text);
}

int layout_job_check_request(struct metaserver *m, uint64_t inode, struct layout_request request,
                             struct err_text *why)
{
    struct wire_attr attr;
    if (!layout_request_is_valid(request) || fs_get_attr(meta_view(m), inode, &attr) != 0)
        return 0; /* the state machine will report the error */
    return targets_suffice(m, layout_request_apply(request, attr.layout), why);
}

/* The last check before the proposal. A file that has no chunks in the metadata may have chunks
 * that a mount has written in the old layout, and not committed yet. Pinning the file excludes
 * that: the pin fails while a mount may be writing, and keeps writers out until the request
 * ends. */
static int check_and_pin(struct metaserver *m, const struct rpc_request *request,
                         uint64_t *ret_pinned, struct err_text *why)
{
    struct msg_meta_set_copies set;
    int status = decode_meta_set_copies(request->body, &set);
    if (status == 0)
        status = check_jobs_for(m, &set, why);
    if (status != 0 || !is_file(m, set.inode))
        return status;
    status = delegs_pin(m, set.inode);
    *ret_pinned = status == 0 ? set.inode : 0;
    return status;
}

static void on_applied(struct metaserver *m, struct rpc_request *request, struct slice reply)
{
    struct msg_meta_set_copies set;
    (void)reply;
    if (decode_meta_set_copies(request->body, &set) == 0)
        first_replicas_on_set(m, set.copies);
    m->plan_at_ms = 0; /* run the planner now: the new layout may need a shard table */
}

void layout_job_on_set(struct metaserver *m, struct rpc_request *take_request)
{
    static const struct change_steps steps = {.check = check_and_pin, .applied = on_applied};
    struct msg_meta_set_copies set;
    struct err_text why = {""};
    int status = decode_meta_set_copies(take_request->body, &set) == 0
                     ? layout_job_check_request(
                           m, set.inode, (struct layout_request){set.copies, set.disks}, &why)
                     : 0;
    if (status != 0)
        changes_refuse(m, take_request, status, why.text);
    else
        changes_submit(m, take_request, &steps);
}
