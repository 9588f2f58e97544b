# metaserver/background: the leader's work that always runs.
noinst_LIBRARIES += %D%/libbackground.a
%C%_libbackground_a_SOURCES = \
    %D%/dead_chunks.c %D%/dead_chunks.h \
    %D%/expiry.c %D%/expiry.h \
    %D%/file_check.c %D%/file_check.h \
    %D%/garbage.c %D%/garbage.h \
    %D%/planning.c %D%/planning.h \
    %D%/restoring.c %D%/restoring.h \
    %D%/returns.c %D%/returns.h \
    %D%/schedule.c %D%/schedule.h \
    %D%/time_jumps.c %D%/time_jumps.h \
    %D%/unflushed_tails.c %D%/unflushed_tails.h
