/* A library to preload into a metaserver: it crashes or loops, as it may on a damaged page of its
 * database. A file in the directory CRASH_AT asks for one fault, and the fault removes it:
 *   crash   a step of a cursor crashes, on another thread than the loop's
 *   loop    a step of a cursor never ends, on the loop's thread
 *   abort   a flush aborts, as malloc does in a damaged heap */
#include "config.h"
#include <dlfcn.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool is_asked(const char *fault)
{
    char path[512];
    (void)snprintf(path, sizeof path, "%s/%s", getenv("CRASH_AT"), fault);
    return unlink(path) == 0;
}

int mdb_cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *data, MDB_cursor_op op)
{
    static thread_local int (*real)(MDB_cursor *, MDB_val *, MDB_val *, MDB_cursor_op);
    static int *volatile nowhere = (int *)sizeof(int);
    if (gettid() != getpid() && is_asked("crash"))
        *nowhere = 1;
    if (gettid() == getpid() && is_asked("loop"))
        while (nowhere)
            ;
    if (!real)
        *(void **)&real = dlsym(RTLD_NEXT, "mdb_cursor_get");
    return real(cursor, key, data, op);
}

int fdatasync(int fd)
{
    if (is_asked("abort"))
        abort();
    return (int)syscall(SYS_fdatasync, fd);
}
