# sim-cluster: the whole cluster in the world (docs/internals/testing.md).
bulk_wraps = --wrap=bulk_is_worth --wrap=bulk_start --wrap=bulk_cancel --wrap=transport_fill --wrap=transport_drain

EXTRA_PROGRAMS += %D%/metaserver.img
%C%_metaserver_img_SOURCES = $(metaserver_cairn_metaserver_SOURCES) %D%/metaserver_probe.c %D%/net_probe.c %D%/bulk_probe.c %D%/probe.h \
    %D%/previous_release.h
%C%_metaserver_img_LDADD = $(metaserver_cairn_metaserver_LDADD)
%C%_metaserver_img_LINK = $(IMAGE_LINK) --wrap=fs_apply --wrap=chunkservers_tick --wrap=rpc_server_create \
    --wrap=log_store_options_defaults --wrap=changes_propose $(bulk_wraps)
EXTRA_%C%_metaserver_img_DEPENDENCIES = $(IMAGE_TOOLS)

EXTRA_PROGRAMS += %D%/chunkserver.img
%C%_chunkserver_img_SOURCES = $(chunkserver_cairn_chunkserver_SOURCES) %D%/chunkserver_probe.c %D%/net_probe.c %D%/store_probe.c %D%/bulk_probe.c
%C%_chunkserver_img_LDADD = $(chunkserver_cairn_chunkserver_LDADD)
%C%_chunkserver_img_LINK = $(IMAGE_LINK) --wrap=rpc_reply_error --wrap=survey_read_stray --wrap=pending_reply \
    --wrap=store_give_up --wrap=store_read --wrap=store_clone --wrap=heartbeat_tick --wrap=rpc_server_create \
    --wrap=chain_options_defaults --wrap=store_open --wrap=journal_area_pages --wrap=journal_add_record \
    --wrap=store_is_sync_urgent $(bulk_wraps)
EXTRA_%C%_chunkserver_img_DEPENDENCIES = $(IMAGE_TOOLS)

EXTRA_PROGRAMS += %D%/cairn.img
%C%_cairn_img_SOURCES = $(tools_cairn_SOURCES)
%C%_cairn_img_LDADD = $(tools_cairn_LDADD)
%C%_cairn_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_cairn_img_DEPENDENCIES = $(IMAGE_TOOLS)

EXTRA_PROGRAMS += %D%/mount.img
%C%_mount_img_SOURCES = %D%/mount_main.c %D%/mount_probe.c %D%/bulk_probe.c %D%/call.h
%C%_mount_img_LDADD = $(CLIENT_LIBS)
%C%_mount_img_LINK = $(IMAGE_LINK) --wrap=chunk_io_start $(bulk_wraps)
EXTRA_%C%_mount_img_DEPENDENCIES = $(IMAGE_TOOLS)

IN_WORLD += tests/sim/sim-cluster
tests_sim_sim_cluster_SOURCES = \
    %D%/actions.c \
    %D%/actions_snapshots.c %D%/actions_snapshots.h \
    %D%/batch.c %D%/batch.h \
    %D%/blame.c %D%/blame.h \
    %D%/chunk_file.c %D%/chunk_file.h \
    %D%/copies.c %D%/copies.h \
    %D%/counts.c %D%/counts.h %D%/counts.tbl \
    %D%/daemon.c \
    %D%/disasters.c %D%/disasters.h \
    %D%/drill.c %D%/drill.h \
    %D%/drills_authority.c \
    %D%/drills_bundles.c %D%/drills_bundles.h \
    %D%/drills_caches.c \
    %D%/drills_classes.c \
    %D%/drills_cold.c \
    %D%/drills_founding.c %D%/drills_founding.h \
    %D%/drills_history.c \
    %D%/drills_links.c \
    %D%/drills_loss.c \
    %D%/drills_put.c \
    %D%/drills_resync.c \
    %D%/drills_marks.c \
    %D%/drills_metaserver.c \
    %D%/drills_owners.c \
    %D%/drills_paths.c \
    %D%/drills_policies.c \
    %D%/policies.c %D%/policies.h \
    %D%/drills_figures.c \
    %D%/drills_reconnects.c \
    %D%/drills_replicas.c \
    %D%/drills_resends.c %D%/drills_resends.h \
    %D%/drills_restore.c \
    %D%/drills_reverts.c \
    %D%/drills_rewrites.c \
    %D%/drills_rights.c \
    %D%/drills_rollback.c \
    %D%/drills_silence.c \
    %D%/drills_small.c \
    %D%/drills_space.c \
    %D%/drills_store.c \
    %D%/drills_succession.c \
    %D%/drills_targets.c \
    %D%/drills_time.c \
    %D%/drills_machines.c \
    %D%/drills_zones.c \
    %D%/faults.c %D%/faults.h \
    %D%/fill.c \
    %D%/last_act.c %D%/last_act.h \
    %D%/links.c %D%/links.h \
    %D%/main.c \
    %D%/model.c %D%/model.h \
    %D%/mount.c %D%/mount.h \
    %D%/operator.c %D%/operator.h \
    %D%/points.c %D%/points.h \
    %D%/reading.c %D%/reading.h \
    %D%/rewrites.c %D%/rewrites.h \
    %D%/rot.c %D%/rot.h \
    %D%/rows.c %D%/rows.h \
    %D%/site.c %D%/site.h \
    %D%/story.c %D%/story.h \
    %D%/times.c %D%/times.h \
    %D%/tree.c %D%/tree.h \
    %D%/uses.c %D%/uses.h \
    %D%/verdict.c %D%/verdict.h \
    %D%/watch.c %D%/watch.h \
    %D%/workload.c %D%/workload.h \
    %D%/workload_archive.c \
    %D%/workload_bursts.c \
    %D%/workload_data.c \
    %D%/workload_mail.c \
    %D%/workload_names.c \
    %D%/workload_saves.c \
    %D%/workload_trees.c \
    %D%/writing.c %D%/writing.h \
    %D%/years.c
# Each image once for each process that may run at a time.
three_metaservers = %D%/metaserver.img %D%/metaserver.img %D%/metaserver.img
three_chunkservers = %D%/chunkserver.img %D%/chunkserver.img %D%/chunkserver.img
tests_sim_sim_cluster_LDADD = \
    $(three_metaservers) $(three_metaservers) \
    $(three_chunkservers) $(three_chunkservers) $(three_chunkservers) \
    %D%/mount.img %D%/mount.img %D%/mount.img \
    %D%/cairn.img %D%/cairn.img %D%/cairn.img %D%/cairn.img \
    $(HISTORY_LIBS) chunkserver/store/libstore.a common/ring/libring.a common/wire/libwire.a $(WORLD_LIBS)
