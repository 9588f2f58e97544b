/* The life of a process: start, signals, output, end. */
#include "config.h"
#include "tests/world/process_private.h"

#include <signal.h>
#include <stdio.h>

#include "common/base/checksum.h"
#include "common/base/xalloc.h"
#include "tests/world/thread.h"

enum { OUTPUT_KEPT = 512 << 10, STANDARD_DESCRIPTORS = 3 };

struct process *process_self(void)
{
    return thread_self ? thread_self->process : NULL;
}

/* ---- descriptors ---- */

int process_install(struct process *p, struct description *take_d)
{
    unsigned fd = 0;
    while (fd < p->descriptor_capacity && p->descriptors[fd])
        fd++;
    if (fd == p->descriptor_capacity) {
        p->descriptor_capacity = 2 * fd + 16;
        p->descriptors = xrealloc(p->descriptors, p->descriptor_capacity * sizeof(void *));
        memset(p->descriptors + fd, 0, (p->descriptor_capacity - fd) * sizeof(void *));
    }
    p->descriptors[fd] = take_d;
    return (int)fd;
}

struct description *process_description(const struct process *p, int fd)
{
    return (unsigned)fd < p->descriptor_capacity ? p->descriptors[fd] : NULL;
}

unsigned process_descriptor_count(const struct process *p)
{
    unsigned count = 0;
    for (unsigned fd = 0; fd < p->descriptor_capacity; fd++)
        count += p->descriptors[fd] != NULL;
    return count;
}

/* ---- standard input, output and error ---- */

static void print(struct process *p, const void *data, size_t size)
{
    if (p->line_at > 2 * OUTPUT_KEPT) {
        p->output.size -= OUTPUT_KEPT;
        p->line_at -= OUTPUT_KEPT;
        memmove(p->output.data, p->output.data + OUTPUT_KEPT, p->output.size);
    }
    bytes_append(&p->output, data, size);
    bytes_append(&p->output, "", 1);
    p->output.size--;
    for (char *line, *end; end = strchr(line = (char *)p->output.data + p->line_at, '\n'), end;) {
        *end = '\0';
        world_mix(checksum_crc32(0, line, (size_t)(end - line)));
        world_note("%s", line);
        if (p->options.on_line)
            p->options.on_line(p->options.arg, line);
        *end = '\n';
        p->line_at += (size_t)(end + 1 - line);
    }
}

static ssize_t console_read(struct description *d, const struct iovec *parts, int count)
{
    (void)d, (void)parts, (void)count;
    return 0;
}

static ssize_t console_write(struct description *d, const struct iovec *parts, int count)
{
    (void)d;
    struct process *p = process_self();
    CHECK(p != NULL);
    while (p->is_output_blocked)
        world_sleep_us(SECOND);
    for (int i = 0; i < count; i++)
        print(p, parts[i].iov_base, parts[i].iov_len);
    return (ssize_t)parts_size(parts, count);
}

static void console_close(struct description *d)
{
    free(d);
}

static void open_console(struct process *p)
{
    static const struct description_ops ops = {
        .read = console_read, .write = console_write, .close = console_close};
    for (int fd = 0; fd < STANDARD_DESCRIPTORS; fd++) {
        struct description *d = xmalloc(sizeof *d);
        description_init(d, &ops);
        CHECK(process_install(p, d) == fd);
    }
}

const char *process_output(const struct process *p)
{
    return p->output.data ? (const char *)p->output.data : "";
}

void process_block_output(struct process *p, bool is_blocked)
{
    p->is_output_blocked = is_blocked;
}

void process_limit_threads(struct process *p, bool is_limited)
{
    p->has_thread_limit = is_limited;
}

size_t process_heap_bytes(const struct process *p)
{
    return p->heap.bytes;
}

/* ---- arguments and environment ---- */

static unsigned word_count(const char *const *words)
{
    unsigned count = 0;
    while (words && words[count])
        count++;
    return count;
}

static char **copy_words(const char *const *words)
{
    unsigned count = word_count(words);
    char **copy = xcalloc(count + 1, sizeof *copy);
    for (unsigned i = 0; i < count; i++)
        copy[i] = xstrdup(words[i]);
    return copy;
}

static void free_words(char **words)
{
    for (char **word = words; *word; word++)
        free(*word);
    free(words);
}

void process_put_env(struct process *p, const char *setting)
{
    size_t name_size = strcspn(setting, "=");
    unsigned kept = 0;
    for (char **old = p->env; *old; old++)
        if (strncmp(*old, setting, name_size) == 0 && (*old)[name_size] == '=')
            free(*old);
        else
            p->env[kept++] = *old;
    p->env = xrealloc(p->env, (kept + 2) * sizeof *p->env);
    p->env[kept] = setting[name_size] ? xstrdup(setting) : NULL;
    p->env[kept + 1] = NULL;
}

