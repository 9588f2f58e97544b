/* Commands as tables: words, options, help texts and exit codes of `cairn`.
 *
 * A command lists what it takes; parsing, --help and the answer to a wrong word come from the
 * table. One thread. */
#ifndef CAIRN_TOOLS_CLI_COMMAND_H
#define CAIRN_TOOLS_CLI_COMMAND_H

#include <stdbool.h>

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

enum { OPTIONS_MAX = 24, REPEATED_MAX = 64 };

enum option_kind {
    OPTION_SWITCH,
    OPTION_VALUE,
    OPTION_ONCE,  /* a value that must not be dropped: a second one is refused */
    OPTION_MAYBE, /* a number behind it is its value */
    OPTION_LIST,  /* a value each time it is given: option_repeated */
};

/* A short option that still works, but that the help no longer shows. */
#define FORMER_LETTER(letter) (-(letter))

struct option_row {
    const char *name; /* without the dashes */
    int letter;       /* 0 = none; or FORMER_LETTER */
    enum option_kind kind;
    const char *value; /* what the help calls it */
    const char *help;
};
/* For the tables of most commands. */
#define OPTION_CLUSTER                                                     \
    {                                                                      \
        "cluster", 'C', OPTION_VALUE, "DIR|HOST:PORT,...",                 \
            "cluster directory or metaserver addresses (or CAIRN_CLUSTER)" \
    }
#define OPTION_OUTPUT                                              \
    {                                                              \
        "output", 'o', OPTION_VALUE, "table|json", "output format" \
    }

struct arguments;
typedef int command_fn(const struct arguments *a); /* returns an exit code */

struct command {
    const char *name;  /* NULL: a COMMAND_HEADING */
    const char *alias; /* also works, but the help does not show it; NULL = none */
    command_fn *run;   /* NULL: only a group of subcommands */
    const char *usage;
    const char *summary;
    const char *examples; /* one per line */
    unsigned words_min, words_max;
    struct option_row options[OPTIONS_MAX];   /* ends with an empty row */
    const struct command *const *subcommands; /* ends with NULL; NULL = none */
};

/* In a list of commands: the help shows those that follow under this title. */
#define COMMAND_HEADING(title) \
    &(const struct command)    \
    {                          \
        .summary = (title)     \
    }

struct arguments {
    const struct command *command;
    const char *values[OPTIONS_MAX]; /* NULL = not given; "" for a switch */
    const char **words;              /* in order; borrowed from argv */
    unsigned word_count;
    bool is_json;            /* -o json */
    struct option_repeated { /* all of OPTION_LIST, in order */
        const char *name, *value;
    } repeated[REPEATED_MAX];
    unsigned repeated_count;
};

/* Parses argv[1..] for `command`; `words` has room for argc entries. -ERR_CONFIG with a text. */
int arguments_parse(const struct command *command, int argc, char **argv, const char **words,
                    struct arguments *ret_arguments, bool *ret_help, struct err_text *why);
/* The value of an option of the table, NULL when it was not given. */
const char *option_text(const struct arguments *a, const char *name);
bool option_given(const struct arguments *a, const char *name);
/* A number within the bounds, or `fallback` when it was not given; -ERR_CONFIG with a text. */
int option_number(const struct arguments *a, const char *name, unsigned fallback, unsigned min,
                  unsigned max, unsigned *ret_number, struct err_text *why);

/* Runs argv for a list of commands that ends with NULL: finds the (sub)command, answers --help,
 * unknown words. */
int command_run(const struct command *const *commands, const char *prefix, int argc, char **argv);
/* The row, or NULL; *ret_near is the nearest name (NULL when none is near). */
const struct command *command_find(const struct command *const *commands, const char *name,
                                   const char **ret_near);
void command_help(const struct command *c, const char *prefix);

/* A command checks all that it can before its first change. If a later step can still fail, it
 * calls this after the change. Its failure then also says that it was carried out in part, and
 * EXIT_REFUSED becomes EXIT_PARTIAL. */
void command_note_change(void);
bool command_has_changed(void);

/* Flushes standard output at the end of the program, and reports a failed write. Returns `code`, or
 * EXIT_ERROR in place of EXIT_GOOD if output was lost. */
int command_end(int code);

/* ---- errors: "PROGRAM: what: why" on standard error ---- */
/* The exit code for 0 or a negated err. */
int exit_of(int status);
/* Prints what, the text of the status and what to do; returns the exit code of the status. */
int complain(int status, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints exactly this text; returns `code`. */
int complain_text(enum exit_code code, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
