/* What the images of sim-cluster call outside of themselves. image.sh lets names with "probe_"
 * pass. No memory changes its owner here: each side has its own heap. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_PROBE_H
#define CAIRN_TESTS_SIM_CLUSTER_PROBE_H

#include "client/api/client.h"
#include "common/base/stripe.h"
#include "tests/sim/cluster/counts.h"

struct call;
struct fs_command;
struct fs_result;
struct shard_table;

/* ---- from chunkserver_probe.c to counts.c ---- */

void probe_count(enum count event);

/* ---- from net_probe.c, bulk_probe.c, metaserver_probe.c and mount_main.c to site.c ---- */

bool probe_encrypts(void);
uint64_t probe_bulk_bytes(void);    /* from this size on, bytes go to a worker */
unsigned probe_segment_bytes(void); /* 0 = the default */
void probe_mount_options(struct client_options *options);

/* ---- from store_probe.c to rot.c ---- */

/* All blocks of a chunk of this file are lost now. */
void probe_given_up(uint64_t inode, bool knows_version);
/* A copy was read whose version does not prove its block. */
void probe_version_withheld(uint64_t inode);

/* ---- from metaserver_probe.c to watch.c ---- */

/* A metaserver has applied an entry. All arguments are borrowed. */
void probe_applied(uint64_t index, uint64_t term, const struct fs_command *command,
                   const struct fs_result *result, const struct shard_table *table);
/* The leader tells the mounts that all writes which were committed up to this index are flushed. */
void probe_clean_index(uint64_t index);

/* ---- from metaserver_probe.c and chunkserver_probe.c to rewrites.c ---- */

/* The leader proposes the commit that replaces a chunk by its copy. */
struct rewrite {
    const struct shard_table *table; /* the leader's */
    struct chunk_id from, to;        /* where the bytes are stored: the chunk, or its bundle */
    uint8_t from_layout, to_layout;  /* a code if that is cold */
    uint32_t offset, length;         /* in `from` */
    bool keeps_code;                 /* no cold rule has asked for it */
};
void probe_rewrite(const struct rewrite *r);
/* The packer proposes to copy a member out of a bundle that has so many live and dead blocks. */
void probe_compaction(uint64_t bundle, uint32_t live, uint32_t dead);
/* The leader proposes to seal a further chunk for a bundle. */
void probe_sealing(uint64_t inode, bool is_meta_tight);
/* A disk has refused a write of this export, because it is full, or because the export is. */
void probe_write_refused(uint16_t export_id, bool is_by_limit);

/* ---- from metaserver_probe.c to copies.c ---- */

/* What the leader's metadata says of a chunk. */
struct chunk_lookup {
    void *arg;
    bool (*is_live)(void *arg, const struct chunk_id *id);
    struct cold (*cold_of)(void *arg, const struct chunk_id *id); /* all zero if it is warm */
};
/* The leader has applied the log up to `index`. `lookup` is borrowed. */
void probe_leader_tick(uint64_t index, const struct chunk_lookup *lookup);

/* ---- from metaserver_probe.c and chunkserver_probe.c to years.c ---- */

struct probe_counters {
    uint64_t inode, session, garbage, trash_row, prefix;
};
/* Where the counters of a new cluster begin; NULL = as usual. */
const struct probe_counters *probe_first_counters(void);
unsigned probe_cached_chunks(void); /* of a target; 0 = the default */
/* If this returns true, the leader calls probe_rows for each of its tables. */
bool probe_wants_rows(void);
void probe_rows(uint8_t table, uint64_t count);

/* ---- from mount_probe.c to uses.c ---- */

/* A mount begins an operation on a chunk of this file. `layout` is that of the chunk's table. */
void probe_chunk_used(uint64_t file, const struct chunk_id *stored, uint8_t layout, bool changes);

/* ---- from mount_main.c to mount.c ---- */

/* Waits for the next call of a workload. It stays valid until probe_call_done. */
struct call *probe_next_call(void);
void probe_call_done(struct call *call, int status);
/* The client has this session now; 0 while it has none. */
void probe_session(uint64_t session);
void probe_unmounted(void); /* client_close has succeeded */
void probe_news(const struct client_news *news);

/* ---- from mount_main.c to drills_succession.c ---- */

#define LEDGER_PATH "/run/ledger"
/* Whether this mount keeps a ledger, in that file. */
bool probe_has_ledger(void);

#endif
