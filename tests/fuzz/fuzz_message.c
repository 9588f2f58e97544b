/* Any bytes, as the body of any message, are refused or are encoded to the same bytes again (R26).
 * Input: the body. Each input is tried as each message. */
#include "common/wire/codec.h"
#include "tests/fuzz/fuzz.h"

static bool any_inode(void *arg, uint64_t *inode)
{
    (void)arg, (void)inode;
    return true;
}

static void try_message(uint16_t code, struct slice body)
{
    struct bytes once = {0}, twice = {0};
    int level = msg_reencode(code, body, &once);
    if (level < 0)
        return;
    fuzz_note_accepted();
    CHECK(once.size <= body.size); /* fields of later levels may be dropped */
    CHECK(level > 1 || slice_equal(bytes_slice(&once), body));
    CHECK(msg_each_inode(code, bytes_slice(&once), any_inode, NULL, &twice) == 0);
    CHECK(slice_equal(bytes_slice(&once), bytes_slice(&twice)));
    if (msg_has_caller(code)) {
        caller_squash_root(once.data, once.size);
        CHECK(msg_level(code, bytes_slice(&once)) > 0);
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
    for (const uint16_t *code = codes; *code; code++)
        try_message(*code, in.size ? in : slice_of(NULL, 0));
}
