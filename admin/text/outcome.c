/* Exit codes and messages about errors (outcome.h). */
#include "config.h" /* first: program_invocation_short_name */

#include "admin/text/outcome.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "admin/text/text.h"

#include "common/base/banned.h"

static bool has_changed;

void command_note_change(void)
{
    has_changed = true;
}

bool command_has_changed(void)
{
    return has_changed;
}

void command_forget_change(void)
{
    has_changed = false;
}

/* ---- errors ---- */

int exit_of(int status)
{
    switch (-status) {
    case 0:
        return EXIT_GOOD;
    case ERR_CONFIG:
        return EXIT_USAGE;
    case ERR_NO_ENTRY:
        return EXIT_NOT_FOUND;
    case ERR_PERMISSION:
    case ERR_ACCESS:
    case ERR_READ_ONLY:
    case ERR_WRONG_CLUSTER:
        return EXIT_NOT_ALLOWED;
    case ERR_TIMEOUT:
    case ERR_UNREACHABLE:
    case ERR_NOT_LEADER:
    case ERR_UNAVAILABLE:
    case ERR_CLOSED:
        return EXIT_NO_LEADER;
    case ERR_REFUSED:
        return EXIT_REFUSED;
    default:
        return EXIT_ERROR;
    }
}

/* What a person can do about it, "" when the text says it all. */
static const char *advice(int status)
{
    switch (-status) {
    case ERR_TIMEOUT:
    case ERR_UNREACHABLE:
    case ERR_NOT_LEADER:
    case ERR_CLOSED:
        return "\n"
               "  try: cairn meta ls       (check that the metaservers have quorum)";
    case ERR_UNAVAILABLE:
        return "\n"
               "  try: cairn server ls     (a server that stores the data is down; start it)";
    case ERR_NO_SPACE:
        return "\n"
               "  try: cairn health        (the disks, the metaservers or an export are full)";
    case ERR_NO_SESSION:
        return "\n"
               "  the connection was down for too long; run the command again";
    default:
        return "";
    }
}

int complain(int status, const char *format, ...)
{
    char what[1024];
    va_list list;
    va_start(list, format);
    vsnprintf(what, sizeof what, format, list);
    va_end(list);
    return complain_text((enum exit_code)exit_of(status), "%s: %s%s", what, err_text(status),
                         advice(status));
}

int complain_text(enum exit_code code, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    fprintf(stderr, "%s: ", program_invocation_short_name);
    text_vprint(stderr, true, format, list);
    va_end(list);
    return (int)code;
}
