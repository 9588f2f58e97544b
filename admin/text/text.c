/* Texts for people (text.h): numbers with units, tables that fit the terminal, the escaping of
 * control characters in names, and the names of some states. */
#define _GNU_SOURCE /* vasprintf */
#include "admin/text/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"
#include "common/wire/types.h"

enum { COLUMNS_DEFAULT = 80, LINES_DEFAULT = 24 };

const char *text_bytes(uint64_t bytes, char ret_text[TEXT_SIZE])
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    unsigned unit = 0;
    uint64_t whole = bytes, rest = 0;
    while (whole >= 1024) {
        rest = whole % 1024;
        whole /= 1024;
        unit++;
    }
    if (unit == 0)
        snprintf(ret_text, TEXT_SIZE, "%" PRIu64 " B", bytes);
    else
        snprintf(ret_text, TEXT_SIZE, "%" PRIu64 ".%" PRIu64 " %s", whole, rest * 10 / 1024,
                 units[unit]);
    return ret_text;
}

const char *text_rate(uint64_t bytes, uint64_t ms, char ret_text[TEXT_SIZE])
{
    char size[TEXT_SIZE];
    if (ms == 0) {
        snprintf(ret_text, TEXT_SIZE, "-");
        return ret_text;
    }
    text_bytes((uint64_t)((double)bytes * 1000.0 / (double)ms), size);
    snprintf(ret_text, TEXT_SIZE, "%.30s/s", size);
    return ret_text;
}

const char *text_duration(uint64_t ms, char ret_text[TEXT_SIZE])
{
    uint64_t s = ms / 1000;
    if (s < 10)
        snprintf(ret_text, TEXT_SIZE, "%" PRIu64 ".%" PRIu64 " s", s, ms % 1000 / 100);
    else if (s < 60)
        snprintf(ret_text, TEXT_SIZE, "%" PRIu64 " s", s);
    else if (s < 3600)
        snprintf(ret_text, TEXT_SIZE, "%" PRIu64 "m%02" PRIu64 "s", s / 60, s % 60);
    else if (s < 86400)
        snprintf(ret_text, TEXT_SIZE, "%" PRIu64 "h%02" PRIu64 "m", s / 3600, s / 60 % 60);
    else
        snprintf(ret_text, TEXT_SIZE, "%" PRIu64 "d %" PRIu64 "h", s / 86400, s / 3600 % 24);
    return ret_text;
}

const char *text_count(uint64_t number, char ret_text[TEXT_SIZE])
{
    char digits[TEXT_SIZE];
    size_t size = (size_t)snprintf(digits, sizeof digits, "%" PRIu64, number), at = 0;
    for (size_t i = 0; i < size; i++) {
        if (i > 0 && (size - i) % 3 == 0)
            ret_text[at++] = ',';
        ret_text[at++] = digits[i];
    }
    ret_text[at] = '\0';
    return ret_text;
}

const char *text_plural(uint64_t count, const char *one, const char *many)
{
    return count == 1 ? one : many;
}

bool text_is_off(const char *value)
{
    return strcmp(value, "off") == 0;
}

void text_table_init(struct text_table *t, unsigned columns)
{
    CHECK(columns > 0 && columns <= TABLE_COLUMNS_MAX);
    *t = (struct text_table){.columns = columns};
}

void text_table_release(struct text_table *t)
{
    free(t->cells);
    *t = (struct text_table){0};
}

void text_table_row(struct text_table *t, const char *const *texts)
{
    if (t->rows == t->capacity) {
        t->capacity = t->capacity ? 2 * t->capacity : 16;
        t->cells = xrealloc(t->cells, (size_t)t->capacity * t->columns * sizeof *t->cells);
    }
    for (unsigned i = 0; i < t->columns; i++)
        snprintf(t->cells[(size_t)t->rows * t->columns + i], TABLE_CELL_MAX, "%s", texts[i]);
    t->rows++;
}

/* True if the column's head is among the first `spared` characters of t->spare. */
static bool is_left_out(const struct text_table *t, unsigned column, size_t spared)
{
    for (const char *word = t->spare; spared > 0 && word < t->spare + spared;) {
        size_t length = strcspn(word, " ");
        if (length == strlen(t->cells[column]) && strncmp(word, t->cells[column], length) == 0)
            return true;
        word += length + strspn(word + length, " ");
    }
    return false;
}

/* Returns the length of the prefix of t->spare that names the columns to leave out. */
static size_t spare_columns(const struct text_table *t, const size_t *widths, unsigned width)
{
    size_t spared = 0;
    while (width > 0 && t->spare) {
        size_t line = 0;
        for (unsigned i = 0; i < t->columns; i++)
            line += is_left_out(t, i, spared) ? 0 : widths[i] + 2;
        if (line <= width + 2 || t->spare[spared] == '\0')
            break;
        spared += strspn(t->spare + spared, " ");
        spared += strcspn(t->spare + spared, " ");
    }
    return spared;
}

