# client: all that mounts and tools do with a cluster. One library, because a test replaces parts of it by link order.
noinst_LIBRARIES += %D%/libclient.a
%C%_libclient_a_SOURCES = \
    %D%/address.c \
    %D%/blocking.c \
    %D%/blocking_file.c \
    %D%/blocking_meta.c \
    %D%/blocking_private.h \
    %D%/client.c \
    %D%/revert.c %D%/revert.h \
    %D%/session.c %D%/session.h \
    %D%/succession.c \
    %D%/api/blocking.h \
    %D%/api/client.h \
    %D%/api/page_cache.h \
    %D%/api/range.h \
    %D%/api/succession.h \
    %D%/api/trace_ioctl.h \
    %D%/api/trash_ioctl.h \
    %D%/api/write_out_ioctl.h \
    %D%/chunk/chunk_checked.c %D%/chunk/chunk_checked.h \
    %D%/chunk/chunk_crc.c \
    %D%/chunk/chunk_io.c %D%/chunk/chunk_io.h %D%/chunk/chunk_shard.h \
    %D%/chunk/chunk_packed.c \
    %D%/chunk/chunk_peer.c \
    %D%/core/clock.c %D%/core/clock.h \
    %D%/core/inode.c %D%/core/inode.h \
    %D%/core/kept.c %D%/core/kept.h \
    %D%/core/load.c %D%/core/load.h \
    %D%/core/loss_bits.c %D%/core/loss_bits.h \
    %D%/core/meta_call.c %D%/core/meta_call.h \
    %D%/core/previous_release.h \
    %D%/core/meta_op.c %D%/core/meta_op.h \
    %D%/core/queue.c %D%/core/queue.h \
    %D%/core/state.c %D%/core/state.h \
    %D%/core/table.c %D%/core/table.h \
    %D%/core/tail.c %D%/core/tail.h \
    %D%/core/upcalls.h \
    %D%/file/atime.c \
    %D%/file/attr.c %D%/file/attr.h \
    %D%/file/close_behind.c \
    %D%/file/commit.c \
    %D%/file/credit.c %D%/file/credit.h \
    %D%/file/data.c %D%/file/data.h \
    %D%/file/deleg_calls.c \
    %D%/file/deleg_driver.c %D%/file/deleg_driver.h \
    %D%/file/deleg_open.c \
    %D%/file/deleg_private.h \
    %D%/file/file.c %D%/file/file.h \
    %D%/file/flush.c \
    %D%/file/flush.h \
    %D%/file/gate.c \
    %D%/file/map_load.c %D%/file/map_load.h \
    %D%/file/page_cache.c \
    %D%/file/pause_driver.c %D%/file/pause_driver.h \
    %D%/file/read.c \
    %D%/file/read_ahead.c \
    %D%/file/reserve.c \
    %D%/file/resize.c \
    %D%/file/resize.h \
    %D%/file/resend.c %D%/file/resend.h \
    %D%/file/clone.c \
    %D%/file/cow.c \
    %D%/file/seek.c \
    %D%/file/sync/flush_sync.c \
    %D%/file/sync/mark.c \
    %D%/file/sync/unflushed.c \
    %D%/file/write.c \
    %D%/file/write_room.c \
    %D%/file/write_buf.c \
    %D%/file/write_send.c \
    %D%/ops/lock.c \
    %D%/ops/lock_deleg.c %D%/ops/lock_deleg.h \
    %D%/ops/names.c %D%/api/names.h %D%/api/cluster_time.h \
    %D%/ops/namespace.c \
    %D%/ops/open.c \
    %D%/ops/put.c \
    %D%/ops/open_ahead.c %D%/ops/open_ahead.h \
    %D%/ops/ops.h \
    %D%/ops/readdir.c \
    %D%/ops/rename.c \
    %D%/ops/replicas.c \
    %D%/ops/setattr.c \
    %D%/ops/dir_deleg.c %D%/ops/dir_deleg.h \
    %D%/ops/trash.c \
    %D%/ops/write_behind.c %D%/ops/write_behind.h \
    %D%/ops/write_behind_attr.c %D%/ops/write_behind_private.h \
    %D%/ops/xattr.c \
    %D%/pure/attr_cache.c %D%/pure/attr_cache.h \
    %D%/pure/attr_cache_names.c %D%/pure/attr_cache_private.h \
    %D%/pure/busiest.c %D%/pure/busiest.h \
    %D%/pure/byte_set.c %D%/pure/byte_set.h \
    %D%/pure/chunk_map.c %D%/pure/chunk_map.h \
    %D%/pure/chunk_state.c %D%/pure/chunk_state.h \
    %D%/pure/deleg.c %D%/pure/deleg.h \
    %D%/pure/resend_base.c %D%/pure/resend_base.h \
    %D%/pure/op.c %D%/pure/op.h \
    %D%/pure/open_order.c %D%/pure/open_order.h \
    %D%/pure/participant.c %D%/pure/participant.h
