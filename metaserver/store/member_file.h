/* The membership state of a data directory: whether Raft has run in it, and whether it may vote. A
 * *life* is a random number that tells this directory from earlier ones of the same node.
 *
 * One small file, `member` (docs/reference/disk-formats.md), replaced whole and synced before
 * another node learns of the change. It outlives everything else in the directory: a wiped disk has
 * none, so it begins as NEW with another life. The functions that take a directory block;
 * the others are pure. Any thread. */
#ifndef CAIRN_METASERVER_STORE_MEMBER_FILE_H
#define CAIRN_METASERVER_STORE_MEMBER_FILE_H

#include <stdint.h>

#include "common/base/bytes.h"
#include "common/base/checksum.h"
#include "common/base/err.h"
#include "metaserver/raft/raft.h"

enum member_state {
    MEMBER_NEW = 1, /* raft has never run in this directory: nothing was promised */
    MEMBER_JOINING, /* it takes the log but gives no vote: raft.h, start.joining */
    MEMBER_FULL,    /* it has its whole past */
};

struct member_life {
    uint32_t id;
    uint64_t life;
};

struct member_file {
    enum member_state state;
    uint64_t life; /* of this directory; never 0 */
    /* The founding members, and their lives at the founding; empty if this node does not know them.
     * A node that still has that life cannot have forgotten a vote or an entry. */
    struct raft_config first;
    unsigned life_count;
    struct member_life lives[RAFT_VOTERS_MAX];
};

enum { MEMBER_FILE_BYTES_MAX = 64 + RAFT_CONFIG_BYTES_MAX + RAFT_VOTERS_MAX * 12 };

size_t member_file_pack(const struct member_file *s, const struct uuid *cluster, uint32_t node,
                        uint8_t ret_bytes[MEMBER_FILE_BYTES_MAX]);
/* -ERR_CORRUPT, -ERR_VERSION, -ERR_WRONG_CLUSTER (also for another node). */
int member_file_unpack(struct slice bytes, const struct uuid *cluster, uint32_t node,
                       struct member_file *ret_file);

/* -ERR_NO_ENTRY when there is none, those of member_file_unpack, -ERR_IO. */
int member_file_load(const char *dir, const struct uuid *cluster, uint32_t node,
                     struct member_file *ret_file, struct err_text *why);
/* When it was last stored, in seconds since 1970; 0 if that cannot be read. */
int64_t member_file_written_s(const char *dir);
/* The name of what a member_file_store that was killed leaves behind. */
bool member_file_is_unfinished(const char *name);
/* Durable when it returns 0. */
int member_file_store(const char *dir, const struct uuid *cluster, uint32_t node,
                      const struct member_file *s);

/* Another metaserver's reply in this round of questions; is_known is false without one. */
struct bootstrap_answer {
    uint32_t id;
    bool is_known;
    bool is_confirmed; /* it said the same in the round before, which had ended before this began */
    struct member_file said;
};

enum bootstrap_verdict {
    BOOTSTRAP_WAIT,  /* a node that might know of a cluster has not answered */
    BOOTSTRAP_FOUND, /* begin the cluster, or take part in its beginning */
    BOOTSTRAP_JOIN,  /* there is a cluster, and it does not know this life */
};

/* Decides whether a NEW directory founds a cluster or joins one. It founds only if all first
 * members were NEW at the same moment. Two rounds of equal answers prove that, because a life is
 * NEW only once. A node with a life that the founders did not see joins. `first` are the first
 * members as this node was told, `answers` are of all of them but itself. On FOUND and JOIN `s` is
 * what must be stored before raft starts. */
enum bootstrap_verdict bootstrap_decide(struct member_file *s, uint32_t self,
                                        const struct raft_config *first,
                                        const struct bootstrap_answer *answers, unsigned count);

#endif
