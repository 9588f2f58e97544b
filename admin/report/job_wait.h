/* Waiting for the end of a job, with progress for people or as events. */
#ifndef CAIRN_ADMIN_REPORT_JOB_WAIT_H
#define CAIRN_ADMIN_REPORT_JOB_WAIT_H

#include "admin/requests/connect.h"
#include "admin/requests/targets.h"

struct job_wait {
    struct blocking_client *client;    /* with a short deadline; borrowed */
    const struct msg_status_r *status; /* for names; borrowed */
    const struct target_set *set;      /* of a drain */
    struct target_words words;         /* the names that `set` was chosen by */
    uint32_t job;
    uint8_t kind;
    bool json;
    bool is_step; /* of a command that goes on after the drain, and gives the verdict itself */
    /* of JOB_COPIES; `status` and `set` are NULL then */
    const char *path;
    struct layout_request request;
    uint8_t goal;         /* enum job_goal */
    unsigned patience_ms; /* then it says how to go on, and returns EXIT_GOOD; 0 = to the end. The
                              request under way is waited for first: the client's deadline */
};

enum { JOB_WAIT_PATH_MAX = 255 }; /* bytes of a path that a job keeps */

/* Returns when it is done (EXIT_GOOD; EXIT_PARTIAL when files of others were left, or a disk that
 * joined the drained server meanwhile is in use), cancelled
 * (EXIT_CANCELLED) or was forgotten. A cluster that does not answer is waited for without end: jobs
 * go on by themselves. Ctrl-C ends this process only, and says how to go on. */
int job_wait(const struct job_wait *w);

#endif
