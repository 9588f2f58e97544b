/* The trial of the installed program, which a mount runs as a child before a handover. */
#ifndef CAIRN_FUSE_TRIAL_H
#define CAIRN_FUSE_TRIAL_H

/* Takes the words behind INHERITANCE_TRIAL. Returns 0 if this program could be the successor.
 * Otherwise it prints why not, and returns 1. */
[[nodiscard]] int trial_run(const char *format, const char *origin, const char *cluster);

#endif
