/* Processes: each runs the main function of an image on a host, with variables, threads,
 * descriptors and a heap of its own. The rules of world.h apply. */
#ifndef CAIRN_TESTS_WORLD_PROCESS_H
#define CAIRN_TESTS_WORLD_PROCESS_H

#include "tests/world/host.h"

struct process;

/* A status is an exit status, one of these, or PROCESS_SIGNALED plus the number of a signal. */
enum {
    PROCESS_RUNS = -1,
    PROCESS_LEAKED = 23, /* main has returned, and left memory without a pointer to it */
    PROCESS_SIGNALED = 256,
};

struct process_options {
    const char *const *argv; /* copied; ends with NULL. The first word is the image's name */
    const char *const *env;  /* copied; "NAME=VALUE", ends with NULL. NULL = none */
    /* Each may be NULL. They must not wait, nor end a process. */
    void (*on_line)(void *arg, const char *line); /* of standard output or error, without "\n" */
    void (*on_end)(void *arg, int status);
    void *arg;
};

/* The host must be on. The caller owns the result, also after the process has ended. */
struct process *process_start(struct host *host, const struct process_options *options);
/* Kills the process if it still runs, and frees it. NULL is allowed. */
void process_destroy(struct process *p);

/* SIGKILL, SIGSTOP and SIGCONT act at once. Another signal goes to the process's signalfd, or ends
 * a process that has none. Harmless after the end. Not from a thread of that process. */
void process_signal(struct process *p, int signal_number);
int process_status(const struct process *p);
/* Waits for the end, for at most `limit_us` or NEVER. Returns the status. */
int process_wait(struct process *p, uint64_t limit_us);

/* The last 512 KiB, or more, of what the process has printed. Borrowed until it prints again. */
const char *process_output(const struct process *p);
/* While it is blocked, a write to standard output or error waits, as to a full pipe. */
void process_block_output(struct process *p, bool is_blocked);
/* While it is limited, the process can start no further thread. */
void process_limit_threads(struct process *p, bool is_limited);
unsigned process_descriptor_count(const struct process *p);
size_t process_heap_bytes(const struct process *p);

/* A snapshot of a virtual machine, and the return to it. Stacks are not saved, so each thread must
 * be idle at both times. The revert breaks all connections. It fails the test if the process has
 * closed a descriptor or an event that it had at the snapshot. */
void process_save(struct process *p);
void process_revert(struct process *p);
/* The process of the calling thread; NULL in a thread of the test. */
struct process *process_self(void);
struct host *process_host(const struct process *p);

#endif
