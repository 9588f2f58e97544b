AC_PREREQ([2.71])
AC_INIT([cairn], [0.9.1])
AC_CONFIG_SRCDIR([common/base/err.h])
AC_CONFIG_AUX_DIR([.])
AC_CONFIG_MACRO_DIRS([m4])
AM_INIT_AUTOMAKE([foreign subdir-objects dist-xz no-dist-gzip tar-ustar -Wall])
AM_SILENT_RULES([yes])
AC_PROG_CC
AC_USE_SYSTEM_EXTENSIONS
AM_PROG_AR
AC_PROG_RANLIB
AC_SYS_LARGEFILE

m4_include([m4/compiler.m4])
m4_include([m4/warnings.m4])
m4_include([m4/sanitizers.m4])
m4_include([m4/hardening.m4])
m4_include([m4/probe.m4])

CAIRN_COMPILER
CAIRN_WARNINGS
CAIRN_SANITIZERS
CAIRN_HARDENING
CAIRN_PROBE_LIBRARIES
CAIRN_PROBE_WORLD
CAIRN_PROBE_CSI

AC_ARG_WITH([systemdsystemunitdir],
  [AS_HELP_STRING([--with-systemdsystemunitdir=DIR], [units of systemd @<:@PREFIX/lib/systemd/system@:>@])],
  [AS_CASE([$withval], [/*], [unitdir=$withval], [AC_MSG_ERROR([--with-systemdsystemunitdir needs an absolute path])])],
  [unitdir='${prefix}/lib/systemd/system'])
AC_SUBST([unitdir])

AC_CONFIG_FILES([Makefile])
AC_CONFIG_HEADERS([config.h])
AC_OUTPUT
