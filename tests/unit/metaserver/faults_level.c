/* With CAIRN_FAULTS_LEVEL=N, metaserver-with-faults acts as a release whose highest level is N. */
#include <stdlib.h>

#include "common/base/level.h"

struct program_info pretended __asm__("__wrap_this_program");
extern const struct program_info real_program __asm__("__real_this_program");

__attribute__((constructor)) static void pretend(void)
{
    const char *level = getenv("CAIRN_FAULTS_LEVEL");
    pretended = real_program;
    if (level)
        pretended.level_max = (uint16_t)strtoul(level, NULL, 10);
}
