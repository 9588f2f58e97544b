# Adds each warning flag that the compiler knows to CAIRN_CFLAGS.
# Warnings are errors only on request, as in check.sh: each new compiler finds new ones.
AC_DEFUN([CAIRN_WARNINGS], [
  AC_ARG_ENABLE([werror],
    [AS_HELP_STRING([--enable-werror], [turn warnings into errors])])
  save_CFLAGS="$CFLAGS"
  for flag in -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wold-style-definition \
      -Wpointer-arith -Wcast-qual -Wwrite-strings -Wformat=2 -Wundef -Wvla -Wconversion \
      -Wno-sign-conversion -Wimplicit-fallthrough -Wlogical-op -Wduplicated-cond -Wduplicated-branches \
      -Wnull-dereference -Wunused-result -Wmissing-field-initializers; do
    AC_MSG_CHECKING([whether $CC accepts $flag])
    CFLAGS="$save_CFLAGS -Werror $flag"
    AC_COMPILE_IFELSE([AC_LANG_PROGRAM([], [])],
      [AC_MSG_RESULT([yes]); CAIRN_CFLAGS="$CAIRN_CFLAGS $flag"], [AC_MSG_RESULT([no])])
  done
  CFLAGS="$save_CFLAGS"
  # Unlike GCC, clang warns of omitted fields below a designator, and of an enum constant as a factor of a double.
  AS_IF([test $is_clang = yes], [CAIRN_CFLAGS="$CAIRN_CFLAGS -Wno-missing-field-initializers -Wno-enum-float-conversion"])
  AS_IF([test "x$enable_werror" = xyes], [CAIRN_CFLAGS="$CAIRN_CFLAGS -Werror"])
  AC_SUBST([CAIRN_CFLAGS])
])
