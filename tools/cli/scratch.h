/* Scratch memory, which lasts until the command ends, and the end of a command after an error.
 *
 * A command is short and has one purpose. So it does not pass errors up, and does not free what it
 * allocates: it calls `die` where the error occurs. Whatever must be undone in any case, such as a
 * session or a temporary file, is registered with scratch_defer. A command that repeats, or that
 * lists without a limit, calls scratch_release_to after each round.
 *
 * Only code in tools/ may use this header, and only on the command's own thread. */
#ifndef CAIRN_TOOLS_CLI_SCRATCH_H
#define CAIRN_TOOLS_CLI_SCRATCH_H

#include "admin/text/text.h"
#include "common/base/bytes.h"
#include "tools/cli/command.h"

/* ---- memory ---- */

/* Zeroed memory, and an empty buffer. */
void *scratch(size_t size);
struct bytes *scratch_bytes(void);
/* Calls release(arg) when the command ends, also through `die`. The newest comes first. `arg` must
 * not point into a stack frame, and `release` must not die. */
void scratch_defer(void (*release)(void *arg), void *arg);
/* scratch_release_to releases all that was allocated or deferred since scratch_mark. */
size_t scratch_mark(void);
void scratch_release_to(size_t mark);
/* Releases everything. command_run calls it. */
void scratch_release(void);

/* ---- errors ---- */

/* These print as complain_text and complain do, release everything, and exit. */
[[noreturn]] __attribute__((format(printf, 2, 3))) void die(enum exit_code code, const char *format,
                                                            ...);
[[noreturn]] __attribute__((format(printf, 2, 3))) void die_of(int status, const char *format, ...);
/* As `die`, with the exit code of this status. Unlike die_of, it adds nothing to the text. */
[[noreturn]] __attribute__((format(printf, 2, 3))) void die_saying(int status, const char *format,
                                                                   ...);
/* Dies with the text of `why`, unless the status is 0. */
void die_if_error(int status, const struct err_text *why);
/* For a function that prints its own error and returns an exit code: exits unless that is
 * EXIT_GOOD. */
void exit_if_failed(int code);
/* As options_check_idle, but dies with EXIT_USAGE. */
void die_if_idle(const struct arguments *a, const char *idle, const char *mode);
/* Returns the result of option_number, or dies with EXIT_USAGE. */
unsigned option_number_or_die(const struct arguments *a, const char *name, unsigned fallback,
                              unsigned min, unsigned max);

/* ---- texts in scratch memory ---- */

__attribute__((format(printf, 1, 2))) const char *fmt(const char *format, ...);
/* The bytes of a slice as a string. Control characters are not escaped. */
const char *fmt_slice(struct slice text);
/* As text_bytes, text_count, text_duration and text_rate. */
const char *fmt_bytes(uint64_t bytes);
const char *fmt_count(uint64_t number);
const char *fmt_duration(uint64_t ms);
const char *fmt_rate(uint64_t bytes, uint64_t ms);

/* An empty table for TABLE_ROW. `spare` is as in struct text_table. */
struct text_table *scratch_table(const char *spare);

#endif
