# chunkserver: the disks of one process. libchunkserver.a holds all but main.
noinst_LIBRARIES += %D%/libchunkserver.a
%C%_libchunkserver_a_SOURCES = \
    %D%/daemon.c \
    %D%/daemon.h \
    %D%/options.c \
    %D%/options.h

CHUNKSERVER_LIBS = %D%/libchunkserver.a chunkserver/target/libtarget.a chunkserver/chain/libchain.a \
    chunkserver/code/libcode.a chunkserver/store/libstore.a common/net/libnet.a $(RING_LIBS) $(EVENT_LIBS) $(LMDB_LIBS)

sbin_PROGRAMS += %D%/cairn-chunkserver
%C%_cairn_chunkserver_SOURCES = %D%/main.c
%C%_cairn_chunkserver_LDADD = $(CHUNKSERVER_LIBS)
