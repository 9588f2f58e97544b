/* The blocking client. It runs a client's loop on a separate thread. Each function posts a call to
 * that loop and sleeps until it ends. The deadlines, meanings and errors are those of client.h.
 *
 * THREAD. Several threads may share one blocking client. Only blocking_done may be called on the
 * client's loop. */
#ifndef CAIRN_CLIENT_API_BLOCKING_H
#define CAIRN_CLIENT_API_BLOCKING_H

#include "client/api/client.h"
#include "common/base/bytes.h"

struct blocking_client;

enum { BLOCKING_WHY_SIZE = 2048 };

/* Starts the thread and connects. On failure `why` has the reason. The caller owns `*ret_client`
 * and ends it with blocking_stop. */
int blocking_start(const struct client_options *options, struct blocking_client **ret_client,
                   char why[BLOCKING_WHY_SIZE]);
/* Flushes, closes the session, ends the thread, and frees the client with its open handles. */
int blocking_stop(struct blocking_client *b);

/* Runs any other operation. blocking_run calls start(call, c, arg) on the loop, and sleeps. Code on
 * the loop must call blocking_done exactly once, at once or later. blocking_run returns that
 * status. */
struct blocking_call;
typedef void blocking_start_fn(struct blocking_call *call, struct client *c, void *arg);
int blocking_run(struct blocking_client *b, blocking_start_fn *start, void *arg);
void blocking_done(struct blocking_call *call, int status);

/* ---- metadata; ret_attr may be NULL, except for blocking_resolve ---- */
int blocking_lookup(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                    struct slice name, struct wire_attr *ret_attr);
/* Resolves `path` from the root, without following symbolic links. "" and "/" are the root. */
int blocking_resolve(struct blocking_client *b, const struct client_caller *who, const char *path,
                     struct wire_attr *ret_attr);
int blocking_getattr(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                     struct wire_attr *ret_attr);
int blocking_setattr(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                     struct client_handle *handle, const struct client_setattr *set,
                     struct wire_attr *ret_attr);
int blocking_mkdir(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                   struct slice name, uint32_t mode, struct wire_attr *ret_attr);
int blocking_rename(struct blocking_client *b, const struct client_caller *who, uint64_t parent,
                    struct slice name, uint64_t new_parent, struct slice new_name, uint32_t flags,
                    struct wire_attr *ret_attr);
int blocking_usage(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                   struct client_usage *ret_usage);
/* Appends the link's target to `out`. */
int blocking_readlink(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                      struct bytes *out);
/* Reads one batch of entries after `*cursor` (0 = the start), and advances the cursor. Calls `each`
 * for every entry, on the caller's thread. `*ret_end` is true if no more follow. */
typedef void blocking_dirent_fn(void *arg, const struct client_dirent *entry);
int blocking_readdir(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                     uint64_t *cursor, blocking_dirent_fn *each, void *arg, bool *ret_end);

/* ---- files ---- */
/* The caller owns `ret_opened->handle` until blocking_release. */
int blocking_open(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                  uint32_t flags, struct client_opened *ret_opened);
int blocking_release(struct blocking_client *b, struct client_handle *h);
/* Reads up to CLIENT_IO_MAX bytes into `data`. `*ret_size` is less than `size` only at the end of
 * the file. */
int blocking_read(struct blocking_client *b, struct client_handle *h, uint64_t offset, void *data,
                  size_t size, size_t *ret_size);

/* Like client_set_copies. */
int blocking_set_copies(struct blocking_client *b, const struct client_caller *who, uint64_t inode,
                        struct layout_request request, struct err_text *why);
int blocking_places(struct blocking_client *b, struct client_handle *h,
                    struct client_places *ret_places);

/* ---- raw requests ---- */
/* Like client_trash. Appends the reply's body to `out`. */
int blocking_trash(struct blocking_client *b, const struct client_caller *who, uint64_t top,
                   uint16_t code, struct slice body, struct bytes *out);
/* Like client_leader_call. Appends the reply's body to `out`. `why` may be NULL. */
int blocking_leader_call(struct blocking_client *b, uint16_t code, struct slice body,
                         uint16_t *ret_code, struct bytes *out, struct err_text *why);

#endif
