/* The tests of the world. */
#ifndef CAIRN_TESTS_UNIT_WORLD_SUITES_H
#define CAIRN_TESTS_UNIT_WORLD_SUITES_H

#include "tests/lib/tap.h"

extern CU_TestInfo disk_tests[];

#endif
