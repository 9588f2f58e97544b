/* The switches of the mutants. They lie in a file that switch.c maps at a fixed address, so that a
 * program in the world finds them without a symbol from outside, and all processes share them.
 *
 * The file has two bytes for each mutant: whether it is on, and whether a program has reached it.
 */
#ifndef CAIRN_TESTS_MUTANTS_SWITCH_H
#define CAIRN_TESTS_MUTANTS_SWITCH_H

#define MUTANT_SWITCHES ((volatile unsigned char *)0x2000000000)

static inline int MUTANT(unsigned number)
{
    MUTANT_SWITCHES[2 * number + 1] = 1;
    return MUTANT_SWITCHES[2 * number];
}

#endif
