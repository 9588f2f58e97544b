#!/bin/bash
# F3, P1: all servers lose power after a message of a thaw, and after the fsync of a clone whose source was never synced. No synced byte
# is lost, and the file can be written again.
#   STRIDE=1 cuts after each message
. "$(dirname "$0")/../../lib/integration.sh"
begin t0173-thaw-power-cut
. "$here/snapshots.sh"
own_disk || { skip "power cuts" "needs loop devices"; exit 0; }
export THAW_MIB=2 # the copier writes two pieces
truncate -s 128K "$work/control"
up() {
    ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 CUT_AT=$work/control CUT_DISK=$work/disk \
        LD_PRELOAD=$build/tests/integration/snapshots/cut-at.so cluster_up
}
cut_at() { # MOMENT, or the number of a message
    unsupervise "$M"
    step "$1: the power is cut" thaws cut "$1"
    cut_power 2> /dev/null
    umount -l "$M" 2> /dev/null
    up
    check "$1: the servers are back" wait_for 60 all_copies
    step "$1: clone and source are whole" thaws is_whole "$1"
    [ $failed_steps -eq 0 ] || exit 1
}
prepare --chunk 2
up
sync -f "$D"
cut_at committed
cut_at cloned
stride=${STRIDE:-8}
for ((number = 1 + RANDOM % stride; ; number += stride)); do
    cut_at $number
    [ ! -e "$work/$number.synced" ] || break
done
check "the messages were counted" test $number -gt 20
check "no file is damaged" "$cairn" damage ls
check "the metadata is sound" "$cairn" fsck
