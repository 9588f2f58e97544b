# metaserver/backup: recovery, restore and dumps.
noinst_LIBRARIES += %D%/libbackup.a
%C%_libbackup_a_SOURCES = \
    %D%/backup.h \
    %D%/dump.c \
    %D%/exchange.c %D%/exchange.h \
    %D%/log_survey.c %D%/log_survey.h \
    %D%/migration.c %D%/migration.h \
    %D%/migration_wait.c \
    %D%/new_history.c \
    %D%/recover.c \
    %D%/restore.c \
    %D%/restore_bundles.c %D%/restore_bundles.h \
    %D%/restore_chunks.c \
    %D%/restore_parts.c %D%/restore_parts.h \
    %D%/restore_survey.c
