/* The connections of a standby to both clusters, and its reports (round.h). */
#include <unistd.h>

#include "tools/mirror/round_private.h"

#include "common/base/banned.h"

/* ---- connections ---- */

int round_error_at(const char *where, int status, struct err_text *why)
{
    struct err_text inner = *why;
    return status ? err_set((enum err) - status, why, "%s: %.200s", where, inner.text) : 0;
}

int mirror_open(struct mirror *m, struct err_text *why)
{
    char path[PATH_MAX];
    if (access(mirror_path(m->cluster, MIRROR_RECEIVER "/key", path), F_OK) != 0)
        return err_set(ERR_NO_ENTRY, why,
                       "this host has no keys of a mirror; run this as root on the host where "
                       "cairn mirror follow was run");
    int status = mirror_home_prepare(m->cluster, why);
    return status ? status
                  : AT_STANDBY(
                        site_open(&m->standby, mirror_path(m->cluster, MIRROR_RECEIVER, path), why),
                        why);
}

int mirror_open_source(struct mirror *m, struct err_text *why)
{
    char path[PATH_MAX];
    struct client_cluster source;
    int status = client_cluster_parse(mirror_path(m->cluster, MIRROR_SOURCE, path), &source, why);
    if (status == 0)
        status = site_open(&m->source, path, why);
    if (status == -ERR_REFUSED || status == -ERR_WRONG_CLUSTER)
        (void)err_set((enum err) - status, why,
                      "it does not accept the key; run there: cairn client add NAME --mirror, and "
                      "here the command that it prints");
    if (status == 0 && !is_same_id(&m->source.state.cluster, &m->standby.role.source))
        status = err_set(ERR_WRONG_CLUSTER, why, "it is not the cluster that this one follows");
    if (status == 0)
        m->key = source.key.client;
    return AT_SOURCE(status, why);
}

void mirror_close(struct mirror *m)
{
    site_close(&m->standby);
    site_close(&m->source);
}

/* ---- reports ---- */

void mirror_tell_error(struct mirror *m, const struct err_text *error)
{
    struct err_text why;
    if (m->standby.admin)
        (void)admin_do(m->standby.admin, MESSAGE(mirror_progress, .error = slice_str(error->text)),
                       &why);
}

int mirror_report(struct mirror *m, struct err_text *why)
{
    int64_t now_ns = 0;
    int status = site_fetch(&m->standby, why);
    if (AT_STANDBY(status ? status : site_time(&m->standby, &now_ns, why), why) != 0)
        return status ? status : -ERR_UNAVAILABLE;
    const struct rec_site *own = &m->standby.role;
    uint64_t age_ms =
        now_ns > own->complete_ns ? (uint64_t)(now_ns - own->complete_ns) / 1000000 : 0;
    status =
        admin_do(m->source.admin,
                 MESSAGE(standby_report, .cluster = m->standby.state.cluster,
                         .every_s = own->every_s, .age_ms = own->complete_ns ? age_ms : UINT64_MAX,
                         .failed = own->failed, .is_primary = own->role == SITE_PRIMARY),
                 why);
    return AT_SOURCE(status, why);
}
