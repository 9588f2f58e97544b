/* Parses a daemon's options from its file, the environment and the command line (conf.h). */
#include "common/base/conf.h"

#include <stdckdint.h>
#include <ctype.h>
#include <ini.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

enum { KEY_LENGTH_MAX = 64, OPTION_COUNT_MAX = 96, LIST_VALUE_MAX = 4096, LINE_SIZE = 8192 };

#define DIGITS "0123456789"
#define BLANKS " \t\r\v\f"

struct unit {
    const char *name;
    uint64_t factor;
};

/* Each list ends with an empty row. A size may also be typed in lower case, as in "200g". A time
 * has no units in upper case, because "1M" looks like a month. */
/* clang-format off */
static const struct unit size_units[] = {
    {"", 1}, {"B", 1},
    {"K", 1ull << 10}, {"Ki", 1ull << 10}, {"KiB", 1ull << 10},
    {"M", 1ull << 20}, {"Mi", 1ull << 20}, {"MiB", 1ull << 20},
    {"G", 1ull << 30}, {"Gi", 1ull << 30}, {"GiB", 1ull << 30},
    {"T", 1ull << 40}, {"Ti", 1ull << 40}, {"TiB", 1ull << 40},
    {"P", 1ull << 50}, {"Pi", 1ull << 50}, {"PiB", 1ull << 50}, {"EiB", 1ull << 60},
    {"kB", 1000}, {"KB", 1000}, {"MB", 1000000}, {"GB", 1000000000}, {"TB", 1000000000000},
    {"PB", 1000000000000000}, {0},
};
static const struct unit time_units[] = {
    {"ms", 1},
    {"s", 1000}, {"sec", 1000}, {"second", 1000}, {"seconds", 1000},
    {"m", 60000}, {"min", 60000}, {"minute", 60000}, {"minutes", 60000},
    {"h", 3600000}, {"hour", 3600000}, {"hours", 3600000},
    {"d", 86400000}, {"day", 86400000}, {"days", 86400000},
    {"w", 604800000}, {"week", 604800000}, {"weeks", 604800000}, {0},
};
/* clang-format on */
static const struct unit plain_units[] = {{"", 1}, {0}};

/* A value is one *term*: a number and a unit. A time may be a sum of terms, as in "6d 3h". */
struct grammar {
    const struct unit *units;
    bool has_fractions, has_sums;
    const char *example;
};

static const struct unit *find_unit(const struct unit *units, const char *word, size_t size)
{
    bool is_lower_case = strspn(word, "abcdefghijklmnopqrstuvwxyz") >= size;
    for (const struct unit *u = units; u->name; u++)
        if (strlen(u->name) == size &&
            (is_lower_case ? strncasecmp : strncmp)(word, u->name, size) == 0)
            return u;
    return NULL;
}

/* Consumes digits, and commas that separate thousands. "1,5" ends at its comma, so that a decimal
 * comma is refused. Returns false if the number is too large. */
static bool take_whole(const char **at, uint64_t *ret_number)
{
    uint64_t number = 0;
    for (; isdigit((unsigned char)**at); ++*at) {
        if (ckd_mul(&number, number, 10) || ckd_add(&number, number, **at - '0'))
            return false;
        if ((*at)[1] == ',' && number > 0 && strspn(*at + 2, DIGITS) == 3)
            ++*at;
    }
    *ret_number = number;
    return true;
}

/* 0.DIGITS * factor, rounded down. It is exact, because all metaservers must get the same value.
 * No factor exceeds 2^60, so nothing overflows. */
static uint64_t fraction_of(const char *digits, size_t count, uint64_t factor)
{
    uint64_t part = 0;
    while (count-- > 0)
        part = (part + (uint64_t)(digits[count] - '0') * factor) / 10;
    return part;
}

/* Consumes the term at *at, which lies within `text`, and adds its value to *sum. */
static int add_term(const struct grammar *g, const char *text, const char **at, uint64_t *sum,
                    struct err_text *why)
{
    uint64_t whole, value;
    if (!isdigit((unsigned char)**at))
        return err_set(ERR_CONFIG, why, "'%s' is not a number (example: %s)", text, g->example);
    if (!take_whole(at, &whole))
        return err_set(ERR_CONFIG, why, "'%s' is too large", text);
    size_t decimal_count = g->has_fractions && **at == '.' ? strspn(*at + 1, DIGITS) : 0;
    const char *decimals = *at + (decimal_count > 0);

