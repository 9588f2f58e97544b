# Unit tests of chunkserver/store.
%C%_test_chunkserver_store_files = \
    %D%/faults.c %D%/faults.h \
    %D%/fixture.c %D%/fixture.h \
    %D%/steps.h \
    %D%/suites.h \
    %D%/test_bad_disk.c \
    %D%/test_changes.c \
    %D%/test_crash.c \
    %D%/loop_disk.c %D%/loop_disk.h \
    %D%/test_disk.c \
    %D%/test_kernel.c \
    %D%/test_faults.c \
    %D%/test_import.c \
    %D%/test_index.c \
    %D%/test_kill.c \
    %D%/test_left.c \
    %D%/test_lost.c \
    %D%/test_names.c \
    %D%/test_strays.c \
    %D%/test_store.c \
    %D%/test_threads.c
check_PROGRAMS += %D%/test-chunkserver-store
%C%_test_chunkserver_store_SOURCES = $(%C%_test_chunkserver_store_files) %D%/main.c
%C%_test_chunkserver_store_LDADD = $(TEST_LIBS) $(STORE_LIBS)
check_PROGRAMS += %D%/test-chunkserver-store-timed
%C%_test_chunkserver_store_timed_SOURCES = $(%C%_test_chunkserver_store_files) %D%/timed_main.c
%C%_test_chunkserver_store_timed_LDADD = $(TEST_LIBS) $(STORE_LIBS)
