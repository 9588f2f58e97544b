/* One pass over the entries that the start has gathered (log_survey.h). */
#include "metaserver/backup/log_survey.h"

#include "common/base/banned.h"

static void look_at_entry(struct log_survey *s, const struct metaserver *m,
                          const struct raft_entry *entry)
{
    struct raft_config config;
    struct fs_command command;
    if (entry->kind == RAFT_ENTRY_COMMAND && fs_command_decode(entry->payload, &command) == 0)
        s->time_ns = command.time_ns;
    if (entry->index == m->checkpoint.index)
        s->is_overruled = entry->term != m->checkpoint.term;
    if (entry->index <= m->checkpoint.index)
        return;
    s->index = entry->index;
    s->term = entry->term;
    if (entry->kind == RAFT_ENTRY_CONFIG && raft_config_decode(entry->payload, &config) == 0)
        s->config = config;
    if (entry->index == s->applied_index)
        s->applied = s->config;
}

struct log_survey log_survey_take(const struct metaserver *m)
{
    struct log_survey s = {.index = m->checkpoint.index,
                           .term = m->checkpoint.term,
                           .config = m->config,
                           .applied_index = m->fs ? meta_applied(m) : m->checkpoint.index,
                           .applied = m->config};
    for (unsigned i = 0; i < m->gathered.count && !s.is_overruled; i++)
        look_at_entry(&s, m, &m->gathered.entries[i]);
    return s;
}
