/* Cookies: the positions of names in a directory. They are part of the database's format and of the
 * protocol, because a mount computes them for its own new names. Pure; any thread. */
#ifndef CAIRN_WIRE_COOKIE_H
#define CAIRN_WIRE_COOKIE_H

#include <stdint.h>

#include "common/base/slice.h"

enum { COOKIE_COLLISIONS_MAX = 256 }; /* names with the same hash in one directory */

/* A new name gets the first free one of the COOKIE_COLLISIONS_MAX cookies that begin with this one.
 * It is a multiple of that number, is never 0, and fits a positive off_t. */
uint64_t cookie_first(struct slice name);

#endif
