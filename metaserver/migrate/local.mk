# metaserver/migrate: the metadata of earlier releases.
noinst_LIBRARIES += %D%/libmigrate.a
%C%_libmigrate_a_SOURCES = \
    %D%/migrate.h \
    %D%/replay.c %D%/replay.h \
    %D%/retired_commands.c \
    %D%/steps.c
