/* Runs the job of one name that is not a directory: a file, link, pipe, socket or device
 * (copy.h). j->from is the source's entry, and j->to the entry at the *target*, which here is
 * the destination of the copy. Mode 0 means that there is none.
 *
 * copy_name takes the first of these ways that applies:
 * 1. A further name of a file with hard links is linked to its first copy (links.c).
 * 2. If the target is equal already, it only gets the attributes (keep_old).
 * 3. A small file goes into a cluster with one put (put.c).
 * 4. Any other file is written under a temporary name or without a name, and gets its final name
 *    when it is complete and durable. On a local disk, settle.c does this last step for many
 *    files at once. A large file may continue what an interrupted run has left (resume.c).
 *
 * A copy that fails with a transient error is tried once more at once. If space or quota was
 * short, copy_name_end keeps the job for a retry at the end of the run.
 *
 * A failed copy normally forbids the removals of `sync --delete`. The file may have been renamed
 * at the source, and its old name, a *victim* of the removals, then has the only copy at the
 * target. */
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "transfer/copy.h"

#include "common/base/banned.h"

enum {
    FULL_MAX = 1000, /* the run stops when so many files have found no space */
    /* In a cluster, a new file above this size has no name until it is complete, so a killed run
     * leaves no partial file. Smaller files get temporary names. Many of them are open at any
     * time, and a client that always has a nameless file open cannot tell a new leader what it
     * has open. A file that can be resumed has a temporary name, too. */
    NAMED_MAX = 8 << 20,
};

void copy_temporary(struct bulk_copy *c, char ret_name[TEMPORARY_SIZE])
{
    temporary_name(&c->run, c->serial++, ret_name);
}

void copy_name_made(struct bulk_copy *c, struct copy_job *j)
{
    j->in->is_changed = true;
    c->counts.copied++;
    c->counts.copied_bytes += S_ISREG(j->from.mode) ? j->from.size : 0;
}

/* A file that was removed before its turn is no fault of the copy, unless the command names it. */
static bool has_vanished(struct bulk_copy *c, const struct copy_job *j, int status)
{
    struct entry now;
    struct dir *from = j->in->from;
    if (j->in->is_top || (status != -ERR_NO_ENTRY && status != -ERR_STALE_HANDLE))
        return false;
    if (from->side->ops->look(from, j->name, &now) != -ERR_NO_ENTRY)
        return false;
    copy_note(c, from, j->name, "vanished before it was copied");
    return true;
}

/* True if this failure need not stop the removals of `sync`. Some names fail in every run, and
 * would keep all old names for ever: a name without contents, or a log whose beginning is at
 * the target. */
static bool is_harmless(const struct copy_job *j)
{
    bool has_contents = S_ISREG(j->from.mode) || S_ISLNK(j->from.mode);
    return !has_contents || j->has_arrived || j->has_grown;
}

void copy_name_end(struct bulk_copy *c, struct copy_job *take_job, const struct entry *made,
                   int status)
{
    struct copy_job *j = take_job;
    if (j->from.nlink > 1)
        links_end(c, j, made, status);
    if (status == -ERR_EXISTS && c->options.ignore_existing) { /* it has appeared meanwhile */
        c->counts.unchanged++;
        status = 0;
    }
    if (status == -ERR_QUOTA && over_quota_add(c, j))
        return;
    if (status == -ERR_NO_SPACE && !j->was_full) { /* what is under way may free space */
        j->was_full = true;
        list_append(&c->full, &j->node);
        if (++c->full_count == FULL_MAX)
            copy_stop(c, -ERR_NO_SPACE);
        return;
    }
    if (status != 0 && has_vanished(c, j, status))
        status = 0;
    if (status != 0 && j->is_unread) /* if it was renamed, its old name has the only copy */
        c->source_failed = true;
    c->harmless_failures += status != 0 && !c->over && is_harmless(j);
    job_end(c, j, status);
}

/* ---- what is there already ---- */

/* True if the two entries alone allow the target to stay as the copy. */
bool copy_may_keep(const struct copy_job *j)
{
    return entry_same_contents(&j->from, &j->to) &&
           entry_may_stay(&j->from, &j->to, j->in->to->side->who);
}

/* Compares as many bytes as the target has. */
static int compare_contents(struct bulk_copy *c, const struct copy_job *j, bool *ret_equal)
{
    struct dir *from = j->in->from, *to = j->in->to;
    struct side_file *one, *other;
    struct entry now;
    int status = from->side->ops->open(from, j->name, &j->from, &one, &now);
    if (status != 0)
        return status;
    status = to->side->ops->open(to, j->target, &j->to, &other, &now);
    if (status == 0) {
        status = copy_compare(c, one, other, j->to.size);
        other->side->ops->close(other);
    }
    one->side->ops->close(one);
    *ret_equal = status == 0;
    /* A damaged target is replaced. A damaged source fails again when it is copied. */
    return status == COPY_DIFFERS || status == -ERR_CORRUPT ? 0 : status;
}

