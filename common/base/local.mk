# common/base: sees nothing but libraries.
noinst_LIBRARIES += %D%/libbase.a
%C%_libbase_a_SOURCES = \
    %D%/asan.h \
    %D%/banned.h \
    %D%/bucket.c %D%/bucket.h \
    %D%/buf.c %D%/buf.h \
    %D%/bundle.h \
    %D%/bytes.c %D%/bytes.h \
    %D%/check.c %D%/check.h \
    %D%/checksum.c %D%/checksum.h \
    %D%/chunk.c %D%/chunk.h \
    %D%/clamp.h \
    %D%/conf.c %D%/conf.h \
    %D%/descriptors.c %D%/descriptors.h \
    %D%/dir.c %D%/dir.h \
    %D%/err.c %D%/err.h %D%/err.tbl \
    %D%/escape.c %D%/escape.h \
    %D%/kernel.c %D%/kernel.h \
    %D%/latency.c %D%/latency.h \
    %D%/layout.c %D%/layout.h \
    %D%/lease_margin.h \
    %D%/ledger.c %D%/ledger.h \
    %D%/level.c %D%/level.h \
    %D%/list.h \
    %D%/lmdb_lock.c %D%/lmdb_lock.h \
    %D%/lmdb_releases.h \
    %D%/locked_file.c %D%/locked_file.h \
    %D%/log.c %D%/log.h \
    %D%/map.c %D%/map.h \
    %D%/memory.c %D%/memory.h \
    %D%/metrics.h \
    %D%/mount_sync.c %D%/mount_sync.h \
    %D%/prng.c %D%/prng.h \
    %D%/retention.c %D%/retention.h \
    %D%/span.c %D%/span.h \
    %D%/slice.h \
    %D%/stripe.c %D%/stripe.h \
    %D%/tolerance.c %D%/tolerance.h \
    %D%/zone.c %D%/zone.h \
    %D%/wall.c %D%/wall.h \
    %D%/write_out.c %D%/write_out.h \
    %D%/xalloc.h
