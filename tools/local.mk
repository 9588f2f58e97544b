# tools: the cairn command. A library of its own for the tests.
noinst_LIBRARIES += %D%/libtools.a
%C%_libtools_a_SOURCES = \
    %D%/bench/files.c %D%/bench/files.h \
    %D%/bench/link.c %D%/bench/link.h \
    %D%/bench/outliers.c %D%/bench/outliers.h \
    %D%/cli/ask.c %D%/cli/ask.h \
    %D%/cli/cluster.c %D%/cli/cluster.h \
    %D%/cli/command.c %D%/cli/command.h \
    %D%/cli/previous_release.h \
    %D%/cli/confirm.c %D%/cli/confirm.h \
    %D%/cli/places.c %D%/cli/places.h \
    %D%/cli/scratch.c %D%/cli/scratch.h \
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
    %D%/cmd/dev.c %D%/cmd/dev.h \
    %D%/cmd/dev_chunk.c \
    %D%/cmd/dev_meta.c \
    %D%/cmd/disk.c \
    %D%/cmd/drain.c \
    %D%/cmd/du.c \
    %D%/cmd/dump.c \
    %D%/cmd/file.c \
    %D%/cmd/flush.c \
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
    %D%/cmd/protection.c \
    %D%/cmd/quota.c \
    %D%/cmd/quota_harm.c %D%/cmd/quota_harm.h \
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
    %D%/cmd/upgrade_migrate.c %D%/cmd/upgrade_migrate.h \
    %D%/cmd/web.c \
    %D%/copy/ends.c %D%/copy/ends.h \
    %D%/copy/interrupt.c %D%/copy/interrupt.h \
    %D%/copy/plan.c %D%/copy/plan.h \
    %D%/host/dev_cluster.c %D%/host/dev_cluster.h \
    %D%/host/dev_process.c \
    %D%/host/host.c %D%/host/host.h \
    %D%/host/host_class.c %D%/host/host_class.h \
    %D%/host/host_disks.c %D%/host/host_disks.h \
    %D%/host/host_enter.c %D%/host/host_enter.h \
    %D%/host/host_locate.c %D%/host/host_locate.h \
    %D%/host/host_mount.c \
    %D%/host/host_place.c %D%/host/host_place.h \
    %D%/host/host_zone.c %D%/host/host_zone.h \
    %D%/host/join_key.c %D%/host/join_key.h \
    %D%/host/join_line.c %D%/host/join_line.h \
    %D%/host/launch.c %D%/host/launch.h \
    %D%/host/recover.c %D%/host/recover.h \
    %D%/mirror/exports.c \
    %D%/mirror/failover.c \
    %D%/mirror/follow.c \
    %D%/mirror/roles.h \
    %D%/mirror/storage.c \
    %D%/mirror/switchover.c \
    %D%/snapshot/put_back.c %D%/snapshot/put_back.h \
    %D%/snapshot/versions.c %D%/snapshot/versions.h \
    %D%/trash/limits.c %D%/trash/limits.h \
    %D%/trash/listing.c %D%/trash/listing.h \
    %D%/trash/removals.c %D%/trash/removals.h \
    %D%/trash/restore.c %D%/trash/restore.h \
    %D%/trash/show.c %D%/trash/show.h \
    %D%/trash/top.c %D%/trash/top.h
TOOLS_LIBS = %D%/libtools.a services/libservices.a transfer/libtransfer.a admin/libadmin.a \
    $(HTTP_LIBS) $(CLIENT_LIBS) $(JANSSON_LIBS)

bin_PROGRAMS += %D%/cairn
%C%_cairn_SOURCES = %D%/main.c
%C%_cairn_LDADD = $(TOOLS_LIBS)
