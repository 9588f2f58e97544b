/* Numbers for people: sizes, rates, durations, counts, and tables of columns. Any thread. */
#ifndef CAIRN_ADMIN_TEXT_TEXT_H
#define CAIRN_ADMIN_TEXT_TEXT_H

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include "common/base/slice.h"

enum { TEXT_SIZE = 40, TABLE_COLUMNS_MAX = 19, TABLE_CELL_MAX = 64 };

/* "0 B", "512 B", "1.5 KiB", "64.0 MiB"; three to four digits, rounded down. */
const char *text_bytes(uint64_t bytes, char ret_text[TEXT_SIZE]);
/* Bytes over milliseconds: "684.0 MiB/s"; "-" for no time. */
const char *text_rate(uint64_t bytes, uint64_t ms, char ret_text[TEXT_SIZE]);
/* "0.4 s", "12 s", "4m12s", "2h05m", "6d 3h". */
const char *text_duration(uint64_t ms, char ret_text[TEXT_SIZE]);
/* "3,412,877" */
const char *text_count(uint64_t number, char ret_text[TEXT_SIZE]);
/* The words that go with a count: `one` for 1, else `many`. "file has", "files have". */
const char *text_plural(uint64_t count, const char *one, const char *many);
/* True for the value that switches a limit or a feature off. */
bool text_is_off(const char *value);
/* The advice for a metaserver at this address that is down. Static. */
const char *text_start_metaserver(struct slice address);

/* Names come from users: they must not break the lines, or reach the terminal as commands. Prints
 * control characters as \xNN, and returns how many bytes it has printed. */
int text_print_name(FILE *out, const char *name);
/* The same for a line with names in it (S46). Both add the newline. */
void text_print_line(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
void text_vprint(FILE *out, bool keeps_lines, const char *format, va_list arguments)
    __attribute__((format(printf, 3, 0)));

/* Columns of the terminal that `fd` is, 80 when it does not say; 0: it is no terminal. */
unsigned text_terminal_width(int fd);
/* The same of its lines; 24 when it does not say. */
unsigned text_terminal_height(int fd);

/* Rows of cells, the heads first; widths follow the longest cell. */
struct text_table {
    unsigned columns, rows, capacity;
    char (*cells)[TABLE_CELL_MAX];
    const char *spare; /* heads of optional columns, e.g. "WEIGHT ZONE"; or NULL */
};
void text_table_init(struct text_table *t, unsigned columns);
void text_table_release(struct text_table *t);
/* Appends one row of t->columns texts; longer ones are cut. */
void text_table_row(struct text_table *t, const char *const *texts);
/* Appends a row whose cells name their columns, so that heads and cells cannot disagree. The first
 * such row also writes the heads, into a table that is all zero. A cell without a head is left out.
 * Example: TABLE_ROW(t, {"NAME", name}, {"SIZE", size}, {has_zones ? "ZONE" : NULL, zone}). */
struct text_cell {
    const char *head, *text;
};
void text_table_cells(struct text_table *t, const struct text_cell *cells, unsigned count);
#define TABLE_ROW(table, ...)                                  \
    text_table_cells(table, (struct text_cell[]){__VA_ARGS__}, \
                     sizeof((struct text_cell[]){__VA_ARGS__}) / sizeof(struct text_cell))
/* Removes all rows but the heads. A table without rows has no heads, either. To print them for an
 * empty list, append a row for a blank record, and then call this. */
void text_table_keep_heads(struct text_table *t);
/* Writes the table to standard output, within the terminal's width. */
void text_table_print(const struct text_table *t);
/* Leaves out columns of `spare`, the first ones first, until a line fits into `width` (0 = any),
 * and says so. */
void text_table_write(const struct text_table *t, FILE *out, unsigned width);

const char *target_state_name(uint8_t state);
/* "ok", "low", "short", "none", "unheard" */
const char *space_level_name(uint8_t level);

#endif
