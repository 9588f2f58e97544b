# metaserver: the daemon around its rooms.
sbin_PROGRAMS += %D%/cairn-metaserver
%C%_cairn_metaserver_SOURCES = \
    %D%/bootstrap.c \
    %D%/clients.c \
    %D%/daemon.h \
    %D%/limits.c \
    %D%/machines.c \
    %D%/main.c \
    %D%/maintenance.c \
    %D%/member.c \
    %D%/requests.c %D%/requests.tbl \
    %D%/mirrors.c \
    %D%/own_snapshots.c \
    %D%/schedule.c \
    %D%/server.c \
    %D%/state_hash.c \
    %D%/status.c %D%/status_tolerance.c \
    %D%/upgrade.c
%C%_cairn_metaserver_LDADD = metaserver/backup/libbackup.a \
    metaserver/chunkservers/libchunkservers.a metaserver/background/libbackground.a metaserver/jobs/libjobs.a \
    metaserver/mover/libmover.a metaserver/targets/libtargets.a metaserver/sessions/libsessions.a metaserver/node/libnode.a \
    metaserver/driver/libdriver.a metaserver/store/libmetastore.a metaserver/cluster/libcluster.a metaserver/leases/libleases.a \
    metaserver/raft/libraft.a metaserver/fs/libfs.a common/ring/libring.a $(NET_LIBS) $(LMDB_LIBS)
