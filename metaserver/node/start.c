/* Opens the data directory, and decides whether its database may be trusted.
 *
 * The database is written without fsync, because the log is the durable truth. It may be trusted if
 * the last process closed it, or if that process died but the kernel that holds its pages did not:
 * same boot, same mount. Otherwise it is rebuilt from the newest good checkpoint, and the log is
 * replayed on top.
 *
 * A rebuild removes the old database, which may be the only good copy of the state: one failed read
 * is enough to deny it the trust. So nothing is changed until a checkpoint has been verified.
 *
 * meta_open opens the member file, the log, the checkpoints, and then the database
 * (open_database):
 * 1. The *mark*, a file beside the database, says whether the database may be trusted.
 * 2. A trusted database needs only the Raft configuration from the newest checkpoint. If that
 *    checkpoint is damaged and nothing else could rebuild the state, a second copy of the
 *    configuration serves instead.
 * 3. If the database cannot be opened or does not fit the log, it is rebuilt after all.
 *    Otherwise it is compacted if more than half of its file is unused.
 *
 * A new database is filled in database.new, and then renamed. The same two steps install a
 * checkpoint from a peer. The file also parses the option `peers`. */
#include "config.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/xalloc.h"
#include "common/net/sock.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/node/outdated.h"
#include "metaserver/node/start.h"
#include "metaserver/store/log_files.h"
#include "metaserver/store/log_format.h"

enum {
    PATH_SIZE = 4096,
    PIECE_BYTES = 256 << 10,
    UNUSED_BYTES_MIN = 32 << 20, /* less is not worth a compaction */
};

static void path_of(const struct metaserver *m, char ret_path[PATH_SIZE], const char *name)
{
    int size = snprintf(ret_path, PATH_SIZE, "%s/%s", m->options.data, name);
    CHECK(size > 0 && size < PATH_SIZE);
}

/* ---- from a checkpoint ---- */

/* Removes a directory and its files. A missing directory is no error. */
static int remove_dir(const char *path, struct err_text *why)
{
    char name[PATH_SIZE];
    DIR *dir = opendir(path);
    if (!dir && errno == ENOENT)
        return 0;
    for (struct dirent *e; dir && (e = readdir(dir));) {
        int size = snprintf(name, sizeof name, "%s/%s", path, e->d_name);
        if (size > 0 && size < (int)sizeof name)
            (void)unlink(name); /* "." and ".." refuse */
    }
    if (dir)
        (void)closedir(dir);
    if (rmdir(path) == 0) /* tells whether all of it went */
        return 0;
    int failed = errno;
    return err_set((enum err) - err_from_errno(failed), why, "cannot remove %.180s: %s", path,
                   strerror(failed));
}

static enum err failure_of(int error)
{
    return err_from_errno(error) == -ERR_NO_SPACE ? ERR_NO_SPACE : ERR_IO;
}

static int make_dir(const char *path, struct err_text *why)
{
    if (mkdir(path, 0750) == 0 || errno == EEXIST)
        return 0;
    return err_set(failure_of(errno), why, "cannot create %.180s: %s", path, strerror(errno));
}

static int open_state(struct metaserver *m, struct err_text *why)
{
    struct kv *kv;
    int status = make_dir(m->database, why);
    if (status != 0)
        return status;
    status = kv_lmdb_open(m->database, m->options.database_max, &kv);
    if (status != 0)
        return err_set((enum err) - status, why, "cannot open the database in %.160s: %s",
                       m->database, err_text(status));
    status = fs_open(kv, &m->fs);
    if (status == -ERR_VERSION) {
        fs_explain_version(kv, why);
        kv->ops->destroy(kv);
        return -ERR_REFUSED;
    }
    if (status != 0) {
        kv->ops->destroy(kv);
        return err_set((enum err) - status, why, "the database in %.160s cannot be read: %s",
                       m->database, err_text(status));
    }
    return fs_view_begin(m->fs, &m->view);
}

static void close_state(struct metaserver *m)
{
    fs_view_end(m->view);
    if (m->fs)
        fs_close(m->fs);
    m->view = NULL;
    m->fs = NULL;
}

static int consume(void *arg, struct slice piece)
{
    return fs_load_add(arg, piece);
}

