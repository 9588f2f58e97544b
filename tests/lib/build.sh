#!/bin/bash
# One build of check.sh:  build.sh DIRECTORY "TARGETS" CONFIGURE-ARGUMENTS...
set -eu
source=$(cd "$(dirname "$0")/../.." && pwd)
directory=$1 targets=$2; shift 2
mkdir -p "$directory"
cd "$directory"
[ -e Makefile ] && [ ! "$source/configure" -nt config.status ] || "$source/configure" -q "$@"
# shellcheck disable=SC2086 # several targets
make -s -j"$(nproc)" $targets > /dev/null
echo "ok build/${directory##*/}: $targets"
