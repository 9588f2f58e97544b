#include "config.h"
#include "tests/sim/cluster/actions_snapshots.h"

#include <stdio.h>
#include <sys/stat.h>

#include "common/base/chunk.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/reading.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/times.h"

/* ---- put_back ---- */

enum { FILES = 4, FILE_BYTES = 6000 };
static const char *const names[FILES + 1] = {"a", "b", "c", "d", "new"};

struct tree {
    char name[NAME_SIZE];
    uint64_t dirs[2]; /* its top, and "sub"; the files take turns */
};

/* The last file lies across two chunks. */
static uint64_t offset_of(unsigned file)
{
    return file == FILES - 1 ? CHUNK_SIZE - FILE_BYTES / 2 : 0;
}

static bool fill(struct step *step, const struct tree *t, unsigned file, uint8_t value)
{
    uint8_t data[FILE_BYTES];
    struct call *create =
        CALL(create, .inode = t->dirs[file % 2], .name = names[file], .flags = OPEN_WRITE);
    if (!step_call(step, create))
        return false;
    memset(data, value, sizeof data);
    bool is_done = step_call(step, CALL(write, .handle = create->handle, .offset = offset_of(file),
                                        .size = sizeof data, .data = data)) &&
                   step_call(step, CALL(fsync, .handle = create->handle));
    step_release(step, create->handle);
    return is_done;
}

static bool is_settled(struct step *step, const struct tree *t)
{
    return step_call(step, CALL(sync, .inode = t->dirs[0])) &&
           !mount_has_lost_since(step->client, step->begun_us);
}

static bool build(struct tree *t)
{
    struct step step = step_begin();
    for (unsigned i = 0; i < 2; i++) {
        struct call *mkdir =
            CALL(mkdir, .inode = i ? t->dirs[0] : era.inode, .name = i ? "sub" : t->name);
        if (!step_call(&step, mkdir))
            return false;
        t->dirs[i] = mkdir->attr.inode;
    }
    for (unsigned file = 0; file < FILES; file++)
        if (!fill(&step, t, file, (uint8_t)(1 + file)))
            return false;
    return is_settled(&step, t);
}

/* A call that has failed may take effect after the restore, so nothing is judged then. */
static bool wreck(const struct tree *t)
{
    struct step step = step_begin();
    for (unsigned file = 0; file <= FILES; file++) {
        bool is_done =
            file < FILES && world_one_in(3)
                ? world_one_in(2) || step_call(&step, CALL(unlink, .inode = t->dirs[file % 2],
                                                           .name = names[file]))
                : fill(&step, t, file, 0xee);
        if (!is_done)
            return false;
    }
    return (world_one_in(2) ||
            step_call(&step, CALL(rename, .inode = t->dirs[0], .name = "sub", .other = t->dirs[0],
                                  .other_name = "locked"))) &&
           is_settled(&step, t);
}

/* The inode; 0 if a fault is in the way. The seed fails unless the name exists as wanted. */
static uint64_t find(struct step *step, uint64_t dir, const char *name, bool is_wanted)
{
    struct call *lookup = CALL(lookup, .inode = dir, .name = name);
    int status = dir != 0 ? mount_call(step->client, lookup) : -ERR_CANCELLED;
    if (status == (is_wanted ? -ERR_NO_ENTRY : 0))
        world_fail("after a restore %s is %s", name, is_wanted ? "missing" : "still there");
    return status == 0 ? lookup->attr.inode : 0;
}

static void read_back(struct step *step, uint64_t inode, unsigned file)
{
    uint8_t data[FILE_BYTES + 1];
    struct call *open = CALL(open, .inode = inode, .flags = OPEN_READ);
    if (inode == 0 || !step_call(step, open))
        return;
    struct call *read = CALL(read, .handle = open->handle, .offset = offset_of(file),
                             .size = sizeof data, .data = data);
    if (step_call(step, read)) {
        for (unsigned i = 0; i < FILE_BYTES; i++)
            if (read->size != FILE_BYTES || data[i] != 1 + file)
                world_fail("after a restore %s has other bytes", names[file]);
        count(EVENT_put_back_file_checked);
    }
    step_release(step, open->handle);
}

