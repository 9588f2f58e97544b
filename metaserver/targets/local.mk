# metaserver/targets: what the leader knows of each target.
noinst_LIBRARIES += %D%/libtargets.a
%C%_libtargets_a_SOURCES = \
    %D%/ample.c %D%/ample.h \
    %D%/exports.c %D%/exports.h \
    %D%/last_figures.c %D%/last_figures.h \
    %D%/rollback_wait.c %D%/rollback_wait.h \
    %D%/slow.c %D%/slow.h \
    %D%/targets.c %D%/targets.h \
    %D%/weights.c %D%/weights.h
