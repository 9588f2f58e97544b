# metaserver/sessions: the leader's side of its clients.
noinst_LIBRARIES += %D%/libsessions.a
%C%_libsessions_a_SOURCES = \
    %D%/answers.c %D%/answers.h \
    %D%/auditing.c %D%/auditing.h \
    %D%/changes.c %D%/changes.h \
    %D%/complete_marks.c %D%/complete_marks.h \
    %D%/delegs.c %D%/delegs.h \
    %D%/export_ceiling.c %D%/export_ceiling.h \
    %D%/freezing.c %D%/freezing.h \
    %D%/key_limits.c %D%/key_limits.h \
    %D%/leasing.c %D%/leasing.h \
    %D%/locks.c %D%/locks.h \
    %D%/obstacles.c %D%/obstacles.h \
    %D%/pausing.c %D%/pausing.h \
    %D%/previous_release.c %D%/previous_release.h \
    %D%/private_inodes.c %D%/private_inodes.h \
    %D%/quota_moves.c %D%/quota_moves.h \
    %D%/quotas.c %D%/quotas.h \
    %D%/session_figures.c %D%/session_figures.h \
    %D%/session_files.c \
    %D%/session_progress.c \
    %D%/sessions.c %D%/sessions.h \
    %D%/stamping.c %D%/stamping.h \
    %D%/state.h \
    %D%/sweep.c %D%/sweep.h \
    %D%/term.c \
    %D%/visits.c %D%/visits.h
