# Makes an error of memory harder to exploit, as far as compiler and linker can.
# The builder's own flags come later on each command line, and so have the last word.
AC_DEFUN([CAIRN_HARDENING], [
  CAIRN_TRY_FLAG([-fstack-protector-strong], [CAIRN_CFLAGS])
  CAIRN_TRY_FLAG([-fstack-clash-protection], [CAIRN_CFLAGS])
  CAIRN_TRY_FLAG([-Wl,-z,relro,-z,now], [CAIRN_LDFLAGS])
  # It needs optimisation, and hides calls from the sanitizers. A second definition is a warning.
  AC_MSG_CHECKING([whether to define _FORTIFY_SOURCE])
  AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[
#if !defined __OPTIMIZE__ || defined _FORTIFY_SOURCE
#error no
#endif]])], [fortify=yes], [fortify=no])
  AS_CASE(["$CC $CPPFLAGS $CFLAGS $CAIRN_SANITIZE"],
    [*-fsanitize=* | *--coverage* | *_FORTIFY_SOURCE*], [fortify=no])
  AC_MSG_RESULT([$fortify])
  AS_IF([test $fortify = yes], [CAIRN_CPPFLAGS=-D_FORTIFY_SOURCE=2])
  AC_SUBST([CAIRN_CPPFLAGS])
  AC_SUBST([CAIRN_LDFLAGS])
])

# CAIRN_TRY_FLAG(FLAG, VARIABLE): appends the flag if a program links with it, without a warning.
AC_DEFUN([CAIRN_TRY_FLAG], [
  AC_MSG_CHECKING([whether $CC accepts $1])
  save_CFLAGS="$CFLAGS"
  CFLAGS="$CFLAGS -Werror $1"
  AC_LINK_IFELSE([AC_LANG_SOURCE([[int main(void) { return 0; }]])],
    [AC_MSG_RESULT([yes]); $2="[$]$2 $1"], [AC_MSG_RESULT([no])])
  CFLAGS="$save_CFLAGS"
])
