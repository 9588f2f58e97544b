/* Requests of an operator to the leader (admin.h). Most functions send one request and decode
 * its reply. Three of them loop: admin_ask_paused retries a request that needs a pause of the
 * clients, admin_snapshot waits until a snapshot is on the disks, and admin_dump fetches a dump
 * in pieces. */
#include "admin/requests/admin.h"

#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/conf.h"
#include "common/net/loop.h"
#include "admin/text/text.h"
#include "admin/text/wait_notice.h"

#include "common/base/banned.h"

enum {
    TRY_EVERY_MS = 7000,   /* a pause that is aborted may have held writers up for 2 s */
    TRY_FOR_MS = 90000,    /* a silent mount with the default timeout keeps its session for 60 s */
    FLUSH_USUAL_MS = 2000, /* a snapshot is usually on the disks by then */
    FLUSH_WAIT_MS = 120000,
};

static int ask(struct blocking_client *b, struct wire_message message, uint16_t wanted,
               struct bytes *out, struct err_text *why)
{
    uint16_t got = 0;
    struct bytes body = {0};
    message_encode(&body, message);
    why->text[0] = '\0';
    bytes_clear(out);
    int status = blocking_leader_call(b, message.code, bytes_slice(&body), &got, out, why);
    bytes_release(&body);
    if (status == 0 && got != wanted)
        status = err_set(ERR_PROTOCOL, why,
                         "unexpected reply; the server may be running a different release");
    if (status != 0 && why->text[0] == '\0')
        (void)err_set((enum err) - status, why, "%s", err_text(status));
    return status;
}

int admin_ask(struct blocking_client *b, struct wire_message message, uint16_t wanted,
              struct bytes *out, struct err_text *why)
{
    wait_notice_begin();
    int status = ask(b, message, wanted, out, why);
    wait_notice_end();
    return status;
}

/* Unlike admin_ask, this prints no notice that the leader has not replied, because the wait is
 * for the clients. */
int admin_ask_paused(struct blocking_client *b, struct wire_message message, uint16_t wanted,
                     struct bytes *out, struct err_text *why)
{
    uint64_t end_ms = loop_now_ms() + TRY_FOR_MS;
    for (;;) {
        uint64_t next_ms = loop_now_ms() + TRY_EVERY_MS;
        int status = ask(b, message, wanted, out, why);
        bool may_pass = status == -ERR_LOCKED || status == -ERR_BUSY || status == -ERR_TIMEOUT;
        if (!may_pass || next_ms >= end_ms)
            return status;
        (void)fprintf(
            stderr, "cairn: this operation needs a response from every client; %s; trying again\n",
            why->text);
        for (uint64_t now_ms; (now_ms = loop_now_ms()) < next_ms;)
            (void)usleep((useconds_t)(next_ms - now_ms < 500 ? next_ms - now_ms : 500) * 1000);
    }
}

static int ask_for_snapshot(struct blocking_client *b, const struct msg_snapshot_create *m,
                            struct msg_paused_r *ret, struct err_text *why)
{
    struct bytes reply = {0};
    int status = admin_ask_paused(b, MESSAGE_OF(snapshot_create, m), MSG_paused_r, &reply, why);
    status = status ? status : decode_paused_r(bytes_slice(&reply), ret);
    bytes_release(&reply);
    return status;
}

/* Repeats the request until the chunkservers have flushed. If a power cut removes the snapshot
 * meanwhile, the repeat takes it again. `is_stuck` means that the flush needs a server that is
 * down, so a long wait would be useless. */
int admin_snapshot(struct blocking_client *b, const struct msg_snapshot_create *m,
                   struct msg_paused_r *ret, struct err_text *why)
{
    int status = ask_for_snapshot(b, m, ret, why);
    uint64_t begun_ms = loop_now_ms();
    for (uint64_t ms = 0; status == 0 && ret->is_unflushed && ms < FLUSH_WAIT_MS;
         ms = loop_now_ms() - begun_ms) {
        struct msg_paused_r r;
        if (ms >= FLUSH_USUAL_MS && ret->is_stuck)
            break;
        (void)usleep((ms < FLUSH_USUAL_MS ? 50 : 500) * 1000);
        if (ask_for_snapshot(b, m, &r, why) != 0)
            break;
        ret->is_unflushed = r.is_unflushed;
        ret->is_stuck = r.is_stuck;
    }
    return status;
}

int admin_do(struct blocking_client *b, struct wire_message message, struct err_text *why)
{
    struct bytes out = {0};
    int status = admin_ask(b, message, MSG_done_r, &out, why);
    bytes_release(&out);
    return status;
}

int admin_jobs(struct blocking_client *b, struct bytes *out, struct msg_job_list_r *ret_jobs,
               struct err_text *why)
{
    int status = admin_ask(b, MESSAGE(job_list), MSG_job_list_r, out, why);
    return status ? status : decode_job_list_r(bytes_slice(out), ret_jobs);
}

int admin_dump(struct blocking_client *b, bool with_trash, dump_piece_fn *each, void *arg,
               struct err_text *why)
{
    struct bytes answer = {0};
    struct msg_meta_dump_r r = {.end = 0};
    int status = 0;
    while (status == 0 && !r.end) {
        status = admin_ask(
            b, MESSAGE(meta_dump, .dump = r.dump, .after = r.last, .with_trash = with_trash),
            MSG_meta_dump_r, &answer, why);
        if (status == 0)
            status = decode_meta_dump_r(bytes_slice(&answer), &r);
        if (status == 0)
            status = each(arg, &r, why);
    }
    bytes_release(&answer);
    return status;
}

