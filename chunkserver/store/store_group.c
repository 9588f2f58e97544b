/* Group commit, for the intent log and the journal: many threads append entries to one file, and
 * one flush serves all that wait. The first waiter flushes, without the lock, all that was appended
 * before. So it needs no other lock, and a waiter may hold those of chunks. */
#include <unistd.h>

#include "chunkserver/store/store_private.h"
#include "common/base/banned.h"

void group_file_init(struct group_file *g, const char *what, atomic_uint_fast64_t *flush_count)
{
    *g = (struct group_file){.fd = -1, .what = what, .flush_count = flush_count};
    CHECK(pthread_mutex_init(&g->lock, NULL) == 0);
    CHECK(pthread_cond_init(&g->flushed, NULL) == 0);
}

void group_file_close(struct group_file *g)
{
    if (g->fd >= 0)
        (void)close(g->fd);
    g->fd = -1;
}

int group_file_wait(struct store *s, struct group_file *g, uint64_t entry)
{
    CHECK(entry <= g->written);
    while (g->durable < entry) {
        if (atomic_load(&s->failed))
            return -ERR_TARGET_FAILED;
        if (g->is_flushing) {
            CHECK(pthread_cond_wait(&g->flushed, &g->lock) == 0);
            continue;
        }
        g->is_flushing = true;
        uint64_t upto = g->written;
        unlock_mutex(&g->lock);
        int error = wait_for_file(g->fd);
        (void)atomic_fetch_add(g->flush_count, 1);
        if (error != 0)
            (void)store_fail(s, g->what, error);
        lock_mutex(&g->lock);
        g->is_flushing = false;
        if (error == 0 && upto > g->durable)
            g->durable = upto;
        CHECK(pthread_cond_broadcast(&g->flushed) == 0);
    }
    return 0;
}
