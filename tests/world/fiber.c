/* The switch of stacks. swapcontext costs a system call, so x86-64 has a switch of its own. */
#include "config.h"
#include "tests/world/fiber.h"

#include <sys/mman.h>
#include <ucontext.h>

#include "common/base/xalloc.h"
#include "tests/world/sanitizer.h"

enum {
    STACK_BYTES = 1 << 20, /* address space; a thread of Cairn uses under 200 KiB with sanitizers */
    GUARD_BYTES = 64 << 10,
    FRAME_SLACK = 512, /* from a local variable of fiber_yield down to the saved registers */
};

/* A place at which execution has stopped. */
struct context {
#ifdef __x86_64__
    void *pointer;
#else
    ucontext_t registers;
#endif
    const void *stack; /* for the sanitizers: a thread may have switched to a stack of its own */
    size_t stack_size;
};

struct fiber {
    struct context context;
    void (*entry)(void);
    uint8_t *stack;
    const uint8_t *deepest; /* at the last yield */
    struct fiber *next_spare;
};

static struct context scheduler;
static struct fiber *resumed, *spares;

static void enter(void)
{
    sanitizer_switched(NULL, &scheduler.stack, &scheduler.stack_size);
    resumed->entry();
    UNREACHABLE("a fiber has returned");
}

#ifdef __x86_64__
enum { SAVED_REGISTERS = 6 };
void fiber_hop(void **ret_from, void *to);
__asm__(".pushsection .text\n"
        "fiber_hop:\n"
        "    push %rbp; push %rbx; push %r12; push %r13; push %r14; push %r15\n"
        "    mov %rsp, (%rdi)\n"
        "    mov %rsi, %rsp\n"
        "    pop %r15; pop %r14; pop %r13; pop %r12; pop %rbx; pop %rbp\n"
        "    ret\n"
        ".popsection");

static void hop(struct context *from, const struct context *to)
{
    fiber_hop(&from->pointer, to->pointer);
}

static void prepare(struct fiber *f)
{
    uintptr_t *top = (uintptr_t *)(void *)(f->stack + STACK_BYTES);
    memset(top - 2 - SAVED_REGISTERS, 0, (2 + SAVED_REGISTERS) * sizeof *top);
    top[-2] = (uintptr_t)enter;
    f->context.pointer = top - 2 - SAVED_REGISTERS;
}
#else
static void hop(struct context *from, const struct context *to)
{
    CHECK(swapcontext(&from->registers, &to->registers) == 0);
}

static void prepare(struct fiber *f)
{
    CHECK(getcontext(&f->context.registers) == 0);
    f->context.registers.uc_stack = (stack_t){.ss_sp = f->stack, .ss_size = STACK_BYTES};
    makecontext(&f->context.registers, enter, 0);
}
#endif

static void swap(struct context *from, struct context *to)
{
    void *fake_stack = NULL;
    sanitizer_will_switch(&fake_stack, to->stack, to->stack_size);
    hop(from, to);
    sanitizer_switched(fake_stack, &to->stack, &to->stack_size);
}

struct fiber *fiber_create(void (*entry)(void))
{
    struct fiber *f = spares;
    if (f) {
        spares = f->next_spare;
    } else {
        uint8_t *area = mmap(NULL, GUARD_BYTES + STACK_BYTES, PROT_READ | PROT_WRITE,
                             MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        CHECK(area != MAP_FAILED && mprotect(area, GUARD_BYTES, PROT_NONE) == 0);
        f = xcalloc(1, sizeof *f);
        f->stack = area + GUARD_BYTES;
    }
    f->entry = entry;
    f->deepest = f->stack + STACK_BYTES;
    f->context.stack = f->stack;
    f->context.stack_size = STACK_BYTES;
    prepare(f);
    return f;
}

void fiber_destroy(struct fiber *f)
{
    struct slice used = fiber_stack(f);
    sanitizer_unpoison(used.data, used.size);
    f->next_spare = spares;
    spares = f;
}

void fiber_resume(struct fiber *f)
{
    resumed = f;
    swap(&scheduler, &f->context);
}

void fiber_yield(struct fiber *f)
{
    f->deepest = (const uint8_t *)__builtin_frame_address(0) - FRAME_SLACK;
    swap(&f->context, &scheduler);
}

struct slice fiber_stack(const struct fiber *f)
{
    const uint8_t *top = f->stack + STACK_BYTES;
    bool is_own = f->deepest >= f->stack && f->deepest <= top;
    const uint8_t *from = is_own ? f->deepest : f->stack;
    return slice_of(from, (size_t)(top - from));
}
