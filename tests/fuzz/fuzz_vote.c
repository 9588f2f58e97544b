/* A vote file is refused, or it gives a vote of this node; one that was written, unless CRCs are
 * forged (R18). Input: two sequence numbers, changes, whether the CRCs are repaired. */
#include "metaserver/store/log_format.h"
#include "metaserver/store/log_vote.h"
#include "tests/fuzz/fuzz.h"

enum { NODE = 1, TERM = 7, VOTE_RECORD_SIZE = 76 /* docs/reference/disk-formats.md */ };
static const struct uuid cluster = {{1}};

void fuzz_target(struct slice in)
{
    static uint8_t image[LOG_VOTE_FILE_SIZE];
    struct log_vote_record record = {.cluster = cluster, .node = NODE};
    struct err_text why;
    bool is_repaired;
    for (unsigned slot = 0; slot < 2; slot++) {
        record.sequence = fuzz_take(&in, 8);
        record.vote.term = TERM + slot;
        log_vote_pack(&record, image + slot * LOG_BLOCK_SIZE);
    }
    fuzz_spoil(&in, image, sizeof image);
    bool is_forged = fuzz_take(&in, 1) % 2;
    for (uint8_t *slot = image; is_forged && slot < image + sizeof image; slot += LOG_BLOCK_SIZE) {
        fuzz_checksum(slot + LOG_STAMP_SIZE, VOTE_RECORD_SIZE);
        fuzz_checksum(slot + LOG_BLOCK_SIZE - LOG_STAMP_SIZE - VOTE_RECORD_SIZE, VOTE_RECORD_SIZE);
    }
    if (log_vote_unpack(image, &cluster, NODE, &record, &is_repaired, &why) != 0)
        return;
    fuzz_note_accepted();
    CHECK(record.node == NODE && memcmp(&record.cluster, &cluster, sizeof cluster) == 0);
    CHECK(is_forged || record.vote.term == TERM + log_vote_slot(record.sequence));
}
