/* How a target serves: requests under way, the core and its actions, calls to peers, and the shard
 * table. On the target's loop, unless a comment says otherwise. */
#ifndef CAIRN_CHUNKSERVER_TARGET_SERVE_SERVE_H
#define CAIRN_CHUNKSERVER_TARGET_SERVE_SERVE_H

#include "chunkserver/target/serve/state.h"
#include "chunkserver/target/serve/upcalls.h"

/* ---- pending.c: requests under way ---- */

/* Its reply is done_r, until the caller sets another. */
struct pending *pending_create(struct disk_target *dt, struct rpc_request *take_request);
/* Gives the request to the core, as this event. */
void pending_submit(struct pending *p, struct chain_event *e);
/* Answers and frees. `result` (may be NULL) is the store action whose result is asked for. */
void pending_reply(struct pending *take_pending, int status, struct chunk_version version,
                   const struct store_action *result);
void pending_drop(struct pending *take_pending);
/* Reads through the core, as a client would. `done` may be called at once. It is never called
 * while the target closes. */
void pending_read(struct disk_target *dt, const struct msg_chunk_read *read, pending_fn *done,
                  void *arg);
/* The same for the first CRC of a chunk. */
void pending_look(struct disk_target *dt, const struct chunk_id *id,
                  const struct wire_shardref *shard, pending_fn *done, void *arg);
void pendings_assert(const struct disk_target *dt); /* part of disk_target_assert */
pending_reply_fn reply_empty, reply_write, reply_read, reply_witness, reply_inventory, reply_crcs;

/* ---- checks.c ---- */

/* Checks a client's write or change, on a worker if that may take long. Then refuses it, or gives
 * it to the core. */
void checks_start_write(struct pending *p, struct chain_event *e);
void checks_start_change(struct pending *p, struct chain_event *e);
/* True if p->rpc is a forward whose ack may have to wait until the leader has marked this disk as
 * full. It then takes that request, and sends `reply` later. */
bool checks_delay_ack(struct pending *p, const struct msg_chunk_write_r *reply);

/* ---- chain_driver.c ---- */

/* The clock of leases and of the core: goes on while the machine sleeps. */
int64_t clock_now_ms(void);
bool target_has_lease(const struct disk_target *dt);
void driver_start(struct disk_target *dt, uint32_t target);
void driver_release(struct disk_target *dt);
/* Steps the core and carries out its work; now_ms is filled in. Nothing before driver_start. */
void driver_event(struct disk_target *dt, struct chain_event *event);
/* Bytes a second that resyncs may send from here, 0 = no limit; `hurry`: none waits for clients. */
void driver_set_pace(struct disk_target *dt, uint64_t rate, bool hurry);
/* Reports the end of an action to the core: now, or after the current step. */
void driver_done(struct disk_target *dt, struct driver_action *take_action);

/* ---- store_actions.c ---- */

bool store_action_is_ours(enum chain_work_kind kind);
/* Runs a store action on a worker, or at once if memory can answer it. */
void store_action_start(struct disk_target *dt, const struct chain_work *item);
/* Without a start: the caller runs its `work`, or releases its `action`. */
struct store_action *store_action_create(struct disk_target *dt, const struct chain_work *item);
/* late_flush.c: may split a new action, a write with SYNC, into two works. It still ends once. */
void late_flush_arrange(struct store_action *a);
/* Compares the bytes of a write with its CRCs as they travel. -ERR_CORRUPT, -ERR_INVALID. */
int write_crcs_check(const struct chunk_id *id, uint32_t offset, struct slice data,
                     const uint32_t *crcs, uint32_t crc_count);
uint64_t chunk_strand(const struct chunk_id *id);

/* ---- store_work.c ---- */

/* Carries the action out. May wait for the disk. */
int store_work_run(struct store_action *a);
/* Carries a read out if the page cache can answer it; else -ERR_BUSY. Any thread. */
int store_work_try_read(struct store_action *a);

/* ---- adopt.c ---- */

/* CHAIN_WORK_STORE_ADOPT. */
void adopt_start(struct disk_target *dt, const struct chain_work *item);
/* CHAIN_WORK_STORE_EXPORT, on a worker. */
int adopt_export(struct store_action *a);
void lacking_note(struct disk_target *dt, uint32_t target, const struct chunk_id *id);
/* lacking_note for an unusable copy on this disk, unless an unclean stop explains it. */
void lacking_note_own(struct disk_target *dt, const struct chain_work *w, bool is_suspect);
/* Drops the rows that the leader has received. `end` is first + count as of that heartbeat. */
void lacking_told(struct disk_target *dt, uint64_t end);

