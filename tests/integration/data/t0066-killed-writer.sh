#!/bin/bash
# D9: a mount is killed when its writes have reached the chunkservers, but not the metadata. The files grow again on another host.
# The bytes that were lost must not come back in the holes.
. "$(dirname "$0")/../../lib/integration.sh"
begin t0066-killed-writer
cluster_up --meta 3 --chunk 1 --replicas 1
second=$work/second
mkdir "$second"
trap 'finish_code=$?; umount -l "$second" 2> /dev/null; (exit $finish_code); finish' EXIT
check "a second mount" "$cairn" mount "$D" "$second"
step() { python3 "$here/killed_writer.py" "$1" "$M" "$second" "$D/c1/data"; }
unsupervise "$second"
check "it writes, and is killed before it commits" step write
check "a new leader does not know which files it had" eval '"$cairn" dev kill --dir "$D" leader && "$cairn" dev start --dir "$D" all'
check "the holes read as zeros, however the files grow" step grow
check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
check "cluster stops" cluster_down
