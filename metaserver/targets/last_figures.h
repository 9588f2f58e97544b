/* The last known space of each disk, so that an outage does not look like a full cluster
 * (docs/internals/placement.md, "Room during an outage"). On the loop. */
#ifndef CAIRN_METASERVER_TARGETS_LAST_FIGURES_H
#define CAIRN_METASERVER_TARGETS_LAST_FIGURES_H

#include "metaserver/targets/targets.h"

/* Loads the file of the data directory. If that is missing or damaged, nothing is known. */
struct last_figures *last_figures_create(struct metaserver *m);
void last_figures_destroy(struct last_figures *all); /* NULL is allowed */
/* Follower: takes the leader's figures. There is no reply. */
void last_figures_on_report(struct metaserver *m, struct rpc_request *take_request);
/* A connection to another metaserver has come up. */
void last_figures_on_peer(const struct metaserver *m, struct rpc_peer *peer);

/* The rest is for a ready leader, which calls last_figures_start first in each term. */
void last_figures_start(struct metaserver *m);
void last_figures_tick(struct metaserver *m);
void last_figures_on_heartbeat(struct metaserver *m, const struct target *t,
                               const struct msg_heartbeat *ask);
/* True if this leader or an earlier one has heard more of this process than the heartbeat says. The
 * heartbeat is then late, or its machine was reverted with its memory (H8). */
bool last_figures_are_ahead(const struct metaserver *m, const struct target *t,
                            const struct msg_heartbeat *ask);
/* True if some leader's rollback_wait_is_over since the metaservers were last all down. Until then,
 * their directories may be old copies, and only a disk that is still away may know that (D4). */
bool last_figures_has_met_all(const struct metaserver *m);
/* NULL if nothing is known. Only the figures of space and inodes are set. */
const struct wire_figures *last_figures_of(const struct metaserver *m, const struct target *t);

/* A disk is *away* if it has slots, and the leader does not hear it now. */
struct absence {
    bool is_any;        /* a disk of the class is away */
    bool lacks_figures; /* one of them has no figures */
    bool is_unknown;    /* they cannot be derived for this layout, and the view must not be used */
};
/* The input of room_of: the disks of the layout's class that are heard, and those that are away.
 * targets_look_end releases it. */
struct absence last_figures_look(struct metaserver *m, unsigned layout,
                                 struct leader_view *ret_look);
/* True if a disk of any class is away. */
bool last_figures_any_is_away(struct metaserver *m);

#endif
