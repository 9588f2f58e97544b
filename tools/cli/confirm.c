/* Says what harm a command would do, and asks the person at the terminal. */
#include "tools/cli/confirm.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tools/cli/scratch.h"

#include "common/base/banned.h"

bool confirm_on_terminal(const char *question)
{
    char typed[16] = "";
    if (!isatty(STDIN_FILENO))
        return false;
    (void)fprintf(stderr, "%s [y/N] ", question);
    (void)fflush(stderr);
    if (!fgets(typed, sizeof typed, stdin))
        return false;
    typed[strcspn(typed, "\n")] = '\0';
    return strcmp(typed, "y") == 0 || strcmp(typed, "yes") == 0;
}

enum consent consent_of(const struct arguments *a)
{
    CHECK(a->command->harm != NULL);
    if (option_given(a, "dry-run"))
        return CONSENT_DRY_RUN;
    return option_given(a, "yes") ? CONSENT_GIVEN : CONSENT_ASK;
}

enum verdict confirm_verdict(enum consent consent, const char *harm)
{
    if (consent == CONSENT_DRY_RUN) {
        CHECK(!command_has_changed());
        if (harm)
            text_print_line(stdout, "%s", harm);
        (void)printf("Dry run: nothing was changed. The command %s confirmation.\n",
                     harm ? "needs" : "does not need");
        return VERDICT_DRY_RUN;
    }
    if (!harm)
        return VERDICT_PROCEED;

    (void)fflush(stdout);
    text_print_line(stderr, "%s", harm);
    if (consent == CONSENT_GIVEN || confirm_on_terminal("Continue?"))
        return VERDICT_PROCEED;
    const char *result = command_has_changed() ? "stopped" : "nothing was changed";
    if (isatty(STDIN_FILENO))
        (void)complain_text(EXIT_REFUSED, "%s: not confirmed", result);
    else
        (void)complain_text(EXIT_REFUSED,
                            "%s: there is no terminal to ask for confirmation\n"
                            "  if you are sure, add --yes",
                            result);
    return VERDICT_REFUSED;
}

void confirm_harm(enum consent consent, const char *harm)
{
    enum verdict verdict = confirm_verdict(consent, harm);
    if (verdict == VERDICT_REFUSED)
        exit_if_failed(EXIT_REFUSED);
    if (verdict == VERDICT_DRY_RUN) {
        scratch_release();
        exit(command_end(EXIT_GOOD));
    }
}

const char *harm_join(const char *first, const char *second)
{
    if (first && second)
        return fmt("%s %s", first, second);
    return first ? first : second;
}
