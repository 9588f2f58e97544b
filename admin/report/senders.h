/* The machines that send alerts, as the cluster's notes have them. Each has one of SENDERS_MAX
 * places. Any thread. */
#ifndef CAIRN_ADMIN_REPORT_SENDERS_H
#define CAIRN_ADMIN_REPORT_SENDERS_H

#include <jansson.h>

#include "admin/report/health.h"

enum {
    SENDER_RENEW_MS = 3600000,              /* a sender writes its note so often */
    SENDER_SILENT_MS = 3 * SENDER_RENEW_MS, /* longer than the repair of a machine often takes */
    SENDER_NAME_SIZE = 65,                  /* of a host name */
    SENDERS_TEXT_SIZE = SENDERS_MAX * (SENDER_NAME_SIZE + 16),
};

struct sender_note {
    unsigned place;
    char name[SENDER_NAME_SIZE]; /* escaped */
    bool fails, is_silent;
    uint64_t age_ms;
};
struct sender_notes {
    struct sender_note items[SENDERS_MAX]; /* by their places */
    unsigned count;
};

struct sender_notes senders_of(const struct msg_status_r *s);
/* NULL if this machine is no sender. */
const struct sender_note *senders_find(const struct sender_notes *all, const char *name);
/* "n1, n2 (fails)"; "" if there is none. Returns `ret_text`. */
const char *senders_text(const struct msg_status_r *s, char ret_text[SENDERS_TEXT_SIZE]);
/* An array. The caller owns it. */
json_t *senders_json(const struct msg_status_r *s);
/* The part of health_judge about them. Its codes begin with "ALERT_". */
void health_judge_senders(const struct msg_status_r *s, struct health_report *report);

#endif