static int take_config(struct slice bytes, struct raft_config *ret_config, struct err_text *why)
{
    int status = raft_config_decode(bytes, ret_config);
    return status == 0 ? 0
                       : err_set((enum err) - status, why,
                                 "the list of metaservers in the checkpoint cannot be read");
}

struct peek {
    struct raft_config *config;
    struct err_text *why;
    bool is_good;
};

static int peek_piece(void *arg, struct slice piece)
{
    struct peek *p = arg;
    struct slice config;
    int status = fs_load_peek_config(piece, &config);
    if (status == 0)
        status = take_config(config, p->config, p->why);
    p->is_good = status == 0;
    return status == 0 ? -ERR_CANCELLED : status; /* the rest does not matter */
}

/* Reads only the Raft configuration from a checkpoint. */
static int peek_config(struct metaserver *m, struct checkpoint_id id,
                       struct raft_config *ret_config, struct err_text *why)
{
    struct err_text fault = {""};
    struct peek peek = {ret_config, &fault, false};
    int status = checkpoint_store_load(m->checkpoints, id, peek_piece, &peek, &fault);
    if (peek.is_good || status == 0)
        return 0;
    return err_set((enum err) - status, why, "%.120s/checkpoints: %s", m->options.data, fault.text);
}

/* Fills the database in `dir` from the checkpoint. */
static int fill(struct metaserver *m, const char *dir, struct checkpoint_id id,
                struct raft_config *ret_config, struct err_text *why)
{
    struct kv *kv;
    struct fs_load *load;
    struct bytes config = {0};
    why->text[0] = '\0';
    int status = make_dir(dir, why);
    if (status != 0)
        return status;
    status = kv_lmdb_open(dir, m->options.database_max, &kv);
    if (status != 0)
        return err_set((enum err) - status, why, "cannot create a database in %.180s: %s", dir,
                       err_text(status));
    status = fs_load_begin(kv, &load);
    if (status == 0) {
        struct err_text unread = {""};
        status = checkpoint_store_load(m->checkpoints, id, consume, load, &unread);
        if (status != 0 && unread.text[0] != '\0')
            (void)err_set((enum err) - status, why, "%.120s/checkpoints: %s", m->options.data,
                          unread.text);
        int ended = fs_load_end(load, &config);
        if (status == 0 && ended == -ERR_CORRUPT)
            (void)err_set(ERR_CORRUPT, why, "the checkpoint is incomplete");
        status = status != 0 ? status : ended;
    }
    if (status != 0 && why->text[0] == '\0') /* the checkpoint may be a good one */
        (void)err_set((enum err) - status, why, "cannot load the database in %.180s: %s", dir,
                      err_text(status));
    if (status == 0)
        status = take_config(bytes_slice(&config), ret_config, why);
    kv->ops->destroy(kv);
    bytes_release(&config);
    return status;
}

int meta_fill_database(struct metaserver *m, struct checkpoint_id id,
                       struct raft_config *ret_config, struct err_text *why)
{
    char fresh[PATH_SIZE];
    path_of(m, fresh, "database.new");
    int status = remove_dir(fresh, why);
    if (status != 0)
        return status;
    status = fill(m, fresh, id, ret_config, why);
    if (status == 0) {
        meta_store_members(m, id, ret_config);
        return 0;
    }
    log_error("checkpoint.bad", "index=%llu error=%s why=\"%s\"", (unsigned long long)id.index,
              err_name(status), why->text);
    (void)remove_dir(fresh, NULL); /* if this fails, the next fill removes it */
    /* A damaged checkpoint would count as one of the two that are kept. */
    if (status == -ERR_CORRUPT)
        (void)checkpoint_store_remove(m->checkpoints, id);
    return status;
}

int meta_swap_database(struct metaserver *m, struct err_text *why)
{
    char fresh[PATH_SIZE];
    path_of(m, fresh, "database.new");
    close_state(m);
    m->is_built_anew = true;
    int status = remove_dir(m->database, why);
    if (status != 0)
        return status;
    if (rename(fresh, m->database) != 0)
        return err_set(failure_of(errno), why, "cannot rename %.180s: %s", fresh, strerror(errno));
    status = open_state(m, why);
    if (status == 0)
        (void)meta_mark_database(m, "open", NULL); /* else the next start rebuilds it */
    return status;
}