/* True if the target's file is an earlier version of the source. An equal name does not prove that:
 * the source may have been renamed over that file, and then its only copy is a victim. */
static bool has_grown(struct bulk_copy *c, const struct copy_job *j)
{
    bool is_equal = false;
    return S_ISREG(j->from.mode) && S_ISREG(j->to.mode) && j->to.size > 0 &&
           compare_contents(c, j, &is_equal) == 0 && is_equal;
}

/* If the target is equal to the source, sets *ret_kept, and gives it the source's attributes.
 * `text` is the text of a symbolic link. */
static int keep_old(struct bulk_copy *c, const struct copy_job *j, struct slice text,
                    bool *ret_kept)
{
    struct dir *to = j->in->to;
    struct bytes old = {0};
    bool is_equal = copy_may_keep(j) && !links_is_taken(c, j);
    int status = 0;
    *ret_kept = false;
    if (is_equal && S_ISREG(j->from.mode) && c->options.checksum)
        status = compare_contents(c, j, &is_equal);
    if (is_equal && S_ISLNK(j->from.mode)) {
        status = to->side->ops->read_link(to, j->target, &j->to, &old);
        is_equal = status == 0 && slice_equal(bytes_slice(&old), text);
        bytes_release(&old);
    }
    if (status != 0 || !is_equal)
        return status;
    struct node from_node = {.dir = j->in->from, .name = j->name, .entry = j->from};
    struct node to_node = {.dir = to, .name = j->target, .entry = j->to};
    CHECK((j->from.mode & S_IFMT) == (j->to.mode & S_IFMT));
    CHECK(!S_ISREG(j->from.mode) || j->from.size == j->to.size);
    *ret_kept = true;
    return copy_attributes(c, &from_node, &to_node);
}

/* ---- files ---- */

/* Gives the new file its contents and attributes, and verifies it if that was asked for.
 * `has_contents`: it starts with older bytes, so only the differences are sent. */
static int fill(struct bulk_copy *c, struct side_file *from, struct node *from_node,
                struct node *to, bool has_contents)
{
    const struct entry *now = &from_node->entry;
    const struct side_ops *ops = to->file->side->ops;
    CHECK(!*to->name || temporary_is(to->name)); /* no file is written under its final name */
    int status = (has_contents ? resume_fill : copy_data)(c, from, to->file, now);
    if (status == 0)
        status = copy_check_unchanged(from_node);
    if (status == 0)
        status = ops->finish(to->file, now->size);
    to->entry.mtime_ns = INT64_MIN; /* the writes have changed it: force an update */
    if (status == 0)
        status = copy_attributes(c, from_node, to);
    /* A clone has read nothing, so its source may be damaged. */
    if (status == 0 && (c->options.verify || (c->options.checksum && from->is_cloned)))
        status = copy_compare(c, from, to->file, now->size);
    return status;
}

static int create(struct new_file *n, const struct entry *old)
{
    int status = n->to->side->ops->create(n->to, n->temporary, S_ISREG(old->mode) ? old->layout : 0,
                                          &n->file, &n->made);
    if (status == -ERR_IO && *n->temporary) /* a lost session: the file may exist */
        copy_discard(n->to, n->temporary, status);
    return status;
}

/* Creates the file that will replace `old`. `size` is an upper bound of its size. */
int new_file_begin(struct bulk_copy *c, struct dir *to, const struct entry *old, uint64_t size,
                   struct new_file *n)
{
    bool is_nameless = to->side->client && old->mode == 0 && size > NAMED_MAX;
    CHECK(copy_may_change(c));
    *n = (struct new_file){.to = to, .replaces = !c->options.ignore_existing};
    if (!is_nameless)
        copy_temporary(c, n->temporary);
    return create(n, old);
}

static int begin_resumable(struct bulk_copy *c, struct copy_job *j, struct new_file *n)
{
    CHECK(copy_may_change(c));
    *n = (struct new_file){
        .to = j->in->to, .replaces = !c->options.ignore_existing, .is_resumable = true};
    copy_temporary(c, n->temporary);
    temporary_add_target(n->temporary, j->target);
    n->is_resumed = resume_take(j, n);
    return n->is_resumed ? 0 : create(n, &j->to);
}

