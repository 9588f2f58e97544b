/* A job that applies one cold rule, at the leader. On the loop. */
#ifndef CAIRN_METASERVER_MOVER_COOLING_H
#define CAIRN_METASERVER_MOVER_COOLING_H

#include "metaserver/mover/layout_run.h"

struct cooling *cooling_create(struct reconciler *r, struct layout_job_run *run,
                               const struct job *job);
void cooling_destroy(struct metaserver *m, struct cooling *take_cooling); /* NULL is allowed */
/* Takes further chunks in hand. True if nothing is left; `end` then has the counts. */
bool cooling_go_on(struct metaserver *m, struct cooling *c, struct msg_job_end *end);
/* Advances the chunks in hand. */
void cooling_tend(struct metaserver *m, struct cooling *c);
/* Adds the chunks in hand to `blocked`, by their reason. Returns how many are being written. */
uint32_t cooling_count(const struct metaserver *m, const struct cooling *c,
                       uint32_t blocked[JOB_REASONS_END]);

#endif
