/* How a command or a service has ended: exit codes, and messages about errors. These functions only
 * print and return a code. They never exit. One thread. */
#ifndef CAIRN_ADMIN_TEXT_OUTCOME_H
#define CAIRN_ADMIN_TEXT_OUTCOME_H

#include "common/base/err.h"

/* What scripts may rely on; the table in cairn(1). */
enum exit_code {
    EXIT_GOOD = 0,
    EXIT_ERROR = 1,
    EXIT_USAGE = 2,
    EXIT_NOT_FOUND = 3,
    EXIT_NOT_ALLOWED = 4,
    EXIT_NO_LEADER = 5,
    EXIT_PARTIAL = 6,
    EXIT_REFUSED = 7, /* and nothing was changed; see command_note_change */
    EXIT_MISMATCH = 8,
    EXIT_CANCELLED = 9,
    EXIT_NOTHING = 10,
};

/* A command checks all that it can before its first change. If a later step can still fail, it
 * calls this after the change. Its failure then also says that it was carried out in part, and
 * EXIT_REFUSED becomes EXIT_PARTIAL. */
void command_note_change(void);
bool command_has_changed(void);
/* Call this before each command of a process. */
void command_forget_change(void);

/* ---- errors: "PROGRAM: what: why" on standard error ---- */
/* The exit code for 0 or a negated err. */
int exit_of(int status);
/* Prints what, the text of the status and what to do; returns the exit code of the status. */
int complain(int status, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints exactly this text; returns `code`. */
int complain_text(enum exit_code code, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
