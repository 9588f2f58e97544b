/* A metaserver and three chunkservers in the test's own process, behind real rpc servers: chunks in
 * memory, faults on demand. Replicas share their bytes; what differs is who answers how. */
#ifndef CAIRN_TESTS_FAKE_CLUSTER_H
#define CAIRN_TESTS_FAKE_CLUSTER_H

#include "common/base/list.h"
#include "common/base/prng.h"
#include "common/net/rpc_server.h"
#include "common/ring/shard_table.h"

enum { FAKE_TARGETS = 3, FAKE_COPIES = 2, FAKE_CHUNKS = 128, FAKE_FILES = 64, FAKE_OPS = 8192 };

struct fake_chunk {
    struct chunk_id id; /* inode 0 = free */
    uint8_t *data;
    uint8_t *written; /* per block: has a crc */
    uint32_t length;
    uint8_t copies; /* the table that it was made in */
    bool unsynced;
    bool is_headless; /* see FAKE_LOSES_HEADERS: no block can be read, and all count as used */
    /* What the disks have. */
    struct {
        bool exists;
        uint32_t length;
        uint8_t *data, *written;
        uint8_t *is_behind; /* per block: changed since the last sync */
    } disk;
};

/* What a power cut does to the chunks that are not synced. */
enum fake_loss {
    FAKE_LOSES_ALL,     /* they are as at their last sync, and new ones are gone */
    FAKE_LOSES_HEADERS, /* the same, but new ones stay without a header */
    FAKE_LOSES_SOME,    /* each block, and each length, is old or new by chance */
};

struct fake_target {
    struct fake_cluster *cluster;
    struct rpc_server *server;
    struct rpc_identity identity;
    uint32_t id;
    int fail_status; /* of the next fail_count requests; 0 = no answer at all */
    unsigned fail_count;
    const char *fail_detail; /* or NULL */
    bool corrupt;            /* spoils what it sends */
    bool lost;               /* has no chunks */
    unsigned reads, suspects;
};

struct fake_cluster {
    struct loop *loop;
    struct rpc_server *meta;
    struct rpc_identity identity;
    struct shard_table table;
    struct fake_target target[FAKE_TARGETS];
    struct fake_chunk chunks[FAKE_CHUNKS];
    struct wire_attr files[FAKE_FILES]; /* by inode */
    struct rec_chunk_slot slots[FAKE_FILES][16];
    unsigned slot_count[FAKE_FILES];
    uint32_t moved_generation[FAKE_FILES];
    uint32_t cut_generation[FAKE_FILES]; /* as in meta_open_r */
    bool is_unclean[FAKE_FILES];         /* the same */
    uint64_t index, session, inode_count;
    uint64_t ended_session;    /* the servers refuse the changes of this one, and of older ones */
    struct rpc_request *alive; /* a keep-alive that waits: all that is answered is leased */
    struct loop_timer alive_timer;
    uint64_t renumbered, recalled; /* what the next answer says: another number; an inode */
    uint32_t recall_count;
    struct pause_word pause, vote; /* in the answers to keep-alives, and in the last one */
    uint64_t credit_bytes;         /* of each grant; 0: -ERR_BUSY */
    unsigned stale_figures;        /* so many statfs show a GiB that a write has taken since */
    bool shows_no_space;           /* all others */
    bool recalls_early;            /* the next claim is asked back before the chunks are told */
    struct {
        uint64_t session, op, sequence;
    } ops[FAKE_OPS];
    unsigned op_count;
    struct list held; /* requests whose answers wait */
    struct prng prng;
    unsigned delay_ms;        /* answers come up to so much later */
    unsigned fault_per_mille; /* of chunk requests: closed before or after, or a passing error */
    bool is_blocked;          /* jobs wait for a file that is open for writing */
    bool is_out_of_jobs;      /* too many run, so none can start */
    uint8_t job_state;        /* of the last job */
    bool is_full;             /* nothing can be reserved */
    int commit_fails;         /* the status of all commits */
    int setattr_fails;        /* the same for meta_setattr */
    bool is_silent;           /* keep-alives are not answered until it is false */
    uint64_t clean_index;     /* for their replies */
    bool keep_garbage;        /* the old chunks of a moved file stay */
    bool hold;                /* chunk writes are not answered until it is false */
    bool defers_syncs;        /* they get -ERR_BUSY */
    bool holds_map;           /* the next reply to meta_chunks waits for fake_cluster_send_map */
    struct rpc_request *map_request;
    struct bytes map_reply;
    bool holds_commit; /* the next one takes effect; its reply waits for fake_cluster_send_commit */
    struct rpc_request *commit_request;
    struct bytes commit_reply;
    bool numbers_writes; /* their versions rise, so the sync of the last one can cover the chunk */
    bool has_remains;    /* a power cut has taken the headers, so all blocks of a chunk count */

