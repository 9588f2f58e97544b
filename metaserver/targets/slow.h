/* Finds slow chunkservers. A heartbeat is small, and gets through where data does not. So when a
 * client waits for a chain, the leader probes its servers and some others with 64 KiB in each
 * direction. It probes a late server again through two fast ones, so that no server is blamed for
 * the leader's bad route or for one bad relay (B2). The planner acts on the result
 * (cluster/aside.c). On the loop of the leader. */
#ifndef CAIRN_METASERVER_TARGETS_SLOW_H
#define CAIRN_METASERVER_TARGETS_SLOW_H

#include "metaserver/node/metaserver.h"

/* A disk that has completed nothing for so long hangs. Its chains then wait for its lease (3.5 s),
 * and no call shall take 8 s. */
enum { SLOW_HANG_MS = 3000 };

/* A client reports that a chain is late. Replies at once, and may start a probe. */
void slow_on_late(struct metaserver *m, struct rpc_request *take_request);
/* `reporter` says that `target` acknowledges nothing. But the reporter may be the slow one (B13).
 * True if a recent probe found both fast. Else this may start a probe, and the report comes
 * again. */
bool slow_may_accuse(struct metaserver *m, uint32_t reporter, uint32_t target);
/* Judges the disks by their heartbeats, and probes slow targets again. The interval grows from a
 * minute to an hour, because an idle server looks well, and would flap (B5). */
void slow_tick(struct metaserver *m);
void slow_stop(struct metaserver *m);

#endif
