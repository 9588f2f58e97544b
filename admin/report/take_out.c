/* A drain and a removal as steps of a larger command. */
#include "admin/report/take_out.h"

#include "admin/requests/admin.h"
#include "admin/report/health.h"
#include "admin/report/job_text.h"

#include "common/base/banned.h"

static int not_finished(const struct target_set *set, const char *verb, const struct err_text *why)
{
    return complain_text(EXIT_PARTIAL,
                         "not finished: %s cannot be %s: %s\n"
                         "  fix the cause, and run the same command again",
                         set->text, verb, why->text);
}

int take_out_begin(struct job_wait *w)
{
    char name[JOB_NAME_MAX];
    struct err_text why = {""};
    struct drain_found drain = {0};
    int status = admin_drain_of(w->client, w->status, w->set, DRAIN_ANY, &drain, &why);
    if (status == 0 && drain.job == 0)
        status = admin_drain_start(w->client, w->set, 0, false, &drain.job, &why);
    if (status != 0)
        return not_finished(w->set, "drained", &why);
    w->job = drain.job;
    w->kind = JOB_DRAIN;
    w->is_step = true;
    (void)fflush(stdout);
    (void)fprintf(stderr, "draining %s   job %s\n", w->set->text,
                  job_name(JOB_DRAIN, drain.job, name));
    if (drain.is_paused)
        (void)fprintf(stderr, "the job is paused; to resume it: cairn job resume %s\n", name);
    return EXIT_GOOD;
}

bool take_out_must_keep(const struct msg_status_r *s)
{
    return health_note(s, NOTE_FILES_CHECKED).count > 0 || health_check_is_due(s, UINT64_MAX);
}

void take_out_say_keep(const char *names)
{
    (void)printf(
        "note: files may be damaged, and %s may have their last good copies\n"
        "  do not erase anything there until this command finds no damage: cairn damage ls\n",
        names);
}

int take_out_end(struct blocking_client *client, const struct target_set *set)
{
    struct err_text why = {""};
    return targets_remove(client, set, false, &why) == 0 ? EXIT_GOOD
                                                         : not_finished(set, "removed", &why);
}
