/* An image: one program of Cairn as one object, made by image.sh. It has no global symbol, and its
 * calls of libc lead to libc/. A test links it once for each process that may run at a time. */
#ifndef CAIRN_TESTS_WORLD_IMAGE_H
#define CAIRN_TESTS_WORLD_IMAGE_H

#include <stddef.h>

struct image {
    const char *name;
    int (*main)(int argc, char **argv);
    char *data; /* its variables */
    size_t data_size;
    char *locals; /* its thread-local variables; all begin as zero */
    size_t locals_size;
    /* The world's: */
    char *first_data; /* `data` before the first start */
    bool is_taken;
    struct image *next;
};

/* Each copy calls this before main. The world keeps a copy of `image`. */
void image_register(const struct image *image);
/* Fails the test: a program has called a function that libc/ lacks, and passes.txt does not name.
 */
[[noreturn]] void image_lacks(const char *function);

/* Returns a free copy of the program, with its variables as at a start. Fails the test if there is
 * none. The caller gives it back by clearing is_taken. */
struct image *image_take(const char *name);
/* memcpy for the variables of an image, which have red zones between them. */
void image_copy(void *to, const void *from, size_t size);

/* ---- for the source that image.sh generates; image.ld places the symbols ---- */

#define IMAGE(program)                                                                     \
    extern char image_data[], image_data_end[];                                            \
    static thread_local long first_local __attribute__((section(".tbss.first")));          \
    static thread_local long last_local __attribute__((section(".tbss.last")));            \
    int main(int argc, char **argv);                                                       \
    __attribute__((constructor)) static void announce(void)                                \
    {                                                                                      \
        char *volatile first = (char *)&first_local, *volatile last = (char *)&last_local; \
        image_register(&(struct image){.name = program,                                    \
                                       .main = main,                                       \
                                       .data = image_data,                                 \
                                       .data_size = (size_t)(image_data_end - image_data), \
                                       .locals = first,                                    \
                                       .locals_size = (size_t)(last - first)});            \
    }

#define LACKS(function)         \
    void lacks_##function(void) \
    {                           \
        image_lacks(#function); \
    }

#endif
