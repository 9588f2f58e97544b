/* What the command line accepts only for scripts of release 0.9.0. The release after this one
 * deletes this file, and its uses. */
#ifndef CAIRN_TOOLS_CLI_PREVIOUS_RELEASE_H
#define CAIRN_TOOLS_CLI_PREVIOUS_RELEASE_H

#include <string.h>

/* Returns the present spelling of a long option. The Ansible role of that release ends a
 * maintenance with --end, on a server that it has just upgraded. */
static inline const char *previous_release_respell(const char *command, const char *option)
{
    return strcmp(command, "maintenance") == 0 && strcmp(option, "--end") == 0 ? "--off" : option;
}

#endif