bool put_back(void)
{
    static unsigned last_number;
    struct tree t;
    (void)snprintf(t.name, sizeof t.name, "k%u", ++last_number);
    if (!build(&t) || !attempt(GOOD | NEEDS_MOUNTS | NEEDS_SERVERS, "snapshot create cairn:/%s %s",
                               era.name, t.name))
        return true;
    bool is_known = wreck(&t);
    insist(GOOD, "snapshot restore cairn:/%s/%s %s", era.name, t.name, t.name);
    if (world_one_in(2)) /* the files must not need it */
        insist(GOOD | EXITS(EXIT_NOT_FOUND), "snapshot rm cairn:/%s %s --yes", era.name, t.name);
    rows_hold();
    if (!is_known)
        return true;
    struct step step = step_begin();
    t.dirs[1] = find(&step, t.dirs[0], "sub", true);
    (void)find(&step, t.dirs[0], "locked", false);
    (void)find(&step, t.dirs[0], "new", false);
    for (unsigned file = 0; file < FILES; file++)
        read_back(&step, find(&step, t.dirs[file % 2], names[file], true), file);
    return true;
}

/* ---- forge ---- */

static void note_file(void *ret_inode, const struct client_dirent *entry)
{
    if (S_ISREG(entry->attr.mode) && entry->attr.blocks > 0 &&
        (*(uint64_t *)ret_inode == 0 || world_one_in(3)))
        *(uint64_t *)ret_inode = entry->attr.inode;
}

static void attack(struct step *step, uint64_t inode)
{
    static const uint32_t kinds[] = {0, CHANGE_TRUNCATE, CHANGE_ZERO, CHANGE_DELETE};
    struct call *open = CALL(open, .inode = inode, .flags = OPEN_READ);
    if (!step_call(step, open))
        return;
    struct call *call = CALL(forge, .handle = open->handle, .flags = kinds[world_below(4)]);
    site.has_forged = true;
    if (mount_call(step->client, call) == 0)
        world_fail("a client has changed a chunk of a snapshot");
    if (call->status == -ERR_READ_ONLY || call->status == -ERR_STALE_HANDLE)
        count(EVENT_forgery_refused);
    step_release(step, open->handle);
}

/* The verdict reads the snapshot, too. */
bool forge(void)
{
    const struct snapshot *s = era.snapshots;
    while (s && s->removed_us != NEVER)
        s = s->older;
    struct step step = step_begin();
    for (unsigned i = 0; s && i < era.shelf_count; i++) {
        uint64_t dir = find_in_snapshot(&step, s, &era.shelves[i]), inode = 0;
        if (dir != 0 && step_list(&step, dir, note_file, &inode) && inode != 0)
            attack(&step, inode);
    }
    return s != NULL;
}

/* ---- months ---- */

enum { MONTHS_KEPT = 3 };

/* A wrong clock may have dated some, so they are in no order. */
static unsigned count_months(void)
{
    char seen[TEXT_SIZE] = "", month[sizeof "2027-01,"];
    unsigned found = 0;
    size_t i;
    json_t *listed = ask("snapshot ls"), *entry;
    json_array_foreach(json_object_get(listed, "snapshots"), i, entry)
    {
        (void)snprintf(month, sizeof month, "%.7s,",
                       json_string_value(json_object_get(entry, "time")));
        size_t at = found * strlen(month);
        if (!json_is_true(json_object_get(entry, "scheduled")) || strstr(seen, month) ||
            at + sizeof month > sizeof seen)
            continue;
        memcpy(seen + at, month, sizeof month);
        found++;
    }
    json_decref(listed);
    return found;
}

/* A power cut may take the newest snapshot. The command asks if it would delete snapshots. */
bool months(void)
{
    unsigned most = 0;
    if (!attempt(GOOD | MAY_REFUSE, "snapshot schedule cairn:/%s --hourly 1 --daily 2 --monthly %d",
                 era.name, MONTHS_KEPT))
        return true;
    for (unsigned step = 0; step < 8 && rows_are_storming(); step++) {
        times_pass(world_between(10 * DAY, 30 * DAY));
        world_sleep_us(30 * SECOND);
        unsigned now = count_months();
        if (now < MONTHS_KEPT && now + 1 < most)
            world_fail("a schedule has snapshots of %u months, and had %u", now, most);
        most = now > most ? now : most;
    }
    if (most >= MONTHS_KEPT)
        count(EVENT_months_kept);
    return true;
}
