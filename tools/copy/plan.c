/* Turns the arguments (*words*) of `cairn cp` and `cairn sync` into the work of the copy engine
 * (plan.h).
 *
 * An *end* is a resolved source or target: its `mode` is 0 if nothing is there, and it is
 * *remote* if it is in a cluster. A *top* is one source with its target. There are three cases:
 *
 * - A stream: one side is "-", a pipe or a device, and the other is one file in the cluster.
 * - cp: a source goes into the target if that is a directory, and otherwise becomes the target.
 * - sync: the target itself becomes equal to the source.
 *
 * When cp creates the target directory, it keeps a *mark* there until the copy is complete. The
 * mark is a file whose name is derived from the source. So a repeated command can resume the
 * copy. */
#include "tools/copy/plan.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/requests/follow.h"

#include "common/base/banned.h"

static int find_overlap(const struct copy_plan *p, const struct run_top *top, bool *ret_overlaps)
{
    *ret_overlaps = false;
    return p->run.source_cluster ? 0 : ends_overlap(&p->to, &top->from, &top->to, ret_overlaps);
}

/* ---- pipes and devices ---- */

/* These are streams even if they lead to a regular file, which must not be replaced. */
static bool is_standard(const char *word, bool in)
{
    return strcmp(word, "-") == 0 || strcmp(word, in ? "/dev/stdin" : "/dev/stdout") == 0;
}

static bool is_stream(const char *word, bool in, const struct end *end)
{
    return is_standard(word, in) || (!end->is_remote && end->mode != 0 && !S_ISREG(end->mode) &&
                                     !S_ISDIR(end->mode) && !S_ISLNK(end->mode));
}

/* Opens a pipe or device. Refuses a regular file, which a user may have put under the name since
 * the check (S41). Returns a descriptor, or a negated err. */
static int open_stream(const char *word, bool in)
{
    struct stat st;
    int fd = follow_open(word, in ? O_RDONLY : O_WRONLY);
    if (fd < 0 || (fstat(fd, &st) == 0 && !S_ISREG(st.st_mode)))
        return fd;
    (void)close(fd);
    return -ERR_STALE_HANDLE;
}

/* One side is a stream: `in`, the source; else the target. */
static int plan_stream(struct copy_plan *p, bool in, const struct end *from, const struct end *to)
{
    const char *word = p->a->words[!in];
    const struct copy_options *o = &p->run.options;
    if (p->a->word_count != 2)
        return complain_text(EXIT_USAGE, "a pipe or device can only be used to copy a single file");
    if (o->verify || o->dry_run || o->ignore_existing || o->update)
        return complain_text(
            EXIT_USAGE,
            "%s is a stream, so --verify, --dry-run, --ignore-existing and --update cannot be used",
            word);
    if (o->is_json && !in && is_standard(word, in))
        return complain_text(
            EXIT_USAGE, "%s would receive both the file and the JSON output; omit -o json", word);
    if (in ? !to->is_remote : !from->is_remote)
        return complain_text(EXIT_USAGE, "neither the source nor the destination is in a cluster");
    if (S_ISDIR(in ? to->mode : from->mode))
        return complain_text(EXIT_USAGE, "%s is a directory; specify a file in it",
                             p->a->words[in]);
    if (!in && from->mode == 0)
        return complain(-ERR_NO_ENTRY, "%s", p->a->words[0]);
    int fd = !is_standard(word, in) ? open_stream(word, in) : in ? STDIN_FILENO : STDOUT_FILENO;
    if (fd < 0)
        return complain(fd, "%s", word);
    *(in ? &p->run.stream_from : &p->run.stream_to) = fd;
    p->run.tops[p->run.count++] = (struct run_top){.from = *from, .to = *to};
    return EXIT_GOOD;
}

/* ---- cp ---- */

static bool is_same_end(const struct end *a, const struct end *b)
{
    return strcmp(a->dir, b->dir) == 0 && strcmp(a->name, b->name) == 0 && *a->name;
}

