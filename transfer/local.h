/* Shared by the two files of the local side (side.h): local.c has names and attributes,
 * local_file.c has file contents. */
#ifndef CAIRN_TRANSFER_LOCAL_H
#define CAIRN_TRANSFER_LOCAL_H

#include <sys/stat.h>

#include "transfer/side.h"

/* As err_from_errno. ESTALE, as from NFS, is about one file here, and not about the session. */
int local_error(int error);
/* 0, or errno as a negated err when the result of a system call is negative. */
int local_status(int result);
/* Passes on the result of an open. Returns the descriptor, with its attributes in *ret_st, or a
 * negated err. On a network file system, even fstat can fail. */
int local_opened(int fd, struct stat *ret_st);
void local_entry(const struct stat *st, struct entry *ret_entry);

/* ---- local_file.c: members of struct side_ops ---- */
int local_open(struct dir *d, const char *name, const struct entry *entry,
               struct side_file **ret_file, struct entry *ret_now);
int local_edit(struct dir *d, const char *name, const struct entry *entry,
               struct side_file **ret_file, struct entry *ret_now);
int local_hashes(struct side_file *f, uint64_t offset, struct span_hashes *ret_hashes,
                 uint64_t *ret_next);
int local_resize(struct side_file *f, uint64_t size);
int local_punch(struct side_file *f, uint64_t offset, size_t size);
int local_create(struct dir *d, const char *name, uint8_t layout, struct side_file **ret_file,
                 struct entry *ret_made);
int local_look_again(struct side_file *f, struct entry *ret_now);
int local_read(struct side_file *f, uint64_t offset, size_t size, struct buf *into,
               size_t *ret_size);
int local_write(struct side_file *f, uint64_t offset, struct buf *take_block, size_t size);
int local_next_data(struct side_file *f, uint64_t offset, uint64_t size, uint64_t *ret_begin,
                    uint64_t *ret_end);
int local_finish(struct side_file *f, uint64_t size);
void local_close(struct side_file *f);
int local_settle(struct side_file *const *files, unsigned count);
int local_settle_names(struct dir *d, bool all);

#endif
