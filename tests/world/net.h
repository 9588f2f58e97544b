/* The paths between hosts. struct host has the loss, the delay and the bandwidth of a host's own
 * link. The rules of world.h apply. */
#ifndef CAIRN_TESTS_WORLD_NET_H
#define CAIRN_TESTS_WORLD_NET_H

#include "tests/world/host.h"

/* Drops all packets in this one direction, without an error. Cuts are counted: the path works again
 * when each has been repaired. A host always reaches itself. */
void net_cut(const struct host *from, const struct host *to);
void net_repair(const struct host *from, const struct host *to);

/* Draws whether one packet arrives. `to` may be NULL: no host has that address. */
bool net_delivers(const struct host *from, const struct host *to);
/* Draws how long so many bytes take. */
uint64_t net_delay_us(const struct host *from, const struct host *to, size_t size);
/* The most bytes that a connection puts on these links in one turn; SIZE_MAX if they have no limit.
 */
size_t net_segment_bytes(const struct host *from, const struct host *to);
/* Queues so many bytes on both links, and returns the time at which they have passed. */
uint64_t net_occupy(struct host *from, struct host *to, size_t size);

#endif
