#!/bin/bash
# Calls that programs seldom make, but rely on (calls.py); and the mount as the upper layer of overlayfs.
. "$(dirname "$0")/lib.sh"
begin t0064-calls
cluster_up --meta 1 --chunk 1 --replicas 1
second=$work/second
mkdir "$second" "$work/root"
trap 'finish_code=$?; umount -l "$second" "$work/root" 2> /dev/null; (exit $finish_code); finish' EXIT
check "a second mount" "$cairn" mount "$D" "$second"
step() { python3 "$here/calls.py" "$1" "$M" "$second"; }

check "a directory that another host has moved can be moved on, and back" step moved_on
#MORE
check "the second mount ends" "$cairn" umount "$second"
check "the metadata is in order" timeout 60 "$cairn" fsck --cluster "$D"
check "cluster stops" cluster_down
