# metaserver: the daemon around its rooms.
sbin_PROGRAMS += %D%/cairn-metaserver
%C%_cairn_metaserver_SOURCES = \
    %D%/daemon.h \
    %D%/main.c \
    %D%/requests.c %D%/requests.tbl \
    %D%/server.c
%C%_cairn_metaserver_LDADD = metaserver/status/libstatus.a metaserver/members/libmembers.a \
    metaserver/access/libaccess.a metaserver/backup/libbackup.a metaserver/migrate/libmigrate.a \
    metaserver/chunkservers/libchunkservers.a metaserver/background/libbackground.a metaserver/jobs/libjobs.a \
    metaserver/mover/libmover.a metaserver/targets/libtargets.a metaserver/sessions/libsessions.a metaserver/node/libnode.a \
    metaserver/driver/libdriver.a metaserver/store/libmetastore.a metaserver/cluster/libcluster.a metaserver/leases/libleases.a \
    metaserver/raft/libraft.a metaserver/fs/libfs.a common/ring/libring.a $(NET_LIBS) $(LMDB_LIBS)