/* ---- peers.c ---- */

/* A call by the core (FORWARD, RESYNC_*). */
void peers_start(struct disk_target *dt, const struct chain_work *item);
/* Sends resync_write for blocks that a worker has read. */
void peers_send_blocks(struct store_action *take_action);
/* False if the table has no address of this target. */
bool peers_can_call(struct disk_target *dt, uint32_t target);
/* These two send the request in dt->body, as rpc_call does. False: peers_can_call is false, and
 * `fn` will not be called. */
typedef bool peers_call_fn(struct disk_target *dt, uint32_t target, struct rpc_call_options options,
                           rpc_reply_fn *fn, void *arg);
peers_call_fn peers_call;         /* fails after REPAIR_MS without progress */
peers_call_fn peers_call_untimed; /* ends with its connection */
/* Closes the connections to targets that are gone, down, or at a new address. */
void peers_table_changed(struct disk_target *dt);
void peers_release(struct disk_target *dt);
/* A target has connected. If `from` is not its host, it may be relayed: tests the route back. */
void peers_suspect_route(struct disk_target *dt, uint32_t target, const char *from);
int peers_find(void *arg, uint32_t node, char ret_address[SOCK_TEXT_SIZE]);

/* ---- bench.c: these serve the messages of their names ---- */

void bench_on_disk(struct disk_target *dt, struct rpc_request *take_request);
void bench_on_link(struct disk_target *dt, struct rpc_request *take_request);
void bench_on_sink(struct disk_target *dt, struct rpc_request *take_request);
void bench_on_client(struct disk_target *dt, struct rpc_request *take_request);

/* ---- deletes.c ---- */

void deletes_take(struct disk_target *dt, const struct msg_heartbeat_r *m);
/* Moves a part to trash/. Then calls `done`, unless the target closes. */
typedef void part_deleted_fn(struct disk_target *dt, const struct rec_chunk_ref *part);
void deletes_dead_part(struct disk_target *dt, const struct rec_chunk_ref *part,
                       part_deleted_fn *done);
/* True if a delete that is under way may remove a part of this chunk in this table. */
bool deletes_may_hit(const struct disk_target *dt, const struct chunk_id *id, uint8_t layout);

/* ---- table.c ---- */

void target_table_refresh(struct disk_target *dt);
void target_table_start(struct disk_target *dt);
void target_table_stop(struct disk_target *dt);
/* Applies a shard table reply, and gives the new views to the core. Exposed for tests. */
int target_table_take(struct disk_target *dt, const struct msg_shard_table_r *m);
/* A line for the changes since the last one, once a second. */
void target_table_log(struct disk_target *dt);
/* True if all slots are in sync and up, none moves, and no disk of the shard went back. */
bool table_shard_is_whole(const struct disk_target *dt, const struct shard *s, unsigned layout);
/* True if no absent server can have bytes of the shard. Any target may hold a stray (D31). */
bool table_lacks_no_source(const struct disk_target *dt, struct wire_shardref shard);
/* With the epoch of its chain. The target must have a table. */
struct wire_shardref table_shard_of_chunk(const struct disk_target *dt, const struct chunk_id *id,
                                          uint8_t layout);

/* ---- reports.c ---- */

void reports_start(struct disk_target *dt);
void reports_stop(struct disk_target *dt);
void report_send(struct disk_target *dt, const struct rec_shard_report *report);

/* ---- housekeeping.c ---- */

/* Marks a disk that has accepted a torn block, until the leader has logged its warning (P4). */
#define TORN_FILE "has-torn-blocks"
/* Durably creates an empty file in the target's directory. Blocks on the disk. */
int target_create_marker(const struct disk_target *dt, const char *name);
int housekeeping_start(struct disk_target *dt);
void housekeeping_tick(struct disk_target *dt);
/* Starts the sync work before its time if the journal is nearly full. */
void housekeeping_sync_if_urgent(struct disk_target *dt);
/* Records the latency of a disk operation that began at `since_us`. Any thread. */
void housekeeping_worked(struct disk_target *dt, uint64_t since_us);
void housekeeping_hear(struct disk_target *dt, const struct msg_heartbeat_r *m);
/* Fills in disk_latency and disk_ms. */
void housekeeping_tell_work(struct disk_target *dt, struct msg_heartbeat *m);
/* For how long the disk has not answered; 0 = it does. */
uint64_t housekeeping_silent_ms(const struct disk_target *dt);
bool housekeeping_is_crowded(const struct disk_target *dt); /* less than a tenth is free */
/* A write has found no space. True if trash/ will yield, so that the writer should try again. */
bool housekeeping_make_room(struct disk_target *dt);

#endif
