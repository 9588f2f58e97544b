/* The invariants of the table of delegations (deleg_table.h), for tests. A *hold* records that
 * one session has one file open, and with which delegation. Each hold must be in the list of its
 * file and in that of its session. A session has one hold on a file at most, and only a recalled
 * hold is in the list of recalls. A write delegation excludes all other delegations of its file. */
#include "common/base/check.h"
#include "metaserver/leases/deleg_table_private.h"

#include "common/base/banned.h"

static unsigned holds_of(const struct held_file *f, uint64_t session)
{
    unsigned count = 0;
    LIST_EACH_OF(const struct hold, h, &f->holds, of_file)
        count += h->session == session;
    return count;
}

void deleg_table_assert(const struct deleg_table *c)
{
    size_t holds = 0;
    CHECK_OBJ(c, DELEG_TABLE_MAGIC);
    MAP_EACH(e, &c->files) {
        const struct held_file *f = e->value;
        unsigned delegations = 0, writers = 0;
        CHECK(f->inode == e->key && !(list_empty(&f->holds) && list_empty(&f->waiting)));
        LIST_EACH_OF(const struct hold, h, &f->holds, of_file) {
            CHECK(h->file == f && holds_of(f, h->session) == 1);
            CHECK(h->holder == map_get(&c->sessions, h->session));
            CHECK(list_empty(&h->recall) || h->asked_ms != 0);
            delegations += h->mode != DELEG_MODE_NONE;
            writers += h->mode == DELEG_MODE_WRITE;
            holds++;
        }
        CHECK(writers == 0 || delegations == 1);
    }
    MAP_EACH(e, &c->sessions) {
        const struct holder *own = e->value;
        uint32_t count = 0;
        LIST_EACH(node, &own->holds)
            count++;
        CHECK(count == own->count);
        holds -= count;
    }
    CHECK(holds == 0);
}
