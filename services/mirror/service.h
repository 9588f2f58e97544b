/* The service cairn-mirror: it runs the rounds of a standby, and keeps the source informed. One
 * thread. */
#ifndef CAIRN_SERVICES_MIRROR_SERVICE_H
#define CAIRN_SERVICES_MIRROR_SERVICE_H

/* Runs until run_is_interrupted. Returns an exit code. */
int mirror_serve(const char *cluster);

#endif
