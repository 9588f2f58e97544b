#!/bin/bash
# F3, P1: all servers lose power after a message of a copy-on-write, and after the fsync of a clone whose source was never synced. No synced byte
# is lost, and the file can be written again. The copier does the copy-on-write of a clone, and the cloner that of its source.
#   STRIDE=1 cuts after each message. FS=ext4: the disk shares no blocks
. "$(dirname "$0")/../../lib/integration.sh"
begin t0173-cow-power-cut
. "$here/snapshots.sh"
own_disk "$FS" || { skip "power cuts" "needs loop devices"; exit 0; }
export COW_MIB=2 # the copier writes two pieces
truncate -s 128K "$work/control"
up() {
    ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 CUT_AT=$work/control CUT_DISK=$work/disk \
        LD_PRELOAD=$build/tests/integration/snapshots/cut-at.so cluster_up
}
cut_at() { # MOMENT, or KIND-NUMBER of a message
    unsupervise "$M"
    step "$1: the power is cut" cow cut "$1"
    cut_power 2> /dev/null
    umount -l "$M" 2> /dev/null
    up
    check "$1: the servers are back" wait_for 60 all_copies
    step "$1: clone and source are whole" cow is_whole "$1"
    [ $failed_steps -eq 0 ] || exit 1
}
prepare --chunk 2
up
sync -f "$D"
cut_at committed
cut_at cloned
stride=${STRIDE:-8}
for kind in copier cloner; do
    [ $kind = copier ] || COW_MIB=9 # two pieces, too
    for ((number = 1 + RANDOM % stride; ; number += stride)); do
        cut_at $kind-$number
        [ ! -e "$work/$kind-$number.synced" ] || break
    done
    check "$kind: the messages were counted" test $number -gt 20
done
mapfile -t copied < <(copies_of "cloner-$number")
# The resync after the power cut has rewritten the other copy (D59).
one_shares_blocks() { shares_blocks "${copied[0]}" || shares_blocks "${copied[1]}"; }
[ "$FS" != xfs ] || check "the cloner has shared the blocks" one_shares_blocks
check "no file is damaged" "$cairn" damage ls
check "the metadata is sound" "$cairn" fsck
