/* Creates and frees the parts of this room. */
#include "chunkserver/target/copy/copy.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/base/banned.h"

void copying_create(struct chunkserver *cs)
{
    struct copying *c = cs->copying = xcalloc(1, sizeof *c);
    list_init(&c->tasks.tasks);
    list_init(&c->cow_queue.running);
    list_init(&c->cow_queue.waiting);
}

void copying_destroy(struct chunkserver *cs)
{
    copy_tasks_release(cs);
    cow_release(cs);
    free(cs->copying);
}
