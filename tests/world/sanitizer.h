/* What the world tells AddressSanitizer. Without it these functions do nothing. */
#ifndef CAIRN_TESTS_WORLD_SANITIZER_H
#define CAIRN_TESTS_WORLD_SANITIZER_H

#include <stddef.h>

void __sanitizer_start_switch_fiber(void **, const void *, size_t) __attribute__((weak));
void __sanitizer_finish_switch_fiber(void *, const void **, size_t *) __attribute__((weak));
void __asan_unpoison_memory_region(const volatile void *, size_t) __attribute__((weak));
void __asan_describe_address(void *) __attribute__((weak));

/* For a function that reads or writes across the sanitizer's red zones. */
#define UNSANITIZED __attribute__((no_sanitize_address, noinline))

static inline void sanitizer_will_switch(void **ret_fake_stack, const void *stack, size_t size)
{
    if (__sanitizer_start_switch_fiber)
        __sanitizer_start_switch_fiber(ret_fake_stack, stack, size);
}

/* The results describe the stack that was left. */
static inline void sanitizer_switched(void *fake_stack, const void **ret_stack, size_t *ret_size)
{
    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(fake_stack, ret_stack, ret_size);
}

static inline void sanitizer_unpoison(const void *memory, size_t size)
{
    if (__asan_unpoison_memory_region)
        __asan_unpoison_memory_region(memory, size);
}

/* Prints where the block was allocated. */
static inline void sanitizer_describe(void *block)
{
    if (__asan_describe_address)
        __asan_describe_address(block);
}

#endif
