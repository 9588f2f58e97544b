/* A daemon's configuration is refused with a reason, or each value is within its limits.
 * Input: the file, then the arguments; a zero byte ends each. */
#include <stdio.h>

#include "common/base/conf.h"
#include "tests/fuzz/fuzz.h"

#define OPTIONS(X)                                 \
    X(node, a_text, TEXT, "", 0, 0, "")            \
    X(node, a_number, NUMBER, "3", 1, 5, "")       \
    X(node, a_size, SIZE, "4K", 1, 1ull << 40, "") \
    X(net, a_time, TIME, "1s", 1, 86400000, "")    \
    X(net, a_switch, SWITCH, "no", 0, 1, "")       \
    X(list, a_list, LIST, "", 0, 0, "")

struct values {
    OPTIONS(CONF_FIELD)
};
#define ROW(...) CONF_ROW(struct values, __VA_ARGS__)
static const struct conf_option options[] = {OPTIONS(ROW)};
enum { OPTION_COUNT = sizeof options / sizeof *options, WORDS_MAX = 8 };

void fuzz_target(struct slice in)
{
    char *file = fuzz_take_text(&in), config[64], *words[1 + WORDS_MAX + 2] = {config};
    struct values values = {0};
    struct conf_command command;
    struct err_text why = {""};
    int count = 1;
    while (count <= WORDS_MAX && in.size > 0)
        words[count++] = fuzz_take_text(&in);
    /* The last --config counts: no input can name another file of this machine. */
    (void)snprintf(config, sizeof config, "--config=/proc/self/fd/%d", fuzz_file(slice_str(file)));
    words[count] = config;
    if (conf_load(options, OPTION_COUNT, &values, count + 1, words, &command, &why) == 0) {
        fuzz_note_accepted();
        CHECK(values.a_number >= 1 && values.a_number <= 5 && values.a_switch <= 1);
        CHECK(values.a_size >= 1 && values.a_size <= 1ull << 40);
        CHECK(values.a_time >= 1 && values.a_time <= 86400000);
    } else {
        CHECK(why.text[0] != '\0');
    }
    conf_release(options, OPTION_COUNT, &values);
    while (count > 1)
        free(words[--count]);
    free(file);
}
