/* CRC-32 by ISA-L, SHA-1 and SHA-256 by OpenSSL, uuids. */
#include "common/base/checksum.h"

#include <isa-l/crc.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
/* SHA1_Init and friends are 1.5 times as fast for 40 bytes as EVP with a fetched digest (measured:
 * 76-83 ns against 119 ns), and OpenSSL 3 only discourages them. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

#include "common/base/check.h"
#include "common/base/err.h"

uint32_t checksum_crc32(uint32_t seed, const void *data, size_t size)
{
    const uint8_t *at = data;
    while (size > UINT32_MAX / 2) {
        seed = crc32_gzip_refl(seed, at, UINT32_MAX / 2);
        at += UINT32_MAX / 2;
        size -= UINT32_MAX / 2;
    }
    return crc32_gzip_refl(seed, at, size);
}

void checksum_sha1(const void *data, size_t size, uint8_t ret_digest[SHA1_SIZE])
{
    SHA_CTX context;
    CHECK(SHA1_Init(&context) == 1);
    CHECK(SHA1_Update(&context, data, size) == 1);
    CHECK(SHA1_Final(ret_digest, &context) == 1);
}

void checksum_sha256(const struct slice *parts, size_t part_count, uint8_t ret_digest[SHA256_SIZE])
{
    SHA256_CTX context;
    CHECK(SHA256_Init(&context) == 1);
    for (size_t i = 0; i < part_count; i++)
        CHECK(SHA256_Update(&context, parts[i].data, parts[i].size) == 1);
    CHECK(SHA256_Final(ret_digest, &context) == 1);
}

static void random_bytes(void *into, size_t size)
{
    CHECK(getrandom(into, size, 0) == (ssize_t)size);
}

struct uuid uuid_make(void)
{
    struct uuid u;
    random_bytes(u.bytes, sizeof u.bytes);
    u.bytes[6] = (uint8_t)((u.bytes[6] & 0x0f) | 0x40);
    u.bytes[8] = (uint8_t)((u.bytes[8] & 0x3f) | 0x80);
    return u;
}

bool uuid_is_zero(const struct uuid *u)
{
    static const struct uuid zero;
    return memcmp(u, &zero, sizeof zero) == 0;
}

bool uuid_is_custom(const struct uuid *u)
{
    return u->bytes[6] >> 4 == 8;
}

void uuid_format(const struct uuid *u, char ret_text[UUID_TEXT_SIZE])
{
    const uint8_t *b = u->bytes;
    (void)snprintf(ret_text, UUID_TEXT_SIZE,
                   "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", b[0],
                   b[1], b[2], b[3], b[4], b[5], b[6], b[7], b[8], b[9], b[10], b[11], b[12], b[13],
                   b[14], b[15]);
}

static int hex_digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}

int uuid_parse(const char *text, struct uuid *ret_uuid)
{
    struct uuid u;
    size_t at = 0;
    for (size_t i = 0; i < UUID_SIZE; i++) {
        if ((i == 4 || i == 6 || i == 8 || i == 10) && text[at++] != '-')
            return -ERR_INVALID;
        int high = hex_digit(text[at]);
        int low = high < 0 ? -1 : hex_digit(text[at + 1]);
        if (low < 0)
            return -ERR_INVALID;
        u.bytes[i] = (uint8_t)(high << 4 | low);
        at += 2;
    }
    if (text[at] != '\0')
        return -ERR_INVALID;
    *ret_uuid = u;
    return 0;
}

uint64_t random_u64(void)
{
    uint64_t value;
    random_bytes(&value, sizeof value);
    return value;
}