    const char *word = decimals + decimal_count + strspn(decimals + decimal_count, " ");
    size_t size = g->has_sums ? strcspn(word, " " DIGITS) : strlen(word);
    const struct unit *unit = find_unit(g->units, word, size);
    if (!unit)
        return err_set(ERR_CONFIG, why, "'%s' has an unknown unit (example: %s)", text, g->example);
    if (decimal_count > 0 && unit->factor == 1)
        return err_set(ERR_CONFIG, why, "'%s' needs a larger unit for its fraction (example: %s)",
                       text, g->example);

    uint64_t fraction = fraction_of(decimals, decimal_count, unit->factor);
    if (ckd_mul(&value, whole, unit->factor) || ckd_add(&value, value, fraction) ||
        ckd_add(sum, *sum, value))
        return err_set(ERR_CONFIG, why, "'%s' is too large", text);
    *at = word + size + strspn(word + size, " ");
    return 0;
}

static int parse_terms(const struct grammar *g, const char *text, uint64_t *ret,
                       struct err_text *why)
{
    const char *at = text;
    uint64_t sum = 0;
    int status = add_term(g, text, &at, &sum, why);
    while (status == 0 && *at)
        status = add_term(g, text, &at, &sum, why);
    if (status == 0)
        *ret = sum;
    return status;
}

int conf_parse_size(const char *text, uint64_t *ret_bytes, struct err_text *why)
{
    static const struct grammar size = {
        .units = size_units, .has_fractions = true, .example = "64MiB"};
    return parse_terms(&size, text, ret_bytes, why);
}

int conf_parse_time(const char *text, uint64_t *ret_ms, struct err_text *why)
{
    static const struct grammar duration = {
        .units = time_units, .has_fractions = true, .has_sums = true, .example = "10s"};
    return parse_terms(&duration, strcmp(text, "0") == 0 ? "0s" : text, ret_ms, why);
}

int conf_parse_number(const char *text, uint64_t *ret_number, struct err_text *why)
{
    static const struct grammar number = {.units = plain_units, .example = "3"};
    return parse_terms(&number, text, ret_number, why);
}

static int parse_switch(const char *text, uint64_t *ret, struct err_text *why)
{
    static const char *const yes[] = {"yes", "true", "on", "1"};
    static const char *const no[] = {"no", "false", "off", "0"};
    for (unsigned i = 0; i < 4; i++) {
        if (strcmp(text, yes[i]) == 0 || strcmp(text, no[i]) == 0) {
            *ret = strcmp(text, yes[i]) == 0;
            return 0;
        }
    }
    return err_set(ERR_CONFIG, why, "'%s' must be yes or no", text);
}

static int parse_value(const struct conf_option *option, const char *text, uint64_t *ret,
                       struct err_text *why)
{
    switch (option->kind) {
    case CONF_NUMBER:
        return conf_parse_number(text, ret, why);
    case CONF_SIZE:
        return conf_parse_size(text, ret, why);
    case CONF_TIME:
        return conf_parse_time(text, ret, why);
    case CONF_SWITCH:
        return parse_switch(text, ret, why);
    case CONF_TEXT:
    case CONF_LIST:
        break;
    }
    UNREACHABLE("option kind %d", option->kind);
}

static bool list_has(const char *list, const char *pair, size_t name_length)
{
    for (const char *line = list; *line; line += strcspn(line, "\n") + 1)
        if (strncmp(line, pair, name_length + 1) == 0)
            return true;
    return false;
}

/* Appends `lines`, one or more "name=value", to `*list`. A repeated name is an error. */
static int list_add(const struct conf_option *option, char **list, const char *lines,
                    const char *place, struct err_text *why)
{
    for (const char *line = lines; *line;) {
        size_t size = strcspn(line, "\n"), name_length = strcspn(line, "=\n"),
               before = strlen(*list);
        if (name_length == 0 || name_length >= size)
            return err_set(ERR_CONFIG, why, "%s: %s: '%.80s' is not NAME=VALUE", place, option->key,
                           line);
        if (list_has(*list, line, name_length))
            return err_set(ERR_CONFIG, why, "%s: %s %.*s is given twice", place, option->key,
                           (int)name_length, line);
        *list = xrealloc(*list, before + size + 2);
        memcpy(*list + before, line, size);
        memcpy(*list + before + size, "\n", 2);
        line += size + (line[size] == '\n');
    }
    return 0;
}

