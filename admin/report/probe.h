/* A connection for a program that asks the cluster again and again. When the cluster gives no
 * status, it finds out why. One thread at a time. */
#ifndef CAIRN_ADMIN_REPORT_PROBE_H
#define CAIRN_ADMIN_REPORT_PROBE_H

#include "admin/requests/connect.h"
#include "admin/requests/member.h"
#include "admin/report/health.h"

/* A metaserver, and whether it answers. */
struct probe_meta {
    uint32_t node; /* 0 = only its address is known */
    char address[CLIENT_ADDRESS_SIZE];
    bool is_up, is_voter;
};
struct probe_metas {
    struct probe_meta items[MEMBERS_MAX];
    unsigned count;
};

struct probe {
    const char *program; /* for the advice: "cairn web" */
    char cluster[CLUSTER_TEXT_MAX];
    struct key key;                 /* as its file has it now */
    struct blocking_client *client; /* without a session; NULL = not connected */
    struct probe_metas metas;       /* of the last attempt, also without a leader */
};

/* `named` is what client_cluster_parse made of `cluster`. Copies both, and borrows `program`. A
 * probe lasts as long as the process. */
void probe_init(struct probe *p, const char *program, const char *cluster,
                const struct client_cluster *named);

/* Begins an attempt: reads the key anew, and connects if need be. Blocks for seconds at most. The
 * caller then asks with p->client, and ends the attempt with one of the next two. */
int probe_begin(struct probe *p, struct err_text *why);
void probe_succeed(struct probe *p, const struct msg_status_r *s);
/* Asks each metaserver, and blocks. Adds NO_LEADER or NO_STATUS to the empty `outage`, and then the
 * metaservers that are down. */
void probe_fail(struct probe *p, int status, struct err_text *why, struct health_report *outage);

#endif
