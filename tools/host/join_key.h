/* Uses a join line (join_line.h). It blocks; one thread. */
#ifndef CAIRN_TOOLS_HOST_JOIN_KEY_H
#define CAIRN_TOOLS_HOST_JOIN_KEY_H

#include "tools/host/join_line.h"

/* Copies a word of the command line, and blanks it, because `ps` shows it to all users (S14). For
 * "-" it reads a line from standard input. Prints any error, and returns an exit code. */
int join_line_take(const char *word, char ret_line[JOIN_LINE_SIZE]);
/* Exchanges the line's key for the real one. `ret_from` is the metaserver that was asked last.
 * Prints any error, and returns an exit code. */
int join_key_ask(const struct client_cluster *line, struct key *ret_key,
                 char ret_from[CLIENT_ADDRESS_SIZE]);

#endif
