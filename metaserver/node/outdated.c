/* Finds the level of a database, a checkpoint or a log, without changing it (outdated.h). */
#include "metaserver/node/outdated.h"

#include "metaserver/fs/db/kv.h"

#include "common/base/banned.h"

bool outdated_is_database(const struct metaserver *m)
{
    struct kv *kv;
    if (kv_lmdb_open_read(m->database, m->options.database_max, &kv) != 0)
        return false;
    bool is_outdated = fs_is_outdated(kv);
    kv->ops->destroy(kv);
    return is_outdated;
}

static int probe_piece(void *load, struct slice piece)
{
    return fs_load_add(load, piece);
}

int outdated_check_checkpoint(const struct metaserver *m, struct checkpoint_id id)
{
    struct fs_load *probe = fs_load_begin_probe();
    struct bytes config = {};
    int status = checkpoint_store_load(m->checkpoints, id, probe_piece, probe, nullptr);
    (void)fs_load_end(probe, &config); /* it has not reached the end */
    bytes_release(&config);
    return status == -ERR_CANCELLED ? 0 : status;
}

static bool is_command(const struct raft_entry *entry, uint16_t code, struct slice *ret_body)
{
    struct fs_command command;
    if (entry->kind != RAFT_ENTRY_COMMAND || fs_command_decode(entry->payload, &command) != 0)
        return false;
    *ret_body = command.body;
    return command.code == code;
}

/* Only the first cluster_init of a log has an effect. */
bool outdated_founding_follows(const struct metaserver *m, uint64_t index)
{
    struct msg_cluster_init init;
    struct slice body;
    for (unsigned i = 0; i < m->gathered.count; i++)
        if (is_command(&m->gathered.entries[i], MSG_cluster_init, &body))
            return m->gathered.entries[i].index > index && decode_cluster_init(body, &init) == 0 &&
                   init.level < this_program.level_min;
    return false;
}

int outdated_refuse(struct metaserver *m, struct err_text *why)
{
    m->is_outdated = true;
    return err_set(ERR_REFUSED, why,
                   "the metadata of m%llu is from an earlier release, and was not changed. Install "
                   "Cairn %s on all servers, and then run on one of them: cairn upgrade finish",
                   (unsigned long long)m->options.id, this_program.release);
}

uint64_t outdated_last_raise(const struct metaserver *m)
{
    struct slice body;
    for (unsigned i = m->gathered.count; i-- > 0;)
        if (is_command(&m->gathered.entries[i], MSG_level_raise, &body))
            return m->gathered.entries[i].index;
    return 0;
}

void outdated_drop_entries(struct metaserver *m)
{
    uint64_t index = outdated_last_raise(m);
    if (index == 0 || index >= m->checkpoint.index)
        return;
    log_gather_drop_to(&m->gathered, index);
    m->recovery.first_index = index + 1;
}
