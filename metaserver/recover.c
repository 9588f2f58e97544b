/* Recovery after the majority is lost for good: one surviving directory becomes a cluster of one.
 *
 * This appends a configuration with only this node to its log. Acknowledged entries that the node
 * lacks are lost, and unacknowledged ones that it has take effect. The other metaservers must never
 * return with their old directories: they would be a second cluster of the same name.
 *
 * Without the operator's confirmation it only prints what the directory holds, in the lines that
 * tools/host/recover.c reads. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "metaserver/node/metaserver.h"
#include "metaserver/daemon.h"

int meta_may_recover(const struct metaserver *m, struct err_text *why)
{
    char path[4096];
    struct stat st;
    (void)snprintf(path, sizeof path, "%s/log", m->options.data);
    if (stat(path, &st) != 0)
        return err_set(ERR_REFUSED, why, "%.180s holds no cluster", m->options.data);
    /* The directory's owner could not use files that another user's process makes. */
    if (st.st_uid != geteuid())
        return err_set(ERR_REFUSED, why,
                       "%.120s belongs to user %u; run this as that user: sudo -u '#%u' ...",
                       m->options.data, (unsigned)st.st_uid, (unsigned)st.st_uid);
    return 0;
}

/* ---- what the directory holds ---- */

struct survey {
    const struct metaserver *m;
    struct raft_config config; /* in force at the end of the log */
    uint64_t term;             /* of the last entry */
    int64_t time_ns;           /* of the last change; 0 = not in the log */
};

static void look_at_entry(struct survey *s, const struct raft_entry *entry)
{
    struct raft_config config;
    struct fs_command command;
    s->term = entry->term;
    if (entry->kind == RAFT_ENTRY_COMMAND && fs_command_decode(entry->payload, &command) == 0)
        s->time_ns = command.time_ns;
    if (entry->kind == RAFT_ENTRY_CONFIG && entry->index > s->m->checkpoint.index &&
        raft_config_decode(entry->payload, &config) == 0)
        s->config = config;
}

static uint64_t last_entry(const struct metaserver *m)
{
    return m->recovery.last_index > m->checkpoint.index ? m->recovery.last_index
                                                        : m->checkpoint.index;
}

static struct survey look(const struct metaserver *m)
{
    struct survey s = {.m = m, .config = m->config};
    for (unsigned i = 0; i < m->gathered.count; i++)
        look_at_entry(&s, &m->gathered.entries[i]);
    if (m->recovery.last_index <= m->checkpoint.index)
        s.term = m->checkpoint.term;
    return s;
}

static void print_report(const struct metaserver *m, const struct survey *s)
{
    char cluster[UUID_TEXT_SIZE];
    uuid_format(&m->cluster, cluster);
    (void)printf("node %" PRIu64 "\ncluster %s\nkey_file %s\ndata %s\nwhole %d\napplied %" PRIu64
                 "\nlast %" PRIu64 "\nterm %" PRIu64 "\ntime_ns %" PRId64 "\n",
                 m->options.id, cluster, m->options.key_file, m->options.data,
                 m->member.state == MEMBER_FULL, meta_applied(m), last_entry(m), s->term,
                 s->time_ns);
    for (unsigned i = 0; i < s->config.count; i++) {
        const struct raft_server *server = &s->config.servers[i];
        (void)printf("%s %" PRIu32 " %.*s\n", server->voter ? "voter" : "learner", server->id,
                     (int)server->address_size, (const char *)server->address);
    }
    (void)printf("end\n");
    (void)fflush(stdout);
}

/* ---- forcing the new cluster ---- */

/* This node's address in the new configuration. The options come first, because the machine may
 * have moved. If `peers` omits this node, the old address stays: others may not reach `listen`. */
static struct slice own_address(const struct metaserver *m, const struct survey *s)
{
    uint32_t self = (uint32_t)m->options.id;
    const struct raft_server *own = raft_config_find(&s->config, self);
    if (raft_config_find(&m->peers, self) || !own)
        return slice_str(m->address);
    return slice_of(own->address, own->address_size);
}

static int append_config(struct metaserver *m, const struct survey *s, uint64_t term,
                         uint64_t *ret_index)
{
    struct raft_config alone = {0};
    uint8_t bytes[RAFT_CONFIG_BYTES_MAX];
    uint64_t last = last_entry(m);
    int status = raft_config_add(&alone, (uint32_t)m->options.id, true, own_address(m, s));
    /* The last process died after it installed a checkpoint, and before it reset the log (R9). */
    if (status == 0 && m->recovery.last_index < last)
        status = log_store_reset(m->log, last, m->checkpoint.term);
    struct log_entry entry = {.index = last + 1,
                              .term = term,
                              .kind = RAFT_ENTRY_CONFIG,
                              .data = slice_of(bytes, raft_config_encode(&alone, bytes))};
    if (status == 0)
        status = log_store_append(m->log, entry.index, &entry, 1);
    *ret_index = entry.index;
    return status == 0 ? log_store_sync(m->log) : status;
}

/* A client that was removed after this state is valid again, so the operator must check (S13). */
void meta_print_clients(struct metaserver *m)
{
    struct fs_client c;
    bool is_first = true;
    while (fs_next_client(meta_view(m), is_first ? NULL : &c.id, &c) == 0) {
        (void)printf("%s%s", is_first ? "Clients that may use it: " : ", ", c.name);
        is_first = false;
    }
    if (!is_first)
        (void)printf(". If one was removed recently, remove it again: cairn client rm NAME\n");
}

int meta_force_new_cluster(struct metaserver *m, struct err_text *why)
{
    struct log_vote vote;
    uint64_t index = 0;
    if (m->member.state == MEMBER_NEW)
        return err_set(ERR_REFUSED, why, "%.180s holds no cluster", m->options.data);
    struct survey survey = look(m);
    if (!m->options.yes_i_may_lose_data) {
        print_report(m, &survey);
        return err_set(
            ERR_REFUSED, why,
            "force_new_cluster makes a cluster of this directory alone. Changes that only the "
            "others hold are LOST, and they must never be started with their old directories "
            "again. Use it when most of them are gone for ever, with "
            "--yes-i-may-lose-data yes");
    }
    log_store_vote(m->log, &vote);
    /* The term first: after a crash in between, an unused term does no harm. */
    int status = log_store_set_vote(m->log, vote.term + 1, (uint32_t)m->options.id);
    if (status == 0)
        status = append_config(m, &survey, vote.term + 1, &index);
    m->member.state = MEMBER_FULL;
    if (status == 0)
        status = meta_store_member_file(m);
    if (status != 0)
        return err_set((enum err) - status, why, "cannot write in %.160s: %s", m->options.data,
                       err_text(status));
    (void)printf(
        "m%llu is a cluster of its own from entry %llu on. Start it; then add others, with "
        "new numbers and empty directories: cairn meta add\n",
        (unsigned long long)m->options.id, (unsigned long long)index);
    meta_print_clients(m);
    return 0;
}