/* True if an earlier source already has this target. Only two directories may share one. */
static bool is_taken(const struct copy_plan *p, const struct run_top *top)
{
    for (size_t i = 0; i < p->run.count; i++) {
        const struct run_top *other = &p->run.tops[i];
        if (is_same_end(&other->to, &top->to) &&
            (!S_ISDIR(other->from.mode) || !S_ISDIR(top->from.mode)))
            return true;
    }
    return false;
}

/* True if a mark in `to` can be trusted. A mark makes the copy give the directory the owner and
 * mode of its source, and in a directory like /tmp any user could have put it there (S45). A
 * directory that a copy has made is not writable for others, or has the source's attributes
 * already. */
static bool may_be_unfinished(const struct end *from, const struct end *to)
{
    return !(to->mode & (S_IWGRP | S_IWOTH)) ||
           (to->mode == from->mode && (to->uid == from->uid || caller_self()->uid != 0));
}

/* Looks for the mark of this source in `to`. With it, `to` is the unfinished copy of an earlier
 * run. This run then resumes it, and does not create a second copy inside it. */
static int find_mark(struct copy_plan *p, const struct run_top *top, const struct end *to,
                     char ret_mark[TEMPORARY_SIZE], bool *ret_unfinished)
{
    char identity[PATH_MAX + 64];
    struct end mark;
    *ret_unfinished = false;
    ends_identity(&p->from, &top->from, identity);
    temporary_mark(identity, ret_mark);
    if (!S_ISDIR(to->mode) || !may_be_unfinished(&top->from, to))
        return 0;
    int status = ends_below(&p->to, to, ret_mark, &mark);
    *ret_unfinished = status == 0 && mark.mode != 0;
    return status;
}

/* Sets top->to for a source that is copied into the directory `to`. */
static int find_inside(struct copy_plan *p, unsigned i, const struct end *to, struct run_top *top)
{
    char dir[PATH_MAX];
    const char *name;
    if (place_is_dots(p->a->words[i]) || place_split(p->places[i].path, dir, &name) != 0)
        return 0; /* it has no name: what is in it comes right into the directory */
    if (place_is_mount_point(p->a->words[i]) && place_split(p->a->words[i], dir, &name) != 0)
        return -ERR_INVALID; /* as for cp(1), the copy has the name of the mount point */
    return ends_below(&p->to, to, name, &top->to);
}

/* Fills `top` for the source with index `i`. top->mark stays empty if the copy goes into an
 * existing directory. */
static int find_source(struct copy_plan *p, unsigned i, const struct end *to, struct run_top *top)
{
    bool is_inside = S_ISDIR(to->mode), is_unfinished = false;
    int status = ends_find(&p->from, p->a->words[i], &p->places[i], !p->recursive, &top->from);
    if (status == 0 && (top->from.mode == 0 || (!p->recursive && S_ISLNK(top->from.mode))))
        status = -ERR_NO_ENTRY; /* or a link that leads nowhere */
    top->to = *to;
    if (status == 0 && S_ISDIR(top->from.mode) && p->a->word_count == 2) {
        status = find_mark(p, top, to, top->mark, &is_unfinished);
        if (is_inside && !is_unfinished)
            *top->mark = '\0';
    }
    return status == 0 && is_inside && !is_unfinished ? find_inside(p, i, to, top) : status;
}

static int add_source(struct copy_plan *p, unsigned i, const struct end *to)
{
    const char *word = p->a->words[i];
    struct run_top *top = &p->run.tops[p->run.count];
    bool overlaps = false;
    *top = (struct run_top){0};
    int status = find_source(p, i, to, top);
    if (status == 0 && S_ISDIR(top->from.mode) && !p->recursive)
        return complain_text(EXIT_USAGE, "%s is a directory\n  try: cairn cp -r", word);
    if (status == 0 && S_ISDIR(top->from.mode))
        status = find_overlap(p, top, &overlaps);
    if (status != 0)
        return complain(status, "%s", word);
    if (overlaps)
        return complain_text(EXIT_REFUSED, "%s and the destination are nested", word);
    if (is_taken(p, top))
        return complain_text(EXIT_PARTIAL, "will not overwrite just-created %s/%s with %s",
                             top->to.dir, top->to.name, word);
    p->run.count++;
    return EXIT_GOOD;
}

