/* This machine as a sender of alerts: it asks the cluster, and sends what is due.
 *
 * Several machines may send, so that one can die. Each waits for those before it, and then sends
 * nothing if the cluster's note says that the operator has got the same alert. Without a leader
 * there are no notes, and each sends. Two alerts are better than none. One thread; all may block.
 */
#ifndef CAIRN_SERVICES_ALERT_SENDER_H
#define CAIRN_SERVICES_ALERT_SENDER_H

#include "services/alert/problems.h"
#include "services/alert/settings.h"
#include "admin/report/probe.h"
#include "admin/report/senders.h"

#define ALERT_STATE_DIR  "/var/lib/cairn"
#define ALERT_STATE_FILE ALERT_STATE_DIR "/alert-state.json"

/* It lasts as long as the process, and must not move. */
struct sender {
    struct alert_settings settings;
    char machine[SENDER_NAME_SIZE];
    struct probe probe;
    struct problems problems;
    struct err_text failure;     /* why the last alert was not sent; "" = it was */
    uint64_t retry_ms, pause_ms; /* when to try again, and how long that was put off */
    uint64_t unnoted;            /* the digest of an alert that has no note yet; 0 = none */
    bool is_refused;             /* the cluster did not take its last note */
    json_t *warned_quotas;       /* as quota_mail_send_due keeps it */
    uint64_t quotas_ms;          /* when to look at them next */
    char *saved;                 /* what ALERT_STATE_FILE has */
};

/* For the cluster of /etc/cairn. The errors are those of client_cluster_parse. */
int sender_init(struct sender *s, const struct alert_settings *settings, struct err_text *why);
/* Reads what an earlier process has told. Without that, all present problems are news. */
void sender_load(struct sender *s);
/* Asks the cluster once, sends what is due, and logs. Returns the milliseconds to the next step. */
uint64_t sender_step(struct sender *s);
/* Sends a test with the present problems. The errors are those of deliver. */
int sender_test(struct sender *s, struct err_text *why);

/* Enters this machine into the cluster's notes, or renews its entry, if that is needed. -ERR_LIMIT:
 * there is no place. Else the errors of admin_do. */
int sender_enter(struct sender *s, const struct msg_status_r *status, struct err_text *why);
/* Frees the place of a sender. The errors of admin_do. */
int sender_remove(struct blocking_client *client, const struct sender_note *note,
                  struct err_text *why);
/* The name of this machine, as `cairn join` gives it to a server. */
void sender_machine(char ret_name[SENDER_NAME_SIZE]);

#endif
