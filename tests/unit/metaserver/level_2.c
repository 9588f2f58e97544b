/* Linked with --wrap=this_program, it makes the metaserver a release whose highest level is 2. */
#include "common/base/level.h"

struct program_info pretended __asm__("__wrap_this_program");
extern const struct program_info real_program __asm__("__real_this_program");

__attribute__((constructor)) static void pretend(void)
{
    pretended = real_program;
    pretended.level_max = 2;
}
