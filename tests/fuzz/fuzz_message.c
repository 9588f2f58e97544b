/* Any bytes, as the body of any message, are refused or are encoded to the same bytes again (R26).
 * Input: whether the sender is newer (1 byte), the body. Each input is tried as each message. */
#include "common/wire/codec.h"
#include "tests/fuzz/fuzz.h"

static bool any_inode(void *arg, uint64_t *inode)
{
    (void)arg, (void)inode;
    return true;
}

static void try_message(uint16_t code, struct slice body, unsigned version)
{
    struct bytes once = {0}, twice = {0};
    if (msg_reencode(code, body, version, &once) != 0)
        return;
    fuzz_note_accepted();
    /* Only a newer sender may append fields. */
    CHECK(once.size == body.size || (once.size < body.size && version > WIRE_VERSION));
    CHECK(slice_equal(bytes_slice(&once), slice_of(body.data, once.size)));
    CHECK(msg_each_inode(code, bytes_slice(&once), WIRE_VERSION, any_inode, NULL, &twice) == 0);
    CHECK(slice_equal(bytes_slice(&once), bytes_slice(&twice)));
    if (msg_has_caller(code)) {
        caller_squash_root(once.data, once.size);
        CHECK(msg_validate(code, bytes_slice(&once), WIRE_VERSION) == 0);
    }
    bytes_release(&once);
    bytes_release(&twice);
}

void fuzz_target(struct slice in)
{
    static uint16_t codes[UINT16_MAX]; /* a 0 ends them */
    if (codes[0] == 0)
        for (uint16_t *at = codes, code = 0; (code = msg_next_code(code)) != 0;)
            *at++ = code;
    unsigned version = WIRE_VERSION + fuzz_take(&in, 1) % 2;
    for (const uint16_t *code = codes; *code; code++)
        try_message(*code, in.size ? in : slice_of(NULL, 0), version);
}
