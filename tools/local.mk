# tools: the cairn command. A library of its own for the tests.
noinst_LIBRARIES += %D%/libtools.a
%C%_libtools_a_SOURCES = \
    %D%/admin.c %D%/admin.h \
    %D%/cmd_client.c \
    %D%/cmd_cluster.c \
    %D%/cmd_config.c \
    %D%/cmd_drain.c \
    %D%/cmd_dump.c \
    %D%/cmd_dev.c %D%/cmd_dev_chunk.c %D%/cmd_dev_meta.c \
    %D%/cmd_file.c \
    %D%/cmd_fsck.c \
    %D%/cmd_job.c \
    %D%/cmd_key.c \
    %D%/cmd_meta.c %D%/cmd_meta_change.c %D%/meta_change.h \
    %D%/cmd_meta_recover.c \
    %D%/cmd_mount.c \
    %D%/cmd_server.c \
    %D%/cmd_replicas.c \
    %D%/cmd_status.c \
    %D%/command.c %D%/command.h %D%/commands.h \
    %D%/confirm.c %D%/confirm.h \
    %D%/connect.c %D%/connect.h \
    %D%/dev_cluster.c %D%/dev_cluster.h %D%/dev_process.c \
    %D%/dump_json.c %D%/dump_json.h \
    %D%/health.c %D%/health.h \
    %D%/host.c %D%/host.h %D%/host_enter.c %D%/host_enter.h %D%/host_mount.c \
    %D%/job_list.c %D%/job_text.c %D%/job_text.h %D%/plan_text.c \
    %D%/job_wait.c %D%/job_wait.h \
    %D%/join_line.c %D%/join_line.h \
    %D%/json.c %D%/json.h \
    %D%/launch.c %D%/launch.h \
    %D%/member.c %D%/member.h \
    %D%/patience.c %D%/patience.h \
    %D%/place.c %D%/place.h \
    %D%/progress.c %D%/progress.h \
    %D%/recover.c %D%/recover.h \
    %D%/server_text.c %D%/server_text.h \
    %D%/targets.c %D%/targets.h \
    %D%/temporary.c %D%/temporary.h \
    %D%/text.c %D%/text.h

# Bulk copies.
%C%_libtools_a_SOURCES += \
    %D%/copy/attributes.c \
    %D%/copy/cluster.c \
    %D%/copy/cmd_copy.c %D%/copy/cmd_remove.c \
    %D%/copy/copy.c %D%/copy/copy.h \
    %D%/copy/data.c \
    %D%/copy/ends.c %D%/copy/ends.h \
    %D%/copy/entry.c %D%/copy/entry.h \
    %D%/copy/file.c \
    %D%/copy/filter.c %D%/copy/filter.h \
    %D%/copy/directory.c \
    %D%/copy/jobs.c \
    %D%/copy/links.c \
    %D%/copy/local.c %D%/copy/local.h \
    %D%/copy/local_dirs.c %D%/copy/local_dirs.h \
    %D%/copy/local_file.c \
    %D%/copy/plan.c %D%/copy/plan.h \
    %D%/copy/remove.c \
    %D%/copy/report.c %D%/copy/report.h \
    %D%/copy/run.c %D%/copy/run.h \
    %D%/copy/settle.c \
    %D%/copy/shares.c %D%/copy/shares.h \
    %D%/copy/side.c %D%/copy/side.h \
    %D%/copy/stream.c %D%/copy/stream.h \
    %D%/copy/task.c %D%/copy/task.h \
    %D%/copy/xattrs.c %D%/copy/xattrs.h
TOOLS_LIBS = %D%/libtools.a $(CLIENT_LIBS) $(JANSSON_LIBS)

bin_PROGRAMS += %D%/cairn
%C%_cairn_SOURCES = %D%/main.c
%C%_cairn_LDADD = $(TOOLS_LIBS)
