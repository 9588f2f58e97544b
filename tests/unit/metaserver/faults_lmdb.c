/* The call of LMDB that faults.h bends, as a damaged page might. */
#include "config.h"
#include <dlfcn.h>
#include <lmdb.h>
#include <unistd.h>

#include "tests/unit/metaserver/faults.h"

int mdb_cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *data, MDB_cursor_op op)
{
    static _Thread_local int (*real)(MDB_cursor *, MDB_val *, MDB_val *, MDB_cursor_op);
    static int *volatile nowhere = (int *)sizeof(int); /* no sanitizer calls it NULL */
    if (faults->worker_crashes && gettid() != getpid() && faults->worker_crashes--)
        *nowhere = 1;
    if (faults->loop_spins && gettid() == getpid() && faults->loop_spins--)
        while (nowhere)
            ;
    if (!real)
        *(void **)&real = dlsym(RTLD_NEXT, "mdb_cursor_get");
    return real(cursor, key, data, op);
}
