# Unit tests of common/net.
%C%_test_common_net_files = \
    %D%/fixture.c %D%/fixture.h \
    %D%/test_flow.c \
    %D%/test_hostile.c \
    %D%/test_key.c \
    %D%/test_leader.c \
    %D%/test_loop.c \
    %D%/test_offload.c \
    %D%/test_paths.c \
    %D%/test_roles.c \
    %D%/test_rpc.c \
    %D%/test_rpc_limits.c \
    %D%/test_service.c \
    %D%/test_sock.c \
    %D%/test_tls.c \
    %D%/test_turns.c \
    %D%/test_work.c

IN_WORLD += %D%/test-common-net
%C%_test_common_net_SOURCES =
%C%_test_common_net_LDADD = %D%/test-common-net.img $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-common-net.img
%C%_test_common_net_img_SOURCES = $(%C%_test_common_net_files) %D%/main.c
%C%_test_common_net_img_LDADD = $(TEST_LIBS) $(NET_LIBS)
%C%_test_common_net_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_test_common_net_img_DEPENDENCIES = $(IMAGE_TOOLS)

check_PROGRAMS += %D%/test-common-net-timed
%C%_test_common_net_timed_SOURCES = $(%C%_test_common_net_files) %D%/timed_main.c
%C%_test_common_net_timed_LDADD = $(TEST_LIBS) $(NET_LIBS)
