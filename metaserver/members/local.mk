# metaserver/members: the metaservers as members of the cluster.
noinst_LIBRARIES += %D%/libmembers.a
%C%_libmembers_a_SOURCES = \
    %D%/bootstrap.c %D%/bootstrap.h \
    %D%/machines.c %D%/machines.h \
    %D%/maintenance.c %D%/maintenance.h \
    %D%/member.c %D%/member.h \
    %D%/member_list.c %D%/member_list.h \
    %D%/state_hash.c %D%/state_hash.h \
    %D%/upgrade.c %D%/upgrade.h
