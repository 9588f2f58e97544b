/* What the fuzz targets share: to take an input apart, and to spoil and checksum bytes. One thread.
 *
 * Where a format is large, the input does not hold its bytes. It says what the real writer writes,
 * and how that is spoilt. So the corpus is small, and stays good when the format changes. */
#ifndef CAIRN_TESTS_FUZZ_FUZZ_H
#define CAIRN_TESTS_FUZZ_FUZZ_H

#include <stdlib.h>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/err.h"

/* Each target has it. Called for each input; what the target proves is stated with CHECK. */
void fuzz_target(struct slice in);
/* The parser has accepted an input. A run without this fails: it has not reached far enough. */
void fuzz_note_accepted(void);

/* These take from the front of `in`. Behind its end there are zeros, and no bytes. */
uint64_t fuzz_take(struct slice *in, unsigned size); /* a number, little-endian */
struct slice fuzz_take_bytes(struct slice *in, size_t size_max);
char *fuzz_take_text(struct slice *in); /* up to a zero byte; the caller frees it */

/* Takes a count (1 byte), and makes as many changes: place (2 bytes), size (1), the new bytes. */
void fuzz_spoil(struct slice *in, uint8_t *data, size_t size);
/* The last 4 bytes become the CRC of those before them. */
void fuzz_checksum(uint8_t *data, size_t size);
/* On the heap with no byte to spare, so that ASan sees a read behind it. The caller frees it. */
uint8_t *fuzz_copy(struct slice bytes);
/* A descriptor of a file with these bytes, until the next call. */
int fuzz_file(struct slice bytes);

#endif
