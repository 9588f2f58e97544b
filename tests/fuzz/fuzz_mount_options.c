/* The arguments of cairn-mount are refused with a reason, or they become flags for libfuse that
 * keep the kernel's check of permissions. Input: the arguments; a zero byte ends each. */
#include "fuse/process/options.h"
#include "tests/fuzz/fuzz.h"

enum { WORDS_MAX = 8 };

void fuzz_target(struct slice in)
{
    char name[] = "cairn-mount", *words[1 + WORDS_MAX + 1] = {name}, flags[OPTIONS_FLAGS_SIZE];
    struct mount_args options;
    struct err_text why = {""};
    int count = 1;
    while (count <= WORDS_MAX && in.size > 0)
        words[count++] = fuzz_take_text(&in);
    if (options_parse(count, words, false, &options, &why) != 0) {
        CHECK(why.text[0] != '\0');
    } else if (!options.help && !options.version && !options.replaces &&
               options_mount_flags(&options, flags, &why) == 0) {
        fuzz_note_accepted();
        CHECK(options.texts_used <= sizeof options.texts);
        CHECK(strstr(flags, ",default_permissions,") != NULL);
    }
    while (count > 1)
        free(words[--count]);
}
