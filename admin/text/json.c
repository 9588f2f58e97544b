/* JSON of numbers and texts that came over the wire. */
#include "admin/text/json.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "admin/text/text.h"

#include "common/base/banned.h"
#include "common/wire/types.h"

enum { UTF8_MAX = 4, ESCAPED_SIZE = 4 /* \xNN */ };

json_t *json_of_number(uint64_t n)
{
    return json_integer(n > INT64_MAX ? -1 : (json_int_t)n);
}

json_t *json_of_inode(uint64_t inode)
{
    return inode > INT64_MAX ? json_null() : json_of_number(inode);
}

json_t *json_of_inode_text(uint64_t inode)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)inode);
    return json_string(text);
}

/* Bytes of the character that begins here; 0 when it is no UTF-8. Only jansson knows what it takes.
 */
static size_t character_size(const char *at, size_t left)
{
    for (size_t size = 1; size <= UTF8_MAX && size <= left; size++) {
        json_t *character = json_stringn(at, size);
        bool is_good = character != NULL;
        json_decref(character);
        if (is_good)
            return size;
    }
    return 0;
}

static bool looks_escaped(const char *at, size_t left)
{
    return left >= ESCAPED_SIZE && at[0] == '\\' && at[1] == 'x' && isxdigit((uint8_t)at[2]) &&
           isxdigit((uint8_t)at[3]);
}

json_t *json_of_slice(struct slice s)
{
    const char *from = (const char *)s.data;
    char *text = malloc(ESCAPED_SIZE * s.size + 1);
    size_t used = 0;
    CHECK(text != NULL);
    for (size_t i = 0, size; i < s.size; i += size) {
        size = character_size(from + i, s.size - i);
        if (size > 0 && !looks_escaped(from + i, s.size - i)) {
            memcpy(text + used, from + i, size);
            used += size;
        } else {
            size = 1;
            snprintf(text + used, ESCAPED_SIZE + 1, "\\x%02x", s.data[i]);
            used += ESCAPED_SIZE;
        }
    }
    json_t *value = json_stringn(text, used);
    free(text);
    return value;
}

json_t *json_of_text(const char *text)
{
    return json_of_slice(slice_str(text));
}

json_t *json_of_space(uint8_t level, uint64_t bytes_free, struct slice place)
{
    if (level >= SPACE_UNHEARD)
        return json_null();
    return json_pack("{s:s s:o s:o}", "level", space_level_name(level), "bytes_free",
                     json_of_number(bytes_free), "directory",
                     place.size ? json_of_slice(place) : json_null());
}

static void print(json_t *take_value, size_t flags)
{
    json_dumpf(take_value, stdout, flags | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(6));
    putchar('\n');
    json_decref(take_value);
}

void json_print(json_t *take_value)
{
    print(take_value, JSON_INDENT(1));
}

void json_print_line(json_t *take_value)
{
    print(take_value, JSON_COMPACT);
}