/* `place` says where the value stood: "file:12", "--port", "CAIRN_PORT". */
static int set_value(const struct conf_option *option, void *values, const char *text,
                     const char *place, struct err_text *why)
{
    struct err_text detail = {""};
    void *field = (char *)values + option->offset;
    if (option->kind == CONF_LIST && *(char **)field)
        return list_add(option, field, text, place, why);
    if (option->kind == CONF_TEXT || option->kind == CONF_LIST) {
        char *copy = xstrdup(text);
        free(*(char **)field);
        *(char **)field = copy;
        return 0;
    }
    uint64_t value = 0;
    if (parse_value(option, text, &value, &detail) != 0)
        return err_set(ERR_CONFIG, why, "%s: %s: %s", place, option->key, detail.text);
    if (value < option->min || value > option->max)
        return err_set(ERR_CONFIG, why, "%s: %s = %s is outside the range %llu..%llu", place,
                       option->key, text, (unsigned long long)option->min,
                       (unsigned long long)option->max);
    *(uint64_t *)field = value;
    return 0;
}

/* ---- nearest name ---- */

static size_t edit_distance(const char *a, const char *b)
{
    size_t row[KEY_LENGTH_MAX + 1];
    size_t length_a = strlen(a), length_b = strlen(b);
    if (length_a > KEY_LENGTH_MAX || length_b > KEY_LENGTH_MAX)
        return SIZE_MAX;
    for (size_t j = 0; j <= length_b; j++)
        row[j] = j;
    for (size_t i = 1; i <= length_a; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= length_b; j++) {
            size_t best = diagonal + (a[i - 1] != b[j - 1]);
            diagonal = row[j];
            if (row[j] + 1 < best)
                best = row[j] + 1;
            if (row[j - 1] + 1 < best)
                best = row[j - 1] + 1;
            row[j] = best;
        }
    }
    return row[length_b];
}

const char *conf_nearest(const char *text, const char *const *candidates, size_t count)
{
    const char *nearest = NULL;
    size_t best = strlen(text) / 3 + 2;
    for (size_t i = 0; i < count; i++) {
        size_t distance = edit_distance(text, candidates[i]);
        if (distance < best) {
            best = distance;
            nearest = candidates[i];
        }
    }
    return nearest;
}

struct loading {
    const struct conf_option *options;
    size_t option_count;
    void *values;
    const char *file;
    FILE *in;
    char line[LINE_SIZE];
    int line_number;
    const char *value;           /* in `line` */
    bool seen[OPTION_COUNT_MAX]; /* in the file */
    struct err_text *why;
    int status;
};

static int unknown_key(const struct loading *l, const char *place, const char *key)
{
    const char *keys[OPTION_COUNT_MAX];
    for (size_t i = 0; i < l->option_count; i++)
        keys[i] = l->options[i].key;
    const char *nearest = conf_nearest(key, keys, l->option_count);
    if (nearest)
        return err_set(ERR_CONFIG, l->why, "%s: unknown key '%s'; did you mean '%s'?", place, key,
                       nearest);
    return err_set(ERR_CONFIG, l->why, "%s: unknown key '%s'; --help lists the valid keys", place,
                   key);
}

/* ---- the file ---- */

#if INI_HANDLER_LINENO
#define LINE_PARAMETER , int line
#else
#define LINE_PARAMETER
#endif

/* Ends the line before its comment and the blanks at its end. As in inih, a ';' within a line needs
 * a blank before it. */
static void cut_comment(char *line)
{
    size_t size = 0;
    if (line[0] != '#' && line[0] != ';')
        while (line[size] && !(line[size] == ';' && isspace((unsigned char)line[size - 1])))
            size++;
    while (size > 0 && isspace((unsigned char)line[size - 1]))
        size--;
    line[size] = '\0';
}

static char *refuse_line(struct loading *l, const char *reason)
{
    l->status = err_set(ERR_CONFIG, l->why, "%s:%d: %s", l->file, l->line_number, reason);
    return nullptr;
}

/* inih's reader. inih would split a line after 200 bytes, and take an indented one for the rest of
 * the value before. So it gets each line without its indentation, comment and value. The value
 * stays in l->value. */
static char *read_line(char *ret_head, int head_size, void *user)
{
    static const char byte_order_mark[] = "\xef\xbb\xbf";
    struct loading *l = user;
    if (l->status != 0 || !fgets(l->line, sizeof l->line, l->in))
        return nullptr;
    l->line_number++;
    if (!strchr(l->line, '\n') && !feof(l->in))
        return refuse_line(l, "the line is too long, or is not text");
    char *line = l->line;
    if (strncmp(line, byte_order_mark, strlen(byte_order_mark)) == 0)
        line += strlen(byte_order_mark);
    line += strspn(line, BLANKS);
    cut_comment(line);
    size_t size = line[0] == '[' ? strcspn(line, "]") : strcspn(line, "=:");
    size += line[size] != '\0';
    if (size + 2 > (size_t)head_size)
        return refuse_line(l, "the line is too long for a section or a key");
    l->value = line + size + strspn(line + size, BLANKS);
    (void)snprintf(ret_head, (size_t)head_size, "%.*s\n", (int)size, line);
    return ret_head;
}

