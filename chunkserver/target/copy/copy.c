/* Creates and frees the parts of this room. */
#include "chunkserver/target/copy/copy.h"

#include <stdlib.h>

#include "common/base/xalloc.h"
#include "common/base/banned.h"

void copying_create(struct disk_target *dt)
{
    struct copying *c = dt->copying = xcalloc(1, sizeof *c);
    list_init(&c->tasks.tasks);
    list_init(&c->cow_queue.running);
    list_init(&c->cow_queue.waiting);
}

void copying_destroy(struct disk_target *dt)
{
    copy_tasks_drop_all(dt);
    cow_release(dt);
    free(dt->copying);
}
