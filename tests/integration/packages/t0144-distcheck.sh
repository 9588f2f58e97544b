#!/bin/bash
# `make distcheck`, with clang and with warnings as errors: the archive builds from read-only sources, passes the unit tests,
# installs, uninstalls, and packs itself again.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0144-distcheck
. "$lib/debian.sh"
distcheck() (
    cd "$work/source" && ./configure -q && unset CAIRN_BUILD_DIR PASSED MINUTES &&
        XZ_OPT=-0 make -s -j"$(nproc)" distcheck DISTCHECK_CONFIGURE_FLAGS="-q --enable-werror CC=clang-22 CFLAGS=-O1" > "$work/log" 2>&1 ||
        { grep -E '^not ok|error' "$work/log"; tail -8 "$work/log"; false; }
)
check "the archive" unpack_archive "$work/source"
check "make distcheck" distcheck
check "it has run the unit tests" grep -E '^[0-9]{3,} passed, 0 failed' "$work/log"
