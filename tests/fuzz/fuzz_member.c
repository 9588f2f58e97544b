/* A member file is refused, or it packs to the same bytes. This covers Raft's configurations, too.
 * Input: the file. Its CRC is repaired, and that of the configuration in it. */
#include "common/wire/prim.h"
#include "metaserver/store/member_file.h"
#include "tests/fuzz/fuzz.h"

enum { NODE = 1, CONFIG_AT = 45 /* behind its size; docs/reference/disk-formats.md */ };
static const struct uuid cluster = {{1}};

void fuzz_target(struct slice in)
{
    uint8_t *bytes = fuzz_copy(in), again[MEMBER_FILE_BYTES_MAX];
    struct slice given = slice_of(bytes, in.size);
    struct member_file file;
    if (in.size >= CONFIG_AT && load_u32(bytes + CONFIG_AT - 4) <= in.size - CONFIG_AT)
        fuzz_checksum(bytes + CONFIG_AT, load_u32(bytes + CONFIG_AT - 4));
    fuzz_checksum(bytes, in.size);
    if (member_file_unpack(given, &cluster, NODE, &file) == 0) {
        fuzz_note_accepted();
        CHECK(slice_equal(given, slice_of(again, member_file_pack(&file, &cluster, NODE, again))));
    }
    free(bytes);
}
