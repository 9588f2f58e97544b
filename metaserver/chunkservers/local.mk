# metaserver/chunkservers: the leader's side of the chunkservers, and jobs.
noinst_LIBRARIES += %D%/libchunkservers.a
%C%_libchunkservers_a_SOURCES = \
    %D%/allowlist.c %D%/allowlist.h \
    %D%/cooling.c \
    %D%/layout_job.c %D%/layout_job.h \
    %D%/layout_job_assert.c \
    %D%/layout_job_file.c \
    %D%/layout_job_private.h \
    %D%/layout_job_set.c \
    %D%/copy_tasks.c \
    %D%/dead_chunks.c \
    %D%/expiry.c %D%/expiry.h \
    %D%/exports.c %D%/exports.h \
    %D%/file_check.c %D%/file_check.h \
    %D%/garbage.c %D%/garbage.h \
    %D%/job_rates.c \
    %D%/jobs.c %D%/jobs.h \
    %D%/jobs_text.c \
    %D%/returns.c %D%/returns.h \
    %D%/shard_reports.c \
    %D%/slow.c %D%/slow.h \
    %D%/targets.c %D%/targets.h \
    %D%/unflushed_tails.c %D%/unflushed_tails.h
