/* Builds the successor of an outdated data directory inside it (migration.h). The old files are
 * only read, so a migration that fails or is killed can simply begin again.
 *
 * The state comes from a *base*, and from the log entries behind it. The best base is the database,
 * because the old release itself has applied its entries. If that cannot be trusted or read, a
 * checkpoint serves, or an empty state if the log is complete. */
#include "metaserver/backup/migration.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/xalloc.h"
#include "metaserver/backup/backup.h"
#include "metaserver/backup/exchange.h"
#include "metaserver/backup/log_survey.h"
#include "metaserver/migrate/migrate.h"
#include "metaserver/node/start.h"

#include "common/base/banned.h"

constexpr size_t PATH_SIZE = 4096;

struct successor {
    const struct metaserver *old;
    struct log_survey survey; /* of the old log */
    struct metaserver m;
    char data[PATH_SIZE];
    char database[PATH_SIZE + 16]; /* where meta_swap_database expects it */
};

static int failed(int status, const struct metaserver *m, struct err_text *why)
{
    return err_set((enum err) - status, why, "cannot migrate the metadata in %.160s: %s",
                   m->options.data, err_text(status));
}

/* ---- the bases: each fills the empty directory s->database, and opens it ---- */

typedef int base_fn(const struct successor *s, struct checkpoint_id id, struct kv **ret_kv);

static int begin_empty(const struct successor *s, struct checkpoint_id, struct kv **ret_kv)
{
    return kv_lmdb_open(s->database, s->m.options.database_max, ret_kv);
}

static int copy_database(const struct successor *s, struct checkpoint_id id, struct kv **ret_kv)
{
    constexpr size_t PIECE_BYTES = 1 << 30;
    char path[sizeof s->database + 16];
    (void)snprintf(path, sizeof path, "%s/data.mdb", s->database);
    int from = meta_open_database_file(s->old);
    int to = from < 0 ? -1 : open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640);
    ssize_t size = -1;
    while (to >= 0 && (size = sendfile(to, from, nullptr, PIECE_BYTES)) > 0)
        ;
    int status = size == 0 ? 0 : err_from_errno(errno);
    if (to >= 0)
        (void)close(to);
    if (from >= 0)
        (void)close(from);
    return status == 0 ? begin_empty(s, id, ret_kv) : status;
}

static int load_piece(void *load, struct slice piece)
{
    return fs_load_add(load, piece);
}

static int load_checkpoint(const struct successor *s, struct checkpoint_id id, struct kv **ret_kv)
{
    struct kv *kv;
    struct fs_load *load;
    struct bytes config = {};
    int status = begin_empty(s, id, &kv);
    if (status != 0)
        return status;
    status = fs_load_begin(kv, &load);
    if (status == 0) {
        status = checkpoint_store_load(s->old->checkpoints, id, load_piece, load, nullptr);
        int ended = fs_load_end(load, &config);
        status = status != 0 ? status : ended;
    }
    bytes_release(&config);
    if (status == 0)
        *ret_kv = kv;
    else
        kv->ops->destroy(kv);
    return status;
}

/* ---- the state ---- */

/* -ERR_CORRUPT: the log does not continue the base. */
static int replay_log(const struct successor *s, struct migration *g, struct err_text *why)
{
    const struct log_gather *log = &s->old->gathered;
    struct fs_status base;
    fs_get_status(g->fs, &base);
    uint64_t applied = base.applied_index;
    for (unsigned i = 0; i < log->count && applied < s->survey.index; i++) {
        const struct raft_entry *e = &log->entries[i];
        if (e->index != applied + 1)
            continue;
        struct slice command = e->kind == RAFT_ENTRY_COMMAND ? e->payload : (struct slice){};
        int status = migration_replay(g, e->index, e->term, command);
        if (status == -ERR_REFUSED)
            return err_set(ERR_REFUSED, why,
                           "log entry %llu would have another effect in this release. Start the "
                           "earlier release again, and run for each metaserver: cairn meta "
                           "checkpoint --node NAME",
                           (unsigned long long)e->index);
        if (status != 0)
            return status;
        applied++;
    }
    log_info("meta.migrate", "base=%llu replayed=%llu", (unsigned long long)base.applied_index,
             (unsigned long long)(applied - base.applied_index));
    return applied >= s->survey.index ? 0 : -ERR_CORRUPT;
}

static int convert_base(struct successor *s, base_fn *fill, struct checkpoint_id id,
                        struct err_text *why)
{
    struct kv *kv = nullptr;
    struct migration g;
    exchange_remove_tree(s->database);
    int status = mkdir(s->database, 0750) == 0 ? fill(s, id, &kv) : err_from_errno(errno);
    if (status == 0)
        status = migration_begin(kv, &g);
    if (status == 0) {
        status = replay_log(s, &g, why);
        int ended = migration_end(&g);
        status = status != 0 ? status : ended;
    }
    if (status != 0)
        log_warn("meta.migrate", "base=%s checkpoint=%llu error=%s",
                 fill == copy_database ? "database" : "log", (unsigned long long)id.index,
                 err_name(status));
    return status == 0 || status == -ERR_REFUSED ? status : failed(status, s->old, why);
}

static bool another_base_may_help(int status)
{
    return status != 0 && status != -ERR_NO_SPACE && status != -ERR_REFUSED;
}

