/* Formats and prints the progress and the summary of a copy (report.h, transfer.h).
 *
 * The rate is measured from the oldest of up to REPORT_SAMPLES samples, which are a second
 * apart. On a terminal each progress line overwrites the last one, and is erased before any
 * other output. */
#include "transfer/report.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "admin/text/text.h"

#include "common/base/banned.h"

enum { SAMPLE_MS = 1000 };

void report_sample(struct report_rate *rate, const struct copy_counts *counts, uint64_t now_ms)
{
    if (rate->count > 0 && now_ms < rate->samples[rate->count - 1].at_ms + SAMPLE_MS)
        return;
    if (rate->count == REPORT_SAMPLES) {
        memmove(rate->samples, rate->samples + 1, sizeof rate->samples - sizeof *rate->samples);
        rate->count--;
    }
    rate->samples[rate->count].at_ms = now_ms;
    rate->samples[rate->count].bytes = counts->bytes_done;
    rate->samples[rate->count++].files = counts->files_done;
}

/* Estimates the remaining ms from the rate of bytes, or else from the rate of files. */
static uint64_t time_left(const struct copy_counts *c, uint64_t bytes, uint64_t files, uint64_t ms)
{
    double by_bytes = 0, by_files = 0;
    if (c->bytes_found > c->bytes_done && bytes > 0)
        by_bytes = (double)(c->bytes_found - c->bytes_done) * (double)ms / (double)bytes;
    if (c->files_found > c->files_done && files > 0)
        by_files = (double)(c->files_found - c->files_done) * (double)ms / (double)files;
    return (uint64_t)(bytes > 0 && by_bytes > 0 ? by_bytes : by_files);
}

/* Appends a part if the line stays within the width. */
static void add(char *text, unsigned width, const char *part)
{
    size_t size = strlen(text), more = strlen(part), gap = size ? 2 : 0;
    if (size + gap + more > width || size + gap + more >= REPORT_SIZE)
        return;
    memset(text + size, ' ', gap);
    memcpy(text + size + gap, part, more + 1);
}

/* Formats a line of at most `width` columns. While names are still being found (`is_listing`),
 * the total is unknown, so the line has no percentage and no remaining time. */
void report_progress(const struct copy_counts *c, const struct report_rate *rate, uint64_t now_ms,
                     unsigned width, char ret_text[REPORT_SIZE])
{
    char part[4 * TEXT_SIZE], a[TEXT_SIZE], b[TEXT_SIZE];
    uint64_t ms = 0, bytes = 0, files = 0;
    if (rate->count > 0) {
        ms = now_ms - rate->samples[0].at_ms;
        bytes = c->bytes_done - rate->samples[0].bytes;
        files = c->files_done - rate->samples[0].files;
    }
    *ret_text = '\0';
    if (!c->is_listing) {
        uint64_t done = c->bytes_found ? c->bytes_done : c->files_done;
        uint64_t all = c->bytes_found ? c->bytes_found : c->files_found;
        uint64_t percent = all ? (uint64_t)(100.0 * (double)done / (double)all) : 100;
        (void)snprintf(part, sizeof part, "%3u%%", (unsigned)(percent > 100 ? 100 : percent));
        add(ret_text, width, part);
    }
    (void)snprintf(part, sizeof part, "%s of %s%s", text_bytes(c->bytes_done, a),
                   c->is_listing ? "at least " : "", text_bytes(c->bytes_found, b));
    add(ret_text, width, part);
    add(ret_text, width, text_rate(bytes, ms, a));
    if (!c->is_listing && ms >= SAMPLE_MS && files + bytes > 0) {
        (void)snprintf(part, sizeof part, "%s left",
                       text_duration(time_left(c, bytes, files, ms), a));
        add(ret_text, width, part);
    }
    (void)snprintf(part, sizeof part, "%s/%s %s", text_count(c->files_done, a),
                   text_count(c->files_found, b), text_plural(c->files_found, "file", "files"));
    add(ret_text, width, part);
    if (c->failed > 0) {
        (void)snprintf(part, sizeof part, "%s failed", text_count(c->failed, a));
        add(ret_text, width, part);
    }
}

void report_survey(uint64_t names, char ret_text[REPORT_SIZE])
{
    char count[TEXT_SIZE];
    (void)snprintf(ret_text, REPORT_SIZE, "checking the destination: %s %s",
                   text_count(names, count), text_plural(names, "name", "names"));
}

void report_removal(const struct copy_counts *c, uint64_t took_ms, char ret_text[REPORT_SIZE])
{
    char a[TEXT_SIZE], b[TEXT_SIZE];
    (void)snprintf(ret_text, REPORT_SIZE, "removed %s %s in %s", text_count(c->removed, a),
                   text_plural(c->removed, "name", "names"), text_duration(took_ms, b));
}

void report_end(const struct copy_counts *c, bool dry_run, uint64_t took_ms,
                char ret_text[REPORT_SIZE])
{
    char part[4 * TEXT_SIZE], a[TEXT_SIZE], b[TEXT_SIZE];
    const struct {
        const char *word;
        uint64_t count;
    } others[] = {{"linked", c->linked},
                  {"unchanged", c->unchanged},
                  {"removed", c->removed},
                  {"ACLs not copied", c->acls_left_out},
                  {"disk class changed", c->classes_changed},
                  {"failed", c->failed}};
    (void)snprintf(ret_text, REPORT_SIZE, "%s %s %s (%s)",
                   dry_run ? "dry run: would copy" : "copied", text_count(c->copied, a),
                   text_plural(c->copied, "file", "files"), text_bytes(c->copied_bytes, b));
    for (unsigned i = 0; i < sizeof others / sizeof *others; i++) {
        size_t size = strlen(ret_text);
        if (others[i].count > 0)
            (void)snprintf(ret_text + size, REPORT_SIZE - size, ", %s %s", others[i].word,
                           text_count(others[i].count, a));
    }
    (void)snprintf(part, sizeof part, ", in %s", text_duration(took_ms, a));
    size_t size = strlen(ret_text);
    (void)snprintf(ret_text + size, REPORT_SIZE - size, "%s", part);
}

/* ---- output ---- */

static bool is_shown; /* a progress line is on the terminal; only the loop's thread writes */

/* Shows a progress line on standard error; "" erases it. */
void report_show(const char *progress)
{
    if (!isatty(STDERR_FILENO)) {
        if (*progress)
            (void)fprintf(stderr, "%s\n", progress);
        return;
    }
    if (*progress || is_shown)
        (void)fprintf(stderr, "\r%s\033[K", progress);
    is_shown = *progress != '\0';
}

void report_line(const char *format, ...)
{
    va_list arguments;
    if (is_shown)
        report_show("");
    va_start(arguments, format);
    text_vprint(stderr, false, format, arguments);
    va_end(arguments);
}

void report_item(const char *format, ...)
{
    va_list arguments;
    if (is_shown)
        report_show("");
    va_start(arguments, format);
    text_vprint(stdout, false, format, arguments);
    va_end(arguments);
    (void)fflush(stdout); /* a signal may end the process */
}
