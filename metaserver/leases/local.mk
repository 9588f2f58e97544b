# metaserver/leases: who keeps what in memory, pure; sees base and wire.
noinst_LIBRARIES += %D%/libleases.a
%C%_libleases_a_SOURCES = \
    %D%/deleg_table.c %D%/deleg_table.h %D%/deleg_table_assert.c %D%/deleg_table_private.h \
    %D%/deleg_table_waits.c \
    %D%/keepers.c %D%/keepers.h \
    %D%/leases.c %D%/leases.h \
    %D%/pause.c %D%/pause.h
