# common/wire: sees common/base.
noinst_LIBRARIES += %D%/libwire.a
%C%_libwire_a_SOURCES = \
    %D%/audit.h \
    %D%/codec.c %D%/codec.h %D%/messages.tbl \
    %D%/cookie.c %D%/cookie.h \
    %D%/frame.c %D%/frame.h \
    %D%/load.c %D%/load.h \
    %D%/lock_row.c %D%/lock_row.h \
    %D%/details.h %D%/keeps.h %D%/mirror.h %D%/volumes.h %D%/owners.h \
    %D%/prim.c %D%/prim.h \
    %D%/types.h
