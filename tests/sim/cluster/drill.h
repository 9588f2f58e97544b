/* Drills: each stages one hazard that the lottery meets too seldom, on a site of a fixed shape. The
 * seed still draws all timing, and the oracles of the daemons and of the table stay on. Each
 * function here fails the seed, or returns. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_DRILL_H
#define CAIRN_TESTS_SIM_CLUSTER_DRILL_H

#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/workload.h"

struct drill {
    const char *name;
    void (*play)(void);
    struct shape shape;
};
/* The numbers are servers, disks of each, and replicas. Other fields of the shape may follow. */
#define DRILL(name, s, d, r, ...)                                 \
    {                                                             \
#name, name,                                              \
        {                                                         \
            .servers = s, .drives = d, .replicas = r, __VA_ARGS__ \
        }                                                         \
    }
/* Each table ends with a zeroed row. */
extern const struct drill cold_drills[], policy_drills[], loss_drills[], link_drills[],
    resync_drills[], store_drills[], class_drills[], rights_drills[], put_drills[],
    succession_drills[], metaserver_drills[], replica_drills[], target_drills[], authority_drills[],
    restore_drills[], history_drills[], path_drills[], zone_drills[], figure_drills[],
    cache_drills[], owner_drills[], small_drills[], bundle_drills[], rewrite_drills[],
    space_drills[], silence_drills[], rollback_drills[], time_drills[], machine_drills[],
    mark_drills[], reconnect_drills[], revert_drills[];

#define EXPECT(condition)                                                    \
    do {                                                                     \
        if (!(condition))                                                    \
            world_fail("%s:%d: not so: %s", __FILE__, __LINE__, #condition); \
    } while (0)
/* With the operator's patience. */
#define AWAIT(condition)                                    \
    for (uint64_t since_us = world_now_us(); !(condition);) \
    be_patient(since_us, "%s:%d: never so: %s", __FILE__, __LINE__, #condition)

/* On the first client. */
void must_call(struct call *call);
void make_directory(const char *name); /* in the root */
uint64_t inode_of(const char *path);   /* from the root */

/* ---- samples: files of random bytes in cairn:/d, which exists ---- */

struct sample {
    char path[NAME_SIZE]; /* from the root */
    uint64_t inode, size;
    uint8_t *data; /* never freed */
};

/* With `cairn cp`, so it is synced. */
struct sample sample_put(const char *path, uint64_t size);
/* On the first client. In a private directory, its close returns before its sync. */
struct sample sample_write_new(const char *path, uint64_t size);
/* Through the first client, and synced. The size may be 0. */
struct sample sample_create(const char *path, uint64_t size);
/* The same bytes under another path, which exists. */
struct sample sample_at(const struct sample *of, const char *path);
/* Makes a new file that shares the chunks, and then syncs the whole mount. */
struct sample sample_clone(const struct sample *of, const char *path);
/* On the first client. */
struct handle sample_open(const struct sample *s, uint32_t flags);
void sample_close(struct handle handle);
/* Writes new bytes there, also into s->data, which grows as the file does. Returns the status. */
int sample_write(struct sample *s, struct handle handle, uint64_t offset, uint64_t size);
int sample_sync(struct handle handle);
/* Returns when a mount has sent the writes of its open files. It syncs them only 5 s after the
 * first. */
void await_sending(void);
/* Opens it, writes new bytes, syncs, and closes it. The first form returns the first error. */
int sample_try_store(struct sample *s, uint64_t offset, uint64_t size);
void sample_store(struct sample *s, uint64_t offset, uint64_t size);
/* Overwrites one byte. That must change the mtime and the ctime, as the second client sees them.
 * Returns whether these are now the true time. */
bool sample_touch(struct sample *s);
bool is_true_time(int64_t time_ns);
/* Returns the status of the read. A wrong byte fails the seed. */
int sample_read(const struct sample *s, struct handle handle, uint64_t offset, uint64_t size);
/* Opens it, and reads all of it without an error. */
void sample_check(const struct sample *s);
/* The same on any client. Returns the first error. */
int sample_try(struct machine *client, const struct sample *s);

/* ---- the files of a chunk on the disks ---- */

#define TARGET_DIRECTORY "/mnt/d1/cairn" /* of a server's first disk */
enum { PLACES_MAX = 32 };
struct places {
    unsigned count;
    struct place {
        struct drive *drive;
        char path[TEXT_SIZE];
        unsigned part;
    } at[PLACES_MAX]; /* by part, and then by server */
};
/* With strays. Inode 0: of all files, and then only the count is whole. */
struct places parts_of(uint64_t inode);
struct places replicas_of(uint64_t inode);
/* Of a file with one chunk; position 0 is the head. Returns an index of site.servers. */
unsigned server_in_chain(const struct sample *s, unsigned position);
/* Spoils the block that is so many blocks from the end of a part, or from the start of a replica.
 */
void spoil_block(const struct place *p, uint64_t block);
/* Changes the first block of a replica so that its CRC stays the same. */
void change_with_equal_crc(const struct place *p);

/* ---- hands ---- */

/* Cools cairn:/d to 4+2, and waits for the end of the job and of its deletes. */
void cool_all(void);
/* Another program takes all of the class but the reserve, and so many bytes of each disk. */
void crowd(uint8_t disk_class, uint64_t left);
const struct backup *make_backup(void);
/* Restores the backup on the first server, and mounts again. */
void restore_backup(const struct backup *b, bool allows_silent);
void finish_restore(void);
bool is_listed_as_damaged(const char *path);
/* Kills its chunkserver, until server_returns. */
void server_leaves(struct machine *server);
void server_returns(struct machine *server);
/* All servers lose power, and get it back at once. */
void cut_all_power(void);
/* Cuts its paths to and from all servers, until client_returns. It may lose its session. */
void client_leaves(struct machine *client);
void client_returns(struct machine *client);
/* Servers count from 0, as in site.servers. A range ends before `end`. */
struct daemon *metaserver(unsigned server);
struct daemon *chunkserver(unsigned server);
void chunkservers_stop(unsigned first, unsigned end);
void chunkservers_kill(unsigned first, unsigned end);
void chunkservers_start(unsigned first, unsigned end);
/* Returns within a millisecond after the daemon's process next prints this text. */
void await_line(const struct daemon *d, const char *text);
/* Unmounts all clients, and mounts them again with site.tune_mount. */
void remount(void);
/* Returns when this server's metaserver leads. */
void make_leader(const struct machine *server);
/* Pulls the disk, and forgets it with --data-loss. */
void lose_drive(struct drive *drive);
bool health_says(const char *text);
/* The mask of the servers with whose name or disk a problem of this code begins. */
unsigned servers_with_problem(const char *code);
/* Health is good but for what the drill has done, no file is damaged, and fsck finds nothing. */
void expect_sound(void);

#endif
