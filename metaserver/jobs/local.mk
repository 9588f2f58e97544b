# metaserver/jobs: drains and changes of layout at the leader.
noinst_LIBRARIES += %D%/libjobs.a
%C%_libjobs_a_SOURCES = \
    %D%/first_replicas.c %D%/first_replicas.h \
    %D%/job_requests.c %D%/job_requests.h \
    %D%/jobs.c %D%/jobs.h \
    %D%/jobs_text.c %D%/jobs_text.h \
    %D%/layout_job.c %D%/layout_job.h \
    %D%/layout_job_assert.c \
    %D%/layout_job_file.c %D%/layout_job_file.h \
    %D%/layout_job_set.c %D%/layout_job_set.h