void text_table_write(const struct text_table *t, FILE *out, unsigned width)
{
    size_t widths[TABLE_COLUMNS_MAX] = {0};
    for (unsigned i = 0; i < t->rows * t->columns; i++) {
        size_t size = strlen(t->cells[i]);
        if (size > widths[i % t->columns])
            widths[i % t->columns] = size;
    }
    size_t spared = spare_columns(t, widths, width);
    for (unsigned row = 0; row < t->rows; row++) {
        int gap = 0;
        for (unsigned i = 0; i < t->columns; i++) {
            if (is_left_out(t, i, spared))
                continue;
            const char *cell = t->cells[(size_t)row * t->columns + i];
            fprintf(out, "%*s", gap, "");
            (void)text_print_name(out, cell);
            gap = (int)(widths[i] - strlen(cell)) + 2;
        }
        fputc('\n', out);
    }
    if (spared > 0)
        fprintf(out, "(a wider window also shows %.*s)\n", (int)spared, t->spare);
}

/* Bytes of the control character that begins here, or 0. In UTF-8 those above 127 have two. */
static size_t control_size(const unsigned char *at)
{
    return *at < ' ' || *at == 0x7f ? 1 : *at == 0xc2 && at[1] >= 0x80 && at[1] <= 0x9f ? 2 : 0;
}

/* Prints the text with each byte of a control character as \xNN. It writes once, because
 * standard error has no buffer. */
static int print_harmless(FILE *out, const char *text, bool keeps_lines)
{
    char *shown = xmalloc(4 * strlen(text) + 1);
    size_t size = 0, escapes = 0;
    for (const unsigned char *at = (const unsigned char *)text; *at; at++) {
        if (escapes == 0 && !(keeps_lines && *at == '\n'))
            escapes = control_size(at);
        size += (size_t)snprintf(shown + size, escapes ? 5 : 2, escapes ? "\\x%02x" : "%c", *at);
        escapes -= escapes > 0;
    }
    (void)fwrite(shown, 1, size, out);
    free(shown);
    return (int)size;
}

int text_print_name(FILE *out, const char *name)
{
    return print_harmless(out, name, false);
}

void text_vprint(FILE *out, bool keeps_lines, const char *format, va_list arguments)
{
    char *text;
    CHECK(vasprintf(&text, format, arguments) >= 0);
    (void)print_harmless(out, text, keeps_lines);
    (void)fputc('\n', out);
    free(text);
}

void text_print_line(FILE *out, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    text_vprint(out, false, format, arguments);
    va_end(arguments);
}

unsigned text_terminal_width(int fd)
{
    struct winsize size = {0};
    if (!isatty(fd))
        return 0;
    return ioctl(fd, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : COLUMNS_DEFAULT;
}

unsigned text_terminal_height(int fd)
{
    struct winsize size = {0};
    if (!isatty(fd))
        return 0;
    return ioctl(fd, TIOCGWINSZ, &size) == 0 && size.ws_row > 0 ? size.ws_row : LINES_DEFAULT;
}

void text_table_cells(struct text_table *t, const struct text_cell *cells, unsigned count)
{
    const char *heads[TABLE_COLUMNS_MAX] = {0}, *texts[TABLE_COLUMNS_MAX] = {0};
    unsigned columns = 0;
    CHECK(count <= TABLE_COLUMNS_MAX);
    for (unsigned i = 0; i < count; i++)
        if (cells[i].head) {
            heads[columns] = cells[i].head;
            texts[columns++] = cells[i].text;
        }
    if (t->rows == 0) {
        t->columns = columns;
        text_table_row(t, heads);
    }
    CHECK(columns == t->columns);
    text_table_row(t, texts);
}

void text_table_keep_heads(struct text_table *t)
{
    CHECK(t->rows > 0);
    t->rows = 1;
}

void text_table_print(const struct text_table *t)
{
    text_table_write(t, stdout, text_terminal_width(STDOUT_FILENO));
}

const char *space_level_name(uint8_t level)
{
    static const char *const names[] = {"ok", "low", "short", "none", "unheard"};
    return level <= SPACE_UNHEARD ? names[level] : "?";
}

const char *target_state_name(uint8_t state)
{
    static const char *const names[] = {"?", "up", "down", "out", "failed"};
    return state <= TARGET_FAILED ? names[state] : "?";
}

/* Only cairn dev puts metaservers on the loopback interface. */
const char *text_start_metaserver(struct slice address)
{
    return address.size > 4 && memcmp(address.data, "127.", 4) == 0
               ? "start it: cairn dev start NAME"
               : "run on that server: sudo systemctl start cairn-metaserver";
}
