#!/bin/bash
# Three mounts of one cluster behave like one file system: random calls, one after the other, while leaders, chunkservers and mounts are
# killed or stand still (docs/internals/coherence.md).    HISTORIES=50 for as many; SEED=n repeats one
. "$(dirname "$0")/../../lib/integration.sh"
begin t0052-one-by-one
cluster_up --meta 3 --chunk 3
mounts=("$M" "$work/second" "$work/third")
mkdir "${mounts[@]:1}"
trap 'finish_code=$?; for at in "${mounts[@]:1}"; do umount -l "$at" 2> /dev/null; done; (exit $finish_code); finish' EXIT
for at in "${mounts[@]:1}"; do check "another mount" "$cairn" mount "$D" "$at"; done
check "three mounts are one file system" timeout 3000 python3 "$here/one_by_one.py" "$cairn" "$D" "${HISTORIES:-5}" ${SEED:+"$SEED"} "${mounts[@]}"
grep '^# seed' "$work/step.out"
