/* Asks a cluster again and again, and says why it gives no status. */
#include "admin/report/probe.h"

#include <stdio.h>
#include <string.h>

#include "admin/text/text.h"
#include "admin/requests/admin.h"

#include "common/base/banned.h"

enum {
    ASK_MS = 3000,     /* the longest election that was measured, three times */
    META_ASK_MS = 500, /* for each metaserver, when there is no leader */
};

void probe_init(struct probe *p, const char *program, const char *cluster,
                const struct client_cluster *named)
{
    *p = (struct probe){.program = program, .key = named->key};
    (void)snprintf(p->cluster, sizeof p->cluster, "%s", cluster);
    for (unsigned i = 0; i < named->count && i < MEMBERS_MAX; i++) {
        struct probe_meta *one = &p->metas.items[p->metas.count++];
        memcpy(one->address, named->address[i], CLIENT_ADDRESS_SIZE);
        one->is_voter = true;
    }
}

int probe_begin(struct probe *p, struct err_text *why)
{
    char reason[BLOCKING_WHY_SIZE] = "";
    struct client_cluster named;
    struct client_options options = {.cluster = p->cluster,
                                     .no_session = true,
                                     .no_cache = true,
                                     .connect_ms = ASK_MS,
                                     .deadline_ms = ASK_MS};
    if (client_cluster_parse(p->cluster, &named, why) == 0)
        p->key = named.key;
    why->text[0] = '\0';
    int status = p->client ? 0 : blocking_start(&options, &p->client, reason);
    return status == 0 ? 0 : err_set((enum err) - status, why, "%.200s", reason);
}

static void list_metas(struct wire_list list, struct probe_metas *ret_metas)
{
    struct rec_meta_status m;
    ret_metas->count = 0;
    while (ret_metas->count < MEMBERS_MAX && rec_meta_status_next(&list.raw, &m)) {
        struct probe_meta *one = &ret_metas->items[ret_metas->count++];
        *one = (struct probe_meta){.node = m.node, .is_up = m.up, .is_voter = m.voter};
        (void)snprintf(one->address, sizeof one->address, "%.*s", (int)m.address.size,
                       (const char *)m.address.data);
    }
}

void probe_succeed(struct probe *p, const struct msg_status_r *s)
{
    list_metas(s->metas, &p->metas);
}

/* Without a leader, asks each metaserver whether it is up. If their numbers are not known yet, the
 * first reply gives them. False if one refuses the key. */
static bool ask_metas(struct probe *p)
{
    bool is_key_taken = true;
    struct bytes bytes = {0};
    for (unsigned i = 0; i < p->metas.count;) {
        struct probe_meta *one = &p->metas.items[i++];
        struct msg_meta_member_r said;
        struct err_text why = {""};
        bytes_clear(&bytes);
        int status = member_ask(&p->key, one->address, MESSAGE(meta_member), META_ASK_MS,
                                MSG_meta_member_r, &bytes, &why);
        one->is_up = status == 0 || status == -ERR_WRONG_CLUSTER;
        if (status == -ERR_WRONG_CLUSTER) /* it runs: the fault is our key */
            is_key_taken = false;
        if (status == 0 && one->node == 0 &&
            decode_meta_member_r(bytes_slice(&bytes), &said) == 0 && said.metas.count > 0) {
            list_metas(said.metas, &p->metas);
            i = 0; /* start again with the new list */
        }
    }
    bytes_release(&bytes);
    return is_key_taken;
}

static void judge_outage(const struct probe *p, int status, const struct err_text *why,
                         struct health_report *r)
{
    char text[HEALTH_LINE_MAX] =
        "NO_LEADER  the metaservers have no leader, so all clients wait; an election usually takes "
        "a few seconds; if this persists, run: cairn meta ls";
    unsigned up = 0, voters = 0;
    for (unsigned i = 0; i < p->metas.count; i++) {
        voters += p->metas.items[i].is_voter;
        up += p->metas.items[i].is_voter && p->metas.items[i].is_up;
    }
    if (!may_come_back(status))
        (void)snprintf(
            text, sizeof text,
            "NO_STATUS  the cluster does not report its status (%.120s); check the key of %s",
            why->text, p->program);
    else if (up == 0)
        (void)snprintf(text, sizeof text,
                       "NO_LEADER  no metaserver responds; start the metaservers, or check the "
                       "network of this host");
    else if (up <= voters / 2)
        (void)snprintf(text, sizeof text,
                       "NO_LEADER  no quorum: only %u of %u metaservers %s, so all clients wait; "
                       "start the other metaservers",
                       up, voters, text_plural(up, "responds", "respond"));
    health_insert(r, r->cluster_lines++, "", HEALTH_ERR, text);
    for (unsigned i = 0; i < p->metas.count && may_come_back(status); i++)
        if (!p->metas.items[i].is_up && p->metas.items[i].node != 0)
            health_judge_meta_down(p->metas.items[i].node, slice_str(p->metas.items[i].address), r);
}

void probe_fail(struct probe *p, int status, struct err_text *why, struct health_report *outage)
{
    if (!ask_metas(p))
        status = err_set(ERR_WRONG_CLUSTER, why, "a metaserver refuses the key");
    if (p->client && !may_come_back(status)) { /* reconnect, because the key may change */
        (void)blocking_stop(p->client);
        p->client = NULL;
    }
    judge_outage(p, status, why, outage);
}
