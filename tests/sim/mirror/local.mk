# sim-mirror: two clusters in the world (docs/internals/testing.md).
EXTRA_PROGRAMS += %D%/metaserver.img
%C%_metaserver_img_SOURCES = $(metaserver_cairn_metaserver_SOURCES) %D%/forger.c %D%/forger.h
%C%_metaserver_img_LDADD = $(metaserver_cairn_metaserver_LDADD)
%C%_metaserver_img_LINK = $(IMAGE_LINK) --wrap=put_rec_dirent --wrap=put_rec_changed \
    --wrap=encode_meta_readdir_r --wrap=encode_snapshot_changes_r
EXTRA_%C%_metaserver_img_DEPENDENCIES = $(IMAGE_TOOLS)

EXTRA_PROGRAMS += %D%/chunkserver.img
%C%_chunkserver_img_SOURCES = $(chunkserver_cairn_chunkserver_SOURCES)
%C%_chunkserver_img_LDADD = $(chunkserver_cairn_chunkserver_LDADD)
%C%_chunkserver_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_chunkserver_img_DEPENDENCIES = $(IMAGE_TOOLS)

EXTRA_PROGRAMS += %D%/driver.img
%C%_driver_img_SOURCES = %D%/churn.c %D%/driver.c %D%/driver.h %D%/settings.c
%C%_driver_img_LDADD = $(tools_cairn_LDADD)
%C%_driver_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_driver_img_DEPENDENCIES = $(IMAGE_TOOLS)

IN_WORLD += tests/sim/sim-mirror
tests_sim_sim_mirror_SOURCES = %D%/main.c %D%/sites.c %D%/sites.h %D%/steps.c %D%/steps.h \
    %D%/scenes_files.c %D%/scenes_failover.c %D%/scenes_trees.c
# Each image once for each process that may run at a time.
three_mirror_servers = %D%/metaserver.img %D%/metaserver.img %D%/metaserver.img \
    %D%/chunkserver.img %D%/chunkserver.img %D%/chunkserver.img
tests_sim_sim_mirror_LDADD = $(three_mirror_servers) $(three_mirror_servers) \
    %D%/driver.img %D%/driver.img %D%/driver.img \
    tests/sim/cluster/cairn.img tests/sim/cluster/cairn.img tests/sim/cluster/cairn.img \
    tests/sim/cluster/cairn.img $(WORLD_LIBS)
