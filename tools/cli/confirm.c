/* Asks the person at the terminal. */
#include "tools/cli/confirm.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/command.h"

#include "common/base/banned.h"

bool confirm_on_terminal(const char *question)
{
    char typed[16] = "";
    if (!isatty(STDIN_FILENO))
        return false;
    (void)fprintf(stderr, "%s [y/N] ", question);
    (void)fflush(stderr);
    if (!fgets(typed, sizeof typed, stdin))
        return false;
    typed[strcspn(typed, "\n")] = '\0';
    return strcmp(typed, "y") == 0 || strcmp(typed, "yes") == 0;
}

int confirm_or_refuse(bool is_given, const char *question)
{
    if (is_given || confirm_on_terminal(question))
        return EXIT_GOOD;
    const char *result = command_has_changed() ? "stopped" : "nothing was changed";
    if (isatty(STDIN_FILENO))
        return complain_text(EXIT_REFUSED, "%s: not confirmed", result);
    return complain_text(EXIT_REFUSED,
                         "%s: there is no terminal to ask for confirmation\n"
                         "  if you are sure, add --yes",
                         result);
}
