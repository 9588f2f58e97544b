/* The workload "mail": hundreds of small files in an export of their own. Each is written once, so
 * it is packed, and removed much later, so its bundle is compacted. The export lies outside the
 * era's directory, and has no trash. The bytes of a file follow from its number. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/xalloc.h"
#include "tests/sim/cluster/operator.h"
#include "tests/sim/cluster/rows.h"
#include "tests/sim/cluster/workload.h"

enum { MAILS = 200, BURST = 40, MAIL_BYTES_MAX = 3 * BLOCK_SIZE };

struct mailbox {
    uint64_t inode; /* 0 until the export exists */
    uint32_t last_number;
    uint32_t numbers[MAILS]; /* of the files that are certain; 0 = none */
};

/* A name is given only once, so a file that is in doubt is simply forgotten. */
struct mail {
    char name[NAME_SIZE];
    uint64_t size;
    uint8_t data[MAIL_BYTES_MAX];
};

static uint64_t limited_us; /* when the export last had a limit; NEVER while it has one */

static void compose(uint32_t number, struct mail *ret)
{
    (void)snprintf(ret->name, sizeof ret->name, "m%u", number);
    ret->size = 1 + number * UINT64_C(7919) % MAIL_BYTES_MAX;
    change_fill(&(struct change){.to = ret->size, .seed = number}, 0, ret->data, ret->size);
}

/* The targets hear of a new limit with their next heartbeat. */
static bool call_under_limit(struct step *step, struct call *call)
{
    int status = mount_call(step->client, call); /* the limit may begin while it waits */
    bool is_limited =
        limited_us != 0 && (limited_us == NEVER || step->begun_us < limited_us + MINUTE);
    if (status != 0 && !(is_limited && status == -ERR_NO_SPACE))
        step_judge(step, call);
    return call->status == 0;
}

static bool deliver(struct step *step, const struct mailbox *box, struct mail *m)
{
    struct call *create =
        CALL(create, .inode = box->inode, .name = m->name, .flags = OPEN_WRITE | OPEN_EXCLUSIVE);
    if (!call_under_limit(step, create))
        return false;
    bool is_synced = call_under_limit(step, CALL(write, .handle = create->handle, .size = m->size,
                                                 .data = m->data)) &&
                     call_under_limit(step, CALL(fsync, .handle = create->handle));
    step_release(step, create->handle);
    return is_synced;
}

static bool verify_mail(struct step *step, const struct mailbox *box, const struct mail *m)
{
    uint8_t data[MAIL_BYTES_MAX + 1];
    struct call *lookup = CALL(lookup, .inode = box->inode, .name = m->name);
    if (!step_call(step, lookup))
        return false;
    struct call *open = CALL(open, .inode = lookup->attr.inode, .flags = OPEN_READ);
    if (!step_call(step, open))
        return false;
    struct call *read =
        CALL(read, .inode = open->inode, .handle = open->handle, .size = sizeof data, .data = data);
    bool is_read = step_call(step, read);
    step_release(step, open->handle);
    if (is_read && (read->size != m->size || memcmp(data, m->data, m->size) != 0))
        world_fail("the mail %s (inode %" PRIx64 ") has wrong bytes", m->name, open->inode);
    if (is_read)
        count(EVENT_mail_checked);
    return is_read;
}

static bool open_mailbox(struct step *step, struct mailbox *box)
{
    char name[2 * NAME_SIZE];
    (void)snprintf(name, sizeof name, "mail-%s", era.name);
    struct call *lookup = CALL(lookup, .inode = ROOT_INODE, .name = name);
    if (CAIRN("client add %s-%u --only /%s --print-key", name, ++box->last_number, name) == 0 &&
        CAIRN("trash off cairn:/%s", name) == 0 && mount_call(step->client, lookup) == 0)
        box->inode = lookup->attr.inode;
    return box->inode != 0;
}

/* Fills free places in bursts, so that the files are enough for a bundle. Else it removes one. */
static void step_mail(struct shelf *shelf)
{
    struct step step = step_begin();
    struct mail m;
    struct mailbox *box = shelf->state = shelf->state ? shelf->state : xcalloc(1, sizeof *box);
    unsigned free_count = 0;
    if (box->inode == 0 && !open_mailbox(&step, box))
        return;
    for (unsigned i = 0; i < MAILS; i++)
        free_count += box->numbers[i] == 0;
    for (unsigned i = 0, left = free_count >= BURST ? BURST : 0; left > 0 && i < MAILS; i++) {
        if (box->numbers[i] != 0)
            continue;
        step = step_begin();
        compose(++box->last_number, &m);
        box->numbers[i] = deliver(&step, box, &m) ? box->last_number : 0;
        left = box->numbers[i] != 0 ? left - 1 : 0;
    }
    uint32_t *number = &box->numbers[world_below(MAILS)];
    compose(*number, &m);
    step = step_begin();
    if (*number != 0 && verify_mail(&step, box, &m)) {
        *number = 0;
        (void)step_call(&step, CALL(unlink, .inode = box->inode, .name = m.name));
    }
}

static void verify_mailbox(struct shelf *shelf)
{
    const struct mailbox *box = shelf->state;
    struct mail m;
    for (unsigned i = 0; box && i < MAILS; i++) {
        struct step step = step_begin();
        compose(box->numbers[i], &m);
        if (box->numbers[i] != 0)
            (void)verify_mail(&step, box, &m);
    }
}

const struct workload workload_mail = {"mail", 1, 4 * SECOND, step_mail, verify_mailbox};

/* The export is then usually above three quarters of its limit, and sometimes full. */
bool limit_export(void)
{
    const struct mailbox *box = NULL;
    for (const struct shelf *s = era.shelves; s < era.shelves + era.shelf_count; s++)
        box = s->workload == &workload_mail ? s->state : box;
    if (!box || box->inode == 0)
        return false;
    uint64_t usual = (uint64_t)MAILS * MAIL_BYTES_MAX * site.replicas;
    limited_us = NEVER;
    site.has_full_export = true;
    (void)CAIRN("client add limited --only /mail-%s --space %" PRIu64 " --print-key --yes",
                era.name, usual * world_between(60, 130) / 100);
    rows_hold();
    rows_hold();
    insist(GOOD | EXITS(EXIT_NOT_FOUND), "client remove --yes limited");
    world_sleep_us(10 * SECOND);
    site.has_full_export = false;
    limited_us = world_now_us();
    return true;
}

void mail_clear(void)
{
    insist(GOOD | EXITS(EXIT_NOT_FOUND), "rm -r cairn:/mail-%s", era.name);
}
