# Unit tests of chunkserver/code.
check_PROGRAMS += %D%/test-chunkserver-code
%C%_test_chunkserver_code_SOURCES = %D%/test_code.c
%C%_test_chunkserver_code_LDADD = $(TEST_LIBS) chunkserver/code/libcode.a $(CHAIN_LIBS)
