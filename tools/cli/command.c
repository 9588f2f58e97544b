/* Parsing words and options by table, help, unknown words. */
#include "config.h" /* first: program_invocation_short_name */

#include "tools/cli/command.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/conf.h"
#include "common/base/xalloc.h"

#include "admin/text/text.h"
#include "tools/cli/scratch.h"
#include "tools/cli/previous_release.h"

#include "common/base/banned.h"

enum { COMMANDS_MAX = 64 };

/* ---- options ---- */

static bool is_named(const char *known, const char *name, size_t size)
{
    return strlen(known) == size && strncmp(known, name, size) == 0;
}

static int find_option(const struct command *c, const char *name, size_t size)
{
    for (int i = 0; i < OPTIONS_MAX && c->options[i].name; i++)
        if (is_named(c->options[i].name, name, size))
            return i;
    return -1;
}

static int find_letter(const struct command *c, char letter)
{
    for (int i = 0; i < OPTIONS_MAX && c->options[i].name; i++)
        if (c->options[i].letter == letter)
            return i;
    /* As in cp and rm, -R is another letter for --recursive. */
    return letter == 'R' ? find_option(c, "recursive", strlen("recursive")) : -1;
}

static bool begins_with_digit(const char *text)
{
    return text && isdigit((unsigned char)*text);
}

/* Takes the value from `rest` (the text behind the option, NULL = none) or the next argument. */
static int take_value(struct arguments *a, int index, const char *rest, int argc, char **argv,
                      int *at, struct err_text *why)
{
    const struct option_row *row = &a->command->options[index];
    const char *earlier = a->values[index];
    a->values[index] = "";
    if (row->kind == OPTION_LIST && a->repeated_count == REPEATED_MAX)
        return err_set(ERR_CONFIG, why, "too many repeated options (the limit is %d) at --%s",
                       REPEATED_MAX, row->name);
    if (row->kind == OPTION_SWITCH)
        return rest ? err_set(ERR_CONFIG, why, "--%s takes no value", row->name) : 0;
    const char *next = rest ? rest : *at + 1 < argc ? argv[*at + 1] : NULL;
    if (next && !*next)
        return err_set(ERR_CONFIG, why, "the value of --%s is empty; is a variable not set?",
                       row->name);
    if (row->kind == OPTION_VALUE && earlier && next && strcmp(earlier, next) != 0)
        return err_set(ERR_CONFIG, why, "--%s is given twice; give it once, as --%s %s", row->name,
                       row->name, row->value);
    if (row->kind == OPTION_LIST && next)
        a->repeated[a->repeated_count++] = (struct option_repeated){row->name, next};
    if (rest) {
        a->values[index] = rest;
        return 0;
    }
    if (row->kind == OPTION_MAYBE && !begins_with_digit(next))
        return 0;
    if (!next)
        return err_set(ERR_CONFIG, why, "--%s needs a value: %s", row->name, row->value);
    a->values[index] = next;
    ++*at;
    return 0;
}

static int parse_long(struct arguments *a, int argc, char **argv, int *at, struct err_text *why)
{
    const struct command *c = a->command;
    const char *name = previous_release_respell(c->name, argv[*at]) + 2;
    const char *equals = strchr(name, '=');
    size_t size = equals ? (size_t)(equals - name) : strlen(name);
    int index = find_option(c, name, size);
    if (index >= 0)
        return take_value(a, index, equals ? equals + 1 : NULL, argc, argv, at, why);
    const char *known[OPTIONS_MAX];
    size_t count = 0;
    for (; count < OPTIONS_MAX && c->options[count].name; count++)
        known[count] = c->options[count].name;
    const char *near = conf_nearest(name, known, count);
    return err_set(ERR_CONFIG, why, "unknown option %.60s%s%s", argv[*at],
                   near ? "; did you mean --" : "", near ? near : "");
}

static int parse_letters(struct arguments *a, int argc, char **argv, int *at, struct err_text *why)
{
    int status = 0;
    for (const char *letter = argv[*at] + 1; status == 0 && *letter; letter++) {
        int index = find_letter(a->command, *letter);
        if (index < 0)
            return err_set(ERR_CONFIG, why, "unknown option -%c", *letter);
        if (a->command->options[index].kind == OPTION_SWITCH) {
            a->values[index] = "";
            continue;
        }
        return take_value(a, index, letter[1] ? letter + 1 : NULL, argc, argv, at, why);
    }
    return status;
}

static int parse_output(struct arguments *a, struct err_text *why)
{
    int index = find_option(a->command, "output", strlen("output"));
    const char *text = index < 0 ? NULL : a->values[index];
    a->is_json = text && strcmp(text, "json") == 0;
    if (text && !a->is_json && strcmp(text, "table") != 0)
        return err_set(ERR_CONFIG, why, "-o takes table or json, not '%.40s'", text);
    return 0;
}