/* Gives the file its name if `status` is 0, and otherwise removes it. Closes it in any case. */
int new_file_end(struct new_file *n, const char *name, int status)
{
    const struct side_ops *ops = n->to->side->ops;
    CHECK(*n->temporary ? temporary_is(n->temporary) : n->to->side->client != NULL);
    CHECK(status != 0 || !n->to->side->is_settling); /* there, only settle.c syncs the data */
    if (status == 0 && *n->temporary)
        status = ops->rename(n->to, n->temporary, name, n->replaces);
    else if (status == 0)
        status = ops->link(n->to, name, NULL, NULL, &n->made);
    if (status == -ERR_NO_ENTRY && !*n->temporary)
        status = -ERR_NO_SESSION; /* a nameless file ends with its session */
    if (status != 0 && *n->temporary)
        copy_discard(n->to, n->temporary, status);
    ops->close(n->file);
    return status;
}

/* Between two clusters, a changed file starts as a clone of its old copy, so that only the pieces
 * that differ cross the link. Only the first attempt does that, because the old copy may be
 * damaged. */
static bool start_from_old(struct copy_job *j, const struct side_file *from, struct new_file *n)
{
    struct side *side = n->to->side;
    struct side_file *old;
    if (j->had_old_start || !copy_is_between_clusters(from->side, side) || !S_ISREG(j->to.mode) ||
        j->to.size < CLONE_BYTES_MIN || from->opened.size < CLONE_BYTES_MIN ||
        inodes_open(side, j->to.inode, &old) != 0)
        return false;
    inodes_clone(old, n->file);
    side->ops->close(old);
    return j->had_old_start = n->file->end > 0;
}

/* Records in j->is_unread whether the source is to blame. A source that kept changing counts as
 * unreadable if the target has no older version. */
static void close_source(struct copy_job *j, struct side_file *from, int status)
{
    j->is_unread = from->is_unread || (status == COPY_CHANGED && j->to.mode == 0);
    from->side->ops->close(from);
}

/* One attempt to copy a regular file. *ret_taken: settle.c owns the job now. */
static int copy_once(struct bulk_copy *c, struct copy_job *j, struct entry *ret_made,
                     bool *ret_taken)
{
    struct dir *from_dir = j->in->from, *to = j->in->to;
    struct side_file *from;
    struct new_file n;
    struct node from_node = {.dir = from_dir, .name = j->name};
    int status = from_dir->side->ops->open(from_dir, j->name, &j->from, &from, &from_node.entry);
    j->is_unread = status != 0;
    if (status != 0)
        return status;
    from_node.file = from;
    j->was_replaced =
        from_node.entry.inode != j->from.inode || from_node.entry.device != j->from.device;
    if (copy_may_put(c, j, &from_node) &&
        (status = copy_put(c, j, &from_node, ret_made)) != -ERR_NOT_SUPPORTED) {
        close_source(j, from, status);
        return status;
    }
    status = resume_suits(from->side, to->side, &from_node.entry)
                 ? begin_resumable(c, j, &n)
                 : new_file_begin(c, to, &j->to, from_node.entry.size, &n);
    if (status != 0) {
        from->side->ops->close(from);
        return status;
    }
    struct node to_node = {.dir = to, .name = n.temporary, .file = n.file, .entry = n.made};
    status = fill(c, from, &from_node, &to_node, n.is_resumed || start_from_old(j, from, &n));
    close_source(j, from, status);
    *ret_made = to_node.entry;
    if (n.is_resumable && resume_keep(j, &n, status))
        return status;
    if (status != 0 || !to->side->is_settling) {
        status = new_file_end(&n, j->target, status);
        if (status == 0)
            copy_tell_class(c, &n, j->target, &j->to);
        return status;
    }
    *ret_taken = true;
    settle_add(c, j, n.file, n.temporary, ret_made);
    return 0;
}

/* ---- links, pipes, sockets, devices ---- */

/* An existing name is replaced atomically, through a temporary name. */
static int make_special(struct bulk_copy *c, const struct copy_job *j, struct slice text,
                        struct entry *ret_made)
{
    char temporary[TEMPORARY_SIZE];
    struct dir *to = j->in->to;
    const struct side_ops *ops = to->side->ops;
    struct node from_node = {.dir = j->in->from, .name = j->name, .entry = j->from};
    struct node to_node = {.dir = to, .name = j->target};
    if (j->to.mode != 0) {
        copy_temporary(c, temporary);
        to_node.name = temporary;
    }
    CHECK(j->to.mode == 0 || temporary_is(to_node.name)); /* an error removes this name */
    int status = ops->make(to, to_node.name, &j->from, text, &to_node.entry);
    if (status == -ERR_IO) /* a lost session: the name may exist */
        copy_discard(to, to_node.name, status);
    if (status != 0)
        return status;
    status = copy_attributes(c, &from_node, &to_node);
    if (status == 0 && j->to.mode != 0)
        status = ops->rename(to, temporary, j->target, true);
    if (status != 0)
        copy_discard(to, to_node.name, status);
    *ret_made = to_node.entry;
    return status;
}

/* ---- the job ---- */

