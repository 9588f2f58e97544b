# Unit tests of metaserver.
check_PROGRAMS += %D%/test-metaserver-store
%C%_test_metaserver_store_SOURCES = \
    %D%/faults.c %D%/faults.h \
    %D%/store_fixture.c %D%/store_fixture.h \
    %D%/store_main.c \
    %D%/test_checkpoint.c \
    %D%/test_damage_large.c \
    %D%/test_log.c \
    %D%/test_log_damage.c \
    %D%/test_log_faults.c \
    %D%/test_log_random.c \
    %D%/test_log_space.c \
    %D%/test_member_file.c \
    %D%/test_vote.c
%C%_test_metaserver_store_LDADD = $(TEST_LIBS) $(METASTORE_LIBS)

# Starts metaserver/cairn-metaserver of the build directory it is run in.
check_PROGRAMS += %D%/test-metaserver
%C%_test_metaserver_SOURCES = \
    %D%/calls.c %D%/daemon_fixture.c %D%/daemon_fixture.h \
    %D%/faults.c %D%/faults.h \
    %D%/daemon_main.c \
    %D%/test_daemon_clients.c \
    %D%/test_daemon_jobs.c \
    %D%/test_daemon_locks.c \
    %D%/test_daemon_moves.c \
    %D%/test_daemon_quotas.c \
    %D%/test_daemon_space.c \
    %D%/test_daemon_targets.c \
    %D%/test_daemon_trash.c
%C%_test_metaserver_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=this_program
%C%_test_metaserver_LDADD = $(TEST_LIBS) common/ring/libring.a $(NET_LIBS)

# Starts metaserver-with-faults: cairn-metaserver with calls of libc that fail on request.
check_PROGRAMS += %D%/test-metaserver-faults %D%/metaserver-with-faults
%C%_test_metaserver_faults_SOURCES = \
    %D%/calls.c %D%/daemon_fixture.c %D%/daemon_fixture.h \
    %D%/faults.c %D%/faults.h \
    %D%/fs/spoil.c %D%/fs/spoil.h \
    %D%/test_daemon_damage.c \
    %D%/test_daemon_faults.c \
    %D%/test_daemon_state.c
%C%_test_metaserver_faults_LDADD = $(TEST_LIBS) metaserver/store/libmetastore.a metaserver/raft/libraft.a \
    metaserver/fs/libfs.a common/ring/libring.a $(NET_LIBS) $(LMDB_LIBS)
%C%_metaserver_with_faults_SOURCES = $(metaserver_cairn_metaserver_SOURCES) \
    %D%/faults.c %D%/faults.h %D%/faults_level.c %D%/faults_lmdb.c
%C%_metaserver_with_faults_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=this_program
%C%_metaserver_with_faults_LDADD = $(metaserver_cairn_metaserver_LDADD) -ldl

check_PROGRAMS += %D%/test-metaserver-jobs
%C%_test_metaserver_jobs_SOURCES = %D%/test_jobs.c tests/unit/metaserver/fs/fixture.c
%C%_test_metaserver_jobs_LDADD = $(TEST_LIBS) metaserver/chunkservers/libchunkservers.a $(FS_LIBS)

check_PROGRAMS += %D%/test-metaserver-queries
%C%_test_metaserver_queries_SOURCES = %D%/test_queries.c
%C%_test_metaserver_queries_LDADD = $(TEST_LIBS) metaserver/node/libnode.a \
    metaserver/leases/libleases.a metaserver/fs/libfs.a common/ring/libring.a $(NET_LIBS) $(LMDB_LIBS)

# The leader of sim-behind, in simulated time.
check_PROGRAMS += %D%/test-metaserver-private
%C%_test_metaserver_private_SOURCES = \
    %D%/calls.c %D%/daemon_fixture.h \
    %D%/private_hooks.c %D%/test_private_inodes.c \
    tests/sim/behind_sim.h tests/sim/behind_sim_leader.c tests/sim/behind_sim_loop.c tests/sim/behind_sim_net.c
%C%_test_metaserver_private_LDADD = $(TEST_LIBS) metaserver/sessions/libsessions.a metaserver/node/libnode.a metaserver/leases/libleases.a \
    common/net/libnet.a $(FS_LIBS) $(EVENT_LIBS)
