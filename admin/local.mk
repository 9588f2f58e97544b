# admin: what the command and the services ask a cluster, and how they report it.
noinst_LIBRARIES += %D%/libadmin.a
%C%_libadmin_a_SOURCES = \
    %D%/check/cold.c %D%/check/cold.h \
    %D%/check/damage.c %D%/check/damage.h \
    %D%/check/disks.c %D%/check/disks.h \
    %D%/check/examine.c %D%/check/examine.h \
    %D%/check/snapped.c %D%/check/snapped.h \
    %D%/check/spool.c %D%/check/spool.h \
    %D%/report/audit_groups.c %D%/report/audit_groups.h \
    %D%/report/audit_log.c %D%/report/audit_log.h \
    %D%/report/audit_users.c %D%/report/audit_users.h \
    %D%/report/clients.c %D%/report/clients.h \
    %D%/report/clocks.c %D%/report/clocks.h \
    %D%/report/directories.c %D%/report/directories.h \
    %D%/report/dump_json.c %D%/report/dump_json.h \
    %D%/report/duties.c %D%/report/duties.h \
    %D%/report/gateways.c %D%/report/gateways.h \
    %D%/report/health.c %D%/report/health.h \
    %D%/report/health/absence.c \
    %D%/report/health/disks.c \
    %D%/report/health/lines.c \
    %D%/report/health/metas.c \
    %D%/report/health/note.c \
    %D%/report/health/quotas.c \
    %D%/report/health/snapshots.c \
    %D%/report/health/zones.c \
    %D%/report/job_list.c \
    %D%/report/job_text.c %D%/report/job_text.h \
    %D%/report/job_wait.c %D%/report/job_wait.h \
    %D%/report/mirrors.c %D%/report/mirrors.h \
    %D%/report/owner_names.c %D%/report/owner_names.h \
    %D%/report/owners.c %D%/report/owners.h \
    %D%/report/plan_text.c \
    %D%/report/probe.c %D%/report/probe.h \
    %D%/report/progress.c %D%/report/progress.h \
    %D%/report/protection.c %D%/report/protection.h \
    %D%/report/quotas.c %D%/report/quotas.h \
    %D%/report/rebuild.c %D%/report/rebuild.h \
    %D%/report/redact.c %D%/report/redact.h \
    %D%/report/senders.c %D%/report/senders.h \
    %D%/report/server_text.c %D%/report/server_text.h \
    %D%/report/sessions.c %D%/report/sessions.h \
    %D%/report/snapshots.c %D%/report/snapshots.h \
    %D%/report/survey.c %D%/report/survey.h \
    %D%/report/take_out.c %D%/report/take_out.h \
    %D%/report/tolerances.c %D%/report/tolerances.h \
    %D%/requests/admin.c %D%/requests/admin.h \
    %D%/requests/connect.c %D%/requests/connect.h \
    %D%/requests/follow.c %D%/requests/follow.h \
    %D%/requests/machines.c \
    %D%/requests/maintenance.c %D%/requests/maintenance.h \
    %D%/requests/member.c %D%/requests/member.h \
    %D%/requests/meta_change.c %D%/requests/meta_change.h \
    %D%/requests/path.c %D%/requests/path.h \
    %D%/requests/targets.c %D%/requests/targets.h \
    %D%/requests/temporary.c %D%/requests/temporary.h \
    %D%/requests/voter_plan.c %D%/requests/voter_plan.h \
    %D%/text/date.c %D%/text/date.h \
    %D%/text/json.c %D%/text/json.h \
    %D%/text/outcome.c %D%/text/outcome.h \
    %D%/text/text.c %D%/text/text.h \
    %D%/text/wait_notice.c %D%/text/wait_notice.h