/* True if the value is a path in which the name with the last '#' exists. What lies below that name
 * may be missing, because it is on a disk that is not mounted. */
static bool is_hash_in_file_name(const char *value)
{
    char path[LINE_SIZE];
    const char *hash = strrchr(value, '#');
    size_t size = (size_t)(hash - value) + strcspn(hash, "/");
    (void)snprintf(path, sizeof path, "%.*s", (int)size, value);
    return access(path, F_OK) == 0;
}

/* A '#' after a blank may begin a comment, or belong to a path, as in "/mnt/disk #1". So the rest
 * of the line must be neither dropped nor kept silently. */
static bool has_hash_comment(const char *value)
{
    bool looks_so = value[0] == '#' || strstr(value, " #") || strstr(value, "\t#");
    return looks_so && !is_hash_in_file_name(value);
}

static int list_pair(struct loading *l, const struct conf_option *option, const char *name,
                     const char *value, const char *place)
{
    char pair[KEY_LENGTH_MAX + LIST_VALUE_MAX];
    if (snprintf(pair, sizeof pair, "%s=%s", name, value) >= (int)sizeof pair)
        l->status = err_set(ERR_CONFIG, l->why, "%s: '%s' is too long", place, name);
    else
        l->status = set_value(option, l->values, pair, place, l->why);
    return l->status == 0;
}

static int on_pair(void *user, const char *section, const char *key,
                   [[maybe_unused]] const char *empty LINE_PARAMETER)
{
    struct loading *l = user;
    const char *value = l->value;
    char place[300];
    (void)snprintf(place, sizeof place, "%s:%d", l->file, l->line_number);
    if (has_hash_comment(value)) {
        (void)refuse_line(l, "a comment after a value must begin with ';', not '#'. If the '#' "
                             "belongs to the name of a directory, create that directory");
        return 0;
    }
    for (size_t i = 0; i < l->option_count; i++) {
        const struct conf_option *option = &l->options[i];
        if (option->kind == CONF_LIST && strcmp(option->section, section) == 0)
            return list_pair(l, option, key, value, place);
        if (strcmp(option->key, key) != 0 || strcmp(option->section, section) != 0)
            continue;
        if (l->seen[i])
            l->status = err_set(ERR_CONFIG, l->why, "%s: '%s' is given twice", place, key);
        else
            l->status = set_value(option, l->values, value, place, l->why);
        l->seen[i] = true;
        return l->status == 0;
    }
    for (size_t i = 0; i < l->option_count; i++) {
        if (strcmp(l->options[i].key, key) == 0) {
            l->status = err_set(ERR_CONFIG, l->why, "%s: '%s' belongs under [%s], not under [%s]",
                                place, key, l->options[i].section, section);
            return 0;
        }
    }
    l->status = unknown_key(l, place, key);
    return 0;
}

static int load_file(struct loading *l, const char *file)
{
    l->file = file;
    l->in = fopen(file, "re");
    int line = l->in ? ini_parse_stream(read_line, l, on_pair, l) : 0;
    int failed = !l->in || ferror(l->in) ? errno : 0;
    if (l->in)
        (void)fclose(l->in);
    if (l->status != 0)
        return l->status;
    if (failed != 0) {
        char sample[256];
        (void)snprintf(sample, sizeof sample, "%.200s.sample", file);
        bool has_sample = failed == ENOENT && access(sample, R_OK) == 0;
        return err_set(ERR_CONFIG, l->why, "cannot read %s: %s%s%s", file, strerror(failed),
                       has_sample ? "; start with a copy of " : "", has_sample ? sample : "");
    }
    if (line != 0)
        return err_set(ERR_CONFIG, l->why, "%s:%d: expected '[section]' or 'key = value'", file,
                       line);
    return 0;
}

/* ---- the environment and the command line ---- */

static int load_environment(struct loading *l)
{
    for (size_t i = 0; i < l->option_count; i++) {
        char name[KEY_LENGTH_MAX + 8] = "CAIRN_";
        size_t at = strlen(name);
        for (const char *c = l->options[i].key; *c && at < sizeof name - 1; c++)
            name[at++] = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
        name[at] = '\0';
        const char *value = getenv(name);
        int status = value ? set_value(&l->options[i], l->values, value, name, l->why) : 0;
        if (status != 0)
            return status;
    }
    return 0;
}

