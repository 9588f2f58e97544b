/* What one seed does. Each runs as the first thread of the world, and returns if all is well. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_STORY_H
#define CAIRN_TESTS_SIM_CLUSTER_STORY_H

#include <stdint.h>

enum { SCENE_CALLS = 150 }; /* of story_aim, to the disks of all servers */

struct story {
    uint64_t seed;
    uint64_t length_us; /* of the faults of story_storm */
    unsigned years;     /* of story_years */
    const char *drill;  /* for story_drill: a name, or "all" */
    /* For story_aim, which numbers the calls to the disks from 1; and likewise for points.h. */
    unsigned cut;    /* the one call at which the power is cut; 0 = see `stride` */
    unsigned stride; /* a cut at one of so many calls, each in a forked process */
};

/* Faults and actions by lot, perhaps a disaster or two, and the verdict. */
void story_storm(void *story);
/* A short scene of workloads and actions on a small cluster, with power cuts aimed at its calls. */
void story_aim(void *story);
/* Fills a cluster of small, unequal disks, and compares what fits with what df has promised. */
void story_fill(void *story);
/* Years of work, snapshots and replaced hardware, in which nothing may grow. */
void story_years(void *story);

/* Stages one hazard (drill.h). With "all", consecutive seeds play the drills in turn. */
void story_drill(void *story);
/* How many drills this name chooses. It may be "all", or a shell pattern. */
unsigned story_drill_count(const char *name);
/* Prints the name of each drill. */
void story_list_drills(void);

/* Of main.c: forks. The child gets false, and runs to the end of its story. The parent gets true
 * when the child has succeeded; else it ends, too. */
bool story_fork(void);

#endif
