/* Shared by the files of round.h. The functions return 0 or a negated err, with a text in `why`. */
#ifndef CAIRN_SERVICES_MIRROR_ROUND_PRIVATE_H
#define CAIRN_SERVICES_MIRROR_ROUND_PRIVATE_H

#include "common/base/map.h"
#include "services/mirror/round.h"

struct round {
    struct mirror *m;
    struct blocking_client *receiver;
    uint64_t session;
    struct err_text *why;
    /* The first error that has not ended the round. */
    int worst;
    struct err_text worst_why;
    int64_t fresh_from_ns;       /* as in struct mirror, but 0 in a second pass */
    bool lacks_one_moment;       /* the source could not take its snapshots together */
    struct map copies;           /* a tree's directory -> its struct tree_copy, in round.c */
    bool has_settings;           /* it has saved the source's */
    struct bytes closed_parents; /* of parents_list_closed */
    /* Of own_damage.c. */
    struct map damaged;   /* a tree's directory -> struct bytes of struct damaged_copy */
    struct bytes retries; /* of the tree that has its turn */
    uint64_t stamp;       /* after which it has looked at all files */
};

/* ---- connection.c ---- */

/* Puts `where` in front of the text of an error. Returns `status`. */
int round_error_at(const char *where, int status, struct err_text *why);
#define AT_SOURCE(call, why)  round_error_at("the source", call, why)
#define AT_STANDBY(call, why) round_error_at("this cluster", call, why)
/* As mirror_report, but the source logs it only if it waits for one. */
int mirror_greet(struct mirror *m, struct err_text *why);

/* ---- trees.c ---- */

/* Writes the next version of the record. */
int tree_store(struct round *r, struct rec_mirror_tree *t);
/* Makes the directory and the record of a named path, if it has none. */
int tree_add_named(struct round *r, struct slice named);
/* Puts the tree's path in front of the text of an error. */
void tree_name_error(struct round *r, const struct rec_mirror_tree *t);
/* As in the record site. */
uint32_t trees_share(struct round *r);

/* ---- snap_access.c ---- */

/* Lets no user into the tree's snapshots whom the source keeps out. */
int snap_access_follow(struct round *r, const struct rec_mirror_tree *t);

/* ---- own_damage.c ---- */

/* Looks for files that the standby cannot read, if it has found a loss since the last search. */
int own_damage_find(struct round *r);
/* Those of one tree. The slice is valid until own_damage_end. */
struct slice own_damage_of(const struct round *r, uint64_t tree);
/* The tree has been copied, so each of them is repaired or counts as failed. */
void own_damage_settle(struct round *r, uint64_t tree);
/* Adds the damaged files to t->retries. A repair may empty a file, so a resumed round must see it.
 */
void own_damage_note(struct round *r, struct rec_mirror_tree *t);
/* Returns the next value of site.checked. */
uint64_t own_damage_end(struct round *r);

#endif
