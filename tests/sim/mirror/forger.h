/* What the scenes tell the forger, which is in the image of the metaserver. */
#ifndef CAIRN_TESTS_SIM_MIRROR_FORGER_H
#define CAIRN_TESTS_SIM_MIRROR_FORGER_H

/* Which listing advances in tiny steps, and never ends. */
enum endless { ENDLESS_NONE, ENDLESS_CHANGES, ENDLESS_NAMES, ENDLESS_SKIPS };

bool probe_forges(void);
enum endless probe_endless(void);

#endif