/* ---- start and end ---- */

void process_exit(int status)
{
    thread_self->process->exit_status = status;
    thread_self->process->is_exiting = true;
    thread_halt();
}

static void *run_main(void *arg)
{
    struct process *p = arg;
    int status = p->image->main((int)word_count((const char *const *)p->argv), p->argv);
    p->has_returned = true;
    process_exit(status);
}

static void load(struct process *p)
{
    p->image = image_take(p->argv[0]);
    p->is_exiting = p->has_returned = p->executes = false;
    heap_init(&p->heap);
    open_console(p);
    thread_create(p, run_main, p)->id = (uint32_t)p->pid;
}

static void look_for_leaks(struct process *p)
{
    struct bytes roots = {0};
    struct slice root = slice_of(p->image->data, p->image->data_size);
    bytes_append(&roots, &root, sizeof root);
    LIST_EACH_OF(struct thread, t, &p->threads, node) {
        root = t->fiber ? fiber_stack(t->fiber) : slice_of(NULL, 0);
        if (t->id != (uint32_t)p->pid)
            bytes_append(&roots, &root, sizeof root);
    }
    size_t leaked = heap_leaked_bytes(&p->heap, (const struct slice *)(void *)roots.data,
                                      (unsigned)(roots.size / sizeof root));
    bytes_release(&roots);
    if (leaked == 0)
        return;
    char line[80];
    print(p, line, (size_t)snprintf(line, sizeof line, "# %zu bytes have leaked\n", leaked));
    p->exit_status = PROCESS_LEAKED;
}

/* Threads go first, and all leave their queues before any is freed: a queue may lie on a stack. */
static void unload(struct process *p)
{
    LIST_EACH_OF(struct thread, t, &p->threads, node)
        list_remove(&t->queue_node);
    LIST_EACH_OF(struct thread, t, &p->threads, node)
        thread_destroy(t);
    while (!list_empty(&p->resources)) {
        struct resource *r = CONTAINER_OF(p->resources.previous, struct resource, node);
        r->destroy(r);
    }
    for (unsigned fd = 0; fd < p->descriptor_capacity; fd++) {
        if (p->descriptors[fd])
            description_unref(p->descriptors[fd]);
        p->descriptors[fd] = NULL;
    }
    process_drop_memento(p);
    heap_release(&p->heap);
    p->image->is_taken = false;
}

void process_end(struct process *p)
{
    CHECK(process_self() != p);
    if (p->has_returned)
        look_for_leaks(p);
    unload(p);
    if (p->executes) {
        load(p);
        return;
    }
    p->status = p->exit_status;
    list_remove(&p->node);
    world_wake_all(&p->waiters);
    if (p->options.on_end)
        p->options.on_end(p->options.arg, p->status);
}

struct process *process_start(struct host *host, const struct process_options *options)
{
    static int last_pid = 100;
    struct process *p = xmalloc(sizeof *p);
    CHECK(host->is_on);
    *p = (struct process){.host = host,
                          .options = *options,
                          .argv = copy_words(options->argv),
                          .env = copy_words(options->env),
                          .pid = ++last_pid,
                          .status = PROCESS_RUNS};
    p->options.argv = p->options.env = NULL;
    list_init(&p->threads);
    list_init(&p->resources);
    list_append(&host->processes, &p->node);
    load(p);
    return p;
}

void process_destroy(struct process *p)
{
    if (!p)
        return;
    process_signal(p, SIGKILL);
    free_words(p->argv);
    free_words(p->env);
    free(p->descriptors);
    bytes_release(&p->output);
    free(p);
}

/* ---- from outside ---- */

void process_signal(struct process *p, int signal_number)
{
    if (p->status != PROCESS_RUNS)
        return;
    if (signal_number == SIGSTOP) {
        p->is_stopped = true;
    } else if (signal_number == SIGCONT) {
        p->is_stopped = false;
        LIST_EACH_OF(struct thread, t, &p->threads, node)
            if (t->is_held)
                thread_continue(t);
    } else if (signal_number != SIGKILL && p->signal_fd) {
        p->pending_signals |= 1ull << signal_number;
        description_notify(p->signal_fd);
    } else {
        p->exit_status = PROCESS_SIGNALED + signal_number;
        process_end(p);
    }
}

int process_status(const struct process *p)
{
    return p->status;
}

int process_wait(struct process *p, uint64_t limit_us)
{
    if (p->status == PROCESS_RUNS)
        (void)world_wait(&p->waiters, limit_us == NEVER ? NEVER : world_now_us() + limit_us);
    return p->status;
}

struct host *process_host(const struct process *p)
{
    return p->host;
}
