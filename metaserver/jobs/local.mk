# metaserver/jobs: drains, changes of layout and cooling at the leader.
noinst_LIBRARIES += %D%/libjobs.a
%C%_libjobs_a_SOURCES = \
    %D%/bundling.c %D%/bundling.h %D%/bundling_state.h %D%/bundling_tasks.c %D%/bundlings.c \
    %D%/compaction_need.c %D%/compaction_need.h \
    %D%/cooling.c %D%/cooling.h \
    %D%/copy_tasks.c %D%/copy_tasks.h \
    %D%/job_rates.c %D%/job_rates.h \
    %D%/job_requests.c %D%/job_requests.h \
    %D%/jobs.c %D%/jobs.h \
    %D%/jobs_text.c %D%/jobs_text.h \
    %D%/layout_job.c %D%/layout_job.h \
    %D%/layout_job_assert.c \
    %D%/layout_job_file.c %D%/layout_job_file.h \
    %D%/layout_job_set.c %D%/layout_job_set.h \
    %D%/layout_run.c %D%/layout_run.h \
    %D%/packer.c %D%/packer.h \
    %D%/readiness.c %D%/readiness.h \
    %D%/reconciler.c %D%/reconciler.h \
    %D%/rewrite.c %D%/rewrite.h
