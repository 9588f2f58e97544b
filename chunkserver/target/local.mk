# chunkserver/target: one disk, served.
noinst_LIBRARIES += %D%/libtarget.a
%C%_libtarget_a_SOURCES = \
    %D%/disk_target.c %D%/disk_target.h \
    %D%/directory.c \
    %D%/heartbeat.c \
    %D%/private.h \
    %D%/requests.c %D%/requests.tbl \
    %D%/starting.c \
    %D%/cold/cold.h \
    %D%/cold/fetch.c \
    %D%/cold/backfill.c \
    %D%/cold/load.c \
    %D%/cold/part_build.c \
    %D%/cold/read.c \
    %D%/copy/bundler.c %D%/copy/bundler.h \
    %D%/copy/cloner.c \
    %D%/copy/copier.c %D%/copy/copier.h \
    %D%/copy/copy.c %D%/copy/copy.h \
    %D%/copy/copy_tasks.c \
    %D%/copy/cow.c \
    %D%/copy/draft.c %D%/copy/draft.h \
    %D%/repair/dead_chunks.c \
    %D%/repair/differences.c \
    %D%/repair/kept_table.c \
    %D%/repair/losses.c \
    %D%/repair/lost_bundles.c \
    %D%/repair/orphans.c \
    %D%/repair/peer_run.c %D%/repair/peer_run.h \
    %D%/repair/repair_state.c %D%/repair/repair.h \
    %D%/repair/repair.c \
    %D%/repair/scrub.c \
    %D%/repair/small_file.c %D%/repair/small_file.h \
    %D%/repair/stray.c \
    %D%/repair/stray_offer.c \
    %D%/repair/survey.c \
    %D%/serve/admission.h \
    %D%/serve/adopt.c \
    %D%/serve/bench.c \
    %D%/serve/ceilings.c \
    %D%/serve/chain_driver.c \
    %D%/serve/checks.c \
    %D%/serve/co.c %D%/serve/co.h \
    %D%/serve/config.h \
    %D%/serve/deletes.c \
    %D%/serve/device.c %D%/serve/device.h \
    %D%/serve/hashes.c %D%/serve/hashes.h \
    %D%/serve/housekeeping.c \
    %D%/serve/late_flush.c \
    %D%/serve/peers.c \
    %D%/serve/pending.c \
    %D%/serve/previous_release.h \
    %D%/serve/reports.c \
    %D%/serve/serve.h \
    %D%/serve/state.h \
    %D%/serve/store_actions.c \
    %D%/serve/store_work.c \
    %D%/serve/session_check.c \
    %D%/serve/table.c \
    %D%/serve/upcalls.h \
    %D%/serve/permit_requests.c \
    %D%/serve/write_batch.c %D%/serve/write_batch.h \
    %D%/serve/write_crcs.c