static int list_checkpoints(struct metaserver *m,
                            struct checkpoint_info ret_infos[CHECKPOINT_LIST_MAX],
                            struct err_text *why)
{
    int count = checkpoint_store_list(m->checkpoints, ret_infos);
    return count >= 0 ? count
                      : err_set((enum err) - count, why, "%.160s/checkpoints cannot be listed: %s",
                                m->options.data, err_text(count));
}

/* False if entries between this checkpoint and the log are missing. */
static bool reaches_log(const struct metaserver *m, struct checkpoint_id id)
{
    return id.index + 1 >= m->recovery.first_index;
}

static int no_good_checkpoint(const struct metaserver *m, struct err_text *why)
{
    return err_set(ERR_FAULTY_LOG, why,
                   "no valid checkpoint for a log that starts at entry %llu; move %.120s aside and "
                   "restart to resync from the other metaservers",
                   (unsigned long long)m->recovery.first_index, m->options.data);
}

/* Returns 0 if the state can be rebuilt: the log is complete, or a good checkpoint reaches it.
 * Changes nothing. */
static int check_sources(struct metaserver *m, const struct checkpoint_info *infos, int count,
                         struct err_text *why)
{
    /* The first error that does not prove damage, such as a failed read. */
    int unread = 0;
    if (m->recovery.first_index <= 1)
        return 0;
    for (int i = 0; i < count && reaches_log(m, infos[i].id); i++) {
        struct err_text fault = {""};
        int status = checkpoint_store_verify(m->checkpoints, infos[i].id, &fault);
        if (status == 0)
            return 0;
        if (status != -ERR_CORRUPT && unread == 0)
            unread = err_set((enum err) - status, why, "%.120s/checkpoints: %s", m->options.data,
                             fault.text);
    }
    return unread != 0 ? unread : no_good_checkpoint(m, why);
}

/* Builds the database from the newest checkpoint that loads and reaches the log. If there is
 * none but the log is complete, starts with an empty database. `unread` is the first error that
 * does not prove damage, such as a failed read. It is reported in preference to "no valid
 * checkpoint". */
static int build_anew(struct metaserver *m, const struct checkpoint_info *infos, int count,
                      struct err_text *why)
{
    struct err_text unread_why = {""};
    int status = -ERR_NO_ENTRY, unread = 0;
    /* Removes the untrusted database first. The new one needs its space, and the old one could
     * later be taken for intact. */
    int removed = remove_dir(m->database, why);
    if (removed != 0)
        return removed;
    for (int i = 0; i < count && status != 0 && status != -ERR_NO_SPACE && status != -ERR_REFUSED;
         i++) {
        if (!reaches_log(m, infos[i].id))
            continue;
        status = meta_fill_database(m, infos[i].id, &m->config, why);
        if (status == 0)
            status = meta_swap_database(m, why);
        if (status == 0)
            m->checkpoint = infos[i].id;
        else if (status != -ERR_CORRUPT && unread == 0) {
            unread = status;
            unread_why = *why;
        }
    }
    if (status == 0 || status == -ERR_NO_SPACE || status == -ERR_REFUSED)
        return status;
    if (m->recovery.first_index > 1 && unread != 0) {
        *why = unread_why; /* a failing disk says nothing about the checkpoint */
        return unread;
    }
    if (m->recovery.first_index > 1)
        return no_good_checkpoint(m, why);
    removed = remove_dir(m->database, why);
    m->is_built_anew = true;
    return removed != 0 ? removed : open_state(m, why);
}

/* Refuses to rebuild from an outdated checkpoint or log. Changes nothing. */
static int check_source_level(struct metaserver *m, const struct checkpoint_info *infos, int count,
                              struct err_text *why)
{
    for (int i = 0; i < count && reaches_log(m, infos[i].id); i++) {
        int status = outdated_check_checkpoint(m, infos[i].id);
        if (status == 0 && !outdated_founding_follows(m, infos[i].id.index))
            return 0;
        if (status != 0 && status != -ERR_VERSION)
            continue;
        m->checkpoint = infos[i].id;
        status = peek_config(m, m->checkpoint, &m->config, why);
        return status != 0 ? status : outdated_refuse(m, why);
    }
    return outdated_founding_follows(m, 0) ? outdated_refuse(m, why) : 0;
}

