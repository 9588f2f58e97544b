# chunkserver/code: sees common/base. Pure.
noinst_LIBRARIES += %D%/libcode.a
%C%_libcode_a_SOURCES = \
    %D%/code.c %D%/code.h \
    %D%/group.c %D%/group.h
