/* Removes secrets by their form (redact.h). */
#include "admin/report/redact.h"

#include <ctype.h>
#include <string.h>

#include "common/base/banned.h"

enum { SECRET_DIGITS_MIN = 32 };

void redact(struct slice text, struct bytes *out)
{
    static const char removed[] = "[removed]";
    for (size_t at = 0, end; at < text.size; at = end) {
        bool is_url = at >= 3 && memcmp(text.data + at - 3, "://", 3) == 0;
        for (end = at;
             end < text.size && (is_url ? !isspace(text.data[end]) : isxdigit(text.data[end]));)
            end++;
        if (end - at >= (is_url ? 1 : SECRET_DIGITS_MIN)) {
            bytes_append(out, removed, strlen(removed));
        } else {
            end += end == at;
            bytes_append(out, text.data + at, end - at);
        }
    }
}