static int rebuild(struct metaserver *m, bool was_trusted, struct err_text *why)
{
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    meta_restart_by_damage(false); /* a restart would only come here again */
    m->checkpoint = (struct checkpoint_id){0, 0};
    m->config = m->member.first;
    int count = list_checkpoints(m, infos, why);
    int status = count < 0 ? count : check_sources(m, infos, count, why);
    if (status == 0)
        status = check_source_level(m, infos, count, why);
    if (status == 0)
        log_warn("database.rebuild", "trusted=%d: rebuilding from the checkpoint and the log",
                 was_trusted);
    /* If the rebuild crashes, the old mark must not vouch for its remains. */
    if (status == 0)
        status = meta_mark_database(m, "building", why);
    return status == 0 ? build_anew(m, infos, count, why) : status;
}

/* ---- compaction ---- */

/* Copies all rows into an empty store. Each is verified on the way. */
static int copy_rows(struct fs_view *view, struct kv *kv)
{
    struct fs_stream *stream = NULL;
    struct fs_load *load;
    struct bytes piece = {0};
    int status = fs_load_begin(kv, &load);
    if (status != 0)
        return status;
    status = fs_stream_begin(view, slice_of("", 0), &stream);
    for (int more = 1; status == 0 && more > 0; bytes_clear(&piece)) {
        more = fs_stream_next(stream, PIECE_BYTES, &piece);
        status = more < 0 ? more : fs_load_add(load, bytes_slice(&piece));
    }
    fs_stream_end(stream);
    int ended = fs_load_end(load, &piece);
    bytes_release(&piece);
    return status != 0 ? status : ended;
}

/* The database's file never shrinks. So one that is more than half unused is replaced by a copy.
 * If the copy fails, the old file stays in use. A crash during the exchange leaves no database, so
 * a rebuild must be possible. */
static int compact(struct metaserver *m, struct err_text *why)
{
    char fresh[PATH_SIZE];
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    struct fs_status state;
    struct kv *kv;
    fs_get_status(m->fs, &state);
    uint64_t used = fs_view_bytes(m->view);
    if (state.store_bytes / 2 < used || state.store_bytes - used < UNUSED_BYTES_MIN)
        return 0;
    int count = list_checkpoints(m, infos, NULL);
    if (m->options.force_new_cluster || count < 0 || check_sources(m, infos, count, NULL) != 0)
        return 0;
    log_info("database.compact", "mib=%llu used_mib=%llu",
             (unsigned long long)state.store_bytes >> 20, (unsigned long long)used >> 20);
    path_of(m, fresh, "database.new");
    int status = remove_dir(fresh, NULL);
    if (status == 0)
        status = make_dir(fresh, NULL);
    if (status == 0)
        status = kv_lmdb_open(fresh, m->options.database_max, &kv);
    if (status == 0) {
        status = copy_rows(m->view, kv);
        kv->ops->destroy(kv);
    }
    if (status == 0) /* the old mark must not vouch for a copy that is not flushed */
        status = meta_mark_database(m, "building", why);
    if (status != 0) {
        log_warn("database.compact", "error=%s: the database was left unchanged", err_name(status));
        (void)remove_dir(fresh, NULL);
        return 0;
    }
    status = meta_swap_database(m, why);
    m->is_built_anew = false; /* checkpoint and log could still cure damage */
    return status;
}

/* ---- opening ---- */

/* True if the log can continue the database, and the checkpoint is not ahead of it. */
static bool fits(const struct metaserver *m)
{
    uint64_t applied = meta_applied(m);
    return applied + 1 >= m->recovery.first_index && applied >= m->checkpoint.index;
}

/* Refuses a log that ends before the applied index. Only durable entries are applied, so such a log
 * has lost acknowledged entries. This node's vote could help to lose them everywhere. The exception
 * is a crash after a peer's checkpoint was loaded, and before the log was reset. */
static int check_log_end(const struct metaserver *m, struct err_text *why)
{
    uint64_t applied = meta_applied(m);
    if (applied <= m->recovery.last_index || applied <= m->checkpoint.index)
        return 0;
    return err_set(ERR_FAULTY_LOG, why,
                   "the log ends at entry %llu, but previously reached entry %llu; nothing was "
                   "changed. Move %.80s aside and restart to resync from the other metaservers",
                   (unsigned long long)m->recovery.last_index, (unsigned long long)applied,
                   m->options.data);
}

