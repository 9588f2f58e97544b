/* Resolves the arguments of a copy to its ends: the sources and the target. Runs before the engine
 * starts, on the command's own thread. */
#ifndef CAIRN_TOOLS_COPY_ENDS_H
#define CAIRN_TOOLS_COPY_ENDS_H

#include "admin/requests/path.h"
#include "transfer/transfer.h"

struct ends {
    struct blocking_client *client;
    const char *cluster;
};

/* All of them return 0 or a negated err. */

/* Looks up an argument. `word` is as the user wrote it, `place` is from place_parse. `follows`:
 * follow a symbolic link at its end. */
int ends_find(const struct ends *e, const char *word, const struct place *place, bool follows,
              struct end *ret_end);
/* The same without following anything, also where it ends in "/". */
int ends_find_itself(const struct ends *e, const struct place *place, struct end *ret_end);
/* Looks up `name` in the directory `end`. */
int ends_below(const struct ends *e, const struct end *end, const char *name, struct end *ret_end);
/* Whether both are the same, or one contains the other. False unless both are in the cluster. */
int ends_overlap(const struct ends *e, const struct end *one, const struct end *other,
                 bool *ret_overlap);
/* lost+found does not count. */
int ends_is_empty(const struct ends *e, const struct end *end, bool *ret_empty);
/* A text that identifies a source, however its path was written; for temporary_mark. */
void ends_identity(const struct ends *e, const struct end *end, char ret_text[PATH_MAX + 64]);

#endif
