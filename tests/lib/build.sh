#!/bin/bash
# One build of check.sh:  build.sh FOLDER "TARGETS" CONFIGURE-ARGUMENTS...
set -eu
source=$(cd "$(dirname "$0")/../.." && pwd)
folder=$1 targets=$2; shift 2
mkdir -p "$folder"
cd "$folder"
[ -e Makefile ] && [ ! "$source/configure" -nt config.status ] || "$source/configure" -q "$@"
# shellcheck disable=SC2086 # several targets
make -s -j"$(nproc)" $targets > /dev/null
echo "ok build/${folder##*/}: $targets"
