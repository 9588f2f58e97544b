/* Asks the person at the terminal. */
#ifndef CAIRN_TOOLS_CLI_CONFIRM_H
#define CAIRN_TOOLS_CLI_CONFIRM_H

#include <stdbool.h>

/* Prints the question and reads a line from standard input: "yes" or "y" is yes. Without a terminal
 * it returns false without asking. */
bool confirm_on_terminal(const char *question);
/* Guards an irreversible step. EXIT_GOOD if --yes was given or the operator confirms. Else it
 * prints that nothing was changed, and returns EXIT_REFUSED. */
int confirm_or_refuse(bool is_given, const char *question);

#endif
