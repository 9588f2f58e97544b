# Programs of single integration tests.
# Of t0101: changes and lists names, a command on each line.
check_PROGRAMS += %D%/meta/names-client
%C%_meta_names_client_SOURCES = %D%/meta/names_client.c tests/lib/blocking_calls.c tests/lib/blocking_calls.h
%C%_meta_names_client_LDADD = $(CLIENT_LIBS)
# Of t0184: LMDB crashes or loops.
check_PROGRAMS += %D%/meta/crash-at.so
%C%_meta_crash_at_so_SOURCES = %D%/meta/crash_at.c
%C%_meta_crash_at_so_CFLAGS = $(CAIRN_CFLAGS) -fPIC
%C%_meta_crash_at_so_LDFLAGS = -shared
%C%_meta_crash_at_so_LDADD = -ldl
# Of t0045: each kind of message with each kind of key.
check_PROGRAMS += %D%/security/who-may
%C%_security_who_may_SOURCES = %D%/security/who_may.c
%C%_security_who_may_LDADD = $(CLIENT_LIBS)
# Of t0125 and t0126: a client with a good key and bad intentions.
check_PROGRAMS += %D%/security/hostile
%C%_security_hostile_SOURCES = %D%/security/hostile.h %D%/security/hostile.c %D%/security/hostile_aimed.c \
    %D%/security/hostile_random.c %D%/security/hostile_share.c %D%/security/hostile_snapshots.c \
    %D%/security/hostile_values.c
%C%_security_hostile_LDADD = $(CLIENT_LIBS)
# Of t0173: the power is cut after each message.
check_PROGRAMS += %D%/snapshots/cut-at.so
%C%_snapshots_cut_at_so_SOURCES = %D%/snapshots/cut_at.c
%C%_snapshots_cut_at_so_CPPFLAGS = -I$(top_srcdir)
%C%_snapshots_cut_at_so_CFLAGS = $(CAIRN_CFLAGS) -fPIC
%C%_snapshots_cut_at_so_LDFLAGS = -shared
%C%_snapshots_cut_at_so_LDADD = -ldl
