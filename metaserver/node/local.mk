# metaserver/node: one metaserver at work on the state.
noinst_LIBRARIES += %D%/libnode.a
%C%_libnode_a_SOURCES = \
    %D%/apply.c \
    %D%/checkpoint.c %D%/checkpoint_due.h \
    %D%/database_fault.c \
    %D%/database_mark.c \
    %D%/database_writeback.c \
    %D%/leader.c \
    %D%/leasing.c %D%/leasing.h \
    %D%/locks.c \
    %D%/metaserver.h \
    %D%/options.h \
    %D%/private_inodes.c %D%/private_inodes.h \
    %D%/propose.c \
    %D%/queries.c \
    %D%/queries.h \
    %D%/session_figures.c %D%/session_figures.h \
    %D%/quotas.c %D%/quotas.h \
    %D%/answers.c %D%/answers.h \
    %D%/session_files.c \
    %D%/session_state.h \
    %D%/sessions.c \
    %D%/space.c \
    %D%/state_hash.c \
    %D%/sums.c \
    %D%/sweep.c \
    %D%/tickets.c \
    %D%/delegs.c %D%/delegs.h
