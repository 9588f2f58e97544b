/* Escapes untrusted names for terminals and logs. */
#include "common/base/escape.h"

#include <stdio.h>
#include <string.h>

#include "common/base/banned.h"

enum { ESCAPED_SIZE = 4 /* \xNN */, DOTS_SIZE = 3 };

static bool is_harmless(uint32_t code)
{
    /* Control characters, the quote and the backslash, marks that change the direction of
     * writing or separate lines, surrogates, and values beyond Unicode. */
    static const struct {
        uint32_t first, last;
    } harmful[] = {{0, 0x1f},        {'"', '"'},
                   {'\\', '\\'},     {0x7f, 0x9f},
                   {0x61c, 0x61c},   {0x200e, 0x200f},
                   {0x2028, 0x202e}, {0x2066, 0x2069},
                   {0xd800, 0xdfff}, {0x110000, UINT32_MAX}};
    for (unsigned i = 0; i < sizeof harmful / sizeof harmful[0]; i++)
        if (code >= harmful[i].first && code <= harmful[i].last)
            return false;
    return true;
}

/* The length of the UTF-8 sequence that begins with this byte, which is not ASCII. */
static size_t sequence_size(uint8_t first)
{
    if (first >= 0xf0)
        return 4;
    if (first >= 0xe0)
        return 3;
    return 2;
}

/* The size of the character at `at` if it is safe to show; else 0. */
static size_t harmless_size(struct slice text, size_t at)
{
    static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000}; /* else a shorter form exists */
    uint8_t first = text.data[at];
    if (first < 0x80)
        return is_harmless(first);
    size_t size = sequence_size(first);
    if (first < 0xc0 || first >= 0xf8 || size > text.size - at)
        return 0;
    uint32_t code = first & (0x7fu >> size);
    for (size_t i = 1; i < size; i++) {
        if ((text.data[at + i] & 0xc0) != 0x80)
            return 0;
        code = code << 6 | (text.data[at + i] & 0x3fu);
    }
    return code >= lowest[size] && is_harmless(code) ? size : 0;
}

/* Steps over one character, and returns the bytes that it takes when it is shown. */
static size_t skip(struct slice text, size_t *at)
{
    size_t size = harmless_size(text, *at);
    *at += size ? size : 1;
    return size ? size : ESCAPED_SIZE;
}

const char *escape_text(struct slice text, char *ret_text, size_t size)
{
    size_t needed = 0, used = 0, from = 0;
    for (size_t at = 0; at < text.size;)
        needed += skip(text, &at);
    if (needed >= size) {
        memset(ret_text, '.', DOTS_SIZE);
        used = DOTS_SIZE;
    }
    while (used + needed >= size)
        needed -= skip(text, &from);
    while (from < text.size) {
        size_t plain = harmless_size(text, from);
        if (plain)
            memcpy(ret_text + used, text.data + from, plain);
        else
            (void)snprintf(ret_text + used, ESCAPED_SIZE + 1, "\\x%02x", text.data[from]);
        used += skip(text, &from);
    }
    ret_text[used] = '\0';
    return ret_text;
}
