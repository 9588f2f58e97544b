# Unit tests of chunkserver.
IN_WORLD += %D%/test-chunkserver
%C%_test_chunkserver_SOURCES =
# The second copy of the image is the worker of test_journal_model.c.
%C%_test_chunkserver_LDADD = %D%/test-chunkserver.img %D%/test-chunkserver.img $(WORLD_LIBS) $(CUNIT_LIBS)
EXTRA_PROGRAMS += %D%/test-chunkserver.img
%C%_test_chunkserver_img_SOURCES = \
    %D%/faults.c %D%/faults.h \
    %D%/fixture.c %D%/fixture.h \
    %D%/hold.c %D%/hold.h \
    %D%/leader.c \
    %D%/main.c \
    %D%/suites.h \
    %D%/test_bad_disk.c \
    %D%/test_cluster.c \
    %D%/test_copy_tasks.c \
    %D%/test_coroutines.c \
    %D%/test_dead_chunks.c \
    %D%/test_daemon.c \
    %D%/test_device.c \
    %D%/test_stray.c \
    %D%/test_allowlist.c \
    %D%/test_journal.c \
    %D%/test_journal_model.c \
    %D%/test_lease.c \
    %D%/test_life.c \
    %D%/test_load.c \
    %D%/test_losses.c \
    %D%/test_options.c \
    %D%/test_power_cuts.c \
    %D%/test_returns.c \
    %D%/test_cow.c \
    %D%/test_views.c
%C%_test_chunkserver_img_LDADD = $(TEST_LIBS) $(CHUNKSERVER_LIBS)
%C%_test_chunkserver_img_LINK = $(IMAGE_LINK) --wrap=task_wait --wrap=adopt_export
EXTRA_%C%_test_chunkserver_img_DEPENDENCIES = $(IMAGE_TOOLS)