/* True if the error may be transient: another client's write, a lost session or server, or a
 * power cut that took unflushed chunks of the new file. */
bool copy_may_pass(int status)
{
    return status == COPY_CHANGED || status == -ERR_STALE_HANDLE || status == -ERR_NO_SESSION ||
           status == -ERR_IO || status == -ERR_FORGOTTEN || status == -ERR_UNAVAILABLE ||
           status == -ERR_LOST_CHUNK;
}

/* Makes a new copy, with one retry. The retry also follows if the clone of the old copy was
 * damaged. */
static int copy_new(struct bulk_copy *c, struct copy_job *j, struct slice text,
                    struct entry *ret_made, bool *ret_taken)
{
    bool is_file = S_ISREG(j->from.mode);
    int status =
        is_file ? copy_once(c, j, ret_made, ret_taken) : make_special(c, j, text, ret_made);
    bool is_of_old = j->had_old_start && !j->is_unread && status == -ERR_CORRUPT;
    if (!(copy_may_pass(status) || is_of_old) || c->over)
        return status;
    c->counts.bytes_found += j->from.size;
    return is_file ? copy_once(c, j, ret_made, ret_taken) : make_special(c, j, text, ret_made);
}

static void report_dry_run(struct bulk_copy *c, struct copy_job *j)
{
    bool is_equal = copy_may_keep(j);
    bool compares = is_equal && S_ISREG(j->from.mode) && c->options.checksum;
    int status = compares ? compare_contents(c, j, &is_equal) : 0;
    if (status == 0 && is_equal) {
        c->counts.unchanged++;
    } else if (status == 0) {
        c->counts.copied++;
        c->counts.copied_bytes += j->from.size;
        copy_tell(c, "copy", j);
    }
    job_end(c, j, has_vanished(c, j, status) ? 0 : status);
}

/* True if `cp` would replace a file by a link whose text ends in that file's name. The link may
 * lead to this very file. `sync` does it all the same, because it is asked for an equal tree. */
static bool may_replace_own_file(const struct bulk_copy *c, const struct copy_job *j,
                                 struct slice text)
{
    size_t at = text.size;
    while (at > 0 && text.data[at - 1] != '/')
        at--;
    return !c->options.is_sync && S_ISREG(j->to.mode) && text.size > 0 &&
           slice_equal(slice_of(text.data + at, text.size - at), slice_str(j->target));
}

/* What copy_meet has established before the job may replace a name. */
static void replacement_assert(const struct copy_options *o, const struct copy_job *j)
{
    bool is_same_type = (j->from.mode & S_IFMT) == (j->to.mode & S_IFMT);
    CHECK(!S_ISDIR(j->from.mode) && !S_ISDIR(j->to.mode));
    CHECK(!o->ignore_existing);
    CHECK(!o->update || j->to.mtime_ns <= j->from.mtime_ns);
    CHECK(o->deletes || is_same_type || S_ISREG(j->to.mode) || S_ISLNK(j->to.mode));
}

void copy_name(struct bulk_copy *c, struct copy_job *take_job)
{
    struct copy_job *j = take_job;
    struct bytes text = {0};
    struct entry made = j->to;
    bool is_kept = false, is_taken = false;
    int status = 0;
    if (j->from.mode == 0) {
        remove_name(c, j);
        return;
    }
    if (c->options.dry_run) {
        report_dry_run(c, j);
        return;
    }
    CHECK(copy_may_change(c));
    if (j->to.mode != 0)
        replacement_assert(&c->options, j);
    enum link_answer links = j->from.nlink > 1 ? links_begin(c, j) : LINK_COPY;
    if (links == LINK_DONE)
        job_end(c, j, 0);
    if (links != LINK_COPY)
        return;
    if (S_ISLNK(j->from.mode))
        status = j->in->from->side->ops->read_link(j->in->from, j->name, &j->from, &text);
    if (status == 0 && may_replace_own_file(c, j, bytes_slice(&text)))
        status = COPY_ONTO_OWN_FILE;
    if (status == 0 && j->to.mode != 0)
        status = keep_old(c, j, bytes_slice(&text), &is_kept);
    if (is_kept && status == -ERR_STALE_HANDLE) { /* see copy_attributes */
        is_kept = false;
        status = 0;
    }
    j->has_arrived = is_kept;
    if (status == 0 && is_kept) {
        c->counts.unchanged++;
    } else if (status == 0) {
        copy_tell(c, "copy", j);
        status = copy_new(c, j, bytes_slice(&text), &made, &is_taken);
        if (status == COPY_CHANGED && c->options.deletes)
            j->has_grown = has_grown(c, j);
    }
    bytes_release(&text);
    if (is_taken)
        return;
    if (status == 0 && !is_kept)
        copy_name_made(c, j);
    copy_name_end(c, j, &made, status);
}
