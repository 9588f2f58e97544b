/* The stream of rows in a checkpoint is refused or loaded, and the same in pieces of any size.
 * Input: the size of the pieces (1 byte), the stream. */
#include "metaserver/fs/fs.h"
#include "tests/fuzz/fuzz.h"

static int load(struct slice stream, size_t piece_size, struct bytes *config)
{
    struct kv *kv = kv_mem_create();
    struct fs_load *l;
    int status = 0;
    CHECK(fs_load_begin(kv, &l) == 0);
    while (status == 0 && stream.size > 0)
        status = fs_load_add(l, fuzz_take_bytes(&stream, piece_size));
    status = fs_load_end(l, config);
    kv->ops->destroy(kv);
    return status;
}

void fuzz_target(struct slice in)
{
    struct bytes of_whole = {0}, of_pieces = {0};
    struct slice peeked;
    size_t piece_size = 1 + fuzz_take(&in, 1);
    int status = load(in, in.size, &of_whole), peek_status = fs_load_peek_config(in, &peeked);
    CHECK(load(in, piece_size, &of_pieces) == status);
    if (status == 0) {
        fuzz_note_accepted();
        CHECK(peek_status == 0 && slice_equal(peeked, bytes_slice(&of_whole)));
        CHECK(slice_equal(peeked, bytes_slice(&of_pieces)));
    }
    bytes_release(&of_whole);
    bytes_release(&of_pieces);
}
