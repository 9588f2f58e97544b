/* Scratch memory is a stack of things to release (scratch.h). */
#include "tools/cli/scratch.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/xalloc.h"

#include "common/base/banned.h"

struct deferred {
    struct deferred *older;
    void (*release)(void *arg);
    void *arg;
};
static struct deferred *newest;
static size_t deferred_count;

/* ---- memory ---- */

void scratch_defer(void (*release)(void *arg), void *arg)
{
    struct deferred *d = xmalloc(sizeof *d);
    *d = (struct deferred){.older = newest, .release = release, .arg = arg};
    newest = d;
    deferred_count++;
}

size_t scratch_mark(void)
{
    return deferred_count;
}

void scratch_release_to(size_t mark)
{
    CHECK(mark <= deferred_count);
    while (deferred_count > mark) {
        struct deferred *d = newest;
        newest = d->older;
        deferred_count--;
        d->release(d->arg);
        free(d);
    }
}

void scratch_release(void)
{
    scratch_release_to(0);
}

void *scratch(size_t size)
{
    void *memory = xcalloc(1, size);
    scratch_defer(free, memory);
    return memory;
}

static void release_bytes(void *bytes)
{
    bytes_release(bytes);
}

struct bytes *scratch_bytes(void)
{
    struct bytes *bytes = scratch(sizeof *bytes);
    scratch_defer(release_bytes, bytes);
    return bytes;
}

/* ---- texts ---- */

__attribute__((format(printf, 1, 0))) static const char *fmt_list(const char *format,
                                                                  va_list arguments)
{
    va_list again;
    va_copy(again, arguments);
    size_t size = (size_t)vsnprintf(NULL, 0, format, again) + 1;
    va_end(again);
    char *text = scratch(size);
    (void)vsnprintf(text, size, format, arguments);
    return text;
}

const char *fmt(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    const char *text = fmt_list(format, arguments);
    va_end(arguments);
    return text;
}

const char *fmt_slice(struct slice text)
{
    return text.size > 0 ? fmt("%.*s", (int)text.size, (const char *)text.data) : "";
}

const char *fmt_bytes(uint64_t bytes)
{
    return text_bytes(bytes, scratch(TEXT_SIZE));
}

const char *fmt_count(uint64_t number)
{
    return text_count(number, scratch(TEXT_SIZE));
}

const char *fmt_duration(uint64_t ms)
{
    return text_duration(ms, scratch(TEXT_SIZE));
}

const char *fmt_rate(uint64_t bytes, uint64_t ms)
{
    return text_rate(bytes, ms, scratch(TEXT_SIZE));
}

static void release_table(void *table)
{
    text_table_release(table);
}

struct text_table *scratch_table(const char *spare)
{
    struct text_table *t = scratch(sizeof *t);
    t->spare = spare;
    scratch_defer(release_table, t);
    return t;
}

/* ---- errors ---- */

[[noreturn]] static void end_command(int code)
{
    CHECK(code != EXIT_GOOD);
    scratch_release();
    exit(command_end(command_outcome(code)));
}

void die(enum exit_code code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    const char *text = fmt_list(format, arguments);
    va_end(arguments);
    end_command(complain_text(code, "%s", text));
}

void die_of(int status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    const char *what = fmt_list(format, arguments);
    va_end(arguments);
    end_command(complain(status, "%s", what));
}

void die_saying(int status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    const char *text = fmt_list(format, arguments);
    va_end(arguments);
    die((enum exit_code)exit_of(status), "%s", text);
}

void die_if_error(int status, const struct err_text *why)
{
    if (status != 0)
        die_saying(status, "%s", why->text);
}

void exit_if_failed(int code)
{
    if (code != EXIT_GOOD)
        end_command(code);
}

void die_if_idle(const struct arguments *a, const char *idle, const char *mode)
{
    struct err_text why = {""};
    die_if_error(options_check_idle(a, idle, mode, &why), &why);
}

unsigned option_number_or_die(const struct arguments *a, const char *name, unsigned fallback,
                              unsigned min, unsigned max)
{
    struct err_text why = {""};
    unsigned number = fallback;
    die_if_error(option_number(a, name, fallback, min, max, &number, &why), &why);
    return number;
}