static int open_database(struct metaserver *m, struct err_text *why)
{
    struct checkpoint_info infos[CHECKPOINT_LIST_MAX];
    int status = -ERR_CORRUPT;
    m->follows_fault = !meta_has_mark(m);
    bool trusted = meta_may_trust_database(m);
    m->config = m->member.first; /* without a checkpoint */
    if (trusted) {
        int count = list_checkpoints(m, infos, why);
        if (count < 0)
            return count;
        if (count > 0)
            m->checkpoint = infos[0].id;
        status = m->checkpoint.index ? peek_config(m, m->checkpoint, &m->config, why) : 0;
        if (status == -ERR_CORRUPT && check_sources(m, infos, count, NULL) != 0 &&
            meta_load_members(m, m->checkpoint, &m->config)) {
            log_error("checkpoint.bad", "index=%llu why=\"%s\": starting from the database alone",
                      (unsigned long long)m->checkpoint.index, why->text);
            m->lacks_checkpoint = true;
            status = 0;
        }
        if (status == 0)
            status = outdated_is_database(m) ? outdated_refuse(m, why) : open_state(m, why);
        if (status == 0 && check_log_end(m, why) != 0)
            return -ERR_FAULTY_LOG;
        if (status == 0 && outdated_founding_follows(m, meta_applied(m)))
            status = outdated_refuse(m, why);
        if (status == 0 && !fits(m))
            status = -ERR_CORRUPT;
        if (status != 0)
            close_state(m);
        if (status == -ERR_NO_SPACE || status == -ERR_REFUSED)
            return status; /* the database is intact; a rebuild would not help */
    }
    status = status != 0 ? rebuild(m, trusted, why) : compact(m, why);
    return status == 0 ? meta_mark_database(m, "open", why) : status;
}

/* ---- life ---- */

/* A directory is new if it is missing or empty, or has only the unfinished member file of a killed
 * first start. An unreadable directory is an error: taken as new, it could found a second
 * cluster. */
static int is_new_dir(const char *path, bool *ret_is_new, struct err_text *why)
{
    DIR *dir = opendir(path);
    unsigned names = 0;
    struct dirent *e = NULL;
    while (dir && (errno = 0, (e = readdir(dir)) != NULL))
        names += strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
                 !member_file_is_unfinished(e->d_name);
    int failed = errno;
    if (dir)
        (void)closedir(dir);
    else if (failed == ENOENT)
        failed = 0;
    *ret_is_new = names == 0;
    return failed == 0
               ? 0
               : err_set((enum err) - err_from_errno(failed), why,
                         "cannot read the data directory %.160s: %s", path, strerror(failed));
}

int meta_store_member_file(struct metaserver *m)
{
    return member_file_store(m->options.data, &m->cluster, (uint32_t)m->options.id, &m->member);
}

/* Loads the member file, or creates it as the first file of a new directory. */
static int open_member_file(struct metaserver *m, bool is_new, struct err_text *why)
{
    int status = is_new ? -ERR_NO_ENTRY
                        : member_file_load(m->options.data, &m->cluster, (uint32_t)m->options.id,
                                           &m->member, why);
    if (status == -ERR_NO_ENTRY && !is_new)
        return err_set(
            ERR_NO_ENTRY, why,
            "%.80s is not empty and has no file \"member\": it is not a metaserver directory. "
            "Use an empty directory",
            m->options.data);
    if (status != -ERR_NO_ENTRY)
        return status;
    m->member = (struct member_file){.state = MEMBER_NEW, .life = random_u64() | 1};
    status = meta_store_member_file(m);
    return status == 0 ? 0
                       : err_set((enum err) - status, why, "cannot write to %.180s: %s",
                                 m->options.data, err_text(status));
}

