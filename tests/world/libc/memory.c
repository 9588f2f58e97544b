/* The heap, mappings, and the large objects of OpenSSL: all that a killed process must not leave
 * behind. */
#include "tests/world/libc/sys.h"

#include <openssl/ssl.h>
#include <sys/mman.h>

#include "tests/world/sanitizer.h"

static void *keep(void *block, size_t size)
{
    return heap_add(&sys_process()->heap, block, size);
}

SYS(malloc);
void *sys_malloc(size_t size)
{
    return keep(malloc(size), size);
}

SYS(calloc);
void *sys_calloc(size_t count, size_t size)
{
    return keep(calloc(count, size), count * size);
}

SYS(realloc);
void *sys_realloc(void *block, size_t size)
{
    struct process *p = sys_process();
    size_t old_size = heap_remove(&p->heap, block);
    if (process_has_saved(p, block))
        return keep(memcpy(malloc(size), block, size < old_size ? size : old_size), size);
    return keep(realloc(block, size), size);
}

SYS(aligned_alloc);
void *sys_aligned_alloc(size_t alignment, size_t size)
{
    return keep(aligned_alloc(alignment, size), size);
}

SYS(strndup);
char *sys_strndup(const char *text, size_t size)
{
    return keep(strndup(text, size), strnlen(text, size) + 1);
}

SYS(strdup);
char *sys_strdup(const char *text)
{
    return sys_strndup(text, strlen(text));
}

SYS(free);
void sys_free(void *block)
{
    (void)heap_remove(&sys_process()->heap, block);
    if (!process_has_saved(sys_process(), block))
        free(block);
}

SYS_DOES_NOTHING(malloc_trim)

/* ---- objects with a function that frees them ---- */

struct object {
    struct resource resource;
    void *address;
    void (*release)(struct object *o);
    struct inode *inode; /* of a mapped file */
    size_t size;         /* of an anonymous mapping */
};

static void destroy(struct resource *r)
{
    struct object *o = (struct object *)r;
    list_remove(&r->node);
    o->release(o);
    free(o);
}

static void *own(struct object object)
{
    struct object *o = xmalloc(sizeof *o);
    *o = object;
    sys_own(&o->resource, destroy);
    return o->address;
}

static int give_up(const void *address)
{
    LIST_EACH_OF(struct object, o, &sys_process()->resources, resource.node)
        if (o->resource.destroy == destroy && o->address == address) {
            destroy(&o->resource);
            return 0;
        }
    CHECK(address == NULL);
    return 0;
}

static void unmap(struct object *o)
{
    if (o->inode) {
        inode_count_users(o->inode, 0, -1);
        return;
    }
    if (o->size < 1 << 30) /* it may be the stack of a task that was killed */
        sanitizer_unpoison(o->address, o->size);
    CHECK(munmap(o->address, o->size) == 0);
}

SYS(mmap);
void *sys_mmap(void *hint, size_t size, int protection, int flags, int fd, off_t offset)
{
    const struct open_file *f = sys_description(fd, &open_file_ops);
    CHECK(!hint && offset == 0 && (f || flags & MAP_ANONYMOUS));
    if (f && sys_status(sys_reach_disk(DISK_QUERY, f->inode, NULL, 0, size)) != 0)
        return MAP_FAILED;
    if (f)
        inode_count_users(f->inode, 0, 1);
    void *address = f ? inode_map(f->inode) : mmap(NULL, size, protection, flags, -1, 0);
    CHECK(address != MAP_FAILED);
    return own((struct object){
        .address = address, .release = unmap, .inode = f ? f->inode : NULL, .size = size});
}

/* Only for a file, whose mapping has room for any length. */
SYS(mremap);
void *sys_mremap(void *address, size_t size, size_t new_size, int flags, ...)
{
    (void)size, (void)new_size, (void)flags;
    return address;
}

SYS(munmap);
int sys_munmap(void *address, size_t size)
{
    (void)size;
    return give_up(address);
}

SYS_DOES_NOTHING(madvise)
SYS_DOES_NOTHING(mlock)

static void free_connection(struct object *o)
{
    SSL_free(o->address);
}

SYS(SSL_new);
SSL *sys_SSL_new(SSL_CTX *context)
{
    return own((struct object){.address = SSL_new(context), .release = free_connection});
}

SYS(SSL_free);
void sys_SSL_free(SSL *ssl)
{
    (void)give_up(ssl);
}

/* The real one has only 127 numbers for the whole real process. */
SYS(BIO_get_new_index);
int sys_BIO_get_new_index(void)
{
    return BIO_TYPE_START + 1;
}