    /* what was seen */
    unsigned writes, reads, changes, syncs, commits, setattrs, goodbyes, overlaps, crc_wrong,
        repeats;
    bool refuses_claims, refuses_closes; /* -ERR_BUSY */
    unsigned claims, refused;
    uint8_t claimed;          /* enum deleg_mode, by the last claim */
    bool is_open;             /* the same */
    uint64_t told;            /* the number under which the last set of open files came */
    unsigned commit_unsynced; /* commits while a chunk of the file was not synced */
    unsigned slots_unsynced;  /* slots in commits that name more than the disks have */
    unsigned renames;         /* in batches */
    uint64_t renamed_size;    /* of the newest file, at the last of them */
    unsigned reserves, releases;
    bool is_lock_delegated;
    unsigned locks, locks_returned; /* requests; locks in the last return of the delegation */
    unsigned moves;                 /* files that a job gave another number of copies */
    unsigned commit_early;          /* commits while a change of the file was not answered */
    uint64_t bytes_held, bytes_held_max;
};

struct fake_cluster *fake_cluster_create(struct loop *loop, uint64_t seed);
void fake_cluster_destroy(struct fake_cluster *k);
void fake_cluster_send_map(struct fake_cluster *k);
void fake_cluster_send_commit(struct fake_cluster *k);
/* Answers the writes that `hold` delays, but no sync. */
void fake_cluster_answer_writes(struct fake_cluster *k);
/* The leader ends the session, and all servers refuse its changes. */
void fake_cluster_end_session(struct fake_cluster *k);
/* The first step of a writer after a session has ended with the write delegation. */
void fake_cluster_renew(struct fake_cluster *k, uint64_t inode);
/* Copies what the leader's slots and the disks have of a range. False if a chunk is damaged. */
bool fake_cluster_read_disks(struct fake_cluster *k, uint64_t inode, uint64_t offset, size_t size,
                             uint8_t *ret_data);
/* Another client writes there, and closes the file. Within one chunk. */
void fake_cluster_write(struct fake_cluster *k, uint64_t inode, uint64_t offset, uint32_t size,
                        uint8_t byte);
/* Another client cuts the file to nothing. */
void fake_cluster_cut(struct fake_cluster *k, uint64_t inode);
/* What a job of copies does with a file: all its chunks are in the other table, under a generation
 * of their own, and the old ones are gone. */
void fake_cluster_move(struct fake_cluster *k, uint64_t inode, uint8_t copies);
/* The lease of the target at the head of the chunk's chain runs out. */
void fake_cluster_drop_head(struct fake_cluster *k, uint64_t inode, uint32_t index);
/* All chunkservers die at once, and the leader knows; then they are back. */
void fake_cluster_stop(struct fake_cluster *k);
void fake_cluster_start(struct fake_cluster *k, bool has_forgotten);
/* Both; `is_real`: with their machines. */
void fake_cluster_power_cut(struct fake_cluster *k, bool is_real);
/* A real one that also takes unsynced bytes, and the requests that have no answer yet. */
void fake_cluster_blackout(struct fake_cluster *k, enum fake_loss loss);
struct fake_target *fake_cluster_member(struct fake_cluster *k, uint64_t inode, uint32_t index,
                                        unsigned place);

#endif
