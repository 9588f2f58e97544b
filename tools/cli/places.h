/* The paths among the words of a command, and the cluster in which they lie. The functions print
 * their errors, and return an exit code. They do not die, because a command continues with the next
 * path after one has failed. One thread. */
#ifndef CAIRN_TOOLS_CLI_PLACES_H
#define CAIRN_TOOLS_CLI_PLACES_H

#include "admin/requests/path.h"
#include "tools/cli/command.h"
#include "tools/cli/confirm.h"

/* Parses the words from `first` on; the caller frees *ret_places. Also finds the cluster of the
 * remote places: that of their mount, else that of cluster_of. Refuses words of different clusters.
 */
int places_parse(const struct arguments *a, unsigned first, struct place **ret_places,
                 char ret_cluster[CLUSTER_TEXT_MAX]);
/* The same for a copy, whose last word may lie in another cluster than the others. Theirs is then
 * `ret_source`; else that is "". */
int places_parse_copy(const struct arguments *a, struct place **ret_places,
                      char ret_cluster[CLUSTER_TEXT_MAX], char ret_source[CLUSTER_TEXT_MAX]);
/* Runs `each` on those words, all of which must be in the cluster. Returns the exit code of the
 * last failure. */
typedef int place_fn(void *arg, struct blocking_client *b, const char *path);
int places_each(const struct arguments *a, unsigned first, place_fn *each, void *arg);
/* The same for all words, to pass on the contents of files. A standby refuses its live files to
 * this kind of session (M2). */
int places_read(const struct arguments *a, place_fn *each);
/* Like places_each, for those that pass `check`. If that refuses one, `each` is not called at all.
 * `confirm` may be NULL; else it decides after all checks whether `each` is called. */
typedef enum verdict places_confirm_fn(void *arg);
int places_change(const struct arguments *a, unsigned first, place_fn *check,
                  places_confirm_fn *confirm, place_fn *each, void *arg);

#endif
