/* Saves the memory of a process, and puts it back (process.h). Each block returns to its address,
 * so a saved block that the process frees stays allocated meanwhile. */
#include "config.h"
#include "tests/world/process_private.h"

#include "common/base/xalloc.h"
#include "tests/world/tcp.h"

struct memento {
    char *data;
    struct map blocks; /* address -> struct bytes */
    struct map kept;   /* the addresses of its resources and descriptions */
};

static void keep(struct map *m, void *object)
{
    if (object)
        (void)map_put(m, (uintptr_t)object, object);
}

void process_save(struct process *p)
{
    struct memento *m = xmalloc(sizeof *m);
    CHECK(!p->memento && p->status == PROCESS_RUNS);
    m->data = xmalloc(p->image->data_size);
    image_copy(m->data, p->image->data, p->image->data_size);
    map_init(&m->blocks, 0);
    MAP_EACH(entry, &p->heap.blocks) {
        struct bytes *copy = xcalloc(1, sizeof *copy);
        bytes_append(copy, (void *)(uintptr_t)entry->key, (size_t)entry->value - 1);
        (void)map_put(&m->blocks, entry->key, copy);
    }
    map_init(&m->kept, 0);
    LIST_EACH_OF(struct resource, r, &p->resources, node)
        keep(&m->kept, r);
    for (unsigned fd = 0; fd < p->descriptor_capacity; fd++)
        keep(&m->kept, p->descriptors[fd]);
    p->memento = m;
}

bool process_has_saved(const struct process *p, const void *block)
{
    return p->memento && map_get(&p->memento->blocks, (uintptr_t)block);
}

/* Returns how many are left. */
static size_t drop_newer_objects(struct process *p)
{
    const struct map *kept = &p->memento->kept;
    size_t count = 0;
    while (!list_empty(&p->resources)) {
        struct resource *r = CONTAINER_OF(p->resources.previous, struct resource, node);
        if (map_get(kept, (uintptr_t)r))
            break;
        r->destroy(r);
    }
    LIST_EACH(node, &p->resources)
        count++;
    for (unsigned fd = 0; fd < p->descriptor_capacity; fd++) {
        if (map_get(kept, (uintptr_t)p->descriptors[fd])) {
            count++;
        } else if (p->descriptors[fd]) {
            description_unref(p->descriptors[fd]);
            p->descriptors[fd] = NULL;
        }
    }
    return count;
}

void process_revert(struct process *p)
{
    struct memento *m = p->memento;
    if (drop_newer_objects(p) != m->kept.count)
        world_fail("the process has closed something since its snapshot");
    MAP_EACH(entry, &p->heap.blocks)
        if (!map_get(&m->blocks, entry->key))
            free((void *)(uintptr_t)entry->key);
    map_release(&p->heap.blocks);
    heap_init(&p->heap);
    MAP_EACH(entry, &m->blocks) {
        const struct bytes *copy = entry->value;
        void *block = heap_add(&p->heap, (void *)(uintptr_t)entry->key, copy->size);
        if (copy->size > 0)
            memcpy(block, copy->data, copy->size);
    }
    image_copy(p->image->data, m->data, p->image->data_size);
    process_drop_memento(p);
    tcp_reset_all(p->host);
}

void process_drop_memento(struct process *p)
{
    struct memento *m = p->memento;
    if (!m)
        return;
    MAP_EACH(entry, &m->blocks) {
        if (!map_get(&p->heap.blocks, entry->key))
            free((void *)(uintptr_t)entry->key);
        bytes_release(entry->value);
    }
    map_release_and_free(&m->blocks);
    map_release(&m->kept);
    free(m->data);
    free(m);
    p->memento = NULL;
}
