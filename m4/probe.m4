# Finds the libraries; a missing one ends configure with the name of its Debian package.
AC_DEFUN([CAIRN_NEED], [
  PKG_CHECK_MODULES([$1], [$2], [],
    [AC_MSG_ERROR([$2 was not found; on Debian: apt-get install $3])])
])
AC_DEFUN([CAIRN_NEED_PLAIN], [
  AC_CHECK_HEADER([$2], [], [AC_MSG_ERROR([$2 was not found; on Debian: apt-get install $4])])
  AC_CHECK_LIB([$3], [$5], [$1_LIBS="-l$3"],
    [AC_MSG_ERROR([lib$3 was not found; on Debian: apt-get install $4])])
  AC_SUBST([$1_LIBS])
])
# An image of tests/world has LMDB and inih inside it.
AC_DEFUN([CAIRN_PROBE_WORLD], [
  AC_MSG_CHECKING([for liblmdb.a and libinih.a])
  have_world=yes
  for archive in liblmdb.a libinih.a; do
    test -f "$($CC -print-file-name=$archive)" || have_world=no
  done
  AC_MSG_RESULT([$have_world])
  AS_IF([test $have_world = no],
    [AC_MSG_NOTICE([without them "make check" skips the tests in the world: docs/internals/testing.md])])
  AM_CONDITIONAL([HAVE_WORLD], [test $have_world = yes])
])
# Only cairn-csi needs these. Without them it is not built, unless --with-csi demands it.
AC_DEFUN([CAIRN_PROBE_CSI], [
  AC_ARG_WITH([csi], [AS_HELP_STRING([--with-csi], [build the driver for Kubernetes @<:@if its libraries are there@:>@])])
  have_csi=no
  AS_IF([test "x$with_csi" != xno], [
    AC_CHECK_PROGS([PROTOC_C], [protoc-c])
    PKG_CHECK_MODULES([CSI], [libnghttp2 libprotobuf-c >= 1.3], [test -z "$PROTOC_C" || have_csi=yes], [:])
    missing="cairn-csi cannot be built; on Debian: apt-get install libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler"
    AS_CASE([$have_csi/$with_csi], [no/yes], [AC_MSG_ERROR([$missing])], [no/*], [AC_MSG_NOTICE([$missing])])])
  AM_CONDITIONAL([HAVE_CSI], [test $have_csi = yes])
])
AC_DEFUN([CAIRN_PROBE_LIBRARIES], [
  AC_CHECK_TYPE([unsigned __int128], [],
    [AC_MSG_ERROR([the compiler has no __int128: Cairn needs a 64-bit system])])
  PKG_PROG_PKG_CONFIG([0.29])
  AS_IF([test -z "$PKG_CONFIG"],
    [AC_MSG_ERROR([pkg-config was not found; on Debian: apt-get install pkg-config])])
  CAIRN_NEED([FUSE], [fuse3 >= 3.13], [libfuse3-dev
If this system has only an older one, use the binary tarball: docs/guide/install.md])
  CAIRN_NEED([CRYPTO], [libssl >= 3.0 libcrypto >= 3.0], [libssl-dev])
  CAIRN_NEED([ZLIB], [zlib], [zlib1g-dev])
  CAIRN_NEED([EVENT], [libevent_core >= 2.1], [libevent-dev])
  CAIRN_NEED([HTTP], [libevent_extra >= 2.1], [libevent-dev])
  CAIRN_NEED([JANSSON], [jansson], [libjansson-dev])
  CAIRN_NEED_PLAIN([LMDB], [lmdb.h], [lmdb], [liblmdb-dev], [mdb_env_create])
  CAIRN_NEED_PLAIN([INIH], [ini.h], [inih], [libinih-dev], [ini_parse_stream])
  AC_CHECK_HEADER([CUnit/Basic.h], [],
    [AC_MSG_NOTICE([only "make check" needs CUnit; on Debian: apt-get install libcunit1-dev])])
  AC_SUBST([CUNIT_LIBS], [-lcunit])
  AC_CHECK_HEADER([isa-l/erasure_code.h], [AC_CHECK_LIB([isal], [ec_encode_data], [ISAL_LIBS="-lisal"])])
  AS_IF([test -z "$ISAL_LIBS"], [AC_MSG_ERROR([ISA-L is missing; on Debian: apt-get install libisal-dev])])
  AC_SUBST([ISAL_LIBS])
])