static bool same_key(const char *key, const char *word, size_t length)
{
    if (strlen(key) != length)
        return false;
    for (size_t i = 0; i < length; i++)
        if (key[i] != word[i] && !(key[i] == '_' && word[i] == '-'))
            return false;
    return true;
}

static int set_argument(struct loading *l, int argc, char **argv, int *at)
{
    const char *word = argv[*at] + 2;
    const char *equals = strchr(word, '=');
    size_t length = equals ? (size_t)(equals - word) : strlen(word);
    for (size_t i = 0; i < l->option_count; i++) {
        if (!same_key(l->options[i].key, word, length))
            continue;
        const char *value = NULL;
        if (equals)
            value = equals + 1;
        else if (*at + 1 < argc)
            value = argv[++*at];
        if (!value)
            return err_set(ERR_CONFIG, l->why, "--%s needs a value", l->options[i].key);
        return set_value(&l->options[i], l->values, value, "command line", l->why);
    }
    char key[KEY_LENGTH_MAX + 1];
    (void)snprintf(key, sizeof key, "%.*s",
                   (int)(length > KEY_LENGTH_MAX ? KEY_LENGTH_MAX : length), word);
    return unknown_key(l, "command line", key);
}

/* Finds --help, --version, --check-config and --config, before any option is set. */
static int scan_commands(int argc, char **argv, struct conf_command *command, struct err_text *why)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            command->help = true;
        else if (strcmp(argv[i], "--version") == 0)
            command->version = true;
        else if (strcmp(argv[i], "--check-config") == 0)
            command->check_only = true;
        else if (strncmp(argv[i], "--config=", 9) == 0)
            command->config_file = argv[i] + 9;
        else if (strcmp(argv[i], "--config") == 0) {
            if (i + 1 >= argc || !argv[i + 1])
                return err_set(ERR_CONFIG, why, "--config needs a file name");
            command->config_file = argv[++i];
        }
    }
    return 0;
}

static bool is_command(const char *word)
{
    return strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0 ||
           strcmp(word, "--version") == 0 || strcmp(word, "--check-config") == 0 ||
           strncmp(word, "--config=", 9) == 0;
}

static int load_arguments(struct loading *l, int argc, char **argv, struct conf_command *command)
{
    command->first_argument = argc;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--config") == 0) {
            i++;
            continue;
        }
        if (is_command(argv[i]))
            continue;
        if (strncmp(argv[i], "--", 2) != 0) {
            if (argv[i][0] == '-' && argv[i][1] != '\0')
                return err_set(ERR_CONFIG, l->why, "unknown option '%s'; try --help", argv[i]);
            command->first_argument = i;
            return 0;
        }
        int status = set_argument(l, argc, argv, &i);
        if (status != 0)
            return status;
    }
    return 0;
}

int conf_load(const struct conf_option *options, size_t option_count, void *values, int argc,
              char **argv, struct conf_command *ret_command, struct err_text *why)
{
    struct conf_command command = {0};
    struct loading l = {
        .options = options, .option_count = option_count, .values = values, .why = why};
    CHECK(option_count <= OPTION_COUNT_MAX);
    int status = scan_commands(argc, argv, &command, why);
    for (size_t i = 0; status == 0 && i < option_count; i++)
        status = set_value(&options[i], values, options[i].default_value, "default", why);
    if (status == 0 && command.config_file)
        status = load_file(&l, command.config_file);
    if (status == 0)
        status = load_environment(&l);
    if (status == 0)
        status = load_arguments(&l, argc, argv, &command);
    if (status == 0)
        *ret_command = command;
    return status;
}

void conf_release(const struct conf_option *options, size_t option_count, void *values)
{
    for (size_t i = 0; i < option_count; i++) {
        if (options[i].kind != CONF_TEXT && options[i].kind != CONF_LIST)
            continue;
        char **field = (char **)(void *)((char *)values + options[i].offset);
        free(*field);
        *field = NULL;
    }
}

void conf_help(const struct conf_option *options, size_t option_count)
{
    for (size_t i = 0; i < option_count; i++) {
        char key[KEY_LENGTH_MAX + 1];
        size_t at = 0;
        for (const char *c = options[i].key; *c && at < KEY_LENGTH_MAX; c++)
            key[at++] = *c == '_' ? '-' : *c;
        key[at] = '\0';
        (void)printf("  --%-22s %s%s%s%s\n", key, options[i].help,
                     options[i].default_value[0] ? " (default " : "", options[i].default_value,
                     options[i].default_value[0] ? ")" : "");
    }
}
