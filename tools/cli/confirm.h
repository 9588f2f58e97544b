/* The one rule for commands that destroy data, lower redundancy or stop users.
 *
 * Such a command names its `harm` in its table row, and has OPTIONS_HARM. After its checks and
 * before its first change, it works out what harm this invocation would do, and calls confirm_harm.
 * It does so on each path that changes something, also a harmless one, because a dry run ends
 * there. tests/integration/admin/t0242-all-commands.sh checks that for each such row. */
#ifndef CAIRN_TOOLS_CLI_CONFIRM_H
#define CAIRN_TOOLS_CLI_CONFIRM_H

#include "tools/cli/command.h"

#define OPTIONS_HARM                                                       \
    {"dry-run", 'n', OPTION_SWITCH, NULL, "only show what would be lost"}, \
    {                                                                      \
        "yes", 'y', OPTION_SWITCH, NULL, "do not ask for confirmation"     \
    }

enum consent { CONSENT_ASK, CONSENT_GIVEN, CONSENT_DRY_RUN };
/* What the options say. --dry-run overrides --yes. The command's row must name its harm. */
enum consent consent_of(const struct arguments *a);

/* `harm`: whole sentences that say what would be lost, and how much; NULL if nothing would.
 * Prints it, and asks unless the consent is given. Returns only if the command may proceed: a dry
 * run exits with EXIT_GOOD, and a refusal with EXIT_REFUSED. */
void confirm_harm(enum consent consent, const char *harm);

/* The same for a caller that must not die. After a refusal, it has printed the error. */
enum verdict { VERDICT_PROCEED, VERDICT_DRY_RUN, VERDICT_REFUSED };
enum verdict confirm_verdict(enum consent consent, const char *harm);

/* Both texts as one, in scratch memory. Each may be NULL. */
const char *harm_join(const char *first, const char *second);

/* Prints the question and reads a line from standard input: "yes" or "y" is yes. Without a terminal
 * it returns false without asking. A step that can be undone needs no more than this. */
bool confirm_on_terminal(const char *question);

#endif
