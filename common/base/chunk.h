/* What client, wire and chunkserver all know of a chunk: its name, version, sizes and block CRC.
 *
 * Pure; any thread. */
#ifndef CAIRN_BASE_CHUNK_H
#define CAIRN_BASE_CHUNK_H

#include <stddef.h>
#include <stdint.h>

/* 64 MiB keeps a chunk's block CRCs (64 KiB) small enough to stay in memory with it. 4 KiB is the
 * page: one block is written by the kernel in one piece. */
#define CHUNK_SIZE        ((uint32_t)64 << 20)
#define BLOCK_SIZE        ((uint32_t)4096)
#define CHUNK_BLOCK_COUNT (CHUNK_SIZE / BLOCK_SIZE)

struct chunk_id {
    uint64_t inode;
    uint32_t index;      /* which 64 MiB of the file */
    uint32_t generation; /* raised when the chunk is dropped, so that a late write finds nothing */
};

/* Ordered by epoch, then seq. Equal on two replicas means equal content. */
struct chunk_version {
    uint64_t epoch; /* of the shard's chain */
    uint64_t seq;
};

/* A write's seq is at least this. `index` is the newest entry of the metadata's log that the head
 * has heard of. So a version is also a logical clock (Lamport, CACM 1978), which survives a resync,
 * and a restore can tell the chunks that were written after its backup. */
static inline uint64_t chunk_seq_at(uint64_t index)
{
    const uint64_t index_max = UINT64_C(1) << 43; /* leaves half of all seqs for counting */
    return (index < index_max ? index : index_max) << 20;
}

/* True if no head has raised this seq to a log index. The chunk is a draft then: a copy that may
 * not be whole on disk (docs/internals/data-path.md, "Copy-on-write"). */
static inline bool chunk_seq_is_draft(uint64_t seq)
{
    return seq < chunk_seq_at(1);
}

static inline bool chunk_id_equal(const struct chunk_id *a, const struct chunk_id *b)
{
    return a->inode == b->inode && a->index == b->index && a->generation == b->generation;
}

/* <0, 0, >0 like memcmp. */
int chunk_id_compare(const struct chunk_id *a, const struct chunk_id *b);
int chunk_version_compare(const struct chunk_version *a, const struct chunk_version *b);

/* CRC-32 over the BLOCK_SIZE bytes at `data`, started from a seed made of the chunk's id and the
 * block's number: a block that lands in another place fails its check (hazard D24). Never 0: a
 * stored 0 means "never written". */
uint32_t chunk_block_crc(const struct chunk_id *id, uint32_t block, const void *data);

/* The same for a block of which only the first `size` bytes are given; the rest is zeros. */
uint32_t chunk_block_crc_padded(const struct chunk_id *id, uint32_t block, const void *data,
                                size_t size);

/* The same for `count` consecutive blocks, the first being number `first_block`. */
void chunk_block_crcs(const struct chunk_id *id, uint32_t first_block, const void *data,
                      uint32_t count, uint32_t *ret_crcs);

/* This CRC also stands for 0, which marks a hole. Only the block's bytes tell which it was. */
enum { CRC_AMBIGUOUS = 1 };
/* Turns CRCs of blocks of `from` into those of the same blocks of `to`. Holes stay holes. None may
 * be CRC_AMBIGUOUS. */
void chunk_convert_crcs(const struct chunk_id *from, const struct chunk_id *to, uint32_t *crcs,
                        uint32_t count);

/* The CRC to keep with a block whose bytes are gone, and that reads as zeros: `crc`, unless zeros
 * match that. Other bytes can have the CRC of zeros, and a reader must not accept those (D59). */
uint32_t chunk_block_crc_of_loss(const struct chunk_id *id, uint32_t block, uint32_t crc);

/* True if the block `bad`, which fails its CRC, differs in one byte from `good`, which matches that
 * CRC. The surviving bytes then prove `good`, whatever its version. Zeros prove nothing, because
 * they stand for a block that is unreadable or lost. */
bool chunk_block_corrects(const uint8_t good[BLOCK_SIZE], const uint8_t bad[BLOCK_SIZE]);

/* A set of blocks of one chunk: block b is bit b % 8 of byte b / 8. This is also its form on the
 * wire and on disk. */
struct block_map {
    uint8_t bits[CHUNK_BLOCK_COUNT / 8];
};

static inline bool block_map_has(const struct block_map *map, uint32_t block)
{
    return map->bits[block / 8] >> block % 8 & 1;
}

/* Adds the blocks [first, end) to the set, or removes them. */
void block_map_set(struct block_map *map, uint32_t first, uint32_t end, bool is_in);
bool block_map_is_empty(const struct block_map *map);
/* Finds the next run [*ret_first, *ret_end) of blocks in the set, from block `from` on. False if
 * there is none. */
bool block_map_next_run(const struct block_map *map, uint32_t from, uint32_t *ret_first,
                        uint32_t *ret_end);

/* Bytes that a chunk is to take from another generation of itself. So the source is of the same
 * file, export and shard. This is also its form on the wire. */
struct chunk_clone {
    struct chunk_version version; /* of the source */
    uint64_t after_seq;           /* of the version that the last piece gave the new chunk */
    uint32_t generation;          /* of the source */
    uint32_t offset, end;         /* `offset` is a multiple of BLOCK_SIZE */
    uint32_t is_commit;           /* not 0: no piece; those up to `end` become the content */
};
static_assert(sizeof(struct chunk_clone) == 40, "it must not have padding");

/* "inode.index.generation" in hexadecimal without leading zeros, the name of a chunk in messages
 * and on disk. */
enum { CHUNK_ID_TEXT_SIZE = 16 + 1 + 8 + 1 + 8 + 1 };
void chunk_id_format(const struct chunk_id *id, char ret_text[CHUNK_ID_TEXT_SIZE]);

/* Accepts exactly what chunk_id_format makes; otherwise -ERR_INVALID. */
int chunk_id_parse(const char *text, struct chunk_id *ret_id);

/* An export has a number, which is the prefix of its own inode number and of all that are
 * created in it. So an inode number alone says which export a file is in. 0: in none. */
enum { EXPORT_SHIFT = 48, EXPORTS_END = 0x8000 };
static inline uint16_t export_of(uint64_t inode)
{
    return (uint16_t)(inode >> EXPORT_SHIFT);
}

#endif
