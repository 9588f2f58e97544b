# metaserver/access: what a client's key may do, and how much.
noinst_LIBRARIES += %D%/libaccess.a
%C%_libaccess_a_SOURCES = \
    %D%/clients.c %D%/clients.h \
    %D%/limits.c %D%/limits.h \
    %D%/mirrors.c %D%/mirrors.h \
    %D%/needs.h \
    %D%/own_snapshots.c %D%/own_snapshots.h \
    %D%/request_edit.c %D%/request_edit.h \
    %D%/rights.c %D%/rights.h
