# metaserver/cluster: the planners, pure; sees base, wire, ring and metaserver/fs.
noinst_LIBRARIES += %D%/libcluster.a
%C%_libcluster_a_SOURCES = \
    %D%/aside.c \
    %D%/balance.c %D%/balance.h \
    %D%/blocked.c \
    %D%/capacity.c \
    %D%/census.c %D%/census.h \
    %D%/cluster_ring.c %D%/cluster_ring.h \
    %D%/code_plan.c %D%/code_plan.h \
    %D%/distance.c \
    %D%/drain_plan.c %D%/drain_plan.h \
    %D%/full_disk.c \
    %D%/limits.c \
    %D%/maintenance.c %D%/maintenance.h \
    %D%/plan.c %D%/plan.h \
    %D%/plan_private.h \
    %D%/replace.c \
    %D%/room.c %D%/room.h \
    %D%/summary.c %D%/summary.h \
    %D%/tolerances.c %D%/tolerances.h \
    %D%/trash_plan.c %D%/trash_plan.h \
    %D%/trash_purge_wait.c %D%/trash_purge_wait.h \
    %D%/trash_round.c %D%/trash_round.h \
    %D%/trash_writers.c %D%/trash_writers.h
