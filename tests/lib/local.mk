# Helpers shared by all tests.
check_LIBRARIES = tests/lib/libtest.a
tests_lib_libtest_a_SOURCES = tests/lib/tap.c tests/lib/tap.h \
    tests/lib/founded.h tests/lib/setting.h tests/lib/test_key.c tests/lib/test_key.h

# Makes many names fast.
check_PROGRAMS += %D%/load-names
%C%_load_names_SOURCES = %D%/load_names.c
%C%_load_names_LDADD = $(CLIENT_LIBS)
# A library to preload: it delays the calls to one disk.
check_PROGRAMS += %D%/slow_disk.so
%C%_slow_disk_so_SOURCES = %D%/slow_disk.c
%C%_slow_disk_so_CFLAGS = $(CAIRN_CFLAGS) -fPIC
%C%_slow_disk_so_LDFLAGS = -shared
%C%_slow_disk_so_LDADD = -ldl
# A model of a hard disk, and a generator of aged indexes.
check_PROGRAMS += %D%/hard-disk %D%/age-index
%C%_hard_disk_SOURCES = %D%/hard_disk.c
%C%_hard_disk_CFLAGS = $(AM_CFLAGS) $(FUSE_CFLAGS)
%C%_hard_disk_LDADD = $(BASE_LIBS) $(FUSE_LIBS) -lm
%C%_age_index_SOURCES = %D%/age_index.c
%C%_age_index_LDADD = chunkserver/target/libtarget.a chunkserver/store/libstore.a $(LMDB_LIBS) $(RING_LIBS)
