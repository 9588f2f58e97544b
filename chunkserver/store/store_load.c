/* Reads a chunk's header and CRC table from its file.
 *
 * The header page has the CRCs of the first blocks. The others are in the *tail table* behind the
 * data, and `tail_pages` has a bit for each of its pages that was written. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/xalloc.h"
#include "common/base/banned.h"

/* A short chunk that is not in memory comes with one request to the disk, not with one for its
 * header and more for its data. */
enum { PREFETCH_MAX = 256 << 10 };

static int load_tail(struct store *s, int fd, const struct chunk_header *h, uint8_t **ret_tail)
{
    if (h->tail_pages == 0) {
        *ret_tail = NULL;
        return 0;
    }
    uint8_t *tail = xcalloc(1, TAIL_SIZE);
    unsigned pages = 32 - (unsigned)__builtin_clz(h->tail_pages);
    size_t size;
    int status = store_read_place(s, fd, tail, (size_t)pages * HEADER_SIZE, TAIL_AT, &size);
    if (status == -ERR_IO) {
        free(tail);
        return status;
    }
    /* A page that cannot be read is zeros: its CRCs are lost, those of the others are not. */
    for (unsigned i = 0; status != 0 && i < pages; i++) {
        uint8_t *page = tail + (size_t)i * HEADER_SIZE;
        if (io_read(fd, page, HEADER_SIZE, TAIL_AT + (uint64_t)i * HEADER_SIZE, &size) != 0)
            memset(page, 0, HEADER_SIZE);
    }
    *ret_tail = tail;
    return 0;
}

/* Returns the status for this errno. If descriptors have run out, it first closes cached ones. */
static int handle_failed_open(struct store *s, int error)
{
    if (error == ENOENT)
        return -ERR_LOST_CHUNK;
    if (store_lacks_descriptor(error))
        return cache_shed_descriptors(s);
    if (names_is_bad_file(s, error))
        return -ERR_CORRUPT;
    /* As after a run as root. Nobody repairs such a file, and clients would not try another one. */
    if (error == EACCES)
        return store_fail(s, "open of a chunk file (check its owner)", error);
    return err_from_errno(error);
}

/* Opens the file of an index entry. Returns its descriptor, header, header page and tail table
 * (NULL if it has none); the caller owns them. -ERR_LOST_CHUNK: there is no file. -ERR_CORRUPT: the
 * header is damaged, or belongs to another chunk or shard. */
int load_header(struct store *s, const struct store_entry *entry, bool will_read, int *ret_fd,
                struct chunk_header *ret_header, uint8_t page[HEADER_SIZE], uint8_t **ret_tail)
{
    char name[FILE_NAME_SIZE];
    struct chunk_header h;
    uint8_t *tail = NULL;
    size_t size;

    store_file_name(entry, name);
    int fd, error = names_open(s, name, O_RDWR, &fd);
    if (error != 0)
        return handle_failed_open(s, error);
    if (will_read && entry->length <= PREFETCH_MAX)
        (void)posix_fadvise(fd, 0, (off_t)(DATA_AT + entry->length), POSIX_FADV_WILLNEED);
    int status = store_read_place(s, fd, page, HEADER_SIZE, 0, &size);
    if (status == 0)
        status = size == HEADER_SIZE ? header_unpack(page, &h) : -ERR_CORRUPT;
    if (status == 0 && (!chunk_id_equal(&h.id, &entry->id) || h.shard != entry->shard ||
                        h.layout != entry->layout))
        status = -ERR_CORRUPT;
    if (status == 0)
        status = load_tail(s, fd, &h, &tail);
    if (status != 0) {
        (void)close(fd);
        return status;
    }
    /* lost_version is the version from which a peer may restore lost blocks. A damaged sector of
     * CRCs adds blocks that may have been written later, so that version is no longer a proof. */
    if (header_check_crcs(&h, page, tail) > 0)
        h.lost_version = (struct chunk_version){0};
    /* The mark lets a start after a kill trust this file (store_kill.c). */
    mark_file(fd);
    *ret_fd = fd;
    *ret_header = h;
    *ret_tail = tail;
    return 0;
}
