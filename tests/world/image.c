/* The list of the images that are linked. */
#include "tests/world/image.h"

#include "common/base/xalloc.h"
#include "tests/world/sanitizer.h"
#include "tests/world/thread.h"

static struct image *images;

void image_register(const struct image *image)
{
    struct image *copy = xmalloc(sizeof *copy);
    CHECK(image->locals_size <= THREAD_LOCALS_MAX);
    *copy = *image;
    copy->next = images;
    images = copy;
}

void image_lacks(const char *function)
{
    world_fail("the world has no %s; add it to tests/world/libc, or to tests/world/passes.txt",
               function);
}

/* Through `volatile`, or the compiler would call the sanitizer's memcpy. */
UNSANITIZED void image_copy(void *to, const void *from, size_t size)
{
    for (size_t i = 0; i < size / sizeof(long); i++)
        ((volatile long *)to)[i] = ((const long *)from)[i];
}

struct image *image_take(const char *name)
{
    struct image *image = images;
    while (image && (image->is_taken || strcmp(image->name, name) != 0))
        image = image->next;
    if (!image)
        world_fail("no copy of %s is free; link its image once more", name);
    if (image->first_data) {
        image_copy(image->data, image->first_data, image->data_size);
    } else {
        image->first_data = xmalloc(image->data_size);
        image_copy(image->first_data, image->data, image->data_size);
    }
    image->is_taken = true;
    return image;
}
