# Unit tests of tools: what can be judged without a cluster.
%C%_test_tools_files = \
    %D%/copy_bench.c %D%/copy_bench.h \
    %D%/fake_leader.c %D%/fake_leader.h \
    %D%/test_alert.c \
    %D%/test_command.c \
    %D%/test_copy_filter.c %D%/test_copy_races.c %D%/test_copy_rules.c %D%/test_copy_tree.c \
    %D%/test_deliver.c \
    %D%/test_dev_cluster.c \
    %D%/test_examine.c \
    %D%/test_figures.c \
    %D%/health_fixture.c %D%/health_fixture.h \
    %D%/test_health.c \
    %D%/test_health_space.c \
    %D%/test_health_zones.c \
    %D%/test_host_class.c \
    %D%/test_job_text.c \
    %D%/test_job_wait.c \
    %D%/test_join_line.c \
    %D%/test_json.c \
    %D%/test_orders.c \
    %D%/test_progress.c \
    %D%/test_recover.c \
    %D%/test_snapshots.c \
    %D%/test_text.c \
    %D%/test_tools.h \
    %D%/test_web.c

IN_WORLD += %D%/test-tools
%C%_test_tools_SOURCES =
%C%_test_tools_LDADD = %D%/test-tools.img $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-tools.img
%C%_test_tools_img_SOURCES = $(%C%_test_tools_files) %D%/main.c
%C%_test_tools_img_LDADD = $(TEST_LIBS) $(TOOLS_LIBS)
%C%_test_tools_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_test_tools_img_DEPENDENCIES = $(IMAGE_TOOLS)

check_PROGRAMS += %D%/test-tools-timed
%C%_test_tools_timed_SOURCES = $(%C%_test_tools_files) %D%/timed_main.c
%C%_test_tools_timed_LDADD = $(TEST_LIBS) $(TOOLS_LIBS)
