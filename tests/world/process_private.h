/* The inside of a process, for the world and libc/. */
#ifndef CAIRN_TESTS_WORLD_PROCESS_PRIVATE_H
#define CAIRN_TESTS_WORLD_PROCESS_PRIVATE_H

#include "common/base/bytes.h"
#include "tests/world/description.h"
#include "tests/world/heap.h"
#include "tests/world/image.h"
#include "tests/world/process.h"

/* Something that the end of a process must undo, besides its descriptors and its heap. */
struct resource {
    struct list node;
    void (*destroy)(struct resource *r); /* takes it off the list, too */
};

struct process {
    struct list node; /* in its host, while it runs */
    struct host *host;
    struct image *image;
    struct process_options options; /* without argv and env */
    char **argv, **env;
    int pid, status;
    bool is_stopped, is_output_blocked, has_thread_limit;
    struct memento *memento; /* or NULL */
    /* Set by a thread that halts; the world then ends the process. */
    bool is_exiting, has_returned, executes;
    int exit_status;

    struct list threads, resources, waiters;
    struct description **descriptors;
    unsigned descriptor_capacity;
    struct heap heap;
    struct description *signal_fd; /* or NULL */
    uint64_t pending_signals;      /* a bit for each number */
    struct bytes output;           /* with a NUL behind it */
    size_t line_at;                /* where its unfinished line begins */
};

/* Ends the process with its exit_status, or starts it again if it `executes`. Not from one of its
 * threads. */
void process_end(struct process *p);
/* Ends the process of the calling thread. */
[[noreturn]] void process_exit(int status);

/* Of memento.c: true if the block must stay allocated, because process_revert needs it. */
bool process_has_saved(const struct process *p, const void *block);
void process_drop_memento(struct process *p);

/* Gives the description the lowest free descriptor, and returns that. */
int process_install(struct process *p, struct description *take_d);
/* NULL if the descriptor is not open. */
struct description *process_description(const struct process *p, int fd);
/* "NAME=VALUE" sets a variable, and "NAME" removes it. */
void process_put_env(struct process *p, const char *setting);

#endif
