# Unit tests of tools: what can be judged without a cluster.
check_PROGRAMS += %D%/test-tools
%C%_test_tools_SOURCES = \
    %D%/copy_bench.c %D%/copy_bench.h \
    %D%/fake_leader.c %D%/fake_leader.h \
    %D%/main.c \
    %D%/test_command.c \
    %D%/test_copy_filter.c %D%/test_copy_races.c %D%/test_copy_rules.c %D%/test_copy_tree.c \
    %D%/test_dev_cluster.c \
    %D%/test_examine.c \
    %D%/test_figures.c \
    %D%/test_health.c \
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
%C%_test_tools_LDADD = $(TEST_LIBS) $(TOOLS_LIBS)
