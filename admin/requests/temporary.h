/* Temporary names of incomplete files. A name identifies its run, so that a later run can clean up
 * after a dead one. Pure, but for temporary_self and temporary_is_running.
 *
 * ".cairn-cp-HOST-PID-START-SERIAL": the run that is at work on the file. HOST stands for this boot
 * of this machine (of this container), so there its process can be looked for. A large file
 * also has "-TARGET", a hash of the name that it is to get. */
#ifndef CAIRN_ADMIN_REQUESTS_TEMPORARY_H
#define CAIRN_ADMIN_REQUESTS_TEMPORARY_H

#include <stdint.h>

enum { TEMPORARY_SIZE = 80 };
/* The processes of another machine cannot be checked. Its temporary files count as abandoned when
 * they are unchanged for this long. */
#define TEMPORARY_FOREIGN_NS (7 * 86400 * INT64_C(1000000000))

struct run_id {
    uint32_t host, pid;
    uint64_t start; /* when the process began, in ticks since the boot */
};

/* Of this process. */
struct run_id temporary_self(void);
/* True if the run's process is alive. Only for a run of this host. */
bool temporary_is_running(const struct run_id *run);

void temporary_name(const struct run_id *run, uint32_t serial, char ret_name[TEMPORARY_SIZE]);
void temporary_add_target(char name[TEMPORARY_SIZE], const char *target);
/* True if the name has that target; with NULL, any. */
bool temporary_is_for(const char *name, const char *target);
/* True for a temporary name or a mark. Neither is part of the tree. */
bool temporary_is(const char *name);
/* Whether the run that made the name is over. changed_ns: when the file was touched last. */
bool temporary_is_left(const char *name, const struct run_id *self,
                       bool (*is_running)(const struct run_id *), int64_t changed_ns,
                       int64_t now_ns);

/* The name of the mark that a copy of `source` keeps in a new directory until it is complete. A
 * repeated command finds the mark and resumes, instead of creating a second copy inside. */
void temporary_mark(const char *source, char ret_name[TEMPORARY_SIZE]);
bool temporary_is_mark(const char *name);

#endif
