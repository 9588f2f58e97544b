/* A ledger: a table of records in shared memory, which outlives the process that writes it. A
 * change needs no system call. A kill at any instruction leaves the old record or the new one.
 * Nothing reaches a disk. One process at a time, and one thread.
 *
 * A record has a kind, a key, a head and a tail. Its head is a struct that later releases may
 * extend: a reader gets zeros for what the writer did not know. */
#ifndef CAIRN_COMMON_BASE_LEDGER_H
#define CAIRN_COMMON_BASE_LEDGER_H

#include "common/base/slice.h"

enum { LEDGER_KINDS = 32, LEDGER_SCRATCH_BYTES = 64 };

struct ledger;

struct ledger_record {
    uint64_t key;
    struct slice head, tail; /* both aligned to 8 bytes */
};

/* Returns the descriptor of a new, empty ledger, or -errno. `format` is the caller's. */
int ledger_make(uint32_t format);
/* Maps it. The descriptor is borrowed. NULL if it has another format, or is damaged. */
struct ledger *ledger_open(int fd, uint32_t format);
/* The records stay. */
void ledger_close(struct ledger *l);

/* Adds or replaces a record; 0 < kind < LEDGER_KINDS. Copies `head` and `tail`, which must not lie
 * in the ledger. Ends the process if memory runs out. */
void ledger_put(struct ledger *l, unsigned kind, uint64_t key, struct slice head,
                struct slice tail);
#define LEDGER_PUT(l, kind, key, head) \
    ledger_put(l, kind, key, slice_of(head, sizeof *(head)), slice_of(NULL, 0))
/* Does nothing if there is no such record. */
void ledger_drop(struct ledger *l, unsigned kind, uint64_t key);
void ledger_drop_all(struct ledger *l, unsigned kind);

/* False if there is none. The record is valid until the next put. `ret_record` may be NULL. */
bool ledger_find(const struct ledger *l, unsigned kind, uint64_t key,
                 struct ledger_record *ret_record);
/* Copies the head into a struct of `size` bytes. */
void ledger_head(const struct ledger_record *record, void *ret_head, size_t size);
/* Both in one. Without a record the struct is zeroed. */
bool ledger_get(const struct ledger *l, unsigned kind, uint64_t key, void *ret_head, size_t size);
/* Visits a copy of each record of the kind, the one written first at first. So `visit` may change
 * the ledger. */
typedef void ledger_visit_fn(void *arg, const struct ledger_record *record);
void ledger_each(const struct ledger *l, unsigned kind, ledger_visit_fn *visit, void *arg);

/* A number above 0 that no process has got from this ledger before. */
uint64_t ledger_new_key(struct ledger *l);
/* LEDGER_SCRATCH_BYTES that a system call can fill directly. The pointer is valid until the next
 * put. */
uint8_t *ledger_scratch(struct ledger *l);

#endif
