/* Writes the subject and the text of an alert (message.h).
 *
 * A problem has two severities: `now`, and `told`, which the last alert reported. It is *listed*
 * if the last health report has it, and *owed* if it has lasted long enough for an alert. These
 * decide in which *part* of the text it appears: new or worse, still there, ended, or passed
 * before any alert was sent. A health line has the form "CODE  what is wrong; advice". */
#include "services/alert/message.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "admin/text/text.h"

#include "common/base/banned.h"

enum part { PART_NEW, PART_STILL, PART_ENDED, PART_PASSED, PART_NONE };

static enum part part_of(const struct problem *one)
{
    if (one->is_listed)
        return one->now > one->told ? PART_NEW : PART_STILL;
    if (one->now < one->told)
        return PART_ENDED;
    return one->is_owed ? PART_PASSED : PART_NONE;
}

/* The first clause of a line, without its code. */
static struct slice what_of(const struct health_line *line)
{
    const char *what = line->text + line->code_size;
    what += strspn(what, " ");
    return slice_of(what, strcspn(what, ";"));
}

/* The listed problem for the subject: the worst, and among equals a new one. Also counts the
 * listed ones. */
static const struct problem *chief_of(const struct problems *p, unsigned *ret_listed)
{
    const struct problem *chief = NULL;
    *ret_listed = 0;
    for (unsigned i = 0; i < p->count; i++) {
        const struct problem *one = &p->items[i];
        if (!one->is_listed)
            continue;
        ++*ret_listed;
        if (!chief || one->now > chief->now ||
            (one->now == chief->now && part_of(one) < part_of(chief)))
            chief = one;
    }
    return chief;
}

static void write_subject(const struct problems *p, struct message *m)
{
    enum { WHAT_MAX = 90 };
    char news[SUBJECT_SIZE - 20] = "The cluster is healthy again", more[TEXT_SIZE] = "";
    unsigned listed;
    const struct problem *chief = chief_of(p, &listed);
    if (m->is_test) {
        (void)snprintf(news, sizeof news, "Test from %s", p->machine);
    } else if (chief) {
        struct slice what = what_of(&chief->line);
        if (listed > 1)
            (void)snprintf(more, sizeof more, " (and %u more)", listed - 1);
        (void)snprintf(
            news, sizeof news, "%s%s: %.*s%.24s", part_of(chief) == PART_STILL ? "Still " : "",
            chief->now == HEALTH_ERR ? "ERROR" : "WARNING",
            what.size < WHAT_MAX ? (int)what.size : WHAT_MAX, (const char *)what.data, more);
    }
    (void)snprintf(m->subject, sizeof m->subject, "[Cairn %.8s] %s", m->cluster, news);
    for (char *at = m->subject; *at; at++)
        if ((uint8_t)*at < ' ' || (uint8_t)*at > '~')
            *at = '?';
}

static void write_part(FILE *out, const struct problems *p, enum part part, const char *heading)
{
    unsigned count = 0;
    for (int health = HEALTH_ERR; health >= HEALTH_OK; health--)
        for (unsigned i = 0; i < p->count; i++) {
            const struct health_line *line = &p->items[i].line;
            struct slice what = what_of(line);
            if (part_of(&p->items[i]) != part || (int)line->health != health)
                continue;
            if (count++ == 0)
                (void)fprintf(out, "\n%s\n", heading);
            if (count <= HEALTH_PRINTED_MAX && part <= PART_STILL)
                text_print_line(out, "  %s", line->text);
            else if (count <= HEALTH_PRINTED_MAX) /* its advice is of no use any more */
                text_print_line(out, "  %.*s  %.*s", (int)line->code_size, line->text,
                                (int)what.size, (const char *)what.data);
        }
    if (count > HEALTH_PRINTED_MAX)
        (void)fprintf(out, "  and %u more\n", count - HEALTH_PRINTED_MAX);
}

struct message message_make(const struct problems *p, const struct uuid *cluster, bool is_test)
{
    struct message m = {.health = problems_health(p), .is_test = is_test};
    size_t size;
    uuid_format(cluster, m.cluster);
    write_subject(p, &m);
    FILE *out = open_memstream(&m.text, &size);
    CHECK(out != NULL);
    if (is_test)
        (void)fputs("This is a test message. Cairn will send its alerts to this destination.\n"
                    "\n",
                    out);
    (void)fprintf(out, "Cluster health: %s\n", health_name(m.health));
    write_part(out, p, PART_NEW, is_test ? "Problems:" : "New:");
    write_part(out, p, PART_STILL, "Ongoing:");
    write_part(out, p, PART_ENDED, "Resolved:");
    write_part(out, p, PART_PASSED, "Occurred and resolved before an alert could be sent:");
    (void)fputc('\n', out);
    text_print_line(out, "Sent by %s. For the current state, run: sudo cairn status", p->machine);
    CHECK(fclose(out) == 0);
    return m;
}

void message_release(struct message *m)
{
    free(m->text);
    m->text = NULL;
}
