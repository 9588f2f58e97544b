/* The world of sim-deleg: mounts that share one file, each with a kernel that has pages and locks
 * them as Linux does, a client with client/pure/deleg.h and fuse/kernel/barrier.h, and a leader
 * with metaserver/leases/deleg_table.h. Chunks are a plain array.
 *
 * The file is counted in units, two to a page. A unit has the number of the write that it comes
 * from. The first units are overwritten in place, behind them everybody appends. */
#ifndef CAIRN_TESTS_SIM_DELEG_SIM_H
#define CAIRN_TESTS_SIM_DELEG_SIM_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/prng.h"
#include "client/pure/deleg.h"
#include "metaserver/leases/deleg_table.h"

enum {
    MOUNTS = 3,
    THREADS = 4,
    UNIT = DELEG_PAGE / 2,
    PLACES = 8,   /* units that are overwritten */
    UNITS = 4096, /* no appends beyond */
    OP_UNITS = 6, /* at most, of one operation */
    OPS = 1 << 16,
    SLOTS = 3, /* for write-backs, in a kernel that copies them */
    SHARED_INODE = 1,
    OTHER_INODE = 2, /* of a file that only causes write-backs */
    NO_THREAD = -1,
};

/* Zeroed, until the seed ends: what was on its way to a dead receiver needs no care. */
void *alloc(size_t size);

/* ---- events ---- */

typedef void event_fn(void *arg, uint64_t number);
/* `mount`: the event is lost when it dies; -1 = never. */
void after_us(uint64_t us, int mount, event_fn *fn, void *arg, uint64_t number);
extern uint64_t now_us;
extern struct prng chance;
uint64_t between(uint64_t low, uint64_t high);
bool one_in(unsigned count);
void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* ---- what must be true ---- */

enum op_kind { OP_READ = 1, OP_WRITE, OP_APPEND, OP_STORE, OP_OPEN, OP_CLOSE };

/* For a read: what it may not be older than. */
struct floor {
    uint64_t asked_us, began_us[OP_UNITS], size;
};
uint32_t op_begin(int mount, enum op_kind kind, uint32_t count);
void op_end(uint32_t op, uint32_t from); /* a write: it stands there */
void oracle_floor(struct floor *ret, uint32_t from, uint32_t count);
void oracle_read(const struct floor *floor, uint32_t from, uint32_t count, const uint32_t *values,
                 uint32_t seen_size);
void oracle_lost(int mount); /* what it has written and not told may be gone */
void oracle_end(void);
/* Figures of all seeds. */
extern uint64_t reads_judged, appends_kept;

/* ---- chunks and leader ---- */

extern uint32_t stored[UNITS], stored_size;
/* Writes what is not 0. False: the session has ended. */
bool chunks_write(int mount, uint64_t session, const uint32_t *units, uint32_t size);
bool chunks_is_allowed(int mount, uint64_t session); /* what the leader has told them */

void leader_start(void);
void leader_change(void); /* another one, who knows nothing */
void leader_stop(void);
void leader_forget(int mount); /* its process has died */
/* Messages of clients; `session` is the client's number, `leased` what it said last. */
void leader_on_alive(int mount, uint64_t session, uint64_t leased, uint64_t sent_us);
void leader_on_claim(int mount, uint64_t session, uint64_t leased, uint8_t deleg_mode,
                     uint64_t call);
void leader_on_open(int mount, uint64_t session, uint64_t leased, int thread);
extern uint64_t sessions_ended;

/* ---- client ---- */

struct request {
    struct list node;
    int mount, thread; /* NO_THREAD: a write-back, a truncate or a marker */
    uint64_t inode, marker;
    struct deleg_call call;
    uint32_t from, count; /* units */
    uint32_t op;          /* of a write: what the units become */
    uint32_t page_units[2];
    bool appends;
    /* the answer */
    uint32_t placed, size, values[2];
};

void client_start(int mount);
void client_stop(int mount); /* it is stopped (SIGSTOP) or goes on */
void client_request(struct request *take_request);
void client_replied(const struct request *r);
struct heard {
    uint64_t session, leased, sent_us;
};
void client_heard(int mount, struct heard *take_heard);
void client_granted(int mount, uint8_t deleg_mode, uint64_t call);
void client_opened(int mount, int thread, uint8_t deleg_mode);
void client_recalled(int mount);
void client_invalidated(int mount);
/* Its kernel may show pages that nobody takes from it (L19). */
bool client_is_doubtful(int mount);
/* A handle for writing was opened or released, on a kernel that copies write-backs. */
void client_handle_changed(int mount, uint64_t inode, bool is_open);
void client_die(int mount);
bool client_is_invalidating(int mount);
bool client_is_idle(int mount);
void client_open(int mount, int thread);

/* ---- kernel ---- */

struct request *request_new(int mount, int thread, enum deleg_kind kind, uint32_t from,
                            uint32_t count);
void kernel_start(int mount);
void kernel_die(int mount);
void kernel_poll(int mount); /* waiting threads try again */
void kernel_answered(struct request *take_request);
/* The same, when it has dropped the pages where an append stands. */
void kernel_drop(struct request *take_request);
void kernel_opened(int mount, int thread);
void kernel_inval(int mount, const struct deleg_range *ranges, unsigned count);
bool kernel_is_writer(int mount);
bool kernel_is_idle(int mount);
void kernel_finish(bool is_end); /* no further operations */
void kernel_close(void);         /* what was changed through mappings is written back */
extern uint64_t operations;

/* ---- the write-backs of a kernel before Linux 6.16 ---- */

void copies_start(int mount, bool has_other_file);
void copies_send(struct request *take_request);
void copies_answered(const struct request *r); /* a write-back or a truncate */
void copies_mark(int mount, uint64_t inode, uint64_t marker);
void copies_block(int mount, bool truncates); /* an fsync or a truncate begins */
bool copies_are_blocked(int mount);
void copies_recall_other(int mount); /* the other file's writer pauses */
void copies_finish(int mount);       /* it ends */

#endif
