/* Shared by the files that apply settings (settings.h). Functions with a `why` or with a->why
 * return 0 or a negated err. */
#ifndef CAIRN_SERVICES_MIRROR_SETTINGS_PRIVATE_H
#define CAIRN_SERVICES_MIRROR_SETTINGS_PRIVATE_H

#include "common/base/map.h"
#include "services/mirror/settings.h"

struct applying {
    struct site *site;
    struct blocking_client *files;
    bool applies;
    uint64_t until; /* the older snapshot to which the failover goes back; 0 = the bases */
    struct settings wanted;
    /* The records of the trees that count. Those that come back from their removal are first, so
     * that they win over a later copy of the same export. */
    struct bytes trees;
    struct map named, above; /* the mirrored directories, and their ancestors */
    struct map recreated;    /* source directory -> local one, in the trees that were rolled back */
    unsigned failed;
    int broken; /* the first error after which all must be repeated */
    struct err_text why;
};

/* ---- settings_places.c ---- */

/* Starts a->files, and finds the mirrored directories. Call applying_end in any case. */
int applying_begin(struct applying *a);
/* Returns a->broken. */
int applying_end(struct applying *a);
/* Prints one setting, or with a status why it has failed, and counts that. */
__attribute__((format(printf, 3, 4))) void applying_tell(struct applying *a, int status,
                                                         const char *format, ...);
/* The arguments of "%.*s" for a text of the source. */
#define TEXT_OF(slice) (int)((slice).size % PATH_MAX), (const char *)(slice).data

/* The live local directory with this path; else 0. */
uint64_t place_resolve(struct applying *a, struct slice path);
/* The top of the tree that has this local directory; 0 if it is not mirrored. */
uint64_t place_top(struct applying *a, uint64_t dir);
/* Fills a->recreated. Call it before place_find. */
void places_note_rollbacks(struct applying *a);
/* The local directory for one of the source. It is mirrored, or an ancestor of what is; else 0. */
uint64_t place_find(struct applying *a, uint64_t source, struct slice path);
/* The same for an export, which must be a mirrored export here. */
uint64_t place_find_export(struct applying *a, uint64_t source);
/* True if the local directory exists, is not the root, and is not mirrored. */
bool place_is_outside(struct applying *a, uint64_t dir);
/* True if both are in one export, and `dir` is `ancestor` or lies below it. */
bool place_is_below(struct applying *a, uint64_t dir, uint64_t ancestor);
/* Finds the name of a local directory. */
int place_locate(struct applying *a, uint64_t dir, uint64_t *ret_parent,
                 char ret_name[NAME_LENGTH_MAX + 1]);

/* ---- settings_parents.c ---- */

/* Fills the empty `out` with the records of the source's parents. `old`: those of the last time. */
int parents_fetch(const struct site *source, const struct site *standby, struct slice old,
                  struct bytes *out, struct err_text *why);
/* `shared` is an empty map for its own use. */
void parents_apply(struct applying *a, struct map *shared);

/* ---- settings_clients.c ---- */

void clients_apply(struct applying *a);

#endif
