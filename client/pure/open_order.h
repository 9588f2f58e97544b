/* Guesses which small files a program will open next. Pure; `now_ms` is monotonic.
 *
 * tar and grep -r follow the order of a listing, and git follows the sorted names. An interpreter
 * that imports a package opens most files of a small directory, in no order. A training program
 * opens files at random, and no guess can help it. So each guess costs one *credit*, and only
 * guesses that prove right earn much. That keeps wasted fetches to about one in eight opens. */
#ifndef CAIRN_CLIENT_PURE_OPEN_ORDER_H
#define CAIRN_CLIENT_PURE_OPEN_ORDER_H

#include <stdint.h>

#include "common/base/bytes.h"
#include "common/base/list.h"
#include "common/base/map.h"

enum { OPEN_ORDER_FILES_MAX = 65536 }; /* P6: the directory that was used least recently goes */

/* Starts to fetch the file. False if it has not: the guess then costs nothing. It must not call
 * this module. */
typedef bool open_order_fetch_fn(void *arg, uint64_t inode);

/* All fields are private. */
struct open_order {
    struct map files, dirs; /* by inode */
    struct list used;       /* the directories, most recently used last */
    unsigned run;           /* opens in a row that have followed an order */
    bool goes_by_name;
    uint64_t opened_ms;
    unsigned credit, misses;
    open_order_fetch_fn *fetch;
    void *arg;
};

void open_order_init(struct open_order *o, uint64_t seed, open_order_fetch_fn *fetch, void *arg);
void open_order_release(struct open_order *o);

/* A listing has this small file next. The name is copied. */
void open_order_add(struct open_order *o, uint64_t dir, uint64_t inode, struct slice name,
                    uint64_t size, uint64_t now_ms);
/* A program has listed the directory. May call `fetch`. */
void open_order_listed(struct open_order *o, uint64_t dir, uint64_t now_ms);
/* A program opens the file to read it. `is_hit`: a fetch was of use. May call `fetch`. */
void open_order_opened(struct open_order *o, uint64_t inode, bool is_hit, uint64_t now_ms);

#endif
