/* Commands as tables: words, options and help texts of `cairn`.
 *
 * A command lists what it takes; parsing, --help and the answer to a wrong word come from the
 * table. One thread. */
#ifndef CAIRN_TOOLS_CLI_COMMAND_H
#define CAIRN_TOOLS_CLI_COMMAND_H

#include "admin/text/outcome.h"

enum { OPTIONS_MAX = 24, REPEATED_MAX = 64, CONFLICTS_MAX = 4 };

enum option_kind {
    OPTION_SWITCH,
    OPTION_VALUE, /* a second, different value is refused */
    OPTION_MAYBE, /* a number behind it is its value */
    OPTION_LIST,  /* a value each time it is given: option_repeated */
};

struct option_row {
    const char *name; /* without the dashes */
    int letter;       /* 0 = none */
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

/* With `option`, each of `idle` would have no effect, so that the combination is refused. */
struct option_conflict {
    const char *option;
    const char *idle; /* names, separated by spaces */
};

struct arguments;
typedef int command_fn(const struct arguments *a); /* returns an exit code */

struct command {
    const char *name;  /* NULL: a COMMAND_HEADING */
    const char *alias; /* also works, but the help does not show it; NULL = none */
    command_fn *run;   /* NULL: only a group of subcommands */
    const char *usage;
    const char *summary;
    /* What it can do that needs confirmation, as "delete snapshots" (confirm.h); NULL = nothing. */
    const char *harm;
    const char *examples; /* one per line */
    unsigned words_min, words_max;
    struct option_row options[OPTIONS_MAX];          /* ends with an empty row */
    struct option_conflict conflicts[CONFLICTS_MAX]; /* the same */
    const struct command *const *subcommands;        /* ends with NULL; NULL = none */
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
/* For a mode that `conflicts` cannot name: -ERR_CONFIG with a text if one of the options in `idle`
 * (separated by spaces) was given. `mode` ends the text "--x has no effect ...". */
int options_check_idle(const struct arguments *a, const char *idle, const char *mode,
                       struct err_text *why);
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

/* The exit code of a command that has failed or ended with `code`. If the command has changed
 * something before it failed, this says so on standard error. */
int command_outcome(int code);

/* Flushes standard output at the end of the program, and reports a failed write. Returns `code`, or
 * EXIT_ERROR in place of EXIT_GOOD if output was lost. */
int command_end(int code);

#endif
