/* Assertion failure: message and backtrace to standard error, then abort. */
#include "common/base/check.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#ifdef __GLIBC__
#include <execinfo.h>
#endif

void check_failed(const char *file, int line, const char *format, ...)
{
    va_list args;

    (void)fprintf(stderr, "cairn: check failed at %s:%d: ", file, line);
    va_start(args, format);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fputc('\n', stderr);
#ifdef __GLIBC__
    void *frames[48];
    backtrace_symbols_fd(frames, backtrace(frames, 48), STDERR_FILENO);
#endif
    abort();
}
