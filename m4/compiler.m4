# Refuses an old compiler, and starts CAIRN_CFLAGS with the flags that the code relies on.
# AC_PROG_CC may append a -std to CC. Ours comes later on each command line, and so it counts.
# packaging/install-packages.sh checks the same versions.
AC_DEFUN([CAIRN_COMPILER], [
  AC_MSG_CHECKING([whether $CC is GCC 16, clang 22 or later])
  AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[
#if defined __clang__ ? __clang_major__ < 22 : __GNUC__ < 16
#error too old
#endif]])], [AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no])
    AC_MSG_ERROR([Cairn needs GCC 16 or later, or clang 22 or later, but $CC is: $($CC --version | sed 1q)
If you have one, name it: CC=gcc-16 or CC=clang-22. To get one, see "Getting a compiler" in docs/guide/install.md])])

  # Without -fzero-init-padding-bits, GCC leaves padding and the rest of a union unset in `= {0}`,
  # but Cairn compares and hashes such structs. clang lacks that flag, and always clears them.
  CAIRN_CFLAGS="-std=gnu23 -fno-strict-aliasing -fno-omit-frame-pointer"
  AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[
#ifndef __clang__
#error GCC
#endif]])], [is_clang=yes], [is_clang=no; CAIRN_CFLAGS="$CAIRN_CFLAGS -fzero-init-padding-bits=all"])

  AC_MSG_CHECKING([whether $CC compiles C23 with $CAIRN_CFLAGS])
  save_CFLAGS="$CFLAGS"
  CFLAGS="$CAIRN_CFLAGS $CFLAGS"
  AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[
#if __STDC_VERSION__ < 202311L
#error not C23
#endif]])], [AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no])
    AC_MSG_ERROR([$CC must compile C23 with $CAIRN_CFLAGS; remove any -std from CFLAGS, and see config.log])])
  CFLAGS="$save_CFLAGS"
])
