# csi: the driver for Kubernetes. No other program links its libraries.
if HAVE_CSI
noinst_LIBRARIES += %D%/libmessages.a
nodist_%C%_libmessages_a_SOURCES = %D%/csi.pb-c.c %D%/csi.pb-c.h
%C%_libmessages_a_CFLAGS = -w $(CAIRN_SANITIZE) $(CSI_CFLAGS)
CLEANFILES += %D%/csi.pb-c.c %D%/csi.pb-c.h
# The generated macros cast const away. clang warns of that even in a system header.
%D%/csi.pb-c.h: %D%/csi.proto
	$(AM_V_GEN)$(PROTOC_C) -I$(srcdir) --c_out=. $(srcdir)/%D%/csi.proto && \
	    sed -i -e '1i #pragma GCC system_header' -e 's/(char \*)\(protobuf_c_empty_string\)/(char *)(uintptr_t)\1/g' $@
%D%/csi.pb-c.c: %D%/csi.pb-c.h ;

# Scripts find each program one directory below the top of the build.
sbin_PROGRAMS += csi/cairn-csi
csi_cairn_csi_SOURCES = \
    %D%/call.c %D%/call.h \
    %D%/child.c %D%/child.h \
    %D%/controller.c \
    %D%/create.c \
    %D%/grpc.c %D%/grpc.h \
    %D%/main.c \
    %D%/methods.c %D%/methods.h \
    %D%/node.c \
    %D%/requests.c %D%/requests.h \
    %D%/server.c %D%/server.h \
    %D%/volumes.c %D%/volumes.h
csi_cairn_csi_CFLAGS = $(AM_CFLAGS) $(CSI_CFLAGS)
csi_cairn_csi_LDADD = %D%/libmessages.a $(CLIENT_LIBS) $(CSI_LIBS)
$(csi_cairn_csi_OBJECTS): %D%/csi.pb-c.h
endif
