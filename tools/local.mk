# tools: the cairn command. A library of its own for the tests.
noinst_LIBRARIES += %D%/libtools.a
%C%_libtools_a_SOURCES = \
    %D%/alert/deliver.c %D%/alert/deliver.h \
    %D%/alert/message.c %D%/alert/message.h \
    %D%/alert/problems.c %D%/alert/problems.h \
    %D%/alert/quota_mail.c %D%/alert/quota_mail.h \
    %D%/alert/sender.c %D%/alert/sender.h \
    %D%/alert/settings.c %D%/alert/settings.h \
    %D%/bench/files.c %D%/bench/files.h \
    %D%/bench/outliers.c %D%/bench/outliers.h \
    %D%/check/cold.c %D%/check/cold.h \
    %D%/check/damage.c %D%/check/damage.h \
    %D%/check/disks.c %D%/check/disks.h \
    %D%/check/examine.c %D%/check/examine.h \
    %D%/check/snapped.c %D%/check/snapped.h \
    %D%/check/spool.c %D%/check/spool.h \
    %D%/cli/command.c %D%/cli/command.h \
    %D%/cli/confirm.c %D%/cli/confirm.h \
    %D%/cli/json.c %D%/cli/json.h \
    %D%/cli/text.c %D%/cli/text.h \
    %D%/cli/wait_notice.c %D%/cli/wait_notice.h \
    %D%/cluster/admin.c %D%/cluster/admin.h \
    %D%/cluster/connect.c %D%/cluster/connect.h \
    %D%/cluster/follow.c %D%/cluster/follow.h \
    %D%/cluster/machines.c \
    %D%/cluster/maintenance.c %D%/cluster/maintenance.h \
    %D%/cluster/member.c %D%/cluster/member.h \
    %D%/cluster/meta_change.c %D%/cluster/meta_change.h \
    %D%/cluster/path.c %D%/cluster/path.h \
    %D%/cluster/succession.c %D%/cluster/succession.h \
    %D%/cluster/targets.c %D%/cluster/targets.h \
    %D%/cluster/temporary.c %D%/cluster/temporary.h \
    %D%/cmd/alert.c \
    %D%/cmd/audit.c \
    %D%/cmd/bench.c \
    %D%/cmd/client.c \
    %D%/cmd/cluster.c \
    %D%/cmd/cluster_stop.c \
    %D%/cmd/cluster_time.c \
    %D%/cmd/commands.h \
    %D%/cmd/config.c \
    %D%/cmd/config_script.c \
    %D%/cmd/copy.c \
    %D%/cmd/damage.c \
    %D%/cmd/dev.c \
    %D%/cmd/dev_chunk.c \
    %D%/cmd/dev_meta.c \
    %D%/cmd/disk.c \
    %D%/cmd/drain.c \
    %D%/cmd/du.c \
    %D%/cmd/dump.c \
    %D%/cmd/file.c \
    %D%/cmd/fsck.c \
    %D%/cmd/gateway.c \
    %D%/cmd/job.c \
    %D%/cmd/key.c \
    %D%/cmd/locate.c \
    %D%/cmd/meta.c \
    %D%/cmd/meta_backup.c \
    %D%/cmd/meta_change.c \
    %D%/cmd/meta_recover.c \
    %D%/cmd/meta_restore.c \
    %D%/cmd/mirror.c \
    %D%/cmd/mount.c \
    %D%/cmd/offsite.c \
    %D%/cmd/quota.c \
    %D%/cmd/remove.c \
    %D%/cmd/retire.c \
    %D%/cmd/scrub.c \
    %D%/cmd/server.c \
    %D%/cmd/snapshot.c %D%/cmd/snapshot.h \
    %D%/cmd/snapshot_restore.c \
    %D%/cmd/status.c \
    %D%/cmd/storage.c %D%/cmd/storage.h \
    %D%/cmd/storage_cold.c \
    %D%/cmd/storage_get.c \
    %D%/cmd/storage_report.c \
    %D%/cmd/support.c \
    %D%/cmd/top.c \
    %D%/cmd/trace.c \
    %D%/cmd/trash.c \
    %D%/cmd/upgrade.c \
    %D%/cmd/web.c \
    %D%/copy/attributes.c \
    %D%/copy/cluster.c %D%/copy/cluster.h %D%/copy/cluster_file.c \
    %D%/copy/cluster_side.c %D%/copy/inodes.h \
    %D%/copy/copy.c %D%/copy/copy.h \
    %D%/copy/data.c \
    %D%/copy/directory.c \
    %D%/copy/ends.c %D%/copy/ends.h \
    %D%/copy/entry.c %D%/copy/entry.h \
    %D%/copy/file.c \
    %D%/copy/filter.c %D%/copy/filter.h \
    %D%/copy/jobs.c \
    %D%/copy/links.c \
    %D%/copy/local.c %D%/copy/local.h \
    %D%/copy/local_dirs.c %D%/copy/local_dirs.h \
    %D%/copy/local_file.c \
    %D%/copy/over_quota.c \
    %D%/copy/patch.c \
    %D%/copy/plan.c %D%/copy/plan.h \
    %D%/copy/put.c \
    %D%/copy/remove.c \
    %D%/copy/report.c %D%/copy/report.h \
    %D%/copy/resume.c \
    %D%/copy/run.c %D%/copy/run.h \
    %D%/copy/settle.c \
    %D%/copy/shares.c %D%/copy/shares.h \
    %D%/copy/side.c %D%/copy/side.h \
    %D%/copy/stream.c %D%/copy/stream.h \
    %D%/copy/survey.c \
    %D%/copy/xattrs.c %D%/copy/xattrs.h \
    %D%/host/dev_cluster.c %D%/host/dev_cluster.h \
    %D%/host/dev_process.c \
    %D%/host/host.c %D%/host/host.h \
    %D%/host/host_class.c %D%/host/host_class.h \
    %D%/host/host_disks.c %D%/host/host_disks.h \
    %D%/host/host_place.c %D%/host/host_place.h \
    %D%/host/host_zone.c %D%/host/host_zone.h \
    %D%/host/host_enter.c %D%/host/host_enter.h \
    %D%/host/host_mount.c \
    %D%/host/join_key.c %D%/host/join_key.h \
    %D%/host/join_line.c %D%/host/join_line.h \
    %D%/host/launch.c %D%/host/launch.h \
    %D%/host/recover.c %D%/host/recover.h \
    %D%/report/audit_log.c %D%/report/audit_log.h \
    %D%/report/clocks.c %D%/report/clocks.h \
    %D%/report/dump_json.c %D%/report/dump_json.h \
    %D%/report/gateways.c %D%/report/gateways.h \
    %D%/report/mirrors.c %D%/report/mirrors.h \
    %D%/report/clients.c %D%/report/clients.h \
    %D%/report/health.c %D%/report/health.h \
    %D%/report/health/absence.c \
    %D%/report/health/disks.c \
    %D%/report/health/lines.c \
    %D%/report/health/note.c \
    %D%/report/health/metas.c \
    %D%/report/health/quotas.c \
    %D%/report/health/snapshots.c \
    %D%/report/health/zones.c \
    %D%/report/tolerances.c %D%/report/tolerances.h \
    %D%/report/job_list.c \
    %D%/report/job_text.c %D%/report/job_text.h \
    %D%/report/job_wait.c %D%/report/job_wait.h \
    %D%/report/owners.c %D%/report/owners.h \
    %D%/report/plan_text.c \
    %D%/report/probe.c %D%/report/probe.h \
    %D%/report/progress.c %D%/report/progress.h \
    %D%/report/quotas.c %D%/report/quotas.h \
    %D%/report/redact.c %D%/report/redact.h \
    %D%/report/senders.c %D%/report/senders.h \
    %D%/report/server_text.c %D%/report/server_text.h \
    %D%/report/sessions.c %D%/report/sessions.h \
    %D%/report/snapshots.c %D%/report/snapshots.h \
    %D%/report/survey.c %D%/report/survey.h \
    %D%/report/directories.c %D%/report/directories.h \
    %D%/report/duties.c %D%/report/duties.h \
    %D%/report/take_out.c %D%/report/take_out.h \
    %D%/mirror/crew.c %D%/mirror/crew.h \
    %D%/mirror/home.c %D%/mirror/home.h \
    %D%/mirror/own_damage.c \
    %D%/mirror/models.c \
    %D%/mirror/failover.c %D%/mirror/follow.c %D%/mirror/roles.h \
    %D%/mirror/service.c %D%/mirror/service.h %D%/mirror/switchover.c \
    %D%/mirror/files.c %D%/mirror/names.c %D%/mirror/work_dir.c \
    %D%/mirror/receive.c %D%/mirror/receive.h %D%/mirror/receive_private.h \
    %D%/mirror/round.c %D%/mirror/round.h \
    %D%/mirror/connection.c %D%/mirror/trees.c %D%/mirror/round_private.h \
    %D%/mirror/settings.h %D%/mirror/settings_private.h %D%/mirror/settings_file.c \
    %D%/mirror/settings_apply.c %D%/mirror/settings_clients.c %D%/mirror/settings_places.c \
    %D%/mirror/site.c %D%/mirror/site.h \
    %D%/mirror/verify.c %D%/mirror/verify.h \
    %D%/snapshot/put_back.c %D%/snapshot/put_back.h \
    %D%/snapshot/versions.c %D%/snapshot/versions.h \
    %D%/trash/listing.c %D%/trash/listing.h \
    %D%/trash/removals.c %D%/trash/removals.h \
    %D%/trash/show.c %D%/trash/show.h \
    %D%/trash/restore.c %D%/trash/restore.h \
    %D%/trash/top.c %D%/trash/top.h \
    %D%/web/archive.c %D%/web/archive.h \
    %D%/web/changes.c %D%/web/changes.h \
    %D%/web/exposition.c %D%/web/exposition.h \
    %D%/web/history.c %D%/web/history.h \
    %D%/web/http.c %D%/web/http.h \
    %D%/web/look.c %D%/web/look.h \
    %D%/web/metrics.c \
    %D%/web/overview.c \
    %D%/web/rebuild.c %D%/web/rebuild.h \
    %D%/web/replies.c %D%/web/replies.h \
    %D%/web/usage.c %D%/web/usage.h \
    %D%/web/watch.c %D%/web/watch.h
TOOLS_LIBS = %D%/libtools.a $(HTTP_LIBS) $(CLIENT_LIBS) $(JANSSON_LIBS)

# What `cairn web` serves is inside the program.
web_files = $(srcdir)/%D%/web/page.html $(srcdir)/%D%/web/page.css $(srcdir)/%D%/web/page.js \
    $(srcdir)/%D%/web/commands.js $(srcdir)/%D%/web/draw.js $(srcdir)/%D%/web/openapi.json
nodist_%C%_libtools_a_SOURCES = %D%/web/files.c
CLEANFILES += %D%/web/files.c
%D%/web/files.c: $(srcdir)/%D%/web/embed.sh $(web_files) $(srcdir)/packaging/project.conf Makefile
	$(AM_V_GEN)$(MKDIR_P) %D%/web && . $(srcdir)/packaging/project.conf && \
	    sh $(srcdir)/%D%/web/embed.sh "$$PROJECT_URL" '$(docdir)' $(web_files) > $@.new && mv $@.new $@

bin_PROGRAMS += %D%/cairn
%C%_cairn_SOURCES = %D%/main.c
%C%_cairn_LDADD = $(TOOLS_LIBS)
