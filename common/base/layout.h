/* A *layout* says how a file is stored: its number of replicas, and its class of disks. Each layout
 * in use has one shard table, and the layout is that table's number (docs/internals/replicas.md).
 * Pure; any thread.
 *
 * It is one byte, class << 6 | m << 4 | k. With m = 0 it is *warm*: k replicas. So the layouts of
 * the default class are 1 to 5, and a number means the same in every cluster. Else it is *cold*: k
 * parts of data and m of parity (stripe.h). Inodes have only warm layouts. 0 = none. */
#ifndef CAIRN_BASE_LAYOUT_H
#define CAIRN_BASE_LAYOUT_H

#include <stdint.h>

/* These numbers are on disk. */
enum disk_class { CLASS_DEFAULT, CLASS_SSD, CLASS_HDD, CLASS_NVME, CLASS_COUNT };

enum {
    COPIES_MAX = 5,
    DATA_PARTS_MIN = 2, /* 2+2 does what two copies would */
    DATA_PARTS_MAX = 8,
    PARITY_MAX = 3,
    SLOTS_MAX = DATA_PARTS_MAX + PARITY_MAX,
    LAYOUT_PARITY_SHIFT = 4,
    LAYOUT_CLASS_SHIFT = 6,
    LAYOUT_END = 256,                        /* the size of an array by layout */
    LAYOUT_COUNT = CLASS_COUNT * COPIES_MAX, /* of valid ones */
    CODE_COUNT = PARITY_MAX * (DATA_PARTS_MAX - DATA_PARTS_MIN + 1),
    TABLE_COUNT = LAYOUT_COUNT + CLASS_COUNT * CODE_COUNT, /* warm and cold */
};

static inline uint8_t layout_of(unsigned disk_class, unsigned copies)
{
    return (uint8_t)(disk_class << LAYOUT_CLASS_SHIFT | copies);
}

static inline uint8_t layout_of_code(unsigned disk_class, unsigned data, unsigned parity)
{
    return layout_of(disk_class, parity << LAYOUT_PARITY_SHIFT | data);
}

static inline uint8_t layout_parity(unsigned layout)
{
    return layout >> LAYOUT_PARITY_SHIFT & PARITY_MAX;
}

/* The number of slots of a shard: replicas, or parts. */
static inline uint8_t layout_copies(unsigned layout)
{
    return (uint8_t)((layout & ((1u << LAYOUT_PARITY_SHIFT) - 1)) + layout_parity(layout));
}

/* How many slots a reader needs. */
static inline uint8_t layout_needed(unsigned layout)
{
    return layout_parity(layout) ? (uint8_t)(layout_copies(layout) - layout_parity(layout)) : 1;
}

static inline uint8_t layout_class(unsigned layout)
{
    return (uint8_t)(layout >> LAYOUT_CLASS_SHIFT);
}

/* True for a warm layout. */
static inline bool layout_is_valid(unsigned layout)
{
    return layout < LAYOUT_END && layout_parity(layout) == 0 && layout_copies(layout) >= 1 &&
           layout_copies(layout) <= COPIES_MAX;
}

static inline bool layout_is_cold(unsigned layout)
{
    return layout < LAYOUT_END && layout_needed(layout) >= DATA_PARTS_MIN &&
           layout_needed(layout) <= DATA_PARTS_MAX;
}

static inline bool layout_is_table(unsigned layout)
{
    return layout_is_valid(layout) || layout_is_cold(layout);
}

/* Numbers the valid layouts from 0 to LAYOUT_COUNT - 1, for arrays that must be small. */
static inline unsigned layout_index(unsigned layout)
{
    return layout_class(layout) * COPIES_MAX + layout_copies(layout) - 1u;
}

/* The next higher valid layout: the first after 0, and 0 after the last. */
static inline uint8_t layout_next(unsigned layout)
{
    if (layout_copies(layout) < COPIES_MAX)
        return (uint8_t)(layout + 1);
    return layout_class(layout) + 1 < CLASS_COUNT ? layout_of(layout_class(layout) + 1u, 1) : 0;
}