static int convert_state(struct successor *s, struct err_text *why)
{
    const struct metaserver *old = s->old;
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    struct checkpoint_id none = {};
    int count = checkpoint_store_list(old->checkpoints, infos);
    int status = failed(count < 0 ? count : -ERR_CORRUPT, old, why);
    if (meta_may_trust_database(old)) {
        /* Damage in it removes the old mark, and restarts the process. The next try then takes a
         * checkpoint. */
        meta_restart_by_damage(true);
        status = convert_base(s, copy_database, none, why);
    }
    /* A log that the newest checkpoint overrules must not continue an older one. */
    int usable = s->survey.is_overruled && count > 1 ? 1 : count;
    for (int i = 0; i < usable && another_base_may_help(status); i++)
        status = convert_base(s, load_checkpoint, infos[i].id, why);
    if (another_base_may_help(status) && old->recovery.first_index <= 1 && !s->survey.is_overruled)
        status = convert_base(s, begin_empty, none, why);
    return status == 0 ? meta_swap_database(&s->m, why) : status;
}

int migration_convert_filled(const struct metaserver *m, struct err_text *why)
{
    char path[PATH_SIZE];
    struct kv *kv;
    struct migration g;
    (void)snprintf(path, sizeof path, "%s/database.new", m->options.data);
    int status = kv_lmdb_open(path, m->options.database_max, &kv);
    if (status == 0 && !fs_is_outdated(kv)) {
        kv->ops->destroy(kv);
        return 0;
    }
    if (status == 0)
        status = migration_begin(kv, &g);
    if (status == 0)
        status = migration_end(&g);
    return status == 0 ? 0 : failed(status, m, why);
}

/* ---- the directory ---- */

/* Opens a new directory, which the caller ends with successor_end. */
static struct successor *successor_begin(const struct metaserver *old, int *ret_status,
                                         struct err_text *why)
{
    CHECK(old->is_outdated && old->log); /* which also locks the directory */
    struct successor *s = xcalloc(1, sizeof *s);
    s->old = old;
    s->survey = log_survey_take(old);
    (void)snprintf(s->data, sizeof s->data, "%s/" EXCHANGE_NEW, old->options.data);
    (void)snprintf(s->database, sizeof s->database, "%s/database.new", s->data);
    s->m.options = old->options;
    s->m.options.data = s->data;
    s->m.options.join = true; /* so that no cluster is founded, whatever `peers` says */
    s->m.cluster = old->cluster;
    s->m.tls = old->tls;
    s->m.loop = old->loop;
    s->m.peers = old->peers;
    memcpy(s->m.address, old->address, sizeof s->m.address);
    exchange_abandon(old->options.data); /* what a killed migration has left */
    *ret_status = meta_open(&s->m, why);
    return s;
}

static int successor_end(struct successor *take_s, int status, struct err_text *why)
{
    const char *data = take_s->old->options.data;
    CHECK(status != 0 || take_s->m.member.state != MEMBER_NEW); /* it would found a cluster */
    meta_close(&take_s->m, status == 0);
    if (status != 0)
        exchange_abandon(data);
    free(take_s);
    return status == 0 ? exchange_commit(data, why) : status;
}

/* The successor gets the position and the members that the old log ends with. */
static int take_over_state(struct successor *s, struct err_text *why)
{
    struct log_vote vote;
    struct fs_status state;
    int status = convert_state(s, why);
    if (status != 0)
        return status;
    fs_get_status(s->m.fs, &state);
    CHECK(state.applied_index >= s->survey.index);
    s->m.checkpoint = (struct checkpoint_id){state.applied_index, state.applied_term};
    s->m.config = s->survey.config;
    log_store_vote(s->old->log, &vote);
    status = log_store_set_vote(s->m.log, vote.term, 0);
    return status == 0 ? 0 : failed(status, s->old, why);
}

int migration_replace(const struct metaserver *m, migration_finish_fn *finish, struct err_text *why)
{
    int status;
    struct successor *s = successor_begin(m, &status, why);
    if (status == 0)
        status = take_over_state(s, why);
    if (status == 0)
        status = finish(&s->m, why);
    return successor_end(s, status, why);
}

/* One entry of a new term follows the old log. So an old directory that returns cannot win an
 * election, and is sent the checkpoint. */
static int begin_term(struct metaserver *m, uint64_t term)
{
    int status = fs_begin_batch(m->fs);
    if (status == 0)
        status = fs_skip(m->fs, m->checkpoint.index + 1, term);
    if (status == 0)
        status = fs_commit_batch(m->fs);
    return status == 0 ? fs_view_renew(m->view) : status;
}

static int lead(struct metaserver *m, uint64_t term, struct err_text *why)
{
    struct err_text wrong = {""};
    struct log_vote vote;
    struct raft_config config = m->config;
    if (!raft_config_find(&config, (uint32_t)m->options.id))
        return err_set(ERR_REFUSED, why, "this metaserver was removed from the cluster");
    for (unsigned i = 0; i < config.count; i++)
        config.servers[i].voter = config.servers[i].id == m->options.id;
    log_store_vote(m->log, &vote);
    int status = begin_term(m, (term > vote.term ? term : vote.term) + 1);
    if (status != 0)
        return failed(status, m, why);
    status = fs_check(m->fs, m->view, memory_limit_bytes(), &wrong);
    if (status != 0)
        return err_set((enum err) - status, why, "the metadata is inconsistent: %.200s",
                       wrong.text);
    return meta_begin_log(m, &config, why);
}

int migration_lead(const struct metaserver *m, uint64_t term, struct err_text *why)
{
    int status;
    struct successor *s = successor_begin(m, &status, why);
    if (status == 0)
        status = take_over_state(s, why);
    if (status == 0)
        status = lead(&s->m, term, why);
    return successor_end(s, status, why);
}

int migration_follow(const struct metaserver *m, struct err_text *why)
{
    int status;
    struct successor *s = successor_begin(m, &status, why);
    s->m.member.state = MEMBER_JOINING;
    if (status == 0 && (status = meta_store_member_file(&s->m)) != 0)
        (void)failed(status, m, why);
    return successor_end(s, status, why);
}
