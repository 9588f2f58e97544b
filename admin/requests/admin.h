/* Requests of an operator to the leader: jobs, targets, policy. One thread.
 *
 * Each request is safe to repeat, and is retried until the client's deadline. `why` gets the
 * leader's reason, else the text of the status. */
#ifndef CAIRN_ADMIN_REQUESTS_ADMIN_H
#define CAIRN_ADMIN_REQUESTS_ADMIN_H

#include "admin/requests/connect.h"
#include "admin/requests/targets.h"

/* Sends one request. The reply must have the code `wanted`; its body replaces the contents of
 * `out`. */
int admin_ask(struct blocking_client *b, struct wire_message message, uint16_t wanted,
              struct bytes *out, struct err_text *why);
/* The same for a request whose reply is done_r. */
int admin_do(struct blocking_client *b, struct wire_message message, struct err_text *why);
/* admin_ask for a request that needs a pause of all clients. It tries for a minute, and says so on
 * standard error. -ERR_LOCKED: `why` names a client that does not take part. */
int admin_ask_paused(struct blocking_client *b, struct wire_message message, uint16_t wanted,
                     struct bytes *out, struct err_text *why);
/* Takes a snapshot in that way, and waits until it is on the disks. If ret->is_unflushed is set,
 * the wait has failed, and a power cut may still remove the snapshot. */
int admin_snapshot(struct blocking_client *b, const struct msg_snapshot_create *m,
                   struct msg_paused_r *ret, struct err_text *why);

/* These fetch the jobs, the sessions, and the plan of a drain. The lists in the result point into
 * `out`, which the caller releases. */
int admin_jobs(struct blocking_client *b, struct bytes *out, struct msg_job_list_r *ret_jobs,
               struct err_text *why);
int admin_sessions(struct blocking_client *b, struct bytes *out,
                   struct msg_session_list_r *ret_list, struct err_text *why);
int admin_plan(struct blocking_client *b, const struct target_set *set, struct bytes *out,
               struct msg_job_plan_r *ret_plan, struct err_text *why);

/* Fetches one snapshot of the namespace, and calls `each` for its pieces until that returns an
 * error. The piece is borrowed. */
typedef int dump_piece_fn(void *arg, const struct msg_meta_dump_r *piece, struct err_text *why);
int admin_dump(struct blocking_client *b, bool with_trash, dump_piece_fn *each, void *arg,
               struct err_text *why);

enum drain_match {
    DRAIN_SAME,   /* just these targets */
    DRAIN_SERVER, /* these servers, which may have got other disks since */
    DRAIN_ANY,    /* some of them */
};
struct drain_found {
    uint32_t job; /* 0 = none */
    unsigned targets;
    bool is_paused;
};
/* Finds the running or paused job that drains the targets of `set`. */
int admin_drain_of(struct blocking_client *b, const struct msg_status_r *s,
                   const struct target_set *set, enum drain_match match,
                   struct drain_found *ret_found, struct err_text *why);
/* Starts a drain; with `force` also if a check of its plan fails. rate_max: bytes a second, or 0.
 */
int admin_drain_start(struct blocking_client *b, const struct target_set *set, uint64_t rate_max,
                      bool force, uint32_t *ret_job, struct err_text *why);
/* Counts the shards whose only good copies are on these targets, while none of them is up. */
int admin_last_copies(struct blocking_client *b, const struct target_set *set, uint64_t *ret_shards,
                      struct err_text *why);
/* Removes targets from the cluster; with `data_loss` even if their data is still needed. Their
 * disks stay out when their chunkserver starts again. */
int targets_remove(struct blocking_client *client, const struct target_set *set, bool data_loss,
                   struct err_text *why);

/* Tells the cluster that a periodic duty is done now; the arguments are those of `note` in
 * messages.tbl. Health reads it with health_note. */
int admin_note(struct blocking_client *b, enum note_kind kind, uint64_t count,
               uint64_t table_version, struct err_text *why);

/* "150M", "150MiB/s", "0" -> bytes a second; -ERR_CONFIG. */
int rate_parse(const char *text, uint64_t *ret_rate, struct err_text *why);
/* The operator's name, for the list of jobs: SUDO_USER, else the user of this process. */
void admin_user(char *ret_name, size_t size);
/* True if the error is transient: the leader is unreachable or busy now. */
bool may_come_back(int status);

#endif
