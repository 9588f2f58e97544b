/* Recovery after the majority is lost permanently: one surviving directory becomes a cluster of
 * one.
 *
 * Acknowledged entries that the node lacks are lost, and unacknowledged ones that it has take
 * effect. The disks may hold what the lost entries wrote, so the state at the end of the log is
 * restored like a backup (docs/internals/backup.md). The other metaservers must never return with
 * their old directories: they would be a second cluster of the same name.
 *
 * Without the operator's confirmation it only prints what the directory holds, in the lines that
 * tools/host/recover.c reads. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "metaserver/backup/backup.h"
#include "metaserver/backup/log_survey.h"
#include "metaserver/backup/migration.h"
#include "metaserver/node/metaserver.h"

int meta_may_recover(const struct metaserver *m, struct err_text *why)
{
    char path[4096];
    struct stat st;
    (void)snprintf(path, sizeof path, "%s/log", m->options.data);
    if (stat(path, &st) != 0)
        return err_set(ERR_REFUSED, why, "%.180s contains no cluster metadata", m->options.data);
    /* The directory's owner could not use files that another user's process makes. */
    if (st.st_uid != geteuid())
        return err_set(ERR_REFUSED, why,
                       "%.120s belongs to user %u; run this as that user: sudo -u '#%u' ...",
                       m->options.data, (unsigned)st.st_uid, (unsigned)st.st_uid);
    return 0;
}

/* ---- what the directory holds ---- */

static void print_report(const struct metaserver *m, const struct log_survey *s)
{
    char cluster[UUID_TEXT_SIZE];
    uuid_format(&m->cluster, cluster);
    (void)printf("node %" PRIu64 "\ncluster %s\nkey_file %s\ndata %s\nwhole %d\napplied %" PRIu64
                 "\nlast %" PRIu64 "\nterm %" PRIu64 "\ntime_ns %" PRId64 "\n",
                 m->options.id, cluster, m->options.key_file, m->options.data,
                 m->member.state == MEMBER_FULL, s->applied_index, s->index, s->term, s->time_ns);
    for (unsigned i = 0; i < s->config.count; i++) {
        const struct raft_server *server = &s->config.servers[i];
        (void)printf("%s %" PRIu32 " %.*s\n", server->voter ? "voter" : "learner", server->id,
                     (int)server->address_size, (const char *)server->address);
    }
    (void)printf("end\n");
    (void)fflush(stdout);
}

/* ---- forcing the new cluster ---- */

/* Sets this node's address for the new configuration. The options come first, because the machine
 * may have moved. If `peers` omits this node, the old address stays: others may not reach `listen`.
 */
static void choose_address(struct metaserver *m, const struct log_survey *s)
{
    uint32_t self = (uint32_t)m->options.id;
    const struct raft_server *own = raft_config_find(&s->config, self);
    if (own && !raft_config_find(&m->peers, self))
        (void)snprintf(m->address, sizeof m->address, "%.*s", (int)own->address_size,
                       (const char *)own->address);
}

/* Makes sure that the checkpoint and the log can rebuild the database, in case the recovery fails.
 * If the checkpoint is damaged, or the log does not continue it, a new one is written from the
 * database. The check is needed because a start that trusts the database reads only the beginning
 * of the checkpoint. */
static int ensure_checkpoint(struct metaserver *m, const struct log_survey *s, struct err_text *why)
{
    struct checkpoint_id id = m->checkpoint;
    if (id.index + 1 >= m->recovery.first_index &&
        (id.index == 0 || checkpoint_store_verify(m->checkpoints, id, why) == 0))
        return 0;
    if (id.index == meta_applied(m)) /* the new one needs its name */
        (void)checkpoint_store_remove(m->checkpoints, id);
    return meta_write_checkpoint(m, &s->applied, why);
}

/* -ERR_CORRUPT: the state is not what the leader had (R28). */
static int apply_batch(struct metaserver *m, const struct raft_entry *entries, unsigned count)
{
    int status = fs_begin_batch(m->fs);
    for (unsigned i = 0; status == 0 && i < count; i++) {
        struct fs_result result;
        status = meta_apply_to_state(m, &entries[i], &result);
        if (status == 0 && result.diverged)
            status = -ERR_CORRUPT;
    }
    return status == 0 ? fs_commit_batch(m->fs) : status;
}

static int apply_rest_of_log(struct metaserver *m, const struct log_survey *s, struct err_text *why)
{
    const struct log_gather *g = &m->gathered;
    uint64_t first = m->recovery.first_index;
    int status = log_gather_holds(g, first, m->recovery.last_index) ? 0 : -ERR_FAULTY_LOG;
    uint64_t at = s->is_overruled ? g->count : meta_applied(m) + 1 - first;
    for (; status == 0 && at < g->count; at += RAFT_DRIVER_APPLY_MAX) {
        unsigned left = g->count - (unsigned)at;
        status = apply_batch(m, g->entries + at,
                             left < RAFT_DRIVER_APPLY_MAX ? left : RAFT_DRIVER_APPLY_MAX);
        if (status == 0)
            status = fs_view_renew(m->view);
    }
    if (status == -ERR_CORRUPT)
        return err_set(
            ERR_CORRUPT, why,
            "this metaserver's state has diverged from the others. Run the command again to "
            "rebuild it. If that also fails, recover another metaserver, or restore a backup");
    return status == 0 ? 0
                       : err_set((enum err) - status, why, "cannot apply the log in %.160s: %s",
                                 m->options.data, err_text(status));
}

static int recover(struct metaserver *m, struct err_text *why)
{
    struct log_survey survey = log_survey_take(m);
    choose_address(m, &survey);
    int status = ensure_checkpoint(m, &survey, why);
    /* The database now runs ahead of what is committed. After a failure the next start rebuilds it.
     */
    if (status == 0)
        status = meta_mark_database(m, "building", why);
    if (status == 0)
        status = apply_rest_of_log(m, &survey, why);
    return status == 0 ? meta_begin_history(m, &survey.config, why) : status;
}

int meta_force_new_cluster(struct metaserver *m, struct err_text *why)
{
    if (m->member.state == MEMBER_NEW)
        return err_set(ERR_REFUSED, why, "%.180s contains no cluster metadata", m->options.data);
    if (!m->options.yes_i_may_lose_data) {
        struct log_survey survey = log_survey_take(m);
        print_report(m, &survey);
        return err_set(
            ERR_REFUSED, why,
            "force_new_cluster creates a cluster from this directory alone. Changes that only "
            "other metaservers have are LOST; never start those with their old data. If quorum is "
            "permanently lost, confirm with --yes-i-may-lose-data yes");
    }
    int status = m->is_outdated ? migration_replace(m, recover, why) : recover(m, why);
    if (status == 0)
        (void)printf("m%llu is now the only metaserver. Start it, then add others with new numbers "
                     "and empty directories: cairn meta add\n",
                     (unsigned long long)m->options.id);
    return status;
}
