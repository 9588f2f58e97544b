/* The numbers that a simulator takes from its environment. */
#ifndef CAIRN_TESTS_LIB_SETTING_H
#define CAIRN_TESTS_LIB_SETTING_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Returns the variable's value, or `usual` if it is unset or empty. Ends the program with status 2
 * if it is no decimal number, or is below `least`: a run that tests nothing must not pass. */
static inline uint64_t setting(const char *name, uint64_t usual, uint64_t least)
{
    const char *text = getenv(name);
    if (!text || !*text)
        return usual;
    uint64_t value = strtoull(text, NULL, 10);
    if (text[strspn(text, "0123456789")] != '\0' || value < least) {
        (void)fprintf(stderr, "%s=%s: give a whole number, %" PRIu64 " or more\n", name, text,
                      least);
        exit(2);
    }
    return value;
}

#endif
