# metaserver/chunkservers: the leader's side of the chunkservers.
noinst_LIBRARIES += %D%/libchunkservers.a
%C%_libchunkservers_a_SOURCES = \
    %D%/allowlist.c %D%/allowlist.h \
    %D%/chunkservers.h \
    %D%/heartbeat.c \
    %D%/previous_release.h \
    %D%/registration.c \
    %D%/shard_reports.c \
    %D%/term.c
