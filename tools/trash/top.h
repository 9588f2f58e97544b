/* The directory through which the tool reaches the trash: `top` of the requests. A path in a mount
 * needs no key, because the mount sends the requests; "cairn:/PATH" needs one. */
#ifndef CAIRN_TOOLS_TRASH_TOP_H
#define CAIRN_TOOLS_TRASH_TOP_H

#include "admin/requests/path.h"

struct trash_top {
    struct blocking_client *client; /* borrowed; NULL = through a mount, */
    int fd;                         /* with this descriptor */
    uint64_t inode, device;
    bool is_root;        /* of the cluster or the mount */
    char path[PATH_MAX]; /* absolute, without links */
    char rest[PATH_MAX]; /* what the word names below it, as "a/b"; "" = the directory itself */
};

/* These three print why they fail, and return an exit code. `client` is NULL for a word in a mount.
 * The caller calls trash_top_close after a success. */

/* The word is a directory, which becomes the top. */
int trash_top_at(struct blocking_client *client, const char *word, struct trash_top *ret);
/* The word may be missing, or something else may have had its name. So the top is the nearest
 * directory above it, if the caller can open one. */
int trash_top_above(struct blocking_client *client, const char *word, struct trash_top *ret);
/* The nearest directory that contains both. */
int trash_top_of_both(const struct trash_top *a, const struct trash_top *b, struct trash_top *ret);
/* The word is a directory in a mount. Prints nothing, and returns 0 or a negated err.
 * -ERR_CROSS_DEVICE: it lies in no mount of Cairn. */
int trash_top_in_mount(const char *word, struct trash_top *ret);
void trash_top_close(struct trash_top *t);
/* Moves the top up as far as the caller can open directories; the word stays the same. False: it
 * has not moved. */
bool trash_top_widen(struct trash_top *t);

/* Finds the directory at `path` ("/a/b", or "") below the top, and follows no link. With `makes` it
 * creates those that are missing, for the top's owner alone: they may take files that a closed
 * directory has hidden. Sets inode, mode, uid and gid of *ret_dir. The errors of open and mkdir. */
int trash_top_descend(const struct trash_top *t, struct slice path, bool makes,
                      struct wire_attr *ret_dir);

/* Call it before changes, on the thread that has opened the top. -ERR_READ_ONLY. */
int trash_top_allow_changes(const struct trash_top *t);
/* One request, whose caller and top are filled in here. Replaces `out` by the
 * reply. Any thread. */
int trash_ask(const struct trash_top *t, struct wire_message message, struct bytes *out);

#endif
