/* A sign of life while a command waits. */
#include "admin/text/wait_notice.h"

#include <signal.h>
#include <stddef.h>
#include <unistd.h>

#include "common/base/banned.h"

enum { PATIENCE_S = 2 };

static void on_alarm(int number)
{
    static const char text[] = "cairn: no metadata leader has replied yet, still waiting\n";
    static volatile sig_atomic_t was_said;
    (void)number;
    if (was_said)
        return;
    was_said = 1;
    if (write(STDERR_FILENO, text, sizeof text - 1) < 0) {
        /* there is nowhere to report this */
    }
}

void wait_notice_begin(void)
{
    static const struct sigaction action = {.sa_handler = on_alarm, .sa_flags = SA_RESTART};
    (void)sigaction(SIGALRM, &action, NULL);
    (void)alarm(PATIENCE_S);
}

void wait_notice_end(void)
{
    (void)alarm(0);
}
