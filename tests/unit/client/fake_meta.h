/* A metaserver of one process for the tests of the client: a small namespace in memory behind a
 * real rpc_server, on the test's own loop. Not a model of permissions. */
#ifndef CAIRN_TESTS_FAKE_META_H
#define CAIRN_TESTS_FAKE_META_H

#include "common/net/rpc_server.h"
#include "common/wire/codec.h"

enum {
    FAKE_INODES = 4096,
    FAKE_NAMES = 4096,
    FAKE_ANSWERS = 256,
    FAKE_RECALLS = 64,
    FAKE_BLOCK = 256
};

struct fake_name {
    uint64_t parent, inode; /* inode 0 = free */
    char name[NAME_LENGTH_MAX + 1];
};

struct fake_inode {
    struct wire_attr attr;
    char target[256];
    unsigned opens;
    char xattr[64], xattr_value[64]; /* one at most */
    unsigned chunk_count;            /* chunks 0 .. chunk_count-1, all of generation 1 */
};

struct fake_answer {
    uint64_t session, sequence;
    uint16_t code;
    int status;
    struct bytes body;
};

struct fake_meta {
    struct loop *loop;
    struct rpc_server *server;
    struct rpc_identity identity;
    uint64_t index, session, sessions_opened, table_version;
    struct fake_inode inodes[FAKE_INODES]; /* by number; 0 is unused */
    uint64_t inode_count;
    struct fake_name names[FAKE_NAMES];
    struct fake_answer answers[FAKE_ANSWERS];
    unsigned answer_count;

    /* leases: all that is answered is leased under this number */
    uint64_t leased;
    bool leases_nothing;       /* as a leader whose table of leases is full */
    struct rpc_request *alive; /* a keep-alive that waits */
    uint64_t alive_ms;         /* since then */
    struct loop_timer alive_timer;
    struct rec_recall recalls[FAKE_RECALLS]; /* by their number */
    bool caches_entries; /* as the keep-alive said that last raised recalls_done */
    uint32_t recalls_told, recall_count, recalls_done;

    /* numbers that clients give out: the upper half of `inodes` */
    uint64_t wanted_number, private_from;
    bool is_crowded; /* a disk is full */
    unsigned blocks, changes_seen;
    int64_t commit_ns; /* the time of the last commit among them */

    /* quotas */
    struct pause_word pause; /* in the answers to keep-alives */
    uint64_t quota;          /* of each new inode */
    uint64_t credit_files;   /* of the next grant */

    /* locks */
    bool is_locked;                /* each file, by another client */
    struct rpc_request *lock_wait; /* who wants to hear when that is over */
    unsigned locks, unlocks;       /* taken and taken back */
    unsigned unlocks_before;       /* the last one was taken */

    /* what was seen */
    unsigned calls[0x10000];
    unsigned executed, repeated;
    unsigned closed_unlinks; /* those that name a file as closed */
    uint64_t last_sequence, last_lowest;
    struct rec_read_time read_time; /* the last that was told */
    uint64_t lowest_wrong;          /* requests whose lowest_unanswered was above their sequence */
    unsigned reclaims, reclaimed_inodes;
    size_t setattr_groups; /* how many the last caller had */

    /* what to do wrong */
    int fail_status;    /* answers the next fail_count requests with this */
    uint16_t fail_code; /* only of this code; 0 = any but sessions */
    unsigned fail_count;
    unsigned
        lose_answers; /* executes the next changes and cuts the connection instead of answering */
    bool mute;        /* answers nothing at all */
    int64_t ahead_ns; /* its clock before ours */
    bool is_slow;     /* the next question is looked up at once, and answered by fake_meta_answer */
    struct rpc_request *late;
    struct fake_answer late_answer;
    bool want_reclaim;
    bool put_back;             /* to a state older than what clients know */
    unsigned chunks_first_max; /* slots in the answer to open; 0 = all */
};

struct fake_meta *fake_meta_create(struct loop *loop);
void fake_meta_destroy(struct fake_meta *m);
/* The session is gone: its next request hears so. */
void fake_meta_expire(struct fake_meta *m);
/* Asks an inode back. Carried out when recalls_done is recall_count. */
void fake_meta_recall(struct fake_meta *m, uint64_t inode);
/* The same for a narrow recall, of a change that may add this name. */
void fake_meta_recall_narrow(struct fake_meta *m, uint64_t inode, const char *name);
/* The question that is_slow has held back gets the answer that was true when it came. */
void fake_meta_answer(struct fake_meta *m);
/* The other client takes its locks back. */
void fake_meta_unlock(struct fake_meta *m);
/* Changes made behind the client's back; a touch recalls the inode. */
uint64_t fake_meta_make(struct fake_meta *m, uint64_t parent, const char *name, uint32_t mode);
void fake_meta_touch(struct fake_meta *m, uint64_t inode, uint64_t size);
uint64_t fake_meta_find(struct fake_meta *m, uint64_t parent, const char *name);

#endif
