/* The end of a copy that a signal has interrupted (interrupt.h). */
#include "tools/copy/interrupt.h"

#include <signal.h>

#include "transfer/transfer.h"

#include "common/base/banned.h"

void run_end_by_signal(void)
{
    int number = run_caught_signal();
    if (number == 0)
        return;
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}