/* Declare `layout`, and run through the valid layouts: all, or those of one class. */
#define LAYOUT_EACH(layout) for (uint8_t layout = 1; layout != 0; layout = layout_next(layout))
#define LAYOUT_EACH_OF(disk_class, layout) \
    for (uint8_t layout = layout_of(disk_class, 1); layout_copies(layout) <= COPIES_MAX; layout++)

/* Numbers all tables from 0 to TABLE_COUNT - 1. The warm ones have their layout_index. */
static inline unsigned table_index(unsigned layout)
{
    if (layout_parity(layout) == 0)
        return layout_index(layout);
    return LAYOUT_COUNT + layout_class(layout) * CODE_COUNT +
           (layout_needed(layout) - DATA_PARTS_MIN) * PARITY_MAX + layout_parity(layout) - 1u;
}

/* The next higher table, warm or cold: the first after 0, and 0 after the last. */
static inline uint8_t table_next(unsigned layout)
{
    if (layout_is_table(layout + 1))
        return (uint8_t)(layout + 1);
    if (layout_parity(layout) < PARITY_MAX)
        return layout_of_code(layout_class(layout), DATA_PARTS_MIN, layout_parity(layout) + 1u);
    return layout_class(layout) + 1 < CLASS_COUNT ? layout_of(layout_class(layout) + 1u, 1) : 0;
}

/* As LAYOUT_EACH and LAYOUT_EACH_OF, with the cold layouts. */
#define TABLE_EACH(layout) for (uint8_t layout = 1; layout != 0; layout = table_next(layout))
#define TABLE_EACH_OF(disk_class, layout)           \
    for (uint8_t layout = layout_of(disk_class, 1); \
         layout != 0 && layout_class(layout) == (disk_class); layout = table_next(layout))

/* In place of the free bytes of a layout, while some of its data is unavailable and the leader has
 * no figures of those disks. */
#define ROOM_UNKNOWN ((uint64_t)1 << 60)

/* ---- layout requests ---- */

/* A change of layouts, as a command asks for it. What it does not name stays as each inode has it.
 */
struct layout_request {
    uint8_t copies; /* 0 = not named */
    uint8_t disks;  /* 1 + enum disk_class; 0 = not named */
};

static inline bool layout_request_is_valid(struct layout_request request)
{
    return request.copies <= COPIES_MAX && request.disks <= CLASS_COUNT &&
           (request.copies || request.disks);
}

static inline uint8_t layout_request_apply(struct layout_request request, unsigned layout)
{
    return layout_of(request.disks ? request.disks - 1u : layout_class(layout),
                     request.copies ? request.copies : layout_copies(layout));
}

static inline bool layout_request_is_met(struct layout_request request, unsigned layout)
{
    return layout_request_apply(request, layout) == layout;
}

/* ---- texts ---- */

#define DISK_CLASS_NAMES "default, ssd, hdd or nvme"

/* "default", "ssd", "hdd" or "nvme"; "?" for another number. */
const char *disk_class_name(unsigned disk_class);
/* False if the text names no class. */
bool disk_class_parse(const char *text, uint8_t *ret_class);

struct layout_text {
    char text[40];
};
/* "2 replicas on ssd", or "4+2 on hdd". The default class is not named: "2 replicas". */
struct layout_text layout_text(unsigned layout);
/* The same for what the request names: also "2 replicas on default", and "the class ssd". */
struct layout_text layout_request_text(struct layout_request request);
/* " of class ssd", or "" for the default class. It follows a word such as "disk". */
struct layout_text disk_class_suffix(unsigned disk_class);

/* ---- sets of layouts; all zero = empty ---- */

struct layout_set {
    uint64_t bits[LAYOUT_END / 64];
};

static inline bool layout_set_has(struct layout_set set, unsigned layout)
{
    return layout < LAYOUT_END && (set.bits[layout / 64] >> layout % 64 & 1);
}

static inline void layout_set_add(struct layout_set *set, uint8_t layout)
{
    set->bits[layout / 64] |= UINT64_C(1) << layout % 64;
}

static inline void layout_set_remove(struct layout_set *set, uint8_t layout)
{
    set->bits[layout / 64] &= ~(UINT64_C(1) << layout % 64);
}

#endif
