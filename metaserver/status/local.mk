# metaserver/status: what the leader reports about the cluster.
noinst_LIBRARIES += %D%/libstatus.a
%C%_libstatus_a_SOURCES = \
    %D%/client_list.c %D%/client_list.h \
    %D%/status.c %D%/status.h \
    %D%/status_tolerance.c %D%/status_tolerance.h
