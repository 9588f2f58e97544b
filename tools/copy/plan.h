/* Checks the arguments of `cairn cp` and `sync`, and turns them into a struct run (transfer.h). */
#ifndef CAIRN_TOOLS_COPY_PLAN_H
#define CAIRN_TOOLS_COPY_PLAN_H

#include "tools/cli/command.h"
#include "tools/copy/ends.h"

struct copy_plan {
    const struct arguments *a;
    struct place *places; /* of its words */
    struct ends from, to; /* the same, unless the copy is between two clusters */
    struct run run;       /* tops has room for all words */
    bool recursive;
};

/* Both fill p->run, print any error, and return an exit code. cp skips a bad source, so run.tops
 * may have entries after an error, too. */
int plan_cp(struct copy_plan *p);
int plan_sync(struct copy_plan *p);

#endif
