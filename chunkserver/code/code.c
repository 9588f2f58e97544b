/* Computes the blocks of one part from k other parts, with the Reed-Solomon code of code.h.
 * Encoding and decoding are the same operation, because each part is a linear combination of any k
 * others. Consecutive rows that have the same good parts are computed together.
 *
 * A *row* is the block at one position in each of the k + m parts. Parts below k hold data, and the
 * others parity. layout_needed is k, and layout_copies is k + m. */
#include "chunkserver/code/code.h"

#include <isa-l/erasure_code.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/xalloc.h"

enum { TABLE_SIZE = 32 }; /* that ISA-L makes of one coefficient */

unsigned window_lacks(const struct window *w)
{
    unsigned most = 0, k = layout_needed(w->layout);
    for (uint32_t row = 0; row < w->count; row++) {
        unsigned has = (unsigned)__builtin_popcount(w->good[row]);
        if (!window_has(w, row) && has < k && k - has > most)
            most = k - has;
    }
    return most;
}

/* A run of rows, and the k parts from which they are computed. */
struct run {
    const struct window *w;
    uint32_t first, count;
    unsigned sources[DATA_PARTS_MAX];
};

/* Computes `part` from the run's sources. Each part is its row of the generator matrix times the
 * data. So inverting the rows of the sources gives the data, and the row of `part` times that
 * inverse gives the factors to apply to the sources. */
static void compute(const struct run *r, unsigned part, uint8_t *into)
{
    size_t k = layout_needed(r->w->layout);
    uint8_t matrix[SLOTS_MAX * DATA_PARTS_MAX], tables[TABLE_SIZE * DATA_PARTS_MAX];
    uint8_t rows[DATA_PARTS_MAX * DATA_PARTS_MAX], inverse[sizeof rows];
    uint8_t factors[DATA_PARTS_MAX] = {0}, *from[DATA_PARTS_MAX];
    gf_gen_cauchy1_matrix(matrix, layout_copies(r->w->layout), (int)k);
    for (size_t i = 0; i < k; i++) {
        memcpy(rows + i * k, matrix + r->sources[i] * k, k);
        from[i] = r->w->data[r->sources[i]] + (size_t)r->first * BLOCK_SIZE;
    }
    CHECK(gf_invert_matrix(rows, inverse, (int)k) == 0);
    for (size_t i = 0; i < k; i++)
        for (size_t j = 0; j < k; j++)
            factors[i] ^= gf_mul(matrix[part * k + j], inverse[j * k + i]);
    ec_init_tables((int)k, 1, factors, tables);
    ec_encode_data((int)(r->count * BLOCK_SIZE), (int)k, 1, tables, from, &into);
}

/* Verifies newly computed parity: decodes the first source from that parity and the other sources,
 * and compares the result with the original (E6). */
static bool parity_is_consistent(const struct run *r)
{
    struct run back = *r;
    size_t size = (size_t)r->count * BLOCK_SIZE;
    uint8_t *again = xmalloc(size);
    back.sources[0] = r->w->wanted;
    compute(&back, r->sources[0], again);
    bool is_same =
        memcmp(again, r->w->data[r->sources[0]] + (size_t)r->first * BLOCK_SIZE, size) == 0;
    free(again);
    return is_same;
}

int window_solve(struct window *w)
{
    unsigned k = layout_needed(w->layout);
    for (struct run r = {.w = w}; r.first < w->count; r.first += r.count) {
        unsigned good = w->good[r.first], found = 0;
        for (r.count = 1; r.first + r.count < w->count && w->good[r.first + r.count] == good;)
            r.count++;
        for (unsigned part = 0; part < SLOTS_MAX && found < k; part++)
            if (good >> part & 1)
                r.sources[found++] = part;
        if (window_has(w, r.first) || found < k)
            continue;
        compute(&r, w->wanted, w->data[w->wanted] + (size_t)r.first * BLOCK_SIZE);
        if (w->wanted >= k && !parity_is_consistent(&r))
            return -ERR_CORRUPT;
        for (uint32_t row = r.first; row < r.first + r.count; row++)
            w->good[row] |= (uint16_t)(1u << w->wanted);
    }
    return 0;
}
