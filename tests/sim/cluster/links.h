/* The bandwidth of the site's links, and what they may carry while nothing fails. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_LINKS_H
#define CAIRN_TESTS_SIM_CLUSTER_LINKS_H

#include "tests/sim/cluster/site.h"

/* Draws host.link_mbit for a new host. A site with a shape has no limits. */
unsigned links_draw_mbit(bool is_server);

/* Measures one host's link while a transfer runs. */
struct meter {
    const struct host *host;
    uint64_t begun_us, bytes;
};
struct meter meter_begin(const struct host *h);
/* Fails the seed if the link has carried much more than the bytes that `what` needs. */
void meter_judge(const struct meter *m, uint64_t needed_bytes, const char *what);

/* Copies so many files of equal size from the operator's host into cairn:/bulk, and back. No
 * command may fail, no byte may travel twice, and no shard may change. */
void links_copy_in(unsigned count, uint64_t file_bytes);
void links_copy_out(unsigned count, uint64_t file_bytes);
/* On a calm site with a slow link: fills that for some seconds in each direction. */
void links_saturate(void);

#endif