/* `-o table` is the default, so it counts as not given. */
static bool is_chosen(const struct arguments *a, const char *name, size_t size)
{
    int index = find_option(a->command, name, size);
    CHECK(index >= 0);
    return is_named("output", name, size) ? a->is_json : a->values[index] != NULL;
}

int options_check_idle(const struct arguments *a, const char *idle, const char *mode,
                       struct err_text *why)
{
    while (*idle) {
        size_t size = strcspn(idle, " ");
        if (is_chosen(a, idle, size))
            return err_set(ERR_CONFIG, why, "--%.*s has no effect %s; omit it", (int)size, idle,
                           mode);
        idle += size + strspn(idle + size, " ");
    }
    return 0;
}

static int check_conflicts(const struct arguments *a, struct err_text *why)
{
    const struct option_conflict *all = a->command->conflicts;
    int status = 0;
    for (int i = 0; status == 0 && i < CONFLICTS_MAX && all[i].option; i++) {
        char mode[TEXT_SIZE];
        (void)snprintf(mode, sizeof mode, "with --%s", all[i].option);
        if (is_chosen(a, all[i].option, strlen(all[i].option)))
            status = options_check_idle(a, all[i].idle, mode, why);
    }
    return status;
}

int arguments_parse(const struct command *command, int argc, char **argv, const char **words,
                    struct arguments *ret_arguments, bool *ret_help, struct err_text *why)
{
    struct arguments a = {.command = command, .words = words};
    bool help = false, only_words = false;
    int status = 0;
    for (int i = 1; status == 0 && i < argc; i++) {
        if (!argv[i][0]) /* as a path, it could stand for the working directory */
            status = err_set(ERR_CONFIG, why, "an argument is empty; is a variable not set?");
        else if (only_words || argv[i][0] != '-' || argv[i][1] == '\0')
            words[a.word_count++] = argv[i];
        else if (strcmp(argv[i], "--") == 0)
            only_words = true;
        else if (strcmp(argv[i], "--help") == 0 ||
                 (strcmp(argv[i], "-h") == 0 && find_letter(command, 'h') < 0))
            help = true;
        else
            status = argv[i][1] == '-' ? parse_long(&a, argc, argv, &i, why)
                                       : parse_letters(&a, argc, argv, &i, why);
    }
    if (status == 0 && !help && a.word_count < command->words_min)
        status =
            err_set(ERR_CONFIG, why, "%s needs more arguments: %s", command->name, command->usage);
    if (status == 0 && !help && a.word_count > command->words_max)
        status = err_set(ERR_CONFIG, why, "unexpected argument '%.60s'", words[command->words_max]);
    if (status == 0 && !help)
        status = parse_output(&a, why);
    if (status == 0 && !help)
        status = check_conflicts(&a, why);
    if (status != 0)
        return status;
    *ret_arguments = a;
    *ret_help = help;
    return 0;
}

const char *option_text(const struct arguments *a, const char *name)
{
    int index = find_option(a->command, name, strlen(name));
    CHECK(index >= 0);
    return a->values[index];
}

bool option_given(const struct arguments *a, const char *name)
{
    return option_text(a, name) != NULL;
}

/* An option whose value the help calls SECONDS also takes a time, such as 10m. */
static int parse_number(const struct option_row *row, const char *text, uint64_t *ret_number)
{
    uint64_t ms;
    if (conf_parse_number(text, ret_number, NULL) == 0)
        return 0;
    if (strcmp(row->value, "SECONDS") != 0 || conf_parse_time(text, &ms, NULL) != 0 ||
        ms % 1000 != 0)
        return -ERR_CONFIG;
    *ret_number = ms / 1000;
    return 0;
}

int option_number(const struct arguments *a, const char *name, unsigned fallback, unsigned min,
                  unsigned max, unsigned *ret_number, struct err_text *why)
{
    const char *text = option_text(a, name);
    uint64_t number = fallback;
    const struct option_row *row =
        &a->command->options[find_option(a->command, name, strlen(name))];
    bool has_value = text && (*text || row->kind != OPTION_MAYBE);
    int status = has_value ? parse_number(row, text, &number) : 0;
    if (status != 0 || number < min || number > max)
        return err_set(ERR_CONFIG, why, "--%s: '%.40s' is not a number from %u to %u", name,
                       text ? text : "", min, max);
    *ret_number = (unsigned)number;
    return 0;
}

/* ---- help ---- */

