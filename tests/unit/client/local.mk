# Unit tests of client/: the real core between a fake metaserver and a fake data path.
IN_WORLD += %D%/test-client
%C%_test_client_SOURCES =
%C%_test_client_LDADD = %D%/test-client.img $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-client.img
%C%_test_client_img_SOURCES = \
    %D%/fake_data.c %D%/fake_data.h \
    %D%/fake_meta.c %D%/fake_meta.h %D%/fake_meta_private.h \
    %D%/fake_names.c \
    %D%/fixture.c %D%/fixture.h \
    %D%/test_attr_cache.c \
    %D%/test_chunk_map.c \
    %D%/test_client.h \
    %D%/test_lock.c \
    %D%/test_meta.c \
    %D%/test_op.c \
    %D%/test_open_order.c \
    %D%/test_deep_trees.c \
    %D%/test_resend_base.c \
    %D%/test_write_behind.c \
    %D%/test_session.c tests/lib/blocking_calls.c tests/lib/blocking_calls.h \
    %D%/test_deleg.c
%C%_test_client_img_LDADD = $(TEST_LIBS) $(CLIENT_LIBS)
%C%_test_client_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_test_client_img_DEPENDENCIES = $(IMAGE_TOOLS)

# The data path between a fake metaserver and fake chunkservers.
IN_WORLD += %D%/test-client-data
%C%_test_client_data_SOURCES =
%C%_test_client_data_LDADD = %D%/test-client-data.img $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-client-data.img
%C%_test_client_data_img_SOURCES = \
    %D%/data_fixture.c %D%/data_fixture.h \
    %D%/fake_cluster.c %D%/fake_cluster.h \
    %D%/fake_cluster_disk.c \
    %D%/fake_cluster_meta.c %D%/fake_cluster_private.h \
    %D%/view.c %D%/view.h \
    %D%/test_copies.c \
    %D%/test_data.c \
    %D%/test_data_conflicts.c \
    %D%/test_data_faults.c \
    %D%/test_data_outage.c \
    %D%/test_data_power.c \
    %D%/test_data_resend.c \
    %D%/test_data_room.c \
    %D%/test_data_saves.c \
    %D%/test_data_locks.c \
    %D%/test_data_model.c \
    %D%/test_data_others.c \
    %D%/test_data_write_behind.c \
    %D%/test_data_space.c \
    %D%/test_data_delegs.c
%C%_test_client_data_img_LDADD = $(TEST_LIBS) $(CLIENT_LIBS)
%C%_test_client_data_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_test_client_data_img_DEPENDENCIES = $(IMAGE_TOOLS)
