/* The hash of a name. */
#include "common/wire/cookie.h"

#include "common/base/checksum.h"
#include "common/wire/prim.h"

#include "common/base/banned.h"

/* SHA-1. With a simpler hash, such as FNV-1a, a user could compute collisions in a second, and make
 * creates fail (S26). */
uint64_t cookie_first(struct slice name)
{
    uint8_t digest[SHA1_SIZE];
    checksum_sha1(name.data, name.size, digest);
    uint64_t h = load_u64(digest) >> 9;
    return (h ? h : 1) << 8;
}
