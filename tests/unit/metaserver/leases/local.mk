# Unit tests of metaserver/leases.
check_PROGRAMS += %D%/test-metaserver-leases
%C%_test_metaserver_leases_SOURCES = %D%/test_deleg_table.c %D%/test_leases.c %D%/test_leases.h \
    %D%/test_pause.c client/pure/participant.c
%C%_test_metaserver_leases_LDADD = $(TEST_LIBS) metaserver/leases/libleases.a $(WIRE_LIBS)
