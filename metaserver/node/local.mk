# metaserver/node: one metaserver at work on the state.
noinst_LIBRARIES += %D%/libnode.a
%C%_libnode_a_SOURCES = \
    %D%/apply.c \
    %D%/checkpoint.c \
    %D%/checkpoint_members.c \
    %D%/checkpoint_due.h \
    %D%/clocks.c %D%/clocks.h \
    %D%/database_fault.c \
    %D%/database_mark.c \
    %D%/database_writeback.c \
    %D%/fsck.c %D%/fsck.h \
    %D%/leader.c \
    %D%/metaserver.h \
    %D%/options.h \
    %D%/outdated.c %D%/outdated.h \
    %D%/propose.c \
    %D%/queries.c %D%/queries.h \
    %D%/space.c \
    %D%/start.c %D%/start.h