static int check_target(struct copy_plan *p, const struct end *first, const struct end *to)
{
    unsigned last = p->a->word_count - 1;
    const char *word = p->a->words[last];
    if (last > 1 && !S_ISDIR(to->mode))
        return complain_text(EXIT_USAGE, "%s is not a directory, but there are several sources",
                             word);
    /* Only a directory may be copied to a name that is not there and written as one. */
    if (!place_wants_dir(word) || S_ISDIR(to->mode) ||
        (p->recursive && S_ISDIR(first->mode) && to->mode == 0))
        return EXIT_GOOD;
    return complain_text(EXIT_ERROR,
                         "%s is not a directory\n"
                         "  to create it: %smkdir %s",
                         word, to->is_remote ? "cairn " : "", word);
}

int plan_cp(struct copy_plan *p)
{
    unsigned last = p->a->word_count - 1;
    const char *target = p->a->words[last];
    struct end first = {0}, to = {0};
    if (!is_standard(p->a->words[0], true)) /* what is wrong with it is said below */
        (void)ends_find(&p->from, p->a->words[0], p->places, !p->recursive, &first);
    int status =
        is_standard(target, false) ? 0 : ends_find(&p->to, target, &p->places[last], true, &to);
    if (status != 0 && status != -ERR_NO_ENTRY)
        return complain(status, "%s", target);
    if (is_stream(target, false, &to))
        return plan_stream(p, false, &first, &to);
    if (!p->recursive && is_stream(p->a->words[0], true, &first))
        return status == 0 ? plan_stream(p, true, &first, &to) : complain(status, "%s", target);
    int code = check_target(p, &first, &to);
    if (code != EXIT_GOOD)
        return code;
    if (status != 0)
        return complain(status, "the directory of %s", target);
    for (unsigned i = 0; i < last; i++) {
        int worse = add_source(p, i, &to);
        code = worse != EXIT_GOOD ? worse : code;
    }
    return code;
}

/* ---- sync ---- */

int plan_sync(struct copy_plan *p)
{
    struct run_top *top = &p->run.tops[0];
    const char *from = p->a->words[0], *to = p->a->words[1];
    bool overlaps = false, is_empty = false;
    int status = ends_find(&p->from, from, &p->places[0], true, &top->from);
    if (status == 0 && (top->from.mode == 0 || S_ISLNK(top->from.mode)))
        status = -ERR_NO_ENTRY;
    if (status != 0)
        return complain(status, "%s", from);
    status = ends_find(&p->to, to, &p->places[1], true, &top->to);
    if (status != 0)
        return complain(status, "%s", to);
    if (top->to.mode != 0 && S_ISDIR(top->to.mode) != S_ISDIR(top->from.mode))
        return complain_text(EXIT_REFUSED, "one of %s and %s is a directory, the other is not",
                             from, to);
    status = find_overlap(p, top, &overlaps);
    if (status == 0 && S_ISDIR(top->from.mode) && p->run.options.deletes)
        status = ends_is_empty(&p->from, &top->from, &is_empty);
    if (status != 0)
        return complain(status, "%s", from);
    if (overlaps)
        return complain_text(EXIT_REFUSED, "%s and %s are nested", from, to);
    if (is_empty)
        return complain_text(
            EXIT_REFUSED,
            "%s is empty, so nothing was changed in %s\n"
            "  check that the source is mounted; to remove the destination, use: %srm -r",
            from, to, top->to.is_remote ? "cairn " : "");
    p->run.from_word = from;
    p->run.to_word = to;
    p->run.count = 1;
    return EXIT_GOOD;
}
