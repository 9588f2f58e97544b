/* Makes data directories of metaservers without starting any: what one of a founded cluster has. */
#ifndef CAIRN_TESTS_FOUNDED_H
#define CAIRN_TESTS_FOUNDED_H

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "metaserver/store/member_file.h"

/* The cluster's first members, as the option `peers` has them: ID=host:port,ID=host:port */
static inline struct raft_config founded_config(const char *peers)
{
    struct raft_config config = {.count = 0};
    char *text = strdup(peers), *rest = text;
    CHECK(text != NULL);
    for (char *word; (word = strsep(&rest, ",")) != NULL;) {
        char *address;
        uint32_t id = (uint32_t)strtoul(word, &address, 10);
        CHECK(*address == '=' && raft_config_add(&config, id, true, slice_str(address + 1)) == 0);
    }
    free(text);
    return config;
}

static inline void founded_store(const char *dir, const struct uuid *cluster, uint32_t node,
                                 const char *peers)
{
    struct member_file s = {.state = MEMBER_FULL, .life = node, .first = founded_config(peers)};
    CHECK(member_file_store(dir, cluster, node, &s) == 0);
}

#endif
