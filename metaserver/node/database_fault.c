/* The end of a process whose database can no longer be believed: the next start rebuilds it.
 *
 * LMDB reads through a mapping, so a page that the disk does not give arrives as SIGBUS, not as an
 * error. Nothing is lost with the database: checkpoint and log are the truth. */
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/log.h"
#include "metaserver/fs/kv.h"
#include "metaserver/node/metaserver.h"

enum { PATH_SIZE = 4096 };

/* What the handler needs: there is one metaserver in a process. */
static struct {
    char mark[PATH_SIZE], dir[PATH_SIZE];
} fault;

void meta_distrust_database(void)
{
    (void)unlink(fault.mark); /* without it the database is not trusted */
}

static void end(const char *what)
{
    meta_distrust_database();
    log_error("meta.database",
              "%s, in %s: exiting; the next start rebuilds it from checkpoint and log", what,
              fault.dir);
    _exit(3);
}

/* Raised by the access itself, in LMDB, which holds no lock that log_event takes. */
static void on_fault(int signal_number)
{
    (void)signal_number;
    end("error=SIGBUS: a page of the database cannot be read");
}

void meta_end_by_damage(void)
{
    end("error=ERR_CORRUPT: the database is not what was written to it");
}

void meta_note_status(const struct metaserver *m, int status)
{
    if (status == -ERR_CORRUPT && !m->is_built_anew)
        meta_end_by_damage();
}

void meta_catch_faults(const char *data)
{
    struct sigaction action;
    int mark = snprintf(fault.mark, sizeof fault.mark, "%s/" META_MARK_NAME, data);
    int dir = snprintf(fault.dir, sizeof fault.dir, "%s/database", data);
    CHECK(mark < PATH_SIZE && dir < PATH_SIZE);
    kv_lmdb_catch_damage(meta_end_by_damage);
    memset(&action, 0, sizeof action);
    action.sa_handler = on_fault;
    action.sa_flags = 0; /* other threads may meet it, too; a second one here ends the process */
    CHECK(sigaction(SIGBUS, &action, NULL) == 0);
}