static bool is_match(const struct msg_status_r *s, const struct target_set *set,
                     struct slice targets, enum drain_match match)
{
    switch (match) {
    case DRAIN_SAME:
        return target_set_is(set, targets);
    case DRAIN_SERVER:
        return target_set_began_as(s, set, targets);
    case DRAIN_ANY:
        return target_set_meets(set, targets);
    }
    return false;
}

int admin_drain_of(struct blocking_client *b, const struct msg_status_r *s,
                   const struct target_set *set, enum drain_match match,
                   struct drain_found *ret_found, struct err_text *why)
{
    struct bytes bytes = {0};
    struct msg_job_list_r jobs;
    struct rec_job_info job;
    int status = admin_jobs(b, &bytes, &jobs, why);
    struct drain_found found = {0};
    struct slice cursor = status == 0 ? jobs.jobs.raw : slice_of(NULL, 0);
    while (rec_job_info_next(&cursor, &job)) {
        bool is_under_way = job.state == JOB_RUNNING || job.state == JOB_PAUSED;
        if (job.kind == JOB_DRAIN && is_under_way && is_match(s, set, job.targets, match))
            found = (struct drain_found){.job = job.job,
                                         .targets = (unsigned)(job.targets.size / 4),
                                         .is_paused = job.state == JOB_PAUSED};
    }
    bytes_release(&bytes);
    if (status == 0)
        *ret_found = found;
    return status;
}

int admin_sessions(struct blocking_client *b, struct bytes *out,
                   struct msg_session_list_r *ret_list, struct err_text *why)
{
    int status = admin_ask(b, MESSAGE(session_list), MSG_session_list_r, out, why);
    return status ? status : decode_session_list_r(bytes_slice(out), ret_list);
}

int admin_plan(struct blocking_client *b, const struct target_set *set, struct bytes *out,
               struct msg_job_plan_r *ret_plan, struct err_text *why)
{
    int status = admin_ask(b, MESSAGE(job_plan, .kind = JOB_DRAIN, .targets = target_refs(set)),
                           MSG_job_plan_r, out, why);
    return status ? status : decode_job_plan_r(bytes_slice(out), ret_plan);
}

int targets_remove(struct blocking_client *client, const struct target_set *set, bool data_loss,
                   struct err_text *why)
{
    return admin_do(client,
                    MESSAGE(target_remove, .targets = target_refs(set), .data_loss = data_loss,
                            .retires = true),
                    why);
}

int admin_note(struct blocking_client *b, enum note_kind kind, uint64_t count,
               uint64_t table_version, struct err_text *why)
{
    struct msg_note_set m = {.kind = (uint8_t)kind, .count = count, .table_version = table_version};
    return admin_do(b, MESSAGE_OF(note_set, &m), why);
}

int rate_parse(const char *text, uint64_t *ret_rate, struct err_text *why)
{
    char number[32];
    size_t size = strlen(text);
    if (size > 2 && strcmp(text + size - 2, "/s") == 0)
        size -= 2;
    if (size >= sizeof number)
        return err_set(ERR_CONFIG, why, "'%.40s' is not a valid rate (example: 150M)", text);
    (void)snprintf(number, sizeof number, "%.*s", (int)size, text);
    if (conf_parse_size(text_is_off(text) ? "0" : number, ret_rate, NULL) != 0)
        return err_set(ERR_CONFIG, why,
                       "'%.40s' is not a valid rate (example: 150M; off = no limit)", text);
    return 0;
}

void admin_user(char *ret_name, size_t size)
{
    const struct passwd *user = getpwuid(getuid());
    const char *behind = getenv("SUDO_USER"), *name = user ? user->pw_name : "?";
    (void)snprintf(ret_name, size, "%.32s", behind && *behind ? behind : name);
}

bool may_come_back(int status)
{
    switch (-status) {
    case ERR_TIMEOUT:
    case ERR_UNREACHABLE:
    case ERR_NOT_LEADER:
    case ERR_CLOSED:
    case ERR_BUSY:
    case ERR_UNAVAILABLE:
        return true;
    default:
        return false;
    }
}

int admin_last_copies(struct blocking_client *b, const struct target_set *set, uint64_t *ret_shards,
                      struct err_text *why)
{
    struct bytes bytes = {0};
    struct msg_job_plan_r plan;
    struct rec_job_check c;
    int status = admin_plan(b, set, &bytes, &plan, why);
    struct slice cursor = status == 0 ? plan.checks.raw : slice_of(NULL, 0);
    *ret_shards = 0;
    while (rec_job_check_next(&cursor, &c))
        if (c.check == JOB_CHECK_LAST_COPY)
            *ret_shards = c.need;
    bytes_release(&bytes);
    return status;
}

int admin_drain_start(struct blocking_client *b, const struct target_set *set, uint64_t rate_max,
                      bool force, uint32_t *ret_job, struct err_text *why)
{
    char user[40];
    struct bytes out = {0};
    struct msg_job_start_r reply;
    admin_user(user, sizeof user);
    int status = admin_ask(b,
                           MESSAGE(job_start, .kind = JOB_DRAIN, .targets = target_refs(set),
                                   .rate_max = rate_max, .by = slice_str(user), .force = force),
                           MSG_job_start_r, &out, why);
    if (status == 0)
        status = decode_job_start_r(bytes_slice(&out), &reply);
    if (status == 0) {
        *ret_job = reply.job;
        command_note_change();
    }
    bytes_release(&out);
    return status;
}
