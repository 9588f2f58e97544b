#!/bin/bash
# One build of check.sh:  build.sh DIRECTORY "TARGETS" CONFIGURE-ARGUMENTS...
set -eu
source=$(cd "$(dirname "$0")/../.." && pwd)
directory=$1 targets=$2; shift 2
mkdir -p "$directory"
cd "$directory"
# quickstart.sh uses the directory of the release build, with other arguments. Without arguments the last ones stay.
if [ $# -gt 0 ] && [ "$(cat arguments 2> /dev/null)" != "$*" ]; then
    [ ! -e Makefile ] || make -s clean > /dev/null
    "$source/configure" -q "$@"
    echo "$*" > arguments
fi
# Make's own rules and a second index of each library only cost time.
# shellcheck disable=SC2086 # several targets
make -s -r -j"$(nproc)" RANLIB=: $targets > /dev/null
echo "ok build/${directory##*/}: $targets"
