# Unit tests of metaserver.
%C%_test_metaserver_store_files = \
    %D%/faults.c %D%/faults.h \
    %D%/store_fixture.c %D%/store_fixture.h \
    %D%/test_checkpoint.c \
    %D%/test_damage_large.c \
    %D%/test_log.c \
    %D%/test_log_damage.c \
    %D%/test_log_faults.c \
    %D%/test_log_random.c \
    %D%/test_log_space.c \
    %D%/test_member_file.c \
    %D%/test_vote.c
check_PROGRAMS += %D%/test-metaserver-store
%C%_test_metaserver_store_SOURCES = $(%C%_test_metaserver_store_files) %D%/store_main.c
%C%_test_metaserver_store_LDADD = $(TEST_LIBS) $(METASTORE_LIBS)
check_PROGRAMS += %D%/test-metaserver-store-timed
%C%_test_metaserver_store_timed_SOURCES = $(%C%_test_metaserver_store_files) %D%/store_timed_main.c
%C%_test_metaserver_store_timed_LDADD = $(TEST_LIBS) $(METASTORE_LIBS)

# Three metaservers, and a fourth that runs alone.
FOUR_METASERVERS = tests/world/metaserver.img tests/world/metaserver.img tests/world/metaserver.img tests/world/metaserver.img

IN_WORLD += %D%/test-metaserver
%C%_test_metaserver_SOURCES =
%C%_test_metaserver_LDADD = %D%/test-metaserver.img $(FOUR_METASERVERS) $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-metaserver.img
%C%_test_metaserver_img_SOURCES = \
    %D%/calls.c %D%/daemon_fixture.c %D%/daemon_fixture.h \
    %D%/daemon_main.c \
    %D%/daemon_servers.c %D%/daemon_servers.h \
    %D%/test_daemon_clients.c \
    %D%/test_daemon_jobs.c \
    %D%/test_daemon_locks.c \
    %D%/test_daemon_moves.c \
    %D%/test_daemon_private.c \
    %D%/daemon_mounts.c %D%/daemon_mounts.h \
    %D%/test_daemon_dir_delegs.c \
    %D%/test_daemon_quotas.c \
    %D%/test_daemon_space.c \
    %D%/test_daemon_tails.c \
    %D%/test_daemon_targets.c \
    %D%/test_daemon_trash.c
%C%_test_metaserver_img_LDADD = $(TEST_LIBS) common/ring/libring.a $(NET_LIBS)
%C%_test_metaserver_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_test_metaserver_img_DEPENDENCIES = $(IMAGE_TOOLS)

# The same with faults of disks and clocks.
IN_WORLD += %D%/test-metaserver-faults
%C%_test_metaserver_faults_SOURCES =
%C%_test_metaserver_faults_LDADD = %D%/test-metaserver-faults.img $(FOUR_METASERVERS) $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-metaserver-faults.img
%C%_test_metaserver_faults_img_SOURCES = \
    %D%/calls.c %D%/daemon_fixture.c %D%/daemon_fixture.h \
    %D%/fs/spoil.c %D%/fs/spoil.h \
    %D%/test_daemon_checkpoints.c \
    %D%/test_daemon_damage.c \
    %D%/test_daemon_faults.c \
    %D%/test_daemon_state.c \
    %D%/test_daemon_walks.c
%C%_test_metaserver_faults_img_LDADD = $(TEST_LIBS) metaserver/store/libmetastore.a metaserver/raft/libraft.a \
    metaserver/fs/libfs.a common/ring/libring.a $(NET_LIBS) $(LMDB_LIBS)
%C%_test_metaserver_faults_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_test_metaserver_faults_img_DEPENDENCIES = $(IMAGE_TOOLS)

check_PROGRAMS += %D%/test-metaserver-driver
%C%_test_metaserver_driver_SOURCES = %D%/test_driver.c %D%/store_fixture.c
%C%_test_metaserver_driver_LDADD = $(TEST_LIBS) metaserver/driver/libdriver.a \
    metaserver/store/libmetastore.a metaserver/raft/libraft.a $(NET_LIBS)

check_PROGRAMS += %D%/test-metaserver-jobs
%C%_test_metaserver_jobs_SOURCES = %D%/test_jobs.c tests/unit/metaserver/fs/fixture.c
%C%_test_metaserver_jobs_LDADD = $(TEST_LIBS) metaserver/jobs/libjobs.a metaserver/mover/libmover.a metaserver/cluster/libcluster.a $(FS_LIBS)

check_PROGRAMS += %D%/test-metaserver-queries
%C%_test_metaserver_queries_SOURCES = %D%/test_queries.c
%C%_test_metaserver_queries_LDADD = $(TEST_LIBS) metaserver/node/libnode.a \
    metaserver/leases/libleases.a metaserver/fs/libfs.a common/ring/libring.a $(NET_LIBS) $(LMDB_LIBS)
