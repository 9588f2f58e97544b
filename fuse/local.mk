# fuse: the mount. A library of its own for the tests, and the program.
noinst_LIBRARIES += %D%/libfuseroom.a
%C%_libfuseroom_a_SOURCES = \
    %D%/mount.c %D%/mount.h \
    %D%/stall_log.c %D%/stall_log.h \
    %D%/succession.c %D%/succession.h \
    %D%/trial.c %D%/trial.h \
    %D%/kernel/barrier.c %D%/kernel/barrier.h \
    %D%/kernel/bulk_replies.c %D%/kernel/bulk_replies.h \
    %D%/kernel/estale.c %D%/kernel/estale.h \
    %D%/kernel/invalidate.c %D%/kernel/invalidate.h \
    %D%/kernel/moved.c %D%/kernel/moved.h \
    %D%/kernel/notifier.c %D%/kernel/notifier.h \
    %D%/kernel/protocol.c %D%/kernel/protocol.h \
    %D%/kernel/replies.c %D%/kernel/replies.h \
    %D%/kernel/side_replies.c %D%/kernel/side_replies.h \
    %D%/kernel/timing.c %D%/kernel/timing.h \
    %D%/ops/caller.c %D%/ops/caller.h \
    %D%/ops/convert.c %D%/ops/convert.h \
    %D%/ops/directory.c %D%/ops/directory.h \
    %D%/ops/lock_filter.c %D%/ops/lock_filter.h \
    %D%/ops/held_reads.c %D%/ops/held_reads.h \
    %D%/ops/holder.c %D%/ops/holder.h \
    %D%/ops/kept.h \
    %D%/ops/namer.c %D%/ops/namer.h \
    %D%/ops/ops.h \
    %D%/ops/ops_dir.c \
    %D%/ops/ops_clone.c \
    %D%/ops/ops_file.c \
    %D%/ops/ops_lock.c \
    %D%/ops/ops_meta.c \
    %D%/ops/ops_mount.c \
    %D%/ops/ops_open.c \
    %D%/ops/ops_seek.c \
    %D%/ops/ops_trash.c \
    %D%/ops/ops_xattr.c \
    %D%/ops/removers.c %D%/ops/removers.h \
    %D%/ops/respond.c %D%/ops/respond.h \
    %D%/ops/request.c %D%/ops/request.h \
    %D%/ops/size_watch.c %D%/ops/size_watch.h \
    %D%/ops/state.h \
    %D%/ops/trace.c %D%/ops/trace.h \
    %D%/ops/write_backs.c %D%/ops/write_backs.h \
    %D%/process/anchor.c %D%/process/anchor.h \
    %D%/process/inheritance.c %D%/process/inheritance.h \
    %D%/process/options.c %D%/process/options.h \
    %D%/process/remount.c %D%/process/remount.h \
    %D%/process/replace.c %D%/process/replace.h \
    %D%/process/supervisor.c %D%/process/supervisor.h \
    %D%/process/title.c %D%/process/title.h \
    %D%/process/tuning.c %D%/process/tuning.h \
    %D%/process/unmount.c %D%/process/unmount.h
%C%_libfuseroom_a_CFLAGS = $(AM_CFLAGS) $(FUSE_CFLAGS)

dist_sbin_SCRIPTS = %D%/mount.cairn %D%/umount.fuse.cairn
sbin_PROGRAMS += %D%/cairn-mount
%C%_cairn_mount_SOURCES = %D%/main.c
%C%_cairn_mount_CFLAGS = $(AM_CFLAGS) $(FUSE_CFLAGS)
%C%_cairn_mount_LDADD = %D%/libfuseroom.a $(CLIENT_LIBS) $(FUSE_LIBS)

# A mount that is there has the type fuse.cairn: mount(8) looks for this name to remount it.
install-exec-hook:
	ln -sf mount.cairn $(DESTDIR)$(sbindir)/mount.fuse.cairn
uninstall-hook:
	rm -f $(DESTDIR)$(sbindir)/mount.fuse.cairn
