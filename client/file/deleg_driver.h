/* The turns of a mount with its files: between deleg.h, the gate of data.c, and the leader. A
 * turn outlives the open files, for the kernel keeps pages. Only who has set client_on_inval takes
 * turns: tools have no pages above them, and write only to files that they have made. */
#ifndef CAIRN_CLIENT_FILE_DELEG_DRIVER_H
#define CAIRN_CLIENT_FILE_DELEG_DRIVER_H

#include "client/core/state.h"
#include "client/core/upcalls.h"

struct data_call;

void delegs_init(struct client *c);
void delegs_release(struct client *c);

/* ---- for the gate ---- */

bool delegs_may_run(const struct data_call *call);
/* Though others wait in front of it. */
bool delegs_overtakes(const struct data_call *call);
void delegs_ran(const struct data_call *call);
/* It is a read into the kernel's pages. */
bool delegs_fills_pages(const struct data_call *call);
/* The file was cut, and this read must end with an error, upon which the kernel asks once more. It
 * has dropped pages since it asked: so it would not believe a short answer, and show zeros. */
bool delegs_is_asked_anew(const struct data_call *call);
/* Calls wait, or something has ended: goes on with what there is to do. May run calls. */
void delegs_check(struct client *c, uint64_t inode);

/* ---- for opens and writes ---- */

/* Nobody else has changed the file since it was open here, and the leader still counts it as open:
 * it may be opened without asking. Then its attributes and chunks are known. */
bool delegs_reopen(struct client_file *f);
/* `hold`: what the answer to an open or create says. `is_counted`: the leader knows still that the
 * file is open here. */
void delegs_opened(struct client *c, uint64_t inode, uint8_t hold, bool is_counted);
/* Nobody here uses the file any more. The leader is told if it would not ask. */
void delegs_closed(const struct client_file *f);
/* Its last name was removed here, and it is not open. `is_said`: to the leader, with the removal.
 */
void delegs_removed(struct client *c, uint64_t inode, bool is_said);
/* This mount holds the file, for reading at least. */
bool delegs_has(const struct client *c, uint64_t inode);
/* It is read here, or about to be: nobody may open it for writing yet. */
bool delegs_bar_writers(const struct client *c, uint64_t inode);
/* Others may have it though it was ours, and the kernel shows the pages that it has: nobody may
 * open it yet. */
bool delegs_is_doubtful(const struct client *c, uint64_t inode);
/* The kernel may go by its attributes for a moment. */
bool delegs_may_show(const struct client *c, uint64_t inode);
/* The session in which it was ours has ended. Pages that the kernel still writes back are older
 * than what others write now (L16). */
bool delegs_was_lost(const struct client *c, uint64_t inode);
/* D9: a client that has died may have left bytes in chunks that the metadata does not know of. The
 * leader says so with each open and claim. It ends when the file has a new chunk generation. */
bool delegs_is_unclean(const struct client *c, uint64_t inode);
void delegs_set_unclean(struct client *c, uint64_t inode, bool is_unclean);

/* ---- for the session ---- */

/* All files are given back: another number, or we are not heard any more. */
void delegs_recall_all(struct client *c, bool was_silent);
bool delegs_hold_nothing(const struct client *c);
/* Before a keep-alive's answer prolongs what is believed. */
void delegs_look_for_silence(struct client *c);

#endif
