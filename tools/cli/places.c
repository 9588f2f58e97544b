/* The paths among the words of a command (places.h).
 *
 * A *place* is a parsed word. It is *remote* if it lies in a cluster. A path in a mount names
 * its cluster, but a *plain* "cairn:/PATH" does not: its `cluster` is "", and cluster_find
 * decides. */
#include "tools/cli/places.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/xalloc.h"
#include "tools/cli/cluster.h"

#include "common/base/banned.h"

static int say_two_clusters(const struct arguments *a, unsigned one, const char *one_cluster,
                            unsigned other, const char *other_cluster)
{
    return complain_text(EXIT_USAGE,
                         "%s is in the cluster %s, but %s is in %s\n"
                         "  run a separate command for each cluster",
                         a->words[one], one_cluster, a->words[other], other_cluster);
}

/* Finds the one cluster of all remote places; "" if no place is remote. */
static int find_cluster(const struct arguments *a, unsigned first, const struct place *places,
                        char ret_cluster[CLUSTER_TEXT_MAX])
{
    enum { NONE = UINT32_MAX };
    char named[CLUSTER_TEXT_MAX];
    unsigned mounted = NONE, plain = NONE;
    for (unsigned i = 0; i < a->word_count - first; i++) {
        if (!places[i].is_remote)
            continue;
        if (!*places[i].cluster)
            plain = i;
        else if (mounted == NONE)
            mounted = i;
        else if (strcmp(places[i].cluster, places[mounted].cluster) != 0)
            return say_two_clusters(a, first + mounted, places[mounted].cluster, first + i,
                                    places[i].cluster);
    }
    *ret_cluster = '\0';
    if (mounted == NONE)
        return plain == NONE ? EXIT_GOOD : cluster_of(a, ret_cluster);
    (void)snprintf(ret_cluster, CLUSTER_TEXT_MAX, "%s", places[mounted].cluster);
    if (plain != NONE && cluster_find(a, named) && strcmp(named, ret_cluster) != 0)
        return say_two_clusters(a, first + mounted, ret_cluster, first + plain, named);
    return EXIT_GOOD;
}

static int parse_words(const struct arguments *a, unsigned first, struct place *places)
{
    int code = EXIT_GOOD;
    for (unsigned i = first; i < a->word_count && code == EXIT_GOOD; i++) {
        int status = place_parse(a->words[i], &places[i - first]);
        if (status == -ERR_CROSS_DEVICE)
            code = complain_text(
                EXIT_USAGE,
                "%s: cannot confirm which directory of the cluster is mounted there\n"
                "  if that directory has been moved, mount it again, or write cairn:/PATH\n"
                "  if it was mounted with the key of another export, use that key\n"
                "  if you cannot read the cluster's key, use sudo",
                a->words[i]);
        else if (status == -ERR_STALE_HANDLE)
            code = complain_text(
                EXIT_ERROR, "%s: its directory has moved\n  enter it again, or write cairn:/PATH",
                a->words[i]);
        else if (status != 0)
            code = complain(status, "%s", a->words[i]);
    }
    return code;
}

/* True if the two names mean different clusters. Their ids are compared, because two names of
 * one cluster would hide a destination that lies within the source. */
static bool are_two_clusters(const char *one, const char *other)
{
    struct client_cluster a, b;
    struct err_text why;
    return client_cluster_parse(one, &a, &why) == 0 && client_cluster_parse(other, &b, &why) == 0 &&
           memcmp(&a.key.cluster, &b.key.cluster, sizeof a.key.cluster) != 0;
}

/* A mount decides the cluster, so --cluster must not name another. */
static int check_option(const struct arguments *a, const char *cluster)
{
    const char *named = option_text(a, "cluster");
    if (!named || !*cluster || strcmp(named, cluster) == 0 || !are_two_clusters(named, cluster))
        return EXIT_GOOD;
    return complain_text(EXIT_USAGE,
                         "the path is in a mount of the cluster %s, but --cluster names "
                         "another one\n  omit --cluster, or write cairn:/PATH",
                         cluster);
}

int places_parse(const struct arguments *a, unsigned first, struct place **ret_places,
                 char ret_cluster[CLUSTER_TEXT_MAX])
{
    struct place *places = xcalloc(a->word_count, sizeof *places);
    int code = parse_words(a, first, places);
    if (code == EXIT_GOOD)
        code = find_cluster(a, first, places, ret_cluster);
    if (code == EXIT_GOOD)
        code = check_option(a, ret_cluster);
    if (code == EXIT_GOOD)
        *ret_places = places;
    else
        free(places);
    return code;
}

