/* The write lists that leaders of release 0.9.1 have logged. Only on a ready leader. */
#ifndef CAIRN_METASERVER_SESSIONS_PREVIOUS_RELEASE_H
#define CAIRN_METASERVER_SESSIONS_PREVIOUS_RELEASE_H

#include <stdint.h>

struct metaserver;
struct session_state;

enum write_list { WRITE_LIST_NONE, WRITE_LIST_LOGGED, WRITE_LIST_ERASING };

/* Call it for each session of an earlier term. */
void previous_release_find_write_list(struct metaserver *m, struct session_state *s);
/* Call it at each tick. It tries again after a failure. */
void previous_release_erase_write_list(struct metaserver *m, struct session_state *s);
/* Call it before the session gets a write delegation, or a batch of it is proposed. False: that
 * must not happen yet, but may after one log entry. */
bool previous_release_lets_write(const struct metaserver *m, uint64_t session);

#endif
