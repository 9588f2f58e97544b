/* Shared by the files of round.h. The functions return 0 or a negated err, with a text in `why`. */
#ifndef CAIRN_TOOLS_MIRROR_ROUND_PRIVATE_H
#define CAIRN_TOOLS_MIRROR_ROUND_PRIVATE_H

#include "tools/mirror/round.h"

struct round {
    struct mirror *m;
    struct blocking_client *receiver;
    uint64_t session;
    struct err_text *why;
};

/* ---- connection.c ---- */

/* Puts `where` in front of the text of an error. Returns `status`. */
int round_error_at(const char *where, int status, struct err_text *why);
#define AT_SOURCE(call, why)  round_error_at("the source", call, why)
#define AT_STANDBY(call, why) round_error_at("this cluster", call, why)

/* ---- trees.c ---- */

/* Writes the next version of the record. */
int tree_store(struct round *r, struct rec_mirror_tree *t);
/* Makes the directory and the record of each named path that has none. */
int trees_add_named(struct round *r);

#endif
