/* Decides whether a writer that finds no space waits for the trash, or gets ENOSPC (T9). A part of
 * the plan in trash_plan.h. Pure; one thread.
 *
 * The leader does not know how much a refused writer needs, and assumes a tenth of the disk. A
 * round is *vain* if it began for such a writer and cannot free that much. The rule is that writers
 * wait until three rounds in a row were vain. A round that can free nothing for them, while no
 * deletes are under way, ends the wait at once.
 *
 * The count starts again when a round frees enough, or when no disk has refused a write for 10 s.
 * After the writers have got their error, 16 MiB of new trash earns them two more rounds.
 *
 * For example, a full disk of 1,000 GiB has 5 GiB of trash. Round 1 is vain, and keeps a trash that
 * small. Round 2 takes all of it, and is vain, too. When the writer has filled that space, the
 * trash is empty, and the writer gets ENOSPC. A user then removes 200 GiB, so writers wait again,
 * and the next round frees enough, which resets the count. */
#ifndef CAIRN_METASERVER_CLUSTER_TRASH_WRITERS_H
#define CAIRN_METASERVER_CLUSTER_TRASH_WRITERS_H

#include <stdint.h>

/* Start with zeros. */
struct trash_writers {
    unsigned vain_rounds; /* in a row */
    uint64_t refused_ms;  /* when a disk last refused a write */
    uint64_t trash_low;   /* the smallest size of the trash since the last round began, in bytes */
};

/* Call it at each step. `has_refusal`: a disk has refused a write or a reservation. */
void trash_writers_observe(struct trash_writers *w, uint64_t now_ms, uint64_t trash_bytes,
                           bool has_refusal);
/* Call it when any round begins. */
void trash_writers_begin_round(struct trash_writers *w, uint64_t trash_bytes);
/* Call it when a round for a writer ends. `suffices`: it frees all that a refusing disk needs.
 * `may_help`: the round or earlier deletes free at least some space. */
void trash_writers_end_round(struct trash_writers *w, bool suffices, bool may_help);
/* False: writers get their error instead of waiting for another round. */
bool trash_writers_may_wait(const struct trash_writers *w);
/* True after a vain round. The next round may then take the last of a disk's trash. */
bool trash_writers_have_waited(const struct trash_writers *w);

#endif
