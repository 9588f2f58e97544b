# The world: hosts, disks, a network and processes on a virtual clock (docs/internals/testing.md).
check_LIBRARIES += %D%/libworld.a
%C%_libworld_a_SOURCES = \
    %D%/description.c %D%/description.h \
    %D%/disk.c %D%/disk.h \
    %D%/fiber.c %D%/fiber.h \
    %D%/files.c %D%/files.h \
    %D%/heap.c %D%/heap.h \
    %D%/host.c %D%/host.h \
    %D%/image.c %D%/image.h \
    %D%/inode.c %D%/inode.h \
    %D%/memento.c \
    %D%/net.c %D%/net.h \
    %D%/path.c %D%/path.h \
    %D%/process.c %D%/process.h %D%/process_private.h \
    %D%/sanitizer.h \
    %D%/tcp.c %D%/tcp.h \
    %D%/thread.c %D%/thread.h \
    %D%/unit_main.c \
    %D%/world.c %D%/world.h \
    %D%/libc/descriptor.c \
    %D%/libc/event.c \
    %D%/libc/file.c \
    %D%/libc/listing.c \
    %D%/libc/memory.c \
    %D%/libc/name.c \
    %D%/libc/program.c \
    %D%/libc/pthread.c \
    %D%/libc/socket.c \
    %D%/libc/stream.c \
    %D%/libc/sys.h \
    %D%/libc/time.c

# The programs in the world. They are tests only where configure has found what an image needs.
IN_WORLD =
if HAVE_WORLD
check_PROGRAMS += $(IN_WORLD)
endif

# A program in the world links its images, and then these.
WORLD_LIBS = %D%/libworld.a $(BASE_LIBS) $(JANSSON_LIBS)

# To make, an image is a program with another linker.
IMAGE_LINK = $(srcdir)/%D%/image.sh $@ "$(CC)" %D%/libworld.a
IMAGE_TOOLS = %D%/libworld.a %D%/image.sh %D%/image.ld %D%/passes.txt

EXTRA_PROGRAMS += %D%/metaserver.img
%C%_metaserver_img_SOURCES = $(metaserver_cairn_metaserver_SOURCES)
%C%_metaserver_img_LDADD = $(metaserver_cairn_metaserver_LDADD)
%C%_metaserver_img_LINK = $(IMAGE_LINK)
EXTRA_%C%_metaserver_img_DEPENDENCIES = $(IMAGE_TOOLS)
