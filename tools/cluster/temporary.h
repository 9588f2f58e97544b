/* Names that files have until they are complete, and what is known of who left them. Pure, but for
 * temporary_self and temporary_is_running.
 *
 * ".cairn-cp-HOST-PID-START-SERIAL": the run that is at work on the file. HOST stands for this boot
 * of this machine (of this container), so there its process can be looked for. */
#ifndef CAIRN_TOOLS_CLUSTER_TEMPORARY_H
#define CAIRN_TOOLS_CLUSTER_TEMPORARY_H

#include <stdbool.h>
#include <stdint.h>

enum { TEMPORARY_SIZE = 80 };
/* Of another machine nobody here knows which processes run: what was not touched for so long is
 * left over. */
#define TEMPORARY_FOREIGN_NS (7 * 86400 * INT64_C(1000000000))

struct run_id {
    uint32_t host, pid;
    uint64_t start; /* when the process began, in ticks since the boot */
};

/* Of this process. */
struct run_id temporary_self(void);
/* Only for a run of this host. */
bool temporary_is_running(const struct run_id *run);

void temporary_name(const struct run_id *run, uint32_t serial, char ret_name[TEMPORARY_SIZE]);
/* Whether a name is one of ours, a mark included: then it is no part of the tree. */
bool temporary_is(const char *name);
/* Whether the run that made the name is over. changed_ns: when the file was touched last. */
bool temporary_is_left(const char *name, const struct run_id *self,
                       bool (*is_running)(const struct run_id *), int64_t changed_ns,
                       int64_t now_ns);

/* The mark of a directory that a copy of `source` makes: while it is there, the same copy again
 * goes on in the directory, and does not put a second one into it. */
void temporary_mark(const char *source, char ret_name[TEMPORARY_SIZE]);
bool temporary_is_mark(const char *name);

#endif
