# chunkserver/chain: sees common/base, common/wire, common/ring. Pure.
noinst_LIBRARIES += %D%/libchain.a
%C%_libchain_a_SOURCES = \
    %D%/accept.c \
    %D%/chain.c \
    %D%/chain.h \
    %D%/chain_internal.h \
    %D%/check.c \
    %D%/chunk.c \
    %D%/entry.c \
    %D%/allowlist.c \
    %D%/allowlist.h \
    %D%/lease.c \
    %D%/lease.h \
    %D%/op.c \
    %D%/order.c \
    %D%/own_store.c \
    %D%/pace.c \
    %D%/permits.c \
    %D%/permits.h \
    %D%/proof.c \
    %D%/read.c \
    %D%/resync.c \
    %D%/resync_copy.c \
    %D%/resync_dirty.c \
    %D%/resync_target.c \
    %D%/send.c \
    %D%/shard.c \
    %D%/views.c \
    %D%/views.h