int meta_open(struct metaserver *m, struct err_text *why)
{
    struct log_store_options log_options;
    char path[PATH_SIZE];
    log_store_options_defaults(&log_options);
    bool is_new;
    int status = is_new_dir(m->options.data, &is_new, why);
    if (status != 0)
        return status;
    if (is_new && mkdir(m->options.data, 0750) != 0 && errno != EEXIST)
        return err_set(ERR_IO, why, "cannot create the data directory %.160s: %s", m->options.data,
                       strerror(errno));
    status = open_member_file(m, is_new, why);
    if (status != 0)
        return status;
    log_options.sink = log_gather_sink(&m->gathered);
    log_options.create = m->member.state == MEMBER_NEW;
    if (log_options.create && !m->options.join &&
        !raft_config_find(&m->peers, (uint32_t)m->options.id))
        return err_set(ERR_CONFIG, why,
                       "peers does not include this metaserver (id = %llu); to add it to an "
                       "existing cluster, set join = yes",
                       (unsigned long long)m->options.id);
    path_of(m, path, "database");
    m->database = xstrdup(path);
    path_of(m, path, "log");
    status = log_store_open(path, &m->cluster, (uint32_t)m->options.id, &log_options, &m->log,
                            &m->recovery, why);
    if (status != 0)
        return status;
    if (m->recovery.verdict == LOG_FAULTY)
        return err_set(ERR_FAULTY_LOG, why,
                       "the log is damaged (%.120s); nothing was changed. Move %.60s aside and "
                       "restart to resync from the other metaservers",
                       m->recovery.reason.text, m->options.data);
    if (m->recovery.verdict == LOG_TORN_TAIL)
        log_warn("log.torn_tail",
                 "from=%llu why=\"%s\": truncated entries that were never acknowledged",
                 (unsigned long long)m->recovery.cut_index, m->recovery.reason.text);
    path_of(m, path, "checkpoints");
    status =
        checkpoint_store_open(path, &m->cluster, (uint32_t)m->options.id, &m->checkpoints, why);
    return status != 0 ? status : open_database(m, why);
}

void meta_close(struct metaserver *m, bool is_clean)
{
    (void)meta_commit(m);
    bool was_open = m->fs != NULL;
    close_state(m);
    if (was_open && is_clean)
        meta_vouch_for_database(m);
    checkpoint_store_close(m->checkpoints);
    log_store_close(m->log);
    log_gather_release(&m->gathered);
    free(m->database);
    m->checkpoints = NULL;
    m->log = NULL;
    m->database = NULL;
    m->checkpoint = (struct checkpoint_id){0, 0};
    m->is_outdated = m->lacks_checkpoint = false;
}

/* "ID=host:port". */
static bool parse_peer(const char *word, uint32_t *ret_id, const char **ret_address)
{
    const char *equals = strchr(word, '=');
    char *end = NULL;
    unsigned long id = strtoul(word, &end, 10);
    if (!equals || end != equals || id == 0 || id > 1000 || !equals[1])
        return false;
    *ret_id = (uint32_t)id;
    *ret_address = equals + 1;
    return true;
}

int meta_parse_peers(struct metaserver *m, struct err_text *why)
{
    uint32_t self = (uint32_t)m->options.id;
    char *text = strdup(m->options.peers), *rest = text;
    int status = 0;
    CHECK(text != NULL);
    for (char *word; status == 0 && (word = strsep(&rest, ",")) != NULL && *word;) {
        uint32_t id;
        const char *address;
        if (!parse_peer(word, &id, &address) || m->peers.count == RAFT_VOTERS_MAX ||
            raft_config_add(&m->peers, id, true, slice_str(address)) != 0)
            status =
                err_set(ERR_CONFIG, why, "peers: '%.100s' is not ID=host:port (at most %d of them)",
                        word, RAFT_VOTERS_MAX);
        else
            status = sock_check(address, why);
    }
    free(text);
    if (status == 0 && m->peers.count == 0 &&
        raft_config_add(&m->peers, self, true, slice_str(m->options.listen)) != 0)
        status = err_set(ERR_CONFIG, why, "listen = %.100s is too long", m->options.listen);
    const struct raft_server *own = raft_config_find(&m->peers, self);
    struct slice address =
        own ? slice_of(own->address, own->address_size) : slice_str(m->options.listen);
    (void)snprintf(m->address, sizeof m->address, "%.*s", (int)address.size,
                   (const char *)address.data);
    struct sock_address at;
    if (status == 0 && sock_parse_numeric(m->address, &at, NULL) == 0 && sock_is_wildcard(&at))
        status = err_set(ERR_CONFIG, why,
                         "%.40s is a wildcard address: set peers = %u=HOST:PORT,... to the address "
                         "that other hosts connect to",
                         m->address, self);
    return status;
}
