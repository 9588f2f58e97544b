# fuse: the mount. A library of its own for the tests, and the program.
noinst_LIBRARIES += %D%/libfuseroom.a
%C%_libfuseroom_a_SOURCES = \
    %D%/bdi.c %D%/bdi.h \
    %D%/caller.c %D%/caller.h \
    %D%/convert.c %D%/convert.h \
    %D%/directory.c %D%/directory.h \
    %D%/estale.c %D%/estale.h \
    %D%/fence.c %D%/fence.h \
    %D%/holder.c %D%/holder.h \
    %D%/mount.c %D%/mount.h \
    %D%/moved.c %D%/moved.h \
    %D%/notifier.c %D%/notifier.h \
    %D%/notify.c %D%/notify.h \
    %D%/ops.h %D%/ops_dir.c %D%/ops_file.c %D%/ops_lock.c %D%/ops_meta.c %D%/ops_trash.c %D%/ops_xattr.c \
    %D%/options.c %D%/options.h \
    %D%/raw.c %D%/raw.h \
    %D%/refusal.c %D%/refusal.h \
    %D%/remount.c %D%/remount.h \
    %D%/removers.c %D%/removers.h \
    %D%/request.c %D%/request.h \
    %D%/size_watch.c %D%/size_watch.h \
    %D%/state.h \
    %D%/timing.c %D%/timing.h \
    %D%/title.c %D%/title.h \
    %D%/unmount.c %D%/unmount.h \
    %D%/watcher.c %D%/watcher.h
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
