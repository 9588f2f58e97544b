/* Decides which paths a copy takes (filter.h). A path must pass two tests:
 *
 * 1. The *rules*, which are rsync's patterns. The first that matches includes or excludes the
 *    path, and without a match the path is included. "*", "?" and "[a-z]" do not match a slash,
 *    but "**" does. Without one of these, a backslash is an ordinary character.
 *    A leading slash anchors a pattern at the top of the copy, and a trailing one
 *    limits it to directories. "dir" with a slash and three stars means that directory and all
 *    in it.
 * 2. The list of *names*, if there is one. The path must be listed, lie below a listed
 *    directory, or be a directory on the way to a listed path. f->met records which names the
 *    walk has found. */
#include "transfer/filter.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <wctype.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

/* ---- patterns ---- */

/* If a class such as [:digit:] begins at `at`, notes whether it has `c`, and returns its last
 * character. Otherwise returns NULL. */
static const char *match_class(const char *at, char c, bool *found)
{
    const char *end = strncmp(at, "[:", 2) == 0 ? strchr(at + 2, ']') : NULL;
    if (!end || end == at + 2 || end[-1] != ':')
        return NULL;
    char *name = xstrndup(at + 2, (size_t)(end - at - 3));
    *found |= (unsigned char)c < 0x80 && iswctype((unsigned char)c, wctype(name));
    free(name);
    return end;
}

/* Matches `c` against a set such as [a-z] or [!0-9]. `at` points behind the "[". Returns what
 * follows the "]", or NULL if there is none; the "[" is then an ordinary character. */
static const char *match_set(const char *at, char c, bool *ret_match)
{
    bool is_not = *at == '!' || *at == '^', found = false;
    at += is_not;
    for (const char *first = at; *at != ']' || at == first; at++) {
        const char *class_end = match_class(at, c, &found);
        if (class_end) {
            at = class_end;
            continue;
        }
        if (*at == '\\' && at[1])
            at++;
        if (!*at)
            return NULL;
        unsigned char low = (unsigned char)*at, high = low;
        if (at[1] == '-' && at[2] && at[2] != ']') {
            high = (unsigned char)at[2];
            at += 2;
        }
        found |= low <= (unsigned char)c && (unsigned char)c <= high;
    }
    *ret_match = found != is_not && c != '/';
    return at + 1;
}

/* `steps` bounds the time that a pattern with many stars can take. */
static bool match(const char *pattern, const char *text, unsigned *steps)
{
    for (; *pattern; text++) {
        bool is_equal = false;
        const char *behind;
        if (*steps == 0)
            return false;
        --*steps;
        if (*pattern == '*') {
            bool any = pattern[1] == '*';
            while (*pattern == '*')
                pattern++;
            for (;; text++) {
                if (match(pattern, text, steps))
                    return true;
                if (!*text || (*text == '/' && !any))
                    return false;
            }
        }
        if (!*text)
            return false;
        if (*pattern == '[' && (behind = match_set(pattern + 1, *text, &is_equal)) != NULL) {
            pattern = behind;
        } else if (*pattern == '?') {
            is_equal = *text != '/';
            pattern++;
        } else {
            pattern += *pattern == '\\' && pattern[1];
            is_equal = *pattern++ == *text;
        }
        if (!is_equal)
            return false;
    }
    return !*text;
}

enum { STEPS_MAX = 100000 };

static bool matches(const char *pattern, const char *text)
{
    unsigned steps = STEPS_MAX;
    return strpbrk(pattern, "*?[") ? match(pattern, text, &steps) : strcmp(pattern, text) == 0;
}

/* Matches the whole path or, unless `is_anchored`, any end of it that begins after a slash. Leading
 * stars that cross slashes, and the slash after them, may then also stand for nothing. */
static bool matches_from(const char *pattern, const char *path, bool is_anchored)
{
    size_t stars = strspn(pattern, "*");
    unsigned steps = STEPS_MAX;
    if (!is_anchored && stars >= 2 && pattern[stars] == '/' &&
        match(pattern + stars + 1, path, &steps))
        return true;
    while (!matches(pattern, path)) {
        const char *slash = is_anchored ? NULL : strchr(path, '/');
        if (!slash)
            return false;
        path = slash + 1;
    }
    return true;
}

static bool rule_matches(const char *rule, const char *path, bool is_dir)
{
    bool is_anchored = *rule == '/';
    rule += is_anchored;
    size_t size = strlen(rule);
    char *pattern = xstrdup(rule);
    if (size > 1 && pattern[size - 1] == '/') {
        pattern[--size] = '\0';
        if (!is_dir) {
            free(pattern);
            return false;
        }
    }
    bool found;
    if (size > 4 && strcmp(pattern + size - 4, "/***") == 0) {
        found = matches_from(pattern, path, is_anchored);
        pattern[size - 4] = '\0';
        found = found || (is_dir && matches_from(pattern, path, is_anchored));
    } else if (is_anchored || strchr(pattern, '/') || strstr(pattern, "**")) {
        found = matches_from(pattern, path, is_anchored);
    } else {
        const char *slash = strrchr(path, '/');
        found = matches(pattern, slash ? slash + 1 : path);
    }
    free(pattern);
    return found;
}

