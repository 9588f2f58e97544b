# transfer: the copy engine of `cairn cp`, `sync` and `rm`, and of the mirror.
noinst_LIBRARIES += %D%/libtransfer.a
%C%_libtransfer_a_SOURCES = \
    %D%/attributes.c \
    %D%/cluster.c %D%/cluster.h \
    %D%/cluster_file.c \
    %D%/cluster_side.c \
    %D%/copy.c %D%/copy.h \
    %D%/data.c \
    %D%/directory.c \
    %D%/entry.c %D%/entry.h \
    %D%/file.c \
    %D%/filter.c %D%/filter.h \
    %D%/jobs.c \
    %D%/links.c \
    %D%/local.c %D%/local.h \
    %D%/local_dirs.c %D%/local_dirs.h \
    %D%/local_file.c \
    %D%/over_quota.c \
    %D%/patch.c \
    %D%/put.c \
    %D%/remove.c \
    %D%/report.c %D%/report.h \
    %D%/resume.c \
    %D%/run.c \
    %D%/settle.c \
    %D%/shares.c %D%/shares.h \
    %D%/side.c %D%/side.h \
    %D%/stream.c %D%/stream.h \
    %D%/survey.c \
    %D%/transfer.h \
    %D%/xattrs.c %D%/xattrs.h
