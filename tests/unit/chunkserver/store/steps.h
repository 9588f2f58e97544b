/* Makes the tests check the store's invariants after each call that can change its chunks in
 * memory. The macros have the names of those calls, so no test can forget it. */
#ifndef CAIRN_TESTS_UNIT_STORE_STEPS_H
#define CAIRN_TESTS_UNIT_STORE_STEPS_H

#include "chunkserver/store/store.h"

/* Calls store_assert_invariants, and returns `status`. */
int after_step(struct store *s, const struct chunk_id *id, int status);

#define STEP(call, s, ...) after_step(s, NULL, (call)(s, __VA_ARGS__))
/* Tests make thousands of these, so the slow parts are left out. */
#define BATCH_STEP(call, s, ...) after_step(s, &(struct chunk_id){0}, (call)(s, __VA_ARGS__))
#define CHUNK_STEP(call, s, id, ...)                                    \
    __extension__({                                                     \
        const struct chunk_id step_id = *(const struct chunk_id *){id}; \
        after_step(s, &step_id, (call)(s, &step_id, ##__VA_ARGS__));    \
    })

static inline int write_step(struct store *s, const struct store_write *w,
                             struct store_fault *ret_fault)
{
    return after_step(s, &w->id, store_write(s, w, ret_fault));
}

#define store_write(...)         write_step(__VA_ARGS__)
#define store_read(...)          BATCH_STEP(store_read, __VA_ARGS__)
#define store_truncate(...)      CHUNK_STEP(store_truncate, __VA_ARGS__)
#define store_end_copy(...)      CHUNK_STEP(store_end_copy, __VA_ARGS__)
#define store_zero(...)          CHUNK_STEP(store_zero, __VA_ARGS__)
#define store_set_version(...)   CHUNK_STEP(store_set_version, __VA_ARGS__)
#define store_delete(...)        CHUNK_STEP(store_delete, __VA_ARGS__)
#define store_put_away(...)      CHUNK_STEP(store_put_away, __VA_ARGS__)
#define store_sync(...)          CHUNK_STEP(store_sync, __VA_ARGS__)
#define store_crcs(...)          CHUNK_STEP(store_crcs, __VA_ARGS__)
#define store_clear_suspect(...) CHUNK_STEP(store_clear_suspect, __VA_ARGS__)
#define store_repair_blocks(...) CHUNK_STEP(store_repair_blocks, __VA_ARGS__)
#define store_accept_block(...)  CHUNK_STEP(store_accept_block, __VA_ARGS__)
#define store_export(...)        CHUNK_STEP(store_export, __VA_ARGS__)
#define store_import_begin(...)  CHUNK_STEP(store_import_begin, __VA_ARGS__)
#define store_lose_blocks(...)   CHUNK_STEP(store_lose_blocks, __VA_ARGS__)
#define store_give_up(...)       CHUNK_STEP(store_give_up, __VA_ARGS__)
#define store_reserve(...)       CHUNK_STEP(store_reserve, __VA_ARGS__)
#define store_remove_some(...)   BATCH_STEP(store_remove_some, __VA_ARGS__)
#define store_sync_shard(...)    STEP(store_sync_shard, __VA_ARGS__)
#define store_sync_some(...)     STEP(store_sync_some, __VA_ARGS__)
#define store_list(...)          BATCH_STEP(store_list, __VA_ARGS__)
#define store_list_all(...)      BATCH_STEP(store_list_all, __VA_ARGS__)
#define store_suspects(...)      BATCH_STEP(store_suspects, __VA_ARGS__)
#define store_check(...)         STEP(store_check, __VA_ARGS__)
#define store_import_end(import) after_step(f.store, NULL, store_import_end(import))
#define store_forget(s, entry)   (store_forget(s, entry), (void)after_step(s, NULL, 0))

#endif
