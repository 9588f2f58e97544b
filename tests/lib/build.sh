#!/bin/bash
# One build of check.sh:  build.sh DIRECTORY "TARGETS" CONFIGURE-ARGUMENTS...
set -eu
source=$(cd "$(dirname "$0")/../.." && pwd)
directory=$1 targets=$2; shift 2
# With paths that are relative to the tree, all clones share the compiler's cache.
export PATH=/usr/lib/ccache:$PATH CCACHE_BASEDIR=$source CCACHE_NOHASHDIR=1
mkdir -p "$directory"
cd "$directory"
# quickstart.sh uses the directory of the release build, with other arguments. Without arguments the last ones stay.
if [ $# -gt 0 ] && [ "$(cat arguments 2> /dev/null)" != "$*" ]; then
    [ ! -e Makefile ] || make -s clean > /dev/null
    "$source/configure" -q "$@"
    echo "$*" > arguments
fi
# Make's own rules and a second index of each library only cost time. So do optimisation and UBSan for the code of unit tests,
# which is a quarter of all lines. The code that they test has both.
unit_rule='tests/unit/%.o: CFLAGS += -O0 -U_FORTIFY_SOURCE -fno-sanitize=undefined'
# shellcheck disable=SC2086 # several targets
make -s -r -j"$(nproc)" RANLIB=: --eval="$unit_rule" $targets > /dev/null
echo "ok build/${directory##*/}: $targets"
