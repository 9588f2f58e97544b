/* The paths between hosts. struct host has the loss and the delay of a host's own link. The rules
 * of world.h apply. */
#ifndef CAIRN_TESTS_WORLD_NET_H
#define CAIRN_TESTS_WORLD_NET_H

#include "tests/world/host.h"

/* Drops all packets in this one direction, without an error. Cuts are counted: the path works again
 * when each has been mended. A host always reaches itself. */
void net_cut(const struct host *from, const struct host *to);
void net_mend(const struct host *from, const struct host *to);

/* Draws whether one packet arrives. `to` may be NULL: no host has that address. */
bool net_delivers(const struct host *from, const struct host *to);
/* Draws how long so many bytes take. */
uint64_t net_delay_us(const struct host *from, const struct host *to, size_t size);

#endif