/* False unless the word is in a cluster that is known without the other words. */
static bool cluster_of_place(const struct arguments *a, const struct place *place,
                             char ret_cluster[CLUSTER_TEXT_MAX])
{
    (void)snprintf(ret_cluster, CLUSTER_TEXT_MAX, "%s", place->cluster);
    return place->is_remote && (*ret_cluster || cluster_find(a, ret_cluster));
}

int places_parse_copy(const struct arguments *a, struct place **ret_places,
                      char ret_cluster[CLUSTER_TEXT_MAX], char ret_source[CLUSTER_TEXT_MAX])
{
    struct place *places = xcalloc(a->word_count, sizeof *places);
    struct arguments sources = *a;
    sources.word_count--;
    int code = parse_words(a, 0, places);
    bool are_two = code == EXIT_GOOD && cluster_of_place(a, &places[0], ret_source) &&
                   cluster_of_place(a, &places[sources.word_count], ret_cluster) &&
                   are_two_clusters(ret_source, ret_cluster);
    *ret_source = '\0';
    if (code == EXIT_GOOD)
        code = find_cluster(are_two ? &sources : a, 0, places, are_two ? ret_source : ret_cluster);
    if (code == EXIT_GOOD && !are_two)
        code = check_option(a, ret_cluster);
    if (code == EXIT_GOOD)
        *ret_places = places;
    else
        free(places);
    return code;
}

/* Skips the places whose code is not EXIT_GOOD, and sets the codes of the others. */
static void visit(const struct arguments *a, unsigned first, const struct place *places,
                  struct blocking_client *b, place_fn *each, void *arg, int *codes)
{
    for (unsigned i = 0; i < a->word_count - first; i++)
        if (codes[i] == EXIT_GOOD)
            codes[i] = places[i].is_remote
                           ? each(arg, b, places[i].path)
                           : complain_text(EXIT_USAGE,
                                           "%s is not in a cluster\n"
                                           "  use cairn:/PATH or a path inside a mount",
                                           a->words[first + i]);
}

static int check_and_visit(const struct arguments *a, unsigned first, const struct place *places,
                           struct blocking_client *b, place_fn *check, places_confirm_fn *confirm,
                           place_fn *each, void *arg)
{
    unsigned count = a->word_count - first;
    int *codes = xcalloc(count + 1, sizeof *codes), code = EXIT_GOOD;
    enum verdict verdict = VERDICT_PROCEED;
    if (check)
        visit(a, first, places, b, check, arg, codes);
    for (unsigned i = 0; i < count; i++)
        if (codes[i] == EXIT_REFUSED)
            verdict = VERDICT_REFUSED;
    if (confirm && verdict == VERDICT_PROCEED)
        verdict = confirm(arg);
    if (verdict == VERDICT_PROCEED)
        visit(a, first, places, b, each, arg, codes);
    for (unsigned i = 0; i < count; i++)
        code = codes[i] != EXIT_GOOD ? codes[i] : code;
    free(codes);
    return verdict == VERDICT_REFUSED ? EXIT_REFUSED : code;
}

typedef int connect_fn(const char *cluster, struct blocking_client **ret_client);

static int connect_and_visit(const struct arguments *a, unsigned first, connect_fn *start,
                             place_fn *check, places_confirm_fn *confirm, place_fn *each, void *arg)
{
    char cluster[CLUSTER_TEXT_MAX] = "";
    struct blocking_client *b = NULL;
    struct place *places;
    int code = places_parse(a, first, &places, cluster);
    if (code != EXIT_GOOD)
        return code;
    if (*cluster)
        code = start(cluster, &b);
    if (code == EXIT_GOOD)
        code = check_and_visit(a, first, places, b, check, confirm, each, arg);
    free(places);
    int status = b ? blocking_stop(b) : 0;
    return code == EXIT_GOOD && status != 0 ? complain(status, "closing") : code;
}

int places_change(const struct arguments *a, unsigned first, place_fn *check,
                  places_confirm_fn *confirm, place_fn *each, void *arg)
{
    return connect_and_visit(a, first, connect_to, check, confirm, each, arg);
}

int places_read(const struct arguments *a, place_fn *each)
{
    return connect_and_visit(a, 0, connect_copying, NULL, NULL, each, NULL);
}

int places_each(const struct arguments *a, unsigned first, place_fn *each, void *arg)
{
    return places_change(a, first, NULL, NULL, each, arg);
}
