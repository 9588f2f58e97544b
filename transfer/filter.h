/* Which names of a tree are copied: rsync's patterns, the first that matches decides; and a list of
 * names. Pure.
 *
 *   *.o        any name that ends so, at any depth      build/   directories only
 *   /a         only at the top of what is copied        a/b      "b" in an "a", at any depth
 *   *  ?  [a-z]  do not match "/"; "**" does; "\" takes the next character as it is
 *   a/ and three stars: the directory "a" and all that is in it
 *
 * What is in a directory that is left out is not looked at. */
#ifndef CAIRN_TRANSFER_FILTER_H
#define CAIRN_TRANSFER_FILTER_H

#include <stdbool.h>
#include <stddef.h>

struct filter_rule {
    char *pattern;
    bool include;
};

struct filter {
    struct filter_rule *rules;
    size_t rule_count;
    char **names; /* of filter_name, sorted by filter_ready */
    size_t name_count;
    bool *met;      /* of each name: filter_takes was asked for it */
    bool has_names; /* then what is not among them is left out */
};

/* Appends a rule. Copies the pattern. */
void filter_add(struct filter *f, const char *pattern, bool include);
/* Adds a path below the top to the list of names. A directory includes its contents. A leading "./"
 * or "/" and a trailing "/" are ignored. */
void filter_name(struct filter *f, const char *path);
/* Once, after the last filter_name. */
void filter_ready(struct filter *f);
void filter_release(struct filter *f);

/* True if the name is to be copied. `path` is below the top, without a leading "/": "a/b". */
bool filter_takes(const struct filter *f, const char *path, bool is_dir);
/* After the walk: yields the next listed name that was not found, unless patterns exclude a
 * directory above it. Start with *cursor = 0; NULL at the end. */
const char *filter_missing(const struct filter *f, size_t *cursor);

#endif
