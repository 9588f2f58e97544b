# metaserver/mover: the leader moves sealed chunks into new bundles.
noinst_LIBRARIES += %D%/libmover.a
%C%_libmover_a_SOURCES = \
    %D%/bundling.c %D%/bundling.h \
    %D%/bundling_tasks.c \
    %D%/bundlings.c \
    %D%/compaction_need.c %D%/compaction_need.h \
    %D%/cooling.c %D%/cooling.h \
    %D%/copy_tasks.c %D%/copy_tasks.h \
    %D%/job_rates.c %D%/job_rates.h \
    %D%/layout_run.c %D%/layout_run.h \
    %D%/mover.h \
    %D%/packer.c %D%/packer.h \
    %D%/readiness.c %D%/readiness.h \
    %D%/reconciler.c %D%/reconciler.h \
    %D%/rewrite.c %D%/rewrite.h