void filter_add(struct filter *f, const char *pattern, bool include)
{
    if ((*pattern == '+' || *pattern == '-') && pattern[1] == ' ' && pattern[2]) {
        include = *pattern == '+';
        pattern += 2;
    }
    f->rules = xrealloc(f->rules, (f->rule_count + 1) * sizeof *f->rules);
    f->rules[f->rule_count] = (struct filter_rule){strdup(pattern), include};
    CHECK(f->rules[f->rule_count++].pattern);
}

/* ---- names ---- */

void filter_name(struct filter *f, const char *path)
{
    while (*path == '/' || (path[0] == '.' && (path[1] == '/' || !path[1])))
        path++;
    size_t size = strlen(path);
    while (size > 0 && path[size - 1] == '/')
        size--;
    if ((f->name_count & (f->name_count - 1)) == 0) { /* full: it doubles */
        f->names = xrealloc(f->names, (f->name_count ? 2 * f->name_count : 1) * sizeof *f->names);
    }
    f->names[f->name_count] = strndup(path, size);
    CHECK(f->names[f->name_count++]);
    f->has_names = true;
}

/* Sorts the end of a path first, then the slash, and then all other bytes. So the contents of a
 * directory follow it at once: "a", "a/b", "a-b". */
static int compare_paths(const char *a, const char *b)
{
    while (*a && *a == *b) {
        a++;
        b++;
    }
    unsigned x = *a == '/' ? 1 : (unsigned char)*a + (*a ? 1u : 0),
             y = *b == '/' ? 1 : (unsigned char)*b + (*b ? 1u : 0);
    return x < y ? -1 : x > y;
}

static int compare_names(const void *a, const void *b)
{
    return compare_paths(*(char *const *)a, *(char *const *)b);
}

void filter_ready(struct filter *f)
{
    if (f->name_count > 1)
        qsort(f->names, f->name_count, sizeof *f->names, compare_names);
    f->met = xcalloc(f->name_count + 1, sizeof *f->met);
}

/* Whether `path` is `above` or lies in it. */
static bool is_below(const char *path, const char *above)
{
    size_t size = strlen(above);
    return size == 0 || (strncmp(path, above, size) == 0 && (!path[size] || path[size] == '/'));
}

/* True if the list has the path, an ancestor of it or, for a directory, a path below it. */
static bool is_named(const struct filter *f, const char *path, bool is_dir)
{
    size_t low = 0, high = f->name_count;
    while (low < high) { /* the first name that does not come before the path */
        size_t middle = low + (high - low) / 2;
        if (compare_paths(f->names[middle], path) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (low < f->name_count && strcmp(f->names[low], path) == 0)
        f->met[low] = true;
    if (low < f->name_count &&
        (strcmp(f->names[low], path) == 0 || (is_dir && is_below(f->names[low], path))))
        return true;
    /* Search for each ancestor: it sorts before the path, but not always directly before. */
    char *above = xstrdup(path);
    bool found = false;
    for (char *slash; !found && (slash = strrchr(above, '/')) != NULL;) {
        *slash = '\0';
        const char *key = above;
        found = bsearch(&key, f->names, f->name_count, sizeof *f->names, compare_names) != NULL;
    }
    free(above);
    return found || (f->name_count > 0 && !*f->names[0]); /* "." names everything */
}

static bool rules_take(const struct filter *f, const char *path, bool is_dir)
{
    for (size_t i = 0; i < f->rule_count; i++)
        if (rule_matches(f->rules[i].pattern, path, is_dir))
            return f->rules[i].include;
    return true;
}

bool filter_takes(const struct filter *f, const char *path, bool is_dir)
{
    return (!f->has_names || is_named(f, path, is_dir)) && rules_take(f, path, is_dir);
}

/* True if patterns exclude a directory above the path, so that the walk never reached it. */
static bool is_passed_over(const struct filter *f, const char *path)
{
    char *above = xstrdup(path);
    bool is_taken = true;
    for (char *slash; is_taken && (slash = strrchr(above, '/')) != NULL;) {
        *slash = '\0';
        is_taken = rules_take(f, above, true);
    }
    free(above);
    return !is_taken;
}

const char *filter_missing(const struct filter *f, size_t *cursor)
{
    while (*cursor < f->name_count) {
        size_t i = (*cursor)++;
        const char *name = f->names[i];
        bool is_again = i > 0 && strcmp(f->names[i - 1], name) == 0;
        if (*name && !f->met[i] && !is_again && !is_passed_over(f, name))
            return name;
    }
    return NULL;
}

void filter_release(struct filter *f)
{
    for (size_t i = 0; i < f->rule_count; i++)
        free(f->rules[i].pattern);
    for (size_t i = 0; i < f->name_count; i++)
        free(f->names[i]);
    free(f->rules);
    free(f->names);
    free(f->met);
    *f = (struct filter){0};
}
