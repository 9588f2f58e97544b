# Helpers shared by all tests.
check_LIBRARIES = tests/lib/libtest.a
tests_lib_libtest_a_SOURCES = tests/lib/tap.c tests/lib/tap.h \
    tests/lib/founded.h tests/lib/setting.h tests/lib/test_key.c tests/lib/test_key.h

# Makes many names fast.
check_PROGRAMS += %D%/load-names
%C%_load_names_SOURCES = %D%/load_names.c
%C%_load_names_LDADD = $(CLIENT_LIBS)
# A library to preload: it makes chosen calls to the disk fail or hang.
check_PROGRAMS += %D%/fail_at.so
%C%_fail_at_so_SOURCES = %D%/fail_at.c %D%/fail_at.h
%C%_fail_at_so_CFLAGS = $(CAIRN_CFLAGS) -fPIC
%C%_fail_at_so_LDFLAGS = -shared
%C%_fail_at_so_LDADD = -ldl
