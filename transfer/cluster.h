/* Shared by the files of the cluster's side: cluster.c has names and attributes, cluster_file.c has
 * file contents, and cluster_side.c makes a side (side.h) of them. */
#ifndef CAIRN_TRANSFER_CLUSTER_H
#define CAIRN_TRANSFER_CLUSTER_H

#include "transfer/side.h"

/* ---- a task's wait for one callback of the client, whose `arg` is the answer ---- */

struct answer {
    struct task *task;
    bool is_there;
    int status;
    struct wire_attr attr;
    struct client_opened opened;
    struct buf *into; /* of a read */
    struct client_statfs statfs;
    size_t size;
    struct bytes *text;
    struct names *names;
    struct xattrs *xattrs;
    bool is_root;
    uint64_t cookie, offset;
    bool is_end;
    struct span_hashes *hashes;
    struct client *client;
    struct err_text *why;
};

struct answer answer_new(const struct side *side);
void answer_give(struct answer *a, int status);
/* Both return the status. */
int answer_wait(const struct side *side, const struct answer *a);
int answer_wait_for_entry(const struct side *side, const struct answer *a, struct entry *ret_entry);
void answer_on_done(void *arg, int status);
void answer_on_attr(void *arg, int status, const struct wire_attr *attr);

/* ---- cluster_file.c: the members of struct side_ops that transfer.h does not declare ---- */
int cluster_punch(struct side_file *f, uint64_t offset, size_t size);
int cluster_look_again(struct side_file *f, struct entry *ret_now);
int cluster_clone(struct side_file *from, struct side_file *to, uint64_t size);
int cluster_reserve(struct side_file *f, uint64_t size);

#endif