static void print_commands(const struct command *const *commands)
{
    if ((*commands)->name)
        printf("\ncommands:\n");
    for (; *commands; commands++)
        if ((*commands)->name)
            printf("  %-14s %s\n", (*commands)->name, (*commands)->summary);
        else
            printf("\n%s:\n", (*commands)->summary);
}

void command_help(const struct command *c, const char *prefix)
{
    printf("usage: %s %s %s\n%s\n", prefix, c->name, c->usage, c->summary);
    if (c->harm)
        printf("caution: it can %s; if so, it asks first\n", c->harm);
    if (c->subcommands)
        print_commands(c->subcommands);
    if (c->options[0].name)
        printf("\noptions:\n");
    for (int i = 0; i < OPTIONS_MAX && c->options[i].name; i++) {
        const struct option_row *o = &c->options[i];
        char left[64];
        snprintf(left, sizeof left, "%c%c%s --%s%s%s", o->letter ? '-' : ' ',
                 o->letter ? o->letter : ' ', o->letter ? "," : " ", o->name,
                 o->kind == OPTION_SWITCH ? "" : " ", o->kind == OPTION_SWITCH ? "" : o->value);
        printf("  %-34s %s\n", left, o->help);
    }
    if (c->examples)
        printf("\nexamples:\n%s%s", c->examples,
               c->examples[strlen(c->examples) - 1] == '\n' ? "" : "\n");
}

static void overview(const struct command *const *commands, const char *prefix)
{
    printf("usage: %s COMMAND [OPTIONS]\n", prefix);
    print_commands(commands);
    printf("\nRun %s COMMAND --help for options and examples.\n", prefix);
}

/* ---- dispatch ---- */

/* Each "ls" may also be typed as "list". */
static bool is_called(const struct command *c, const char *word)
{
    if (strcmp(word, "list") == 0)
        word = "ls";
    return strcmp(c->name, word) == 0 || (c->alias && strcmp(c->alias, word) == 0);
}

const struct command *command_find(const struct command *const *commands, const char *name,
                                   const char **ret_near)
{
    const char *known[COMMANDS_MAX];
    size_t count = 0;
    *ret_near = NULL;
    for (; *commands; commands++) {
        const struct command *c = *commands;
        if (!c->name)
            continue;
        if (is_called(c, name))
            return c;
        CHECK(count < COMMANDS_MAX);
        known[count++] = c->name;
    }
    *ret_near = conf_nearest(name, known, count);
    return NULL;
}

int command_outcome(int code)
{
    if (!command_has_changed() || code == EXIT_GOOD || code == EXIT_PARTIAL ||
        code == EXIT_CANCELLED)
        return code;
    return complain_text(code == EXIT_REFUSED ? EXIT_PARTIAL : (enum exit_code)code,
                         "the command was carried out in part; its earlier steps remain in effect");
}

static int run_parsed(const struct arguments *a)
{
    command_forget_change();
    int code = command_outcome(a->command->run(a));
    scratch_release();
    return code;
}

static int run_one(const struct command *c, const char *prefix, int argc, char **argv)
{
    struct arguments a;
    struct err_text why = {""};
    bool help = false;
    const char **words = xcalloc((size_t)argc + 1, sizeof *words);
    int code, status = arguments_parse(c, argc, argv, words, &a, &help, &why);
    if (status != 0)
        code = complain_text(EXIT_USAGE, "%s\n  try: %s %s --help", why.text, prefix, c->name);
    else if (help) {
        command_help(c, prefix);
        code = EXIT_GOOD;
    } else
        code = run_parsed(&a);
    free(words);
    return code;
}

int command_run(const struct command *const *commands, const char *prefix, int argc, char **argv)
{
    const char *near;
    if (argc < 2 || strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0) {
        overview(commands, prefix);
        return argc < 2 ? EXIT_USAGE : EXIT_GOOD;
    }
    const struct command *c = command_find(commands, argv[1], &near);
    if (!c)
        return complain_text(EXIT_USAGE, "unknown command '%s'%s%s\n  try: %s --help", argv[1],
                             near ? "; did you mean: " : "", near ? near : "", prefix);
    if (!c->subcommands)
        return run_one(c, prefix, argc - 1, argv + 1);
    char longer[80];
    snprintf(longer, sizeof longer, "%s %s", prefix, c->name);
    return command_run(c->subcommands, longer, argc - 1, argv + 1);
}

int command_end(int code)
{
    bool is_lost = ferror(stdout) != 0;
    int error = fflush(stdout) == 0 ? 0 : errno;
    if (!is_lost && error == 0)
        return code;
    if (error != EPIPE) /* `cairn job ls | head -1`: the reader has had enough */
        (void)complain_text(EXIT_ERROR, "standard output: %s",
                            error ? strerror(error) : "some output could not be written");
    return code == EXIT_GOOD ? EXIT_ERROR : code;
}
